//! What a client does with what messages are beside their bodies: it says something for some members, meddles with what
//! is for others, reads in ways that follow no log, and asks where its user was mentioned.

use rand::Rng;
use rand::seq::IndexedRandom;
use throng_protocol::ids::{ClientMessageId, Seq};

use super::Player;
use crate::history::{Answer, Ask, Channel, Group, User, Way};
use crate::qualities::FOR_SOME;
use crate::workload::known::Known;
use crate::workload::{Numbers, Step};
use crate::world::{self, PRIVATE};

/// How much of what a client does is of this kind.
pub(super) const SHARE: f64 = 0.08;

/// The channels in which messages are hidden.
const HIDES: [Channel; 2] = [Channel(0), FOR_SOME];

/// The channels that are looked up in the list of all: one is not in it all the time, and in one nobody says what was read, so that it
/// changes by its messages alone.
const LISTED: [Channel; 4] = [Channel(0), FOR_SOME, PRIVATE, Channel(1)];

/// Up to where a user goes back at most who wants to read something again: nearly all that devices report lies after it.
const AGAIN_MAX: Seq = Seq(4);

/// Up to where each device has read them when everything has been said.
const READS: [Seq; 2] = [Seq(5), Seq(3)];

impl Player {
    pub(super) fn regard(&mut self, known: &Known, numbers: &mut Numbers<'_>) -> Step {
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

    /// Hides some messages that somebody was told of, or one after them that may not be there; or has read up to there; or now and then
    /// wants to read them later.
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
            channel: Some(channel).filter(|_| self.rng.random_bool(0.7)),
            to: to.filter(|_| self.rng.random_bool(0.3)),
            low: self.rng.random_bool(0.3),
        };
        self.ask(numbers, ask)
    }

    /// Asks what a device has asked for once at a time: it goes on where the answer before ended.
    fn ask_alone(&mut self, ask: Ask, numbers: &mut Numbers<'_>) -> Step {
        let asks = self.in_flight.values().any(|other| *other == ask);
        match asks {
            true => self.send(numbers),
            false => self.ask(numbers, ask),
        }
    }

    /// A member is put into the user group, which ends with the membership alone.
    fn enlist(&mut self, numbers: &mut Numbers<'_>) -> Step {
        let user = self.member();
        let group = self.channel().group();
        self.ask(numbers, Ask::Enlist { group, user })
    }

    /// The next of the final queries: hidden messages, unread counts, the list, and last the user's mentions (all of them on one
    /// device, and the new ones on each).
    fn looks_back(&self, known: &Known) -> Option<Ask> {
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
        asks.find(|ask| !self.looked_back.contains(ask))
    }

    /// What a list that is kept current must come to by itself.
    fn lives(&self, known: &Known) -> Vec<Ask> {
        if !world::keeps_list(self.client) {
            return Vec::new();
        }
        let live = |channel: &Channel| {
            let head = known.head(*channel);
            let read = match *channel {
                // There, what is to be read again holds.
                FOR_SOME => Seq(0),
                _ => READS[0].min(head),
            };
            let channel = *channel;
            Ask::Live { channel, head, read }
        };
        // There, nothing must be to wait for.
        let (head, read) = (Seq(0), Seq(0));
        let secret = Ask::Live {
            channel: world::SECRET,
            head,
            read,
        };
        HIDES.iter().map(live).chain([secret]).collect()
    }

    /// Sends the next of the final queries. Those for mentions wait until all mentions are due.
    pub fn look_back(
        &mut self,
        known: &Known,
        mentions_due: bool,
        numbers: &mut Numbers<'_>,
    ) -> Option<Step> {
        let ask = self.looks_back(known).filter(|_| self.in_flight.is_empty());
        let ask = ask.filter(|ask| mentions_due || !matches!(ask, Ask::Mentions { .. }))?;
        Some(self.ask(numbers, ask))
    }

    /// Whether the client has asked for all of that.
    ///
    /// # Errors
    /// What it has yet to ask for, for people.
    pub fn looked_back(&self, known: &Known) -> Result<(), String> {
        let left = self.looks_back(known);
        left.map_or(Ok(()), |ask| {
            Err(format!("{} has yet to ask for {ask:?}", self.client))
        })
    }

    /// Takes notice of an answer to it.
    pub(super) fn has_looked(&mut self, ask: Ask, answer: &Answer, known: &Known) {
        if self.looks_back {
            let of_reading = matches!(ask, Ask::Unread { .. } | Ask::MarkRead { .. });
            if of_reading && matches!(answer, Answer::Refused { .. }) {
                // On the first level nobody knows what was read, nor keeps lists, and each question waits until its deadline.
                let reads = HIDES.iter().flat_map(|channel| reads(*channel));
                let listed = LISTED.map(|channel| Ask::Listed { channel });
                let lives = self.lives(known);
                self.looked_back.extend(reads.chain(listed).chain(lives));
            }
            let done = match (ask, answer) {
                (Ask::Mentions { whole, .. }, Answer::Mentioned { found, more }) => {
                    // News come after what was left of the older ones: it takes an answer more to know that there
                    // are none.
                    let before = self.caught_up.take();
                    self.caught_up = (!more).then_some(ask);
                    !more && (whole || (before == Some(ask) && found.is_empty()))
                }
                // On the first level nobody knows.
                (Ask::Unread { .. } | Ask::Listed { .. } | Ask::Live { .. } | Ask::MarkRead { .. }, _) => {
                    true
                }
                (_, answer) => matches!(answer, Answer::Hidden(_)),
            };
            self.looked_back.extend(done.then_some(ask));
        }
    }

    /// Messages that somebody was told of are read by their places, or because they may have changed.
    fn read(&mut self, channel: Channel, known: &Known, numbers: &mut Numbers<'_>) -> Step {
        let told = known.entries(channel);
        let told = told.choose(&mut self.rng).map_or(1, |(_, seen)| seen.seq.0);
        let from = Seq(told.saturating_sub(self.rng.random_range(0..20)).max(1));
        let way = match self.rng.random_range(0..3) {
            0 => Way::Places,
            1 => Way::Changes,
            _ => Way::Versions,
        };
        self.ask(numbers, Ask::Read { channel, way, from })
    }
}

/// Up to where a device has read a channel, and what is unread then. The second place comes late, and changes nothing.
fn reads(channel: Channel) -> impl Iterator<Item = Ask> {
    let marks = READS.map(|upto| Ask::MarkRead { channel, upto });
    marks.into_iter().chain([Ask::Unread { channel }])
}
