//! This node's copy of the configured rate limits, read from its replica of the meta shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use throng_protocol::cluster::{RULES_PAGE_MAX, Refusal};
use throng_protocol::ids::AppId;
use throng_protocol::placement::META_SHARD;
use throng_protocol::rate_limit::{Policy, Rule};
use throng_state::query;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::limits::{POLICY_RELOAD_DELAY_MAX, POLICY_RELOAD_DELAY_MIN};
use crate::shard::ShardHost;
use crate::shard::replica::Replica;

/// The policies of the apps that have rules, each with its version.
#[derive(Debug, Default)]
pub(crate) struct Policies(RwLock<BTreeMap<AppId, (u64, Arc<Policy>)>>);

impl Policies {
    /// The policy of an app; `None` if it has no rules.
    pub(super) fn get(&self, app: &AppId) -> Option<Arc<Policy>> {
        self.0.read().get(app).map(|(_, policy)| Arc::clone(policy))
    }

    /// Loads the stored policies, before the node accepts requests.
    pub async fn load(&self, shards: &ShardHost) {
        if let Some(meta) = shards.get(META_SHARD) {
            // A failed read has stopped the replica and logged the reason.
            let _ = self.reload(&meta).await;
        }
    }

    /// Reloads the policies after each change, until the meta replica stops.
    pub(super) async fn reload_on_change(&self, shards: &ShardHost) {
        let Some(meta) = shards.get(META_SHARD) else {
            return;
        };
        let mut applied = meta.watch_applied();
        let mut loaded = None;
        loop {
            applied.mark_unchanged();
            let Ok(changed) = meta.read(query::rate_limits_changed).await else {
                return;
            };
            if loaded.replace(changed) != Some(changed) {
                let started = Instant::now();
                if self.reload(&meta).await.is_err() {
                    return;
                }
                // A back end that keeps changing a large policy must not occupy a CPU core.
                let pause = started.elapsed() * 4;
                sleep(pause.clamp(POLICY_RELOAD_DELAY_MIN, POLICY_RELOAD_DELAY_MAX)).await;
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reads the policies whose version has changed.
    async fn reload(&self, meta: &Replica) -> Result<(), Refusal> {
        let versions: BTreeMap<AppId, u64> =
            meta.read(query::rate_limit_versions).await?.into_iter().collect();
        self.0.write().retain(|app, _| versions.contains_key(app));
        for (app, version) in versions {
            let cached = self.0.read().get(&app).map(|(cached, _)| *cached);
            if cached != Some(version) {
                let policy = Arc::new(read_policy(meta, &app).await?);
                let replaced = self.0.write().insert(app, (version, policy));
                // Freed outside the lock, because a large policy takes milliseconds.
                drop(replaced);
            }
        }
        Ok(())
    }
}

/// Reads by pages, because a read blocks the shard's `apply`. A change between two pages causes another reload.
async fn read_policy(meta: &Replica, app: &AppId) -> Result<Policy, Refusal> {
    let mut rules: Vec<Rule> = Vec::new();
    loop {
        let after = rules.last().map(|rule| (rule.target.clone(), rule.kind));
        let page = meta
            .read(|view| query::rate_limit_rules(view, app, after.as_ref(), RULES_PAGE_MAX))
            .await?;
        let is_last = page.len() < RULES_PAGE_MAX;
        rules.extend(page.into_iter().map(|named| named.rule));
        if is_last {
            return Ok(rules.into_iter().collect());
        }
        yield_now().await;
    }
}
