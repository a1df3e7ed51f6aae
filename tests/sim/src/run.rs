//! A finished run, indexed for the invariants: requests are paired with their answers, and deliveries grouped by subscription.

use std::collections::BTreeMap;

use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq};

use crate::changes::{Changing, GONE, Shown};
use crate::history::{
    Answer, Ask, BodyHash, Channel, Client, From, History, Host, Op, Page, Seen, Start, Sub, User, What,
};
use crate::logs::FinalLogs;
use crate::qualities;
use crate::world::{FLEETING, RETAINED};

/// An operation that takes at least this long may have been retried: by its client on another connection, or by its edge at another node.
/// A faster one is assumed to have had a single attempt, since an edge's pause for an election lasts at least 25 ms.
const RETRIED_US: u64 = 20_000;

/// How long after the answer an earlier attempt may still take effect: a proposal waits while its leader is partitioned, and commits with
/// the next leader's first entry.
pub(crate) const LATE_US: u64 = 5_000_000;

/// An operation with its answer.
#[derive(Clone, Debug)]
pub struct Asked {
    pub op: Op,
    pub client: Client,
    pub at_us: u64,
    /// The index of the request in the history.
    pub event: usize,
    pub ask: Ask,
    /// Each answer with its time and its index in the history. A correct history has exactly one.
    pub answers: Vec<(u64, usize, Answer)>,
}

impl Asked {
    /// The first answer.
    #[must_use]
    pub fn answer(&self) -> Option<&Answer> {
        self.answers.first().map(|(_, _, answer)| answer)
    }

    /// The index of the first answer in the history, or of the request if it has none.
    #[must_use]
    pub fn answer_event(&self) -> usize {
        self.answers.first().map_or(self.event, |(_, event, _)| *event)
    }

    /// Whether the answer reports a fence that all shards have.
    #[must_use]
    pub fn is_fenced_everywhere(&self) -> bool {
        matches!(self.answer(), Some(Answer::Fenced { pending, more: 0, .. }) if pending.is_empty())
    }

    /// The time of the first answer; `u64::MAX` if there is none.
    #[must_use]
    pub fn answered_us(&self) -> u64 {
        self.answers.first().map_or(u64::MAX, |(at_us, _, _)| *at_us)
    }

    /// The time after which it can no longer take effect; `u64::MAX` if it has no answer or an unknown outcome. A slow operation may have
    /// been retried, and an attempt that is stuck at a node or in an uncommitted log can take effect after another one was answered.
    #[must_use]
    pub fn ends_us(&self) -> u64 {
        match self.answer() {
            Some(Answer::Refused { unknown: true, .. }) => u64::MAX,
            _ if self.answered_us().saturating_sub(self.at_us) < RETRIED_US => self.answered_us(),
            _ => self.answered_us().saturating_add(LATE_US),
        }
    }

    /// The times of the request and the first answer.
    #[must_use]
    pub fn span(&self) -> (u64, u64) {
        (self.at_us, self.answered_us())
    }

    /// Whether it succeeded or its outcome is unknown.
    #[must_use]
    pub fn may_have_happened(&self) -> bool {
        !matches!(self.answer(), Some(Answer::Refused { unknown: false, .. }))
    }
}

/// An entry handed to an application.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    pub at_us: u64,
    /// Its index in the history.
    pub event: usize,
    pub epoch: Epoch,
    /// The preceding seq, as reported to the client.
    pub prev: Seq,
    pub entry: Seen,
    pub shown: Shown,
    /// The edge that delivered it.
    pub edge: u8,
    /// The number of the client's connection.
    pub connection: u32,
}

/// How a stretch of deliveries ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// It was still open at the end of the run.
    Open,
    /// The application dropped the subscription.
    Dropped,
    /// The cluster ended the subscription.
    Ended { code: u16 },
    /// The subscription resumed after another position.
    Reset {
        /// The position that it had reached.
        from: Position,
    },
}

