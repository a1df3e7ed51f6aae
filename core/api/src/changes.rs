//! Editing, recalling and deleting messages and setting their key-value extensions (`expansion`), as the app
//! or on behalf of a member.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{AppendChange, Change, ChannelRequest, ShardRequest, response};
use throng_protocol::ids::{ChannelId, Epoch, GroupId, Position, Seq, UserId};
use throng_protocol::model::StoredChange;
use throng_protocol::rpc;

use crate::caller::Caller;
use crate::channel_lookup::{self, channel_for_write, find_channel};
use crate::content::{body, client_message_id};
use crate::error::ApiError;
use crate::fields;
use crate::input::{Input, Names, OptionalJson, Parameters, non_null, pairs};
use crate::message_options::MentionsJson;
use crate::sanctions::Sanctioner;
use crate::user_numbers::requester;
use crate::{Api, now_ms};

/// An edit of a message.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewBody {
    /// The acting member; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// The new body as text.
    #[cfg_attr(test, schema(example = "better"))]
    text: Option<String>,
    /// The new body in base64, instead of `text`; at most 128 KiB.
    body: Option<String>,
    /// The new mentions; unchanged if omitted.
    mentions: Option<MentionsJson>,
    /// Makes a message that was sent as `silent` notify, once. It has no effect on other messages. Needs cluster version 5.
    #[serde(default)]
    notify: bool,
}

/// A recall of a message.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schema(as = Recalling))]
pub struct RecallRequest {
    /// The acting member; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    reason: Option<String>,
}

/// Query parameters for deleting, pinning or unpinning a message, clearing a reaction or closing a report.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct DeleteQuery {
    /// The acting member; defaults to the app.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub by: Option<UserId>,
}

/// Extension keys to set and remove: 1 to 20 distinct keys in total.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewKeys {
    /// The acting member; defaults to the app.
    #[cfg_attr(test, schema(value_type = String, required = false, example = "ann"))]
    #[serde(default, deserialize_with = "non_null")]
    by: Option<UserId>,
    /// Keys to set (1 to 32 bytes) and their values (at most 4,096 bytes).
    #[serde(default, deserialize_with = "pairs")]
    set: BTreeMap<String, String>,
    /// Keys to remove.
    #[serde(default)]
    remove: Vec<String>,
    /// `true` locks the keys in `set`, so that no member can change or remove them; `false` unlocks them. By default they keep their
    /// locks. Only for the app; needs cluster version 5.
    lock: Option<bool>,
}

/// The ack of a change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Changed))]
pub struct ChangeAck {
    /// The id of the change: its epoch and seq.
    #[cfg_attr(test, schema(example = "1-43"))]
    place: String,
    /// The epoch of the channel's log.
    epoch: u32,
    /// The sequence number of the change, which becomes the message's version.
    seq: u64,
    /// The timestamp of the change.
    ts: String,
    /// Whether this is a duplicate of an earlier request with the same idempotency key.
    repeat: bool,
    /// The seq of the previous change to the message; 0 if none.
    before: u64,
}

/// Pagination of extension keys.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct ExpansionAfter {
    /// The `next` of the previous page, which is its last key.
    after: Option<String>,
}

/// The key-value extensions of a message.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Expansion {
    /// The seq of the last change to the message; 0 if none.
    version: u64,
    /// Keys and their values.
    keys: BTreeMap<String, String>,
    /// Whether more keys follow.
    more: bool,
    /// The `after` of the next page; null on the last page.
    next: Option<String>,
}

type Target = (GroupId, ChannelId, String);

/// The actor and the flags of a change.
#[derive(Default)]
struct ChangeOptions {
    actor: Sanctioner,
    lock: Option<bool>,
    notify: bool,
}

impl From<Sanctioner> for ChangeOptions {
    fn from(actor: Sanctioner) -> Self {
        Self {
            actor,
            ..Self::default()
        }
    }
}

