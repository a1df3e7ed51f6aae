//! Annotations (§5.15) and reactions (§5.16).
use super::faults::{set, set_in_entries};
use super::{DELETE, EMPTY, EXPAND, RECALL, Scene, names, other_epoch, quoting};
use crate::prelude::*;
use crate::server::cases::filtering::select_lists;
use crate::server::cases::groups::{pipeline, sorted};

pub const ADD: u64 = 1;
const REMOVE: u64 = 2;
const CLEAR: u64 = 3;
const LIKE: &str = "👍";

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("AN-5.15-M1/", "edits are not marked", |frame, _| set_in_entries(frame, "edited_ms", 0)),
    Rewrite::fault("AN-5.15-M2/", "holes keep annotations", |frame, _| set_in_entries(frame, "edited_ms", 1)),
    Rewrite::fault("AN-5.15-M3/", "publications lack targets", |frame, _| {
        set(frame, "Send", "qualities.targets", EMPTY)
    }),
    Rewrite::fault("AN-5.15-M4/", "publications are counted", |frame, _| set_in_entries(frame, "counted", 2)),
    Rewrite::fault("AN-5.15-M6/", "nothing is skipped", |frame, _| set(frame, "History", "skip_publications", false)),
    Rewrite::fault("RE-5.16-M1/", "selectors are significant", |frame, _| {
        let spelled = frame.str("reaction").replace('\u{fe0f}', "!");
        set(frame, "React", "reaction", spelled);
    }),
    Rewrite::fault("RE-5.16-M2/", "a removal adds", |frame, _| set(frame, "React", "action", ADD)),
    Rewrite::fault("RE-5.16-M3/needs-a", "the epoch is ignored", |frame, wire| {
        set(frame, "React", "epoch", wire.earlier("Ack").first().map(|ack| ack.u64("epoch")))
    }),
    Rewrite::fault("RE-5.16-M4/", "a clear is a removal", |frame, _| {
        let action = frame.u64("action").min(REMOVE);
        set(frame, "React", "action", action);
    }),
    Rewrite::fault("RE-5.16-M5/", "only the first change is published", |frame, _| {
        set_in_entries(frame, "reactions_revision", 1)
    }),
    Rewrite::fault("RE-5.16-M6/", "there is only one page", |frame, _| set(frame, "Reactors", "next", 0)),
    Rewrite::fault("RE-5.16-M7/", "nobody has reactions", |frame, _| set(frame, "OwnReactions", "messages", EMPTY)),
];

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "AN-5.15-M1" only_an_edit_sets_the_time;
        "AN-5.15-M2" entries_are_current_until_a_recall;
        "AN-5.15-M3" publication_is_a_change;
        "AN-5.15-M4" publication_is_quiet;
        "AN-5.15-M6" history_skips_publications;
        "RE-5.16-M1" selectors_are_ignored;
        "RE-5.16-M2" users_change_only_their_own;
        "RE-5.16-M3" needs_a_readable_message;
        "RE-5.16-M3" only_adding_needs_rights;
        "RE-5.16-M3" react_or_expand_suffices;
        "RE-5.16-M3" group_restricts_the_set.also(&["RR-4.6-M3"]);
        "RE-5.16-M3" message_holds_50_reactions;
        "RE-5.16-M4" moderator_clears;
        "RE-5.16-M5" burst_is_coalesced;
        "RE-5.16-M6" pages_list_each_reactor_once.also(&["RE-5.16-M8"]);
        "RE-5.16-M7" own_reactions_of_readable_messages;
    }
    cases.server("RE-5.16-M3/word-lists-reject", |server| {
        let t = &Scene::new(&server.own_app()?)?;
        let message = t.post()?;
        select_lists(t)?;
        t.rejects(react(&message, "heck", ADD), "rejected")?;
        t.rejects(react(&message, "darn", ADD), "rejected")
    });
}

fn about(name: &'static str, message: &Value, reaction: &str) -> Frame {
    let request = Frame::new(name).with("epoch", &message["epoch"]);
    request.with("seq", &message["seq"]).with("reaction", reaction)
}

