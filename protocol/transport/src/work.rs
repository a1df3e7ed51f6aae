//! Deadline propagation and load feedback for the RPCs of clients' work, on the [work lane](throng_protocol::cluster::WORK_LANE).
//!
//! A request begins with `u64 sent · u16 time to live`, and its response with `u16 feedback`, all big endian and in milliseconds. `sent`
//! is on the lane's own clock. The server compares it with the fastest recent transit, as LEDBAT does, so it knows how long a request
//! has queued without synchronised clocks.

pub mod stages;

use std::cell::Cell;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::cluster::WORK_SINCE;
use tokio::time::Instant;

use crate::adaptive_gate::{Feedback, Ticket};
use crate::cluster::{LaneReader, LaneWriter};
use crate::rpc::batch::{Call, Joint};
use crate::rpc::{Header, PendingCall, RpcClient, RpcError, ServeError, serve_with_headers};

/// Feedback values. Lower ones are the time of [`external`] waits.
const CONGESTED: u16 = u16::MAX;
const INCONCLUSIVE: u16 = u16::MAX - 1;

/// The fastest transit is that of the last one or two such periods, so it follows clock drift and a change of the route.
const TRANSIT_PERIOD: Duration = Duration::from_secs(5);

tokio::task_local! {
    static CURRENT: CurrentRequest;
}

/// The request that a task handles.
struct CurrentRequest {
    deadline: Instant,
    feedback: Cell<Feedback>,
}

/// Sends a request on a work lane. The ticket is held until the peer responds or the lane is lost, even if the call is dropped.
/// Requests with the same `batch` key that are queued in one turn of the runtime travel as one frame.
pub async fn send(
    client: &RpcClient,
    payload: Bytes,
    batch: Option<u32>,
    deadline: Instant,
    ticket: Option<Ticket>,
) -> Result<PendingCall, RpcError> {
    let (has_headers, mut header) = (client.version() >= WORK_SINCE, Header::default());
    if has_headers {
        let now = Instant::now();
        let time_to_live = u16::try_from(millis(deadline - now)).unwrap_or(u16::MAX);
        header = header
            .prepend(time_to_live.to_be_bytes())
            .prepend(millis(now - client.opened()).to_be_bytes());
    }
    let on_response = move |response: &mut Bytes| {
        let feedback = match has_headers {
            true => take_feedback(response),
            false => Feedback::SERVED,
        };
        if let Some(ticket) = ticket {
            ticket.finish(feedback);
        }
    };
    client
        .send_with(
            header,
            payload,
            batch.filter(|_| has_headers),
            Some(Box::new(on_response)),
        )
        .await
}

/// Handles some of the requests of one batch together.
pub trait BatchHandler: Send {
    /// Returns whether it takes the request. Otherwise the request is handled on its own.
    fn add(&mut self, request: &Bytes) -> bool;

    /// The responses to the requests that it has taken, in order.
    fn finish(self: Box<Self>) -> BoxFuture<'static, Vec<(Bytes, Feedback)>>;
}

/// Like [`crate::serve_rpc`], for a work lane. A handler should refuse its request once no time is [`remaining`]. `start_batch` gets
/// the last request of each batch.
pub async fn serve<H, F>(
    writer: LaneWriter,
    reader: LaneReader,
    handler: H,
    start_batch: &(dyn Fn(&Bytes) -> Option<Box<dyn BatchHandler>> + Sync),
    max_concurrent: usize,
) -> Result<(), ServeError>
where
    H: Fn(Bytes) -> F,
    F: Future<Output = Bytes> + Send + 'static,
{
    let transit = Mutex::new(Transit::new(Instant::now()));
    let join = |calls: &mut Vec<Call>| {
        let now = Instant::now();
        let unexpired =
            |mut request: Bytes| (transit.lock().take_deadline(&mut request, now) > now).then_some(request);
        let mut batch = start_batch(&unexpired(calls.last()?.1.clone())?)?;
        let is_taken =
            |(_, request): &mut Call| unexpired(request.clone()).is_some_and(|request| batch.add(&request));
        let ids: Vec<u64> = calls.extract_if(.., is_taken).map(|(id, _)| id).collect();
        let with_headers = |responses: Vec<_>| responses.into_iter().map(with_feedback).collect();
        (!ids.is_empty()).then(|| Joint {
            ids,
            responses: batch.finish().map(with_headers).boxed(),
        })
    };
    let transit = &transit;
    let handler = move |mut request: Bytes| {
        let current = CurrentRequest {
            deadline: transit.lock().take_deadline(&mut request, Instant::now()),
            feedback: Cell::new(Feedback::SERVED),
        };
        let finish = |response| with_feedback((response, current_feedback()));
        CURRENT.scope(current, handler(request).map(finish))
    };
    serve_with_headers(writer, reader, handler, &join, max_concurrent).await
}

/// The time for which the caller of the current request still waits; `None` if the task handles no request with a deadline.
pub fn remaining() -> Option<Duration> {
    CURRENT.try_with(|request| request.deadline - Instant::now()).ok()
}

