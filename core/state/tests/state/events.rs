//! Events: their derivation from commands, their cost, paging, retention, and the records of webhooks.

use bytes::Bytes;
use proptest::prelude::*;
use throng_protocol::cluster::events::{
    Event, EventFilter, EventPage, EventPosition, EventQuery, EventStart, EventSubject, EventType,
    EventsReply, MessageEvent, WEBHOOKS_PER_APP_MAX, Webhook, WebhookChange, WebhookError, WebhookProgress,
    WebhookState,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, Seq, UserNumber};
use throng_protocol::model::{AccessChange, Change, Hole, MessageOptions, Permissions, StoredOptions};
use throng_protocol::placement::Plane;
use throng_state::command::{EventsCommand, MessageCommand};
use throng_state::erasure::Task;
use throng_state::events::Stream;
use throng_state::record::{EventRecord, EventReference, Record};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, keys, query};

use crate::changes::{command, expand, modify};
use crate::support::*;

const START: EventStart = EventStart::At(EventPosition { index: 0, offset: 0 });

fn read(shard: &MapView, start: EventStart, filter: &EventFilter, limit: u32) -> EventsReply {
    let query = EventQuery {
        start,
        filter: filter.clone(),
        limit,
        with_messages: true,
    };
    query::events(shard, &app(), &query).expect("readable")
}

fn page(shard: &MapView, start: EventStart, filter: &EventFilter, limit: u32) -> EventPage {
    match read(shard, start, filter, limit) {
        EventsReply::Page(page) => page,
        other => panic!("{other:?}"),
    }
}

/// All events from a start on, read in pages.
pub fn all(shard: &MapView, mut start: EventStart, filter: &EventFilter, limit: u32) -> Vec<Event> {
    let mut events = Vec::new();
    loop {
        let page = page(shard, start, filter, limit);
        assert!(page.events.len() <= limit as usize);
        events.extend(page.events);
        if !page.has_more {
            return events;
        }
        assert_ne!(start, EventStart::At(page.next), "a page makes no progress");
        start = EventStart::At(page.next);
    }
}

pub fn describe(event: &Event) -> String {
    let subject = match &event.subject {
        EventSubject::Message(event) => format!("{} {} of {}", event.channel, event.seq, event.target),
        EventSubject::Member { user, roles, .. } => roles
            .iter()
            .fold(user.to_string(), |text, role| format!("{text} {role}")),
        EventSubject::Group { group, channel, .. } => {
            channel.as_ref().map_or(group.to_string(), ToString::to_string)
        }
        EventSubject::User(number) => number.to_string(),
        EventSubject::Suspension { user, .. } => user.to_string(),
        EventSubject::Profile { user, profile, .. } => format!("{user} {}", profile.display_name),
        EventSubject::Report { message, .. } | EventSubject::Reaction { message, .. } => {
            format!("{} {}", message.channel, message.target)
        }
    };
    format!("{} {subject}", event.kind.name())
}

/// Applies a command with events on, and returns its events. A repetition must have none.
pub fn caused(shard: &mut MapView, command: &Command) -> Vec<String> {
    let start = EventStart::At(EventPosition {
        index: shard.index + 1,
        offset: 0,
    });
    let reply = shard.reply(&recorded(command));
    assert!(!matches!(reply, Reply::Refused { .. }), "{reply:?}");
    let events = all(shard, start, &EventFilter::default(), 100);
    shard.reply(&recorded(command));
    assert_eq!(
        all(shard, start, &EventFilter::default(), 100),
        events,
        "{command:?} was repeated"
    );
    events.iter().map(describe).collect()
}

fn change(id: u64, target: u64, change: Change) -> Command {
    command(&moderation(id, target, change.into()))
}

fn messages(shard: &MapView, start: EventStart) -> Vec<MessageEvent> {
    let of_message = |event: Event| match event.subject {
        EventSubject::Message(event) => *event,
        other => panic!("{other:?}"),
    };
    all(shard, start, &EventFilter::default(), 100)
        .into_iter()
        .map(of_message)
        .collect()
}

