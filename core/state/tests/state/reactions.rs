//! Reactions: their rights, limits and costs, what a publication must not cause, and a comparison with a model of their reactors.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use throng_protocol::cluster::ChannelUpdate;
use throng_protocol::cluster::events::{EventFilter, EventStart, EventSubject};
use throng_protocol::cluster::reactions::OwnReactionsPage;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, UserNumber};
use throng_protocol::model::ReactionAction::{Add, Clear, Remove};
use throng_protocol::model::{Change, FenceKind, Permissions, ReactionAction, ReactionName};
use throng_state::command::{MessageCommand, ReactCommand};
use throng_state::erasure::Task;
use throng_state::outbox::Delivery;
use throng_state::query::{ReactorsQuery, UpdateRange};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use crate::changes::{change, command, expand, modify};
use crate::support::*;

const C: ChannelNumber = ChannelNumber(1);

pub fn named(text: &str) -> ReactionName {
    ReactionName::new(text).expect("valid")
}

/// A change in channel 1. The user 0 is the app.
pub fn reaction(by: u64, seq: u64, name: &str, action: ReactionAction) -> ReactCommand {
    let mut claims = message(by, 0, "").claims;
    if by == 0 {
        claims.permissions = Permissions::ALL;
    }
    ReactCommand {
        channel: C,
        position: at_seq(seq),
        claims,
        proposed_ms: NOW,
        reaction: named(name),
        action,
    }
}

/// Runs a change with events on. Returns the number of its writes, or the code of its refusal.
fn react(shard: &mut MapView, command: ReactCommand) -> Result<usize, Code> {
    match shard.run(&recorded(&Command::Message(MessageCommand::React(command)))) {
        (Reply::Refused { code, .. }, _) => Err(code),
        (_, effects) => Ok(effects.len()),
    }
}

#[track_caller]
fn changes(shard: &mut MapView, command: ReactCommand) {
    assert!(react(shard, command).expect("accepted") > 0);
}

/// Publishes the next due messages, as a leader does. Returns their number.
pub fn publish(shard: &mut MapView, proposed_ms: u64) -> u32 {
    let due = query::publications_due(shard, ChannelNumber(0), proposed_ms, &|_| usize::MAX);
    let messages = due.expect("readable").messages;
    let count = messages.len() as u32;
    let step = Command::Message(MessageCommand::Publish {
        messages,
        proposed_ms,
    });
    assert_eq!(shard.reply(&step), Reply::Published { count });
    count
}

fn own(shard: &MapView, by: u64, seqs: &[Seq]) -> OwnReactionsPage {
    query::own_reactions(shard, C, Epoch(1), seqs, UserNumber(by)).expect("readable")
}

/// The list update of channel 1 after a log index.
pub fn update(shard: &MapView, since: u64) -> Option<ChannelUpdate> {
    let range = UpdateRange {
        since,
        until: shard.index,
        through: None,
        limit: 99,
    };
    query::channel_update(shard, C, range).expect("readable")
}

/// The number of records in the tables of reactions.
fn stored(shard: &MapView) -> usize {
    let keys = shard.records.keys();
    keys.filter(|key| (0xd3..=0xd6).contains(&key[0])).count()
}

/// A shard with two channels. The first has `count` messages of user 1.
pub fn filled(count: u64) -> MapView {
    let mut shard = message_shard_at(2, 4);
    (1..=count).for_each(|id| appends(&mut shard, &message(1, id, "hello")));
    shard
}

#[test]
fn the_permission_react_allows_reactions_but_no_extensions() {
    let shard = &mut message_shard_at(1, 5);
    appends(shard, &message(1, 1, "hello"));
    for (permissions, expected) in [
        (Permissions::SEND, Some(Code::Forbidden)),
        (Permissions::REACT, None),
        (Permissions::EXPAND, None),
    ] {
        let mut add = reaction(2, 1, "like", Add);
        add.claims.permissions = permissions;
        assert_eq!(react(shard, add).err(), expected);
    }
    let mut extend = change(2, 2, 1, expand(&[("key", "")], &[]));
    extend.claims.permissions = Permissions::REACT;
    refused(shard, &command(&extend), Code::Forbidden);
}

