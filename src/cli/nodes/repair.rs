//! A core node whose data is damaged gets all of it from the others, as if its disk had been lost.
//!
//! That is only done while a majority of each shard works without this node: then the others have everything that was
//! acknowledged. The damaged store stays beside the new one until the node has its data again. Where there are no others to get it from,
//! the node goes on with what it has.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;

use throng_core::{ClosedStore, CoreError, CoreNode, Damage, OpenError, STORE_FOLDER};
use throng_protocol::cluster::NodeGroups;
use throng_protocol::ids::NodeId;
use tokio::time::{Instant, sleep};

use super::others::{Found, Others};
use super::{Ports, TAKE_OVER_PAUSE, core_failure};
use crate::cli::config::CoreFile;
use crate::cli::failure::Failure;

/// The damaged store, beside the place of the store.
pub const ASIDE: &str = "store.damaged";

/// Between two looks at the others, or at this node.
const PAUSE: Duration = Duration::from_secs(1);

/// Reading a store of this size takes seconds, which is told.
const LARGE: u64 = 1_000_000_000;

/// Why a damaged store cannot be put aside.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Lack {
    /// These nodes are missing for a majority.
    Nodes(String),
    /// The others run a release that cannot give this node its data.
    Release,
}

/// Looks through the store before the node starts. If it is damaged, puts it aside as soon as the others can do without this node. Where
/// only records are damaged, the node starts with them if it is needed, and what is wrong is returned. Until `until`, waits for another
/// process that has the store open.
pub async fn prepare(file: &CoreFile, ports: &Ports, until: Instant) -> Result<Option<String>, Failure> {
    if !file.storage.check {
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
    if is_alone(file) {
        tracing::error!(
            "no other core node has the data, so this one goes on with the damage, and may lack records: go back to a copy with \
             `throng ctl recover --copy`"
        );
        return Ok(None);
    }
    let others = Others::of(file)?;
    let mut said = None;
    while let Some(lack) = missing(file, &others).await {
        match (&lack, &damage) {
            (Lack::Release, _) => {
                tracing::error!(
                    "the other core nodes run an older release, so this one goes on with the damage until they are upgraded"
                );
                return Ok(Some(damage.to_string()));
            }
            (Lack::Nodes(nodes), Damage::Records(_)) => {
                tracing::error!(
                    "this node goes on with the damage, as it is needed until {nodes}, and refuses the records that it cannot read"
                );
                return Ok(Some(damage.to_string()));
            }
            (Lack::Nodes(nodes), Damage::Pages(_)) if said.as_ref() != Some(&lack) => tracing::warn!(
                "waits until {nodes}, to get its data from the others. If that cannot be, stop this process, and start the node as it is \
                 with --set storage.check=false"
            ),
            (Lack::Nodes(_), Damage::Pages(_)) => {}
        }
        said = Some(lack);
        sleep(PAUSE).await;
    }
    set_aside(&file.folder(), &closed)?;
    Ok(None)
}

/// Puts a damaged store aside. Its lock was held since it was looked through, so nobody else has opened it meanwhile.
fn set_aside(data: &Path, _closed: &ClosedStore) -> Result<(), Failure> {
    let (store, aside) = (data.join(STORE_FOLDER), data.join(ASIDE));
    let moved = match aside.exists() {
        true => fs::remove_dir_all(&aside),
        false => Ok(()),
    };
    moved
        .and_then(|()| fs::rename(&store, &aside))
        .map_err(|error| Failure::io("putting the damaged store aside", data, &error))?;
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
    if !file.storage.check || is_alone(file) {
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

/// Removes the damaged store once this node has everything again.
pub async fn tidy(data: &Path, node: &CoreNode) -> Infallible {
    let aside = data.join(ASIDE);
    if aside.exists() {
        node.ready().await;
        while !node.unready().is_empty() {
            sleep(PAUSE).await;
        }
        match tokio::task::spawn_blocking(move || fs::remove_dir_all(aside)).await {
            Ok(Ok(())) => tracing::info!("this node has its data again; the damaged store is removed"),
            Ok(Err(error)) => tracing::warn!(%error, "the damaged store cannot be removed"),
            Err(_) => {}
        }
    }
    std::future::pending().await
}

/// What keeps the others from doing without this node; `None` if nothing does.
async fn missing(file: &CoreFile, others: &Others) -> Option<Lack> {
    let mut found = BTreeMap::new();
    for node in file.nodes.iter().filter(|node| node.id != file.id) {
        let id = NodeId(node.id);
        found.insert(id, others.look(id, &node.address()).await);
    }
    lack(&found)
}

fn lack(found: &BTreeMap<NodeId, Found>) -> Option<Lack> {
    if found.values().any(|found| *found == Found::Older) {
        return Some(Lack::Release);
    }
    let works = |node: &NodeId| matches!(found.get(node), Some(Found::Groups(groups)) if groups.takes_part);
    let groups = found.values().filter_map(|found| match found {
        Found::Groups(NodeGroups { groups, .. }) => Some(groups),
        _ => None,
    });
    let mut groups = groups.flatten().peekable();
    let is_served = groups.peek().is_some()
        && groups
            .all(|group| group.voters.iter().filter(|node| works(node)).count() * 2 > group.voters.len());
    if is_served {
        return None;
    }
    let names = found
        .keys()
        .filter(|node| !works(node))
        .map(|node| format!("core-{node}"));
    let names: Vec<String> = names.collect();
    Some(Lack::Nodes(match names.is_empty() {
        true => "the others have a majority without it".to_owned(),
        false => format!("{} runs and has all data", names.join(" and ")),
    }))
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::GroupMembers;
    use throng_protocol::ids::ShardId;

    use super::*;

    fn node(takes_part: bool, voters: &[u64]) -> Found {
        Found::Groups(NodeGroups {
            holds: true,
            takes_part,
            groups: vec![GroupMembers {
                shard: ShardId(1),
                term: 1,
                leads: false,
                voters: voters.iter().copied().map(NodeId).collect(),
                is_changing: false,
            }],
        })
    }

    #[test]
    fn a_store_is_put_aside_only_while_the_others_are_a_majority() {
        let of = |found: &[(u64, Found)]| {
            let found = found.iter().cloned().map(|(id, found)| (NodeId(id), found));
            lack(&found.collect())
        };
        let three = &[1, 2, 3];
        assert_eq!(of(&[(2, node(true, three)), (3, node(true, three))]), None);
        for other in [Found::Silent, Found::Unclear, node(false, three)] {
            let lack = of(&[(2, node(true, three)), (3, other)]);
            let nodes = "core-3 runs and has all data".to_owned();
            assert_eq!(lack, Some(Lack::Nodes(nodes)));
        }
        let older = of(&[(2, node(true, three)), (3, Found::Older)]);
        assert_eq!(older, Some(Lack::Release));
        assert!(of(&[(2, Found::Silent), (3, Found::Silent)]).is_some());
        // Of five, three are enough.
        let five = &[1, 2, 3, 4, 5];
        let [two, three, four] = [2, 3, 4].map(|id| (id, node(true, five)));
        assert_eq!(of(&[two.clone(), three.clone(), four, (5, Found::Silent)]), None);
        assert!(of(&[two, three, (4, Found::Silent), (5, Found::Silent)]).is_some());
        // A group of two bears no loss.
        assert!(of(&[(2, node(true, &[1, 2]))]).is_some());
    }
}
