//! Raft's log matching, across all nodes and dumps: logs that share an index and term are identical up to that entry. By induction it
//! suffices that an index and a term determine the payload and the term of the previous entry.

use std::collections::BTreeMap;

use super::Violation;
use crate::dumps::Dump;
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut known = BTreeMap::new();
    for (dump, replica) in run.logs.dumps.iter().filter_map(Dump::readable) {
        // The term before the first entry is known only if the log was purged.
        let mut before = replica.purged.map(|purged| purged.term);
        for entry in &replica.log {
            let (first, term, node) = *known
                .entry((dump.shard, entry.at))
                .or_insert((entry, before, dump.node));
            if first != entry || (term.is_some() && before.is_some() && term != before) {
                let text = format!(
                    "shard {}: node {} has {first:?} after term {term:?}, node {} has {entry:?} after term {before:?}",
                    dump.shard, node, dump.node
                );
                return Err(Violation::at_dump(dump, text));
            }
            before = Some(entry.at.term);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;
    use crate::dumps::testing::{at, dump, logs, replica};

    fn verdict(
        second: &[u64],
        change: impl Fn(&mut throng_raft_store::inspect::Replica),
    ) -> Result<(), Violation> {
        let mut story = Story::new();
        let mut other = replica(second);
        change(&mut other);
        story.logs = logs(vec![dump(1, replica(&[1, 1, 2, 3])), dump(2, other)]);
        story.check_with(check)
    }

    #[test]
    fn logs_that_have_diverged_share_no_later_entry() {
        assert_eq!(verdict(&[1, 1, 2, 3], |_| ()), Ok(()));
        assert_eq!(verdict(&[1, 1, 1, 4], |_| ()), Ok(()));
        assert!(
            verdict(&[1, 1, 1, 3], |_| ()).is_err(),
            "entry 4 of term 3 has two different predecessors"
        );
        let purged = |term| {
            move |other: &mut throng_raft_store::inspect::Replica| {
                other.log.drain(..3);
                other.purged = Some(at(term, 3));
            }
        };
        assert_eq!(verdict(&[1, 1, 2, 3], purged(2)), Ok(()));
        assert!(verdict(&[1, 1, 2, 3], purged(1)).is_err());
    }

    #[test]
    fn an_index_and_a_term_determine_the_payload() {
        let other = verdict(&[1, 1, 2], |other| {
            other.log[1].payload = bytes::Bytes::from_static(b"x")
        });
        assert!(other.is_err());
    }
}