pub fn react(message: &Value, reaction: &str, action: u64) -> Frame {
    about("React", message, reaction).with("action", action)
}

/// Asserts the revision and the count in the `Reacted`.
fn reacts(t: &Scene, session: &Session, request: Frame, (revision, count): (u64, u64)) -> Check {
    let reacted = session.accepted(THIS, t.room.at(request))?;
    t.fields(THIS, &reacted, table! { revision, count })
}

/// Awaits the publication of a revision, and returns the message.
fn published(t: &Scene, message: &Value, revision: u64) -> Check<Value> {
    t.eventually("RE-5.16-M5", "the last revision to be published", || {
        Ok(Some(t.read(message)?).filter(|read| read["reactions_revision"] == revision))
    })
}

fn only_an_edit_sets_the_time(t: &Scene) -> Check {
    t.owner.require(frame!(React).kind())?;
    let message = t.post()?;
    t.ok(t.modify(&message, "one"))?;
    let edited_ms = t.ok(t.modify(&message, "two"))?.u64("ts") >> 16;
    t.ok(t.expand(&message, &["a"], "1"))?;
    t.fields(THIS, &t.read(&message)?, table! { edited_ms })
}

fn entries_are_current_until_a_recall(t: &Scene) -> Check {
    let message = t.post()?;
    t.ok(t.modify(&message, "one"))?;
    t.ok(react(&message, LIKE, ADD))?;
    published(t, &message, 1)?;
    let current = table! { reactions: [LIKE], reaction_counts: [1], reactions_revision: 1 };
    t.log_is(&vec![current; 3])?;
    t.ok(t.room.change(RECALL, &message))?;
    let cleared = table! { edited_ms: 0, reactions: EMPTY, reactions_revision: 0 };
    t.log_is(&vec![cleared; 4])
}

fn publication_is_a_change(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    let (subscribed, qualities) = (bob.subscribe(&t.room)?, table! { targets: [&bob.user] });
    let message = t.post_with(qualities.clone())?;
    reacts(t, &bob, react(&message, LIKE, ADD), (1, 1))?;
    let publication = table! {
        kind: EXPAND, target: 1, version: 0, sender_number: 0, client_message_id: 0, keys: EMPTY, removed: EMPTY,
        qualities, reactions: [LIKE]
    };
    t.entries(&bob.delivered(THIS, &subscribed, 2)?, &[table! {}, publication])?;
    t.fields(THIS, &t.read(&message)?, table! { version: 2 })?;
    let withheld = table! { hole: 5, reactions: EMPTY, reactions_revision: 0 };
    t.entries(&carol.history(&t.room)?, &vec![withheld; 2])
}

fn history_skips_publications(t: &Scene) -> Check {
    let message = t.post()?;
    for (revision, action) in [(1, ADD), (2, REMOVE)] {
        t.ok(react(&message, LIKE, action))?;
        published(t, &message, revision)?;
    }
    let request = frame!(History { anchor: 4 }).with("direction", "Before");
    let page = t.ok(request.with("skip_publications", true))?;
    t.entries(page.list("entries"), &[table! { seq: 1, version: 3 }])
}

fn publication_is_quiet(t: &Scene) -> Check {
    let (bob, other) = (t.member("bob")?, t.sibling("other")?);
    let (message, sentinel) = (t.post()?, t.post_with(table! { uncounted: true })?);
    let subscribed = bob.subscribe(&other)?;
    for original in [&message, &sentinel] {
        let qualities = quoting(&t.room.channel, original);
        t.ok(other.message("quote").with("qualities", qualities))?;
    }
    t.ok(react(&message, LIKE, ADD))?;
    published(t, &message, 1)?;
    t.log_is(&vec![table! { counted: 1 }; 3])?;
    t.ok(t.modify(&sentinel, "new"))?;
    let update = bob.delivered(THIS, &subscribed, 3)?.pop().unwrap_or_default();
    t.equal(THIS, "the first quote update", &update["qualities.quote.seq"], 2)
}

