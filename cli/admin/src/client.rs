//! The admin client: cluster wire requests, authenticated with the operator's certificate.

mod access;
mod apps;
mod digest;
mod discovery;
mod erasures;
mod files;
mod identity;
mod limits;
mod nodes;
mod push;
mod recovery;
mod search;
mod shards;
mod slow_log;
mod upgrade;

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_output::failure::Failure;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{
    self, Anchor, ApiKey, ChannelInfo, ChannelRequest, Claim, Direction, FenceAt, FenceRequest, GroupRequest,
    LeadersStatus, MetaRequest, NodeRequest, NodeStatus, OnlineEdge, Page, PeerId, Permissions, REQUEST_LANE,
    Refusal, Reply, ReplyResult, Request, Rpc, UserRequest, response,
};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{AppId, ChannelId, GroupId, NodeId, RoleId, Seq, ShardId, UserId, UserNumber};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::{rpc, sort};
use throng_transport::{ClusterConnectError, ClusterEndpoint, ClusterPool, ClusterTls, PoolError};
use tokio::time::Instant;

pub use self::access::ChannelPath;
pub(crate) use self::identity::REJOIN_HINT;
pub use self::limits::NodeUsage;
use crate::cluster_file::{ClusterFile, app_id};
use crate::host_port::HostPort;
use crate::{diagnosis, tls};

/// Overall timeout of a request, including retries across elections and restarts. It also limits each read from a backup stream.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of one attempt at one node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of a status query. It is short, because an operator is waiting and most nodes may be down.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause between two passes over the nodes while no leader is known: a fraction of an election.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The result of a change that can revoke rights, such as a kick.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fencing {
    /// The group version of the change.
    pub version: u64,
    /// Channels whose shard has not acknowledged the change yet. The outbox resends it until the shard does.
    pub pending: Vec<ChannelId>,
    /// The number of pending channels that `pending` omits.
    pub more: u32,
}

/// The result of a query to a single node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeResponse<T> {
    /// The node's response.
    This(T),
    /// The node runs an older release that does not support the request.
    Older,
    /// No usable response arrived in time.
    Nothing,
}

/// Why a request to a node got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoResponse {
    /// Mutual TLS failed with this error: one side rejected the other's certificate.
    Untrusted(String),
    /// The node runs an older release that does not support the request.
    Older,
    /// The node is unknown, down, unreachable or too slow, or its response is unusable.
    NoAnswer,
    /// The node has the data of another cluster or incarnation. The text gives cause and remedy, and is worded to follow the node's name.
    Stranger(String),
}

impl NoResponse {
    fn from_error(error: PoolError) -> Self {
        match error {
            PoolError::Connect(ClusterConnectError::Untrusted { reason, .. }) => Self::Untrusted(reason),
            _ => Self::NoAnswer,
        }
    }
}

/// Core nodes with their cluster addresses.
type NodeAddresses = Vec<(NodeId, HostPort)>;

/// An operator's connection to the core nodes.
#[derive(Debug)]
pub struct Admin {
    pool: ClusterPool,
    /// Held while the cluster identity is chosen.
    identity_lock: tokio::sync::Mutex<()>,
    nodes: NodeAddresses,
    file: ClusterFile,
    discovered: discovery::Discovery,
}

impl Admin {
    /// Creates a client for the cluster that `file` describes. Connections are opened on first use.
    pub async fn connect(file: &ClusterFile) -> Result<Self, Failure> {
        let files = tls::admin_files(&file.tls);
        let tls =
            ClusterTls::load(&files.ca, &files.cert, &files.key, file.cluster_name()?).map_err(|error| {
                tls::failure(&error).with_cause("the directory is set by `tls` in cluster.json, or by --tls")
            })?;
        let endpoint = ClusterEndpoint::outgoing(&tls).map_err(|error| {
            Failure::new(error.to_string(), "this machine", "free a UDP port and try again")
        })?;
        endpoint.set_claim(file.cluster_id()?.map_or(Claim::Open, Claim::Cluster));
        let nodes = file
            .cores()
            .map(|(id, node)| (NodeId(id), node.addr.clone()))
            .collect();
        Ok(Self {
            pool: ClusterPool::new(Arc::new(endpoint)),
            identity_lock: tokio::sync::Mutex::default(),
            nodes,
            file: file.clone(),
            discovered: discovery::Discovery::default(),
        })
    }

