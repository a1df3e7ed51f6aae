//! Drills for leases and leadership transfers. The history shows neither, so these scripts have checks of their own.

use anyhow::{Context as _, Result};
use throng_protocol::cluster::{
    AppsReply, AppsRequest, MetaRequest, NodeRequest, NodesRequest, Reply, Request,
};
use throng_protocol::ids::AppId;
use throng_protocol::placement::META_SHARD;

use super::{Drill, NODES, OWNER};
use crate::net::Us;
use crate::scenario::kit::{MS, SECOND};
use crate::simulation::WINDOW;
use crate::{cluster, token};

/// Whether an election fits into the rest of a lease depends on the random timeouts, so the restart is repeated.
const RESTARTS: usize = 4;

/// A lease and an election timeout, after which a follower campaigns, and a margin for the election.
pub(super) const FAILOVER: Us = 1_600 * MS;

/// Less than a lease, and less than an election timeout.
const TRANSFER: Us = 300 * MS;

/// The follower on which a leader's lease rests restarts, while the third node is campaigning. A lease read at the old leader must
/// not miss a write of the new one.
pub(super) fn restarted_follower(drill: &mut Drill) -> Result<()> {
    let [old, follower, candidate] = NODES;
    for round in 0..RESTARTS {
        drill.transfer(META_SHARD, old)?;
        drill.run_for(200 * MS);
        drill.cut(old, candidate);
        drill.run_for(FAILOVER);
        drill.cut(old, follower);
        drill.restart_core(follower);
        let operator = drill.env.back_end.clone();
        drill.call(async move { operator.reconnect().await })?;
        check_lease_read(drill, old, round)?;
    }
    Ok(())
}

/// Waits for a successor of the meta shard's leader, writes there, and checks a lease read at the old leader. Ends all cuts.
pub(super) fn check_lease_read(drill: &mut Drill, old: usize, round: usize) -> Result<()> {
    let old_id = drill.cores[old].id;
    let successor = |cores: &[_]| cluster::leader(cores, META_SHARD).filter(|id| *id != old_id);
    drill.run_until(WINDOW, &mut |stage| successor(&stage.cores).is_some())?;
    let new_id = successor(&drill.cores).context("no new leader")?;

    let (operator, app) = (drill.env.back_end.clone(), AppId::new(&format!("app{round}"))?);
    let (apps, keys) = (vec![app.clone()], vec![token::key()]);
    let write: Request = MetaRequest::PutApp { app, keys }.into();
    let written = drill.call(async move { operator.ask_node(new_id, &write).await })?;
    written.context("the new leader refuses a write")?;
    let (operator, read) = (
        drill.env.back_end.clone(),
        Request::Meta(MetaRequest::Apps(AppsRequest::TokenKeys { apps })),
    );
    let read = drill.spawn(async move { operator.ask_node(old_id, &read).await });
    // Without a lease, the read waits until the old leader learns of the new one.
    drill.run_for(50 * MS);
    drill.heal();
    let is_stale =
        matches!(drill.join(read)?, Some(Reply::Apps(AppsReply::TokenKeys(keys))) if keys == [None]);
    drill.env.check("lease reads", !is_stale, || {
        format!("node {old_id} misses an app that node {new_id} has created")
    });
    Ok(())
}

/// The target of a leadership transfer fails, and the third node is drained. The leader must give the transfer up.
pub(super) fn failed_transfer(drill: &mut Drill) -> Result<()> {
    let [leader, target, drained] = NODES;
    drill.lead(drill.shard, leader, leader)?;
    let (operator, node) = (drill.env.back_end.clone(), drill.cores[drained].id);
    let reply = drill.call(async move {
        operator
            .ask_node(node, &NodeRequest::Nodes(NodesRequest::Drain).into())
            .await
    })?;
    reply.context("the node is not drained")?;
    // A drained node ignores the transfer, so both other voters keep the lease unless the vote request overrides it.
    for node in [target, leader] {
        let (shard, began) = (drill.shard, drill.now);
        drill.transfer(shard, node)?;
        let took = drill.now - began;
        drill.env.check("transfers", took <= TRANSFER, || {
            format!("one takes {} ms", took / MS)
        });
    }
    drill.crash_core(target);
    drill.cores[leader].start_transfer(drill.shard, drill.cores[target].id);
    let began = drill.now;
    drill.run_for(50 * MS);
    drill.send(OWNER)?;
    let outage = drill.now - began;
    // The client's retry comes up to a second after the election.
    drill
        .env
        .check("failed transfers", outage <= FAILOVER + SECOND, || {
            format!("the shard accepts no message for {} ms", outage / MS)
        });
    drill.restart_core(drained);
    Ok(())
}
