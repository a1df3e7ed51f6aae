//! Generation counters that detect in-flight lookups which started before an invalidation.
//!
//! Counters exist per key and only while a lookup is in flight, so a change to one user's rights does not
//! invalidate the lookups of other users.

use std::collections::HashMap;
use std::hash::Hash;

use parking_lot::Mutex;

/// The generations of the keys that have lookups in flight.
#[derive(Debug)]
pub(crate) struct Generations<K: Hash + Eq> {
    under_way: Mutex<UnderWay<K>>,
}

#[derive(Debug)]
struct UnderWay<K> {
    /// The last generation issued. None is reused, because the request of an abandoned lookup may still complete.
    last: u64,
    asked: HashMap<K, Asked>,
}

/// The number of in-flight lookups of a key, and its current generation.
#[derive(Debug)]
struct Asked {
    asking: usize,
    generation: u64,
}

/// A guard for one in-flight lookup.
#[derive(Debug)]
pub(crate) struct Question<'a, K: Hash + Eq> {
    of: &'a Generations<K>,
    key: K,
    /// Equal for overlapping lookups of a key with no invalidation between their starts.
    pub generation: u64,
}

impl<K: Hash + Eq> Default for Generations<K> {
    fn default() -> Self {
        Self {
            under_way: Mutex::new(UnderWay {
                last: 0,
                asked: HashMap::new(),
            }),
        }
    }
}

impl<K: Hash + Eq + Clone> Generations<K> {
    /// Registers a lookup of `key`.
    pub fn ask(&self, key: K) -> Question<'_, K> {
        let mut under_way = self.under_way.lock();
        let UnderWay { last, asked } = &mut *under_way;
        let asked = asked.entry(key.clone()).or_insert_with(|| {
            *last += 1;
            Asked {
                asking: 0,
                generation: *last,
            }
        });
        asked.asking += 1;
        let generation = asked.generation;
        Question {
            of: self,
            key,
            generation,
        }
    }

    /// Invalidates the in-flight lookups of `key`.
    pub fn changed(&self, key: &K) {
        let mut under_way = self.under_way.lock();
        let UnderWay { last, asked } = &mut *under_way;
        if let Some(asked) = asked.get_mut(key) {
            *last += 1;
            asked.generation = *last;
        }
    }
}

impl<K: Hash + Eq> Question<'_, K> {
    /// Whether the key has not been invalidated since the lookup began.
    pub fn holds(&self) -> bool {
        let under_way = self.of.under_way.lock();
        let asked = under_way.asked.get(&self.key);
        asked.is_some_and(|asked| asked.generation == self.generation)
    }
}

impl<K: Hash + Eq> Drop for Question<'_, K> {
    fn drop(&mut self) {
        let mut under_way = self.of.under_way.lock();
        if let Some(asked) = under_way.asked.get_mut(&self.key) {
            asked.asking -= 1;
            if asked.asking == 0 {
                under_way.asked.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_invalidates_only_the_lookups_of_its_key() {
        let generations = Generations::default();
        let (ann, again, bob) = (
            generations.ask("ann"),
            generations.ask("ann"),
            generations.ask("bob"),
        );
        assert_eq!(ann.generation, again.generation);
        generations.changed(&"ann");
        generations.changed(&"eve");
        assert_eq!((ann.holds(), again.holds(), bob.holds()), (false, false, true));
        let later = generations.ask("ann");
        assert!(later.holds() && later.generation != ann.generation);
    }

    #[test]
    fn an_abandoned_lookup_leaves_no_state_and_its_generation_is_not_reused() {
        let generations = Generations::default();
        let first = generations.ask("ann").generation;
        generations.changed(&"ann");
        assert_ne!(generations.ask("ann").generation, first);
        assert!(generations.under_way.lock().asked.is_empty());
    }
}
