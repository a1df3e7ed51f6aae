//! One attempt of a call at one core node.
//!
//! A lane is reliable and FIFO, so a second copy of a request could only wait behind the first. A call that returns to a node therefore
//! resumes waiting for the response to its earlier attempt.

use std::net::SocketAddr;
use std::pin::pin;

use throng_planted::injected_bug;
use throng_protocol::cluster::{self, PeerId, REQUEST_LANE, Refusal, Reply, Request, WORK_LANE};
use throng_protocol::code::Code;
use throng_protocol::ids::{NodeId, ShardId};
use throng_transport::rpc::PendingCall;
use throng_transport::{PoolError, Ticket, work};
use tokio::time::{Duration, Instant, timeout_at};

use super::addresses::Source;
use super::{Deadline, Upstream};
use crate::limits::{ATTEMPT_TIMEOUT, LATE_REPLY_THRESHOLD};

/// Why an attempt at one node returned no reply.
pub(super) enum AttemptError {
    /// The node refused the request, or the queue for its lane shed it.
    Refused(Refusal),
    /// The request was not sent, because the node runs an older release.
    Unsupported,
    /// There was no answer.
    NoResponse {
        /// The cause, as far as it is known.
        text: String,
        /// Whether the node may have received the request.
        sent: bool,
    },
}

impl AttemptError {
    pub fn no_response(text: impl Into<String>, sent: bool) -> Self {
        Self::NoResponse {
            text: text.into(),
            sent,
        }
    }
}

/// The attempts of a call that timed out on a live lane; at most one per node.
pub(super) type PendingAttempts = Vec<(NodeId, PendingCall)>;

/// The progress of an attempt, which outlives its timeout.
#[derive(Default)]
struct Progress {
    /// The admission of a client's work that is yet to be sent, and its deadline.
    work: Option<(Ticket, Instant)>,
    /// The address that is being connected to.
    dialing: Option<(SocketAddr, Source)>,
    sent: Option<PendingCall>,
}

impl Upstream {
    /// Waits for the request's turn in the node's window, calls the node, and notes a missing reply. The attempt's timeout starts after
    /// the wait, which is no evidence about the node.
    pub(super) async fn attempt(
        &self,
        shard: Option<ShardId>,
        node: NodeId,
        request: &Request,
        deadline: Deadline,
        unanswered: &mut PendingAttempts,
    ) -> Result<Reply, AttemptError> {
        let mut progress = Progress::default();
        match unanswered.iter().position(|(earlier, _)| *earlier == node) {
            _ if injected_bug!("resend_on_timeout") => unanswered.clear(),
            Some(index) => progress.sent = Some(unanswered.swap_remove(index).1),
            None => {
                progress.work = self
                    .admit(shard, node, request, deadline)
                    .await?
                    .zip(Some(deadline.at()))
            }
        }
        let sent_at = Instant::now();
        let round_trip = self.round_trip(node);
        let until = deadline
            .at()
            .min(sent_at + deadline.processing + ATTEMPT_TIMEOUT.for_rtt(round_trip));
        let late_after = LATE_REPLY_THRESHOLD.for_rtt(round_trip);
        let result = self
            .exchange_until(node, request, &mut progress, until, late_after)
            .await;
        unanswered.extend(progress.sent.map(|call| (node, call)));
        // A timeout that a short deadline caused is no evidence about the node.
        let timed_out = deadline.expired() && sent_at.elapsed() < late_after * 2;
        if matches!(result, Err(AttemptError::NoResponse { .. })) && !timed_out {
            self.record_timeout(shard, node, sent_at);
        }
        match result {
            // Only the edge knows how many of its clients are waiting.
            Err(AttemptError::Refused(Refusal::Code {
                code: Code::Overloaded,
                text,
            })) => Err(self.add_retry_delay(shard, node, request, deadline, text)),
            result => result,
        }
    }

    /// Calls one node once, without flow control.
    pub(super) async fn call_node(
        &self,
        node: NodeId,
        request: &Request,
        until: Instant,
    ) -> Result<Reply, AttemptError> {
        let late_after = LATE_REPLY_THRESHOLD.for_rtt(self.round_trip(node));
        self.exchange_until(node, request, &mut Progress::default(), until, late_after)
            .await
    }