#[test]
fn a_change_needs_rights_and_a_visible_message_and_spares_the_reactions_of_others() {
    let (shard, mut targeted) = (&mut filled(1), message(1, 2, "secret"));
    targeted.qualities = kept(for_users(&[2])).boxed();
    appends(shard, &targeted);
    applies_change(shard, &command(&change(1, 3, 1, Change::Recall)));
    assert_eq!(react(shard, reaction(2, 1, "a", Add)), Err(Code::TargetGone));
    for seq in [0, 2, 3, 4] {
        assert_eq!(react(shard, reaction(3, seq, "a", Add)), Err(Code::TargetUnknown));
    }
    let mut add = reaction(2, 2, "a", Add);
    changes(shard, add.clone());
    publish(shard, NOW);
    assert_eq!(own(shard, 3, &[Seq(2)]).messages, []);
    let last = shown(shard).pop().expect("an entry");
    let readers = [1, 2, 3].map(|user| last.is_visible_to(UserNumber(user)));
    assert_eq!((last.is_publication(), readers), (true, [true, true, false]));
    assert_eq!(react(shard, reaction(1, 2, "a", Remove)), Ok(0));
    assert_eq!(react(shard, reaction(1, 2, "a", Clear)), Err(Code::Forbidden));
    add.claims.muted_until = NOW + 1_000;
    assert_eq!(react(shard, add.clone()), Err(Code::Muted));
    add.claims.permissions = Permissions::NONE;
    assert_eq!(react(shard, add.clone()), Err(Code::Forbidden));
    add.action = Remove;
    changes(shard, add.clone());
    take(shard, archive_delivery(C, true, 2));
    assert_eq!(react(shard, add.clone()), Err(Code::ChannelArchived));
    take(shard, fence(3, 2, FenceKind::Kick));
    let stale = Command::Message(MessageCommand::React(add));
    unchanged(shard, &stale, &Reply::GrantStale);
}

#[test]
fn a_message_has_50_different_reactions_and_own_ones_are_read_and_erased_in_bounded_steps() {
    let shard = &mut filled(10);
    // This one leaves an index entry that awaits the purge.
    changes(shard, reaction(2, 1, "a", Add));
    changes(shard, reaction(0, 1, "a", Clear));
    for number in 0..500 {
        changes(shard, reaction(2, 1 + number / 50, &format!("{number:064}"), Add));
    }
    assert_eq!(react(shard, reaction(3, 1, "a", Add)), Err(Code::ReactionsFull));
    let page = own(shard, 2, &Vec::from_iter((1..=10).map(Seq)));
    let sizes: Vec<usize> = page.messages.iter().map(|set| set.reactions.len()).collect();
    assert_eq!((sizes, page.through), (vec![50; 8], Seq(8)));
    let (mut step, mut steps) = (erasure(Task::Scrub, &[2], false), 1);
    while let Reply::Erased { next: Some(next) } = shard.reply(&Command::Erase(step.clone())) {
        (step.cursor, steps) = (next, steps + 1);
    }
    assert!(steps > 4 && !has_text(shard, "user-2"));
    assert_eq!(stored(shard), 10 + 10, "the counts and the marks");
}

#[test]
fn the_writes_of_a_reaction_and_of_a_recall_do_not_depend_on_the_crowd() {
    let writes = |crowd: u64| {
        let mut shard = filled(1);
        let adds = (1..=crowd).map(|by| react(&mut shard, reaction(by, 1, "a", Add)).ok());
        let most = adds.max();
        let recall = shard.run(&command(&change(1, 2, 1, Change::Recall))).1.len();
        shard.reply(&Command::Message(MessageCommand::Purge));
        assert_eq!(stored(&shard) as u64, 2 * crowd.saturating_sub(1_000));
        (most, recall)
    };
    assert_eq!(writes(2), writes(1_500));
}

