//! Indexes of many parts: their results, what a purge leaves, and the bytes that calls read and write.

use std::collections::BTreeMap;
use std::fs;

use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_search::{Batch, Candidate, Document, Lookup, Scope, Update};

use crate::sqlite::store::Store;
use crate::sqlite::{index, lookup::find};
use crate::tests::{SHARD, document, lookup};

/// An index on disk, whose calls run on the test's thread. Channels 1 to 3 are in one group, and all further ones in another.
struct Index {
    store: Store,
    directory: TempDir,
}

impl Index {
    fn new(part_bytes: i64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::new(Some(directory.path().to_owned()));
        store.part_bytes = part_bytes;
        store.open(SHARD, true).unwrap();
        Self { store, directory }
    }

    fn write(&self, channel: u64, added: Vec<Document>, removed: Vec<Seq>) {
        let channel = ChannelNumber(channel);
        let update = Update {
            channel,
            added,
            removed,
            ..Update::default()
        };
        let batch = Batch {
            read_ms: 1,
            updates: vec![update],
        };
        let scopes = BTreeMap::from([(channel, scope(channel))]);
        let write = |db: &_| index::write(db, &batch, &scopes, self.store.part_bytes);
        self.store.write(SHARD, write).unwrap();
    }

    /// Adds batches of 100 messages of 20 words.
    fn load(&self, channel: u64, batches: u64) {
        for batch in 0..batches {
            let text = |seq| (0..20).map(move |n| format!("xyl{} ", random(seq * 20 + n) % 5_000));
            let documents = (1..=100).map(|n| batch * 100 + n);
            let documents = documents.map(|seq| document(seq, &text(seq).collect::<String>()));
            self.write(channel, documents.collect(), Vec::new());
        }
    }

    fn purge(&self) {
        let step = |db: &_| index::purge(db, self.store.part_bytes);
        while !self.store.write(SHARD, step).unwrap() {}
    }

    fn find(&self, lookup: &Lookup) -> Vec<Candidate> {
        let scope = scope(lookup.channels[0]);
        self.store.read(SHARD, |db| find(db, lookup, &scope)).unwrap()
    }

    fn rows(&self, table: &str) -> i64 {
        let sql = format!("SELECT count(*) FROM {table}");
        let count = self
            .store
            .read(SHARD, |db| db.query_row(&sql, [], |row| row.get(0)));
        count.unwrap()
    }
}

fn scope(channel: ChannelNumber) -> Scope {
    Scope((channel.0 <= 3).to_string())
}

fn random(counter: u64) -> u64 {
    u64::from_le_bytes(*Sha256::digest(counter.to_le_bytes()).first_chunk().unwrap())
}

/// The growth of a counter of this thread's IO. Each read has a new connection, whose cache is empty.
#[cfg(target_os = "linux")]
fn io_bytes(counter: &str, work: impl FnOnce()) -> u64 {
    let read = || -> u64 {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        let mut words = counters.split_whitespace().skip_while(|word| *word != counter);
        words.nth(1).unwrap().parse().unwrap()
    };
    let before = read();
    work();
    read() - before
}

#[test]
fn pages_equal_a_scan_through_imports_edits_and_purges() {
    let index = Index::new(150_000);
    let mut counter = 0;
    let mut below = |bound: u64| {
        counter += 1;
        random(counter) % bound
    };
    let mut model: BTreeMap<Cursor, Document> = BTreeMap::new();
    for round in 0..400 {
        let channel = ChannelNumber(1 + below(4));
        // A seq determines its time, so the batches come in any order of time, and replace earlier ones.
        let first = 1 + below(1_500);
        let mut documents = Vec::new();
        for seq in first..=first + [0, 3, 20, 300][below(4) as usize] {
            let mut text = String::new();
            for _ in 0..if below(2_000) == 0 { 3_000 } else { below(8) } {
                text += ["tea ", "tea ", "or ", "teapot ", "北", "京", "|"][below(7) as usize];
            }
            documents.push(document(seq, &format!("{text} word{}", below(300))));
        }
        let cursor = |document: &Document| Cursor {
            ts: document.ts,
            channel,
        };
        if below(5) < 2 {
            documents
                .iter()
                .for_each(|document| drop(model.remove(&cursor(document))));
            index.write(channel.0, Vec::new(), documents.iter().map(|it| it.seq).collect());
        } else {
            model.extend(
                documents
                    .iter()
                    .map(|document| (cursor(document), document.clone())),
            );
            index.write(channel.0, documents, Vec::new());
        }
        if below(40) == 0 {
            index.purge();
        }
        let texts = "|tea|\"tea or tea\"|tea*|北京 or|word7|word1* \"tea tea\"|wor* teapot|absent";
        let mut lookup = lookup(texts.split('|').nth(round % 9).unwrap());
        lookup.channels = (1..=1 + below(3)).rev().map(ChannelNumber).collect();
        lookup.sender = (below(4) == 0).then_some(document(1, "").sender);
        lookup.has_attachment = below(4) == 0;
        lookup.since = [Ts(0), document(below(1_000), "").ts][below(2) as usize];
        (lookup.before.ts, lookup.before.channel) = (document(below(2_500), "").ts, channel);
        lookup.limit = [1, 20, 1_000][below(3) as usize];
        let matches = model.range(..lookup.before).rev().filter(|(cursor, document)| {
            lookup.channels.contains(&cursor.channel)
                && cursor.ts >= lookup.since
                && lookup.sender.is_none_or(|sender| sender == document.sender)
                && (document.has_attachment || !lookup.has_attachment)
                && lookup.query.matches(&document.texts)
        });
        let expected = matches.map(|(&cursor, &Document { seq, .. })| Candidate { cursor, seq });
        let expected: Vec<Candidate> = expected.take(lookup.limit).collect();
        assert_eq!(index.find(&lookup), expected, "round {round}: {lookup:?}");
    }
}

