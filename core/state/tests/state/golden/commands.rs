//! A command of each kind.

use bytes::Bytes;
use throng_protocol::cluster::{AppChange, ChannelPrefsChange};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, ShardId, UserNumber};
use throng_protocol::model::{AccessChange, Change, ClusterVersion, Permissions, StoredChange};
use throng_state::Command;
use throng_state::command::{
    AppendBatch, AppendMessage, ChangeMessage, DraftCleanupStep, HashedMessage, ManagementCommand,
    MessageCommand, MetaCommand, RoleChange, SessionCommand, SetRetention, UserRead,
};
use throng_state::erasure::JobCommand;
use throng_state::outbox::Delivery;

use super::values;
use crate::placement::{next_generation, placement, put_placement};
use crate::support::{NOW, app, channel, group, note, role, user};

/// The name of a command in the golden files. A new command needs a name here and a sample below.
fn name(command: &Command) -> String {
    match command {
        Command::Meta(command) => format!("meta {}", meta_name(command)),
        Command::Management(command) => format!("management {}", management_name(command)),
        Command::Message(command) => format!("message {}", message_name(command)),
        Command::Session(SessionCommand::Deliver { .. }) => "session deliver".to_owned(),
        Command::Session(SessionCommand::Hide { .. }) => "session hide".to_owned(),
        Command::Session(SessionCommand::Read { .. }) => "session read".to_owned(),
        Command::Session(SessionCommand::ReadAll { .. }) => "session read all".to_owned(),
        Command::Session(SessionCommand::ShareReceipts { .. }) => "session share receipts".to_owned(),
        Command::Session(SessionCommand::ChangeNotifySettings(command)) => {
            format!(
                "session notifications {}",
                super::notifications::name(&command.change)
            )
        }
        Command::Session(SessionCommand::Keep { change, .. }) => {
            format!("session keep {}", kept_name(change))
        }
        Command::Session(SessionCommand::Forget(DraftCleanupStep::Index)) => {
            "session forget index".to_owned()
        }
        Command::Session(SessionCommand::Forget(DraftCleanupStep::Checked)) => {
            "session forget checked".to_owned()
        }
        Command::Session(SessionCommand::Forget(_)) => "session forget channels".to_owned(),
        Command::Session(SessionCommand::Device(command)) => super::devices::name(command).to_owned(),
        Command::Session(SessionCommand::OutboxAcked { .. }) => "session outbox acked".to_owned(),
        Command::Session(SessionCommand::Inbox(command)) => super::inbox::name(command).to_owned(),
        Command::Events(command) => super::events::name(command).to_owned(),
        Command::Raise { .. } => "raise".to_owned(),
        Command::Digest => "digest".to_owned(),
        Command::Backfill => "backfill".to_owned(),
        Command::AppendBatch(_) => "append batch".to_owned(),
        Command::Recovery(step) => super::recovery::name(step),
        Command::Erase(step) => format!("erase {:?}", step.task).to_lowercase(),
    }
}

fn kept_name(change: &ChannelPrefsChange) -> &'static str {
    match change {
        ChannelPrefsChange::Pin(_) => "pin",
        ChannelPrefsChange::Hide(_) => "hide",
        ChannelPrefsChange::Draft(_) => "draft",
    }
}

fn meta_name(command: &MetaCommand) -> &'static str {
    match command {
        MetaCommand::Bootstrap { .. } => "bootstrap",
        MetaCommand::PutApp { .. } => "put app",
        MetaCommand::LeaseNumbers { .. } => "lease numbers",
        MetaCommand::Erasure(JobCommand::Begin { .. }) => "begin erasure",
        MetaCommand::Erasure(JobCommand::Advance { .. }) => "advance erasure",
        MetaCommand::PutMap { .. } => "put map",
        MetaCommand::PutPlacement { .. } => "put placement",
        MetaCommand::NextGeneration { .. } => "next generation",
        MetaCommand::Recovery(step) => super::recovery::meta_name(step),
        MetaCommand::RecordBackup { .. } => "record backup",
        MetaCommand::ClaimFiles => "claim files",
        MetaCommand::Suspend { .. } => "suspend",
        MetaCommand::SetAppSettings { .. } => "set app settings",
        MetaCommand::ChangeRateLimits { .. } => "change rate limits",
        MetaCommand::ChangeModeration { change, .. } => super::moderation::name(change),
        MetaCommand::ChangePush { change, .. } => super::push::app_name(change),
        MetaCommand::AddApiKey { .. } => "add api key",
        MetaCommand::RemoveApiKey { .. } => "remove api key",
        MetaCommand::ChangeApp { change, .. } => match change {
            AppChange::Create { .. } => "create app",
            AppChange::Delete => "delete app",
            AppChange::AddKey(_) => "add token key",
            AppChange::RemoveKey { .. } => "remove token key",
            AppChange::RemoveApiKey { .. } => "retire api key",
        },
    }
}

