//! The behaviour that all engines share. `THRONG_TEST_OPENSEARCH_URL` names an OpenSearch server to test too.

use std::time::{Duration, UNIX_EPOCH};

use throng_http::{Client, Config, NetworkScope, Proxy, Versions};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts, UserNumber};
use throng_search::{Batch, Document, Engine, EngineError, Lookup, Query, Selection, Update};

use crate::{OpenSearch, Sqlite};

pub(crate) const SHARD: ShardId = ShardId(7);
const CHANNELS: [ChannelNumber; 3] = [ChannelNumber(1), ChannelNumber(256), ChannelNumber(1 << 62)];

/// Four seqs share a millisecond.
pub(crate) fn document(seq: u64, text: &str) -> Document {
    Document {
        seq: Seq(seq),
        ts: Ts(Ts::from_millis(1_800_000_000_000 + seq / 4).0 + seq % 4),
        sender: UserNumber(seq % 2),
        has_attachment: text.contains('|'),
        texts: text.split('|').map(str::to_owned).collect(),
    }
}

/// Updates the first channel, and sets its watermark to `read_ms`.
pub(crate) fn batch(read_ms: u8, change: impl FnOnce(&mut Update)) -> Batch {
    let mut updates = vec![Update::default()];
    (updates[0].channel, updates[0].watermark) = (CHANNELS[0], Some(vec![read_ms]));
    change(&mut updates[0]);
    let read_ms = read_ms.into();
    Batch { read_ms, updates }
}

/// Searches the first channel.
pub(crate) fn lookup(text: &str) -> Lookup {
    let (ts, channel) = (Ts(u64::MAX), ChannelNumber(u64::MAX));
    Lookup {
        query: Query::parse(text).unwrap(),
        channels: vec![CHANNELS[0]],
        sender: None,
        has_attachment: false,
        since: Ts(0),
        before: Cursor { ts, channel },
        limit: 50,
        timeout: Duration::from_secs(300),
    }
}

/// Returns the seqs of the matches.
pub(crate) async fn find(
    engine: &dyn Engine,
    text: &str,
    change: impl FnOnce(&mut Lookup),
) -> Result<Vec<u64>, EngineError> {
    let mut lookup = lookup(text);
    change(&mut lookup);
    let found = engine.find(SHARD, lookup).await?;
    Ok(found.iter().map(|candidate| candidate.seq.0).collect())
}

#[tokio::test]
async fn all_engines_behave_alike() {
    let directory = tempfile::tempdir().unwrap();
    let on_disk = Sqlite::new(directory.path().to_owned());
    let mut engines: Vec<Box<dyn Engine>> = vec![Box::new(Sqlite::in_memory()), Box::new(on_disk)];
    if let Ok(url) = std::env::var("THRONG_TEST_OPENSEARCH_URL") {
        let url: url::Url = url.parse().unwrap();
        let config = Config::new(Some(&url), None, Proxy::Never).unwrap();
        let client = Client::new(&config, Versions::Http1, NetworkScope::Any).unwrap();
        let prefix = format!("test{}", UNIX_EPOCH.elapsed().unwrap().as_nanos());
        engines.push(Box::new(OpenSearch::new(client, &url, &prefix, None)));
    }
    for engine in engines.iter().map(Box::as_ref) {
        println!("testing {}", engine.name());
        assert_eq!(engine.open(SHARD, false).await, Ok(false));
        assert_eq!(engine.open(SHARD, true).await, Ok(true));
        check_lookups(engine).await.unwrap();
        check_removals(engine).await.unwrap();
        check_large_batch(engine).await.unwrap();
        engine.destroy(SHARD).await.unwrap();
        engine.destroy(SHARD).await.unwrap();
        assert!(matches!(
            find(engine, "", |_| {}).await,
            Err(EngineError::Lost(_))
        ));
        assert_eq!(engine.local_shards().await, Ok(Vec::new()));
    }
}

