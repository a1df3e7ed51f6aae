//! Endpoints to send messages and to read a channel's history.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{
    Append, ChannelRequest, Direction, Entry, Hole, Page, ShardRequest, response,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, Position, Seq, UserId, UserNumber,
};
use throng_protocol::limits::{PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX};
use throng_protocol::push::PUSH_TEXT_BYTES_MAX;
use throng_protocol::rpc;

use crate::annotations::Annotations;
use crate::caller::Caller;
use crate::changes;
use crate::channel_lookup::{self, channel_for_write, find_channel};
use crate::content::{body, client_message_id};
use crate::error::ApiError;
use crate::fields;
use crate::files::{self, Attachment};
use crate::input::{Input, Names, limit, non_null, pairs};
use crate::message_options::{MessageOptionsJson, extensions};
use crate::replies::extent;
use crate::user_numbers::requester;
use crate::{Api, now_ms};

/// A message to send.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewMessage {
    /// The sending member. If omitted, the app sends a system message.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    sender: Option<UserId>,
    /// The body as text. With `attachments` it is their caption, and optional.
    #[cfg_attr(test, schema(example = "hello"))]
    text: Option<String>,
    /// The body in base64, instead of `text`; at most 128 KiB.
    body: Option<String>,
    /// Message options: quote, mentions, targets and flags.
    #[serde(default)]
    qualities: MessageOptionsJson,
    /// Initial key-value extensions; at most 20 keys.
    #[serde(default, deserialize_with = "pairs")]
    expansion: BTreeMap<String, String>,
    /// Replaces the body in push notifications; at most 1,024 bytes. It is never returned to readers.
    #[serde(default)]
    push_text: String,
    /// Whether the message causes no push notification, until an edit sets `notify`.
    #[serde(default)]
    silent: bool,
    /// Makes the message a reply in the thread of the message with this id. Needs cluster version 4.
    thread: Option<String>,
    /// With `thread`: whether the reply is also shown in the channel and counts as unread.
    #[serde(default)]
    also_in_channel: bool,
    /// Stored uploads of this sender and channel, which no other message has. Needs cluster version 4.
    #[serde(default)]
    attachments: Vec<Attachment>,
}

impl NewMessage {
    /// The root of a reply.
    fn root(&self) -> Result<Option<Position>, ApiError> {
        if self.also_in_channel && (self.thread.is_none() || self.qualities.uncounted) {
            return Err(ApiError::invalid(match self.thread {
                None => "`also_in_channel` needs a `thread`",
                Some(_) => "`also_in_channel` excludes `qualities.uncounted`",
            }));
        }
        let id = self.thread.as_deref();
        id.map(|id| changes::position("thread", id)).transpose()
    }
}

/// The ack of a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Sent))]
pub struct MessageAck {
    /// The message id: its epoch and seq.
    #[cfg_attr(test, schema(example = "1-42"))]
    place: String,
    /// The epoch of the channel's log.
    epoch: u32,
    /// The sequence number in the channel's log.
    seq: u64,
    /// The timestamp.
    ts: String,
    /// Whether this is a duplicate of an earlier request with the same idempotency key.
    repeat: bool,
}

/// An entry of a channel's log: a message, or a change to one.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Message {
    /// The entry id: its epoch and seq.
    #[cfg_attr(test, schema(example = "1-42"))]
    place: String,
    /// The sequence number in the channel's log: 1, 2, 3, …
    seq: u64,
    /// The entry type: `message`, `modify`, `recall`, `delete`, `expand` or `quoted`.
    kind: &'static str,
    /// For a change, the seq of the changed message.
    target: Option<u64>,
    /// For a message, the seq of its last change; for a change, that of the previous change. 0 if none.
    version: u64,
    /// `recalled` or `deleted` if the content is gone. For a change, the state of its message. It can also be `retention`, for a
    /// change and for a root in the list of threads.
    hole: Option<&'static str>,
    /// For a message, its key-value extensions; for an `expand` entry, the current values of the keys that it
    /// set.
    expansion: BTreeMap<String, String>,
    /// For an `expand` entry, the keys that it touched and that no longer exist.
    removed: Vec<String>,
    /// Whether the extensions are too large to include and must be fetched separately.
    expansion_elsewhere: bool,
    /// For a message, its attachments, reaction counts, thread, pin and edit time; for an edit or a publication, those of its message. Omitted if empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    annotations: Option<Annotations>,
    /// True for an `expand` entry that changes no key and only publishes its message's `annotations`; otherwise omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    publication: Option<bool>,
    /// Message options; null for a plain message. For a `quoted` entry, `quote` is the changed message in
    /// another channel.
    qualities: Option<MessageOptionsJson>,
    /// The running total of entries up to this one that count as unread.
    counted: u64,
    /// The timestamp, strictly increasing along the log: milliseconds in the upper 48 bits, a counter in the
    /// lower 16.
    ts: String,
    /// The timestamp in Unix milliseconds.
    at_ms: u64,
    /// The sender; null for the app.
    sender: Option<String>,
    /// The sender's user number, by which the event `user.erased` names a user; null for the app.
    sender_number: Option<u64>,
    /// The id by which the sender's retries are deduplicated.
    client_message_id: String,
    /// The body, if it is text. For a change, the current body of its message.
    pub(crate) text: Option<String>,
    /// The body in base64.
    body: String,
}

