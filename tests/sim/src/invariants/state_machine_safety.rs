//! Raft's state machine safety: no two nodes commit different entries at one index, and the durable state at an applied index is the same
//! on all disks, including those of crashed nodes. This detects an entry that is applied twice after a restart.

use std::collections::BTreeMap;

use super::Violation;
use crate::dumps::{Committed, Dump};
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    if let (_, Some(((one, at_one), (two, at_two)))) = Committed::of(&run.logs.dumps) {
        let text = format!(
            "shard {}: node {} has committed {one:?}, node {} has committed {two:?}",
            at_one.shard, at_one.node, at_two.node
        );
        return Err(Violation::at_dump(at_two, text));
    }
    let mut known = BTreeMap::new();
    for (dump, replica) in run.logs.dumps.iter().filter_map(Dump::readable) {
        let Some(applied) = replica.applied else {
            continue;
        };
        let (term, state, node) =
            *known
                .entry((dump.shard, applied.index))
                .or_insert((applied.term, &replica.state, dump.node));
        if term != applied.term || *state != replica.state {
            let text = format!(
                "shard {}: nodes {node} and {} have applied {} and hold {} and {} records that differ",
                dump.shard,
                dump.node,
                applied,
                state.len(),
                replica.state.len()
            );
            return Err(Violation::at_dump(dump, text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_raft_store::inspect::Replica;

    use super::super::story::Story;
    use super::*;
    use crate::dumps::testing::{at, dump, logs, replica};

    fn verdict(one: Replica, two: Replica) -> Result<(), Violation> {
        let mut story = Story::new();
        story.logs = logs(vec![dump(1, one), dump(2, two)]);
        story.check_with(check)
    }

    fn applied(terms: &[u64], upto: u64, value: &'static [u8]) -> Replica {
        let mut replica = replica(terms);
        replica.applied = Some(at(terms[upto as usize - 1], upto));
        replica.state = vec![(Bytes::from_static(b"key"), Bytes::from_static(value))];
        replica
    }

    #[test]
    fn the_state_at_an_applied_index_is_the_same_on_all_replicas() {
        assert_eq!(
            verdict(applied(&[1, 1], 2, b"a"), applied(&[1, 1], 2, b"a")),
            Ok(())
        );
        assert_eq!(
            verdict(applied(&[1, 1], 2, b"a"), applied(&[1, 1], 1, b"b")),
            Ok(())
        );
        assert!(verdict(applied(&[1, 1], 2, b"a"), applied(&[1, 1], 2, b"b")).is_err());
    }

    #[test]
    fn logs_may_differ_only_in_uncommitted_entries() {
        let behind = |committed| {
            let mut replica = replica(&[1, 2]);
            replica.committed = committed;
            replica
        };
        assert_eq!(verdict(applied(&[1, 1], 2, b"a"), behind(Some(at(1, 1)))), Ok(()));
        assert!(verdict(applied(&[1, 1], 2, b"a"), behind(Some(at(2, 2)))).is_err());
    }

    #[test]
    fn a_log_that_an_installed_snapshot_has_overtaken_is_ignored() {
        let mut stale = replica(&[1, 2]);
        stale.applied = Some(at(3, 9));
        stale.generation = 1;
        assert_eq!(verdict(applied(&[1, 1], 2, b"a"), stale), Ok(()));
    }
}
