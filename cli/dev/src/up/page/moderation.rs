//! The routes for moderators' settings. Reports and bans are client requests, and need no back end.

use serde::Deserialize;
use serde_json::{Value, json};
use throng_client::{GroupId, UserId};

use super::private::{channel_path, names};
use super::refusal::{Refusal, check_name};
use super::routes::BackEnd;
use crate::up::api::{group_path, segment};

/// The role of a moderator.
const MODERATOR: &str = "moderator";

/// Its permissions, unless the group has the role already. The page takes a holder of `modify_others` for the creator.
const MODERATOR_PERMISSIONS: [&str; 6] = [
    "delete_messages",
    "kick",
    "mute",
    "manage",
    "mention_all",
    "invite",
];

#[derive(Debug, Deserialize)]
pub struct ChannelRequest {
    user: String,
    group: String,
    channel: String,
}

#[derive(Debug, Deserialize)]
pub struct SlowModeRequest {
    user: String,
    group: String,
    channel: String,
    seconds: Option<u32>,
}

#[derive(Debug, Deserialize)]
pub struct JoinPolicyRequest {
    user: String,
    group: String,
    join: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct ModeratorRequest {
    user: String,
    group: String,
    member: String,
    moderator: bool,
}

impl BackEnd {
    /// `POST /delete-channel`. With `by`, the Server API checks the permission, the mute and the access to the channel.
    pub async fn delete_channel(&self, request: ChannelRequest) -> Result<Value, Refusal> {
        let ChannelRequest { user, group, channel } = request;
        let path = channel_path(&group, &channel)?;
        check_name("user", UserId::new(&user))?;
        self.api.delete(&format!("{path}?by={}", segment(&user))).await?;
        Ok(json!({}))
    }

    /// `POST /slow-mode`: sets a channel's slow mode if the request has `seconds`, and returns the one in effect.
    pub async fn slow_mode(&self, request: SlowModeRequest) -> Result<Value, Refusal> {
        let SlowModeRequest {
            user,
            group,
            channel,
            seconds,
        } = request;
        let path = channel_path(&group, &channel)?;
        let roles = self.check_manager(&group, &user).await?;
        self.check_access(&group, &user, &roles, &path).await?;
        let path = format!("{path}/rate-limits");
        let limits = match seconds {
            Some(seconds) => {
                let patch = json!({ "slow_mode": { "seconds": seconds } });
                self.api.patch(&path, patch).await?
            }
            None => self.api.get(&path).await?,
        };
        let limit = &limits["slow_mode"];
        let seconds = limit["seconds"].as_u64().filter(|_| limit["count_only"] != true);
        Ok(json!({ "seconds": seconds.unwrap_or_default() }))
    }

    /// `POST /join-policy`: opens or closes a group to joins if the request has `join`, and returns the policy in effect.
    pub async fn join_policy(&self, request: JoinPolicyRequest) -> Result<Value, Refusal> {
        let JoinPolicyRequest { user, group, join } = request;
        check_name("group", GroupId::new(&group))?;
        self.check_manager(&group, &user).await?;
        let path = group_path(&group);
        let Some(join) = join else {
            return Ok(self.api.get(&path).await?["policy"].take());
        };
        let policy = json!({ "join": join });
        self.api.put(&format!("{path}/policy"), policy.clone()).await?;
        Ok(policy)
    }

    /// `POST /moderator`: lets the group's creator appoint or remove a moderator. The member's other roles stay.
    pub async fn moderator(&self, request: ModeratorRequest) -> Result<Value, Refusal> {
        let ModeratorRequest {
            user,
            group,
            member,
            moderator,
        } = request;
        check_name("group", GroupId::new(&group))?;
        check_name("user", UserId::new(&member))?;
        let (api, path) = (&self.api, group_path(&group));
        if api.get(&path).await?["creator"] != *user {
            return Err(Refusal::forbidden(
                "Only the creator of the group can appoint and remove moderators.",
            ));
        }
        let Some(current) = api.member(&group, &member).await? else {
            return Err(Refusal::not_member(&member));
        };
        let mut roles = names(&current["roles"]);
        roles.retain(|role| role != MODERATOR);
        if moderator {
            if api.roles(&group).await?.iter().all(|role| role.role != MODERATOR) {
                let role = json!({ "permissions": MODERATOR_PERMISSIONS });
                api.put(&format!("{path}/roles/{MODERATOR}"), role).await?;
            }
            roles.push(MODERATOR.to_owned());
        }
        let path = format!("{path}/members/{}/roles", segment(&member));
        api.put(&path, json!({ "roles": roles })).await?;
        Ok(json!({}))
    }

    /// Refuses a user who is muted or lacks the permission `manage`, for the routes of the Server API that have no `by`. Returns the user's roles.
    async fn check_manager(&self, group: &str, user: &str) -> Result<Vec<String>, Refusal> {
        let roles = self.roles_of(group, user).await?;
        self.check_unmuted(group, user).await?;
        if self.has_permission(group, user, &roles, "manage").await? {
            Ok(roles)
        } else {
            Err(Refusal::forbidden(
                "You do not have permission to manage this group.",
            ))
        }
    }
}
