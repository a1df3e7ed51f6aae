//! After a recovery the cluster has one core node. `up` adds its other nodes again, which would otherwise wait for an operator.

use std::time::Duration;

use throng_admin::Admin;
use throng_admin::cluster_file::ClusterFile;
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::{NewNode, NodesChange};
use throng_protocol::ids::NodeId;
use tokio::time::sleep;

use super::balance;
use super::layout::LockedDir;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until the cluster serves without a node that has no data. Never returns in a complete cluster.
pub async fn detect(file: &ClusterFile) -> Admin {
    loop {
        sleep(POLL_INTERVAL).await;
        let Ok(admin) = Admin::connect(file).await else {
            continue;
        };
        let admin = admin.discover().await;
        for (id, _) in file.cores() {
            if admin.is_removed(id) && admin.is_empty(NodeId(id)).await {
                return admin;
            }
        }
    }
}

/// Adds the nodes that are no members, one at a time. There is no deadline, because each copies all the data.
pub async fn add_nodes(admin: &Admin, file: &ClusterFile, locked: &LockedDir) -> Result<(), Failure> {
    let (topology, cores) = (&locked.layout.topology, locked.layout.cores.len());
    for (index, (id, node)) in file.cores().enumerate() {
        if !admin.is_removed(id) {
            continue;
        }
        // The nodes of a pool can only join a cluster that has a replication factor.
        if let (Some(replicas), Some(_)) = (topology.replicas(), topology.role(index, cores).1) {
            balance::run(admin, replicas.into(), None, locked).await?;
        }
        output::note(format_args!("adding core-{id} to the recovered cluster"));
        let change = NodesChange::Add(NewNode {
            node: NodeId(id),
            address: node.addr.to_string(),
        });
        let add = async || admin.change_nodes(change.clone(), false, false).await;
        let mut view = balance::commit(&format!("core-{id} could not be added"), &locked.dir, add).await?;
        while view.changing().next().is_some() {
            sleep(POLL_INTERVAL).await;
            view = admin.core_nodes().await?;
        }
    }
    Ok(())
}
