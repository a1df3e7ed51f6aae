//! Classifies a channel's entries for push.

use std::collections::BTreeMap;

use throng_planted::injected_bug;
use throng_protocol::cluster::push::{AddedMention, Audience, Candidate, Exclusion, ThreadAudience};
use throng_protocol::ids::{ChannelNumber, Seq, UserId, UserNumber};
use throng_protocol::model::{Attachment, EntryKind, Hole};
use throng_protocol::push::{PUSH_TEXT_BYTES_MAX, RoundKind};

use crate::error::ApplyError;
use crate::keys;
use crate::limits::PUSH_BODY_BYTES_PER_READ;
use crate::message::follow::{self, Thread};
use crate::message::mention_history;
use crate::record::{
    ChangeStateRecord, EntryRecord, EntryStamp, LogRecord, ReplyRecord, TailRecord, UserThreadRecord, read,
    read_present,
};
use crate::view::View;

/// The followers, or the other users, of some threads of a channel.
pub(super) type ThreadUsers = BTreeMap<(Seq, bool), Vec<(UserId, UserThreadRecord)>>;

/// A channel's log in one view.
pub(super) struct Log<'a> {
    view: &'a dyn View,
    pub(super) record: LogRecord,
    pub(super) tail: TailRecord,
    /// The entries read so far. A large body counts as several.
    pub(super) reads: usize,
    pub(super) thread_users: ThreadUsers,
}

/// A message in its current state.
pub(super) struct Message {
    seq: Seq,
    entry: EntryRecord,
    mentions: BTreeMap<Audience, Seq>,
    excluded: Option<Exclusion>,
    first_attachment: Option<Attachment>,
    /// The edit that has made a silent message notify, or else `seq`.
    due: Seq,
    /// The root, if it is a reply that counts in its thread.
    root: Option<Seq>,
    is_direct: bool,
}

impl<'a> Log<'a> {
    /// `None` if the channel is not on this shard.
    pub(super) fn open(view: &'a dyn View, channel: ChannelNumber) -> Result<Option<Self>, ApplyError> {
        let Some(record) = read(view, &keys::log(channel))? else {
            return Ok(None);
        };
        Ok(Some(Self {
            view,
            record,
            tail: read_present(view, &keys::tail(channel))?,
            reads: 1,
            thread_users: BTreeMap::new(),
        }))
    }

    /// The position before the oldest retained entry.
    pub(super) fn start(&self) -> Seq {
        Seq(self.tail.oldest.0.saturating_sub(1))
    }

    /// `None` outside the retained entries.
    pub(super) fn entry(&mut self, seq: Seq) -> Result<Option<EntryRecord>, ApplyError> {
        self.reads += 1;
        if seq <= self.start() || seq > self.tail.head {
            return Ok(None);
        }
        let entry: EntryRecord = read_present(self.view, &keys::entry(self.record.info.number, seq))?;
        self.reads += entry.body.len() / PUSH_BODY_BYTES_PER_READ;
        Ok(Some(entry))
    }

    /// The message that an entry is or edits; `None` for other entries, and if the message has expired.
    pub(super) fn message(&mut self, seq: Seq, entry: EntryRecord) -> Result<Option<Message>, ApplyError> {
        let (seq, entry) = match entry.kind {
            EntryKind::Message => (seq, Some(entry)),
            EntryKind::Modify => (entry.target, self.entry(entry.target)?),
            _ => return Ok(None),
        };
        let Some(entry) = entry else { return Ok(None) };
        let key = keys::change_state(self.record.info.number, seq);
        let change_state: ChangeStateRecord = read(self.view, &key)?.unwrap_or_default();
        let excluded = match entry.qualities.as_deref() {
            _ if change_state.hole != Hole::None => Some(Exclusion::Removed),
            Some(options) if options.silent => Some(Exclusion::Silent),
            Some(options) if options.said.uncounted && options.thread.is_none() => Some(Exclusion::Uncounted),
            _ => None,
        };
        let mut mentions = mention_history::mentions(seq, &entry, &change_state);
        let due = seq.max(change_state.announced);
        mentions.values_mut().for_each(|added| *added = due.max(*added));
        let root = self.counted_root(seq, &entry)?;
        if entry.is_thread_only() && root.is_none() {
            mentions.retain(|audience, _| matches!(audience, Audience::User(_)));
        }
        if self.record.private > 0 && injected_bug!("push_misses_private_mention") {
            mentions.retain(|audience, _| !matches!(audience, Audience::User(_)));
        }
        Ok(Some(Message {
            seq,
            entry,
            mentions,
            excluded,
            due,
            root,
            is_direct: follow::is_direct(&self.record),
            first_attachment: (change_state.annotations)
                .and_then(|annotations| annotations.attachments.into_iter().next()),
        }))
    }

    fn counted_root(&self, seq: Seq, entry: &EntryRecord) -> Result<Option<Seq>, ApplyError> {
        let Some(Thread { channel, root }) = follow::thread_of(&self.record, entry) else {
            return Ok(None);
        };
        let reply = read::<ReplyRecord>(self.view, &keys::reply(channel, root, seq))?;
        Ok(reply.and_then(|reply| reply.counted).map(|_| root))
    }

