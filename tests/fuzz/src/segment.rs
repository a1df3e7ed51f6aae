//! The reader of sealed history: no block or descriptor may panic, and every decoded one must survive a round trip.
//!
//! The input is `[kind][bytes]`. A fuzzer rarely guesses a zstd frame, so one kind compresses its bytes first.

use throng_raft_store::store::block::{Block, BlockBuilder};
use throng_raft_store::store::segments::Descriptor;

/// Runs the target.
pub fn run(data: &[u8]) {
    let Some((&kind, bytes)) = data.split_first() else {
        return;
    };
    match kind % 3 {
        0 => block(bytes),
        1 => block(&zstd::bulk::compress(bytes, 1).unwrap()),
        _ => descriptor(bytes),
    }
}

fn block(frame: &[u8]) {
    let Ok(block) = Block::decode(frame) else {
        return;
    };
    assert!(block.records().is_sorted_by(|one, next| one.0 < next.0));
    let summary = block.summary();
    assert!(
        block.records().all(|(key, _)| summary.covers(key)),
        "a read skips a record"
    );
    let (mut builder, mut blocks) = (BlockBuilder::new(256), Vec::new());
    blocks.extend(
        block
            .records()
            .filter_map(|(key, value)| builder.push(key, value)),
    );
    blocks.extend(builder.finish());
    for block in &mut blocks {
        *block = Block::decode(&block.compress().unwrap()).expect("an encoded block decodes");
    }
    assert!(blocks.iter().flat_map(Block::records).eq(block.records()));
}

fn descriptor(bytes: &[u8]) {
    if let Some(read) = Descriptor::decode(bytes) {
        for reverse in [false, true] {
            read.summary
                .nearest(&read.summary.first, &read.summary.last, reverse);
        }
        assert_eq!(Descriptor::decode(&read.encode()), Some(read));
    }
}
