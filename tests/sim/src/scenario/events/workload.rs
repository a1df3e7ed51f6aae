//! The writes of the apps' back ends. Each is repeated until it is acked, and then recorded in the journal.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use futures_util::future::{try_join, try_join_all};
use rand::Rng as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::{
    self, AccessChange, AppSettingsUpdate, Append, AppendChange, By, ChannelInfo, FenceRequest, GroupRequest,
    MetaRequest, ProfileRequest, Reply, Request, ShardRequest, UserRequest,
};
use throng_protocol::ids::{
    AppId, ChannelId, ClientMessageId, GroupId, Position, ShardId, UserId, UserNumber,
};

use super::consumers::{ALPHA, BETA, CONSUMERS};
use super::journal::{Change, Scope, message_name};
use super::{MS, World};
use crate::clients::BackEnd;
use crate::host::EPOCH_MS;
use crate::net::Us;
use crate::token;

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
    first_members: Vec<(UserId, UserNumber)>,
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
    back_end: BackEnd,
    app: AppId,
    group: GroupId,
    scope: Scope,
}

impl Workload {
    /// Creates both apps with their consumers, and two groups of each with one channel.
    pub async fn set_up(world: &Arc<World>, back_end: &BackEnd) -> Result<Self> {
        for app in [ALPHA, BETA] {
            enable_events(world, back_end, AppId::new(app)?).await?;
        }
        for consumer in CONSUMERS {
            world.subscribe(back_end, consumer).await?;
        }
        let mut workload = Self::default();
        for (app, name) in [(ALPHA, "team"), (ALPHA, "side"), (BETA, "team"), (BETA, "side")] {
            let group = Group::create(world, back_end, app, name).await?;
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
    pub async fn create(world: &Arc<World>, back_end: &BackEnd, app: &str, name: &str) -> Result<Self> {
        let name = format!("{app}-{name}");
        let writer = Writer {
            world: Arc::clone(world),
            back_end: back_end.clone(),
            app: AppId::new(app)?,
            group: GroupId::new(&name)?,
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
        let (user, number) = group.new_users(1).await?.remove(0);
        let creator = user.to_string();
        group
            .writer
            .manage(GroupRequest::CreateGroup { user, number })
            .await;
        group.writer.record("group.created", "");
        group.writer.record("member.joined", &creator);
        group.first_members = group.join(FIRST_MEMBERS).await?;
        Ok(group)
    }

    pub async fn create_channel(&self, name: &str) -> Result<Channel> {
        let create = GroupRequest::CreateChannel {
            channel: ChannelId::new(name)?,
            by: None,
            private: false,
        };
        let Reply::Channel { info, .. } = self.writer.manage(create).await else {
            bail!("expected a channel");
        };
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
        let (name, number) = (channel.info.channel.clone(), channel.info.number);
        let change = AccessChange::DeleteChannel {
            channel: name.clone(),
            number,
        };
        self.delete_with(change, channel).await;
        self.writer.record("channel.deleted", name.as_str());
    }

    /// Deletes it with its only channel.
    pub async fn delete(self, channel: Channel) -> Result<()> {
        let Reply::Group(info) = self.writer.manage(GroupRequest::Info).await else {
            bail!("expected a group");
        };
        let change = AccessChange::DeleteGroup { since: info.since };
        self.delete_with(change, channel).await;
        self.writer.record("group.deleted", "");
        Ok(())
    }

    async fn delete_with(&self, change: AccessChange, channel: Channel) {
        let world = &self.writer.world;
        world.journal.lock().deleted.insert(channel.writer.scope);
        self.writer
            .fence(FenceRequest::ChangeAccess { change, by: None })
            .await;
        let bodies = channel.messages.into_iter().map(|(_, body)| (body, world.now()));
        world.journal.lock().stale_bodies.extend(bodies);
    }

    async fn run(&mut self, duration: Us) -> Result<()> {
        let world = Arc::clone(&self.writer.world);
        let (until, mut random) = (world.now() + duration, self.writer.random());
        while world.now() < until {
            match self.first_members.pop_if(|_| random.random_bool(0.4)) {
                Some((user, number)) => {
                    let name = user.to_string();
                    let kick = FenceRequest::Kick {
                        user,
                        number,
                        by: None,
                        since: None,
                    };
                    self.writer.fence(kick).await;
                    self.writer.record("member.removed", &name);
                }
                None => drop(self.join(random.random_range(1..=4)).await?),
            }
            let pause = random.random_range(200 * MS..2_000 * MS);
            world.wait(pause.min(until.saturating_sub(world.now()))).await;
        }
        Ok(())
    }

    /// Adds new users with one command.
    async fn join(&mut self, count: usize) -> Result<Vec<(UserId, UserNumber)>> {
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
        self.writer.manage(join).await;
        for (user, _) in &members {
            self.writer.record("member.joined", user.as_str());
        }
        Ok(members)
    }

    async fn new_users(&mut self, count: usize) -> Result<Vec<(UserId, UserNumber)>> {
        let (writer, first) = (&self.writer, self.users);
        self.users += count;
        let register = |index: usize| async move {
            let user = UserId::new(&format!("{}-{index}", writer.group))?;
            let request = Request::User(UserRequest::Number {
                app: writer.app.clone(),
                user: user.clone(),
            });
            match writer.back_end.insist(&request).await {
                Reply::User(number) => Ok((user, number)),
                other => bail!("expected a user's number, got {other:?}"),
            }
        };
        try_join_all((first..first + count).map(register)).await
    }
}

impl Channel {
    pub async fn send(&mut self) -> Result<()> {
        let (client_message_id, first_attempt_ms) = self.next_key();
        // It is the only writer, and no channel is created twice.
        let body = message_name(&self.writer.scope, &format!("1-{}", self.entries));
        let append = ShardRequest::Append(Append {
            channel: self.info.number,
            by: self.writer.by(),
            client_message_id,
            first_attempt_ms,
            body: body.clone().into(),
            qualities: None,
            expansion: Vec::new(),
        });
        let position = self.append(append).await?;
        let subject = format!("{} of {}", position.seq.0, place(position));
        self.writer.record("message.created", &subject);
        self.messages.push((position, body));
        Ok(())
    }

    /// Changes the newest message, whose event is the most likely to be waiting.
    pub async fn revise(&mut self, revision: Revision) -> Result<()> {
        let (target, former) = self.messages.pop().context("no message")?;
        let (client_message_id, first_attempt_ms) = self.next_key();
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
        let append = ShardRequest::Change(AppendChange {
            channel: self.info.number,
            by: self.writer.by(),
            client_message_id,
            first_attempt_ms,
            target,
            change: change.into(),
        });
        let seq = self.append(append).await?.seq;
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
            world.wait(pause.min(until.saturating_sub(world.now()))).await;
        }
        Ok(())
    }

    async fn append(&self, request: ShardRequest) -> Result<Position> {
        match self.writer.back_end.insist(&request.to(self.info.shard)).await {
            Reply::Appended { epoch, seq, .. } | Reply::Changed { epoch, seq, .. } => {
                Ok(Position { epoch, seq })
            }
            other => bail!("expected an ack, got {other:?}"),
        }
    }

    /// The idempotency key of the next entry, and the time of its first attempt.
    fn next_key(&mut self) -> (ClientMessageId, u64) {
        self.entries += 1;
        let world = &self.writer.world;
        let now_ms = EPOCH_MS + world.now() / MS + *world.skipped_ms.lock();
        (ClientMessageId::new(now_ms, self.entries), now_ms)
    }
}

impl Writer {
    async fn manage(&self, request: GroupRequest) -> Reply {
        self.back_end.insist(&request.of(&self.app, &self.group)).await
    }

    async fn fence(&self, request: FenceRequest) {
        self.back_end.insist(&request.of(&self.app, &self.group)).await;
    }

    fn by(&self) -> By {
        let (app, group) = (self.app.clone(), self.group.clone());
        By::App { app, group }
    }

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

async fn enable_events(world: &World, back_end: &BackEnd, app: AppId) -> Result<()> {
    let create = MetaRequest::PutApp {
        app: app.clone(),
        keys: vec![token::key()],
    };
    back_end.insist(&create.into()).await;
    let enable = ProfileRequest::SetSettings {
        app: app.clone(),
        update: AppSettingsUpdate {
            events: Some(true),
            ..AppSettingsUpdate::default()
        },
    };
    back_end.insist(&Request::Profile(enable)).await;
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
