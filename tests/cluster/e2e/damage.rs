//! Core nodes with corrupt or stale stores resync from the others.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use throng_cluster::nodes::Nodes;

use crate::by_hand::{chat, exported};
use crate::support::{Cluster, PATIENCE, run, until};
use crate::throng;

const PAGE: usize = 4_096;

/// LMDB's flag for a leaf page.
const LEAF: usize = 2;

/// The size of a key in LMDB's free list. Records with keys up to this size are left intact.
const LMDB_KEY: usize = 8;

/// Flips the lowest bit of the bytes at some offsets in a store's LMDB file.
fn flip(store: &Path, places: impl Fn(&[u8]) -> Vec<usize>) {
    let path = store.join("data/data.mdb");
    let bytes = std::fs::read(&path).expect("a store");
    let file = File::options().write(true).open(path).expect("a store");
    for at in places(&bytes) {
        file.write_all_at(&[bytes[at] ^ 1], at as u64).expect("written");
    }
}

/// The offset of the last byte of each inline record in a leaf page, except those with short keys ([`LMDB_KEY`]); empty for other pages.
fn ends_of_records(page: &[u8; PAGE]) -> Vec<usize> {
    let number = |at: usize| usize::from(u16::from_le_bytes([page[at], page[at + 1]]));
    if number(10) != LEAF {
        return Vec::new();
    }
    let nodes = (16..number(12)).step_by(2).map(number);
    // An LMDB node is four 16-bit numbers, the key and the value. A node with flags points to other pages.
    let records = nodes.filter(|node| number(node + 4) == 0 && number(node + 6) > LMDB_KEY);
    let end = |node| node + 8 + number(node + 6) + number(node);
    records.map(|node| end(node) - 1).collect()
}

/// Waits until a node has resynced, and removed its quarantined store.
fn repaired(data: &Path) {
    until(|| data.join("store.damaged").exists(), |exists| !exists);
}

/// Corrupts one record of a stopped node, and leaves the page structure intact.
fn damage_a_record(data: &Path) {
    let bytes = std::fs::read(data.join("store/data/data.mdb")).expect("a store");
    let leaves = (0..bytes.len() / PAGE).filter(|page| usize::from(bytes[page * PAGE + 10]) == LEAF);
    let is_found = leaves.into_iter().any(|page| {
        let last = (page + 1) * PAGE - 1;
        flip(&data.join("store"), |_| vec![last]);
        let verify = run(["ctl", "verify", &data.display().to_string()]);
        let is_record = verify.stdout.contains(": record ");
        if !is_record {
            // That byte belonged to no record, so undo the flip.
            flip(&data.join("store"), |_| vec![last]);
        }
        is_record
    });
    assert!(is_found, "no page has a record at its end");
}

#[test]
fn nodes_with_corrupt_stores_resync_from_the_others() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Nodes::start(&throng(), dir.path(), 1, &[]).expect("the nodes serve");
    throng().finish_upgrade(&nodes.cluster()).expect("finished");
    chat(dir.path(), &nodes.cluster(), "town", &[]);
    let before = exported(&nodes.cluster(), "town");
    let data = |id: usize| dir.path().join(format!("throng-data-by-hand/core-{id}"));

    // Corrupt the store of node 2 while it is down. The node detects that at startup.
    nodes.cores[1].kill().expect("killed");
    let second = data(2);
    flip(&second.join("store"), |_| vec![0]);
    let printed = run(["ctl", "verify", &second.display().to_string()]).stdout;
    assert!(
        printed.contains("page 0: it has the number of another page"),
        "{printed}"
    );
    nodes.start_core(2).expect("it starts and resyncs");
    repaired(&second);

    // Corrupt the store of node 3 while it runs. All records are damaged, so that its next read hits one.
    let third = data(3);
    flip(&third.join("store"), |bytes| {
        let pages = bytes.as_chunks::<PAGE>().0.iter().enumerate();
        let ends = |(page, bytes)| {
            ends_of_records(bytes)
                .into_iter()
                .map(move |end| page * PAGE + end)
        };
        pages.flat_map(ends).collect()
    });
    chat(dir.path(), &nodes.cluster(), "village", &[]);
    let ended = nodes.cores[2].wait(PATIENCE).expect("it ends");
    assert!(!ended.success(), "{ended}");
    nodes.start_core(3).expect("it starts and resyncs");
    repaired(&third);

    // A node with a corrupt record stays in the quorum until another node is back.
    let first = data(1);
    [0, 2]
        .into_iter()
        .for_each(|node| nodes.cores[node].kill().expect("killed"));
    damage_a_record(&first);
    nodes.start_core(1).expect("it starts with the damage");
    nodes.start_core(3).expect("it starts");
    let ended = nodes.cores[0].wait(PATIENCE).expect("it ends");
    assert!(!ended.success(), "{ended}");
    nodes.start_core(1).expect("it starts and resyncs");
    repaired(&first);

    nodes.cores[0].kill().expect("killed");
    assert_eq!(exported(&nodes.cluster(), "town"), before);
    chat(dir.path(), &nodes.cluster(), "after", &[]);
}

#[test]
fn a_node_on_an_older_copy_of_its_store_resyncs_by_itself() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Nodes::start(&throng(), dir.path(), 1, &[]).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    throng().finish_upgrade(&nodes.cluster()).expect("finished");
    let (data, copy) = (
        dir.path().join("throng-data-by-hand/core-1"),
        dir.path().join("copy"),
    );
    cluster
        .ctl_with("backup core-1", &[&copy.display().to_string()])
        .ok();
    chat(dir.path(), &nodes.cluster(), "town", &[]);
    let before = exported(&nodes.cluster(), "town");
    nodes.cores[0].kill().expect("killed");
    std::fs::remove_dir_all(data.join("store")).expect("removed");
    std::fs::write(copy.join("restored"), "").expect("written");
    std::fs::rename(&copy, data.join("store")).expect("moved");
    nodes.start_core(1).expect("it starts");

    let leftovers = || ["store/restored", "store.stale"].map(|name| data.join(name).exists());
    until(leftovers, |exist| *exist == [false; 2]);
    nodes.cores[1].kill().expect("killed");
    assert_eq!(exported(&nodes.cluster(), "town"), before);
}
