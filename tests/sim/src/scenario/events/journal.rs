//! The oracle: it records the acked changes, and compares with them the JSON that consumers receive.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use serde_json::Value;

use super::consumers::{BETA, CONSUMERS, Consumer, Kind};
use super::{MS, SECOND};
use crate::net::Us;
use crate::scenario::kit::Tallies;

/// The longest time between the read of a message and its webhook request: a round trip to the other shards.
const READ_TO_POST: Us = 100 * MS;

/// The same under faults, when the read waits 3 s for a shard that does not respond.
const READ_TO_POST_UNDER_FAULTS: Us = 3 * SECOND + READ_TO_POST;

/// The cases without which a run proves too little.
const CASES: [&str; 7] = [
    "batches that were too large",
    "events of an added shard",
    "events that expired unread",
    "events whose channel was deleted",
    "events whose message was recalled or deleted",
    "repeated deliveries",
    "requests that replaced a stale body",
];

/// The scope in which events are ordered: a channel's messages, or a group's management.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Scope {
    /// The name, which starts with that of the app.
    pub group: String,
    pub channel: Option<String>,
}

/// The identity of an event, apart from its id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    pub scope: Scope,
    pub kind: String,
    /// The seq and the message, the member, or the channel.
    pub subject: String,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The acked changes; those of one scope are in their order.
    pub changes: Vec<Change>,
    /// The changes that expire before the consumers of [`BETA`] return.
    pub expired: Range<usize>,
    /// The time at which the edit, recall or deletion of each former body was acked.
    pub stale_bodies: BTreeMap<String, Us>,
    /// The [names](message_name) of the messages whose recall or deletion has begun.
    pub removed: BTreeSet<String>,
    /// The channels whose deletion has begun.
    pub deleted: BTreeSet<Scope>,
    /// The channels on a shard that is younger than all cursors.
    pub on_added_shard: BTreeSet<Scope>,
    pub has_faults: bool,
    tallies: Tallies,
    /// The change and the time that each id has named.
    ids: BTreeMap<String, (Change, Value)>,
    received: BTreeMap<Consumer, Received>,
    hasher: DefaultHasher,
}

#[derive(Debug, Default)]
struct Received {
    /// The number of requests or pages, accepted or not.
    batches: usize,
    /// The last text of each message event, accepted or not.
    texts: BTreeMap<String, String>,
    /// The ids of the accepted events.
    ids: BTreeSet<String>,
    /// The accepted events, without repeats.
    changes: Vec<Change>,
    /// The reason of each gap, with the number of events before it.
    gaps: Vec<(usize, String)>,
}

/// The start of every body of a message.
pub(super) fn message_name(scope: &Scope, place: &str) -> String {
    let channel = scope.channel.as_deref().unwrap_or_default();
    format!("{}/{channel}/{place}:", scope.group)
}

impl Journal {
    pub fn new(tallies: Tallies) -> Self {
        tallies.require(&CASES);
        Self {
            tallies,
            ..Self::default()
        }
    }

    /// Checks a webhook request that is posted at `at`, or a page whose read began then.
    pub fn inspect(&mut self, consumer: Consumer, at: Us, events: &[Value]) {
        self.received.entry(consumer).or_default().batches += 1;
        for event in events.iter().filter(|event| !is_gap(event)) {
            let (change, seen) = (Change::of(event), || format!("{consumer:?} gets {event}"));
            let is_own = change.scope.group.starts_with(consumer.app);
            self.tallies.check("events of the own app", at, is_own, seen);
            let named = (change.clone(), event["at_ms"].clone());
            let first = self.ids.entry(text(&event["id"])).or_insert(named.clone());
            self.tallies.check("stable ids", at, *first == named, seen);
            if change.scope.channel.is_some() {
                self.inspect_message(consumer, at, &change.scope, event);
            }
        }
    }

    /// Records the events that a consumer has processed.
    pub fn accept(&mut self, consumer: Consumer, at: Us, events: &[Value]) {
        for event in events {
            tracing::trace!("{at} us: {consumer:?} accepts {event}");
            let id = text(&event["id"]);
            (at, consumer, &id).hash(&mut self.hasher);
            let received = self.received.entry(consumer).or_default();
            let is_new = received.ids.insert(id);
            if consumer.kind == Kind::Stream {
                let seen = || format!("{consumer:?} reads {event} again");
                self.tallies.check("no repeats in a stream", at, is_new, seen);
            }
            if !is_new {
                self.tallies.count("repeated deliveries", 1);
            } else if is_gap(event) {
                self.gap(consumer, &event["data"]["reason"]);
            } else {
                let change = Change::of(event);
                let is_on_added_shard = self.on_added_shard.contains(&change.scope);
                received.changes.push(change);
                if is_on_added_shard {
                    self.tallies.count("events of an added shard", 1);
                }
            }
        }
    }

    /// Records that a consumer was notified of a gap.
    pub fn gap(&mut self, consumer: Consumer, reason: &Value) {
        let received = self.received.entry(consumer).or_default();
        received.gaps.push((received.changes.len(), text(reason)));
    }

