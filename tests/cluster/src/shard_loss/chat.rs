//! The clients: one channel for each pair of a management and a message shard, a sender, and a reader on each session shard.
//!
//! [`crate::load`] does not fit, because it has one group and its ledger assumes one epoch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use throng_client::{
    ChannelId, ChannelNumber, Class, Client, ClientMessageId, Code, ConnectError, Direction, Entry, Epoch,
    Event, From, GroupId, Position, ReadUpTo, Seq, Subscription, UnreadChannel, UserId,
};
use throng_protocol::ids::AppId;
use throng_protocol::placement::{PlacementKey, SHARDS_PER_PLANE_MAX};
use throng_raft_store::inspect::EntryKind;
use throng_state::command::Command;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::plan::{Plan, Source};
use super::verdict::{Observed, Record, Report};
use super::{LostReplicas, WAIT_ACKS};
use crate::deployment::{App, SHARDS_PER_PLANE, eventually};
use crate::load::APP;
use crate::sdk;
use crate::status::Status;

/// The interval between a channel's messages.
const PACE: Duration = Duration::from_millis(40);

/// The prefixes of the names of kicked and erased users. They are also the texts of those users' messages.
const KICKED: &str = "kicked-guest";
const ERASED: &str = "erased-guest";

pub struct Chat {
    app: App,
    sender: Client,
    readers: Vec<Client>,
    /// In the order of their management shards.
    channels: Vec<Arc<Channel>>,
    /// The numbers of all channels so far. A message id is unique if its position and its channel's number are.
    numbers: BTreeSet<ChannelNumber>,
    tasks: JoinSet<()>,
}

pub struct Channel {
    group: GroupId,
    name: ChannelId,
    number: ChannelNumber,
    management: u32,
    message: u32,
    record: Mutex<Record>,
}

/// The members whom a round kicks and erases.
pub struct Guests {
    kicked: (UserId, Client),
    /// The name and a token from before the erasure.
    erased: (String, String),
}

impl Chat {
    pub async fn start(app: &App) -> Result<Self> {
        let id = AppId::new(APP)?;
        let mut chat = Self {
            app: app.clone(),
            sender: app.connect("sender", 0).await?,
            readers: Vec::new(),
            channels: Vec::new(),
            numbers: BTreeSet::new(),
            tasks: JoinSet::new(),
        };
        for index in 0..SHARDS_PER_PLANE {
            let reader = app.connect(&user_at(index, "reader")?, index as usize).await?;
            chat.readers.push(reader);
        }
        for management in 0..SHARDS_PER_PLANE {
            let slot = |name: &str| Ok(index_of(PlacementKey::Group(&id, &GroupId::new(name)?)));
            let group = GroupId::new(&name_at(management, "group", &slot)?)?;
            chat.sender.create_group(&group).await?;
            for reader in &chat.readers {
                reader.join(&group).await?;
            }
            for message in 0..SHARDS_PER_PLANE {
                let index = |name| index_of(PlacementKey::Channel(&id, &group, &name));
                let slot = |name: &str| Ok(index(ChannelId::new(name)?));
                let name = ChannelId::new(&name_at(message, "channel", &slot)?)?;
                chat.sender.create_channel(&group, &name).await?;
                let page = chat.sender.history(&group, &name, Seq(0), Direction::After, 1);
                let channel = Arc::new(Channel {
                    number: page.await?.channel,
                    group: group.clone(),
                    name,
                    management: management + 1,
                    message: SHARDS_PER_PLANE_MAX + message + 1,
                    record: Mutex::default(),
                });
                for (reader, client) in chat.readers.iter().enumerate() {
                    let subscription = client.subscribe(&group, &channel.name, From::Head).await?;
                    chat.tasks
                        .spawn(Arc::clone(&channel).receive(reader, subscription));
                }
                chat.tasks.spawn(Arc::clone(&channel).send(chat.sender.clone()));
                chat.numbers.insert(channel.number);
                chat.channels.push(channel);
            }
        }
        Ok(chat)
    }

