//! The boundary between a replay and the program that runs it.
//!
//! Clients use the public SDK. Everything that needs the cluster's files or an operator's credentials goes through [`Host`].

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use async_trait::async_trait;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use throng_client::{ChannelId, Client, GroupId, NotifyLevel};
use throng_protocol::cluster::push::WorkerStatus;
use throng_protocol::cluster::{
    Entry, FenceAt, NodeStatus, Permissions, PreconditionFailure, Retention, ShardsChange, ShardsReport,
};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::push::PushPolicy;

use crate::Error;

/// Access to the cluster under test, as a client and as its operator. All groups belong to one app, which the host chooses.
#[async_trait]
pub trait Host: fmt::Debug + Send + Sync {
    /// Prints a notice for the user.
    fn note(&self, line: &str);

    /// The directory of the nodes' logs, for error messages.
    fn log_dir(&self) -> PathBuf;

    /// The data directory of a node that `throng up` has started.
    fn data_dir(&self, node: &Node) -> PathBuf;

    /// The processes of the cluster as of now: a restarted node has a new pid.
    fn nodes(&self) -> Result<Vec<Node>, Error>;

    /// The addresses and credentials with which an external program connects as `user`.
    fn login(&self, user: &str) -> Result<Login, Error>;

    /// The number of edges; at least 1.
    fn edges(&self) -> usize;

    /// Connects a device to any edge.
    async fn connect(&self, user: &str, device: &str) -> Result<Client, Error>;

    /// Connects a device to the edge with this index, modulo [`Self::edges`], without failover to another.
    async fn connect_at(&self, edge: usize, user: &str, device: &str) -> Result<Client, Error>;

    /// Connects to the edge with this index with a fixed token; `None` if the edge refuses it as invalid.
    async fn connect_with(&self, edge: usize, token: &str) -> Result<Option<Client>, Error>;

    /// Adds a token key, signs all later tokens with it, and removes the key that was in use.
    async fn rotate_key(&self) -> Result<(), Error>;

    /// Creates the group, or joins it if it exists.
    async fn create_or_join(&self, client: &Client, group: &GroupId) -> Result<(), Error>;

    /// Whether a group exists.
    async fn has_group(&self, group: &GroupId) -> Result<bool, Error>;

    /// Creates a capped group with its members through the Server API.
    async fn create_capped(
        &self,
        group: &GroupId,
        members_max: usize,
        owner: &str,
        members: BTreeSet<String>,
    ) -> Result<(), Error>;

    /// The replicas of a core node; `None` if it does not respond.
    async fn status(&self, node: NodeId) -> Option<NodeStatus>;

    /// Whether the cluster version supports unread counts.
    async fn counts_unread(&self) -> bool;

    /// Whether the cluster exists only for this replay, which may then change the settings of its app.
    fn is_embedded(&self) -> bool;

    /// Sets or removes the app's default notification level.
    async fn set_app_default(&self, level: Option<NotifyLevel>) -> Result<(), Error>;

    /// A user's unread totals and badge counts according to the Server API.
    async fn unread_totals(&self, user: &str) -> Result<UnreadTotals, Error>;

    /// The management shard of a group.
    async fn management_shard(&self, group: &GroupId) -> Result<ShardId, Error>;

    /// The message shard of a channel.
    async fn message_shard(&self, group: &GroupId, channel: &ChannelId) -> Result<ShardId, Error>;

    /// The wanted and the actual placement of all shards.
    async fn shards(&self) -> Result<ShardsReport, Error>;

    /// Starts a change of the shards, without waiting for its completion.
    async fn change_shards(&self, change: ShardsChange) -> Result<Result<(), PreconditionFailure>, Error>;

    /// Replaces a group's overrides of the app's push policy.
    async fn set_push_policy(&self, group: &GroupId, policy: PushPolicy) -> Result<(), Error>;

    /// The state of all push workers.
    async fn push_status(&self) -> Result<Vec<WorkerStatus>, Error>;

    /// Enables the app's events through the Server API, and registers a webhook for all of them.
    async fn enable_events(&self, url: &str, secret: &str) -> Result<(), Error>;

