//! Endpoints to create, list and delete groups, and to set their cap, limits and join policy.

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::invitations::JoinPolicy;
use throng_protocol::cluster::{
    AccessChange, CAPPED_CHANNELS_MAX, CappedRequest, FenceRequest, GROUPS_PAGE_MAX, GroupInfo, GroupKind,
    GroupLimits, GroupRequest, RuleChange, ShardRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, UserId};
use throng_protocol::placement::{Plane, ShardInfo};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{self, Input, Names, Parameters, clearable, non_null};
use crate::list_updates::ListUpdates;
use crate::moderation::remove_override;
#[cfg(test)]
use crate::openapi::responses::{Committed, NoGroup, NoMember};
use crate::presence::PresenceVisibility;
use crate::rate_limits::remove_deleted;
use crate::replies::{FenceAck, call_fenced};
use crate::user_numbers::{member_number, number};

/// A group to create.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewGroup {
    /// The creator and first member, who has all permissions.
    #[cfg_attr(test, schema(value_type = String, min_length = 1, max_length = 64, example = "ann"))]
    creator: UserId,
    /// Makes it a capped group of at most this many members; by default it is a super group. Needs cluster version 3.
    #[cfg_attr(test, schema(minimum = 1, maximum = 500))]
    members_max: Option<u32>,
    /// The join policy from the group's first moment. By default it is open, or closed with invitations if the app has `private_groups`
    /// on. Needs cluster version 5.
    #[serde(default, deserialize_with = "non_null")]
    #[cfg_attr(test, schema(value_type = Policy, required = false))]
    policy: Option<Policy>,
}

/// An update of a group. An omitted field is kept.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupPatch {
    /// The cap; `null` makes the group a super group.
    #[serde(default, deserialize_with = "clearable")]
    #[cfg_attr(test, schema(value_type = Option<u32>, minimum = 1, maximum = 500))]
    members_max: Option<Option<u32>>,
    /// Hands the group over to this member. The previous creator stays as an ordinary member. Needs cluster version 5.
    #[serde(default, deserialize_with = "non_null")]
    #[cfg_attr(test, schema(value_type = String, required = false, example = "bob"))]
    creator: Option<UserId>,
}

/// The kind of a group.
#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, schema(as = GroupKind))]
pub enum Kind {
    /// Any number of members, who subscribe to its channels.
    Super,
    /// At most `members_max` members and 100 channels. Its entries also reach the members' inboxes.
    Capped,
    /// A capped group of two fixed users.
    Direct,
}

/// A group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Group {
    /// The group name.
    group: String,
    /// The version of the group's members and channels; increases with every change.
    version: u64,
    /// The creator, while a member. From cluster version 3 on, `null` once the creator is kicked or erased, until a hand-over.
    creator: Option<String>,
    /// The number of members.
    members: u64,
    /// The number of channels.
    channels: u32,
    /// The channel that clients should open first, if set.
    default_channel: Option<String>,
    /// The limits in effect.
    limits: Limits,
    /// The join policy.
    policy: Policy,
    /// How it updates live channel lists.
    list_updates: ListUpdates,
    /// The visibility of its members' presence.
    presence: PresenceVisibility,
    /// The kind.
    kind: Kind,
    /// The cap; `null` for a super group.
    members_max: Option<u32>,
    /// The only reactions that members may add; `null` if all are allowed.
    allowed_reactions: Option<Vec<String>>,
}

/// Pagination of groups.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct Paging {
    /// The `next` of the previous page.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub after: Option<GroupId>,
    /// Page size; default 500.
    #[cfg_attr(test, param(minimum = 1, maximum = 500))]
    pub limit: Option<u32>,
}

/// A page of groups.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Groups {
    /// The group names.
    pub groups: Vec<String>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<String>,
}

/// The join policy of a group.
#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// How users become members.
    join: Join,
    /// Whether a closed group accepts invitations, and its managers may open it; default `false`. A response has it only if it is `true`.
    /// Needs cluster version 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    invitations: Option<bool>,
}

impl Policy {
    fn parse(self) -> Result<JoinPolicy, ApiError> {
        match (self.join, self.invitations) {
            (Join::Open, Some(false)) => Err(ApiError::invalid(
                "an open group always accepts invitations; omit `invitations`",
            )),
            (Join::Open, _) => Ok(JoinPolicy::Open),
            (Join::Closed, Some(true)) => Ok(JoinPolicy::Invitation),
            (Join::Closed, _) => Ok(JoinPolicy::Locked),
        }
    }
}

/// How users become members.
#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Join {
    /// The app adds members, and any user of the app may join from a client.
    Open,
    /// Only the app adds members, unless the policy has `invitations`.
    Closed,
}

