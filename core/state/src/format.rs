//! The storage format, `[version u8][postcard]`, and the table of every stored type's versions.
//!
//! A type is declared once, with `serde`. The order of its fields and variants is the format. To add a field:
//!
//! 1. Mark it `#[serde(with = "Since::<N>")]`, where N is a level that no release has.
//! 2. In the table below, give every stored type that contains it a next version at that level, unless it has one.
//! 3. Set the field in the samples of `core/state/tests/state/golden`, and add the lines that the test prints.
//!
//! `apply` may depend on the field only behind a named gate of [`ClusterVersion`]: below it, replicas must compute exactly the state that
//! older releases compute. `format/exercise.rs` is a worked example, and `docs/internals/versioning.md` has the rules.

use throng_protocol::model::ClusterVersion;

pub use crate::codec::Stored;

use crate::{command, record};

/// Implements [`Stored`] from a list of `LEVEL version` pairs for each type.
macro_rules! stored {
    ($($type:ty: $($level:ident $version:literal),+;)*) => {$(
        impl Stored for $type {
            const VERSIONS: &[u8] = &[$($version),+];
            const LEVELS: &[ClusterVersion] = &[$(ClusterVersion::$level),+];
        }
    )*};
}

/// The same for the types that are stored under a key.
macro_rules! records {
    ($($record:ident: $($level:ident $version:literal),+;)*) => {
        stored! { $(record::$record: $($level $version),+;)* }

        $(impl record::Record for record::$record {})*

        /// The names of all records. Each must have golden bytes.
        pub const RECORDS: &[&str] = &[$(stringify!($record)),*];
    };
}

stored! {
    // Commands get a version at every level: the log store raises the format of the data directory by it before it appends.
    command::Command: V1 10, V2 11, V3 12, V4 13, V5 14;
    record::delivery::Delivery: V1 4;
}

