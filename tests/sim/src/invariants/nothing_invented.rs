//! Every stored message or change was requested by its sender in that channel, with that idempotency key and body. In particular, no retry
//! turns into a different message.

use std::collections::BTreeSet;

use super::Violation;
use crate::run::Run;
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let asked: BTreeSet<_> = run
        .sends()
        .map(|((channel, user, key), hash, _)| (channel, user, key, hash.0))
        .collect();
    for channel in world::channels() {
        for (replica, log) in run.logs.copies(channel) {
            for stored in &log.entries {
                let seen = stored.seen;
                // `quotes_told` checks the notices about quoted messages.
                if seen.sender != world::APP
                    && !asked.contains(&(channel, seen.sender, seen.key, seen.hash.0))
                {
                    let text = format!(
                        "node {} has {seen:?} in {channel}, which no client sent",
                        replica.node
                    );
                    return Err(Violation::in_logs(text));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, D2, Story, keyed};
    use super::*;
    use crate::history::User;

    #[test]
    fn a_requested_message_may_be_stored_without_an_ack() {
        let mut story = Story::new();
        story.send(D1, 7);
        story.logged(&[keyed(User(1), 1, 7)]);
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn another_key_another_sender_and_another_body_are_violations() {
        for (user, key) in [(User(1), 8), (User(2), 7)] {
            let mut story = Story::new();
            story.send(D1, 7);
            story.logged(&[keyed(user, 1, key)]);
            assert!(story.check_with(check).is_err());
        }
        let mut body = Story::new();
        body.send_body(D2, 7, 70);
        body.logged(&[keyed(User(1), 1, 7)]);
        assert!(body.check_with(check).is_err());
    }
}
