//! Channel lists of the Rust SDK.

use std::time::Duration;

use throng_client::{ChannelList, Client, ListRow};
use tokio::time::timeout;

use super::Room;

/// After this time without an update the fresh list is read again: channels are created, and users erased, in the background.
const RECHECK: Duration = Duration::from_secs(2);

pub async fn fresh_list(client: &Client) -> ChannelList {
    let mut list = ChannelList::default();
    client.refresh_list(&mut list).await.expect("answered");
    list
}

/// A list that its client keeps current while one of the methods waits.
pub struct LiveList {
    pub client: Client,
    pub list: ChannelList,
    /// How long an update may take.
    pub patience: Duration,
}

impl LiveList {
    pub fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            list: ChannelList::default(),
            patience: Duration::from_secs(30),
        }
    }

    /// Waits for the first response, or the next change.
    pub async fn changed(&mut self) {
        self.client.list_changed(&mut self.list).await.expect("answered");
    }

    pub async fn until(&mut self, holds: impl Fn(&ChannelList) -> bool) {
        let patience = self.patience;
        let wait = async {
            while !holds(&self.list) {
                self.changed().await;
            }
        };
        assert!(timeout(patience, wait).await.is_ok(), "{:#?}", self.list);
    }

    /// Waits until a channel has a row that meets a condition.
    pub async fn until_row(&mut self, room: &Room, holds: impl Fn(&ListRow) -> bool) {
        let has_row = |list: &ChannelList| list.get(&room.group, &room.channel).is_some_and(&holds);
        self.until(has_row).await;
    }

    pub async fn until_removed(&mut self, room: &Room) {
        let is_removed = |list: &ChannelList| list.get(&room.group, &room.channel).is_none();
        self.until(is_removed).await;
    }

    /// Waits until this list has the same rows as a fresh one of `reader`, and both meet a condition.
    pub async fn converge(&mut self, reader: &Client, step: &str, holds: impl Fn(&ChannelList) -> bool) {
        let (patience, mut fresh) = (self.patience, ChannelList::default());
        let wait = async {
            loop {
                fresh = fresh_list(reader).await;
                if fresh.rows().eq(self.list.rows()) && holds(&fresh) && holds(&self.list) {
                    return;
                }
                let _ = timeout(RECHECK, self.changed()).await;
            }
        };
        let converged = timeout(patience, wait).await;
        assert!(
            converged.is_ok(),
            "{step}: live {:#?}, fresh {fresh:#?}",
            self.list
        );
    }
}
