//! A record of each kind.

use std::fmt::Debug;

use bytes::Bytes;
use throng_protocol::ids::{
    ChannelNumber, ClientMessageId, Epoch, Position, PrincipalId, Seq, ShardId, Ts, UserNumber,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::model::{EntryKind, FenceKind, Hole, Permissions};
use throng_state::outbox::Delivery;
use throng_state::record::{
    AccessHistoryRecord, AccessPath, AccessSpan, AclEntryRecord, ApiKeysRecord, AppRecord, AssignedRole,
    AssignedUserGroup, BlockRecord, ChangeStateRecord, ChannelAccess, ChannelCounterRecord, ChannelRecord,
    ClockRecord, ClusterKeyRecord, ClusterVersionRecord, EntryRecord, ExceptionRecord, ExtensionRecord,
    FenceRecord, FencedUserRecord, FencesRecord, GroupRecord, GroupShardRecord, GroupTombstone,
    HiddenBlocksRecord, HiddenRecord, IdempotencyRecord, InboxRecord, LeaseHeadRecord, LeaseRecord,
    LedgerRecord, ListSettingsRecord, LogRecord, MapRecord, MemberRecord, MemberRolesRecord,
    MemberUserGroupsRecord, MembershipRecord, MembershipsRecord, MentionRecord, MentionedRecord,
    MentionsRecord, NumberPoolRecord, NumberRange, OutboxRecord, OutboxShareRecord, OutgoingRecord,
    PendingPurge, QuotedByRecord, QuotesRecord, ReadAllRecord, ReadRecord, Record, RetainedRecord,
    RoleRecord, SumsRecord, TailRecord, TouchedKeys, UnreadBackfillRecord, UnreadMentionRecord,
    UpgradedRecord, UserGroupRecord, UserRecord,
};
use throng_state::record::{
    Backfill, ChannelMarkRecord, DeletedChannelsRecord, DraftCleanupRecord, KeyOrigin, KeyProtection,
};

use super::values;
use crate::support::{NOW, app, channel, group, role, user};

/// The name of a record's type, and a function that encodes the sample at a level.
pub type Sample = (String, Box<dyn Fn(ClusterVersion) -> Bytes>);

/// The name of a record type in the golden files, whose released lines never change.
pub fn label(type_name: &str) -> &str {
    match type_name {
        "AclEntryRecord" => "ListedRecord",
        "AnnotationsRecord" => "LiveRecord",
        "ChangeStateRecord" => "ChangedRecord",
        "ClusterVersionRecord" => "LevelRecord",
        "DisplayInfoRecord" => "HeadingRecord",
        "DraftCleanupRecord" => "ForgettingRecord",
        "ExtensionRecord" => "ExpansionRecord",
        "GroupTombstone" => "GoneGroupRecord",
        "IdempotencyRecord" => "SentRecord",
        "ListSettingsRecord" => "KeptChannelRecord",
        "NumberPoolRecord" => "NumberStockRecord",
        "PendingPurge" => "DoomedRecord",
        "TouchedKeys" => "Touched",
        "UnreadBackfillRecord" => "RecountRecord",
        "UnreadMentionRecord" => "MentioningRecord",
        unchanged => unchanged,
    }
}

pub fn of<R: Record + Debug + PartialEq + 'static>(record: R) -> Sample {
    let name = label(std::any::type_name::<R>().rsplit("::").next().unwrap_or_default());
    let stored = R::read(&record.encode(ClusterVersion::NEWEST));
    assert_eq!(
        stored.as_ref(),
        Ok(&record),
        "{name} loses a field: give it a version in core/state/src/format.rs"
    );
    (name.to_owned(), Box::new(move |level| record.encode(level)))
}

pub fn all(level: ClusterVersion) -> Vec<(String, Bytes)> {
    let samples = samples().into_iter();
    samples.map(|(name, encode)| (name, encode(level))).collect()
}

fn of_deletions() -> Vec<Sample> {
    vec![
        of(DeletedChannelsRecord {
            app: app(),
            group: group("g"),
            channels: vec![ChannelNumber(70_000)],
        }),
        of(ChannelMarkRecord {}),
        of(OutboxShareRecord {
            first: 300,
            pending: 2,
        }),
        of(DraftCleanupRecord {
            sources: vec![(ShardId(101), 300)],
            backfill: Backfill::Indexing {
                after: Bytes::from_static(b"key"),
            },
        }),
    ]
}