/// Edit a message
///
/// Members may edit their own messages, and those of others with the permission `modify_others`. The app may
/// edit any message.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}",
    params(
        ("message" = String, Path, description = "The message id (`place`): epoch and seq, such as 1-42"),
        ("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes; shares its namespace with the keys of messages"),
    ),
    request_body = NewBody,
    responses(
        (status = OK, description = "The message was edited", body = ChangeAck),
        (status = FORBIDDEN, description = "The member lacks permission or is muted"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
        (status = CONFLICT, description = "The idempotency key was used for a different request, or the channel is archived"),
        (status = GONE, description = "The message was recalled or deleted"),
        (status = PAYLOAD_TOO_LARGE, description = "The body exceeds 128 KiB"),
    ),
))]
pub async fn modify_message(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<Target>,
    headers: HeaderMap,
    Input(new): Input<NewBody>,
) -> Result<Json<ChangeAck>, ApiError> {
    let body_field = fields::of_body(new.text.as_deref());
    let body = body(new.text, new.body)?;
    let mentions = match new.mentions {
        Some(mentions) => Some(mentions.resolve(&api, &caller.app, &target.0).await?),
        None => None,
    };
    let (mentions, resolved) = mentions
        .map(|mentions| (Box::new(mentions.said), mentions.found))
        .unzip();
    let change = StoredChange {
        said: Change::Modify { body, mentions },
        found: resolved.unwrap_or_default(),
    };
    let invalid = fields::of_change(&change.said, body_field);
    let options = ChangeOptions {
        notify: new.notify,
        ..member(new.by).into()
    };
    let changed = self::change(&api, caller, target, &headers, options, change).await;
    changed.map_err(|error| error.with_fields(invalid))
}

/// Recall a message
///
/// Leaves a placeholder (`hole`). The body and the extensions are no longer returned.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/recall",
    params(("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes; shares its namespace with the keys of messages")),
    request_body = Option<RecallRequest>,
    responses(
        (status = OK, description = "The message was recalled", body = ChangeAck),
        (status = FORBIDDEN, description = "The member lacks permission"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
        (status = CONFLICT, description = "The idempotency key was used for a different request, or the channel is archived"),
        (status = GONE, description = "The message was recalled or deleted"),
    ),
))]
pub async fn recall_message(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<Target>,
    headers: HeaderMap,
    OptionalJson(new): OptionalJson<RecallRequest>,
) -> Result<Json<ChangeAck>, ApiError> {
    let actor = Sanctioner {
        by: new.by,
        staff: new.staff,
        reason: new.reason,
    };
    change(
        &api,
        caller,
        target,
        &headers,
        actor.into(),
        Change::Recall.into(),
    )
    .await
}

/// Delete a message for everyone
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}",
    params(
        ("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes; shares its namespace with the keys of messages"),
        Sanctioner,
    ),
    responses(
        (status = OK, description = "The message was deleted", body = ChangeAck),
        (status = FORBIDDEN, description = "The member lacks permission"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
        (status = CONFLICT, description = "The idempotency key was used for a different request, or the channel is archived"),
        (status = GONE, description = "The message is already deleted"),
    ),
))]
pub async fn delete_message(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<Target>,
    headers: HeaderMap,
    Parameters(actor): Parameters<Sanctioner>,
) -> Result<Json<ChangeAck>, ApiError> {
    change(
        &api,
        caller,
        target,
        &headers,
        actor.into(),
        Change::Delete.into(),
    )
    .await
}

/// Set and remove key-value extensions of a message
///
/// Concurrent writes to one key are resolved in log order: the last write wins.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/expansion",
    params(("Idempotency-Key" = Option<String>, Header, description = "1 to 128 bytes; shares its namespace with the keys of messages")),
    request_body = NewKeys,
    responses(
        (status = OK, description = "The extensions were updated", body = ChangeAck),
        (status = FORBIDDEN, description = "The member lacks permission or is muted, or a key is protected"),
        (status = NOT_FOUND, description = "No such message, group, channel or member"),
        (status = CONFLICT, description = "The message would exceed 300 keys, the idempotency key was used for a different request, or the channel is archived"),
        (status = GONE, description = "The message was recalled or deleted"),
    ),
))]
pub async fn expand_message(
    State(api): State<Api>,
    caller: Caller,
    Names(target): Names<Target>,
    headers: HeaderMap,
    Input(new): Input<NewKeys>,
) -> Result<Json<ChangeAck>, ApiError> {
    if new.lock.is_some() && (new.by.is_some() || new.set.is_empty()) {
        let text = "only the app can lock or unlock keys, and only those that it sets in the same request";
        return Err(ApiError::invalid(text).with_fields(&["lock"]));
    }
    let extension_change = Change::Expand {
        set: new.set.into_iter().collect(),
        remove: new.remove,
    };
    let invalid = fields::of_change(&extension_change, &[]);
    let options = ChangeOptions {
        lock: new.lock,
        ..member(new.by).into()
    };
    let changed = change(&api, caller, target, &headers, options, extension_change.into()).await;
    changed.map_err(|error| error.with_fields(invalid))
}

