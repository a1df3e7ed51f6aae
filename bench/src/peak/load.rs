//! The load of one app. An operation is a message, or in `crowd` one user's visit to a group.
//!
//! As in the SDKs, a user has one operation in progress per channel. An arrival takes the sender (a user and a channel) that has been
//! free for longest, and waits only if all are busy.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures_util::future::try_join_all;
use http::Method;
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use serde_json::json;
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use throng_protocol::ids::{ClientMessageId, GroupId, Position, Seq};
use throng_protocol::message::{CreateChannel, CreateGroup, Join, MarkRead, Message, Page, React, ReadList};
use throng_protocol::model::{ReactionAction, ReactionName, ReadUpTo};
use throng_protocol::placement::Plane;

use super::Scenario;
use super::client::{API_CONNECTIONS, Backend, Client, Mode, Retries};
use super::ledger::{Audit, Ledger};
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;
use crate::limits::session::{BODY, Place};
use crate::operator::Operator;

/// Below a session's limit of requests in flight. In `crowd`, each channel is in a group of its own.
const CHANNELS: usize = 60;

/// Consecutive messages of one user. They share a packet, which saves the CPU time of generator and edge.
const BATCH: usize = 6;

/// The messages that a visitor loads.
const SCREEN: usize = 20;

const REQUESTS_PER_VISIT: f64 = 5.0;

pub struct Load {
    pub retries: Arc<Retries>,
    pub state: Mutex<State>,
    /// The creator of the groups. Its requests are not counted.
    pub owner: Client,
    pub places: Vec<Place>,
    scenario: Scenario,
    users: Vec<Client>,
    backend: Backend,
}

#[derive(Default)]
pub struct State {
    pub offered: usize,
    /// Operations that have found a sender.
    pub started: usize,
    /// The arrival and the latency of each successful operation.
    pub acked: Vec<(Instant, Duration)>,
    pub failures: Vec<String>,
    /// The indexes of a user and a channel.
    free: VecDeque<(usize, usize)>,
    waiting: VecDeque<Instant>,
    messages: u64,
    ledgers: BTreeMap<usize, Ledger>,
}

impl Load {
    /// Creates the channels, evenly spread over the shards, and connects the users. `app` is the directory of a `cluster.json`.
    pub async fn prepare(app: &Path, scenario: Scenario, users: usize) -> Result<Arc<Self>> {
        let (factory, retries) = (Arc::new(Factory::of(app, users)?), Arc::<Retries>::default());
        let owner = Client::connect(&factory, "owner", 0, Arc::default()).await?;
        let is_crowd = scenario == Scenario::Crowd;
        let places = create_channels(app, &owner, if is_crowd { CHANNELS } else { 1 }).await?;
        let clients = run_bounded(users, |number| {
            let (factory, retries) = (Arc::clone(&factory), Arc::clone(&retries));
            async move { Client::connect(&factory, &format!("user-{number}"), number, retries).await }
        });
        let load = Arc::new(Self {
            users: clients.await?,
            backend: Backend::new(Api::of(&ClusterFile::read(app)?)?, Arc::clone(&retries)),
            state: Mutex::default(),
            retries,
            owner,
            places,
            scenario,
        });
        let mut senders =
            Vec::from_iter((0..users * CHANNELS).map(|index| (index / CHANNELS, index % CHANNELS)));
        if !is_crowd {
            // Retries arrive in random order. Consecutive users would share the store's pages, and so be less work.
            senders.as_chunks_mut::<BATCH>().0.shuffle(&mut rand::rng());
        }
        senders.sort_by_key(|(user, channel)| match is_crowd {
            // Several groups at once, so that each node has the same share of the load in all phases.
            true => (channel + CHANNELS - user / BATCH % BATCH) % CHANNELS,
            // All channels at once, as the retries of a peak arrive.
            false => (channel / BATCH + user) % (CHANNELS / BATCH),
        });
        load.state.lock().free = senders.into();
        load.warm_up(factory.edges().len()).await?;
        Ok(load)
    }

    /// Adds operations, regardless of the earlier ones.
    pub fn offer(self: &Arc<Self>, count: usize) {
        let state = &mut *self.state.lock();
        state.offered += count;
        state.waiting.extend(std::iter::repeat_n(Instant::now(), count));
        let ready = state.waiting.len().min(state.free.len());
        state.started += ready;
        for (arrival, (user, channel)) in state.waiting.drain(..ready).zip(state.free.drain(..ready)) {
            let load = Arc::clone(self);
            tokio::spawn(async move {
                let result = match load.scenario {
                    Scenario::Crowd => Box::pin(visit(&load.users[user], &load.places[channel])).await,
                    _ => load.send(user, channel).await,
                };
                let (mode, mut state) = (*load.retries.mode.lock(), load.state.lock());
                let successors = usize::from(mode == Mode::ClosedLoop && result.is_ok());
                match result {
                    _ if mode == Mode::Stopped => return,
                    Ok(()) => state.acked.push((arrival, arrival.elapsed())),
                    Err(error) => state.failures.push(format!("{error:#}")),
                }
                state.free.push_back((user, channel));
                drop(state);
                load.offer(successors);
            });
        }
    }

    pub fn requests_per_operation(&self) -> f64 {
        match self.scenario {
            Scenario::Crowd => REQUESTS_PER_VISIT,
            _ => 1.0,
        }
    }

    pub fn acked(&self) -> usize {
        self.state.lock().acked.len()
    }

    pub fn pending(&self) -> usize {
        let state = self.state.lock();
        state.offered - state.acked.len() - state.failures.len()
    }

