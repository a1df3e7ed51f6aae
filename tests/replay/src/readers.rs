//! Users who read on two devices while others talk: to random places of random channels, now and then back, at an edge for each device. A
//! device goes away for random parts of the trace and comes back at another edge. After each turn both devices ask what is unread, and for
//! what has changed in their lists of all channels; both must be told the same.
//!
//! What they were told is judged when everything is acked ([`verdict`]): only then is it known what the logs had.

mod acts;
mod ask;
pub mod ledger;
mod place;
mod reader;
pub mod recount;
pub mod scene;
mod tally;
pub mod verdict;

use std::sync::Arc;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use tokio::task::JoinHandle;

use self::ask::Heard;
use self::reader::Reader;
use self::recount::Mentioned;
use super::died;
use super::stage::Stage;
use crate::Error;

/// Users who read. A few are enough for reports of several users to meet at an edge, and cost nothing beside hundreds of senders.
const READERS: usize = 4;

/// The readers at work, and whoever plays the cases.
#[derive(Debug)]
pub struct Readers {
    reading: Vec<JoinHandle<Result<Vec<Heard>, Error>>>,
    talking: Option<JoinHandle<Result<(), Error>>>,
}

/// One message in so many mentions one of the readers, where nothing else decides whom messages mention.
const MENTIONS_ONE_IN: u32 = 50;

/// Which reader the message at a place of the trace mentions.
pub fn mentioned_at(seed: u64, place: usize) -> Mentioned {
    let place = (place as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut random = StdRng::seed_from_u64(seed ^ 0x00e2_a710 ^ place);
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
pub async fn start(stage: &Arc<Stage>, seed: u64) -> Result<Option<Readers>, Error> {
    if !stage.host.counts_unread().await {
        let what = "this cluster does not count what is unread until its upgrade is finished";
        if stage.scene.is_set() {
            let next = "finish it with `throng ctl upgrade finish`, or leave the flag out";
            return Err(Error::new(what, "--unread-cases", next));
        }
        stage.host.note(&format!("nobody reads: {what}"));
        return Ok(None);
    }
    if stage.scene.is_set() {
        scene::set(stage).await?;
    }
    let coming = (0..READERS).map(|number| Reader::come(stage, number, seed));
    let readers = try_join_all(coming).await?;
    let reading = readers.into_iter().map(|reader| tokio::spawn(reader.read()));
    let reading = reading.collect();
    let talking = stage
        .scene
        .is_set()
        .then(|| tokio::spawn(scene::talk(stage.clone())));
    Ok(Some(Readers { reading, talking }))
}

impl Readers {
    /// What they were told; waits until they have asked once more after the last message.
    async fn finish(self) -> Result<Vec<Heard>, Error> {
        let mut heard = Vec::new();
        for task in self.reading {
            heard.extend(task.await.map_err(|error| died(&error))??);
        }
        if let Some(talking) = self.talking {
            talking.await.map_err(|error| died(&error))??;
        }
        Ok(heard)
    }
}