/// Get the key-value extensions of a message
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/messages/{message}/expansion",
    params(ExpansionAfter),
    responses(
        (status = OK, description = "Keys and values, sorted bytewise by key", body = Expansion),
        (status = NOT_FOUND, description = "No such message, group or channel"),
    ),
))]
pub async fn read_expansion(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel, message)): Names<Target>,
    Parameters(paging): Parameters<ExpansionAfter>,
) -> Result<Json<Expansion>, ApiError> {
    let target = position("message", &message)?;
    let info = find_channel(&api, caller.app, group, channel).await?;
    let request = rpc!(ChannelRequest::Expansion {
        target,
        after: paging.after.unwrap_or_default(),
        grant: None,
    })
    .of(info.shard, info.number);
    let response::ExtensionsPage {
        version,
        expansion,
        more,
        ..
    } = channel_lookup::call(&api, &info, request).await?;
    Ok(Json(Expansion {
        version: version.0,
        next: expansion.last().filter(|_| more).map(|(key, _)| key.clone()),
        keys: expansion.into_iter().collect(),
        more,
    }))
}

/// The actor of a change that is no sanction.
pub fn member(by: Option<UserId>) -> Sanctioner {
    Sanctioner {
        by,
        ..Sanctioner::default()
    }
}

async fn change(
    api: &Api,
    caller: Caller,
    (group, channel, message): Target,
    headers: &HeaderMap,
    ChangeOptions { actor, lock, notify }: ChangeOptions,
    change: StoredChange,
) -> Result<Json<ChangeAck>, ApiError> {
    let actor = match change.said {
        Change::Recall | Change::Delete => actor.attributed(&caller.identity)?,
        _ => actor,
    };
    let (note, by) = (actor.note()?, actor.by);
    let target = position("message", &message)?;
    change
        .said
        .check()
        .map_err(|error| ApiError::new(error.code(), error.to_string()))?;
    let client_message_id = client_message_id(headers)?;
    let app = caller.app;
    let authority = requester(api, &app, &group, by.as_ref()).await?;
    let info = channel_for_write(api, &app, &group, &channel, by.as_ref()).await?;
    let request = rpc!(ShardRequest::Change(AppendChange {
        channel: info.number,
        by: authority,
        client_message_id,
        first_attempt_ms: now_ms(),
        target,
        change,
        note,
        lock,
        notify,
    }))
    .to(info.shard);
    let changed = channel_lookup::call(api, &info, request).await?;
    Ok(Json(ChangeAck {
        place: message_id(changed.epoch, changed.seq),
        epoch: changed.epoch.0,
        seq: changed.seq.0,
        ts: changed.ts.0.to_string(),
        repeat: changed.repeat,
        before: changed.before.0,
    }))
}

/// Parses a message id (`place`) from a field or a path parameter.
pub fn position(field: &str, id: &str) -> Result<Position, ApiError> {
    let parts = id.split_once('-');
    let position = parts.and_then(|(epoch, seq)| {
        Some(Position {
            epoch: Epoch(epoch.parse().ok()?),
            seq: Seq(seq.parse().ok()?),
        })
    });
    // Only the canonical form is accepted: no sign and no leading zeros.
    let position = position.filter(|cursor: &Position| message_id(cursor.epoch, cursor.seq) == id);
    position.ok_or_else(|| {
        ApiError::invalid("a message's place must be its epoch and its seq, as in 1-42").with_fields(&[field])
    })
}

/// Formats a message id (`place`).
pub fn message_id(epoch: Epoch, seq: Seq) -> String {
    format!("{epoch}-{seq}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_id_round_trips_and_only_its_canonical_form_parses() {
        let cursor = position("message", &message_id(Epoch(3), Seq(42))).unwrap();
        assert_eq!((cursor.epoch, cursor.seq), (Epoch(3), Seq(42)));
        for invalid in [
            "",
            "42",
            "1-",
            "-1",
            "1-2-3",
            "a-1",
            "4294967296-1",
            "1 -2",
            "+1-2",
            "1-02",
        ] {
            assert!(position("message", invalid).is_err(), "{invalid}");
        }
    }
}
