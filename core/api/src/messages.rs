//! Messages of a channel: sent for a member, and read page by page.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    Anchor, Append, ChannelRequest, Direction, Entry, Hole, Page, Reply, ShardRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Seq, UserId, UserNumber};
use throng_protocol::limits::{PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX};
use utoipa::{IntoParams, ToSchema};

use crate::caller::Caller;
use crate::changes;
use crate::content::{body, client_message_id};
use crate::error::{ApiError, ErrorBody};
use crate::fields;
use crate::found::{self, found, written};
use crate::input::{Input, Names, Parameters, limit, named, pairs};
use crate::people::by;
use crate::qualities::{MessageQualities, expansion};
use crate::{Api, now_ms, unexpected};

/// A message to send.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMessage {
    /// The member it is from; without it, the app itself: a system message.
    #[schema(value_type = String, required = false, example = "ann")]
    #[serde(default, deserialize_with = "named")]
    sender: Option<UserId>,
    /// Its body as text.
    #[schema(example = "hello")]
    text: Option<String>,
    /// Its body in base64, in place of `text`; at most 128 KiB.
    body: Option<String>,
    /// What it is beside its body.
    #[serde(default)]
    qualities: MessageQualities,
    /// The expansion it begins with: at most 20 keys and their values.
    #[serde(default, deserialize_with = "pairs")]
    expansion: BTreeMap<String, String>,
}

/// What became of a message.
#[derive(Debug, Serialize, ToSchema)]
pub struct Sent {
    /// What names it: its epoch and its seq.
    #[schema(example = "1-42")]
    place: String,
    /// The epoch of the channel's log.
    epoch: u32,
    /// Its place in the log.
    seq: u64,
    /// Its time stamp.
    ts: String,
    /// Whether an earlier request with the same idempotency key sent it.
    repeat: bool,
}

/// An entry of a channel's log: a message, or a change to one.
#[derive(Debug, Serialize, ToSchema)]
pub struct Message {
    /// What names it: its epoch and its seq.
    #[schema(example = "1-42")]
    place: String,
    /// Its place in the channel's log: 1, 2, 3, …
    seq: u64,
    /// What it is: `message`, `modify`, `recall`, `delete`, `expand` or `quoted`.
    kind: &'static str,
    /// Of a change: the place of the message it changes.
    target: Option<u64>,
    /// Of a message its last change, of a change the one before it; 0 for none.
    version: u64,
    /// `recalled` or `deleted` if nothing of the message is left. Of a change: what has become of the message, also
    /// `retention` if it is kept no longer.
    hole: Option<&'static str>,
    /// Of a message its expansion; of a change to one, what it set, as it is now.
    expansion: BTreeMap<String, String>,
    /// Of a change to an expansion: the keys it touched that are not there any more.
    removed: Vec<String>,
    /// The expansion is large, and read by itself.
    expansion_elsewhere: bool,
    /// What it is beside its body; none for an ordinary message. Of an entry of the kind `quoted`: its quote is the
    /// message of another channel that has changed.
    qualities: Option<MessageQualities>,
    /// How many entries of the log up to this one count as unread.
    counted: u64,
    /// Its time stamp, which grows strictly along the log: milliseconds above 16 bits of a counter.
    ts: String,
    /// The milliseconds of its time stamp, Unix.
    at_ms: u64,
    /// Who sent it; none for the app itself.
    sender: Option<String>,
    /// The sender's key.
    client_message_id: String,
    /// Its body, if that is text. Of a change: the message's, as it is now.
    text: Option<String>,
    /// Its body in base64.
    body: String,
}

impl Message {
    fn new(epoch: Epoch, entry: Entry) -> Self {
        Self {
            place: changes::place(epoch, entry.seq),
            seq: entry.seq.0,
            kind: entry.kind.name(),
            target: (entry.target != Seq(0)).then_some(entry.target.0),
            version: entry.version.0,
            hole: (entry.hole != Hole::None).then_some(entry.hole.name()),
            expansion: entry.expansion.into_iter().collect(),
            removed: entry.removed,
            expansion_elsewhere: entry.keys_elsewhere,
            qualities: entry
                .qualities
                .map(|qualities| MessageQualities::from(qualities.said)),
            counted: entry.counted,
            ts: entry.ts.0.to_string(),
            at_ms: entry.ts.0 >> 16,
            sender: (entry.sender_number != UserNumber(0)).then(|| entry.sender.to_string()),
            client_message_id: entry.client_message_id.to_string(),
            text: std::str::from_utf8(&entry.body).ok().map(str::to_owned),
            body: STANDARD.encode(&entry.body),
        }
    }
}

/// A page of messages.
#[derive(Debug, Serialize, ToSchema)]
pub struct Messages {
    /// The epoch of the channel's log. In another one, places and pages kept of this one are void.
    epoch: u32,
    /// The place of the last message of the channel.
    head: u64,
    /// The oldest place that is kept: what was before it is gone by retention, for good.
    oldest: u64,
    /// Messages and changes to messages, by ascending place.
    messages: Vec<Message>,
    /// Where the next page begins: its `after`, or its `before` if this one was asked for without `after`. None when this one
    /// is the last.
    next: Option<String>,
}

/// Where the page after one in its direction begins. Pages may be short: only the ends of the log say that there is none.
fn next(page: &Page, direction: Direction) -> Option<String> {
    let seq = match direction {
        Direction::After => page.entries.last()?.seq,
        Direction::Before => page.entries.first()?.seq,
    };
    let more = match direction {
        Direction::After => seq < page.head,
        Direction::Before => seq > page.oldest,
    };
    more.then(|| seq.to_string())
}

