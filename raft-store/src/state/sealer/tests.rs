//! The sealer against a model: a map that gets the same changes.

use std::path::Path;

use bytes::Bytes;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts, UserNumber};
use throng_protocol::placement::Plane;
use throng_state::View as _;
use throng_state::record::{ClusterVersionRecord, Record as _};

use super::*;
use crate::lmdb::HeedStore;
use crate::raft::health::Health;
use crate::sim_disk::SimDisk;
use crate::store::random::Random;
use crate::store::{Limit, Store};

const SHARD: ShardId = ShardId(101);
const NOW_MS: u64 = 1_000_000_000;
const OLD_MS: u64 = 1_000;

struct Rig {
    state: Arc<ShardState>,
    sealer: Sealer,
    options: SealOptions,
    model: BTreeMap<Bytes, Bytes>,
    now_ms: u64,
}

fn entry_key(channel: u64, seq: u64) -> Bytes {
    Bytes::copy_from_slice(&throng_state::keys::entry(ChannelNumber(channel), Seq(seq)))
}

/// The version and the first two fields of an entry, and a text.
fn entry(at_ms: u64, text: &str) -> Option<Vec<u8>> {
    Some(postcard::to_vec(&(5_u8, Ts::from_millis(at_ms).0, 1_u64, text)).unwrap())
}

impl Rig {
    async fn new(store: Arc<dyn Store>, spool: Spool) -> Self {
        let mut raise = Batch::new();
        raise.require_level(SEALED_FORMAT);
        submit_and_wait(&*store, raise).await.unwrap();
        let state = ShardState::load(SHARD, Plane::Message, store, Arc::new(Health::default()), spool);
        let state = Arc::new(state.unwrap());
        let mut rig = Self {
            sealer: Sealer::new(Arc::clone(&state)),
            state,
            options: SealOptions {
                seal_after: Duration::from_secs(8),
                block_bytes: 512,
                segment_bytes: 4_096,
                ..SealOptions::default()
            },
            model: BTreeMap::new(),
            now_ms: NOW_MS,
        };
        rig.sealer.started_at -= STARTUP_DELAY;
        let level = ClusterVersionRecord { level: 5 }.encode(SEALED_FORMAT);
        rig.set(&throng_state::keys::cluster_version(), Some(level.to_vec()));
        rig
    }

    async fn simulated(disk: &SimDisk) -> Self {
        Self::new(disk.store(), Spool::Memory).await
    }

    async fn on_disk(dir: &Path) -> Self {
        let store = Arc::new(HeedStore::open(dir, 1 << 30).unwrap());
        Self::new(store, Spool::in_dir(&dir.join("spool")).unwrap()).await
    }

    fn set(&mut self, key: &[u8], value: Option<Vec<u8>>) {
        let mut live = self.state.live.write();
        live.change(key, value.as_deref());
        live.mark_dirty();
        match value {
            Some(value) => self.model.insert(Bytes::copy_from_slice(key), value.into()),
            None => self.model.remove(key),
        };
    }

    fn fill(&mut self, channel: u64, count: u64) {
        for seq in 1..=count {
            self.set(
                &entry_key(channel, seq),
                entry(OLD_MS, &format!("text {channel}/{seq}.")),
            );
        }
    }

    async fn flush(&self) {
        self.state.start_flush();
        flush(&*self.state.store).await.unwrap();
    }

    async fn step(&mut self) {
        self.sealer.step(&self.options, self.now_ms).await;
    }

    /// Steps until no work is due, with one whole sweep.
    async fn settle(&mut self) {
        self.flush().await;
        for _ in 0..2 {
            self.step().await;
            while self.sealer.agenda.has_ranges() {
                self.step().await;
            }
            self.sealer.agenda.request_sweep();
        }
        while self.sealer.status().is_busy {
            self.step().await;
        }
    }

    fn check(&self, random: &mut Random) {
        let scan = |from: &[u8], to: &[u8], limit, reverse| {
            let read = |view: &crate::state::LiveView<'_>| match reverse {
                true => view.scan_back(from, to, limit),
                false => view.scan(from, to, limit),
            };
            self.state.with_view(read).unwrap()
        };
        assert!(
            scan(&[], &[0xff; 9], usize::MAX, false)
                .into_iter()
                .eq(self.model.clone())
        );
        for _ in 0..20 {
            let [one, other] = [0; 2].map(|_| entry_key(random.below(8), random.below(60)));
            let (from, to) = (one.clone().min(other.clone()), one.max(other));
            let (limit, range) = (
                1 + random.below(30) as usize,
                self.model.range(from.clone()..to.clone()),
            );
            let owned = |(key, value): (&Bytes, &Bytes)| (key.clone(), value.clone());
            assert_eq!(
                scan(&from, &to, limit, false),
                Vec::from_iter(range.clone().take(limit).map(owned))
            );
            assert_eq!(
                scan(&from, &to, limit, true),
                Vec::from_iter(range.rev().take(limit).map(owned))
            );
            assert_eq!(
                self.state.with_view(|view| view.get(&from)).unwrap(),
                self.model.get(&from).cloned()
            );
        }
    }

    fn files(&self) -> BTreeMap<u64, u64> {
        self.state.store.segments().unwrap().list(SHARD)
    }

    /// The entries and tombstones in the state table.
    fn unsealed_entries(&self) -> usize {
        let [from, to] = [0, u64::MAX].map(|channel| keys::state(SHARD, 0, &entry_key(channel, 0)));
        self.state
            .store
            .scan(Table::State, &from, &to, Limit::records(usize::MAX))
            .unwrap()
            .len()
    }
}

