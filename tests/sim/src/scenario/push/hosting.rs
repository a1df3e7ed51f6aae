//! The engine on a simulated core node, and its providers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_core::CoreNode;
use throng_push::{Failure, Options, ProviderEntry, Push, Verdict, Withdrawal};

use super::World;
use super::journal::{Attempt, Journal, Outcome};
use super::layout::{Provider, Token, WITHDRAWING};
use crate::cluster::Guest;
use crate::net::Us;
use crate::scenario::kit::{Claim, host_push, wait};

/// The response time of a healthy provider.
pub(super) const LATENCY: Us = 30_000;

/// How a provider treats the batches that it receives now.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Health {
    #[default]
    Healthy,
    /// It answers after this time.
    Slow(Us),
    /// It fails them, perhaps with a `Retry-After`.
    Down(Option<Duration>),
}

/// The `[push]` section of a node.
#[derive(Debug)]
pub(super) struct PushSection(pub Arc<World>);

/// A provider that records its pushes. A batch counts as delivered only with the response, so it is lost if the node crashes before.
#[derive(Debug)]
struct Recorder {
    world: Arc<World>,
    /// The generation of its node's last claim.
    worker: Arc<AtomicU64>,
    provider: Provider,
}

impl Guest for PushSection {
    fn start(&self, core: &CoreNode) {
        let (world, worker) = (Arc::clone(&self.0), Arc::new(AtomicU64::new(0)));
        let providers = Provider::ALL.map(|provider| ProviderEntry {
            app: self.0.app.clone(),
            name: provider.name().to_owned(),
            badges: provider == Provider::Beta && self.0.seed.is_multiple_of(2),
            options: Options {
                withdrawals: provider == WITHDRAWING,
                ..Options::default()
            },
            provider: Arc::new(Recorder {
                world: Arc::clone(&world),
                worker: Arc::clone(&worker),
                provider,
            }),
        });
        let on_claim = move |claim| {
            if let Claim::Granted { generation } = claim {
                tracing::debug!("{} us: worker {generation} takes over", world.now());
                worker.store(generation, Ordering::Relaxed);
                world.journal.lock().claims.push(world.now());
            }
        };
        host_push(core, providers.into(), Box::new(on_claim));
    }
}

impl throng_push::Provider for Recorder {
    fn send<'a>(&'a self, pushes: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let world = &self.world;
            let health = world.health.lock().get(&self.provider).copied();
            let recorded: Vec<usize> = pushes.iter().map(|push| self.record(push)).collect();
            let latency = match health {
                Some(Health::Slow(latency)) => latency,
                _ => LATENCY,
            };
            wait(latency).await;
            let mut journal = world.journal.lock();
            let mut verdicts = Vec::new();
            for (push, index) in pushes.iter().zip(recorded) {
                let verdict = match push.notification.withdrawal {
                    _ if matches!(health, Some(Health::Down(_))) => None,
                    Some(_) => Some(Verdict::Accepted),
                    None => Some(verdict(&journal, index)),
                };
                let attempt = &mut journal.list_of(&push.notification)[index];
                attempt.answered = world.now();
                attempt.outcome = verdict.clone().map_or(Outcome::Failed, Outcome::Answered);
                verdicts.extend(verdict);
            }
            if let Some(Health::Down(retry_after)) = health {
                journal.failures.push((self.provider, world.now()));
                let reason = "the provider is down".to_owned();
                return Err(Failure { reason, retry_after });
            }
            Ok(verdicts)
        })
    }

    fn withdraws(&self, _reason: Withdrawal) -> bool {
        true
    }
}

impl Recorder {
    /// Adds a push to the journal, and returns its index there.
    fn record(&self, push: &Push) -> usize {
        let world = &self.world;
        let index = push.target.device.as_str().parse::<usize>();
        let device = world.devices[index.expect("invariant: devices are named by their index")];
        let is_addressed =
            device.provider == self.provider && push.target.number == world.numbers[&device.user];
        world.check("addresses", is_addressed, || format!("{device:?} gets {push:?}"));
        let attempt = Attempt {
            at: world.now(),
            answered: Us::MAX,
            worker: self.worker.load(Ordering::Relaxed),
            device,
            collapse_id: Arc::clone(&push.target.collapse_id),
            notification: Arc::clone(&push.notification),
            outcome: Outcome::Unanswered,
        };
        tracing::trace!("{attempt:?}");
        let mut journal = world.journal.lock();
        let list = journal.list_of(&push.notification);
        list.push(attempt);
        list.len() - 1
    }
}

fn verdict(journal: &Journal, index: usize) -> Verdict {
    let attempt = &journal.attempts[index];
    let is_retried = |earlier: &Attempt| {
        earlier.device.index == attempt.device.index
            && earlier.outcome == Outcome::Answered(Verdict::Retry)
            && earlier.notification.message == attempt.notification.message
    };
    match attempt.device.token {
        Token::Dead => Verdict::Unregistered,
        Token::Busy if !journal.attempts.iter().any(is_retried) => Verdict::Retry,
        Token::Busy | Token::Valid => Verdict::Accepted,
    }
}