/// A sequence of deliveries that must have no gap: from a subscription's start or a reset to its end or its next reset.
#[derive(Clone, Debug)]
pub struct Stretch {
    pub sub: Sub,
    pub client: Client,
    pub channel: Channel,
    /// The requested start; `None` after a reset.
    pub from: Option<From>,
    /// The reason for its starting position; `None` if the stretch begins with a reset.
    pub start: Option<Start>,
    /// The time of the request or the reset.
    pub asked_us: u64,
    pub began_us: u64,
    /// The index of its start in the history.
    pub event: usize,
    /// Deliveries start after this position.
    pub at: Position,
    pub deliveries: Vec<Delivery>,
    pub end: End,
    /// The time at which it ended; `u64::MAX` if it is still open.
    pub ended_us: u64,
}

impl Stretch {
    /// The last delivered position, or the starting one.
    #[must_use]
    pub fn reached(&self) -> Position {
        self.deliveries.last().map_or(self.at, |last| Position {
            epoch: last.epoch,
            seq: last.entry.seq,
        })
    }
}

/// An entry that a client received, by delivery or by a read.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    pub at_us: u64,
    /// The index of the event in the history.
    pub event: usize,
    pub client: Client,
    pub channel: Channel,
    pub epoch: Epoch,
    pub entry: Seen,
    pub shown: Shown,
}

/// An idempotency key with its scope: the channel and the sender.
pub type Key = (Channel, User, ClientMessageId);

/// A finished run.
#[derive(Debug)]
pub struct Run {
    pub history: History,
    /// The final state of every replica.
    pub logs: FinalLogs,
    pub ops: BTreeMap<Op, Asked>,
    /// The stretches of all channels except [`RETAINED`] and [`FLEETING`], in the order of their starts.
    pub stretches: Vec<Stretch>,
    /// The stretches of [`RETAINED`].
    pub retained: Vec<Stretch>,
    /// The stretches of [`FLEETING`].
    pub fleeting: Vec<Stretch>,
    /// The time at which the faults ended; `u64::MAX` if they never did.
    pub liveness_us: u64,
    /// Inconsistencies of the history itself, such as an answer without a request or a delivery without a subscription.
    pub torn: Vec<(usize, String)>,
}

impl Run {
    /// Indexes a history, after restoring the identities of removed and withheld entries.
    #[must_use]
    pub fn new(history: History, logs: FinalLogs) -> Self {
        let (mut history, mut logs) = (history, logs);
        name_what_is_gone(&mut history, &mut logs);
        qualities::name_what_is_withheld(&mut history, &logs);
        let mut reading = Reading::default();
        for (event, at) in history.events().iter().enumerate() {
            reading.take(event, at.at_us, at.host, &at.what);
        }
        let of = |channel: Channel| move |stretch: &mut Stretch| stretch.channel == channel;
        let mut stretches = reading.stretches;
        let retained = stretches.extract_if(.., of(RETAINED)).collect();
        let fleeting = stretches.extract_if(.., of(FLEETING)).collect();
        Self {
            ops: reading.ops,
            stretches,
            retained,
            fleeting,
            liveness_us: reading.liveness_us.unwrap_or(u64::MAX),
            torn: reading.torn,
            history,
            logs,
        }
    }

    /// The sends and changes in channels for which [`Channel::keeps_all`] holds, each with its key and the hash that identifies its entry.
    pub fn sends(&self) -> impl Iterator<Item = (Key, BodyHash, &Asked)> {
        self.all_sends().filter(|((channel, ..), ..)| channel.keeps_all())
    }

    /// Like [`Self::sends`], for all channels.
    pub fn all_sends(&self) -> impl Iterator<Item = (Key, BodyHash, &Asked)> {
        self.ops.values().filter_map(|asked| match asked.ask {
            Ask::Send { channel, key, hash } => Some(((channel, asked.client.user(), key), hash, asked)),
            Ask::Change { channel, key, change } => {
                Some(((channel, asked.client.user(), key), change.identity(), asked))
            }
            _ => None,
        })
    }

    /// The history pages of the channels for which [`Channel::keeps_all`] holds, with their requests.
    pub fn pages(&self) -> impl Iterator<Item = (&Asked, Channel, &Page)> {
        self.all_pages().filter(|(_, channel, _)| channel.keeps_all())
    }

