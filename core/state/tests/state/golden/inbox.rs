//! The commands and records of inboxes.

use throng_protocol::cluster::inbox::{InboxRow, InboxState};
use throng_protocol::ids::{Seq, UserNumber};
use throng_state::Command;
use throng_state::command::InboxCommand;
use throng_state::record::{
    InboxBlockRecord, InboxExpiryRecord, InboxPointerRecord, InboxPurgedRecord, InboxWatermarksRecord,
};

use super::records::{Sample, of};
use crate::inbox::{SOURCE, batch, chat, expire, position, refer};
use crate::support::NOW;

pub fn name(command: &InboxCommand) -> &'static str {
    match command {
        InboxCommand::Store { .. } => "session inbox store",
        InboxCommand::Expire { .. } => "session inbox expire",
    }
}

pub fn commands() -> [Command; 2] {
    [
        batch(7, vec![refer(300, 70_000, 4..9, InboxState::Removed)]),
        expire(NOW),
    ]
}

pub fn records() -> Vec<Sample> {
    let row = InboxRow {
        version: 8,
        channel: chat(70_000),
        floor: Seq(2),
        head: Seq(300),
        state: InboxState::Uncapped,
    };
    vec![
        of(InboxBlockRecord { rows: vec![row] }),
        of(InboxPointerRecord { block: 300 }),
        of(InboxPurgedRecord { version: 300 }),
        of(InboxExpiryRecord {
            due_ms: NOW,
            rows: vec![(UserNumber(300), 8)],
        }),
        of(InboxWatermarksRecord {
            watermarks: [(SOURCE, position(300))].into(),
        }),
    ]
}
