//! Threads and pins: their bad input, added mentions and costs, and a comparison of their indexes with a scan of the log.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use throng_protocol::cluster::Direction::{After, Before};
use throng_protocol::cluster::events::{EventFilter, EventStart, EventSubject, EventType, MessageEvent};
use throng_protocol::cluster::{Direction, Entry, direct_channel, direct_group, erased_user};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, UserId, UserNumber};
use throng_protocol::model::MessageIndex::{Pins, Replies, Threads};
use throng_protocol::model::{
    Change, EntryKind, GrantClaims, Hole, MessageIndex, Permissions, StoredOptions, ThreadSummary,
};
use throng_state::command::{AppendMessage, MessageCommand, PinCommand};
use throng_state::erasure::{Task, is_erased};
use throng_state::outbox::Delivery;
use throng_state::query::{Forecast, IndexQuery};
use throng_state::record::{Record as _, TailRecord};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, Verdict, View, keys, query};

use crate::bans::Counting;
use crate::changes::{change, command, expand};
use crate::reactions::{filled, publish, update};
use crate::support::*;
use crate::unread::ask;

const C: ChannelNumber = ChannelNumber(1);

pub fn options(message: &mut AppendMessage) -> &mut StoredOptions {
    message.qualities.get_or_insert_default()
}

/// A reply in channel 1 that is only in its thread.
pub fn reply(by: u64, id: u64, root: u64) -> AppendMessage {
    let mut reply = message(by, id, "reply");
    let options = options(&mut reply);
    (options.thread, options.said.uncounted) = (Some(at_seq(root)), true);
    reply
}

pub fn pin(by: u64, seq: u64, pinned: bool) -> PinCommand {
    let mut claims = message(by, 0, "").claims;
    claims.permissions = Permissions::MANAGE;
    PinCommand {
        channel: C,
        position: at_seq(seq),
        claims,
        proposed_ms: NOW,
        pinned,
    }
}

/// Runs a pin with events on. Returns whether it had effects, or the code of its refusal.
fn run_pin(shard: &mut MapView, pin: &PinCommand) -> Result<bool, Code> {
    let forecast = query::forecast_pin(shard, pin).expect("readable");
    let result = match shard.run(&recorded(&Command::Message(MessageCommand::Pin(pin.clone())))) {
        (Reply::Refused { code, .. }, _) => Err(code),
        (_, effects) => Ok(!effects.is_empty()),
    };
    assert_eq!(forecast.ok(), result.ok());
    result
}

/// The seqs of a page, and the next anchor.
type Found = (Vec<u64>, u64);

/// A page of 100 pins, or of 2 other messages.
fn page(view: &dyn View, index: MessageIndex, direction: Direction, anchor: u64) -> Verdict<Found> {
    let wanted = IndexQuery {
        index,
        anchor: Seq(anchor),
        direction,
        limit: if index == Pins { 100 } else { 2 },
    };
    let found = query::indexed(view, C, &wanted).expect("readable")?;
    let seqs = found.page.entries.iter().map(|entry| entry.seq.0);
    Ok((seqs.collect(), found.next.0))
}

