//! Cancel-safe subscribing.
//!
//! UniFFI leaks the result of an async call that is cancelled just as it completes. A leaked [`Entries`] would occupy its
//! channel until the client closes, so this object owns it until the caller takes it synchronously.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::client::{Client, Start};
use crate::entries::Entries;
use crate::failure::Failure;

/// Opens one subscription. Releasing the object ends a subscription that was not taken.
#[derive(Debug, uniffi::Object)]
pub struct Subscriber {
    client: Arc<Client>,
    opened: Mutex<Option<Arc<Entries>>>,
}

#[uniffi::export]
impl Subscriber {
    /// Creates a subscriber without a subscription.
    #[uniffi::constructor]
    pub fn new(client: Arc<Client>) -> Self {
        Self {
            client,
            opened: Mutex::new(None),
        }
    }

    /// Like [`Client::subscribe`].
    pub async fn open(&self, group: String, channel: String, start: Start) -> Result<(), Failure> {
        let entries = self.client.subscribe(group, channel, start).await?;
        *self.opened.lock() = Some(Arc::new(entries));
        Ok(())
    }

    /// Like [`Client::subscribe_after_time`].
    pub async fn open_after_time(&self, group: String, channel: String, ts_ms: u64) -> Result<(), Failure> {
        let entries = self.client.subscribe_after_time(group, channel, ts_ms).await?;
        *self.opened.lock() = Some(Arc::new(entries));
        Ok(())
    }

    /// Hands over the subscription, if it has opened.
    pub fn take(&self) -> Option<Arc<Entries>> {
        self.opened.lock().take()
    }
}
