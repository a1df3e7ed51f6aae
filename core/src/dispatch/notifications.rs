//! Requests about notification settings.

use throng_protocol::cluster::{Answer, NotifyRequest, PeerId, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;

use super::Context;
use crate::refusal::refused;

pub(super) fn permitted(peer: PeerId, request: &NotifyRequest) -> bool {
    let is_for_app = matches!(
        request,
        NotifyRequest::Defaults { by: None, .. } | NotifyRequest::SetDefault { by: None, .. }
    );
    !(is_for_app && matches!(peer, PeerId::Edge(_)))
}

pub(super) fn route(_: &Context, _: &NotifyRequest) -> Result<ShardId, Refusal> {
    Err(refused(Code::Internal, "PLACEHOLDER"))
}

pub(super) async fn execute(_: &Context, _: NotifyRequest) -> Answer {
    Err(refused(Code::Internal, "PLACEHOLDER"))
}