#[test]
fn publications_are_rate_limited_and_cause_no_list_update_quote_notice_or_eviction() {
    let shard = &mut filled(21);
    let since = shard.index;
    take(shard, retention_delivery(C, last_entries(21), 2));
    for seq in (1..=21).rev() {
        changes(shard, reaction(2, seq, "a", Add));
    }
    assert_eq!((publish(shard, NOW), shown(shard)[21].target), (20, Seq(21)));
    changes(shard, reaction(3, 21, "a", Add));
    for (proposed_ms, count) in [(NOW + 999, 0), (NOW + 1_000, 1), (NOW + 2_000, 0)] {
        let messages = vec![(C, Seq(21)); 2];
        let step = Command::Message(MessageCommand::Publish {
            messages,
            proposed_ms,
        });
        assert_eq!(shard.reply(&step), Reply::Published { count });
    }
    let quoting = Delivery::Quotes {
        app: app(),
        group: group("g"),
        original: (C, at_seq(21)),
        channel: ChannelNumber(2),
        shard: MESSAGE,
    };
    take(shard, quoting);
    assert!(deliveries(shard, MESSAGE).is_empty() && run_sweeps(shard, NOW).is_empty());
    assert!(update(shard, since).is_none());
    let earlier = update(shard, since - 1).expect("a message");
    appends(shard, &message(1, 22, "hello"));
    let mut later = update(shard, shard.index - 1).expect("a message");
    assert_eq!((earlier.head.0, later.from.0, later.head.0), (42, 21, 43));
    later.prepend(earlier);
    assert_eq!((later.from.0, later.entries.len()), (20, 2));
    let skipped = |anchor| query::skip_publications(shard, C, Seq(anchor)).expect("readable");
    assert_eq!([22, 23, 43, 44, 99].map(skipped), [22, 22, 22, 44, 99].map(Seq));
}

#[test]
fn an_edit_is_marked_from_cluster_version_4_until_the_message_is_recalled() {
    let mut shard = message_shard_at(1, 3);
    appends(&mut shard, &message(1, 1, "hello"));
    let after = |shard: &mut MapView, id, said| -> Vec<Option<u64>> {
        applies_change(shard, &command(&change(1, id, 1, said)));
        let entries = shown(shard).into_iter();
        entries.map(|entry| Some(entry.annotations?.edited_ms)).collect()
    };
    assert_eq!(after(&mut shard, 2, modify("a")), [None; 2]);
    raise(&mut shard, 4);
    assert_eq!(after(&mut shard, 3, modify("b")), [Some(NOW); 3]);
    assert_eq!(after(&mut shard, 4, Change::Recall), [None; 4]);
}

/// The first two are the same reaction.
const NAMES: [&str; 3] = ["❤", "❤\u{fe0f}", "party"];
const USERS: [u64; 3] = [2, 3, 4];

/// The reactors of the messages that are neither recalled nor removed.
type Model = BTreeMap<u64, BTreeSet<(ReactionName, u64)>>;

