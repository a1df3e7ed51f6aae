//! Cancel-safe subscribing.
//!
//! UniFFI leaks the result of an async call that is cancelled just as it completes. A leaked [`Entries`] would occupy its
//! channel until the client closes, so this object owns it until the caller takes it synchronously.

use std::sync::Arc;

use parking_lot::Mutex;
use throng_client::{From, Ts};

use crate::client::{Client, Start};
use crate::entries::Entries;
use crate::failure::Failure;

// Opens one subscription. Releasing the object ends a subscription that was not taken.
#[derive(Debug, uniffi::Object)]
pub struct Subscriber {
    client: Arc<Client>,
    allow_skip: bool,
    opened: Mutex<Option<Arc<Entries>>>,
}

#[uniffi::export]
impl Subscriber {
    // Creates a subscriber without a subscription. With `allow_skip`, the edge may skip entries of a hot channel.
    #[uniffi::constructor]
    pub fn new(client: Arc<Client>, allow_skip: bool) -> Self {
        Self {
            client,
            allow_skip,
            opened: Mutex::new(None),
        }
    }

    // Like [`Client::subscribe`].
    pub async fn open(&self, group: String, channel: String, start: Start) -> Result<(), Failure> {
        self.open_from(&group, &channel, start.native()).await
    }

    // Subscribes to the entries after a time in Unix milliseconds.
    pub async fn open_after_time(&self, group: String, channel: String, ts_ms: u64) -> Result<(), Failure> {
        self.open_from(&group, &channel, From::Ts(Ts::end_of_millis(ts_ms)))
            .await
    }

    // Hands over the subscription, if it has opened.
    pub fn take(&self) -> Option<Arc<Entries>> {
        self.opened.lock().take()
    }
}

impl Subscriber {
    async fn open_from(&self, group: &str, channel: &str, from: From) -> Result<(), Failure> {
        let entries = self
            .client
            .subscribe_from(group, channel, from, self.allow_skip)
            .await?;
        *self.opened.lock() = Some(Arc::new(entries));
        Ok(())
    }
}
