//! Endpoints to set, lift and list the bans of a group.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::MEMBERS_PAGE_MAX;
use throng_protocol::cluster::bans::{BanInfo, BanPage, BanRequest, BanUsers};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, UserId, UserNumber};
use throng_protocol::limits::DELETE_MESSAGES_S_MAX;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, OptionalJson, Parameters, limit, non_null};
use crate::limits::MUTE_SECONDS_MAX;
use crate::members::MembersAfter;
#[cfg(test)]
use crate::openapi::responses::{Committed, NoGroup};
use crate::replies::FenceAck;
use crate::sanctions::{Sanctioner, with_actor};
use crate::user_numbers::{number_or_zero, numbers};
use crate::{Api, now_ms};

/// The terms of a ban. Without `seconds` and `until_ms` it is permanent.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewBan {
    /// The duration from now, 1 to 315,360,000 (ten years).
    #[cfg_attr(test, schema(minimum = 1, maximum = 315_360_000, example = 3600))]
    seconds: Option<u64>,
    /// Instead of `seconds`: the end in Unix milliseconds, within the next ten years.
    until_ms: Option<u64>,
    /// Removes what the user wrote in the group in this many past seconds, and their reactions and reports, in the background.
    #[cfg_attr(test, schema(maximum = 86_400))]
    delete_messages_seconds: Option<u32>,
    /// The acting member, who needs the permission `kick`, and `delete_messages` to delete messages; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    reason: Option<String>,
    /// Whether members can neither lift nor replace the ban. Needs cluster version 5.
    #[serde(default)]
    locked: bool,
}

/// The terms of the bans of a bulk removal. Without `seconds` and `until_ms` they are permanent.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BanTerms {
    /// The duration from now, 1 to 315,360,000 (ten years).
    #[cfg_attr(test, schema(minimum = 1, maximum = 315_360_000, example = 3600))]
    pub(crate) seconds: Option<u64>,
    /// Instead of `seconds`: the end in Unix milliseconds, within the next ten years.
    pub(crate) until_ms: Option<u64>,
    /// Removes what the users wrote in the group in this many past seconds, and their reactions and reports, in the background.
    #[cfg_attr(test, schema(maximum = 86_400))]
    pub(crate) delete_messages_seconds: Option<u32>,
    /// Whether members can neither lift nor replace the ban. Needs cluster version 5.
    #[serde(default)]
    pub(crate) locked: bool,
}

with_actor! {
    /// A ban that is in effect.
    pub struct Ban {
        /// The banned user.
        user: String,
        /// The user number.
        user_number: u64,
        /// The end of the ban in Unix milliseconds; null if it is permanent.
        until_ms: Option<u64>,
        /// Whether members can neither lift nor replace it.
        locked: bool,
    }
}

/// A page of bans.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Bans {
    /// The bans, in the order in which their users were first seen.
    bans: Vec<Ban>,
    /// The `after` of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

/// The result of lifting a ban.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Unbanned))]
pub struct UnbanResult {
    /// Whether the user was banned. `false` means a mistyped name, an expired ban, or a retry.
    existed: bool,
}

impl From<BanInfo> for Ban {
    fn from(ban: BanInfo) -> Self {
        Self {
            user: ban.user.to_string(),
            user_number: ban.number.0,
            until_ms: (ban.until_ms != 0).then_some(ban.until_ms),
            locked: ban.is_locked,
            ..Self::default()
        }
        .with_actor(ban.attribution)
    }
}

impl BanTerms {
    /// The request of the app with these terms, and without users. An error has `parent` before their fields, and names the `sanction`.
    pub fn request(&self, parent: &str, sanction: &str) -> Result<BanUsers, ApiError> {
        let invalid = |field: &str, text: &str| ApiError::invalid(format!("`{parent}{field}`: {text}"));
        let now_ms = now_ms();
        let until_ms = match (self.seconds, self.until_ms) {
            (None, None) => 0,
            (Some(seconds @ 1..=MUTE_SECONDS_MAX), None) => now_ms + seconds * 1_000,
            (None, Some(end)) if now_ms < end && end <= now_ms + MUTE_SECONDS_MAX * 1_000 => end,
            (Some(_), None) => {
                let text = format!(
                    "a {sanction} lasts 1 to {MUTE_SECONDS_MAX} seconds; omit the field for a permanent one"
                );
                return Err(invalid("seconds", &text));
            }
            (None, Some(_)) => {
                let text = format!(
                    "expected Unix milliseconds within the next ten years; omit the field for a permanent {sanction}"
                );
                return Err(invalid("until_ms", &text));
            }
            (Some(_), Some(_)) => return Err(invalid("until_ms", "pass either this or `seconds`")),
        };
        let delete_messages_s = self.delete_messages_seconds.unwrap_or(0);
        if delete_messages_s > DELETE_MESSAGES_S_MAX {
            let text = format!("at most {DELETE_MESSAGES_S_MAX} seconds are allowed");
            return Err(invalid("delete_messages_seconds", &text));
        }
        Ok(BanUsers {
            until_ms,
            delete_messages_s,
            is_locked: self.locked,
            ..BanUsers::default()
        })
    }
}

