//! Replicas with the same applied index have byte-identical state. This is Raft's state machine safety, on which a channel's total order
//! relies.

use std::collections::BTreeMap;

use super::Violation;
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut known = BTreeMap::new();
    for replica in &run.logs.replicas {
        let first = *known
            .entry((replica.shard, replica.applied))
            .or_insert((replica.node, replica.records));
        if first.1 != replica.records {
            let text = format!(
                "nodes {} and {} have applied shard {} up to {} and hold different records",
                first.0, replica.node, replica.shard, replica.applied
            );
            return Err(Violation::in_logs(text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;

    #[test]
    fn records_may_differ_only_at_different_applied_indexes() {
        assert_eq!(Story::new().check_with(check), Ok(()));
        let mut behind = Story::new();
        behind.logs.replicas[2].records += 1;
        behind.logs.replicas[2].applied -= 1;
        assert_eq!(behind.check_with(check), Ok(()));
        let mut different = Story::new();
        different.logs.replicas[2].records += 1;
        assert!(different.check_with(check).is_err());
    }
}