fn management_name(command: &ManagementCommand) -> String {
    let name = match command {
        ManagementCommand::RegisterUser { .. } => "register user",
        ManagementCommand::RegisterUsers { .. } => "register users",
        ManagementCommand::AddNumberRange { .. } => "add number range",
        ManagementCommand::CreateGroup { .. } => "create group",
        ManagementCommand::CreateChannel { .. } => "create channel",
        ManagementCommand::Join { .. } => "join",
        ManagementCommand::Leave { .. } => "leave",
        ManagementCommand::OutboxAcked { .. } => "outbox acked",
        ManagementCommand::Kick { .. } => "kick",
        ManagementCommand::Mute { .. } => "mute",
        ManagementCommand::JoinAll { .. } => "join all",
        ManagementCommand::ArchiveChannel { .. } => "archive channel",
        ManagementCommand::Roles { change, .. } => match change {
            RoleChange::Put { .. } => "roles put",
            RoleChange::Remove { .. } => "roles remove",
            RoleChange::Assign { .. } => "roles assign",
        },
        ManagementCommand::SetRetention(_) => "set retention",
        ManagementCommand::Access { change, .. } => return format!("access {}", access_name(change)),
        ManagementCommand::Purge => "purge",
        ManagementCommand::SetLimits { .. } => "set limits",
        ManagementCommand::SetReactions { .. } => "set allowed reactions",
        ManagementCommand::SetListInterval { .. } => "set list interval",
        ManagementCommand::SetDelivery(_) => "set delivery",
        ManagementCommand::SetPresence { .. } => "set presence",
        ManagementCommand::Remove(_) => "remove",
        ManagementCommand::AnnounceSuspension(_) => "announce suspension",
        ManagementCommand::Joins(command) => super::invitations::name(&command.change),
        ManagementCommand::IndexNames(_) => "index names",
        ManagementCommand::WriteImportRecords { .. } => "write import records",
        ManagementCommand::WriteAudit { .. } => "write audit",
        ManagementCommand::Bans(command) => super::bans::name(command),
        ManagementCommand::SetProfile(_) => "set profile",
        ManagementCommand::SetHeading(_) => "set heading",
        ManagementCommand::SetNotifyDefault(_) => "set notification default",
        ManagementCommand::Capped(command) => super::capped::name(&command.change),
        ManagementCommand::Push(command) => super::push::name(command),
    };
    name.to_owned()
}

fn access_name(change: &AccessChange) -> &'static str {
    match change {
        AccessChange::SetList { .. } => "set list",
        AccessChange::LetIn { .. } => "let in",
        AccessChange::PutOut { .. } => "put out",
        AccessChange::PutUserGroup { .. } => "put user group",
        AccessChange::RemoveUserGroup { .. } => "remove user group",
        AccessChange::Fill { .. } => "fill",
        AccessChange::TakeOut { .. } => "take out",
        AccessChange::DeleteChannel { .. } => "delete channel",
        AccessChange::SetDefault { .. } => "set default",
        AccessChange::SetClosed { .. } => "set closed",
        AccessChange::DeleteGroup { .. } => "delete group",
    }
}

fn message_name(command: &MessageCommand) -> &'static str {
    match command {
        MessageCommand::Deliver { .. } => "deliver",
        MessageCommand::Append(message) if !message.attachments().is_empty() => "attach",
        MessageCommand::Append(_) if Command::Message(command.clone()).since().indexes_threads() => "reply",
        MessageCommand::Append(_) => "append",
        MessageCommand::Rewritten(rewritten) => super::moderation::rewritten_name(rewritten),
        MessageCommand::Change(change) => match change.change.said {
            Change::Modify { .. } => "modify",
            Change::Recall => "recall",
            Change::Delete => "delete",
            Change::Expand { .. } => "expand",
        },
        MessageCommand::OutboxAcked { .. } => "outbox acked",
        MessageCommand::Sweep { .. } => "sweep",
        MessageCommand::ScanMessages { .. } => "scan messages",
        MessageCommand::QueueCleanup(_) => "queue cleanup",
        MessageCommand::ScanApp { .. } => "scan app",
        MessageCommand::ExpireEvidence { .. } => "expire evidence",
        MessageCommand::Purge => "purge",
        MessageCommand::TrimJournal { .. } => "trim journal",
        MessageCommand::Report(command) => super::reports::name(command),
        MessageCommand::React(command) => super::reactions::name(command),
        MessageCommand::Publish { .. } => "publish",
        MessageCommand::Pin(_) => "pin",
        MessageCommand::UpdateThread(_) => "update thread",
        MessageCommand::Import(_) => "import",
        MessageCommand::Files(command) => super::files::name(command),
    }
}