fn selectors_are_ignored(t: &Scene) -> Check {
    let (bob, message) = (t.member("bob")?, t.post()?);
    reacts(t, &bob, react(&message, "❤\u{fe0f}", ADD), (1, 1))?;
    reacts(t, &bob, react(&message, "a", ADD), (2, 1))?;
    reacts(t, &t.owner, react(&message, "❤\u{fe0e}", ADD), (3, 2))?;
    let expected = table! { reactions: ["❤\u{fe0f}", "a"], reaction_counts: [2, 1] };
    t.fields(THIS, &published(t, &message, 3)?, expected)
}

fn users_change_only_their_own(t: &Scene) -> Check {
    let (bob, message) = (t.member("bob")?, t.post()?);
    for (session, action) in [(&bob, ADD), (&bob, ADD), (&t.owner, REMOVE)] {
        reacts(t, session, react(&message, LIKE, action), (1, 1))?;
    }
    reacts(t, &bob, react(&message, LIKE, REMOVE), (2, 0))
}

fn needs_a_readable_message(t: &Scene) -> Check {
    let (bob, visible, deleted) = (t.member("bob")?, t.post()?, t.post()?);
    let change = t.ok(t.room.change(DELETE, &deleted))?;
    let (targeted, epoch) = (table! { targets: [&t.owner.user] }, other_epoch(&visible));
    for (message, code) in [
        (visible.clone().with("seq", 99), "target_unknown"),
        (visible.with("epoch", epoch), "target_unknown"),
        (change, "target_unknown"),
        (t.post_with(targeted)?, "target_unknown"),
        (deleted, "target_gone"),
    ] {
        t.denies(&bob, react(&message, LIKE, ADD), code)?;
        t.denies(&bob, about("ReadReactors", &message, LIKE), code)?;
    }
    Ok(())
}

fn only_adding_needs_rights(t: &Scene) -> Check {
    let message = t.post()?;
    let (add, remove) = (react(&message, LIKE, ADD), react(&message, LIKE, REMOVE));
    let (blocked, muted, plain) = (t.member("blocked")?, t.member("muted")?, t.member("plain")?);
    for session in [&blocked, &muted, &plain] {
        session.ok(t.room.at(add.clone()))?;
    }
    let can_only_remove = |session: &Session, code: &str, expected| {
        t.denies(session, react(&message, "new", ADD), code)?;
        reacts(t, session, remove.clone(), expected)
    };
    t.ok(frame!(SetBlock { blocked: true }).with("user", &blocked.user))?;
    can_only_remove(&blocked, "forbidden", (4, 2))?;
    t.mute(&muted)?;
    can_only_remove(&muted, "muted", (5, 1))?;
    t.revoke_defaults()?;
    can_only_remove(&plain, "forbidden", (6, 0))?;
    t.archive()?;
    t.rejects(add, "channel_archived")?;
    t.rejects(remove, "channel_archived")
}

fn react_or_expand_suffices(t: &Scene) -> Check {
    let (bob, message) = (t.member("bob")?, t.post()?);
    t.revoke_defaults()?;
    for (permission, reaction) in [("expand", LIKE), ("react", "🎉")] {
        t.promote(&bob, &[permission])?;
        bob.accepted(THIS, t.room.at(react(&message, reaction, ADD)))?;
    }
    t.denies(&bob, t.expand(&message, &["a"], "1"), "forbidden")
}

fn group_restricts_the_set(t: &Scene) -> Check {
    let message = t.post()?;
    t.ok(react(&message, "old", ADD))?;
    for allowed in [vec![], vec![LIKE]] {
        t.arrange("set_allowed_reactions", json!({ "allowed": allowed }))?;
        let expected = table! { restricts_reactions: true, reactions: allowed };
        t.fields("RR-4.6-M3", &t.ok(frame!(ReadRights))?.fields, expected)?;
        t.rejects(react(&message, "new", ADD), "group_limit")?;
    }
    reacts(t, &t.owner, react(&message, "👍\u{fe0f}", ADD), (2, 1))?;
    reacts(t, &t.owner, react(&message, "old", REMOVE), (3, 0))
}

