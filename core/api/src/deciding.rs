//! Decisions about who may do what in a group, as several requests make them.

use axum::Json;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use throng_protocol::cluster::{
    AccessAnswer, AccessChange, AccessQuestion, FenceRequest, GroupRequest, MEMBERS_PAGE_MAX, Reply,
};
use throng_protocol::ids::{AppId, GroupId, UserId, UserNumber};
use utoipa::IntoParams;

use crate::answers::{Fenced, fenced};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::limits::LOOKUPS_AT_ONCE;
use crate::members::{Member, Members};
use crate::people::known_number;
use crate::{Api, now_ms, unexpected};
/// Who decides about a channel.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Deciding {
    /// The member, who needs the permission `manage` and must get into the channel; the app itself if not given.
    #[param(value_type = Option<String>)]
    by: Option<UserId>,
}

impl Deciding {
    /// The member's number; none for the app itself.
    pub async fn number(
        &self,
        api: &Api,
        app: &AppId,
        group: &GroupId,
    ) -> Result<Option<UserNumber>, ApiError> {
        match &self.by {
            Some(user) => known_number(api, app, group, user).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Makes a change of who gets into channels, for the app itself.
pub async fn change(
    api: &Api,
    caller: Caller,
    group: GroupId,
    change: AccessChange,
) -> Result<Json<Fenced>, ApiError> {
    change_by(api, caller, group, &Deciding { by: None }, change).await
}

/// Makes a change of who gets into channels.
pub async fn change_by(
    api: &Api,
    caller: Caller,
    group: GroupId,
    deciding: &Deciding,
    change: AccessChange,
) -> Result<Json<Fenced>, ApiError> {
    let by = deciding.number(api, &caller.app, &group).await?;
    let request = FenceRequest::ChangeAccess { change, by }.of(&caller.app, &group);
    Ok(Json(fenced(api, request).await?))
}

/// Asks who gets into channels.
pub async fn ask(
    api: &Api,
    caller: Caller,
    group: GroupId,
    question: AccessQuestion,
) -> Result<AccessAnswer, ApiError> {
    let request = GroupRequest::ReadAccess { question }.of(&caller.app, &group);
    match api.ask(request).await? {
        Reply::Access(answer) => Ok(answer),
        other => Err(unexpected(&other)),
    }
}

/// For an answer to another question.
pub fn unlike(answer: AccessAnswer) -> ApiError {
    unexpected(&Reply::Access(answer))
}

/// A page of members that a list or a user group names.
pub fn page(answer: AccessAnswer) -> Result<Json<Members>, ApiError> {
    let AccessAnswer::Members { members, next } = answer else {
        return Err(unlike(answer));
    };
    let now_ms = now_ms();
    let members = members.into_iter().map(|info| Member::at(now_ms, info)).collect();
    let next = next.map(|number| number.to_string());
    Ok(Json(Members { members, next }))
}

/// Users with their numbers; all must be members.
pub async fn numbered(
    api: &Api,
    app: &AppId,
    group: &GroupId,
    users: Vec<UserId>,
) -> Result<Vec<(UserId, UserNumber)>, ApiError> {
    if users.len() > MEMBERS_PAGE_MAX as usize {
        let text = format!("{} users, {MEMBERS_PAGE_MAX} are allowed at once", users.len());
        return Err(ApiError::invalid(text).in_fields(&["users"]));
    }
    let numbered = users.into_iter().map(|user| async move {
        let number = known_number(api, app, group, &user).await?;
        Ok::<_, ApiError>((user, number))
    });
    stream::iter(numbered)
        .buffered(LOOKUPS_AT_ONCE)
        .try_collect()
        .await
}
