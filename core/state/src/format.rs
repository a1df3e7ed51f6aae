//! How everything is stored: `[version u8][postcard]`, in the shapes of the modules here.
//!
//! A module for each level has the shapes that the level brought. A shape is written by its fields' places and never changed once a release
//! has written it: folders, logs and backups hold it for as long as there are any. Whoever adds a field to a stored type
//!
//! 1. marks it `#[serde(skip)]` in the shapes that there are: those go on without it,
//! 2. gives it a shape in the module of the level that is not released yet,
//! 3. names that in the table below, with the next version; from that level on it is written, and both are read,
//! 4. adds the lines that `core/state/tests/state/golden.rs` asks for.
//!
//! What `apply` decides by the field is decided from that level on only: below it every replica must come to what earlier builds come to.

pub(crate) mod v1;
pub(crate) mod v2;

use bytes::Bytes;
use throng_protocol::encoding::{Read, written};
use throng_protocol::model::Level;

use crate::codec::{self, DecodeError};
use crate::{command, outbox, record};

/// A type with a version for each of its shapes.
pub trait Stored: Sized {
    /// The versions that this build reads, ascending.
    const VERSIONS: &[u8];

    /// The value as a shard of a level stores it.
    fn write(&self, level: Level) -> Bytes;

    /// Reads what any build of a level that this one knows has stored.
    fn read(bytes: &[u8]) -> Result<Self, DecodeError>;
}

/// Says with which version and in which shape each type is stored, and in which ones from a later level on.
macro_rules! stored {
    ($($word:ty: $first:literal => $shape:ty $(, from $level:ident $next:literal => $new:ty)?;)*) => {$(
        impl Stored for $word {
            const VERSIONS: &[u8] = &[$first $(, $next)?];

            fn write(&self, level: Level) -> Bytes {
                $(if level >= Level::$level {
                    return codec::encode($next, &written::<$new, _>(self));
                })?
                // Without a later form every level has this one.
                let _ = level;
                codec::encode($first, &written::<$shape, _>(self))
            }

            fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
                let (version, bytes) = codec::versioned(Self::VERSIONS, bytes)?;
                $(if version == $next {
                    return codec::decode::<Read<$new, Self>>(bytes).map(|read| read.0);
                })?
                let _ = version;
                codec::decode::<Read<$shape, Self>>(bytes).map(|read| read.0)
            }
        }
    )*};
}

