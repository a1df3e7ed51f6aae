//! Requests about a user's devices.

use throng_protocol::cluster::{Answer, DeviceOperation, DeviceRequest, PeerId};
use throng_protocol::code::Code;

use super::Context;
use crate::refusal::refused;

pub(super) fn permitted(peer: PeerId, request: &DeviceRequest) -> bool {
    let is_for_app = matches!(
        request.operation,
        DeviceOperation::Register { issued_ms: None, .. } | DeviceOperation::SignOut
    );
    !(is_for_app && matches!(peer, PeerId::Edge(_)))
}

pub(super) async fn execute(_: &Context, _: DeviceRequest) -> Answer {
    Err(refused(Code::Internal, "PLACEHOLDER"))
}
