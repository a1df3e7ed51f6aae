//! A client's operations on targeted messages, mentions, hidden messages, read positions, channel lists and signals, and its final queries.

use rand::RngExt;
use rand::seq::IndexedRandom;
use throng_protocol::ids::{ClientMessageId, Seq};

use super::Player;
use crate::history::{Answer, Ask, Channel, Group, User, Way};
use crate::qualities::FOR_SOME;
use crate::workload::known::Known;
use crate::workload::{Numbers, Step};
use crate::world::{self, PRIVATE};

/// The share of a client's operations that come from this module.
pub(super) const SHARE: f64 = 0.08;

/// The channels in which messages are hidden.
const HIDES: [Channel; 2] = [Channel(0), FOR_SOME];

/// The channels that are looked up in the channel list. `PRIVATE` is in the list only while the user has access. Channel 1 is never marked
/// as read, so only new entries change its row.
const LISTED: [Channel; 4] = [Channel(0), FOR_SOME, PRIVATE, Channel(1)];

/// The maximum seq to which a mark as unread resets the read position. It is low, so that nearly all reported read positions are higher.
const AGAIN_MAX: Seq = Seq(4);

/// The read positions that each device reports in its final queries, in this order.
const READS: [Seq; 2] = [Seq(5), Seq(3)];

impl Player {
    pub(super) fn pick_extra(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        match self.rng.random_range(0..24) {
            14 => {
                let channel = LISTED[self.rng.random_range(0..LISTED.len())];
                let (head, read) = (Seq(0), Seq(0));
                let ask = match world::keeps_list(self.client) && numbers.ops.is_multiple_of(2) {
                    true => Ask::Live { channel, head, read },
                    false => Ask::Listed { channel },
                };
                self.ask(numbers, ask)
            }
            15..17 => self.hide(known, numbers),
            17 => {
                let channel = HIDES[self.rng.random_range(0..HIDES.len())];
                let ask = match *numbers.ops % 2 {
                    0 => Ask::Unread { channel },
                    _ => Ask::Hidden { channel },
                };
                self.ask(numbers, ask)
            }
            18..24 => self.signal(numbers),
            10..14 if self.client.user() == world::CREATOR => self.enlist(numbers),
            10..14 => {
                let (group, whole) = (self.channel().group(), false);
                self.ask_alone(Ask::Mentions { group, whole }, numbers)
            }
            0..3 => {
                let key = ClientMessageId(self.rng.random());
                self.send_as(numbers, FOR_SOME, key, 0)
            }
            3..6 => self.change_in(FOR_SOME, known, numbers),
            _ => self.read(FOR_SOME, known, numbers),
        }
    }

    /// Hides a recent message and up to two following ones, which may not exist. Sometimes it marks the channel as read or unread instead.
    fn hide(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let channel = HIDES[self.rng.random_range(0..HIDES.len())];
        let Some((_, seen)) = known.entries(channel).choose(&mut self.rng).copied() else {
            return self.send(numbers);
        };
        let (from, more) = (seen.seq, self.rng.random_range(0..3));
        let ask = match *numbers.ops % 12 {
            0 if channel == FOR_SOME => Ask::MarkUnread {
                channel,
                upto: from.min(AGAIN_MAX),
            },
            0 | 3 | 6 | 9 => Ask::MarkRead { channel, upto: from },
            _ => Ask::Hide { channel, from, more },
        };
        self.ask(numbers, ask)
    }

    fn signal(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let channel = self.channel();
        let users: Vec<User> = world::users().collect();
        let to = users.choose(&mut self.rng).copied();
        let ask = Ask::Signal {
            group: channel.group(),
            channel: self.rng.random_bool(0.7).then_some(channel),
            to: to.filter(|_| self.rng.random_bool(0.3)),
            low: self.rng.random_bool(0.3),
        };
        self.ask(numbers, ask)
    }

    /// Starts `ask`, or sends a message instead if an equal request is in flight. Equal requests must not overlap, because each continues
    /// from the cursor of the previous one.
    fn ask_alone(&mut self, ask: Ask, numbers: &mut Numbers<'_>) -> Step {
        let asks = self.in_flight.values().any(|other| *other == ask);
        match asks {
            true => self.send(numbers),
            false => self.ask(numbers, ask),
        }
    }

    /// Adds a member to the user group `crew`. Only the end of the membership removes them again.
    fn enlist(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let user = self.member();
        let group = self.channel().group();
        self.ask(numbers, Ask::Enlist { group, user })
    }

