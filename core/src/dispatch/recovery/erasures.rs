//! Runs the finished erasures again whose steps a recovered shard may have lost. The coordinator repeats the unfinished ones.
//!
//! The meta shard keeps no name of an erased user, only its digest. The names are therefore taken from the recovered data, and an
//! erasure for which it has none runs under the anonymous name.

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_protocol::cluster::erased_user;
use throng_protocol::ids::{AppId, UserNumber};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::Command;
use throng_state::erasure::{self, Subject, Task, is_erased};
use throng_state::rebuild::incarnation::SKEW_MS_MAX;
use throng_state::record::ErasureRecord;
use throng_state::recovery::{self, Step};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::reconcile::{Leader, StepResult};
use crate::limits::{ERASURE_BATCH_MAX, ERASURE_STEP_INTERVAL};
use crate::reply::{self, extract};

pub(super) async fn rerun(leader: &Leader<'_>) -> StepResult {
    let tasks: &[Task] = match leader.replica.plane() {
        Plane::Management => &[Task::Mark, Task::Leave, Task::Release, Task::Scrub],
        Plane::Session => &[Task::Mark, Task::Release, Task::Scrub],
        Plane::Message | Plane::Meta => &[Task::Mark, Task::Scrub],
    };
    let subjects = subjects(leader, &recent(leader).await?).await?;
    for subjects in subjects.chunks(ERASURE_BATCH_MAX) {
        for &task in tasks {
            let mut next = Some(Bytes::new());
            while let Some(cursor) = next {
                let subjects = subjects.to_vec();
                let proposed_ms = leader.ctx.cluster.now_ms();
                let step = erasure::Step {
                    task,
                    subjects,
                    cursor,
                    proposed_ms,
                };
                next = extract::<reply::Erased>(leader.propose(Command::Erase(step)).await?)?.0;
                sleep(ERASURE_STEP_INTERVAL).await;
            }
        }
    }
    Ok(())
}

/// The erasures that were unfinished at the time of the recovered data. That is at least the request of any erasure that it knows.
async fn recent(leader: &Leader<'_>) -> StepResult<BTreeMap<UserNumber, ErasureRecord>> {
    let meta = leader.ctx.cluster.replica(META_SHARD)?;
    let replica = leader.replica;
    let mut all = BTreeMap::new();
    let mut until_ms = replica.read(recovery::time_ms).await?;
    let mut next = Some(Bytes::new());
    while let Some(cursor) = next {
        let page = meta.read(|view| recovery::erasures(view, &cursor)).await?;
        for record in page.items {
            if replica.read(|view| is_erased(view, record.number)).await? {
                until_ms = until_ms.max(record.requested_ms);
            }
            all.insert(record.number, record);
        }
        next = page.next;
        yield_now().await;
    }
    leader
        .step(Step::ErasedUntil(until_ms.saturating_sub(SKEW_MS_MAX)))
        .await?;
    let until_ms = leader.record()?.erased_until_ms.unwrap_or_default();
    all.retain(|_, record| record.finished_ms == 0 || record.finished_ms >= until_ms);
    Ok(all)
}

/// The users of those erasures that are finished, and the earlier users of the same names.
async fn subjects(
    leader: &Leader<'_>,
    erasures: &BTreeMap<UserNumber, ErasureRecord>,
) -> StepResult<Vec<Subject>> {
    let meta = leader.ctx.cluster.replica(META_SHARD)?;
    let mut by_number = BTreeMap::new();
    let mut next = (!erasures.is_empty()).then(Bytes::new);
    while let Some(cursor) = next {
        let page = leader.replica.read(|view| recovery::names(view, &cursor)).await?;
        for (app, user, number) in page.items {
            let last = meta
                .read(|view| recovery::erased_number(view, &app, &user))
                .await?;
            let Some(last) = last.and_then(|last| erasures.get(&last)) else {
                continue;
            };
            let number = number.unwrap_or(last.number);
            let messages = erasures.get(&number).unwrap_or(last).messages;
            if number < last.number || number == last.number && last.finished_ms > 0 {
                by_number.insert(
                    number,
                    Subject {
                        app,
                        user,
                        number,
                        messages,
                    },
                );
            }
        }
        next = page.next;
        yield_now().await;
    }
    let user = erased_user();
    let finished = erasures.values().filter(|record| record.finished_ms > 0);
    let app = AppId::new(user.as_str()).expect("invariant: names of apps and of users have the same limits");
    for &ErasureRecord { number, messages, .. } in finished {
        let app = app.clone();
        let user = user.clone();
        by_number.entry(number).or_insert(Subject {
            app,
            user,
            number,
            messages,
        });
    }
    Ok(by_number.into_values().collect())
}
