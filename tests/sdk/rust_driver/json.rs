//! Conversions between the scenario's JSON and the SDK's types.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use throng_client::{
    AnnotatedEntry, AnnotatedPage, Attachment, ChannelId, ClientMessageId, EntryKind, Epoch, GroupId, Hole,
    Mentions, NameError, OutgoingMessage, Position, RoleId, Seq, UserGroupId, UserId, reactions,
};

/// A request, or an object within one. Absent texts, numbers and lists are empty.
#[derive(Debug, Clone, Copy)]
pub struct Arguments<'a>(pub &'a Value);

impl<'a> Arguments<'a> {
    pub fn get(self, key: &str) -> Option<Self> {
        self.0.get(key).filter(|value| !value.is_null()).map(Self)
    }

    pub fn optional(self, key: &str) -> Option<&'a str> {
        self.0[key].as_str()
    }

    pub fn text(self, key: &str) -> &'a str {
        self.optional(key).unwrap_or_default()
    }

    pub fn texts(self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.0[key]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
    }

    pub fn names<T>(self, key: &str, new: fn(&str) -> Result<T, NameError>) -> Result<Vec<T>, NameError> {
        self.texts(key).map(new).collect()
    }

    pub fn pairs(self, key: &str) -> Vec<(String, String)> {
        let pairs = self.0[key].as_object().into_iter().flatten();
        pairs
            .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
            .collect()
    }

    pub fn number(self, key: &str) -> Option<u64> {
        self.0[key].as_u64()
    }

    pub fn seq(self, key: &str) -> Seq {
        Seq(self.number(key).unwrap_or(0))
    }

    pub fn seqs(self) -> Vec<Seq> {
        let seqs = self.0["seqs"].as_array().into_iter().flatten();
        seqs.filter_map(Value::as_u64).map(Seq).collect()
    }

    pub fn flag(self, key: &str) -> bool {
        self.0[key] == true
    }

    pub fn limit(self) -> Result<u32> {
        Ok(self.number("limit").unwrap_or(0).try_into()?)
    }

    pub fn epoch(self) -> Result<Epoch> {
        Ok(Epoch(self.number("epoch").context("no epoch")?.try_into()?))
    }

    pub fn position(self, key: &str) -> Result<Position> {
        let position = self.get(key).with_context(|| format!("no {key}"))?;
        Ok(Position {
            epoch: position.epoch()?,
            seq: position.seq("seq"),
        })
    }

    pub fn group(self) -> Result<GroupId, NameError> {
        GroupId::new(self.text("group"))
    }

    pub fn channel(self) -> Result<Option<ChannelId>, NameError> {
        self.optional("channel").map(ChannelId::new).transpose()
    }

    pub fn key(self) -> Result<(GroupId, ChannelId), NameError> {
        Ok((self.group()?, ChannelId::new(self.text("channel"))?))
    }

    pub fn user(self) -> Result<UserId, NameError> {
        UserId::new(self.text("user"))
    }

    pub fn body(self) -> String {
        self.text("text").to_owned()
    }

    pub fn mentions(self) -> Result<Option<Mentions>, NameError> {
        let Some(given) = self.get("mentions") else {
            return Ok(None);
        };
        Ok(Some(Mentions {
            all: given.flag("all"),
            roles: given.names("roles", RoleId::new)?,
            user_groups: given.names("user_groups", UserGroupId::new)?,
            users: given.names("users", UserId::new)?,
            ..Mentions::default()
        }))
    }

    pub fn message(self) -> Result<OutgoingMessage> {
        let mentions = self.mentions()?.unwrap_or_default();
        let mut message = OutgoingMessage::new(self.body())
            .content_type(self.text("content_type"))
            .push_text(self.text("push_text"))
            .mention_users(mentions.users)
            .mention_roles(mentions.roles)
            .mention_user_groups(mentions.user_groups)
            .targets(self.names("targets", UserId::new)?);
        if mentions.all {
            message = message.mention_all();
        }
        if let Some(id) = self.number("id") {
            message = message.id(ClientMessageId(id));
        }
        if let Some(quote) = self.get("quote") {
            message = match quote.channel()? {
                Some(channel) => message.quote_in(channel, quote.position("position")?),
                None => message.quote(quote.position("position")?),
            };
        }
        if self.flag("uncounted") {
            message = message.uncounted();
        }
        if self.flag("low_priority") {
            message = message.low_priority();
        }
        if self.flag("silent") {
            message = message.silent();
        }
        if self.flag("also_in_channel") {
            message = message.also_in_channel();
        }
        let pairs = self.pairs("expansion").into_iter();
        Ok(pairs.fold(message, |message, (key, value)| message.extension(key, value)))
    }
}

