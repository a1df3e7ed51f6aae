//! The edge's copy of the suspensions, which follows their change log.

use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::suspensions::{SuspendedUsers, SuspensionRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use throng_protocol::rpc;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, timeout_at};

use crate::rejection::Rejection;
use crate::upstream::{Deadline, Upstream};

#[derive(Debug)]
pub(crate) struct Suspensions {
    upstream: Arc<Upstream>,
    state: Mutex<State>,
    /// The start of the last complete refresh. A refresh holds the lock, so that concurrent callers share the next one.
    refreshed: AsyncMutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct State {
    users: SuspendedUsers,
    /// The users with a change that [`Suspensions::take_changed`] has not returned yet.
    changed: Vec<UserNumber>,
    /// Whether the edge has caught up with the log since it started.
    is_loaded: bool,
}

impl Suspensions {
    pub fn new(upstream: Arc<Upstream>) -> Self {
        Self {
            upstream,
            state: Mutex::default(),
            refreshed: AsyncMutex::default(),
        }
    }

    /// The end of a user's suspension, as of the last refresh.
    pub fn until_ms(&self, number: UserNumber, now_ms: u64) -> Option<u64> {
        self.state.lock().users.until_ms(number, now_ms)
    }

    /// Refuses the login of a suspended user. It refreshes the copy before that, so a user can log in as soon as the suspension is lifted.
    pub async fn check(&self, number: UserNumber, now_ms: u64, deadline: Deadline) -> Result<(), Rejection> {
        let is_loaded = self.state.lock().is_loaded;
        if is_loaded && self.until_ms(number, now_ms).is_none() {
            return Ok(());
        }
        let _ = timeout_at(deadline.at(), self.refresh()).await;
        let state = self.state.lock();
        if !state.is_loaded {
            return Err(Rejection::unavailable(
                "the list of suspended users could not be read in time",
            ));
        }
        let refusal = state.users.refusal(number, now_ms);
        refusal.map_or(Ok(()), |text| Err(Rejection::new(Code::Suspended, text)))
    }

    /// Reads the changes that a core node had when this was called. After a failure, the copy stays as it is.
    pub async fn refresh(&self) {
        let called = Instant::now();
        let mut refreshed = self.refreshed.lock().await;
        if refreshed.is_some_and(|started| started > called) {
            return;
        }
        let started = Instant::now();
        loop {
            let after = self.state.lock().users.position();
            let request = rpc!(SuspensionRequest::Changes { after });
            let page = match self.upstream.call_any(&request, Deadline::start()).await {
                Ok(page) => page,
                // A cluster with nodes of an older release has suspended no user.
                Err(error) if error.unsupported => break,
                Err(error) => return tracing::trace!(%error, "cannot poll for suspended users"),
            };
            let mut state = self.state.lock();
            state.users.apply(&page);
            if state.is_loaded {
                state
                    .changed
                    .extend(page.changes.iter().map(|(_, number, _)| *number));
            }
            if !page.has_more {
                break;
            }
        }
        self.state.lock().is_loaded = true;
        *refreshed = Some(started);
    }

    /// The users whose suspension has changed since the last call.
    pub fn take_changed(&self) -> Vec<UserNumber> {
        std::mem::take(&mut self.state.lock().changed)
    }
}