    /// The numbers of affected and of unaffected channels.
    pub fn affected(&self, plan: &Plan) -> (usize, usize) {
        let all = self.channels.iter();
        let affected = all.filter(|channel| channel.is_affected(plan)).count();
        (affected, self.channels.len() - affected)
    }

    /// Waits until each selected channel has acked further messages and delivered them to both readers.
    pub async fn served(&self, select: impl Fn(&Channel) -> bool) -> Result<()> {
        let selected = self.channels.iter().filter(|channel| select(channel));
        let goals: Vec<_> = selected
            .map(|channel| (channel, channel.record.lock().newest() + WAIT_ACKS))
            .collect();
        eventually(async || {
            for (channel, goal) in &goals {
                let record = channel.record.lock();
                let (newest, received) = (record.newest(), record.received);
                ensure!(
                    received.iter().chain([&newest]).all(|key| key >= goal),
                    "{channel} has not reached message {goal}: acked {newest}, delivered {received:?}, last disruption {:?}",
                    record.disruptions.last()
                );
            }
            Ok(())
        })
        .await
    }

    /// Lets two new members send to every channel, and then marks every channel as read.
    pub async fn begin_round(&self, plan: &Plan) -> Result<Guests> {
        let kicked = user_at(plan.index, &format!("{KICKED}-{}", plan.round))?;
        let erased = user_at(plan.index, &format!("{ERASED}-{}", plan.round))?;
        let client = self.app.connect(&kicked, 0).await?;
        let other = self.app.connect(&erased, 1).await?;
        for channel in &self.channels {
            let Channel { group, name, .. } = &**channel;
            channel.record.lock().disruptions.clear();
            channel.record.lock().at_risk = 0..0;
            for (guest, text) in [(&client, KICKED), (&other, ERASED)] {
                guest.join(group).await?;
                guest.send(group, name, text).await?;
            }
            for (reader, client) in self.readers.iter().enumerate() {
                let row = channel.unread(client).await?;
                let (position, generation) = (at(row.epoch, row.head), row.read.generation);
                let read = ReadUpTo { position, generation };
                client.mark_read(group, name, read).await?;
                channel.record.lock().read[reader] = position;
            }
        }
        let token = self.app.ctl.token(&erased)?;
        Ok(Guests {
            kicked: (UserId::new(&kicked)?, client),
            erased: (erased, token),
        })
    }

    /// Kicks one guest from both groups, and erases the other with their messages.
    pub async fn revoke(&self, guests: &Guests) -> Result<()> {
        for group in self.groups() {
            self.sender.kick(group, &guests.kicked.0).await?;
        }
        let user = format!("/v1/users/{}", guests.erased.0);
        let (erase, job) = (format!("{user}?messages=true"), format!("{user}/erasure"));
        self.app.operate(&["api", "DELETE", &erase]).await?;
        eventually(async || {
            let job = self.app.ctl.json(&["api", "GET", &job]).await?;
            ensure!(job["done"] == true, "the erasure does not finish: {job}");
            Ok(())
        })
        .await
    }

    /// Checks that the round's guests are refused, and that no guest of any round is a member or, if erased, in a log.
    pub async fn check_revocations(&self, guests: &Guests, report: &mut Report) -> Result<()> {
        for channel in &self.channels {
            let sent = guests.kicked.1.send(&channel.group, &channel.name, KICKED).await;
            let is_refused = matches!(&sent, Err(error) if error.code == Some(Code::NotMember));
            ensure!(is_refused, "{channel}: a kicked member sent: {sent:?}");
            // A recovery from a backup runs later erasures again, in the background.
            eventually(async || {
                let is_erased =
                    |entry: &Entry| entry.sender.as_str().starts_with(ERASED) || entry.body == ERASED;
                let found = channel.history(&self.sender).await?.1.into_iter().find(is_erased);
                ensure!(found.is_none(), "{channel}: an erasure is undone: {found:?}");
                Ok(())
            })
            .await?;
        }
        for group in self.groups() {
            let members = self.app.ctl.export(group.as_str()).await?;
            let is_guest = |name: &String| name.starts_with(KICKED) || name.starts_with(ERASED);
            ensure!(
                members.len() == self.readers.len() + 1 && !members.iter().any(is_guest),
                "{group} has the members {members:?}"
            );
        }
        let login = sdk::connect_with(&self.app.ctl.cluster, guests.erased.1.clone(), 0).await;
        let error = login.err().context("an erased user has logged in")?;
        let is_refused = matches!(error.downcast_ref(), Some(ConnectError::Closed(_)));
        ensure!(is_refused, error);
        guests.kicked.1.close().await;
        report.kicks_held += self.groups().len();
        report.erasures_held += 1;
        Ok(())
    }

