//! By the end of the run, every successful kick or mute has reached every replica of each shard with a channel of the group: the replica
//! stores its fence, or has a floor (the version below which all grants are void) that covers it.

use super::Violation;
use crate::history::{Answer, Ask};
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for asked in run.ops.values() {
        let group = match asked.ask {
            Ask::Kick { group, .. } => group,
            Ask::Mute { group, until_ms, .. } if until_ms > 0 => group,
            _ => continue,
        };
        let Some(Answer::Fenced { version, .. }) = asked.answer() else {
            continue;
        };
        for channel in group.channels() {
            for (replica, _) in run.logs.copies(channel) {
                let table = replica.fences.iter().find(|fences| fences.group == group);
                let there = table.is_some_and(|table| {
                    table.floor >= *version || table.fences.iter().any(|fence| fence.version == *version)
                });
                if !there {
                    let text = format!(
                        "{:?} was answered with version {version}; node {} has no such fence for {channel}: {table:?}",
                        asked.ask, replica.node
                    );
                    return Err(Violation::at(asked.event, text));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;
    use crate::history::{FenceKind, User};

    #[test]
    fn a_fence_that_every_replica_has_or_has_folded_is_fine() {
        let mut story = Story::new();
        story.kicked(User(1), 4);
        story.fence(User(1), FenceKind::Kick, 4, 0);
        assert_eq!(story.check_with(check), Ok(()));
        let mut folded = Story::new();
        folded.kicked(User(1), 4);
        for replica in &mut folded.logs.replicas {
            replica.fences[0].floor = 4;
        }
        assert_eq!(folded.check_with(check), Ok(()));
    }

    #[test]
    fn a_fence_that_one_replica_lacks_is_a_violation() {
        let mut story = Story::new();
        story.kicked(User(1), 4);
        story.fence(User(1), FenceKind::Kick, 4, 0);
        story.logs.replicas[1].fences[0].fences.clear();
        assert!(story.check_with(check).is_err());
        let mut mute = Story::new();
        mute.muted(User(1), 5_000, 4);
        assert!(mute.check_with(check).is_err());
    }

    #[test]
    fn an_unmute_needs_no_fence() {
        let mut story = Story::new();
        story.muted(User(1), 0, 4);
        assert_eq!(story.check_with(check), Ok(()));
    }
}
