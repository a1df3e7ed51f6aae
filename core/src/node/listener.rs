//! Accepts connections from edges, operators and other core nodes, and routes each lane to its handler.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use throng_protocol::cluster::{
    self, BACKUP_LANE, FEED_LANE, FIRST_VERSION, MetaRequest, NodeRequest, PRESENCE_LANE, PeerId,
    REQUEST_LANE, Refusal, Reply, ReplyResult, Request, SHARD_BACKUP_LANE, WORK_LANE,
};
use throng_protocol::code::{CLOSE_NORMAL, Code};
use throng_protocol::ids::NodeId;
use throng_raft_store::wire::RaftResponse;
use throng_transport::cluster::{LaneReader, LaneWriter, RELAY_LANE};
use throng_transport::overload::Queue;
use throng_transport::work::BatchHandler;
use throng_transport::{
    AcceptError, ClusterConnection, ClusterEndpoint, Feedback, LinkClosed, serve_rpc, work,
};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::cluster::traffic::PeerTraffic;
use crate::cluster::{heartbeats, identity, stale};
use crate::dispatch::batch::Batch;
use crate::dispatch::{self, Context};
use crate::feed;
use crate::limits::{
    CONNECTIONS_MAX, FEED_LANES_MAX, HEARTBEATS_IN_FLIGHT_PER_LANE, PRESENCE_LANES_MAX,
    RAFT_REQUESTS_IN_FLIGHT_PER_LANE, REQUESTS_IN_FLIGHT_PER_LANE,
};
use crate::node::backup;
use crate::presence;
use crate::raft::{NODE_HEARTBEAT_LANE, is_log_reverted, is_raft_lane};
use crate::refusal::refused;
use crate::shard::until_cancelled;

/// The timeout of an incoming handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The accept loop, and the state that its connections share.
#[derive(Clone)]
pub(crate) struct Listener {
    pub ctx: Arc<Context>,
    pub traffic: Arc<PeerTraffic>,
    /// The tasks of all connections and lanes, which the shutdown waits for.
    pub tasks: TaskTracker,
    /// Cancels those tasks.
    pub stop: CancellationToken,
}

impl Listener {
    /// Accepts connections until `stop` is cancelled.
    pub async fn run(self, endpoint: Arc<ClusterEndpoint>) {
        loop {
            let handshake = tokio::select! {
                handshake = endpoint.accept() => handshake,
                () = self.stop.cancelled() => return,
            };
            let Some(handshake) = handshake else { return };
            if self.tasks.len() >= CONNECTIONS_MAX {
                tracing::warn!(
                    "connection refused: the limit of {CONNECTIONS_MAX} connection and lane tasks is reached"
                );
                continue;
            }
            let listener = self.clone();
            self.spawn(async move {
                match handshake.finish(HANDSHAKE_TIMEOUT).await {
                    Ok(connection) => listener.connection(connection).await,
                    // Not logged: the peer retries for as long as it runs, and the survey of the peers reports a conflict once.
                    Err(AcceptError::Identity { peer, theirs }) => {
                        identity::on_claim(&listener.ctx.cluster, peer, *theirs)
                    }
                    Err(error) => listener.log_rejected(&error),
                }
            });
        }
    }

    /// Logs a failed handshake, at a level that depends on whether an operator must act.
    fn log_rejected(&self, error: &AcceptError) {
        match error {
            // Warn only once per peer, because it keeps reconnecting.
            AcceptError::Version { peer, .. } if self.ctx.cluster.versions.record_refused(*peer) => {
                tracing::warn!(%error, "connection from a node of an incompatible release refused");
            }
            AcceptError::Version { .. } => {}
            // Expected: peers dial several times in parallel, and abandon all but the first attempt that succeeds.
            AcceptError::Closed(
                LinkClosed::Lost(_)
                | LinkClosed::Peer {
                    code: CLOSE_NORMAL, ..
                },
            ) => {
                tracing::debug!(%error, "connection attempt abandoned by the peer");
            }
            _ => tracing::info!(%error, "handshake failed"),
        }
    }