pub fn names<T: ToString>(names: &[T]) -> Value {
    names.iter().map(T::to_string).collect()
}

pub fn position(position: Position) -> Value {
    json!({"epoch": position.epoch.0, "seq": position.seq.0})
}

pub fn pairs(pairs: &[(String, String)]) -> Value {
    json!(pairs.iter().cloned().collect::<BTreeMap<_, _>>())
}

pub fn page(page: AnnotatedPage) -> Value {
    page.into_entries().map(|one| entry(&one)).collect()
}

pub fn entry(annotated: &AnnotatedEntry) -> Value {
    let (entry, annotations) = (&annotated.entry, &annotated.annotations);
    let counts = annotations.reactions.counts.iter();
    let counts: Value = counts.map(|(name, count)| (name.as_str(), *count)).collect();
    let options = entry.qualities.as_deref().cloned().unwrap_or_default();
    let kind = match EntryKind::from_number(entry.kind) {
        Some(EntryKind::Message) => "message",
        Some(EntryKind::Modify) => "modify",
        Some(EntryKind::Recall) => "recall",
        Some(EntryKind::Delete) => "delete",
        Some(EntryKind::Expand) => "expand",
        _ => "other",
    };
    let gone = match Hole::from_number(entry.hole) {
        Some(Hole::None) => None,
        Some(Hole::Recalled) => Some("recalled"),
        Some(Hole::Deleted) => Some("deleted"),
        _ => Some("other"),
    };
    let quote = options.quote.map(|quote| {
        json!({"channel": quote.channel.as_ref().map(ChannelId::as_str), "position": position(quote.position)})
    });
    json!({
        "position": position(annotated.position()),
        "ts_ms": entry.ts.millis(),
        "kind": kind,
        "sender": entry.sender.as_str(),
        "text": String::from_utf8_lossy(&entry.body),
        "target": entry.target.0,
        "version": entry.version.0,
        "gone": gone,
        "content_type": options.content_type,
        "quote": quote,
        "mentions": {
            "all": options.mentions.all,
            "roles": names(&options.mentions.roles),
            "user_groups": names(&options.mentions.user_groups),
            "users": names(&options.mentions.users),
        },
        "targets": names(&options.targets),
        "uncounted": options.uncounted,
        "low_priority": options.low,
        "system": entry.sender_number.0 == 0,
        "expansion": pairs(&entry.expansion),
        "reactions": reactions::counts(&entry.expansion),
        "edited_ms": (annotations.edited_ms != 0).then_some(annotations.edited_ms),
        "reaction_counts": counts,
        "thread_root": annotations.thread_root.map(|root| root.0),
        "replies": {"count": annotations.replies.count, "last": annotations.replies.last.0},
        "pinned_ms": (annotations.pinned_ms != 0).then_some(annotations.pinned_ms),
        "attachments": annotations.attachments.iter().map(attachment).collect::<Value>(),
    })
}

pub fn attachment(of: &Attachment) -> Value {
    json!({"id": of.id.to_string(), "name": of.name, "media_type": of.media_type, "size": of.size, "width": of.width})
}

pub fn rate_limit(limit: &throng_client::RateLimit) -> Value {
    let until = limit
        .until
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    json!({
        "scope": limit.scope.name(),
        "kind": limit.kind.name(),
        "until_ms": until.as_millis(),
        "group": limit.group.as_ref().map(|group| group.as_str()),
        "channel": limit.channel.as_ref().map(|channel| channel.as_str()),
    })
}
