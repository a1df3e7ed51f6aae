//! Hedged requests: one of several equivalent targets must succeed, and a slow or failed one must not hold up the others.

use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::timeout;

/// Calls the targets `0..count` in order, and returns the first that succeeds; `None` if there are no targets.
///
/// The next call starts after a failure or after `delay`, while earlier calls keep running. A final error starts no more calls.
/// If all calls fail, an error that is not final takes precedence, because its call may have had an effect.
pub async fn hedge<E, F: Future<Output = Result<(), E>>>(
    count: usize,
    delay: Duration,
    is_final: fn(&E) -> bool,
    call: impl Fn(usize) -> F,
) -> Result<Option<usize>, E> {
    let (mut targets, mut running, mut failure) = (0..count, FuturesUnordered::new(), None);
    loop {
        if let Some(target) = targets.next() {
            running.push(call(target).map(move |result| result.map(|()| target)));
        }
        let ended = match targets.is_empty() {
            true => Ok(running.next().await),
            false => timeout(delay, running.next()).await,
        };
        match ended {
            Ok(Some(Ok(target))) => return Ok(Some(target)),
            Ok(Some(Err(error))) if is_final(&error) => {
                targets = 0..0;
                failure.get_or_insert(error);
            }
            Ok(Some(Err(error))) => failure = Some(error),
            Ok(None) => return failure.map_or(Ok(None), Err),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::sleep;

    use super::*;

    type Outcome = Result<(), &'static str>;

    /// The result and the number of calls, for targets that each answer after some seconds.
    async fn run(targets: &[(u64, Outcome)]) -> (Result<Option<usize>, &'static str>, usize) {
        let calls = Cell::new(0);
        let call = |target: usize| {
            calls.set(calls.get() + 1);
            let (seconds, outcome) = targets[target];
            sleep(Duration::from_secs(seconds)).map(move |()| outcome)
        };
        let is_final = |error: &&str| *error == "final";
        let result = hedge(targets.len(), Duration::from_secs(2), is_final, call).await;
        (result, calls.get())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_or_failed_target_is_passed_over_and_a_final_error_stops() {
        let (good, refusing) = ((1, Ok(())), (1, Err("final")));
        let (down, silent) = ((1, Err("down")), (60, Err("down")));
        assert_eq!(run(&[]).await, (Ok(None), 0));
        assert_eq!(run(&[good, good]).await, (Ok(Some(0)), 1));
        assert_eq!(run(&[down, silent, good, good]).await, (Ok(Some(2)), 3));
        assert_eq!(run(&[refusing, good]).await, (Err("final"), 1));
        assert_eq!(run(&[silent, refusing, good]).await, (Err("down"), 2));
        assert_eq!(run(&[down, refusing, good]).await, (Err("down"), 2));
        assert_eq!(run(&[(9, Ok(())), refusing, good]).await, (Ok(Some(0)), 2));
    }
}
