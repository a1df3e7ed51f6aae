//! Requests that read and change the rate limits of apps.

use throng_protocol::cluster::{Answer, LimitsRequest, PeerId, RuleChange};
use throng_protocol::code::Code;
use throng_protocol::placement::META_SHARD;
use throng_protocol::rate_limit::Target;

use super::Context;
use crate::refusal::refused;

pub(super) fn permitted(peer: PeerId, request: &LimitsRequest) -> bool {
    match (peer, request) {
        (PeerId::Admin, _) | (_, LimitsRequest::Poll { .. }) => true,
        (PeerId::Edge(_), _) | (_, LimitsRequest::Top { .. }) => false,
        (_, LimitsRequest::Change { changes, .. }) => !changes.iter().any(is_for_operators),
        (_, LimitsRequest::List { .. } | LimitsRequest::Get { .. }) => true,
    }
}

fn is_for_operators(change: &RuleChange) -> bool {
    match change {
        RuleChange::Set(named) => matches!(named.rule.target, Target::Operator(_)),
        RuleChange::Remove { target, .. } => matches!(target, Target::Operator(_)),
        RuleChange::RemoveGroup(_) => false,
    }
}

pub(super) async fn execute(ctx: &Context, _request: LimitsRequest) -> Answer {
    ctx.cluster.replica(META_SHARD)?.check_lease().await?;
    Err(refused(Code::NotSupported, "this node has no rate limits"))
}
