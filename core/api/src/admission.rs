//! Admission control for authenticated calls: bulkheads between apps and classes of calls, and an adaptive concurrency limit.
//!
//! Each call occupies a connection, so a class may take only a fraction of the calls that are still free (dynamic thresholds). The
//! concurrency limit covers whole calls, because shedding one of a call's cluster requests would waste the others.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::Request;
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;
use throng_protocol::fair::{Flow, Priority};
use throng_protocol::ids::{AppId, GroupId};
use throng_transport::overload::{Overloads, Queue};
use throng_transport::{AdaptiveGate, Feedback, Ticket};

use crate::call_limit::is_exempt;
use crate::error::ApiError;
use crate::limits::{CALL_QUEUE, CALL_QUEUE_TIMEOUT, CALLS_MAX, RETRY_AFTER_S};
use crate::staff::audit;

tokio::task_local! {
    /// The feedback of the current call, unless it fails.
    static FEEDBACK: Cell<Feedback>;
}

/// Excludes the latency of the current call from the measurement of the load.
pub fn ignore_latency() {
    let _ = FEEDBACK.try_with(|feedback| feedback.set(Feedback::Inconclusive));
}

/// The calls of one node.
#[derive(Debug)]
pub struct Admission {
    shares: Mutex<Shares>,
    gate: Arc<AdaptiveGate>,
    overloads: Overloads,
}

impl Admission {
    pub fn new(overloads: Overloads) -> Self {
        Self {
            shares: Mutex::default(),
            gate: AdaptiveGate::new(CALL_QUEUE),
            overloads,
        }
    }

    fn refuse(&self, app: &AppId, text: String, delay: Duration) -> ApiError {
        self.overloads.record(Queue::ServerApi, Some(app));
        let retry_after_ms = u32::try_from(delay.as_millis()).unwrap_or(u32::MAX);
        Refusal::Overloaded { text, retry_after_ms }.into()
    }
}

/// One call's part of the [`Admission`], as an extension of its request.
#[derive(Debug)]
pub struct Call {
    admission: Arc<Admission>,
    share: OnceLock<(Class, Flow, Owners)>,
    excess: OnceLock<OverloadMarker>,
    ticket: Mutex<Option<Ticket>>,
    pub audit: audit::Slot,
}

/// Marks the response to a call that found no room in the queue. The listener delays it as backpressure: a prompt refusal frees the
/// connection for the next call, and refusals alone can take all CPU time.
#[derive(Debug, Clone, Copy)]
pub struct OverloadMarker;

/// Runs a request, and keeps its [`Call`] until the response.
pub async fn track(admission: Arc<Admission>, mut request: Request, next: Next) -> Response {
    let call = Arc::new(Call {
        admission,
        share: OnceLock::new(),
        excess: OnceLock::new(),
        ticket: Mutex::default(),
        audit: audit::Slot::default(),
    });
    request.extensions_mut().insert(Arc::clone(&call));
    let run = async { (next.run(request).await, FEEDBACK.with(Cell::get)) };
    let (mut response, feedback) = FEEDBACK.scope(Cell::new(Feedback::SERVED), run).await;
    if let Some(excess) = call.excess.get() {
        response.extensions_mut().insert(*excess);
    }
    if let Some(ticket) = call.ticket.lock().take() {
        ticket.finish(match response.extensions().get::<Code>() {
            Some(Code::Overloaded) => Feedback::Congested,
            _ if response.status().is_server_error() => Feedback::Inconclusive,
            _ => feedback,
        });
    }
    call.audit.finish(response.status()).await;
    response
}

impl Call {
    /// Counts the call against the shares of its class, app and group.
    pub fn acquire_share(&self, class: Class, app: &AppId, group: Option<&GroupId>) -> Result<(), ApiError> {
        let flow = group.map_or_else(|| Flow::app(app), |group| Flow::group(app, group));
        let flow = match class {
            Class::Moderation => flow.with(Priority::Moderation),
            Class::Cleanup => Flow::app(app).with(Priority::Moderation),
            _ => flow,
        };
        let owners = [
            (class, None, None),
            (class, Some(app.clone()), None),
            (class, Some(app.clone()), Some(group.cloned())),
        ];
        if self.share.get().is_none() && !self.admission.shares.lock().acquire(&owners) {
            let delay = if class.is_queued() {
                self.excess.get_or_init(|| OverloadMarker);
                self.admission.gate.retry_after(&flow, 1)
            } else {
                Duration::from_secs(RETRY_AFTER_S).mul_f64(1.0 + rand::random::<f64>())
            };
            let text = "the app has too many calls of this kind in flight on this node".to_owned();
            return Err(self.admission.refuse(app, text, delay));
        }
        self.share.get_or_init(|| (class, flow, owners));
        Ok(())
    }

