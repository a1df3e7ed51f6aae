//! `--kicks`: kicks members during the replay, and lets them rejoin.
//!
//! At trace indices chosen by the seed, a member with sends in flight is kicked. The member rejoins once both devices have been
//! notified and other users have sent past the fence. Refused messages are then sent again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, Client, Code, GroupId, RequestError, UserId};
use throng_protocol::sort;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::context::Context;
use super::fences::{Kick, StoredMessage};
use super::members::Member;
use super::push::audit::Absence;
use super::record::{KickLine, Record, now_us};
use super::report::KickReport;
use crate::collect::CollectTree as _;
use crate::{Error, FenceResult};

/// The maximum number of members that are kicked. Each has two devices that subscribe to every channel, so more members would test fan-out
/// instead of fences.
const MEMBERS_MAX: usize = 24;

/// The maximum number of concurrent kicks, which lets some members rejoin while others are kicked. It also limits concurrent fence reads.
const CONCURRENCY: usize = 4;

/// The number of further messages that should be answered after a kick before the kicked user rejoins.
const REJOIN_LAG: usize = 20;

/// The maximum wait for the [`REJOIN_LAG`] further answers. They may never come, since all senders may be waiting for the kicked member.
const REJOIN_LAG_TIMEOUT: Duration = Duration::from_millis(300);

/// How long to wait for a member with sends in flight before kicking one without.
const INFLIGHT_WAIT: Duration = Duration::from_secs(2);

/// The record of all kicks.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Kicks by user, in order.
    pub kicks: BTreeMap<String, Vec<Kick>>,
    /// The times of each kick and of the rejoin after it, by user.
    pub absences: BTreeMap<String, Vec<Absence>>,
    /// Kicks that found sends of the user in flight.
    pub inflight: u64,
    /// Kicks that were answered before every shard had the fence.
    pub pending: u64,
}

/// The trace indices of the kicks, ascending, between 5 % and 95 % of the trace.
pub fn indices(kicks: usize, messages: usize, seed: u64) -> Vec<usize> {
    let mut random = StdRng::seed_from_u64(seed ^ 0x6b1c_6b1c);
    let (first, last) = (messages / 20, (messages - messages / 20).max(messages / 20 + 1));
    let mut indices: Vec<usize> = (0..kicks).map(|_| random.random_range(first..last)).collect();
    indices.sort_unstable();
    indices
}

/// Chooses the users to kick by weighted random sampling. The weight is the number of messages, so that kicks hit sends in flight. The
/// owner, who kicks, is never chosen.
pub fn members(users: &BTreeMap<String, usize>, owner: &str, kicks: usize, seed: u64) -> Vec<String> {
    let mut random = StdRng::seed_from_u64(seed ^ 0x0bad_5eed);
    let mut weighted: Vec<(f64, &String)> = users
        .iter()
        .filter(|(user, _)| user.as_str() != owner)
        .map(|(user, messages)| {
            let draw: f64 = random.random_range(f64::EPSILON..1.0);
            (draw.powf(1.0 / *messages as f64), user)
        })
        .collect();
    sort::sort_by(&mut weighted, |a, b| b.0.total_cmp(&a.0));
    weighted.truncate(MEMBERS_MAX.min(kicks));
    weighted.into_iter().map(|(_, user)| user.clone()).collect()
}

/// Kicks a member at each of the trace indices, and returns once all have rejoined. An index is skipped if no member is available.
pub async fn run(
    context: Arc<Context>,
    owner: Client,
    indices: Vec<usize>,
    seed: u64,
    record: Option<Arc<Record>>,
) -> Result<Outcome, Error> {
    let mut random = StdRng::seed_from_u64(seed ^ 0x0ff0_0ff0);
    let permits = Arc::new(Semaphore::new(CONCURRENCY));
    let mut in_flight: JoinSet<Result<KickResult, Error>> = JoinSet::new();
    let mut outcome = Outcome::default();
    for index in indices {
        context.kick_gate.release_past(index, 0);
        if !context.acked_at_least(index).await {
            break;
        }
        let Ok(permit) = permits.clone().acquire_owned().await else {
            break;
        };
        let Some(member) = choose(&context, &mut random).await else {
            continue;
        };
        member.begin_kick();
        let context = context.clone();
        let owner = owner.clone();
        let record = record.clone();
        in_flight.spawn(async move {
            let done = kick(&context, &owner, &member, record.as_deref()).await;
            drop(permit);
            done
        });
        while let Some(done) = in_flight.try_join_next() {
            outcome.record(done)?;
        }
    }
    context.kick_gate.release_all();
    while let Some(done) = in_flight.join_next().await {
        outcome.record(done)?;
    }
    Ok(outcome)
}

