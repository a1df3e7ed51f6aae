//! Frame boundaries (SPEC §2.1): a varint length, a type byte and the payload.

use super::{Event, Stream};

/// The largest payload (FR-2.1-M2).
pub(super) const PAYLOAD_BYTES_MAX: usize = 196_608;

/// The longest length prefix (FR-2.1-M1).
const LENGTH_BYTES_MAX: usize = 3;

/// The type and payload of `bytes`, if they are exactly one valid frame.
pub fn split(bytes: &[u8]) -> Option<(u8, &[u8])> {
    let (header, length) = header(bytes).ok()??;
    (bytes.len() == header + length).then(|| (bytes[header - 1], &bytes[header..]))
}

/// A frame of this type and payload, of any size.
pub fn join(kind: u8, payload: &[u8]) -> Vec<u8> {
    let (mut bytes, mut length) = (Vec::new(), payload.len());
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.extend([length as u8, kind]);
    bytes.extend_from_slice(payload);
    bytes
}

/// The event for bytes that must be exactly one frame, such as a WebSocket message.
pub fn message(stream: Stream, bytes: Vec<u8>) -> Event {
    if split(&bytes).is_some() {
        return Event::Frame(stream, bytes);
    }
    header(&bytes).err().unwrap_or_else(|| Event::Violation {
        clause: "TR-1.4-M1",
        text: "a message is not exactly one frame".to_owned(),
    })
}

/// Takes the first frame off a stream's buffer, or reports its invalid header. `None` if it is incomplete.
pub(super) fn take(stream: Stream, buffer: &mut Vec<u8>) -> Option<Event> {
    let end = match header(buffer).transpose()? {
        Ok((header, length)) => header + length,
        Err(violation) => return Some(violation),
    };
    let frame = buffer.get(..end)?.to_vec();
    buffer.drain(..end);
    Some(Event::Frame(stream, frame))
}

/// The sizes of the header and the payload, once the length prefix is complete.
fn header(bytes: &[u8]) -> Result<Option<(usize, usize)>, Event> {
    let mut length = 0;
    for (index, &byte) in bytes.iter().enumerate() {
        length |= usize::from(byte & 0x7f) << (7 * index);
        let is_last = byte < 0x80;
        if (index > 0 && byte == 0) || (index + 1 == LENGTH_BYTES_MAX && !is_last) {
            let text = format!("the length prefix {:02x?} is invalid", &bytes[..=index]);
            return Err(Event::Violation {
                clause: "FR-2.1-M1",
                text,
            });
        }
        if length > PAYLOAD_BYTES_MAX {
            let text = format!("a frame announces a payload of {length} bytes");
            return Err(Event::Violation {
                clause: "FR-2.1-M2",
                text,
            });
        }
        if is_last {
            return Ok(Some((index + 2, length)));
        }
    }
    Ok(None)
}
