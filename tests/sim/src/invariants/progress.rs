//! Liveness: while a healthy quorum is connected, and once the time for its recovery has passed, no send runs into its client's deadline.

use throng_protocol::code::{Class, Code};

use super::Violation;
use crate::cluster::REQUEST_DEADLINE;
use crate::history::{Answer, Ask, Host, What};
use crate::places::Placing;
use crate::run::{Asked, Run};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let events = run.history.events();
    let recovered_us = events.iter().find_map(|event| match event.what {
        What::HealthyQuorum { recovery_ms } => Some(event.at_us + 1_000 * recovery_ms),
        _ => None,
    });
    let Some(recovered_us) = recovered_us else {
        return Ok(());
    };
    // A client that restarts, disconnects or stops reading delays its sends itself.
    let is_own_fault = |send: &Asked| {
        let span = send.at_us.saturating_sub(REQUEST_DEADLINE.as_micros() as u64)..=send.answered_us();
        events.iter().any(|event| {
            event.host == Host::Client(send.client)
                && span.contains(&event.at_us)
                && matches!(
                    event.what,
                    What::Crash | What::DroppedConnection | What::Frozen { .. }
                )
        })
    };
    // The workload exceeds what a slow disk can commit, so there a deadline can pass in a queue. The channel must still make progress.
    let is_queued = |send: &Asked, channel| {
        run.all_sends().any(|((other_channel, ..), _, other)| {
            other_channel == channel
                && matches!(other.answer(), Some(Answer::Acked { .. }))
                && (send.at_us..send.answered_us()).contains(&other.answered_us())
        })
    };
    // A channel that is deleted and created again takes several consecutive commits to open, and refuses sends as retryable meanwhile.
    let awaits_channel = |send: &Asked, channel| {
        run.ops.values().any(|other| {
            matches!(other.ask, Ask::Place { channel: placed, placing: Placing::Create | Placing::Delete } if placed == channel)
                && other.at_us < send.answered_us()
                && send.at_us < other.answered_us()
        })
    };
    let is_disk_slow = events
        .iter()
        .any(|event| matches!(event.what, What::DiskSlow { .. }));
    for ((channel, ..), _, send) in run.all_sends() {
        if has_failed(send)
            && send.at_us >= recovered_us
            && send.answered_us() < run.liveness_us
            && !is_own_fault(send)
            && !(is_disk_slow && (is_queued(send, channel) || awaits_channel(send, channel)))
        {
            let text = format!(
                "{} got no ack for {:?}, although a healthy quorum was connected",
                send.client, send.op
            );
            return Err(Violation::at(send.answer_event(), text));
        }
    }
    Ok(())
}

/// Whether the send ended without a final answer: at its client's deadline, or with a retryable error.
fn has_failed(send: &Asked) -> bool {
    matches!(send.answer(), Some(Answer::Refused { code, .. })
        if Code::from_number(*code).is_none_or(|code| code.class() == Class::Retryable))
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story, UNAVAILABLE};
    use super::*;
    use crate::world::FLEETING;

    #[test]
    fn a_send_may_fail_only_during_the_recovery_or_by_its_clients_fault() {
        for (after_us, own_fault, holds) in [
            (0, None, true),
            (9_000, None, false),
            (9_000, Some(What::DroppedConnection), true),
        ] {
            let mut story = Story::new();
            story.event(Host::World, What::HealthyQuorum { recovery_ms: 9 });
            story.wait(after_us);
            let op = story.send(D1, 1);
            own_fault
                .into_iter()
                .for_each(|what| story.event(Host::Client(D1), what));
            story.refused(D1, op, UNAVAILABLE, true);
            assert_eq!(story.check_with(check).is_ok(), holds);
        }
    }

    #[test]
    fn a_send_may_fail_in_a_queue_that_moves_only_on_a_slow_disk() {
        for (is_slow, is_acked, holds) in [(true, true, true), (true, false, false), (false, true, false)] {
            let mut story = Story::new();
            story.event(Host::World, What::HealthyQuorum { recovery_ms: 0 });
            if is_slow {
                story.event(Host::World, What::DiskSlow { ms: 400 });
            }
            let (first, second) = (story.send(D1, 1), story.send(D1, 2));
            if is_acked {
                story.acked(D1, first, 1, false);
            }
            story.wait(1);
            story.refused(D1, second, UNAVAILABLE, true);
            assert_eq!(story.check_with(check).is_ok(), holds);
        }
    }

    #[test]
    fn a_send_may_fail_on_a_slow_disk_while_its_channel_is_created() {
        for (is_slow, is_created, holds) in [(true, false, true), (true, true, false), (false, false, false)]
        {
            let mut story = Story::new();
            story.event(Host::World, What::HealthyQuorum { recovery_ms: 0 });
            if is_slow {
                story.event(Host::World, What::DiskSlow { ms: 400 });
            }
            let (channel, placing) = (FLEETING, Placing::Create);
            let create = story.ask(D1, Ask::Place { channel, placing });
            if is_created {
                story.answer(D1, create, Answer::Done);
            }
            story.wait(1);
            let op = story.send_in(channel, D1, 1);
            story.refused(D1, op, UNAVAILABLE, true);
            assert_eq!(story.check_with(check).is_ok(), holds);
        }
    }
}
