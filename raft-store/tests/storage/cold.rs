//! Reads of records that are not in memory.

use std::num::NonZeroU64;
use std::sync::atomic::Ordering;

use futures_util::FutureExt as _;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use throng_raft_store::SimDisk;

use crate::support::{apply, dump, model, normal, put_app, shard_in_memory, simulated};

#[test]
fn cold_commands_have_the_same_effects_and_a_frozen_view_neither_blocks_nor_sees_them() {
    simulated().block_on(async {
        let disk = SimDisk::new(1);
        let store = disk.store();
        let mut shard = shard_in_memory(&store).await;
        let commands: Vec<_> = (0..60)
            .map(|n| put_app(&format!("app-{}", n % 40), 40 + n))
            .collect();
        let entries = |range: std::ops::Range<usize>| -> Vec<_> {
            range
                .map(|n| normal(1, n as u64 + 1, commands[n].clone()))
                .collect()
        };
        apply(&mut shard.state_machine, entries(0..30)).await.unwrap();
        let mut builder = shard.state_machine.get_snapshot_builder().await;
        builder.build_snapshot().await.unwrap();
        apply(&mut shard.state_machine, entries(30..35)).await.unwrap();

        let frozen = shard.reader.read_frozen(&mut |view| {
            let applied = apply(&mut shard.state_machine, entries(35..45)).now_or_never();
            applied.unwrap().unwrap();
            let records = view.scan(&[], &[0xff; 8], usize::MAX).unwrap();
            assert!(records.into_iter().eq(model(&commands[..35])));
        });
        frozen.unwrap();

        let mut builder = shard.state_machine.get_snapshot_builder().await;
        builder.build_snapshot().await.unwrap();
        disk.set_cold_reads(NonZeroU64::MIN);
        apply(&mut shard.state_machine, entries(45..60)).await.unwrap();
        assert!(store.metrics().cold_reads.load(Ordering::Relaxed) > 0);
        assert_eq!(dump(&shard.reader), model(&commands));
    });
}

#[cfg(target_os = "linux")]
mod page_cache {
    use std::fs::{self, File};
    use std::path::Path;

    use bytes::Bytes;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use rustix::fs::{Advice, fadvise};
    use throng_raft_store::store::lookup::Lookup;
    use throng_raft_store::store::{Limit, submit_and_wait};
    use throng_raft_store::{Batch, Table};

    use crate::support::heed;

    const RECORDS: u32 = 40_000;

    /// The bytes that this thread has requested from the disk.
    fn bytes_read() -> u64 {
        let io = fs::read_to_string("/proc/thread-self/io").unwrap();
        let line = io.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        line.unwrap().parse().unwrap()
    }

    /// Writes a tree of three levels with some long values, and drops it from the page cache.
    async fn write_cold(dir: &Path) {
        let mut batch = Batch::new();
        for number in 0..RECORDS {
            let value = vec![1; if number % 500 == 0 { 9_000 } else { 200 }];
            batch.put(
                Table::State,
                Bytes::copy_from_slice(&(2 * number).to_be_bytes()),
                value.into(),
            );
        }
        submit_and_wait(&*heed(dir), batch).await.unwrap();
        let file = File::open(dir.join("data/data.mdb")).unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    }

    #[tokio::test]
    async fn a_cached_lookup_reads_nothing_from_the_disk_and_a_cold_one_only_its_own_pages() {
        // The system's temporary directory may be in memory.
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        write_cold(dir.path()).await;
        let store = heed(dir.path());
        let random = &mut StdRng::seed_from_u64(1);
        let (mut hits, mut misses, mut missed_bytes) = (0, 0, 0);
        for _ in 0..2_000 {
            let from = random.random_range(0..2 * RECORDS + 10);
            let [from, to] = [from, from + random.random_range(1..200)].map(u32::to_be_bytes);
            let limit = Limit {
                records: random.random_range(1..60),
                bytes: random.random_range(1..30_000),
            };
            let lookup = match random.random_range(0..3) {
                0 => Lookup::point(Table::State, &from),
                kind => Lookup {
                    is_reverse: kind == 1,
                    ..Lookup::range(Table::State, &from, &to, limit)
                },
            };
            let checked = store.read(&mut |reads| {
                let before = bytes_read();
                if reads.is_cached(lookup) {
                    match lookup.to {
                        Some(_) => drop(lookup.scan(reads)?),
                        None => drop(reads.get(lookup.table, lookup.from)?),
                    }
                    assert_eq!(bytes_read(), before, "{lookup:?} was not cached");
                    hits += 1;
                } else {
                    lookup.scan(reads)?;
                    assert!(reads.is_cached(lookup), "{lookup:?} is still cold");
                    missed_bytes = missed_bytes.max(bytes_read() - before);
                    misses += 1;
                }
                Ok(())
            });
            checked.unwrap();
        }
        if missed_bytes == 0 {
            return throng_tools::tell(
                "this file system does not count reads, or has no page cache of its own",
            );
        }
        assert!(hits > 200 && misses > 200, "{hits} hits, {misses} misses");
        assert!(
            missed_bytes <= 64 * 1024,
            "a lookup has read {missed_bytes} bytes"
        );
    }
}