/// A random admitted member with sends in flight; after [`INFLIGHT_WAIT`], any admitted member.
async fn choose(context: &Context, random: &mut StdRng) -> Option<Arc<Member>> {
    let mut completed = context.completed();
    let deadline = tokio::time::Instant::now() + INFLIGHT_WAIT;
    loop {
        let joined = context.members.values().filter(|member| member.is_joined());
        let busy = joined.filter(|member| !context.inflight_of(&member.user).is_empty());
        if let Some(member) = busy.choose(random) {
            return Some(member.clone());
        }
        let more = tokio::time::timeout_at(deadline, completed.changed()).await;
        if !matches!(more, Ok(Ok(()))) {
            let joined = context.members.values().filter(|member| member.is_joined());
            return joined.choose(random).cloned();
        }
    }
}

struct KickResult {
    kick: Kick,
    absence: Absence,
    inflight: bool,
    pending: bool,
}

impl Outcome {
    fn record(
        &mut self,
        done: Result<Result<KickResult, Error>, tokio::task::JoinError>,
    ) -> Result<(), Error> {
        let task_failed = |error| {
            Error::new(
                format!("a kick task failed: {error}"),
                "replay",
                "report this as a bug",
            )
        };
        let done = done.map_err(task_failed)??;
        self.inflight += u64::from(done.inflight);
        self.pending += u64::from(done.pending);
        let absences = self.absences.entry(done.kick.user.clone()).or_default();
        absences.push(done.absence);
        self.kicks
            .entry(done.kick.user.clone())
            .or_default()
            .push(done.kick);
        Ok(())
    }

    /// The report, given the number of requested kicks.
    pub fn report(&self, requested: usize, fence_violations: u64) -> KickReport {
        KickReport {
            asked: requested as u64,
            kicks: self.kicks.values().map(|kicks| kicks.len() as u64).sum(),
            kicks_inflight: self.inflight,
            kicks_pending: self.pending,
            fence_violations,
        }
    }
}

/// Kicks a member, waits until its devices are notified, and lets it rejoin.
async fn kick(
    context: &Context,
    owner: &Client,
    member: &Arc<Member>,
    record: Option<&Record>,
) -> Result<KickResult, Error> {
    let refused = |action: &str, error: &RequestError| Error::refused(action, &member.user, error);
    member.await_subscribed().await;
    let inflight = context.inflight_of(&member.user);
    let topic = context.topic_kicks.begin(context, &member.user, &inflight);
    let group = topic
        .as_ref()
        .map_or(&context.group, |channel| context.group_of(channel));
    let start_us = now_us();
    let FenceResult { version, is_complete } = remove(context, owner, group, &member.user).await?;
    let kicked_us = context.now_us();
    let done_us = now_us();
    if let Some(channel) = &topic {
        context.topic_kicks.probe(context, &member.user, channel).await?;
    }
    let removal = async {
        member.await_notified().await;
        let mut completed = context.completed();
        let threshold = *completed.borrow() + REJOIN_LAG;
        let _ = tokio::time::timeout(
            REJOIN_LAG_TIMEOUT,
            completed.wait_for(|completed| *completed >= threshold),
        )
        .await;
    };
    if tokio::time::timeout(context.timeout, removal).await.is_err() {
        return Err(Error::new(
            format!("{} was kicked, but its devices were not notified", member.user),
            "replay",
            "check the edges' logs",
        ));
    }
    member.pause_sends().await;
    let known = context.heads();
    let (joined_us, rejoined_us) = (context.now_us(), now_us());
    let joined = member.devices[0].join(group).await;
    joined.map_err(|error| refused("a kicked member cannot rejoin", &error))?;
    let rejoin = context.since(joined_us);
    context.rejoins.lock().push((group.clone(), member.user.clone()));
    if let Some(channel) = &topic {
        context.topic_kicks.probe(context, &member.user, channel).await?;
    }
    member.rejoin();
    member.await_subscribed().await;
    member.resume_sends();
    if let Some(record) = record {
        record.kick(&KickLine {
            user: &member.user,
            version,
            inflight: inflight.len(),
            done: is_complete,
            asked_us: start_us,
            done_us,
            back_us: rejoined_us,
        })?;
    }
    Ok(KickResult {
        kick: Kick {
            user: member.user.clone(),
            version,
            joined_us,
            acked_heads: known,
        },
        absence: Absence { kicked_us, rejoin },
        inflight: !inflight.is_empty(),
        pending: !is_complete,
    })
}

