//! A timer wheel with millisecond slots for a worker's connections.
//!
//! Each connection has one entry, rescheduled in constant time because a delivery moves the timer twice.
//! Deadlines more than one revolution away stay in their slot and are checked once per revolution. The wheel
//! works on ticks and keys, with no access to a clock or to connections.

/// The number of slots. One revolution takes four seconds, longer than typical probe timeouts and ACK delays. Longer timers are
/// mostly idle timeouts, and each tick scans only 1/4,096 of them.
const SLOTS: usize = 4_096;
/// Slots per word of the occupancy bitmap.
const WORD: usize = 64;
/// The null value of a link in a slot's linked list.
const NONE: u32 = u32::MAX;

#[derive(Debug, Clone, Copy)]
struct Node {
    /// The deadline, in ticks.
    deadline: u64,
    next: u32,
    previous: u32,
    set: bool,
}

const UNSET: Node = Node {
    deadline: 0,
    next: NONE,
    previous: NONE,
    set: false,
};

/// A timer wheel with one timer per key. Keys index a vector, so they must be small.
#[derive(Debug)]
pub(super) struct Timers {
    heads: Box<[u32]>,
    /// The occupancy bitmap: one bit per non-empty slot.
    used: [u64; SLOTS / WORD],
    nodes: Vec<Node>,
    /// The first tick that has not been processed.
    now: u64,
}

impl Timers {
    pub fn new() -> Self {
        Self {
            heads: vec![NONE; SLOTS].into_boxed_slice(),
            used: [0; SLOTS / WORD],
            nodes: Vec::new(),
            now: 0,
        }
    }

    /// Sets or cancels a key's timer. A deadline in the past fires at the next tick.
    pub fn set(&mut self, key: usize, at: Option<u64>) {
        if key >= self.nodes.len() {
            if at.is_none() {
                return;
            }
            self.nodes.resize(key + 1, UNSET);
        }
        let at = at.map(|at| at.max(self.now));
        let node = self.nodes[key];
        if node.set {
            if at == Some(node.deadline) {
                return;
            }
            self.unlink(key);
        }
        if let Some(at) = at {
            self.link(key, at);
        }
    }

    fn link(&mut self, key: usize, at: u64) {
        let slot = slot_of(at);
        let head = self.heads[slot];
        let node_index = index(key);
        self.nodes[key] = Node {
            deadline: at,
            next: head,
            previous: NONE,
            set: true,
        };
        if let Some(next) = self.nodes.get_mut(head as usize) {
            next.previous = node_index;
        }
        self.heads[slot] = node_index;
        self.used[slot / WORD] |= 1 << (slot % WORD);
    }

    fn unlink(&mut self, key: usize) {
        let node = std::mem::replace(&mut self.nodes[key], UNSET);
        let slot = slot_of(node.deadline);
        if let Some(next) = self.nodes.get_mut(node.next as usize) {
            next.previous = node.previous;
        }
        match self.nodes.get_mut(node.previous as usize) {
            Some(previous) => previous.next = node.next,
            None => self.heads[slot] = node.next,
        }
        if self.heads[slot] == NONE {
            self.used[slot / WORD] &= !(1 << (slot % WORD));
        }
    }

    /// Removes every timer due at or before `now`, and appends its key to `due`.
    pub fn expire(&mut self, now: u64, due: &mut Vec<usize>) {
        if now < self.now {
            return;
        }
        // After a long sleep, scan each slot only once.
        let ticks = (now - self.now + 1).min(SLOTS as u64);
        let first = now + 1 - ticks;
        for tick in first..=now {
            let slot = slot_of(tick);
            if self.used[slot / WORD] & (1 << (slot % WORD)) != 0 {
                self.expire_slot(slot, now, due);
            }
        }
        self.now = now + 1;
    }

    fn expire_slot(&mut self, slot: usize, now: u64, due: &mut Vec<usize>) {
        let mut next = self.heads[slot];
        while let Some(node) = self.nodes.get(next as usize) {
            let key = next as usize;
            let at = node.deadline;
            next = node.next;
            if at <= now {
                self.unlink(key);
                due.push(key);
            }
        }
    }

    /// The next tick whose slot is occupied; `None` without timers. The timers in that slot may be due
    /// only in a later revolution.
    pub fn next(&self) -> Option<u64> {
        let from = slot_of(self.now);
        let words = SLOTS / WORD;
        // The first word is visited twice: its slots before `from` come last.
        for step in 0..=words {
            let word = (from / WORD + step) % words;
            let mut bits = self.used[word];
            if step == 0 {
                bits &= u64::MAX << (from % WORD);
            }
            if bits != 0 {
                let slot = word * WORD + bits.trailing_zeros() as usize;
                let ahead = (slot + SLOTS - from) % SLOTS;
                return Some(self.now + ahead as u64);
            }
        }
        None
    }
}

fn slot_of(tick: u64) -> usize {
    // The remainder is below the number of slots.
    usize::try_from(tick % SLOTS as u64).unwrap_or_default()
}

fn index(key: usize) -> u32 {
    u32::try_from(key).unwrap_or(NONE)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn the_wheel_matches_a_sorted_map_model() {
        for seed in 0..50 {
            let mut rng = StdRng::seed_from_u64(seed);
            let (mut timers, mut model) = (Timers::new(), BTreeMap::new());
            let mut now = 0;
            for _ in 0..2_000 {
                if rng.random_bool(0.7) {
                    let key = rng.random_range(0..40);
                    let reach = if rng.random_bool(0.5) { 50 } else { 50_000 };
                    let at = rng.random_bool(0.8).then(|| now + rng.random_range(0..reach));
                    timers.set(key, at);
                    match at {
                        Some(at) => model.insert(key, at),
                        None => model.remove(&key),
                    };
                    continue;
                }
                if let Some(next) = timers.next() {
                    let first = model.values().min().unwrap();
                    assert!(next <= (*first).max(now), "seed {seed}: {next} behind {first}");
                } else {
                    assert!(model.is_empty());
                }
                let reach = if rng.random_bool(0.9) { 20 } else { 20_000 };
                now += rng.random_range(1..reach);
                let mut due = Vec::new();
                timers.expire(now, &mut due);
                due.sort_unstable();
                let expected: Vec<usize> = model
                    .iter()
                    .filter(|(_, at)| **at <= now)
                    .map(|(key, _)| *key)
                    .collect();
                assert_eq!(due, expected, "seed {seed} at {now}");
                model.retain(|_, at| *at > now);
                now += 1;
            }
        }
    }

    #[test]
    fn following_the_next_tick_reaches_a_timer_several_revolutions_away() {
        let mut timers = Timers::new();
        timers.set(3, Some(10_000));
        let (mut due, mut turns) = (Vec::new(), 0);
        while let Some(next) = timers.next() {
            timers.expire(next, &mut due);
            turns += 1;
            assert!(turns < 10);
        }
        assert_eq!((due.as_slice(), turns), ([3].as_slice(), 3));
    }
}
