//! The server side of Raft RPCs: routes the messages of other nodes to this node's groups.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use parking_lot::RwLock;
use throng_protocol::cluster::SnapshotProgress;
use throng_protocol::ids::{NodeId, ShardId};
use throng_raft_store::wire::{AppendEntriesResponse, RaftBody, RaftRequest, RaftResponse, resolve_transfer};
use throng_raft_store::{ShardTiming, StateReader, TypeConfig};
use tokio::sync::watch;
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::handle::Group as MemberGroup;
use super::lanes::HEARTBEAT_LANE;
use super::reconfiguration::JoinProgress;
use super::snapshot_receiver::{IncomingSnapshots, TransferPart};
use super::{ShardHandle, Target, Transport};
use crate::counters::Counters;
use crate::limits::{APPEND_TIMEOUT, HEARTBEAT_REPLY_TIMEOUT, SNAPSHOT_STALL_TIMEOUT, VOTE_TIMEOUT};
use crate::settings::CoreSettings;

/// The Raft groups of this node, as targets of RPCs.
pub(crate) struct RaftServer {
    groups: RwLock<HashMap<ShardId, Arc<Group>>>,
    campaigning_stopped: CancellationToken,
    counters: Counters,
    snapshots: IncomingSnapshots,
    /// The timeout for handling an append without entries.
    heartbeat_timeout: Duration,
}

struct Group {
    handle: ShardHandle,
    reader: StateReader,
}

impl RaftServer {
    /// A server without groups. It refuses leadership transfers once `campaigning_stopped` is cancelled.
    pub fn new(
        campaigning_stopped: CancellationToken,
        counters: Counters,
        timing: ShardTiming,
        settings: watch::Receiver<CoreSettings>,
    ) -> Self {
        Self {
            groups: RwLock::default(),
            campaigning_stopped,
            counters,
            snapshots: IncomingSnapshots::new(settings),
            heartbeat_timeout: HEARTBEAT_REPLY_TIMEOUT.max(timing.heartbeat_timeout()),
        }
    }

    /// Routes the messages of a shard to its group from now on.
    pub fn add(&self, handle: &ShardHandle, reader: StateReader) {
        let group = Group {
            handle: handle.clone(),
            reader,
        };
        self.groups.write().insert(handle.shard(), Arc::new(group));
    }

    /// Fails the messages of a shard from now on, and drops its partly received snapshots.
    pub fn remove(&self, shard: ShardId) {
        self.groups.write().remove(&shard);
        self.snapshots.abort(shard);
    }

    /// The snapshot that this node is receiving.
    pub fn snapshot_progress(&self) -> Option<SnapshotProgress> {
        self.snapshots.progress()
    }

    fn group(&self, shard: ShardId) -> Option<Arc<Group>> {
        self.groups.read().get(&shard).cloned()
    }

    /// Handles one RPC, and encodes the response for the connection's wire version.
    pub async fn handle(
        &self,
        transport: &impl Transport,
        from: NodeId,
        version: u16,
        request: Bytes,
    ) -> Bytes {
        let reply = match RaftRequest::decode(&request) {
            Ok(RaftRequest {
                body: RaftBody::Transfer(_),
                ..
            }) if self.campaigning_stopped.is_cancelled() => RaftResponse::Draining,
            Ok(request) => match self.group(request.shard) {
                Some(group) if group.handle.is_held() && !matches!(request.body, RaftBody::Look) => {
                    RaftResponse::Failed("this replica may predate a recovery of its shard".to_owned())
                }
                Some(group) => {
                    let reply = match request.body {
                        RaftBody::Append(append) => {
                            group.append(request.life, append, self.heartbeat_timeout).await
                        }
                        // Boxed to keep the future of an append small.
                        RaftBody::Join { life: incarnation } => {
                            Box::pin(group.admit(from, incarnation, &transport.target(request.shard))).await
                        }
                        body => {
                            Box::pin(group.handle_other(
                                transport,
                                &self.snapshots,
                                from,
                                version,
                                request.life,
                                body,
                            ))
                            .await
                        }
                    };
                    reply.unwrap_or_else(RaftResponse::Failed)
                }
                None => RaftResponse::Failed(format!("shard {} is not on this node", request.shard)),
            },
            Err(error) => RaftResponse::Failed(error.to_string()),
        };
        if matches!(reply, RaftResponse::SnapshotInstalled { .. }) {
            self.counters.snapshots_installed.inc();
        }
        reply.encode(version)
    }
}

impl Group {
    async fn append(
        &self,
        incarnation: u16,
        request: AppendEntriesRequest<TypeConfig>,
        heartbeat_timeout: Duration,
    ) -> Result<RaftResponse, String> {
        let MemberGroup { raft, backoff, .. } = self.member(incarnation)?;
        let term = request.vote.leader_id.term;
        // Record the commit index before the append, which never completes on a hanging disk. A deposed leader's index is valid too.
        if let Some(committed) = request.leader_commit {
            self.handle.watchdog().on_commit(committed.index);
        }
        let last = request.last_log_id().map_or(0, |id| id.index);
        // The timeout abandons only the response, not the append. The leader has given up by then, and calls that wait for a stalled
        // disk must not fill the lane.
        let limit = if request.entries.is_empty() {
            heartbeat_timeout
        } else {
            APPEND_TIMEOUT
        };
        // Boxed to keep the future small: it is moved several times before it runs.
        let reply = timeout(limit, raft.append_entries(request).boxed()).await;
        let reply = AppendEntriesResponse::from(reply.map_err(timed_out)?.map_err(text)?);
        if !matches!(reply, AppendEntriesResponse::HigherVote(_)) {
            backoff.on_leader(term, false);
            self.handle.on_leader_message();
        }
        if matches!(reply, AppendEntriesResponse::Success) {
            self.handle.watchdog().on_acknowledged(last);
        }
        Ok(RaftResponse::Append(reply))
    }

