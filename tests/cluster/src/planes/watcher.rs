//! A member who keeps a live list and the load's channels open through all outages.

use std::sync::Arc;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use throng_client::{ChannelId, ChannelList, Client, From, GroupId};
use tokio::task::JoinSet;

use super::Report;
use crate::deployment::eventually;
use crate::ledger::{Ledger, Reader};
use crate::load::GROUP;

pub struct Watcher {
    client: Client,
    list: Arc<Mutex<ChannelList>>,
    readers: Vec<Arc<Mutex<Reader>>>,
    tasks: JoinSet<()>,
}

impl Watcher {
    pub async fn start(client: Client, channels: &[ChannelId]) -> Result<Self> {
        let mut watcher = Self {
            client,
            list: Arc::default(),
            readers: Vec::new(),
            tasks: JoinSet::new(),
        };
        let (mut live, list) = (watcher.client.channel_list()?, Arc::clone(&watcher.list));
        watcher.tasks.spawn(async move {
            while live.changed().await.is_ok() {
                list.lock().clone_from(live.list());
            }
        });
        let group = GroupId::new(GROUP)?;
        for channel in channels {
            let mut subscription = watcher.client.subscribe(&group, channel, From::Start).await?;
            let reader = Arc::<Mutex<Reader>>::default();
            watcher.readers.push(Arc::clone(&reader));
            watcher.tasks.spawn(async move {
                while let Some(delivery) = subscription.recv().await {
                    reader.lock().take(delivery.seq.0, delivery.client_message_id.0);
                }
            });
        }
        Ok(watcher)
    }

    /// Waits until all acked messages have arrived and the live list equals a fresh one.
    pub async fn settle(&self, ledger: &Ledger) -> Result<()> {
        eventually(async || {
            for (channel, reader) in self.readers.iter().enumerate() {
                let missing = reader.lock().lost(&ledger.of(channel));
                ensure!(missing == 0, "a subscriber lacks {missing} messages");
            }
            let fresh = fresh_list(&self.client).await?;
            let live = self.list.lock();
            ensure!(
                is_current(&live, &fresh),
                "a live list is {live:?}, a fresh one {fresh:?}"
            );
            Ok(())
        })
        .await
    }

    /// Adds the faults of its subscriptions to the report.
    pub fn count(&self, ledger: &Ledger, report: &mut Report) {
        for (channel, reader) in self.readers.iter().enumerate() {
            let reader = reader.lock();
            report.lost += reader.lost(&ledger.of(channel));
            report.doubled += reader.doubled();
            report.reordered += reader.reordered();
        }
    }
}

/// Loads a complete list from scratch.
pub async fn fresh_list(client: &Client) -> Result<ChannelList> {
    let mut list = ChannelList::default();
    client.refresh_list(&mut list).await?;
    Ok(list)
}

/// Whether a list is complete and equals a fresh one.
pub fn is_current(list: &ChannelList, fresh: &ChannelList) -> bool {
    !list.is_partial()
        && list
            .rows()
            .all(|(group, row)| !list.is_stale(group, &row.channel))
        && list.rows().eq(fresh.rows())
        && list.badge() == fresh.badge()
}
