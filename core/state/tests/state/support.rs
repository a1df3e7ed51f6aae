//! Names, commands and expected replies that the tests share.

mod indexes;
mod messages;
mod shards;

use bytes::Bytes;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{ChannelPrefsChange, DisplayInfoUpdate, GroupLimits};
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, Epoch, GroupId, NodeId, RoleId, Seq, ShardId, UserGroupId, UserId,
    UserNumber,
};
pub use throng_protocol::model::ClusterVersion;
use throng_protocol::model::{
    AccessChange, ApiKey, AppKey, ChannelInfo, Fence, FenceKind, Permissions, Retention, TokenAlgorithm,
};
use throng_protocol::notify::NotifyLevel;
use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_state::command::{
    ClusterKey, ManagementCommand, MessageCommand, MetaCommand, RemoveMembers, RoleChange, SessionCommand,
    SetDisplayInfo, SetNotifyDefault, SetRetention,
};
use throng_state::erasure::{JobCommand, Step, Subject, Task};
use throng_state::keys::Key;
use throng_state::outbox::Delivery;
use throng_state::query::FeedPosition;
use throng_state::record::{GroupRecord, LedgerRecord, Record};
use throng_state::{Command, Effect, Outgoing, Reply};

pub use self::indexes::*;
pub use self::messages::*;
pub use self::shards::*;

/// The management shard of these tests.
pub const MANAGEMENT: ShardId = ShardId(3);
/// The message shard of these tests.
pub const MESSAGE: ShardId = ShardId(101);
/// The leader's clock, unless a test advances it.
pub const NOW: u64 = 1_700_000_000_000;
/// The position of a feed that has sent nothing yet, in epoch 1.
pub const FEED_START: FeedPosition = FeedPosition {
    epoch: Epoch(1),
    sent: Seq(0),
    oldest: Seq(1),
    fenced: 0,
};

pub fn app() -> AppId {
    AppId::new("app").expect("valid")
}

pub fn group(name: &str) -> GroupId {
    GroupId::new(name).expect("valid")
}

pub fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

pub fn role(name: &str) -> RoleId {
    RoleId::new(name).expect("valid")
}

pub fn user(number: u64) -> UserId {
    UserId::new(&format!("user-{number}")).expect("valid")
}

