//! The endpoint that explains whether a message notifies a user.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use throng_protocol::cluster::push::{Explanation, PushRequest, RoundProgress, RoundStage, Skip};
use throng_protocol::ids::{ChannelId, GroupId, UserId};
use throng_protocol::notify::{self, NotifyRule, SMALL_GROUP_MEMBERS_MAX};
use throng_protocol::push::{MESSAGE_AGE_MS_MAX, RoundKind};
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::devices::Device;
use crate::error::ApiError;
use crate::input::Names;
use crate::notifications::EffectiveLevel;
use crate::user_numbers::existing_number;
use crate::{Api, changes, messages};

/// The push decision for a user and a message under the current state. Sent pushes are not recorded.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct PushExplanation {
    /// Whether the message notifies the user.
    notifies: bool,
    /// The first reason against a push: `removed`, `silent`, `uncounted`, `expired`, `content_type`, `sender_role`, `not_member`,
    /// `no_access`, `not_target`, `own_message`, `before_join`, `level`, `read`, `hidden`, `blocked`, `no_device` or `active`.
    #[cfg_attr(test, schema(value_type = Option<String>, example = "level"))]
    skip: Option<&'static str>,
    /// The decision and its rule as an English sentence, whose wording may change.
    pub summary: String,
    /// The kind of the message's round for this user: `named`, `wide` or `ordinary`.
    #[cfg_attr(test, schema(value_type = String, example = "ordinary"))]
    kind: &'static str,
    /// The aggregation window of that kind, in seconds.
    window_s: u32,
    /// The user's level, including quiet hours; `null` without access.
    level: Option<EffectiveLevel>,
    /// The user's devices.
    devices: Vec<ExplainedDevice>,
}

/// A device, and the progress of its provider.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ExplainedDevice {
    #[serde(flatten)]
    device: Device,
    /// The progress of the message's round.
    progress: PushProgress,
}

/// How far a provider's round has come for a user and a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PushProgress {
    /// `no_provider`, `not_polled`, `waiting`, `running`, `recheck`, or `done` if no round is pending for the user.
    #[cfg_attr(test, schema(value_type = String, example = "waiting"))]
    stage: &'static str,
    /// With `waiting` and `recheck`: the remaining time, in milliseconds.
    in_ms: Option<u64>,
    /// With `running`: the number of the last user who is done. A round visits users by ascending number.
    after_number: Option<u64>,
    /// With `running`: this user's number.
    user_number: Option<u64>,
    /// Whether the provider is paused.
    paused: bool,
    /// The provider's current failure, a used quota that holds the round back, or with `no_provider` a refused Web Push endpoint.
    error: Option<String>,
}

impl From<RoundProgress> for PushProgress {
    fn from(progress: RoundProgress) -> Self {
        let (stage, in_ms, numbers) = match progress.stage {
            RoundStage::NoProvider => ("no_provider", None, None),
            RoundStage::NotPolled => ("not_polled", None, None),
            RoundStage::Waiting { in_ms } => ("waiting", Some(in_ms), None),
            RoundStage::Running { after, user } => ("running", None, Some((after, user))),
            RoundStage::Recheck { in_ms } => ("recheck", Some(in_ms), None),
            RoundStage::Done => ("done", None, None),
        };
        let (after_number, user_number) = numbers.unzip();
        Self {
            stage,
            in_ms,
            after_number,
            user_number,
            paused: progress.paused,
            error: progress.error,
        }
    }
}

impl From<Explanation> for PushExplanation {
    fn from(explanation: Explanation) -> Self {
        let summary = summary(&explanation);
        let devices = explanation
            .devices
            .into_iter()
            .map(|(device, progress)| ExplainedDevice {
                device: device.into(),
                progress: progress.into(),
            });
        Self {
            notifies: explanation.skip.is_none(),
            skip: explanation.skip.map(Skip::name),
            summary,
            kind: explanation.kind.name(),
            window_s: explanation.window_s,
            level: explanation.level.map(EffectiveLevel::from),
            devices: devices.collect(),
        }
    }
}

