//! A user's unread counts and the badge count for an app icon.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use futures_util::future::{try_join, try_join_all};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{Membership, Memberships, ThreadTotals, UnreadTally};
use throng_protocol::ids::{AppId, GroupId, UserId, UserNumber};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::listing::{ListRow, RowLevel};

use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Names, Parameters};
use crate::limits::UNREAD_LISTED_MAX;
use crate::memberships::memberships;
use crate::notifications::{NotificationLevel, app_default};
use crate::user_numbers::number_or_zero;
use crate::{Api, now_ms};

/// The options of a count.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct UnreadOptions {
    /// `true` also lists the channels with unread messages, with their notification levels.
    channels: Option<bool>,
}

/// A user's unread counts.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Badge {
    /// Unread messages in all groups.
    unread: u64,
    /// Unread messages that mention the user.
    mentions: u64,
    /// The number for an app icon: the unread messages that the notification level of their channel admits, without quiet hours. It includes
    /// the unread thread-only replies since the user last read their channel.
    badge: u64,
    /// Unread replies in the user's threads.
    thread_unread: u64,
    /// Unread thread-only replies that mention the user.
    thread_mentions: u64,
    /// The badge count of an app that shows the user's threads: a reply counts until its thread is read.
    badge_with_threads: u64,
    /// Unread messages per group; groups with none are omitted.
    groups: BTreeMap<String, u64>,
    /// With `?channels=true`: the first 1,000 channels with unread messages, by group and name.
    #[serde(skip_serializing_if = "Option::is_none")]
    channels: Option<Vec<UnreadChannel>>,
    /// With `?channels=true`: the number of further channels with unread messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    more_channels: Option<u64>,
}

/// A channel with unread messages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct UnreadChannel {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// Its unread messages.
    unread: u64,
    /// Those that mention the user.
    mentions: u64,
    /// Its share of the badge count, without threads.
    badge: u64,
    /// Its effective level, without quiet hours.
    level: NotificationLevel,
    /// The rule that determined the level, as in `EffectiveLevel`.
    #[cfg_attr(test, schema(value_type = String, example = "small_group"))]
    rule: &'static str,
}

impl Badge {
    fn add(&mut self, group: &GroupId, row: &ListRow, level: RowLevel) {
        self.unread += row.unread;
        self.mentions += row.mentions;
        self.badge += level.badge(row);
        self.badge_with_threads += level.badge(row);
        if row.unread == 0 {
            return;
        }
        *self.groups.entry(group.to_string()).or_default() += row.unread;
        match (&mut self.channels, &mut self.more_channels) {
            (Some(channels), _) if channels.len() < UNREAD_LISTED_MAX => channels.push(UnreadChannel {
                group: group.to_string(),
                channel: row.channel.to_string(),
                unread: row.unread,
                mentions: row.mentions,
                badge: level.badge(row),
                level: NotificationLevel(level.effective.level),
                rule: level.effective.rule.name(),
            }),
            (_, Some(more)) => *more += 1,
            _ => {}
        }
    }

    fn add_threads(&mut self, totals: ThreadTotals) {
        self.thread_unread += totals.unread;
        self.thread_mentions += totals.mentions;
        self.badge += totals.badge_until_channel_read;
        self.badge_with_threads += totals.badge;
    }
}

/// Get a user's unread counts
///
/// The counts match those on the user's devices. Channels that the user has hidden are not listed, and add only to the counts of threads.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/users/{user}/unread",
    params(UnreadOptions),
    responses(
        (status = OK, description = "The counts", body = Badge),
        (status = SERVICE_UNAVAILABLE, description = "The cluster is being upgraded; retry"),
    ),
))]
pub async fn count_unread(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(user): Names<UserId>,
    Parameters(options): Parameters<UnreadOptions>,
) -> Result<Json<Badge>, ApiError> {
    let (number, app_default) = try_join(number_or_zero(&api, &app, &user), app_default(&api, &app)).await?;
    let lists_channels = options.channels.unwrap_or(false);
    let mut badge = Badge {
        channels: lists_channels.then(Vec::new),
        more_channels: lists_channels.then_some(0),
        ..Badge::default()
    };
    let mut after = None::<GroupId>;
    loop {
        let page = groups_page(&api, &app, number, after).await?;
        let tally = tally(&api, &app, (&user, number), &page.groups).await?;
        for (group, row, level) in tally.rows(app_default, now_ms()) {
            badge.add(group, &row, level);
        }
        badge.add_threads(tally.thread_totals(app_default, now_ms()));
        after = page.groups.last().map(|last| last.group.clone());
        if !page.more {
            return Ok(Json(badge));
        }
    }
}

/// The user's next groups with their accessible channels, as many as one [`tally`] covers.
pub async fn groups_page(
    api: &Api,
    app: &AppId,
    number: UserNumber,
    after: Option<GroupId>,
) -> Result<Memberships, ApiError> {
    let max = u32::try_from(GROUPS_LISTED_MAX).unwrap_or(u32::MAX);
    memberships(api, app, number, after, max, true).await
}

/// Counts the unread messages and replies in the channels of the given groups.
pub async fn tally<'a>(
    api: &Api,
    app: &AppId,
    (user, number): (&UserId, UserNumber),
    groups: &'a [Membership],
) -> Result<UnreadTally<'a>, ApiError> {
    let mut tally = UnreadTally::new(groups);
    for request in tally.read_rpcs(app, user, number) {
        tally.add_reads(api.call(request).await?);
    }
    let requests = tally.count_rpcs().into_iter();
    let counting = requests.map(|(channels, request)| async move {
        let (_, counts) = api.call(request).await?;
        Ok::<_, ApiError>(channels.into_iter().zip(counts))
    });
    let counts = try_join_all(counting).await?;
    tally.add_counts(counts.into_iter().flatten());
    Ok(tally)
}