records! {
    MapRecord: V1 1;
    PastNodesRecord: V3 1;
    ClusterKeyRecord: V1 1;
    AppRecord: V1 1;
    ApiKeysRecord: V1 1;
    AppHistoryRecord: V3 1;
    LeaseHeadRecord: V1 1;
    LeaseRecord: V1 1;
    BackupRecord: V3 1;
    UnclaimedFilesRecord: V4 1;
    PlacementRecord: V3 1;
    GenerationRecord: V3 1;
    ErasuresRecord: V3 1;
    ErasureRecord: V3 1;
    ErasureJobRecord: V3 1;
    ErasureNoticeRecord: V3 1;
    ErasedRecord: V3 1;
    RewrittenRecord: V3 1;
    NumberPoolRecord: V1 1;
    UserRecord: V1 1;
    GroupRecord: V1 6, V3 7, V4 8, V5 9;
    GroupTombstone: V1 1;
    MemberRecord: V1 1;
    ChannelRecord: V1 4, V2 5, V3 6;
    AccessHistoryRecord: V3 1;
    ChannelCounterRecord: V1 1;
    LedgerRecord: V1 1, V5 2;
    RoleRecord: V1 1;
    MemberRolesRecord: V1 2, V2 3;
    UserGroupRecord: V1 1;
    MemberUserGroupsRecord: V1 1, V2 2;
    AclEntryRecord: V1 1, V2 2;
    PendingPurge: V1 1;
    GroupShardRecord: V1 1;
    LogRecord: V1 4, V3 5;
    RosterRecord: V3 1;
    AudienceRecord: V3 1;
    JournalRecord: V3 1;
    RetainedRecord: V1 1, V5 2;
    TailRecord: V1 4, V2 5, V5 6;
    EntryRecord: V1 5, V3 6, V4 7;
    ChangeStateRecord: V1 1, V2 2, V3 3, V4 4, V5 5;
    BlockRecord: V1 1;
    ExtensionRecord: V1 1, V5 2;
    TouchedKeys: V1 1;
    QuotesRecord: V1 2;
    QuotedByRecord: V1 1;
    IdempotencyRecord: V1 1, V2 2;
    FencesRecord: V1 3;
    FenceRecord: V1 1;
    FencedUserRecord: V1 2;
    MentionRecord: V1 2;
    MentionsRecord: V1 1;
    MentionedRecord: V1 1;
    HiddenRecord: V1 1;
    HiddenBlocksRecord: V1 1;
    OutgoingRecord: V1 4;
    OutboxRecord: V1 1;
    OutboxShareRecord: V3 1;
    InboxRecord: V1 1;
    ClockRecord: V2 1;
    ClusterVersionRecord: V2 1;
    MembershipRecord: V2 1;
    MembershipsRecord: V2 1;
    BanRecord: V4 1, V5 2;
    BanCountRecord: V4 1;
    BanExpiryRecord: V4 1;
    MessageScanRecord: V4 1, V5 2;
    ScanTargetRecord: V4 1, V5 2;
    BlockedUserRecord: V3 1;
    ReadRecord: V2 1, V5 2;
    ExceptionRecord: V2 1;
    SumsRecord: V2 1, V3 2;
    UpgradedRecord: V2 1;
    UnreadBackfillRecord: V2 1;
    UnreadMentionRecord: V2 1;
    ReadAllRecord: V2 1;
    ListSettingsRecord: V2 1;
    DeletedChannelsRecord: V3 1;
    ChannelMarkRecord: V3 1;
    DraftCleanupRecord: V3 1;
    DeviceRecord: V3 1, V5 2;
    SignOutRecord: V3 1;
    TokenOwnerRecord: V3 1;
    AppSettingsRecord: V3 1, V4 2, V5 3;
    ProfileRecord: V3 1;
    DisplayInfoRecord: V3 1;
    ProfileChangeRecord: V3 1;
    GroupDefaultsRecord: V3 1;
    UserSettingsRecord: V3 1, V4 2;
    GroupSettingsRecord: V3 1;
    FollowerRecord: V3 1;
    RateLimitsChangedRecord: V3 1;
    AppRateLimitsRecord: V3 1;
    RuleRecord: V3 1;
    ModerationVersionRecord: V4 1;
    AppModerationRecord: V4 1, V5 2;
    WordListRecord: V4 1, V5 2;
    GroupModerationRecord: V4 1;
    PushProgressRecord: V3 1;
    PushRoundsRecord: V3 1;
    GroupPushRecord: V3 1;
    AppPushRecord: V3 1;
    InboxBlockRecord: V3 1;
    InboxPointerRecord: V3 1;
    InboxPurgedRecord: V3 1;
    InboxExpiryRecord: V3 1;
    InboxWatermarksRecord: V3 1;
    EventRecord: V3 1, V5 2;
    EventsTrimmedRecord: V3 1;
    ClosedLogRecord: V3 1;
    WebhookRecord: V3 1;
    RecoveriesRecord: V4 1;
    RecoveryRecord: V4 1;
    ReportRecord: V4 1, V5 2;
    QueuedReportRecord: V4 1;
    AnnotationsRecord: V4 1;
    ReactorRecord: V4 1, V5 2;
    IndexRecord: V4 1;
    ReplyRecord: V4 1, V5 2;
    ThreadRecord: V4 1;
    UserThreadRecord: V5 1;
    ThreadMentionRecord: V5 1;
    FileRecord: V4 1;
    EvidenceRecord: V5 1;
    SuspensionRecord: V5 1;
    SuspensionChangeRecord: V5 1;
    SuspensionCursorRecord: V5 1;
    UserBlockRecord: V5 1;
    IndexBackfillRecord: V5 1;
    InvitationRecord: V5 1;
    NameTermRecord: V5 1;
    ImporterRecord: V5 1;
    UserTermsRecord: V5 1;
    NameBackfillRecord: V5 1;
    AuditRecord: V5 1;
    AuditNameRecord: V5 1;
}

#[cfg(test)]
mod exercise;
