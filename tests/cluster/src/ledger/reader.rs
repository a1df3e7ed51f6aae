//! Checks one subscriber's deliveries for loss, duplicates and reordering.

use std::collections::{BTreeMap, BTreeSet};

use super::Acked;

/// The deliveries of one subscription that began at the start of the channel.
#[derive(Debug, Default)]
pub struct Reader {
    messages: BTreeMap<u64, u64>,
    keys: BTreeSet<u64>,
    doubled: u64,
    reordered: u64,
}

impl Reader {
    /// Records a delivery by its seq and idempotency key.
    pub fn take(&mut self, seq: u64, client_id: u64) {
        let is_new = self.keys.insert(client_id);
        if !is_new || self.messages.contains_key(&seq) {
            self.doubled += 1;
        } else if self.newest() > seq {
            self.reordered += 1;
        }
        self.messages.entry(seq).or_insert(client_id);
    }

    /// The highest seq so far; 0 before the first message.
    pub fn newest(&self) -> u64 {
        self.messages.last_key_value().map_or(0, |(seq, _)| *seq)
    }

    /// The number of distinct seqs delivered.
    pub fn count(&self) -> u64 {
        self.messages.len() as u64
    }

    /// Deliveries that repeated a seq or an idempotency key.
    pub fn doubled(&self) -> u64 {
        self.doubled
    }

    /// Messages that arrived after one with a higher seq.
    pub fn reordered(&self) -> u64 {
        self.reordered
    }

    /// The number of acked messages that were not delivered at their acked seq.
    pub fn lost(&self, acked: &BTreeMap<u64, Acked>) -> u64 {
        let is_missing = |acked: &&Acked| self.messages.get(&acked.seq) != Some(&acked.client_id);
        acked.values().filter(is_missing).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(messages: &[(u64, u64)]) -> Reader {
        let mut reader = Reader::default();
        messages.iter().for_each(|(seq, key)| reader.take(*seq, *key));
        reader
    }

    fn acked(messages: &[(u64, u64)]) -> BTreeMap<u64, Acked> {
        let ack = |(seq, client_id): &(u64, u64)| Acked {
            sender: 0,
            client_id: *client_id,
            seq: *seq,
            ts: *seq,
            hash: [0; 32],
        };
        messages.iter().map(|message| (message.0, ack(message))).collect()
    }

    #[test]
    fn complete_and_ordered_deliveries_pass() {
        let reader = reader(&[(1, 70), (2, 60), (3, 80)]);
        assert_eq!((reader.doubled(), reader.reordered(), reader.count()), (0, 0, 3));
        // A delivered message need not have been acked.
        assert_eq!(reader.lost(&acked(&[(1, 70), (3, 80)])), 0);
        assert_eq!(reader.newest(), 3);
    }

    #[test]
    fn lost_duplicate_and_reordered_deliveries_are_counted() {
        assert_eq!(reader(&[(1, 70)]).lost(&acked(&[(1, 70), (2, 60)])), 1);
        assert_eq!(reader(&[(1, 70)]).lost(&acked(&[(1, 60)])), 1, "another message");
        assert_eq!(reader(&[(1, 70), (1, 70)]).doubled(), 1);
        assert_eq!(reader(&[(1, 70), (2, 70)]).doubled(), 1, "at another position");
        let late = reader(&[(2, 60), (1, 70), (3, 80)]);
        assert_eq!((late.reordered(), late.doubled()), (1, 0));
    }
}
