//! Crash consistency: after any crash, a disk's records are intact, its Raft log has no gap, its state is not ahead of the log unless a
//! snapshot was installed, and no entry was purged before it was applied.

use super::Violation;
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for dump in &run.logs.dumps {
        let sound = match &dump.found {
            Ok(replica) => replica.check(),
            Err(reason) => Err(format!("shard {}: {reason}", dump.shard)),
        };
        sound.map_err(|reason| {
            Violation::at_dump(dump, format!("on the disk of node {}: {reason}", dump.node))
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;
    use crate::dumps::Dump;
    use crate::dumps::testing::{at, dump, logs, replica};

    fn verdict(dump: Dump) -> Result<(), Violation> {
        let mut story = Story::new();
        story.logs = logs(vec![dump]);
        story.check_with(check)
    }

    #[test]
    fn an_unreadable_or_inconsistent_replica_is_a_violation() {
        assert_eq!(verdict(dump(1, replica(&[1, 1, 2]))), Ok(()));
        let mut damaged = dump(1, replica(&[1]));
        damaged.found = Err("record 00 of table log is damaged".to_owned());
        assert!(verdict(damaged).is_err());
        let mut ahead = replica(&[1, 1, 2]);
        ahead.applied = Some(at(2, 4));
        assert!(verdict(dump(1, ahead)).is_err());
    }
}
