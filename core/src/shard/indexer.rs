//! The search indexes of this node's message replicas: their signals, and the calls of the layers above.
//!
//! [`task`] writes an index, and [`query::IndexPlan`] decides what it writes.

pub(super) mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::cluster::search::IndexStatus;
use throng_protocol::ids::{ChannelNumber, ShardId, Ts};
use throng_protocol::placement::Plane;
use throng_search::{Candidate, Engine, EngineError, Lookup, Scope, Selection};
use throng_state::query::{self, SearchWatermark, SearchedApps};
use tokio::sync::{Notify, watch};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep, timeout};

use super::ShardHost;
use super::replica::Replica;
use crate::counters::streak;

/// The channels that wait per replica, because they have changed or have a backlog. A sweep finds any further ones.
const WAITING_MAX: usize = 8_192;

/// Younger entries do not count as unindexed, or every search of a busy channel would look incomplete.
const GRACE_MS: u64 = 2_000;

/// How long changes of the meta shard are collected, so that they share a scan of the apps' settings.
const SETTINGS_COALESCE: Duration = Duration::from_millis(100);

/// The state that the indexers of a node share.
#[derive(Debug, Default)]
pub(crate) struct IndexerShared {
    engine: watch::Sender<Option<Arc<dyn Engine>>>,
    /// Notifies only if the apps change.
    searched_apps: watch::Sender<Arc<SearchedApps>>,
}

impl IndexerShared {
    /// Starts the indexers. Only the first engine counts.
    pub fn set_engine(&self, engine: Arc<dyn Engine>) {
        self.engine.send_modify(|current| {
            current.get_or_insert(engine);
        });
    }

    fn engine(&self) -> Option<Arc<dyn Engine>> {
        self.engine.borrow().clone()
    }

    async fn wait_for_engine(&self) -> Option<Arc<dyn Engine>> {
        self.engine.subscribe().wait_for(Option::is_some).await.ok()?;
        self.engine()
    }
}

/// The link between one replica's indexer and the rest of the node.
#[derive(Debug, Default)]
pub(super) struct IndexSignals {
    /// Whether the indexer follows the logs. Otherwise the apply path only loads this flag.
    is_active: AtomicBool,
    state: Mutex<IndexState>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct IndexState {
    dirty: BTreeSet<ChannelNumber>,
    dirty_since: Option<Instant>,
    needs_scan: bool,
    wants_rebuild: bool,
    /// Whether the index is known to exist, so that its absence is a loss.
    is_open: bool,
    /// The start of the oldest unfinished work, apart from `dirty`.
    behind_since: Option<Instant>,
    /// The error of the last search, if that has failed, and its time.
    search_error: Option<(EngineError, Instant)>,
    status: IndexStatus,
}

impl IndexSignals {
    /// A channel's log has changed.
    pub fn on_advanced(&self, channel: ChannelNumber) {
        if !self.is_active.load(Ordering::SeqCst) {
            return;
        }
        let mut state = self.state.lock();
        if state.dirty.len() < WAITING_MAX {
            state.dirty.insert(channel);
        } else {
            state.needs_scan = true;
        }
        if state.dirty_since.is_none() {
            state.dirty_since = Some(Instant::now());
            self.wake.notify_one();
        }
    }

    /// Any log may have changed.
    pub fn request_scan(&self) {
        self.state.lock().needs_scan = true;
        self.wake.notify_one();
    }