/// A step that erases user 2 with all messages.
fn erase_all(task: Task) -> Command {
    Command::Erase(erasure(task, &[2], true))
}

fn trim(shard: &mut MapView, before_ms: u64) {
    let stream = Stream::of(&app());
    let command = Command::Events(EventsCommand::Trim { stream, before_ms });
    while shard.reply(&command) == (Reply::Purged { more: true }) {}
}

#[test]
fn each_management_command_has_its_events_once() {
    let mut shard = shard_at(Plane::Management, 3);
    let remove = remove(&[5, 6, 9], None);
    let joined = [2, 3, 4, 5, 6]
        .map(|number| format!("member.joined user-{number}"))
        .join(", ");
    for (command, expected) in [
        (create_group("g", 1), "group.created g, member.joined user-1"),
        (create_private("g", "c", true), "channel.created c"),
        (join_all("g", &[1, 2, 3, 3, 4, 5, 6]), &joined),
        (join("g", 7), "member.joined user-7"),
        (put_role("host", Permissions::ALL), "group.changed g"),
        (assign(3, &["host"]), "member.roles_changed user-3 host"),
        (put_user_group("staff"), "group.changed g"),
        (fill("staff", &[3]), "group.changed g"),
        (let_in("c", &[3]), "channel.changed c"),
        (archive("c", true), "channel.changed c"),
        (mute("g", 2, NOW + 1, None), "member.muted user-2"),
        (mute("g", 2, 0, None), "member.unmuted user-2"),
        (leave("g", 3), "member.left user-3"),
        (kick("g", 4, None), "member.removed user-4"),
        (remove, "member.removed user-5, member.removed user-6"),
        (
            access(AccessChange::SetClosed { closed: true }),
            "group.changed g",
        ),
    ] {
        assert_eq!(caused(&mut shard, &command).join(", "), expected);
    }
    let deletion = delete_channel("c", channel_number(&shard, "c").expect("it exists"));
    assert_eq!(caused(&mut shard, &deletion), ["channel.deleted c"]);
    assert_eq!(caused(&mut shard, &delete_group(1)), ["group.deleted g"]);
    refused(&mut shard, &recorded(&join("g", 8)), Code::GroupUnknown);
}

#[test]
fn an_event_shows_its_message_as_it_is_now() {
    let mut shard = message_shard_at(1, 3);
    let (edit, expand) = (modify("edited"), expand(&[("k", "v")], &[]));
    for (command, expected) in [
        (append(&message(1, 1, "first")), "message.created c1 1 of 1"),
        (append(&message(1, 2, "secret")), "message.created c1 2 of 2"),
        (append(&message(2, 3, "spam")), "message.created c1 3 of 3"),
        (change(4, 1, edit), "message.edited c1 4 of 1"),
        (change(5, 1, expand), "message.expanded c1 5 of 1"),
        (change(6, 2, Change::Recall), "message.recalled c1 6 of 2"),
        (change(7, 3, Change::Delete), "message.deleted c1 7 of 3"),
    ] {
        assert_eq!(caused(&mut shard, &command), [expected]);
    }
    let shown = messages(&shard, START)
        .into_iter()
        .map(|event| event.message.expect("it is kept"));
    let shown: Vec<(Bytes, Hole)> = shown.map(|entry| (entry.body, entry.hole)).collect();
    let edited = (Bytes::from_static(b"edited"), Hole::None);
    let [recalled, deleted] = [Hole::Recalled, Hole::Deleted].map(|hole| (Bytes::new(), hole));
    let expected = [
        &edited, &recalled, &deleted, &edited, &edited, &recalled, &deleted,
    ];
    assert!(shown.iter().eq(expected), "{shown:?}");
    assert_eq!(messages(&shard, START)[6].by, Some((user(1), UserNumber(1))));
}

