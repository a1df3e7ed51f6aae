//! The data that a page of a round reads: messages, members and recipients.

use serde::{Deserialize, Serialize};

use crate::cluster::encoding::{self, As, Same, Since};
use crate::cluster::notify::stored::{GroupDefaults, UserSettings};
use crate::model::AttachmentKind;
use crate::model::device::Device;
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, DeviceId, Epoch, GroupId, RoleId, Seq, ShardId, Ts, UserGroupId, UserId,
    UserNumber,
};
use crate::model::notify::LocalTime;
use crate::model::push::{PushPolicy, RoundKind};

/// The messages to read from one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageSelection {
    /// The messages that the entries of a range cause a round of the given kind to push, newest entry first, without
    /// [excluded](Exclusion) ones. An edit selects the message that it changes, so a message may occur twice.
    Range {
        kind: RoundKind,
        /// The entry before the first.
        after: Seq,
        /// The last entry.
        through: Seq,
        /// The range ends at the first entry before this time, in Unix milliseconds.
        since_ms: u64,
        /// The maximum number of messages.
        limit: u32,
    },
    /// The messages at these positions, in descending order, including excluded ones. Other entries are omitted.
    Listed(Vec<Seq>),
}

/// Messages of one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelMessages {
    pub channel: ChannelId,
    pub epoch: Epoch,
    pub messages: Vec<Candidate>,
    /// If the selection is incomplete: the newest entry that was not examined.
    pub next: Option<Seq>,
}

/// The reason why a message causes no notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exclusion {
    /// It was recalled, deleted or erased.
    Removed,
    /// Its sender has marked it as silent.
    Silent,
    /// It does not count as unread.
    Uncounted,
}

/// The subject of a mention.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Audience {
    /// All members, also if mentioned as the role `everyone`.
    Everybody,
    /// The holders of a role.
    Role(RoleId),
    /// The members of a user group.
    UserGroup(UserGroupId),
    /// One user.
    User(UserId),
}

/// A current mention of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedMention {
    /// Its subject.
    pub audience: Audience,
    /// The entry that added it: the message, or an edit.
    pub seq: Seq,
    /// The timestamp of that entry.
    pub ts: Ts,
}

/// A message that may notify, in its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// Its position.
    pub seq: Seq,
    /// The Raft log index of its [due](Self::due) entry, for comparison with a read-all position.
    pub index: u64,
    /// Its timestamp.
    pub ts: Ts,
    pub sender: UserId,
    /// The sender's number; 0 for the app itself.
    pub sender_number: UserNumber,
    /// Its content type.
    pub content_type: String,
    /// The sender's push text, or else the start of a body that is UTF-8 text; otherwise empty.
    pub text: String,
    /// Its mentions.
    pub mentions: Vec<AddedMention>,
    /// The group version up to which a membership, role or user group must have begun for a mention to apply.
    pub as_of: u64,
    /// The only users who may read it; empty for everybody.
    pub targets: Vec<UserNumber>,
    /// Set if it causes no notification.
    pub excluded: Option<Exclusion>,
    /// Whether it is a reply that is only in its thread. Without `thread`, it notifies only the users whom it names.
    #[serde(with = "Since::<4>")]
    pub named_only: bool,
    /// Set if it has neither a push text nor a caption: the kind of its first attachment, whose name is then the `text`.
    #[serde(with = "Since::<4>")]
    pub attachment: Option<AttachmentKind>,
    /// For a reply that was sent at cluster version 5.
    #[serde(with = "Since::<5>")]
    pub thread: Option<Box<ThreadAudience>>,
    /// For a message that was sent as silent: the edit that has made it notify.
    #[serde(with = "Since::<5>")]
    pub announced: Option<(Seq, Ts)>,
}

impl Candidate {
    /// The entry that makes it due for users whom it does not mention.
    pub fn due(&self) -> (Seq, Ts) {
        self.announced.unwrap_or((self.seq, self.ts))
    }

    /// The followers of its thread, ascending.
    pub fn followers(&self) -> &[UserId] {
        self.thread.as_ref().map_or(&[], |thread| &thread.followers)
    }

    /// Whether a user has read it in its thread.
    pub fn is_read_in_thread(&self, user: &UserId) -> bool {
        let readers = self.thread.as_ref().map(|thread| &thread.readers);
        readers.is_some_and(|readers| readers.binary_search(user).is_ok())
    }