    /// Creates and uses a channel on the round's management shard, which must not issue a number twice.
    pub async fn create_channel(&mut self, plan: &Plan, prefix: &str) -> Result<()> {
        let group = &self.channels[(plan.index * SHARDS_PER_PLANE) as usize].group;
        let name = ChannelId::new(&format!("{prefix}-{}", plan.round))?;
        self.sender.create_channel(group, &name).await?;
        let id = self.sender.send(group, &name, "first").await?.id;
        ensure!(self.numbers.insert(id.channel), "{id} reuses a channel number");
        Ok(())
    }

    /// Notes that `source` is about to receive all messages that are acked by now.
    pub fn expect_acked(&self, plan: &Plan, source: Source) {
        for channel in &self.channels {
            if plan.source_of(channel.message) == Some(source) {
                let mut record = channel.record.lock();
                record.at_risk.start = record.newest() + 1;
            }
        }
    }

    /// During the outage, puts the later messages at risk, except those up to the survivor's applied index in the lost disks' log.
    pub fn expect_applied(&self, plan: &Plan, status: &Status, lost: &LostReplicas) -> Result<()> {
        for channel in &self.channels {
            let Some(source) = plan.source_of(channel.message) else {
                continue;
            };
            let mut record = channel.record.lock();
            record.at_risk.end = record.newest() + 1;
            if source == Source::Backup {
                continue;
            }
            let survivor = status.shards.iter().find(|row| row.shard == channel.message);
            let (survivor, lost) = survivor
                .zip(lost.get(&channel.message))
                .with_context(|| format!("{channel} lacks a survivor or a lost replica: {status:?}"))?;
            let commands = lost.log.iter().filter(|entry| entry.kind == EntryKind::Command);
            let applied = commands.filter(|entry| entry.at.index <= survivor.applied);
            for append in applied
                .flat_map(|entry| Command::decode(&entry.payload))
                .flat_map(Command::into_messages)
            {
                if append.channel == channel.number
                    && let Some(key) = key_of(&append.body)
                {
                    record.at_risk.start = record.at_risk.start.max(key + 1);
                }
            }
        }
        Ok(())
    }

    /// Audits all channels while the load continues.
    pub async fn audit(&self, plan: &Plan, report: &mut Report) -> Result<()> {
        self.served(|_| true).await?;
        report.acked = report.only_on_lost_disks;
        for channel in &self.channels {
            report.acked += channel.record.lock().acked.len();
            let (observed, is_affected) = (channel.observe(&self.readers).await, channel.is_affected(plan));
            let audited = observed.and_then(|seen| channel.record.lock().audit(&seen, is_affected, report));
            audited.with_context(|| channel.to_string())?;
        }
        Ok(())
    }

    fn groups(&self) -> BTreeSet<&GroupId> {
        self.channels.iter().map(|channel| &channel.group).collect()
    }
}

impl Channel {
    /// Whether the channel depends on a recovered shard: its message shard, or its group's management shard. Its unread counts also
    /// depend on the readers' session shards, whose survivor or backup has the round's read positions.
    pub fn is_affected(&self, plan: &Plan) -> bool {
        plan.source_of(self.message).is_some() || plan.source_of(self.management).is_some()
    }