/// Per-group limits. An omitted limit takes the cluster's configured default.
#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// Maximum size of a message body, in bytes.
    #[cfg_attr(test, schema(maximum = 131_072, example = 4096))]
    body_bytes: Option<u32>,
    /// Maximum number of extension keys per message.
    #[cfg_attr(test, schema(maximum = 300))]
    expansion_keys: Option<u32>,
    /// Maximum size of an extension value, in bytes.
    #[cfg_attr(test, schema(maximum = 4096))]
    expansion_value_bytes: Option<u32>,
    /// Maximum number of recipients of a targeted message.
    #[cfg_attr(test, schema(maximum = 300))]
    targets: Option<u32>,
    /// Maximum total of roles, user groups and users mentioned in a message.
    #[cfg_attr(test, schema(maximum = 100))]
    mentions: Option<u32>,
    /// Maximum number of channels in the group.
    #[cfg_attr(test, schema(maximum = 10_000))]
    channels: Option<u32>,
}

impl Limits {
    /// The limits of a group, whose kind may allow fewer channels.
    fn effective(limits: GroupLimits, kind: GroupKind) -> Self {
        let channels = Some(match kind {
            GroupKind::Super => limits.channels(),
            GroupKind::Capped(_) => limits.channels().min(CAPPED_CHANNELS_MAX),
            GroupKind::Direct => 1,
        });
        Self {
            channels,
            ..limits.or_max().into()
        }
    }
}

impl From<GroupLimits> for Limits {
    fn from(limits: GroupLimits) -> Self {
        let GroupLimits {
            body_bytes,
            expansion_keys,
            expansion_value_bytes,
            targets,
            mentions,
            channels,
        } = limits;
        Self {
            body_bytes,
            expansion_keys,
            expansion_value_bytes,
            targets,
            mentions,
            channels,
        }
    }
}

impl From<Limits> for GroupLimits {
    fn from(limits: Limits) -> Self {
        let Limits {
            body_bytes,
            expansion_keys,
            expansion_value_bytes,
            targets,
            mentions,
            channels,
        } = limits;
        Self {
            body_bytes,
            expansion_keys,
            expansion_value_bytes,
            targets,
            mentions,
            channels,
        }
    }
}

/// Create a group
///
/// Idempotent for the same creator. An existing group keeps its kind, cap and join policy.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}",
    params(("group" = String, Path, description = "The name, 1 to 64 bytes")),
    request_body = NewGroup,
    responses(
        (status = OK, description = "The group", body = Group),
        (status = CONFLICT, description = "The group exists with a different creator, or admits more users than `policy` would"),
    ),
))]
pub async fn put_group(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(new): Input<NewGroup>,
) -> Result<Json<Group>, ApiError> {
    let policy = new.policy.map(Policy::parse).transpose()?;
    let number = number(&api, &caller.app, &new.creator).await?;
    let user = new.creator;
    let request = match (policy, new.members_max) {
        (Some(policy), members_max) => rpc!(GroupRequest::CreateWithPolicy {
            user,
            number,
            members_max,
            policy
        })
        .of(&caller.app, &group),
        (None, None) => rpc!(GroupRequest::CreateGroup { user, number }).of(&caller.app, &group),
        (None, Some(members_max)) => rpc!(CappedRequest::Create {
            user,
            number,
            members_max,
        })
        .of(&caller.app, &group),
    };
    api.call(request).await?;
    group_response(&api, &caller, group).await
}

/// Change the kind, cap or creator of a group
///
/// The change holds for every message that is sent after the response. Idempotent. Needs cluster version 3.
#[cfg_attr(test, utoipa::path(
    patch,
    path = "/v1/groups/{group}",
    request_body = GroupPatch,
    responses(
        (status = OK, description = "The group", body = Group),
        (status = FORBIDDEN, description = "The group is a direct chat, or has too many members or channels"),
        NoMember,
    ),
))]
pub async fn update_group(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(patch): Input<GroupPatch>,
) -> Result<Json<Group>, ApiError> {
    if let Some(user) = patch.creator {
        let number = member_number(&api, &caller.app, &group, &user).await?;
        let request = rpc!(FenceRequest::HandOver {
            user,
            number,
            by: None
        })
        .of(&caller.app, &group);
        if !call_fenced(&api, request).await?.done {
            let text = "the group is handed over, but the previous creator still has the rights in some channels; retry";
            return Err(ApiError::new(Code::Unavailable, text));
        }
    }
    if let Some(members_max) = patch.members_max {
        api.call(rpc!(CappedRequest::SetCap(members_max)).of(&caller.app, &group))
            .await?;
    }
    group_response(&api, &caller, group).await
}

