//! The state that all hosts share: the history, and the workload that reacts to it.
//!
//! Hosts run through a window one after another, so their events are sorted by time when it ends. The workload observes each event
//! immediately, as a client knows its own actions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::sort;
use tokio::sync::Notify;

use crate::history::{Answer, Ask, Client, Event, History, Host, Op, Sub, What};
use crate::net::Us;
use crate::workload::{Step, Workload};
use crate::world;

/// A shared handle to the history and the workload.
#[derive(Debug, Clone)]
pub struct Recorder(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    history: History,
    /// The events of the current window.
    window: Vec<Event>,
    workload: Workload,
    /// Notified when the workload may have a new step for a client.
    news: BTreeMap<Client, Arc<Notify>>,
    asked: BTreeMap<Op, Client>,
    following: BTreeMap<Sub, Client>,
    /// The clients to restart when the window ends.
    restarts: BTreeSet<Client>,
    /// Replaces the workload in a drill.
    script: Option<Script>,
}

#[derive(Debug, Default)]
struct Script {
    /// Operations that have not started yet.
    orders: BTreeMap<Client, VecDeque<Step>>,
    answers: BTreeMap<Op, Answer>,
}

impl Recorder {
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            history: History::default(),
            window: Vec::new(),
            workload: Workload::new(seed),
            news: world::clients().map(|client| (client, Arc::default())).collect(),
            asked: BTreeMap::new(),
            following: BTreeMap::new(),
            restarts: BTreeSet::new(),
            script: None,
        })))
    }

    /// Makes the clients do only what they are [ordered](Self::order) to.
    pub(crate) fn use_script(&self) {
        self.0.lock().script = Some(Script::default());
    }

    /// Makes a client start an operation.
    pub(crate) fn order(&self, client: Client, ask: Ask) -> Op {
        let mut inner = self.0.lock();
        let op = inner.workload.op();
        let script = inner
            .script
            .as_mut()
            .expect("invariant: only scripts give orders");
        script
            .orders
            .entry(client)
            .or_default()
            .push_back(Step::Ask(op, ask));
        inner.news[&client].notify_one();
        op
    }

    /// The answer to an ordered operation, once it has one.
    pub(crate) fn answer(&self, op: Op) -> Option<Answer> {
        self.0.lock().script.as_ref()?.answers.get(&op).cloned()
    }

    /// Records an event, and wakes the clients that may react to it.
    pub fn record(&self, at_us: Us, host: Host, what: What) {
        let mut inner = self.0.lock();
        match (&what, host) {
            (What::Asked(op, _), Host::Client(client)) => {
                inner.asked.insert(*op, client);
            }
            (What::Answered(op, _), _) => {
                inner.asked.remove(op);
            }
            (What::Dropped { sub } | What::Ended { sub, .. }, _) => {
                inner.following.remove(sub);
            }
            _ => {}
        }
        let event = Event { at_us, host, what };
        match (&mut inner.script, &event.what) {
            (None, _) => inner.workload.observe(&event),
            (Some(script), What::Answered(op, answer)) => drop(script.answers.insert(*op, answer.clone())),
            (Some(_), _) => {}
        }
        inner.window.push(event);
        match host {
            Host::Client(client) => inner.news[&client].notify_one(),
            _ => inner.news.values().for_each(|news| news.notify_one()),
        }
    }

    /// Registers an open subscription of a client.
    pub fn follows(&self, client: Client, sub: Sub) {
        self.0.lock().following.insert(sub, client);
    }

    /// Records a client's crash: its pending operations get an unknown outcome, and its subscriptions are dropped.
    pub fn client_gone(&self, at_us: Us, client: Client) {
        let of = |open: &BTreeMap<Op, Client>| -> Vec<Op> {
            let ours = open.iter().filter(|(_, whose)| **whose == client);
            ours.map(|(op, _)| *op).collect()
        };
        let (ops, subs) = {
            let inner = self.0.lock();
            let ours = inner.following.iter().filter(|(_, whose)| **whose == client);
            (of(&inner.asked), ours.map(|(sub, _)| *sub).collect::<Vec<_>>())
        };
        let host = Host::Client(client);
        for op in ops {
            self.record(at_us, host, What::Answered(op, Answer::LOST));
        }
        for sub in subs {
            self.record(at_us, host, What::Dropped { sub });
        }
    }

    /// A client's next step.
    pub fn next(&self, client: Client, now: Us) -> Step {
        let mut inner = self.0.lock();
        let Some(script) = &mut inner.script else {
            return inner.workload.next(client, now);
        };
        let order = script.orders.get_mut(&client).and_then(VecDeque::pop_front);
        order.unwrap_or(Step::Wait(Us::MAX))
    }

    /// Allocates an id for a send that the SDK restores after a restart.
    pub fn op(&self) -> Op {
        self.0.lock().workload.op()
    }

    /// Notified when the workload may have a new step for the client.
    pub fn news(&self, client: Client) -> Arc<Notify> {
        Arc::clone(&self.0.lock().news[&client])
    }

    /// Schedules a client's restart for the end of the window.
    pub fn restart(&self, client: Client) {
        self.0.lock().restarts.insert(client);
    }

    pub fn take_restarts(&self) -> BTreeSet<Client> {
        std::mem::take(&mut self.0.lock().restarts)
    }

    /// Checks that the clients have converged. The error describes the first unmet condition.
    pub fn settled(&self) -> Result<(), String> {
        let inner = self.0.lock();
        match (&inner.script, inner.asked.keys().next()) {
            (None, _) => inner.workload.settled(),
            (Some(_), Some(op)) => Err(format!("{op:?} has no answer")),
            (Some(_), None) => Ok(()),
        }
    }

    /// Sorts the window's events by time, and appends them to the history.
    pub fn window_ends(&self) {
        let mut inner = self.0.lock();
        let mut window = std::mem::take(&mut inner.window);
        sort::sort_by_key(&mut window, |event| event.at_us);
        for Event { at_us, host, what } in window {
            inner.history.push(at_us, host, what);
        }
    }

    /// The number of events so far.
    pub fn events(&self) -> usize {
        let inner = self.0.lock();
        inner.history.events().len() + inner.window.len()
    }

    /// Takes the history. Call it after all hosts have stopped.
    pub fn into_history(self) -> History {
        self.window_ends();
        std::mem::take(&mut self.0.lock().history)
    }
}