    /// Lists an app's Server API keys, without their secrets.
    pub async fn api_keys(&self, app: &str) -> Result<Vec<ApiKey>, Failure> {
        self.call(rpc!(MetaRequest::ApiKeys { app: app_id(app)? })).await
    }

    /// Registers a Server API key for an app.
    pub async fn add_api_key(&self, app: &str, key: ApiKey) -> Result<(), Failure> {
        let app = app_id(app)?;
        self.call(rpc!(MetaRequest::AddApiKey { app, key })).await
    }

    /// Revokes an app's Server API key by its id.
    pub async fn remove_api_key(&self, app: &str, kid: &str) -> Result<(), Failure> {
        let app = app_id(app)?;
        let kid = kid.to_owned();
        self.call(rpc!(MetaRequest::RemoveApiKey { app, kid })).await
    }

    /// Resolves a channel name to its number and shard.
    pub async fn channel(&self, app: &str, group: &str, channel: &str) -> Result<ChannelInfo, Failure> {
        let group = GroupId::new(group).map_err(|error| invalid_name("group", &error))?;
        let channel = ChannelId::new(channel).map_err(|error| invalid_name("channel", &error))?;
        let (info, _) = self
            .call(rpc!(GroupRequest::Channel { channel }).of(&app_id(app)?, &group))
            .await?;
        Ok(info)
    }

    /// Reads a channel's whole log, including its fences, and passes each page to `on_page`. Every page is a quorum read.
    pub async fn read_log(
        &self,
        info: &ChannelInfo,
        mut on_page: impl FnMut(&Page) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut position = Seq(0);
        loop {
            let request = rpc!(ChannelRequest::Page {
                anchor: Anchor::Seq(position),
                direction: Direction::After,
                limit: PAGE_ENTRIES_MAX,
                grant: None,
                fences: true,
            })
            .of(info.shard, info.number);
            let page = self.call(request).await?;
            on_page(&page)?;
            match page.entries.last() {
                Some(last) if last.seq < page.head => position = last.seq,
                // The last page also contains the fences after the last entry.
                Some(_) | None => return Ok(()),
            }
        }
    }

    /// The fences of a channel's log, in order.
    pub async fn fences(&self, app: &str, group: &str, channel: &str) -> Result<Vec<FenceAt>, Failure> {
        let info = self.channel(app, group, channel).await?;
        let mut fences = Vec::new();
        self.read_log(&info, |page| {
            fences.extend(page.fences.iter().cloned());
            Ok(())
        })
        .await?;
        Ok(fences)
    }

    /// Kicks a member as the operator.
    pub async fn kick(&self, app: &str, group: &str, user: &str) -> Result<Fencing, Failure> {
        let (app, group, user, number) = self.resolve_member(app, group, user).await?;
        let request = rpc!(FenceRequest::Kick {
            user,
            number,
            by: None,
            since: None,
            note: Note::default(),
        })
        .of(&app, &group);
        self.fence(request).await
    }

    /// Creates a role in a group, or replaces its permissions.
    pub async fn put_role(
        &self,
        app: &str,
        group: &str,
        role: &str,
        permissions: Permissions,
    ) -> Result<Fencing, Failure> {
        let request = rpc!(FenceRequest::PutRole {
            role: RoleId::new(role).map_err(|error| invalid_name("role", &error))?,
            permissions,
        })
        .of(
            &app_id(app)?,
            &GroupId::new(group).map_err(|error| invalid_name("group", &error))?,
        );
        self.fence(request).await
    }