#[test]
fn a_reply_or_pin_needs_a_live_untargeted_message_and_a_stored_reply_keeps_its_ack() {
    let (shard, mut targeted) = (&mut filled(2), message(1, 3, "secret"));
    targeted.qualities = kept(for_users(&[2])).boxed();
    appends(shard, &targeted);
    appends(shard, &reply(2, 1, 1));
    // This reply passes its forecast, and then loses the race with the recall of its root.
    let late = MessageCommand::Append(reply(2, 2, 1));
    assert_eq!(query::forecast(shard, &late).ok(), Some(Forecast::Accepted));
    applies_change(shard, &command(&change(1, 4, 1, Change::Recall)));
    assert!(matches!(query::forecast(shard, &late), Ok(Forecast::Refused(_))));
    for (by, position, code) in [
        (2, at_seq(1), Code::TargetGone),
        (2, at_seq(3), Code::InvalidField),
        (3, at_seq(3), Code::TargetUnknown),
        (2, at_seq(0), Code::TargetUnknown),
        (2, at_seq(5), Code::TargetUnknown),
        (2, at_seq(6), Code::TargetUnknown),
        (2, in_epoch(2, 2), Code::TargetUnknown),
    ] {
        let (mut reply, mut pin) = (reply(by, 2, 0), pin(by, 0, true));
        (options(&mut reply).thread, pin.position) = (Some(position), position);
        refused(shard, &append(&reply), code);
        assert_eq!(run_pin(shard, &pin), Err(code));
    }
    let [mut whisper, mut crowded] = [2, 3].map(|id| reply(2, id, 2));
    options(&mut whisper).said.targets = vec![user(1)];
    options(&mut crowded).said.mentions.users = (3..102).map(user).collect();
    for invalid in [whisper, crowded, reply(2, 2, 4)] {
        refused(shard, &append(&invalid), Code::InvalidField);
    }
    unchanged(shard, &append(&reply(2, 1, 1)), &appended(4, stamp(4), true));
    refused(shard, &append(&reply(2, 1, 2)), Code::IdempotencyConflict);
    for root in [at_seq(6), in_epoch(2, 1)] {
        let found = page(shard, Replies(root), After, 0);
        assert!(found.is_err_and(|refusal| is_refused(&refusal, Code::TargetUnknown)));
    }
}

#[test]
fn added_mentions_reach_inboxes_respect_blocks_and_survive_edits_outside_the_group_limit() {
    let (shard, inbox) = (&mut filled(1), |number: u32| ShardId(200 + number));
    let limit = |claims: &mut GrantClaims| claims.limits.get_or_insert_default().mentions = Some(1);
    // All three were proposed before the first was applied, so the leader resolved only the root's author.
    for by in 2..=4_u32 {
        let mut reply = reply(by.into(), 1, 1);
        limit(&mut reply.claims);
        let resolved = &mut options(&mut reply).replying;
        resolved.inboxes = Vec::from([1, by].map(|number| (UserNumber(number.into()), inbox(number))));
        resolved.blockers.extend((by == 4).then_some(UserNumber(1)));
        appends(shard, &reply);
    }
    let queued = [1, 2, 3].map(|number| deliveries(shard, inbox(number)).len());
    assert_eq!(queued, [2, 1, 0]);
    for (id, named, expected) in [(2, &[1, 9, 3][..], &[9, 1, 3][..]), (3, &[][..], &[1, 3][..])] {
        let (body, mentions) = ("edited".into(), Some(Box::new(mentions_of(false, &[], named))));
        let mut edit = change(4, id, 4, Change::Modify { body, mentions });
        limit(&mut edit.claims);
        applies_change(shard, &command(&edit));
        let kept = shown(shard).remove(3).qualities.expect("has options");
        assert_eq!(kept.said.mentions, mentions_of(false, &[], expected));
        assert!(kept.found.is_blocker(expected.len() - 2) && !kept.found.is_blocker(expected.len() - 1));
        assert_eq!(kept.said.quote.map(|quote| quote.position), Some(at_seq(1)));
    }
    let update = update(shard, shard.index - 5).expect("has entries");
    assert!(update.last.is_none() && update.entries.is_empty() && update.ask.is_empty());
    // The root's author blocks a replier, whose edit must not renew the added mention.
    let named = [
        vec![user(9)],
        query::added_mentions(shard, C, Seq(2)).expect("readable"),
    ]
    .concat();
    let (body, mentions) = ("edited".into(), Some(Box::new(mentions_of(false, &[], &[9]))));
    let mut edit = change(2, 2, 2, Change::Modify { body, mentions });
    edit.change.found.mark_blockers(&named, &[user(1)]);
    applies_change(shard, &command(&edit));
    let kept = shown(shard).remove(1).qualities.expect("has options");
    assert_eq!([0, 1].map(|index| kept.found.is_blocker(index)), [false, true]);
}