#[test]
fn a_purge_leaves_no_removed_term_in_any_block() {
    let index = Index::new(200_000);
    // Long terms make trees of three levels. Only their beginnings are compressed.
    let word = |seq: u64| {
        let ending = if seq.is_multiple_of(3) { "secret" } else { "public" };
        format!("{:08x}{}{ending}", random(seq) >> 32, "𐐨".repeat(50))
    };
    for batch in 0..100 {
        let documents = (1..=30).map(|n| document(batch * 30 + n, &word(batch * 30 + n)));
        index.write(1, documents.collect(), Vec::new());
    }
    let has = |text: &str| {
        let mut files = index.directory.path().read_dir().unwrap();
        files.any(|file| String::from_utf8_lossy(&fs::read(file.unwrap().path()).unwrap()).contains(text))
    };
    index.write(1, Vec::new(), (3..=3_000).step_by(3).map(Seq).collect());
    assert!(has("secret"));
    index.purge();
    assert!(has("public") && !has("secret"));
    for seq in (1..=3_000).step_by(7) {
        let found = index.find(&lookup(&word(seq)));
        assert_eq!(found.len(), usize::from(!seq.is_multiple_of(3)), "{seq}");
    }
}

#[test]
fn retention_merges_shrunken_parts_and_drops_empty_ones() {
    let index = Index::new(50_000);
    index.load(1, 20);
    assert_eq!(index.rows("segments"), 10);
    let (expired, retained): (Vec<Seq>, Vec<Seq>) = (1..=2_000).map(Seq).partition(|seq| seq.0 % 50 > 0);
    for seqs in expired.chunks(300) {
        index.write(1, Vec::new(), seqs.to_vec());
        index.purge();
    }
    assert_eq!(index.rows("segments"), 1);
    assert_eq!(index.find(&lookup("xyl*")).len(), retained.len());
    index.write(1, Vec::new(), retained);
    index.purge();
    let tables = ["segments", "blocks", "spans", "removed"];
    assert_eq!(tables.map(|table| index.rows(table)), [0; 4]);
}

#[cfg(target_os = "linux")]
#[test]
fn ten_times_the_history_adds_no_cost_to_a_deletion_a_page_or_another_group() {
    let [small, large] = [20, 200].map(|batches| {
        let index = Index::new(500_000);
        index.write(1, vec![document(1, "xylophone")], Vec::new());
        index.load(4, batches);
        index.store.checkpoint(SHARD, std::time::Duration::ZERO).unwrap();
        let deletion = io_bytes("wchar:", || {
            index.write(4, Vec::new(), vec![Seq(500)]);
            index.purge();
        });
        let read = |channel, text, hits| {
            let mut lookup = lookup(text);
            lookup.channels = vec![ChannelNumber(channel)];
            io_bytes("rchar:", || assert_eq!(index.find(&lookup).len(), hits))
        };
        let word = read(1, "xylophone", 1);
        let prefix = read(1, "xyl*", 1);
        assert!(
            prefix <= word + 4_096,
            "{prefix} bytes for a prefix, {word} for a word"
        );
        // A word that is nowhere visits every segment, but reads only one path in it.
        let rare = read(4, "xyl25x", 0);
        assert!(rare <= word + index.rows("segments") as u64 * 3 * 4_096, "{rare}");
        [deletion, prefix, read(4, "xyl*", 50)]
    });
    println!(
        "the bytes of a deletion, a prefix in a small group, and one in the large: {small:?}, {large:?}"
    );
    assert!(
        small
            .into_iter()
            .zip(large)
            .all(|(small, large)| large * 2 <= small * 3)
    );
}