    /// Like [`Self::pages`], for all channels.
    pub fn all_pages(&self) -> impl Iterator<Item = (&Asked, Channel, &Page)> {
        self.pages_of(|ask| matches!(ask, Ask::Page { .. }))
    }

    /// The results of [`Ask::Original`], with their requests.
    pub fn originals(&self) -> impl Iterator<Item = (&Asked, Channel, &Page)> {
        self.pages_of(|ask| matches!(ask, Ask::Original { .. }))
    }

    /// The pages that [`Ask::Read`] returned, with their requests.
    pub fn reads(&self) -> impl Iterator<Item = (&Asked, Channel, &Page)> {
        self.pages_of(|ask| matches!(ask, Ask::Read { .. }))
    }

    fn pages_of(&self, is_wanted: fn(Ask) -> bool) -> impl Iterator<Item = (&Asked, Channel, &Page)> {
        self.ops.values().filter_map(move |asked| match asked.answer() {
            Some(Answer::Page(page)) if is_wanted(asked.ask) => Some((asked, asked.ask.channel()?, page)),
            _ => None,
        })
    }

    /// All requests to change a message, with their keys.
    pub fn changes(&self) -> impl Iterator<Item = (Key, Changing, &Asked)> {
        self.ops.values().filter_map(|asked| match asked.ask {
            Ask::Change { channel, key, change } => {
                Some(((channel, asked.client.user(), key), change, asked))
            }
            _ => None,
        })
    }

    /// Every entry that a client was delivered or has read. It omits [`RETAINED`] and [`FLEETING`], which have their own invariants.
    pub fn sightings(&self) -> impl Iterator<Item = Sighting> {
        let delivered = self.stretches.iter().flat_map(|stretch| {
            stretch.deliveries.iter().map(|delivery| Sighting {
                at_us: delivery.at_us,
                event: delivery.event,
                client: stretch.client,
                channel: stretch.channel,
                epoch: delivery.epoch,
                entry: delivery.entry,
                shown: delivery.shown,
            })
        });
        let originals = self.originals().filter(|(_, channel, _)| *channel != RETAINED);
        let reads = self.reads().filter(|(_, channel, _)| *channel != RETAINED);
        let read = self.pages().chain(originals).chain(reads);
        delivered.chain(read.flat_map(seen_in))
    }
}

/// The sightings of a page's entries.
fn seen_in<'a>(
    (asked, channel, page): (&'a Asked, Channel, &'a Page),
) -> impl Iterator<Item = Sighting> + 'a {
    let shown = page.entries.iter().zip(&page.shown);
    shown.map(move |(entry, shown)| Sighting {
        at_us: asked.answered_us(),
        event: asked.answer_event(),
        client: asked.client,
        channel,
        epoch: page.epoch,
        entry: *entry,
        shown: *shown,
    })
}

/// Restores the body hash of entries without content, from the acked send with the same key or, if none was acked, the first send
/// with that key.
fn name_what_is_gone(history: &mut History, logs: &mut FinalLogs) {
    let mut asked: BTreeMap<Op, (Key, BodyHash)> = BTreeMap::new();
    let (mut acked, mut sent): (BTreeMap<Key, BodyHash>, BTreeMap<Key, BodyHash>) = Default::default();
    for event in history.events() {
        match (&event.what, event.host) {
            (What::Asked(op, Ask::Send { channel, key, hash }), Host::Client(client)) => {
                let key = (*channel, client.user(), *key);
                asked.insert(*op, (key, *hash));
                sent.entry(key).or_insert(*hash);
            }
            (What::Answered(op, Answer::Acked { .. }), _) => {
                if let Some((key, hash)) = asked.get(op) {
                    acked.entry(*key).or_insert(*hash);
                }
            }
            _ => {}
        }
    }
    let name = |channel: Channel, seen: &mut Seen| {
        let key = (channel, seen.sender, seen.key);
        if seen.hash == GONE
            && let Some(hash) = acked.get(&key).or_else(|| sent.get(&key))
        {
            seen.hash = *hash;
        }
    };
    history.name(|channel, seen, _| name(channel, seen));
    for replica in &mut logs.replicas {
        for log in &mut replica.channels {
            let channel = log.channel;
            log.entries
                .iter_mut()
                .for_each(|stored| name(channel, &mut stored.seen));
        }
    }
}

