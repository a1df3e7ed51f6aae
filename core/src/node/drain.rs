//! Stopping a node so that nobody notices: its shards go to other nodes first.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use throng_protocol::code::Code;
use throng_protocol::ids::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::{CoreNode, GOODBYE};
use crate::core::Core;
use crate::limits::{HAND_OVER_ROUNDS, HAND_OVER_TIMEOUT};
use crate::shard::replica::Replica;

impl CoreNode {
    /// Hands leadership to other nodes, lets what is under way finish, and stops. Takes at most
    /// about `limit`; what could not be handed over by then fails over. Returns how often shards were offered to others.
    pub async fn drain(&self, limit: Duration) -> usize {
        let (began, leads) = (Instant::now(), self.claims_to_lead().len());
        let deadline = began + limit;
        self.core.draining.cancel();
        tracing::info!("stopping: {leads} shards go to other nodes first");
        self.core.rest();
        let leaving = self.core.peers().watch_leaving();
        let handing = self
            .core
            .replicas()
            .map(|replica| hand_over(&self.core, replica, leaving.clone()));
        let offers: usize = match timeout_at(deadline, join_all(handing)).await {
            Ok(offers) => offers.into_iter().sum(),
            Err(_) => leads * HAND_OVER_ROUNDS,
        };
        let (kept, ms) = (self.claims_to_lead().len(), began.elapsed().as_millis());
        tracing::info!(
            offers,
            ms,
            "{} of {leads} shards were handed over",
            leads.saturating_sub(kept)
        );
        self.core.requests.close();
        let finished = self.core.requests.wait();
        let _ = timeout_at(deadline.min(Instant::now() + GOODBYE), finished).await;
        self.halt(u32::from(Code::Draining.number()), "draining").await;
        offers
    }
}

/// Hands a shard to its other voters in turn until this node does not lead it, or none takes it. Those that are stopping as
/// well say so at once or are gone, and are not waited for: a whole cluster that stops has nobody to hand anything to, nor has a node
/// whose others are dead. Returns how often it was offered.
pub(crate) async fn hand_over(
    core: &Core,
    replica: &Replica,
    mut leaving: watch::Receiver<BTreeSet<NodeId>>,
) -> usize {
    let heard = |node: &NodeId| core.peers().heard(*node, core.silence_max);
    let others = core.voters_of(replica).into_iter();
    let others: Vec<NodeId> = others.filter(|node| *node != core.id() && heard(node)).collect();
    let mut leadership = replica.handle().watch_leadership();
    let mut offers = 0;
    for to in others.iter().cycle().take(others.len() * HAND_OVER_ROUNDS) {
        if !leadership.borrow_and_update().leads {
            break;
        }
        if leaving.borrow_and_update().contains(to) {
            continue;
        }
        if replica.handle().transfer_leader(*to).await.is_err() {
            break;
        }
        offers += 1;
        // A follower that is late or away does not take over; another may.
        let over = async {
            tokio::select! {
                _ = leadership.wait_for(|now| !now.leads) => {}
                _ = leaving.wait_for(|nodes| nodes.contains(to)) => {}
            }
        };
        let _ = timeout(core.peers().within_reach(*to, HAND_OVER_TIMEOUT), over).await;
    }
    offers
}
