//! The commands and records of reactions, threads and pins.

use throng_protocol::cluster::events::EventType;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, UserNumber};
use throng_protocol::model::{Annotations, ReactionAction, ThreadSummary};
use throng_state::Command;
use throng_state::command::{MessageCommand, ReactCommand};
use throng_state::record::{
    AnnotationsRecord, CountedReply, EventRecord, EventReference, IndexRecord, PinReference,
    ReactionCountEntry, ReactionReference, ReactorRecord, ReplyRecord, ThreadMentionRecord, ThreadRecord,
    UserThreadRecord,
};

use super::records::{Sample, of};
use super::values;
use crate::reactions::{named, reaction};
use crate::support::{NOW, user};
use crate::threads::{options, pin, reply};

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
    let mut reply = reply(2, 7, 300);
    let resolved = &mut options(&mut reply).replying;
    resolved.inboxes.push((UserNumber(301), ShardId(201)));
    (resolved.blockers, resolved.added) = (vec![UserNumber(302)], vec![UserNumber(303)]);
    (resolved.last_in_channel, resolved.is_imported) = (Seq(304), true);
    let (reply, pin) = (
        MessageCommand::Append(reply),
        MessageCommand::Pin(pin(2, 300, true)),
    );
    let update = MessageCommand::UpdateThread(crate::followed_threads::updating(2, 300, Some(true), 301));
    let others = [publish, reply, pin, update];
    changes.into_iter().chain(others).map(Command::Message)
}

pub fn annotations() -> Option<Box<Annotations>> {
    let mut annotations = Annotations::default();
    annotations.reactions.counts.push((named("👍"), 300));
    (annotations.reactions.revision, annotations.reactions.cleared) = (302, 301);
    annotations.edited_ms = NOW;
    (annotations.thread_root, annotations.pinned_ms) = (Some(Seq(303)), NOW);
    annotations.replies = ThreadSummary::new(304, Seq(305), NOW);
    annotations.attachments = crate::files::photo(2, 300).attachments().to_vec();
    annotations.boxed()
}

pub fn records() -> [Sample; 9] {
    let references = vec![EventReference::Pin(PinReference {
        kind: EventType::MessageUnpinned,
        channel: ChannelNumber(70_000),
        seq: Seq(301),
        target: Seq(9),
        by: Some((user(5), UserNumber(300))),
    })];
    let (inbox, at_ms) = (Some(ShardId(201)), NOW);
    let (_, pin_event) = of(EventRecord {
        at_ms,
        references,
        attribution: None,
    });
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
        attribution: None,
    });
    [
        of(AnnotationsRecord {
            counts: vec![ReactionCountEntry {
                reaction: named("👍"),
                generation: 2,
                count: 300,
            }],
            revision: 302,
            cleared: 301,
            unpublished: Some(303),
            published_ms: NOW,
            replies: 304,
            listed: Seq(305),
            pinned_ms: NOW,
        }),
        of(ReactorRecord {
            user: user(5),
            stamp: values::STAMP,
        }),
        of(IndexRecord {}),
        ("EventRecord reaction".to_owned(), event),
        ("EventRecord pin".to_owned(), pin_event),
        of(ReplyRecord {
            inbox,
            counted: Some(CountedReply {
                sender: UserNumber(300),
                is_thread_only: true,
            }),
        }),
        of(ThreadRecord { root: Seq(300) }),
        of(UserThreadRecord {
            follows: Some(true),
            is_participant: true,
            since: Seq(300),
            read: Seq(301),
            index: 302,
        }),
        of(ThreadMentionRecord {
            root: Seq(300),
            as_of: 301,
        }),
    ]
}
