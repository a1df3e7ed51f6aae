//! `apply` and `append` on a stalled disk, and the observer's notifications.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::support::{
    HeldStore, Seen, TornStore, append, apply, dump, heed, model, normal, put_app, settled, shard,
    shard_in_memory,
};
use bytes::Bytes;
use openraft::storage::{RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine};
use parking_lot::Mutex;
use tempfile::TempDir;
use throng_protocol::ids::{AppId, ChannelId, GroupId, ShardId, UserId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_raft_store::store::{Limit, Table};
use throng_raft_store::types::{Vote, log_id};
use throng_raft_store::{
    FailureKind, NodeStore, Notice, Observer, SimDisk, StateReader, Store, UNFLUSHED_BYTES_MAX,
};
use throng_state::command::ManagementCommand;
use throng_state::{Command, Outgoing, View};

/// A wait that is long enough for a non-blocking operation to finish, even on a busy machine.
const A_WHILE: Duration = Duration::from_millis(100);

#[tokio::test]
async fn on_a_stalled_disk_entries_apply_but_nothing_is_reported_durable() {
    let dir = TempDir::new().unwrap();
    let inner = heed(dir.path());
    let held = HeldStore::new(Arc::clone(&inner));
    let store: Arc<dyn Store> = held.clone();
    {
        let mut shard = shard(&store, dir.path()).await;
        let entry = normal(1, 1, put_app("a", 100));
        apply(&mut shard.state_machine, vec![entry.clone()])
            .await
            .unwrap();
        assert_eq!(dump(&shard.reader), model(&[put_app("a", 100)]));
        assert_eq!(
            shard
                .state_machine
                .get_current_snapshot()
                .await
                .unwrap()
                .map(|_| ()),
            None
        );

        let vote = Vote::new(1, 1);
        let mut builder = shard
            .state_machine
            .try_create_snapshot_builder(true)
            .await
            .unwrap();
        let (appended, voted, built) = {
            let log = &mut shard.log;
            let writes = async {
                let appended = append(log, vec![entry]).await;
                (appended, log.save_vote(&vote).await)
            };
            let both = async { tokio::join!(writes, builder.build_snapshot()) };
            tokio::pin!(both);
            let waited = tokio::time::timeout(A_WHILE, &mut both).await;
            assert!(waited.is_err(), "nothing is durable");
            held.release();
            let ((appended, voted), built) = both.await;
            (appended, voted, built)
        };
        appended.unwrap();
        voted.unwrap();
        assert_eq!(built.unwrap().meta.last_log_id, Some(log_id(1, 1)));
    }
    settled(&inner).await;
    let mut shard = shard(&inner, dir.path()).await;
    assert_eq!(dump(&shard.reader), model(&[put_app("a", 100)]));
    assert_eq!(
        shard.log.get_log_state().await.unwrap().last_log_id,
        Some(log_id(1, 1))
    );
}

#[tokio::test]
async fn apply_waits_for_a_disk_that_is_too_far_behind() {
    let dir = TempDir::new().unwrap();
    let held = HeldStore::new(heed(dir.path()));
    let store: Arc<dyn Store> = held.clone();
    let mut shard = shard(&store, dir.path()).await;
    let commands: Vec<Bytes> = (0..2 * UNFLUSHED_BYTES_MAX / 15_000)
        .map(|n| put_app(&format!("app{n}"), 15_000))
        .collect();
    let reader = shard.reader.clone();
    {
        let entries = (1..)
            .zip(&commands)
            .map(|(index, command)| normal(1, index, command.clone()));
        let applying = apply(&mut shard.state_machine, entries.collect());
        tokio::pin!(applying);
        assert!(tokio::time::timeout(A_WHILE, &mut applying).await.is_err());
        let ahead = reader.applied_index();
        assert!(
            ahead > 0 && ahead < commands.len() as u64,
            "it stopped at {ahead}"
        );
        held.release();
        applying.await.unwrap();
    }
    assert!(dump(&reader) == model(&commands));
}

#[tokio::test(start_paused = true)]
async fn apply_gets_backpressure_from_a_stalled_disk_even_with_small_flushes() {
    let held = HeldStore::new(SimDisk::new(1).store());
    let store: Arc<dyn Store> = held.clone();
    let mut shard = shard_in_memory(&store).await;
    let mut indexes = 1..;
    let mut bytes = 0;
    loop {
        let entries = indexes.by_ref().take(32);
        let entries = entries.map(|index| normal(1, index, put_app(&format!("app{index}"), 15_000)));
        let applying = apply(&mut shard.state_machine, entries.collect());
        let Ok(applied) = tokio::time::timeout(A_WHILE, applying).await else {
            break;
        };
        applied.unwrap();
        bytes += 32 * 15_000;
        assert!(bytes < 2 * UNFLUSHED_BYTES_MAX, "apply gets no backpressure");
        // Let the flush timer fire.
        tokio::time::advance(Duration::from_secs(1)).await;
        tokio::task::yield_now().await;
    }
    assert!(bytes > UNFLUSHED_BYTES_MAX / 2, "it waits after {bytes} bytes");
    held.release();
}

#[tokio::test(start_paused = true)]
async fn a_flush_waits_while_its_buffer_grows_but_no_longer_than_twenty_seconds() {
    let store = SimDisk::new(1).store();
    let mut shard = shard_in_memory(&store).await;
    let stored = || {
        store
            .scan(Table::State, &[0], &[0xff], Limit::records(100))
            .unwrap()
            .len()
    };
    let mut counts = Vec::new();
    for second in 1..=26 {
        if second <= 22 {
            let entries = (2 * second - 1..=2 * second)
                .map(|index| normal(1, index, put_app(&format!("app{index}"), 5_000)));
            for entry in entries {
                apply(&mut shard.state_machine, vec![entry]).await.unwrap();
            }
        }
        tokio::time::sleep(Duration::from_millis(1_010)).await;
        counts.push(stored());
    }
    assert_eq!((counts[18], counts[21], counts[25]), (0, 40, 44), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn pending_writes_do_not_keep_the_store_open() {
    let held = HeldStore::new(SimDisk::new(1).store());
    let store: Arc<dyn Store> = held.clone();
    let mut shard = shard_in_memory(&store).await;
    let appended = append(&mut shard.log, vec![normal(1, 1, put_app("app", 100))]);
    assert!(tokio::time::timeout(A_WHILE, appended).await.is_err());
    let applied = apply(&mut shard.state_machine, vec![normal(1, 1, put_app("app", 100))]);
    applied.await.unwrap();
    // The flush timer submits the applied state.
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::task::yield_now().await;
    drop((shard, store));
    // The pending callbacks hold no handle, so a task that they notify can reopen the store.
    assert_eq!(Arc::strong_count(&held), 1);
}

#[tokio::test]
async fn corruption_found_by_apply_is_reported_to_the_store() {
    let dir = TempDir::new().unwrap();
    let torn = TornStore::new(heed(dir.path()));
    let store: Arc<dyn Store> = torn.clone();
    let mut shard = shard(&store, dir.path()).await;
    torn.tear();
    let refused = apply(&mut shard.state_machine, vec![normal(1, 1, put_app("a", 100))]).await;
    assert!(refused.is_err());
    let reported = torn.reported.lock().clone().expect("the store gets the failure");
    assert_eq!(reported.kind, FailureKind::Damaged);
}

/// An observer that reads the state from within its notification.
#[derive(Default)]
struct ReadingObserver {
    reader: OnceLock<StateReader>,
    notified: Mutex<Vec<(u64, Vec<Notice>)>>,
}

impl Observer for ReadingObserver {
    fn applied(&self, _: ShardId, index: u64, notices: Vec<Notice>) {
        let reader = self.reader.get().unwrap();
        assert_eq!(
            reader.applied_index(),
            index,
            "the entry is readable during the notification"
        );
        self.notified.lock().push((index, notices));
    }

    fn installed(&self, _: ShardId, _: u64) {}
}

#[tokio::test]
async fn the_observer_is_notified_in_order_once_entries_are_readable() {
    let dir = TempDir::new().unwrap();
    let node = NodeStore::from_store(heed(dir.path()), &dir.path().join("spool")).unwrap();
    let observer = Arc::new(ReadingObserver::default());
    let shared: Arc<ReadingObserver> = Arc::clone(&observer);
    let mut shard = node.shard(ShardId(1), Plane::Management, shared).await.unwrap();
    assert!(observer.reader.set(shard.reader.clone()).is_ok());

    let (app, group) = (AppId::new("app").unwrap(), GroupId::new("group").unwrap());
    let number = UserNumber(7);
    let create_channel = |name| ManagementCommand::CreateChannel {
        configured: Default::default(),
        private: false,
        app: app.clone(),
        group: group.clone(),
        channel: ChannelId::new(name).unwrap(),
        by: Some(number),
        issuer: ShardId(1),
        target: ShardId(101),
    };
    let commands = [
        ManagementCommand::CreateGroup {
            app: app.clone(),
            group: group.clone(),
            user: UserId::new("user").unwrap(),
            number,
        },
        create_channel("one"),
        create_channel("two"),
    ];
    let commands: Vec<Bytes> = commands
        .map(|command| Command::Management(command).encode(ClusterVersion::V1))
        .to_vec();
    let entry = |index: u64| normal(1, index, commands[index as usize - 1].clone());
    apply(&mut shard.state_machine, vec![entry(1)]).await.unwrap();
    apply(&mut shard.state_machine, vec![entry(2), entry(3)])
        .await
        .unwrap();
    let outbox = |number| {
        Notice::Outbox(Outgoing {
            number,
            target: ShardId(101),
        })
    };
    assert_eq!(
        *observer.notified.lock(),
        [(1, vec![]), (3, vec![outbox(1), outbox(2)])]
    );
    assert!(!shard.reader.scan(&[], &[0xff], 100).unwrap().is_empty());
}

#[tokio::test]
async fn an_unknown_command_stops_the_replica_with_a_reason() {
    let dir = TempDir::new().unwrap();
    let store = heed(dir.path());
    let mut shard = shard(&store, dir.path()).await;
    let good = normal(1, 1, put_app("a", 100));
    let unknown = normal(1, 2, Bytes::from_static(&[99, 1, 2, 3]));
    let refused = apply(&mut shard.state_machine, vec![good, unknown]).await;
    assert!(refused.unwrap_err().to_string().contains("index 2"));
    assert!(shard.reader.stopped().unwrap().contains("index 2"));
    assert!(
        shard.reader.get(b"a").is_err(),
        "a stopped replica serves nothing"
    );
    drop(shard);
    settled(&store).await;
    let reopened = NodeStore::from_store(store, &dir.path().join("spool")).unwrap();
    let reopened = reopened
        .shard(crate::support::SHARD, Plane::Meta, Arc::new(Seen::default()))
        .await
        .unwrap();
    assert_eq!(reopened.reader.applied_index(), 1, "the earlier entry is kept");
}