/// Get a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}",
    responses((status = OK, description = "The group", body = Group), NoGroup),
))]
pub async fn get_group(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<Group>, ApiError> {
    group_response(&api, &caller, group).await
}

/// Delete a group
///
/// Permanently deletes the group with its channels and members. Connected clients are notified that the group
/// no longer exists. The name can be reused at once, or shortly afterwards if the group had thousands of
/// members; no rights, rate limits or policies carry over to the new group. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}",
    responses(Committed, (status = NOT_FOUND, description = "The group never existed")),
))]
pub async fn delete_group(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<FenceAck>, ApiError> {
    let reply = api.call(rpc!(GroupRequest::Info).of(&caller.app, &group));
    let since = match reply.await {
        Ok(info) => Some(info.since),
        Err(error) if error.code() == Code::GroupUnknown => None,
        Err(error) => return Err(error),
    };
    let request = rpc!(FenceRequest::ChangeAccess {
        // 0 matches no existing group: none is created at version 0.
        change: AccessChange::DeleteGroup {
            since: since.unwrap_or(0),
        },
        by: None,
    })
    .of(&caller.app, &group);
    // Remove its policy and rate limits before deleting the group, because afterwards the name may already belong to a new group.
    remove_override(&api, &caller.app, &group).await?;
    remove_deleted(&api, &caller.app, RuleChange::RemoveGroup(group)).await?;
    Ok(call_fenced(&api, request).await?.of_deletion(since.is_some()))
}

impl Groups {
    /// Merges the shards' pages into one. Each shard returned up to a full page, so no name before the last
    /// one is missing.
    pub fn merge_pages(mut groups: Vec<GroupId>, limit: u32) -> Self {
        groups.sort_unstable();
        groups.truncate(limit as usize);
        let last = groups.last().filter(|_| groups.len() == limit as usize);
        Self {
            next: last.map(ToString::to_string),
            groups: groups.iter().map(ToString::to_string).collect(),
        }
    }
}

/// List the groups of the app
///
/// Sorted bytewise by name.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups",
    params(Paging),
    responses((status = OK, description = "A page of groups", body = Groups)),
))]
pub async fn list_groups(
    State(api): State<Api>,
    caller: Caller,
    Parameters(Paging { after, limit }): Parameters<Paging>,
) -> Result<Json<Groups>, ApiError> {
    let limit = input::limit(limit, GROUPS_PAGE_MAX, GROUPS_PAGE_MAX)?;
    let shards = api.map().await?.shards;
    let shards = shards.iter().filter(|shard| shard.plane == Plane::Management);
    let page = |shard: &ShardInfo| {
        api.call(
            rpc!(ShardRequest::Groups {
                app: caller.app.clone(),
                after: after.clone(),
                limit,
            })
            .to(shard.id),
        )
    };
    let mut groups = Vec::new();
    for shard_groups in try_join_all(shards.map(page)).await? {
        groups.extend(shard_groups);
    }
    Ok(Json(Groups::merge_pages(groups, limit)))
}

/// Set the limits of a group
///
/// Replaces all limits: an omitted one takes the cluster's configured default. None may exceed the protocol's
/// limit. A member's request that exceeds a limit fails with `group_limit`; existing data is unaffected. The
/// app's messages are exempt, but its channels count.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/limits",
    request_body = Limits,
    responses(Committed, NoGroup),
))]
pub async fn set_limits(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(limits): Input<Limits>,
) -> Result<Json<FenceAck>, ApiError> {
    let request = rpc!(FenceRequest::SetLimits {
        limits: limits.into(),
    })
    .of(&caller.app, &group);
    Ok(Json(call_fenced(&api, request).await?))
}

/// Set the join policy of a group
///
/// In a `closed` group, a client's join request fails with `forbidden`; existing members stay. Without
/// `invitations`, closing a group also ends its invitations, and no member can open it again.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/policy",
    request_body = Policy,
    responses((status = OK, description = "Committed", body = FenceAck), NoGroup),
))]
pub async fn set_policy(
    State(api): State<Api>,
    caller: Caller,
    Names(group): Names<GroupId>,
    Input(policy): Input<Policy>,
) -> Result<Json<FenceAck>, ApiError> {
    let request = match policy.parse()? {
        policy @ JoinPolicy::Invitation => rpc!(FenceRequest::SetJoinPolicy { policy, by: None }),
        // Every cluster version has this request.
        policy => rpc!(FenceRequest::ChangeAccess {
            change: AccessChange::SetClosed {
                closed: policy == JoinPolicy::Locked
            },
            by: None,
        }),
    };
    Ok(Json(call_fenced(&api, request.of(&caller.app, &group)).await?))
}

async fn group_response(api: &Api, caller: &Caller, group: GroupId) -> Result<Json<Group>, ApiError> {
    let request = rpc!(GroupRequest::Info).of(&caller.app, &group);
    let GroupInfo {
        version,
        creator,
        members,
        channels,
        default_channel,
        limits,
        closed,
        list_interval_s,
        presence_visible,
        kind,
        allowed_reactions,
        accepts_invitations,
        ..
    } = api.call(request).await?;
    Ok(Json(Group {
        group: group.to_string(),
        version,
        creator: creator.map(|creator| creator.to_string()),
        members,
        channels,
        default_channel: default_channel.map(|channel| channel.to_string()),
        limits: Limits::effective(limits, kind),
        policy: Policy {
            join: if closed { Join::Closed } else { Join::Open },
            invitations: accepts_invitations.then_some(true),
        },
        list_updates: ListUpdates::stored(list_interval_s),
        presence: PresenceVisibility {
            visible: presence_visible,
        },
        kind: match kind {
            GroupKind::Super => Kind::Super,
            GroupKind::Capped(_) => Kind::Capped,
            GroupKind::Direct => Kind::Direct,
        },
        members_max: kind.members_max(),
        allowed_reactions: allowed_reactions.map(|names| names.iter().map(ToString::to_string).collect()),
    }))
}
