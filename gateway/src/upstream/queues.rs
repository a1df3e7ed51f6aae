//! Flow control towards the core nodes: an adaptive window with a fair queue for each node and kind of work.
//!
//! A lane is a FIFO stream, from which nothing can be withdrawn. Requests therefore wait here, where apps take turns and a refusal costs
//! the core nothing, and the lane carries only as many as the node answers in time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::files::FilesRequest;
use throng_protocol::cluster::spec::Spec;
use throng_protocol::cluster::{Change, Refusal, Request, Requester, ShardRequest};
use throng_protocol::fair::{Flow, Priority, Shed};
use throng_protocol::ids::{AppId, GroupId, NodeId, ShardId};
use throng_protocol::model::Permissions;
use throng_protocol::placement::Plane;
use throng_transport::overload::Queue;
use throng_transport::{AdaptiveGate, Ticket};

use super::{AttemptError, Deadline, Upstream, jittered};
use crate::limits::{ATTEMPT_TIMEOUT, LANE_QUEUE, LANE_UNIT_BYTES, LANE_WAIT_MAX};
use crate::rejection::Rejection;

/// The name under which the batches and cache fills for several apps take their turns.
const SHARED_WORK: &str = "*";

/// The resource that a request waits for. Each has its own window, so a slow one delays no other (bulkheads).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Shards(Plane),
    FileStore,
    SearchEngine,
}

#[derive(Debug, Default)]
pub(super) struct LaneQueues(Mutex<BTreeMap<(NodeId, Resource), Arc<AdaptiveGate>>>);

impl Upstream {
    /// Waits for the turn of a client's work. The edge's own requests need none.
    pub(super) async fn admit(
        &self,
        shard: Option<ShardId>,
        node: NodeId,
        request: &Request,
        deadline: Deadline,
    ) -> Result<Option<Ticket>, AttemptError> {
        let Some(cost) = cost_of(&request.spec()) else {
            return Ok(None);
        };
        let gate = self.gate(shard, node, request);
        let flow = || flow_of(request, deadline);
        // Most of the time is left for the node: work that it completes too late is wasted.
        let permit = gate.admit(cost, LANE_WAIT_MAX.min(deadline.remaining() / 3), flow);
        let reason = match self.metrics.overloads.timed(Queue::Lane(node), permit).await {
            Ok(ticket) => return Ok(Some(ticket)),
            Err(reason) => reason,
        };
        // The full window of a dead node or a former leader is no evidence of overload, so the call continues.
        let leader = shard.and_then(|shard| self.leader(shard));
        if self.is_unresponsive(node) || leader.is_some_and(|leader| leader != node) {
            return Err(AttemptError::Refused(Refusal::NotLeader { leader }));
        }
        if reason == Shed::Timeout && !self.has_replied(node, LANE_WAIT_MAX) {
            return Err(AttemptError::no_response(
                format!("core node {node} does not answer"),
                false,
            ));
        }
        let flow = flow();
        let app = Some(flow.owner()).filter(|app| app.as_str() != SHARED_WORK);
        let text = self.metrics.overloaded(Queue::Lane(node), app, reason).text;
        // If the node has just failed, a new leader can take the backlog in about a second.
        let delay = if self.has_replied(node, LANE_WAIT_MAX) {
            gate.retry_after(&flow, cost)
        } else {
            jittered(ATTEMPT_TIMEOUT.min)
        };
        Err(overloaded(text, delay))
    }

    /// Adds a retry delay to a node's own `overloaded`.
    pub(super) fn add_retry_delay(
        &self,
        shard: Option<ShardId>,
        node: NodeId,
        request: &Request,
        deadline: Deadline,
        text: String,
    ) -> AttemptError {
        let flow = flow_of(request, deadline);
        let cost = cost_of(&request.spec());
        overloaded(
            text,
            self.gate(shard, node, request)
                .retry_after(&flow, cost.unwrap_or(1)),
        )
    }

    /// Counts and refuses a request for which a shard's next batches have no room.
    pub fn refuse_for(&self, shard: ShardId, app: &AppId, delay: Duration) -> Rejection {
        let error = match self.leader(shard) {
            Some(node) => self.metrics.overloaded(Queue::Lane(node), Some(app), Shed::Full),
            None => Rejection::unavailable("the shard has no leader now"),
        };
        error.retry_after_ms(u32::try_from(delay.as_millis()).unwrap_or(u32::MAX))
    }

