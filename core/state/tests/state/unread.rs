//! Unread counts, against a model that keeps every entry and recounts for each query.

use bytes::Bytes;
use proptest::prelude::*;
use throng_protocol::cluster::receipts::ReadProgress;
use throng_protocol::cluster::{ReadUpTo, UnreadQuery};
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq, UserNumber};
use throng_protocol::model::{Change, ClusterVersion, Mentions, MessageOptions, Permissions};
use throng_protocol::placement::Plane;
use throng_state::command::{MessageCommand, SessionCommand, UserRead};
use throng_state::query;
use throng_state::testing::MapView;
use throng_state::{Command, Reply, keys};

use crate::changes::{change, command, modify};
use crate::support::*;

pub const C: ChannelNumber = ChannelNumber(1);
pub const USERS: u64 = 4;

/// An entry of the model's log.
#[derive(Debug, Clone)]
pub struct Sent {
    /// The sender's user number; 0 if the entry is a change.
    sender: u64,
    uncounted: bool,
    targets: Vec<u64>,
    mentions: Vec<u64>,
    removed: bool,
}

#[derive(Debug, Clone)]
pub enum Step {
    Send {
        sender: u64,
        uncounted: bool,
        targets: Vec<u64>,
        /// The mentioned users; 0 for everyone.
        mentions: Vec<u64>,
    },
    Recall(prop::sample::Index),
    Delete(prop::sample::Index),
    /// An edit, optionally with new mentions.
    Modify(prop::sample::Index, Option<Vec<u64>>),
    Keep(u64),
}

fn any_mentions() -> impl Strategy<Value = Vec<u64>> {
    prop_oneof![
        3 => Just(Vec::new()),
        1 => Just(vec![0]),
        1 => prop::sample::subsequence((1..=USERS).collect::<Vec<_>>(), 1..=2),
        1 => (1..=USERS).prop_map(|user| vec![0, user]),
    ]
}

fn mentioning(mentions: &[u64]) -> Mentions {
    let users = mentions.iter().filter(|number| **number > 0);
    Mentions {
        all: mentions.contains(&0),
        users: users.copied().map(user).collect(),
        ..Mentions::default()
    }
}

pub fn any_step() -> impl Strategy<Value = Step> {
    let targets = prop_oneof![
        3 => Just(Vec::new()),
        1 => prop::sample::subsequence((1..=USERS).collect::<Vec<_>>(), 1..=2),
    ];
    let send = (1..=USERS, prop::bool::weighted(0.2), targets, any_mentions());
    prop_oneof![
        6 => send.prop_map(|(sender, uncounted, targets, mentions)| {
            // A targeted message cannot mention everyone.
            let mentions = match targets.is_empty() {
                true => mentions,
                false => mentions.into_iter().filter(|user| *user > 0).collect(),
            };
            Step::Send { sender, uncounted, targets, mentions }
        }),
        2 => any::<prop::sample::Index>().prop_map(Step::Recall),
        1 => any::<prop::sample::Index>().prop_map(Step::Delete),
        2 => (any::<prop::sample::Index>(), prop::option::of(any_mentions()))
            .prop_map(|(target, mentions)| Step::Modify(target, mentions)),
        1 => (1..40_u64).prop_map(Step::Keep),
    ]
}

pub fn ask(channel: ChannelNumber, position: Option<Position>) -> UnreadQuery {
    UnreadQuery {
        channel,
        position,
        again: true,
        all: 0,
        since_ms: 0,
        hidden_epoch: Epoch(0),
        hidden: Vec::new(),
        hidden_last: Vec::new(),
        known: 0,
        last: true,
        head_when_read: Seq(0),
        threads: false,
        threads_all: 0,
    }
}

pub struct ShardWithModel {
    pub shard: MapView,
    pub log: Vec<Sent>,
    /// The first entry that may count.
    first: usize,
    oldest: usize,
    id: u64,
}

impl ShardWithModel {
    pub fn new() -> Self {
        Self {
            shard: message_shard(1),
            log: Vec::new(),
            first: 1,
            oldest: 1,
            id: 0,
        }
    }

    pub fn raise(&mut self) {
        self.raise_to(ClusterVersion::V2);
    }

    pub fn raise_to(&mut self, level: ClusterVersion) {
        let level = level.number();
        assert_eq!(self.shard.reply(&Command::Raise { level }), Reply::Done);
        self.first = self.log.len() + 1;
    }

