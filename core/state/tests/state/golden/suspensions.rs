//! The commands and records of suspensions.

use throng_protocol::ids::{Ts, UserNumber};
use throng_state::Command;
use throng_state::command::{AnnounceSuspension, ManagementCommand, MessageCommand, SuspensionCleanup};
use throng_state::record::{
    EventRecord, EventReference, SuspensionChangeRecord, SuspensionCursorRecord, SuspensionRecord,
};

use super::records::{Sample, of};
use crate::support::{NOW, app, note, user};
use crate::suspensions::{scan_step, suspend};

const NUMBER: UserNumber = UserNumber(300);
const POSITION: Ts = Ts(70_000);

fn change() -> SuspensionRecord {
    SuspensionRecord {
        user: user(5),
        number: NUMBER,
        position: POSITION,
        until_ms: NOW,
        note: note(),
    }
}

pub fn commands() -> [Command; 4] {
    let announcement = AnnounceSuspension {
        app: app(),
        change: change(),
    };
    let cleanup = SuspensionCleanup {
        position: POSITION,
        app: app(),
        number: NUMBER,
        from_ms: NOW - 1,
        until_ms: NOW,
    };
    [
        suspend(300, NOW + 1, 600, NOW),
        Command::Management(ManagementCommand::AnnounceSuspension(Box::new(announcement))),
        Command::Message(MessageCommand::QueueCleanup(Box::new(cleanup))),
        scan_step(),
    ]
}

pub fn records() -> [Sample; 4] {
    let (_, event) = of(EventRecord {
        at_ms: NOW - 1,
        references: vec![EventReference::Suspension {
            user: user(5),
            number: NUMBER,
            until_ms: NOW,
        }],
        attribution: None,
    });
    [
        of(change()),
        of(SuspensionChangeRecord {
            app: app(),
            number: NUMBER,
            until_ms: NOW,
            delete_from_ms: Some(NOW - 1),
        }),
        of(SuspensionCursorRecord { position: POSITION }),
        ("EventRecord suspension".to_owned(), event),
    ]
}