/// Runs one random step on one of the newest messages.
fn step(shard: &mut MapView, model: &mut Model, (kind, by, pick, name): (u8, usize, usize, usize)) {
    let (id, by, name) = (shard.index, USERS[by], NAMES[name]);
    let picked = model.iter_mut().rev().take(pick + 1).next_back();
    match (kind, picked.map(|(seq, reactors)| (*seq, reactors))) {
        (0, _) | (_, None) => {
            appends(shard, &message(1, id, "hello"));
            model.insert(query::channel_head(shard, C).present().head.0, BTreeSet::new());
        }
        (1, Some((seq, _))) => {
            applies_change(shard, &command(&change(1, id, seq, Change::Recall)));
            model.remove(&seq);
        }
        (2, _) => {
            run_sweeps(shard, NOW);
            *model = model.split_off(&query::channel_head(shard, C).present().oldest.0);
        }
        (3, _) => {
            shard.reply(&recorded(&erase(Task::Scrub, by)));
            assert!(!has_text(shard, user(by).as_str()));
            for reactors in model.values_mut() {
                reactors.retain(|(_, user)| *user != by);
            }
        }
        (4, _) => drop(shard.reply(&Command::Message(MessageCommand::Purge))),
        (5 | 6, _) => _ = publish(shard, NOW + id * 300),
        (7, Some((seq, reactors))) => {
            assert!(react(shard, reaction(0, seq, name, Clear)).is_ok());
            reactors.retain(|(other, _)| *other != named(name));
        }
        (_, Some((seq, reactors))) => {
            let (action, is_change) = match kind {
                8..=10 => (Remove, reactors.remove(&(named(name), by))),
                _ => (Add, reactors.insert((named(name), by))),
            };
            let writes = react(shard, reaction(by, seq, name, action));
            assert_eq!(writes.map(|count| count > 0), Ok(is_change));
        }
    }
}

/// Compares the published counts, those that follow from the events, the reactors and the own reactions with the model.
fn compare(shard: &MapView, seq: u64, name: &ReactionName, users: &[u64]) {
    let entry = shown(shard).into_iter().find(|entry| entry.seq == Seq(seq));
    let published = entry.expect("retained").annotations.unwrap_or_default().reactions;
    let mut mirror = (0, 0);
    for event in crate::events::all(shard, EventStart::Time(0), &EventFilter::default(), 500) {
        if let EventSubject::Reaction {
            message,
            reaction,
            revision,
            count,
        } = event.subject
            && message.target == Seq(seq)
        {
            mirror = (mirror.0 + 1, if reaction == *name { count } else { mirror.1 });
            assert_eq!(revision, mirror.0);
        }
    }
    assert_eq!((published.revision, published.count(name)), mirror);
    let mut wanted = ReactorsQuery {
        position: at_seq(seq),
        reaction: name.clone(),
        after: UserNumber(0),
        limit: 1,
        reader: None,
    };
    for by in users {
        let page = query::reactors(shard, C, &wanted).expect("readable");
        let page = page.expect("a live message");
        assert_eq!((page.users.len(), page.count), (1, mirror.1));
        assert!([user(*by), throng_protocol::cluster::erased_user()].contains(&page.users[0]));
        wanted.after = page.next;
    }
    assert_eq!((wanted.after, mirror.1), (UserNumber(0), users.len() as u64));
    for by in USERS {
        let sets = own(shard, by, &[Seq(seq)]).messages;
        let is_own = sets.iter().any(|set| set.reactions.contains(name));
        assert_eq!(is_own, users.contains(&by));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(400), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn counts_equal_the_reactors_and_no_record_outlives_its_message(
        steps in proptest::collection::vec((0..20_u8, 0..USERS.len(), 0..3_usize, 0..NAMES.len()), 1..100),
        deletes_channel in any::<bool>(),
    ) {
        let (shard, model) = (&mut filled(0), &mut Model::new());
        take(shard, retention_delivery(C, last_entries(4), 2));
        steps.into_iter().for_each(|next| step(shard, model, next));
        while publish(shard, NOW + 60_000) > 0 {}
        for (seq, reactors) in &*model {
            for name in NAMES.map(named) {
                let users = reactors.iter().filter(|(other, _)| *other == name).map(|(_, user)| *user);
                compare(shard, *seq, &name, &Vec::from_iter(users));
            }
        }
        step(shard, model, (19, 0, 0, 0));
        match deletes_channel {
            true => take(shard, Delivery::Delete { app: app(), group: group("g"), channel: C, version: 9 }),
            false => (0..model.len()).for_each(|_| step(shard, model, (1, 0, 0, 0))),
        }
        purge(shard);
        prop_assert_eq!(stored(shard), 0);
    }
}