    /// Makes `role` the only role of a member.
    pub async fn assign_role(
        &self,
        app: &str,
        group: &str,
        user: &str,
        role: &str,
    ) -> Result<Fencing, Failure> {
        let (app, group, user, number) = self.resolve_member(app, group, user).await?;
        let roles = vec![RoleId::new(role).map_err(|error| invalid_name("role", &error))?];
        let request = rpc!(FenceRequest::AssignRoles { user, number, roles });
        self.fence(request.of(&app, &group)).await
    }

    async fn fence(&self, request: Rpc<response::Fenced>) -> Result<Fencing, Failure> {
        let fenced = self.call(request).await?;
        Ok(Fencing {
            version: fenced.version,
            pending: fenced.pending,
            more: fenced.more,
        })
    }

    async fn resolve_member(
        &self,
        app: &str,
        group: &str,
        user: &str,
    ) -> Result<(AppId, GroupId, UserId, UserNumber), Failure> {
        let app = app_id(app)?;
        let group = GroupId::new(group).map_err(|error| invalid_name("group", &error))?;
        let user = UserId::new(user).map_err(|error| invalid_name("user", &error))?;
        // An unknown user gets the number 0, which is never issued to a user.
        let number = self.user_number(&app, &user).await?.unwrap_or_default();
        Ok((app, group, user, number))
    }