#[test]
fn a_message_writes_one_more_record_of_at_most_64_bytes() {
    let command = append(&message(1, 1, &"x".repeat(10_000)));
    assert_eq!(
        command.with_events(|_| false, || NOW),
        None,
        "with events off, the log entry is as before"
    );
    let (_, off) = message_shard_at(1, 3).run(&command);
    let (_, on) = message_shard_at(1, 3).run(&recorded(&command));
    let (Some(Effect::Put { key, value }), rest) = (on.last(), &on[..on.len() - 1]) else {
        panic!("{on:?}")
    };
    assert_eq!(rest, off);
    let (channel, seq) = (ChannelNumber(u64::MAX), Seq(u64::MAX));
    let largest = EventRecord {
        at_ms: 1 << 48,
        references: vec![EventReference::Message {
            kind: EventType::MessageEdited,
            channel,
            seq,
            target: seq,
        }],
        attribution: None,
    };
    assert_eq!(
        [value, &largest.encode(ClusterVersion::V3)].map(|value| key.len() + value.len()),
        [30, 58]
    );
}

#[test]
fn a_batch_of_members_is_one_reference() {
    let mut shard = shard_at(Plane::Management, 3);
    shard.reply(&create_group("g", 1));
    shard.reply(&recorded(&join_all("g", &(2..502).collect::<Vec<u64>>())));
    let key = keys::event(Stream::of(&app()), shard.index);
    let record = EventRecord::decode(&key, &shard.records[&key]).expect("it decodes");
    assert_eq!(record.references.len(), 1);
    let inside = EventStart::At(EventPosition {
        index: shard.index,
        offset: 498,
    });
    let rest: Vec<String> = all(&shard, inside, &EventFilter::default(), 1)
        .iter()
        .map(describe)
        .collect();
    assert_eq!(rest, ["member.joined user-500", "member.joined user-501"]);
}

#[test]
fn an_app_reads_only_its_own_events() {
    let mut shard = message_shard_at(1, 3);
    shard.reply(&recorded(&append(&message(1, 1, "mine"))));
    let query = EventQuery {
        start: START,
        filter: EventFilter::default(),
        limit: 10,
        with_messages: true,
    };
    for other in ["a", "ap", "app2", "z"] {
        let found = query::events(&shard, &AppId::new(other).expect("valid"), &query).expect("readable");
        assert_eq!(found, EventsReply::Page(EventPage::default()));
    }
}

#[test]
fn an_erasure_has_events_and_removes_the_name_from_earlier_ones() {
    let mut shard = shard_at(Plane::Management, 3);
    for command in [
        add_range(1, 9),
        register(1),
        register(2),
        create_group("g", 1),
        join_all("g", &[2, 3]),
    ] {
        shard.reply(&recorded(&command));
    }
    let erased = throng_protocol::cluster::erased_user();
    assert_eq!(
        caused(&mut shard, &erase_all(Task::Leave)),
        [format!("member.removed {erased}")]
    );
    assert_eq!(caused(&mut shard, &erase_all(Task::Release)), ["user.erased 2"]);
    let before_scrub = all(&shard, START, &EventFilter::default(), 2);
    assert_eq!(describe(&before_scrub[2]), format!("member.joined {erased}"));
    // Events are off by now.
    shard.reply(&erase_all(Task::Scrub));
    assert_eq!(all(&shard, START, &EventFilter::default(), 2), before_scrub);
    assert!(!has_text(&shard, "user-2"));

    let mut shard = message_shard_at(2, 3);
    for (id, channel) in [(1, 1), (2, 2), (3, 1)] {
        let mut message = message(2, id, "mine");
        message.channel = ChannelNumber(channel);
        shard.reply(&append(&message));
    }
    let deleted = [
        "message.deleted c1 3 of 1",
        "message.deleted c1 4 of 2",
        "message.deleted c2 2 of 1",
    ];
    assert_eq!(caused(&mut shard, &erase_all(Task::Scrub)), deleted);
}

