//! What a node is asked about itself, and what core nodes ask each other.

use throng_protocol::cluster::{Answer, NodeRequest, Reply};

use super::{leaders, message, meta, status, upgrade};
use crate::cluster::membership;
use crate::core::Core;

pub(super) async fn carry_out(core: &Core, request: NodeRequest) -> Answer {
    match request {
        NodeRequest::Status => Ok(Reply::Status(status::status(core))),
        NodeRequest::Deliver {
            shard,
            source,
            number,
            delivery,
        } => message::deliver(core, shard, source, number, &delivery).await,
        NodeRequest::LeaseNumbers {
            shard,
            count,
            request,
        } => meta::lease(core, shard, count, request).await,
        NodeRequest::Clock => Ok(Reply::Clock(core.now_ms())),
        NodeRequest::Leads => Ok(Reply::Leads(core.leads())),
        NodeRequest::Leaders { hand_over } => Ok(Reply::Leaders(leaders::answer(core, hand_over).await)),
        NodeRequest::Upgrade(request) => upgrade::carry_out(core, request).await,
        NodeRequest::Nodes(request) => membership::answer(core, request).await,
    }
}
