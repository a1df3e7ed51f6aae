//! Dials one address with hedged connection attempts for as long as a caller needs it.
//!
//! A lost Initial packet is indistinguishable from a dead node, and QUIC retransmits it only after one, three
//! and seven seconds. Further attempts therefore start alongside an unanswered one, and the first to succeed
//! wins. A restored link is detected within a fraction of a second, however long the outage was.

use std::future::Future;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use rand::Rng;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::cluster::ClusterConnectError;

/// After what silence another attempt begins beside one: what it adds at most to the round trips after which a link that is
/// back carries something. While a node is away that is seven packets a second.
const BESIDE: Duration = Duration::from_millis(150);
/// Attempts at once: as many as begin before the first of them has taken the whole time of an attempt.
const ATTEMPTS_MAX: usize = 10;
/// How long an address is dialled after somebody has asked for it last: whoever goes on asking does so more often.
const WANTED: Duration = Duration::from_secs(1);
/// Wait after the first refusal of a node; doubled with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// Longest wait after a refusal. A node that refuses is reached, so this delays nobody whose link is back.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// What came of dialling: nothing yet, a failure after which it goes on, or a connection.
pub(super) type Dialled<T> = Option<Result<T, ClusterConnectError>>;

/// Who has asked for an address that is being dialled.
#[derive(Debug)]
pub(super) struct Dial<T> {
    asked: Instant,
    told: watch::Receiver<Dialled<T>>,
}

impl<T> Dial<T> {
    pub fn new(told: watch::Receiver<Dialled<T>>) -> Self {
        let asked = Instant::now();
        Self { asked, told }
    }

    /// Somebody asks for it, and hears what comes of it.
    pub fn join(&mut self) -> watch::Receiver<Dialled<T>> {
        self.asked = Instant::now();
        self.told.clone()
    }

    /// Whether somebody waits for it, or has asked a moment ago.
    pub fn is_wanted(&self, tell: &watch::Sender<Dialled<T>>) -> bool {
        // One receiver is this one's own.
        tell.receiver_count() > 1 || self.asked.elapsed() < WANTED
    }
}

/// Dials until there is a connection, or nobody wants it any more. Tells of failures, and goes on.
pub(super) async fn dial<T, F>(
    connect: impl Fn() -> F,
    is_wanted: impl Fn() -> bool,
    tell: &watch::Sender<Dialled<T>>,
) -> Option<T>
where
    F: Future<Output = Result<T, ClusterConnectError>>,
{
    let mut attempts = FuturesUnordered::new();
    let (mut next, mut backoff) = (Instant::now(), BACKOFF_MIN);
    loop {
        tokio::select! {
            biased;
            Some(outcome) = attempts.next() => {
                let error = match outcome {
                    Ok(connection) => return Some(connection),
                    Err(error) => error,
                };
                if !matches!(error, ClusterConnectError::Timeout { .. }) {
                    // The node has answered, and would answer the other attempts alike.
                    attempts.clear();
                    // Jitter, so that nodes do not try a node that comes back all at once.
                    next = Instant::now() + backoff.mul_f64(rand::rng().random_range(0.75..=1.0));
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
                tell.send_replace(Some(Err(error)));
            }
            () = sleep_until(next), if attempts.len() < ATTEMPTS_MAX => {
                if !is_wanted() {
                    return None;
                }
                attempts.push(connect());
                next = Instant::now() + BESIDE;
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

    /// Connects as QUIC does over a link that is away until a moment: the first packet goes at once, and then
    /// after one second, three and seven; two round trips later the connection stands.
    async fn connect(back: Instant) -> Result<Instant, ClusterConnectError> {
        let began = Instant::now();
        let handshake = async {
            for second in [0, 1, 3, 7] {
                sleep_until(began + Duration::from_secs(second)).await;
                if Instant::now() >= back {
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
    async fn a_link_that_is_back_is_found_within_a_fraction_of_a_second_however_long_it_was_away() {
        for away in (0..=8_000).step_by(70).chain([60_000]).map(Duration::from_millis) {
            let back = Instant::now() + away;
            let (tell, mut told) = watch::channel(None);
            let found = dial(|| connect(back), || true, &tell).await.unwrap();
            assert!(
                found - back <= BESIDE + ROUND_TRIP * 2,
                "{away:?}: {:?}",
                found - back
            );
            // Whoever waits is told in time that nothing is heard, and may go elsewhere.
            let failed = matches!(*told.borrow_and_update(), Some(Err(_)));
            assert_eq!(
                failed,
                away + ROUND_TRIP * 2 > CLUSTER_CONNECT_TIMEOUT,
                "{away:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_refuses_is_asked_less_and_less_often_and_by_one_attempt_at_a_time() {
        let (tell, _told) = watch::channel(None::<Result<(), _>>);
        let (began, asked) = (Instant::now(), Cell::new(0));
        let refuse = || {
            asked.set(asked.get() + 1);
            async {
                Err(ClusterConnectError::Start {
                    addr: ([127, 0, 0, 1], 9).into(),
                    reason: "full".to_owned(),
                })
            }
        };
        let wanted = || began.elapsed() < Duration::from_secs(10);
        assert_eq!(dial(refuse, wanted, &tell).await, None);
        assert!((10..=18).contains(&asked.get()), "{} times", asked.get());
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_is_dialled_while_somebody_waits_and_a_moment_longer() {
        let (tell, told) = watch::channel(None::<Result<(), _>>);
        let mut dial = Dial::new(told);
        let waiting = dial.join();
        sleep(WANTED * 2).await;
        assert!(dial.is_wanted(&tell));
        drop(waiting);
        assert!(!dial.is_wanted(&tell));
        drop(dial.join());
        assert!(dial.is_wanted(&tell));
    }
}
