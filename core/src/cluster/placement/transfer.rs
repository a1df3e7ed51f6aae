//! Handing a shard to a voter that is there and has all of its log: one that is not costs the shard an election.

use throng_protocol::ids::NodeId;
use tokio::time::timeout;

use crate::core::Core;
use crate::limits::{CATCH_UP_TIMEOUT, TAKE_OVER_TIMEOUT};
use crate::shard::replica::Replica;

/// Hands a shard that this node leads to another node, and waits until this one has let go. Says why it did not, for people.
pub(crate) async fn hand_over(core: &Core, replica: &Replica, to: NodeId) -> Result<(), String> {
    let handle = replica.handle();
    let mut leadership = handle.watch_leadership();
    if !leadership.borrow_and_update().leads {
        return Err("this node does not lead it".to_owned());
    }
    if !core.voters_of(replica).contains(&to) {
        return Err(format!("core node {to} has no replica of it"));
    }
    if let Some(reason) = hindrance(core, to) {
        return Err(reason);
    }
    let patience = core.peers().within_reach(to, CATCH_UP_TIMEOUT);
    if timeout(patience, handle.catch_up(to)).await.is_err() {
        return Err(format!(
            "core node {to} does not have all of its log yet, or cannot store it"
        ));
    }
    handle.transfer_leader(to).await?;
    let patience = core.peers().within_reach(to, TAKE_OVER_TIMEOUT);
    match timeout(patience, leadership.wait_for(|now| !now.leads)).await {
        Ok(_) => Ok(()),
        Err(_) => Err(format!("core node {to} did not take it over in time")),
    }
}

/// Why a node can be given no shard at the moment.
pub(super) fn hindrance(core: &Core, node: NodeId) -> Option<String> {
    if node == core.id() {
        return Some("this node leads it already".to_owned());
    }
    if !core.peers().heard(node, core.silence_max) {
        return Some(format!("core node {node} does not answer"));
    }
    if core.peers().watch_leaving().borrow().contains(&node) {
        return Some(format!("core node {node} is stopping or gone"));
    }
    let is_clock_off = core.other_clocks_wrong.lock().contains(&node);
    is_clock_off.then(|| format!("the clock of core node {node} is not that of this node"))
}
