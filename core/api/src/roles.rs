//! Role-based permissions: endpoints to define roles and assign them to members.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    EVERYONE, FenceRequest, GroupRequest, MEMBER_ROLES_MAX, Permissions, RoleInfo,
};
use throng_protocol::ids::{GroupId, RoleId, UserId};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::fields;
use crate::input::{Input, Names, Parameters};
#[cfg(test)]
use crate::openapi::responses::{Committed, NoGroup};
use crate::paging::NamesAfter;
use crate::replies::{FenceAck, call_fenced};
use crate::user_numbers::member_number;

/// The permissions of a role.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewRole {
    /// `send`, `expand`, `modify_others`, `recall_others`, `delete_messages`, `create_channels`, `kick`, `mute`, `mention_all`, `manage`,
    /// `list_members`, and from cluster version 5 on `react` and `invite`.
    #[cfg_attr(test, schema(example = json!(["recall_others", "mute"])))]
    permissions: Vec<String>,
}

/// A role.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Role {
    /// The role name.
    role: String,
    /// The permissions that the role grants.
    permissions: Vec<&'static str>,
}

/// The roles of a group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Roles {
    /// Roles, sorted by name; the list always includes `everyone`.
    roles: Vec<Role>,
    /// The `after` of the next page; null on the last page.
    next: Option<String>,
}

/// The roles of a member.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MemberRoles {
    /// The complete set of roles, at most 32. Replaces the member's current roles.
    #[cfg_attr(test, schema(value_type = Vec<String>, max_items = 32, example = json!(["moderator"])))]
    roles: Vec<RoleId>,
}

impl From<RoleInfo> for Role {
    fn from(info: RoleInfo) -> Self {
        Self {
            role: info.role.to_string(),
            permissions: names(info.permissions),
        }
    }
}

fn names(permissions: Permissions) -> Vec<&'static str> {
    permissions.names().collect()
}

fn permissions(names: &[String]) -> Result<Permissions, ApiError> {
    let mut permissions = Permissions::NONE;
    for name in names {
        let existing = Permissions::named().find(|(existing, _)| existing == name);
        let Some((_, item)) = existing else {
            let all: Vec<&str> = Permissions::named().map(|(name, _)| name).collect();
            let text = format!("{name:?} is not a permission; expected one of {}", all.join(", "));
            return Err(ApiError::invalid(text).with_fields(&["permissions"]));
        };
        permissions = permissions.with(item);
    }
    Ok(permissions)
}

/// Create or update a role
///
/// The role `everyone` applies to all members and defaults to `send`, `expand` and `create_channels`. Added
/// permissions take effect at once, removed ones after `done`.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/roles/{role}",
    request_body = NewRole,
    responses(
        Committed,
        (status = FORBIDDEN, description = "The group has reached the limit of 250 roles"),
        NoGroup,
    ),
))]
pub async fn put_role(
    State(api): State<Api>,
    caller: Caller,
    Names((group, role)): Names<(GroupId, RoleId)>,
    Input(new): Input<NewRole>,
) -> Result<Json<FenceAck>, ApiError> {
    let permissions = permissions(&new.permissions)?;
    let request = rpc!(FenceRequest::PutRole { role, permissions }).of(&caller.app, &group);
    Ok(Json(call_fenced(&api, request).await?))
}

/// Delete a role
///
/// Also removes the role from all members. Deleting `everyone` restores its defaults. A new role with the
/// same name starts without members.
#[cfg_attr(
    test,
    utoipa::path(
        delete,
        path = "/v1/groups/{group}/roles/{role}",
        responses(Committed, NoGroup),
    )
)]
pub async fn remove_role(
    State(api): State<Api>,
    caller: Caller,
    Names((group, role)): Names<(GroupId, RoleId)>,
) -> Result<Json<FenceAck>, ApiError> {
    let roles = api
        .call(rpc!(GroupRequest::Roles).of(&caller.app, &group))
        .await?;
    let existed = role.as_str() == EVERYONE || roles.iter().any(|existing| existing.role == role);
    let request = rpc!(FenceRequest::RemoveRole { role }).of(&caller.app, &group);
    Ok(call_fenced(&api, request).await?.of_deletion(existed))
}

/// List the roles of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/roles",
    params(NamesAfter),
    responses((status = OK, description = "A page of roles", body = Roles), NoGroup),
))]
pub async fn list_roles(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Parameters(after): Parameters<NamesAfter>,
) -> Result<Json<Roles>, ApiError> {
    let request = rpc!(GroupRequest::Roles).of(&caller.app, &group);
    let infos = api.call(request).await?;
    let mut roles: Vec<Role> = infos.into_iter().map(Role::from).collect();
    if !roles.iter().any(|role| role.role == EVERYONE) {
        let everyone = Role {
            role: EVERYONE.to_owned(),
            permissions: names(Permissions::EVERYONE),
        };
        let index = roles.partition_point(|role| role.role.as_str() < EVERYONE);
        roles.insert(index, everyone);
    }
    let (roles, next) = after.page(roles, |role| &role.role)?;
    Ok(Json(Roles { roles, next }))
}

/// Set the roles of a member
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/members/{user}/roles",
    request_body = MemberRoles,
    responses(Committed, (status = NOT_FOUND, description = "No such group, member or role")),
))]
pub async fn assign_roles(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    Input(new): Input<MemberRoles>,
) -> Result<Json<FenceAck>, ApiError> {
    let number = member_number(&api, &caller.app, &group, &user).await?;
    let invalid = fields::if_exceeded(&["roles"], new.roles.len(), MEMBER_ROLES_MAX);
    let request = rpc!(FenceRequest::AssignRoles {
        user,
        number,
        roles: new.roles,
    })
    .of(&caller.app, &group);
    let done = call_fenced(&api, request).await;
    done.map(Json).map_err(|error| error.with_fields(invalid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_named_and_an_unknown_name_is_refused() {
        let all: Vec<String> = Permissions::named().map(|(name, _)| name.to_owned()).collect();
        assert_eq!(names(permissions(&all).unwrap()), all);
        assert_eq!(permissions(&[]).unwrap(), Permissions::NONE);
        assert!(permissions(&["fly".to_owned()]).is_err());
        assert_eq!(
            names(Permissions::EVERYONE),
            ["send", "expand", "create_channels"]
        );
        assert_eq!(names(Permissions::ALL).len(), Permissions::NAMES.len() + 1);
    }
}
