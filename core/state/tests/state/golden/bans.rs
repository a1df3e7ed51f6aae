//! The commands, delivery and records of bans.

use throng_protocol::cluster::bans::BanUsers;
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_state::Command;
use throng_state::command::{BanCommand, ManagementCommand, MessageCommand};
use throng_state::outbox::{Delivery, MessageDeletion};
use throng_state::record::{
    BanCountRecord, BanExpiryRecord, BanRecord, MessageScanRecord, ScanPhase, ScanTargetRecord,
};

use super::records::{Sample, of};
use crate::support::{NOW, app, group, note, user};

pub fn name(command: &BanCommand) -> &'static str {
    match command {
        BanCommand::Ban { .. } => "ban",
        BanCommand::Unban { .. } => "unban",
        BanCommand::Expire { .. } => "expire bans",
    }
}

pub fn commands() -> Vec<Command> {
    let (number, by, proposed_ms) = (UserNumber(300), Some(UserNumber(2)), NOW);
    let request = BanUsers {
        users: vec![(user(5), number)],
        by,
        until_ms: NOW + 1,
        delete_messages_s: 600,
        is_bulk: true,
        joined_after_ms: Some(NOW - 1),
        note: note(),
        is_locked: true,
    };
    let management = [
        BanCommand::Ban {
            app: app(),
            group: group("g"),
            request,
            proposed_ms,
        },
        BanCommand::Unban {
            app: app(),
            group: group("g"),
            number,
            by,
            proposed_ms,
            note: note(),
        },
        BanCommand::Expire { proposed_ms },
    ];
    let scan = MessageCommand::ScanMessages {
        app: app(),
        group: group("g"),
        proposed_ms,
    };
    let management = management.map(|command| Command::Management(ManagementCommand::Bans(command)));
    management.into_iter().chain([Command::Message(scan)]).collect()
}

pub fn deliveries() -> [Delivery; 2] {
    let deletion = Box::new(MessageDeletion {
        app: app(),
        group: group("g"),
        version: 15,
        users: vec![(UserNumber(300), 14)],
        from_ms: NOW,
        channels: vec![ChannelNumber(70_000)],
    });
    [
        Delivery::DeleteMessages(deletion.clone()),
        Delivery::DeleteMessagesBy(deletion, UserNumber(2)),
    ]
}

pub fn records() -> [Sample; 8] {
    let scan = |suffix, phase| {
        let (name, encode) = of(MessageScanRecord {
            from_ms: NOW,
            channels: vec![(ChannelNumber(70_000), Some(Seq(300)))],
            is_started: true,
            phase,
        });
        (format!("{name}{suffix}"), encode)
    };
    [
        of(BanRecord {
            name: user(5),
            until_ms: NOW,
            is_counted: true,
            attribution: Some(super::values::attribution()),
            is_locked: true,
        }),
        of(BanCountRecord {
            bans: 300,
            names: 200,
        }),
        of(BanExpiryRecord {}),
        scan("", ScanPhase::Entries),
        scan(" channels", ScanPhase::Channels(ChannelNumber(70_001))),
        scan(" reports", ScanPhase::Reports("key".into())),
        scan(" reactions", ScanPhase::Reactions("key".into())),
        of(ScanTargetRecord {
            from_ms: NOW,
            fence_index: 400,
            until_ms: Some(NOW + 1),
            by: UserNumber(2),
        }),
    ]
}
