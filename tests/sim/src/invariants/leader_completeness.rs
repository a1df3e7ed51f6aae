//! Raft's leader completeness: a committed entry is in the log of every later leader.
//!
//! A replica with an entry of a later term got it from such a leader, so it has stored or purged every entry that was committed in an
//! earlier term. The term of the commit counts, not the entry's own: an old leader's entry may be committed only with the first entry of a
//! later leader, and the leaders in between may never have seen it.

use super::Violation;
use crate::dumps::{Committed, Dump};
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let (committed, _) = Committed::of(&run.logs.dumps);
    for (dump, replica) in run.logs.dumps.iter().filter_map(Dump::readable) {
        let Some(last) = replica.last() else {
            continue;
        };
        let purged = replica.purged.map_or(0, |purged| purged.index);
        for (at, known, term) in committed.shard(dump.shard) {
            if term >= last.term || at.index <= purged {
                continue;
            }
            let found = replica.entry(at.index).map(|entry| entry.at);
            if found != Some(at) {
                let text = format!(
                    "shard {}: node {} has committed {at}, and the log of node {}, which goes up to {last}, \
                     has {found:?} there",
                    dump.shard, known.node, dump.node
                );
                return Err(Violation::at_dump(dump, text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;
    use crate::dumps::testing::{at, dump, logs, replica};

    /// Checks a run with two nodes. One has committed entries of the terms 1, 1 and 2. The other has entries of the given `terms`, and
    /// has purged the first `purged` of them.
    fn verdict(terms: &[u64], purged: usize) -> Result<(), Violation> {
        let mut committed = replica(&[1, 1, 2]);
        committed.committed = Some(at(2, 3));
        let mut other = replica(terms);
        other.purged = other.log.drain(..purged).next_back().map(|entry| entry.at);
        let mut story = Story::new();
        story.logs = logs(vec![dump(1, committed), dump(2, other)]);
        story.check_with(check)
    }

    #[test]
    fn a_log_with_a_later_term_must_have_all_committed_entries() {
        assert_eq!(verdict(&[1, 1, 2, 3], 0), Ok(()));
        assert_eq!(verdict(&[1, 1, 2, 3], 3), Ok(()));
        assert!(verdict(&[1, 1, 3, 3], 0).is_err(), "entry 3 is another");
        assert!(
            verdict(&[1, 3], 0).is_err(),
            "entry 2 was overwritten, entry 3 is missing"
        );
        assert!(verdict(&[1, 1, 1, 1, 3], 0).is_err());
    }

    #[test]
    fn an_entry_that_a_later_leader_committed_may_be_unknown_to_leaders_in_between() {
        for (other, fine) in [(&[2][..], true), (&[1, 3], true), (&[2, 4], false)] {
            let mut committed = replica(&[1, 3]);
            committed.committed = Some(at(3, 2));
            let mut story = Story::new();
            story.logs = logs(vec![dump(1, committed), dump(2, replica(other))]);
            assert_eq!(story.check_with(check).is_ok(), fine, "{other:?}");
        }
    }

    #[test]
    fn a_log_without_a_later_term_may_lack_committed_entries() {
        assert_eq!(verdict(&[], 0), Ok(()));
        assert_eq!(verdict(&[1], 0), Ok(()));
        assert_eq!(verdict(&[1, 1, 1], 0), Ok(()));
    }
}