    /// Probes the node if its reply takes longer than `late_after`, and starts a trial of its other address if connecting times out.
    async fn exchange_until(
        &self,
        node: NodeId,
        request: &Request,
        progress: &mut Progress,
        until: Instant,
        late_after: Duration,
    ) -> Result<Reply, AttemptError> {
        {
            let mut exchange = pin!(self.exchange(node, request, progress));
            // Arm one timer at a time: most replies arrive before the first fires.
            let late_at = Instant::now() + late_after;
            let mut outcome = timeout_at(late_at.min(until), &mut exchange).await;
            if outcome.is_err() && late_at < until {
                self.mark_late(node);
                outcome = timeout_at(until, exchange).await;
            }
            if let Ok(result) = outcome {
                return result;
            }
        }
        if let Some((addr, source)) = progress.dialing {
            self.try_other_address(node, Some(addr), source);
        }
        let text = format!("core node {node} did not answer in time");
        Err(AttemptError::no_response(text, progress.sent.is_some()))
    }

    async fn exchange(
        &self,
        node: NodeId,
        request: &Request,
        progress: &mut Progress,
    ) -> Result<Reply, AttemptError> {
        let call = match progress.sent.take() {
            Some(call) => call,
            None => self.send(node, request, progress).await?,
        };
        let version = call.version();
        let reply = progress.sent.insert(call).response().await;
        progress.sent = None;
        let reply =
            reply.map_err(|error| AttemptError::no_response(format!("core node {node}: {error}"), true))?;
        self.record_reply(node);
        match cluster::decode_reply(&reply, version) {
            Ok(reply) => reply.map_err(AttemptError::Refused),
            Err(error) => Err(AttemptError::no_response(
                format!("core node {node}: {error}"),
                true,
            )),
        }
    }

    async fn send(
        &self,
        node: NodeId,
        request: &Request,
        progress: &mut Progress,
    ) -> Result<PendingCall, AttemptError> {
        let unsent = |text: String| AttemptError::no_response(text, false);
        let (addr, source) = *progress.dialing.insert(self.address(node).await.map_err(unsent)?);
        let lane = if progress.work.is_some() {
            WORK_LANE
        } else {
            REQUEST_LANE
        };
        let client = self.pool.rpc(PeerId::Core(node), addr, lane).await;
        progress.dialing = None;
        let client = client.map_err(|error| {
            if matches!(error, PoolError::Connect(_)) {
                self.try_other_address(node, Some(addr), source);
            }
            unsent(error.to_string())
        })?;
        self.check_bound().map_err(unsent)?;
        let payload = request
            .encode(client.version())
            .map_err(|_| AttemptError::Unsupported)?;
        let call = match progress.work.take() {
            Some((ticket, deadline)) => {
                let batch = request.batch_shard().map(|shard| shard.0);
                work::send(&client, payload, batch, deadline, Some(ticket)).await
            }
            None => client.send(payload).await,
        };
        call.map_err(|error| unsent(format!("core node {node}: {error}")))
    }

    /// If a node is unreachable at `addr`, tries its address from the other source (configuration or map). This may outlast an attempt,
    /// so it runs in the background, and calls use the old address meanwhile.
    pub(super) fn try_other_address(&self, node: NodeId, addr: Option<SocketAddr>, source: Source) {
        let trial = self
            .addresses
            .begin_trial(node, source, self.current_map().as_deref());
        let Some((address, other)) = trial else { return };
        let pool = self.pool.clone();
        let addresses = self.addresses.clone();
        tokio::spawn(async move {
            let peer = PeerId::Core(node);
            let is_reachable = match addr {
                Some(addr) => pool.connection(peer, addr).await.is_ok(),
                None => false,
            };
            if !is_reachable
                && let Ok(addr) = pool.resolve(&address).await
                && pool.connection(peer, addr).await.is_ok()
            {
                addresses.on_reached(node, other);
            }
            addresses.end_trial(node);
        });
    }

    pub(super) async fn address(&self, node: NodeId) -> Result<(SocketAddr, Source), String> {
        let Some((address, source)) = self.addresses.get(node, self.current_map().as_deref()) else {
            // A redirect has named a node that is newer than the map.
            self.map_stale.notify_one();
            return Err(format!("the address of core node {node} is not known"));
        };
        let resolved = self.pool.resolve(&address).await;
        let resolved = resolved.map_err(|error| format!("{address} cannot be resolved: {error}"));
        if resolved.is_err() {
            self.try_other_address(node, None, source);
        }
        Ok((resolved?, source))
    }
}