    /// Runs one step of the backfill for messages from before the upgrade. Returns whether more remain.
    fn recount(&mut self) -> bool {
        let purge = Command::Message(MessageCommand::Purge);
        self.shard.reply(&purge) == (Reply::Purged { more: true })
    }

    fn change(&mut self, target: prop::sample::Index, made: Change) {
        if self.log.is_empty() {
            return;
        }
        let place = target.index(self.log.len());
        let sender = self.log[place].sender.max(1);
        self.id += 1;
        let removes = matches!(made, Change::Recall | Change::Delete);
        let mentions = match &made {
            Change::Modify {
                mentions: Some(mentions),
                ..
            } => {
                let named = (1..=USERS).filter(|number| mentions.users.contains(&user(*number)));
                Some(named.chain(mentions.all.then_some(0)).collect())
            }
            _ => None,
        };
        let mut change = change(sender, self.id, place as u64 + 1, made);
        change.claims.permissions = change.claims.permissions.with(Permissions::DELETE);
        if let Reply::Changed { .. } = self.shard.reply(&command(&change)) {
            self.log[place].removed |= removes;
            if let Some(mentions) = mentions {
                self.log[place].mentions = mentions;
            }
            self.log.push(Sent {
                sender: 0,
                uncounted: true,
                targets: Vec::new(),
                mentions: Vec::new(),
                removed: false,
            });
        }
    }

    pub fn run(&mut self, step: Step) {
        match step {
            Step::Send {
                sender,
                uncounted,
                targets,
                mentions,
            } => {
                self.id += 1;
                let mut message = message(sender, self.id, "hi");
                message.claims.permissions = Permissions::ALL;
                let said = MessageOptions {
                    uncounted,
                    targets: targets.iter().copied().map(user).collect(),
                    mentions: mentioning(&mentions),
                    ..MessageOptions::default()
                };
                message.qualities = kept(said).boxed();
                appends(&mut self.shard, &message);
                self.log.push(Sent {
                    sender,
                    uncounted,
                    targets,
                    mentions,
                    removed: false,
                });
            }
            Step::Recall(target) => self.change(target, Change::Recall),
            Step::Delete(target) => self.change(target, Change::Delete),
            Step::Modify(target, mentions) => {
                let mentions = mentions.map(|mentions| Box::new(mentioning(&mentions)));
                let body = Bytes::from_static(b"ho");
                self.change(target, Change::Modify { body, mentions });
            }
            Step::Keep(entries) => {
                let retention = last_entries(entries);
                take(&mut self.shard, retention_delivery(C, retention, 2));
                run_sweeps(&mut self.shard, NOW);
                self.oldest = self
                    .oldest
                    .max(self.log.len().saturating_sub(entries as usize) + 1);
            }
        }
    }

    fn counts(&self, place: usize, reader: u64) -> bool {
        let sent = &self.log[place - 1];
        let is_for = sent.targets.is_empty() || sent.targets.contains(&reader);
        place >= self.first.max(self.oldest)
            && sent.sender != 0
            && sent.sender != reader
            && is_for
            && !sent.uncounted
            && !sent.removed
    }

