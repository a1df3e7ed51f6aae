//! Moderation on a core node: its copy of the apps' policies, the matcher of their word lists, and the calls of their pre-send hooks.
//!
//! `core/src/dispatch/moderation.rs` applies them to requests.

mod breakers;
mod emoji;
mod hooks;
mod matcher;
mod policies;
mod slots;
mod suspensions;
mod verdicts;
mod window;

use std::sync::Arc;

pub(crate) use emoji::is_single_emoji;
pub(crate) use hooks::{Hooks, LoadedHook};
pub(crate) use matcher::{FilterResult, is_matchable};
pub(crate) use policies::{Policies, Rules};

use crate::cluster::Cluster;

#[derive(Debug, Default)]
pub(crate) struct Moderation {
    pub policies: Policies,
    pub hooks: Arc<Hooks>,
    pub suspensions: suspensions::Suspensions,
}

/// Until dropped: follows the stored policies and suspensions.
pub(crate) async fn run(cluster: Arc<Cluster>) {
    let Moderation {
        policies,
        suspensions,
        ..
    } = &cluster.moderation;
    tokio::join!(
        policies.watch_changes(&cluster.shards),
        suspensions.watch_changes(&cluster.shards)
    );
}
