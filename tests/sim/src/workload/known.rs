//! Knowledge that all clients of a run share. Real clients have none, but it lets the workload use a position from one edge in a request to
//! another.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use throng_protocol::code::Code;
use throng_protocol::ids::{ClientMessageId, Epoch, Seq};

use crate::changes::GONE;
use crate::history::{Answer, Ask, Channel, Event, Group, Host, Op, Seen, User, What};
use crate::places::{KEPT, PUBLIC, Placing};
use crate::world;

/// The number of recent entries kept per channel, and of recent keys per user.
const REMEMBERED: usize = 32;

#[derive(Debug)]
pub(super) struct Known {
    asked: BTreeMap<Op, (User, Ask)>,
    /// Recent messages from acks and pages.
    entries: BTreeMap<Channel, VecDeque<(Epoch, Seen)>>,
    /// Recent idempotency keys of each user's devices.
    keys: BTreeMap<User, VecDeque<(Channel, ClientMessageId)>>,
    heads: BTreeMap<Channel, Seq>,
    now_ms: u64,
    acked: u64,
    /// The operations that the back end must still perform before the run can settle, mostly to reopen channels.
    closed: BTreeSet<(Channel, Placing)>,
}

impl Default for Known {
    fn default() -> Self {
        Self {
            asked: BTreeMap::new(),
            entries: BTreeMap::new(),
            keys: BTreeMap::new(),
            heads: BTreeMap::new(),
            now_ms: 0,
            acked: 0,
            closed: BTreeSet::from([(world::RETAINED, KEPT)]),
        }
    }
}

impl Known {
    pub fn observe(&mut self, event: &Event) {
        match (&event.what, event.host) {
            (What::Asked(op, ask), Host::Client(client)) => {
                self.asked.insert(*op, (client.user(), *ask));
                if let Ask::Place { channel, placing } = *ask {
                    self.closed
                        .extend(placing.undone_by().map(|undone| (channel, undone)));
                }
                if let Ask::Send { channel, key, .. } | Ask::Change { channel, key, .. } = *ask {
                    remember(self.keys.entry(client.user()).or_default(), (channel, key));
                }
            }
            (What::Answered(op, answer), _) => self.answered(*op, answer),
            (What::Ended { code, .. }, _) => self.refused(*code),
            _ => {}
        }
    }

    /// Handles a refusal. `ChannelUnknown` may mean a lack of access, so the private channel must be made public before the run can settle.
    fn refused(&mut self, code: u16) {
        if code == Code::ChannelUnknown.number() {
            self.closed.insert((world::PRIVATE, PUBLIC));
        }
    }

    /// The group and the user, if the event is the answer to a kick that has reached all shards.
    pub fn kicked(&self, event: &Event) -> Option<(Group, User)> {
        let What::Answered(op, Answer::Fenced { pending, more: 0, .. }) = &event.what else {
            return None;
        };
        match self.asked.get(op) {
            Some((_, Ask::Kick { group, user })) if pending.is_empty() => Some((*group, *user)),
            _ => None,
        }
    }

    fn answered(&mut self, op: Op, answer: &Answer) {
        let Some((user, ask)) = self.asked.remove(&op) else {
            return;
        };
        if let Answer::Refused { code, .. } = answer {
            self.refused(*code);
        }
        match (ask, answer) {
            (Ask::Send { channel, key, hash }, Answer::Acked { epoch, seq, ts, .. }) => {
                self.acked += 1;
                let (seq, ts) = (*seq, *ts);
                let head = self.heads.entry(channel).or_default();
                *head = seq.max(*head);
                self.now_ms = self.now_ms.max(ts.millis());
                let sender = user;
                let seen = Seen {
                    seq,
                    ts,
                    sender,
                    key,
                    hash,
                };
                remember(self.entries.entry(channel).or_default(), (*epoch, seen));
            }
            (Ask::Change { channel, .. }, Answer::Acked { seq, ts, .. }) => {
                self.acked += 1;
                let head = self.heads.entry(channel).or_default();
                *head = (*seq).max(*head);
                self.now_ms = self.now_ms.max(ts.millis());
            }
            (Ask::Place { channel, placing }, Answer::Fenced { .. }) => {
                self.closed.remove(&(channel, placing));
            }
            // An archive request with an unknown outcome may have taken effect late, so the channel must be unarchived again.
            (Ask::Send { channel, .. } | Ask::Change { channel, .. }, Answer::Refused { code, .. })
                if *code == Code::ChannelArchived.number() =>
            {
                self.closed.insert((channel, Placing::Archive(false)));
            }
            (Ask::Page { channel, .. }, Answer::Page(page)) => {
                let first = page.entries.iter().zip(&page.shown);
                let first = first
                    .filter(|(seen, shown)| shown.kind == 1 && seen.hash != GONE)
                    .map(|(seen, _)| seen);
                if let Some(first) = first.take(1).next() {
                    remember(self.entries.entry(channel).or_default(), (page.epoch, *first));
                }
            }
            _ => {}
        }
    }

    /// Recent messages of a channel.
    pub fn entries(&self, channel: Channel) -> Vec<(Epoch, Seen)> {
        self.entries
            .get(&channel)
            .into_iter()
            .flatten()
            .copied()
            .collect()
    }

    /// Recent idempotency keys of a user.
    pub fn keys(&self, user: User) -> Vec<(Channel, ClientMessageId)> {
        self.keys.get(&user).into_iter().flatten().copied().collect()
    }

    /// The highest acked seq of a channel.
    pub fn head(&self, channel: Channel) -> Seq {
        self.heads.get(&channel).copied().unwrap_or_default()
    }

    /// The next operation that the back end must perform before the run can settle.
    pub fn closed(&self) -> Option<(Channel, Placing)> {
        self.closed.first().copied()
    }

    /// An estimate of the core's clock: the highest acked timestamp in any channel, in milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    pub fn acked(&self) -> u64 {
        self.acked
    }
}

fn remember<T>(queue: &mut VecDeque<T>, item: T) {
    queue.push_back(item);
    if queue.len() > REMEMBERED {
        queue.pop_front();
    }
}