fn segments_contain(disk: &SimDisk, text: &str) -> bool {
    let image = disk.durable();
    let mut files = image
        .segment_files()
        .values()
        .map(|file| zstd::decode_all(&file[..]).unwrap());
    files.any(|file| file.windows(text.len()).any(|part| part == text.as_bytes()))
}

#[tokio::test(start_paused = true)]
async fn reads_equal_a_map_while_changes_race_with_steps_that_may_be_cancelled() {
    for seed in 0..throng_tools::cases(20).into() {
        let (disk, mut random) = (SimDisk::new(seed), Random::new(seed));
        let mut rig = Rig::simulated(&disk).await;
        for round in 0..60 {
            for _ in 0..random.below(40) {
                let (channel, seq) = (random.below(8), 1 + random.below(60));
                let exception =
                    throng_state::keys::exception(ChannelNumber(channel), UserNumber(seq % 3), Seq(seq));
                let key = if random.below(4) == 0 {
                    Bytes::copy_from_slice(&exception)
                } else {
                    entry_key(channel, seq)
                };
                let at_ms = if seq < 50 { OLD_MS } else { NOW_MS };
                rig.set(
                    &key,
                    entry(at_ms, &format!("round {round}")).filter(|_| seq >= 50 || random.below(4) > 0),
                );
            }
            // The step begins while this flush is in flight.
            rig.state.start_flush();
            let patience = Duration::from_micros(if random.below(8) == 0 {
                random.below(3_000)
            } else {
                9_000_000
            });
            let _ = tokio::time::timeout(patience, rig.step()).await;
            rig.check(&mut random);
            tokio::time::sleep(Duration::from_millis(random.below(2_000))).await;
        }
        rig.settle().await;
        assert_eq!(
            rig.unsealed_entries(),
            rig.model
                .keys()
                .filter(|key| key.len() == 17 && key[16] >= 50)
                .count()
        );
        let (metrics, model) = (&rig.state.store.metrics().sealing, rig.model.clone());
        assert!(metrics.changed_records.load(Ordering::Relaxed) > 0);
        assert_eq!(metrics.errors.load(Ordering::Relaxed), 0);
        Rig {
            model,
            ..Rig::simulated(&disk).await
        }
        .check(&mut random);
    }
}

#[tokio::test(start_paused = true)]
async fn removed_text_leaves_its_block_and_all_earlier_copies_by_the_deadline_despite_a_restart() {
    let disk = SimDisk::new(1);
    let mut rig = Rig::simulated(&disk).await;
    // The dead blocks are too small to cause a compaction by themselves.
    rig.options.block_bytes = 32;
    rig.fill(1, 300);
    rig.fill(2, 1);
    rig.settle().await;
    // The block is superseded without a removal, so its first copy is dead but unmarked.
    rig.fill(2, 2);
    rig.settle().await;
    rig.set(&entry_key(2, 1), None);
    rig.set(&entry_key(1, 7), entry(OLD_MS, "edited"));
    rig.settle().await;
    assert!(segments_contain(&disk, "text 2/1.") && segments_contain(&disk, "text 1/7."));

    let mut rig = Rig {
        model: rig.model.clone(),
        ..Rig::simulated(&disk).await
    };
    rig.now_ms += millis(rig.options.purge_after);
    rig.settle().await;
    assert!(!segments_contain(&disk, "text 2/1.") && !segments_contain(&disk, "text 1/7."));
    rig.check(&mut Random::new(1));
}

