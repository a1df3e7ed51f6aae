//! A builder of small histories for the invariants' unit tests.
//!
//! Entry `n` of a channel has seq `n` and, by default, idempotency key `n`. Its timestamp and Raft index are derived from `n`. Each event
//! advances the time by a millisecond.

use std::collections::BTreeMap;

use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq, ShardId, Ts};

use crate::changes::{Changing, Deed, Message, Shown};
use crate::history::{
    Anchor, Answer, Ask, BodyHash, Channel, Client, Direction, FenceKind, From, Group, History, Host, Op,
    Page, Phase, Seen, Start, Sub, User, What,
};
use crate::invariants::{Check, Violation, counted};
use crate::logs::{ChannelLog, Fence, FinalLogs, GroupFences, Replica, Stored};
use crate::remains::Remains;
use crate::run::Run;
use crate::{qualities, world};

pub(super) const C0: Channel = Channel(0);
/// The creator's client. `D1` and `D2` are the clients of user 1.
pub(super) const D0: Client = Client(0);
pub(super) const D1: Client = Client(1);
pub(super) const D2: Client = Client(2);
pub(super) const EPOCH: Epoch = Epoch(1);
pub(super) const UNAVAILABLE: u16 = 500;
pub(super) const NOT_MEMBER: u16 = 302;

/// A history and its final logs, under construction.
pub(super) struct Story {
    pub history: History,
    pub logs: FinalLogs,
    at_us: u64,
    ops: u32,
}

/// The attributes of an unchanged message, with a dummy content hash.
pub(super) const MESSAGE: Shown = Shown {
    kind: 1,
    target: Seq(0),
    version: Seq(0),
    hole: 0,
    content: BodyHash(0),
    counted: 0,
    beside: BodyHash(0),
};

/// The message at `seq`, sent by `user` with the key `seq` and the workload's real body for that key.
pub(super) fn real_message(user: User, seq: u64) -> (Seen, Shown) {
    let first = crate::workload::body(ClientMessageId(seq), 0);
    let hash = BodyHash::of(&first);
    let shown = Message::new(first).shown();
    (
        Seen {
            hash,
            ..seen(user, seq)
        },
        shown,
    )
}

/// The entry `seq` as sent by `user` under the key `seq`.
pub(super) fn seen(user: User, seq: u64) -> Seen {
    keyed(user, seq, seq)
}

/// The entry `seq` as sent by `user` under `key`.
pub(super) fn keyed(user: User, seq: u64, key: u64) -> Seen {
    Seen {
        seq: Seq(seq),
        ts: Ts::from_millis(1_000 + 10 * seq),
        sender: user,
        key: ClientMessageId(key),
        hash: BodyHash(key),
    }
}

pub(super) fn position(seq: u64) -> Position {
    Position {
        epoch: EPOCH,
        seq: Seq(seq),
    }
}

/// A page of unchanged messages.
pub(super) fn page(prev: u64, head: u64, entries: &[Seen]) -> Page {
    Page {
        epoch: EPOCH,
        prev: Seq(prev),
        head: Seq(head),
        oldest: Seq(1),
        entries: entries.to_vec(),
        shown: vec![MESSAGE; entries.len()],
    }
}

impl Story {
    /// Creates a story with an empty history and three replicas of one shard, on which each initial channel has an empty log.
    pub fn new() -> Self {
        let replica = |node| Replica {
            node,
            shard: ShardId(100),
            applied: 1_000,
            records: 7,
            channels: world::first_channels()
                .map(|channel| ChannelLog {
                    channel,
                    epoch: EPOCH,
                    head: Seq(0),
                    last_ts: Ts(0),
                    oldest: Seq(1),
                    exempt_from: Seq(0),
                    entries: Vec::new(),
                })
                .collect(),
            remains: Remains::default(),
            sweep_waits: false,
            fences: world::groups()
                .map(|group| GroupFences {
                    group,
                    floor: 0,
                    last: 0,
                    fences: Vec::new(),
                })
                .collect(),
        };
        Self {
            history: History::default(),
            logs: FinalLogs {
                replicas: (1..=3).map(replica).collect(),
                dumps: Vec::new(),
            },
            at_us: 0,
            ops: 0,
        }
    }

    /// Advances the time.
    pub fn wait(&mut self, span_us: u64) {
        self.at_us += span_us;
    }

    pub fn event(&mut self, host: Host, what: What) {
        self.at_us += 1_000;
        self.history.push(self.at_us, host, what);
    }

    pub fn ask(&mut self, client: Client, ask: Ask) -> Op {
        self.ops += 1;
        let op = Op(self.ops);
        self.event(Host::Client(client), What::Asked(op, ask));
        op
    }

    pub fn answer(&mut self, client: Client, op: Op, answer: Answer) {
        self.event(Host::Client(client), What::Answered(op, answer));
    }