pub fn all() -> Vec<(String, Command)> {
    let management = of_groups().into_iter().chain(of_rights()).chain(of_access());
    let management = management.chain(of_policies()).chain([removal()]);
    let commands = meta().into_iter().map(Command::Meta);
    let commands = commands.chain(app_changes().map(Command::Meta));
    let commands = commands.chain(management.map(Command::Management));
    let commands = commands.chain(message().into_iter().map(Command::Message));
    let commands = commands.chain(session().into_iter().map(Command::Session));
    let commands = commands.chain([Command::Raise { level: 2 }, Command::Backfill, append_batch()]);
    let backup = Command::Meta(MetaCommand::RecordBackup { proposed_ms: 1_000 });
    let commands = commands.chain([Command::Digest, backup, Command::Meta(MetaCommand::ClaimFiles)]);
    let commands = commands.chain([put_placement(3_000, placement()), next_generation(101, 4)]);
    let commands = commands.chain(super::bans::commands());
    let commands = commands.chain(super::suspensions::commands());
    let commands = commands.chain(super::invitations::commands());
    let commands = commands.chain([super::names::command(), crate::import::record(300, "value")]);
    let commands = commands.chain([crate::audit::write(1_700_000_000_000, 300)]);
    let commands = commands.chain(super::capped::commands());
    let commands = commands.chain(super::devices::commands());
    let commands = commands.chain(super::erasure::commands());
    let commands = commands.chain(super::moderation::commands());
    let commands = commands.chain(super::notifications::commands());
    let commands = commands.chain(super::inbox::commands());
    let commands = commands.chain(super::profiles::commands());
    let commands = commands.chain(super::push::commands());
    let commands = commands.chain(super::events::commands());
    let commands = commands.chain(super::recovery::commands());
    let commands = commands.chain(super::reports::commands());
    let commands = commands.chain(super::reactions::commands());
    let commands = commands.chain(super::files::commands());
    let commands = commands.chain([super::rate_limits::command()]);
    let commands = commands.chain([crate::import::batch(300, vec![crate::import::annotated()])]);
    commands.map(|command| (name(&command), command)).collect()
}

/// The second message repeats the claims of the first.
fn append_batch() -> Command {
    let first = message()
        .into_iter()
        .map(Command::Message)
        .flat_map(Command::into_messages)
        .next();
    let first = first.expect("an append");
    let second = AppendMessage {
        qualities: None,
        ..first.clone()
    };
    let hashed = |(message, records_event)| HashedMessage::new(message, ClusterVersion::V5, records_event);
    Command::AppendBatch(AppendBatch([(first, true), (second, false)].map(hashed).into()))
}

fn meta() -> [MetaCommand; 6] {
    [
        MetaCommand::Bootstrap {
            map: values::map(),
            cluster_key: values::cluster_key(),
        },
        MetaCommand::PutApp {
            app: app(),
            keys: vec![values::app_key()],
        },
        MetaCommand::LeaseNumbers {
            shard: ShardId(1),
            count: 1_000,
            request: 2,
        },
        MetaCommand::PutMap { map: values::map() },
        MetaCommand::AddApiKey {
            app: app(),
            key: values::api_key(),
        },
        MetaCommand::RemoveApiKey {
            app: app(),
            kid: "two".to_owned(),
        },
    ]
}

fn app_changes() -> [MetaCommand; 5] {
    let changes = [
        AppChange::Create {
            key: values::app_key(),
            restore_data: true,
        },
        AppChange::Delete,
        AppChange::AddKey(values::app_key()),
        AppChange::RemoveKey {
            kid: "one".to_owned(),
            even_last: true,
        },
        AppChange::RemoveApiKey {
            kid: "two".to_owned(),
        },
    ];
    changes.map(|change| MetaCommand::ChangeApp { app: app(), change })
}