    async fn handle_other(
        &self,
        transport: &impl Transport,
        snapshots: &IncomingSnapshots,
        from: NodeId,
        version: u16,
        incarnation: u16,
        body: RaftBody,
    ) -> Result<RaftResponse, String> {
        if let RaftBody::Look = body {
            return Ok(RaftResponse::Stands(self.handle.bootstrap_state()));
        }
        let MemberGroup {
            raft,
            tie_breaker,
            backoff,
            ..
        } = self.member(incarnation)?;
        match body {
            RaftBody::Vote(mut request) => {
                resolve_transfer(&mut request, raft.metrics().borrow_watched().vote);
                let term = request.vote.leader_id.term;
                let voting = timeout(VOTE_TIMEOUT, raft.vote(request));
                let reply = backoff.vote(
                    term,
                    voting,
                    |reply| matches!(reply, Ok(Ok(reply)) if reply.vote_granted),
                );
                reply
                    .await
                    .map_err(timed_out)?
                    .map(RaftResponse::Vote)
                    .map_err(text)
            }
            RaftBody::PreVote(request) => {
                let reply = timeout(backoff.pre_vote_timeout(), raft.pre_vote(request.clone())).await;
                let mut reply = reply.map_err(timed_out)?.map_err(text)?;
                reply.vote_granted =
                    reply.vote_granted && !backoff.is_waiting() && tie_breaker.may_grant(&request);
                Ok(RaftResponse::Vote(reply))
            }
            RaftBody::Transfer(request) => {
                let reply = timeout(APPEND_TIMEOUT, raft.handle_transfer_leader(request)).await;
                reply
                    .map_err(timed_out)?
                    .map(RaftResponse::Transfer)
                    .map_err(text)
            }
            RaftBody::SnapshotBegin => {
                let transport = transport.clone();
                let leadership = self.handle.watch_leadership();
                let is_sender_alive = move || transport.has_heartbeat(from, SNAPSHOT_STALL_TIMEOUT);
                snapshots
                    .begin(from, version, &self.reader, leadership, is_sender_alive)
                    .await
            }
            RaftBody::SnapshotBlocks => {
                snapshots
                    .forward(self.handle.shard(), from, TransferPart::Blocks)
                    .await
            }
            RaftBody::SnapshotChunk { offset, bytes } => {
                let chunk = TransferPart::Chunk { offset, bytes };
                snapshots.forward(self.handle.shard(), from, chunk).await
            }
            RaftBody::SnapshotEnd { vote } => {
                let end = TransferPart::End {
                    raft: raft.clone(),
                    vote,
                };
                snapshots.forward(self.handle.shard(), from, end).await
            }
            RaftBody::Append(_) | RaftBody::Look | RaftBody::Join { .. } => {
                Err("this request is handled elsewhere".to_owned())
            }
        }
    }

    /// The running group, if this replica is the incarnation that the message addresses.
    fn member(&self, incarnation: u16) -> Result<&MemberGroup, String> {
        let group = self.handle.group()?;
        match group.member.life.cmp(&incarnation) {
            // openraft would log an error for every message.
            Ordering::Equal if self.handle.has_stopped() => Err("raft stopped".to_owned()),
            Ordering::Equal => Ok(group),
            Ordering::Less => {
                self.handle.on_successor_message();
                Err("this replica belongs to an older incarnation of the node's disk".to_owned())
            }
            Ordering::Greater => {
                Err("this replica's disk was emptied, and it has a new member id".to_owned())
            }
        }
    }

    /// Handles a join request, if the shard's cluster version allows membership changes.
    async fn admit(
        &self,
        from: NodeId,
        incarnation: Option<u16>,
        target: &Target,
    ) -> Result<RaftResponse, String> {
        let group = self.handle.group()?;
        let level = self
            .reader
            .read(|view, _| throng_state::query::cluster_version(view));
        if !level.map_err(text)?.allows_reconfiguration() {
            return Err(
                "the cluster upgrade must be finished first, since older releases cannot admit such a replica: run `throng ctl \
                 upgrade finish`"
                    .to_owned(),
            );
        }
        let JoinProgress {
            incarnation,
            is_complete: votes,
        } = group.admit(from, incarnation, target).await?;
        Ok(RaftResponse::Joins {
            life: incarnation,
            votes,
        })
    }
}

/// Whether a response shows that the replica has lost an entry. A leader's heartbeat names the last entry that the follower has
/// acknowledged to it, so it cannot conflict with an intact log.
pub(crate) fn is_log_reverted(lane: u8, response: &Bytes) -> bool {
    let is_conflict = |reply| matches!(reply, RaftResponse::Append(AppendEntriesResponse::Conflict));
    lane == HEARTBEAT_LANE && RaftResponse::decode(response).is_ok_and(is_conflict)
}

/// A Raft group handles no message while it stores a vote.
fn timed_out(_: Elapsed) -> String {
    "the disk did not sync in time".to_owned()
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