    /// Checks the shard's counts and last message against the model. With `hides`, every fifth entry is hidden.
    fn check(&self, reader: u64, after: usize, hides: bool) -> Result<(), TestCaseError> {
        let hidden = |place: &usize| hides && place.is_multiple_of(5);
        let places = after + 1..=self.log.len();
        let expected: Vec<usize> = places
            .filter(|place| self.counts(*place, reader) && !hidden(place))
            .collect();
        let mentions = expected.iter().filter(|place| {
            let mentions = &self.log[**place - 1].mentions;
            mentions.contains(&0) || mentions.contains(&reader)
        });
        // Cluster version 2 does not record the users named in a message that also mentions everyone.
        let is_exact = query::cluster_version(&self.shard).expect("readable") >= ClusterVersion::V3;
        let named = expected.iter().filter(|place| {
            let mentions = &self.log[**place - 1].mentions;
            mentions.contains(&reader) && (is_exact || !mentions.contains(&0))
        });
        let hidden: Vec<Seq> = (1..=self.log.len())
            .filter(hidden)
            .map(|place| Seq(place as u64))
            .collect();
        let position = at_seq(after as u64);
        let ask = UnreadQuery {
            hidden_epoch: Epoch(1),
            hidden: hidden.clone(),
            hidden_last: hidden.clone(),
            ..ask(C, Some(position))
        };
        let claims = message(reader, 1, "").claims;
        let found = query::unread(&self.shard, &ask, &claims, NOW).present();
        prop_assert_eq!(found.count, expected.len() as u64, "{} after {}", reader, after);
        prop_assert_eq!(
            found.mentions,
            mentions.count() as u64,
            "{} after {}",
            reader,
            after
        );
        prop_assert_eq!(found.named, named.count() as u64, "{} after {}", reader, after);
        let seen = |place: &usize| {
            let sent = &self.log[place - 1];
            let is_for = sent.targets.is_empty() || sent.targets.contains(&reader) || sent.sender == reader;
            sent.sender > 0 && is_for && *place >= self.oldest && !hidden.contains(&Seq(*place as u64))
        };
        let last = (1..=self.log.len()).rev().find(seen);
        prop_assert_eq!(
            found.last.map(|last| last.seq),
            last.map(|place| Seq(place as u64))
        );
        prop_assert_eq!(found.head, Seq(self.log.len() as u64));
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(200), ..ProptestConfig::default() })]

    #[test]
    fn unread_counts_equal_a_recount(
        before in prop::collection::vec(any_step(), 0..20),
        steps in prop::collection::vec(any_step(), 1..200),
        level in prop::sample::select(vec![ClusterVersion::V2, ClusterVersion::V3]),
    ) {
        let mut both = ShardWithModel::new();
        before.into_iter().for_each(|step| both.run(step));
        both.raise_to(level);
        for (number, step) in steps.into_iter().enumerate() {
            both.run(step);
            if number % 16 == 0 {
                both.check(number as u64 % USERS + 1, both.log.len() / 2, true)?;
            }
        }
        for reader in 1..=USERS + 1 {
            for after in 0..=both.log.len() {
                both.check(reader, after, false)?;
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: throng_tools::cases(60), ..ProptestConfig::default() })]

    #[test]
    fn messages_from_before_the_upgrade_count_after_the_backfill(
        before in prop::collection::vec(any_step(), 0..350),
        steps in prop::collection::vec((any_step(), any::<bool>()), 0..30),
        level in prop::sample::select(vec![ClusterVersion::V2, ClusterVersion::V3]),
    ) {
        let mut both = ShardWithModel::new();
        before.into_iter().for_each(|step| both.run(step));
        both.raise_to(level);
        for (step, records) in steps {
            both.run(step);
            if records {
                both.recount();
            }
            both.check(1, both.first - 1, true)?;
        }
        while both.recount() {}
        let upgraded = std::mem::replace(&mut both.first, 1);
        for reader in 1..=USERS + 1 {
            for after in (0..=both.log.len()).step_by(7) {
                both.check(reader, after, after % 2 == 0)?;
            }
        }
        // For a member from before the upgrade, earlier messages do not become unread.
        let claims = message(1, 1, "").claims;
        let from_before = UnreadQuery { again: false, ..ask(C, None) };
        let found = query::unread(&both.shard, &from_before, &claims, NOW).expect("readable");
        let expected = (upgraded..=both.log.len()).filter(|place| both.counts(*place, 1)).count();
        prop_assert_eq!(found.expect("the channel is here").count, expected as u64);
    }
}

#[test]
fn the_last_message_is_found_before_any_number_of_entries_for_others() {
    let send = |targets: &[u64]| Step::Send {
        sender: 1,
        uncounted: false,
        targets: targets.to_vec(),
        mentions: Vec::new(),
    };
    let last = |both: &ShardWithModel, hidden: &[u64]| {
        let ask = UnreadQuery {
            hidden_epoch: Epoch(1),
            hidden_last: hidden.iter().copied().map(Seq).collect(),
            ..ask(C, None)
        };
        let found = query::unread(&both.shard, &ask, &message(2, 1, "").claims, NOW).present();
        found.last.map(|last| last.seq.0)
    };
    let mut both = ShardWithModel::new();
    both.raise();
    // User 2 sees the entries 1, 121, 241 and so on. Those between are for others, or are changes.
    let seen = [&[2][..], &[], &[2], &[], &[], &[2]].map(|targets| {
        both.run(send(targets));
        let seq = query::unread(&both.shard, &ask(C, None), &message(2, 1, "").claims, NOW);
        let seq = seq.present().head.0;
        (0..110).for_each(|_| both.run(send(&[3])));
        for id in 0..9 {
            let edit = change(1, 10_000 + seq + id, seq + 1, modify("ho"));
            applies_change(&mut both.shard, &command(&edit));
        }
        assert_eq!(last(&both, &[]), Some(seq));
        seq
    });
    for shown in 0..seen.len() {
        assert_eq!(last(&both, &seen[shown..]), seen[..shown].last().copied());
    }
    // The query carries only the last 100 hidden entries. Any earlier message might be hidden too, so none is returned.
    assert_eq!(last(&both, &Vec::from_iter(621..=720)), None);
}