    /// Records a request and its answer.
    pub fn exchange(&mut self, client: Client, ask: Ask, answer: Answer) {
        let op = self.ask(client, ask);
        self.answer(client, op, answer);
    }

    pub fn send(&mut self, client: Client, key: u64) -> Op {
        self.send_body(client, key, key)
    }

    pub fn send_body(&mut self, client: Client, key: u64, body: u64) -> Op {
        let (channel, key, hash) = (C0, ClientMessageId(key), BodyHash(body));
        self.ask(client, Ask::Send { channel, key, hash })
    }

    pub fn send_in(&mut self, channel: Channel, client: Client, key: u64) -> Op {
        let (key, hash) = (ClientMessageId(key), BodyHash(key));
        self.ask(client, Ask::Send { channel, key, hash })
    }

    pub fn acked(&mut self, client: Client, op: Op, seq: u64, repeat: bool) {
        let answer = Answer::Acked {
            epoch: EPOCH,
            seq: Seq(seq),
            ts: seen(client.user(), seq).ts,
            repeat,
        };
        self.answer(client, op, answer);
    }

    /// Records a send with the idempotency key `seq`, and its ack as entry `seq`.
    pub fn sent(&mut self, client: Client, seq: u64) {
        let op = self.send(client, seq);
        self.acked(client, op, seq, false);
    }

    /// Records a change in [`C0`] with the idempotency key `seq`, and its ack as entry `seq`. `of` is the sender and the seq of the
    /// message to change.
    pub fn changed(&mut self, client: Client, seq: u64, of: (User, u64), deed: Deed) -> Changing {
        self.changed_in(C0, client, seq, of, deed)
    }

    /// Like [`Self::changed`], for any channel.
    pub fn changed_in(
        &mut self,
        channel: Channel,
        client: Client,
        seq: u64,
        (owner, target): (User, u64),
        deed: Deed,
    ) -> Changing {
        let (message, _) = real_message(owner, target);
        let change = Changing {
            target: position(target),
            owner,
            key: message.key,
            hash: message.hash,
            deed,
        };
        let key = ClientMessageId(seq);
        let op = self.ask(client, Ask::Change { channel, key, change });
        self.acked(client, op, seq, false);
        change
    }

    /// Appends entries to every replica's log of [`C0`], without updating its head.
    pub fn stored(&mut self, entries: &[(Seen, Shown)]) {
        self.stored_in(C0, entries);
    }

    /// Like [`Self::stored`], for any channel.
    pub fn stored_in(&mut self, channel: Channel, entries: &[(Seen, Shown)]) {
        for replica in &mut self.logs.replicas {
            let log = &mut replica.channels[usize::from(channel.0)];
            log.entries.extend(entries.iter().map(|(seen, shown)| Stored {
                seen: *seen,
                shown: *shown,
                index: 10 * seen.seq.0,
            }));
        }
    }

    /// Records the read of a page of [`C0`] with these entries.
    pub fn paged(&mut self, client: Client, entries: &[(Seen, Shown)]) {
        self.paged_in(C0, client, entries);
    }

    /// Like [`Self::paged`], for any channel.
    pub fn paged_in(&mut self, channel: Channel, client: Client, entries: &[(Seen, Shown)]) {
        let op = self.ask_page(channel, client, (Anchor::Seq(Seq(0)), Direction::After));
        let (entries, shown): (Vec<Seen>, _) = entries.iter().copied().unzip();
        let page = Page {
            shown,
            ..page(0, 99, &entries)
        };
        self.answer(client, op, Answer::Page(page));
    }

    pub fn refused(&mut self, client: Client, op: Op, code: u16, unknown: bool) {
        self.answer(client, op, Answer::Refused { code, unknown });
    }

    pub fn join(&mut self, client: Client) {
        self.exchange(client, Ask::Join { group: Group(0) }, Answer::Done);
    }

    pub fn leave(&mut self, client: Client) {
        self.exchange(client, Ask::Leave { group: Group(0) }, Answer::Done);
    }

    /// Records a kick by the creator that has reached all shards.
    pub fn kicked(&mut self, user: User, version: u64) {
        let group = Group(0);
        let op = self.ask(D0, Ask::Kick { group, user });
        self.fenced(op, version);
    }

    pub fn muted(&mut self, user: User, until_ms: u64, version: u64) {
        let ask = Ask::Mute {
            group: Group(0),
            user,
            until_ms,
        };
        let op = self.ask(D0, ask);
        self.fenced(op, version);
    }

    /// Records a back-end operation that has reached all shards.
    pub fn governed(&mut self, ask: Ask) {
        let op = self.ask(D0, ask);
        self.fenced(op, 1);
    }

    fn fenced(&mut self, op: Op, version: u64) {
        let answer = Answer::Fenced {
            version,
            pending: Vec::new(),
            more: 0,
        };
        self.answer(D0, op, answer);
    }

