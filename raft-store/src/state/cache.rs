//! The read cache of `apply`: a two-generation approximation of LRU, with negative entries.
//!
//! Every message reads the records of its channel, group and shard, which rarely change. The cache saves those store lookups, including
//! the ones for absent keys. A record is admitted on its second miss, so records that are read once, as in a mass join, neither fill the
//! cache nor evict those of busy channels.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use foldhash::quality::FixedState;
use parking_lot::Mutex;
use smallvec::SmallVec;

use crate::store::keys::MapKey;

/// The maximum number of records per generation: the capacity of a table of 4,096 buckets. Two generations cover about a thousand busy
/// channels.
const GENERATION_RECORDS_MAX: usize = 3_584;

/// The time after which a generation ends even if it is not full, so that the records of a peak do not stay resident.
const GENERATION_TIME: Duration = Duration::from_secs(30);

/// Recent misses that a [`Doorkeeper`] remembers, at two bytes each.
const MISSES_MAX: usize = 8_192;

/// Misses after which a [`Doorkeeper`] changes its hash function. Most of its table has been overwritten by then.
const MISSES_PER_SEED: u64 = 2 * MISSES_MAX as u64;

/// The longest value that is cached by its key. The last record of a prefix is cached regardless of its size.
const VALUE_BYTES_MAX: usize = 1_024;

/// The size of the number at the end of a numbered key, which is a prefix followed by a `u64`.
pub(crate) const KEY_NUMBER_BYTES: usize = size_of::<u64>();

/// A cached value. The ones that most messages read fit inline, without a heap allocation.
type Value = SmallVec<u8, 64>;

type Record = (MapKey, Value);

/// The result of looking up the last record with a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup<R> {
    /// A miss for a prefix that has not missed recently.
    FirstMiss,
    /// A repeated miss.
    RepeatMiss,
    /// A hit.
    Hit(R),
}

/// Cached records, including negative entries.
#[derive(Debug, Default)]
pub(crate) struct ReadCache {
    /// Values by key; `None` is a negative entry.
    records: Generations<Option<Value>>,
    /// For each prefix, the last of the records whose key is that prefix plus a number.
    last_records: Generations<Option<Record>>,
    /// Keys that have missed `records`.
    missed_keys: Doorkeeper,
    /// Prefixes that have missed `last_records`.
    missed_prefixes: Doorkeeper,
}

impl ReadCache {
    /// A cache that drops the records which have not been used for a whole [`GENERATION_TIME`]. It needs a runtime.
    pub fn expiring() -> Arc<Mutex<Self>> {
        let cache = Arc::<Mutex<Self>>::default();
        let weak = Arc::downgrade(&cache);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(GENERATION_TIME).await;
                let Some(cache) = weak.upgrade() else { return };
                cache.lock().age();
            }
        });
        cache
    }

    /// On a hit, passes the cached value to `visit`, or `None` for a negative entry. Returns `None` on a miss.
    pub fn lookup<R>(&mut self, key: &[u8], visit: impl FnOnce(Option<&[u8]>) -> R) -> Option<R> {
        self.records.lookup(key, |value| visit(value.as_deref()))
    }

    /// Caches a record that was read from the store, if it has missed before.
    pub fn admit(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.missed_keys.is_repeat(key) {
            self.put(key, value);
        }
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        if value.is_none_or(|value| value.len() <= VALUE_BYTES_MAX) {
            self.records.put(key, value.map(Value::from));
        }
    }

    /// On a hit, passes the last numbered record with this prefix to `visit`, or `None` if no such record exists. Returns `None` on a miss.
    pub fn lookup_last<R>(
        &mut self,
        prefix: &[u8],
        visit: impl FnOnce(Option<(&[u8], &[u8])>) -> R,
    ) -> Option<R> {
        let record = |last: &Option<Record>| visit(last.as_ref().map(|(key, value)| (&key[..], &value[..])));
        self.last_records.lookup(prefix, record)
    }

    /// Like [`Self::lookup_last`], but distinguishes a first miss from a repeated one. Most senders in a large group do not write again
    /// soon, so a scan for the last record pays off only on a repeated miss.
    pub fn lookup_last_tracking_misses<R>(
        &mut self,
        prefix: &[u8],
        visit: impl FnOnce(Option<(&[u8], &[u8])>) -> R,
    ) -> Lookup<R> {
        if let Some(cached) = self.lookup_last(prefix, visit) {
            return Lookup::Hit(cached);
        }
        if self.missed_prefixes.is_repeat(prefix) {
            Lookup::RepeatMiss
        } else {
            Lookup::FirstMiss
        }
    }

    /// Caches the last numbered record with this prefix, or its absence.
    pub fn insert_last(&mut self, prefix: &[u8], last: Option<(&[u8], &[u8])>) {
        self.last_records.put(prefix, last.map(record));
    }

    /// Updates the cache after a record was written or, with `None`, deleted.
    pub fn change(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value {
            Some(value) if value.len() > VALUE_BYTES_MAX => self.records.invalidate(key),
            value => self
                .records
                .change(key, |cached| *cached = value.map(Value::from)),
        }
        let prefix = &key[..key.len().saturating_sub(KEY_NUMBER_BYTES)];
        let mut is_deleted = false;
        self.last_records.change(prefix, |last| {
            let is_last = last.as_ref().is_none_or(|(cached, _)| key >= &cached[..]);
            match value {
                Some(value) if is_last => *last = Some(record((key, value))),
                Some(_) => {}
                None => is_deleted = is_last,
            }
        });
        if is_deleted {
            // The last record was deleted, and its predecessor is unknown.
            self.last_records.invalidate(prefix);
        }
    }

    /// Ends the current generation. Records that were not used since the previous call are dropped.
    fn age(&mut self) {
        self.records.age();
        self.last_records.age();
    }

    /// Invalidates all entries.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

