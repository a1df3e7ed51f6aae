//! The engine on a simulated core node, and two push services that record their batches.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_core::CoreNode;
use throng_protocol::ids::UserId;
use throng_protocol::sort;
use throng_push::{Failure, Options, ProviderEntry, Push, Quota, Rate, Verdict};

use super::{MS, wait};
use crate::cluster::Guest;
use crate::net::{Network, Us};
use crate::scenario::kit::{Claim, host_push};
use crate::{rng, token};

/// The devices in one request, for both services.
pub(super) const REQUEST_SIZE: usize = 10;

/// The quota of [`Service::Metered`].
pub(super) const QUOTA: Quota = Quota {
    per_day: 600,
    reserve_percent: 40,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Service {
    /// It has a rate with a ramp, and the [`Faults`].
    Rated,
    /// It has a rate and a daily quota.
    Metered,
}

/// How [`Service::Rated`] answers the batches that it receives now.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// The next batch fails, and requests this delay.
    pub retry_after: Option<Duration>,
    /// The probability that a push fails.
    pub failures: f64,
    /// It calls all tokens invalid.
    pub wrong_credentials: bool,
    /// It calls the tokens of these users invalid.
    pub dead: BTreeSet<UserId>,
}

/// A call of a service. Its verdicts hold from its start, even if the caller crashes before the response.
#[derive(Debug)]
pub(super) struct Batch {
    pub service: Service,
    pub at: Us,
    pub answered_at: Us,
    pub pushes: Vec<Push>,
    pub verdicts: Vec<Verdict>,
}

/// The state that all nodes share.
#[derive(Debug)]
pub(super) struct Services {
    net: Network,

    random: Mutex<StdRng>,
    pub faults: Mutex<Faults>,
    batches: Mutex<Vec<Arc<Batch>>>,
    /// When workers have claimed a shard.
    pub takeovers: Mutex<Vec<Us>>,
}

/// The `[push]` section of a node.
#[derive(Debug)]
pub(super) struct PushSection(pub Arc<Services>);

#[derive(Debug)]
struct Provider(Service, Arc<Services>);

impl Service {
    pub const ALL: [Self; 2] = [Self::Rated, Self::Metered];

    pub fn name(self) -> &'static str {
        match self {
            Self::Rated => "rated",
            Self::Metered => "metered",
        }
    }

    pub fn rate(self) -> Rate {
        let (per_second, ramp_s) = match self {
            Self::Rated => (200, 5),
            Self::Metered => (60, 0),
        };
        Rate { per_second, ramp_s }
    }
}

impl Faults {
    fn verdicts(&mut self, pushes: &[Push], random: &mut StdRng) -> Vec<Verdict> {
        let retry_after = self.retry_after.take();
        let verdict = |push: &Push| {
            if retry_after.is_some() || random.random_bool(self.failures) {
                let reason = "the service is overloaded".to_owned();
                Verdict::Failed(Failure { reason, retry_after })
            } else if self.wrong_credentials || self.dead.contains(&push.user) {
                Verdict::Suspect("the token is invalid".to_owned())
            } else {
                Verdict::Accepted
            }
        };
        pushes.iter().map(verdict).collect()
    }
}

impl Batch {
    pub fn accepted(&self) -> impl Iterator<Item = &Push> {
        let pushes = self.pushes.iter().zip(&self.verdicts);
        pushes.filter_map(|(push, verdict)| (*verdict == Verdict::Accepted).then_some(push))
    }
}

impl Services {
    pub fn new(net: Network, seed: u64) -> Self {
        Self {
            net,
            random: Mutex::new(rng::stream(seed, "push services")),
            faults: Mutex::default(),
            batches: Mutex::default(),
            takeovers: Mutex::default(),
        }
    }

    /// A service's batches from a time on, in the order of their starts.
    pub fn batches(&self, service: Service, from: Us) -> Vec<Arc<Batch>> {
        let mut batches = self.batches.lock().clone();
        batches.retain(|batch| batch.service == service && batch.at >= from);
        sort::sort_by_key(&mut batches, |batch| batch.at);
        batches
    }

    fn receive(&self, service: Service, pushes: &[Push]) -> Arc<Batch> {
        let (at, mut random) = (self.net.now(), self.random.lock());
        let verdicts = match service {
            Service::Rated => self.faults.lock().verdicts(pushes, &mut random),
            Service::Metered => vec![Verdict::Accepted; pushes.len()],
        };
        let batch = Arc::new(Batch {
            service,
            at,
            answered_at: at + random.random_range(10..50) * MS,
            pushes: pushes.to_vec(),
            verdicts,
        });
        let (count, accepted) = (pushes.len(), batch.accepted().count());
        let first = pushes.first().map(|push| (&push.user, &push.target.collapse_id));
        tracing::debug!("{at} us: {service:?} accepts {accepted} of {count} from {first:?}");
        self.batches.lock().push(Arc::clone(&batch));
        batch
    }
}

impl Guest for PushSection {
    fn start(&self, core: &CoreNode) {
        let providers = Service::ALL.map(|service| ProviderEntry {
            app: token::app(),
            name: service.name().to_owned(),
            badges: false,
            options: Options {
                rate: Some(service.rate()),
                quota: (service == Service::Metered).then_some(QUOTA),
                ..Options::default()
            },
            provider: Arc::new(Provider(service, Arc::clone(&self.0))),
        });
        let services = Arc::clone(&self.0);
        let on_claim = move |claim| {
            if matches!(claim, Claim::Requested) {
                services.takeovers.lock().push(services.net.now());
            }
        };
        host_push(core, providers.into(), Box::new(on_claim));
    }
}

impl throng_push::Provider for Provider {
    fn send<'a>(&'a self, pushes: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let batch = self.1.receive(self.0, pushes);
            wait(batch.answered_at - batch.at).await;
            Ok(batch.verdicts.clone())
        })
    }

    fn request_size(&self) -> Option<usize> {
        Some(REQUEST_SIZE)
    }
}