async fn remove(
    context: &Context,
    owner: &Client,
    group: &GroupId,
    name: &str,
) -> Result<FenceResult, Error> {
    let user = UserId::new(name)
        .map_err(|error| Error::usage(error.to_string(), name, "use a trace with valid user names"))?;
    match owner.kick(group, &user).await {
        Ok(fenced) => Ok(FenceResult {
            version: fenced.version,
            is_complete: fenced.pending.is_empty(),
        }),
        // The group existed before this replay and has another owner, so kick as the operator.
        Err(error) if error.code == Some(Code::Forbidden) => context.host.kick(group, name).await,
        Err(error) => Err(Error::refused("a member cannot be kicked", name, &error)),
    }
}

/// The acked messages of a user.
pub fn stored(context: &Context, user: &str) -> Vec<StoredMessage> {
    let lines = context.trace.lines.iter().enumerate();
    let stored = lines
        .filter(|(_, line)| line.u == user)
        .filter_map(|(index, line)| {
            Some(StoredMessage {
                channel: line.ch.clone(),
                seq: context.ack(index)?.seq,
                acked_us: context.acked_us(index),
            })
        });
    stored.collect()
}

/// Reads the positions of the fences from the committed logs of these channels.
pub async fn exported(
    context: &Context,
    channels: Vec<ChannelId>,
) -> Result<super::fences::FencePositions, Error> {
    let read = |channel: ChannelId| async move {
        let fences = context.host.fences(context.group_of(&channel), &channel).await?;
        let positions = fences
            .into_iter()
            .map(|fence| (fence.version, fence.after.0))
            .collect_tree();
        Ok::<_, Error>((channel, positions))
    };
    let mut all = stream::iter(channels).map(read).buffer_unordered(CONCURRENCY);
    let mut positions = super::fences::FencePositions::new();
    while let Some(result) = all.next().await {
        let (channel, fences) = result?;
        positions.insert(channel, fences);
    }
    Ok(positions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users() -> BTreeMap<String, usize> {
        (0..100).map(|n| (format!("u{n:02}"), n + 1)).collect()
    }

    #[test]
    fn kick_indices_are_determined_by_the_seed_and_stay_inside_the_trace() {
        assert_eq!(indices(50, 1_000, 3), indices(50, 1_000, 3));
        assert_ne!(indices(50, 1_000, 3), indices(50, 1_000, 4));
        assert!(
            indices(50, 1_000, 3)
                .iter()
                .all(|index| (50..950).contains(index))
        );
        assert!(indices(50, 1_000, 3).is_sorted());
        assert_eq!(indices(2, 1, 3).len(), 2);
    }

    #[test]
    fn active_users_are_kicked_more_often_and_the_owner_never() {
        let chosen = members(&users(), "u99", 200, 1);
        assert_eq!(chosen.len(), MEMBERS_MAX);
        assert!(!chosen.contains(&"u99".to_owned()));
        assert_eq!(chosen, members(&users(), "u99", 200, 1));
        let senders = (0..50).map(|seed| {
            let chosen = members(&users(), "u99", 200, seed);
            chosen.iter().filter(|user| user.as_str() >= "u50").count()
        });
        assert!(senders.sum::<usize>() > 50 * MEMBERS_MAX / 2);
        assert_eq!(members(&users(), "u99", 3, 1).len(), 3);
    }
}
