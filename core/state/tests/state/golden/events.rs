//! The commands and records of events and webhooks.

use bytes::Bytes;
use throng_protocol::cluster::events::{
    EventFilter, EventType, Webhook, WebhookChange, WebhookError, WebhookProgress, WebhookState,
};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, UserNumber};
use throng_state::Command;
use throng_state::command::{Cause, EventsCommand};
use throng_state::erasure::{Step, Subject, Task};
use throng_state::events::Stream;
use throng_state::record::{
    ClosedLogRecord, EventRecord, EventReference, EventsTrimmedRecord, WebhookRecord,
};

use super::records::{Sample, of};
use crate::support::{NOW, app, append, channel, group, join, message, role, user};

fn filter() -> EventFilter {
    EventFilter {
        // The types of cluster version 3, whose bytes are released.
        types: EventType::ALL[..18].to_vec(),
        groups: vec![group("g")],
    }
}

fn error() -> WebhookError {
    WebhookError {
        at_ms: NOW,
        text: "e".to_owned(),
    }
}

pub fn name(command: &EventsCommand) -> &'static str {
    match command {
        EventsCommand::Record(record) => match record.cause {
            Cause::Management(_) => "events record management",
            Cause::Message(_) => "events record message",
            Cause::Erase(_) => "events record erase",
        },
        EventsCommand::Trim { .. } => "events trim",
        EventsCommand::Webhook { change, .. } => match change {
            WebhookChange::Put { .. } => "webhook put",
            WebhookChange::Delete => "webhook delete",
            WebhookChange::SetPaused(_) => "webhook pause",
            WebhookChange::Seek { .. } => "webhook seek",
            WebhookChange::Rotate { .. } => "webhook rotate",
            WebhookChange::Progress { progress, .. } => match progress {
                WebhookProgress::Advanced { .. } => "webhook advanced",
                WebhookProgress::Failed { .. } => "webhook failed",
            },
        },
    }
}

pub fn commands() -> Vec<Command> {
    let subject = Subject {
        app: app(),
        user: user(5),
        number: UserNumber(300),
        messages: true,
    };
    let erase = Command::Erase(Step {
        task: Task::Scrub,
        subjects: vec![subject],
        cursor: Bytes::new(),
        proposed_ms: NOW,
    });
    let recorded = [join("g", 2), append(&message(2, 7, "hi")), erase];
    let recorded = recorded
        .iter()
        .filter_map(|command| command.with_events(|_| true, || NOW));
    let text = str::to_owned;
    let progress = |progress| WebhookChange::Progress {
        expected: text("b"),
        progress,
    };
    let changes = [
        WebhookChange::Put {
            url: text("u"),
            filter: filter(),
            secret: text("s"),
            cursor: text("c"),
        },
        WebhookChange::Delete,
        WebhookChange::SetPaused(true),
        WebhookChange::Seek {
            expected: Some(text("b")),
            cursor: text("c"),
        },
        WebhookChange::Rotate {
            secret: text("s"),
            previous_until_ms: NOW,
        },
        progress(WebhookProgress::Advanced {
            filter: filter(),
            cursor: text("c"),
            delivered: 3,
            pending_since_ms: Some(NOW),
        }),
        progress(WebhookProgress::Failed {
            revision: 9,
            failures: 2,
            error: error(),
            is_permanent: true,
            pending_since_ms: Some(NOW),
        }),
    ];
    let webhooks = changes.map(|change| EventsCommand::Webhook {
        app: app(),
        name: text("w"),
        change,
    });
    let trim = EventsCommand::Trim {
        stream: Stream::of(&app()),
        before_ms: NOW,
    };
    recorded
        .chain(webhooks.into_iter().chain([trim]).map(Command::Events))
        .collect()
}

pub fn records() -> Vec<Sample> {
    let references = vec![
        EventReference::Message {
            kind: EventType::MessageEdited,
            channel: ChannelNumber(70_000),
            seq: Seq(9),
            target: Seq(4),
        },
        EventReference::Members {
            kind: EventType::MemberMuted,
            group: group("g"),
            members: vec![(user(5), UserNumber(300))],
            muted_until_ms: NOW,
            roles: vec![role("host")],
        },
        EventReference::Group {
            kind: EventType::ChannelDeleted,
            group: group("g"),
            channel: Some(channel("c")),
            epoch: Epoch(2),
        },
        EventReference::Erased(UserNumber(300)),
        EventReference::Closed(vec![ChannelNumber(70_000)]),
    ];
    let webhook = Webhook {
        name: "w".to_owned(),
        revision: 9,
        url: "u".to_owned(),
        filter: filter(),
        secret: "s".to_owned(),
        previous_secret: Some(("p".to_owned(), NOW)),
        state: WebhookState::Disabled,
        cursor: "c".to_owned(),
        delivered: 300,
        failures: 2,
        last_error: Some(error()),
        pending_since_ms: Some(NOW),
    };
    let (_, scrubbed) = of(EventRecord {
        at_ms: NOW,
        references: vec![EventReference::Scrubbed {
            kind: EventType::MessageExpanded,
            channel: ChannelNumber(70_000),
            seq: Seq(300),
        }],
        attribution: None,
    });
    vec![
        of(EventRecord {
            at_ms: NOW,
            references,
            attribution: Some(Box::new(super::values::attribution())),
        }),
        ("EventRecord scrubbed".to_owned(), scrubbed),
        of(EventsTrimmedRecord {
            index: 300,
            at_ms: NOW,
        }),
        of(ClosedLogRecord {
            group: group("g"),
            channel: channel("c"),
            epoch: Epoch(2),
        }),
        of(WebhookRecord { webhook }),
    ]
}
