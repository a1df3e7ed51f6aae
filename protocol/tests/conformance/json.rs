//! The JSON form of a message in the vectors: the schema's field names, 64-bit numbers as decimal
//! strings, bytes in base16, enum values by name.

use serde_json::{Map, Value, json};
use throng_protocol::cluster::Change;
use throng_protocol::code::Class;
use throng_protocol::ids::Position;
use throng_protocol::message::{
    AnnotationMap, Direction, Entry, Mentions, Message, MessageOptions, Place, Start,
};

/// Lower-case base16.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Parses base16; `None` if the text is invalid.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    digits
        .chunks(2)
        .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok())
        .collect()
}

/// A 64-bit number as a decimal string, since JSON numbers lose precision.
pub fn long(number: u64) -> Value {
    Value::String(number.to_string())
}

pub fn with_position(mut fields: Value, position: Position) -> Value {
    fields["epoch"] = json!(position.epoch.0);
    fields["seq"] = long(position.seq.0);
    fields
}

pub fn entries(entries: &[Entry], annotations: &AnnotationMap) -> Value {
    let entry = |entry: &Entry| {
        let own = annotations.get(entry.seq).cloned().unwrap_or_default();
        let counts = own.reactions.counts.iter();
        let (reactions, counts): (Vec<_>, Vec<_>) = counts.map(|(name, count)| (name, long(*count))).unzip();
        json!({
            "seq": long(entry.seq.0), "ts": long(entry.ts.0), "kind": entry.kind,
            "sender": entry.sender.as_str(), "sender_number": long(entry.sender_number.0),
            "client_message_id": long(entry.client_message_id.0), "body": hex(&entry.body),
            "target": long(entry.target.0), "version": long(entry.version.0), "hole": entry.hole,
            "keys": keys(&entry.expansion), "values": values(&entry.expansion), "removed": entry.removed,
            "keys_elsewhere": entry.keys_elsewhere, "counted": long(entry.counted),
            "qualities": qualities(entry.qualities.as_deref()), "edited_ms": long(own.edited_ms),
            "reactions": reactions, "reaction_counts": counts,
            "reactions_revision": long(own.reactions.revision), "reactions_cleared": long(own.reactions.cleared),
            "thread_root": long(own.thread_root.map_or(0, |root| root.0)), "replies": long(own.replies.count),
            "last_reply": long(own.replies.last.0), "last_reply_ms": long(own.replies.last_ms), "pinned_ms": long(own.pinned_ms),
            "attachments": super::files::attachments(&own.attachments),
        })
    };
    entries.iter().map(entry).collect()
}

/// A message's options; `null` if it has none.
pub fn qualities(qualities: Option<&MessageOptions>) -> Value {
    let Some(qualities) = qualities else {
        return Value::Null;
    };
    let Mentions {
        all,
        roles,
        user_groups,
        users,
        ..
    } = &qualities.mentions;
    let quote = qualities.quote.as_ref().map_or(Value::Null, |quote| {
        let channel = quote.channel.as_ref().map_or("", |channel| channel.as_str());
        with_position(
            json!({"channel": channel, "number": long(quote.number.0)}),
            quote.position,
        )
    });
    json!({
        "content_type": qualities.content_type, "quote": quote, "mention_all": all, "mentioned_roles": roles,
        "mentioned_user_groups": user_groups, "mentioned_users": users, "uncounted": qualities.uncounted,
        "targets": qualities.targets, "priority": u8::from(qualities.low),
    })
}

pub fn keys(pairs: &[(String, String)]) -> Vec<&str> {
    pairs.iter().map(|(key, _)| key.as_str()).collect()
}

pub fn values(pairs: &[(String, String)]) -> Vec<&str> {
    pairs.iter().map(|(_, value)| value.as_str()).collect()
}

fn place(place: &Place) -> Value {
    let names = json!({
        "group": place.group.as_str(), "channel": place.channel.as_str(), "ts": long(place.ts.0),
    });
    with_position(names, place.position)
}

