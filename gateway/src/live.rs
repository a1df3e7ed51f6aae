//! Live state: the feeds, lanes and polls that follow the core, and the [members](member) that they notify.

pub(crate) mod channels;
pub(crate) mod erasures;
pub(crate) mod grants;
pub(crate) mod inbox;
pub(crate) mod lists;
pub(crate) mod member;
pub(crate) mod page;
mod presence;
pub(crate) mod profiles;
pub(crate) mod receipts;
pub(crate) mod suspensions;

use std::sync::Arc;

use throng_protocol::cluster::EdgeLocation;

use crate::cache::Caches;
use crate::cache::directory::Directory;
use crate::clock::Clock;
use crate::config::GatewayConfig;
use crate::memory::Memory;
use crate::metrics::Metrics;
use crate::settings::GatewaySettings;
use crate::upstream::Upstream;
use channels::Channels;
use lists::{Budget, Lists};
use presence::Presence;
use profiles::ProfileWatches;
use receipts::ReceiptWatches;

/// The live state of one incarnation of the cluster.
#[derive(Debug)]
pub(crate) struct LiveState {
    directory: Arc<Directory>,
    pub channels: Arc<Channels>,
    pub lists: Lists,
    pub presence: Presence,
    pub profiles: ProfileWatches,
    pub receipts: Arc<ReceiptWatches>,
}

impl LiveState {
    pub fn new(
        config: &GatewayConfig,
        clock: Clock,
        upstream: &Arc<Upstream>,
        caches: &Caches,
        settings: &GatewaySettings,
        metrics: &Metrics,
    ) -> Self {
        let channels = Channels::new(
            clock,
            config.limits.ring(),
            Memory::new(settings, metrics.memory.clone(), metrics.overloads.clone()),
            Arc::clone(upstream),
            Arc::clone(&caches.directory),
            Arc::clone(&caches.history),
            metrics.clone(),
        );
        let list_budget = Budget::new(settings.list_requests_per_second, metrics.lists.clone());
        let location = EdgeLocation {
            region: config.region.clone(),
            address: config.address(),
        };
        let receipts = Arc::new(ReceiptWatches::new(Arc::clone(upstream)));
        Self {
            directory: Arc::clone(&caches.directory),
            channels: Arc::new(channels),
            lists: Lists::new(Arc::clone(upstream), list_budget),
            presence: Presence::new(clock, Arc::clone(upstream), location, Arc::clone(&receipts)),
            profiles: ProfileWatches::new(Arc::clone(upstream)),
            receipts,
        }
    }

    /// Ends all feeds, presence lanes and reads of watched receipts.
    pub fn stop(&self) {
        self.channels.stop();
        self.presence.stop();
        self.receipts.stop();
    }
}