fn of_groups() -> [ManagementCommand; 10] {
    let (app, group, number) = (app(), group("g"), UserNumber(5));
    [
        ManagementCommand::RegisterUsers {
            app: app.clone(),
            users: vec![user(1), user(2)],
            terms: vec!["one".to_owned(), "two".to_owned()],
        },
        ManagementCommand::RegisterUser {
            app: app.clone(),
            user: user(5),
        },
        ManagementCommand::AddNumberRange { start: 1, end: 1_001 },
        ManagementCommand::CreateGroup {
            app: app.clone(),
            group: group.clone(),
            user: user(5),
            number,
        },
        ManagementCommand::CreateChannel {
            app: app.clone(),
            group: group.clone(),
            channel: channel("hall"),
            by: Some(number),
            issuer: ShardId(1),
            target: ShardId(101),
            private: true,
            configured: values::limits(),
        },
        ManagementCommand::Join {
            app: app.clone(),
            group: group.clone(),
            user: user(5),
            number,
            proposed_ms: NOW,
        },
        ManagementCommand::Leave {
            app: app.clone(),
            group: group.clone(),
            number,
            proposed_ms: NOW,
        },
        ManagementCommand::OutboxAcked {
            target: ShardId(101),
            through: 300,
        },
        ManagementCommand::JoinAll {
            app,
            group,
            members: vec![(user(5), number)],
            proposed_ms: NOW,
        },
        ManagementCommand::Purge,
    ]
}

fn of_rights() -> [ManagementCommand; 9] {
    let (app, group, number, by) = (app(), group("g"), UserNumber(5), Some(UserNumber(2)));
    let roles = |change| ManagementCommand::Roles {
        app: app.clone(),
        group: group.clone(),
        change,
    };
    [
        ManagementCommand::Kick {
            app: app.clone(),
            group: group.clone(),
            user: user(5),
            number,
            by,
            since: Some(3),
            proposed_ms: NOW,
            note: note(),
        },
        ManagementCommand::Mute {
            app: app.clone(),
            group: group.clone(),
            user: user(5),
            number,
            until_ms: NOW + 1,
            by,
            proposed_ms: NOW,
            note: note(),
        },
        ManagementCommand::ArchiveChannel {
            app: app.clone(),
            group: group.clone(),
            channel: channel("hall"),
            archived: true,
            by,
        },
        roles(RoleChange::Put {
            role: role("helper"),
            permissions: Permissions::EVERYONE,
        }),
        roles(RoleChange::Remove {
            role: role("helper"),
            proposed_ms: NOW,
        }),
        roles(RoleChange::Assign {
            user: user(5),
            number,
            roles: vec![role("helper")],
            proposed_ms: NOW,
        }),
        ManagementCommand::SetRetention(SetRetention {
            app: app.clone(),
            group: group.clone(),
            channel: channel("hall"),
            retention: values::retention(),
            by,
        }),
        ManagementCommand::SetLimits {
            app: app.clone(),
            group: group.clone(),
            limits: values::limits(),
        },
        ManagementCommand::SetListInterval {
            app: app.clone(),
            group: group.clone(),
            seconds: 30,
        },
    ]
}

fn removal() -> ManagementCommand {
    ManagementCommand::Remove(throng_state::command::RemoveMembers {
        app: app(),
        group: group("g"),
        members: vec![(user(5), UserNumber(5))],
        joined_after_ms: Some(NOW - 1),
        proposed_ms: NOW,
        note: note(),
    })
}

fn of_policies() -> [ManagementCommand; 3] {
    let (app, group) = (app(), group("g"));
    [
        ManagementCommand::SetDelivery(throng_state::command::SetDelivery {
            app: app.clone(),
            group: group.clone(),
            channel: Some(channel("hall")),
            settings: values::delivery(),
        }),
        ManagementCommand::SetReactions {
            app: app.clone(),
            group: group.clone(),
            allowed: Some(values::allowed_reactions()),
        },
        ManagementCommand::SetPresence {
            app,
            group,
            visible: true,
        },
    ]
}

