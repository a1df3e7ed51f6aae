//! The writes of the apps' back ends. Each is repeated until it is acked, and then recorded in the journal.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use futures_util::future::{try_join, try_join_all};
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::{
    self, AccessChange, AppSettingsUpdate, ChannelInfo, GroupRequest, Reply, Request,
};
use throng_protocol::ids::{AppId, ChannelId, GroupId, Position, ShardId, UserId};

use super::consumers::{ALPHA, BETA, CONSUMERS};
use super::journal::{Change, Scope, message_name};
use super::{MS, World, wait};
use crate::net::Us;
use crate::requests::{AppendKey, GroupRequests, Member, app_settings, by_app};

/// The members that a group gets before any fault. Only they are kicked, because a delayed retry of a join could undo a kick.
const FIRST_MEMBERS: usize = 8;

/// The groups and channels that are written to.
#[derive(Debug, Default)]
pub(super) struct Workload {
    pub groups: Vec<Group>,
    pub channels: Vec<Channel>,
}

/// The writer of a group's management.
#[derive(Debug)]
pub(super) struct Group {
    writer: Writer,
    /// The number of users so far. None joins twice.
    users: usize,
    first_members: Vec<Member>,
}

/// The writer of a channel.
#[derive(Debug)]
pub(super) struct Channel {
    writer: Writer,
    info: ChannelInfo,
    /// The number of its entries.
    entries: u32,
    /// The messages that were not removed, with their bodies.
    messages: Vec<(Position, String)>,
}

/// A change of a message.
#[derive(Debug, Clone, Copy)]
pub(super) enum Revision {
    Edit,
    Recall,
    Delete,
}

#[derive(Debug, Clone)]
struct Writer {
    world: Arc<World>,
    requests: GroupRequests,
    scope: Scope,
}

impl Workload {
    /// Creates both apps with their consumers, and two groups of each with one channel.
    pub async fn set_up(world: &Arc<World>) -> Result<Self> {
        for app in [ALPHA, BETA] {
            enable_events(world, AppId::new(app)?).await?;
        }
        for consumer in CONSUMERS {
            world.subscribe(consumer).await?;
        }
        let mut workload = Self::default();
        for (app, name) in [(ALPHA, "team"), (ALPHA, "side"), (BETA, "team"), (BETA, "side")] {
            let group = Group::create(world, app, name).await?;
            workload.channels.push(group.create_channel("first").await?);
            workload.groups.push(group);
        }
        Ok(workload)
    }