fn samples() -> Vec<Sample> {
    let mut all = meta();
    all.extend(of_deletions());
    all.extend(of_groups());
    all.extend(of_rights());
    all.extend(of_logs());
    all.extend(of_messages());
    all.extend(of_fences());
    all.extend(super::bans::records());
    all.extend(super::suspensions::records());
    all.push(super::invitations::record());
    all.extend(super::names::records());
    let value = "value".to_owned();
    all.push(of(throng_state::record::ImporterRecord { value }));
    let (entry, user) = (crate::audit::entry(300, 300), user(300));
    all.push(of(throng_state::record::AuditRecord { entry }));
    all.push(of(throng_state::record::AuditNameRecord { user }));
    all.push(super::capped::record());
    all.extend(super::devices::records());
    all.extend(super::diffusion::records());
    all.extend(super::erasure::records());
    all.extend(super::recovery::records());
    all.extend(super::reports::records());
    all.extend(super::reactions::records());
    all.push(super::files::record());
    all.extend(super::notifications::records());
    all.extend(super::inbox::records());
    all.extend(super::profiles::records());
    all.extend(super::push::records());
    all.extend(super::events::records());
    all.extend(super::rate_limits::records());
    all.extend(super::moderation::records());
    all.extend(of_users());
    all
}

fn app_history() -> Sample {
    let mut history = throng_state::record::AppHistoryRecord::default();
    history.deleted = true;
    history.removed_keys.push("one".to_owned());
    history.removed_api_keys.push("two".to_owned());
    of(history)
}

fn meta() -> Vec<Sample> {
    vec![
        of(MapRecord { map: values::map() }),
        of(throng_state::record::PastNodesRecord {
            nodes: vec![throng_protocol::ids::NodeId(2)],
        }),
        of(ClusterKeyRecord {
            key: values::cluster_key(),
        }),
        of(AppRecord {
            keys: vec![values::app_key()],
        }),
        of(ApiKeysRecord {
            keys: vec![values::api_key()],
        }),
        app_history(),
        of(LeaseHeadRecord { next: 1_001 }),
        of(throng_state::record::BackupRecord { completed_ms: 1_000 }),
        of(throng_state::record::UnclaimedFilesRecord {}),
        of(throng_state::record::PlacementRecord {
            placement: crate::placement::placement(),
        }),
        of(throng_state::record::GenerationRecord { last: 3_000 }),
        of(LeaseRecord {
            request: 2,
            range: range(),
        }),
        of(NumberPoolRecord {
            ranges: vec![range()],
            end: 1_001,
            added: 3,
        }),
        of(OutgoingRecord {
            delivery: Delivery::Rights {
                app: app(),
                group: group("g"),
                version: 15,
            },
        }),
        of(OutboxRecord {
            last: 300,
            acked: 299,
        }),
        of(InboxRecord { last: 300 }),
        of(PendingPurge {
            ranges: vec![(Bytes::from_static(b"a"), Bytes::from_static(b"b"))],
            group: Some((app(), group("g"))),
        }),
    ]
}

fn range() -> NumberRange {
    NumberRange { start: 1, end: 1_001 }
}

fn of_groups() -> Vec<Sample> {
    vec![
        of(UserRecord {
            number: UserNumber(300),
        }),
        of(GroupRecord {
            since: 3,
            creator: UserNumber(300),
            version: 15,
            members: 10_000_000,
            channels: 20,
            fenced: 14,
            private: 2,
            default_channel: Some(channel("hall")),
            epoch: Epoch(2),
            limits: values::limits(),
            closed: true,
            accepts_invitations: true,
            creator_since: 13,
            creator_lists_members: true,
            list_interval_s: 30,
            delivery: values::delivery(),
            presence_visible: true,
            allowed_reactions: Some(values::allowed_reactions()),
            kind: throng_protocol::cluster::GroupKind::Capped(300),
        }),
        of(GroupTombstone {
            version: 15,
            epoch: Epoch(2),
        }),
        of(MemberRecord {
            since: 3,
            name: user(5),
        }),
        of(ChannelRecord {
            info: values::info(),
            archived: true,
            decided: 14,
            retention: values::retention(),
            access: ChannelAccess {
                private: 12,
                changed: 13,
                roles: vec![assigned_role()],
                user_groups: vec![assigned_user_group()],
                closed_ms: NOW - 2,
                opened_ms: NOW - 1,
                opened_before_ms: NOW - 3,
                ended: vec![span(AccessPath::Public)],
            },
            delivery: values::delivery(),
        }),
        of(AccessHistoryRecord {
            spans: vec![
                span(AccessPath::Badge(PrincipalId(11))),
                span(AccessPath::Name(ChannelNumber(70_000))),
            ],
        }),
        of(ChannelCounterRecord {
            issuer: ShardId(1),
            last: 300,
        }),
        of(GroupShardRecord { since: 3 }),
    ]
}

