//! The workload for unread counts: users who move their read positions while the trace is played.
//!
//! Each reader has two devices on different edges, and marks random positions as read, or occasionally as unread. A device goes offline
//! for random parts of the trace and returns at another edge. After each turn the online devices query the unread counts and sync their
//! channel lists incrementally; both must see the same state.
//!
//! The responses are checked at the end ([`verdict`]), because the contents of the logs are known only when everything is acked.

mod actions;
pub mod ledger;
mod position;
mod query;
mod reader;
pub mod recount;
pub mod scenario;
mod tally;
pub mod verdict;

use std::sync::Arc;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use tokio::task::JoinHandle;

use self::query::Poll;
use self::reader::Reader;
use self::recount::Mentioned;
use super::context::Context;
use super::task_failed;
use crate::Error;

/// Users who read. A few are enough for reports of several users to meet at an edge, and cost nothing beside hundreds of senders.
const READERS: usize = 4;

/// The readers at work, and whoever plays the cases.
#[derive(Debug)]
pub struct Readers {
    reading: Vec<JoinHandle<Result<Vec<Poll>, Error>>>,
    talking: Option<JoinHandle<Result<(), Error>>>,
}

/// One message in so many mentions one of the readers, where nothing else decides whom messages mention.
const MENTIONS_ONE_IN: u32 = 50;

/// Which reader the message at a trace index mentions.
pub fn mentioned_at(seed: u64, index: usize) -> Mentioned {
    let index = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut random = StdRng::seed_from_u64(seed ^ 0x00e2_a710 ^ index);
    match random.random_range(0..MENTIONS_ONE_IN) {
        0 => Mentioned::One(name(random.random_range(0..READERS))),
        _ => Mentioned::Nobody,
    }
}

/// The user name of a reader.
fn name(number: usize) -> String {
    format!("reader-{}", number + 1)
}

/// Connects the readers and lets them read; `None` if the cluster does not know yet what is unread.
pub async fn start(context: &Arc<Context>, seed: u64) -> Result<Option<Readers>, Error> {
    if !context.host.counts_unread().await {
        let what = "this cluster has no unread counts until its upgrade is finished";
        if context.scenario.is_set() {
            let next = "finish it with `throng ctl upgrade finish`, or omit the flag";
            return Err(Error::new(what, "--unread-cases", next));
        }
        context
            .host
            .note(&format!("unread counts are not checked: {what}"));
        return Ok(None);
    }
    if context.scenario.is_set() {
        scenario::set(context).await?;
    }
    let coming = (0..READERS).map(|number| Reader::come(context, number, seed));
    let readers = try_join_all(coming).await?;
    let reading = readers.into_iter().map(|reader| tokio::spawn(reader.read()));
    let reading = reading.collect();
    let talking = context
        .scenario
        .is_set()
        .then(|| tokio::spawn(scenario::talk(context.clone())));
    Ok(Some(Readers { reading, talking }))
}

impl Readers {
    /// What they were told; waits until they have asked once more after the last message.
    async fn finish(self) -> Result<Vec<Poll>, Error> {
        let mut polls = Vec::new();
        for task in self.reading {
            polls.extend(task.await.map_err(|error| task_failed(&error))??);
        }
        if let Some(talking) = self.talking {
            talking.await.map_err(|error| task_failed(&error))??;
        }
        Ok(polls)
    }
}
