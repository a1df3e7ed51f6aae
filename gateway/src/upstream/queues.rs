//! Fair queuing for the request lane to each core node.
//!
//! A lane is a FIFO stream. Requests therefore wait here, where apps take turns, and the lane carries no more of them than the
//! node reads at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::{Refusal, Request};
use throng_protocol::fair::Shed;
use throng_protocol::ids::{NodeId, ShardId};
use throng_transport::FairGate;

use super::Upstream;
use crate::limits::{LANE_QUEUE, LANE_UNIT_BYTES};
use crate::refused::Refused;

/// One gate per core node.
#[derive(Debug, Default)]
pub(super) struct LaneQueues(Mutex<BTreeMap<NodeId, Arc<FairGate>>>);

impl LaneQueues {
    pub fn of(&self, node: NodeId) -> Arc<FairGate> {
        let new = || Arc::new(FairGate::new(LANE_QUEUE));
        Arc::clone(self.0.lock().entry(node).or_insert_with(new))
    }
}

impl Upstream {
    /// The outcome of a request that a node's lane has shed. The lane of a dead node or a former leader is no evidence of overload, so
    /// the call then continues elsewhere.
    pub(super) fn lane_refusal(&self, shard: Option<ShardId>, node: NodeId, reason: Shed) -> Refusal {
        let leader = shard.and_then(|shard| self.leader(shard));
        if self.is_silent(node) || leader.is_some_and(|leader| leader != node) {
            return Refusal::NotLeader { leader };
        }
        let Refused { code, text, .. } = self.metrics.shed("lane", reason);
        Refusal::Code { code, text }
    }
}

/// The cost of a request, by the bytes that it or its expected reply put on the lane.
pub(super) fn cost_of(request: &Request) -> usize {
    1 + request.spec().bytes / LANE_UNIT_BYTES
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_protocol::cluster::{
        Anchor, Append, By, ChannelRequest, Direction, Grant, GroupRequest, MetaRequest, Qualities,
        ShardRequest,
    };
    use throng_protocol::code::Code;
    use throng_protocol::fair::{Flow, Priority};
    use throng_protocol::ids::{AppId, ChannelNumber, ClientMessageId, GroupId, Seq, UserId, UserNumber};
    use throng_protocol::model::{GrantClaims, KeptQualities, Level, Permissions};
    use tokio::time::{Duration, Instant};

    use super::*;
    use crate::upstream::Deadline;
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
            claims: Grant::write(&claims, Level::NEWEST),
            seal: [0; 32],
        }
    }

    fn send(bytes: usize, low: bool) -> Request {
        let qualities = Qualities {
            low,
            ..Qualities::default()
        };
        ShardRequest::Append(Append {
            channel: ChannelNumber(1),
            by: By::Member(grant()),
            client_message_id: ClientMessageId(1),
            first_attempt_ms: 0,
            body: Bytes::from(vec![7; bytes]),
            qualities: KeptQualities::from(qualities).boxed(),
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
        .of(SHARD, ChannelNumber(1))
    }

    #[test]
    fn requests_are_charged_to_their_group_by_size() {
        let (app, group) = names();
        let flow = |priority| Some(Flow::group(&app, &group).with(priority));
        let leave = GroupRequest::Leave {
            number: UserNumber(1),
        }
        .of(&app, &group);
        for (request, flow, cost) in [
            (send(256, false), flow(Priority::Normal), 1),
            (send(64 * 1024, true), flow(Priority::Low), 33),
            (page(100, Some(grant())), flow(Priority::Normal), 13),
            (leave, flow(Priority::Moderation), 1),
            (page(1, None), None, 1),
            (MetaRequest::Map.into(), None, 1),
        ] {
            assert_eq!((request.spec().flow(), cost_of(&request)), (flow, cost));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_for_a_full_lane_ends_as_overloaded_and_does_not_count_against_the_node() {
        let (upstream, node, request) = (upstream(), NodeId(1), send(1, false));
        upstream.learn(Some(SHARD), node);
        let gate = upstream.queues.of(node);
        let fill = |cost| gate.enter(cost, Duration::ZERO, || request.spec().flow());
        let _full = (
            fill(LANE_QUEUE.capacity).await.unwrap(),
            fill(LANE_QUEUE.reserve).await.unwrap(),
        );
        let refused = upstream
            .call(Some(SHARD), &[node], &request, Deadline::start())
            .await;
        assert_eq!(refused.unwrap_err().code, Code::Overloaded);
        assert_eq!(upstream.leader(SHARD), Some(node));
        assert_eq!(upstream.metrics.upstream_failures.get(), 0);
    }

    #[tokio::test]
    async fn a_call_that_the_lane_of_a_dead_node_or_former_leader_sheds_is_redirected() {
        let (upstream, old, new) = (upstream(), NodeId(1), NodeId(2));
        let refusal = || upstream.lane_refusal(Some(SHARD), old, Shed::Timeout);
        upstream.learn(Some(SHARD), new);
        assert_eq!(refusal(), Refusal::NotLeader { leader: Some(new) });
        upstream.learn(Some(SHARD), old);
        upstream.missed(Some(SHARD), old, Instant::now());
        assert_eq!(refusal(), Refusal::NotLeader { leader: None });
    }
}