fn span(path: AccessPath) -> AccessSpan {
    AccessSpan {
        path,
        from_ms: NOW - 5,
        until_ms: NOW - 4,
    }
}

fn assigned_role() -> AssignedRole {
    AssignedRole {
        role: role("helper"),
        since: 11,
        held: 12,
        held_ms: NOW,
    }
}

fn assigned_user_group() -> AssignedUserGroup {
    AssignedUserGroup {
        user_group: values::user_group(),
        since: 12,
        held: 13,
        held_ms: NOW,
    }
}

fn of_rights() -> Vec<Sample> {
    vec![
        of(LedgerRecord {
            name: user(5),
            fenced: 14,
            kicked: 13,
            muted: 12,
            muted_until: NOW,
            muted_by: Some(Box::new(values::attribution())),
        }),
        of(RoleRecord {
            permissions: Permissions::EVERYONE,
            since: 11,
            version: 12,
        }),
        of(MemberRolesRecord {
            roles: vec![assigned_role()],
        }),
        of(UserGroupRecord {
            since: 12,
            members: 300,
            changed: 13,
        }),
        of(MemberUserGroupsRecord {
            user_groups: vec![assigned_user_group()],
        }),
        of(AclEntryRecord { since: 3, at_ms: NOW }),
    ]
}

fn of_logs() -> Vec<Sample> {
    vec![
        of(LogRecord {
            info: values::info(),
            epoch: Epoch(2),
            archived: true,
            retention: values::retention(),
            private: 12,
            badges: vec![PrincipalId(11)],
            capped: true,
            swept_index: 300,
        }),
        of(RetainedRecord {
            due_ms: Some(300),
            tombstones_due_ms: Some(301),
        }),
        of(TailRecord {
            head: Seq(300),
            last_ts: Ts(u64::MAX),
            oldest: Seq(7),
            expired: Seq(6),
            due: Ts(5),
            counted: 299,
            bytes: 70_000,
            news: 4,
            due_lived_ms: 50_000_000,
            tallied: Seq(3),
            gone: 2,
            changed: 301,
            spoken: Seq(299),
            exempt_from: Seq(298),
            has_imported_time: true,
        }),
        of(UnreadMentionRecord {
            sender_number: UserNumber(300),
            mentions: values::mentions(),
        }),
        of(ExceptionRecord { step: -1, sum: -300 }),
        of(SumsRecord {
            parts: vec![(3, -2), (63, 1)],
            flagged: 1 << 63,
        }),
        of(UpgradedRecord { head: Seq(300) }),
        of(UnreadBackfillRecord {
            through: ChannelNumber(70_000),
            done: true,
        }),
        of(ClockRecord {
            lived_ms: 70_000_000,
            told_ms: NOW,
            begun_ms: NOW - 70_000_000,
        }),
        of(IdempotencyRecord {
            seq: Seq(300),
            ts: Ts::from_millis(NOW),
            fields: [8; 16],
            lived_ms: 60_000_000,
        }),
    ]
}

fn extension(protection: KeyProtection) -> Sample {
    let change = Seq(300);
    of(ExtensionRecord {
        value: "value".to_owned(),
        origin: Some(KeyOrigin { change, protection }),
    })
}

