//! Frames for querying the user's mentions.

use super::fields::position;
use super::table::{Builder, Payload, Table};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Ts, UserId, UserNumber};
use crate::model::limits::{MENTIONS_CURSOR_BYTES_MAX, MENTIONS_PAGE_MAX};
use crate::model::{How, Mention};

macro_rules! mention {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: where the user was mentioned.
            ReadMentions = 38 asks Mentioned of group,
            /// Server: the mentions.
            Mentioned = 39 answers request,
        }
    };
}

/// See [`Message::ReadMentions`](super::Message::ReadMentions).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadMentions {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The `next` of an answer before; empty for the newest mentions.
    pub since: String,
    /// Only what came after the first answer that `since` goes back to.
    pub newer: bool,
    /// Most mentions; 0 leaves it to the server.
    pub limit: u32,
}

/// See [`Message::Mentioned`](super::Message::Mentioned).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mentioned {
    /// The request it answers.
    pub request: RequestId,
    /// The mentions, the newest first.
    pub mentions: Vec<Mention>,
    /// What to ask with for those that follow.
    pub next: String,
    /// Whether there may be more now.
    pub more: bool,
    /// Parts of the cluster that did not answer; what they hold comes with `next`.
    pub missing: u32,
}

impl Table for ReadMentions {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadMentions<'_>>()?;
        let fields = payload.request(t.request())?;
        if t.limit() > MENTIONS_PAGE_MAX {
            let reason = format!("{} is over the limit of {MENTIONS_PAGE_MAX}", t.limit());
            return Err(fields.error("limit", reason));
        }
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            since: fields.text("since", t.since(), MENTIONS_CURSOR_BYTES_MAX)?,
            newer: t.newer(),
            limit: t.limit(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let since = Some(b.create_string(&self.since));
        let args = v1::ReadMentionsArgs {
            request: self.request,
            group,
            since,
            newer: self.newer,
            limit: self.limit,
        };
        let table = v1::ReadMentions::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Mentioned {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Mentioned<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.mentions().map_or(0, |mentions| mentions.len());
        if count > MENTIONS_PAGE_MAX as usize {
            let reason = format!("{count} mentions are over the limit of {MENTIONS_PAGE_MAX}");
            return Err(fields.error("mentions", reason));
        }
        let mut mentions = Vec::with_capacity(count);
        for m in t.mentions().iter().flatten() {
            mentions.push(Mention {
                channel: fields.name("channel", m.channel(), ChannelId::new)?,
                number: ChannelNumber(m.number()),
                position: position(m.epoch(), m.seq()),
                ts: Ts(m.ts()),
                sender: fields.name("sender", m.sender(), UserId::new)?,
                sender_number: UserNumber(m.sender_number()),
                how: How {
                    all: m.all(),
                    role: m.role(),
                    user_group: m.user_group(),
                    user: m.user(),
                },
            });
        }
        Ok(Self {
            request: t.request(),
            mentions,
            next: fields.text("next", t.next(), MENTIONS_CURSOR_BYTES_MAX)?,
            more: t.more(),
            missing: t.missing(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let mentions: Vec<_> = self.mentions.iter().map(|mention| build(b, mention)).collect();
        let mentions = Some(b.create_vector(&mentions));
        let next = Some(b.create_string(&self.next));
        let args = v1::MentionedArgs {
            request: self.request,
            mentions,
            next,
            more: self.more,
            missing: self.missing,
        };
        let table = v1::Mentioned::create(b, &args);
        b.finish_minimal(table);
    }
}

fn build<'a>(b: &mut Builder<'a>, m: &Mention) -> flatbuffers::WIPOffset<v1::Mention<'a>> {
    let channel = Some(b.create_string(m.channel.as_str()));
    let sender = Some(b.create_string(m.sender.as_str()));
    let args = v1::MentionArgs {
        channel,
        number: m.number.0,
        epoch: m.position.epoch.0,
        seq: m.position.seq.0,
        ts: m.ts.0,
        sender,
        sender_number: m.sender_number.0,
        all: m.how.all,
        role: m.how.role,
        user_group: m.how.user_group,
        user: m.how.user,
    };
    v1::Mention::create(b, &args)
}
