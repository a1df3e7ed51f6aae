//! The records of the message plane.

use throng_protocol::cluster::MentionHashes;

use super::*;

/// Message: a channel whose log is on this shard. It is separate from the [`TailRecord`], so that an append does not rewrite the names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRecord {
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    pub epoch: Epoch,
    /// Whether the channel is read-only for members.
    pub archived: bool,
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// The group version at which the channel became private; 0 for a public channel.
    pub private: u64,
    /// Roles and user groups on its access list, ascending.
    pub badges: Vec<PrincipalId>,
    /// Whether its group is capped, so that its changes are journaled.
    #[serde(with = "Since::<3>")]
    pub capped: bool,
    /// The log index of the last entry that retention removed while the group was capped; 0 for none.
    #[serde(with = "Since::<3>")]
    pub swept_index: u64,
}

/// Message: marks a channel that has a retention policy, or still has tombstones of removed entries. Retention passes skip all others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedRecord {
    /// The timer of its next pass, Unix milliseconds; `None` if only an append can make one due, or before the backfill.
    #[serde(with = "Since::<5>")]
    pub due_ms: Option<u64>,
    /// The timer of its oldest tombstone, by the shard clock.
    #[serde(with = "Since::<5>")]
    pub tombstones_due_ms: Option<u64>,
}

/// Message: the end of a channel's log, rewritten by each append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailRecord {
    /// The last entry; 0 for an empty log.
    pub head: Seq,
    /// The log's time: the timestamp of its last entry or, at cluster version 1, of a later retention pass. The next entry gets a later
    /// one.
    pub last_ts: Ts,
    /// The oldest retained entry; `head + 1` if there is none. Earlier entries are gone, except for tombstones after `expired`.
    pub oldest: Seq,
    /// The expiry cursor: the idempotency records of entries up to here are deleted.
    pub expired: Seq,
    /// The timestamp of the entry after `expired`, so that an append can check expiry without reading that entry. Only cluster version 1
    /// expires keys by it. Meaningless while `expired` equals `head`.
    pub due: Ts,
    /// The number of messages so far that were sent as counting for everybody: neither targeted nor uncounted. Recalls, deletions and
    /// retention do not lower it.
    pub counted: u64,
    /// The total size of the retained message bodies.
    pub bytes: u64,
    /// The number of retained entries that retention by count ignores: [`EntryKind::Quoted`] notices, publications, and the changes from
    /// `exempt_from` on.
    pub news: u64,
    /// Replaces `due` from cluster version 2 on: the shard clock in the idempotency record of the entry after `expired`.
    #[serde(with = "Since::<2>")]
    pub due_lived_ms: u64,
    /// The first entry that the unread index covers; 0 while it covers none, as at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub tallied: Seq,
    /// The part of `counted` that precedes the oldest retained entry. Not maintained at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub gone: u64,
    /// The log index of the last append other than a publication, removal by retention, rewrite by an erasure, or completion of the
    /// unread backfill. Not stored at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub changed: u64,
    /// The last untargeted message that is not only in a thread; 0 for none, at cluster version 1, and after the upgrade until an append
    /// or the backfill sets it.
    #[serde(with = "Since::<2>")]
    pub spoken: Seq,
    /// The first change that was appended at cluster version 5; 0 for none.
    #[serde(with = "Since::<5>")]
    pub exempt_from: Seq,
    /// Whether the log's time is still that of an imported message.
    #[serde(with = "Since::<5>")]
    pub has_imported_time: bool,
}

/// Message: an entry of a log, and the only copy of a message's body: an edit overwrites it, and the edit's own entry has no body. Its
/// first fields must match [`EntryStamp`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRecord {
    pub ts: Ts,
    /// The Raft log index at which it was applied, which orders it relative to fences.
    pub index: u64,
    #[serde(with = "encoding::EntryKind")]
    pub kind: EntryKind,
    /// The message that a change applies to; 0 for other entries.
    pub target: Seq,
    /// For a change, the previous change of its target, or 0. For an [`EntryKind::Quoted`], the last change of the quoted message. 0 for a
    /// message.
    pub before: Seq,
    /// 0 for the app, and for an [`EntryKind::Quoted`].
    pub sender_number: UserNumber,
    /// The sender's name when it was sent.
    pub sender: UserId,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
    /// A prefix sum: the value of [`TailRecord::counted`] just after this entry was appended.
    pub counted: u64,
    /// The message options. For an [`EntryKind::Quoted`] they name the changed original; for a change of a targeted message, its readers.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<StoredOptions>>,
    /// The opaque body of a message or, for a change of extensions, the encoded [`TouchedKeys`] keys. A publication has skip pointers.
    pub body: Bytes,
}