/// Explain whether a message notifies a user
///
/// Evaluates the message now, and sends nothing. A message that was pushed and then read is reported as `read`.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/groups/{group}/channels/{channel}/messages/{message}/push/explain",
    params(("user" = String, Path, description = "The user")),
    responses(
        (status = OK, description = "The decision, the devices and the progress of the round", body = PushExplanation),
        (status = FORBIDDEN, description = "Push is not configured, or the cluster version is below 3"),
        (status = NOT_FOUND, description = "No such user, group, channel or message"),
    ),
))]
pub async fn explain_push(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((user, group, channel, message)): Names<(UserId, GroupId, ChannelId, String)>,
) -> Result<Json<PushExplanation>, ApiError> {
    let seq = changes::position("message", &message)?.seq;
    existing_number(&api, &app, &user).await?;
    // `Explain` does not check the epoch.
    messages::read_message(&api, app.clone(), group.clone(), channel.clone(), &message).await?;
    let request = rpc!(PushRequest::Explain {
        app,
        user,
        group,
        channel,
        seq,
    });
    Ok(Json(api.call(request).await?.into()))
}

fn summary(explanation: &Explanation) -> String {
    let user_level = explanation.level.map(|effective| effective.level);
    let message = match explanation.kind {
        // A target who is not mentioned needs this level, and the explanation does not distinguish the two.
        RoundKind::Named if user_level == Some(notify::NotifyLevel::All) => "every message",
        RoundKind::Named if user_level == Some(notify::NotifyLevel::Mentions) => {
            "a message that mentions the user, or a reply in a followed thread"
        }
        RoundKind::Named => "a message that mentions the user",
        RoundKind::Wide => "a mention of everybody, a role or a user group",
        RoundKind::Ordinary => "a message that does not mention the user",
    };
    let level = explanation
        .level
        .map_or_else(|| "the user's level".to_owned(), level_and_rule);
    let Some(skip) = explanation.skip else {
        return format!("Push: {level} admits {message}.");
    };
    let reason = match skip {
        Skip::Removed => "the message was recalled or deleted",
        Skip::Silent => "the sender has marked the message as silent",
        Skip::Uncounted => "the message does not count as unread for the user",
        Skip::Expired => &format!(
            "the message is older than {} hours",
            MESSAGE_AGE_MS_MAX / 3_600_000
        ),
        Skip::ContentType => "the push policy's `content_types` exclude the message",
        Skip::SenderRole => "the sender has none of the push policy's `sender_roles`",
        Skip::NotMember => "the user is not a member of the group",
        Skip::NoAccess => "the user has no access to the channel",
        Skip::NotTarget => "the message is targeted at other users",
        Skip::Own => "the user has sent the message",
        Skip::BeforeJoin => "the message was sent before the user joined or got access",
        Skip::Level
            if explanation.kind == RoundKind::Named && user_level != Some(notify::NotifyLevel::None) =>
        {
            let needs = "a follower of its thread needs `mentions`, and a target who is not mentioned needs the level `all`";
            &format!("{level} excludes the message; {needs}")
        }
        Skip::Level => &format!("{level} excludes the message"),
        Skip::Read => "the user has read the message",
        Skip::Hidden => "the user has hidden the message or its channel",
        Skip::Blocked => "the user has blocked the sender",
        Skip::NoDevice => "the user has no device that a configured provider serves",
        Skip::Active => "the user is active on a client",
    };
    format!("No push: {reason}.")
}

fn level_and_rule(effective: notify::EffectiveLevel) -> String {
    let rule = match effective.rule {
        NotifyRule::SmallGroup => {
            &format!("the default of direct chats and of groups of up to {SMALL_GROUP_MEMBERS_MAX} members")
        }
        NotifyRule::LargeGroup => {
            &format!("the default of groups that have had over {SMALL_GROUP_MEMBERS_MAX} members")
        }
        NotifyRule::AppDefault => "the app's default",
        NotifyRule::GroupDefault => "the group's default",
        NotifyRule::ChannelDefault => "the channel's default",
        NotifyRule::UserGroup => "the user's setting for the group",
        NotifyRule::UserChannel => "the user's setting for the channel",
        NotifyRule::Global => "the user's global level",
        NotifyRule::QuietHours => "the user's quiet hours",
        other => other.name(),
    };
    format!("the level `{}` ({rule})", effective.level.name())
}
