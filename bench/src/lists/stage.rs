//! The group in which all scenes play: its members, its role and its channels.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, GroupId, OutgoingMessage, Position};
use throng_protocol::placement::Plane;
use tokio::time::{Instant, sleep};

use super::crowd::{Crowd, Member, SETTLE_TIME_MAX};
use super::meter::Meter;
use super::requests::Requests;
use super::scenes::Scene;
use crate::cluster::Cluster;
use crate::fanout::load::run_bounded;
use crate::operator::{Operator, Shards};

pub const GROUP: &str = "town";

/// The role of all clients.
pub const ROLE: &str = "citizen";

/// The body of every message.
pub const BODY: &str = "a line of chat that has a typical length";

/// Members besides the clients, for the scene `kicks`.
pub const OTHERS: usize = 1_000;

/// Messages that precede every client's first list request, in the channel of `deletions`.
pub const OLD_MESSAGES: usize = 6;

/// The lists are quiet after this time without a request or a change: the time in which a busy channel's counts become exact.
const QUIET: Duration = Duration::from_secs(5);
const QUIET_POLL: Duration = Duration::from_millis(250);

/// Members per call of the Server API.
const JOINS_MAX: usize = 500;

/// Concurrent calls of the Server API.
const CALLS_MAX: usize = 64;

/// A cluster with its clients.
#[derive(Debug)]
pub struct Stage {
    pub group: GroupId,
    /// The last client is connected through [`Self::meter`], and never writes.
    pub crowd: Crowd,
    pub meter: Meter,
    /// The group's creator, who has no list.
    pub owner: Client,
    /// A member without a list, who leaves in `new-channel`.
    pub leaver: Client,
    /// The last of the [`OTHERS`], and the only one of them who is online.
    pub outcast: Member,
    pub old_messages: Vec<Position>,
    pub shards: Shards,
    pub cluster: Cluster,
}

pub fn client_name(number: usize) -> String {
    format!("client-{number}")
}

pub fn other_name(number: usize) -> String {
    format!("other-{number}")
}

impl Stage {
    /// Creates the group and connects its clients.
    pub async fn set(cluster: Cluster, clients: usize) -> Result<Self> {
        let group = GroupId::new(GROUP)?;
        let shards = Operator::of(cluster.dir())?.shards().await?;
        create_group(&cluster, clients).await?;
        create_channels(&cluster, &shards).await?;
        let factory = Arc::new(cluster.factory(clients)?);
        let owner = factory.client("owner").await?;
        let (mut old_messages, channel) = (Vec::new(), channel_of(&shards, Scene::Deletions)?);
        for _ in 0..OLD_MESSAGES {
            old_messages.push(send(&owner, &group, &channel, OutgoingMessage::new(BODY)).await?);
        }
        let meter = Meter::start(factory.edge()?.parse()?).await?;
        let mut members = run_bounded(clients - 1, |number| {
            let factory = Arc::clone(&factory);
            async move { Member::follow(factory.client(&client_name(number)).await?).await }
        })
        .await?;
        let metered = client_name(clients - 1);
        members.push(Member::follow(factory.client_at(&metered, meter.addr.to_string()).await?).await?);
        Ok(Self {
            group,
            crowd: Crowd(members),
            meter,
            owner,
            leaver: factory.client("leaver").await?,
            outcast: Member::follow(factory.client(&other_name(OTHERS - 1)).await?).await?,
            old_messages,
            shards,
            cluster,
        })
    }

    pub fn channel(&self, scene: Scene) -> Result<ChannelId> {
        channel_of(&self.shards, scene)
    }

    pub async fn requests(&self) -> Result<Requests> {
        Requests::read(self.cluster.edge()).await
    }

    /// Sends as the owner.
    pub async fn send(&self, channel: &ChannelId, message: OutgoingMessage) -> Result<Position> {
        send(&self.owner, &self.group, channel, message).await
    }

