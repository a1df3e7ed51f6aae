//! Each test damages a correct history in one way, and expects the audit to count exactly that.

use std::time::Duration;

use serde_json::{Value, json};
use throng_protocol::ids::{ClientMessageId, Seq, Ts, UserId, UserNumber};

use super::*;

/// The indices of some events in [`events`].
const REMOVED: usize = 3;
const FIRST_CREATED: usize = 6;
const SECOND_CREATED: usize = 7;
const EDITED: usize = 8;
const RECALLED: usize = 9;

fn entry(seq: u64, kind: EntryKind, target: u64, version: u64, hole: Hole, body: &'static str) -> Entry {
    Entry {
        seq: Seq(seq),
        ts: Ts(seq),
        kind,
        sender_number: UserNumber(1),
        sender: UserId::new("ann").unwrap(),
        client_message_id: ClientMessageId(seq),
        body: body.into(),
        target: Seq(target),
        version: Seq(version),
        hole,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: 0,
        qualities: None,
        annotations: None,
    }
}

/// Message 1 is edited, message 2 is recalled, and ann is kicked once.
fn audit() -> Audit {
    let log = Log::new(vec![
        entry(1, EntryKind::Message, 0, 3, Hole::None, "edited"),
        entry(2, EntryKind::Message, 0, 5, Hole::Recalled, ""),
        entry(3, EntryKind::Modify, 1, 0, Hole::None, "edited"),
        entry(4, EntryKind::Quoted, 0, 0, Hole::None, ""),
        entry(5, EntryKind::Recall, 2, 0, Hole::Recalled, ""),
    ]);
    let management = [
        (Subject::Group, vec!["group.created"]),
        (Subject::Channel("c".to_owned()), vec!["channel.created"]),
        (
            Subject::Member("ann".to_owned()),
            vec!["member.joined", "member.removed", "member.joined"],
        ),
    ];
    Audit {
        logs: [(("g".to_owned(), "c".to_owned()), log)].into(),
        management: management
            .map(|(subject, kinds)| (("g".to_owned(), subject), kinds))
            .into(),
    }
}

fn event(id: &str, kind: &str, mut data: Value) -> Event {
    data["group"] = "g".into();
    serde_json::from_value(json!({"id": id, "type": kind, "data": data})).unwrap()
}

fn message_event(kind: &str, seq: u64, target: u64, version: u64, hole: Option<&str>, text: &str) -> Event {
    let message = json!({
        "seq": target, "version": version, "hole": hole, "expansion": {}, "sender": "ann",
        "client_message_id": ClientMessageId(target).to_string(), "text": text, "body": STANDARD.encode(text),
    });
    let place = format!("1-{target}");
    let data =
        json!({"channel": "c", "place": place, "epoch": 1, "seq": seq, "by": "ann", "message": message});
    event(&format!("m{seq}"), kind, data)
}

/// The events of [`audit`], each read before the next change.
fn events() -> Vec<Event> {
    vec![
        event("a", "group.created", json!({})),
        event("b", "member.joined", json!({"user": "ann"})),
        event("c", "channel.created", json!({"channel": "c"})),
        event("d", "member.removed", json!({"user": "ann"})),
        event("e", "member.joined", json!({"user": "ann"})),
        event("f", "group.changed", json!({})),
        message_event("message.created", 1, 1, 0, None, "one"),
        message_event("message.created", 2, 2, 0, None, "two"),
        message_event("message.edited", 3, 1, 3, None, "edited"),
        message_event("message.recalled", 5, 2, 5, Some("recalled"), ""),
    ]
}

/// The counts of faults that are not 0, without the prefix `events_`.
fn faults(found: &Findings) -> Value {
    let names = [
        "missed",
        "reordered",
        "duplicated",
        "unexpected",
        "wrong",
        "diverged",
        "state_wrong",
        "recalled_bodies",
    ];
    let all = serde_json::to_value(found).unwrap();
    let counts = names.map(|name| (name, all[format!("events_{name}")].clone()));
    assert_eq!(found.examples.is_empty(), found.faults() == 0);
    counts.into_iter().filter(|(_, count)| *count != 0).collect()
}

/// The faults if the stream is damaged, which must be the same if the webhook is.
fn faults_after(damage: impl Fn(&mut Vec<Event>)) -> Value {
    let mut damaged = events();
    damage(&mut damaged);
    let in_stream = faults(&audit().check(&damaged, &events()));
    assert_eq!(in_stream, faults(&audit().check(&events(), &damaged)));
    in_stream
}

fn message(event: &mut Event) -> &mut Message {
    event.data.message.as_mut().unwrap()
}

#[test]
fn a_correct_history_passes_whenever_its_messages_were_read() {
    let found = audit().check(&events(), &events());
    assert_eq!(faults(&found), json!({}));
    assert_eq!(
        (
            found.events_expected,
            found.events_delivered,
            found.events_state_checked
        ),
        (9, 10, 4)
    );
    let read_late = faults_after(|events| {
        events[FIRST_CREATED] = message_event("message.created", 1, 1, 3, None, "edited");
        events[SECOND_CREATED] = message_event("message.created", 2, 2, 5, Some("recalled"), "");
    });
    assert_eq!(read_late, json!({}));
}