pub fn fields(message: &Message) -> Map<String, Value> {
    let value = opening(message)
        .or_else(|| group(message))
        .or_else(|| delivery(message))
        .or_else(|| reading(message))
        .or_else(|| rights(message))
        .or_else(|| changes(message))
        .or_else(|| super::signals::fields(message))
        .or_else(|| super::mentions::fields(message))
        .or_else(|| super::versions::fields(message))
        .or_else(|| super::hidden::fields(message))
        .or_else(|| super::channels::fields(message))
        .or_else(|| super::rights::fields(message))
        .or_else(|| super::memberships::fields(message))
        .or_else(|| super::unread::fields(message))
        .or_else(|| super::listing::fields(message))
        .or_else(|| super::service::fields(message))
        .or_else(|| super::capabilities::fields(message))
        .or_else(|| super::members::fields(message))
        .or_else(|| super::profiles::fields(message))
        .or_else(|| super::notifications::fields(message))
        .or_else(|| super::devices::fields(message))
        .or_else(|| super::hot_channels::fields(message))
        .or_else(|| super::inbox::fields(message))
        .or_else(|| super::moderation::fields(message))
        .or_else(|| super::reactions::fields(message))
        .or_else(|| super::threads::fields(message))
        .or_else(|| super::files::fields(message))
        .or_else(|| super::search::fields(message))
        .or_else(|| super::invitations::fields(message))
        .or_else(|| rest(message));
    match value {
        Some(Value::Object(fields)) => fields,
        other => unreachable!("every message has fields, not {other:?}"),
    }
}

fn opening(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Hello(m) => json!({"versions": m.versions, "client": m.client}),
        Message::HelloOk(m) => {
            json!({"version": m.version, "edge": m.edge, "server_time_ms": long(m.server_time_ms)})
        }
        Message::Authenticate(m) => json!({
            "token": m.token, "device": m.device.as_str(), "opens": super::service::opens(&m.opens),
            "capabilities": m.capabilities,
        }),
        Message::Welcome(m) => json!({
            "session": long(m.session.0), "user": m.user.as_str(), "user_number": long(m.user_number.0),
            "server_time_ms": long(m.server_time_ms), "token_expires_ms": long(m.token_expires_ms),
            "idempotency_window_ms": long(m.idempotency_window_ms),
            "ping_interval_ms": m.ping_interval_ms, "body_bytes_max": m.body_bytes_max,
            "requests_in_flight_max": m.requests_in_flight_max, "subscriptions_max": m.subscriptions_max,
        }),
        _ => return None,
    })
}

fn group(message: &Message) -> Option<Value> {
    Some(match message {
        Message::CreateGroup(m) => json!({"request": long(m.request), "group": m.group.as_str()}),
        Message::CreateChannel(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
        }),
        Message::Join(m) => json!({"request": long(m.request), "group": m.group.as_str()}),
        Message::Leave(m) => json!({"request": long(m.request), "group": m.group.as_str()}),
        Message::Done(m) => json!({"request": long(m.request)}),
        _ => return None,
    })
}

fn delivery(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Send(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "client_message_id": long(m.client_message_id.0),
            "first_attempt_ms": long(m.first_attempt_ms), "body": hex(&m.body),
            "qualities": qualities(m.qualities.as_deref()), "keys": keys(&m.expansion),
            "values": values(&m.expansion), "push_text": m.push_text, "silent": m.silent,
            "thread_epoch": m.thread.map_or(0, |root| root.epoch.0), "thread_seq": long(m.thread.map_or(0, |root| root.seq.0)),
            "attachments": super::files::attachments(&m.attachments),
        }),
        Message::Ack(m) => json!({
            "request": long(m.request), "channel": long(m.channel.0), "epoch": m.epoch.0,
            "seq": long(m.seq.0), "ts": long(m.ts.0), "repeat": m.repeat,
            "before": long(m.before.0),
        }),
        Message::Deliver(m) => json!({
            "channel": long(m.channel.0), "epoch": m.epoch.0, "prev": long(m.prev.0),
            "entries": entries(&m.entries, &AnnotationMap::default()), "oldest": long(m.oldest.0),
        }),
        Message::ClientAck(m) => with_position(json!({"channel": long(m.channel.0)}), m.position),
        _ => return None,
    })
}

