//! The JSON of an event, which is the same in the stream and in webhook requests.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use throng_protocol::cluster::events::{self as wire, EventPosition, EventSubject, EventType};
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::cluster::suspensions::PERMANENT;
use throng_protocol::ids::ShardId;
#[cfg(test)]
use utoipa::openapi::{Object, ObjectBuilder, Type};

use super::{GapReason, short_hash};
use crate::changes::message_id;
use crate::messages::Message;
use crate::sanctions::{non_empty, with_actor};

/// The type of the event that notifies a webhook of a gap.
const GAP: &str = "stream.gap";

/// An event.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Event {
    /// The id, which is the same in every read and delivery. It is opaque, and does not sort.
    #[cfg_attr(test, schema(example = "evt_101_5321_0"))]
    pub(crate) id: String,
    #[serde(rename = "type")]
    #[cfg_attr(test, schema(schema_with = type_schema))]
    kind: &'static str,
    /// The time of the change, in RFC 3339.
    #[cfg_attr(test, schema(example = "2026-03-01T12:00:00.250Z"))]
    timestamp: String,
    /// The same time in Unix milliseconds.
    pub(crate) at_ms: u64,
    /// The object that changed.
    data: EventData,
}

#[cfg(test)]
fn type_schema() -> Object {
    let names = EventType::ALL.iter().map(|kind| kind.name()).chain([GAP]);
    let description = "The type. Only webhooks receive `stream.gap`. Later releases may add types.";
    ObjectBuilder::new()
        .schema_type(Type::String)
        .examples(names)
        .description(Some(description))
        .build()
}

/// The object of an event, by the first part of its type.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum EventData {
    Message(Box<MessageEventData>),
    Member(MemberEventData),
    Group(GroupEventData),
    Suspension(SuspensionEventData),
    Profile(ProfileEventData),
    User(UserEventData),
    Gap(GapEventData),
}

/// The data of `message.*`, `reaction.*` and `report.closed`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MessageEventData {
    /// The group.
    group: String,
    /// The channel.
    channel: String,
    /// The id of the message: its epoch and seq.
    #[cfg_attr(test, schema(example = "1-42"))]
    place: String,
    /// The epoch of the channel's log.
    epoch: u32,
    /// The seq of the entry that caused the event: the message itself, the change, or the publication of a pin. For an erasure, a reaction or a report, that of the message.
    seq: u64,
    /// The author of that entry, the reactor, the reporter, the moderator or the member who pinned or unpinned; null for the app and an erasure, or if the entry is gone.
    by: Option<String>,
    /// That user's number; also null for an erased reporter or moderator.
    by_number: Option<u64>,
    /// With `message.reported`: the reporter's reason. With a recall, a deletion or a close: the reason that the Server API was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// With a recall, a deletion or a close: the employee whom the app has named.
    #[serde(skip_serializing_if = "Option::is_none")]
    staff: Option<String>,
    /// With `reaction.*`: the reaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    reaction: Option<String>,
    /// With `reaction.*`: the number of changes to the message's reactions, including this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    /// With `reaction.*`: the number of reactors of this reaction after the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    /// The message as it is now; null if retention or the deletion of its channel has removed it.
    message: Option<Message>,
}

with_actor! {
    /// The data of `member.*`.
    struct MemberEventData {
        /// The group.
        group: String,
        /// The member. The name of an erased user is replaced.
        user: String,
        /// The member's user number, which no other user ever gets.
        user_number: u64,
        /// With `member.muted`: the end of the mute, in Unix milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        muted_until_ms: Option<u64>,
        /// With `member.banned`, unless the ban is permanent: its end, in Unix milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        banned_until_ms: Option<u64>,
        /// With `member.roles_changed`: the roles after the change.
        #[serde(skip_serializing_if = "Option::is_none")]
        roles: Option<Vec<String>>,
    }
}

/// The data of `group.*` and `channel.*`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GroupEventData {
    /// The group.
    group: String,
    /// With `channel.*`: the channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    channel: Option<String>,
    /// With a deletion: messages up to this epoch are gone. A later channel of the same name has a higher one.
    #[serde(skip_serializing_if = "Option::is_none")]
    through_epoch: Option<u32>,
}

with_actor! {
    /// The data of `user.suspended` and `user.unsuspended`.
    struct SuspensionEventData {
        /// The user. The name of an erased user is replaced.
        user: String,
        /// The user number.
        user_number: u64,
        /// With `user.suspended`, unless the suspension is permanent: its end, in Unix milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        suspended_until_ms: Option<u64>,
    }
}

/// The data of `user.profile_changed`. The profile is the current one, and an unset field is empty.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ProfileEventData {
    /// The user. The name of an erased user is replaced.
    user: String,
    /// The user number.
    user_number: u64,
    /// The display name.
    display_name: String,
    /// The URL of the avatar.
    avatar_url: String,
    /// The app's own data.
    data: String,
}

/// The data of `user.erased`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct UserEventData {
    /// The user number that earlier events have shown. The name is erased.
    user_number: u64,
}

/// The data of `stream.gap`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GapEventData {
    /// The cause.
    reason: GapReason,
}