pub fn app_key(kid: &str, bytes: usize) -> AppKey {
    AppKey {
        kid: kid.to_owned(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::from(vec![7; bytes]),
    }
}

pub fn cluster_map(version: u64) -> ClusterMap {
    let nodes = vec![NodeInfo {
        id: NodeId(1),
        address: "127.0.0.1:1".to_owned(),
    }];
    ClusterMap {
        version,
        ..ClusterMap::initial(nodes, (1, 2, 0), 1)
    }
}

pub fn bootstrap(key: u32) -> Command {
    let cluster_key = ClusterKey {
        id: key,
        secret: [key as u8; 32],
    };
    Command::Meta(MetaCommand::Bootstrap {
        map: cluster_map(1),
        cluster_key,
    })
}

pub fn put_app(keys: Vec<AppKey>) -> Command {
    Command::Meta(MetaCommand::PutApp { app: app(), keys })
}

pub fn add_api_key(kid: &str, digest: u8) -> Command {
    Command::Meta(MetaCommand::AddApiKey {
        app: app(),
        key: ApiKey {
            kid: kid.to_owned(),
            digest: [digest; 32],
        },
    })
}

pub fn remove_api_key(kid: &str) -> Command {
    Command::Meta(MetaCommand::RemoveApiKey {
        app: app(),
        kid: kid.to_owned(),
    })
}

pub fn put_map(version: u64) -> Command {
    Command::Meta(MetaCommand::PutMap {
        map: cluster_map(version),
    })
}

pub fn lease(shard: u32, count: u32, request: u64) -> Command {
    Command::Meta(MetaCommand::LeaseNumbers {
        shard: ShardId(shard),
        count,
        request,
    })
}

pub fn register(name: u64) -> Command {
    Command::Management(ManagementCommand::RegisterUser {
        app: app(),
        user: user(name),
    })
}

pub fn add_range(start: u64, end: u64) -> Command {
    Command::Management(ManagementCommand::AddNumberRange { start, end })
}

pub fn create_group(name: &str, number: u64) -> Command {
    Command::Management(ManagementCommand::CreateGroup {
        app: app(),
        group: group(name),
        user: user(number),
        number: UserNumber(number),
    })
}

pub fn create_channel(group_name: &str, name: &str, number: u64) -> Command {
    create_channel_by(group_name, name, Some(number))
}

/// Creates a channel as a member, or with `None` as the app.
pub fn create_channel_by(group_name: &str, name: &str, by: Option<u64>) -> Command {
    new_channel(group_name, name, by, MESSAGE, false)
}

/// Creates a channel of group `g` on a given message shard.
pub fn create_channel_on(target: ShardId, name: &str, by: Option<u64>) -> Command {
    new_channel("g", name, by, target, false)
}

fn new_channel(group_name: &str, name: &str, by: Option<u64>, target: ShardId, private: bool) -> Command {
    Command::Management(ManagementCommand::CreateChannel {
        configured: GroupLimits::default(),
        private,
        app: app(),
        group: group(group_name),
        channel: channel(name),
        by: by.map(UserNumber),
        issuer: MANAGEMENT,
        target,
    })
}

pub fn join(name: &str, number: u64) -> Command {
    Command::Management(ManagementCommand::Join {
        app: app(),
        group: group(name),
        user: user(number),
        number: UserNumber(number),
        proposed_ms: NOW,
    })
}

pub fn join_all(name: &str, numbers: &[u64]) -> Command {
    Command::Management(ManagementCommand::JoinAll {
        app: app(),
        group: group(name),
        members: named(numbers),
        proposed_ms: NOW,
    })
}

pub fn leave(name: &str, number: u64) -> Command {
    Command::Management(ManagementCommand::Leave {
        app: app(),
        group: group(name),
        number: UserNumber(number),
        proposed_ms: NOW,
    })
}

/// Kicks a user as another member, or with `None` as the app.
pub fn kick(name: &str, number: u64, by: Option<u64>) -> Command {
    kick_since(name, number, by, None)
}

/// Like [`kick`], but only if the membership began at version `since`.
pub fn kick_since(name: &str, number: u64, by: Option<u64>, since: Option<u64>) -> Command {
    Command::Management(ManagementCommand::Kick {
        app: app(),
        group: group(name),
        user: user(number),
        number: UserNumber(number),
        by: by.map(UserNumber),
        since,
        proposed_ms: NOW,
        note: Note::default(),
    })
}

/// Mutes a user as another member, or with `None` as the app.
pub fn mute(name: &str, number: u64, until_ms: u64, by: Option<u64>) -> Command {
    Command::Management(ManagementCommand::Mute {
        app: app(),
        group: group(name),
        user: user(number),
        number: UserNumber(number),
        until_ms,
        by: by.map(UserNumber),
        proposed_ms: NOW,
        note: Note::default(),
    })
}

/// Archives or unarchives a channel of group `g`.
pub fn archive(name: &str, archived: bool) -> Command {
    Command::Management(ManagementCommand::ArchiveChannel {
        app: app(),
        group: group("g"),
        channel: channel(name),
        archived,
        by: None,
    })
}

/// The outbox record that archives or unarchives a channel of group `g`.
pub fn archive_delivery(number: ChannelNumber, archived: bool, version: u64) -> Delivery {
    Delivery::Archive {
        app: app(),
        group: group("g"),
        channel: number,
        archived,
        version,
    }
}

/// Sets the retention policy of a channel of group `g`.
pub fn set_retention(name: &str, retention: Retention) -> Command {
    Command::Management(ManagementCommand::SetRetention(SetRetention {
        app: app(),
        group: group("g"),
        channel: channel(name),
        retention,
        by: None,
    }))
}

/// The outbox record that sets the retention policy of a channel of group `g`.
pub fn retention_delivery(number: ChannelNumber, retention: Retention, version: u64) -> Delivery {
    Delivery::Retain {
        app: app(),
        group: group("g"),
        channel: number,
        retention,
        version,
    }
}

fn role_change(change: RoleChange) -> Command {
    Command::Management(ManagementCommand::Roles {
        app: app(),
        group: group("g"),
        change,
    })
}

/// Creates or updates a role of group `g`.
pub fn put_role(name: &str, permissions: Permissions) -> Command {
    role_change(RoleChange::Put {
        role: role(name),
        permissions,
    })
}

pub fn remove_role(name: &str) -> Command {
    role_change(RoleChange::Remove {
        proposed_ms: NOW,
        role: role(name),
    })
}

/// Replaces the roles of a member of group `g`.
pub fn assign(number: u64, roles: &[&str]) -> Command {
    role_change(RoleChange::Assign {
        user: user(number),
        number: UserNumber(number),
        roles: roles.iter().map(|name| role(name)).collect(),
        proposed_ms: NOW,
    })
}

/// Sets the proposal time of a join, an access change, or a role's assignment or removal.
pub fn proposed_at(ms: u64, mut command: Command) -> Command {
    if let Command::Management(
        ManagementCommand::Join { proposed_ms, .. }
        | ManagementCommand::Access { proposed_ms, .. }
        | ManagementCommand::Roles {
            change: RoleChange::Assign { proposed_ms, .. } | RoleChange::Remove { proposed_ms, .. },
            ..
        },
    ) = &mut command
    {
        *proposed_ms = ms;
    }
    command
}

pub fn acked(through: u64) -> Command {
    Command::Management(ManagementCommand::OutboxAcked {
        target: MESSAGE,
        through,
    })
}

pub fn info(number: u64) -> ChannelInfo {
    ChannelInfo {
        app: app(),
        group: group("g"),
        channel: channel(&format!("c{number}")),
        number: ChannelNumber(number),
        shard: MESSAGE,
    }
}

pub fn deliver(number: u64, info: ChannelInfo) -> Command {
    delivered(number, open_channel(info, 0))
}

/// The outbox record that opens the log of a public channel.
pub fn open_channel(info: ChannelInfo, floor: u64) -> Delivery {
    Delivery::OpenChannel {
        private: 0,
        info,
        epoch: Epoch(1),
        floor,
    }
}

/// Delivers an outbox record from [`MANAGEMENT`] to a message shard.
pub fn delivered(number: u64, delivery: Delivery) -> Command {
    delivered_from(MANAGEMENT, number, delivery)
}

/// Delivers an outbox record to a message shard.
pub fn delivered_from(source: ShardId, number: u64, delivery: Delivery) -> Command {
    Command::Message(MessageCommand::Deliver {
        source,
        number,
        delivery,
    })
}

/// Delivers an outbox record to a session shard.
pub fn delivered_to_session(source: ShardId, number: u64, delivery: Delivery) -> Command {
    Command::Session(SessionCommand::Deliver {
        source,
        number,
        delivery,
    })
}

/// The outbox record that deletes group `g` with some channels, at version 9.
pub fn group_deletion_delivery(channels: Vec<ChannelNumber>) -> Delivery {
    Delivery::DeleteGroup {
        app: app(),
        group: group("g"),
        channels,
        version: 9,
    }
}

/// The outbox record of a fence in group `g`.
pub fn fence(version: u64, number: u64, kind: FenceKind) -> Delivery {
    Delivery::Fence {
        app: app(),
        group: group("g"),
        fence: Fence {
            version,
            number: UserNumber(number),
            kind,
        },
        user: user(number),
        at_ms: NOW,
    }
}

/// The outbox record for a role's loss of permissions in group `g`.
pub fn rights_lost(version: u64) -> Delivery {
    Delivery::Rights {
        app: app(),
        group: group("g"),
        version,
    }
}

pub fn put(key: Key, record: &impl Record) -> Effect {
    Effect::Put {
        key,
        value: record.encode(ClusterVersion::V1),
    }
}

pub fn user_group(name: &str) -> UserGroupId {
    UserGroupId::new(name).expect("valid")
}

/// An access change in group `g`, made by the app.
pub fn access(change: AccessChange) -> Command {
    Command::Management(ManagementCommand::Access {
        app: app(),
        group: group("g"),
        change,
        proposed_ms: NOW,
        by: None,
    })
}

/// Sets whether a channel of group `g` is private, and the roles and user groups on its access list.
pub fn set_list(name: &str, private: bool, roles: &[&str], user_groups: &[&str]) -> Command {
    access(AccessChange::SetList {
        channel: channel(name),
        private,
        roles: roles.iter().map(|name| role(name)).collect(),
        user_groups: user_groups.iter().map(|name| user_group(name)).collect(),
    })
}

/// Adds members to the access list of a channel of group `g`.
pub fn let_in(name: &str, numbers: &[u64]) -> Command {
    access(AccessChange::LetIn {
        channel: channel(name),
        members: named(numbers),
    })
}

/// Removes a user from the access list of a channel of group `g`.
pub fn put_out(name: &str, number: u64) -> Command {
    access(AccessChange::PutOut {
        channel: channel(name),
        user: user(number),
        number: UserNumber(number),
    })
}

/// Creates a user group in group `g`.
pub fn put_user_group(name: &str) -> Command {
    access(AccessChange::PutUserGroup {
        user_group: user_group(name),
    })
}

/// Adds members to a user group of group `g`.
pub fn fill(name: &str, numbers: &[u64]) -> Command {
    access(AccessChange::Fill {
        user_group: user_group(name),
        members: named(numbers),
    })
}

/// Removes a member from a user group of group `g`.
pub fn take_out(name: &str, number: u64) -> Command {
    access(AccessChange::TakeOut {
        user_group: user_group(name),
        user: user(number),
        number: UserNumber(number),
    })
}

fn named(numbers: &[u64]) -> Vec<(UserId, UserNumber)> {
    let named = |number: &u64| (user(*number), UserNumber(*number));
    numbers.iter().map(named).collect()
}

/// Creates a private or public channel as the app.
pub fn create_private(group_name: &str, name: &str, private: bool) -> Command {
    new_channel(group_name, name, None, MESSAGE, private)
}

/// The command as a leader proposes it for an app that has events on.
pub fn recorded(command: &Command) -> Command {
    command
        .with_events(|_| true, || NOW)
        .unwrap_or_else(|| command.clone())
}

/// Removes members of group `g` in bulk.
pub fn remove(numbers: &[u64], joined_after_ms: Option<u64>) -> Command {
    Command::Management(ManagementCommand::Remove(RemoveMembers {
        app: app(),
        group: group("g"),
        members: named(numbers),
        joined_after_ms,
        proposed_ms: NOW,
        note: Note::default(),
    }))
}

pub fn is_refused(reply: &Reply, expected: Code) -> bool {
    matches!(reply, Reply::Refused { code, .. } if *code == expected)
}

/// The record of a group that user 1 has created.
pub fn group_record(version: u64, members: u64, channels: u32) -> GroupRecord {
    GroupRecord {
        since: 1,
        limits: Default::default(),
        closed: false,
        accepts_invitations: false,
        creator_since: 0,
        creator_lists_members: false,
        list_interval_s: 0,
        delivery: Default::default(),
        presence_visible: false,
        allowed_reactions: None,
        kind: Default::default(),
        default_channel: None,
        epoch: Epoch(1),
        private: 0,
        creator: UserNumber(1),
        version,
        members,
        channels,
        fenced: 0,
    }
}

pub fn membership(version: u64, changed: bool) -> Reply {
    Reply::Membership { version, changed }
}

pub fn group_reply(version: u64, created: bool) -> Reply {
    Reply::Group { version, created }
}

/// The reply to a change of rights, with the target and number of each outbox record.
pub fn fenced(version: u64, changed: bool, sent: &[(ShardId, u64)]) -> Reply {
    let sent = sent.iter().map(|&(target, number)| outgoing(target, number));
    Reply::Fenced {
        version,
        changed,
        sent: sent.collect(),
    }
}

pub fn outgoing(target: ShardId, number: u64) -> Outgoing {
    Outgoing { number, target }
}

/// The ledger of a user who was never muted, with the versions of the last fence and the last kick.
pub fn ledger(number: u64, fenced: u64, kicked: u64) -> LedgerRecord {
    LedgerRecord {
        name: user(number),
        fenced,
        kicked,
        muted: 0,
        muted_until: 0,
        muted_by: None,
    }
}

pub fn delete_channel(name: &str, number: ChannelNumber) -> Command {
    let channel = channel(name);
    access(AccessChange::DeleteChannel { channel, number })
}

/// Deletes the group `g` that was created at version `since`.
pub fn delete_group(since: u64) -> Command {
    access(AccessChange::DeleteGroup { since })
}

pub fn remove_user_group(name: &str) -> Command {
    let user_group = user_group(name);
    access(AccessChange::RemoveUserGroup { user_group })
}

/// Sets or clears the default channel of group `g`.
pub fn set_default(name: Option<&str>) -> Command {
    let channel = name.map(channel);
    access(AccessChange::SetDefault { channel })
}

/// Changes the title or topic of group `g`, or of its channel `name`.
pub fn set_heading(name: Option<&str>, by: Option<u64>, title: Option<&str>, topic: Option<&str>) -> Command {
    let (title, topic) = (title.map(str::to_owned), topic.map(str::to_owned));
    Command::Management(ManagementCommand::SetHeading(SetDisplayInfo {
        app: app(),
        group: group("g"),
        channel: name.map(channel),
        by: by.map(UserNumber),
        update: DisplayInfoUpdate { title, topic },
    }))
}

/// Sets the default notification level of group `g`, or of its channel `name`.
pub fn set_notify_default(name: Option<&str>, by: Option<u64>, level: Option<NotifyLevel>) -> Command {
    Command::Management(ManagementCommand::SetNotifyDefault(SetNotifyDefault {
        app: app(),
        group: group("g"),
        channel: name.map(channel),
        by: by.map(UserNumber),
        level,
    }))
}

/// Changes a user's draft, pin or hidden mark of a channel.
pub fn keep_for(number: u64, channel: ChannelNumber, change: ChannelPrefsChange) -> Command {
    Command::Session(SessionCommand::Keep {
        app: app(),
        user: user(number),
        channel,
        change,
        inbox: None,
    })
}

/// Starts the erasure job of a registered user, with or without the messages.
pub fn begin_erasure(number: u64, messages: bool) -> Command {
    Command::Meta(MetaCommand::Erasure(JobCommand::Begin {
        app: app(),
        user: user(number),
        number: Some(UserNumber(number)),
        messages,
        proposed_ms: NOW,
    }))
}

/// The first step of an erasure task for some users, with or without their messages.
pub fn erasure(task: Task, numbers: &[u64], messages: bool) -> Step {
    let subject = |&number| Subject {
        app: app(),
        user: user(number),
        number: UserNumber(number),
        messages,
    };
    Step {
        task,
        subjects: numbers.iter().map(subject).collect(),
        cursor: Bytes::new(),
        proposed_ms: NOW,
    }
}

/// [`erasure`] of one user whose messages stay.
pub fn erase(task: Task, number: u64) -> Command {
    Command::Erase(erasure(task, &[number], false))
}

/// The note of an employee's sanction.
pub fn note() -> Note {
    Note {
        staff: "eve@example.com".to_owned(),
        reason: "repeated insults".to_owned(),
    }
}
