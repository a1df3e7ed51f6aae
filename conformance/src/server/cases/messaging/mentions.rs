//! The index of a user's mentions (§6.6). Mentions by name are indexed asynchronously, so cases poll for them.
use super::{DELETE, RECALL, Scene, column, pipeline};
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "MI-6.6-M1" everybody_and_name_match;
        "MI-6.6-M1" role_and_user_group_match_their_members;
        "MI-6.6-M1" own_and_withheld_messages_are_omitted;
        "MI-6.6-M1" inaccessible_channel_is_omitted;
        "MI-6.6-M2" only_the_current_membership_counts;
        "MI-6.6-M2" role_counts_from_its_assignment;
        "MI-6.6-M3" paging_returns_each_mention_once;
        "MI-6.6-M4" newer_abandons_older_mentions;
        "MI-6.6-M6" removed_message_is_omitted;
        "MI-6.6-M6" changed_mentions_count_as_new;
        "MI-6.6-M6" changed_body_is_no_new_mention;
        "QU-5.4-M7" unknown_names_match_nobody_and_everyone_matches_all;
    }
}

fn everybody() -> Value {
    table! { mention_all: true }
}

fn by_name(session: &Session) -> Value {
    table! { mentioned_users: [&session.user] }
}

/// One page to which every part of the cluster has contributed.
fn page(t: &Scene, session: &Session, request: &Frame) -> Check<Frame> {
    t.eventually(THIS, "a page without missing parts", || {
        Ok(Some(session.ok(t.room.at(request.clone()))?).filter(|page| page["missing"] == 0))
    })
}

/// Follows the cursors until at least `count` mentions and the last page have arrived. Returns the next request too.
pub fn follow(t: &Scene, session: &Session, mut request: Frame, count: usize) -> Check<(Vec<Value>, Frame)> {
    let mut found = Vec::new();
    t.eventually(THIS, &format!("{count} mentions"), || {
        let page = page(t, session, &request)?;
        found.extend_from_slice(page.list("mentions"));
        request = frame!(ReadMentions {
            since: page["next"],
            limit: request["limit"]
        });
        Ok((!page.bool("more") && found.len() >= count).then_some(()))
    })?;
    found.sort_by_key(|mention| mention.u64("seq"));
    Ok((found, request))
}

/// Asserts the seqs that a request leads to. A last mention by name shows that the index has caught up.
fn expect(t: &Scene, session: &Session, request: Frame, seqs: &[u64]) -> Check<Vec<Value>> {
    let sentinel = t.post_with(by_name(session))?;
    t.eventually(THIS, "the last mention", || {
        let (all, _) = follow(t, session, frame!(ReadMentions), 0)?;
        Ok(all
            .iter()
            .any(|mention| mention["ts"] == sentinel["ts"])
            .then_some(()))
    })?;
    let (mut found, _) = follow(t, session, request, seqs.len() + 1)?;
    t.equal(
        THIS,
        "the mentions",
        column(&found, "seq"),
        [seqs, &[sentinel.u64("seq")]].concat(),
    )?;
    found.pop();
    Ok(found)
}

fn mentioned(t: &Scene, session: &Session, seqs: &[u64]) -> Check {
    expect(t, session, frame!(ReadMentions), seqs).map(drop)
}

fn everybody_and_name_match(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    let first = t.post_with(everybody())?;
    t.post_with(by_name(&bob))?;
    t.post()?;
    t.post_with(by_name(&t.owner))?;
    t.entries(&expect(t, &bob, frame!(ReadMentions), &[1, 2])?, &[
        table! { all: true, user: false, number: first["channel"], epoch: first["epoch"], ts: first["ts"] },
        table! { all: false, user: true, channel: t.room.channel, sender: t.owner.user },
    ])
}

fn role_and_user_group_match_their_members(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    t.promote(&bob, &[])?;
    t.arrange("create_user_group", json!({ "user_group": "team" }))?;
    t.arrange(
        "add_to_user_group",
        json!({ "user_group": "team", "users": [carol.user] }),
    )?;
    t.post_with(table! { mentioned_roles: ["staff"] })?;
    t.post_with(table! { mentioned_user_groups: ["team"] })?;
    t.entries(
        &expect(t, &bob, frame!(ReadMentions), &[1])?,
        &[table! { role: true }],
    )?;
    t.entries(
        &expect(t, &carol, frame!(ReadMentions), &[2])?,
        &[table! { user_group: true }],
    )
}

fn own_and_withheld_messages_are_omitted(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    t.promote(&bob, &["mention_all"])?;
    bob.ok(t.message(everybody()))?;
    bob.ok(t.message(by_name(&bob)))?;
    t.post_with(by_name(&bob).with("targets", [&t.owner.user]))?;
    t.post_with(by_name(&bob).with("targets", [&bob.user]))?;
    mentioned(t, &bob, &[4])
}

