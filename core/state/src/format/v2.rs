//! The shapes of level 2, which no release has written yet: what has changed since the first, and what is new.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self as words, As};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, Position, RoleId, Seq, ShardId, Ts, UserGroupId, UserId,
    UserNumber,
};
use throng_protocol::{cluster, model, shape_of};

use super::v1::{Delivery, MessageCommand, MetaCommand, RoleChange, SetRetention};
use crate::{command, outbox, record};

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::Command")]
pub(crate) enum Command {
    Meta(#[serde(with = "MetaCommand")] command::MetaCommand),
    Management(#[serde(with = "ManagementCommand")] command::ManagementCommand),
    Message(#[serde(with = "MessageCommand")] command::MessageCommand),
    Session(#[serde(with = "SessionCommand")] command::SessionCommand),
    Raise { level: u16 },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::ManagementCommand")]
pub(crate) enum ManagementCommand {
    RegisterUser {
        app: AppId,
        user: UserId,
    },
    AddNumberRange {
        start: u64,
        end: u64,
    },
    CreateGroup {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
    },
    CreateChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        by: Option<UserNumber>,
        issuer: ShardId,
        target: ShardId,
        private: bool,
        #[serde(with = "words::GroupLimits")]
        configured: model::GroupLimits,
    },
    Join {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        proposed_ms: u64,
    },
    Leave {
        app: AppId,
        group: GroupId,
        number: UserNumber,
        proposed_ms: u64,
    },
    OutboxAcked {
        target: ShardId,
        through: u64,
    },
    Kick {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        by: Option<UserNumber>,
        since: Option<u64>,
        proposed_ms: u64,
    },
    Mute {
        app: AppId,
        group: GroupId,
        user: UserId,
        number: UserNumber,
        until_ms: u64,
        by: Option<UserNumber>,
        proposed_ms: u64,
    },
    JoinAll {
        app: AppId,
        group: GroupId,
        members: Vec<(UserId, UserNumber)>,
        proposed_ms: u64,
    },
    ArchiveChannel {
        app: AppId,
        group: GroupId,
        channel: ChannelId,
        archived: bool,
        by: Option<UserNumber>,
    },
    Roles {
        app: AppId,
        group: GroupId,
        #[serde(with = "RoleChange")]
        change: command::RoleChange,
    },
    SetRetention(#[serde(with = "SetRetention")] command::SetRetention),
    Access {
        app: AppId,
        group: GroupId,
        #[serde(with = "words::AccessChange")]
        change: model::AccessChange,
        proposed_ms: u64,
        by: Option<UserNumber>,
    },
    Purge,
    SetLimits {
        app: AppId,
        group: GroupId,
        #[serde(with = "words::GroupLimits")]
        limits: model::GroupLimits,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::SessionCommand")]
pub(crate) enum SessionCommand {
    Deliver {
        source: ShardId,
        number: u64,
        #[serde(with = "Delivery")]
        delivery: outbox::Delivery,
    },
    Hide {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        epoch: Epoch,
        seqs: Vec<Seq>,
    },
    Read {
        #[serde(with = "As::<Vec<UserRead>>")]
        reads: Vec<command::UserRead>,
    },
    ReadAll {
        app: AppId,
        user: UserId,
        shards: Vec<(ShardId, u64)>,
    },
    Keep {
        app: AppId,
        user: UserId,
        channel: ChannelNumber,
        #[serde(with = "KeepChange")]
        change: cluster::KeepChange,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "cluster::KeepChange")]
pub(crate) enum KeepChange {
    Pin(bool),
    Hide(Position),
    Draft(Bytes),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "command::UserRead")]
pub(crate) struct UserRead {
    app: AppId,
    user: UserId,
    channel: ChannelNumber,
    position: Position,
    generation: u32,
    back: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ReadRecord")]
pub(crate) struct ReadRecord {
    position: Position,
    generation: u32,
    back: u64,
    changed: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ReadAllRecord")]
pub(crate) struct ReadAllRecord {
    shards: Vec<(ShardId, u64)>,
    changed: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::KeptChannelRecord")]
pub(crate) struct KeptChannelRecord {
    pinned: bool,
    hidden: Position,
    draft: Bytes,
    changed: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::LevelRecord")]
pub(crate) struct LevelRecord {
    level: u16,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::TailRecord")]
pub(crate) struct TailRecord {
    head: Seq,
    last_ts: Ts,
    oldest: Seq,
    expired: Seq,
    due: Ts,
    counted: u64,
    bytes: u64,
    news: u64,
    due_lived_ms: u64,
    tallied: Seq,
    gone: u64,
    changed: u64,
    spoken: Seq,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ListedRecord")]
pub(crate) struct ListedRecord {
    since: u64,
    at_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ChangedRecord")]
pub(crate) struct ChangedRecord {
    version: Seq,
    #[serde(with = "words::Hole")]
    hole: model::Hole,
    keys: u16,
    keys_bytes: u32,
    mentions: Seq,
    mentioned_before: Vec<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ChannelRecord")]
pub(crate) struct ChannelRecord {
    #[serde(with = "words::ChannelInfo")]
    info: model::ChannelInfo,
    archived: bool,
    decided: u64,
    #[serde(with = "words::Retention")]
    retention: model::Retention,
    #[serde(with = "ChannelAccess")]
    access: record::ChannelAccess,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ChannelAccess")]
pub(crate) struct ChannelAccess {
    private: u64,
    changed: u64,
    #[serde(with = "As::<Vec<AssignedRole>>")]
    roles: Vec<record::AssignedRole>,
    #[serde(with = "As::<Vec<AssignedUserGroup>>")]
    user_groups: Vec<record::AssignedUserGroup>,
    closed_ms: u64,
    opened_ms: u64,
    opened_before_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::AssignedRole")]
pub(crate) struct AssignedRole {
    role: RoleId,
    since: u64,
    held: u64,
    held_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::AssignedUserGroup")]
pub(crate) struct AssignedUserGroup {
    user_group: UserGroupId,
    since: u64,
    held: u64,
    held_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MemberRolesRecord")]
pub(crate) struct MemberRolesRecord {
    #[serde(with = "As::<Vec<AssignedRole>>")]
    roles: Vec<record::AssignedRole>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MemberUserGroupsRecord")]
pub(crate) struct MemberUserGroupsRecord {
    #[serde(with = "As::<Vec<AssignedUserGroup>>")]
    user_groups: Vec<record::AssignedUserGroup>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MentioningRecord")]
pub(crate) struct MentioningRecord {
    sender_number: UserNumber,
    #[serde(with = "As::<words::Mentions>")]
    mentions: model::KeptMentions,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ClockRecord")]
pub(crate) struct ClockRecord {
    lived_ms: u64,
    told_ms: u64,
    begun_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::SentRecord")]
pub(crate) struct SentRecord {
    seq: Seq,
    ts: Ts,
    fields: [u8; 16],
    lived_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MembershipRecord")]
pub(crate) struct MembershipRecord {
    since: u64,
    at_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MembershipsRecord")]
pub(crate) struct MembershipsRecord {
    through: Bytes,
    done: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::UpgradedRecord")]
pub(crate) struct UpgradedRecord {
    head: Seq,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::RecountRecord")]
pub(crate) struct RecountRecord {
    through: ChannelNumber,
    done: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ExceptionRecord")]
pub(crate) struct ExceptionRecord {
    step: i8,
    sum: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::SumsRecord")]
pub(crate) struct SumsRecord {
    parts: Vec<(u8, i64)>,
}

shape_of! {
    Command => command::Command;
    ManagementCommand => command::ManagementCommand;
    SessionCommand => command::SessionCommand;
    UserRead => command::UserRead;
    ReadRecord => record::ReadRecord;
    ReadAllRecord => record::ReadAllRecord;
    KeptChannelRecord => record::KeptChannelRecord;
    KeepChange => cluster::KeepChange;
    ListedRecord => record::ListedRecord;
    ChangedRecord => record::ChangedRecord;
    ChannelRecord => record::ChannelRecord;
    ChannelAccess => record::ChannelAccess;
    AssignedRole => record::AssignedRole;
    AssignedUserGroup => record::AssignedUserGroup;
    MemberRolesRecord => record::MemberRolesRecord;
    MemberUserGroupsRecord => record::MemberUserGroupsRecord;
    MentioningRecord => record::MentioningRecord;
    MembershipRecord => record::MembershipRecord;
    MembershipsRecord => record::MembershipsRecord;
    ExceptionRecord => record::ExceptionRecord;
    SumsRecord => record::SumsRecord;
    UpgradedRecord => record::UpgradedRecord;
    RecountRecord => record::RecountRecord;
    TailRecord => record::TailRecord;
    ClockRecord => record::ClockRecord;
    SentRecord => record::SentRecord;
    LevelRecord => record::LevelRecord;
}