#[test]
fn an_erasure_has_an_event_for_each_message_of_others_that_it_rewrites() {
    for (level, expected) in [
        (3, &["message.deleted c1 7 of 5"][..]),
        (
            4,
            &[
                "message.deleted c1 7 of 5",
                "message.edited c1 1 of 1",
                "message.edited c1 2 of 2",
                "message.expanded c1 3 of 3",
            ],
        ),
    ] {
        let mut shard = message_shard_at(1, level);
        let mut said = [(); 3].map(|()| MessageOptions::default());
        (said[0].mentions.users, said[1].targets) = (vec![user(2)], vec![user(2)]);
        for (id, said) in (1..).zip(said) {
            let target_numbers = said.targets.iter().map(|_| UserNumber(2)).collect();
            let mut message = message(1, id, "theirs");
            message.qualities = Some(Box::new(StoredOptions {
                target_numbers,
                ..said.into()
            }));
            shard.reply(&append(&message));
        }
        let react = |id, target| {
            let key = format!("like/{}", user(2));
            let mut command = change(id, target, expand(&[(&key, "1")], &[]));
            if let Command::Message(MessageCommand::Change(change)) = &mut command {
                (change.claims.user, change.claims.number) = (user(2), UserNumber(2));
            }
            command
        };
        for command in [
            react(4, 3),
            append(&message(2, 5, "mine")),
            react(6, 5),
            erase_all(Task::Mark),
        ] {
            shard.reply(&command);
        }
        assert_eq!(caused(&mut shard, &erase_all(Task::Scrub)), expected);
        for event in messages(&shard, START) {
            let shown = format!("{:?}", event.message.expect("the current message"));
            assert!(event.by.is_none() && !shown.contains(user(2).as_str()), "{shown}");
        }
    }
}

#[test]
fn an_erasure_removes_the_name_from_the_initial_extensions_of_a_message_that_stays() {
    let (mut shard, name) = (message_shard(1), user(2).to_string());
    shard.reply(&Command::Raise { level: 4 });
    let kept = ("colour".to_owned(), "red".to_owned());
    let mut own = message(2, 1, "mine");
    own.expansion = vec![
        ("author".to_owned(), name.clone()),
        kept.clone(),
        (format!("like/{name}"), "1".to_owned()),
    ];
    shard.reply(&append(&own));
    let [mark, scrub] = [Task::Mark, Task::Scrub].map(|task| erase(task, 2));
    shard.reply(&mark);
    assert_eq!(caused(&mut shard, &scrub), ["message.expanded c1 1 of 1"]);
    let message = messages(&shard, START).remove(0).message.expect("it stays");
    assert_eq!(message.expansion, [kept]);
}

#[test]
fn the_events_of_a_deleted_group_keep_its_names_until_they_expire() {
    let mut shard = message_shard_at(1, 3);
    shard.reply(&recorded(&append(&message(1, 1, "gone"))));
    take(&mut shard, group_deletion_delivery(vec![ChannelNumber(1)]));
    let [event] = &messages(&shard, START)[..] else {
        panic!("not one event")
    };
    assert_eq!(
        (&event.group, &event.channel, &event.message),
        (&group("g"), &channel("c1"), &None)
    );
    let after = EventStart::At(EventPosition {
        index: shard.index,
        offset: 0,
    });
    trim(&mut shard, NOW + 1);
    assert_eq!(query::oldest_event(&shard).expect("readable"), None);
    assert_eq!(
        messages(&shard, after),
        [],
        "a reader of the last event has missed nothing"
    );
}

#[test]
fn a_start_is_expired_exactly_if_an_event_after_it_was_trimmed() {
    let mut shard = message_shard_at(1, 3);
    for id in 0..3_000 {
        let command = append(&message(1, id + 1, "hi")).with_events(|_| true, || NOW + id);
        shard.reply(&command.expect("it has events"));
    }
    let filter = EventFilter::default();
    let events = all(&shard, START, &filter, 500);
    trim(&mut shard, NOW + 2_500);
    assert_eq!(
        query::oldest_event(&shard).expect("readable"),
        Some((NOW + 2_500, Stream::of(&app())))
    );
    let expired = EventsReply::Expired {
        through_ms: NOW + 2_499,
    };
    for at in [0, 2_499, 2_500, 2_501, 2_999] {
        for start in [
            EventStart::At(events[at].position),
            EventStart::Time(events[at].at_ms),
        ] {
            match at < 2_500 {
                true => assert_eq!(read(&shard, start, &filter, 1), expired),
                false => assert_eq!(page(&shard, start, &filter, 1).events, events[at..=at]),
            }
        }
    }
    let end = page(&shard, EventStart::End, &filter, 1);
    assert_eq!(
        (&end.events[..], end.next.index),
        (&[][..], events[2_999].position.index + 1)
    );
    trim(&mut shard, u64::MAX);
    assert_eq!(page(&shard, EventStart::At(end.next), &filter, 1), end);
    assert_eq!(page(&shard, EventStart::End, &filter, 1), end);
}