#[derive(Default)]
struct Reading {
    ops: BTreeMap<Op, Asked>,
    stretches: Vec<Stretch>,
    /// The current stretch of each subscription.
    current: BTreeMap<Sub, usize>,
    liveness_us: Option<u64>,
    torn: Vec<(usize, String)>,
}

impl Reading {
    fn take(&mut self, event: usize, at_us: u64, host: Host, what: &What) {
        match what {
            What::Asked(op, ask) => {
                let Host::Client(client) = host else {
                    return self.torn(event, format!("{host:?} asks for something"));
                };
                let asked = Asked {
                    op: *op,
                    client,
                    at_us,
                    event,
                    ask: *ask,
                    answers: Vec::new(),
                };
                if self.ops.insert(*op, asked).is_some() {
                    self.torn(event, format!("{op:?} is asked for twice"));
                }
            }
            What::Answered(op, answer) => self.answer(event, at_us, *op, answer),
            What::Delivered {
                sub,
                epoch,
                prev,
                entry,
                shown,
                edge,
                connection,
            } => {
                let delivery = Delivery {
                    at_us,
                    event,
                    epoch: *epoch,
                    prev: *prev,
                    entry: *entry,
                    shown: *shown,
                    edge: *edge,
                    connection: *connection,
                };
                match self.stretch(*sub) {
                    Some(stretch) if stretch.end == End::Open => stretch.deliveries.push(delivery),
                    _ => self.torn(event, format!("{sub:?} delivers and is not open")),
                }
            }
            What::Reset { sub, from, to } => self.reset(event, at_us, *sub, (*from, *to)),
            What::Ended { sub, code } => self.end(event, at_us, *sub, End::Ended { code: *code }),
            What::Dropped { sub } => self.end(event, at_us, *sub, End::Dropped),
            What::Phase(crate::history::Phase::Liveness) => self.liveness_us = Some(at_us),
            _ => {}
        }
    }

    fn answer(&mut self, event: usize, at_us: u64, op: Op, answer: &Answer) {
        let Some(asked) = self.ops.get_mut(&op) else {
            return self.torn(event, format!("{op:?} is answered and was not asked for"));
        };
        asked.answers.push((at_us, event, answer.clone()));
        if let (Ask::Subscribe { sub, channel, from }, Answer::Subscribed { start, at, .. }) =
            (asked.ask, answer)
        {
            let stretch = Stretch {
                sub,
                client: asked.client,
                channel,
                from: Some(from),
                start: Some(*start),
                asked_us: asked.at_us,
                began_us: at_us,
                event,
                at: *at,
                deliveries: Vec::new(),
                end: End::Open,
                ended_us: u64::MAX,
            };
            if self.current.insert(sub, self.stretches.len()).is_some() {
                self.torn(event, format!("{sub:?} begins twice"));
            }
            self.stretches.push(stretch);
        }
    }

    fn stretch(&mut self, sub: Sub) -> Option<&mut Stretch> {
        self.current
            .get(&sub)
            .and_then(|place| self.stretches.get_mut(*place))
    }

    fn end(&mut self, event: usize, at_us: u64, sub: Sub, end: End) {
        match self.stretch(sub) {
            Some(stretch) if stretch.end == End::Open => {
                stretch.end = end;
                stretch.ended_us = at_us;
            }
            _ => self.torn(event, format!("{sub:?} ends and is not open")),
        }
    }

    fn reset(&mut self, event: usize, at_us: u64, sub: Sub, (from, to): (Position, Position)) {
        self.end(event, at_us, sub, End::Reset { from });
        let Some(before) = self.stretch(sub).cloned() else {
            return;
        };
        let after = Stretch {
            from: None,
            start: None,
            asked_us: at_us,
            began_us: at_us,
            event,
            at: to,
            deliveries: Vec::new(),
            end: End::Open,
            ended_us: u64::MAX,
            ..before
        };
        self.current.insert(sub, self.stretches.len());
        self.stretches.push(after);
    }

    fn torn(&mut self, event: usize, why: String) {
        self.torn.push((event, why));
    }
}
