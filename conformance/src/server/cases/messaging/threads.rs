//! Threads (§5.17) and pinned messages (§5.18). Publications take seqs at any time, so the cases compare with acks.
use super::faults::{set, set_in_entries};
use super::mentions::follow;
use super::retention::{overflow, remove_through};
use super::{DELETE, EMPTY, EXPAND, MESSAGE, RECALL, Scene, column, names, other_epoch, quoting};
use crate::prelude::*;
use crate::server::cases::groups::{pipeline, sorted};

const THREADS: u64 = 2;
const PINS: u64 = 3;

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("TH-5.17-M1/", "replies lose their root", |frame, _| set_in_entries(frame, "thread_root", 0)),
    Rewrite::fault("TH-5.17-M2/", "the mentions are not limited", |frame, _| set(frame, "Send", "qualities.mentioned_users", EMPTY)),
    Rewrite::fault("TH-5.17-M4/", "no mention is added", |frame, _| set_in_entries(frame, "qualities.mentioned_users", EMPTY)),
    Rewrite::fault("TH-5.17-M5/", "the summary has no time", |frame, _| set_in_entries(frame, "last_reply_ms", 0)),
    Rewrite::fault("TH-5.17-M6/", "there is only one page", |frame, _| set(frame, "Page", "prev", 0)),
    Rewrite::fault("TH-5.17-M7/", "no reply is skipped", |frame, _| set(frame, "History", "skip_replies", false)),
    Rewrite::fault("TH-5.17-M9/", "the summary loses its last reply", |frame, _| set_in_entries(frame, "last_reply", 0)),
    Rewrite::fault("TH-5.17-M10/", "an expired root looks recalled", |frame, _| set_in_entries(frame, "hole", 1)),
    Rewrite::fault("PN-5.18-M1/", "unpinning pins", |frame, _| set(frame, "PinMessage", "pinned", true)),
    Rewrite::fault("PN-5.18-M2/channel", "there is no limit", |frame, _| set(frame, "PinMessage", "pinned", false)),
];

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "TH-5.17-M1" reply_names_and_quotes_its_root;
        "TH-5.17-M2" reply_needs_a_plain_root;
        "TH-5.17-M3" repeat_outlives_the_root.also(&["TH-5.17-M6"]);
        "TH-5.17-M4" author_and_previous_replier_are_mentioned;
        "TH-5.17-M5" summary_follows_replies_and_recalls;
        "TH-5.17-M6" indexes_page_by_their_keys;
        "TH-5.17-M7" history_skips_replies;
        "TH-5.17-M9" removed_root_keeps_its_summary.also(&["TH-5.17-M5", "SY-6.4-M9"]);
        "TH-5.17-M10" expired_root_stays_in_the_index.slow();
        "PN-5.18-M1" pinning_is_idempotent;
        "PN-5.18-M2" pin_needs_a_plain_message_and_rights;
        "PN-5.18-M2" channel_holds_100_pins.also(&["TH-5.17-M6"]);
    }
}

/// A message. Skips the case if the edge would ignore a reply's root.
fn root(t: &Scene) -> Check<Frame> {
    t.owner.require(frame!(ReadIndexed).kind())?;
    t.post()
}

/// A reply that is only in its thread.
fn reply(t: &Scene, root: &Value) -> Frame {
    let send = t.message(table! { uncounted: true });
    let send = send.with("thread_epoch", &root["epoch"]);
    send.with("thread_seq", &root["seq"])
}

fn pin(message: &Value, pinned: bool) -> Frame {
    let (epoch, seq) = (&message["epoch"], &message["seq"]);
    frame!(PinMessage { epoch, seq, pinned })
}

fn replies(root: &Value) -> Frame {
    let (root_epoch, root_seq) = (&root["epoch"], &root["seq"]);
    frame!(ReadIndexed { root_epoch, root_seq }).with("index", 1)
}

/// Asserts the messages of an index in the order of their keys, which pages of one message show.
fn lists(t: &Scene, clause: &str, request: Frame, expected: &[&Frame]) -> Check {
    let (mut request, mut seqs) = (request.with("limit", 1), Vec::new());
    // An unset anchor is null, so the first page is always read.
    while request["anchor"] != 0 {
        let page = t.accepts(request.clone())?;
        seqs.extend(page.seqs());
        request.set("anchor", &page["prev"]);
    }
    let expected = Vec::from_iter(expected.iter().map(|ack| ack.u64("seq")));
    t.equal(clause, "the listed messages", seqs, expected)
}

/// Awaits the publication of a number of replies, and returns the root.
fn published(t: &Scene, root: &Value, replies: u64) -> Check<Value> {
    t.eventually("TH-5.17-M5", "the summary to be published", || {
        Ok(Some(t.read(root)?).filter(|read| read["replies"] == replies))
    })
}

