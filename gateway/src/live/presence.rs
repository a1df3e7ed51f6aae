//! Presence: reports this edge's online and active users to their session shards, and receives the events addressed to
//! those users.
//!
//! Presence is independent of subscriptions, which [`crate::live::channels`] handles.

mod lane;
mod online;
mod users;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::{DeviceRead, EdgeLocation};
use throng_protocol::ids::{AppId, SessionId, ShardId, UserId, UserNumber};
use throng_protocol::placement::{META_SHARD, PlacementKey, Plane};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::lists::Watch;
use super::member::Member;
use super::receipts::ReceiptWatches;
use crate::cache::directory::Identity;
use crate::clock::Clock;
use crate::live::lists::Revocation;
use crate::upstream::Upstream;
use lane::Lane;
use online::ShardPresence;

/// The users of an edge by their session shards.
#[derive(Debug)]
pub(crate) struct Presence {
    clock: Clock,
    upstream: Arc<Upstream>,
    /// This edge's location, which is reported on each lane.
    location: Arc<EdgeLocation>,
    receipts: Arc<ReceiptWatches>,
    /// The edge's main runtime. Lanes run there, even if a worker starts them.
    runtime: Handle,
    /// Ends all lanes.
    stop: CancellationToken,
    /// The users by session shard; a shard's lane starts with its first user, or the first watch of receipts. Without session shards,
    /// all are under [`META_SHARD`], which has no lane.
    shards: Mutex<BTreeMap<ShardId, Arc<ShardPresence>>>,
}

impl Presence {
    pub fn new(
        clock: Clock,
        upstream: Arc<Upstream>,
        location: EdgeLocation,
        receipts: Arc<ReceiptWatches>,
    ) -> Self {
        Self {
            clock,
            upstream,
            location: Arc::new(location),
            receipts,
            runtime: Handle::current(),
            stop: CancellationToken::new(),
            shards: Mutex::default(),
        }
    }

    /// Registers a new session.
    pub fn add_session(&self, member: &Arc<Member>) {
        if let Some(shard) = self.shard_of(&member.identity.app, &member.identity.user) {
            self.for_shard(shard).add_session(member);
        }
    }

    /// Removes a session that has ended.
    pub fn remove_session(&self, identity: &Identity, session: SessionId) {
        if let Some(online) = self.for_user(identity) {
            online.remove_session(identity.number, session);
        }
    }

    /// Marks a session as active or idle.
    pub fn set_active(&self, identity: &Identity, session: SessionId, active: bool) {
        if let Some(online) = self.for_user(identity) {
            online.set_active(identity.number, session, active);
        }
    }

    /// Sends the read position that a session reports to the user's devices, before it is stored.
    pub fn forward_read(&self, identity: &Identity, session: SessionId, device_read: DeviceRead) {
        if let Some(online) = self.for_user(identity) {
            online.forward_read(device_read, session);
        }
    }

    /// Requests the changes that may affect read receipts from all session shards, from now on.
    pub fn follow_reads(&self) {
        let Some(map) = self.upstream.current_map() else {
            return;
        };
        for shard in map.shard_ids(Plane::Session) {
            self.for_shard(shard).follow_reads();
        }
    }

    /// The time of a user's last sign-out, if this edge knows it. Otherwise the shard reports it once the user is online.
    pub fn signed_out_ms(&self, identity: &Identity) -> Option<u64> {
        self.for_user(identity)?.signed_out_ms(identity.number)
    }

    /// Closes the sessions of some users.
    pub fn end_sessions(&self, users: &[UserNumber], revocation: Revocation) {
        self.online()
            .iter()
            .for_each(|online| online.end_sessions(users, revocation));
    }

    /// Closes the sessions of the users whose numbers a recovered directory shard may have lost. Their clients log in again.
    pub fn end_unregistered(&self, directory: ShardId, lost: &std::ops::Range<u64>) {
        let Some(map) = self.upstream.current_map() else {
            return;
        };
        for member in self.online().iter().flat_map(|online| online.members()) {
            let Identity { app, user, number } = &member.identity;
            let is_on_shard = || {
                map.shard_of(PlacementKey::Directory(app, user))
                    .is_some_and(|shard| shard.id == directory)
            };
            if lost.contains(&number.0) && is_on_shard() {
                member.watch.revoke(Revocation::Unregistered);
            }
        }
    }

    /// The watches of all sessions.
    pub fn watches(&self) -> Vec<Arc<Watch>> {
        self.online().iter().flat_map(|online| online.watches()).collect()
    }

    /// The watches of some users' sessions.
    pub fn watches_of(&self, users: &[UserNumber]) -> Vec<Arc<Watch>> {
        self.online()
            .iter()
            .flat_map(|online| online.watches_of(users))
            .collect()
    }

    /// Ends all lanes.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    fn online(&self) -> Vec<Arc<ShardPresence>> {
        self.shards.lock().values().cloned().collect()
    }

    /// The user's session shard, which never changes, or [`META_SHARD`] if the cluster has none. `None` only without a map, which the
    /// user's login has already needed.
    fn shard_of(&self, app: &AppId, user: &UserId) -> Option<ShardId> {
        let map = self.upstream.current_map()?;
        // A cluster without session shards has no presence, but erasure must find its sessions too.
        let shard = map.shard_of(PlacementKey::Session(app, user));
        Some(shard.map_or(META_SHARD, |shard| shard.id))
    }

    /// The online users of the session shard that `identity` belongs to; `None` if this edge has never had a user of that shard.
    fn for_user(&self, identity: &Identity) -> Option<Arc<ShardPresence>> {
        let shard = self.shard_of(&identity.app, &identity.user)?;
        self.shards.lock().get(&shard).cloned()
    }

    fn for_shard(&self, shard: ShardId) -> Arc<ShardPresence> {
        let mut shards = self.shards.lock();
        let online = shards.entry(shard).or_insert_with(|| {
            let online = Arc::new(ShardPresence::default());
            if shard == META_SHARD {
                return online;
            }
            let upstream = Arc::clone(&self.upstream);
            let location = Arc::clone(&self.location);
            let receipts = Arc::clone(&self.receipts);
            let lane = Lane::new(
                self.clock,
                upstream,
                location,
                shard,
                Arc::clone(&online),
                receipts,
            );
            self.runtime
                .spawn(self.stop.clone().run_until_cancelled_owned(lane.run()));
            online
        });
        Arc::clone(online)
    }
}