fn record((key, value): (&[u8], &[u8])) -> Record {
    (MapKey::from(key), Value::from(value))
}

/// An admission filter, as in TinyLFU: a direct-mapped table of the fingerprints of recent misses. A wrong answer costs only a lookup.
#[derive(Debug, Default)]
struct Doorkeeper {
    fingerprints: Vec<u16>,
    misses: u64,
}

impl Doorkeeper {
    /// Records a miss, and returns whether the key has missed recently.
    fn is_repeat(&mut self, key: &[u8]) -> bool {
        self.fingerprints.resize(MISSES_MAX, 0);
        self.misses += 1;
        // The seed rotates, or two hot keys that share a slot would evict each other for ever. It is not random, so that a simulation
        // repeats its store reads.
        let hasher = FixedState::with_seed(self.misses / MISSES_PER_SEED);
        let [a, b, c, d, ..] = hasher.hash_one(key).to_le_bytes();
        let slot = u16::from_le_bytes([a, b]);
        let fingerprint = u16::from_le_bytes([c, d]).max(1);
        mem::replace(
            &mut self.fingerprints[usize::from(slot) % MISSES_MAX],
            fingerprint,
        ) == fingerprint
    }
}

/// A map with a young and an old generation. A hit in the old one promotes the entry. When the young one is full, it replaces the old.
#[derive(Debug)]
struct Generations<V> {
    young: HashMap<MapKey, V, RandomState>,
    old: HashMap<MapKey, V, RandomState>,
}

impl<V> Default for Generations<V> {
    fn default() -> Self {
        Self {
            young: HashMap::default(),
            old: HashMap::default(),
        }
    }
}

impl<V> Generations<V> {
    fn lookup<R>(&mut self, key: &[u8], visit: impl FnOnce(&V) -> R) -> Option<R> {
        if let Some(cached) = self.young.get(key) {
            return Some(visit(cached));
        }
        let cached = self.old.remove(key)?;
        let result = visit(&cached);
        self.put(key, cached);
        Some(result)
    }

    /// Updates the entry of a key, if it is cached.
    fn change(&mut self, key: &[u8], change: impl FnOnce(&mut V)) {
        let cached = match self.young.get_mut(key) {
            Some(cached) => Some(cached),
            None => self.old.get_mut(key),
        };
        if let Some(cached) = cached {
            change(cached);
        }
    }

    fn put(&mut self, key: &[u8], value: V) {
        if self.young.len() >= GENERATION_RECORDS_MAX {
            self.age();
        }
        self.young.insert(MapKey::from(key), value);
    }

    fn age(&mut self) {
        self.old = mem::take(&mut self.young);
    }