    /// Waits for the call's turn. Its body must have arrived, or a slow sender would look like a slow cluster.
    pub async fn await_admission(&self) -> Result<(), ApiError> {
        let Some((_, flow, _)) = self.share.get().filter(|(class, ..)| class.is_queued()) else {
            return Ok(());
        };
        let gate = &self.admission.gate;
        let ticket = gate
            .admit(1, CALL_QUEUE_TIMEOUT, || flow.clone())
            .await
            .map_err(|reason| {
                let text = format!("too many calls are pending on this node: {reason}");
                self.admission
                    .refuse(flow.owner(), text, gate.retry_after(flow, 1))
            })?;
        *self.ticket.lock() = Some(ticket);
        Ok(())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if let Some((.., owners)) = self.share.get() {
            self.admission.shares.lock().release(owners);
        }
    }
}

/// The calls that become slow together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Class {
    Ordinary,
    Moderation,
    /// Removals of single messages and reactions, of which a raid causes thousands. A ban must not queue behind them.
    Cleanup,
    Files,
    Search,
    Import,
    /// Long polls, and tests of push providers.
    LongPoll,
    /// Erasures and sign-outs, which wait for a revocation to take effect.
    Revocation,
}

impl Class {
    /// Whether its calls pass the concurrency limit. The latency of the others is no measure of the cluster's load.
    fn is_queued(self) -> bool {
        matches!(self, Self::Ordinary | Self::Moderation | Self::Cleanup)
    }

    pub fn of(method: &Method, route: &str) -> Self {
        match route {
            "/v1/groups/{group}/channels/{channel}/uploads/{id}"
            | "/v1/groups/{group}/channels/{channel}/messages/{message}/files"
            | "/v1/groups/{group}/channels/{channel}/messages/{message}/report/files" => Self::Files,
            "/v1/groups/{group}/search" => Self::Search,
            "/v1/groups/{group}/channels/{channel}/import" => Self::Import,
            "/v1/events" | "/v1/users/{user}/push/test" => Self::LongPoll,
            "/v1/users/{user}/sign-out" => Self::Revocation,
            "/v1/users/{user}" if method == Method::DELETE => Self::Revocation,
            _ if route.contains("/moderation") && matches!(*method, Method::PUT | Method::DELETE) => {
                Self::Moderation
            }
            _ if !is_exempt(method, route) => Self::Ordinary,
            _ if route.contains("{message}") => Self::Cleanup,
            _ => Self::Moderation,
        }
    }
}

/// A class, one app within it, or one group of that app. The calls outside any group count as one group.
type Owner = (Class, Option<AppId>, Option<Option<GroupId>>);

/// The owners of one call, in that order.
type Owners = [Owner; 3];

#[derive(Debug, Default)]
struct Shares {
    in_use: usize,
    /// No count is 0.
    calls: HashMap<Owner, usize>,
}

impl Shares {
    /// Within a class, one group gets up to half of all calls, one app four sevenths, and all apps together two thirds.
    fn acquire(&mut self, owners: &Owners) -> bool {
        let [class, app, group] = owners
            .each_ref()
            .map(|owner| self.calls.get(owner).copied().unwrap_or(0));
        if self.in_use + (2 * class + app + group) / 4 >= CALLS_MAX {
            return false;
        }
        self.in_use += 1;
        for owner in owners {
            *self.calls.entry(owner.clone()).or_default() += 1;
        }
        true
    }

    fn release(&mut self, owners: &Owners) {
        self.in_use -= 1;
        for owner in owners {
            if let Some((owner, count @ 2..)) = self.calls.remove_entry(owner) {
                self.calls.insert(owner, count - 1);
            }
        }
    }
}
