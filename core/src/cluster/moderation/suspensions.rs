//! This node's copy of the suspensions, which follows the change log in its replica of the meta shard.

use std::sync::atomic::{AtomicBool, Ordering};

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::suspensions::SuspendedUsers;
use throng_protocol::ids::{Ts, UserNumber};
use throng_protocol::placement::META_SHARD;
use throng_state::query::suspensions as stored;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::limits::SUSPENSION_PEERS_TIMEOUT;
use crate::shard::ShardHost;
use crate::shard::replica::Replica;

#[derive(Debug, Default)]
pub(crate) struct Suspensions {
    users: watch::Sender<SuspendedUsers>,
    /// Whether any user was ever suspended. If none was, a message takes no lock here.
    is_used: AtomicBool,
}

impl Suspensions {
    /// The error message for a suspended user; `None` for any other.
    pub fn refusal(&self, number: UserNumber, now_ms: u64) -> Option<String> {
        let is_used = self.is_used.load(Ordering::Relaxed);
        is_used.then(|| self.users.borrow().refusal(number, now_ms))?
    }

    /// Waits a bounded time until the change at a position is loaded.
    pub async fn await_position(&self, position: Ts) {
        let mut users = self.users.subscribe();
        let _ = timeout(
            SUSPENSION_PEERS_TIMEOUT,
            users.wait_for(|users| users.position() >= position),
        )
        .await;
    }

    /// Loads the stored suspensions, before the node accepts requests.
    pub fn load(&self, shards: &ShardHost) {
        if let Some(meta) = shards.get(META_SHARD) {
            // A failed read has stopped the replica and logged the reason.
            let _ = self.catch_up(&meta);
        }
    }

    /// Follows the log until the meta replica stops.
    pub(super) async fn watch_changes(&self, shards: &ShardHost) {
        let Some(meta) = shards.get(META_SHARD) else {
            return;
        };
        let mut applied = meta.watch_applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() && self.catch_up(&meta).is_ok() {}
    }

    fn catch_up(&self, meta: &Replica) -> Result<(), Refusal> {
        loop {
            let after = self.users.borrow().position();
            let page = meta.read_blocking(|view| stored::changes(view, after))?;
            if page.changes.is_empty() {
                return Ok(());
            }
            self.is_used.store(true, Ordering::Relaxed);
            self.users.send_modify(|users| users.apply(&page));
        }
    }
}