    pub fn subscribed(&mut self, client: Client, sub: u32, from: From, began: (Start, u64)) {
        self.subscribed_in(C0, client, sub, from, began);
    }

    pub fn subscribed_in(
        &mut self,
        channel: Channel,
        client: Client,
        sub: u32,
        from: From,
        (start, at): (Start, u64),
    ) {
        let (sub, head, at) = (Sub(sub), Seq(at), position(at));
        let op = self.ask(client, Ask::Subscribe { sub, channel, from });
        self.answer(client, op, Answer::Subscribed { start, at, head });
    }

    pub fn delivered(&mut self, client: Client, sub: u32, prev: u64, entry: Seen) {
        let what = What::Delivered {
            sub: Sub(sub),
            epoch: EPOCH,
            prev: Seq(prev),
            entry,
            shown: MESSAGE,
            edge: 1,
            connection: 1,
        };
        self.event(Host::Client(client), what);
    }

    pub fn page(
        &mut self,
        client: Client,
        from: (Anchor, Direction),
        (prev, head, entries): (u64, u64, &[Seen]),
    ) {
        let op = self.ask_page(C0, client, from);
        self.answer(client, op, Answer::Page(page(prev, head, entries)));
    }

    pub fn ask_page(
        &mut self,
        channel: Channel,
        client: Client,
        (anchor, direction): (Anchor, Direction),
    ) -> Op {
        let ask = Ask::Page {
            channel,
            anchor,
            direction,
            limit: 0,
        };
        self.ask(client, ask)
    }

    /// Puts entries into every replica's log of the first channel. Entry `n` gets the Raft index `10 * n`.
    pub fn logged(&mut self, entries: &[Seen]) {
        for replica in &mut self.logs.replicas {
            let log = &mut replica.channels[0];
            log.entries.extend(entries.iter().map(|seen| Stored {
                seen: *seen,
                shown: MESSAGE,
                index: 10 * seen.seq.0,
            }));
            if let Some(last) = log.entries.last() {
                (log.head, log.last_ts) = (last.seen.seq, last.seen.ts);
            }
        }
    }

    /// Puts a fence into every replica's table, after entry `place`.
    pub fn fence(&mut self, user: User, kind: FenceKind, version: u64, place: u64) {
        for replica in &mut self.logs.replicas {
            let fences = &mut replica.fences[0];
            fences.last = fences.last.max(version);
            fences.fences.push(Fence {
                version,
                user,
                kind,
                index: 10 * place + 5,
            });
        }
    }

    pub fn liveness(&mut self) {
        self.event(Host::World, What::Phase(Phase::Liveness));
    }

    pub fn run(mut self) -> Run {
        self.complete();
        Run::new(self.history, self.logs)
    }

    /// Fills in the correct unread counts and message options wherever the story has left the defaults.
    fn complete(&mut self) {
        let counts: BTreeMap<_, _> = world::channels()
            .filter_map(|channel| Some((channel, counted::counts_of(channel, self.logs.log(channel)?))))
            .collect();
        self.history.name(|channel, seen, shown| {
            if shown.counted == 0 {
                let count = counts.get(&channel).and_then(|counts| counts.get(&seen.seq));
                shown.counted = count.copied().unwrap_or_default();
            }
            if shown.beside == BodyHash::default() && shown.hole != qualities::WITHHELD {
                shown.beside = qualities::shown(channel, (seen.sender, seen.key), shown.hole != 0, None);
            }
        });
    }

    /// Checks the story against one invariant.
    pub fn check_with(self, invariant: Check) -> Result<(), Violation> {
        invariant(&self.run())
    }
}

/// A short run with several kinds of operations that satisfies all invariants.
pub(super) fn good() -> Story {
    let mut story = Story::new();
    story.join(D1);
    for client in world::clients() {
        for channel in world::channels() {
            let sub = 100 + 10 * u32::from(client.0) + u32::from(channel.0);
            story.subscribed_in(channel, client, sub, From::Head, (Start::Head, 0));
        }
    }
    let (first, second, third) = (seen(User(1), 1), seen(User(0), 2), seen(User(1), 3));
    story.sent(D1, 1);
    let again = story.send(D2, 1);
    story.acked(D2, again, 1, true);
    story.sent(D0, 2);
    story.page(D2, (Anchor::Seq(Seq(1)), Direction::After), (1, 2, &[second]));
    story.page(D2, (Anchor::Ts(second.ts), Direction::Before), (0, 2, &[first]));
    story.logged(&[first, second, third]);
    story.sent(D1, 3);
    for client in world::clients() {
        let sub = 100 + 10 * u32::from(client.0);
        for (prev, entry) in (0..).zip([first, second, third]) {
            story.delivered(client, sub, prev, entry);
        }
    }
    story.muted(User(3), 0, 9);
    story.liveness();
    story
}
