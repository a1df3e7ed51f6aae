//! Automatic repair: a core node with a corrupt store discards it and resyncs from its peers, as after the loss of its disk.
//!
//! It does so only while each shard has a working majority without this node, because that majority has every acknowledged write. The
//! corrupt store is kept beside the new one until the resync is complete. A node without peers continues with the damage, unless it has
//! lost its WAL; then it refuses to start.
//!
//! A stale store, which has gone back in time, is replaced under the same rule, but is never served meanwhile.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use throng_core::{
    ClosedStore, CoreError, CoreNode, CorruptionKind, DiscardBlocker, OpenError, STORE_DIR, Starting,
    discard_blocker, missing_wal,
};
use throng_output::collect::CollectTree as _;
use throng_output::failure::Failure;
use throng_protocol::ids::NodeId;
use tokio::time::{Instant, sleep};

use super::peers::PeerClient;
use super::{Ports, TAKEOVER_RETRY_INTERVAL, core_failure};
use crate::config::CoreFile;

/// The name of a corrupt store that was moved aside, within the data directory.
pub const CORRUPT_STORE: &str = "store.damaged";

/// The name of a stale store that was moved aside.
const STALE_STORE: &str = "store.stale";

/// How long the tasks of a stopped node may keep its store open.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Polling interval for the state of the peers or of this node.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The remedy for lost WAL files on the only core node.
const NO_WAL_HINT: &str = "put the files `journal-*` back; if they are lost, `throng ctl recover` on this node continues without the \
                           writes of the last seconds";

/// The same for a node with peers, which has no map while its store is closed.
const NO_WAL_OR_PEERS_HINT: &str = "put the files `journal-*` back. If they are lost, `throng ctl status` names the recovery that fits; \
                                     if no node serves, stop all and run `throng ctl recover` with --fill-from for each other store";

/// The remedy for damage that no other replica can repair.
const RESTORE_HINT: &str = "the damaged files are kept. Put an intact copy of a damaged segment back and restart the node, or see \
                            docs/operate/troubleshooting.md#damaged-or-missing-segment before you restore a backup with `throng ctl recover --copy`";

/// The store size in bytes above which the check takes seconds, and is therefore logged.
const LARGE_STORE_BYTES: u64 = 1_000_000_000;

/// Verifies the store before the node starts, unless `storage.check` is off, and moves a corrupt one aside once the peers have a
/// majority without this node. Returns the damage if the node must start with it and be repaired later: only records are corrupt and
/// the node is needed for a quorum, or the peers run an older release. Waits until `deadline` for another process to release the store.
pub async fn prepare(
    file: &CoreFile,
    ports: &Ports,
    deadline: Instant,
    starting: &Starting,
) -> Result<Option<String>, Failure> {
    if !file.settings.storage.check {
        return Ok(None);
    }
    let store = file.data_dir().join(STORE_DIR);
    let failed = |error| core_failure(&CoreError::store(&file.data_dir(), error), ports);
    let closed = loop {
        match ClosedStore::lock(&store) {
            Ok(None) => return Ok(None),
            Ok(Some(closed)) => break closed,
            Err(OpenError::Locked { .. }) if Instant::now() < deadline => {
                sleep(TAKEOVER_RETRY_INTERVAL).await
            }
            Err(error) => return Err(failed(error)),
        }
    };
    let bytes = closed.bytes();
    starting.set_wait_reason(format!(
        "the node is verifying its store of {} MB",
        bytes.div_ceil(1_000_000)
    ));
    if bytes > LARGE_STORE_BYTES {
        tracing::info!(
            megabytes = bytes / 1_000_000,
            "verifying the whole store before the node starts"
        );
    }
    let checked = tokio::task::spawn_blocking(move || (closed.check(), closed)).await;
    let (corruption, closed) =
        checked.map_err(|error| Failure::io("reading the store", &store, &std::io::Error::other(error)))?;
    let Some(corruption) = corruption.map_err(failed)? else {
        return Ok(None);
    };
    tracing::error!(damage = %corruption, "the store of this node is damaged");
    let lacks_wal = missing_wal(&store).is_some();
    if is_single_node(file) && lacks_wal {
        // Continuing would reuse the positions of acknowledged messages for new ones.
        let failure = Failure::new("the store is damaged", store.display().to_string(), NO_WAL_HINT);
        return Err(failure.with_cause(corruption.to_string()));
    }
    if is_single_node(file) {
        tracing::error!(
            "no other core node has the data, so this one continues with the damage and may lack records: restore a backup with \
             `throng ctl recover --copy`"
        );
        return Ok(None);
    }
    if !await_peers(file, &corruption, lacks_wal, starting).await? {
        return Ok(Some(corruption.to_string()));
    }
    quarantine(&file.data_dir(), CORRUPT_STORE, &closed)?;
    Ok(None)
}