    /// Whether reading its channel leaves it unread.
    pub fn is_read_only_in_thread(&self) -> bool {
        self.named_only && self.thread.is_some()
    }
}

/// The users whom a reply concerns because of its thread, among the thread's most recently active ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadAudience {
    pub root: Seq,
    /// Whether the thread is in a direct chat, whose users follow it without a record.
    pub is_direct: bool,
    /// Those who followed the thread before the reply, and still do. Ascending.
    pub followers: Vec<UserId>,
    /// Those who have read the reply in its thread. Ascending.
    pub readers: Vec<UserId>,
}

/// The members to read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberSelection {
    /// The members among the given users, in the given order. The list has at most one page of users.
    Listed(Vec<UserNumber>),
    /// The next page of the members in any of these audiences, ascending. [`Audience::User`] selects nobody.
    Walk {
        audiences: Vec<Audience>,
        /// The end of the previous page; 0 for the first.
        after: UserNumber,
    },
}

/// A group, and a page of its members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AudiencePage {
    /// The number of members of the group.
    pub group_members: u64,
    /// The group's title; may be empty.
    pub title: String,
    /// The notification defaults of the group and the requested channels.
    pub defaults: GroupDefaults,
    /// The group's overrides of the app's policy.
    pub policy: PushPolicy,
    /// The titles of the requested channels, in their order; `None` for a deleted channel.
    pub channel_titles: Vec<Option<String>>,
    pub members: Vec<AudienceMember>,
    /// The `after` of the next page of a walk; `None` if no member follows. The reads of a page are bounded, so a page before the last
    /// may be short, and in a walk of roles or user groups even empty.
    pub next: Option<UserNumber>,
}

impl AudiencePage {
    /// The app's policy, with the group's overrides applied.
    pub fn effective_policy(&self, app: &PushPolicy) -> PushPolicy {
        self.policy.merged_over(&app.inherited(self.defaults.direct))
    }
}

/// A member's rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AudienceMember {
    pub user: UserId,
    pub number: UserNumber,
    /// The group version at which the membership began.
    pub since: u64,
    /// The member's roles and user groups, each with the group version since which it is held.
    pub held: Vec<(Audience, u64)>,
    /// For each requested channel: since when the user is a member with access, in Unix milliseconds, 0 if unknown; `None` without
    /// access.
    pub access_ms: Vec<Option<u64>>,
}

/// See [`PushRequest::Recipients`](super::PushRequest::Recipients).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecipientsRequest {
    /// The session shard.
    pub shard: ShardId,
    pub app: AppId,
    /// The group whose settings are read; `None` for devices only.
    pub group: Option<GroupId>,
    /// The channels whose read positions are read.
    pub channels: Vec<RecipientChannel>,
    /// Only devices of these providers; `None` for all devices, and for users without any too.
    pub providers: Option<Vec<String>>,
    /// The users to read; at most one page.
    pub users: Vec<(UserId, UserNumber)>,
    /// The time to convert to the zones of quiet hours, in Unix milliseconds.
    pub at_ms: u64,
}

/// A channel of a [`RecipientsRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecipientChannel {
    /// Its number.
    pub channel: ChannelNumber,
    /// Its message shard.
    pub shard: ShardId,
    /// The epoch of its log. Positions of other epochs do not count.
    pub epoch: Epoch,
    /// Hidden messages up to this position are not needed.
    pub after: Seq,
}

/// A user's state on the session shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipient {
    pub number: UserNumber,
    /// Whether a session of the user is active.
    pub active: bool,
    /// The devices that own their tokens, by name, each with the time of its last registration in Unix milliseconds.
    #[serde(with = "As::<Vec<(Same, encoding::Device, Same)>>")]
    pub devices: Vec<(DeviceId, Device, u64)>,
    /// The notification settings.
    pub settings: UserSettings,
    /// The requested time in the zone of the quiet hours, if there are any.
    pub local: Option<LocalTime>,
    /// For each requested channel, in their order.
    pub channels: Vec<ReadState>,
}

/// The messages of a channel that a user has read or hidden.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadState {
    /// The read position.
    pub read: Seq,
    /// Messages up to this Raft log index are read too; 0 for none.
    pub read_index: u64,
    /// The position through which the user has hidden the channel.
    pub hidden_through: Seq,
    /// Hidden messages after the read position, ascending.
    pub hidden: Vec<Seq>,
}