    fn request_rebuild(&self) {
        self.state.lock().wants_rebuild = true;
        self.wake.notify_one();
    }
}

/// Follows the apps' settings, and deletes the indexes of shards that have left this node.
pub(crate) async fn maintain(host: &ShardHost, meta: &Replica) {
    let context = host.context();
    let Some(engine) = context.indexing.wait_for_engine().await else {
        return;
    };
    let mut applied = meta.watch_applied();
    let mut cleanup_at = Instant::now();
    loop {
        applied.mark_unchanged();
        let meta_index = meta.applied();
        let Ok(apps) = meta.read(query::searched_apps).await else {
            return;
        };
        context.indexing.searched_apps.send_if_modified(|current| {
            let has_changed = current.apps != apps;
            *current = Arc::new(SearchedApps { apps, meta_index });
            has_changed
        });
        if Instant::now() >= cleanup_at {
            cleanup_at = Instant::now() + context.retention_interval;
            for shard in engine.local_shards().await.unwrap_or_default() {
                let has_left = host.get(shard).is_none() && !host.store().has_shard(shard).unwrap_or(true);
                if has_left && let Err(error) = engine.destroy(shard).await {
                    tracing::warn!(%shard, %error, "the search index of a former replica cannot be deleted");
                }
            }
        }
        if let Ok(Err(_)) = timeout(context.retention_interval, applied.changed()).await {
            return;
        }
        sleep(SETTINGS_COALESCE).await;
    }
}

/// Queries a replica's index. One that does not exist yet has no hits, and one that is lost is rebuilt.
pub(crate) async fn find(
    host: &ShardHost,
    replica: &Replica,
    lookup: Lookup,
    scope: Scope,
) -> Result<Vec<Candidate>, EngineError> {
    let shard = replica.shard();
    let signals = replica.index_signals();
    let Some(engine) = host.context().indexing.engine() else {
        return Err(EngineError::Unavailable(
            "this node has no search engine".to_owned(),
        ));
    };
    let was_open = signals.state.lock().is_open;
    let time_limit = lookup.timeout;
    let search = async {
        if was_open || engine.open(shard, false).await? {
            engine.find_scoped(shard, lookup, scope).await
        } else {
            Ok(Vec::new())
        }
    };
    let error = match timeout(time_limit, search).await {
        Ok(Ok(candidates)) => {
            host.context().counters.indexer.engine_health.succeed();
            signals.state.lock().search_error = None;
            return Ok(candidates);
        }
        Ok(Err(error)) => error,
        Err(_) => EngineError::Unavailable("the query has timed out".to_owned()),
    };
    if let EngineError::Lost(reason) = &error {
        // The indexer is creating or deleting the index.
        if !was_open || !signals.state.lock().is_open {
            return Ok(Vec::new());
        }
        tracing::warn!(%shard, reason, "a search has found its index lost; rebuilding it");
        signals.request_rebuild();
    }
    host.context().counters.indexer.count_engine_error();
    signals.state.lock().search_error = Some((error.clone(), Instant::now()));
    Err(error)
}

/// The number of entries of at most 1,000 channels that wait to be indexed; 0 if the engine does not answer in time.
pub(crate) async fn unindexed(host: &ShardHost, replica: &Replica, channels: &[ChannelNumber]) -> u64 {
    let (context, shard) = (host.context(), replica.shard());
    let Some(engine) = context.indexing.engine() else {
        return 0;
    };
    let until = Ts::from_millis(context.clock.now_ms().saturating_sub(GRACE_MS));
    let limit = Duration::from_millis(context.settings.borrow().search.timeout_ms / 2);
    let is_open = replica.index_signals().state.lock().is_open;
    let mut sum = 0;
    let counting = async {
        let stored = match is_open || engine.open(shard, false).await.ok()? {
            true => watermarks(&*engine, shard, Selection::Listed(channels.to_vec()))
                .await
                .ok()?,
            false => BTreeMap::new(),
        };
        for channel in channels {
            let watermark = stored.get(channel).copied();
            sum += replica
                .read(|view| query::unindexed(view, *channel, watermark, until))
                .await
                .ok()?;
            consume_budget().await;
        }
        Some(())
    };
    // A partial sum is a lower bound.
    let _ = timeout(limit, counting).await;
    sum
}

/// The indexes that this node writes.
pub(crate) fn status(host: &ShardHost) -> Vec<IndexStatus> {
    let Some(engine) = host.context().indexing.engine() else {
        return Vec::new();
    };
    // A lone timeout is no error of the index.
    let is_failing = host.context().counters.indexer.engine_health.is_failing();
    let status = |replica: &Arc<Replica>| {
        let is_leader = replica.handle().leadership().leads;
        let state = replica.index_signals().state.lock();
        let since = state.dirty_since.into_iter().chain(state.behind_since).min();
        let lag_ms = since.map_or(0, |since| since.elapsed().as_millis().max(1));
        (replica.plane() == Plane::Message && (is_leader || !engine.is_shared())).then(|| IndexStatus {
            shard: replica.shard(),
            engine: engine.name().to_owned(),
            is_leader,
            is_counted: state.status.is_counted && !state.needs_scan && !state.wants_rebuild,
            lag_ms: u64::try_from(lag_ms).unwrap_or(u64::MAX),
            error: match &state.search_error {
                Some((error, at))
                    if is_failing && at.elapsed() < streak::EXPIRY && state.status.error.is_empty() =>
                {
                    format!("a search has failed: {error}")
                }
                _ => state.status.error.clone(),
            },
            ..state.status.clone()
        })
    };
    host.all().iter().filter_map(status).collect()
}

/// Starts to rebuild one or all of the indexes that this node writes, and returns them.
pub(crate) fn rebuild(host: &ShardHost, shard: Option<ShardId>) -> Vec<IndexStatus> {
    let mut indexes = status(host);
    indexes.retain(|index| shard.is_none_or(|shard| shard == index.shard));
    for index in &mut indexes {
        index.is_counted = false;
        if let Some(replica) = host.get(index.shard) {
            replica.index_signals().request_rebuild();
        }
    }
    indexes
}

/// A watermark that cannot be decoded clears its channel.
async fn watermarks(
    engine: &dyn Engine,
    shard: ShardId,
    selection: Selection,
) -> Result<BTreeMap<ChannelNumber, SearchWatermark>, EngineError> {
    let stored = engine.watermarks(shard, selection).await?.into_iter();
    Ok(stored
        .map(|(channel, bytes)| (channel, postcard::from_bytes(&bytes).unwrap_or_default()))
        .collect())
}