#[test]
fn a_publication_advances_a_version_without_an_event() {
    let mut publication = entry(6, EntryKind::Expand, 1, 0, Hole::None, "");
    (publication.sender_number, publication.client_message_id) = (UserNumber(0), ClientMessageId(0));
    let mut audit = audit();
    let log = audit.logs.values_mut().next().unwrap();
    let mut entries: Vec<Entry> = log.entries.values().cloned().chain([publication]).collect();
    entries[0].version = Seq(6);
    *log = Log::new(entries);
    let mut read_late = events();
    message(&mut read_late[EDITED]).version = 6;
    assert_eq!(faults(&audit.check(&events(), &events())), json!({}));
    assert_eq!(faults(&audit.check(&read_late, &read_late)), json!({}));
}

#[test]
fn a_missing_event_is_found() {
    let without = |index: usize| faults_after(|events| drop(events.remove(index)));
    assert_eq!(without(FIRST_CREATED), json!({"missed": 1, "diverged": 1}));
    assert_eq!(without(REMOVED), json!({"missed": 1, "diverged": 1}));
    assert_eq!(
        without(RECALLED),
        json!({"missed": 1, "diverged": 1, "state_wrong": 1})
    );
    assert_eq!(audit().check(&[], &[]).events_missed, 18);
}

#[test]
fn an_event_that_was_only_refused_is_missed() {
    let mut webhook = events();
    webhook[FIRST_CREATED].is_refused = true;
    assert_eq!(
        faults(&audit().check(&events(), &webhook)),
        json!({"missed": 1, "diverged": 1})
    );
    webhook.insert(SECOND_CREATED, events().remove(FIRST_CREATED));
    let found = audit().check(&events(), &webhook);
    assert_eq!((faults(&found), found.webhook_redelivered), (json!({}), 1));
}

#[test]
fn a_reordered_event_is_found() {
    for first in [0, REMOVED, FIRST_CREATED] {
        let found = faults_after(|events| events.swap(first, first + 1));
        assert_eq!(found, json!({"reordered": 1, "diverged": 1}), "event {first}");
    }
    assert_eq!(faults_after(|events| events.swap(1, 2)), json!({"diverged": 1}));
}

#[test]
fn only_the_webhook_may_repeat_an_event_and_only_under_its_id() {
    let repeated = [events(), vec![events().remove(FIRST_CREATED)]].concat();
    assert_eq!(
        faults(&audit().check(&repeated, &events())),
        json!({"duplicated": 1})
    );
    assert_eq!(faults(&audit().check(&events(), &repeated)), json!({}));
    let renamed = faults_after(|events| {
        let id = "other".to_owned();
        events.push(Event {
            id,
            ..events[EDITED].clone()
        });
    });
    assert_eq!(renamed, json!({"duplicated": 1, "diverged": 1}));
}

#[test]
fn an_event_that_contradicts_the_log_is_wrong() {
    let damages: [fn(&mut Event); 10] = [
        |event| event.kind = "message.edited".to_owned(),
        |event| event.data.place = "1-2".to_owned(),
        |event| event.data.by = None,
        |event| event.data.message = None,
        |event| message(event).sender = Some("bob".to_owned()),
        |event| message(event).client_message_id = "9".to_owned(),
        |event| message(event).version = 2,
        // The body is that of version 0.
        |event| message(event).version = 3,
        |event| message(event).hole = Some("deleted".to_owned()),
        |event| message(event).text = Some("other".to_owned()),
    ];
    for (case, damage) in damages.into_iter().enumerate() {
        let found = faults_after(|events| damage(&mut events[FIRST_CREATED]));
        assert_eq!(found, json!({"wrong": 1}), "case {case}");
    }
}

#[test]
fn a_wrong_last_event_gives_a_wrong_final_state() {
    let mut expanded = events().remove(EDITED);
    message(&mut expanded)
        .expansion
        .insert("like".to_owned(), "1".to_owned());
    for (index, wrong) in [
        (EDITED, expanded),
        (EDITED, message_event("message.edited", 3, 1, 0, None, "one")),
        (EDITED, message_event("message.edited", 3, 1, 3, None, "other")),
        (
            RECALLED,
            message_event("message.recalled", 5, 2, 5, Some("recalled"), "two"),
        ),
    ] {
        let found = faults_after(|events| events[index] = wrong.clone());
        assert_eq!(found, json!({"wrong": 1, "state_wrong": 1}), "{wrong:?}");
    }
}

#[test]
fn an_event_without_a_cause_is_unexpected() {
    let mut of_quoted_entry = message_event("message.created", 4, 4, 0, None, "");
    of_quoted_entry.data.message = None;
    let mut of_other_group = event("x", "group.changed", json!({}));
    of_other_group.data.group = "other".to_owned();
    for surplus in [
        of_quoted_entry,
        of_other_group,
        event("x", "member.joined", json!({"user": "bob"})),
        event("x", "member.left", json!({"user": "ann"})),
        event("x", "stream.gap", json!({})),
    ] {
        let found = faults_after(|events| events.insert(RECALLED, surplus.clone()));
        assert_eq!(found, json!({"unexpected": 1, "diverged": 1}), "{surplus:?}");
    }
}

#[test]
fn a_body_that_was_read_after_the_ack_of_its_recall_is_found_even_in_a_refused_request() {
    let (mut audit, before) = (audit(), Instant::now());
    let (acked, after) = (before + Duration::from_secs(1), before + Duration::from_secs(2));
    audit.logs.values_mut().for_each(|log| log.add_removal(2, acked));
    let check = |read_after| {
        let refused = Event {
            read_after: Some(read_after),
            is_refused: true,
            ..events().remove(SECOND_CREATED)
        };
        faults(&audit.check(&events(), &[vec![refused], events()].concat()))
    };
    assert_eq!(check(before), json!({}));
    assert_eq!(check(after), json!({"recalled_bodies": 1}));
}
