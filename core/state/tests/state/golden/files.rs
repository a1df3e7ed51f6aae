//! The commands and records of attachments.

use throng_protocol::ids::Seq;
use throng_state::Command;
use throng_state::command::MessageCommand;
use throng_state::files::{FileCommand, FileRecord, FileState, Queue};

use super::records::{Sample, of};
use crate::files::{photo, upload};
use crate::support::{NOW, app, group};

pub fn name(command: &FileCommand) -> &'static str {
    match command {
        FileCommand::Record(_) => "record upload",
        FileCommand::Stored(_) => "store upload",
        FileCommand::Advance { .. } => "advance files",
    }
}

pub fn commands() -> impl Iterator<Item = Command> {
    let advance = FileCommand::Advance {
        queue: Queue::SecondDeletion,
        files: vec![upload(2, 300).file()],
        proposed_ms: NOW,
    };
    let uploads = [FileCommand::Record, FileCommand::Stored].map(|step| step(upload(2, 300)));
    let files = uploads.into_iter().chain([advance]).map(MessageCommand::Files);
    files
        .chain([MessageCommand::Append(photo(2, 300))])
        .map(Command::Message)
}

pub fn record() -> Sample {
    of(FileRecord {
        app: app(),
        group: group("g"),
        size: 300,
        media_type: "image/png".to_owned(),
        state: FileState::Bound(Seq(301)),
        since_ms: NOW,
    })
}
