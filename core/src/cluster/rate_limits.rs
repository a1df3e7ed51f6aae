//! Rate limiting on a core node: token buckets for the configured limits of all apps.
//!
//! A handler describes its request as an [`AdmissionRequest`], and gets a [`Ticket`] or a refusal. It settles the ticket with the request's
//! [`Outcome`], which may refund tokens. The remaining charges to apps, groups and users are sent to the other nodes with the node
//! heartbeats. Buckets run on the monotonic clock.

mod debits;
mod demand;
mod metrics;
mod policies;
mod top;

use std::sync::Arc;

use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::cluster::{EdgeUsage, Refusal, Usage};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber};
use throng_protocol::rate_limit::{Charge, Kind, Limiter, Subject, Verdict};
use tokio::time::{Instant, sleep};

pub(crate) use debits::Debits;
pub(crate) use demand::AdmissionRequest;

use crate::cluster::Cluster;
use crate::counters::RateLimitCounters;
use crate::limits::{RATE_BUCKETS_MAX, RATE_WINDOW};
use debits::DebitQueues;
use metrics::AppMetrics;
use policies::Policies;
use top::TopScopes;

/// The rate limits of all apps, and this node's token buckets.
#[derive(Debug)]
pub(crate) struct RateLimits {
    pub policies: Policies,
    pub debits: DebitQueues,
    limiter: Mutex<Limiter>,
    usage: Mutex<(AppMetrics, TopScopes)>,
    counters: RateLimitCounters,
    /// The zero of the buckets' clock.
    started: Instant,
}

/// The result of an admitted request, which decides the refund.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It took effect. Nothing is refunded.
    Done,
    /// It had no effect. Only the user's own buckets stay charged, so that failing requests cannot drain a shared one.
    Failed,
    /// It was a duplicate, or was not executed and will be retried through no fault of the client. Everything is refunded.
    Void,
    /// It may still take effect. Nothing is refunded.
    Unknown,
}

impl Outcome {
    /// The outcome of a proposal that ended in `refusal`.
    pub fn from_refusal(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::NotLeader { .. }
            | Refusal::GrantStale
            | Refusal::Overloaded { .. }
            | Refusal::Code {
                code: Code::Overloaded,
                ..
            } => Self::Void,
            Refusal::Code {
                code: Code::Unavailable | Code::StoreFailed | Code::Internal | Code::UnderReview,
                ..
            } => Self::Unknown,
            Refusal::Code { .. } | Refusal::NoAccess | Refusal::RateLimited(_) => Self::Failed,
        }
    }

    /// The same for a request without an idempotency key, whose retry is charged again: only the attempt that ends a review pays.
    pub fn from_keyless_refusal(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::Code {
                code: Code::UnderReview,
                ..
            } => Self::Void,
            other => Self::from_refusal(other),
        }
    }
}

/// The charges of an admitted request. Dropping it keeps them all.
#[derive(Debug)]
pub(crate) struct Ticket<'a> {
    limits: &'a RateLimits,
    app: AppId,
    charged: Vec<Charge>,
    /// The charges that are taken only if a request succeeds although it was expected to fail.
    deferred: Vec<Charge>,
}

