//! A member who follows every channel and keeps reading old pages. That audits the history while it is sealed, erased and moved, and
//! it fills an edge's caches before the calm level of memory is measured.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use throng_client::{ChannelId, Class, Client, Direction, From, GroupId, Seq};
use tokio::time::{MissedTickBehavior, interval};

use super::community::{GROUP, sha256};
use crate::audit::Line;

/// The pages of a day, whatever its length.
const PAGES: u32 = 7_200;
const PAGE: usize = 50;

/// The log of each channel after the import.
pub(super) type History = Arc<BTreeMap<String, Vec<Line>>>;

/// Returns only if a page is wrong or refused for good. The messages of `erased` may be empty.
pub(super) async fn run(
    client: Client,
    history: History,
    erased: String,
    day: Duration,
    seed: u64,
) -> Result<()> {
    let (group, mut subscriptions) = (GroupId::new(GROUP)?, Vec::new());
    client.join(&group).await?;
    for channel in history.keys() {
        let mut live = client
            .subscribe(&group, &ChannelId::new(channel)?, From::Head)
            .await?;
        subscriptions.push(async move { while live.recv().await.is_some() {} });
    }
    let follow = async { Ok(join_all(subscriptions).await) };
    tokio::try_join!(follow, scroll(&client, &history, &erased, day / PAGES, seed)).map(drop)
}

async fn scroll(client: &Client, history: &History, erased: &str, pace: Duration, seed: u64) -> Result<()> {
    let pages = history
        .iter()
        .flat_map(|(channel, log)| log.chunks(PAGE).map(move |page| (channel, page)));
    let (pages, mut random, mut pace) = (Vec::from_iter(pages), StdRng::seed_from_u64(seed), interval(pace));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let (channel, lines) = pages[random.random_range(0..pages.len())];
        let (group, name, after) = (
            GroupId::new(GROUP)?,
            ChannelId::new(channel)?,
            Seq(lines[0].seq - 1),
        );
        let page = match client
            .history(&group, &name, after, Direction::After, lines.len() as u32)
            .await
        {
            Err(error) if error.class == Class::Retryable => continue,
            page => page.context("reading the history")?,
        };
        ensure!(!page.entries.is_empty(), "{channel} has nothing after {after:?}");
        for (entry, line) in page.entries.iter().zip(lines) {
            let is_erased = entry.body.is_empty() && line.sender.as_deref() == Some(erased);
            let is_right = entry.seq.0 == line.seq && (line.hash == Some(sha256(&entry.body)) || is_erased);
            ensure!(
                is_right,
                "{channel}: the imported {line:?} is served as {entry:?}"
            );
        }
    }
}
