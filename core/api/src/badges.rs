//! A user's unread counts and the badge count for an app icon.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use futures_util::future::{try_join, try_join_all};
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    Counted, KeptChannel, Membership, ReadUpTo, Reply, Request, ShardRequest, UNREAD_CHANNELS_MAX, UserReads,
    UserRequest, group_asks,
};
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Seq, UserId, UserNumber};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::listing::{ListRow, RowLevel};
use throng_protocol::notify::UserSettings;
use utoipa::{IntoParams, ToSchema};

use crate::caller::Caller;
use crate::error::{ApiError, ErrorBody};
use crate::input::{Names, Parameters};
use crate::limits::UNREAD_LISTED_MAX;
use crate::memberships::memberships;
use crate::notifications::{NotificationLevel, app_default};
use crate::people::number_or_nobody;
use crate::{Api, now_ms, unexpected};

/// The options of a count.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct UnreadOptions {
    /// `true` also lists the channels with unread messages, with their notification levels.
    channels: Option<bool>,
}

/// A user's unread counts.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Badge {
    /// Unread messages in all groups.
    unread: u64,
    /// Unread messages that mention the user.
    mentions: u64,
    /// The number for an app icon: the unread messages that the notification level of their channel admits, without quiet hours.
    /// Channels that the user has hidden add nothing.
    badge: u64,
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
#[derive(Debug, Serialize, ToSchema)]
pub struct UnreadChannel {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// Its unread messages.
    unread: u64,
    /// Those that mention the user.
    mentions: u64,
    /// Its share of the badge count.
    badge: u64,
    /// Its effective level, without quiet hours.
    level: NotificationLevel,
    /// The rule that determined the level, as in `EffectiveLevel`.
    #[schema(value_type = String, example = "small_group")]
    rule: &'static str,
}

impl Badge {
    fn add(&mut self, group: &GroupId, row: &ListRow, level: RowLevel) {
        self.unread += row.unread;
        self.mentions += row.mentions;
        self.badge += level.badge(row);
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
}

/// Get a user's unread counts
///
/// The counts are exact and match those on the user's devices.
#[utoipa::path(
    get,
    path = "/v1/users/{user}/unread",
    tag = "users",
    params(("user" = String, Path, description = "The user"), UnreadOptions),
    responses(
        (status = OK, description = "The counts", body = Badge),
        (status = SERVICE_UNAVAILABLE, description = "The cluster is being upgraded; retry", body = ErrorBody),
    ),
)]
pub async fn count_unread(
    State(api): State<Api>,
    Caller { app }: Caller,
    Names(user): Names<UserId>,
    Parameters(options): Parameters<UnreadOptions>,
) -> Result<Json<Badge>, ApiError> {
    let (number, app_default) =
        try_join(number_or_nobody(&api, &app, &user), app_default(&api, &app)).await?;
    let lists_channels = options.channels.unwrap_or(false);
    let mut badge = Badge {
        channels: lists_channels.then(Vec::new),
        more_channels: lists_channels.then_some(0),
        ..Badge::default()
    };
    let mut after = None::<GroupId>;
    loop {
        let most = u32::try_from(GROUPS_LISTED_MAX).unwrap_or(u32::MAX);
        let found = memberships(&api, &app, number, after, most, true).await?;
        let counts = counts(&api, &app, (&user, number), &found.groups).await?;
        let now_ms = now_ms();
        for Membership { group, open, .. } in &found.groups {
            let Some(open) = open else { continue };
            for place in &open.channels {
                let Some(Counted::Unread(unread)) = counts.unread.get(&place.number) else {
                    continue;
                };
                let kept = counts.kept.get(&place.number).copied().unwrap_or_default();
                let row = unread.list_row(place, kept, ReadUpTo::default());
                let preferences =
                    counts
                        .settings
                        .preferences(app_default, (group, &open.defaults), Some(place.number));
                badge.add(
                    group,
                    &row,
                    RowLevel::new(preferences.level(now_ms, None), unread.named),
                );
            }
        }
        after = found.groups.last().map(|last| last.group.clone());
        if !found.more {
            return Ok(Json(badge));
        }
    }
}

/// The replies of the session shard and the message shards about one page of groups.
struct Counts {
    unread: BTreeMap<ChannelNumber, Counted>,
    kept: BTreeMap<ChannelNumber, KeptChannel>,
    settings: Box<UserSettings>,
}

/// Counts the unread messages in the channels of the given groups.
async fn counts(
    api: &Api,
    app: &AppId,
    (user, number): (&UserId, UserNumber),
    groups: &[Membership],
) -> Result<Counts, ApiError> {
    let open = groups.iter().filter_map(|found| found.open.as_ref());
    let places = open.flat_map(|open| open.channels.iter().map(|place| place.number));
    let channels: Vec<ChannelNumber> = places.collect();
    let names: Vec<GroupId> = groups.iter().map(|found| found.group.clone()).collect();
    let mut reads = UserReads::default();
    for some in channels.chunks(UNREAD_CHANNELS_MAX) {
        let request = Request::User(UserRequest::Reads {
            app: app.clone(),
            user: user.clone(),
            channels: some.to_vec(),
            settings: Some((number, names.clone())),
        });
        match api.ask(request).await? {
            Reply::Reads(found) => {
                (reads.all, reads.settings) = (found.all, found.settings);
                reads.channels.extend(found.channels);
            }
            other => return Err(unexpected(&other)),
        }
    }
    let kept = reads.channels.iter().map(|read| read.kept);
    let kept: BTreeMap<ChannelNumber, KeptChannel> = channels.into_iter().zip(kept).collect();
    let mut asks = group_asks(groups, &reads, None);
    for group in asks.iter_mut().flat_map(|(_, groups)| groups) {
        for ask in &mut group.channels {
            // The last message decides whether a channel is still hidden.
            ask.last = kept
                .get(&ask.channel)
                .is_some_and(|kept| kept.hidden.seq > Seq(0));
        }
    }
    let asking = asks.into_iter().map(|(shard, groups)| async move {
        let asked = groups.iter().flat_map(|group| &group.channels);
        let asked: Vec<ChannelNumber> = asked.map(|ask| ask.channel).collect();
        match api.ask(ShardRequest::Unread { groups }.to(shard)).await? {
            Reply::Unread { counts, .. } => Ok(asked.into_iter().zip(counts)),
            other => Err(unexpected(&other)),
        }
    });
    Ok(Counts {
        unread: try_join_all(asking).await?.into_iter().flatten().collect(),
        kept,
        settings: reads.settings,
    })
}
