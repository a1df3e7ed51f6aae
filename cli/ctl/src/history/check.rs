//! Validates a line with the protocol's own checks, so that a bad message is refused before it can stop its channel.

use std::path::{Component, Path};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use throng_admin::datetime;
use throng_protocol::cluster::import::{
    BATCH_BYTES_MAX, ID_BYTES_MAX, ImportedMessage, ImportedReactor, TIME_MS_MIN,
};
use throng_protocol::cluster::{CAPPED_MEMBERS_MAX, MEMBER_ROLES_MAX, PRINCIPALS_MAX, direct_users};
use throng_protocol::ids::{FileId, Position, UserId, UserNumber};
use throng_protocol::model::{self, Attachment, MessageOptions, Permissions, ReactionName, StoredOptions};
use throng_protocol::profile::Field;

use super::batch::RESERVE_BYTES;
use super::format::{self, Complete, Hole, Line, Message, Source};
use super::settings;

/// How far the clock of the exporting machine may be ahead, as with a wrong time zone.
const CLOCK_ERROR_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// A valid line in its canonical form: with `at_ms`, and with the users of a direct chat sorted.
#[derive(Debug)]
pub enum Valid {
    Structure(Value),
    /// With its JSON.
    Message(Box<Message>, String),
}

pub fn canonicalize(mut line: Line) -> Result<Valid, String> {
    if let Line::Message(mut message) = line {
        return check_message(&mut message).map(|json| Valid::Message(message, json));
    }
    let text = |field: Field, value: &Option<String>| {
        field
            .check(value.as_deref().unwrap_or_default())
            .map_err(|error| error.to_string())
    };
    match &mut line {
        Line::User(user) => text(Field::DisplayName, &user.display_name)
            .and(text(Field::AvatarUrl, &user.avatar_url))
            .and(text(Field::Data, &user.data))?,
        Line::Group(group) => {
            text(Field::Title, &group.title).and(text(Field::Topic, &group.topic))?;
            at_most(
                group.members_max.unwrap_or(0),
                CAPPED_MEMBERS_MAX.into(),
                "`members_max`",
            )?;
            ensure(group.members_max != Some(0), "`members_max` is at least 1")?;
            ensure(
                direct_users(&group.group).is_none(),
                "the name is reserved for a direct chat",
            )?;
        }
        Line::Channel(channel) => {
            text(Field::Title, &channel.title).and(text(Field::Topic, &channel.topic))?;
            let count = channel.roles.len() + channel.user_groups.len();
            at_most(
                count as u64,
                PRINCIPALS_MAX as u64,
                "the number of roles and user groups",
            )?;
        }
        Line::Member(member) => at_most(
            member.roles.len() as u64,
            MEMBER_ROLES_MAX as u64,
            "the number of roles",
        )?,
        Line::Source(source) => check_source(source)?,
        Line::Complete(complete) => check_complete(complete)?,
        Line::Settings(line) => {
            settings::check(line)?;
            let mut json = format::compact(line);
            (json["type"], json["value"]) = ("settings".into(), line.value.clone().into());
            return Ok(Valid::Structure(json));
        }
        Line::Role(role) => {
            let is_unknown = |name: &&String| Permissions::named().all(|known| known.0 != name.as_str());
            if let Some(name) = role.permissions.iter().find(is_unknown) {
                return Err(format!("unknown permission `{name}`"));
            }
        }
        Line::Direct(direct) => sort_pair(&mut direct.users)?,
        // It would count as expired.
        Line::Ban(ban) => ensure(
            ban.until_ms.is_none_or(|ms| ms >= TIME_MS_MIN),
            "`until_ms` looks like seconds; give Unix milliseconds",
        )?,
        Line::UserGroup(_) | Line::Access(_) | Line::Message(_) => {}
    }
    Ok(Valid::Structure(format::compact(&line)))
}

fn check_source(line: &Source) -> Result<(), String> {
    ensure(
        line.exported_ms
            .is_none_or(|ms| (TIME_MS_MIN..=datetime::now_ms() + CLOCK_ERROR_MS_MAX).contains(&ms)),
        "`exported_ms` looks like seconds, or is in the future; give Unix milliseconds",
    )?;
    ensure(!line.source.is_empty(), "`source` is empty")?;
    at_most(
        line.source.len() as u64,
        ID_BYTES_MAX as u64,
        "the length of `source`",
    )
}

fn check_complete(line: &mut Complete) -> Result<(), String> {
    let bounds = [line.from_ms, line.until_ms];
    match (line.list.as_str(), &line.group, &line.channel, &mut line.direct) {
        ("members" | "bans" | "user_groups" | "channels", Some(_), None, None)
        | ("access" | "messages", Some(_), Some(_), None) => {}
        ("messages", None, None, Some(users)) => sort_pair(users)?,
        ("members" | "bans" | "user_groups" | "channels", ..) => {
            return Err("this list needs only a `group`".to_owned());
        }
        ("access" | "messages", ..) => return Err("this list needs a `group` and a `channel`".to_owned()),
        (other, ..) => return Err(format!("unknown list `{other}`")),
    }
    ensure(
        line.list == "messages" || bounds == [None; 2],
        "only messages have a time range",
    )?;
    ensure(
        bounds
            .into_iter()
            .flatten()
            .all(|ms| ms == 0 || ms >= TIME_MS_MIN),
        "a bound looks like seconds; give Unix milliseconds",
    )
}

