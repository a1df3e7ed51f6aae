//! Removes the drafts and pins of deleted channels, run by the leader of a session shard.
//!
//! Each message shard lists its deleted channels in log order. The leader polls those lists at their shards' leaders, and commits its
//! position in each together with the removal, so any later leader resumes there. An added shard is read from index 0.
//!
//! Channels deleted before cluster version 3 are in no list. Once, after the upgrade, the leader therefore indexes the existing
//! drafts by channel, and checks whether each of those channels still exists.

use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::future::join_all;
use throng_protocol::cluster::{InventoryRequest, Refusal, Rpc, ShardRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ShardId};
use throng_protocol::placement::Plane;
use throng_protocol::rpc;
use throng_state::command::{Command, DraftCleanupStep, SessionCommand};
use throng_state::limits::CLEANUP_CHANNELS_MAX;
use throng_state::query;
use throng_state::record::Backfill;
use tokio::time::sleep;

use super::leader_task::while_leading;
use super::{ShardContext, ShardEnv};
use crate::limits::PURGE_STEP_INTERVAL;
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

/// Removes drafts whenever this node leads a session shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, env: Arc<impl ShardEnv>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &*env, &replica)
    })
    .await;
}

async fn run_as_leader(context: &ShardContext, env: &impl ShardEnv, replica: &Replica) {
    let has_more = |step: Result<bool, Refusal>| {
        step.unwrap_or_else(|refusal| {
            tracing::debug!(?refusal, "drafts of deleted channels were not removed");
            false
        })
    };
    let mut check = None;
    loop {
        let mut more = false;
        if replica.level().is_ok_and(|level| level.scrubs_channels())
            && let Ok(sources) = env.shards_of(Plane::Message)
        {
            // Concurrently, so that the timeouts of unavailable shards do not add up.
            let polls = join_all(sources.into_iter().map(|source| poll(env, replica, source))).await;
            // A reply proves that its shard is at cluster version 3, and so lists all later deletions.
            let all_replied = polls.iter().all(Result::is_ok);
            for step in polls.into_iter().filter_map(Result::transpose) {
                more |= has_more(async { propose(replica, step?).await.map(|_| true) }.await);
            }
            if all_replied {
                more |= has_more(backfill(env, replica, &mut check).await);
            }
        }
        sleep(if more {
            PURGE_STEP_INTERVAL
        } else {
            context.retention_interval
        })
        .await;
    }
}

/// The step for the next deletions of a message shard, if there are any.
async fn poll(
    env: &impl ShardEnv,
    replica: &Replica,
    source: ShardId,
) -> Result<Option<DraftCleanupStep>, Refusal> {
    let after = replica.read(query::draft_cleanup).await?.position(source);
    let page = inventory(env, source, rpc!(InventoryRequest::Deleted { after })).await?;
    Ok(page.map(|(through, channels)| DraftCleanupStep::Channels {
        channels,
        source: Some((source, through)),
    }))
}

/// Takes the next step for drafts from before cluster version 3; returns whether another can follow at once.
async fn backfill(
    env: &impl ShardEnv,
    replica: &Replica,
    check: &mut Option<Check>,
) -> Result<bool, Refusal> {
    match replica.read(query::draft_cleanup).await?.backfill {
        Backfill::Indexing { .. } => propose(replica, DraftCleanupStep::Index).await.map(|_| true),
        Backfill::Checking => match check {
            Some(check) => check.step(env, replica).await,
            None => {
                *check = Some(Check::begin(env).await?);
                Ok(true)
            }
        },
        Backfill::Done => Ok(false),
    }
}

async fn inventory<T>(
    env: &impl ShardEnv,
    shard: ShardId,
    request: Rpc<T, ShardRequest>,
) -> Result<T, Refusal> {
    let rpc = request.to(shard);
    rpc.decode_result(env.call_leader(shard, rpc.request()).await)
}

/// Commits a step; returns whether it left work.
async fn propose(replica: &Replica, step: DraftCleanupStep) -> Result<bool, Refusal> {
    let command = Command::Session(SessionCommand::Forget(step));
    let reply::Purged(more) = extract(replica.propose(command).await?)?;
    Ok(more)
}

/// A pass over the channels that have drafts, to find those that no longer exist.
struct Check {
    issuers: Vec<Issuer>,
    /// The last channel that was checked.
    after: ChannelNumber,
}

/// A management shard when the pass began.
struct Issuer {
    shard: ShardId,
    /// The channels that it had created.
    channels: RangeInclusive<ChannelNumber>,
    /// Its last outbox record for each target. Those records carry the order to open each of the channels.
    sent: Vec<(ShardId, u64)>,
}

impl Check {
    async fn begin(env: &impl ShardEnv) -> Result<Self, Refusal> {
        let mut issuers = Vec::new();
        for shard in env.shards_of(Plane::Management)? {
            let (channels, sent) = inventory(env, shard, rpc!(InventoryRequest::Issued)).await?;
            issuers.extend(channels.map(|(first, last)| Issuer {
                shard,
                channels: first..=last,
                sent,
            }));
        }
        let after = ChannelNumber(0);
        Ok(Self { issuers, after })
    }

    async fn step(&mut self, env: &impl ShardEnv, replica: &Replica) -> Result<bool, Refusal> {
        let next = replica
            .read(|view| query::settings_channels(view, self.after, CLEANUP_CHANNELS_MAX))
            .await?;
        let Some(&last) = next.last() else {
            return propose(replica, DraftCleanupStep::Checked).await;
        };
        // A channel that is newer than the pass is in a list if it is deleted.
        let mut channels = Vec::new();
        for issuer in &self.issuers {
            channels.extend(issuer.deleted(env, next.clone()).await?);
        }
        let source = None;
        if channels.is_empty() || !propose(replica, DraftCleanupStep::Channels { channels, source }).await? {
            self.after = last;
        }
        Ok(true)
    }
}

impl Issuer {
    /// Those of `channels` that this shard has created, and that were opened and have no log any more.
    async fn deleted(
        &self,
        env: &impl ShardEnv,
        mut channels: Vec<ChannelNumber>,
    ) -> Result<Vec<ChannelNumber>, Refusal> {
        channels.retain(|channel| self.channels.contains(channel));
        for &(target, sent) in &self.sent {
            if channels.is_empty() {
                break;
            }
            let request = rpc!(InventoryRequest::Logs {
                issuer: self.shard,
                channels: channels.clone(),
            });
            let (received, existing) = inventory(env, target, request).await?;
            if received < sent {
                let text = format!("shard {target} may have yet to open some channels");
                return Err(refused(Code::Unavailable, text));
            }
            channels.retain(|channel| !existing.contains(channel));
        }
        Ok(channels)
    }
}