#[test]
fn a_start_by_time_skips_nothing_if_proposals_were_reordered() {
    let mut shard = message_shard_at(1, 3);
    for (id, ms) in [(1, 100), (2, 95), (3, 101)] {
        let command = append(&message(1, id, "hi")).with_events(|_| true, || NOW + ms);
        shard.reply(&command.expect("it has events"));
    }
    let events = all(&shard, EventStart::Time(NOW + 98), &EventFilter::default(), 10);
    let times: Vec<u64> = events.iter().map(|event| event.at_ms - NOW).collect();
    assert_eq!(times, [100, 100, 101]);
}

#[test]
fn a_reference_never_shows_another_entry_with_its_seq() {
    let mut old = message_shard_at(1, 3);
    old.reply(&recorded(&append(&message(1, 1, "old"))));
    let key = keys::event(Stream::of(&app()), old.index);
    // A recovery has restarted the log, and kept the reference.
    let mut shard = message_shard_at(1, 3);
    shard.index += 1_000;
    shard.records.insert(key.clone(), old.records[&key].clone());
    shard.reply(&append(&message(1, 1, "new")));
    assert_eq!(messages(&shard, START)[0].message, None);
}

#[test]
fn a_page_is_bounded_in_bytes_and_in_examined_events() {
    let mut shard = message_shard_at(1, 3);
    for id in 1..=2_100 {
        let body = "x".repeat(if id <= 3 { 128 * 1024 } else { 1 });
        shard.reply(&recorded(&append(&message(1, id, &body))));
    }
    assert_eq!(page(&shard, START, &EventFilter::default(), 100).events.len(), 1);
    let filter = EventFilter {
        types: Vec::new(),
        groups: vec![group("other")],
    };
    let first = page(&shard, START, &filter, 100);
    assert!(first.events.is_empty() && first.has_more);
    assert!(!page(&shard, EventStart::At(first.next), &filter, 100).has_more);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(32), rng_seed: proptest::test_runner::RngSeed::Fixed(60), ..ProptestConfig::default() })]

    #[test]
    fn pages_of_any_size_and_filter_add_up_to_the_same_events(
        steps in prop::collection::vec((any::<bool>(), prop::collection::vec(2..12_u64, 1..6), any::<bool>()), 1..30),
        types in prop::sample::subsequence(vec![EventType::MemberJoined, EventType::MemberLeft, EventType::GroupCreated], 0..3),
        groups in prop::sample::subsequence(vec![group("a"), group("b")], 0..2),
        limit in 1..8_u32,
    ) {
        let mut shard = shard_at(Plane::Management, 3);
        for (is_first, users, joins) in steps {
            let name = if is_first { "a" } else { "b" };
            shard.reply(&recorded(&create_group(name, 1)));
            shard.reply(&recorded(&if joins { join_all(name, &users) } else { leave(name, users[0]) }));
        }
        let mut expected = all(&shard, START, &EventFilter::default(), 500);
        expected.retain(|event| {
            let (EventSubject::Member { group, .. } | EventSubject::Group { group, .. }) = &event.subject else {
                panic!("{event:?}")
            };
            (types.is_empty() || types.contains(&event.kind)) && (groups.is_empty() || groups.contains(group))
        });
        prop_assert_eq!(all(&shard, START, &EventFilter { types, groups }, limit), expected);
    }
}

