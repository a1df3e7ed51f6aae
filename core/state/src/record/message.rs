//! The records of the message plane.

use throng_protocol::cluster::Mentioned;

use super::*;

/// Message: a channel whose log is here. Apart from the [`TailRecord`], so that an append does not
/// rewrite the names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecord {
    /// The channel.
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// Whether members may not write to it any more.
    pub archived: bool,
    /// How long its entries are kept.
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// The version of the group that made it private; 0 for a public channel.
    pub private: u64,
    /// Roles and user groups on its access list, ascending.
    pub badges: Vec<Badge>,
    /// Whether its group is capped, so that its changes are journaled.
    #[serde(with = "Since::<3>")]
    pub capped: bool,
    /// The log index of the last entry that retention removed while the group was capped; 0 for none.
    #[serde(with = "Since::<3>")]
    pub swept_index: u64,
}

/// Message: a channel that does not keep everything, or of which stubs of removed entries are left: sweeps look at
/// no others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedRecord {}

/// Message: the end of a channel's log, rewritten by each append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailRecord {
    /// The last entry; 0 for an empty log.
    pub head: Seq,
    /// The time of the log: the stamp of its last entry, or on the first level that of a sweep since. The next entry is later.
    pub last_ts: Ts,
    /// The oldest entry kept; one after the head if none is. Of those before it nothing is left but stubs after
    /// `expired`.
    pub oldest: Seq,
    /// Idempotency records of entries up to here are gone.
    pub expired: Seq,
    /// The time stamp of the entry after `expired`, so that an append need not read that entry
    /// to see that it is not due. Without meaning while `expired` is `head`. On the first level.
    pub due: Ts,
    /// How many entries count as unread.
    pub counted: u64,
    /// Bytes of the bodies of all messages that are kept.
    pub bytes: u64,
    /// How many of the entries that are kept are of the kind [`EntryKind::Quoted`].
    pub news: u64,
    /// The same from the second level on: how long the shard had lived when the key of that entry was used.
    #[serde(with = "Since::<2>")]
    pub due_lived_ms: u64,
    /// The first entry from which on it is known what counts as unread for whom; 0 while there is none, as on the first level.
    #[serde(with = "Since::<2>")]
    pub tallied: Seq,
    /// How many entries before the oldest one counted as unread; not kept on the first level.
    #[serde(with = "Since::<2>")]
    pub gone: u64,
    /// The log index at which the channel changed last: by an entry, or by a sweep. Not kept on the first level.
    #[serde(with = "Since::<2>")]
    pub changed: u64,
    /// The last message that is for everybody; 0 for none, and on the first level.
    #[serde(with = "Since::<2>")]
    pub spoken: Seq,
}

/// Message: an entry of a log. The one place a message's body is stored: a modification rewrites it, and the
/// entries of changes hold nothing of it. Begins as [`EntryStamp`] does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRecord {
    /// Its time stamp.
    pub ts: Ts,
    /// The log index it was applied at: what says on which side of a fence it lies.
    pub index: u64,
    /// What it is.
    #[serde(with = "encoding::EntryKind")]
    pub kind: EntryKind,
    /// Of a change: the message it changes; 0 for a message.
    pub target: Seq,
    /// Of a change: the last one of its target before it; 0 for none, and for a message. Of a
    /// [`EntryKind::Quoted`]: the last change of the message quoted.
    pub before: Seq,
    /// Who sent it; 0 for the app itself.
    pub sender_number: UserNumber,
    /// The sender's name when it was sent.
    pub sender: UserId,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// How many entries of the log up to this one count as unread.
    pub counted: u64,
    /// What a message is beside its body; of a [`EntryKind::Quoted`] which message has changed.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<KeptQualities>>,
    /// The body of a message, opaque; of a change to an expansion the keys it touched, as [`Touched`].
    pub body: Bytes,
}

impl EntryRecord {
    /// Replaces the sender's push text, if there is one, with a space, which means no preview. Without any, notifications would show
    /// the body that it was hiding.
    pub(crate) fn blank_push_text(&mut self) {
        let options = self.qualities.as_deref_mut();
        if let Some(options) = options.filter(|options| !options.push_text.is_empty()) {
            options.push_text = " ".to_owned();
        }
    }
}

/// Message: what changes have made of a message; absent for one that was never changed. Apart from the
/// entry, so that a small change rewrites no body, and what has changed is found without reading any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedRecord {
    /// Its last change.
    pub version: Seq,
    /// Why there is no content any more.
    #[serde(with = "encoding::Hole")]
    pub hole: Hole,
    /// Keys of its expansion; they are [`ExpansionRecord`]s.
    pub keys: u16,
    /// Bytes of those keys and their values.
    pub keys_bytes: u32,
    /// The last change that changed whom it mentions; 0 for none, and on the first level.
    #[serde(with = "Since::<2>")]
    pub mentions: Seq,
    /// [Marks](throng_protocol::cluster::Whom::mark) of whom earlier versions mentioned; [`ANYBODY`] for anybody. Not kept on the first level.
    #[serde(with = "Since::<2>")]
    pub mentioned_before: Vec<u64>,
    /// The entry that added each current mention, in the message's order: everybody, roles, user groups, users. Empty if no edit has
    /// changed the mentions since the third level. It holds no names, so an erasure leaves it as it is.
    #[serde(with = "Since::<3>")]
    pub mentions_added: Vec<Seq>,
    /// The mentions that the message had when it was recalled or deleted, so that lists can subtract them. They are marks, not names.
    #[serde(with = "Since::<3>")]
    pub removed_mentions: Mentioned,
    /// The mentions that edits have removed, as marks, each with the entry that first added it. Restoring one does not notify again.
    #[serde(with = "Since::<4>")]
    pub former_mentions: Vec<(u64, Seq)>,
}

