//! The acks of one channel, and their comparison with its log. Each message's body is its unique number.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

#[derive(Default)]
pub struct Ledger {
    /// The highest acked seq.
    pub head: u64,
    /// The number and the seq of each acked message.
    acks: Vec<(u64, u64)>,
    reordered: usize,
}

#[derive(Debug, Default, Serialize)]
pub struct Audit {
    pub audited: usize,
    /// Acked messages that are not stored at their seq.
    pub lost: usize,
    pub duplicated: usize,
    /// Messages that precede one which was acked before they were sent.
    pub reordered: usize,
}

impl Ledger {
    /// `head_before` is [`Self::head`] at the message's first attempt.
    pub fn record(&mut self, number: u64, seq: u64, head_before: u64) {
        self.acks.push((number, seq));
        self.head = self.head.max(seq);
        self.reordered += usize::from(seq <= head_before);
    }

    /// `log` has the number of the message at each seq.
    pub fn compare(&self, log: &BTreeMap<u64, u64>, audit: &mut Audit) {
        let is_lost = |(number, seq): &&(u64, u64)| log.get(seq) != Some(number);
        audit.audited += self.acks.len();
        audit.lost += self.acks.iter().filter(is_lost).count();
        audit.duplicated += log.len() - BTreeSet::from_iter(log.values()).len();
        audit.reordered += self.reordered;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_duplicated_and_reordered_messages_are_counted() {
        let (mut ledger, mut audit) = (Ledger::default(), Audit::default());
        for (number, seq) in [(10, 2), (11, 1), (12, 3)] {
            ledger.record(number, seq, ledger.head);
        }
        ledger.compare(&[(1, 11), (2, 10), (3, 10)].into(), &mut audit);
        assert_eq!([audit.lost, audit.duplicated, audit.reordered], [1; 3]);
    }
}
