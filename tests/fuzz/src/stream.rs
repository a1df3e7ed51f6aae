//! The block stream of refills and backups: no input may panic, the result does not depend on how the stream is split, and a complete
//! stream is the only encoding of its parts.
//!
//! The input is `[chunk length][stream]`.

use throng_raft_store::transfer::{Part, PartDecoder, PartEncoder};

/// Runs the target.
pub fn run(data: &[u8]) {
    let Some((&length, stream)) = data.split_first() else {
        return;
    };
    let whole = decode(stream, stream.len().max(1));
    assert_eq!(decode(stream, usize::from(length) + 1), whole);
    if let Some((parts, is_complete)) = whole {
        let mut encoder = PartEncoder::default();
        let written: Vec<u8> = parts.iter().flat_map(|part| encoder.encode(part)).collect();
        assert!(stream.starts_with(&written), "the encoding is canonical");
        assert_eq!(is_complete, parts.last() == Some(&Part::End));
        assert!(!is_complete || written == stream, "trailing bytes are refused");
    }
}

/// The parts and whether the stream has ended; `None` if it is refused.
fn decode(stream: &[u8], chunk_bytes: usize) -> Option<(Vec<Part>, bool)> {
    let (mut decoder, mut parts) = (PartDecoder::default(), Vec::new());
    for chunk in stream.chunks(chunk_bytes) {
        parts.extend(decoder.push(chunk).ok()?);
    }
    Some((parts, decoder.finish().is_ok()))
}
