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
use throng_raft_store::wire::{AppendEntriesResponse, RaftAnswer, RaftBody, RaftRequest, resolve_transfer};
use throng_raft_store::{ShardTiming, StateReader, TypeConfig};
use tokio::sync::watch;
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::handle::Group as MemberGroup;
use super::lanes::HEARTBEAT_LANE;
use super::reconfiguration::Admitted;
use super::snapshot_receiver::{IncomingSnapshots, Part};
use super::{ShardHandle, Target, Transport};
use crate::counters::Counters;
use crate::limits::{APPEND_TIMEOUT, HEARTBEAT_ANSWER_TIMEOUT, SNAPSHOT_STALL_TIMEOUT, VOTE_TIMEOUT};
use crate::settings::CoreSettings;

/// The Raft groups of this node, as targets of RPCs.
pub(crate) struct RaftServer {
    groups: RwLock<HashMap<ShardId, Arc<Group>>>,
    abdicated: CancellationToken,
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
    /// A server without groups. It refuses leadership transfers once `abdicated` is cancelled.
    pub fn new(
        abdicated: CancellationToken,
        counters: Counters,
        timing: ShardTiming,
        settings: watch::Receiver<CoreSettings>,
    ) -> Self {
        Self {
            groups: RwLock::default(),
            abdicated,
            counters,
            snapshots: IncomingSnapshots::new(settings),
            heartbeat_timeout: HEARTBEAT_ANSWER_TIMEOUT.max(timing.heartbeat_timeout()),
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
    pub async fn answer(
        &self,
        transport: &impl Transport,
        from: NodeId,
        version: u16,
        request: Bytes,
    ) -> Bytes {
        let answer = match RaftRequest::decode(&request) {
            Ok(RaftRequest {
                body: RaftBody::Transfer(_),
                ..
            }) if self.abdicated.is_cancelled() => RaftAnswer::Draining,
            Ok(request) => match self.group(request.shard) {
                Some(group) if group.handle.is_held() && !matches!(request.body, RaftBody::Look) => {
                    RaftAnswer::Failed("this replica may predate a recovery of its shard".to_owned())
                }
                Some(group) => {
                    let answer = match request.body {
                        RaftBody::Append(append) => {
                            group.append(request.life, append, self.heartbeat_timeout).await
                        }
                        // Boxed to keep the future of an append small.
                        RaftBody::Join { life } => {
                            Box::pin(group.admit(from, life, &transport.target(request.shard))).await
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
                    answer.unwrap_or_else(RaftAnswer::Failed)
                }
                None => RaftAnswer::Failed(format!("shard {} is not on this node", request.shard)),
            },
            Err(error) => RaftAnswer::Failed(error.to_string()),
        };
        if matches!(answer, RaftAnswer::SnapshotInstalled { .. }) {
            self.counters.snapshots_installed.inc();
        }
        answer.encode(version)
    }
}

impl Group {
    async fn append(
        &self,
        life: u16,
        request: AppendEntriesRequest<TypeConfig>,
        heartbeat_timeout: Duration,
    ) -> Result<RaftAnswer, String> {
        let MemberGroup { raft, backoff, .. } = self.member(life)?;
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
        let answer = timeout(limit, raft.append_entries(request).boxed()).await;
        let answer = AppendEntriesResponse::from(answer.map_err(late)?.map_err(text)?);
        if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
            backoff.on_leader(term, false);
            self.handle.on_leader_message();
        }
        if matches!(answer, AppendEntriesResponse::Success) {
            self.handle.watchdog().on_acknowledged(last);
        }
        Ok(RaftAnswer::Append(answer))
    }

    async fn handle_other(
        &self,
        transport: &impl Transport,
        snapshots: &IncomingSnapshots,
        from: NodeId,
        version: u16,
        life: u16,
        body: RaftBody,
    ) -> Result<RaftAnswer, String> {
        if let RaftBody::Look = body {
            return Ok(RaftAnswer::Stands(self.handle.stand()));
        }
        let MemberGroup {
            raft,
            tie_breaker,
            backoff,
            ..
        } = self.member(life)?;
        match body {
            RaftBody::Vote(mut request) => {
                resolve_transfer(&mut request, raft.metrics().borrow_watched().vote);
                let (term, voting) = (
                    request.vote.leader_id.term,
                    timeout(VOTE_TIMEOUT, raft.vote(request)),
                );
                let answer = backoff.vote(
                    term,
                    voting,
                    |answer| matches!(answer, Ok(Ok(answer)) if answer.vote_granted),
                );
                answer.await.map_err(late)?.map(RaftAnswer::Vote).map_err(text)
            }
            RaftBody::PreVote(request) => {
                let answer = timeout(backoff.pre_vote_timeout(), raft.pre_vote(request.clone())).await;
                let mut answer = answer.map_err(late)?.map_err(text)?;
                answer.vote_granted =
                    answer.vote_granted && !backoff.is_waiting() && tie_breaker.may_grant(&request);
                Ok(RaftAnswer::Vote(answer))
            }
            RaftBody::Transfer(request) => {
                let answer = timeout(APPEND_TIMEOUT, raft.handle_transfer_leader(request)).await;
                answer.map_err(late)?.map(RaftAnswer::Transfer).map_err(text)
            }
            RaftBody::SnapshotBegin => {
                let (transport, leadership) = (transport.clone(), self.handle.watch_leadership());
                let is_sender_alive = move || transport.has_heartbeat(from, SNAPSHOT_STALL_TIMEOUT);
                snapshots
                    .begin(from, version, &self.reader, leadership, is_sender_alive)
                    .await
            }
            RaftBody::SnapshotChunk { offset, bytes } => {
                let chunk = Part::Chunk { offset, bytes };
                snapshots.forward(self.handle.shard(), from, chunk).await
            }
            RaftBody::SnapshotEnd { vote } => {
                let end = Part::End {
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

    /// The running group, if this replica is the incarnation (`life`) that the message addresses.
    fn member(&self, life: u16) -> Result<&MemberGroup, String> {
        let group = self.handle.group()?;
        match group.member.life.cmp(&life) {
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
    async fn admit(&self, from: NodeId, life: Option<u16>, target: &Target) -> Result<RaftAnswer, String> {
        let group = self.handle.group()?;
        let level = self.reader.read(|view, _| throng_state::query::level(view));
        if !level.map_err(text)?.allows_reconfiguration() {
            return Err(
                "the cluster upgrade must be finished first, since older releases cannot admit such a replica: run `throng ctl \
                 upgrade finish`"
                    .to_owned(),
            );
        }
        let Admitted { life, votes } = group.admit(from, life, target).await?;
        Ok(RaftAnswer::Joins { life, votes })
    }
}

/// Whether a response shows that the replica has lost an entry. A leader's heartbeat names the last entry that the follower has
/// acknowledged to it, so it cannot conflict with an intact log.
pub(crate) fn is_log_reverted(lane: u8, response: &Bytes) -> bool {
    let is_conflict = |answer| matches!(answer, RaftAnswer::Append(AppendEntriesResponse::Conflict));
    lane == HEARTBEAT_LANE && RaftAnswer::decode(response).is_ok_and(is_conflict)
}

/// A Raft group handles no message while it stores a vote.
fn late(_: Elapsed) -> String {
    "the disk did not sync in time".to_owned()
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