/// Waits until the peers can rebuild a damaged store. Returns false if the node has to start with the damage instead.
async fn await_peers(
    file: &CoreFile,
    corruption: &CorruptionKind,
    lacks_wal: bool,
    starting: &Starting,
) -> Result<bool, Failure> {
    starting.set_wait_reason(format!("the store is damaged ({corruption}): querying the peers"));
    let peer_client = PeerClient::new(file)?;
    let mut logged = None;
    while let Some(blocker) = query_blocker(file, &peer_client).await {
        match (&blocker, corruption) {
            (DiscardBlocker::OlderRelease, _) => {
                tracing::error!(
                    "the other core nodes run an older release, so this one continues with the damage until they are upgraded"
                );
                return Ok(false);
            }
            (DiscardBlocker::NoMajority(nodes), CorruptionKind::Records(_)) => {
                tracing::error!(
                    "this node continues with the damage, as it is needed until {nodes}, and refuses the records that it cannot read"
                );
                return Ok(false);
            }
            (DiscardBlocker::NoMajority(nodes), _) if logged.as_ref() != Some(&blocker) => {
                let fallback = if lacks_wal {
                    NO_WAL_OR_PEERS_HINT
                } else {
                    "stop this process, and start the node as it is with --set storage.check=false"
                };
                let wait = format!(
                    "waiting until {nodes}, to rebuild from the peers. If that is impossible, {fallback}"
                );
                tracing::warn!("{wait}");
                starting.set_wait_reason(format!("the store is damaged ({corruption}): {wait}"));
            }
            _ => {}
        }
        logged = Some(blocker);
        sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}

/// Renames the store to `name`, replacing an earlier one. The caller holds its lock, so no other process has it open.
fn quarantine(data: &Path, name: &str, _closed: &ClosedStore) -> Result<(), Failure> {
    let store = data.join(STORE_DIR);
    let quarantined = data.join(name);
    let moved = if quarantined.exists() {
        fs::remove_dir_all(&quarantined)
    } else {
        Ok(())
    };
    moved
        .and_then(|()| fs::rename(&store, &quarantined))
        .map_err(|error| Failure::io("moving the store aside", data, &error))?;
    tracing::warn!("this node starts with an empty store, and resyncs from its peers");
    Ok(())
}

/// Whether the configuration lists no peer to resync from.
fn is_single_node(file: &CoreFile) -> bool {
    file.nodes.len() == 1
}

/// Waits until the store is known to be corrupt, from the startup check (`known_corruption`) or from a read, and the peers can do without
/// this node. Returns the damage; the node must then be restarted. Until then, only the replicas with corrupt records stop. Never returns
/// if `storage.check` is off or the node has no peers.
pub async fn await_repair(file: &CoreFile, node: &CoreNode, known_corruption: Option<String>) -> String {
    if is_single_node(file) {
        let damage = node.first_corruption().await;
        tracing::error!(
            damage,
            "no other core node has the data of this damaged store: {RESTORE_HINT}"
        );
    }
    if !file.settings.storage.check || is_single_node(file) {
        return std::future::pending().await;
    }
    let reason = match known_corruption {
        Some(reason) => reason,
        None => node.damaged().await,
    };
    let config = file.clone();
    let Ok(Ok(peer_client)) = tokio::task::spawn_blocking(move || PeerClient::new(&config)).await else {
        return std::future::pending().await;
    };
    let mut is_logged = false;
    while query_blocker(file, &peer_client).await.is_some() {
        if !std::mem::replace(&mut is_logged, true) {
            tracing::error!(
                damage = reason,
                "this node keeps its damaged store until the other core nodes can serve without it. If no other replica has the data, \
                 restore a backup: `throng ctl status` names the recovery that fits"
            );
        }
        sleep(POLL_INTERVAL).await;
    }
    reason
}

/// Waits until the node's store has proved stale, and a majority with the later history works without it.
pub async fn await_resync(file: &CoreFile, node: &CoreNode) {
    node.wait_stale().await;
    let config = file.clone();
    let Ok(Ok(peer_client)) = tokio::task::spawn_blocking(move || PeerClient::new(&config)).await else {
        return std::future::pending().await;
    };
    while !(node.can_resync() && query_blocker(file, &peer_client).await.is_none() && node.can_resync()) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Moves a stale store aside, as soon as the node that has just stopped releases it.
pub async fn quarantine_stale(data: &Path) -> Result<(), Failure> {
    let store = data.join(STORE_DIR);
    let deadline = Instant::now() + CLOSE_TIMEOUT;
    loop {
        match ClosedStore::lock(&store) {
            Ok(None) => return Ok(()),
            Ok(Some(closed)) => return quarantine(data, STALE_STORE, &closed),
            Err(OpenError::Locked { .. }) if Instant::now() < deadline => {
                sleep(TAKEOVER_RETRY_INTERVAL).await
            }
            Err(error) => {
                let message = format!("the stale store cannot be moved aside: {error}");
                return Err(Failure::new(
                    message,
                    store.display().to_string(),
                    "restart the node",
                ));
            }
        }
    }
}

/// Deletes a corrupt or stale store that was moved aside, once this node is fully ready again.
pub async fn remove_quarantined(data: &Path, node: &CoreNode) -> Infallible {
    for (name, kind) in [(CORRUPT_STORE, "damaged"), (STALE_STORE, "stale")] {
        let quarantined = data.join(name);
        if !quarantined.exists() {
            continue;
        }
        node.ready().await;
        while !node.unready().is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        match tokio::task::spawn_blocking(move || fs::remove_dir_all(quarantined)).await {
            Ok(Ok(())) => tracing::info!("the resync is complete; the {kind} store was removed"),
            Ok(Err(error)) => tracing::warn!(%error, "the {kind} store cannot be removed"),
            Err(_) => {}
        }
    }
    std::future::pending().await
}

/// Queries the peers for a reason why this node must not discard its store yet; `None` if it may.
async fn query_blocker(file: &CoreFile, peer_client: &PeerClient) -> Option<DiscardBlocker> {
    let configured = file.nodes.iter().filter(|node| node.id != file.id);
    let mut peers: BTreeMap<NodeId, String> = configured
        .map(|node| (NodeId(node.id), node.address()))
        .collect_tree();
    // A shard's other replicas may be on nodes that were added after the file was written.
    let maps = join_all(peers.iter().map(|(id, address)| peer_client.map(*id, address))).await;
    let newest = maps
        .into_iter()
        .flatten()
        .max_by_key(|map| map.version)
        .unwrap_or_default();
    for node in newest.nodes.into_iter().filter(|node| node.id.0 != file.id) {
        peers.entry(node.id).or_insert(node.address);
    }
    let reports = join_all(peers.iter().map(|(id, address)| peer_client.query(*id, address))).await;
    discard_blocker(&peers.into_keys().zip(reports).collect_tree())
}