fn of_access() -> Vec<ManagementCommand> {
    let (hall, number, user_group) = (channel("hall"), UserNumber(5), values::user_group());
    let changes = [
        AccessChange::SetList {
            channel: hall.clone(),
            private: true,
            roles: vec![role("helper")],
            user_groups: vec![user_group.clone()],
        },
        AccessChange::LetIn {
            channel: hall.clone(),
            members: vec![(user(5), number)],
        },
        AccessChange::PutOut {
            channel: hall.clone(),
            user: user(5),
            number,
        },
        AccessChange::PutUserGroup {
            user_group: user_group.clone(),
        },
        AccessChange::RemoveUserGroup {
            user_group: user_group.clone(),
        },
        AccessChange::Fill {
            user_group: user_group.clone(),
            members: vec![(user(5), number)],
        },
        AccessChange::TakeOut {
            user_group,
            user: user(5),
            number,
        },
        AccessChange::DeleteChannel {
            channel: hall.clone(),
            number: ChannelNumber(70_000),
        },
        AccessChange::SetDefault { channel: Some(hall) },
        AccessChange::SetClosed { closed: true },
        AccessChange::DeleteGroup { since: 3 },
    ];
    let command = |change| ManagementCommand::Access {
        app: app(),
        group: group("g"),
        change,
        proposed_ms: NOW,
        by: Some(UserNumber(2)),
    };
    changes.into_iter().map(command).collect()
}

fn message() -> [MessageCommand; 10] {
    let change = |change| {
        MessageCommand::Change(ChangeMessage {
            channel: ChannelNumber(70_000),
            claims: values::claims(),
            client_message_id: ClientMessageId(u64::MAX),
            first_attempt_ms: NOW - 1,
            proposed_ms: NOW,
            target: values::position(),
            change,
            note: Some(Box::new(note())),
            lock: Some(true),
            notify: true,
        })
    };
    [
        MessageCommand::Deliver {
            source: ShardId(1),
            number: 300,
            delivery: delivery(),
        },
        MessageCommand::Append(AppendMessage {
            channel: ChannelNumber(70_000),
            claims: values::claims(),
            client_message_id: ClientMessageId(u64::MAX),
            first_attempt_ms: NOW - 1,
            proposed_ms: NOW,
            body: Bytes::from_static(b"hello"),
            qualities: values::qualities(),
            expansion: values::expansion(),
        }),
        change(StoredChange {
            said: Change::Modify {
                body: Bytes::from_static(b"better"),
                mentions: Some(Box::new(values::mentions().said)),
            },
            found: values::mentions().found,
        }),
        change(Change::Recall.into()),
        change(Change::Delete.into()),
        change(StoredChange::from(Change::Expand {
            set: values::expansion(),
            remove: vec!["gone".to_owned()],
        })),
        MessageCommand::OutboxAcked {
            target: ShardId(102),
            through: 300,
        },
        MessageCommand::Sweep {
            channels: vec![ChannelNumber(70_000)],
            proposed_ms: NOW,
        },
        MessageCommand::Purge,
        super::diffusion::trim(),
    ]
}

fn session() -> [SessionCommand; 10] {
    let keep = |change| SessionCommand::Keep {
        app: app(),
        user: user(5),
        channel: ChannelNumber(70_000),
        change,
        inbox: Some((UserNumber(300), group("g"))),
    };
    [
        SessionCommand::Deliver {
            source: ShardId(101),
            number: 300,
            delivery: delivery(),
        },
        SessionCommand::Hide {
            app: app(),
            user: user(5),
            channel: ChannelNumber(70_000),
            epoch: Epoch(2),
            seqs: vec![Seq(1), Seq(300)],
            inbox: Some((UserNumber(300), group("g"))),
        },
        SessionCommand::Read {
            reads: vec![UserRead {
                app: app(),
                user: user(5),
                channel: ChannelNumber(70_000),
                position: Position {
                    epoch: Epoch(2),
                    seq: Seq(300),
                },
                generation: 1,
                back: true,
                inbox: Some((UserNumber(300), group("g"))),
                head: Seq(301),
            }],
        },
        SessionCommand::ReadAll {
            app: app(),
            user: user(5),
            shards: vec![(ShardId(101), 300)],
        },
        keep(ChannelPrefsChange::Pin(true)),
        keep(ChannelPrefsChange::Hide(values::position())),
        keep(ChannelPrefsChange::Draft(Bytes::from_static(b"draft"))),
        SessionCommand::Forget(DraftCleanupStep::Channels {
            channels: vec![ChannelNumber(70_000)],
            source: Some((ShardId(101), 300)),
        }),
        SessionCommand::Forget(DraftCleanupStep::Index),
        SessionCommand::Forget(DraftCleanupStep::Checked),
    ]
}

/// One delivery is enough here, because each kind has its own golden line.
fn delivery() -> Delivery {
    Delivery::Rights {
        app: app(),
        group: group("g"),
        version: 15,
    }
}
