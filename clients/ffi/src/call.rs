//! A request that is enqueued synchronously, which preserves call order.
//!
//! Kotlin and Swift may resume a suspending function on any thread of a pool, so two async requests could reach the
//! client in either order.

use std::fmt;
use std::future::ready;
use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;

use crate::client::Session;
use crate::command::{Command, Reply};
use crate::execute::{Outcome, execute};
use crate::failure::Failure;
use crate::inside::in_context;
use crate::requests::{Answer, Request};

/// A queued request.
#[derive(uniffi::Object)]
pub struct Call {
    /// `None` once it has been awaited.
    reply: Mutex<Option<BoxFuture<'static, Outcome>>>,
    /// The name after which the [`Answer`] to a listing [`Request`] starts.
    after: Option<String>,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

impl Call {
    pub(crate) fn submit(session: Arc<Session>, command: Command) -> Self {
        let mut reply = in_context(async move { execute(&session, command).await }.boxed()).boxed();
        // The first poll queues the request.
        if let Some(outcome) = (&mut reply).now_or_never() {
            reply = ready(outcome).boxed();
        }
        Self {
            reply: Mutex::new(Some(reply)),
            after: None,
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
    /// Waits for the reply; can be called once. Cancelling the wait does not cancel a queued request.
    pub async fn reply(&self) -> Result<Reply, Failure> {
        let reply = self.reply.lock().take();
        let twice = || Failure::Wrong {
            detail: "the response has already been awaited".to_owned(),
        };
        reply.ok_or_else(twice)?.await
    }

    /// Like [`Self::reply`], for a [`Request`].
    pub async fn answer(&self) -> Result<Answer, Failure> {
        Answer::new(self.reply().await?, self.after.as_deref())
    }
}
