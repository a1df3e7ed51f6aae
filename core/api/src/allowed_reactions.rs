//! The endpoints that restrict the reactions of a group.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use throng_protocol::cluster::FenceRequest;
use throng_protocol::ids::GroupId;
use throng_protocol::limits::REACTIONS_MAX;
use throng_protocol::model::ReactionName;
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::{Committed, NeedsVersion4, NoGroup};
use crate::replies::{FenceAck, call_fenced};

/// The reactions that a group allows.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AllowedReactions {
    /// Different emoji or names, each of 1 to 64 bytes. An empty list turns reactions off.
    #[cfg_attr(test, schema(value_type = Vec<String>, example = json!(["👍", "🎉"])))]
    allowed: Vec<ReactionName>,
}

impl AllowedReactions {
    /// Predicts the check of the group's shard.
    pub fn check(&self) -> Result<(), ApiError> {
        let names = &self.allowed;
        if names.len() > REACTIONS_MAX || (0..names.len()).any(|index| names[..index].contains(&names[index]))
        {
            let text = format!("a group allows at most {REACTIONS_MAX} reactions, each listed once");
            return Err(ApiError::invalid(text).with_fields(&["allowed"]));
        }
        Ok(())
    }
}

/// Restrict the reactions of a group
///
/// Adding any other reaction then fails with `group_limit`. Existing reactions stay, and members can still remove them.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/reactions",
    request_body = AllowedReactions,
    responses(Committed, NeedsVersion4, NoGroup),
))]
pub async fn set_allowed_reactions(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(AllowedReactions { allowed }): Input<AllowedReactions>,
) -> Result<Json<FenceAck>, ApiError> {
    let allowed = Some(allowed);
    let request = rpc!(FenceRequest::SetReactions { allowed }).of(&caller.app, &group);
    let committed = call_fenced(&api, request).await;
    Ok(Json(committed.map_err(|error| error.with_fields(&["allowed"]))?))
}

/// Allow all reactions in a group
///
/// This is the state of a new group.
#[cfg_attr(
    test,
    utoipa::path(
        delete,
        path = "/v1/groups/{group}/reactions",
        responses(Committed, NeedsVersion4, NoGroup),
    )
)]
pub async fn remove_allowed_reactions(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<FenceAck>, ApiError> {
    let request = rpc!(FenceRequest::SetReactions { allowed: None }).of(&caller.app, &group);
    Ok(Json(call_fenced(&api, request).await?))
}