/// Asserts the errors for the positions that can be neither a root nor a pin.
fn rejects_unfit(t: &Scene, request: impl Fn(&Value) -> Frame) -> Check {
    let (other, visible, deleted) = (t.member("other")?, root(t)?, t.post()?);
    let change = t.ok(t.room.change(DELETE, &deleted))?;
    let to = |target: &Session| other.ok(t.message(table! { targets: [&target.user] }));
    let foreign = visible.clone().with("epoch", other_epoch(&visible));
    for message in [visible.with("seq", 999), foreign, change, to(&other)?] {
        t.rejects(request(&message), "target_unknown")?;
    }
    t.rejects(request(&deleted), "target_gone")?;
    t.rejects(request(&to(&t.owner)?.fields), "invalid_field")
}

fn reply_names_and_quotes_its_root(t: &Scene) -> Check {
    let (root, other) = (root(t)?, t.post()?);
    for (qualities, quoted) in [(Value::Null, &root), (quoting("", &other), &other)] {
        let ack = t.accepts(reply(t, &root).with("qualities", qualities))?;
        let expected = table! { thread_root: root["seq"], qualities: quoting("", quoted) };
        t.fields(THIS, &t.read(&ack)?, expected)?;
    }
    Ok(())
}

fn reply_needs_a_plain_root(t: &Scene) -> Check {
    rejects_unfit(t, |root| reply(t, root))?;
    let root = t.post()?;
    let mentioning = |count| reply(t, &root).with("qualities.mentioned_users", names(count));
    let nested = reply(t, &t.accepts(mentioning(98))?.fields);
    let targeted = reply(t, &root).with("qualities.targets", [&t.owner.user]);
    let mut invalid = [nested, targeted, mentioning(99)].into_iter();
    invalid.try_for_each(|request| t.rejects(request, "invalid_field"))
}

fn repeat_outlives_the_root(t: &Scene) -> Check {
    let (root, other) = (root(t)?, t.post()?);
    let request = reply(t, &root);
    let first = t.ok(request.clone())?;
    t.ok(t.room.change(RECALL, &root))?;
    t.repeats(&t.owner, request.clone(), &first)?;
    t.rejects(request.with("thread_seq", &other["seq"]), "idempotency_conflict")?;
    lists(t, "TH-5.17-M6", replies(&root), &[&first])
}

fn author_and_previous_replier_are_mentioned(t: &Scene) -> Check {
    let (bob, carol, root) = (t.member("bob")?, t.member("carol")?, root(t)?);
    let mentions = |ack: &Value, labels: &[&str]| {
        let named = sorted(t.read(ack)?.list("qualities.mentioned_users"));
        let expected = Vec::from_iter(labels.iter().map(|label| t.name(label)));
        t.equal(THIS, "the mentioned users", named, expected)
    };
    mentions(&bob.ok(reply(t, &root))?.fields, &["owner"])?;
    let second = carol.ok(reply(t, &root))?;
    mentions(&second, &["bob", "owner"])?;
    mentions(&t.ok(reply(t, &root))?.fields, &["carol"])?;
    let (found, _) = follow(t, &bob, frame!(ReadMentions), 1)?;
    t.equal(THIS, "Bob's mentions", column(&found, "seq"), [&second["seq"]])?;
    let qualities = table! { mentioned_users: [t.name("zed")] };
    carol.ok(t.modify(&second, "new").with("qualities", qualities))?;
    mentions(&second, &["bob", "owner", "zed"])
}

fn summary_follows_replies_and_recalls(t: &Scene) -> Check {
    let root = root(t)?;
    let (first, second) = (t.ok(reply(t, &root))?, t.ok(reply(t, &root))?);
    for (ack, count) in [(&second, 2), (&first, 1)] {
        let expected = table! { last_reply: ack["seq"], last_reply_ms: ack.u64("ts") >> 16 };
        t.fields(THIS, &published(t, &root, count)?, expected)?;
        t.ok(t.room.change(RECALL, ack))?;
    }
    t.fields(THIS, &published(t, &root, 0)?, table! { last_reply: 0 })?;
    lists(t, THIS, frame!(ReadIndexed { index: THREADS }), &[])
}

fn indexes_page_by_their_keys(t: &Scene) -> Check {
    let (one, two) = (root(t)?, t.post()?);
    let post = |root: &Value| t.ok(reply(t, root));
    let (first, _, last) = (post(&one)?, post(&two)?, post(&one)?);
    published(t, &one, 2)?;
    published(t, &two, 1)?;
    let threads = frame!(ReadIndexed { index: THREADS });
    for (request, [a, b]) in [(replies(&one), [&first, &last]), (threads, [&two, &one])] {
        lists(t, THIS, request.clone(), &[a, b])?;
        lists(t, THIS, request.with("direction", "Before"), &[b, a])?;
    }
    lists(t, THIS, replies(&first), &[])?;
    t.rejects(replies(&one).with("root_seq", 999), "target_unknown")
}