    /// The followers of a reply's thread, and the users who have read the reply there.
    fn thread_audience(&mut self, message: &Message, root: Seq) -> Result<ThreadAudience, ApplyError> {
        let mut audience = ThreadAudience {
            root,
            is_direct: message.is_direct,
            ..ThreadAudience::default()
        };
        let channel = self.record.info.number;
        for follows in [true, false] {
            if !self.thread_users.contains_key(&(root, follows)) {
                let users = Thread { channel, root }.users(self.view, follows)?;
                self.reads += users.len();
                self.thread_users.insert((root, follows), users);
            }
            for (user, state) in self.thread_users.get(&(root, follows)).into_iter().flatten() {
                let is_own = *user == message.entry.sender && message.entry.sender_number != UserNumber(0);
                if follows && state.since < message.seq && !is_own {
                    audience.followers.push(user.clone());
                }
                if state.read >= message.due {
                    audience.readers.push(user.clone());
                }
            }
        }
        audience.followers.sort_unstable();
        audience.readers.sort_unstable();
        Ok(audience)
    }

    /// A message as the push engine receives it.
    pub(super) fn candidate(&mut self, message: Message) -> Result<Candidate, ApplyError> {
        let (text, attachment) = match message.attachment_as_text() {
            Some(attachment) => (attachment.name.clone(), Some(attachment.kind())),
            None => (message.text().to_owned(), None),
        };
        let thread = message
            .root
            .map(|root| self.thread_audience(&message, root))
            .transpose()?;
        let Message { seq, entry, due, .. } = message;
        let mut timestamps = BTreeMap::from([(seq, entry.ts)]);
        let mut ts_of = |seq| {
            if let Some(ts) = timestamps.get(&seq) {
                return Ok::<_, ApplyError>(*ts);
            }
            self.reads += 1;
            // An edit follows its message, so it is retained too.
            let ts = EntryStamp::read(self.view, &keys::entry(self.record.info.number, seq))?.ts;
            timestamps.insert(seq, ts);
            Ok(ts)
        };
        let mut mentions = Vec::with_capacity(message.mentions.len());
        for (audience, seq) in message.mentions {
            let ts = ts_of(seq)?;
            mentions.push(AddedMention { audience, seq, ts });
        }
        let announced = (due != seq).then_some((due, ts_of(due)?));
        let index = match announced {
            Some(_) => EntryStamp::read(self.view, &keys::entry(self.record.info.number, due))?.index,
            None => entry.index,
        };
        let named_only = entry.is_thread_only();
        let options = entry.qualities.map(|options| *options).unwrap_or_default();
        Ok(Candidate {
            seq,
            index,
            ts: entry.ts,
            sender: entry.sender,
            sender_number: entry.sender_number,
            content_type: options.said.content_type,
            text,
            mentions,
            as_of: options.found.as_of,
            targets: options.target_numbers,
            excluded: message.excluded,
            named_only,
            attachment,
            thread: thread.map(Box::new),
            announced,
        })
    }
}

impl Message {
    /// Whether the entry `entry_seq`, which is this message or an edit of it, makes it due in rounds of a kind.
    pub(super) fn is_due(&self, entry_seq: Seq, kind: RoundKind) -> bool {
        let is_new = entry_seq == self.due;
        let is_targeted = self.entry.is_targeted();
        let is_counted_reply = self.root.is_some();
        let adds_mention = |by_name: bool| {
            let mut mentions = self.mentions.iter();
            mentions
                .any(|(audience, seq)| *seq == entry_seq && matches!(audience, Audience::User(_)) == by_name)
        };
        let is_due = match kind {
            RoundKind::Named => {
                (is_new && (is_targeted || (is_counted_reply && !self.is_direct))) || adds_mention(true)
            }
            RoundKind::Wide => adds_mention(false),
            RoundKind::Ordinary => {
                let is_for_all =
                    !is_targeted && (!self.entry.is_thread_only() || (is_counted_reply && self.is_direct));
                is_new && is_for_all && !self.mentions.contains_key(&Audience::Everybody)
            }
        };
        is_due && self.excluded.is_none()
    }

    /// The attachment that stands in for a missing text. A blank push text means no preview, so it hides that too.
    fn attachment_as_text(&self) -> Option<&Attachment> {
        let options = self.entry.qualities.as_deref();
        let has_push_text = options.is_some_and(|stored| !stored.push_text.is_empty());
        let first = self.first_attachment.as_ref();
        first.filter(|_| self.excluded.is_none() && !has_push_text && self.text().trim().is_empty())
    }

    /// The push text, or else the start of a body that is UTF-8 text.
    fn text(&self) -> &str {
        let text = match self.entry.qualities.as_deref() {
            _ if self.excluded.is_some() => "",
            Some(options) if !options.push_text.is_empty() => &options.push_text,
            Some(options) if !is_text(&options.said.content_type) => "",
            _ => std::str::from_utf8(&self.entry.body).unwrap_or_default(),
        };
        &text[..text.floor_char_boundary(PUSH_TEXT_BYTES_MAX)]
    }
}

fn is_text(content_type: &str) -> bool {
    let kind = content_type.split_once('/').map(|(kind, _)| kind);
    content_type.is_empty() || kind.is_some_and(|kind| kind.eq_ignore_ascii_case("text"))
}