/// Sets the feedback of the current request, if there is one.
pub fn report(feedback: Feedback) {
    let _ = CURRENT.try_with(|request| request.feedback.set(feedback));
}

/// Waits for another shard, or a service outside the cluster. The caller does not count this time as queuing delay.
pub async fn external<T>(wait: impl Future<Output = T>) -> T {
    let _timer = ExternalWait(Instant::now());
    wait.await
}

/// Also counts a wait that a timeout cancels.
struct ExternalWait(Instant);

impl Drop for ExternalWait {
    fn drop(&mut self) {
        if let Ok(Feedback::Served { external }) = CURRENT.try_with(|request| request.feedback.get()) {
            let external = external + self.0.elapsed();
            report(Feedback::Served { external });
        }
    }
}

fn current_feedback() -> Feedback {
    CURRENT.with(|request| request.feedback.get())
}

fn with_feedback((response, feedback): (Bytes, Feedback)) -> (Header, Bytes) {
    let feedback = match feedback {
        Feedback::Served { external } => {
            u16::try_from(millis(external)).map_or(INCONCLUSIVE, |ms| ms.min(INCONCLUSIVE))
        }
        Feedback::Congested => CONGESTED,
        Feedback::Inconclusive => INCONCLUSIVE,
    };
    (Header::default().prepend(feedback.to_be_bytes()), response)
}

fn take_feedback(response: &mut Bytes) -> Feedback {
    match response.try_get_u16().ok() {
        None | Some(INCONCLUSIVE) => Feedback::Inconclusive,
        Some(CONGESTED) => Feedback::Congested,
        Some(ms) => Feedback::Served {
            external: Duration::from_millis(ms.into()),
        },
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// A windowed minimum of the transit time of a lane's requests, which includes the unknown offset between the two clocks.
struct Transit {
    opened: Instant,
    period_start: Instant,
    /// Of the current and the previous period.
    fastest_ms: [i64; 2],
}

impl Transit {
    fn new(now: Instant) -> Self {
        Self {
            opened: now,
            period_start: now,
            // Both clocks start with the lane.
            fastest_ms: [0; 2],
        }
    }

    /// Removes a request's header, and returns its deadline on this node's clock. A request without one has expired.
    fn take_deadline(&mut self, request: &mut Bytes, now: Instant) -> Instant {
        let (Ok(sent_ms), Ok(time_to_live)) = (request.try_get_i64(), request.try_get_u16()) else {
            return now;
        };
        now + Duration::from_millis(u64::from(time_to_live).saturating_sub(self.queued_ms(sent_ms, now)))
    }

    fn queued_ms(&mut self, sent_ms: i64, now: Instant) -> u64 {
        let transit_ms = millis(now - self.opened).saturating_sub(sent_ms);
        let age = now - self.period_start;
        if age >= TRANSIT_PERIOD {
            // The clocks of an idle lane may have drifted apart, by far less than a thousandth.
            let previous = self.fastest_ms[0].saturating_add(millis(age) / 1_000);
            self.fastest_ms = [transit_ms, previous];
            self.period_start = now;
        }
        self.fastest_ms[0] = self.fastest_ms[0].min(transit_ms);
        transit_ms.abs_diff(self.fastest_ms[0].min(self.fastest_ms[1]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_in_the_lane_is_deducted_from_the_deadline_and_a_clock_step_is_forgotten() {
        let start = Instant::now();
        let mut transit = Transit::new(start);
        // The sender's clock is 100 ms ahead, and loses 3 s before the fourth request.
        for (sent_ms, received_ms, remaining_ms) in [
            (100, 0, 1_500),
            (200, 600, 1_000),
            (300, 2_200, 0),
            (2_100, 5_000, 0),
            (7_100, 10_000, 1_500),
            (86_400_000, 86_405_000, 1_500),
        ] {
            let now = start + Duration::from_millis(received_ms);
            let mut request =
                Bytes::from([&i64::to_be_bytes(sent_ms)[..], &[0x05, 0xdc], b"request"].concat());
            let remaining = transit.take_deadline(&mut request, now) - now;
            assert_eq!(
                (&request[..], millis(remaining)),
                (&b"request"[..], remaining_ms),
                "{sent_ms}"
            );
        }
        assert_eq!(transit.take_deadline(&mut Bytes::new(), start), start);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_carries_its_external_waits_or_the_reported_feedback() {
        let waited = Duration::from_millis(258);
        for (reported, header) in [
            (None, [1, 2]),
            (Some(Feedback::Congested), [255, 255]),
            (Some(Feedback::Inconclusive), [255, 254]),
        ] {
            let current = CurrentRequest {
                deadline: Instant::now(),
                feedback: Cell::new(Feedback::SERVED),
            };
            let handler = async {
                external(tokio::time::advance(waited)).await;
                reported.into_iter().for_each(report);
                with_feedback((Bytes::new(), current_feedback()))
            };
            let mut response = Bytes::copy_from_slice(CURRENT.scope(current, handler).await.0.bytes());
            assert_eq!(response[..], header);
            assert_eq!(
                take_feedback(&mut response),
                reported.unwrap_or(Feedback::Served { external: waited })
            );
        }
    }
}
