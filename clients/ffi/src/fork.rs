//! Per-process state and `fork` safety.
//!
//! A child inherits memory but no threads, so it gets its own runtime and never touches the parent's. A language layer
//! calls [`pause_for_fork`] before forking, and neither uses nor frees the parent's objects in the child.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use throng_client_sqlite::SqliteStore;
use tokio::runtime::Handle;

use crate::failure::Failure;
use crate::logs::Logs;

/// How long a fork waits for the pause, and how long the pause lasts at most. A write to a store may take a second.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The state of one process. A child appends its own, because a lock around a shared one could be inherited while held.
#[derive(Default)]
pub(crate) struct Process {
    id: u32,
    pub(crate) runtime: OnceLock<Result<Handle, String>>,
    pub(crate) logs: Logs,
    /// The open stores, with their canonical paths.
    stores: Mutex<Vec<(PathBuf, Weak<SqliteStore>)>>,
    /// The files that an ancestor had open when it forked.
    inherited: Vec<PathBuf>,
    child: OnceLock<Box<Self>>,
}

impl Process {
    pub(crate) fn current() -> &'static Self {
        static FIRST: OnceLock<Process> = OnceLock::new();
        let id = std::process::id();
        let mut last = FIRST.get_or_init(|| Self {
            id,
            ..Self::default()
        });
        while let Some(child) = last.child.get() {
            last = child;
        }
        if last.id == id {
            return last;
        }
        last.child.get_or_init(|| {
            let mut inherited = last.inherited.clone();
            if let Ok(stores) = last.stores.try_lock() {
                let open = stores.iter().filter(|(_, store)| store.strong_count() > 0);
                inherited.extend(open.map(|(path, _)| path.clone()));
            }
            Box::new(Self {
                id,
                inherited,
                ..Self::default()
            })
        })
    }

    /// Opens a store, unless its file was open at a fork: SQLite would rely on file locks that only the parent holds, and could lose data.
    pub(crate) fn open_store(
        &self,
        path: &Path,
        open: impl FnOnce() -> Result<SqliteStore, Failure>,
    ) -> Result<Arc<SqliteStore>, Failure> {
        let canonical = || path.canonicalize().unwrap_or_else(|_| path.to_owned());
        if self.inherited.contains(&canonical()) {
            let detail = format!(
                "{} was open in the parent process at the fork: give the child a store of its own, or open it only after the fork",
                path.display()
            );
            return Err(Failure::Wrong { detail });
        }
        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        let store = Arc::new(open()?);
        stores.retain(|(_, store)| store.strong_count() > 0);
        stores.push((canonical(), Arc::downgrade(&store)));
        Ok(store)
    }

    fn open_stores(&self) -> Vec<Arc<SqliteStore>> {
        let stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        stores.iter().filter_map(|(_, store)| store.upgrade()).collect()
    }
}

// A guard during which the library's threads are paused.
#[derive(Debug, uniffi::Object)]
pub struct Paused {
    resume: SyncSender<()>,
}

#[uniffi::export]
impl Paused {
    // Resumes the threads. Call it in the parent only.
    pub fn resume(&self) {
        // The receiver is gone if there was nothing to pause.
        let _ = self.resume.try_send(());
    }
}

// Pauses the library's threads at a point where they hold no process-wide lock, such as SQLite's, which the child
// could never release.
#[uniffi::export]
pub fn pause_for_fork() -> Paused {
    let process = Process::current();
    let (resume, resumed) = sync_channel(1);
    if let Some(Ok(runtime)) = process.runtime.get() {
        let (paused_tx, paused) = sync_channel(1);
        // It blocks the runtime's only thread on purpose.
        runtime.spawn(async move {
            let stores = process.open_stores();
            let _guards: Vec<_> = stores.iter().map(|store| store.pause()).collect();
            if paused_tx.send(()).is_ok() {
                let _ = resumed.recv_timeout(PAUSE_MAX);
            }
        });
        let _ = paused.recv_timeout(PAUSE_MAX);
    }
    Paused { resume }
}
