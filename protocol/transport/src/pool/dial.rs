//! Dials one address with hedged connection attempts for as long as a caller needs it.
//!
//! A lost Initial packet is indistinguishable from a dead node, and QUIC retransmits it only after one, three
//! and seven seconds. Further attempts therefore start alongside an unanswered one, and the first to succeed
//! wins. An attempt starts within a fraction of a second after a link is restored, however long the outage was.

use std::future::Future;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use rand::RngExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::cluster::ClusterConnectError;

/// The interval between hedged attempts until a [`LONG_OUTAGE`], and thus the longest delay from the recovery of a link to the next
/// attempt. An unreachable node costs seven new attempts per second for that time.
const HEDGE_DELAY: Duration = Duration::from_millis(150);
/// After this much dialling the node may be gone for good, as when a configuration still lists one that was replaced.
const LONG_OUTAGE: Duration = Duration::from_secs(120);
/// The interval between attempts in a [`LONG_OUTAGE`].
const LONG_OUTAGE_DELAY: Duration = Duration::from_millis(750);
/// The maximum number of concurrent attempts: as many as start within the connect timeout of the first.
const ATTEMPTS_MAX: usize = 10;
/// How long dialling continues after the last request for the address. Callers retry at shorter intervals, which keeps it going.
const DEMAND_TIMEOUT: Duration = Duration::from_secs(1);
/// The backoff after the first failure other than a timeout, such as a refusal; it doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest backoff. A node that refuses is reachable, so this does not delay the recovery of a link.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The state of a dial: no result yet, the latest failure (dialling continues), or a connection.
pub(super) type DialState<T> = Option<Result<T, ClusterConnectError>>;

/// Tracks the demand for an address that is being dialled.
#[derive(Debug)]
pub(super) struct Dial<T> {
    last_requested: Instant,
    results: watch::Receiver<DialState<T>>,
}

impl<T> Dial<T> {
    pub fn new(results: watch::Receiver<DialState<T>>) -> Self {
        let last_requested = Instant::now();
        Self {
            last_requested,
            results,
        }
    }

    /// Registers a request and subscribes to the results.
    pub fn join(&mut self) -> watch::Receiver<DialState<T>> {
        self.last_requested = Instant::now();
        self.results.clone()
    }

    /// Whether a caller is waiting, or has requested the address recently.
    pub fn is_needed(&self, sender: &watch::Sender<DialState<T>>) -> bool {
        // One receiver belongs to `self`.
        sender.receiver_count() > 1 || self.last_requested.elapsed() < DEMAND_TIMEOUT
    }
}