fn at_most(number: u64, max: u64, name: &str) -> Result<(), String> {
    ensure(number <= max, &format!("{name} is at most {max}"))
}

fn sort_pair(users: &mut [UserId; 2]) -> Result<(), String> {
    users.sort();
    ensure(users[0] != users[1], "a direct chat needs two different users")
}

fn ensure(ok: bool, reason: &str) -> Result<(), String> {
    ok.then_some(()).ok_or_else(|| reason.to_owned())
}

fn check_message(message: &mut Message) -> Result<String, String> {
    let quotes_elsewhere = message
        .quote
        .as_ref()
        .is_some_and(|quote| quote.channel.is_some());
    match (&message.group, &message.channel, &mut message.direct) {
        (Some(_), Some(_), None) => {}
        (None, None, Some(users)) => {
            sort_pair(users).and(ensure(
                !quotes_elsewhere,
                "a direct chat has no other channel to quote",
            ))?;
        }
        _ => return Err("give either `group` and `channel`, or `direct`".to_owned()),
    }
    if !(1..=ID_BYTES_MAX).contains(&message.id.len()) {
        return Err(format!("a message needs an `id` of 1 to {ID_BYTES_MAX} bytes"));
    }
    ensure(
        message.at.is_some() != message.at_ms.is_some(),
        "give either `at_ms` or `at`",
    )?;
    if let Some(at) = message.at.take() {
        // The parser also takes durations and numbers, which have no colon.
        let at_ms = datetime::parse_time(&at).ok().filter(|_| at.contains(':'));
        message.at_ms =
            Some(at_ms.ok_or("`at` needs a date, a time and a zone, as in 2023-11-14T22:13:20+08:00")?);
    }
    to_imported_message(message)?
        .check(datetime::now_ms())
        .map_err(|error| error.to_string())?;
    if message.hole.is_some() {
        message.text = None;
        message.body = None;
        message.quote = None;
        message.pinned_ms = None;
    } else if message.body.is_none() {
        message.text.get_or_insert_default();
    }
    let json = message.to_json();
    let bytes = json.len() + RESERVE_BYTES * (2 + message.files.len());
    ensure(
        bytes <= BATCH_BYTES_MAX,
        "the message is too large for a request of 1 MiB",
    )
    .map(|()| json)
}

/// Placeholders for a message's uploads.
fn attachments(message: &Message) -> Result<Vec<Attachment>, String> {
    let mut attachments = Vec::new();
    for (id, file) in (1..).zip(&message.files) {
        let thumbnail = file.thumbnail.iter().map(|thumbnail| &thumbnail.path);
        for path in thumbnail.chain([&file.path]) {
            let mut parts = Path::new(path).components();
            let is_inside = parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
            ensure(
                is_inside,
                "a `path` must be relative, and stay inside the file's directory",
            )?;
        }
        let media_type = file.media_type.as_deref().unwrap_or("application/octet-stream");
        attachments.push(Attachment::new(
            FileId::new(id),
            file.name.clone().unwrap_or_default(),
            media_type,
            1,
        ));
    }
    Ok(attachments)
}

/// The message as the route will check it, with placeholders for its root and its uploads.
fn to_imported_message(message: &Message) -> Result<ImportedMessage, String> {
    let body = match (&message.text, &message.body) {
        (text, None) => text.clone().unwrap_or_default().into_bytes(),
        (None, Some(body)) => STANDARD
            .decode(body)
            .map_err(|error| format!("`body` is not base64: {error}"))?,
        _ => return Err("give either `text` or `body`".to_owned()),
    };
    let attachments = attachments(message)?;
    let (mut reactions, mut reactors) = (Vec::new(), Vec::new());
    for (reaction, total) in message.reactions.iter().enumerate() {
        let number = UserNumber(0);
        reactors.extend(total.users.iter().cloned().map(|user| ImportedReactor {
            reaction,
            user,
            number,
        }));
        let name = ReactionName::new(&total.reaction).map_err(|error| format!("`reactions`: {error}"))?;
        reactions.push((name, total.count));
    }
    let format::Mentions {
        all,
        users,
        roles,
        user_groups,
    } = message.mentions.clone();
    let options = MessageOptions {
        content_type: message.content_type.clone().unwrap_or_default(),
        mentions: model::Mentions {
            all,
            users,
            roles,
            user_groups,
            ..model::Mentions::default()
        },
        targets: message.targets.clone(),
        ..MessageOptions::default()
    };
    Ok(ImportedMessage {
        at_ms: message.at_ms.unwrap_or_default(),
        body: body.into(),
        qualities: Some(Box::new(StoredOptions::from(options))),
        expansion: message.expansion.clone().into_iter().collect(),
        thread: message.thread.as_ref().map(|_| Position::default()),
        also_in_channel: message.also_in_channel,
        attachments,
        edited_ms: message.edited_ms,
        pinned_ms: message.pinned_ms,
        reactions,
        reactors,
        hole: match message.hole {
            None => model::Hole::None,
            Some(Hole::Recalled) => model::Hole::Recalled,
            Some(Hole::Deleted) => model::Hole::Deleted,
        },
        ..ImportedMessage::default()
    })
}