    /// Accepts the lanes of a connection until it closes, and spawns a task for each.
    async fn connection(self, connection: ClusterConnection) {
        let peer = connection.peer();
        let address = connection.remote_address();
        let cluster = &self.ctx.cluster;
        if connection
            .via()
            .is_some_and(|via| !cluster.peers.members().contains(&via))
        {
            return connection.close(Code::Forbidden.number().into(), "only a member may relay");
        }
        tracing::debug!(?peer, %address, "connected");
        if let PeerId::Core(node) = peer {
            self.ctx.cluster.peers.connected(node, address);
            stale::on_connected(&self.ctx.cluster, node);
        }
        let _counted = self.traffic.count(&connection);
        let _connected = self.ctx.cluster.versions.connected(&connection);
        let version = connection.version();
        while let Ok((kind, writer, reader)) = connection.accept_lane().await {
            if kind == RELAY_LANE {
                // Not spawned: all further lanes belong to the target.
                let relay = cluster
                    .peers
                    .relay(&connection, (writer, reader), cluster.peer_timeout);
                relay.await;
                break;
            }
            let listener = self.clone();
            self.spawn(async move { listener.lane(peer, version, kind, writer, reader).await });
        }
        if let PeerId::Core(node) = peer {
            self.ctx.cluster.peers.disconnected(node, address);
        }
        tracing::debug!(?peer, "disconnected");
    }

    /// Runs the handler for a lane's kind. Resets the lane if this peer may not open it, or if the node is at its limit of such lanes.
    async fn lane(
        self,
        peer: PeerId,
        version: u16,
        kind: u8,
        mut writer: LaneWriter,
        mut reader: LaneReader,
    ) {
        let ended = match (kind, peer) {
            (REQUEST_LANE | WORK_LANE, _) => self.requests(peer, version, kind, writer, reader).await,
            (FEED_LANE, PeerId::Edge(_) | PeerId::Admin) if self.has_feed_capacity() => {
                feed::serve(&self.ctx.cluster, &self.ctx.feeds, version, writer, reader)
                    .await
                    .map_err(|error| error.to_string())
            }
            (PRESENCE_LANE, PeerId::Edge(_) | PeerId::Admin) if self.has_presence_capacity() => {
                presence::serve(
                    &self.ctx.cluster,
                    &self.ctx.presence,
                    peer,
                    version,
                    writer,
                    reader,
                )
                .await
                .map_err(|error| error.to_string())
            }
            (BACKUP_LANE, PeerId::Admin) => {
                let served =
                    backup::serve(self.ctx.cluster.shards.store(), None, None, version, writer).await;
                served.map_err(|error| error.to_string())
            }
            (SHARD_BACKUP_LANE, PeerId::Admin) => {
                backup::serve_shard(&self.ctx, version, writer, reader).await
            }
            (kind, PeerId::Core(from)) if is_raft_lane(kind) => {
                self.raft(from, version, kind, writer, reader).await
            }
            (NODE_HEARTBEAT_LANE, PeerId::Core(from)) => {
                let cluster = &self.ctx.cluster;
                let handler = |heartbeat: Bytes| {
                    std::future::ready(heartbeats::respond(cluster, from, version, &heartbeat))
                };
                let served = serve_rpc(writer, reader, handler, HEARTBEATS_IN_FLIGHT_PER_LANE).await;
                served.map_err(|error| error.to_string())
            }
            _ => {
                let code = u32::from(Code::Forbidden.number());
                writer.reset(code);
                reader.stop(code);
                Err("this peer may not open a lane of this kind".to_owned())
            }
        };
        if let Err(error) = ended {
            tracing::debug!(?peer, kind, error, "a lane ended");
        }
    }

    /// Serves Raft RPCs, once neither node's store has proved stale.
    async fn raft(
        &self,
        from: NodeId,
        version: u16,
        lane: u8,
        mut writer: LaneWriter,
        mut reader: LaneReader,
    ) -> Result<(), String> {
        if !stale::admit(&self.ctx.cluster, from, version).await {
            let code = u32::from(Code::Unavailable.number());
            writer.reset(code);
            reader.stop(code);
            return Err("the peer's store is stale or could not be checked".to_owned());
        }
        let handler = |request: Bytes| {
            let cluster = Arc::clone(&self.ctx.cluster);
            async move {
                let response = cluster
                    .shards
                    .raft()
                    .handle(&cluster.peers, from, version, request)
                    .await;
                if is_log_reverted(lane, &response) && stale::on_log_reverted(&cluster, from, version) {
                    return RaftResponse::Failed("this replica's log went back in time".to_owned())
                        .encode(version);
                }
                response
            }
        };
        let served = serve_rpc(writer, reader, handler, RAFT_REQUESTS_IN_FLIGHT_PER_LANE).await;
        served.map_err(|error| error.to_string())
    }

