//! Response types and helpers shared by several endpoints.

use serde::Serialize;
use throng_protocol::cluster::{GroupRequest, Reply, Request};
use throng_protocol::ids::{AppId, ChannelId, GroupId, ShardId, UserId};

use crate::error::ApiError;
use crate::{Api, unexpected};

/// The result of a change that may revoke rights, with its propagation status.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Fenced {
    /// The group version that the change produced.
    pub version: u64,
    /// Whether the change is in effect in every channel. If not, each channel in `pending` applies it before
    /// it accepts another message.
    pub done: bool,
    /// Channels whose shard has not acknowledged the change yet.
    pub pending: Vec<String>,
    /// The number of further pending channels that are not listed.
    pub more: u32,
}

/// Executes a request that may create a fence, such as a kick or a mute.
pub async fn fenced(api: &Api, request: Request) -> Result<Fenced, ApiError> {
    match api.ask(request).await? {
        Reply::Fenced {
            version,
            pending,
            more,
        } => Ok(Fenced {
            version,
            done: pending.is_empty() && more == 0,
            pending: pending.iter().map(ChannelId::to_string).collect(),
            more,
        }),
        other => Err(unexpected(&other)),
    }
}

/// The group's current version and the shards that may hold its mentions.
pub async fn extent(
    api: &Api,
    app: &AppId,
    group: &GroupId,
    user: Option<&UserId>,
) -> Result<(u64, Vec<ShardId>), ApiError> {
    let request = GroupRequest::Extent { user: user.cloned() }.of(app, group);
    match api.ask(request).await? {
        Reply::Extent { version, shards } => Ok((version, shards)),
        other => Err(unexpected(&other)),
    }
}