#[test]
fn a_channel_has_100_pins_that_need_the_permission_and_cause_events() {
    let shard = &mut filled(101);
    let mut member = pin(2, 1, true);
    member.claims.muted_until = NOW + 1;
    assert_eq!(run_pin(shard, &member), Err(Code::Muted));
    member.claims.permissions = Permissions::EVERYONE;
    assert_eq!(run_pin(shard, &member), Err(Code::Forbidden));
    (1..=100).for_each(|seq| assert_eq!(run_pin(shard, &pin(2, seq, true)), Ok(true)));
    assert_eq!(run_pin(shard, &pin(2, 101, true)), Err(Code::GroupLimit));
    assert_eq!(run_pin(shard, &pin(2, 100, true)), Ok(false));
    assert_eq!(page(shard, Pins, Before, 0), Ok((Vec::from_iter(1..=100), 0)));
    assert_eq!(run_pin(shard, &pin(3, 7, false)), Ok(true));
    assert_eq!(shown(shard)[6].annotations, None);
    shard.reply(&erase(Task::Scrub, 3));
    assert!(!has_text(shard, "user-3"));
    let events = crate::events::all(shard, EventStart::Time(0), &EventFilter::default(), 500);
    let kinds = [99, 100].map(|at| events[at].kind);
    assert_eq!(kinds, [EventType::MessagePinned, EventType::MessageUnpinned]);
    let expected = (Seq(202), Seq(7), Some((erased_user(), UserNumber(3))));
    let is_expected = |event: &MessageEvent| (event.seq, event.target, event.by.clone()) == expected;
    assert!(matches!(&events[100].subject, EventSubject::Message(event) if is_expected(event)));
    take(shard, archive_delivery(C, true, 2));
    assert_eq!(run_pin(shard, &pin(3, 7, true)), Err(Code::ChannelArchived));
}

#[test]
fn in_a_direct_chat_a_user_who_is_not_blocked_pins_and_answers_a_message_with_300_keys() {
    let (shard, mut chat) = (&mut message_shard_at(0, 4), info(1));
    (chat.group, chat.channel) = (direct_group([1, 2].map(UserNumber)), direct_channel());
    let (mut root, mut reply, mut pin) = (message(1, 1, "root"), reply(2, 1, 1), pin(2, 1, true));
    for claims in [&mut root.claims, &mut reply.claims, &mut pin.claims] {
        claims.group.clone_from(&chat.group);
    }
    take(shard, open_channel(chat, 0));
    [&root, &reply].iter().for_each(|message| appends(shard, message));
    for key in 0..300 {
        root.client_message_id.0 += 1;
        let set = expand(&[(key.to_string().as_str(), "1")], &[]).into();
        applies_change(shard, &command(&changing(root.clone(), at_seq(1), set)));
    }
    pin.claims.permissions = Permissions::NONE;
    assert_eq!(run_pin(shard, &pin), Err(Code::Forbidden));
    pin.claims.permissions = Permissions::SEND;
    assert_eq!(run_pin(shard, &pin), Ok(true));
    let root = shown(shard).remove(0);
    let found = root.annotations.expect("published");
    assert_eq!((found.replies.count, found.pinned_ms), (1, NOW));
    assert_eq!((root.expansion.len(), root.version), (300, Seq(303)));
}

