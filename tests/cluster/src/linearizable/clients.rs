//! The workload of a round. Each user has a device at every edge, and sends and reads concurrently. The group's creator kicks
//! the others, who also leave and rejoin.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sha2::{Digest, Sha256};
use throng_client::{
    Anchor, ChannelId, Class, Client, ClientMessageId, Code, Direction, Entry, GroupId, RequestError, Seq,
    UserId,
};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::recorder::Recorder;
use super::recording::{Answer, Ask, Stored, UserIndex};
use crate::ledger::{Acked, Ledger};
use crate::load::GROUP;
use crate::process::Binary;
use crate::sdk;

/// The SDK's request deadline, after which the outcome is unknown. Most faults are shorter, but the slowest failovers are
/// longer, so that some outcomes are unknown.
const DEADLINE: Duration = Duration::from_secs(3);

/// The maximum number of retries of a send with an unknown outcome, under the same idempotency key.
const SEND_RETRIES: usize = 3;

/// The maximum number of join attempts in a row. If all fail, the next `not_member` refusal starts another series.
const JOIN_ATTEMPTS: usize = 3;

/// The range from which the interval between a user's sends to a channel is drawn. It keeps many operations in flight, and the
/// history small enough for the checker.
const SEND_PACE_MS: std::ops::Range<u64> = 20..40;
/// The range from which the interval between a user's reads is drawn.
const READ_PACE_MS: std::ops::Range<u64> = 15..30;

/// The range from which the interval between kicks is drawn.
const KICK_PACE_MS: std::ops::Range<u64> = 150..350;
/// The range from which the interval between a user's voluntary leaves is drawn.
const LEAVE_PACE_MS: std::ops::Range<u64> = 900..2_000;

/// The entry limit of a history read.
const PAGE: u32 = 20;

/// All users of a round.
#[derive(Debug)]
pub struct Clients {
    pub ledger: Arc<Ledger>,
    pub recorder: Arc<Recorder>,
    users: Vec<User>,
    tasks: JoinSet<()>,
    stop: watch::Sender<bool>,
}

impl Clients {
    /// Creates the group and its channels, joins all users, and starts the workload.
    pub async fn start(
        binary: &Binary,
        cluster: &Path,
        users: usize,
        channels: &[String],
        seed: u64,
    ) -> Result<Self> {
        let group = GroupId::new(GROUP).context("naming the group")?;
        let names = channels.iter().map(|name| ChannelId::new(name));
        let names: Arc<[ChannelId]> = names.collect::<Result<_, _>>().context("naming a channel")?;
        let mut clients = Self {
            ledger: Arc::new(Ledger::new(channels.len())),
            recorder: Arc::new(Recorder::new()),
            users: Vec::new(),
            tasks: JoinSet::new(),
            stop: watch::Sender::new(false),
        };
        for number in 0..users {
            let devices = sdk::devices(binary, cluster, &name(number), DEADLINE).await?;
            let user = User {
                number,
                devices: devices.into(),
                group: group.clone(),
                channels: Arc::clone(&names),
                ledger: Arc::clone(&clients.ledger),
                recorder: Arc::clone(&clients.recorder),
                not_member: Arc::default(),
            };
            if number == 0 {
                user.create_group().await?;
            } else {
                let joined = user.join(number).await;
                ensure!(joined == Answer::Done, "user {number} cannot join: {joined:?}");
            }
            clients.users.push(user);
        }
        clients.begin(seed)?;
        Ok(clients)
    }

    fn begin(&mut self, seed: u64) -> Result<()> {
        let others = (1..self.users.len()).map(|number| UserId::new(&name(number)));
        let others: Vec<UserId> = others.collect::<Result<_, _>>().context("naming a user")?;
        let mut random = StdRng::seed_from_u64(seed);
        for user in self.users.clone() {
            for channel in 0..user.channels.len() {
                let sending = user
                    .clone()
                    .send_loop(channel, random.random(), self.stop.subscribe());
                self.tasks.spawn(sending);
            }
            let reading = user.clone().read_loop(random.random(), self.stop.subscribe());
            self.tasks.spawn(reading);
            if user.number == 0 {
                let kicking = user.kick_loop(others.clone(), random.random(), self.stop.subscribe());
                self.tasks.spawn(kicking);
            } else {
                let moving = user.rejoin_loop(random.random(), self.stop.subscribe());
                self.tasks.spawn(moving);
            }
        }
        Ok(())
    }

    /// Stops the workload, and waits for the operations in flight. Fails if they outlast `patience`.
    pub async fn finish(&mut self, patience: Duration) -> Result<(), String> {
        self.stop.send_replace(true);
        let answered = async { while self.tasks.join_next().await.is_some() {} };
        let answered = tokio::time::timeout(patience, answered).await;
        self.tasks.abort_all();
        for client in self.users.iter().flat_map(|user| user.devices.iter()) {
            client.close().await;
        }
        answered.map_err(|_| format!("operations have no answer after {patience:?}"))
    }
}