/// How a request is counted.
#[derive(Debug, Clone, Copy)]
enum Tally<'a> {
    Admitted,
    /// Refused by this bucket.
    Refused(&'a Subject, Kind),
    /// Admitted, but above this bucket's count-only limit.
    Excess(&'a Subject, Kind),
}

impl RateLimits {
    pub fn new(counters: RateLimitCounters) -> Self {
        let started = Instant::now();
        Self {
            policies: Policies::default(),
            debits: DebitQueues::default(),
            limiter: Mutex::new(Limiter::new(RATE_BUCKETS_MAX)),
            usage: Mutex::new((AppMetrics::new(counters.clone()), TopScopes::new(started))),
            counters,
            started,
        }
    }

    /// Whether any limit applies to a request.
    pub fn applies(&self, admission: &AdmissionRequest<'_>) -> bool {
        let policy = self.policies.get(admission.app);
        policy.is_some_and(|policy| !admission.charges(&policy).is_empty())
    }

    /// Whether an app has any limit of this kind.
    pub fn has_limits(&self, app: &AppId, kind: Kind) -> bool {
        self.policies
            .get(app)
            .is_some_and(|policy| policy.has_limits(kind))
    }

    /// Counts a request to which no limit applies.
    pub fn count(&self, admission: &AdmissionRequest<'_>) {
        self.tally(admission, Tally::Admitted);
    }

    /// Charges a request to all its buckets, or refuses it and charges none.
    pub fn admit(&self, admission: &AdmissionRequest<'_>) -> Result<Ticket<'_>, Refusal> {
        let mut ticket = Ticket {
            limits: self,
            app: admission.app.clone(),
            charged: Vec::new(),
            deferred: Vec::new(),
        };
        if let Some(policy) = self.policies.get(admission.app) {
            let mut charges = admission.charges(&policy);
            charges.retain(|charge| !(admission.is_user_charged && is_personal(charge)));
            if admission.is_expected_to_fail {
                (charges, ticket.deferred) = charges.into_iter().partition(is_personal);
            }
            let now_ms = self.now_ms();
            let verdict = self
                .limiter
                .lock()
                .admit(admission.app, &policy, &charges, now_ms);
            match verdict {
                Verdict::Refused(limited) => {
                    self.tally(admission, Tally::Refused(&limited.subject, limited.kind));
                    return Err(Refusal::RateLimited(Box::new(limited)));
                }
                Verdict::Admitted {
                    charged,
                    over: exceeded,
                } => {
                    for charge in &exceeded {
                        self.tally(admission, Tally::Excess(&charge.subject, charge.kind));
                    }
                    ticket.charged = charged;
                }
            }
        }
        self.count(admission);
        Ok(ticket)
    }

    /// Takes the charges that another node has admitted.
    pub fn receive(&self, debits: Debits) {
        for (app, charges) in debits {
            let Some(policy) = self.policies.get(&app) else {
                continue;
            };
            let (now_ms, mut limiter) = (self.now_ms(), self.limiter.lock());
            for charge in &charges {
                limiter.debit_from_peer(&app, &policy, charge, now_ms);
            }
        }
    }

    /// The busiest and the most refused scopes, and the milliseconds that the counts cover.
    pub fn top(
        &self,
        app: Option<&AppId>,
        channel_name: impl Fn(&AppId, ChannelNumber) -> Option<ChannelId>,
    ) -> (u64, Vec<Usage>) {
        let (window, rows) = self.usage.lock().1.report(app, Instant::now());
        let rows = rows.into_iter().map(|((app, subject, kind), row)| {
            let name = match subject {
                Subject::Channel(number) => match row.channel.or_else(|| channel_name(&app, number)) {
                    Some(channel) => format!("{}/{channel}", row.name),
                    None => format!("{}/#{number}", row.name),
                },
                _ => row.name,
            };
            let policy = self.policies.get(&app);
            Usage {
                scope: subject.scope(),
                name,
                kind,
                limit: policy.and_then(|policy| policy.limit(&subject, kind)),
                admitted: row.admitted,
                refused: row.refused,
                over: row.excess,
                app,
            }
        });
        let window_ms = u64::try_from(window.as_millis()).unwrap_or(u64::MAX);
        (window_ms, rows.collect())
    }

    /// Adds the report of an edge to [`Self::top`]. The edge has its own metrics.
    pub fn count_edge(&self, rows: Vec<EdgeUsage>) {
        let (_, top) = &mut *self.usage.lock();
        rows.into_iter().for_each(|row| top.count_edge(row));
    }

    /// Updates the metrics of the buckets.
    pub fn observe(&self) {
        let limiter = self.limiter.lock();
        let RateLimitCounters {
            buckets, evictions, ..
        } = &self.counters;
        buckets.set(i64::try_from(limiter.buckets()).unwrap_or(i64::MAX));
        evictions.inc_by(limiter.evicted().saturating_sub(evictions.get()));
    }

    fn tally(&self, admission: &AdmissionRequest<'_>, tally: Tally<'_>) {
        let (metrics, top) = &mut *self.usage.lock();
        metrics.count(admission, tally);
        top.count(admission, tally);
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl Ticket<'_> {
    /// Refunds the charges that the outcome does not justify.
    pub fn settle(mut self, outcome: Outcome) {
        let is_refunded = |charge: &mut Charge| match outcome {
            Outcome::Done | Outcome::Unknown => injected_bug!("limit_not_charged"),
            Outcome::Failed => !is_personal(charge),
            Outcome::Void => true,
        };
        for charge in self.charged.extract_if(.., is_refunded) {
            self.limits.limiter.lock().refund(&self.app, &charge);
        }
        if outcome == Outcome::Done
            && !self.deferred.is_empty()
            && let Some(policy) = self.limits.policies.get(&self.app)
        {
            let now_ms = self.limits.now_ms();
            let mut limiter = self.limits.limiter.lock();
            for charge in &self.deferred {
                limiter.debit(&self.app, &policy, charge, now_ms);
            }
            self.charged.append(&mut self.deferred);
        }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        if !self.charged.is_empty() {
            self.limits.debits.push(&self.app, self.charged.drain(..));
        }
    }
}

fn is_personal(charge: &Charge) -> bool {
    matches!(charge.subject, Subject::User(_))
}

/// Until dropped: follows the configured limits, drops full buckets, and rotates the usage windows.
pub(crate) async fn run(cluster: Arc<Cluster>) {
    let limits = &cluster.rate_limits;
    let pruning = async {
        loop {
            sleep(RATE_WINDOW).await;
            let now_ms = limits.now_ms();
            limits.limiter.lock().evict_idle(now_ms);
            limits.usage.lock().1.rotate(Instant::now());
        }
    };
    tokio::join!(limits.policies.reload_on_change(&cluster.shards), pruning);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::refusal::refused;

    #[test]
    fn a_shed_request_is_refunded_in_full() {
        let outcome = |code| Outcome::from_refusal(&refused(code, ""));
        assert_eq!(outcome(Code::Overloaded), Outcome::Void);
        assert_eq!(outcome(Code::Muted), Outcome::Failed);
        assert_eq!(outcome(Code::Unavailable), Outcome::Unknown);
    }
}
