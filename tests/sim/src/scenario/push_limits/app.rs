//! The app's back end. Each request is repeated until it is acked.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use futures_util::future::join_all;
use throng_protocol::cluster::push::{PushReply, PushRequest, WorkerStatus};
use throng_protocol::cluster::{
    Append, By, ChannelInfo, DeviceOperation, DeviceReply, DeviceRequest, GroupRequest, KeptQualities,
    Mentions, MetaRequest, Qualities, Reply, Request, ShardRequest, UserRequest,
};
use throng_protocol::device::Device;
use throng_protocol::ids::{
    AppId, ChannelId, ClientMessageId, DeviceId, GroupId, Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_protocol::sort;

use super::MS;
use super::services::Service;
use crate::clients::BackEnd;
use crate::host::EPOCH_MS;
use crate::net::{HostId, Network};
use crate::token;

/// The members of each group. It is a small group, so that every message notifies them without a window.
pub(super) const MEMBERS: usize = 240;

#[derive(Debug)]
pub(super) struct App {
    net: Network,
    id: AppId,
    pub back_end: BackEnd,
    /// In the order in which a round visits them.
    pub users: Vec<(UserId, UserNumber)>,
    /// Each management shard, and the channel of its group.
    pub groups: Vec<(ShardId, ChannelInfo)>,
    messages: AtomicU32,
}

impl App {
    /// Creates the app with its users and groups.
    pub async fn create(net: Network, host: HostId) -> Result<Self> {
        let mut app = Self {
            back_end: BackEnd::new(&net, host)?,
            net,
            id: AppId::new(token::APP)?,
            users: Vec::new(),
            groups: Vec::new(),
            messages: AtomicU32::new(0),
        };
        let put_app = MetaRequest::PutApp {
            app: app.id.clone(),
            keys: vec![token::key()],
        };
        app.back_end.insist(&put_app.into()).await;
        let users = (0..MEMBERS).map(|index| UserId::new(&format!("u{index}")));
        let users = users.collect::<Result<Vec<_>, _>>()?;
        let number = |user: &UserId| {
            let (app, user) = (app.id.clone(), user.clone());
            Request::User(UserRequest::Number { app, user })
        };
        let replies = app.insist_all(users.iter().map(number).collect()).await;
        for (user, reply) in users.into_iter().zip(replies) {
            let Reply::User(number) = reply else {
                bail!("expected a user's number, got {reply:?}");
            };
            app.users.push((user, number));
        }
        sort::sort_by_key(&mut app.users, |(_, number)| *number);
        let Reply::Map(map) = app.back_end.insist(&MetaRequest::Map.into()).await else {
            bail!("expected the cluster map");
        };
        for shard in map.shards.iter().filter(|shard| shard.plane == Plane::Management) {
            let mut names = (0..u16::MAX).filter_map(|number| GroupId::new(&format!("g{number}")).ok());
            let group = names.find(|group| {
                let placed = map.shard_of(PlacementKey::Group(&app.id, group));
                placed.is_some_and(|placed| placed.id == shard.id)
            });
            let channel = app.create_group(&group.context("no group fits a shard")?).await?;
            app.groups.push((shard.id, channel));
        }
        Ok(app)
    }

    async fn create_group(&self, group: &GroupId) -> Result<ChannelInfo> {
        let (user, number) = self.users[0].clone();
        let members = self.users[1..].to_vec();
        for request in [
            GroupRequest::CreateGroup { user, number },
            GroupRequest::JoinAll { members },
        ] {
            self.back_end.insist(&request.of(&self.id, group)).await;
        }
        let create = GroupRequest::CreateChannel {
            channel: ChannelId::new("hall")?,
            by: None,
            private: false,
        };
        match self.back_end.insist(&create.of(&self.id, group)).await {
            Reply::Channel { info, .. } => Ok(info),
            other => bail!("expected a channel, got {other:?}"),
        }
    }

    /// Gives every user a device of a service.
    pub async fn register(&self, service: Service) -> Result<()> {
        let name = DeviceId::new(service.name())?;
        let register = |user: &UserId| DeviceOperation::Register {
            name: name.clone(),
            device: Device::new(service.name(), format!("{name}-{user}")),
            issued_ms: None,
        };
        self.insist_all(self.of_devices(register)).await;
        Ok(())
    }

    /// The users who have no device.
    pub async fn removed(&self) -> Result<BTreeSet<UserId>> {
        let replies = self.insist_all(self.of_devices(|_| DeviceOperation::List)).await;
        let mut removed = BTreeSet::new();
        for ((user, _), reply) in self.users.iter().zip(replies) {
            let Reply::Devices(reply) = reply else {
                bail!("expected devices, got {reply:?}");
            };
            if matches!(reply, DeviceReply::Devices { devices, .. } if devices.is_empty()) {
                removed.insert(user.clone());
            }
        }
        Ok(removed)
    }

    /// Sends a message to the group at a place, which mentions some users by name.
    pub async fn send(&self, place: usize, users: Vec<UserId>) -> Result<Seq> {
        let channel = &self.groups[place].1;
        let (app, group) = (self.id.clone(), channel.group.clone());
        let has_mentions = !users.is_empty();
        let mut qualities = KeptQualities::from(Qualities {
            mentions: Mentions {
                users,
                ..Mentions::default()
            },
            ..Qualities::default()
        });
        let extent = GroupRequest::Extent { user: None }.of(&app, &group);
        if has_mentions && let Reply::Extent { version, .. } = self.back_end.insist(&extent).await {
            qualities.found.as_of = version;
        }
        let now_ms = EPOCH_MS + self.net.now() / MS;
        let append = ShardRequest::Append(Append {
            channel: channel.number,
            by: By::App { app, group },
            client_message_id: ClientMessageId::new(now_ms, self.messages.fetch_add(1, Ordering::Relaxed)),
            first_attempt_ms: now_ms,
            body: Bytes::from_static(b"hello"),
            qualities: qualities.boxed(),
            expansion: Vec::new(),
        });
        match self.back_end.insist(&append.to(channel.shard)).await {
            Reply::Appended { seq, .. } => Ok(seq),
            other => bail!("expected an ack, got {other:?}"),
        }
    }

    pub async fn status(&self) -> Result<Vec<WorkerStatus>> {
        let request = PushRequest::Status { app: None }.into();
        if let Reply::Push(reply) = self.back_end.insist(&request).await
            && let PushReply::Status(workers) = *reply
        {
            return Ok(workers);
        }
        bail!("expected the status")
    }

    /// A request for each user.
    fn of_devices(&self, operation: impl Fn(&UserId) -> DeviceOperation) -> Vec<Request> {
        let request = |(user, number): &(UserId, UserNumber)| {
            Request::Devices(Box::new(DeviceRequest {
                app: self.id.clone(),
                user: user.clone(),
                number: *number,
                operation: operation(user),
            }))
        };
        self.users.iter().map(request).collect()
    }

    async fn insist_all(&self, requests: Vec<Request>) -> Vec<Reply> {
        join_all(requests.iter().map(|request| self.back_end.insist(request))).await
    }
}