pub fn webhook_command(name: &str, change: WebhookChange) -> Command {
    let name = name.to_owned();
    Command::Events(EventsCommand::Webhook {
        app: app(),
        name,
        change,
    })
}

pub fn put_webhook(url: &str) -> WebhookChange {
    let text = str::to_owned;
    WebhookChange::Put {
        url: text(url),
        filter: EventFilter::default(),
        secret: text("first"),
        cursor: text("a"),
    }
}

/// Applies a change twice, which must equal once.
fn changed(shard: &mut MapView, change: WebhookChange) -> Webhook {
    let command = webhook_command("w", change);
    let reply = shard.reply(&command);
    unchanged(shard, &command, &reply);
    let Reply::Webhook(Some(webhook)) = reply else {
        panic!("{reply:?}")
    };
    *webhook
}

#[test]
fn the_progress_of_a_superseded_worker_is_ignored() {
    let mut shard = shard_at(Plane::Management, 3);
    let progress = |expected: &str, progress| WebhookChange::Progress {
        expected: expected.to_owned(),
        progress,
    };
    let advance = |cursor: &str| WebhookProgress::Advanced {
        filter: EventFilter::default(),
        cursor: cursor.to_owned(),
        delivered: 5,
        pending_since_ms: None,
    };
    let gone = |revision| WebhookProgress::Failed {
        revision,
        failures: 1,
        error: WebhookError {
            at_ms: NOW,
            text: "410".to_owned(),
        },
        is_permanent: true,
        pending_since_ms: Some(NOW),
    };
    let first = changed(&mut shard, put_webhook("old"));
    let advanced = changed(&mut shard, progress("a", advance("b")));
    assert_eq!(
        (&advanced.cursor[..], advanced.delivered, advanced.revision),
        ("b", 5, first.revision)
    );
    let rewound = changed(
        &mut shard,
        WebhookChange::Seek {
            expected: None,
            cursor: "0".to_owned(),
        },
    );
    assert_eq!(changed(&mut shard, progress("b", advance("c"))), rewound);
    let moved = changed(&mut shard, put_webhook("new"));
    assert_eq!(moved.cursor, "0");
    assert_eq!(
        changed(&mut shard, progress("0", gone(rewound.revision))),
        moved,
        "the old URL is gone"
    );
    assert_eq!(
        changed(&mut shard, progress("0", gone(moved.revision))).state,
        WebhookState::Disabled
    );
    assert_eq!(
        changed(&mut shard, put_webhook("third")).state,
        WebhookState::Active
    );
    let rotated = changed(
        &mut shard,
        WebhookChange::Rotate {
            secret: "second".to_owned(),
            previous_until_ms: NOW,
        },
    );
    assert_eq!(rotated.previous_secret, Some(("first".to_owned(), NOW)));
}

#[test]
fn progress_under_an_earlier_filter_is_ignored() {
    let mut shard = shard_at(Plane::Management, 3);
    let wide = changed(&mut shard, put_webhook("u"));
    let progress = WebhookProgress::Advanced {
        filter: EventFilter {
            types: vec![EventType::UserErased],
            groups: Vec::new(),
        },
        cursor: "b".to_owned(),
        delivered: 0,
        pending_since_ms: None,
    };
    let expected = wide.cursor.clone();
    assert_eq!(
        changed(&mut shard, WebhookChange::Progress { expected, progress }),
        wide
    );
}

#[test]
fn an_app_has_at_most_eight_webhooks() {
    let mut shard = shard_at(Plane::Management, 3);
    for number in 0..WEBHOOKS_PER_APP_MAX {
        shard.reply(&webhook_command(&format!("w{number}"), put_webhook("u")));
    }
    refused(
        &mut shard,
        &webhook_command("w", put_webhook("u")),
        Code::GroupLimit,
    );
    refused(
        &mut shard,
        &webhook_command("w\0", put_webhook("u")),
        Code::InvalidField,
    );
    assert_eq!(
        shard.reply(&webhook_command("w0", WebhookChange::Delete)),
        Reply::Webhook(None)
    );
    assert_eq!(changed(&mut shard, put_webhook("u")).name, "w");
}
