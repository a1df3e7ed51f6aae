//! A sample of every request and reply about events and webhooks.

use throng_protocol::cluster::events::*;
use throng_protocol::cluster::{ClusterIdentity, Request};
use throng_protocol::ids::Seq;
use throng_protocol::model::{ReactionName, ReportReason};

use super::sample::Samples;
use super::values::*;

const AT: EventPosition = EventPosition {
    index: 300,
    offset: 2,
};

pub fn add(samples: &mut Samples) {
    samples.requests(requests(), Request::from);
    samples.requests(
        vec![EventStart::At(AT), EventStart::Time(NOW_MS), EventStart::End],
        |start| read(start).into(),
    );
    samples.requests(changes(), |change| change_webhook(change).into());
    samples.requests(progress(), |progress| {
        let expected = "b".to_owned();
        change_webhook(WebhookChange::Progress { expected, progress }).into()
    });
    samples.answers(replies(), |reply| Ok(reply.into()));
    samples.answers(subjects(), |subject| Ok(page(subject).into()));
    let states = vec![WebhookState::Active, WebhookState::Paused, WebhookState::Disabled];
    samples.answers(states, |state| Ok(webhooks(state).into()));
}

fn filter() -> EventFilter {
    EventFilter {
        // The types of cluster version 3, whose bytes are released.
        types: EventType::ALL[..18].to_vec(),
        groups: vec![group()],
    }
}

fn read(start: EventStart) -> EventsRequest {
    let query = EventQuery {
        start,
        filter: filter(),
        limit: 100,
        with_messages: true,
    };
    EventsRequest::Read {
        shard: SHARD,
        app: app(),
        query,
    }
}

fn change_webhook(change: WebhookChange) -> EventsRequest {
    EventsRequest::ChangeWebhook {
        app: app(),
        name: "w".to_owned(),
        change,
    }
}

fn requests() -> Vec<EventsRequest> {
    vec![
        EventsRequest::Overview,
        EventsRequest::ActiveWebhooks,
        EventsRequest::IsRecording {
            shard: SHARD,
            app: app(),
        },
        read(EventStart::End),
        EventsRequest::Webhooks {
            app: app(),
            name: Some("w".to_owned()),
        },
        change_webhook(WebhookChange::Delete),
    ]
}

fn changes() -> Vec<WebhookChange> {
    let text = str::to_owned;
    vec![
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
            previous_until_ms: NOW_MS,
        },
        WebhookChange::Progress {
            expected: text("b"),
            progress: progress().remove(0),
        },
    ]
}

fn error() -> WebhookError {
    WebhookError {
        at_ms: NOW_MS,
        text: "e".to_owned(),
    }
}

fn progress() -> Vec<WebhookProgress> {
    let pending_since_ms = Some(NOW_MS);
    vec![
        WebhookProgress::Advanced {
            filter: filter(),
            cursor: "c".to_owned(),
            delivered: 3,
            pending_since_ms,
        },
        WebhookProgress::Failed {
            revision: 9,
            failures: 2,
            error: error(),
            is_permanent: true,
            pending_since_ms,
        },
    ]
}

fn subjects() -> Vec<EventSubject> {
    let message = Box::new(MessageEvent {
        group: group(),
        channel: channel(),
        epoch: EPOCH,
        seq: Seq(9),
        target: Seq(4),
        by: Some((user(), NUMBER)),
        message: entries().pop(),
    });
    let reason = Some(ReportReason::Spam);
    vec![
        EventSubject::Message(message.clone()),
        EventSubject::Reaction {
            message: message.clone(),
            reaction: ReactionName::new("👍").unwrap(),
            revision: 5,
            count: 3,
        },
        EventSubject::Report { message, reason },
        EventSubject::Member {
            group: group(),
            user: user(),
            number: NUMBER,
            muted_until_ms: NOW_MS,
            roles: vec![role()],
        },
        EventSubject::Group {
            group: group(),
            channel: Some(channel()),
            epoch: EPOCH,
        },
        EventSubject::User(NUMBER),
        EventSubject::Suspension {
            user: user(),
            number: NUMBER,
            until_ms: NOW_MS,
        },
        EventSubject::Profile {
            user: user(),
            number: NUMBER,
            profile: Box::new(super::profiles::profile().applied_to(&Default::default())),
        },
    ]
}

fn page(subject: EventSubject) -> EventsReply {
    let events = vec![Event {
        position: AT,
        at_ms: NOW_MS,
        kind: EventType::UserErased,
        subject,
        attribution: Some(Box::new(attribution())),
    }];
    EventsReply::Page(EventPage {
        events,
        next: AT,
        has_more: true,
    })
}

fn webhooks(state: WebhookState) -> EventsReply {
    EventsReply::Webhooks(vec![Webhook {
        name: "w".to_owned(),
        revision: 9,
        url: "u".to_owned(),
        filter: filter(),
        secret: "s".to_owned(),
        previous_secret: Some(("p".to_owned(), NOW_MS)),
        state,
        cursor: "c".to_owned(),
        delivered: 300,
        failures: 2,
        last_error: Some(error()),
        pending_since_ms: Some(NOW_MS),
    }])
}

fn replies() -> Vec<EventsReply> {
    vec![
        EventsReply::Overview(EventsOverview {
            identity: ClusterIdentity::derive(&[1; 32], 2, &[3; 32]),
            shards: vec![SHARD],
            now_ms: NOW_MS,
            retention_ms: 300,
        }),
        EventsReply::ActiveWebhooks(vec![ActiveWebhook {
            app: app(),
            name: "w".to_owned(),
            revision: 9,
        }]),
        EventsReply::IsRecording(true),
        page(EventSubject::User(NUMBER)),
        EventsReply::Expired { through_ms: NOW_MS },
        EventsReply::Ahead,
        webhooks(WebhookState::Active),
    ]
}