impl Message {
    pub(crate) fn new(epoch: Epoch, entry: Entry) -> Self {
        Self {
            place: changes::message_id(epoch, entry.seq),
            seq: entry.seq.0,
            kind: entry.kind.name(),
            target: (entry.target != Seq(0)).then_some(entry.target.0),
            version: entry.version.0,
            hole: (entry.hole != Hole::None).then_some(entry.hole.name()),
            annotations: Annotations::of(epoch, &entry),
            publication: entry.is_publication().then_some(true),
            expansion: entry.expansion.into_iter().collect(),
            removed: entry.removed,
            expansion_elsewhere: entry.keys_elsewhere,
            qualities: entry
                .qualities
                .map(|message_options| MessageOptionsJson::from(message_options.said)),
            counted: entry.counted,
            ts: entry.ts.0.to_string(),
            at_ms: entry.ts.0 >> 16,
            sender: (entry.sender_number != UserNumber(0)).then(|| entry.sender.to_string()),
            sender_number: Some(entry.sender_number.0).filter(|number| *number != 0),
            client_message_id: entry.client_message_id.to_string(),
            text: std::str::from_utf8(&entry.body).ok().map(str::to_owned),
            body: STANDARD.encode(&entry.body),
        }
    }
}

/// A page of messages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Messages {
    /// The epoch of the channel's log. A new epoch invalidates saved positions and cached pages.
    epoch: u32,
    /// The seq of the channel's last entry.
    head: u64,
    /// The oldest retained seq; retention has permanently removed earlier entries.
    oldest: u64,
    /// Messages and changes, in ascending seq order. The roots of threads ascend by their last reply instead.
    messages: Vec<Message>,
    /// The cursor of the next page: its `after`, or its `before` if this request had no `after`. Null on the
    /// last page.
    next: Option<String>,
}

impl Messages {
    pub(crate) fn new(page: Page, next: Option<String>) -> Self {
        let (epoch, entries) = (page.epoch, page.entries.into_iter());
        Self {
            epoch: epoch.0,
            head: page.head.0,
            oldest: page.oldest.0,
            messages: entries.map(|entry| Message::new(epoch, entry)).collect(),
            next,
        }
    }
}

/// Query parameters for reading history.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct HistoryQuery {
    /// Return entries after this seq: 0 for the oldest, or the `next` of a page requested with `after`.
    pub(crate) after: Option<u64>,
    /// Return entries before this seq: the `next` of a page requested without `after`. With neither
    /// parameter, the newest entries are returned.
    pub(crate) before: Option<u64>,
    /// Page size; default 100. A page of large messages is shorter.
    #[cfg_attr(test, param(minimum = 1, maximum = 300))]
    pub(crate) limit: Option<u32>,
}

impl HistoryQuery {
    /// The exclusive anchor, the direction and the page size.
    pub(crate) fn parse(&self) -> Result<(Seq, Direction, u32), ApiError> {
        let (anchor, direction) = match (self.after, self.before) {
            (Some(_), Some(_)) => return Err(ApiError::invalid("provide `after` or `before`, not both")),
            (Some(after), None) => (after, Direction::After),
            (None, before) => (before.unwrap_or(u64::MAX), Direction::Before),
        };
        let limit = limit(self.limit, PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX)?;
        Ok((Seq(anchor), direction, limit))
    }
}