async fn check_lookups(engine: &dyn Engine) -> Result<(), EngineError> {
    let texts = [
        "Lunch or tea",
        "tea or lunch",
        "北京大学|menu.pdf",
        "南京，北 lunchtime الكتاب",
        "c1 s1 a",
    ];
    // The channels have equal timestamps, and are written against the order of their cursors.
    for (channel, offset) in CHANNELS.into_iter().zip([0, 10, 20]).rev() {
        let mut batch = batch(1, |update| update.channel = channel);
        for (seq, text) in (1..).zip(texts) {
            let mut document = document(seq, text);
            document.seq.0 += offset;
            batch.updates[0].added.push(document);
        }
        engine.write(SHARD, batch).await?;
    }
    for text in
        "|lunch|tea OR lunch|\"or tea\"|lun*|tea*|京|北京|京北|京，北|كتاب|\"学 menu\"|pdf|§c1|§s1|NEAR(a)"
            .split('|')
    {
        let query = Query::parse(text).unwrap();
        let matches = |seq: &u64| query.matches(&document(*seq, texts[*seq as usize - 1]).texts);
        let expected: Vec<u64> = (1..=5).rev().filter(matches).collect();
        assert_eq!(find(engine, text, |_| {}).await?, expected, "{text}");
    }
    let (ts, channel) = (document(3, "").ts, CHANNELS[1]);
    assert_eq!(
        find(engine, "", |it| it.sender = Some(UserNumber(0))).await?,
        [4, 2]
    );
    assert_eq!(find(engine, "", |it| it.has_attachment = true).await?, [3]);
    assert_eq!(find(engine, "", |it| it.since = ts).await?, [5, 4, 3]);
    let page =
        |it: &mut Lookup| (it.channels, it.before, it.limit) = (CHANNELS.into(), Cursor { ts, channel }, 3);
    assert_eq!(find(engine, "", page).await?, [3, 22, 12]);
    let after = Selection::After {
        channel: CHANNELS[0],
        limit: 1,
    };
    assert_eq!(engine.watermarks(SHARD, after).await?, [(channel, vec![1])]);
    Ok(())
}

/// It exceeds the 1 MiB that the release check's OpenSearch accepts.
async fn check_large_batch(engine: &dyn Engine) -> Result<(), EngineError> {
    let text = format!("{}finale", "pneumonoultramicroscopic ".repeat(600));
    let documents = (100..180).map(|seq| document(seq, &text)).collect();
    let large = batch(4, |update| update.added = documents);
    engine.write(SHARD, large).await?;
    assert_eq!(find(engine, "finale", |it| it.limit = 99).await?.len(), 80);
    Ok(())
}

async fn check_removals(engine: &dyn Engine) -> Result<(), EngineError> {
    assert_eq!(engine.usage(SHARD).await?.unpurged_since_ms, None);
    let edit = batch(2, |update| {
        update.added.push(document(5, "again"));
        update.replaced.push(document(4, "edited"));
        update.removed = vec![Seq(2), Seq(9)];
        update.watermark = None;
    });
    engine.write(SHARD, edit).await?;
    while !engine.trim(SHARD, CHANNELS[0], Seq(3), 3).await? {}
    assert_eq!(engine.usage(SHARD).await?.unpurged_since_ms, Some(2));
    assert_eq!(find(engine, "", |_| {}).await?, [5, 4, 3]);
    assert_eq!(find(engine, "edited", |_| {}).await?, [4]);
    assert_eq!(
        find(engine, "lun*", |it| it.channels.push(CHANNELS[1])).await?,
        [14, 12, 11]
    );
    let watermarks = engine
        .watermarks(SHARD, Selection::Listed(CHANNELS.into()))
        .await?;
    assert_eq!(watermarks, [(CHANNELS[1], vec![1]), (CHANNELS[2], vec![1])]);
    while !engine.purge(SHARD).await? {}
    assert_eq!(engine.usage(SHARD).await?.unpurged_since_ms, None);
    Ok(())
}