impl EntryRecord {
    /// Replaces the sender's push text, if there is one, with a space, which means no preview. If the text were removed instead,
    /// notifications would show the body that it was hiding.
    pub(crate) fn blank_push_text(&mut self) {
        let options = self.qualities.as_deref_mut();
        if let Some(options) = options.filter(|options| !options.push_text.is_empty()) {
            options.push_text = " ".to_owned();
        }
    }
}

/// Message: the change state of a message; absent without changes, extensions or annotations. It is separate from the entry, so that a
/// small change rewrites no body, and changed messages are found without reading bodies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeStateRecord {
    /// The seq of the last change; 0 for none.
    pub version: Seq,
    /// Why the content was removed, if it was.
    #[serde(with = "encoding::Hole")]
    pub hole: Hole,
    /// The number of its extensions, which are [`ExtensionRecord`]s.
    pub keys: u16,
    /// The total size of their keys and values.
    pub keys_bytes: u32,
    /// The last edit that changed the mentions; 0 for none, and at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub mentions: Seq,
    /// The [marks](throng_protocol::cluster::UpdateTarget::hash_users) (hashes) of the mentions of earlier versions. Only [`ANY_USER`] if
    /// there are too many, or if a version mentioned everyone. Not stored at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub mentioned_before: Vec<u64>,
    /// The entry that added each current mention, in the message's order: everybody, roles, user groups, users. Empty if no edit has
    /// changed the mentions since cluster version 3. It holds no names, so an erasure leaves it as it is.
    #[serde(with = "Since::<3>")]
    pub mentions_added: Vec<Seq>,
    /// The mentions that the message had when it was recalled or deleted, so that lists can subtract them. They are marks, not names.
    #[serde(with = "Since::<3>")]
    pub removed_mentions: MentionHashes,
    /// The mentions that edits have removed, as marks, each with the entry that first added it. Restoring one does not notify again.
    #[serde(with = "Since::<4>")]
    pub former_mentions: Vec<(u64, Seq)>,
    /// The annotations as of `version`; `None` if they are empty. A hole keeps only the summary of its replies.
    #[serde(with = "Since::<4, Option<Box<encoding::Annotations>>>")]
    pub annotations: Option<Box<Annotations>>,
    /// The number of edits by members since cluster version 5.
    #[serde(with = "Since::<5>")]
    pub edits: u16,
    /// The same for changes of extensions. It is separate, so that other members cannot use up the sender's edits.
    #[serde(with = "Since::<5>")]
    pub extension_changes: u16,
    /// The edit that has made the message notify, after it was sent as silent; 0 for none.
    #[serde(with = "Since::<5>")]
    pub announced: Seq,
}

/// The mark that matches every user. Other marks are hashes of a mentioned user, role or user group.
pub const ANY_USER: u64 = 0;

/// Message: the head of a log at the upgrade to cluster version 2. For the members of that time, older messages count as unread only after
/// a "mark as unread".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UpgradedRecord {
    pub head: Seq,
}

/// Message: the progress of backfilling the unread index for logs from before cluster version 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UnreadBackfillRecord {
    /// All channels up to this number are done.
    pub through: ChannelNumber,
    /// Whether the backfill is complete.
    pub done: bool,
}

/// Message: the version of a block of a log; absent if none of its messages has changed. It stays while any entry of the block is retained,
/// even if the changed message is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRecord {
    /// The last change of any message in it.
    pub version: Seq,
}

/// Message: the value of one key-value extension of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtensionRecord {
    pub value: String,
    /// `None` if it was last set below cluster version 5.
    #[serde(with = "Since::<5>")]
    pub origin: Option<KeyOrigin>,
}

/// The last write of an extension key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOrigin {
    /// The change that set the value; 0 if the message was sent with it.
    pub change: Seq,
    pub protection: KeyProtection,
}

/// The members who may change or remove an extension key, if they have the permission `expand`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyProtection {
    /// All.
    Open,
    /// Those with `modify_others`: the app has set it on a system message.
    System,
    /// None: the app has locked it.
    Locked,
}

/// The body of a change of extensions: the keys that it set or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TouchedKeys {
    pub keys: Vec<String>,
}

/// Message: a channel quotes a message of another channel, and has queued its registration at the original's shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotesRecord {
    /// The last entry that quotes it.
    pub last: Seq,
    /// The original's shard.
    pub shard: ShardId,
}

/// Message: the registration of another channel that quotes a message, and is notified of its changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedByRecord {
    /// The shard of that channel.
    pub shard: ShardId,
}

