//! Detects a push token with two owners from linearizable reads of different shards.
//!
//! A registration that loses its token is removed for good, so it has owned the token between any two reads that listed it.

use std::collections::BTreeMap;

use super::devices::{Slot, Token};
use crate::net::Us;

/// One registration of a token, which its time distinguishes from later ones of the same device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Registration {
    pub token: Token,
    pub slot: Slot,
    /// `ListedDevice::seen_ms`.
    pub at_ms: u64,
}

/// A registration was the owner at some time up to `from`, at some time since `to`, and between the two.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tenure {
    from: Us,
    to: Us,
}

/// All registrations that have been observed.
#[derive(Default)]
pub(super) struct Owners(BTreeMap<Registration, Tenure>);

impl Owners {
    /// Records that a registration was the owner at some time during a request. Returns another device that must have been the owner
    /// at the same time.
    pub fn observe(
        &mut self,
        seen: Registration,
        (began, ended): (Us, Us),
    ) -> Option<(Registration, Tenure)> {
        let tenure = self.0.entry(seen).or_insert(Tenure {
            from: ended,
            to: began,
        });
        tenure.to = tenure.to.max(began);
        let Tenure { from, to } = *tenure;
        let mut rivals = self
            .0
            .iter()
            .filter(|(other, _)| other.token == seen.token && other.slot != seen.slot);
        let rival = rivals.find(|(_, other)| other.from < to && from < other.to);
        rival.map(|(rival, tenure)| (*rival, *tenure))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::User;

    /// Whether reads of one token, each with its user, registration time and span, prove two owners.
    fn has_two_owners(reads: &[(u8, u64, (Us, Us))]) -> bool {
        let mut owners = Owners::default();
        reads.iter().any(|&(user, at_ms, span)| {
            let (token, slot) = (
                Token(0),
                Slot {
                    user: User(user),
                    name: 0,
                },
            );
            owners
                .observe(Registration { token, slot, at_ms }, span)
                .is_some()
        })
    }

    #[test]
    fn an_owner_between_two_reads_of_another_is_a_second_owner() {
        assert!(has_two_owners(&[(1, 7, (0, 1)), (2, 8, (2, 3)), (1, 7, (4, 5))]));
    }

    #[test]
    fn a_token_may_change_hands_during_a_read_and_may_return() {
        assert!(!has_two_owners(&[(1, 7, (0, 1)), (2, 8, (2, 5)), (1, 7, (4, 6))]));
        assert!(!has_two_owners(&[(1, 7, (0, 1)), (2, 8, (2, 3)), (1, 9, (4, 5))]));
    }
}