fn name(number: UserIndex) -> String {
    format!("user-{number}")
}

/// The inverse of [`name`].
pub fn user_of(name: &str) -> Option<UserIndex> {
    name.strip_prefix("user-")?.parse().ok()
}

/// The first 64 bits of a body's SHA-256, which represent the body in a history.
pub fn short(hash: [u8; 32]) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = hash;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// A shared handle to one user.
#[derive(Debug, Clone)]
struct User {
    number: UserIndex,
    /// One per edge.
    devices: Arc<[Client]>,
    group: GroupId,
    channels: Arc<[ChannelId]>,
    ledger: Arc<Ledger>,
    recorder: Arc<Recorder>,
    /// Notified when an operation of this user is refused with `not_member`.
    not_member: Arc<Notify>,
}

impl User {
    async fn create_group(&self) -> Result<()> {
        let client = &self.devices[0];
        client
            .create_group(&self.group)
            .await
            .context("making the group")?;
        for channel in self.channels.iter() {
            let made = client.create_channel(&self.group, channel).await;
            made.context("making a channel")?;
        }
        Ok(())
    }

    /// The index of an edge (`turn` modulo the number of edges), and the user's device at that edge.
    fn device(&self, turn: usize) -> (usize, &Client) {
        let edge = turn % self.devices.len();
        (edge, &self.devices[edge])
    }

    async fn ask(&self, edge: usize, ask: Ask, answer: impl Future<Output = Answer>) -> Answer {
        let answer = self.recorder.ask(self.number, edge, ask, answer).await;
        if answer == Answer::NotMember {
            self.not_member.notify_one();
        }
        answer
    }

    async fn join(&self, turn: usize) -> Answer {
        let (edge, client) = self.device(turn);
        let request = async { done(client.join(&self.group).await) };
        self.ask(edge, Ask::Join, request).await
    }

    async fn leave(&self, turn: usize) -> Answer {
        let (edge, client) = self.device(turn);
        let request = async { done(client.leave(&self.group).await) };
        self.ask(edge, Ask::Leave, request).await
    }

    async fn kick(&self, turn: usize, number: UserIndex, user: &UserId) -> Answer {
        let (edge, client) = self.device(turn);
        let request = async {
            match client.kick(&self.group, user).await {
                Ok(fenced) => Answer::Kicked {
                    pending: fenced
                        .pending
                        .iter()
                        .map(|channel| channel.as_str().to_owned())
                        .collect(),
                    more: fenced.more,
                },
                Err(error) => refusal(&error),
            }
        };
        self.ask(edge, Ask::Kick { user: number }, request).await
    }

    /// Reads the page after the seq `behind`, or the newest page.
    async fn read(&self, turn: usize, channel: usize, behind: Option<u64>) -> Answer {
        let (edge, client) = self.device(turn);
        let (anchor, direction) = match behind {
            Some(seq) => (Anchor::Seq(Seq(seq)), Direction::After),
            None => (Anchor::Seq(Seq(0)), Direction::Before),
        };
        let request = async {
            let name = &self.channels[channel];
            match client.history(&self.group, name, anchor, direction, PAGE).await {
                Ok(page) => Answer::Page {
                    head: page.head.0,
                    shown: page.entries.iter().map(shown).collect(),
                },
                Err(error) => refusal(&error),
            }
        };
        self.ask(edge, Ask::Read { channel, behind }, request).await
    }

    async fn send(&self, turn: usize, channel: usize, key: u64) -> Answer {
        let body = format!("message {key:x} of user {}", self.number).into_bytes();
        let hash: [u8; 32] = Sha256::digest(&body).into();
        let ask = Ask::Send {
            channel,
            key,
            body: short(hash),
        };
        let (edge, client) = self.device(turn);
        let request = async {
            let name = &self.channels[channel];
            let id = ClientMessageId(key);
            match client.send_with_id(&self.group, name, id, body).await {
                Ok(ack) => {
                    let acked = Acked {
                        sender: self.number,
                        client_id: key,
                        seq: ack.seq.0,
                        ts: ack.ts.0,
                        hash,
                    };
                    self.ledger.ack(channel, ack.channel.0, acked);
                    Answer::Sent { seq: ack.seq.0 }
                }
                Err(error) => refusal(&error),
            }
        };
        self.ask(edge, ask, request).await
    }