#[test]
fn retention_removes_the_unread_and_mention_records_of_its_messages() {
    let mut both = ShardWithModel::new();
    both.raise();
    for number in 0..300 {
        both.run(Step::Send {
            sender: number % USERS + 1,
            uncounted: false,
            targets: if number % 3 == 0 { vec![1, 2] } else { Vec::new() },
            mentions: vec![1, 2],
        });
    }
    let (from, to) = (
        keys::exception(C, UserNumber(0), Seq(0)),
        keys::unread_mention(ChannelNumber(C.0 + 1), "", Seq(0)),
    );
    let left = |both: &ShardWithModel| both.shard.records.range(from.clone()..to.clone()).count();
    // Expect one record per message for its sender, one per other recipient of a targeted message, and one per mentioned user other
    // than the sender.
    assert_eq!(
        left(&both),
        200 + 100 / 4 * (2 + 2 + 3 + 3) + 300 / 4 * (1 + 1 + 2 + 2)
    );
    for place in [1, 64, 65, 200] {
        let change = change(
            both.log[place - 1].sender,
            1_000 + place as u64,
            place as u64,
            Change::Recall,
        );
        applies_change(&mut both.shard, &command(&change));
    }
    let retention = last_entries(1);
    take(&mut both.shard, retention_delivery(C, retention, 2));
    run_sweeps(&mut both.shard, NOW);
    assert_eq!(left(&both), 0);
}

#[test]
fn a_sweep_of_messages_with_many_recipients_is_bounded() {
    let mut both = ShardWithModel::new();
    both.raise();
    for id in 1..=20 {
        let mut message = message(1, id, "hi");
        let said = for_users(&Vec::from_iter(2..=301));
        message.qualities = kept(said).boxed();
        appends(&mut both.shard, &message);
    }
    let retention = last_entries(1);
    take(&mut both.shard, retention_delivery(C, retention, 2));
    let mut sweeps = 0;
    while !query::retention_due(&both.shard, ChannelNumber(0), NOW, 9)
        .expect("readable")
        .0
        .is_empty()
    {
        let sweep = MessageCommand::Sweep {
            channels: vec![C],
            proposed_ms: NOW,
        };
        let (_, effects) = both.shard.run(&Command::Message(sweep));
        assert!(effects.len() < 1_100, "{}", effects.len());
        sweeps += 1;
        assert!(sweeps < 20, "sweeps do not terminate");
    }
    assert!(sweeps > 5, "{sweeps}");
}

#[test]
fn mark_all_as_read_gives_no_receipt_for_messages_from_before_the_access() {
    let mut shard = message_shard(1);
    shard.reply(&append(&at(NOW, message(1, 1, "hi"))));
    let (position, all) = (None, u64::MAX);
    let mark = ReadProgress { position, all };
    // The last start of access comes from a wrong clock.
    for (since_ms, seq) in [(0, 1), (NOW, 1), (NOW + 1, 0), (NOW + 300_000_000, 1)] {
        let found = query::receipts::read_seq(&shard, C, Epoch(1), mark, since_ms, NOW);
        assert_eq!(found.expect("readable"), Seq(seq), "{since_ms}");
    }
}