/// Message: the idempotency record of a sender's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyRecord {
    /// The entry that used the key.
    pub seq: Seq,
    pub ts: Ts,
    /// The hash over the fields that a retry must repeat.
    pub fields: [u8; 16],
    /// The shard clock when the key was used; 0 at cluster version 1.
    #[serde(with = "Since::<2>")]
    pub lived_ms: u64,
}

/// The first fields of an [`EntryRecord`] in every encoding, so that searches need not decode the body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct EntryStamp {
    pub ts: Ts,
    /// The Raft log index at which the entry was applied.
    pub index: u64,
}

impl Default for ChangeStateRecord {
    /// The state of a message that was never changed.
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
            removed_mentions: MentionHashes::default(),
            annotations: None,
            edits: 0,
            extension_changes: 0,
            announced: Seq(0),
        }
    }
}

impl EntryStamp {
    /// Decodes the first fields of the entry under `key`, which must exist.
    pub(crate) fn read(view: &dyn View, key: &[u8]) -> Result<Self, ApplyError> {
        let value = view
            .get(key)?
            .ok_or_else(|| corrupt(key, "the record is missing".to_owned()))?;
        Self::decode(key, &value)
    }

    /// Decodes the first fields of an entry. `key` is used only in the error message.
    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, ApplyError> {
        EntryRecord::split(value)
            .and_then(|(level, payload)| codec::decode_prefix(payload, level))
            .map_err(|error| corrupt(key, error.to_string()))
    }
}

/// Message: the bounds of a group's fence history; absent until the shard learns of a fence, a floor or a loss of permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencesRecord {
    /// Grants of a lower version are stale. Fences up to this version are no longer stored individually.
    pub floor: u64,
    /// The version of the last fence, or the floor.
    pub last: u64,
    /// The number of fences above the floor.
    pub count: u64,
    /// The version of the last group-wide loss of permissions, or 0. Older grants are stale for actions.
    pub rights: u64,
    /// The version of the last fence for a deleted role or user group, or 0. Older grants cannot enter a private channel by role or user
    /// group.
    pub badges: u64,
}

/// Message: a fence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceRecord {
    /// The fenced user; 0 for everybody.
    pub number: UserNumber,
    /// The fenced user's name; the app's name for everybody.
    pub user: UserId,
    #[serde(with = "encoding::FenceKind")]
    pub kind: FenceKind,
    /// The Raft log index at which it was applied. Entries with a lower index precede it.
    pub index: u64,
    /// When the change was proposed, Unix milliseconds.
    pub at_ms: u64,
}

/// Message: the versions of a user's last fences above the floor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedUserRecord {
    /// The last kick or leave, which ends read access to the whole group; 0 for none.
    pub ended: u64,
    /// The last fence of any other kind, such as a mute; 0 for none.
    pub muted: u64,
    /// The last access fence; 0 for none. A removal from an access list causes one, and so does the loss of a role or user group while the
    /// group has private channels.
    pub access: u64,
}

/// Message: the monotonic shard clock, from cluster version 2 on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRecord {
    /// The clock's value in milliseconds, from an arbitrary origin.
    pub lived_ms: u64,
    /// The leader's time that corresponds to `lived_ms`, Unix milliseconds.
    pub told_ms: u64,
    /// The leader's time when the clock started, Unix milliseconds.
    pub begun_ms: u64,
}

/// Message: a correction of one user's unread count, for their own message or a targeted one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExceptionRecord {
    /// The correction: -1 for an own untargeted message, 1 for a target, and 0 for a reader for whom a targeted message does not count.
    pub step: i8,
    /// The prefix sum of the user's corrections. Only differences are meaningful.
    pub sum: i64,
}

/// Message: an entry of the index of unread mentions. A message has one for each role and user group that it names, and for each named user
/// who is a recipient and not the sender. It has none if it mentions everybody or was sent as uncounted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadMentionRecord {
    /// Stored so that a count can exclude the user's own messages.
    pub sender_number: UserNumber,
    /// The one user, role or user group of this entry, and the group version as of which the mention applies.
    #[serde(with = "As::<encoding::Mentions>")]
    pub mentions: StoredMentions,
}

/// Message: a node of a 64-ary segment tree over log positions. Its children (`parts`) are entries, or nodes of the level below.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SumsRecord {
    /// The offset and sum of each non-zero child, ascending by offset.
    pub parts: Vec<(u8, i64)>,
    /// A bit for each part that contains a flagged entry.
    #[serde(with = "Since::<3>")]
    pub flagged: u64,
}
