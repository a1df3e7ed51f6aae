//! Access lists: who gets into private channels.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    AccessAnswer, AccessChange, AccessList, AccessQuestion, BADGES_MAX, MEMBERS_PAGE_MAX,
};
use throng_protocol::ids::{ChannelId, GroupId, RoleId, UserGroupId, UserId, UserNumber};
use utoipa::ToSchema;

use crate::Api;
use crate::answers::Fenced;
use crate::caller::Caller;
use crate::deciding::{Deciding, ask, change_by, numbered, page, unlike};
use crate::error::{ApiError, ErrorBody};
use crate::fields;
use crate::input::{Input, Names, Parameters, limit};
use crate::members::{Members, MembersAfter, NewMembers};
use crate::people::known_number;

/// Who gets into a channel, apart from the members on its list.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccess {
    /// Whether only who is on the list gets in.
    private: bool,
    /// Roles on the list, all of them; none if not given. Not `everyone`: that is a public channel.
    #[serde(default)]
    #[schema(value_type = Vec<String>, example = json!(["moderator"]))]
    roles: Vec<RoleId>,
    /// User groups on the list, all of them; none if not given. With the roles at most 100.
    #[serde(default)]
    #[schema(value_type = Vec<String>, example = json!(["staff"]))]
    user_groups: Vec<UserGroupId>,
}

/// Who gets into a channel, apart from the members on its list.
#[derive(Debug, Serialize, ToSchema)]
pub struct Access {
    /// Whether only who is on the list gets in.
    private: bool,
    /// Roles on the list, in the order of their names.
    roles: Vec<String>,
    /// User groups on the list, in the order of their names.
    user_groups: Vec<String>,
}

impl From<AccessList> for Access {
    fn from(list: AccessList) -> Self {
        Self {
            private: list.private,
            roles: list.roles.iter().map(RoleId::to_string).collect(),
            user_groups: list.user_groups.iter().map(UserGroupId::to_string).collect(),
        }
    }
}

/// Look at who gets into a channel
#[utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/access",
    tag = "access",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
    ),
    responses(
        (status = OK, description = "Its access list, apart from members", body = Access),
        (status = NOT_FOUND, description = "There is no such group or channel", body = ErrorBody),
    ),
)]
pub async fn get_access(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<Access>, ApiError> {
    match ask(&api, caller, group, AccessQuestion::List { channel }).await? {
        AccessAnswer::List(list) => Ok(Json(list.into())),
        other => Err(unlike(other)),
    }
}

/// Make a channel private or public, and say which roles and user groups get in
///
/// Members who are named one by one stay as they are. Whoever does not get into a private channel does not learn that it
/// exists. Who gains access has it at once; who loses it reads nothing that is sent from `done` on.
#[utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/access",
    tag = "access",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        Deciding,
    ),
    request_body = NewAccess,
    responses(
        (status = OK, description = "It is done, or not yet", body = Fenced),
        (status = NOT_FOUND, description = "There is no such group, channel, role or user group", body = ErrorBody),
    ),
)]
pub async fn put_access(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(deciding): Parameters<Deciding>,
    Input(new): Input<NewAccess>,
) -> Result<Json<Fenced>, ApiError> {
    let listed = new.roles.len() + new.user_groups.len();
    let invalid = fields::if_over(&["roles", "user_groups"], listed, BADGES_MAX);
    let wanted = AccessChange::SetList {
        channel,
        private: new.private,
        roles: new.roles,
        user_groups: new.user_groups,
    };
    let done = change_by(&api, caller, group, &deciding, wanted).await;
    done.map_err(|error| error.in_fields(invalid))
}

/// List the members on the access list of a channel
///
/// Those who are named one by one, and not who gets in by a role or a user group.
#[utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/access/members",
    tag = "access",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        MembersAfter,
    ),
    responses(
        (status = OK, description = "A page of members, maybe not full", body = Members),
        (status = NOT_FOUND, description = "There is no such group or channel", body = ErrorBody),
    ),
)]
pub async fn list_listed(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(after): Parameters<MembersAfter>,
) -> Result<Json<Members>, ApiError> {
    let question = AccessQuestion::Listed {
        channel,
        after: UserNumber(after.after.unwrap_or(0)),
        limit: limit(after.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?,
    };
    page(ask(&api, caller, group, question).await?)
}

/// Put members on the access list of a channel
///
/// Those who are on it stay. A place on the list ends with the membership: whoever leaves and comes back is not on it.
#[utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/access/members",
    tag = "access",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        Deciding,
    ),
    request_body = NewMembers,
    responses(
        (status = OK, description = "It is done, or not yet", body = Fenced),
        (status = NOT_FOUND, description = "There is no such group or channel, or a user is no member", body = ErrorBody),
    ),
)]
pub async fn let_in(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(deciding): Parameters<Deciding>,
    Input(new): Input<NewMembers>,
) -> Result<Json<Fenced>, ApiError> {
    let members = numbered(&api, &caller.app, &group, new.users).await?;
    change_by(
        &api,
        caller,
        group,
        &deciding,
        AccessChange::LetIn { channel, members },
    )
    .await
}

/// Take a user off the access list of a channel
///
/// Whoever gets in by a role or a user group as well still does.
#[utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/access/members/{user}",
    tag = "access",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        ("user" = String, Path, description = "The user"),
        Deciding,
    ),
    responses(
        (status = OK, description = "It is done, or not yet", body = Fenced),
        (status = NOT_FOUND, description = "There is no such group, channel or user", body = ErrorBody),
    ),
)]
pub async fn put_out(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel, user)): Names<(GroupId, ChannelId, UserId)>,
    Parameters(deciding): Parameters<Deciding>,
) -> Result<Json<Fenced>, ApiError> {
    let number = known_number(&api, &caller.app, &group, &user).await?;
    let wanted = AccessChange::PutOut {
        channel,
        user,
        number,
    };
    change_by(&api, caller, group, &deciding, wanted).await
}