fn reading(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Subscribe(m) => {
            let names = json!({
                "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
                "ts": long(m.ts.0), "allow_skip": m.options.allow_skip, "audience": m.options.audience,
            });
            with_position(names, m.position)
        }
        Message::Subscribed(m) => {
            let start = match m.start {
                Start::Resumed => "Resumed",
                Start::Head => "Head",
                Start::FullEpoch => "FullEpoch",
                Start::FullAhead => "FullAhead",
                Start::FullFence => "FullFence",
                Start::FullRetention => "FullRetention",
            };
            let fields = json!({
                "request": long(m.request), "group": m.group.as_str(),
                "channel_name": m.channel_name.as_str(), "channel": long(m.channel.0),
                "head": long(m.head.0), "start": start, "ts": long(m.ts.0),
            });
            with_position(fields, m.position)
        }
        Message::Unsubscribe(m) => json!({"request": long(m.request), "channel": long(m.channel.0)}),
        Message::Resume(m) => json!({
            "request": long(m.request), "places": m.places.iter().map(place).collect::<Value>(),
            "allow_skip": m.options.allow_skip, "audience": m.options.audience,
        }),
        Message::Sync(m) => {
            let fields = json!({
                "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
                "limit": m.limit, "ts": long(m.ts.0),
            });
            with_position(fields, m.position)
        }
        Message::History(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "anchor": long(m.anchor.0), "limit": m.limit, "ts": long(m.ts.0),
            "skip_publications": m.skip_publications, "skip_replies": m.skip_replies, "skip_removed": m.skip_removed,
            "skip_superseded": m.skip_superseded,
            "direction": match m.direction { Direction::After => "After", Direction::Before => "Before" },
        }),
        Message::Page(m) => json!({
            "request": long(m.request), "channel": long(m.channel.0), "epoch": m.epoch.0,
            "prev": long(m.prev.0), "head": long(m.head.0), "oldest": long(m.oldest.0),
            "entries": entries(&m.entries, &AnnotationMap::default()),
        }),
        _ => return None,
    })
}

fn rights(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Kick(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "user": m.user.as_str(), "reason": m.reason,
        }),
        Message::Mute(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "user": m.user.as_str(),
            "until_ms": long(m.until_ms), "reason": m.reason,
        }),
        Message::Fenced(m) => json!({
            "request": long(m.request), "version": long(m.version), "more": m.more,
            "pending": m.pending.iter().map(|channel| channel.as_str()).collect::<Vec<_>>(),
        }),
        Message::Ended(m) => {
            let fields = json!({
                "request": long(m.request), "channel": long(m.channel.0), "code": m.code, "message": m.message,
            });
            with_position(fields, m.position)
        }
        _ => return None,
    })
}

fn changes(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Change(m) => {
            let (body, set, removed) = match &m.change {
                Change::Modify { body, .. } => (hex(body), &[][..], &[][..]),
                Change::Recall | Change::Delete => (String::new(), &[][..], &[][..]),
                Change::Expand { set, remove } => (String::new(), &set[..], &remove[..]),
            };
            let mentions = match &m.change {
                Change::Modify { mentions, .. } => mentions.clone(),
                _ => None,
            };
            let said = mentions.map(|mentions| MessageOptions {
                mentions: *mentions,
                ..MessageOptions::default()
            });
            json!({
                "qualities": qualities(said.as_ref()),
                "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
                "client_message_id": long(m.client_message_id.0),
                "first_attempt_ms": long(m.first_attempt_ms), "epoch": m.target.epoch.0,
                "target": long(m.target.seq.0), "kind": m.change.kind().number(), "body": body,
                "keys": keys(set), "values": values(set), "removed": removed,
            })
        }
        Message::Changes(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "epoch": m.from.epoch.0, "from": long(m.from.seq.0), "to": long(m.to.0),
            "since": long(m.since.0),
        }),
        Message::QuerySend(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "client_message_id": long(m.client_message_id.0),
        }),
        Message::ReadMessages(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "epoch": m.epoch.0, "seqs": m.seqs.iter().map(|seq| long(seq.0)).collect::<Vec<_>>(),
        }),
        Message::ReadExpansion(m) => {
            let fields = json!({
                "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
                "after": m.after,
            });
            with_position(fields, m.target)
        }
        Message::Expansion(m) => {
            let fields = json!({
                "request": long(m.request), "channel": long(m.channel.0), "version": long(m.version.0),
                "keys": keys(&m.expansion), "values": values(&m.expansion), "more": m.more,
            });
            with_position(fields, m.target)
        }
        _ => return None,
    })
}

fn rest(message: &Message) -> Option<Value> {
    Some(match message {
        Message::Ping(m) => json!({"nonce": long(m.nonce)}),
        Message::Pong(m) => json!({"nonce": long(m.nonce), "time_ms": long(m.time_ms)}),
        Message::Drain(m) => {
            json!({"deadline_ms": m.deadline_ms, "reason": m.reason, "edges": m.edges})
        }
        Message::Error(m) => json!({
            "request": long(m.request), "code": m.code, "message": m.message,
            "retry_after_ms": m.retry_after_ms,
            "scope": m.limit.map_or("", |limit| limit.scope.name()),
            "kind": m.limit.map_or("", |limit| limit.kind.name()),
            "limited_for_ms": m.limit.map_or(0, |limit| limit.limited_for_ms),
            "class": match m.class {
                Class::Retryable => "Retryable",
                Class::Redirect => "Redirect",
                Class::Fatal => "Fatal",
            },
        }),
        _ => return None,
    })
}
