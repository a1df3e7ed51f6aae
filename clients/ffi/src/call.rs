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
use crate::failure::Failure;
use crate::requests::{Answer, Request, carry_out};

/// A queued request.
#[derive(uniffi::Object)]
pub struct Call {
    /// `None` once it has been awaited.
    answer: Mutex<Option<BoxFuture<'static, Result<Answer, Failure>>>>,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

impl Call {
    pub(crate) fn begin(session: Arc<Session>, request: Request) -> Self {
        let mut answer = async move { carry_out(&session.client, request).await }.boxed();
        // The first poll queues the request.
        if let Some(outcome) = (&mut answer).now_or_never() {
            answer = ready(outcome).boxed();
        }
        Self {
            answer: Mutex::new(Some(answer)),
        }
    }
}

#[uniffi::export]
impl Call {
    /// Waits for the response; can be called once. Cancelling the wait does not cancel the request.
    pub async fn answer(&self) -> Result<Answer, Failure> {
        let answer = self.answer.lock().take();
        let twice = || Failure::Wrong {
            detail: "the response has already been awaited".to_owned(),
        };
        answer.ok_or_else(twice)?.await
    }
}