fn inaccessible_channel_is_omitted(t: &Scene) -> Check {
    let (bob, other) = (t.member("bob")?, t.sibling("other")?);
    for qualities in [everybody(), by_name(&bob)] {
        t.ok(t.message(qualities).with("channel", &other.channel))?;
    }
    follow(t, &bob, frame!(ReadMentions), 2)?;
    t.lock(&other)?;
    mentioned(t, &bob, &[])
}

fn only_the_current_membership_counts(t: &Scene) -> Check {
    let bob = t.user("bob")?;
    for step in [frame!(Join), frame!(Leave), frame!(Join)] {
        t.post_with(everybody())?;
        t.post_with(by_name(&bob))?;
        bob.ok(t.room.at(step))?;
    }
    t.post_with(everybody())?;
    mentioned(t, &bob, &[7])
}

fn role_counts_from_its_assignment(t: &Scene) -> Check {
    let bob = t.member("bob")?;
    for holder in [&t.owner, &bob] {
        t.promote(holder, &[])?;
        t.post_with(table! { mentioned_roles: ["staff"] })?;
    }
    mentioned(t, &bob, &[2])
}

fn paging_returns_each_mention_once(t: &Scene) -> Check {
    let (bob, other) = (t.member("bob")?, t.sibling("other")?);
    let (mut sent, mut found, mut request) = (Vec::new(), Vec::new(), frame!(ReadMentions { limit: 3 }));
    for qualities in [
        everybody(),
        by_name(&bob),
        by_name(&bob).with("mention_all", true),
    ] {
        let sends =
            [&t.room, &other, &t.room, &other].map(|room| room.message("text").with("qualities", &qualities));
        sent.extend(
            pipeline(&t.owner, &sends)?
                .iter()
                .map(|ack| (ack.u64("channel"), ack.u64("seq"))),
        );
        let page = page(t, &bob, &request)?;
        found.extend_from_slice(page.list("mentions"));
        request.set("since", &page["next"]);
    }
    found.extend(follow(t, &bob, request, sent.len().saturating_sub(found.len()))?.0);
    let mut found: Vec<_> = found
        .iter()
        .map(|mention| (mention.u64("number"), mention.u64("seq")))
        .collect();
    found.sort_unstable();
    sent.sort_unstable();
    t.equal(THIS, "the mentions by channel and seq", found, sent)
}

/// A member with both kinds of mention indexed, their acks, and the request for later mentions.
fn indexed(t: &Scene) -> Check<(Session, [Frame; 2], Frame)> {
    let bob = t.member("bob")?;
    let acks = [t.post_with(everybody())?, t.post_with(by_name(&bob))?];
    let (_, later) = follow(t, &bob, frame!(ReadMentions), 2)?;
    Ok((bob, acks, later))
}

fn newer_abandons_older_mentions(t: &Scene) -> Check {
    let (bob, ..) = indexed(t)?;
    t.post_with(everybody())?;
    let first = page(t, &bob, &frame!(ReadMentions { limit: 1 }))?;
    t.post_with(everybody())?;
    expect(
        t,
        &bob,
        frame!(ReadMentions {
            since: first["next"],
            newer: true
        }),
        &[4],
    )
    .map(drop)
}

fn removed_message_is_omitted(t: &Scene) -> Check {
    let (bob, acks, _) = indexed(t)?;
    t.ok(t.room.change(DELETE, &acks[0]))?;
    t.ok(t.room.change(RECALL, &acks[1]))?;
    mentioned(t, &bob, &[])
}

fn changed_mentions_count_as_new(t: &Scene) -> Check {
    let (bob, acks, _) = indexed(t)?;
    let carol = t.member("carol")?;
    let change = t.ok(t.modify(&acks[0], "new").with("qualities", by_name(&carol)))?;
    t.ok(t.modify(&acks[1], "new").with("qualities", table! {}))?;
    t.entries(
        &expect(t, &carol, frame!(ReadMentions), &[1])?,
        &[table! { ts: change["ts"] }],
    )?;
    mentioned(t, &bob, &[])
}

fn changed_body_is_no_new_mention(t: &Scene) -> Check {
    let (bob, acks, later) = indexed(t)?;
    t.ok(t.modify(&acks[0], "new"))?;
    t.ok(t.modify(&acks[1], "new").with("qualities", by_name(&bob)))?;
    expect(t, &bob, later, &[])?;
    // The fifth entry is the previous sentinel.
    mentioned(t, &bob, &[1, 2, 5])
}

fn unknown_names_match_nobody_and_everyone_matches_all(t: &Scene) -> Check {
    let (bob, unknown) = (t.member("bob")?, [t.name("unknown")]);
    t.accepts(t.message(
        table! { mentioned_roles: unknown, mentioned_user_groups: unknown, mentioned_users: unknown },
    ))?;
    t.accepts(t.message(table! { mentioned_roles: ["everyone"] }))?;
    mentioned(t, &bob, &[2])
}
