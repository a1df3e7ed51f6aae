//! A [`LocalStore`] backed by SQLite: the outbox and the offline cache of a device.
//!
//! ```no_run
//! # use std::{path::Path, sync::Arc};
//! # use throng_client::{ClientConfig, UserId};
//! # fn configure(config: ClientConfig) -> Result<ClientConfig, Box<dyn std::error::Error>> {
//! let store = throng_client_sqlite::SqliteStore::open_or_recover(Path::new("ann.db"), &UserId::new("ann")?)?;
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
mod compat;
mod database;
mod error;
mod files;
mod frames;
mod profiles;
mod queue;
mod recovery;
mod schema;
mod sends;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, fs, io};

use throng_client::{
    AnnotatedPage, AnnotationMap, ChannelId, ChannelList, ClientMessageId, Epoch, GroupId, LocalStore, Page,
    PersistedState, Place, Seq, StaleRange, StoreError, StoredSend, Timeline, UnsentMessage, UserId,
};

use database::{Database, Mode, State};
use queue::{Job, Queue};

pub use channels::ENTRIES_MAX;
#[doc(hidden)]
pub use profiles::PROFILES_MAX;
pub use recovery::StoreDamage;

/// A [`LocalStore`] in a SQLite file. A file belongs to one user: use a separate one for each user who signs in on a
/// device.
pub struct SqliteStore {
    queue: Arc<Queue>,
    writer: Option<JoinHandle<()>>,
    send_deadline: Option<Duration>,
    user: UserId,
    mode: Mode,
    files_dir: Option<PathBuf>,
    damage: Arc<OnceLock<StoreDamage>>,
}

impl fmt::Debug for SqliteStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqliteStore").finish_non_exhaustive()
    }
}

fn failed(error: io::Error) -> StoreError {
    StoreError(format!("local store: {error}"))
}

impl SqliteStore {
    /// Opens a user's store, creating the file if needed. Fails if the file belongs to another user, has a newer format or
    /// is damaged. Apps use [`Self::open_or_recover`].
    pub fn open(path: &Path, user: &UserId) -> Result<Self, StoreError> {
        Self::open_as(path, user, Mode::Strict)
    }

    /// Like [`Self::open`], but when the file turns out to be damaged, now or later, it is set aside and replaced by a new
    /// one with the readable part of its outbox; see [`Self::damage`]. A locked or unreadable file is an error, not damage.
    pub fn open_or_recover(path: &Path, user: &UserId) -> Result<Self, StoreError> {
        Self::open_as(path, user, Mode::Recover)
    }

    /// Opens an existing store for another process, such as a notification extension, whether or not the app runs.
    ///
    /// The file is open only during a read, and is never changed. A client on it does not see the outbox, and cannot send.
    pub fn open_read_only(path: &Path, user: &UserId) -> Result<Self, StoreError> {
        Self::open_as(path, user, Mode::ReadOnly)
    }

    /// Deletes a store that is not open, with all its side files, whatever its owner or format. A missing one is no error.
    pub fn delete(path: &Path) -> Result<(), StoreError> {
        files::remove_store(&path.canonicalize().unwrap_or_else(|_| path.to_owned())).map_err(failed)
    }

    /// Writes the queued changes and closes the file for good; later calls fail. Dropping the store does the same, and a
    /// closed client has released the file already.
    pub fn close(&self) -> Result<(), StoreError> {
        self.queue.transition(&|database| {
            let flushed = self.queue.flush(database);
            database.close();
            flushed
        })
    }

    /// The first damage that this store has found. It is also logged as an error.
    pub fn damage(&self) -> Option<StoreDamage> {
        self.damage.get().cloned()
    }

    /// Retries each message for up to `wait`, including time offline, instead of the client's `request_deadline`. The
    /// period of a `send` restarts with each process; that of an `enqueue` does not.
    #[must_use]
    pub fn with_send_deadline(mut self, wait: Duration) -> Self {
        self.send_deadline = Some(wait);
        self
    }

    /// Deletes a channel's cached entries and subscription position. Unacknowledged messages are kept.
    pub fn forget(&self, group: &GroupId, channel: &ChannelId) -> Result<(), StoreError> {
        self.queue
            .with_connection(|connection| channels::remove(connection, group, channel))
    }

    /// Blocks this store's access to SQLite until the guard is dropped, so that a `fork` does not copy a held lock.
    #[doc(hidden)]
    #[must_use]
    pub fn pause(&self) -> impl Sized + '_ {
        self.queue.database()
    }

    fn open_as(path: &Path, user: &UserId, mode: Mode) -> Result<Self, StoreError> {
        let database = Database::open(path, user, mode)?;
        let owned = database.path.as_deref().filter(|_| mode != Mode::ReadOnly);
        let files_dir = owned.map(|path| files::with_suffix(path, files::OUTBOX));
        let damage = Arc::clone(&database.damage);
        let queue = Arc::new(Queue::new(database));
        let writer = std::thread::Builder::new()
            .name("throng-local".to_owned())
            .spawn({
                let queue = Arc::clone(&queue);
                move || queue.run()
            });
        Ok(Self {
            queue,
            writer: Some(writer.map_err(failed)?),
            send_deadline: None,
            user: user.clone(),
            mode,
            files_dir,
            damage,
        })
    }

    fn save(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Option<StaleRange>,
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
        self.queue.push(job)
    }
}