/// Send a message as a member or as the app
///
/// System messages carry the app's name. The app needs no membership and is never muted. With an idempotency
/// key, a request can be retried for 48 hours: the message is stored once, and every retry returns the
/// original ack as long as the sender is a member.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/messages",
    params(("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes, unique among the sender's messages in the channel")),
    request_body = NewMessage,
    responses(
        (status = OK, description = "The message is committed", body = MessageAck),
        (status = NOT_FOUND, description = "No such group, channel, member, root of a thread, or unused upload"),
        (status = FORBIDDEN, description = "The sender is muted, has no permission to send, or is blocked by a target"),
        (status = CONFLICT, description = "The idempotency key was used for a different message, or the channel is archived"),
        (status = GONE, description = "The root of the thread was recalled or deleted"),
        (status = PAYLOAD_TOO_LARGE, description = "The body exceeds 128 KiB"),
    ),
))]
pub async fn send_message(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    headers: HeaderMap,
    Input(new): Input<NewMessage>,
) -> Result<Json<MessageAck>, ApiError> {
    let client_message_id = client_message_id(&headers)?;
    let root = new.root()?;
    let body_field = fields::of_body(new.text.as_deref());
    let attachments = files::attachments(new.attachments)?;
    let no_caption = (!attachments.is_empty() && new.body.is_none()).then(String::new);
    let body = body(new.text.or(no_caption), new.body)?;
    let extensions = extensions(new.expansion);
    let invalid = fields::of_message(&body, body_field, &extensions);
    check_push_text(&new.push_text)?;
    let mut message_options = new
        .qualities
        .resolve(&api, &caller.app, &group, new.sender.as_ref())
        .await?;
    if new.silent || !new.push_text.is_empty() || !attachments.is_empty() {
        let options = message_options.get_or_insert_default();
        options.attachments = attachments;
        options.push_text = new.push_text;
        options.silent = new.silent;
    }
    if let Some(root) = root {
        let options = message_options.get_or_insert_default();
        options.thread = Some(root);
        options.said.uncounted = !new.also_in_channel;
        // The shard adds mentions, which need the group's version.
        options.found.as_of = extent(&api, &caller.app, &group, None).await?.0;
    }
    let by = requester(&api, &caller.app, &group, new.sender.as_ref()).await?;
    let info = channel_for_write(&api, &caller.app, &group, &channel, new.sender.as_ref()).await?;
    let quoted = message_options
        .as_deref()
        .and_then(|message_options| message_options.said.quote.as_ref());
    let unquotable = quoted.is_some_and(|quote| quote.channel.is_some() && quote.number == ChannelNumber(0));
    // Number 0 stands for an unknown channel. The shard will reject the message, so its body need not reach the Raft log.
    let body = match info.number {
        ChannelNumber(0) => Bytes::new(),
        _ => body,
    };
    let request = rpc!(ShardRequest::Append(Append {
        channel: info.number,
        by,
        client_message_id,
        first_attempt_ms: now_ms(),
        body,
        qualities: message_options,
        expansion: extensions,
    }))
    .to(info.shard);
    let stored = channel_lookup::call(&api, &info, request)
        .await
        .map_err(|error| match error.code() {
            Code::TargetUnknown if unquotable => ApiError::new(
                Code::ChannelUnknown,
                "the channel of the quoted message does not exist",
            ),
            _ => error.with_fields(invalid),
        });
    Ok(Json(ack(stored?)))
}

fn ack(appended: response::Appended) -> MessageAck {
    MessageAck {
        place: changes::message_id(appended.epoch, appended.seq),
        epoch: appended.epoch.0,
        seq: appended.seq.0,
        ts: appended.ts.0.to_string(),
        repeat: appended.repeat,
    }
}

fn check_push_text(push_text: &str) -> Result<(), ApiError> {
    let bytes = push_text.len();
    if bytes > PUSH_TEXT_BYTES_MAX {
        let text = format!("a push text of {bytes} bytes is over the limit of {PUSH_TEXT_BYTES_MAX}");
        return Err(ApiError::invalid(text).with_fields(&["push_text"]));
    }
    Ok(())
}

/// Get a message
///
/// Returns its current state, regardless of its `targets`.
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}",
    responses(
        (status = OK, description = "The message", body = Message),
        (status = NOT_FOUND, description = "No such message, group or channel"),
    ),
))]
pub async fn get_message(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<(GroupId, ChannelId, String)>,
) -> Result<Json<Message>, ApiError> {
    crate::staff::privacy::check_message(&api, &caller, &target).await?;
    let (group, channel, message) = target;
    Ok(Json(
        read_message(&api, caller.app, group, channel, &message).await?,
    ))
}

/// Reads a message by its id, as the app.
pub async fn read_message(
    api: &Api,
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    message: &str,
) -> Result<Message, ApiError> {
    let (epoch, entry) = read_entry(api, app, group, channel, message).await?;
    Ok(Message::new(epoch, entry))
}

pub async fn read_entry(
    api: &Api,
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    message: &str,
) -> Result<(Epoch, Entry), ApiError> {
    let position = changes::position("message", message)?;
    let info = find_channel(api, app, group, channel).await?;
    let request = rpc!(ChannelRequest::Messages {
        epoch: position.epoch,
        seqs: vec![position.seq],
        grant: None,
    })
    .of(info.shard, info.number);
    let mut page = channel_lookup::call(api, &info, request).await?;
    match page.entries.pop() {
        Some(entry) => Ok((page.epoch, entry)),
        None => {
            let text = format!("there is no message {message}");
            Err(ApiError::new(Code::TargetUnknown, text))
        }
    }
}
