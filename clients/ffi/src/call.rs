//! A request that takes its place in the order of calls before anything is awaited.
//!
//! Kotlin and Swift may continue a suspending function on any thread of a pool, so two requests could reach the client in either order.

use std::fmt;
use std::future::ready;
use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;

use crate::client::Session;
use crate::failure::Failure;
use crate::requests::{Answer, Request, carry_out};

/// A request that has been queued.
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
    /// Waits for the answer, once. Cancelling the wait does not cancel the request.
    pub async fn answer(&self) -> Result<Answer, Failure> {
        let answer = self.answer.lock().take();
        let twice = || Failure::Wrong {
            detail: "the answer has been awaited already".to_owned(),
        };
        answer.ok_or_else(twice)?.await
    }
}