    fn invalidate(&mut self, key: &[u8]) {
        self.young.remove(key);
        self.old.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> MapKey {
        MapKey::from(number.to_string().as_bytes())
    }

    fn known(cache: &mut ReadCache, number: usize) -> Option<Option<Vec<u8>>> {
        cache.lookup(&key(number), |value| value.map(<[u8]>::to_vec))
    }

    #[test]
    fn hot_entries_stay_and_cold_ones_are_evicted() {
        let mut cache = ReadCache::default();
        cache.put(&key(0), Some(b"value"));
        cache.put(&key(1), None);
        for number in 2..5 * GENERATION_RECORDS_MAX {
            assert_eq!(known(&mut cache, 0), Some(Some(b"value".to_vec())), "{number}");
            cache.put(&key(number), None);
        }
        assert_eq!(known(&mut cache, 1), None);
        assert!(cache.records.young.len() + cache.records.old.len() <= 2 * GENERATION_RECORDS_MAX);
    }

    #[test]
    fn records_that_are_read_once_evict_nothing() {
        let mut cache = ReadCache::default();
        cache.admit(&key(0), None);
        assert_eq!(known(&mut cache, 0), None);
        cache.admit(&key(0), None);
        for number in 1..5 * GENERATION_RECORDS_MAX {
            cache.admit(&key(number), None);
        }
        assert_eq!(known(&mut cache, 0), Some(None));
        assert!(cache.records.young.len() < 10);
    }

    #[test]
    fn keys_that_are_read_in_a_fixed_order_are_admitted_despite_collisions() {
        let mut cache = ReadCache::default();
        for number in (0..3_000).cycle().take(600_000) {
            if known(&mut cache, number).is_none() {
                cache.admit(&key(number), None);
            }
        }
        let admitted = cache.records.young.len();
        assert!(admitted > 2_900, "{admitted}");
    }

    #[test]
    fn a_write_updates_the_cached_entry_in_either_generation() {
        let mut cache = ReadCache::default();
        for number in 0..=GENERATION_RECORDS_MAX {
            cache.put(&key(number), None);
        }
        for number in [0, GENERATION_RECORDS_MAX] {
            cache.change(&key(number), Some(b"value"));
            assert_eq!(known(&mut cache, number), Some(Some(b"value".to_vec())));
            cache.change(&key(number), None);
            assert_eq!(known(&mut cache, number), Some(None));
        }
        let long = [0; VALUE_BYTES_MAX + 1];
        cache.put(&key(3), Some(b"value"));
        cache.change(&key(3), Some(&long));
        assert_eq!(known(&mut cache, 3), None, "long values are not kept");
        cache.put(&key(3), Some(&long));
        assert_eq!(known(&mut cache, 3), None);
        cache.clear();
        assert_eq!(known(&mut cache, 1), None);
    }

    #[test]
    fn a_repeated_miss_of_a_prefix_is_distinguished_from_the_first() {
        let mut cache = ReadCache::default();
        let look_up = |cache: &mut ReadCache, prefix: &[u8]| {
            cache.lookup_last_tracking_misses(prefix, |last| last.is_none())
        };
        let results = [b"one", b"two", b"one"].map(|prefix| look_up(&mut cache, prefix));
        assert_eq!(
            results,
            [Lookup::FirstMiss, Lookup::FirstMiss, Lookup::RepeatMiss]
        );
        cache.insert_last(b"one", None);
        assert_eq!(look_up(&mut cache, b"one"), Lookup::Hit(true));
    }

    #[tokio::test(start_paused = true)]
    async fn only_records_in_use_survive_two_generations_even_without_writes() {
        let cache = ReadCache::expiring();
        cache.lock().put(b"used", None);
        cache.lock().put(b"unused", None);
        cache.lock().insert_last(b"prefix", None);
        let mut ticks = tokio::time::interval(GENERATION_TIME * 3 / 4);
        for _ in 0..4 {
            ticks.tick().await;
            assert_eq!(cache.lock().lookup(b"used", |_| ()), Some(()));
        }
        assert_eq!(cache.lock().lookup(b"unused", |_| ()), None);
        assert_eq!(cache.lock().lookup_last(b"prefix", |_| ()), None);
    }

    #[test]
    fn the_last_record_of_a_prefix_follows_every_change() {
        let numbered = |number: u64| [b"prefix", &number.to_be_bytes()[..]].concat();
        let last = |cache: &mut ReadCache| {
            cache.lookup_last(b"prefix", |last| {
                last.map(|(key, value)| (key.to_vec(), value.to_vec()))
            })
        };
        let mut cache = ReadCache::default();
        cache.change(&numbered(1), Some(b"value"));
        assert_eq!(last(&mut cache), None, "the prefix was never looked up");
        cache.insert_last(b"prefix", None);
        assert_eq!(last(&mut cache), Some(None));
        cache.change(&numbered(5), Some(b"value"));
        cache.change(&numbered(4), Some(b"other"));
        cache.change(&numbered(4), None);
        cache.change(b"short", Some(b"other"));
        assert_eq!(last(&mut cache), Some(Some((numbered(5), b"value".to_vec()))));
        cache.change(&numbered(6), Some(b"other"));
        assert_eq!(last(&mut cache), Some(Some((numbered(6), b"other".to_vec()))));
        cache.change(&numbered(6), None);
        assert_eq!(last(&mut cache), None, "the entry is invalidated");
    }
}