    /// The next of the final queries. They read the hidden messages, report read positions, and read the unread counts, the channel lists
    /// and last the user's mentions. One device of the user reads all mentions, and every device reads the new ones.
    fn next_final_query(&self, known: &Known) -> Option<Ask> {
        let of_group = |group: Group| {
            let speaks = self.client.twin().is_none_or(|twin| self.client < twin);
            let wholes = speaks.then_some(true);
            let asks = wholes.into_iter().chain([false]);
            asks.map(move |whole| Ask::Mentions { group, whole })
        };
        let hidden = HIDES.iter().map(|channel| Ask::Hidden { channel: *channel });
        let reads = HIDES.iter().flat_map(|channel| reads(*channel));
        let listed = LISTED.map(|channel| Ask::Listed { channel });
        let mut asks = hidden
            .chain(reads)
            .chain(listed)
            .chain(self.lives(known))
            .chain(world::groups().flat_map(of_group));
        asks.find(|ask| !self.completed_queries.contains(ask))
    }

    /// The queries that wait for the client's live list to catch up without any request. Empty if the client keeps no live list.
    fn lives(&self, known: &Known) -> Vec<Ask> {
        if !world::keeps_list(self.client) {
            return Vec::new();
        }
        let live = |channel: &Channel| {
            let head = known.head(*channel);
            let read = match *channel {
                // Marking as unread may have pinned the read position in this channel, so do not wait for that position to advance.
                FOR_SOME => Seq(0),
                _ => READS[0].min(head),
            };
            let channel = *channel;
            Ask::Live { channel, head, read }
        };
        // Only the creator's list may have a row for the secret channel, so do not wait for one.
        let (head, read) = (Seq(0), Seq(0));
        let secret = Ask::Live {
            channel: world::SECRET,
            head,
            read,
        };
        HIDES.iter().map(live).chain([secret]).collect()
    }

    /// Sends the next of the final queries. Those for mentions wait until all mentions are due.
    pub fn start_final_query(
        &mut self,
        known: &Known,
        mentions_due: bool,
        numbers: &mut Numbers<'_>,
    ) -> Option<Step> {
        let ask = self.next_final_query(known).filter(|_| self.in_flight.is_empty());
        let ask = ask.filter(|ask| mentions_due || !matches!(ask, Ask::Mentions { .. }))?;
        Some(self.ask(numbers, ask))
    }

    /// Checks that the client has completed its final queries. The error names the next one.
    pub fn final_queries_done(&self, known: &Known) -> Result<(), String> {
        let left = self.next_final_query(known);
        left.map_or(Ok(()), |ask| {
            Err(format!("{} has yet to ask for {ask:?}", self.client))
        })
    }

    /// Records the answer to a final query.
    pub(super) fn record_final_answer(&mut self, ask: Ask, answer: &Answer, known: &Known) {
        if self.in_final_queries {
            let of_reading = matches!(ask, Ask::Unread { .. } | Ask::MarkRead { .. });
            if of_reading && matches!(answer, Answer::Refused { .. }) {
                // Cluster version 1 has no read positions or lists. Skip these queries, since each would wait for its deadline.
                let reads = HIDES.iter().flat_map(|channel| reads(*channel));
                let listed = LISTED.map(|channel| Ask::Listed { channel });
                let lives = self.lives(known);
                self.completed_queries.extend(reads.chain(listed).chain(lives));
            }
            let done = match (ask, answer) {
                (Ask::Mentions { whole, .. }, Answer::Mentioned { found, more }) => {
                    // An incremental read returns new mentions only after the older ones are exhausted. So after an answer without `more`,
                    // one further, empty answer is needed to prove that no mention is left.
                    let before = self.caught_up.take();
                    self.caught_up = (!more).then_some(ask);
                    !more && (whole || (before == Some(ask) && found.is_empty()))
                }
                // Any answer counts, because cluster version 1 refuses these requests.
                (Ask::Unread { .. } | Ask::Listed { .. } | Ask::Live { .. } | Ask::MarkRead { .. }, _) => {
                    true
                }
                (_, answer) => matches!(answer, Answer::Hidden(_)),
            };
            self.completed_queries.extend(done.then_some(ask));
        }
    }

    /// Reads a range that starts at or shortly before a recent message, by a random [`Way`].
    fn read(&mut self, channel: Channel, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let recent = known.entries(channel);
        let recent = recent.choose(&mut self.rng).map_or(1, |(_, seen)| seen.seq.0);
        let from = Seq(recent.saturating_sub(self.rng.random_range(0..20)).max(1));
        let way = match self.rng.random_range(0..3) {
            0 => Way::Places,
            1 => Way::Changes,
            _ => Way::Versions,
        };
        self.ask(numbers, Ask::Read { channel, way, from })
    }
}

/// The final queries of a channel: two read positions, and the unread count. The second position is lower, and must change nothing.
fn reads(channel: Channel) -> impl Iterator<Item = Ask> {
    let marks = READS.map(|upto| Ask::MarkRead { channel, upto });
    marks.into_iter().chain([Ask::Unread { channel }])
}
