//! Read receipts.

use std::collections::HashMap;

use throng_client::{Client, Position, Receipts};
use tokio::sync::watch;

use crate::command::Reply;
use crate::execute::Outcome;
use crate::failure::Failure;
use crate::types::Place;

// A watch of a channel's read receipts. Releasing the object ends it.
#[derive(Debug, uniffi::Object)]
pub struct LiveReceipts {
    // Nothing once it has ended.
    live: watch::Sender<Option<throng_client::LiveReceipts>>,
}

impl LiveReceipts {
    pub(crate) fn new(live: throng_client::LiveReceipts) -> Self {
        let live = watch::Sender::new(Some(live));
        Self { live }
    }
}

#[uniffi::export]
impl LiveReceipts {
    // Returns the last read entry by user, as soon as that differs from `last`. An error is final. Cancel-safe.
    pub async fn next(
        &self,
        last: Option<HashMap<String, Place>>,
    ) -> Result<HashMap<String, Place>, Failure> {
        let mut open = self.live.subscribe();
        let mut live = open.borrow().clone().ok_or_else(|| Failure::closed("watch"))?;
        loop {
            let current = by_user(&live.current());
            if last.as_ref() != Some(&current) {
                return Ok(current);
            }
            tokio::select! {
                _ = open.changed() => return Err(Failure::closed("watch")),
                changed = live.changed() => changed?,
            }
        }
    }

    // Ends the watch, and fails any pending `next`.
    pub fn end(&self) {
        self.live.send_replace(None);
    }
}

impl From<Receipts> for Reply {
    fn from(source: Receipts) -> Self {
        let receipts = by_user(&source);
        Self::FoundReceipts { receipts }
    }
}

fn by_user(receipts: &Receipts) -> HashMap<String, Place> {
    let epoch = receipts.epoch;
    let position = |seq| Place::from(Position { epoch, seq });
    let read = receipts.read.iter();
    read.map(|(user, seq)| (user.to_string(), position(*seq)))
        .collect()
}

pub(crate) async fn share(client: &Client, change: Option<bool>) -> Outcome {
    let state = match change {
        Some(sharing) => client.share_receipts(sharing).await?,
        None => client.receipt_sharing().await?,
    };
    let enabled = state.enabled;
    let sharing = state.sharing;
    Ok(Reply::FoundSharing { enabled, sharing })
}