    /// Kicks all [`OTHERS`], as fast as the cluster can.
    pub async fn kick_others(&self) -> Result<()> {
        let paths = (0..OTHERS).map(|number| format!("{GROUP}/members/{}", other_name(number)));
        call_all(&self.cluster, Method::DELETE, paths, &Value::Null).await
    }

    /// Waits until the edge receives no list request and no list changes; `false` if that does not happen in time.
    pub async fn await_quiet(&self) -> Result<bool> {
        let deadline = Instant::now() + SETTLE_TIME_MAX;
        let (mut count, mut counted_at) = (self.requests().await?.received, Instant::now());
        while counted_at.max(self.crowd.changed_at()).elapsed() < QUIET {
            if Instant::now() > deadline {
                return Ok(false);
            }
            sleep(QUIET_POLL).await;
            let now = self.requests().await?.received;
            if now != count {
                (count, counted_at) = (now, Instant::now());
            }
        }
        Ok(true)
    }
}

pub async fn send(
    client: &Client,
    group: &GroupId,
    channel: &ChannelId,
    message: OutgoingMessage,
) -> Result<Position> {
    let ack = client
        .send_message(group, channel, message)
        .await
        .context("sending")?;
    Ok(Position {
        epoch: ack.epoch,
        seq: ack.seq,
    })
}

/// The channel of a scene. All are on one message shard, except that of `new-channel`.
fn channel_of(shards: &Shards, scene: Scene) -> Result<ChannelId> {
    let index = usize::from(scene == Scene::NewChannel);
    let shard = shards.of_plane(Plane::Message).nth(index);
    let shard = shard.context("the cluster needs two message shards")?;
    shards.channel_on(shard, &GroupId::new(GROUP)?, &|number| {
        format!("{scene}-{number:03}")
    })
}

async fn create_group(cluster: &Cluster, clients: usize) -> Result<()> {
    let api = &cluster.api;
    api.call(Method::PUT, GROUP, json!({"creator": "owner"})).await?;
    let mut users: Vec<String> = (0..clients).map(client_name).collect();
    users.extend((0..OTHERS).map(other_name).chain(["leaver".to_owned()]));
    for users in users.chunks(JOINS_MAX) {
        api.call(Method::POST, &format!("{GROUP}/members"), json!({"users": users}))
            .await?;
    }
    api.call(
        Method::PUT,
        &format!("{GROUP}/roles/{ROLE}"),
        json!({"permissions": []}),
    )
    .await?;
    let paths = (0..clients).map(|number| format!("{GROUP}/members/{}/roles", client_name(number)));
    call_all(cluster, Method::PUT, paths, &json!({"roles": [ROLE]})).await
}

async fn create_channels(cluster: &Cluster, shards: &Shards) -> Result<()> {
    let api = &cluster.api;
    let path = |scene| channel_of(shards, scene).map(|channel| format!("{GROUP}/channels/{channel}"));
    for scene in <Scene as clap::ValueEnum>::value_variants() {
        if *scene != Scene::NewChannel {
            api.call(Method::PUT, &path(*scene)?, Value::Null).await?;
        }
    }
    // This also puts a fence on the shard. Without one, the baseline would show the fault of `new-channel` in every scene.
    let access = format!("{}/access", path(Scene::Private)?);
    api.call(
        Method::PUT,
        &access,
        json!({"private": true, "roles": [ROLE], "user_groups": []}),
    )
    .await?;
    api.call(
        Method::POST,
        &format!("{access}/members"),
        json!({"users": ["owner"]}),
    )
    .await
}

async fn call_all(
    cluster: &Cluster,
    method: Method,
    paths: impl Iterator<Item = String>,
    body: &Value,
) -> Result<()> {
    let method = &method;
    let calls = paths.map(|path| async move { cluster.api.call(method.clone(), &path, body.clone()).await });
    stream::iter(calls)
        .buffer_unordered(CALLS_MAX)
        .try_collect()
        .await
}
