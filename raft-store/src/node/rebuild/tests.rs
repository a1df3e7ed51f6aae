//! Recovery of a store with sealed records.

use throng_protocol::ids::{AppId, ChannelId, GroupId, NodeId, Seq, UserId, UserNumber};
use throng_state::command::{Command, ManagementCommand};
use throng_state::record::{ChannelRecord, InboxRecord, MapRecord, Record as _};
use throng_state::testing::MapView;

use super::*;
use crate::sim_disk::SimDisk;
use crate::store::block::BlockBuilder;
use crate::store::sealed::{SEALED_FORMAT, index_key};
use crate::store::segments::SegmentWriter;

const MANAGEMENT: ShardId = ShardId(1);
const MESSAGE: ShardId = ShardId(101);
/// A message shard that was added after the other shards were saved.
const UNMAPPED: ShardId = ShardId(102);

fn put(batch: &mut Batch, shard: ShardId, key: &[u8], value: &[u8]) {
    put_change(batch, (shard, 0), SEALED_FORMAT, key, Some(value));
}

/// A management shard with one channel, and the key of that channel's first entry.
fn management() -> (MapView, Bytes) {
    let app = AppId::new("app").unwrap();
    let group = GroupId::new("town").unwrap();
    let channel = ChannelId::new("hall").unwrap();
    let key = throng_state::keys::channel(&app, &group, &channel);
    let mut view = MapView::new(Plane::Management);
    view.run(&Command::Management(ManagementCommand::CreateGroup {
        app: app.clone(),
        group: group.clone(),
        user: UserId::new("ann").unwrap(),
        number: UserNumber(1),
    }));
    view.run(&Command::Management(ManagementCommand::CreateChannel {
        app,
        group,
        channel,
        by: None,
        issuer: MANAGEMENT,
        target: MESSAGE,
        private: false,
        configured: Default::default(),
    }));
    let info = ChannelRecord::decode(&key, &view.records[&key]).unwrap().info;
    let entry = throng_state::keys::entry(info.number, Seq(1));
    (view, Bytes::copy_from_slice(&entry))
}

#[tokio::test(start_paused = true)]
async fn a_recovery_removes_sealed_entries_of_deleted_logs_and_dropped_shards() {
    let store = NodeStore::in_memory(SimDisk::new(1).store());
    let segments = store.store().segments().unwrap();
    let node = NodeInfo {
        id: NodeId(1),
        address: String::new(),
    };
    let map = ClusterMap::initial(vec![node.clone()], (1, 1, 0), 1);
    let mut batch = Batch::new();
    batch.require_level(SEALED_FORMAT);
    let map = MapRecord { map }.encode(ClusterVersion::V1);
    put(&mut batch, META_SHARD, &throng_state::keys::map(), &map);
    let (management, entry) = management();
    for (key, value) in &management.records {
        put(&mut batch, MANAGEMENT, key, value);
    }
    // The message shard is newer: it has deleted the channel's log, but not purged the entry yet.
    let inbox = InboxRecord { last: 100 }.encode(ClusterVersion::V1);
    put(
        &mut batch,
        MESSAGE,
        &throng_state::keys::inbox(MANAGEMENT),
        &inbox,
    );
    for shard in [MESSAGE, UNMAPPED] {
        let mut builder = BlockBuilder::new(4_096);
        let block = builder
            .push(&entry, b"text")
            .or_else(|| builder.finish())
            .unwrap();
        let mut writer = SegmentWriter::default();
        writer.push(block.summary(), &block.compress().unwrap(), Vec::new());
        let descriptor = writer.write(segments, shard).unwrap().remove(0);
        put(&mut batch, shard, &index_key(&entry), &descriptor.encode());
    }
    submit_and_wait(store.store(), batch).await.unwrap();
    let has_entry = || {
        let pages = state_batches(&store, MESSAGE, &Applied::default());
        pages.flat_map(Result::unwrap).any(|(key, _)| key == entry)
    };
    assert!(has_entry());

    let options = RecoverOptions {
        allow_empty_shards: true,
        ..RecoverOptions::default()
    };
    rebuild_with(&store, node, options).await.unwrap();
    assert!(!has_entry());
    assert_eq!(segments.list(UNMAPPED), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn a_recovery_applies_only_a_log_that_continues_the_state() {
    for (state_term, expected) in [(1, log_id(1, 3)), (2, log_id(2, 1))] {
        let store = NodeStore::in_memory(SimDisk::new(1).store());
        let entry = |term, index| crate::raft::types::Entry {
            log_id: log_id(term, index),
            payload: EntryPayload::Blank,
        };
        let mut shard = store
            .shard(META_SHARD, Plane::Meta, Arc::new(NoObserver))
            .await
            .unwrap();
        let log = (1..=3).map(|index| entry(1, index));
        shard
            .log
            .append(log, openraft::storage::IOFlushed::noop())
            .await
            .unwrap();
        let applied = stream::iter([Ok((entry(state_term, 1), None))]);
        shard.state_machine.apply(applied).await.unwrap();
        drop(shard);
        let end = apply_log(&store, META_SHARD, Plane::Meta).await.unwrap();
        assert_eq!(end.applied.log_id, Some(expected));
    }
}
