//! Faults of the index files, the purge, and the timeout.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use tempfile::TempDir;
use throng_search::EngineError::{Lost, Unavailable};

use super::*;
use crate::tests::{SHARD, batch, document, find};

async fn with_message() -> (TempDir, Sqlite) {
    let directory = tempfile::tempdir().unwrap();
    let engine = Sqlite::new(directory.path().join("search"));
    engine.open(SHARD, true).await.unwrap();
    add(&engine, 1, "xylophone").await.unwrap();
    (directory, engine)
}

async fn add(engine: &Sqlite, seq: u8, text: &str) -> Result<(), EngineError> {
    let batch = batch(seq, |update| update.added.push(document(seq.into(), text)));
    engine.write(SHARD, batch).await
}

#[tokio::test]
async fn a_damaged_file_is_lost_and_can_be_created_again() {
    for damage in ["deleted", "replaced", "overwritten", "flipped", "newer"] {
        let (directory, engine) = with_message().await;
        let (path, copy) = (
            directory.path().join("search/7.sqlite"),
            directory.path().join("copy"),
        );
        // The purge empties the WAL.
        assert_eq!(engine.purge(SHARD).await, Ok(true));
        match damage {
            "deleted" => fs::remove_file(&path).unwrap(),
            "replaced" => fs::copy(&path, &copy)
                .and_then(|_| fs::rename(&copy, &path))
                .unwrap(),
            "overwritten" => fs::write(&path, [1; 8192]).unwrap(),
            "flipped" => {
                let mut bytes = fs::read(&path).unwrap();
                let at = bytes.windows(9).position(|it| it == b"xylophone").unwrap();
                bytes[at] ^= 1;
                fs::write(&path, bytes).unwrap();
            }
            _ => engine
                .store
                .write(SHARD, |db| db.execute_batch("PRAGMA user_version = 99"))
                .unwrap(),
        }
        assert!(
            matches!(find(&engine, "", |_| {}).await, Err(Lost(_))),
            "{damage}"
        );
        if matches!(damage, "deleted" | "replaced") {
            assert!(matches!(add(&engine, 2, "").await, Err(Lost(_))), "{damage}");
        }
        assert_eq!(engine.local_shards().await, Ok(vec![SHARD]));
        engine.destroy(SHARD).await.unwrap();
        engine.open(SHARD, true).await.unwrap();
        assert_eq!(find(&engine, "", |_| {}).await, Ok(Vec::new()));
    }
}

#[tokio::test]
async fn an_index_of_the_previous_format_is_discarded_at_the_start() {
    let (directory, engine) = with_message().await;
    let downgrade = |db: &Connection| db.execute_batch("PRAGMA user_version = 1");
    engine.store.write(SHARD, downgrade).unwrap();
    let restarted = Sqlite::new(directory.path().join("search"));
    assert_eq!(restarted.open(SHARD, false).await, Ok(false));
    assert_eq!(restarted.local_shards().await, Ok(Vec::new()));
}

#[tokio::test]
async fn a_full_disk_loses_nothing() {
    let (directory, engine) = with_message().await;
    let limit = |pages: u32| {
        engine
            .store
            .write(SHARD, |db| db.pragma_update(None, "max_page_count", pages))
    };
    let long = "word ".repeat(20_000);
    limit(1).unwrap();
    assert!(matches!(add(&engine, 2, &long).await, Err(Unavailable(_))));
    let watermarks = engine.watermarks(SHARD, Selection::Listed(vec![ChannelNumber(1)]));
    assert_eq!(watermarks.await.unwrap()[0].1, [1]);
    limit(1_000).unwrap();
    add(&engine, 2, &long).await.unwrap();

    let mut store = Store::new(Some(directory.path().join("search")));
    store.reserve = |_| u64::MAX;
    let short = Sqlite::with(store);
    assert!(matches!(add(&short, 3, "").await, Err(Unavailable(_))));
    let removal = batch(3, |update| update.removed.push(Seq(2)));
    short.write(SHARD, removal).await.unwrap();
    assert_eq!(find(&short, "", |_| {}).await, Ok(vec![1]));
}

#[tokio::test]
async fn a_purge_ends_despite_writes_and_leaves_no_removed_term() {
    let (directory, engine) = with_message().await;
    let directory = directory.path().join("search");
    assert_eq!(directory.metadata().unwrap().mode() & 0o777, 0o700);
    let has_term = || {
        let mut files = directory
            .read_dir()
            .unwrap()
            .map(|file| fs::read(file.unwrap().path()).unwrap());
        files.any(|bytes| String::from_utf8_lossy(&bytes).contains("ylophone"))
    };
    // Each write is a segment, and each segment a step.
    for seq in 2..=4 {
        add(&engine, seq, "xylophone").await.unwrap();
    }
    engine.trim(SHARD, ChannelNumber(1), Seq(5), 5).await.unwrap();
    assert!(has_term());
    let mut seq = 5;
    while !engine.purge(SHARD).await.unwrap() {
        assert!(seq < 50, "the purge does not end");
        add(&engine, seq, "more").await.unwrap();
        engine
            .trim(SHARD, ChannelNumber(1), Seq(seq.into()), 6)
            .await
            .unwrap();
        seq += 1;
    }
    assert!(seq > 5 && !has_term());
}

#[tokio::test]
async fn a_query_is_interrupted_at_its_timeout() {
    let (_directory, engine) = with_message().await;
    let endless = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i FROM n) SELECT count(*) FROM n";
    let query = move |db: &Connection| db.query_row(endless, [], |_| Ok(vec![()]));
    let result = engine.query(SHARD, Duration::from_millis(200), query).await;
    assert!(matches!(result, Err(Unavailable(_))));
    let _idle = engine.readers.acquire_many(READERS_MAX as u32).await.unwrap();
}
