//! History import: batches of messages that keep their authors and times. Names are resolved once per batch.

pub mod records;

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::import::{
    BATCH_BYTES_MAX, ID_BYTES_MAX, ImportReply, ImportRequest, ImportedMessage, ImportedReactor,
    InvalidMessage, message_id as client_message_id,
};
use throng_protocol::cluster::{ChannelInfo, Hole, MEMBERS_PAGE_MAX, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, Epoch, GroupId, Seq, UserId, UserNumber};
use throng_protocol::model::{ReactionName, StoredOptions};

use crate::caller::Caller;
use crate::changes::{message_id, position};
use crate::channel_lookup::{self, find_channel};
use crate::content::body;
use crate::error::ApiError;
use crate::files::{self, Attachment};
use crate::input::{Input, Names, non_null, pairs};
use crate::limits::BODY_BYTES_MAX;
use crate::message_options::{MessageOptionsJson, extensions};
use crate::user_numbers::numbers;
use crate::{Api, now_ms};

// The limit of all request bodies is the one that bounds a batch.
const _: () = assert!(BODY_BYTES_MAX == BATCH_BYTES_MAX);

/// Messages to append to a channel's log.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ImportBatch {
    /// The expected head: the seq of the channel's last entry, or 0 if it has none. Updates need not match it.
    after: u64,
    /// The expected epoch of the channel's log; by default any.
    epoch: Option<u32>,
    /// New messages, oldest first; or up to 100 updates.
    #[cfg_attr(test, schema(min_items = 1, max_items = 500))]
    messages: Vec<ImportMessage>,
}

/// A message in its final state.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct ImportMessage {
    /// Its id in the source. History shows a hash of it as `client_message_id`.
    #[cfg_attr(test, schema(min_length = 1, max_length = 128))]
    id: String,
    /// When it was sent, in Unix milliseconds: not before the preceding entry, and not in the future.
    at_ms: u64,
    /// The author, who need not be a member, or `(erased user)`. If omitted, the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    sender: Option<UserId>,
    /// The body as text.
    text: Option<String>,
    /// The body in base64, instead of `text`; at most 128 KiB.
    body: Option<String>,
    /// Message options. `uncounted` and `low_priority` are ignored.
    #[serde(default)]
    qualities: MessageOptionsJson,
    /// Key-value extensions; at most 300 keys.
    #[serde(default, deserialize_with = "pairs")]
    expansion: BTreeMap<String, String>,
    /// Makes the message a reply in the thread of the message with this id (`place`).
    thread: Option<String>,
    /// With `thread`: whether the reply is also shown in the channel.
    #[serde(default)]
    also_in_channel: bool,
    /// Stored uploads of the app in this channel, which no other message has.
    #[serde(default)]
    attachments: Vec<Attachment>,
    /// The time of its last edit, in Unix milliseconds.
    edited_ms: Option<u64>,
    /// The time at which it was pinned, in Unix milliseconds.
    pinned_ms: Option<u64>,
    /// At most 50 reactions.
    #[serde(default)]
    reactions: Vec<ImportReaction>,
    /// Why the message has no content.
    hole: Option<ImportHole>,
    /// Makes this an update of the stored message with this id (`place`), which must have been imported under the same `id` unless the
    /// update is a hole. Needs cluster version 5.
    place: Option<String>,
}

/// The total of one reaction.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct ImportReaction {
    /// An emoji, or a name of the app; 1 to 64 bytes.
    #[cfg_attr(test, schema(value_type = String))]
    reaction: ReactionName,
    /// The number of reactors.
    #[cfg_attr(test, schema(minimum = 1))]
    count: u64,
    /// Those of them who are known, at most 1,000 per message and 2,000 per batch. Needs cluster version 5.
    #[cfg_attr(test, schema(value_type = Vec<String>))]
    #[serde(default)]
    users: Vec<UserId>,
}

/// Why an imported message has no content.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum ImportHole {
    Recalled,
    Deleted,
}

/// The ack of a batch.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Imported))]
pub struct ImportAck {
    /// The epoch of the channel's log.
    epoch: u32,
    /// The seq of the channel's last entry, which is the `after` of the next batch.
    head: u64,
    /// The id of each message.
    places: Vec<String>,
}

impl ImportMessage {
    /// Validates the message, and converts it to the cluster's form without resolving names.
    fn validate(self, now_ms: u64) -> Result<ImportedMessage, ApiError> {
        if !(1..=ID_BYTES_MAX).contains(&self.id.len()) {
            return Err(
                ApiError::invalid(format!("an id has 1 to {ID_BYTES_MAX} bytes")).with_fields(&["id"])
            );
        }
        let is_text = self.text.is_some();
        let no_text = self.body.is_none().then(String::new);
        let (mut reactions, mut reactors) = (Vec::new(), Vec::new());
        for (reaction, total) in self.reactions.into_iter().enumerate() {
            reactions.push((total.reaction, total.count));
            let number = UserNumber(0);
            reactors.extend(total.users.into_iter().map(|user| ImportedReactor {
                reaction,
                user,
                number,
            }));
        }
        let message = ImportedMessage {
            client_message_id: client_message_id(&self.id),
            at_ms: self.at_ms,
            sender: self.sender,
            body: body(self.text.or(no_text), self.body)?,
            qualities: StoredOptions::from(self.qualities.validate()?).boxed(),
            expansion: extensions(self.expansion),
            thread: self.thread.map(|root| position("thread", &root)).transpose()?,
            also_in_channel: self.also_in_channel,
            attachments: files::attachments(self.attachments)?,
            edited_ms: self.edited_ms,
            pinned_ms: self.pinned_ms,
            reactions,
            reactors,
            updates: self.place.map(|place| position("place", &place)).transpose()?,
            hole: match self.hole {
                None => Hole::None,
                Some(ImportHole::Recalled) => Hole::Recalled,
                Some(ImportHole::Deleted) => Hole::Deleted,
            },
            ..ImportedMessage::default()
        };
        message.check(now_ms).map_err(|mut invalid| {
            if is_text && invalid.field == "body" {
                "text".clone_into(&mut invalid.field);
            }
            refusal(&invalid)
        })?;
        Ok(message)
    }
}