    fn gate(&self, shard: Option<ShardId>, node: NodeId, request: &Request) -> Arc<AdaptiveGate> {
        let plane = || Some(self.map.borrow().as_ref()?.shard(shard?)?.plane);
        let resource = match request {
            Request::Files(files) if matches!(**files, FilesRequest::Upload { .. }) => Resource::FileStore,
            Request::Search(_) => Resource::SearchEngine,
            // Only message shards can be newer than the map.
            _ => Resource::Shards(plane().unwrap_or(Plane::Message)),
        };
        let new = || AdaptiveGate::remote(LANE_QUEUE, self.round_trip(node).unwrap_or_default());
        Arc::clone(self.queues.0.lock().entry((node, resource)).or_insert_with(new))
    }
}

fn overloaded(text: String, delay: Duration) -> AttemptError {
    let retry_after_ms = u32::try_from(delay.as_millis()).unwrap_or(u32::MAX);
    AttemptError::Refused(Refusal::Overloaded { text, retry_after_ms })
}

/// The cost of a client's work, by the bytes that it or its expected reply put on the lane.
fn cost_of(spec: &Spec<'_>) -> Option<usize> {
    spec.is_client_work().then_some(1 + spec.bytes / LANE_UNIT_BYTES)
}

fn flow_of(request: &Request, deadline: Deadline) -> Flow {
    let flow = request.spec().flow().unwrap_or_else(|| shared_flow(request));
    if deadline.is_urgent || is_removal_by_moderator(request) {
        flow.with(Priority::Moderation)
    } else {
        flow
    }
}

/// Each channel has its own queue, so that a crowd which catches up in one does not displace the reads of others.
fn shared_flow(request: &Request) -> Flow {
    const VALID: &str = "invariant: it is a valid name";
    let app = AppId::new(SHARED_WORK).expect(VALID);
    match request {
        Request::Channel { channel, .. } => {
            Flow::group(&app, &GroupId::new(&channel.to_string()).expect(VALID))
        }
        _ => Flow::app(&app),
    }
}

