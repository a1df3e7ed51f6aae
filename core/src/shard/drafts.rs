//! Removes the drafts and pins of deleted channels, run by the leader of a session shard.
//!
//! Each message shard lists its deleted channels in log order. The leader tails those lists on this node's replicas, and commits its
//! position in each together with the removal, so any later leader resumes there. A stale replica only delays this, because a
//! deletion is final.
//!
//! Channels deleted before cluster version 3 are in no list. Once, after the upgrade, the leader therefore indexes the existing
//! drafts by channel, and checks whether each of those channels still exists.

use std::ops::RangeInclusive;
use std::sync::Arc;

use throng_protocol::cluster::Refusal;
use throng_protocol::ids::{ChannelNumber, ShardId};
use throng_protocol::placement::Plane;
use throng_state::Reply;
use throng_state::command::{Command, ForgetStep, SessionCommand};
use throng_state::limits::FORGOTTEN_CHANNELS_MAX;
use throng_state::query::{self, OutboxStatus};
use throng_state::record::Backfill;
use tokio::time::sleep;

use super::leader_task::while_leading;
use super::{ShardContext, ShardEnv};
use crate::limits::{OUTBOX_TARGETS_MAX, PURGE_PAUSE};
use crate::refusal::unexpected;
use crate::shard::replica::Replica;

/// Removes drafts whenever this node leads a session shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, env: Arc<impl ShardEnv>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        lead(&context, &*env, &replica)
    })
    .await;
}

async fn lead(context: &ShardContext, env: &impl ShardEnv, replica: &Replica) {
    let has_more = |step: Result<bool, Refusal>| {
        step.unwrap_or_else(|refusal| {
            tracing::debug!(?refusal, "drafts of deleted channels were not removed");
            false
        })
    };
    let mut check = None;
    loop {
        let mut more = false;
        if replica.level().is_ok_and(|level| level.scrubs_channels()) {
            let local = env.local_replicas();
            for source in local.iter().filter(|source| source.plane() == Plane::Message) {
                more |= has_more(follow(replica, source).await);
            }
            more |= has_more(backfill(replica, &local, &mut check).await);
        }
        sleep(if more { PURGE_PAUSE } else { context.sweep_every }).await;
    }
}

/// Handles the next deletions of a message shard; returns whether there were any.
async fn follow(replica: &Replica, source: &Replica) -> Result<bool, Refusal> {
    let after = replica.read(query::forgetting)?.position(source.shard());
    let Some((through, channels)) = source.read(|view| query::deleted_channels(view, after))? else {
        return Ok(false);
    };
    let source = Some((source.shard(), through));
    propose(replica, ForgetStep::Channels { channels, source }).await?;
    Ok(true)
}

/// Takes the next step for drafts from before cluster version 3; returns whether another can follow at once.
async fn backfill(
    replica: &Replica,
    local: &[Arc<Replica>],
    check: &mut Option<Check>,
) -> Result<bool, Refusal> {
    match replica.read(query::forgetting)?.backfill {
        Backfill::Indexing { .. } => propose(replica, ForgetStep::Index).await.map(|_| true),
        Backfill::Checking => {
            if check.is_none() {
                *check = Check::begin(local)?;
            }
            match check {
                Some(check) => check.step(replica, local).await,
                None => Ok(false),
            }
        }
        Backfill::Done => Ok(false),
    }
}

/// Commits a step; returns whether it left work.
async fn propose(replica: &Replica, step: ForgetStep) -> Result<bool, Refusal> {
    match replica
        .propose(Command::Session(SessionCommand::Forget(step)))
        .await?
    {
        Reply::Purged { more } => Ok(more),
        other => Err(unexpected(&other)),
    }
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
    /// Its outboxes. They carry the order to open each of those channels.
    outboxes: Vec<OutboxStatus>,
}

impl Check {
    /// `None` until all shards are at cluster version 3, from which on they list their deletions.
    fn begin(local: &[Arc<Replica>]) -> Result<Option<Self>, Refusal> {
        for replica in local {
            if !replica.level()?.scrubs_channels() {
                return Ok(None);
            }
        }
        let mut issuers = Vec::new();
        for replica in local
            .iter()
            .filter(|replica| replica.plane() == Plane::Management)
        {
            let (channels, outboxes) = replica.read(|view| {
                Ok((
                    query::issued_channels(view)?,
                    query::outboxes(view, OUTBOX_TARGETS_MAX)?,
                ))
            })?;
            issuers.extend(channels.map(|channels| Issuer {
                shard: replica.shard(),
                channels,
                outboxes,
            }));
        }
        let after = ChannelNumber(0);
        Ok(Some(Self { issuers, after }))
    }

    async fn step(&mut self, replica: &Replica, local: &[Arc<Replica>]) -> Result<bool, Refusal> {
        let next = replica.read(|view| query::kept_channels(view, self.after, FORGOTTEN_CHANNELS_MAX))?;
        let Some(&last) = next.last() else {
            return propose(replica, ForgetStep::Checked).await;
        };
        let mut channels = Vec::new();
        for channel in next {
            match self.is_deleted(channel, local)? {
                Some(true) => channels.push(channel),
                Some(false) => {}
                None => return Ok(false),
            }
        }
        let source = None;
        if channels.is_empty() || !propose(replica, ForgetStep::Channels { channels, source }).await? {
            self.after = last;
        }
        Ok(true)
    }

    /// Whether a channel was opened and has no log any more; `None` while a local replica is too far behind to decide that.
    fn is_deleted(&self, channel: ChannelNumber, local: &[Arc<Replica>]) -> Result<Option<bool>, Refusal> {
        // A newer channel is in a list if it is deleted.
        let Some(issuer) = self
            .issuers
            .iter()
            .find(|issuer| issuer.channels.contains(&channel))
        else {
            return Ok(Some(false));
        };
        let mut is_deleted = Some(true);
        for outbox in &issuer.outboxes {
            let Some(target) = local.iter().find(|replica| replica.shard() == outbox.target) else {
                is_deleted = None;
                continue;
            };
            let (received, log) = target.read(|view| {
                Ok((
                    query::inbox_position(view, issuer.shard)?,
                    query::channel(view, channel)?,
                ))
            })?;
            if log.is_some() {
                return Ok(Some(false));
            }
            if received < outbox.last {
                is_deleted = None;
            }
        }
        Ok(is_deleted)
    }
}
