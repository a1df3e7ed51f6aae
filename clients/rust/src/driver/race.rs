//! Handshake racing, as in Happy Eyeballs: dials several edges and keeps the fastest.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use throng_protocol::code::CLOSE_NORMAL;
use throng_transport::{ClientEndpoint, Link};
use tokio::time::{Instant, sleep_until};

use super::connect::{Failure, dial};
use super::edges::{Candidate, HEAD_START};

/// How long an edge that is asked once more has for its answer: QUIC repeats a first packet after a second, and by then the next
/// question is on its way. Whoever needs longer answers the first one.
const ONCE_MORE: Duration = Duration::from_millis(900);

/// A link that has won.
#[derive(Debug)]
pub(super) struct Won {
    pub(super) link: Arc<dyn Link>,
    pub(super) address: String,
}

/// What came of a race.
#[derive(Debug)]
pub(super) struct Finish {
    pub(super) won: Option<Won>,
    /// How long the handshakes took that came to their end.
    pub(super) took: Vec<(String, Duration)>,
    /// Edges that took part, and those of them whose certificates are not believed.
    pub(super) asked: usize,
    pub(super) untrusted: usize,
    /// What happened last, if nobody has won.
    pub(super) failure: String,
}

/// What came of asking an edge: a link and how long its handshake took, or `None` if it was silent.
type Answer = Option<Result<(Arc<dyn Link>, Duration), Failure>>;

async fn ask(
    endpoint: Arc<ClientEndpoint>,
    name: String,
    candidate: Candidate,
    patience: Duration,
) -> (String, Answer) {
    let Candidate { address, after } = candidate;
    tokio::time::sleep(after).await;
    let dialled = tokio::time::timeout(patience, dial(endpoint, address.clone(), name)).await;
    (address, dialled.ok())
}

/// Asks each candidate in its turn, until one answers or the time is up. The others are closed. With `again`, one of those that
/// are silent is asked anew each time so much has gone by.
pub(super) fn race(
    endpoint: Arc<ClientEndpoint>,
    name: String,
    candidates: Vec<Candidate>,
    limit: Duration,
    again: Option<Duration>,
) -> impl Future<Output = Finish> + Send + 'static {
    let addresses: Vec<String> = candidates.iter().map(|one| one.address.clone()).collect();
    let silence = format!(
        "{} did not answer within {} s",
        addresses.join(", "),
        limit.as_secs()
    );
    let mut finish = Finish {
        won: None,
        took: Vec::new(),
        asked: candidates.len(),
        untrusted: 0,
        failure: silence,
    };
    async move {
        let began = Instant::now();
        let mut silent: VecDeque<String> = candidates.iter().map(|one| one.address.clone()).collect();
        let first = candidates
            .into_iter()
            .map(|candidate| ask(endpoint.clone(), name.clone(), candidate, limit));
        let mut attempts: FuturesUnordered<_> = first.collect();
        let mut next = again.map(|every| began + every);
        loop {
            tokio::select! {
                biased;
                answer = attempts.next() => {
                    let Some((address, answer)) = answer else { break };
                    let Some(dialled) = answer else { continue };
                    silent.retain(|one| *one != address);
                    match dialled {
                        Ok((link, took)) => {
                            finish.took.push((address.clone(), took));
                            finish.won = Some(Won { link, address });
                            break;
                        }
                        Err(Failure::Untrusted(text)) => {
                            finish.untrusted += 1;
                            finish.failure = text;
                        }
                        Err(Failure::Other(text)) => finish.failure = text,
                    }
                }
                () = sleep_until(began + limit) => break,
                () = sleep_until(next.unwrap_or(began)), if next.is_some() && !silent.is_empty() => {
                    silent.rotate_left(1);
                    let candidate = Candidate { address: silent[0].clone(), after: Duration::ZERO };
                    attempts.push(ask(endpoint.clone(), name.clone(), candidate, ONCE_MORE));
                    next = again.map(|every| Instant::now() + every);
                }
            }
        }
        finish
    }
}

/// Asks candidates for a client that may as well stay where it is. Whichever answers first has to win once more, against the
/// client's own edge: how long a single handshake takes says as much of a radio that had to wake, or of a busy moment.
pub(super) async fn compare(
    endpoint: Arc<ClientEndpoint>,
    name: String,
    here: String,
    candidates: Vec<Candidate>,
    limit: Duration,
) -> Finish {
    let mut finish = race(endpoint.clone(), name.clone(), candidates, limit, None).await;
    let Some(other) = finish.won.take() else {
        return finish;
    };
    other.link.close(CLOSE_NORMAL, "latency probe");
    let pair = [(here.clone(), Duration::ZERO), (other.address, HEAD_START)];
    let pair = pair.map(|(address, after)| Candidate { address, after });
    let second = race(endpoint, name, pair.into(), limit, None).await;
    finish.took.extend(second.took);
    match second.won {
        Some(won) if won.address == here => won.link.close(CLOSE_NORMAL, "keeping the current connection"),
        won => finish.won = won,
    }
    finish
}
