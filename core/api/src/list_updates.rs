//! The endpoint that sets how often a group's new messages update live channel lists.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::FenceRequest;
use throng_protocol::ids::GroupId;
use throng_protocol::limits::LIST_INTERVALS_S;
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::NoGroup;
use crate::replies::{FenceAck, call_fenced};

/// How a group updates the live channel lists of its members.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ListUpdates {
    /// The interval between updates, in seconds; 1 in a new group.
    #[cfg_attr(test, schema(minimum = 1, maximum = 60, example = 10))]
    interval_s: u32,
}

impl ListUpdates {
    /// From the stored interval, where 0 stands for the default.
    pub fn stored(interval_s: u8) -> Self {
        let interval_s = interval_s.max(*LIST_INTERVALS_S.start()).into();
        Self { interval_s }
    }

    /// The validated interval.
    pub fn seconds(self) -> Result<u8, ApiError> {
        let Self { interval_s } = self;
        let seconds = u8::try_from(interval_s).ok();
        seconds
            .filter(|seconds| LIST_INTERVALS_S.contains(seconds))
            .ok_or_else(|| {
                let (min, max) = LIST_INTERVALS_S.into_inner();
                ApiError::invalid(format!("`interval_s` is {min} to {max}, not {interval_s}"))
            })
    }
}

/// Set the list update interval of a group
///
/// A longer interval saves bandwidth in a large, busy group: unread counts and previews in live channel lists
/// lag by up to that long. Mentions by name and open channels are not delayed. Needs cluster version 3.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/list-updates",
    request_body = ListUpdates,
    responses((status = OK, description = "Committed", body = FenceAck), NoGroup),
))]
pub async fn set_list_updates(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(updates): Input<ListUpdates>,
) -> Result<Json<FenceAck>, ApiError> {
    let seconds = updates.seconds()?;
    let request = rpc!(FenceRequest::SetListInterval { seconds }).of(&caller.app, &group);
    Ok(Json(call_fenced(&api, request).await?))
}