fn history_skips_replies(t: &Scene) -> Check {
    let root = root(t)?;
    let shown = t.ok(reply(t, &root).with("qualities", Value::Null))?;
    pipeline(&t.owner, [reply(t, &root), reply(t, &root)])?;
    published(t, &root, 3)?;
    let request = frame!(History { limit: 1 }).with("anchor", t.head()? + 1);
    let request = request.with("direction", "Before").with("skip_replies", true);
    let entries = [table! { seq: shown["seq"] }];
    t.responds(request.with("skip_publications", true), table! { entries })
}

fn removed_root_keeps_its_summary(t: &Scene) -> Check {
    let (older, root, threads) = (root(t)?, t.post()?, frame!(ReadIndexed { index: THREADS }));
    t.ok(t.room.change(DELETE, &older))?;
    t.ok(t.modify(&root, "new"))?;
    let (first, second) = (t.ok(reply(t, &root))?, t.ok(reply(t, &root))?);
    published(t, &root, 2)?;
    // An edge may cache these entries.
    t.owner.history(&t.room)?;
    let anchor = t.ok(t.room.change(DELETE, &root))?.u64("seq");
    let request = frame!(History { anchor, limit: 1 }).with("direction", "Before");
    let page = t.ok(request.with("skip_replies", true).with("skip_removed", true))?;
    t.equal("SY-6.4-M9", "the page after the run", page.seqs(), [&root["seq"]])?;
    for (last, replies) in [(&second, 2), (&first, 1)] {
        let expected = table! { hole: 2, replies, last_reply: last["seq"], edited_ms: 0 };
        t.fields(THIS, &published(t, &root, replies)?, expected.clone())?;
        let log = t.owner.history(&t.room)?;
        let publication = log.iter().rfind(|entry| entry["kind"] == EXPAND);
        for entry in [log.get(1), publication] {
            t.fields(THIS, entry.unwrap_or(&Value::Null), expected.clone())?;
        }
        lists(t, THIS, threads.clone(), &[&root])?;
        t.ok(t.room.change(RECALL, last))?;
    }
    published(t, &root, 0)?;
    lists(t, THIS, threads, &[])
}

fn expired_root_stays_in_the_index(t: &Scene) -> Check {
    let (root, last) = (root(t)?, overflow(t)?);
    let ack = t.ok(reply(t, &root))?;
    published(t, &root, 1)?;
    remove_through(t, last)?;
    let entry = table! { seq: root["seq"], kind: MESSAGE, hole: 3, sender: "-", body: "" };
    let entries = [entry.with("replies", 1).with("last_reply", &ack["seq"])];
    t.responds(frame!(ReadIndexed { index: THREADS }), table! { entries })?;
    lists(t, THIS, replies(&root), &[&ack])
}

fn pinning_is_idempotent(t: &Scene) -> Check {
    let (message, pins) = (t.post()?, frame!(ReadIndexed { index: PINS }));
    for (pinned, version) in [(true, 2), (true, 2), (false, 3), (false, 3), (true, 4)] {
        t.accepts(pin(&message, pinned))?;
        let read = t.read(&message)?;
        let state = (read.bool("pinned_ms"), &read["version"]);
        t.equal(THIS, "the pin and the version", state, (pinned, version))?;
        lists(t, THIS, pins.clone(), &[&message][..usize::from(pinned)])?;
    }
    t.ok(t.room.change(RECALL, &message))?;
    lists(t, THIS, pins, &[])?;
    t.accepts(pin(&message, false)).map(drop)
}

fn pin_needs_a_plain_message_and_rights(t: &Scene) -> Check {
    rejects_unfit(t, |message| pin(message, true))?;
    let (bob, request) = (t.member("bob")?, pin(&t.post()?.fields, true));
    t.denies(&bob, request.clone(), "forbidden")?;
    t.promote(&bob, &["manage"])?;
    t.mute(&bob)?;
    t.denies(&bob, request.clone(), "muted")?;
    t.archive()?;
    t.rejects(request, "channel_archived")
}

fn channel_holds_100_pins(t: &Scene) -> Check {
    let (extra, acks) = (root(t)?, t.fill(100)?);
    pipeline(&t.owner, acks.iter().map(|ack| t.room.at(pin(ack, true))))?;
    t.rejects(pin(&extra, true), "group_limit")?;
    t.accepts(pin(&acks[0], true))?;
    let page = t.ok(frame!(ReadIndexed { index: PINS }).with("limit", 100))?;
    t.equal("TH-5.17-M6", "the pins in one page", page.seqs().len(), 100)
}
