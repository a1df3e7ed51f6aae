//! Rate limits that keep the epochs and channel numbers of a recovered cluster behind the wall clock.
//!
//! The next disaster recovery starts these counters at the clock (`throng_state::rebuild::incarnation`), so it would reuse a number that
//! was issued ahead of time. The limit is a token bucket without a cap: unused seconds accumulate from the recovery on. A cluster that
//! was never recovered counts from 1, far behind the clock, and is not limited.

use std::time::Duration;

use throng_protocol::cluster::FIRST_INCARNATION;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};
use throng_state::rebuild::incarnation::{self, Incarnation};
use tokio::sync::MutexGuard;

use super::Context;
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// A counter that is further ahead proves that the clock was set back. Waiting for that clock would be an outage.
const AHEAD_TICKS_MAX: u64 = 2;

/// Ticks that a request waits for before it is refused as retryable.
const WAITS_MAX: usize = 2;

/// The distance from the clock below which deletions are serialised: concurrent ones could otherwise pass it together.
const DELETION_SLACK_TICKS: u64 = 4_096;

/// The same for channel creations, of which a tick has 512.
const CREATION_SLACK_TICKS: u64 = 8;

/// Must be held until the command has been applied.
pub(super) type Permit<'a> = Option<MutexGuard<'a, ()>>;

/// The incarnation of this cluster; `None` if neither it nor any of its shards was ever recovered.
pub(super) fn current(ctx: &Context) -> Result<Option<Incarnation>, Refusal> {
    let state = ctx.cluster.state()?;
    // The first incarnation lifts no epoch: a shard recovery advances the groups themselves.
    let first = (!state.recoveries.is_empty()).then(|| Incarnation::at(FIRST_INCARNATION));
    Ok(Incarnation::of(&state.keys).or(first))
}

/// Waits until a group may take its next epoch, by the deletion of the group or of one of its channels.
pub(super) async fn permit_deletion<'a>(
    ctx: &'a Context,
    replica: &Replica,
    app: &AppId,
    group: &GroupId,
) -> Result<Permit<'a>, Refusal> {
    let Some(current) = current(ctx)? else {
        return Ok(None);
    };
    let needed = || replica.read_blocking(|view| current.tick_of_deletion(view, app, group));
    permit(ctx, DELETION_SLACK_TICKS, needed).await
}

/// Waits until a management shard may issue its next channel number.
pub(super) async fn permit_creation<'a>(ctx: &'a Context, replica: &Replica) -> Result<Permit<'a>, Refusal> {
    if current(ctx)?.is_none() {
        return Ok(None);
    }
    let needed = || replica.read_blocking(incarnation::tick_of_creation);
    permit(ctx, CREATION_SLACK_TICKS, needed).await
}

/// Waits until the clock has reached the tick that `needed` returns.
async fn permit(
    ctx: &Context,
    slack: u64,
    needed: impl Fn() -> Result<u64, Refusal>,
) -> Result<Permit<'_>, Refusal> {
    let now = || incarnation::tick(ctx.cluster.now_ms());
    if needed()?.saturating_add(slack) <= now() {
        return Ok(None);
    }
    for waits in 0..=WAITS_MAX {
        let permit = ctx.counter_pacing.lock().await;
        let needed = needed()?;
        if !(1..=AHEAD_TICKS_MAX).contains(&needed.saturating_sub(now())) {
            return Ok(Some(permit));
        }
        drop(permit);
        if waits < WAITS_MAX {
            let left = incarnation::start_ms(needed).saturating_sub(ctx.cluster.now_ms());
            tokio::time::sleep(Duration::from_millis(left + 1)).await;
        }
    }
    let text = "shortly after a disaster recovery, deletions and channel creations are rate-limited; retry";
    Err(refused(Code::Unavailable, text))
}
