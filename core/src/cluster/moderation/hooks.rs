//! Calls of pre-send hooks. A call outlives the attempt that started it, and a later attempt collects its verdict.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::moderation::{
    FailureKind, Hook, HookClient, HookError, HookFailure, HookStatus, Review, ReviewKind, Verdict,
};
use throng_protocol::cluster::{GroupLimits, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, UserId};
use throng_protocol::push::PUSH_TEXT_BYTES_MAX;
use throng_transport::overload::Queue;
use throng_transport::work;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::breakers::Breakers;
use super::slots::Slots;
use super::verdicts::{CallResult, Verdicts};
use super::window::{Ticket, Window};
use crate::counters::{Counters, ModerationCounters};
use crate::refusal::{overloaded, refused};

/// The maximum number of waiting and running calls of one sender in a group: half of a new window, so that one member cannot fill it. Rate
/// limits do not bound them, because they refund a request that must be retried.
const SENDER_CALLS_MAX: usize = 8;

/// How long a call waits for room in its hook's window. It absorbs a burst, and ends before the attempt's wait for the verdict.
const PERMIT_TIMEOUT: Duration = Duration::from_millis(400);

/// The least delay of a retry after a failure of a hook that fails closed. Clients add their backoff.
const OUTAGE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A hook with its health on this node, which a change of the hook resets.
#[derive(Debug)]
pub(crate) struct LoadedHook {
    pub config: Hook,
    health: Mutex<(Breakers, HookStatus)>,
    window: Mutex<Window>,
}

impl LoadedHook {
    pub(super) fn new(config: Hook) -> Self {
        Self {
            window: Mutex::new(Window::new(Duration::from_millis(config.timeout_ms.into()))),
            config,
            health: Mutex::default(),
        }
    }

    pub(super) fn status(&self) -> HookStatus {
        let health = self.health.lock();
        let (breakers, status) = &*health;
        HookStatus {
            open_breakers: breakers.open_count(Instant::now()) as u64,
            ..status.clone()
        }
    }

    /// Applies `on_failure`. The refusal is `overloaded`, because edges and forwarding nodes would retry `unavailable` at once, and
    /// clients would take its outcome for unknown.
    fn fallback(&self, cause: &str) -> Result<Verdict, Refusal> {
        if self.config.fails_open {
            return Ok(Verdict::Allow);
        }
        let text = format!("the review failed, because the app's pre-send hook {cause}");
        Err(overloaded(text, OUTAGE_RETRY_DELAY))
    }

    /// The response to the attempt that collects a call's result. Members do not get the failure's text, which describes the app's network.
    fn resolve(&self, result: CallResult) -> Result<Verdict, Refusal> {
        result.or_else(|kind| {
            self.fallback(match kind {
                FailureKind::Timeout => "did not respond in time",
                FailureKind::Unreachable => "is unreachable",
                FailureKind::BadStatus | FailureKind::Busy | FailureKind::Throttled => {
                    "responded with an error"
                }
                FailureKind::BadResponse | FailureKind::BadVerdict => "gave an invalid response",
            })
        })
    }

    fn overloaded(&self, app: &AppId, counters: &Counters) -> Refusal {
        counters.moderation.count_hook("overloaded");
        counters.overloads.record(Queue::Hook, Some(app));
        let delay = self.window.lock().retry_after(Instant::now());
        overloaded("too many messages are under review", delay)
    }

    /// Waits for room in the window; `None` if there is none in time.
    async fn acquire(&self, review: &Review) -> Option<Ticket> {
        let (ticket, permit) = self
            .window
            .lock()
            .enqueue(&review.scope(), &review.sender, Instant::now());
        let _ = timeout(PERMIT_TIMEOUT, permit.cancelled()).await;
        (!self.window.lock().withdraw(ticket)).then_some(ticket)
    }

    /// Calls the hook until the window's deadline, which may move.
    async fn call(
        &self,
        client: &dyn HookClient,
        review: &Review,
        ticket: Ticket,
    ) -> Result<Verdict, HookFailure> {
        let mut call = client.call(&self.config, review);
        let next_deadline = || self.window.lock().deadline(ticket);
        while let Some(deadline) = next_deadline() {
            match timeout_at(deadline, &mut call).await {
                Ok(result) => return result,
                Err(_) if next_deadline() == Some(deadline) => break,
                Err(_) => {}
            }
        }
        Err(FailureKind::Timeout.with_text(format!("no response within {} ms", self.config.timeout_ms)))
    }

