//! Record keys of the meta plane.

use super::*;

/// The cluster map.
pub fn map() -> Key {
    Parts::new(MAP).done()
}

/// The ids that core nodes have had.
pub fn past_nodes() -> Key {
    Parts::new(PAST_NODES).done()
}

/// A key that seals grants.
pub fn cluster_key(id: u32) -> Key {
    Parts::new(CLUSTER_KEY).u32(id).done()
}

/// All keys that seal grants, as a range.
pub fn cluster_keys() -> (Bytes, Bytes) {
    (
        Parts::new(CLUSTER_KEY).bytes(),
        Parts::new(CLUSTER_KEY + 1).bytes(),
    )
}

/// An app's token verification keys.
pub fn app(app: &AppId) -> Key {
    Parts::new(APP).name(app.as_str()).done()
}

/// The placement record.
pub fn placement() -> Key {
    Parts::new(PLACEMENT).done()
}

/// The floor of all generations of replicas.
pub fn generation_floor() -> Key {
    Parts::new(GENERATION).done()
}

/// The last generation of a shard's replicas on a node.
pub fn generation(shard: ShardId, node: throng_protocol::ids::NodeId) -> Key {
    Parts::new(GENERATION).u32(shard.0).u64(node.0).done()
}

/// The last completed backup.
pub fn last_backup() -> Key {
    Parts::new(LAST_BACKUP).done()
}

/// The mark of a restored cluster that has not claimed its files.
pub(crate) fn unclaimed_files() -> Key {
    Parts::new(UNCLAIMED_FILES).done()
}

/// The apps after one, or all of them, as a range.
pub fn apps_after(after: Option<&AppId>) -> (Bytes, Bytes) {
    let from = after.map_or_else(|| Parts::new(APP).done(), app);
    behind(&from, &[APP + 1])
}

/// An app's deletion mark and the ids of its removed keys.
pub fn app_history(app: &AppId) -> Key {
    Parts::new(APP_HISTORY).name(app.as_str()).done()
}

/// The app of a key of [`app`]; `None` for any other key.
pub fn app_of(key: &[u8]) -> Option<AppId> {
    match key {
        [APP, name @ .., 0] => AppId::new(std::str::from_utf8(name).ok()?).ok(),
        _ => None,
    }
}

/// The first user number not leased.
pub fn lease_head() -> Key {
    Parts::new(LEASE_HEAD).done()
}

/// The last lease of a management shard.
pub fn lease(shard: ShardId) -> Key {
    Parts::new(LEASE).u32(shard.0).done()
}

/// An app's Server API keys.
pub fn api_keys(app: &AppId) -> Key {
    Parts::new(API_KEYS).name(app.as_str()).done()
}
