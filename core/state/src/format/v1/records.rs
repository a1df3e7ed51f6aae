//! What the first release keeps.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self as words, As};
use throng_protocol::ids::{
    AppId, Badge, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, RoleId, Seq, ShardId,
    Ts, UserGroupId, UserId, UserNumber,
};
use throng_protocol::{model, placement, shape_of};

use super::{ClusterKey, Delivery};
use crate::{command, outbox, record};

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::NumberRange")]
pub(crate) struct NumberRange {
    start: u64,
    end: u64,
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
    #[serde(skip)]
    closed_ms: u64,
    #[serde(skip)]
    opened_ms: u64,
    #[serde(skip)]
    opened_before_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::AssignedRole")]
pub(crate) struct AssignedRole {
    role: RoleId,
    since: u64,
    held: u64,
    #[serde(skip)]
    held_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::AssignedUserGroup")]
pub(crate) struct AssignedUserGroup {
    user_group: UserGroupId,
    since: u64,
    held: u64,
    #[serde(skip)]
    held_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MapRecord")]
pub(crate) struct MapRecord {
    #[serde(with = "words::ClusterMap")]
    map: placement::ClusterMap,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ClusterKeyRecord")]
pub(crate) struct ClusterKeyRecord {
    #[serde(with = "ClusterKey")]
    key: command::ClusterKey,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::AppRecord")]
pub(crate) struct AppRecord {
    #[serde(with = "As::<Vec<words::AppKey>>")]
    keys: Vec<model::AppKey>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ApiKeysRecord")]
pub(crate) struct ApiKeysRecord {
    #[serde(with = "As::<Vec<words::ApiKey>>")]
    keys: Vec<model::ApiKey>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::LeaseHeadRecord")]
pub(crate) struct LeaseHeadRecord {
    next: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::LeaseRecord")]
pub(crate) struct LeaseRecord {
    request: u64,
    #[serde(with = "NumberRange")]
    range: record::NumberRange,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::NumberStockRecord")]
pub(crate) struct NumberStockRecord {
    #[serde(with = "As::<Vec<NumberRange>>")]
    ranges: Vec<record::NumberRange>,
    end: u64,
    added: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::UserRecord")]
pub(crate) struct UserRecord {
    number: UserNumber,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::GroupRecord")]
pub(crate) struct GroupRecord {
    since: u64,
    creator: UserNumber,
    version: u64,
    members: u64,
    channels: u32,
    fenced: u64,
    private: u32,
    default_channel: Option<ChannelId>,
    epoch: Epoch,
    #[serde(with = "words::GroupLimits")]
    limits: model::GroupLimits,
    closed: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::GoneGroupRecord")]
pub(crate) struct GoneGroupRecord {
    version: u64,
    epoch: Epoch,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MemberRecord")]
pub(crate) struct MemberRecord {
    since: u64,
    name: UserId,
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
#[serde(remote = "record::ChannelCounterRecord")]
pub(crate) struct ChannelCounterRecord {
    issuer: ShardId,
    last: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::LedgerRecord")]
pub(crate) struct LedgerRecord {
    name: UserId,
    fenced: u64,
    kicked: u64,
    muted: u64,
    muted_until: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::RoleRecord")]
pub(crate) struct RoleRecord {
    #[serde(with = "words::Permissions")]
    permissions: model::Permissions,
    since: u64,
    version: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MemberRolesRecord")]
pub(crate) struct MemberRolesRecord {
    #[serde(with = "As::<Vec<AssignedRole>>")]
    roles: Vec<record::AssignedRole>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::UserGroupRecord")]
pub(crate) struct UserGroupRecord {
    since: u64,
    members: u64,
    changed: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MemberUserGroupsRecord")]
pub(crate) struct MemberUserGroupsRecord {
    #[serde(with = "As::<Vec<AssignedUserGroup>>")]
    user_groups: Vec<record::AssignedUserGroup>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ListedRecord")]
pub(crate) struct ListedRecord {
    since: u64,
    #[serde(skip)]
    at_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::DoomedRecord")]
pub(crate) struct DoomedRecord {
    ranges: Vec<(Bytes, Bytes)>,
    group: Option<(AppId, GroupId)>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::GroupShardRecord")]
pub(crate) struct GroupShardRecord {
    since: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::LogRecord")]
pub(crate) struct LogRecord {
    #[serde(with = "words::ChannelInfo")]
    info: model::ChannelInfo,
    epoch: Epoch,
    archived: bool,
    #[serde(with = "words::Retention")]
    retention: model::Retention,
    private: u64,
    badges: Vec<Badge>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::RetainedRecord")]
pub(crate) struct RetainedRecord {}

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
    #[serde(skip)]
    due_lived_ms: u64,
    #[serde(skip)]
    tallied: Seq,
    #[serde(skip)]
    gone: u64,
    #[serde(skip)]
    changed: u64,
    #[serde(skip)]
    spoken: Seq,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::EntryRecord")]
pub(crate) struct EntryRecord {
    ts: Ts,
    index: u64,
    #[serde(with = "words::EntryKind")]
    kind: model::EntryKind,
    target: Seq,
    before: Seq,
    sender_number: UserNumber,
    sender: UserId,
    client_message_id: ClientMessageId,
    counted: u64,
    #[serde(with = "As::<Option<Box<words::Qualities>>>")]
    qualities: Option<Box<model::KeptQualities>>,
    body: Bytes,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ChangedRecord")]
pub(crate) struct ChangedRecord {
    version: Seq,
    #[serde(with = "words::Hole")]
    hole: model::Hole,
    keys: u16,
    keys_bytes: u32,
    #[serde(skip)]
    mentions: Seq,
    #[serde(skip)]
    mentioned_before: Vec<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::BlockRecord")]
pub(crate) struct BlockRecord {
    version: Seq,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::ExpansionRecord")]
pub(crate) struct ExpansionRecord {
    value: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::Touched")]
pub(crate) struct Touched {
    keys: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::QuotesRecord")]
pub(crate) struct QuotesRecord {
    last: Seq,
    shard: ShardId,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::QuotedByRecord")]
pub(crate) struct QuotedByRecord {
    shard: ShardId,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::SentRecord")]
pub(crate) struct SentRecord {
    seq: Seq,
    ts: Ts,
    fields: [u8; 16],
    #[serde(skip)]
    lived_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::FencesRecord")]
pub(crate) struct FencesRecord {
    floor: u64,
    last: u64,
    count: u64,
    rights: u64,
    badges: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::FenceRecord")]
pub(crate) struct FenceRecord {
    number: UserNumber,
    user: UserId,
    #[serde(with = "words::FenceKind")]
    kind: model::FenceKind,
    index: u64,
    at_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::FencedUserRecord")]
pub(crate) struct FencedUserRecord {
    ended: u64,
    muted: u64,
    access: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MentionRecord")]
pub(crate) struct MentionRecord {
    channel: ChannelId,
    number: ChannelNumber,
    position: Position,
    ts: Ts,
    sender_number: UserNumber,
    sender: UserId,
    #[serde(with = "As::<words::Mentions>")]
    mentions: model::KeptMentions,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MentionsRecord")]
pub(crate) struct MentionsRecord {
    count: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::MentionedRecord")]
pub(crate) struct MentionedRecord {
    index: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::HiddenRecord")]
pub(crate) struct HiddenRecord {
    bits: [u64; 16],
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::HiddenBlocksRecord")]
pub(crate) struct HiddenBlocksRecord {
    count: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::OutgoingRecord")]
pub(crate) struct OutgoingRecord {
    #[serde(with = "Delivery")]
    delivery: outbox::Delivery,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::OutboxRecord")]
pub(crate) struct OutboxRecord {
    last: u64,
    acked: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "record::InboxRecord")]
pub(crate) struct InboxRecord {
    last: u64,
}

shape_of! {
    NumberRange => record::NumberRange;
    ChannelAccess => record::ChannelAccess;
    AssignedRole => record::AssignedRole;
    AssignedUserGroup => record::AssignedUserGroup;
    MapRecord => record::MapRecord;
    ClusterKeyRecord => record::ClusterKeyRecord;
    AppRecord => record::AppRecord;
    ApiKeysRecord => record::ApiKeysRecord;
    LeaseHeadRecord => record::LeaseHeadRecord;
    LeaseRecord => record::LeaseRecord;
    NumberStockRecord => record::NumberStockRecord;
    UserRecord => record::UserRecord;
    GroupRecord => record::GroupRecord;
    GoneGroupRecord => record::GoneGroupRecord;
    MemberRecord => record::MemberRecord;
    ChannelRecord => record::ChannelRecord;
    ChannelCounterRecord => record::ChannelCounterRecord;
    LedgerRecord => record::LedgerRecord;
    RoleRecord => record::RoleRecord;
    MemberRolesRecord => record::MemberRolesRecord;
    UserGroupRecord => record::UserGroupRecord;
    MemberUserGroupsRecord => record::MemberUserGroupsRecord;
    ListedRecord => record::ListedRecord;
    DoomedRecord => record::DoomedRecord;
    GroupShardRecord => record::GroupShardRecord;
    LogRecord => record::LogRecord;
    RetainedRecord => record::RetainedRecord;
    TailRecord => record::TailRecord;
    EntryRecord => record::EntryRecord;
    ChangedRecord => record::ChangedRecord;
    BlockRecord => record::BlockRecord;
    ExpansionRecord => record::ExpansionRecord;
    Touched => record::Touched;
    QuotesRecord => record::QuotesRecord;
    QuotedByRecord => record::QuotedByRecord;
    SentRecord => record::SentRecord;
    FencesRecord => record::FencesRecord;
    FenceRecord => record::FenceRecord;
    FencedUserRecord => record::FencedUserRecord;
    MentionRecord => record::MentionRecord;
    MentionsRecord => record::MentionsRecord;
    MentionedRecord => record::MentionedRecord;
    HiddenRecord => record::HiddenRecord;
    HiddenBlocksRecord => record::HiddenBlocksRecord;
    OutgoingRecord => record::OutgoingRecord;
    OutboxRecord => record::OutboxRecord;
    InboxRecord => record::InboxRecord;
}
