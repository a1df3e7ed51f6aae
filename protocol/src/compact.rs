//! Compact serialisation: a prefix followed by postcard.

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// Room for a message of a few hundred bytes, with all that is said of it. What is longer makes more room as it comes.
const ROOM: usize = 512;

/// Writes a value after a prefix. What is short keeps memory of its own size only.
pub fn write<T: Serialize + ?Sized>(prefix: &[u8], value: &T) -> Bytes {
    let mut gathered = Vec::with_capacity(ROOM);
    gathered.extend_from_slice(prefix);
    let written = postcard::serialize_with_flavor(value, Gathered(gathered)).expect(
        "invariant: what is written holds no sequences of unknown length, and memory does not refuse",
    );
    match written.len() > ROOM {
        true => Bytes::from(written),
        false => Bytes::copy_from_slice(&written),
    }
}

struct Gathered(Vec<u8>);

impl Flavor for Gathered {
    type Output = Vec<u8>;

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<Self::Output> {
        Ok(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_values_are_written_as_postcard_does() {
        for length in [0, 1, ROOM - 4, ROOM, 10 * ROOM] {
            let value = (7_u64, vec![9_u8; length]);
            let expected = [&[1, 2][..], &postcard::to_stdvec(&value).unwrap()].concat();
            assert_eq!(write(&[1, 2], &value), expected, "{length}");
        }
    }
}