#[tokio::test(start_paused = true)]
async fn small_chats_share_blocks_and_their_new_entries_are_read_without_them() {
    let mut rig = Rig::simulated(&SimDisk::new(1)).await;
    (1..=500).for_each(|channel| rig.fill(channel, 1));
    rig.set(&entry_key(250, 2), entry(NOW_MS, "new"));
    rig.settle().await;
    assert_eq!(rig.unsealed_entries(), 1);
    assert!(rig.files().values().sum::<u64>() < 500 * 20);

    let (from, to) = (entry_key(250, 0), entry_key(251, 0));
    let blocks_read = || {
        rig.state
            .store
            .metrics()
            .sealing
            .blocks_read
            .load(Ordering::Relaxed)
    };
    rig.state.with_view(|view| {
        assert_eq!(view.scan(&entry_key(250, 2), &to, 10).unwrap().len(), 1);
        assert_eq!(view.scan_back(&from, &to, 1).unwrap().len(), 1);
        assert_eq!((view.get(&entry_key(250, 3)).unwrap(), blocks_read()), (None, 0));
        assert_eq!(
            (view.scan_back(&from, &to, 2).unwrap().len(), blocks_read()),
            (2, 1)
        );
    });
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_fails_only_the_step() {
    let disk = SimDisk::new(1);
    let mut rig = Rig::simulated(&disk).await;
    rig.fill(1, 100);
    rig.flush().await;
    disk.set_full(true);
    rig.step().await;
    assert_eq!(
        rig.state.store.metrics().sealing.errors.load(Ordering::Relaxed),
        1
    );
    disk.set_full(false);
    rig.settle().await;
    assert_eq!(rig.unsealed_entries(), 0);
    rig.check(&mut Random::new(1));
}

#[tokio::test(start_paused = true)]
async fn imports_wait_while_the_sealer_is_behind() {
    let mut rig = Rig::simulated(&SimDisk::new(1)).await;
    rig.step().await;
    for seq in 1..=9 {
        rig.set(
            &entry_key(1, seq),
            entry(OLD_MS, &"x".repeat(BACKLOG_BYTES.0 as usize / 8)),
        );
    }
    assert!(rig.state.throttle_import());
    rig.settle().await;
    assert!(!rig.state.throttle_import());
}

#[tokio::test]
async fn deleted_history_returns_its_files_once_the_earlier_readers_have_ended() {
    let dir = tempfile::tempdir().unwrap();
    let mut rig = Rig::on_disk(dir.path()).await;
    rig.fill(1, 300);
    rig.settle().await;
    let (files, pin) = (rig.files(), rig.state.store.segments().unwrap().pin());
    (1..=300).for_each(|seq| rig.set(&entry_key(1, seq), None));
    rig.flush().await;
    while rig.unsealed_entries() > 0 {
        rig.step().await;
    }
    rig.step().await;
    assert!(files.keys().all(|number| rig.files().contains_key(number)));
    drop(pin);
    rig.settle().await;
    assert_eq!(std::fs::read_dir(dir.path().join("segments")).unwrap().count(), 0);
}

#[tokio::test]
async fn a_damaged_or_missing_segment_stops_the_replica_when_it_is_read_scrubbed_or_loaded() {
    for finder in ["read", "scrub", "scrub of a missing file", "load"] {
        let dir = tempfile::tempdir().unwrap();
        let mut rig = Rig::on_disk(dir.path()).await;
        rig.fill(1, 5);
        rig.settle().await;
        let file = std::fs::read_dir(dir.path().join("segments"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap();
        let mut contents = std::fs::read(file.path()).unwrap();
        contents[20] ^= u8::from(finder != "scrub of a missing file");
        std::fs::write(file.path(), contents).unwrap();
        match finder {
            "read" => assert!(rig.state.with_view(|view| view.get(&entry_key(1, 1))).is_err()),
            "scrub" | "scrub of a missing file" => {
                if finder != "scrub" {
                    // The read leaves the file open.
                    rig.check(&mut Random::new(1));
                    std::fs::remove_file(file.path()).unwrap();
                }
                rig.options.scrub_interval = Duration::ZERO;
                rig.step().await;
            }
            _ => {
                drop(rig);
                std::fs::remove_file(file.path()).unwrap();
                rig = Rig::on_disk(dir.path()).await;
                rig.step().await;
            }
        }
        let reason = rig.state.health.reason().unwrap_or_default();
        assert!(
            reason.contains(file.file_name().to_str().unwrap()),
            "{finder}: {reason}"
        );
        assert_eq!(file.path().exists(), matches!(finder, "read" | "scrub"));
    }
}

#[tokio::test]
async fn a_backlog_is_reported_from_the_start_until_its_sweep_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let mut rig = Rig::on_disk(dir.path()).await;
    let text = "x".repeat(20_000);
    (1..=60).for_each(|seq| rig.set(&entry_key(1, seq), entry(OLD_MS, &text)));
    rig.flush().await;
    rig.sealer.started_at += 100 * STARTUP_DELAY;
    rig.step().await;
    assert_eq!(rig.sealer.status().progress, Some(0));
    rig.sealer.started_at -= 100 * STARTUP_DELAY;
    rig.step().await;
    assert!(rig.sealer.status().progress > Some(0));
    rig.settle().await;
    assert_eq!(rig.sealer.status().progress, None);
}

#[tokio::test(start_paused = true)]
async fn deleting_a_young_entry_does_not_read_the_other_channels() {
    let mut rig = Rig::simulated(&SimDisk::new(1)).await;
    (1..=500).for_each(|channel| rig.set(&entry_key(channel, 1), entry(NOW_MS, "young")));
    rig.settle().await;
    rig.set(&entry_key(1, 1), None);
    rig.flush().await;
    let policy = Policy {
        now_ms: NOW_MS,
        age_ms: 1,
        block_bytes: 512,
        budget: usize::MAX,
        may_grow: true,
    };
    let mut ranges = [(entry_key(1, 1), entry_key(1, 2))].into();
    let plan = rig
        .sealer
        .read(Box::new(move |state, _| {
            rewrite::plan(state, policy, &mut ranges)
        }))
        .await
        .unwrap();
    assert_eq!((plan.merged, plan.unsealed_bytes), (vec![entry_key(1, 1)], 17));
}