stored! {
    command::Command: 10 => v1::Command, from SECOND 11 => v2::Command;
    outbox::Delivery: 4 => v1::Delivery;
    record::MapRecord: 1 => v1::MapRecord;
    record::ClusterKeyRecord: 1 => v1::ClusterKeyRecord;
    record::AppRecord: 1 => v1::AppRecord;
    record::ApiKeysRecord: 1 => v1::ApiKeysRecord;
    record::LeaseHeadRecord: 1 => v1::LeaseHeadRecord;
    record::LeaseRecord: 1 => v1::LeaseRecord;
    record::NumberStockRecord: 1 => v1::NumberStockRecord;
    record::UserRecord: 1 => v1::UserRecord;
    record::GroupRecord: 6 => v1::GroupRecord;
    record::GoneGroupRecord: 1 => v1::GoneGroupRecord;
    record::MemberRecord: 1 => v1::MemberRecord;
    record::ChannelRecord: 4 => v1::ChannelRecord, from SECOND 5 => v2::ChannelRecord;
    record::ChannelCounterRecord: 1 => v1::ChannelCounterRecord;
    record::LedgerRecord: 1 => v1::LedgerRecord;
    record::RoleRecord: 1 => v1::RoleRecord;
    record::MemberRolesRecord: 2 => v1::MemberRolesRecord, from SECOND 3 => v2::MemberRolesRecord;
    record::UserGroupRecord: 1 => v1::UserGroupRecord;
    record::MemberUserGroupsRecord: 1 => v1::MemberUserGroupsRecord, from SECOND 2 => v2::MemberUserGroupsRecord;
    record::ListedRecord: 1 => v1::ListedRecord, from SECOND 2 => v2::ListedRecord;
    record::DoomedRecord: 1 => v1::DoomedRecord;
    record::GroupShardRecord: 1 => v1::GroupShardRecord;
    record::LogRecord: 4 => v1::LogRecord;
    record::RetainedRecord: 1 => v1::RetainedRecord;
    record::TailRecord: 4 => v1::TailRecord, from SECOND 5 => v2::TailRecord;
    record::EntryRecord: 5 => v1::EntryRecord;
    record::ChangedRecord: 1 => v1::ChangedRecord, from SECOND 2 => v2::ChangedRecord;
    record::BlockRecord: 1 => v1::BlockRecord;
    record::ExpansionRecord: 1 => v1::ExpansionRecord;
    record::Touched: 1 => v1::Touched;
    record::QuotesRecord: 2 => v1::QuotesRecord;
    record::QuotedByRecord: 1 => v1::QuotedByRecord;
    record::SentRecord: 1 => v1::SentRecord, from SECOND 2 => v2::SentRecord;
    record::FencesRecord: 3 => v1::FencesRecord;
    record::FenceRecord: 1 => v1::FenceRecord;
    record::FencedUserRecord: 2 => v1::FencedUserRecord;
    record::MentionRecord: 2 => v1::MentionRecord;
    record::MentionsRecord: 1 => v1::MentionsRecord;
    record::MentionedRecord: 1 => v1::MentionedRecord;
    record::HiddenRecord: 1 => v1::HiddenRecord;
    record::HiddenBlocksRecord: 1 => v1::HiddenBlocksRecord;
    record::OutgoingRecord: 4 => v1::OutgoingRecord;
    record::OutboxRecord: 1 => v1::OutboxRecord;
    record::InboxRecord: 1 => v1::InboxRecord;
    record::ClockRecord: 1 => v2::ClockRecord;
    record::LevelRecord: 1 => v2::LevelRecord;
    record::MembershipRecord: 1 => v2::MembershipRecord;
    record::MembershipsRecord: 1 => v2::MembershipsRecord;
    record::ReadRecord: 1 => v2::ReadRecord;
    record::ExceptionRecord: 1 => v2::ExceptionRecord;
    record::SumsRecord: 1 => v2::SumsRecord;
    record::UpgradedRecord: 1 => v2::UpgradedRecord;
    record::RecountRecord: 1 => v2::RecountRecord;
    record::MentioningRecord: 1 => v2::MentioningRecord;
    record::ReadAllRecord: 1 => v2::ReadAllRecord;
    record::KeptChannelRecord: 1 => v2::KeptChannelRecord;
}

#[cfg(test)]
mod exercise;

macro_rules! records {
    ($($record:ident)*) => {
        $(impl record::Record for record::$record {})*

        /// The names of all records, each of which has its golden bytes.
        pub const RECORDS: &[&str] = &[$(stringify!($record)),*];
    };
}

records! {
    MapRecord
    ClusterKeyRecord
    AppRecord
    ApiKeysRecord
    LeaseHeadRecord
    LeaseRecord
    NumberStockRecord
    UserRecord
    GroupRecord
    GoneGroupRecord
    MemberRecord
    ChannelRecord
    ChannelCounterRecord
    LedgerRecord
    RoleRecord
    MemberRolesRecord
    UserGroupRecord
    MemberUserGroupsRecord
    ListedRecord
    DoomedRecord
    GroupShardRecord
    LogRecord
    RetainedRecord
    TailRecord
    EntryRecord
    ChangedRecord
    BlockRecord
    ExpansionRecord
    Touched
    QuotesRecord
    QuotedByRecord
    SentRecord
    FencesRecord
    FenceRecord
    FencedUserRecord
    MentionRecord
    MentionsRecord
    MentionedRecord
    HiddenRecord
    HiddenBlocksRecord
    OutgoingRecord
    OutboxRecord
    InboxRecord
    ClockRecord
    LevelRecord
    MembershipRecord
    MembershipsRecord
    ReadRecord
    ExceptionRecord
    SumsRecord
    UpgradedRecord
    RecountRecord
    MentioningRecord
    ReadAllRecord
    KeptChannelRecord
}