    /// Makes a call and records its result; `None` if the hook is overloaded.
    async fn run(
        &self,
        client: &dyn HookClient,
        review: &Review,
        limits: GroupLimits,
        counters: &ModerationCounters,
    ) -> Option<CallResult> {
        let ticket = self.acquire(review).await?;
        let result = self.call(client, review, ticket).await;
        let result = result.and_then(|verdict| validate(verdict, review, limits));
        counters.count_hook(result_label(&result));
        let result = self.record_result(review, ticket, result)?;
        counters.record_call(&review.app, result.is_ok());
        Some(result)
    }

    /// Updates the hook's health with the result of a call; `None` if the hook is overloaded.
    fn record_result(
        &self,
        review: &Review,
        ticket: Ticket,
        result: Result<Verdict, HookFailure>,
    ) -> Option<CallResult> {
        let (now, group) = (Instant::now(), review.scope());
        let mut health = self.health.lock();
        let (breakers, status) = &mut *health;
        status.calls += 1;
        if let Err(failure) = &result {
            status.failures += 1;
            status.last_error = Some(HookError {
                at_ms: review.at_ms,
                group: group.clone(),
                text: failure.text.clone(),
            });
        }
        let result = result.or_else(|failure| match failure.kind {
            FailureKind::BadVerdict => Ok(Verdict::Reject("the message was rejected".to_owned())),
            _ => Err(failure),
        });
        let HookFailure { kind, text } = match result {
            Ok(verdict) => {
                breakers.succeed(&group);
                self.window.lock().succeed(ticket, now);
                return Some(Ok(verdict));
            }
            Err(failure) => failure,
        };
        let is_overload = self.window.lock().fail(ticket, review.id, kind, now);
        // An overloaded receiver can refuse any number of calls between two verdicts. Timeouts always count: it may hang for this group.
        if (!is_overload || kind == FailureKind::Timeout) && breakers.fail(&group, &review.sender, now) {
            let (app, hook) = (&review.app, self.config.name.as_str());
            tracing::warn!(%app, %group, hook, cause = text.as_str(), "the circuit breaker of a pre-send hook has opened");
        }
        (!is_overload).then_some(Err(kind))
    }
}

#[derive(Debug, Default)]
struct Calls {
    slots: Slots,
    /// The waiting and running calls, by the id of their review. Each has slots, and cancels its token at its end.
    pending: BTreeMap<u128, CancellationToken>,
    /// Their number for each sender who has any.
    senders: BTreeMap<(AppId, GroupId, UserId), usize>,
    verdicts: Verdicts,
}

impl Calls {
    /// Takes the slots of a new call, unless its sender or its group has too many.
    fn acquire(&mut self, review: &Review) -> bool {
        let key = (review.app.clone(), review.scope(), review.sender.clone());
        let has_room = self
            .senders
            .get(&key)
            .is_none_or(|count| *count < SENDER_CALLS_MAX)
            && self.slots.acquire(&key.0, &key.1, size(review));
        if has_room {
            *self.senders.entry(key).or_default() += 1;
        }
        has_room
    }

    fn release(&mut self, review: &Review) {
        let key = (review.app.clone(), review.scope(), review.sender.clone());
        self.slots.release(&key.0, &key.1, size(review));
        if let Some(count) = self.senders.remove(&key).filter(|count| *count > 1) {
            self.senders.insert(key, count - 1);
        }
    }
}

/// The calls of all hooks on this node.
#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// Set by the process that runs the node.
    pub client: OnceLock<Arc<dyn HookClient>>,
    calls: Mutex<Calls>,
}