    async fn user_number(&self, app: &AppId, user: &UserId) -> Result<Option<UserNumber>, Failure> {
        let request = rpc!(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.clone(),
        });
        self.call(request).await
    }

    /// Whether an app has a user of this name.
    pub async fn has_user(&self, app: &str, user: &str) -> Result<bool, Failure> {
        let user = UserId::new(user).map_err(|error| invalid_name("user", &error))?;
        Ok(self.user_number(&app_id(app)?, &user).await?.is_some())
    }

    /// The edges at which a user is online; `None` if the user does not exist.
    pub async fn edges_of(&self, app: &str, user: &str) -> Result<Option<Vec<OnlineEdge>>, Failure> {
        let app = app_id(app)?;
        let user = UserId::new(user).map_err(|error| invalid_name("user", &error))?;
        let Some(number) = self.user_number(&app, &user).await? else {
            return Ok(None);
        };
        match self.call(rpc!(UserRequest::Online { app, user, number })).await? {
            Some(edges) => Ok(Some(edges)),
            None => Err(Failure::new(
                "this cluster has no session shards, so it does not track presence",
                "the cluster",
                "check the metrics of its edges; new clusters have session shards by default",
            )),
        }
    }

    /// Queries a core node's view of the shard leaders. With `transfer`, it first transfers its leadership of the listed shards to the
    /// node named there.
    pub async fn leaders(
        &self,
        node: NodeId,
        transfer: Option<(Vec<ShardId>, NodeId)>,
    ) -> NodeResponse<LeadersStatus> {
        let Some((_, addr)) = self.nodes.iter().find(|(id, _)| *id == node) else {
            return NodeResponse::Nothing;
        };
        let limit = match transfer {
            Some(_) => ATTEMPT_TIMEOUT,
            None => STATUS_TIMEOUT,
        };
        let request = rpc!(NodeRequest::Leaders { hand_over: transfer });
        match self.call_node(node, addr, &request, limit).await {
            Ok(Ok(status)) => NodeResponse::This(status),
            Err(NoResponse::Older) => NodeResponse::Older,
            _ => NodeResponse::Nothing,
        }
    }

    /// Queries the status of one node's replicas, without retries.
    pub async fn status(&self, node: NodeId) -> Result<NodeStatus, NoResponse> {
        let Some((_, addr)) = self.nodes.iter().find(|(id, _)| *id == node) else {
            return Err(NoResponse::NoAnswer);
        };
        let response = self
            .call_node(node, addr, &rpc!(NodeRequest::Status), STATUS_TIMEOUT)
            .await?;
        response.map_err(|_| NoResponse::NoAnswer)
    }

    /// Sends a request with retries, following leader redirects. Prints a diagnosis if that takes long.
    async fn call<T>(&self, rpc: Rpc<T>) -> Result<T, Failure> {
        let (request, decoder) = rpc.into_parts();
        let reply = self.execute(request).await?;
        decoder.decode(reply).map_err(|error| unexpected_reply(&error))
    }

    /// The non-generic part of [`Self::call`].
    fn execute(&self, request: Request) -> BoxFuture<'_, Result<Reply, Failure>> {
        Box::pin(async move { diagnosis::with_diagnosis(&self.file, self.call_with_retries(request)).await })
    }

    async fn call_with_retries(&self, request: Request) -> Result<Reply, Failure> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let mut last_error = "no node responded".to_owned();
        let mut hint = None;
        let mut addresses = self.nodes.clone();
        // The nodes whose release does not support the request. During a rolling upgrade, other nodes may support it.
        let mut older = HashSet::new();
        let mut was_refused = false;
        loop {
            let (mut untrusted, mut responded, mut foreign) = (0, false, None);
            let mut order = addresses.clone();
            sort::sort_by_key(&mut order, |(id, _)| Some(*id) != hint);
            hint = None;
            for (id, addr) in order {
                match self.send_to_node(id, &addr, &request, ATTEMPT_TIMEOUT).await {
                    Ok(Ok(reply)) => return Ok(reply),
                    Ok(Err(Refusal::NotLeader { leader })) => {
                        if let Some(leader) = leader.filter(|leader| older.contains(leader)) {
                            return Err(Failure::outdated_node(format!("core-{leader}")));
                        }
                        responded = true;
                        // A follower's redirection must not hide the leader's reason.
                        if leader.is_none() || !was_refused {
                            last_error = "no leader was found".to_owned();
                        }
                        hint = leader.filter(|leader| *leader != id);
                        let Some(leader) = hint else { continue };
                        if addresses.iter().all(|(known, _)| *known != leader) {
                            self.discover_addresses(id, &mut addresses).await;
                        }
                        break;
                    }
                    Ok(Err(Refusal::Code { code, text })) if code.class() == Class::Fatal => {
                        return Err(rejected(id, code, &text));
                    }
                    Ok(Err(Refusal::Code { text, .. })) => {
                        (responded, last_error) = (true, text);
                        was_refused = true;
                    }
                    Ok(Err(Refusal::Overloaded { text, .. })) => (responded, last_error) = (true, text),
                    Ok(Err(Refusal::RateLimited(limited))) => {
                        (responded, last_error) = (true, limited.to_string())
                    }
                    Ok(Err(Refusal::GrantStale | Refusal::NoAccess)) => {
                        "a node rejected a grant, but the request had none".clone_into(&mut last_error);
                    }
                    Err(NoResponse::Untrusted(reason)) => (untrusted, last_error) = (untrusted + 1, reason),
                    Err(NoResponse::Older) => {
                        older.insert(id);
                    }
                    Err(NoResponse::NoAnswer) => {}
                    Err(NoResponse::Stranger(reason)) => foreign = Some(format!("core-{id} {reason}")),
                }
            }
            if let Some(id) = older.iter().next().filter(|_| !responded) {
                return Err(Failure::outdated_node(format!("core-{id}")));
            }
            if let Some(reason) = foreign.filter(|_| !responded) {
                return Err(self.wrong_cluster(&reason));
            }
            if untrusted == addresses.len() {
                return Err(self.failure(&last_error, tls::RENEW_HINT));
            }
            if Instant::now() > deadline {
                let next = "check that a majority of its nodes runs (`throng ctl status --cluster DIR`)";
                return Err(self.failure(&last_error, next));
            }
            if hint.is_none() {
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }

    fn failure(&self, reason: &str, next: &str) -> Failure {
        Failure::new(
            format!("the cluster did not respond: {reason}"),
            self.addresses(),
            next,
        )
    }

    fn addresses(&self) -> String {
        let addresses: Vec<String> = self.nodes.iter().map(|(_, addr)| addr.to_string()).collect();
        addresses.join(", ")
    }

    /// Sends a request to one node, without retries.
    async fn call_node<T>(
        &self,
        id: NodeId,
        addr: &HostPort,
        rpc: &Rpc<T>,
        limit: Duration,
    ) -> Result<Result<T, Refusal>, NoResponse> {
        Ok(rpc.decode_result(self.send_to_node(id, addr, rpc.request(), limit).await?))
    }

    fn send_to_node<'a>(
        &'a self,
        id: NodeId,
        addr: &'a HostPort,
        request: &'a Request,
        limit: Duration,
    ) -> BoxFuture<'a, Result<ReplyResult, NoResponse>> {
        Box::pin(async move {
            let attempt = async {
                let addr = addr.resolve().await.map_err(|_| NoResponse::NoAnswer)?;
                self.check_identity(id, addr).await?;
                call_node(
                    &self.pool,
                    id,
                    std::future::ready(Ok::<_, ()>(addr)),
                    request,
                    limit,
                )
                .await
            };
            let response = tokio::time::timeout(limit, attempt).await;
            response.unwrap_or(Err(NoResponse::NoAnswer))
        })
    }
}

