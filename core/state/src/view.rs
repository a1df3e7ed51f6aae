//! The state machine's read interface, limited to the records of its own shard.

use bytes::Bytes;

/// A record could not be read.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the shard's store cannot be read: {0}")]
pub struct ViewError(pub String);

/// Read access to the records of one shard, as of the last applied command. Keys and values are
/// without the store's own framing (shard prefix, checksum).
pub trait View {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError>;

    /// Shows the value of a key, if it has one, to whoever only looks at it. `to` must not ask the view.
    fn show(&self, key: &[u8], to: &mut dyn FnMut(&[u8])) -> Result<(), ViewError> {
        if let Some(value) = self.get(key)? {
            to(&value);
        }
        Ok(())
    }

    /// [`Self::get`] for a key that ends in a number of eight bytes, is not asked for again soon, and mostly has a greater number than all
    /// before it.
    fn get_growing(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.get(key)
    }

    /// At most `limit` records with `from <= key < to`, ascending.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError>;

    /// At most `limit` records with `from <= key < to`, descending.
    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError>;

    /// Shows the last of the records whose keys are a prefix and a number of eight bytes, as [`Self::show`] does. The highest number is
    /// no record's.
    fn show_last_numbered(&self, prefix: &[u8], to: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), ViewError> {
        let [from, end] = [0, u64::MAX].map(|number| [prefix, &number.to_be_bytes()].concat());
        if let Some((key, value)) = self.scan_back(&from, &end, 1)?.pop() {
            to(&key, &value);
        }
        Ok(())
    }
}