    /// Sends messages sequentially. A send with an unknown outcome is retried through the other edge.
    async fn send_loop(self, channel: usize, seed: u64, stop: watch::Receiver<bool>) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut pace = pace(random.random_range(SEND_PACE_MS));
        for message in 1.. {
            if tick_or_stop(&mut pace, &stop).await {
                return;
            }
            let key = (self.number as u64) << 48 | (channel as u64) << 40 | message;
            let turn = random.random_range(0..self.devices.len());
            for attempt in 0..=SEND_RETRIES {
                let answer = self.send(turn + attempt, channel, key).await;
                if !matches!(answer, Answer::Unknown { .. }) || *stop.borrow() {
                    break;
                }
            }
        }
    }

    /// Reads random channels: mostly the newest page, and sometimes the page after a random seq.
    async fn read_loop(self, seed: u64, stop: watch::Receiver<bool>) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut pace = pace(random.random_range(READ_PACE_MS));
        let mut heads = vec![0; self.channels.len()];
        while !tick_or_stop(&mut pace, &stop).await {
            let channel = random.random_range(0..self.channels.len());
            let from = random.random_range(0..=heads[channel]);
            let behind = random.random_ratio(1, 4).then_some(from);
            let turn = random.random_range(0..self.devices.len());
            if let Answer::Page { head, .. } = self.read(turn, channel, behind).await {
                heads[channel] = head;
            }
        }
    }

    /// Leaves and rejoins periodically. Also rejoins after each `not_member` refusal.
    async fn rejoin_loop(self, seed: u64, mut stop: watch::Receiver<bool>) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut pace = pace(random.random_range(LEAVE_PACE_MS));
        pace.tick().await;
        loop {
            let turn = random.random_range(0..self.devices.len());
            let leaves = tokio::select! {
                _ = stop.changed() => return,
                () = self.not_member.notified() => false,
                _ = pace.tick() => true,
            };
            if leaves {
                self.leave(turn).await;
            }
            for attempt in 1..=JOIN_ATTEMPTS {
                if *stop.borrow() || self.join(turn + attempt).await == Answer::Done {
                    break;
                }
            }
        }
    }

    /// Kicks random other users periodically.
    async fn kick_loop(self, others: Vec<UserId>, seed: u64, stop: watch::Receiver<bool>) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut pace = pace(random.random_range(KICK_PACE_MS));
        while !tick_or_stop(&mut pace, &stop).await {
            let turn = random.random_range(0..self.devices.len());
            let target = random.random_range(0..others.len());
            self.kick(turn, target + 1, &others[target]).await;
        }
    }
}

fn pace(ms: u64) -> Interval {
    let mut pace = interval(Duration::from_millis(ms));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pace
}

/// Waits for the next tick, and returns whether the workload has been stopped.
async fn tick_or_stop(pace: &mut Interval, stop: &watch::Receiver<bool>) -> bool {
    pace.tick().await;
    *stop.borrow()
}

fn shown(entry: &Entry) -> Stored {
    Stored {
        seq: entry.seq.0,
        user: user_of(entry.sender.as_str()),
        key: entry.client_message_id.0,
        body: short(Sha256::digest(&entry.body).into()),
    }
}

fn done(answer: Result<(), RequestError>) -> Answer {
    match answer {
        Ok(()) => Answer::Done,
        Err(error) => refusal(&error),
    }
}

/// Classifies an error. The operation certainly had no effect only if the cluster refused it with a fatal code, and no earlier
/// attempt went unanswered.
fn refusal(error: &RequestError) -> Answer {
    if error.outcome_unknown || error.class != Class::Fatal || error.number == 0 {
        return Answer::Unknown {
            text: error.text.clone(),
        };
    }
    match error.code {
        Some(Code::NotMember) => Answer::NotMember,
        _ => Answer::Refused { code: error.number },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fatal_refusal_by_the_cluster_is_a_definite_failure() {
        let error = |code: Option<Code>, class, outcome_unknown| RequestError {
            code,
            number: code.map_or(0, Code::number),
            class,
            text: "it".to_owned(),
            outcome_unknown,
        };
        let unknown = Answer::Unknown {
            text: "it".to_owned(),
        };
        let member = Some(Code::NotMember);
        assert_eq!(refusal(&error(member, Class::Fatal, false)), Answer::NotMember);
        assert_eq!(refusal(&error(member, Class::Fatal, true)), unknown);
        let forbidden = Some(Code::Forbidden);
        let refused = Answer::Refused {
            code: Code::Forbidden.number(),
        };
        assert_eq!(refusal(&error(forbidden, Class::Fatal, false)), refused);
        assert_eq!(
            refusal(&error(Some(Code::Unavailable), Class::Retryable, false)),
            unknown
        );
        // The client was closed during the request.
        assert_eq!(refusal(&error(None, Class::Fatal, false)), unknown);
    }

    #[test]
    fn names_round_trip() {
        assert_eq!(user_of(&name(4)), Some(4));
        assert_eq!(user_of("stranger"), None);
    }
}
