//! Unversioned postcard encoding into right-sized [`Bytes`]. [`encoding`](crate::encoding) has the versioned one.

use std::convert::Infallible;

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// Initial capacity: enough for a message of a few hundred bytes with its metadata.
const INITIAL_CAPACITY: usize = 512;

/// Why serializing into a [`Buffer`] cannot fail.
pub(crate) const INFALLIBLE: &str =
    "invariant: our types have no sequence of unknown length, and the buffer grows";

/// Encodes `value` after `prefix`.
pub fn write<T: Serialize + ?Sized>(prefix: &[u8], value: &T) -> Bytes {
    postcard::serialize_with_flavor(value, Buffer::new(prefix)).expect(INFALLIBLE)
}

/// The output of a serializer.
pub(crate) struct Buffer(Vec<u8>);

impl Buffer {
    #[inline]
    pub fn new(prefix: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
        bytes.extend_from_slice(prefix);
        Self(bytes)
    }

    /// Copies a short result, so that it does not retain the initial capacity.
    #[inline]
    fn freeze(self) -> Bytes {
        if self.0.len() > INITIAL_CAPACITY {
            Bytes::from(self.0)
        } else {
            Bytes::copy_from_slice(&self.0)
        }
    }
}

impl Flavor for Buffer {
    type Output = Bytes;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if bytes.len() > self.0.capacity() - self.0.len() {
            // After an exact fit, the next field would copy a large body into a buffer of twice its size.
            self.0.reserve(bytes.len() + INITIAL_CAPACITY);
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<Bytes, Infallible> {
        Ok(self.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_after_a_large_body_does_not_double_the_buffer() {
        let encoded = write(&[], &("x".repeat(100_000), 7_u8));
        assert!(Vec::from(encoded).capacity() < 110_000);
    }

    #[test]
    fn short_and_long_values_are_written_as_postcard_does() {
        for length in [
            0,
            1,
            INITIAL_CAPACITY - 4,
            INITIAL_CAPACITY,
            10 * INITIAL_CAPACITY,
        ] {
            let value = (7_u64, vec![9_u8; length]);
            let expected = [&[1, 2][..], &postcard::to_vec(&value).unwrap()].concat();
            assert_eq!(write(&[1, 2], &value), expected, "{length}");
        }
    }
}