/// Which messages are wanted.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct Wanted {
    /// Those after this place, from 0 on; the `next` of a page that was asked for so.
    after: Option<u64>,
    /// Those before this place; the `next` of a page that was asked for so, or with neither, which has the newest.
    before: Option<u64>,
    /// Most messages; 100 if not given. A page of large messages is shorter.
    #[param(minimum = 1, maximum = 300)]
    limit: Option<u32>,
}

/// Send a message for a member, or as the app itself
///
/// The app's own messages come under its name, and from no member: it needs to be none, and is never muted.
/// With an idempotency key the same request may be asked again for 48 hours: the message is sent once, and each
/// answer is the first one's, as long as the sender is a member.
#[utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/messages",
    tag = "messages",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        ("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes, unique among the sender's messages in the channel"),
    ),
    request_body = NewMessage,
    responses(
        (status = OK, description = "It is stored", body = Sent),
        (status = NOT_FOUND, description = "There is no such group, channel or member", body = ErrorBody),
        (status = FORBIDDEN, description = "The sender is muted, or has no permission to send", body = ErrorBody),
        (status = CONFLICT, description = "Another message had the same idempotency key, or the channel is archived", body = ErrorBody),
        (status = PAYLOAD_TOO_LARGE, description = "The body is over 128 KiB", body = ErrorBody),
    ),
)]
pub async fn send_message(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    headers: HeaderMap,
    Input(new): Input<NewMessage>,
) -> Result<Json<Sent>, ApiError> {
    let client_message_id = client_message_id(&headers)?;
    let body_field = fields::of_body(new.text.as_deref());
    let (body, expansion) = (body(new.text, new.body)?, expansion(new.expansion));
    let invalid = fields::of_message(&body, body_field, &expansion);
    let qualities = new
        .qualities
        .resolved(&api, &caller.app, &group, new.sender.as_ref())
        .await?;
    let by = by(&api, &caller.app, &group, new.sender.as_ref()).await?;
    let info = written(&api, &caller.app, &group, &channel, new.sender.as_ref()).await?;
    let quoted = qualities
        .as_deref()
        .and_then(|qualities| qualities.said.quote.as_ref());
    let unquotable = quoted.is_some_and(|quote| quote.channel.is_some() && quote.number == ChannelNumber(0));
    // What stands for a channel that is not there refuses every message: no disk need write this one.
    let body = match info.number {
        ChannelNumber(0) => Bytes::new(),
        _ => body,
    };
    let request = ShardRequest::Append(Append {
        channel: info.number,
        by,
        client_message_id,
        first_attempt_ms: now_ms(),
        body,
        qualities,
        expansion,
    })
    .to(info.shard);
    let stored = found::ask(&api, &info, request)
        .await
        .map_err(|error| match error.code() {
            Code::TargetUnknown if unquotable => {
                ApiError::new(Code::ChannelUnknown, "there is no channel of the quoted message")
            }
            _ => error.in_fields(invalid),
        });
    match stored? {
        Reply::Appended {
            epoch,
            seq,
            ts,
            repeat,
        } => Ok(Json(Sent {
            place: changes::place(epoch, seq),
            epoch: epoch.0,
            seq: seq.0,
            ts: ts.0.to_string(),
            repeat,
        })),
        other => Err(unexpected(&other)),
    }
}

/// Read the messages of a channel
#[utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages",
    tag = "messages",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        Wanted,
    ),
    responses(
        (status = OK, description = "A page of messages", body = Messages),
        (status = NOT_FOUND, description = "There is no such group or channel", body = ErrorBody),
    ),
)]
pub async fn list_messages(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(wanted): Parameters<Wanted>,
) -> Result<Json<Messages>, ApiError> {
    let (anchor, direction) = match (wanted.after, wanted.before) {
        (Some(_), Some(_)) => return Err(ApiError::invalid("give `after` or `before`, not both")),
        (Some(after), None) => (after, Direction::After),
        (None, before) => (before.unwrap_or(u64::MAX), Direction::Before),
    };
    let info = found(&api, caller.app, group, channel).await?;
    let request = ChannelRequest::Page {
        anchor: Anchor::Seq(Seq(anchor)),
        direction,
        limit: limit(wanted.limit, PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX)?,
        grant: None,
        fences: false,
    }
    .of(info.shard, info.number);
    let page = match found::ask(&api, &info, request).await? {
        Reply::Page(page) => page,
        other => return Err(unexpected(&other)),
    };
    let (epoch, next) = (page.epoch, next(&page, direction));
    let messages = page.entries.into_iter();
    Ok(Json(Messages {
        epoch: epoch.0,
        head: page.head.0,
        oldest: page.oldest.0,
        messages: messages.map(|entry| Message::new(epoch, entry)).collect(),
        next,
    }))
}

/// Read one message
///
/// As it is now, whoever it is for.
#[utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}",
    tag = "messages",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        ("message" = String, Path, description = "The message's `place`"),
    ),
    responses(
        (status = OK, description = "The message", body = Message),
        (status = NOT_FOUND, description = "There is no such message, group or channel", body = ErrorBody),
    ),
)]
pub async fn get_message(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel, message)): Names<(GroupId, ChannelId, String)>,
) -> Result<Json<Message>, ApiError> {
    let place = changes::position("message", &message)?;
    let info = found(&api, caller.app, group, channel).await?;
    let request = ChannelRequest::Messages {
        epoch: place.epoch,
        seqs: vec![place.seq],
        grant: None,
    }
    .of(info.shard, info.number);
    let mut page = match found::ask(&api, &info, request).await? {
        Reply::Page(page) => page,
        other => return Err(unexpected(&other)),
    };
    match page.entries.pop() {
        Some(entry) => Ok(Json(Message::new(page.epoch, entry))),
        None => {
            let text = format!("there is no message {message}");
            Err(ApiError::new(Code::TargetUnknown, text))
        }
    }
}