/// The users of a ban with their numbers. It validates the request, which has no users yet, before it registers unknown names.
pub async fn register(
    api: &Api,
    app: &AppId,
    group: &GroupId,
    request: &BanUsers,
    users: Vec<UserId>,
) -> Result<Vec<(UserId, UserNumber)>, ApiError> {
    api.call(rpc!(BanRequest::Ban(request.clone())).of(app, group))
        .await?;
    let numbers = numbers(api, app, users.clone()).await?;
    Ok(users.into_iter().zip(numbers).collect())
}

/// Ban a user from a group
///
/// Removes the user as a kick does, and refuses their joins. The user need not be a member, or exist. It replaces an earlier
/// ban, and is safe to retry. `GET /v1/groups/{group}/deletion` shows when the messages are deleted. Needs cluster version 4.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/bans/{user}",
    params(("user" = String, Path, description = "The user")),
    request_body = Option<NewBan>,
    responses(
        Committed,
        (status = FORBIDDEN, description = "The member named in `by` may not ban the user or replace a locked ban, or the group is a direct chat"),
        NoGroup,
    ),
))]
pub async fn ban_user(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    OptionalJson(new): OptionalJson<NewBan>,
) -> Result<Json<FenceAck>, ApiError> {
    let terms = BanTerms {
        seconds: new.seconds,
        until_ms: new.until_ms,
        delete_messages_seconds: new.delete_messages_seconds,
        locked: new.locked,
    };
    if new.locked && new.by.is_some() {
        return Err(ApiError::invalid("only the app can lock a ban; omit `by`").with_fields(&["locked"]));
    }
    let mut request = terms.request("", "ban")?;
    let actor = Sanctioner {
        by: new.by,
        staff: new.staff,
        reason: new.reason,
    };
    (request.by, request.note) = actor.resolve(&api, &caller, &group).await?;
    let app = caller.app;
    request.users = match number_or_zero(&api, &app, &user).await? {
        UserNumber(0) => register(&api, &app, &group, &request, vec![user]).await?,
        number => vec![(user, number)],
    };
    let (_, fenced) = api.call(rpc!(BanRequest::Ban(request)).of(&app, &group)).await?;
    Ok(Json(fenced.into()))
}

/// Lift a ban
///
/// Idempotent. It does not make the user a member again. Needs cluster version 4.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/bans/{user}",
    params(("user" = String, Path, description = "The user"), Sanctioner),
    responses((status = OK, description = "The user is not banned", body = UnbanResult),
        (status = FORBIDDEN, description = "The member named in `by` lacks the permission `kick`, or the ban is locked"), NoGroup),
))]
pub async fn unban_user(
    State(api): State<Api>,
    caller: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
    Parameters(actor): Parameters<Sanctioner>,
) -> Result<Json<UnbanResult>, ApiError> {
    let (by, note) = actor.resolve(&api, &caller, &group).await?;
    let app = caller.app;
    let number = number_or_zero(&api, &app, &user).await?;
    let existed = api
        .call(rpc!(BanRequest::Unban { number, by, note }).of(&app, &group))
        .await?;
    Ok(Json(UnbanResult { existed }))
}

/// Get a user's ban
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/bans/{user}",
    params(("user" = String, Path, description = "The user")),
    responses(
        (status = OK, description = "The ban", body = Ban),
        (status = NOT_FOUND, description = "No such group, or the user is not banned"),
    ),
))]
pub async fn get_ban(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, user)): Names<(GroupId, UserId)>,
) -> Result<Json<Ban>, ApiError> {
    let number = number_or_zero(&api, &app, &user).await?;
    let mut page = read_page(&api, &app, &group, number.0.saturating_sub(1), 1).await?;
    match page.bans.pop().filter(|ban| ban.number == number) {
        Some(ban) => Ok(Json(ban.into())),
        None => Err(ApiError::new(
            Code::TargetUnknown,
            format!("{user} is not banned from {group}"),
        )),
    }
}

/// List the bans of a group
///
/// Expired bans are left out, so a page may be short without being the last. Needs cluster version 4.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/bans",
    params(MembersAfter),
    responses((status = OK, description = "A page of bans", body = Bans), NoGroup),
))]
pub async fn list_bans(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Parameters(params): Parameters<MembersAfter>,
) -> Result<Json<Bans>, ApiError> {
    let limit = limit(params.limit, MEMBERS_PAGE_MAX, MEMBERS_PAGE_MAX)?;
    let page = read_page(&api, &app, &group, params.after.unwrap_or(0), limit).await?;
    Ok(Json(Bans {
        bans: page.bans.into_iter().map(Ban::from).collect(),
        next: page.next.map(|number| number.to_string()),
    }))
}

async fn read_page(
    api: &Api,
    app: &AppId,
    group: &GroupId,
    after: u64,
    limit: u32,
) -> Result<BanPage, ApiError> {
    let after = UserNumber(after);
    let by = None;
    api.call(rpc!(BanRequest::List { after, limit, by }).of(app, group))
        .await
}