#[test]
fn threads_are_read_and_skipped_with_as_many_records_among_100_000_entries_as_among_1_000() {
    let [small, large] = [1_000, 100_000_u64].map(|head| {
        let mut shard = filled(2);
        (1..=2).for_each(|root| appends(&mut shard, &reply(2, root, root)));
        // Copying the records of the second reply is much faster than sending.
        for table in [0x42, 0xd7] {
            let (key, value) = shard.records.iter().rfind(|one| one.0[0] == table).unwrap();
            let (prefix, value) = (key[..key.len() - 8].to_vec(), value.clone());
            let copy = |seq: u64| keys::Key::from([&prefix[..], &seq.to_be_bytes()].concat());
            let copies = (5..=head).map(|seq| (copy(seq), value.clone()));
            shard.records.extend(copies);
        }
        let mut tail = TailRecord::decode(&[], &shard.records[&keys::tail(C)]).expect("decodes");
        tail.head = Seq(head);
        overwrite(&mut shard, keys::tail(C), &tail);
        let view = Counting(&shard, Cell::new(0));
        let last = |root| page(&view, Replies(at_seq(root)), Before, 0).expect("accepted");
        assert_eq!([1, 2].map(last), [(vec![3], 0), (vec![head - 1, head], head - 1)]);
        assert_eq!(query::skip_replies(&view, C, Seq(head + 1)).ok(), Some(Seq(3)));
        view.1.get()
    });
    assert_eq!(small, large);
}

/// What was requested. Whether it still applies follows from a scan of the log.
#[derive(Default)]
struct Model {
    roots: BTreeMap<u64, u64>,
    thread_only: BTreeSet<u64>,
    pins: BTreeSet<u64>,
}