    /// Creates channels in each group until one is on a shard.
    pub async fn spread_to(&mut self, shard: ShardId) -> Result<()> {
        for group in &self.groups {
            for number in 0.. {
                let channel = group.create_channel(&format!("extra-{number}")).await?;
                if channel.info.shard == shard {
                    let Writer { world, scope, .. } = &channel.writer;
                    world.journal.lock().on_added_shard.insert(scope.clone());
                    self.channels.push(channel);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Writes at random to all groups and channels for a time, and at least once to each.
    pub async fn run(&mut self, duration: Us) -> Result<()> {
        let groups = try_join_all(self.groups.iter_mut().map(|group| group.run(duration)));
        let channels = try_join_all(self.channels.iter_mut().map(|channel| channel.run(duration)));
        try_join(groups, channels).await.map(drop)
    }
}

impl Group {
    pub async fn create(world: &Arc<World>, app: &str, name: &str) -> Result<Self> {
        let name = format!("{app}-{name}");
        let writer = Writer {
            world: Arc::clone(world),
            requests: GroupRequests {
                app: AppId::new(app)?,
                group: GroupId::new(&name)?,
            },
            scope: Scope {
                group: name,
                channel: None,
            },
        };
        let mut group = Self {
            writer,
            users: 0,
            first_members: Vec::new(),
        };
        let creator = group.new_users(1).await?.remove(0);
        let name = creator.0.to_string();
        world
            .back_end
            .insist(&group.writer.requests.create(creator))
            .await;
        group.writer.record("group.created", "");
        group.writer.record("member.joined", &name);
        group.first_members = group.join(FIRST_MEMBERS).await?;
        Ok(group)
    }

    pub async fn create_channel(&self, name: &str) -> Result<Channel> {
        let create = self.writer.requests.create_channel(ChannelId::new(name)?, false);
        let info = self.writer.world.back_end.channel(&create).await?;
        self.writer.record("channel.created", name);
        let mut writer = self.writer.clone();
        writer.scope.channel = Some(name.to_owned());
        Ok(Channel {
            writer,
            info,
            entries: 0,
            messages: Vec::new(),
        })
    }

    pub async fn delete_channel(&self, channel: Channel) {
        let name = channel.info.channel.clone();
        let request = self
            .writer
            .requests
            .delete_channel(name.clone(), channel.info.number);
        self.delete_with(&request, channel).await;
        self.writer.record("channel.deleted", name.as_str());
    }

    /// Deletes it with its only channel.
    pub async fn delete(self, channel: Channel) -> Result<()> {
        let back_end = &self.writer.world.back_end;
        let info = back_end.call(self.writer.requests.info()).await?;
        let change = AccessChange::DeleteGroup { since: info.since };
        self.delete_with(&self.writer.requests.change_access(change), channel)
            .await;
        self.writer.record("group.deleted", "");
        Ok(())
    }

    async fn delete_with(&self, request: &Request, channel: Channel) {
        let world = &self.writer.world;
        world.journal.lock().deleted.insert(channel.writer.scope);
        world.back_end.insist(request).await;
        let bodies = channel.messages.into_iter().map(|(_, body)| (body, world.now()));
        world.journal.lock().stale_bodies.extend(bodies);
    }

    async fn run(&mut self, duration: Us) -> Result<()> {
        let world = Arc::clone(&self.writer.world);
        let (until, mut random) = (world.now() + duration, self.writer.random());
        while world.now() < until {
            match self.first_members.pop_if(|_| random.random_bool(0.4)) {
                Some(member) => {
                    let name = member.0.to_string();
                    world
                        .back_end
                        .insist(&self.writer.requests.set_member(member, false))
                        .await;
                    self.writer.record("member.removed", &name);
                }
                None => drop(self.join(random.random_range(1..=4)).await?),
            }
            let pause = random.random_range(200 * MS..2_000 * MS);
            wait(pause.min(until.saturating_sub(world.now()))).await;
        }
        Ok(())
    }

    /// Adds new users with one command.
    async fn join(&mut self, count: usize) -> Result<Vec<Member>> {
        let members = self.new_users(count).await?;
        let join = match members.as_slice() {
            [(user, number)] => GroupRequest::Join {
                user: user.clone(),
                number: *number,
            },
            _ => GroupRequest::JoinAll {
                members: members.clone(),
            },
        };
        let join = self.writer.requests.manage(join);
        self.writer.world.back_end.insist(&join).await;
        for (user, _) in &members {
            self.writer.record("member.joined", user.as_str());
        }
        Ok(members)
    }

    async fn new_users(&mut self, count: usize) -> Result<Vec<Member>> {
        let (GroupRequests { app, group }, first) = (&self.writer.requests, self.users);
        self.users += count;
        let users = (first..first + count).map(|index| UserId::new(&format!("{group}-{index}")));
        self.writer
            .world
            .back_end
            .register(app, users.collect::<Result<_, _>>()?)
            .await
    }
}

impl Channel {
    pub async fn send(&mut self) -> Result<()> {
        let key = self.next_key();
        // It is the only writer, and no channel is created twice.
        let body = message_name(&self.writer.scope, &format!("1-{}", self.entries));
        let append = key.send(
            &self.info,
            by_app(&self.info),
            body.clone().into(),
            Default::default(),
        );
        let position = self.append(&append).await?;
        let subject = format!("{} of {}", position.seq.0, place(position));
        self.writer.record("message.created", &subject);
        self.messages.push((position, body));
        Ok(())
    }

    /// Changes the newest message, whose event is the most likely to be waiting.
    pub async fn revise(&mut self, revision: Revision) -> Result<()> {
        let (target, former) = self.messages.pop().context("no message")?;
        let key = self.next_key();
        let name = message_name(&self.writer.scope, &place(target));
        let (kind, change) = match revision {
            Revision::Edit => {
                let body = format!("{name} edit {}", self.entries);
                self.messages.push((target, body.clone()));
                let (body, mentions) = (body.into(), None);
                ("message.edited", cluster::Change::Modify { body, mentions })
            }
            Revision::Recall => ("message.recalled", cluster::Change::Recall),
            Revision::Delete => ("message.deleted", cluster::Change::Delete),
        };
        let world = &self.writer.world;
        if !matches!(revision, Revision::Edit) {
            world.journal.lock().removed.insert(name);
        }
        let seq = self
            .append(&key.change(&self.info, target, change.into()))
            .await?
            .seq;
        world.journal.lock().stale_bodies.insert(former, world.now());
        self.writer
            .record(kind, &format!("{} of {}", seq.0, place(target)));
        Ok(())
    }

    async fn run(&mut self, duration: Us) -> Result<()> {
        let world = Arc::clone(&self.writer.world);
        let (until, mut random) = (world.now() + duration, self.writer.random());
        while world.now() < until {
            match random.random_range(0..10) {
                _ if self.messages.is_empty() => self.send().await,
                0..2 => self.revise(Revision::Edit).await,
                2..4 => self.revise(Revision::Recall).await,
                4 => self.revise(Revision::Delete).await,
                _ => self.send().await,
            }?;
            let pause = random.random_range(0..600 * MS);
            wait(pause.min(until.saturating_sub(world.now()))).await;
        }
        Ok(())
    }

    async fn append(&self, request: &Request) -> Result<Position> {
        match self.writer.world.back_end.insist(request).await {
            Reply::Appended { epoch, seq, .. } | Reply::Changed { epoch, seq, .. } => {
                Ok(Position { epoch, seq })
            }
            other => bail!("expected an ack, got {other:?}"),
        }
    }

    /// The idempotency key of the next entry.
    fn next_key(&mut self) -> AppendKey {
        self.entries += 1;
        let mut key = self.writer.world.append_key(self.entries);
        key.first_attempt_ms += *self.writer.world.skipped_ms.lock();
        key
    }
}

impl Writer {
    fn random(&self) -> StdRng {
        self.world.random(&format!("writes to {:?}", self.scope))
    }

    fn record(&self, kind: &str, subject: &str) {
        let change = Change {
            scope: self.scope.clone(),
            kind: kind.to_owned(),
            subject: subject.to_owned(),
        };
        tracing::debug!("{} us: {change:?}", self.world.now());
        self.world.journal.lock().changes.push(change);
    }
}

async fn enable_events(world: &World, app: AppId) -> Result<()> {
    world.back_end.create_app(&app).await;
    let update = AppSettingsUpdate {
        events: Some(true),
        ..AppSettingsUpdate::default()
    };
    world.back_end.insist(&app_settings(&app, update)).await;
    let recording = world.on_node(
        1,
        &app,
        |reader| async move { reader.await_recording(true).await },
    );
    match recording.await {
        Some(Ok(())) => Ok(()),
        other => bail!("the events of {app} are not recorded: {other:?}"),
    }
}

fn place(position: Position) -> String {
    format!("{}-{}", position.epoch.0, position.seq.0)
}