impl Hooks {
    /// The verdict on a write, or `under_review` if there is none by the deadline. Of overlapping attempts, one may get `overloaded`.
    pub async fn review(
        self: &Arc<Self>,
        hook: &Arc<LoadedHook>,
        review: Review,
        limits: GroupLimits,
        counters: &Counters,
        deadline: Instant,
    ) -> Result<Verdict, Refusal> {
        let id = review.id;
        let app = review.app.clone();
        // A reaction or name has no idempotency key, so a later request with the same id is a new one.
        let keeps_verdict = !matches!(review.kind, ReviewKind::Reaction(_) | ReviewKind::Name);
        let now = Instant::now();
        let ended = {
            let mut calls = self.calls.lock();
            if let Some((result, elapsed)) = calls.verdicts.read(id, keeps_verdict, now) {
                work::stages::mark_reviewed(Duration::ZERO, elapsed);
                return hook.resolve(result);
            }
            if let Some(ended) = calls.pending.get(&id) {
                ended.clone()
            } else {
                // Neither refusal may count as a failure of the hook, or a flood would get past a hook that fails open.
                let client = self.client.get().cloned();
                let client =
                    client.ok_or_else(|| refused(Code::Unavailable, "the node cannot call hooks yet"))?;
                let group = review.scope();
                if !hook.health.lock().0.admit(&group, &review.sender, now) {
                    counters.moderation.count_hook("breaker_open");
                    return hook.fallback("keeps failing");
                }
                if !calls.acquire(&review) {
                    return Err(hook.overloaded(&app, counters));
                }
                let hooks = Arc::clone(self);
                let hook = Arc::clone(hook);
                let counters = counters.moderation.clone();
                // The task holds no part of the node, so a shutdown need not wait for it.
                tokio::spawn(async move {
                    let result = hook.run(&*client, &review, limits, &counters).await;
                    hooks.finish(&review, result, now);
                });
                calls.pending.entry(id).or_default().clone()
            }
        };
        let waited = work::external(timeout_at(deadline, ended.cancelled())).await;
        let found = self.calls.lock().verdicts.read(id, keeps_verdict, Instant::now());
        match (found, waited) {
            (Some((result, elapsed)), _) => {
                work::stages::mark_reviewed(now.elapsed(), elapsed);
                hook.resolve(result)
            }
            (None, Ok(())) => Err(hook.overloaded(&app, counters)),
            (None, Err(_)) => Err(refused(Code::UnderReview, "the message is under review")),
        }
    }

    fn finish(&self, review: &Review, result: Option<CallResult>, started: Instant) {
        let mut calls = self.calls.lock();
        calls.release(review);
        if let Some(result) = result {
            calls
                .verdicts
                .insert(review.id, result, started.elapsed(), Instant::now());
        }
        if let Some(ended) = calls.pending.remove(&review.id) {
            ended.cancel();
        }
    }
}

fn size(review: &Review) -> usize {
    let extensions = review.content.extensions.iter();
    review.content.body.len() + extensions.map(|(_, value)| value.len()).sum::<usize>()
}

/// Checks a rewrite against the limits. Only the body of a message can be rewritten.
fn validate(verdict: Verdict, review: &Review, limits: GroupLimits) -> Result<Verdict, HookFailure> {
    if let Verdict::Rewrite { body, push_text } = &verdict {
        let subject = match review.kind {
            ReviewKind::Send | ReviewKind::Edit(_) => None,
            ReviewKind::Extension(_) => Some("extension"),
            ReviewKind::Reaction(_) => Some("reaction"),
            ReviewKind::Name => Some("text"),
        };
        if let Some(subject) = subject {
            return Ok(Verdict::Reject(format!("the {subject} was rejected")));
        }
        if let Err(excess) = limits.check_message(body.len(), None, &[]) {
            return Err(FailureKind::BadVerdict.with_text(format!("the rewrite is too large: {excess}")));
        }
        if push_text.len() > PUSH_TEXT_BYTES_MAX {
            let text = format!("the rewrite is too large: `push_text` exceeds {PUSH_TEXT_BYTES_MAX} bytes");
            return Err(FailureKind::BadVerdict.with_text(text));
        }
    }
    Ok(verdict)
}

fn result_label(result: &Result<Verdict, HookFailure>) -> &'static str {
    match result.as_ref().map_err(|failure| failure.kind) {
        Ok(Verdict::Allow) => "allow",
        Ok(Verdict::Reject(_)) => "reject",
        Ok(Verdict::Rewrite { .. }) => "rewrite",
        Err(FailureKind::Timeout) => "timeout",
        Err(FailureKind::Unreachable) => "unreachable",
        Err(FailureKind::BadStatus | FailureKind::Busy | FailureKind::Throttled) => "bad_status",
        Err(FailureKind::BadResponse | FailureKind::BadVerdict) => "bad_response",
    }
}
