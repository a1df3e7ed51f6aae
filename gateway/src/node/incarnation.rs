//! Follows the cluster from one incarnation to the next.
//!
//! After a disaster recovery nothing that an edge has cached is valid: not user numbers, grants, app keys, hot rings, lists or even
//! the map. Instead of invalidating each cache, the edge replaces its whole [`Shared`] state, so a new cache cannot be forgotten.
//! The sessions of the old state end as in a drain, and clients reconnect.

use std::sync::Arc;

use futures_util::FutureExt as _;
use throng_protocol::cluster::{Claim, ClusterIdentity};
use throng_protocol::ids::NodeId;
use throng_transport::ClusterEndpoint;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::availability;
use super::state::{Current, DrainNotice, Shared};
use super::workers::Workers;
use crate::cache::directory::keep_grants;
use crate::config::GatewayConfig;
use crate::upstream::Choice;

/// Pause between two surveys of the core nodes. Only a node without an open connection costs a handshake.
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

/// The same while the edge has no map, and so serves nobody.
const SURVEY_INTERVAL_STARTING: Duration = Duration::from_millis(50);

/// The parts of an edge that outlast an incarnation.
pub(crate) struct Follower {
    pub config: GatewayConfig,
    pub current: Current,
    pub endpoint: Arc<ClusterEndpoint>,
    pub workers: Arc<Workers>,
    /// The other edges, to which clients are redirected.
    pub edges: watch::Receiver<Arc<[String]>>,
    pub stop: CancellationToken,
}

impl Follower {
    /// Runs the background tasks of the current state, and replaces it whenever the identity changes.
    pub async fn run(self) {
        let (mut choice, mut tasks) = (Choice::default(), self.spawn_tasks(&self.current.get()));
        loop {
            let shared = self.current.get();
            let (nodes, claims) = shared.upstream.survey().await;
            let plain: Vec<Claim> = claims.iter().map(|(_, claim)| *claim).collect();
            let before = choice.chosen();
            if let Some(identity) = choice.update(nodes, &plain) {
                match before {
                    Some(_) => tracing::warn!(
                        "the core nodes now serve {identity}: closing all sessions and dropping all caches"
                    ),
                    None => tracing::info!("this edge serves {identity}"),
                }
                // Nodes of an older release pass the handshake, so a node that is not known to be a member may be one from before
                // the recovery, and may have sent its map or be about to.
                let members = plain.iter().filter(|claim| **claim == Claim::Member(identity));
                let may_mix = members.count() < nodes || shared.upstream.current_map().is_some();
                if before.is_some() || identity.is_recovered() && may_mix {
                    if shared.drain.borrow().is_some() {
                        return;
                    }
                    tasks.cancel();
                    tasks = self.replace(&shared, identity, &claims).await;
                    // The claims may be those of connections to old nodes that are gone.
                    continue;
                } else {
                    bind_history_cache(&shared, identity).await;
                    shared.upstream.bind(identity);
                }
            }
            let shared = self.current.get();
            shared.upstream.note_conflicts(choice.chosen(), &claims);
            let has_map = shared.upstream.current_map().is_some();
            drop(shared);
            sleep(if has_map {
                SURVEY_INTERVAL
            } else {
                SURVEY_INTERVAL_STARTING
            })
            .await;
        }
    }

    /// Retires the `old` state and starts an empty one. Returns the token of its tasks.
    async fn replace(
        &self,
        old: &Shared,
        identity: ClusterIdentity,
        claims: &[(NodeId, Claim)],
    ) -> CancellationToken {
        old.upstream.retire();
        old.channels.stop();
        old.presence.stop();
        old.drain.send_replace(Some(DrainNotice {
            until: Instant::now(),
            spread: Duration::ZERO,
            reason: "the cluster was recovered".to_owned(),
            edges: Arc::default(),
        }));
        old.metrics.channels.set(0);
        bind_history_cache(old, identity).await;
        let new = Arc::new(old.successor(&self.config, Arc::clone(&self.endpoint)));
        new.upstream.bind(identity);
        let members = claims
            .iter()
            .filter(|(_, claim)| *claim == Claim::Member(identity));
        let members: Vec<NodeId> = members.map(|(node, _)| *node).collect();
        new.upstream.seed_map(&members).await;
        // A reload may have changed them meanwhile.
        new.upstream.configure(old.upstream.seeds());
        self.current.set(Arc::clone(&new));
        self.spawn_tasks(&new)
    }

    /// Spawns the background tasks of a state; they end with the returned token.
    fn spawn_tasks(&self, shared: &Arc<Shared>) -> CancellationToken {
        let stop = self.stop.child_token();
        let state = || Arc::clone(shared);
        spawn(&stop, state(), |shared| async move {
            shared.upstream.keep_map().await
        });
        spawn(&stop, state(), |shared| async move {
            shared.upstream.keep_pulse().await
        });
        spawn(&stop, state(), |shared| async move {
            shared.upstream.keep_time(shared.clock).await
        });
        spawn(&stop, state(), |shared| async move {
            shared.upstream.keep_reach().await
        });
        spawn(&stop, state(), |shared| async move { keep_grants(&shared).await });
        let (workers, edges) = (Arc::clone(&self.workers), self.edges.clone());
        spawn(&stop, state(), |shared| {
            availability::keep(shared, workers, edges)
        });
        spawn(
            &stop,
            state(),
            |shared| async move { shared.auth.keep_keys().await },
        );
        spawn(&stop, state(), |shared| async move {
            shared.rate_limits.keep_policies(&shared.auth).await
        });
        spawn(&stop, state(), |shared| async move { shared.lists.run().await });
        spawn(&stop, state(), |shared| async move {
            shared.lists.budget().run(shared.settings.subscribe()).await
        });
        spawn(&stop, state(), |shared| async move {
            shared.lists.poll_management(&shared.presence).await
        });
        spawn(
            &stop,
            state(),
            |shared| async move { shared.profiles.run().await },
        );
        spawn(&stop, state(), |shared| async move {
            crate::live::erasures::follow(&shared).await
        });
        stop
    }
}

/// The task is boxed, so that tokio's task machinery is compiled once instead of once per task.
fn spawn<F: Future<Output: Send> + Send + 'static>(
    stop: &CancellationToken,
    shared: Arc<Shared>,
    task: impl FnOnce(Arc<Shared>) -> F,
) {
    let task = task(shared).map(drop).boxed();
    tokio::spawn(stop.clone().run_until_cancelled_owned(task));
}

async fn bind_history_cache(shared: &Shared, identity: ClusterIdentity) {
    if let Some(store) = shared.pages.store() {
        store.bind(identity).await;
    }
}