    /// The number of requests or pages that a consumer has seen.
    pub fn batches(&self, consumer: Consumer) -> usize {
        self.received
            .get(&consumer)
            .map_or(0, |received| received.batches)
    }

    /// The number of events that a consumer still lacks.
    pub fn lag(&self, consumer: Consumer) -> usize {
        let received = self.received.get(&consumer);
        let received = received.map_or(0, |received| received.changes.len());
        self.due(consumer).count().saturating_sub(received)
    }

    /// A hash of all deliveries and their times.
    pub fn digest(&self) -> u64 {
        self.hasher.finish()
    }

    /// Compares the events of each consumer with the changes.
    pub fn compare(&self, at: Us) {
        let (tallies, nothing) = (&self.tallies, Received::default());
        tallies.count("events that expired unread", self.expired.len());
        for consumer in CONSUMERS {
            let received = self.received.get(&consumer).unwrap_or(&nothing);
            let mut scopes: BTreeMap<&Scope, [Vec<&Change>; 2]> = BTreeMap::new();
            for change in self.due(consumer) {
                scopes.entry(&change.scope).or_default()[0].push(change);
            }
            for change in &received.changes {
                scopes.entry(&change.scope).or_default()[1].push(change);
            }
            for [due, got] in scopes.into_values() {
                tallies.check("complete and ordered sequences", at, due == got, || {
                    let same = due.iter().zip(&got).take_while(|(due, got)| due == got).count();
                    format!(
                        "{consumer:?} gets {:?} instead of {:?}",
                        got.get(same),
                        due.get(same)
                    )
                });
            }
            let before_gap = self.changes[..self.expired.start].iter();
            let before_gap = before_gap.filter(|change| change.is_for(consumer)).count();
            let has_gap = consumer.app == BETA && !self.expired.is_empty();
            let due = Vec::from_iter(has_gap.then(|| (before_gap, "expired".to_owned())));
            tallies.check(
                "a gap after 73 hours, and no other",
                at,
                received.gaps == due,
                || {
                    format!(
                        "{consumer:?} gets the gaps {:?} instead of {due:?}",
                        received.gaps
                    )
                },
            );
        }
    }

    /// The changes that a consumer must receive.
    fn due(&self, consumer: Consumer) -> impl Iterator<Item = &Change> {
        let is_kept = move |index: &usize| consumer.app != BETA || !self.expired.contains(index);
        let kept = (0..self.changes.len()).filter(is_kept);
        kept.map(|index| &self.changes[index])
            .filter(move |change| change.is_for(consumer))
    }

    fn inspect_message(&mut self, consumer: Consumer, at: Us, scope: &Scope, event: &Value) {
        let (message, seen) = (&event["data"]["message"], || format!("{consumer:?} gets {event}"));
        let (name, body) = (
            message_name(scope, &text(&event["data"]["place"])),
            text(&message["text"]),
        );
        let is_right = if message.is_null() {
            self.tallies.count("events whose channel was deleted", 1);
            self.deleted.contains(scope)
        } else if message["hole"].is_null() {
            body.starts_with(&name)
        } else {
            self.tallies
                .count("events whose message was recalled or deleted", 1);
            self.removed.contains(&name) && body.is_empty() && message["body"] == ""
        };
        self.tallies.check("messages of events", at, is_right, seen);

        let allowed = match (consumer.kind, self.has_faults) {
            (Kind::Stream, _) => 0,
            (_, false) => READ_TO_POST,
            (_, true) => READ_TO_POST_UNDER_FAULTS,
        };
        let stale_since = self.stale_bodies.get(&body);
        let is_current = stale_since.is_none_or(|since| at <= since + allowed);
        self.tallies.check("current bodies", at, is_current, || {
            format!("{}, stale since {stale_since:?}", seen())
        });
        let texts = &mut self.received.entry(consumer).or_default().texts;
        let before = texts.insert(text(&event["id"]), body.clone());
        if before.is_some_and(|before| before != body) {
            self.tallies.count("requests that replaced a stale body", 1);
        }
    }
}

impl Change {
    fn of(event: &Value) -> Self {
        let (kind, data) = (text(&event["type"]), &event["data"]);
        let (channel, subject) = match kind.split_once('.') {
            Some(("message", _)) => (
                Some(text(&data["channel"])),
                format!("{} of {}", data["seq"], text(&data["place"])),
            ),
            Some(("member", _)) => (None, text(&data["user"])),
            _ => (None, text(&data["channel"])),
        };
        let group = text(&data["group"]);
        let scope = Scope { group, channel };
        Self { scope, kind, subject }
    }

    fn is_for(&self, consumer: Consumer) -> bool {
        consumer.wants(&self.kind, &self.scope.group)
    }
}

fn is_gap(event: &Value) -> bool {
    event["type"] == "stream.gap"
}

/// A JSON string; empty for any other value.
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