fn of_messages() -> Vec<Sample> {
    let entry = |kind| EntryRecord {
        ts: Ts::from_millis(NOW),
        index: 301,
        kind,
        target: Seq(4),
        before: Seq(5),
        sender_number: UserNumber(300),
        sender: user(5),
        client_message_id: ClientMessageId(u64::MAX),
        counted: 299,
        qualities: values::qualities(),
        body: Bytes::from_static(b"hello"),
    };
    let kinds = [
        EntryKind::Message,
        EntryKind::Modify,
        EntryKind::Recall,
        EntryKind::Delete,
        EntryKind::Expand,
        EntryKind::Quoted,
    ];
    let holes = [
        Hole::None,
        Hole::Recalled,
        Hole::Deleted,
        Hole::Targeted,
        Hole::Retention,
        Hole::NoPermission,
    ];
    let changed = |hole| ChangeStateRecord {
        version: Seq(300),
        hole,
        keys: 2,
        keys_bytes: 300,
        mentions: Seq(299),
        mentioned_before: vec![300],
        mentions_added: vec![Seq(298), Seq(299)],
        former_mentions: vec![(303, Seq(297))],
        annotations: super::reactions::annotations(),
        removed_mentions: throng_protocol::cluster::MentionHashes {
            as_of: 300,
            everybody: false,
            audiences: vec![301],
            users: vec![302],
        },
        edits: 304,
        extension_changes: 305,
        announced: Seq(301),
    };
    let named = |name: &str, (record, encode): Sample| -> Sample { (format!("{record} {name}"), encode) };
    let mut all = vec![
        of(BlockRecord { version: Seq(300) }),
        extension(KeyProtection::Open),
        named("system", extension(KeyProtection::System)),
        named("locked", extension(KeyProtection::Locked)),
        of(TouchedKeys {
            keys: vec!["key".to_owned()],
        }),
        of(QuotesRecord {
            last: Seq(300),
            shard: ShardId(102),
        }),
        of(QuotedByRecord { shard: ShardId(102) }),
        of(mention()),
    ];
    all.extend(kinds.map(|kind| named(kind.name(), of(entry(kind)))));
    all.extend(holes.map(|hole| named(hole.name(), of(changed(hole)))));
    all
}

pub fn mention() -> MentionRecord {
    MentionRecord {
        channel: channel("hall"),
        number: ChannelNumber(70_000),
        position: values::position(),
        ts: Ts::from_millis(NOW),
        sender_number: UserNumber(300),
        sender: user(5),
        mentions: values::mentions(),
    }
}

fn of_fences() -> Vec<Sample> {
    let kinds = [
        FenceKind::Kick,
        FenceKind::Left,
        FenceKind::Mute,
        FenceKind::Rights,
        FenceKind::Access,
        FenceKind::Channel(ChannelNumber(70_000)),
    ];
    let fences = kinds.map(|kind| {
        let (record, encode) = of(FenceRecord {
            number: UserNumber(300),
            user: user(5),
            kind,
            index: 301,
            at_ms: NOW,
        });
        (format!("{record} {}", kind.name()), encode)
    });
    let mut all = vec![
        of(FencesRecord {
            floor: 3,
            last: 15,
            count: 4,
            rights: 5,
            badges: 6,
        }),
        of(FencedUserRecord {
            ended: 13,
            muted: 14,
            access: 15,
        }),
    ];
    all.extend(fences);
    all
}

fn of_users() -> Vec<Sample> {
    let mut bits = [0; 16];
    (bits[0], bits[15]) = (5, u64::MAX);
    vec![
        of(MentionsRecord { count: 300 }),
        of(MentionedRecord { index: 301 }),
        of(HiddenRecord { bits }),
        of(HiddenBlocksRecord { count: 3 }),
        of(ReadRecord {
            position: Position {
                epoch: Epoch(1),
                seq: Seq(300),
            },
            generation: 2,
            back: 70,
            changed: 301,
            head: Seq(301),
        }),
        of(ReadAllRecord {
            shards: vec![(ShardId(101), 300)],
            changed: 301,
        }),
        of(ListSettingsRecord {
            pinned: true,
            hidden: values::position(),
            draft: Bytes::from_static(b"draft"),
            changed: 301,
        }),
        of(ClusterVersionRecord { level: 2 }),
        of(MembershipRecord {
            since: 300,
            at_ms: NOW,
        }),
        of(MembershipsRecord {
            through: Bytes::from_static(b"#app\0g\0"),
            done: true,
        }),
    ]
}