#[test]
fn counting_starts_at_the_later_of_the_join_time_and_the_read_position() {
    let mut both = ShardWithModel::new();
    both.raise();
    for number in 0..10 {
        let sent = append(&at(NOW + number * 1_000, message(1, number + 1, "hi")));
        assert!(matches!(both.shard.reply(&sent), Reply::Appended { .. }));
    }
    let unread = |channel, position: Option<(u32, u64)>, since_ms| {
        let position = position.map(|(epoch, seq)| in_epoch(epoch, seq));
        let ask = UnreadQuery {
            since_ms,
            // Hidden messages of another epoch are ignored.
            hidden_epoch: Epoch(2),
            hidden: vec![Seq(10)],
            ..ask(channel, position)
        };
        let claims = message(2, 1, "").claims;
        let found = query::unread(&both.shard, &ask, &claims, NOW + 100_000);
        found.expect("readable").map(|found| found.count)
    };
    for (since, count) in [
        (0, 10),
        (NOW - 1, 10),
        (NOW, 9),
        (NOW + 4_500, 5),
        (NOW + 99_000, 0),
    ] {
        assert_eq!(unread(C, None, since), Some(count), "{since}");
    }
    // A join time from a clock that was days ahead is ignored.
    assert_eq!(unread(C, None, NOW + 300_000_000), Some(10));
    assert_eq!(unread(C, Some((1, 7)), NOW + 300_000_000), Some(3));
    // Counting starts at the later of the join time and the read position.
    assert_eq!(unread(C, Some((1, 2)), NOW + 4_500), Some(5));
    assert_eq!(unread(C, Some((1, 7)), NOW + 4_500), Some(3));
    assert_eq!(unread(C, Some((1, 99)), 0), Some(0));
    // A read position of another epoch is ignored.
    assert_eq!(unread(C, Some((9, 3)), 0), Some(10));
    assert_eq!(unread(ChannelNumber(7), None, 0), None);
}

#[test]
fn a_read_position_only_advances_unless_messages_are_marked_as_unread() {
    let mut shard = MapView::new(Plane::Session);
    let level = ClusterVersion::V2.number();
    assert_eq!(shard.reply(&Command::Raise { level }), Reply::Done);
    let read = |epoch, seq, generation, back| UserRead {
        app: app(),
        user: user(1),
        channel: C,
        position: in_epoch(epoch, seq),
        generation,
        back,
        inbox: None,
        head: Seq(0),
    };
    let mut holds = |reads: Vec<UserRead>| {
        let reply = shard.reply(&Command::Session(SessionCommand::Read { reads }));
        let Reply::Read(holds) = reply else {
            panic!("expected read positions, got {reply:?}");
        };
        let place = |read: &ReadUpTo| (read.position.epoch.0, read.position.seq.0, read.generation);
        holds.iter().map(place).collect::<Vec<_>>()
    };
    assert_eq!(holds(vec![read(1, 5, 0, false)]), [(1, 5, 0)]);
    assert_eq!(
        holds(vec![
            read(1, 3, 0, false),
            read(1, 9, 0, false),
            read(1, 7, 0, false)
        ]),
        [(1, 5, 0), (1, 9, 0), (1, 9, 0)]
    );
    assert_eq!(holds(vec![read(1, 2, 0, true)]), [(1, 2, 1)]);
    // A retry has no further effect, and a read from a device with the old generation is ignored.
    assert_eq!(
        holds(vec![read(1, 2, 0, true), read(1, 9, 0, false)]),
        [(1, 2, 1), (1, 2, 1)]
    );
    assert_eq!(holds(vec![read(1, 4, 1, false)]), [(1, 4, 1)]);
    // A position in a newer epoch replaces all positions in the old one.
    assert_eq!(
        holds(vec![read(2, 1, 1, false), read(1, 8, 1, false)]),
        [(2, 1, 1), (2, 1, 1)]
    );
}

#[test]
fn read_all_marks_the_entries_up_to_its_log_index_as_read() {
    let mut both = ShardWithModel::new();
    both.raise();
    let mut indexes = Vec::new();
    for number in 0..10 {
        let sent = append(&at(NOW + number * 1_000, message(1, number + 1, "hi")));
        assert!(matches!(both.shard.reply(&sent), Reply::Appended { .. }));
        indexes.push(both.shard.index);
    }
    let unread = |all, position| {
        let ask = UnreadQuery {
            all,
            ..ask(C, position)
        };
        let found = query::unread(&both.shard, &ask, &message(2, 1, "").claims, NOW + 100_000).present();
        (found.read.0, found.count)
    };
    let read = |seq| Some(at_seq(seq));
    assert_eq!(unread(0, None), (0, 10));
    assert_eq!(unread(indexes[6], None), (7, 3));
    assert_eq!(unread(indexes[6], read(3)), (7, 3));
    assert_eq!(unread(indexes[6], read(9)), (9, 1));
    assert_eq!(unread(u64::MAX, None), (10, 0));
    // A client that has the channel's current state needs no update.
    let changed = |since| query::has_changed(&both.shard, C, since).expect("readable");
    assert!(changed(indexes[8]) && !changed(indexes[9]));
}