impl Model {
    fn replies<'a>(&self, live: &'a [Entry], root: u64) -> Vec<&'a Entry> {
        let is_reply = |entry: &&Entry| self.roots.get(&entry.seq.0) == Some(&root);
        live.iter().filter(is_reply).collect()
    }

    /// Runs one random step.
    fn step(&mut self, shard: &mut MapView, (kind, by, pick): (u8, u64, usize)) {
        let (id, mut live) = (shard.index, live(shard));
        let seq = query::channel_head(shard, C).present().head.0 + 1;
        if kind > 10 {
            live.retain(|entry| !self.roots.contains_key(&entry.seq.0));
        }
        match (kind, live.iter().rev().take(pick + 1).next_back()) {
            (0 | 1, _) | (_, None) => appends(shard, &message(by, id, "root")),
            (2..=4, Some(entry)) => {
                for said in [Change::Recall, Change::Delete].into_iter().take(pick + 1) {
                    let removal = moderation(shard.index, entry.seq.0, said.into());
                    applies_change(shard, &command(&removal));
                }
            }
            (5, _) => drop(run_sweeps(shard, NOW)),
            (6, _) => drop(shard.reply(&recorded(&Command::Erase(erasure(Task::Scrub, &[4], pick > 0))))),
            (7, _) => _ = publish(shard, NOW + id * 300),
            (8..=10, Some(entry)) => {
                let is_change = match kind < 10 {
                    true => self.pins.insert(entry.seq.0),
                    false => self.pins.remove(&entry.seq.0),
                };
                assert_eq!(run_pin(shard, &pin(by, entry.seq.0, kind < 10)), Ok(is_change));
            }
            (_, Some(root)) => {
                let mut reply = reply(by, id, root.seq.0);
                options(&mut reply).said.uncounted = kind > 12;
                self.check_mentions(shard, &reply, root);
                self.roots.insert(seq, root.seq.0);
                self.thread_only.extend((kind > 12).then_some(seq));
            }
        }
    }

    /// Sends a reply, which must mention the authors of the root and of the previous reply.
    fn check_mentions(&self, shard: &mut MapView, reply: &AppendMessage, root: &Entry) {
        let (earlier, mut absent) = (live(shard), vec![reply.claims.user.clone(), erased_user()]);
        absent.extend(
            is_erased(shard, UserNumber(4))
                .expect("readable")
                .then(|| user(4)),
        );
        let authors = [root].into_iter().chain(self.replies(&earlier, root.seq.0).pop());
        let mut expected: Vec<UserId> = authors.map(|entry| entry.sender.clone()).collect();
        expected.retain(|user| !absent.contains(user));
        expected.dedup();
        appends(shard, reply);
        let stored = shown(shard).pop().and_then(|entry| entry.qualities);
        assert_eq!(stored.expect("has options").said.mentions.users, expected);
    }

    /// Compares annotations and indexes with the log. Returns the number of index records that it implies.
    fn check_indexes(&self, shard: &MapView) -> usize {
        let (live, mut threads, mut pins) = (live(shard), BTreeMap::new(), BTreeMap::new());
        for entry in &live {
            let (seq, found) = (entry.seq.0, entry.annotations.clone().unwrap_or_default());
            let replies = self.replies(&live, seq);
            let summary =
                |last: &&Entry| ThreadSummary::new(replies.len() as u64, last.seq, last.ts.millis());
            assert_eq!(found.replies, replies.last().map(summary).unwrap_or_default());
            assert_eq!(found.thread_root, self.roots.get(&seq).copied().map(Seq));
            assert_eq!(found.pinned_ms > 0, self.pins.contains(&seq));
            threads.extend(replies.last().map(|last| (last.seq.0, seq)));
            pins.extend(self.pins.contains(&seq).then_some((seq, seq)));
        }
        let mut indexes = vec![(Threads, threads), (Pins, pins)];
        for root in BTreeSet::from_iter(self.roots.values().copied()) {
            let seqs = self.replies(&live, root).into_iter().map(|entry| entry.seq.0);
            indexes.push((Replies(at_seq(root)), seqs.map(|seq| (seq, seq)).collect()));
        }
        for (index, expected) in &indexes {
            let mut expected = Vec::from_iter(expected);
            for direction in [After, Before] {
                let mut anchor = 0;
                for chunk in expected.chunks(if *index == Pins { 100 } else { 2 }) {
                    let seqs = BTreeSet::from_iter(chunk.iter().map(|(_, seq)| **seq));
                    let (found, next) = page(shard, *index, direction, anchor).expect("accepted");
                    assert_eq!(found, Vec::from_iter(seqs));
                    anchor = next;
                }
                assert_eq!(anchor, 0);
                expected.reverse();
            }
        }
        indexes.iter().map(|(_, expected)| expected.len()).sum()
    }

    /// Compares the skip pointers, and a bystander's unread count and preview, with the log.
    fn check_channel_view(&self, shard: &MapView) {
        let oldest = query::channel_head(shard, C).present().oldest;
        let (mut start, mut count, mut last) = (oldest, 0, None);
        for entry in shown(shard) {
            if !entry.is_publication() && !self.thread_only.contains(&entry.seq.0) {
                start = entry.seq.next();
                if entry.kind == EntryKind::Message {
                    (count, last) = (count + u64::from(entry.hole == Hole::None), Some(entry.seq));
                }
            }
            let skipped = query::skip_replies(shard, C, entry.seq.next()).expect("readable");
            assert_eq!(skipped.max(oldest), start);
        }
        let row = query::unread(shard, &ask(C, None), &message(9, 0, "").claims, NOW).present();
        assert_eq!((row.count, row.last.map(|last| last.seq)), (count, last));
    }
}

/// The messages that are neither recalled, deleted nor removed.
fn live(shard: &MapView) -> Vec<Entry> {
    let mut entries = shown(shard);
    entries.retain(|entry| entry.kind == EntryKind::Message && entry.hole == Hole::None);
    entries
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn summaries_threads_and_pins_equal_a_scan_of_the_log(
        steps in proptest::collection::vec((0..20_u8, 2..5_u64, 0..3_usize), 1..60),
    ) {
        let (shard, mut model) = (&mut filled(0), Model::default());
        let stored = |shard: &MapView| shard.records.keys().filter(|key| (0xd7..=0xd9).contains(&key[0])).count();
        take(shard, retention_delivery(C, last_entries(12), 2));
        steps.into_iter().for_each(|next| model.step(shard, next));
        while publish(shard, NOW + 60_000) > 0 {}
        prop_assert_eq!(model.check_indexes(shard), stored(shard));
        model.check_channel_view(shard);
        take(shard, Delivery::Delete { app: app(), group: group("g"), channel: C, version: 9 });
        purge(shard);
        prop_assert_eq!(stored(shard), 0);
    }
}