/// Dials until it connects or `is_needed` returns false. Each failure is published, and dialling continues.
pub(super) async fn dial<T, F>(
    connect: impl Fn() -> F,
    is_needed: impl Fn() -> bool,
    sender: &watch::Sender<DialState<T>>,
) -> Option<T>
where
    F: Future<Output = Result<T, ClusterConnectError>>,
{
    let mut attempts = FuturesUnordered::new();
    let started = Instant::now();
    let mut next = started;
    let mut backoff = BACKOFF_MIN;
    loop {
        tokio::select! {
            biased;
            Some(outcome) = attempts.next() => {
                let error = match outcome {
                    Ok(connection) => return Some(connection),
                    Err(error) => error,
                };
                if !matches!(error, ClusterConnectError::Timeout { .. }) {
                    // Not a timeout, so the other attempts would fail in the same way.
                    attempts.clear();
                    // Jitter avoids a thundering herd at a restarting node.
                    next = Instant::now() + backoff.mul_f64(rand::rng().random_range(0.75..=1.0));
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
                sender.send_replace(Some(Err(error)));
            }
            () = sleep_until(next), if attempts.len() < ATTEMPTS_MAX => {
                if !is_needed() {
                    return None;
                }
                attempts.push(connect());
                let is_long = started.elapsed() >= LONG_OUTAGE;
                next = Instant::now() + if is_long { LONG_OUTAGE_DELAY } else { HEDGE_DELAY };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::settings::CLUSTER_CONNECT_TIMEOUT;

    const ROUND_TRIP: Duration = Duration::from_millis(250);

    fn silence() -> ClusterConnectError {
        ClusterConnectError::Timeout {
            addr: ([127, 0, 0, 1], 9).into(),
        }
    }

    /// Models a QUIC connect over a link that is down until `up_at`: the Initial is sent at once and after one,
    /// three and seven seconds, and the first that gets through connects two round trips later.
    async fn connect(up_at: Instant) -> Result<Instant, ClusterConnectError> {
        let started = Instant::now();
        let handshake = async {
            for second in [0, 1, 3, 7] {
                sleep_until(started + Duration::from_secs(second)).await;
                if Instant::now() >= up_at {
                    sleep(ROUND_TRIP * 2).await;
                    return;
                }
            }
            std::future::pending().await
        };
        let connected = timeout(CLUSTER_CONNECT_TIMEOUT, handshake).await;
        connected.map(|()| Instant::now()).map_err(|_| silence())
    }

    #[tokio::test(start_paused = true)]
    async fn a_restored_link_is_detected_promptly() {
        for downtime in (0..=8_000).step_by(70).chain([60_000]).map(Duration::from_millis) {
            let up_at = Instant::now() + downtime;
            let (sender, mut results) = watch::channel(None);
            let found = dial(|| connect(up_at), || true, &sender).await.unwrap();
            assert!(
                found - up_at <= HEDGE_DELAY + ROUND_TRIP * 2,
                "{downtime:?}: {:?}",
                found - up_at
            );
            // Waiting callers get the timeout while dialling continues, so they can fail over.
            let failed = matches!(*results.borrow_and_update(), Some(Err(_)));
            assert_eq!(
                failed,
                downtime + ROUND_TRIP * 2 > CLUSTER_CONNECT_TIMEOUT,
                "{downtime:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_outage_costs_few_attempts_and_its_end_is_still_detected() {
        for ms in (600_000..601_500).step_by(70) {
            let (sender, _results) = watch::channel(None);
            let up_at = Instant::now() + Duration::from_millis(ms);
            let in_last_minute = Cell::new(0);
            let attempt = || {
                let is_recent = Instant::now() + Duration::from_secs(60) > up_at;
                in_last_minute.set(in_last_minute.get() + u32::from(is_recent));
                connect(up_at)
            };
            let delay = dial(attempt, || true, &sender).await.unwrap() - up_at;
            assert!(delay <= LONG_OUTAGE_DELAY + ROUND_TRIP * 2, "{ms}: {delay:?}");
            assert!(in_last_minute.get() < 90, "{ms}: {in_last_minute:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusing_node_is_redialled_with_exponential_backoff() {
        let (sender, _results) = watch::channel(None::<Result<(), _>>);
        let started = Instant::now();
        let attempts = Cell::new(0);
        let refuse = || {
            attempts.set(attempts.get() + 1);
            async {
                Err(ClusterConnectError::Start {
                    addr: ([127, 0, 0, 1], 9).into(),
                    reason: "full".to_owned(),
                })
            }
        };
        let wanted = || started.elapsed() < Duration::from_secs(10);
        assert_eq!(dial(refuse, wanted, &sender).await, None);
        assert!((10..=18).contains(&attempts.get()), "{} times", attempts.get());
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_is_dialled_while_a_caller_waits_or_has_recently_requested_it() {
        let (sender, results) = watch::channel(None::<Result<(), _>>);
        let mut dial = Dial::new(results);
        let waiting = dial.join();
        sleep(DEMAND_TIMEOUT * 2).await;
        assert!(dial.is_needed(&sender));
        drop(waiting);
        assert!(!dial.is_needed(&sender));
        drop(dial.join());
        assert!(dial.is_needed(&sender));
    }
}