/// Import messages with their original authors and times
///
/// Appends a batch if the channel's head is `after`: all of its messages, or none. A message takes one seq, and a reply that is not a
/// hole takes two, so a message can refer to an earlier one of its batch. An import causes no push, event, unread count or hook call,
/// and no rate limit applies to it.
///
/// An update gives a stored message the `hole`, or else the body and `edited_ms`, unless it is a hole or has a later edit. While the
/// channel is archived and has had no live entry since its last imported one, an update also sets the mentions of an edit, extensions,
/// reactions, the pin, and the files if it has more than the message.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/import",
    request_body = ImportBatch,
    responses(
        (status = OK, description = "The messages are committed", body = ImportAck),
        (status = FORBIDDEN, description = "The channel has too many pins, a sender is being erased, or the cluster version is below 4"),
        (status = NOT_FOUND, description = "No such group, channel, quoted message, root of a thread, or unused upload"),
        (status = CONFLICT, description = "`after` is not the head, which the error has in `head`, or `epoch` is not the log's"),
        (status = PAYLOAD_TOO_LARGE, description = "The request exceeds 1 MiB, or a message's body 128 KiB"),
    ),
))]
pub async fn import_messages(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Input(batch): Input<ImportBatch>,
) -> Result<Json<ImportAck>, ApiError> {
    let count = batch.messages.len();
    let now_ms = now_ms();
    let mut messages = Vec::with_capacity(count);
    for (index, message) in batch.messages.into_iter().enumerate() {
        messages.push(
            message
                .validate(now_ms)
                .map_err(|error| error.with_message(index))?,
        );
    }
    ImportRequest::check(&messages).map_err(|text| ApiError::invalid(text).with_fields(&["messages"]))?;
    let info = find_channel(&api, app.clone(), group.clone(), channel).await?;
    resolve_quotes(&api, &info, &mut messages).await?;
    // Last, so that a malformed batch registers no name.
    register_users(&api, &app, &mut messages).await?;
    let seqs = Vec::from_iter(messages.iter().map(|message| (message.updates, message.seqs())));
    let request = ImportRequest {
        app,
        group,
        shard: info.shard,
        channel: info.number,
        epoch: batch.epoch.map(Epoch),
        after: Seq(batch.after),
        messages,
    };
    let head = match channel_lookup::call(&api, &info, Rpc::from(request)).await? {
        ImportReply::Imported(head) => head,
        ImportReply::Conflict(head) => return Err(ApiError::not_at_head(head)),
        ImportReply::Invalid(index, invalid) => {
            return Err(refusal(&invalid).with_message(index as usize));
        }
    };
    let mut ids = Vec::with_capacity(count);
    let mut seq = batch.after.saturating_add(1);
    for (updated, taken) in seqs {
        ids.push(message_id(
            head.epoch,
            updated.map_or(Seq(seq), |position| position.seq),
        ));
        seq = seq.saturating_add(taken);
    }
    Ok(Json(ImportAck {
        epoch: head.epoch.0,
        head: head.seq.0,
        places: ids,
    }))
}

fn refusal(invalid: &InvalidMessage) -> ApiError {
    ApiError::new(invalid.code, invalid.to_string())
}

/// Looks up each channel that a quote names, as the app.
async fn resolve_quotes(
    api: &Api,
    destination: &ChannelInfo,
    messages: &mut [ImportedMessage],
) -> Result<(), ApiError> {
    let mut channels = BTreeMap::from([(
        destination.channel.clone(),
        (destination.number, destination.shard),
    )]);
    for (index, message) in messages.iter_mut().enumerate() {
        if let Some(options) = message.qualities.as_deref_mut()
            && let Some(quote) = &mut options.said.quote
            && let Some(channel) = &quote.channel
        {
            if !channels.contains_key(channel) {
                let info = match find_channel(
                    api,
                    destination.app.clone(),
                    destination.group.clone(),
                    channel.clone(),
                )
                .await
                {
                    Err(error) if error.code() == Code::ChannelUnknown => {
                        let text = format!("`qualities.quote.channel`: there is no channel {channel}");
                        return Err(ApiError::new(Code::ChannelUnknown, text).with_message(index));
                    }
                    found => found?,
                };
                channels.insert(channel.clone(), (info.number, info.shard));
            }
            (quote.number, options.quoted) = channels[channel];
        }
    }
    Ok(())
}

/// Sets the numbers of all senders, targets and reactors, and registers the new ones.
async fn register_users(api: &Api, app: &AppId, messages: &mut [ImportedMessage]) -> Result<(), ApiError> {
    let users: BTreeSet<&UserId> = messages.iter().flat_map(ImportedMessage::users).collect();
    let users: Vec<UserId> = users.into_iter().cloned().collect();
    let mut user_numbers = BTreeMap::new();
    for page in users.chunks(MEMBERS_PAGE_MAX as usize) {
        let page_numbers = numbers(api, app, page.to_vec()).await?;
        user_numbers.extend(page.iter().zip(page_numbers));
    }
    for message in messages {
        message.set_numbers(|user| user_numbers[user]);
    }
    Ok(())
}
