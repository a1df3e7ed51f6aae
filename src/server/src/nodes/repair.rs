//! A core node whose data is damaged gets all of it from the others, as if its disk had been lost.
//!
//! That is only done while a majority of each shard works without this node: then the others have everything that was
//! acknowledged. The damaged store stays beside the new one until the node has its data again. Where there are no others to get it from,
//! the node goes on with what it has.
//!
//! A store that went back in time is replaced by the same rule, but never served meanwhile.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use throng_core::{
    ClosedStore, CoreError, CoreNode, Damage, DiscardBlocker, OpenError, STORE_FOLDER, discard_blocker,
    missing_wal,
};
use throng_output::collect::CollectTree as _;
use throng_output::failure::Failure;
use throng_protocol::ids::NodeId;
use tokio::time::{Instant, sleep};

use super::others::Others;
use super::{Ports, TAKE_OVER_PAUSE, core_failure};
use crate::config::CoreFile;

/// The damaged store, beside the place of the store.
pub const ASIDE: &str = "store.damaged";

/// The stale store, beside the place of the store.
const STALE_ASIDE: &str = "store.stale";

/// How long the tasks of a stopped node may keep its store open.
const CLOSING: Duration = Duration::from_secs(30);

/// Between two looks at the others, or at this node.
const PAUSE: Duration = Duration::from_secs(1);

/// The remedy for lost WAL files if no peers can replace the store.
const WITHOUT_WAL: &str = "put the files `journal-*` back; if they are lost, stop all core nodes and run `throng ctl recover` on the one \
                           with the newest data, which continues without the writes of the last second";

/// Reading a store of this size takes seconds, which is told.
const LARGE: u64 = 1_000_000_000;

/// Looks through the store before the node starts. If it is damaged, puts it aside as soon as the others can do without this node. Where
/// only records are damaged, the node starts with them if it is needed, and what is wrong is returned. Until `until`, waits for another
/// process that has the store open.
pub async fn prepare(file: &CoreFile, ports: &Ports, until: Instant) -> Result<Option<String>, Failure> {
    if !file.settings.storage.check {
        return Ok(None);
    }
    let store = file.folder().join(STORE_FOLDER);
    let failed = |error| core_failure(&CoreError::store(&file.folder(), error), ports);
    let closed = loop {
        match ClosedStore::lock(&store) {
            Ok(None) => return Ok(None),
            Ok(Some(closed)) => break closed,
            Err(OpenError::Locked { .. }) if Instant::now() < until => sleep(TAKE_OVER_PAUSE).await,
            Err(error) => return Err(failed(error)),
        }
    };
    let bytes = closed.bytes();
    if bytes > LARGE {
        tracing::info!(
            megabytes = bytes / 1_000_000,
            "reads the whole store before the node starts"
        );
    }
    let looked = tokio::task::spawn_blocking(move || (closed.check(), closed)).await;
    let (damage, closed) =
        looked.map_err(|error| Failure::io("reading the store", &store, &std::io::Error::other(error)))?;
    let Some(damage) = damage.map_err(failed)? else {
        return Ok(None);
    };
    tracing::error!(%damage, "the store of this node is damaged");
    let lacks_wal = missing_wal(&store).is_some();
    if is_alone(file) && lacks_wal {
        // To continue would give the positions of acknowledged messages to new ones.
        let failure = Failure::new("the store is damaged", store.display().to_string(), WITHOUT_WAL);
        return Err(failure.because(damage.to_string()));
    }
    if is_alone(file) {
        tracing::error!(
            "no other core node has the data, so this one goes on with the damage, and may lack records: go back to a copy with \
             `throng ctl recover --copy`"
        );
        return Ok(None);
    }
    if !await_peers(file, &damage, lacks_wal).await? {
        return Ok(Some(damage.to_string()));
    }
    set_aside(&file.folder(), ASIDE, &closed)?;
    Ok(None)
}

/// Waits until the peers can rebuild a damaged store. Returns false if the node has to start with the damage instead.
async fn await_peers(file: &CoreFile, damage: &Damage, lacks_wal: bool) -> Result<bool, Failure> {
    let others = Others::of(file)?;
    let mut said = None;
    while let Some(lack) = missing(file, &others).await {
        match (&lack, damage) {
            (DiscardBlocker::OlderRelease, _) => {
                tracing::error!(
                    "the other core nodes run an older release, so this one goes on with the damage until they are upgraded"
                );
                return Ok(false);
            }
            (DiscardBlocker::NoMajority(nodes), Damage::Records(_)) => {
                tracing::error!(
                    "this node goes on with the damage, as it is needed until {nodes}, and refuses the records that it cannot read"
                );
                return Ok(false);
            }
            (DiscardBlocker::NoMajority(nodes), _) if lacks_wal && said.as_ref() != Some(&lack) => {
                tracing::warn!(
                    "waiting until {nodes}, to rebuild from the peers. If that cannot be, {WITHOUT_WAL}"
                );
            }
            (DiscardBlocker::NoMajority(nodes), Damage::Pages(_)) if said.as_ref() != Some(&lack) => {
                tracing::warn!(
                    "waits until {nodes}, to get its data from the others. If that cannot be, stop this process, and start the node as it is \
                 with --set storage.check=false"
                )
            }
            _ => {}
        }
        said = Some(lack);
        sleep(PAUSE).await;
    }
    Ok(true)
}

