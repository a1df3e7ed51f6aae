//! Golden bytes of the block stream, which backups in object stores keep.

use bytes::Bytes;
use throng_protocol::model::ClusterVersion;

use super::{SHARD, compare};
use crate::store::block::BlockId;
use crate::transfer::{Part, PartDecoder, PartEncoder};

#[test]
fn the_block_stream_matches_the_golden_bytes_and_decodes_only_whole() {
    let records = |key, value| vec![(Bytes::from(key), Bytes::from(value))];
    let (shard, meta, log) = (SHARD, records("meta", "1"), records("log", "22"));
    let block = |id, is_sealed, frame| Part::Block {
        id: BlockId([id; 16]),
        is_sealed,
        frame,
    };
    let parts = [
        (
            "begin",
            Part::Begin {
                level: ClusterVersion::V5,
            },
        ),
        ("shard", Part::Shard { shard, meta, log }),
        ("block", block(7, true, Some(Bytes::from("frame")))),
        ("known-block", block(8, false, None)),
        ("end", Part::End),
    ];
    let mut encoder = PartEncoder::default();
    let found = parts
        .clone()
        .map(|(name, part)| (name.to_owned(), encoder.encode(&part)));
    compare(&found, include_str!("../../tests/golden/stream-5.txt"));

    let decode = |stream: &[u8]| {
        let (mut decoder, mut parts) = (PartDecoder::default(), Vec::new());
        for byte in stream {
            parts.extend(decoder.push(&[*byte]).ok()?);
        }
        decoder.finish().ok().map(|()| parts)
    };
    let stream = found.map(|(_, bytes)| bytes).concat();
    assert_eq!(decode(&stream).unwrap(), parts.map(|(_, part)| part));
    assert_eq!(decode(&[&stream[..], &[0]].concat()), None);
    for bit in 0..stream.len() * 8 {
        let mut damaged = stream.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(
            (decode(&damaged), decode(&stream[..bit / 8])),
            (None, None),
            "bit {bit}"
        );
    }
}
