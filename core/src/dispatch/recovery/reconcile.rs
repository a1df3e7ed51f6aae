//! The leader task that reconciles a shard after it or a peer was recovered. `throng_state::recovery` has the steps.
//!
//! A recovered shard rewrites its records, runs the lost erasures again, and opens. A message shard first waits for the state of every
//! management shard, so that no lost kick readmits a user. A management shard first restores its directory and resynchronises the
//! message shards, but gives up on those that are down. Whatever is left, on recovered and on live shards, continues in the background.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt as _, join, join_all};
use serde::de::DeserializeOwned;
use throng_protocol::cluster::recovery::{RecoveryRequest, RecoveryStage};
use throng_protocol::cluster::{ErasureRequest, Refusal, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_protocol::rpc;
use throng_state::erasure::{self, Subject, Task};
use throng_state::rebuild::incarnation::{SKEW_MS_MAX, start_ms};
use throng_state::record::RecoveryRecord;
use throng_state::recovery::{self, Name, Page, Query, Reference, Scan, Step};
use throng_state::{Command, Reply as StateReply, query};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::map::ClusterState;
use crate::dispatch::erasure::propose_unless_noop;
use crate::dispatch::{Context, forward};
use crate::limits::{
    ERASURE_GRACE, RECONCILE_INTERVAL, RECOVERY_BATCH_MAX, RECOVERY_RETRY_BACKOFF, RECOVERY_TIMEOUT,
};
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;
use crate::shard::while_leading;

pub(super) type StepResult<T = ()> = Result<T, Refusal>;

/// A shard's leader, with the recoveries that it knows.
pub(super) struct Leader<'a> {
    pub ctx: &'a Context,
    pub replica: &'a Replica,
    state: &'a ClusterState,
}

/// Reconciles a shard whenever this node leads it. Ends when the replica stops.
pub(crate) async fn run(ctx: Arc<Context>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&ctx, &replica)
    })
    .await;
}

