//! The recent verdicts of hooks, so that a retry causes no second call. A failure is kept only until an attempt collects it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use throng_protocol::cluster::moderation::{FailureKind, Verdict};
use tokio::time::Instant;

/// How long a verdict is kept: many times the longest backoff of an SDK.
const VERDICT_TTL: Duration = Duration::from_secs(30);

/// How long a failure waits for the retry that collects it: the longest delay of a retry.
const FAILURE_TTL: Duration = Duration::from_secs(10);

/// The memory of all verdicts. Those that an attempt has read are evicted first, so a busy group cannot evict those of a slow hook.
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// The estimated memory of an entry without its texts.
const ENTRY_BYTES: usize = 256;

/// The end of a call.
pub(super) type CallResult = Result<Verdict, FailureKind>;

/// The order of eviction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unread: bool,
    expires: Instant,
}

/// The verdicts by the id of their review, each with the time that the review took.
#[derive(Debug, Default)]
pub(super) struct Verdicts {
    entries: BTreeMap<u128, (CallResult, Duration, Rank)>,
    order: BTreeSet<(Rank, u128)>,
    bytes: usize,
}

impl Verdicts {
    pub fn insert(&mut self, id: u128, verdict: CallResult, elapsed: Duration, now: Instant) {
        self.remove(id);
        let rank = Rank {
            is_unread: true,
            expires: now + if verdict.is_ok() { VERDICT_TTL } else { FAILURE_TTL },
        };
        self.bytes += size(&verdict);
        self.order.insert((rank, id));
        self.entries.insert(id, (verdict, elapsed, rank));
        while let Some(&(rank, id)) = self.order.first()
            && (self.bytes > BYTES_MAX || rank.expires <= now)
        {
            self.remove(id);
        }
    }

    /// The result of a review. A verdict stays for further attempts if `keeps_verdict` is set.
    pub fn read(&mut self, id: u128, keeps_verdict: bool, now: Instant) -> Option<(CallResult, Duration)> {
        let (verdict, elapsed, rank) = self
            .entries
            .get_mut(&id)
            .filter(|(.., rank)| now < rank.expires)?;
        self.order.remove(&(*rank, id));
        rank.is_unread = false;
        self.order.insert((*rank, id));
        let found = (verdict.clone(), *elapsed);
        if !keeps_verdict || found.0.is_err() {
            self.remove(id);
        }
        Some(found)
    }

    fn remove(&mut self, id: u128) {
        if let Some((verdict, _, rank)) = self.entries.remove(&id) {
            self.order.remove(&(rank, id));
            self.bytes -= size(&verdict);
        }
    }
}

fn size(verdict: &CallResult) -> usize {
    let texts = match verdict {
        Ok(Verdict::Allow) | Err(_) => 0,
        Ok(Verdict::Reject(reason)) => reason.len(),
        Ok(Verdict::Rewrite { body, push_text }) => body.len() + push_text.len(),
    };
    ENTRY_BYTES + texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unread_verdict_outlasts_a_flood_of_read_ones_until_it_expires() {
        let (mut verdicts, now) = (Verdicts::default(), Instant::now());
        verdicts.insert(0, Ok(Verdict::Allow), Duration::ZERO, now);
        let large = Verdict::Rewrite {
            body: vec![0_u8; BYTES_MAX / 8].into(),
            push_text: String::new(),
        };
        for id in 1..20 {
            verdicts.insert(id, Ok(large.clone()), Duration::ZERO, now);
            assert!(verdicts.read(id, true, now).is_some() && verdicts.bytes <= BYTES_MAX);
        }
        assert!(verdicts.read(1, true, now).is_none());
        assert_eq!(
            verdicts.read(0, true, now),
            Some((Ok(Verdict::Allow), Duration::ZERO))
        );
        assert_eq!(verdicts.read(0, true, now + VERDICT_TTL), None);
    }
}
