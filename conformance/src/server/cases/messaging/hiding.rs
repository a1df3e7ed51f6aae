//! Hiding messages from one user's view (§5.8).
use super::{EMPTY, Scene, other_epoch};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "HI-5.8-M1" set_belongs_to_one_user_and_channel;
        "HI-5.8-M1" hidden_message_is_still_served;
        "HI-5.8-M2" hiding_needs_membership;
        "HI-5.8-M2" hiding_needs_channel_access;
        "HI-5.8-M3" invalid_request_hides_nothing;
        "HI-5.8-M3" unknown_target_hides_nothing;
        "HI-5.8-M4" hiding_again_succeeds;
        "HI-5.8-M5" large_set_is_paged;
        "HI-5.8-M6" older_blocks_are_kept.slow();
    }
}

fn hide(message: &Frame, seqs: &[u64]) -> Frame {
    frame!(Hide {
        epoch: message["epoch"],
        seqs
    })
}

/// Asserts every page of the hidden set after a seq.
fn hidden(t: &Scene, session: &Session, mut after: u64, mut expected: &[u64]) -> Check {
    loop {
        let page = session.accepted(THIS, t.room.at(frame!(ReadHidden { after })))?;
        let (seqs, rest) = expected.split_at(page.list("seqs").len().clamp(1, 300).min(expected.len()));
        t.fields(THIS, &page, table! { seqs, more: !rest.is_empty() })?;
        match seqs.last() {
            Some(last) if !rest.is_empty() => (after, expected) = (*last, rest),
            _ => return Ok(()),
        }
    }
}

fn set_belongs_to_one_user_and_channel(t: &Scene) -> Check {
    t.accepts(hide(&t.fill(3)?[0], &[1, 3]))?;
    let second = t.login_with(frame!(Authenticate {
        token: t.token(&t.owner.user),
        device: "second"
    }))?;
    hidden(t, &second, 0, &[1, 3])?;
    hidden(t, &t.member("bob")?, 0, &[])?;
    t.responds(t.sibling("other")?.at(frame!(ReadHidden)), table! { seqs: EMPTY })
}

fn hidden_message_is_still_served(t: &Scene) -> Check {
    let message = t.post()?;
    let log = t.owner.history(&t.room)?;
    t.ok(hide(&message, &[1]))?;
    t.log_is(&log)?;
    let subscribed = t.ok(frame!(Subscribe {
        epoch: message["epoch"]
    }))?;
    t.entries(&t.owner.delivered(THIS, &subscribed, 1)?, &log)
}

fn hiding_needs_membership(t: &Scene) -> Check {
    let stranger = t.user("bob")?;
    for request in [hide(&t.post()?, &[1]), frame!(ReadHidden)] {
        t.denies(&stranger, request.clone(), "not_member")?;
        t.rejects(request.with("group", t.name("missing")), "group_unknown")?;
    }
    Ok(())
}

fn hiding_needs_channel_access(t: &Scene) -> Check {
    let request = hide(&t.post()?, &[1]);
    t.accepts(request.clone())?;
    t.lock(&t.room)?;
    t.rejects(request, "channel_unknown")?;
    t.rejects(frame!(ReadHidden), "channel_unknown")
}

fn invalid_request_hides_nothing(t: &Scene) -> Check {
    let message = &t.fill(2)?[0];
    for seqs in [vec![], vec![0, 1], vec![1, 1], vec![2, 1], (1..=301).collect()] {
        t.rejects(hide(message, &seqs), "invalid_field")?;
    }
    t.rejects(hide(message, &[1]).with("epoch", 0), "invalid_field")?;
    hidden(t, &t.owner, 0, &[])
}

fn unknown_target_hides_nothing(t: &Scene) -> Check {
    let message = t.post()?;
    t.rejects(hide(&message, &[1, 2]), "target_unknown")?;
    t.rejects(
        hide(&message, &[1]).with("epoch", other_epoch(&message)),
        "target_unknown",
    )?;
    hidden(t, &t.owner, 0, &[])
}

fn hiding_again_succeeds(t: &Scene) -> Check {
    let message = &t.fill(3)?[0];
    for seqs in [[1, 2], [1, 2], [2, 3]] {
        t.accepts(hide(message, &seqs))?;
    }
    hidden(t, &t.owner, 0, &[1, 2, 3])
}

fn large_set_is_paged(t: &Scene) -> Check {
    let (message, seqs) = (&t.fill(301)?[0], Vec::from_iter(1..=301));
    for part in seqs.rchunks(300) {
        t.ok(hide(message, part))?;
    }
    for after in [0, 1, 301] {
        hidden(t, &t.owner, after, &seqs[after as usize..])?;
    }
    t.responds(
        frame!(ReadHidden),
        table! { channel: message["channel"], epoch: message["epoch"] },
    )
}

/// Covers three blocks: the limit itself would take ten million messages.
fn older_blocks_are_kept(t: &Scene) -> Check {
    let (message, seqs) = (&t.fill(2048)?[0], [1, 1023, 1024, 2047, 2048]);
    for seq in seqs {
        t.ok(hide(message, &[seq]))?;
    }
    hidden(t, &t.owner, 0, &seqs)
}
