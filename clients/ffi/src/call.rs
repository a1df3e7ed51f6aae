//! A request that is enqueued synchronously, which preserves call order.
//!
//! Kotlin and Swift may resume a suspending function on any thread of a pool, so two async requests could reach the
//! client in either order.

use std::fmt;
use std::future::ready;
use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::client::Session;
use crate::command::{Command, Reply};
use crate::execute::{Outcome, execute};
use crate::failure::Failure;
use crate::requests::{Answer, Request};
use crate::runtime::{in_context, on_runtime};

// A queued request.
#[derive(uniffi::Object)]
pub struct Call {
    // `None` once it has been awaited.
    reply: Mutex<Option<BoxFuture<'static, Outcome>>>,
    // The name after which the [`Answer`] to a listing [`Request`] starts.
    after: Option<String>,
    aborted: CancellationToken,
    _session: Arc<Session>,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

impl Call {
    pub(crate) fn submit(session: Arc<Session>, command: Command) -> Self {
        let (starts_on_disk, copy) = (command.starts_on_disk(), session.without_tokens());
        let mut reply = in_context(async move { execute(&copy, command).await }.boxed()).boxed();
        // The first poll queues the request. The caller may be a UI thread, which must not wait for the disk.
        if !starts_on_disk && let Some(outcome) = (&mut reply).now_or_never() {
            reply = ready(outcome).boxed();
        }
        Self {
            reply: Mutex::new(Some(reply)),
            after: None,
            aborted: CancellationToken::new(),
            _session: session,
        }
    }

    pub(crate) fn begin(session: Arc<Session>, request: Request) -> Self {
        Self {
            after: request.after(),
            ..Self::submit(session, request.into())
        }
    }
}

#[uniffi::export]
impl Call {
    // Waits for the reply; can be called once. Cancelling the wait does not cancel a queued request.
    pub async fn reply(&self) -> Result<Reply, Failure> {
        let reply = self.reply.lock().take();
        let reply = reply.ok_or_else(|| Failure::misuse("the response has already been awaited"))?;
        // On the runtime, because many responses are written to the local store.
        let outcome = self.aborted.run_until_cancelled(on_runtime(reply)).await;
        outcome.ok_or_else(|| Failure::closed("call"))??
    }

    // Fails the wait for the reply, for a language that cannot cancel it. It ends a flush, but no queued request.
    pub fn abort(&self) {
        self.aborted.cancel();
    }

    // Like [`Self::reply`], for a [`Request`].
    pub async fn answer(&self) -> Result<Answer, Failure> {
        Answer::new(self.reply().await?, self.after.as_deref())
    }
}