    fn has_feed_capacity(&self) -> bool {
        usize::try_from(self.ctx.cluster.counters().feed_lanes.get())
            .is_ok_and(|lanes| lanes < FEED_LANES_MAX)
    }

    fn has_presence_capacity(&self) -> bool {
        let lanes = self.ctx.cluster.counters().presence_lanes.get();
        usize::try_from(lanes).is_ok_and(|lanes| lanes < PRESENCE_LANES_MAX)
    }

    async fn requests(
        &self,
        peer: PeerId,
        version: u16,
        lane: u8,
        writer: LaneWriter,
        reader: LaneReader,
    ) -> Result<(), String> {
        let handler = |request: Bytes| {
            let ctx = Arc::clone(&self.ctx);
            let in_flight = ctx.requests.token();
            async move {
                let _in_flight = in_flight;
                if work::remaining() == Some(Duration::ZERO) {
                    return cluster::encode_reply(&Err(expired(&ctx)), version);
                }
                let mut reply: ReplyResult = match Request::decode(&request, version) {
                    Ok(request)
                        if identity::is_suspect(&ctx.cluster, peer, version) && !is_for_joining(&request) =>
                    {
                        Err(refused(
                            Code::Unavailable,
                            format!("{peer} is not a member of this recovered cluster"),
                        ))
                    }
                    Ok(request) => dispatch::handle(&ctx, peer, request).await,
                    Err(error) => Err(refused(Code::MalformedFrame, error.to_string())),
                };
                if let Ok(Reply::Map(map)) = &mut reply
                    && version == FIRST_VERSION
                {
                    // Edges of the first release never refresh their map, and a discovered address may be only a connection's temporary
                    // source port.
                    ctx.cluster.peers.use_configured_addresses(map);
                }
                if is_inconclusive(&reply) {
                    work::report(Feedback::Inconclusive);
                }
                cluster::encode_reply(&reply, version)
            }
        };
        let start_batch = |request: &Bytes| {
            let request = Request::decode(request, version).ok()?;
            let batch = Batch::new(&self.ctx, peer, &request)
                .filter(|_| !identity::is_suspect(&self.ctx.cluster, peer, version))?;
            let in_flight = self.ctx.requests.token();
            Some(Box::new(Messages {
                batch,
                version,
                in_flight,
            }) as Box<dyn BatchHandler>)
        };
        let served = match lane {
            WORK_LANE => {
                work::serve(writer, reader, handler, &start_batch, REQUESTS_IN_FLIGHT_PER_LANE).await
            }
            _ => serve_rpc(writer, reader, handler, REQUESTS_IN_FLIGHT_PER_LANE).await,
        };
        served.map_err(|error| error.to_string())
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks
            .spawn(until_cancelled(self.stop.clone(), Box::pin(task)));
    }
}

/// The messages of one batch of requests, on a connection of a wire version.
struct Messages {
    batch: Batch,
    version: u16,
    in_flight: TaskTrackerToken,
}

impl BatchHandler for Messages {
    fn add(&mut self, request: &Bytes) -> bool {
        Request::decode(request, self.version).is_ok_and(|request| self.batch.add(request))
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Vec<(Bytes, Feedback)>> {
        let Self {
            batch,
            version,
            in_flight,
        } = *self;
        Box::pin(async move {
            let _in_flight = in_flight;
            let respond = |reply| match is_inconclusive(reply) {
                true => (cluster::encode_reply(reply, version), Feedback::Inconclusive),
                false => (cluster::encode_reply(reply, version), Feedback::SERVED),
            };
            let replies = batch.commit().await;
            replies.iter().map(respond).collect()
        })
    }
}

/// Whether a request has failed for another reason than load.
fn is_inconclusive(reply: &ReplyResult) -> bool {
    matches!(
        reply,
        Err(Refusal::NotLeader { .. }
            | Refusal::Code {
                code: Code::Unavailable,
                ..
            })
    )
}

/// Refuses a request whose caller has given up, without decoding it.
fn expired(ctx: &Context) -> Refusal {
    work::report(Feedback::Congested);
    ctx.cluster.counters().overloads.record(Queue::Requests, None);
    refused(Code::Overloaded, "the request has expired")
}

/// Whether a request is one that a core node must be able to make before it is added to the cluster.
fn is_for_joining(request: &Request) -> bool {
    matches!(
        request,
        Request::Meta(MetaRequest::Map) | Request::Node(NodeRequest::Nodes(_))
    )
}