/// Queries one core node. The timeout `limit` includes the lookup of its address.
pub async fn call_node<E>(
    pool: &ClusterPool,
    id: NodeId,
    addr: impl Future<Output = Result<SocketAddr, E>>,
    request: &Request,
    limit: Duration,
) -> Result<ReplyResult, NoResponse> {
    let pending = async {
        let addr = addr.await.map_err(|_| NoResponse::NoAnswer)?;
        call(pool, id, addr, request, limit).await
    };
    tokio::time::timeout(limit, pending)
        .await
        .unwrap_or(Err(NoResponse::NoAnswer))
}

fn call<'a>(
    pool: &'a ClusterPool,
    id: NodeId,
    addr: SocketAddr,
    request: &'a Request,
    limit: Duration,
) -> BoxFuture<'a, Result<ReplyResult, NoResponse>> {
    Box::pin(async move {
        let lane = pool.rpc(PeerId::Core(id), addr, REQUEST_LANE).await;
        let lane = lane.map_err(NoResponse::from_error)?;
        let version = lane.version();
        let request = request.encode(version).map_err(|_| NoResponse::Older)?;
        let response = lane.call(request, limit).await;
        let response = response.map_err(|_| NoResponse::NoAnswer)?;
        cluster::decode_reply(&response, version).map_err(|_| NoResponse::NoAnswer)
    })
}

fn invalid_name(kind: &str, error: &throng_protocol::ids::NameError) -> Failure {
    Failure::usage(error.to_string(), format!("the {kind} name"), "use another name")
}

/// A refusal that no retry can change.
fn rejected(node: NodeId, code: Code, text: &str) -> Failure {
    // A cluster version that is too low has no code of its own.
    let next = match code == Code::NotSupported && text.contains("upgrade finish") {
        true => "finish the upgrade; `throng ctl upgrade` shows what blocks it",
        false => "correct the request",
    };
    Failure::new(format!("{text} ({})", code.name()), format!("core-{node}"), next)
}

fn unexpected_reply(reply: &dyn std::fmt::Debug) -> Failure {
    Failure::new(
        format!("unexpected reply from a node: {reply:?}"),
        "the cluster wire",
        "upgrade nodes and tools together",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_low_cluster_version_is_answered_with_an_upgrade() {
        let next = |text: &str| rejected(NodeId(1), Code::NotSupported, text).next;
        assert!(next("attachments need version 4; run `throng ctl upgrade finish`").starts_with("finish"));
        assert_eq!(next("the file store is read-only"), "correct the request");
    }
}