fn message_holds_50_reactions(t: &Scene) -> Check {
    let (bob, message, names) = (t.member("bob")?, t.post()?, names(50));
    let adds = names.iter().map(|name| t.room.at(react(&message, name, ADD)));
    t.ok(react(&message, &names[0], ADD))?;
    t.under(THIS, pipeline(&t.owner, adds))?;
    t.denies(&bob, react(&message, LIKE, ADD), "reactions_full")?;
    reacts(t, &bob, react(&message, &names[0], ADD), (51, 2))?;
    t.ok(react(&message, &names[1], REMOVE))?;
    reacts(t, &bob, react(&message, LIKE, ADD), (53, 1))
}

fn moderator_clears(t: &Scene) -> Check {
    let (bob, message) = (t.member("bob")?, t.post()?);
    reacts(t, &bob, react(&message, LIKE, ADD), (1, 1))?;
    reacts(t, &bob, react(&message, "kept", ADD), (2, 1))?;
    t.denies(&bob, react(&message, LIKE, CLEAR), "forbidden")?;
    for _ in 0..2 {
        reacts(t, &t.owner, react(&message, LIKE, CLEAR), (3, 0))?;
    }
    let expected = table! { reactions: ["kept"], reactions_cleared: 3 };
    t.fields(THIS, &published(t, &message, 3)?, expected)?;
    reacts(t, &bob, react(&message, LIKE, ADD), (4, 1))
}

fn burst_is_coalesced(t: &Scene) -> Check {
    let (message, started) = (t.post()?, Instant::now());
    for action in [ADD, REMOVE].repeat(10) {
        t.ok(react(&message, LIKE, action))?;
    }
    t.fields(THIS, &published(t, &message, 20)?, table! { reactions: EMPTY })?;
    let (publications, seconds) = (t.head()? - 1, started.elapsed().as_secs() + 1);
    let reason = format!("{publications} publications in {seconds} s");
    t.check(THIS, publications <= seconds + 1, reason)
}

fn pages_list_each_reactor_once(t: &Scene) -> Check {
    let (message, mut users) = (t.post()?, Vec::new());
    let lists = |clause: &str, expected: &[String]| -> Check {
        let (mut listed, mut after) = (Vec::new(), 0);
        loop {
            let request = about("ReadReactors", &message, LIKE).with("limit", 2);
            let page = t.accepts(request.with("after", after))?;
            t.equal(clause, "the count", &page["count"], expected.len())?;
            t.check(clause, page.list("users").len() <= 2, "too many users")?;
            listed.extend_from_slice(page.list("users"));
            after = page.u64("next");
            if after == 0 {
                return t.equal(clause, "the reactors", sorted(&listed), expected);
            }
        }
    };
    for label in names(3) {
        let member = t.member(&label)?;
        member.ok(t.room.at(react(&message, LIKE, ADD)))?;
        users.push(member.user);
    }
    lists(THIS, &users)?;
    t.fixture("erase_user", json!({ "user": users.pop() }))?;
    let counts = &published(t, &message, 4)?["reaction_counts"];
    t.equal("RE-5.16-M8", "the counts", counts, [2])?;
    lists("RE-5.16-M8", &users)
}

fn own_reactions_of_readable_messages(t: &Scene) -> Check {
    let (bob, acks) = (t.member("bob")?, t.fill(4)?);
    let targeted = t.post_with(table! { targets: [&t.owner.user] })?;
    for (own, others) in [(&acks[0], &acks[1]), (&acks[2], &targeted)] {
        bob.ok(t.room.at(react(own, LIKE, ADD)))?;
        t.ok(react(others, LIKE, ADD))?;
    }
    t.ok(t.room.change(RECALL, &acks[2]))?;
    let read = frame!(ReadOwnReactions).with("seqs", [1, 2, 3, 4, 5, 99]);
    let page = bob.accepted(THIS, t.room.at(read.with("epoch", &targeted["epoch"])))?;
    let set = |seq: u64, reactions: &[&str]| table! { seq, revision: 1, reactions };
    let messages = [set(1, &[LIKE]), set(2, &[])];
    t.fields(THIS, &page, table! { messages, through: 99 })
}