/// Puts a store aside under a name. The caller holds its lock, so no other process has it open.
fn set_aside(data: &Path, name: &str, _closed: &ClosedStore) -> Result<(), Failure> {
    let (store, aside) = (data.join(STORE_FOLDER), data.join(name));
    let moved = match aside.exists() {
        true => fs::remove_dir_all(&aside),
        false => Ok(()),
    };
    moved
        .and_then(|()| fs::rename(&store, &aside))
        .map_err(|error| Failure::io("putting the store aside", data, &error))?;
    tracing::warn!("this node begins with an empty store, and gets its data from the others");
    Ok(())
}

/// Whether there is nobody to get data from.
fn is_alone(file: &CoreFile) -> bool {
    file.nodes.len() == 1
}

/// Waits until the others can do without a node that was damaged at its start, or reads something damaged: then it is to be started again.
/// Until they can, only the replicas stop whose records are damaged.
pub async fn due(file: &CoreFile, node: &CoreNode, known: Option<String>) -> String {
    if !file.settings.storage.check || is_alone(file) {
        return std::future::pending().await;
    }
    let reason = match known {
        Some(reason) => reason,
        None => node.damaged().await,
    };
    let own = file.clone();
    let Ok(Ok(others)) = tokio::task::spawn_blocking(move || Others::of(&own)).await else {
        return std::future::pending().await;
    };
    while missing(file, &others).await.is_some() {
        sleep(PAUSE).await;
    }
    reason
}

/// Waits until the node's store has proved stale, and a majority with the later history works without it.
pub async fn resync_due(file: &CoreFile, node: &CoreNode) {
    node.found_stale().await;
    let own = file.clone();
    let Ok(Ok(others)) = tokio::task::spawn_blocking(move || Others::of(&own)).await else {
        return std::future::pending().await;
    };
    while !(node.can_resync() && missing(file, &others).await.is_none() && node.can_resync()) {
        sleep(PAUSE).await;
    }
}

/// Puts the stale store of a node that has just stopped aside.
pub async fn set_stale_aside(data: &Path) -> Result<(), Failure> {
    let (store, until) = (data.join(STORE_FOLDER), Instant::now() + CLOSING);
    loop {
        match ClosedStore::lock(&store) {
            Ok(None) => return Ok(()),
            Ok(Some(closed)) => return set_aside(data, STALE_ASIDE, &closed),
            Err(OpenError::Locked { .. }) if Instant::now() < until => sleep(TAKE_OVER_PAUSE).await,
            Err(error) => {
                let what = format!("the stale store cannot be put aside: {error}");
                return Err(Failure::new(
                    what,
                    store.display().to_string(),
                    "restart the node",
                ));
            }
        }
    }
}

/// Removes a damaged or stale store once this node has everything again.
pub async fn tidy(data: &Path, node: &CoreNode) -> Infallible {
    for (name, kind) in [(ASIDE, "damaged"), (STALE_ASIDE, "stale")] {
        let aside = data.join(name);
        if !aside.exists() {
            continue;
        }
        node.ready().await;
        while !node.unready().is_empty() {
            sleep(PAUSE).await;
        }
        match tokio::task::spawn_blocking(move || fs::remove_dir_all(aside)).await {
            Ok(Ok(())) => tracing::info!("this node has its data again; the {kind} store is removed"),
            Ok(Err(error)) => tracing::warn!(%error, "the {kind} store cannot be removed"),
            Err(_) => {}
        }
    }
    std::future::pending().await
}

/// What keeps the others from doing without this node; `None` if nothing does.
async fn missing(file: &CoreFile, others: &Others) -> Option<DiscardBlocker> {
    let configured = file.nodes.iter().filter(|node| node.id != file.id);
    let mut peers: BTreeMap<NodeId, String> = configured
        .map(|node| (NodeId(node.id), node.address()))
        .collect_tree();
    // A shard's other replicas may be on nodes that were added after the file was written.
    let maps = join_all(peers.iter().map(|(id, address)| others.map(*id, address))).await;
    let newest = maps
        .into_iter()
        .flatten()
        .max_by_key(|map| map.version)
        .unwrap_or_default();
    for node in newest.nodes.into_iter().filter(|node| node.id.0 != file.id) {
        peers.entry(node.id).or_insert(node.address);
    }
    let reports = join_all(peers.iter().map(|(id, address)| others.look(*id, address))).await;
    discard_blocker(&peers.into_keys().zip(reports).collect_tree())
}
