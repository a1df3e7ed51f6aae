//! A channel's subscribers, partitioned by worker, and each worker's delivery round.
//!
//! Each partition has a single writer and is stored apart from the others. A message notifies each worker
//! once, regardless of its number of sessions; the worker then iterates over its own subscribers.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use throng_protocol::ids::SessionId;

use crate::subscriber::Subscriber;

/// A worker of the edge, counted from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WorkerNumber(pub u16);

/// A session, and the worker that serves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seat {
    pub worker: WorkerNumber,
    pub session: SessionId,
}

impl Seat {
    /// The lower bound for range queries.
    pub(crate) const MIN: Self = Self {
        worker: WorkerNumber(0),
        session: SessionId(0),
    };
    /// The upper bound for range queries.
    pub(crate) const MAX: Self = Self {
        worker: WorkerNumber(u16::MAX),
        session: SessionId(u64::MAX),
    };
}

/// The most sessions that one step scans. A step holds the channel's lock, and most sessions may have nothing to take.
const LOOKS_MAX: usize = 1_024;

/// The state of a worker's delivery round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Round {
    /// The last round has finished, and no entries were released since.
    #[default]
    Over,
    /// The worker was notified, but has not started the round.
    Told,
    /// The round resumes at session `from`. `again` is set if entries were released since it started.
    Under { from: SessionId, again: bool },
}

/// The subscribers of one worker.
#[derive(Debug, Default)]
pub(crate) struct Crew {
    subscribers: BTreeMap<SessionId, Subscriber>,
    /// The number of attached subscribers.
    attached: usize,
    round: Round,
}

impl Crew {
    /// Records that new entries are available. Returns whether the worker must be notified.
    pub fn news(&mut self) -> bool {
        match &mut self.round {
            Round::Over if self.attached > 0 => {
                self.round = Round::Told;
                true
            }
            Round::Under { again, .. } => {
                *again = true;
                false
            }
            Round::Over | Round::Told => false,
        }
    }

    /// Runs one step of the round: calls `each` for the attached sessions that are `due`, until it breaks or the scan
    /// limit is reached. Returns whether the round continues.
    pub fn step(
        &mut self,
        due: impl Fn(&Subscriber) -> bool,
        mut each: impl FnMut(SessionId) -> ControlFlow<()>,
    ) -> bool {
        let (start, again) = match self.round {
            Round::Under { from, again } => (from, again),
            Round::Over | Round::Told => (SessionId(0), false),
        };
        for (looks, (&session, subscriber)) in self.subscribers.range(start..).enumerate() {
            if looks == LOOKS_MAX {
                self.round = Round::Under { from: session, again };
                return true;
            }
            if subscriber.attached && due(subscriber) && each(session).is_break() {
                let from = SessionId(session.0.saturating_add(1));
                self.round = Round::Under { from, again };
                return true;
            }
        }
        self.round = match again {
            true => Round::Under {
                from: SessionId(0),
                again: false,
            },
            false => Round::Over,
        };
        again
    }
}

/// The subscribers of a channel.
#[derive(Debug, Default)]
pub(crate) struct Crews {
    /// Indexed by worker number.
    crews: Vec<Crew>,
}

impl Crews {
    pub fn get(&self, seat: Seat) -> Option<&Subscriber> {
        self.crew(seat.worker)?.subscribers.get(&seat.session)
    }

    pub fn get_mut(&mut self, seat: Seat) -> Option<&mut Subscriber> {
        self.crew_mut(seat.worker)?.subscribers.get_mut(&seat.session)
    }

    fn crew(&self, worker: WorkerNumber) -> Option<&Crew> {
        self.crews.get(usize::from(worker.0))
    }

    pub fn crew_mut(&mut self, worker: WorkerNumber) -> Option<&mut Crew> {
        self.crews.get_mut(usize::from(worker.0))
    }

    /// Adds a subscriber that is not attached, replacing the seat's previous one.
    pub fn insert(&mut self, seat: Seat, subscriber: Subscriber) {
        let place = usize::from(seat.worker.0);
        if place >= self.crews.len() {
            self.crews.resize_with(place + 1, Crew::default);
        }
        self.remove(seat);
        if let Some(crew) = self.crews.get_mut(place) {
            crew.subscribers.insert(seat.session, subscriber);
        }
    }

    pub fn remove(&mut self, seat: Seat) -> Option<Subscriber> {
        let crew = self.crew_mut(seat.worker)?;
        let removed = crew.subscribers.remove(&seat.session);
        crew.attached -= usize::from(removed.is_some_and(|subscriber| subscriber.attached));
        removed
    }

    /// Enables deliveries to a subscriber; `false` if the seat has none.
    pub fn attach(&mut self, seat: Seat) -> bool {
        let Some(crew) = self.crew_mut(seat.worker) else {
            return false;
        };
        let Some(subscriber) = crew.subscribers.get_mut(&seat.session) else {
            return false;
        };
        if !std::mem::replace(&mut subscriber.attached, true) {
            crew.attached += 1;
        }
        true
    }

    /// Calls `each` for up to `most` live sessions of a worker, starting at `from`. Returns where to continue,
    /// or `None` at the end.
    pub fn hearers(
        &self,
        worker: WorkerNumber,
        from: SessionId,
        most: usize,
        mut each: impl FnMut(SessionId),
    ) -> Option<SessionId> {
        let mut named = 0;
        for (looks, (&session, subscriber)) in self.crew(worker)?.subscribers.range(from..).enumerate() {
            if looks == LOOKS_MAX || named == most {
                return Some(session);
            }
            if subscriber.hears() {
                named += 1;
                each(session);
            }
        }
        None
    }

    pub fn iter(&self) -> impl Iterator<Item = &Subscriber> {
        self.crews.iter().flat_map(|crew| crew.subscribers.values())
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (Seat, &mut Subscriber)> {
        numbered(&mut self.crews).flat_map(|(worker, crew)| {
            let subscribers = crew.subscribers.iter_mut();
            subscribers.map(move |(&session, subscriber)| (Seat { worker, session }, subscriber))
        })
    }

    pub fn workers(&mut self) -> impl Iterator<Item = (WorkerNumber, &mut Crew)> {
        numbered(&mut self.crews)
    }
}

fn numbered(crews: &mut [Crew]) -> impl Iterator<Item = (WorkerNumber, &mut Crew)> {
    (0..).map(WorkerNumber).zip(crews)
}