    /// Compares all acks so far with the channels' logs.
    pub async fn audit(&self, audit: &mut Audit) -> Result<()> {
        let ledgers = std::mem::take(&mut self.state.lock().ledgers);
        for (channel, ledger) in ledgers {
            let (mut log, mut after) = (BTreeMap::new(), Seq(0));
            loop {
                let page = history(&self.owner, &self.places[channel], after, 300).await?;
                let Some(last) = page.entries.last() else { break };
                after = last.seq;
                log.extend(page.entries.iter().filter_map(|entry| {
                    Some((
                        entry.seq.0,
                        str::from_utf8(&entry.body).ok()?.parse::<u64>().ok()?,
                    ))
                }));
            }
            ledger.compare(&log, audit);
        }
        Ok(())
    }

    /// Writes the crowd's history. For senders, it fills the edges' caches of grants and channels, and the back end's connection pool.
    async fn warm_up(&self, edges: usize) -> Result<()> {
        if self.scenario == Scenario::Crowd {
            for _ in 0..SCREEN {
                try_join_all(
                    self.places
                        .iter()
                        .map(|place| self.owner.call(|id| place.send(id))),
                )
                .await?;
            }
            return Ok(());
        }
        let users = self.users.len();
        try_join_all(self.users.iter().map(|user| join(user, &self.places[0]))).await?;
        let count = match self.scenario {
            Scenario::Api => 4 * API_CONNECTIONS,
            _ => edges * CHANNELS,
        };
        try_join_all((0..count.max(users)).map(|turn| self.send(turn % users, turn / edges % CHANNELS)))
            .await?;
        // An empty store has a higher capacity than the one that drains the backlog.
        for channel in 0..CHANNELS {
            try_join_all((0..users).map(|user| self.send(user, channel))).await?;
        }
        Ok(())
    }

    async fn send(&self, user: usize, channel: usize) -> Result<()> {
        let (number, head) = {
            let mut state = self.state.lock();
            state.messages += 1;
            (state.messages, state.ledgers.entry(channel).or_default().head)
        };
        let (place, text) = (&self.places[channel], format!("{number:0>0$}", BODY.len()));
        let seq = if self.scenario == Scenario::Api {
            let path = format!("groups/{}/channels/{}/messages", place.group, place.channel);
            let body = json!({"sender": format!("user-{user}"), "text": text});
            Box::pin(self.backend.call(Method::POST, &path, body, Some(number))).await?["seq"].as_u64()
        } else {
            let response = self.users[user].call(|request| {
                let mut message = place.send_as(request, ClientMessageId(number));
                if let Message::Send(send) = &mut message {
                    send.body = text.into();
                }
                message
            });
            match response.await? {
                Message::Ack(ack) => Some(ack.seq.0),
                _ => None,
            }
        };
        let (seq, mut state) = (seq.context("a send got no ack")?, self.state.lock());
        state
            .ledgers
            .entry(channel)
            .or_default()
            .record(number, seq, head);
        Ok(())
    }
}

pub async fn join(user: &Client, place: &Place) -> Result<()> {
    let group = place.group.clone();
    user.call(|request| Join { request, group }).await.map(drop)
}

async fn create_channels(app: &Path, owner: &Client, groups: usize) -> Result<Vec<Place>> {
    let (shards, mut places) = (Operator::of(app)?.shards().await?, Vec::new());
    let ids = Vec::from_iter(shards.of_plane(Plane::Message));
    for index in 0..CHANNELS {
        let group = GroupId::new(&format!("news-{}", index % groups))?;
        let name = |attempt| format!("c{index}-{attempt}");
        let channel = shards.channel_on(ids[index % ids.len()], &group, &name)?;
        places.push(Place { group, channel });
    }
    let create = |Place { group, .. }| owner.call(|request| CreateGroup { request, group });
    try_join_all(places[..groups].iter().cloned().map(create)).await?;
    let create = |Place { group, channel }| {
        owner.call(|request| CreateChannel {
            request,
            group,
            channel,
        })
    };
    try_join_all(places.iter().cloned().map(create)).await?;
    Ok(places)
}

async fn history(user: &Client, place: &Place, after: Seq, limit: usize) -> Result<Page> {
    match user.call(|id| place.history(id, after, limit as u32)).await? {
        Message::Page(page) => Ok(page),
        Message::AnnotatedPage(page) => Ok(page.frame),
        other => bail!("the response to a history request is {other:?}"),
    }
}

async fn visit(user: &Client, place: &Place) -> Result<()> {
    join(user, place).await?;
    let Page { epoch, entries, .. } = history(user, place, Seq(0), SCREEN).await?;
    let seq = entries.get(SCREEN - 1).context("the history is incomplete")?.seq;
    let (position, reaction) = (Position { epoch, seq }, ReactionName::new("👍")?);
    let mark = |request| MarkRead {
        request,
        group: place.group.clone(),
        channel: place.channel.clone(),
        read: ReadUpTo {
            position,
            generation: 0,
        },
        back: false,
    };
    user.call(mark).await?;
    let react = |request| React {
        request,
        group: place.group.clone(),
        channel: place.channel.clone(),
        position,
        reaction,
        action: ReactionAction::Add,
    };
    user.call(react).await?;
    let list = |request| ReadList {
        request,
        version: bytes::Bytes::new(),
        live: false,
        titles: true,
        levels: true,
        personal: false,
        // A whole list would cost more with each of the user's visits than it did when the capacity was measured.
        only: vec![(place.group.clone(), place.channel.clone())],
        partial: false,
        inbox: false,
    };
    user.call(list).await.map(drop)
}