fn is_removal_by_moderator(request: &Request) -> bool {
    let Request::Shard {
        request: ShardRequest::Change(change),
        ..
    } = request
    else {
        return false;
    };
    let (grant, needed) = match (&change.by, &change.change.said) {
        (Requester::Member(grant), Change::Recall) => (grant, Permissions::RECALL_OTHERS),
        (Requester::Member(grant), Change::Delete) => (grant, Permissions::DELETE),
        _ => return false,
    };
    grant.read().is_ok_and(|claims| claims.permissions.has(needed))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_protocol::cluster::{
        Anchor, Append, AppendChange, ChannelRequest, Direction, Grant, GroupRequest, MessageOptions,
        MetaRequest,
    };
    use throng_protocol::code::Code;
    use throng_protocol::ids::{ChannelNumber, ClientMessageId, Position, Seq, UserId, UserNumber};
    use throng_protocol::model::{ClusterVersion, GrantClaims, StoredOptions};
    use tokio::time::Instant;

    use super::*;
    use crate::upstream::leaders::tests::upstream;

    const SHARD: ShardId = ShardId(101);

    fn names() -> (AppId, GroupId) {
        (AppId::new("app").unwrap(), GroupId::new("town").unwrap())
    }

    fn grant() -> Grant {
        let (app, group) = names();
        let claims = GrantClaims {
            app,
            group,
            user: UserId::new("ann").unwrap(),
            number: UserNumber(1),
            version: 1,
            since: 1,
            issued_ms: 0,
            muted_until: 0,
            fenced: 0,
            permissions: Permissions::ALL,
            roles: Vec::new(),
            user_groups: Vec::new(),
            limits: None,
        };
        Grant {
            key_id: 1,
            claims: Grant::write(&claims, ClusterVersion::NEWEST),
            seal: [0; 32],
        }
    }

    fn send(bytes: usize, low: bool) -> Request {
        let qualities = MessageOptions {
            low,
            ..MessageOptions::default()
        };
        ShardRequest::Append(Append {
            channel: ChannelNumber(1),
            by: Requester::Member(grant()),
            client_message_id: ClientMessageId(1),
            first_attempt_ms: 0,
            body: Bytes::from(vec![7; bytes]),
            qualities: StoredOptions::from(qualities).boxed(),
            expansion: Vec::new(),
        })
        .to(SHARD)
    }

    fn page(limit: u32, grant: Option<Grant>) -> Request {
        ChannelRequest::Page {
            anchor: Anchor::Seq(Seq(1)),
            direction: Direction::After,
            limit,
            grant,
            fences: false,
        }
        .for_channel(SHARD, ChannelNumber(1))
    }

    #[test]
    fn requests_are_charged_to_their_group_by_size() {
        let (app, group) = names();
        let flow = |priority| Some(Flow::group(&app, &group).with(priority));
        let leave = GroupRequest::Leave {
            number: UserNumber(1),
        }
        .for_group(&app, &group);
        for (request, flow, cost) in [
            (send(256, false), flow(Priority::Normal), 1),
            (send(64 * 1024, true), flow(Priority::Low), 33),
            (page(100, Some(grant())), flow(Priority::Normal), 13),
            (leave, flow(Priority::Moderation), 1),
            (page(1, None), None, 1),
        ] {
            assert_eq!(
                (request.spec().flow(), cost_of(&request.spec())),
                (flow, Some(cost))
            );
        }
        assert_eq!(cost_of(&Request::from(MetaRequest::Map).spec()), None);
    }

    const NODE: NodeId = NodeId(1);

    /// An upstream whose window to the leader is full of one group's sends.
    async fn saturated() -> (Upstream, Vec<Ticket>) {
        let upstream = upstream();
        let request = send(1, false);
        let mut tickets = Vec::new();
        upstream.cache_leader(Some(SHARD), NODE);
        let gate = upstream.gate(Some(SHARD), NODE, &request);
        while let Ok(ticket) = gate
            .admit(1, Duration::ZERO, || flow_of(&request, Deadline::start()))
            .await
        {
            tickets.push(ticket);
        }
        (upstream, tickets)
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_window_refuses_with_a_delay_and_does_not_count_against_the_node() {
        let (upstream, _tickets) = saturated().await;
        let request = send(1, false);
        let call = upstream.call(Some(SHARD), &[NODE], &request, Deadline::start());
        let (rejection, ()) = tokio::join!(call, async {
            tokio::time::advance(LANE_WAIT_MAX / 2).await;
            upstream.record_reply(NODE);
        });
        let error = rejection.unwrap_err().into_error(1);
        assert_eq!(
            (error.code, error.retry_after_ms > 0),
            (Code::Overloaded.number(), true)
        );
        assert_eq!(upstream.leader(SHARD), Some(NODE));
        assert_eq!(upstream.metrics.upstream_failures.get(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn polls_and_the_requests_of_a_moderator_pass_a_full_window() {
        let (upstream, _tickets) = saturated().await;
        let deletion = ShardRequest::Change(AppendChange {
            channel: ChannelNumber(1),
            by: Requester::Member(grant()),
            client_message_id: ClientMessageId(1),
            first_attempt_ms: 0,
            target: Position::default(),
            change: Change::Delete.into(),
            lock: None,
            note: Default::default(),
            notify: false,
        });
        for (request, deadline) in [
            (deletion.to(SHARD), Deadline::start()),
            (MetaRequest::Map.into(), Deadline::start()),
            (page(1, Some(grant())), Deadline::fence().urgent().restart()),
        ] {
            assert!(
                upstream
                    .admit(Some(SHARD), NODE, &request, deadline)
                    .await
                    .is_ok()
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_continues_if_the_full_window_is_that_of_a_dead_node_or_former_leader() {
        let (upstream, _tickets) = saturated().await;
        let request = send(1, false);
        let admit = || upstream.admit(Some(SHARD), NODE, &request, Deadline::start());
        let redirect = |result| match result {
            Err(AttemptError::Refused(Refusal::NotLeader { leader })) => leader,
            _ => panic!("no redirect"),
        };
        assert!(matches!(
            admit().await,
            Err(AttemptError::NoResponse { sent: false, .. })
        ));
        upstream.cache_leader(Some(SHARD), NodeId(2));
        assert_eq!(redirect(admit().await), Some(NodeId(2)));
        upstream.cache_leader(Some(SHARD), NODE);
        upstream.record_timeout(Some(SHARD), NODE, Instant::now());
        assert_eq!(redirect(admit().await), None);
    }
}
