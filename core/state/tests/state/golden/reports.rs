//! The commands and records of reports.

use throng_protocol::cluster::reports::{ReportChange, Reporter};
use throng_protocol::ids::{ChannelNumber, Seq, Ts, UserNumber};
use throng_protocol::model::ReportReason;
use throng_state::Command;
use throng_state::command::{MessageCommand, ReportCommand};
use throng_state::record::{
    EventRecord, EventReference, EvidenceRecord, QueuedReportRecord, ReportRecord, ReportReference,
    VersionRef,
};

use super::records::{Sample, of};
use super::values;
use crate::support::{NOW, app, group, in_epoch, note, user};

pub fn name(command: &ReportCommand) -> &'static str {
    match command.change {
        ReportChange::Add(_) => "report",
        ReportChange::Close => "close report",
    }
}

pub fn commands() -> [Command; 3] {
    let [add, close] = [ReportChange::Add(ReportReason::Spam), ReportChange::Close].map(|change| {
        Command::Message(MessageCommand::Report(ReportCommand {
            channel: ChannelNumber(70_000),
            position: in_epoch(2, 300),
            claims: values::claims(),
            proposed_ms: NOW,
            change,
            keeps_evidence: true,
            note: note(),
        }))
    });
    let expire = MessageCommand::ExpireEvidence {
        app: app(),
        before_ms: NOW - 1,
        proposed_ms: NOW,
    };
    [add, close, Command::Message(expire)]
}

pub fn records() -> [Sample; 4] {
    let number = UserNumber(300);
    let reporter = |reason: &ReportReason| Reporter {
        user: user(5),
        number,
        reason: *reason,
        stamp: values::STAMP,
    };
    let (_, event) = of(EventRecord {
        at_ms: NOW,
        references: vec![EventReference::Report(ReportReference {
            channel: ChannelNumber(70_000),
            seq: Seq(9),
            by: Some((user(5), number)),
            reason: Some(ReportReason::Spam),
        })],
        attribution: None,
    });
    [
        of(ReportRecord {
            app: app(),
            group: group("g"),
            ts: Ts::from_millis(NOW),
            reporters: ReportReason::ALL.iter().map(reporter).collect(),
            readers: Some(vec![number]),
            sender: Some((user(2), UserNumber(2))),
            has_unrecorded: true,
            versions: vec![VersionRef {
                ts: Ts::from_millis(NOW + 1),
                reporter: number,
                digest: [8; 16],
                bytes: 5,
            }],
            content_type: "text".to_owned(),
            attachments: crate::files::photo(2, 300).attachments().to_vec(),
        }),
        of(EvidenceRecord {
            body: "hello".into(),
            is_truncated: true,
        }),
        of(QueuedReportRecord {
            first_reporter: number,
        }),
        ("EventRecord report".to_owned(), event),
    ]
}