    async fn send(self: Arc<Self>, client: Client) {
        let mut pace = interval(PACE);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut key = 1;
        loop {
            pace.tick().await;
            let body = key.to_string().into_bytes();
            let sent = client.send_with_id(&self.group, &self.name, ClientMessageId(key), body);
            let sent = sent.await;
            let mut record = self.record.lock();
            match sent {
                Ok(ack) => {
                    record.acked.insert(key);
                    record.place(at(ack.epoch, ack.seq), key);
                }
                Err(error) if error.class == Class::Retryable => continue,
                Err(error) => record.disruptions.push(format!("send {key}: {error}")),
            }
            key += 1;
        }
    }

    async fn receive(self: Arc<Self>, reader: usize, mut subscription: Subscription) {
        while let Some(event) = subscription.recv_event().await {
            let mut record = self.record.lock();
            let Event::Delivery(delivery) = event else {
                record.disruptions.push(format!("reader {reader} got {event:?}"));
                continue;
            };
            let Some(key) = key_of(&delivery.body) else {
                continue;
            };
            record.place(delivery.position(), key);
            let last = std::mem::replace(&mut record.received[reader], key);
            if key != last + 1 {
                let gap = format!("reader {reader} got message {key} after {last}");
                record.disruptions.push(gap);
            }
        }
        let ended = format!("reader {reader} was unsubscribed: {:?}", subscription.ended());
        self.record.lock().disruptions.push(ended);
    }

    async fn observe(&self, readers: &[Client]) -> Result<Observed> {
        let (newest, mut unread) = (self.record.lock().newest(), Vec::new());
        for reader in readers {
            let row = self.unread(reader).await?;
            unread.push((row.read.position, row.head, row.unread));
        }
        let (epoch, entries) = self.history(&readers[0]).await?;
        let message = |entry: &Entry| Some((entry.seq, key_of(&entry.body)?));
        let log = entries.iter().filter_map(message).collect();
        Ok(Observed {
            newest,
            epoch,
            log,
            unread,
        })
    }

    async fn unread(&self, reader: &Client) -> Result<UnreadChannel> {
        let mut rows = reader.unread_channels(&self.group).await?.into_iter();
        rows.find(|row| row.channel == self.name)
            .context("the channel has no unread count")
    }

    async fn history(&self, client: &Client) -> Result<(Epoch, Vec<Entry>)> {
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let after = entries.last().map_or(Seq(0), |last| last.seq);
            let page = client
                .history(&self.group, &self.name, after, Direction::After, 100)
                .await?;
            let is_last = page.entries.last().is_none_or(|last| last.seq >= page.head);
            entries.extend(page.entries);
            if is_last {
                return Ok((page.epoch, entries));
            }
        }
    }
}

impl std::fmt::Display for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (home, log) = (self.management, self.message);
        write!(f, "{}/{} (shards {home} and {log})", self.group, self.name)
    }
}

fn at(epoch: Epoch, seq: Seq) -> Position {
    Position { epoch, seq }
}

/// The key of one of the sender's messages, which is also its text.
fn key_of(body: &[u8]) -> Option<u64> {
    std::str::from_utf8(body).ok()?.parse().ok()
}

fn index_of(key: PlacementKey<'_>) -> u32 {
    key.slot().shard_index(SHARDS_PER_PLANE as usize) as u32
}

/// A name that hashes to the shard with this index in its plane.
fn name_at(index: u32, prefix: &str, index_of: &dyn Fn(&str) -> Result<u32>) -> Result<String> {
    let mut names = (0..u8::MAX).map(|number| format!("{prefix}-{number}"));
    let found = names.find(|name| index_of(name).is_ok_and(|found| found == index));
    found.context("no name hashes to the shard")
}

/// A user whose directory entry and session state are both on the shards with this index.
fn user_at(index: u32, prefix: &str) -> Result<String> {
    let app = AppId::new(APP)?;
    name_at(index, prefix, &|name| {
        Ok(index_of(PlacementKey::Session(&app, &UserId::new(name)?)))
    })
}