impl Drop for SqliteStore {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::warn!(%error, "cannot write to the local store");
        }
        self.queue.stop();
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the writer thread of the local store has panicked");
        }
    }
}

impl LocalStore for SqliteStore {
    fn load(&self) -> Result<PersistedState, StoreError> {
        self.queue.with_connection(|connection| {
            Ok(PersistedState {
                sends: sends::all(connection, self.mode)?
                    .into_iter()
                    .map(Into::into)
                    .collect(),
                positions: channels::positions(connection)?,
            })
        })
    }

    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError> {
        self.save_unsent(&send.clone().into())
    }

    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        let record = message.encode()?;
        // Ahead of the queued jobs.
        let mut database = self.queue.database();
        database.check_writable()?;
        database.run(&mut |connection| sends::save(connection, message, &record))
    }

    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        self.queue
            .with_connection(|connection| sends::all(connection, self.mode))
    }

    fn remove_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<(), StoreError> {
        self.queue
            .database()
            .run(&mut |connection| sends::remove(connection, group, channel, id))
    }

    fn save_position(&self, position: &Place) -> Result<(), StoreError> {
        self.queue.push(Job::Position(position.clone()))
    }

    fn save_position_at_once(&self, position: &Place) -> Result<(), StoreError> {
        self.queue.write_through(Job::Position(position.clone()))
    }

    fn sends_wait(&self) -> Option<Duration> {
        self.send_deadline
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
        stale: StaleRange,
        page: Page,
    ) -> Result<(), StoreError> {
        self.save(group, channel, Some(stale), page, None)
    }

    fn save_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Option<StaleRange>,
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
            .with_connection(|connection| channels::load_page(connection, group, channel, timeline, before))
    }

    fn epoch(&self, group: &GroupId, channel: &ChannelId) -> Result<Option<Epoch>, StoreError> {
        self.queue
            .with_connection(|connection| channels::epoch(connection, group, channel))
    }

    fn save_checkpoint(&self, checkpoint: &[u8]) -> Result<(), StoreError> {
        self.queue.with_connection(|connection| {
            // A replaced file lacks the hides that the client has already applied, so the next run must check all channels.
            if self.mode == Mode::ReadOnly || self.damage.get().is_some() {
                return Ok(());
            }
            schema::save_meta(connection, "checkpoint", checkpoint)
        })
    }

    fn load_checkpoint(&self) -> Result<Vec<u8>, StoreError> {
        let found = self
            .queue
            .with_connection(|connection| schema::load_meta(connection, "checkpoint"));
        found.map(Option::unwrap_or_default)
    }

    fn save_list(&self, list: &ChannelList) -> Result<(), StoreError> {
        self.queue.set_list(list.clone())
    }

    fn load_list(&self) -> Result<ChannelList, StoreError> {
        self.queue.with_connection(schema::list)
    }

    fn save_profiles(&self, profiles: Vec<(String, Option<String>)>) -> Result<(), StoreError> {
        self.queue.push(Job::Profiles(profiles))
    }

    fn load_profiles(&self, keys: &[String]) -> Result<Vec<Option<String>>, StoreError> {
        self.queue
            .with_connection(|connection| profiles::load(connection, keys))
    }

    fn resume(&self) {
        // It cannot fail: the next operation opens the file.
        let _ = self.queue.transition(&|database| {
            database.resume();
            Ok(())
        });
    }

    fn suspend(&self) -> Result<(), StoreError> {
        self.queue.transition(&|database| {
            let flushed = self.queue.flush(database);
            database.suspend();
            flushed
        })?;
        // Jobs that were queued meanwhile have been left to the writer thread, which no longer runs.
        self.queue.flush(&mut self.queue.database())
    }

    fn erase(&self) -> Result<(), StoreError> {
        self.queue.transition(&|database| database.erase(State::Erased))
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.queue.transition(&|database| database.erase(State::Cleared))
    }

    fn owner(&self) -> Option<&UserId> {
        Some(&self.user)
    }

    fn files_dir(&self) -> Option<&Path> {
        self.files_dir.as_deref()
    }

    fn create_files_dir(&self) -> Result<(), StoreError> {
        // Held, so that the directory cannot come back after an erasure.
        let database = self.queue.database();
        database.check_writable()?;
        match self.files_dir().map(fs::create_dir) {
            Some(Err(error)) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(database.error(error.into()))
            }
            _ => Ok(()),
        }
    }
}