    /// The status and body of one short long poll of `GET /v1/events`. After an error, the next call goes to another core node.
    async fn read_events(&self, since: &str) -> Result<(u16, Bytes), Error>;

    /// The shard whose leader delivers the app's webhooks.
    async fn webhook_shard(&self) -> Result<ShardId, Error>;

    /// Registers a pre-send hook through the Server API, and makes it the app's default. Returns the response, which has its secret.
    async fn set_hook(&self, settings: Value) -> Result<Bytes, Error>;

    /// Kicks a member as the operator.
    async fn kick(&self, group: &GroupId, user: &str) -> Result<FenceResult, Error>;

    /// The fences in a channel's committed log, in order.
    async fn fences(&self, group: &GroupId, channel: &ChannelId) -> Result<Vec<FenceAt>, Error>;

    /// The entries of a channel's committed log, as `throng export` reads them.
    async fn export(&self, group: &GroupId, channel: &ChannelId) -> Result<Vec<Entry>, Error>;

    /// Replaces a group's delivery policy through the Server API.
    async fn set_max_rate(&self, group: &GroupId, max_rate: u32) -> Result<(), Error>;

    /// Creates a role or replaces its permissions.
    async fn put_role(&self, group: &GroupId, role: &str, permissions: Permissions) -> Result<(), Error>;

    /// Makes `role` the only role of a member.
    async fn assign_role(&self, group: &GroupId, user: &str, role: &str) -> Result<(), Error>;

    /// Makes a channel private.
    async fn make_private(&self, group: &GroupId, channel: &ChannelId) -> Result<(), Error>;

    /// Adds a member to a channel's access list.
    async fn grant_access(&self, group: &GroupId, channel: &ChannelId, user: &str) -> Result<(), Error>;

    /// Removes a member from a channel's access list.
    async fn revoke_access(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        user: &str,
    ) -> Result<FenceResult, Error>;

    /// Sets a channel's retention policy.
    async fn set_retention(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        retention: Retention,
    ) -> Result<(), Error>;
}

/// One process of the cluster.
#[derive(Debug, Clone)]
pub struct Node {
    /// Its name, such as `core-1` or `edge-1`.
    pub id: String,
    /// Its node id if it is a core node.
    pub core: Option<NodeId>,
    /// Its pid if `throng up` started it, and so restarts it after a kill.
    pub pid: Option<u32>,
    /// The `host:port` of its `/readyz`.
    pub observe: Option<String>,
}

/// Connection details for an external observer.
pub struct Login {
    /// The `host:port` of each edge.
    pub edges: Vec<String>,
    /// The CA certificate to trust.
    pub ca_cert: PathBuf,
    /// The URL of the web page, if the cluster serves one.
    pub page: Option<String>,
    /// The user's token.
    pub token: String,
}

impl fmt::Debug for Login {
    // The token and the page's URL are secrets.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Login")
            .field("edges", &self.edges)
            .finish_non_exhaustive()
    }
}

/// The response of `GET /v1/users/USER/unread`. Older nodes omit the fields for threads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub struct UnreadTotals {
    pub(crate) unread: u64,
    pub(crate) mentions: u64,
    pub(crate) badge: u64,
    #[serde(default)]
    pub(crate) thread_unread: u64,
    #[serde(default)]
    pub(crate) thread_mentions: u64,
    #[serde(default)]
    pub(crate) badge_with_threads: u64,
}

impl std::ops::AddAssign for UnreadTotals {
    fn add_assign(&mut self, other: Self) {
        self.unread += other.unread;
        self.mentions += other.mentions;
        self.badge += other.badge;
        self.thread_unread += other.thread_unread;
        self.thread_mentions += other.thread_mentions;
        self.badge_with_threads += other.badge_with_threads;
    }
}

/// The result of revoking a right.
#[derive(Debug, Clone, Copy)]
pub struct FenceResult {
    /// The group version of the fence.
    pub version: u64,
    /// Whether every affected shard has acknowledged the fence.
    pub is_complete: bool,
}