/// The shard and position in an event id.
pub fn parse_id(id: &str) -> Option<(ShardId, EventPosition)> {
    let (shard, position) = id.strip_prefix("evt_")?.split_once('_')?;
    let (index, offset) = position.split_once('_')?;
    let (index, offset) = (index.parse().ok()?, offset.parse().ok()?);
    Some((ShardId(shard.parse().ok()?), EventPosition { index, offset }))
}

impl Event {
    pub(super) fn new(shard: ShardId, event: wire::Event) -> Self {
        let EventPosition { index, offset } = event.position;
        let id = format!("evt_{}_{index}_{offset}", shard.0);
        Self::with_data(
            id,
            event.kind.name(),
            event.at_ms,
            EventData::new(event.kind, event.subject, event.attribution.map(|boxed| *boxed)),
        )
    }

    /// The notice of a gap after a cursor.
    pub(crate) fn gap(cursor: &str, reason: GapReason, now_ms: u64) -> Self {
        let id = format!(
            "gap_{}",
            URL_SAFE_NO_PAD.encode(short_hash::<12>(cursor.as_bytes()))
        );
        Self::with_data(id, GAP, now_ms, EventData::Gap(GapEventData { reason }))
    }

    /// The size of its JSON. Above `max`, it first drops the message's `text`, which escapes can make six times as long as the body.
    pub(super) fn shrink_to(&mut self, max: usize) -> usize {
        let size = |event: &Self| serde_json::to_vec(event).map_or(0, |json| json.len());
        let total = size(self);
        if let EventData::Message(data) = &mut self.data
            && let Some(message) = data.message.as_mut().filter(|_| total > max)
        {
            message.text = None;
            return size(self);
        }
        total
    }

    fn with_data(id: String, kind: &'static str, at_ms: u64, data: EventData) -> Self {
        let time = i64::try_from(at_ms)
            .ok()
            .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let timestamp = format!("{:.3}", time.unwrap_or(jiff::Timestamp::MAX));
        Self {
            id,
            kind,
            timestamp,
            at_ms,
            data,
        }
    }
}

impl EventData {
    #[expect(clippy::too_many_lines, reason = "one arm per subject")]
    fn new(kind: EventType, subject: EventSubject, actor: Option<Attribution>) -> Self {
        match subject {
            EventSubject::Message(event) => Self::Message(Box::new(MessageEventData::new(*event, actor))),
            EventSubject::Report { message, reason } => {
                let mut data = MessageEventData::new(*message, actor);
                data.reason = reason.map(|reason| reason.name().to_owned()).or(data.reason);
                Self::Message(Box::new(data))
            }
            EventSubject::Reaction {
                message,
                reaction,
                revision,
                count,
            } => Self::Message(Box::new(MessageEventData {
                reaction: Some(reaction.to_string()),
                revision: Some(revision),
                count: Some(count),
                ..MessageEventData::new(*message, actor)
            })),
            EventSubject::Member {
                group,
                user,
                number,
                muted_until_ms,
                roles,
            } => Self::Member(
                MemberEventData {
                    group: group.to_string(),
                    user: user.to_string(),
                    user_number: number.0,
                    muted_until_ms: (kind == EventType::MemberMuted).then_some(muted_until_ms),
                    banned_until_ms: (kind == EventType::MemberBanned && muted_until_ms != 0)
                        .then_some(muted_until_ms),
                    roles: (kind == EventType::MemberRolesChanged)
                        .then(|| roles.iter().map(ToString::to_string).collect()),
                    ..MemberEventData::default()
                }
                .with_actor(actor),
            ),
            EventSubject::Group {
                group,
                channel,
                epoch,
            } => Self::Group(GroupEventData {
                group: group.to_string(),
                channel: channel.map(|channel| channel.to_string()),
                through_epoch: matches!(kind, EventType::GroupDeleted | EventType::ChannelDeleted)
                    .then_some(epoch.0),
            }),
            EventSubject::Suspension {
                user,
                number,
                until_ms,
            } => Self::Suspension(
                SuspensionEventData {
                    user: user.to_string(),
                    user_number: number.0,
                    suspended_until_ms: (1..PERMANENT).contains(&until_ms).then_some(until_ms),
                    ..SuspensionEventData::default()
                }
                .with_actor(actor),
            ),
            EventSubject::Profile {
                user,
                number,
                profile,
            } => Self::Profile(ProfileEventData {
                user: user.to_string(),
                user_number: number.0,
                display_name: profile.display_name,
                avatar_url: profile.avatar_url,
                data: profile.data,
            }),
            EventSubject::User(number) => Self::User(UserEventData {
                user_number: number.0,
            }),
        }
    }
}

impl MessageEventData {
    fn new(event: wire::MessageEvent, actor: Option<Attribution>) -> Self {
        let note = actor.unwrap_or_default().note;
        Self {
            group: event.group.to_string(),
            channel: event.channel.to_string(),
            place: message_id(event.epoch, event.target),
            epoch: event.epoch.0,
            seq: event.seq.0,
            by: event.by.as_ref().map(|(user, _)| user.to_string()),
            by_number: event.by.map(|(_, number)| number.0).filter(|number| *number != 0),
            reason: non_empty(note.reason),
            staff: non_empty(note.staff),
            reaction: None,
            revision: None,
            count: None,
            message: event.message.map(|entry| Message::new(event.epoch, entry)),
        }
    }
}