/// Starts over after each new recovery and each new shard.
async fn run_as_leader(ctx: &Context, replica: &Replica) {
    let mut metadata = ctx.cluster.metadata.subscribe();
    let version = |state: &Option<Arc<ClusterState>>| {
        state
            .as_ref()
            .map(|state| (state.last_recovery(), state.map.shards.len()))
    };
    loop {
        let state = metadata.borrow_and_update().clone();
        let work = async {
            if let Some(state) = state.as_deref().filter(|state| !state.recoveries.is_empty()) {
                Leader { ctx, replica, state }.reconcile().boxed().await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = work => {}
            changed = metadata.wait_for(|current| version(current) != version(&state)).map(|current| current.is_ok()) => if !changed { return },
        }
    }
}

impl Leader<'_> {
    async fn reconcile(&self) {
        self.retry(&|| self.open().boxed()).await;
        let peers = recovery::peers(&self.state.map, self.replica.plane()).into_iter();
        let resent = peers.map(|peer| async move { self.retry(&|| self.resend(peer).boxed()).await });
        join(join_all(resent), self.restore_directory()).await;
    }

    /// Repeats a part until it succeeds.
    async fn retry<'a>(&self, part: &(dyn Fn() -> BoxFuture<'a, StepResult> + Sync)) {
        while let Err(refusal) = part().await {
            let shard = self.replica.shard();
            tracing::warn!(%shard, ?refusal, "the reconciliation after a shard recovery is waiting; retrying");
            sleep(RECONCILE_INTERVAL).await;
        }
    }

    /// Opens the shard if it is closed, and reports that to the meta shard.
    async fn open(&self) -> StepResult {
        retry_until_deadline(&|| self.replica.linearize().boxed()).await?;
        let shard = self.replica.shard();
        let record = self.record()?;
        if record.tick != self.state.recovered_at(shard) {
            // The replica is obsolete, or this node's metadata lags. Either ends the task.
            return std::future::pending().await;
        }
        if record.is_closed {
            self.advance(RecoveryStage::Started).await?;
            self.scan(Scan::Own).await?;
            // Erasures append entries, so the logs need their new epochs first.
            while !self.has_access_state()? {
                sleep(RECOVERY_RETRY_BACKOFF).await;
            }
            super::erasures::rerun(self).await?;
            if self.replica.plane() == Plane::Management {
                self.prepare_management().await;
            }
            while !self.may_open()? {
                sleep(RECOVERY_RETRY_BACKOFF).await;
            }
            self.step(Step::Open).await?;
            tracing::info!(%shard, "the recovered shard serves again");
        }
        self.advance(RecoveryStage::Serving).await
    }

    /// A failure is left to the background: it concerns a shard that serves nobody at the moment.
    async fn prepare_management(&self) {
        let directories = self.state.map.shard_ids(Plane::Management);
        let adopted = join_all(directories.map(|peer| self.adopt(peer, false)));
        let resent = self.state.map.shard_ids(Plane::Message).map(|peer| async move {
            self.resend(peer).await?;
            let mut acked = self.replica.outbox().progress();
            while !self
                .replica
                .read(|view| query::outbox_pending(view, peer, 0, 1))
                .await?
                .is_empty()
                && timeout(RECOVERY_TIMEOUT, acked.changed()).await.is_ok()
            {}
            StepResult::Ok(())
        });
        join(adopted, join_all(resent)).await;
    }

    /// Whether a message shard has the channels and access rights of every management shard. Other planes need none.
    fn has_access_state(&self) -> StepResult<bool> {
        let record = self.record()?;
        let mut management = self.state.map.shard_ids(Plane::Management);
        Ok(self.replica.plane() != Plane::Message
            || management.all(|peer| record.received.get(&peer) >= Some(&record.tick)))
    }

    fn may_open(&self) -> StepResult<bool> {
        let cluster = &self.ctx.cluster;
        let record = self.record()?;
        // A write should not be acked on the strength of one disk while other nodes are about to have the shard.
        let target = cluster.metadata.voters(self.replica.shard());
        let voters = cluster.voters_of(self.replica);
        let is_joining = |node| !voters.contains(node) && cluster.peers.is_alive(*node, cluster.peer_timeout);
        let is_replicated = voters.len() * 2 > target.len() || !target.iter().any(is_joining);
        // The next recovery starts at the clock, so the counters must not be ahead of it. A clock that was set back is not awaited.
        let ahead_ms = start_ms(record.tick.into()).saturating_sub(cluster.now_ms());
        Ok(is_replicated && !(1..=SKEW_MS_MAX).contains(&ahead_ms))
    }

    /// Records a stage of this shard's recovery on the meta shard, unless it has none or is past that stage.
    async fn advance(&self, stage: RecoveryStage) -> StepResult {
        let shard = self.replica.shard();
        let record = self.record()?;
        if self
            .state
            .recoveries
            .get(&shard)
            .is_none_or(|recovery| recovery.stage >= stage)
        {
            return Ok(());
        }
        let tick = record.tick;
        let lost_users_from = record.lost_users_from;
        let request = rpc!(RecoveryRequest::Advance {
            shard,
            tick,
            stage,
            lost_users_from,
        });
        self.call(META_SHARD, &request).await
    }

    /// Sends a peer everything that a recovery of either shard may have lost.
    async fn resend(&self, peer: ShardId) -> StepResult {
        let id = self.replica.shard();
        let peer_tick = self.state.recovered_at(peer);
        let record = self.record()?;
        let tick = record.tick.max(peer_tick);
        let sent = record.sent.get(&peer).copied().unwrap_or_default();
        if sent >= tick {
            return Ok(());
        }
        let sessions: Vec<ShardId> = self.state.map.shard_ids(Plane::Session).collect();
        match (
            self.replica.plane(),
            sessions.iter().position(|shard| *shard == peer),
        ) {
            (Plane::Management, _) => {
                let mut next = Some(Bytes::new());
                while let Some(cursor) = next {
                    let page: Page<Reference> =
                        self.query(peer, &Query::References { of: id, cursor }).await?;
                    for references in page.items.chunks(RECOVERY_BATCH_MAX).map(<[_]>::to_vec) {
                        self.step(Step::Compare {
                            peer,
                            peer_tick,
                            references,
                        })
                        .await?;
                    }
                    next = page.next;
                }
                self.scan(Scan::Channels { peer, tick }).await?;
                self.scan(Scan::Groups { peer }).await?;
            }
            (Plane::Message, Some(index)) if peer_tick > sent => {
                let page: Page<u64> = self.query(peer, &Query::Watermark { of: id }).await?;
                let since = page.items.first().copied().unwrap_or_default();
                let [index, shards] =
                    [index, sessions.len()].map(|count| u32::try_from(count).unwrap_or(u32::MAX));
                self.scan(Scan::Inboxes {
                    since,
                    place: index,
                    shards,
                })
                .await?;
            }
            (Plane::Session, _) => self.scan(Scan::Tokens { peer }).await?,
            _ => {}
        }
        self.step(Step::Sent { peer, tick }).await.map(drop)
    }

    /// The last pass over the users of a recovered management shard. It includes senders, and follows the edges' reaction to the notice,
    /// until which a session could still join a group under a lost number.
    async fn restore_directory(&self) {
        let Some(record) = self
            .record()
            .ok()
            .filter(|record| record.lost_users_from.is_some())
        else {
            return;
        };
        sleep(2 * ERASURE_GRACE).await;
        let peers = [Plane::Management, Plane::Message].map(|plane| self.state.map.shard_ids(plane));
        let peers: Vec<ShardId> = peers
            .into_iter()
            .flatten()
            .filter(|peer| !record.adopted.contains(peer))
            .collect();
        let adopted = |peer| async move {
            self.adopt(peer, true).await?;
            self.step(Step::Adopted(peer)).await.map(drop)
        };
        join_all(
            peers
                .into_iter()
                .map(|peer| async move { self.retry(&|| adopted(peer).boxed()).await }),
        )
        .await;
    }

    /// Restores the directory entries of a peer's users. With `evicts`, a member whose name has passed to another user leaves all
    /// groups there, because no kick could name it.
    async fn adopt(&self, peer: ShardId, evicts: bool) -> StepResult {
        let id = self.replica.shard();
        let meta = self.ctx.cluster.replica(META_SHARD)?;
        let evicts = evicts
            && self
                .state
                .map
                .shard_ids(Plane::Management)
                .any(|shard| shard == peer);
        let mut next = Some(Bytes::new());
        while let Some(cursor) = next {
            let page: Page<Name> = self.query(peer, &Query::Users { of: id, cursor }).await?;
            let mut users = Vec::new();
            for (app, user, number) in page.items {
                let erased = meta
                    .read(|view| recovery::erased_number(view, &app, &user))
                    .await?;
                users.extend(
                    number
                        .filter(|number| Some(*number) > erased)
                        .map(|number| (app, user, number)),
                );
            }
            for users in users.chunks(RECOVERY_BATCH_MAX) {
                let StateReply::Users(unnamed) = self.step(Step::Adopt(users.to_vec())).await? else {
                    continue;
                };
                let subjects = users
                    .iter()
                    .filter(|(.., number)| evicts && unnamed.contains(number))
                    .cloned();
                let subjects = subjects.map(|(app, user, number)| Subject {
                    app,
                    user,
                    number,
                    messages: false,
                });
                self.evict(peer, subjects.collect()).await?;
            }
            next = page.next;
        }
        Ok(())
    }

    async fn evict(&self, shard: ShardId, subjects: Vec<Subject>) -> StepResult {
        let mut next = (!subjects.is_empty()).then(Bytes::new);
        while let Some(cursor) = next {
            let task = Task::Leave;
            let subjects = subjects.clone();
            let proposed_ms = 0;
            let command = Command::Erase(erasure::Step {
                task,
                subjects,
                cursor,
                proposed_ms,
            })
            .encode(ClusterVersion::V3);
            next = self
                .call(shard, &rpc!(ErasureRequest::Step { shard, command }))
                .await?;
            sleep(RECOVERY_RETRY_BACKOFF).await;
        }
        Ok(())
    }

    pub fn record(&self) -> StepResult<RecoveryRecord> {
        self.replica.read_blocking(recovery::progress)
    }

    async fn scan(&self, scan: Scan) -> StepResult {
        let mut next = Some(Bytes::new());
        while let Some(cursor) = next {
            next = extract::<reply::Scanned>(self.step(Step::Scan { scan, cursor }).await?)?.0;
        }
        Ok(())
    }

    pub async fn step(&self, step: Step) -> StepResult<StateReply> {
        self.propose(Command::Recovery(Box::new(step))).await
    }

    pub async fn propose(&self, command: Command) -> StepResult<StateReply> {
        // A step without effects never waits, and a long scan must not starve the node's other tasks.
        yield_now().await;
        retry_until_deadline(&|| propose_unless_noop(self.replica, command.clone()).boxed()).await
    }

    async fn query<T: DeserializeOwned>(&self, shard: ShardId, query: &Query) -> StepResult<Page<T>> {
        yield_now().await;
        let tick = self.state.recovered_at(shard);
        let query = recovery::encode(query);
        let page = self
            .call(shard, &rpc!(RecoveryRequest::Query { shard, tick, query }))
            .await?;
        recovery::decode(&page)
            .map_err(|_| refused(Code::Internal, "a page of a shard recovery cannot be decoded"))
    }

    async fn call<T>(&self, shard: ShardId, rpc: &Rpc<T>) -> StepResult<T> {
        rpc.decode_result(
            retry_until_deadline(&|| forward::call(self.ctx, shard, rpc.request()).boxed()).await,
        )
    }
}

/// Retries an attempt for [`RECOVERY_TIMEOUT`].
async fn retry_until_deadline<'a, T>(
    attempt: &(dyn Fn() -> BoxFuture<'a, StepResult<T>> + Sync),
) -> StepResult<T> {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(RECOVERY_RETRY_BACKOFF).await,
            result => return result,
        }
    }
}
