//! The commands and records of reactions.

use throng_protocol::cluster::events::EventType;
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::model::{Annotations, ReactionAction};
use throng_state::Command;
use throng_state::command::{MessageCommand, ReactCommand};
use throng_state::record::{
    EventRecord, EventReference, IndexRecord, LiveCount, LiveRecord, ReactionReference, ReactorRecord,
};

use super::records::{Sample, of};
use super::values;
use crate::reactions::{named, reaction};
use crate::support::{NOW, user};

pub fn name(command: &ReactCommand) -> &'static str {
    match command.action {
        ReactionAction::Add => "add reaction",
        ReactionAction::Remove => "remove reaction",
        ReactionAction::Clear => "clear reaction",
    }
}

pub fn commands() -> impl Iterator<Item = Command> {
    let changes = [ReactionAction::Add, ReactionAction::Remove, ReactionAction::Clear].map(|action| {
        MessageCommand::React(ReactCommand {
            claims: values::claims(),
            ..reaction(2, 300, "👍", action)
        })
    });
    let publish = MessageCommand::Publish {
        messages: vec![(ChannelNumber(70_000), Seq(300))],
        proposed_ms: NOW,
    };
    changes.into_iter().chain([publish]).map(Command::Message)
}

pub fn annotations() -> Option<Box<Annotations>> {
    let mut annotations = Annotations::default();
    annotations.reactions.counts.push((named("👍"), 300));
    (annotations.reactions.revision, annotations.reactions.cleared) = (302, 301);
    annotations.edited_ms = NOW;
    annotations.boxed()
}

pub fn records() -> [Sample; 4] {
    let (_, event) = of(EventRecord {
        at_ms: NOW,
        references: vec![EventReference::Reaction(ReactionReference {
            kind: EventType::ReactionCleared,
            channel: ChannelNumber(70_000),
            seq: Seq(9),
            by: Some((user(5), UserNumber(300))),
            reaction: named("👍"),
            revision: 302,
            count: 301,
        })],
    });
    [
        of(LiveRecord {
            counts: vec![LiveCount {
                reaction: named("👍"),
                generation: 2,
                count: 300,
            }],
            revision: 302,
            cleared: 301,
            unpublished: Some(303),
            published_ms: NOW,
        }),
        of(ReactorRecord { user: user(5) }),
        of(IndexRecord {}),
        ("EventRecord reaction".to_owned(), event),
    ]
}
