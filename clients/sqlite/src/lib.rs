//! A [`LocalStore`] backed by SQLite: the outbox and the offline cache of a device.
//!
//! ```no_run
//! # use std::{path::Path, sync::Arc};
//! # use throng_client::{ClientConfig, UserId};
//! # fn configure(config: ClientConfig) -> Result<ClientConfig, Box<dyn std::error::Error>> {
//! let store = throng_client_sqlite::SqliteStore::open(Path::new("ann.db"), &UserId::new("ann")?)?;
//! Ok(ClientConfig { store: Arc::new(store), ..config })
//! # }
//! ```
//!
//! A message is written to the file before it is sent, and a removal before it is displayed. All other writes are batched
//! by a background thread; anything that a crash loses is fetched again.
//!
//! The crate stores log entries and does not interpret them: a [`Timeline`] applies changes to messages.
#![warn(missing_docs)]

mod channels;
mod frames;
mod queue;
mod schema;
mod sends;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use throng_client::{
    AnnotatedPage, AnnotationMap, ChannelId, ChannelList, ClientMessageId, Epoch, GroupId, LocalStore, Page,
    Place, Seq, Stale, StoreError, Stored, StoredSend, Timeline, UnsentMessage, UserId,
};

use queue::{Job, Queue};

pub use channels::ENTRIES_MAX;

/// A [`LocalStore`] in a SQLite file. A file belongs to one user: use a separate one for each user who signs in on a
/// device.
pub struct SqliteStore {
    queue: Arc<Queue>,
    writer: Option<JoinHandle<()>>,
    sends_wait: Option<Duration>,
}

impl fmt::Debug for SqliteStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqliteStore").finish_non_exhaustive()
    }
}

fn failed(error: impl fmt::Display) -> StoreError {
    StoreError(format!("local store: {error}"))
}

impl SqliteStore {
    /// Opens a user's store, creating the file if needed. Fails if the file belongs to another user or has a newer
    /// format.
    pub fn open(path: &Path, user: &UserId) -> Result<Self, StoreError> {
        let connection = schema::open(path, user)?;
        let queue = Arc::new(Queue::new(connection));
        let writer = std::thread::Builder::new()
            .name("throng-local".to_owned())
            .spawn({
                let queue = Arc::clone(&queue);
                move || queue.run()
            });
        Ok(Self {
            queue,
            writer: Some(writer.map_err(failed)?),
            sends_wait: None,
        })
    }

    /// Retries each message for up to `wait`, including time offline, instead of the client's `request_deadline`. The
    /// period restarts with each process.
    #[must_use]
    pub fn let_sends_wait(mut self, wait: Duration) -> Self {
        self.sends_wait = Some(wait);
        self
    }

    /// Deletes a channel's cached entries and subscription position. Unacknowledged messages are kept.
    pub fn forget(&self, group: &GroupId, channel: &ChannelId) -> Result<(), StoreError> {
        self.queue
            .with(|connection| channels::forget(connection, group, channel))
    }

    /// Blocks this store's access to SQLite until the guard is dropped, so that a `fork` does not copy a held lock.
    #[doc(hidden)]
    #[must_use]
    pub fn pause(&self) -> impl Sized + '_ {
        self.queue.connection()
    }

    fn save(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Option<Stale>,
        page: Page,
        annotations: Option<AnnotationMap>,
    ) -> Result<(), StoreError> {
        let only_removes = stale.is_none() && page.entries.is_empty() && page.oldest > Seq(1);
        let job = Job::Page {
            group: group.clone(),
            channel: channel.clone(),
            stale,
            page,
            annotations,
        };
        if only_removes {
            return self.queue.write_through(job);
        }
        self.queue.push(job);
        Ok(())
    }
}

impl Drop for SqliteStore {
    fn drop(&mut self) {
        self.queue.close();
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the writer thread of the local store has panicked");
        }
    }
}

impl LocalStore for SqliteStore {
    fn load(&self) -> Result<Stored, StoreError> {
        self.queue.with(|connection| {
            Ok(Stored {
                sends: sends::all(connection)?.into_iter().map(Into::into).collect(),
                positions: channels::positions(connection)?,
            })
        })
    }

    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError> {
        self.save_unsent(&send.clone().into())
    }

    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        self.queue.at_once(|connection| sends::save(connection, message))
    }

    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        self.queue.with(sends::all)
    }

    fn remove_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<(), StoreError> {
        self.queue
            .at_once(|connection| sends::remove(connection, group, channel, id))
    }

    fn save_position(&self, place: &Place) -> Result<(), StoreError> {
        self.queue.push(Job::Position(place.clone()));
        Ok(())
    }

    fn save_position_at_once(&self, place: &Place) -> Result<(), StoreError> {
        let job = Job::Position(place.clone());
        self.queue.with(|connection| channels::write(connection, &job))
    }

    fn sends_wait(&self) -> Option<Duration> {
        self.sends_wait
    }

    fn keeps_entries(&self) -> bool {
        true
    }

    fn save_page(&self, group: &GroupId, channel: &ChannelId, page: Page) -> Result<(), StoreError> {
        self.save(group, channel, None, page, None)
    }

    fn save_changes(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Stale,
        page: Page,
    ) -> Result<(), StoreError> {
        self.save(group, channel, Some(stale), page, None)
    }

    fn save_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Option<Stale>,
        page: AnnotatedPage,
    ) -> Result<(), StoreError> {
        self.save(group, channel, stale, page.page, Some(page.annotations))
    }

    fn save_hidden(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        epoch: Epoch,
        seqs: &[Seq],
    ) -> Result<(), StoreError> {
        self.queue.write_through(Job::Hidden {
            group: group.clone(),
            channel: channel.clone(),
            epoch,
            seqs: seqs.to_vec(),
        })
    }

    fn fill(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        before: Seq,
    ) -> Result<(), StoreError> {
        self.queue
            .with(|connection| channels::fill(connection, group, channel, timeline, before))
    }

    fn epoch(&self, group: &GroupId, channel: &ChannelId) -> Result<Option<Epoch>, StoreError> {
        self.queue
            .with(|connection| channels::epoch(connection, group, channel))
    }

    fn save_checkpoint(&self, checkpoint: &[u8]) -> Result<(), StoreError> {
        self.queue
            .with(|connection| schema::save_about(connection, "checkpoint", checkpoint))
    }

    fn load_checkpoint(&self) -> Result<Vec<u8>, StoreError> {
        let found = self
            .queue
            .with(|connection| schema::about(connection, "checkpoint"));
        found.map(Option::unwrap_or_default)
    }

    fn save_list(&self, list: &ChannelList) -> Result<(), StoreError> {
        self.queue.put_list(list.clone());
        Ok(())
    }

    fn load_list(&self) -> Result<ChannelList, StoreError> {
        self.queue.with(schema::list)
    }
}
