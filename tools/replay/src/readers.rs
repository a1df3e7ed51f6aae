//! The workload for unread counts: users who move their read positions while the trace is played.
//!
//! Each reader has two devices on different edges, and marks random positions as read, or occasionally as unread. A device goes offline
//! for random parts of the trace and returns at another edge. After each turn the online devices query the unread counts and sync their
//! channel lists incrementally; both must see the same state.
//!
//! The responses are checked at the end ([`verdict`]), because the contents of the logs are known only when everything is acked.

mod actions;
pub mod ledger;
pub mod notify;
mod position;
mod query;
mod reader;
pub mod recount;
pub mod scenario;
pub(crate) mod tally;
pub mod verdict;

use std::sync::Arc;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use tokio::task::JoinHandle;

use self::notify::{BadgeReport, Moderator};
use self::query::Poll;
use self::reader::Reader;
use self::recount::MentionTarget;
use super::context::Context;
use super::task_failed;
use crate::Error;

/// The number of readers. A few are enough to make an edge batch the read positions of several users, and they add little load.
const READERS: usize = 4;

/// The tasks of the readers, and those that generate the traffic of `--unread-cases` and `--notify-cases`.
#[derive(Debug)]
pub struct Readers {
    reader_tasks: Vec<JoinHandle<Result<Reader, Error>>>,
    traffic: Option<JoinHandle<Result<(), Error>>>,
    moderator_task: Option<JoinHandle<Result<Moderator, Error>>>,
}

/// One message in this many mentions a reader, unless `--changes` or `--push` decides its mentions.
const MENTIONS_ONE_IN: u32 = 50;

/// Which reader the message at a trace index mentions.
pub fn mentioned_at(seed: u64, index: usize) -> MentionTarget {
    let index = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut random = StdRng::seed_from_u64(seed ^ 0x00e2_a710 ^ index);
    match random.random_range(0..MENTIONS_ONE_IN) {
        0 => MentionTarget::User(name(random.random_range(0..READERS))),
        _ => MentionTarget::None,
    }
}

/// The user names of all readers.
pub fn names() -> impl Iterator<Item = String> {
    (0..READERS).map(name)
}

/// The user name of a reader.
fn name(number: usize) -> String {
    format!("reader-{}", number + 1)
}

/// Connects the readers and starts their tasks; `None` if the cluster version has no unread counts.
pub async fn start(context: &Arc<Context>, seed: u64) -> Result<Option<Readers>, Error> {
    if !context.host.counts_unread().await {
        let message = "this cluster has no unread counts until its upgrade is finished";
        if context.scenario.is_enabled() || context.notify_cases {
            let flag = if context.notify_cases {
                "--notify-cases"
            } else {
                "--unread-cases"
            };
            let next = "finish it with `throng ctl upgrade finish`, or omit the flag";
            return Err(Error::new(message, flag, next));
        }
        context
            .host
            .note(&format!("unread counts are not checked: {message}"));
        return Ok(None);
    }
    if context.scenario.is_enabled() {
        scenario::setup(context).await?;
    }
    if context.notify_cases {
        notify::create_channels(context).await?;
    }
    let pending = (0..READERS).map(|number| Reader::create(context, number, seed));
    let readers = try_join_all(pending).await?;
    let moderator_task = if context.notify_cases {
        Some(tokio::spawn(Moderator::start(context, &readers).await?.run(seed)))
    } else {
        None
    };
    let reader_tasks = readers.into_iter().map(|reader| tokio::spawn(reader.run()));
    let reader_tasks = reader_tasks.collect();
    let traffic = context
        .scenario
        .is_enabled()
        .then(|| tokio::spawn(scenario::send_traffic(context.clone())));
    Ok(Some(Readers {
        reader_tasks,
        traffic,
        moderator_task,
    }))
}

impl Readers {
    /// Waits until the readers have polled once more after the last message. Returns all polls, and the verdict of `--notify-cases`.
    async fn finish(self) -> Result<(Vec<Poll>, Option<BadgeReport>), Error> {
        let mut readers = Vec::new();
        for task in self.reader_tasks {
            readers.push(task.await.map_err(|error| task_failed(&error))??);
        }
        if let Some(traffic) = self.traffic {
            traffic.await.map_err(|error| task_failed(&error))??;
        }
        let mut badges = None;
        if let Some(moderator_task) = self.moderator_task {
            let moderator = moderator_task.await.map_err(|error| task_failed(&error))??;
            badges = Some(moderator.finish(&mut readers).await?);
        }
        let mut polls = Vec::new();
        for reader in readers {
            polls.extend(reader.close().await);
        }
        Ok((polls, badges))
    }
}
