//! Background work on cached grants: refresh-ahead for connected users, and the end of subscriptions whose grants have expired.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use throng_protocol::cluster::GrantClaims;
use throng_protocol::ids::{AppId, GroupId, UserNumber};
use throng_protocol::placement::{PlacementKey, Plane};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use super::{Directory, GrantKey, HeldGrant, Identity};
use crate::limits::{
    GRANT_EXPIRY_SCAN, GRANT_RENEWAL_PACE, GRANT_RENEWALS_MAX, GRANT_SCANS_PER_LIFETIME, GRANT_TICK,
};
use crate::node::state::Shared;
use crate::upstream::Deadline;

/// Runs until dropped.
pub(crate) async fn keep_grants(shared: &Shared) {
    tokio::join!(
        shared.upstream.keep_grant_lifetime(),
        renew_idle(shared),
        expire_subscriptions(shared)
    );
}

/// Renews the grants of connected users who make no requests, and would otherwise enter an outage with expired ones.
async fn renew_idle(shared: &Shared) {
    let (directory, upstream) = (&shared.directory, &shared.upstream);
    loop {
        let scanned = Instant::now();
        sleep(GRANT_TICK).await;
        // In steps, since the lifetime may change.
        while scanned.elapsed() < upstream.grant_lifetime() / GRANT_SCANS_PER_LIFETIME {
            sleep(GRANT_TICK).await;
        }
        for channel in shared.channels.all() {
            consume_budget().await;
            // Keeps the names of subscribed channels cached.
            let info = channel.info();
            directory
                .channels
                .get(&(info.app.clone(), info.group.clone(), info.channel.clone()));
        }
        let (now_ms, due) = (directory.ms_at(Instant::now()), upstream.idle_grant_renewal_age());
        let mut old = directory
            .grants
            .select(|_, held| (held.age(now_ms) >= due).then(|| held.clone()));
        // Oldest first, and in an order that simulations can reproduce.
        old.sort_unstable_by(|a, b| {
            (a.requested_ms, &a.grant.claims).cmp(&(b.requested_ms, &b.grant.claims))
        });
        stream::iter(old)
            .for_each_concurrent(GRANT_RENEWALS_MAX, |held| renew(shared, held, now_ms))
            .await;
    }
}

/// Renews a grant if its user is connected, and otherwise evicts it once it has expired.
async fn renew(shared: &Shared, held: HeldGrant, now_ms: u64) {
    consume_budget().await;
    let Ok(GrantClaims {
        app,
        group,
        user,
        number,
        ..
    }) = held.grant.read()
    else {
        return;
    };
    let Directory {
        grants,
        users,
        upstream,
        ..
    } = &*shared.directory;
    if shared.presence.watches_of(&[number]).is_empty() {
        if held.age(now_ms) >= upstream.grant_expiry_age() {
            grants.remove(&(app, group, number));
        }
    } else if !shared.directory.is_down(&app, &group) {
        // Keeps the user's number cached too, for a reconnect.
        users.get(&(app.clone(), user.clone()));
        let who = Identity { app, user, number };
        let pace = sleep(GRANT_RENEWAL_PACE);
        if let Err(error) = shared
            .directory
            .fresh_grant(&who, &group, Deadline::start())
            .await
        {
            tracing::debug!(%group, %number, %error, "cannot renew a grant");
        }
        pace.await;
    }
}

/// While a management shard is down, its outbox may hold a kick. Subscriptions in its groups therefore end with their grants.
async fn expire_subscriptions(shared: &Shared) {
    let (upstream, mut down) = (&shared.upstream, shared.upstream.down_shards());
    let (mut scan_at, mut expiring) = (Instant::now(), Vec::new());
    while down.wait_for(|down| !down.is_empty()).await.is_ok() {
        sleep(GRANT_TICK).await;
        let Some(map) = upstream.current_map() else {
            continue;
        };
        if !map
            .shard_ids(Plane::Management)
            .any(|shard| upstream.is_down(shard))
        {
            continue;
        }
        if Instant::now() >= scan_at {
            (scan_at, expiring) = (
                Instant::now() + GRANT_EXPIRY_SCAN,
                shared.directory.expiring_grants(),
            );
        }
        let expired = shared.directory.expired_among(&expiring);
        for channel in shared.channels.all() {
            consume_budget().await;
            let (app, group) = (&channel.info().app, &channel.info().group);
            let shard = map.shard_of(PlacementKey::Group(app, group));
            let Some(shard) = shard.filter(|shard| upstream.is_down(shard.id)) else {
                continue;
            };
            if upstream.outlasts_grants(shard.id) {
                // This covers the grants that are no longer cached.
                channel.expire(|_| true);
            } else if let Some(users) = expired.get(&(app.clone(), group.clone())) {
                channel.expire(|user| users.contains(&user));
            }
        }
    }
}

impl Directory {
    /// The grants that have just expired, or will before the next scan.
    fn expiring_grants(&self) -> Vec<GrantKey> {
        let (now_ms, expiry) = (self.ms_at(Instant::now()), self.upstream.grant_expiry_age());
        let is_near = |held: &HeldGrant| held.age(now_ms).abs_diff(expiry) <= GRANT_EXPIRY_SCAN;
        self.grants.select(|key, held| is_near(held).then(|| key.clone()))
    }

    /// The users who now lack a valid grant, by group.
    fn expired_among(&self, keys: &[GrantKey]) -> BTreeMap<(AppId, GroupId), BTreeSet<UserNumber>> {
        let mut expired = BTreeMap::<_, BTreeSet<_>>::new();
        for (app, group, user) in keys.iter().filter(|key| self.valid_grant(key).is_none()) {
            expired
                .entry((app.clone(), group.clone()))
                .or_default()
                .insert(*user);
        }
        expired
    }
}