/// Stands for everybody among marks.
pub const ANYBODY: u64 = 0;

/// Message: where the log of a channel ended when its shard rose to the second level: who was a member by then has nothing unread from before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UpgradedRecord {
    /// The last entry.
    pub head: Seq,
}

/// Message: of which logs from before the second level it is recorded what counts as unread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RecountRecord {
    /// Of all up to this channel.
    pub through: ChannelNumber,
    /// Whether there is none left.
    pub done: bool,
}

/// Message: a block of a log in which messages have changed; absent for one in which none has. It stays as long as
/// any entry of the block is kept, also if the message that changed last is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRecord {
    /// The last change of any message in it.
    pub version: Seq,
}

/// Message: the value of a key of a message's expansion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpansionRecord {
    /// The value.
    pub value: String,
}

/// The keys that a change to an expansion touched: the body of its entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Touched {
    /// The keys.
    pub keys: Vec<String>,
}

/// Message: a channel quotes a message of another one, and the shard of that one knows it or will.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotesRecord {
    /// The last entry that quotes it.
    pub last: Seq,
    /// That shard.
    pub shard: ShardId,
}

/// Message: a message is quoted in another channel, which must hear of its changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedByRecord {
    /// The shard of that channel.
    pub shard: ShardId,
}

/// Message: what a sender's key was used for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentRecord {
    /// The entry.
    pub seq: Seq,
    /// Its time stamp.
    pub ts: Ts,
    /// The hash over the fields that a retry must repeat.
    pub fields: [u8; 16],
    /// How long the shard had lived; 0 on the first level.
    #[serde(with = "Since::<2>")]
    pub lived_ms: u64,
}

/// The beginning of an [`EntryRecord`], for searches: without the body. Every encoding of entries begins like this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct EntryStamp {
    /// Its time stamp.
    pub ts: Ts,
    /// The log index it was applied at.
    pub index: u64,
}

impl Default for ChangedRecord {
    /// Of a message that was never changed.
    fn default() -> Self {
        Self {
            version: Seq(0),
            hole: Hole::None,
            keys: 0,
            keys_bytes: 0,
            mentions: Seq(0),
            mentioned_before: Vec::new(),
            mentions_added: Vec::new(),
            former_mentions: Vec::new(),
            removed_mentions: Mentioned::default(),
        }
    }
}

impl EntryStamp {
    /// Reads the beginning of the entry under `key`, which must be there.
    pub(crate) fn read(view: &dyn View, key: &[u8]) -> Result<Self, ApplyError> {
        let value = view
            .get(key)?
            .ok_or_else(|| corrupt(key, "the record is missing".to_owned()))?;
        EntryRecord::split(&value)
            .and_then(|(level, payload)| codec::decode_start(payload, level))
            .map_err(|error| corrupt(key, error.to_string()))
    }
}

/// Message: the ends of a group's fences. Absent for a group that has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencesRecord {
    /// Grants of a lower version are void: fences up to here were folded together.
    pub floor: u64,
    /// The version of the last fence, or the floor.
    pub last: u64,
    /// Fences kept; all lie after the floor.
    pub count: u64,
    /// Grants of a lower version do not count for acting: a role has lost permissions since. 0 if none has.
    pub rights: u64,
    /// Grants of a lower version do not count for private channels: a role or a user group is gone since. 0 if none
    /// is.
    pub badges: u64,
}

/// Message: a fence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceRecord {
    /// Whom it touches; 0 for everybody.
    pub number: UserNumber,
    /// Whom it touches, by name; the app's for everybody.
    pub user: UserId,
    /// What it does.
    #[serde(with = "encoding::FenceKind")]
    pub kind: FenceKind,
    /// The log index it was applied at: entries with a smaller one lie before it.
    pub index: u64,
    /// When the change was proposed, Unix milliseconds.
    pub at_ms: u64,
}

/// Message: the last fences of a user, folded ones not among them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedUserRecord {
    /// The version of the last one that ended reading; 0 for none.
    pub ended: u64,
    /// The version of the last one that did not, as a mute; 0 for none.
    pub muted: u64,
    /// The version of the last one that took a role, a user group or a place on an access list; 0 for none.
    pub access: u64,
}

/// Message: how long the shard has lived, from the second level on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRecord {
    /// Milliseconds, from any beginning.
    pub lived_ms: u64,
    /// The time that it was told last, Unix milliseconds.
    pub told_ms: u64,
    /// The same when it was told first.
    pub begun_ms: u64,
}

/// Message: a message that counts as unread for a user otherwise than for everybody: one's own, or one for some users alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExceptionRecord {
    /// What the message adds to the user's count: -1 or 1.
    pub step: i8,
    /// The sum of that and of all such steps before.
    pub sum: i64,
}

/// Message: a message that mentions somebody and counts as unread, for each user, role or user group that it names, or once for
/// everybody.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentioningRecord {
    /// Who sent it: nobody is told what they said.
    pub sender_number: UserNumber,
    /// Whom this record is about, and since when its members are known.
    #[serde(with = "As::<encoding::Mentions>")]
    pub mentions: KeptMentions,
}

/// Message: sums of numbers at places of a log, for each part of a stretch of it. The parts are entries, or stretches of the next level
/// below.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SumsRecord {
    /// The parts that have some, ascending: their place in the stretch, and the sum.
    pub parts: Vec<(u8, i64)>,
    /// A bit for each part that contains a flagged entry.
    #[serde(with = "Since::<3>")]
    pub flagged: u64,
}
