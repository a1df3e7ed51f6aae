//! Search (§5.21). It is a setting of the app, so each case has its own.
use super::faults::set;
use super::{EMPTY, RECALL, Scene, files};
use crate::prelude::*;
use crate::server::cases::access::private;

const PAGING: &str = "SR-5.21-M3";
/// Slow enough for the default rate limit.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("SR-5.21-M1/filters", "the sender is ignored", |frame, _| set(frame, "Search", "sender", "")),
    Rewrite::fault("SR-5.21-M3/", "the limit is ignored", |frame, _| set(frame, "Search", "limit", 0)),
    Rewrite::fault("SR-5.21-M4/", "targeted messages are found", |frame, _| set(frame, "Send", "qualities.targets", EMPTY)),
    Rewrite::fault("SR-5.21-M5/", "a damaged cursor is accepted", |frame, _| set(frame, "Search", "cursor", "")),
];

pub fn cases(cases: &mut Cases) {
    let mut add = |name: &str, body: fn(&Scene) -> Check| {
        cases.server(name, move |server| {
            let t = Scene::new(&server.own_app()?)?;
            turn(&t, true).and_then(|()| body(&t))
        });
    };
    add("SR-5.21-M1/words-phrases-and-prefixes", queries);
    add("SR-5.21-M1/filters", filters);
    add("SR-5.21-M1/file-names", file_names);
    add("SR-5.21-M2/history-and-edits-are-indexed", indexing);
    add("SR-5.21-M3/pages-merge-channels", paging);
    add("SR-5.21-M4/unreadable-messages-leave-no-trace", no_trace);
    add("SR-5.21-M5/errors-in-order", errors);
}

/// Polls until the case's deadline, because indexing has no time limit.
fn until<T>(t: &Scene, awaited: &str, mut probe: impl FnMut() -> Check<Option<T>>) -> Check<T> {
    loop {
        if let Some(found) = t.under(THIS, probe())? {
            return Ok(found);
        }
        let has_time = Instant::now() + POLL_INTERVAL < t.deadline;
        t.check(THIS, has_time, format_args!("timed out waiting for {awaited}"))?;
        t.pause(POLL_INTERVAL);
    }
}

/// A fatal error, or a page to which all shards have contributed.
fn ask(t: &Scene, session: &Session, request: &Frame) -> Check<Frame> {
    until(t, "a complete page", || {
        let response = session.attempt(t.room.at(request.clone()))?;
        t.pause(Duration::from_millis(response.u64("retry_after_ms")));
        Ok((response["class"] != "Retryable" && response.u64("missing") == 0).then_some(response))
    })
}

fn turn(t: &Scene, is_on: bool) -> Check {
    t.fixture("set_app_settings", json!({ "search": is_on }))?;
    let deadline = t.patience();
    until(t, "the app's setting", || {
        let is_served = ask(t, &t.owner, &search("tea"))?.error() != Some("not_supported");
        if !is_served && is_on && Instant::now() > deadline {
            return Err(Stop::skip("the target has no search engine"));
        }
        Ok((is_served == is_on).then_some(()))
    })
}

fn search(query: &str) -> Frame {
    frame!(Search { query })
}

/// The timestamp and channel number of each hit of all pages.
fn hits(t: &Scene, session: &Session, request: &Frame) -> Check<Vec<(u64, u64)>> {
    let (mut all, mut request) = (Vec::<(u64, u64)>::new(), request.clone());
    loop {
        let (page, start) = (ask(t, session, &request)?, all.len());
        t.check(THIS, page.is("Found"), format_args!("expected Found, got {page}"))?;
        for channel in page.list("channels") {
            let entries = channel.list("entries").iter();
            all.extend(entries.map(|entry| (entry.u64("ts"), channel.u64("number"))));
        }
        all[start..].sort_by_key(|hit| std::cmp::Reverse(*hit));
        let (size, limit) = ((all.len() - start) as u64, request.u64("limit"));
        let is_last = page.str("next").is_empty();
        let fits = (size > 0 || (is_last && start == 0)) && (limit == 0 || size <= limit);
        let is_valid = fits && all.is_sorted_by(|a, b| a > b);
        t.check(
            PAGING,
            is_valid,
            format_args!("a page of the wrong size or order: {page}"),
        )?;
        if is_last {
            return Ok(all);
        }
        request.set("cursor", &page["next"]);
    }
}

/// Awaits the acknowledged messages as hits. Any other hit fails at once.
fn finds(t: &Scene, session: &Session, request: &Frame, acks: &[&Frame]) -> Check {
    let expected = Vec::from_iter(acks.iter().map(|ack| (ack.u64("ts"), ack.u64("channel"))));
    until(t, &format!("the hits of {request}"), || {
        let found = hits(t, session, request)?;
        let is_subset = found.iter().all(|hit| expected.contains(hit));
        t.check(
            THIS,
            is_subset,
            format_args!("{request}: expected {expected:?}, got {found:?}"),
        )?;
        Ok((found.len() == expected.len()).then_some(()))
    })
}

#[rustfmt::skip]
fn queries(t: &Scene) -> Check {
    let post = |body: &str, content_type: &str| t.ok(t.room.message(body).with("qualities.content_type", content_type));
    post("tea", "application/json")?;
    let (a, b) = (&post("Café Straße report_v2.pdf", "")?, &post("ＴＥＡ or café", "")?);
    let (c, d) = (&post("我们去北京👍", "")?, &post("Привет, teapot 東京タワー北", "text/markdown")?);
    let (e, f) = (&post(r#"{"note": "menu\nnoodles \u958b\u6703"}"#, "application/json")?, &post("马上，海边见 الكتاب", "")?);
    let rows: [(&str, &[&Frame]); 19] = [
        ("tea*", &[b, d]), ("CAFE", &[a, b]), ("strasse cafe", &[a]), ("v2", &[a]), ("\"cafe strasse\"", &[a]), ("“strasse cafe”", &[]),
        ("\"or cafe", &[b]), ("strasse OR tea", &[]), ("-tea", &[b]), ("京", &[c, d]), ("北京", &[c]), ("👍", &[c]), ("привет たわー", &[d]),
        ("noodles", &[e]), ("note", &[]), ("开会", &[e]), ("海边", &[f]), ("上海", &[]), ("كتاب", &[f]),
    ];
    rows.into_iter().try_for_each(|(query, acks)| finds(t, &t.owner, &search(query), acks))
}

#[rustfmt::skip]
fn filters(t: &Scene) -> Check {
    let (bob, other) = (t.member("bob")?, t.sibling("other")?);
    let (a, b, c) = (&t.post()?, &bob.post(&t.room, "text")?, &bob.post(&other, "text")?);
    let ms = b.u64("ts") >> 16;
    let (before, since): (Vec<&Frame>, Vec<&Frame>) = [a, b, c].into_iter().partition(|ack| (ack.u64("ts") >> 16) < ms);
    let rows: [(Frame, &[&Frame]); 6] = [
        (search("text"), &[a, b, c]),
        (search("text").with("channels", ["other"]), &[c]),
        (frame!(Search { sender: bob.user }), &[b, c]),
        (frame!(Search { sender: t.name("nobody") }), &[]),
        (frame!(Search { since_ms: ms }), &since),
        (frame!(Search { until_ms: ms }), &before),
    ];
    rows.into_iter().try_for_each(|(request, acks)| finds(t, &t.owner, &request, acks))
}

fn file_names(t: &Scene) -> Check {
    let (plain, file) = (t.post()?, files::stored(t)?.with("name", "plan.pdf"));
    let ack = t.ok(t.room.message("text").with("attachments", [file]))?;
    finds(t, &t.owner, &search("text"), &[&plain, &ack])?;
    finds(t, &t.owner, &search("text plan"), &[&ack])?;
    finds(t, &t.owner, &search("\"text plan\""), &[])?;
    finds(t, &t.owner, &frame!(Search { has_attachment: true }), &[&ack])
}

#[rustfmt::skip]
fn indexing(t: &Scene) -> Check {
    turn(t, false)?;
    let root = t.post()?;
    turn(t, true)?;
    finds(t, &t.owner, &search("text"), &[&root])?;
    let reply = t.ok(t.room.message("text").with("thread_epoch", &root["epoch"]).with("thread_seq", &root["seq"]))?;
    finds(t, &t.owner, &search("text"), &[&root, &reply])?;
    let edit = t.ok(t.modify(&reply, "new"))?;
    finds(t, &t.owner, &search("new"), &[&reply])?;
    let entries = [table! { seq: reply["seq"], body: "new", version: edit["seq"], thread_root: root["seq"] }];
    let channels = [table! { channel: t.room.channel, epoch: root["epoch"], entries }];
    t.fields(THIS, &ask(t, &t.owner, &search("new"))?.fields, table! { channels })
}

fn paging(t: &Scene) -> Check {
    let other = t.sibling("other")?;
    let post = || t.owner.post(&other, "text");
    let acks = [&t.post()?, &post()?, &t.post()?, &post()?];
    for limit in [0, 1, 2, 3] {
        finds(t, &t.owner, &search("text").with("limit", limit), &acks)?;
    }
    Ok(())
}

/// The unreadable messages are the oldest, so that a cursor which counted them would lead to an empty page.
#[rustfmt::skip]
fn no_trace(t: &Scene) -> Check {
    let (bob, request) = (t.member("bob")?, search("text").with("limit", 1));
    let secret = &bob.post(&private(t, &t.room, &bob)?, "text")?;
    t.post_with(table! { targets: [&bob.user] })?;
    let (recalled, edited, first, hidden, last) = (&t.post()?, &t.post()?, &t.post()?, &t.post()?, &t.post()?);
    finds(t, &bob, &search("text"), &[secret, recalled, edited, first, hidden, last])?;
    t.ok(frame!(Hide { epoch: hidden["epoch"], seqs: [&hidden["seq"]] }))?;
    t.ok(t.room.change(RECALL, recalled))?;
    t.ok(t.modify(edited, "new"))?;
    finds(t, &t.owner, &request, &[first, last])?;
    finds(t, &bob, &request, &[secret, first, hidden, last])?;
    t.kick(&bob)?;
    t.equal(THIS, "the error", ask(t, &bob, &request)?.error(), "not_member")
}

#[rustfmt::skip]
fn errors(t: &Scene) -> Check {
    let (bob, stranger, secret) = (t.member("bob")?, t.user("carol")?, search("tea").with("channels", ["general", "secret"]));
    let rejects = |session: &Session, request: &Frame, code: &str| -> Check<Value> {
        let response = ask(t, session, request)?;
        t.equal(THIS, &format!("the error of {request}"), response.error(), code)?;
        Ok(response["message"].clone())
    };
    for request in [
        search(" "), search("?!"), search("te*"), search(&"a ".repeat(17)), search("tea").with("cursor", "damaged"),
        frame!(Search { since_ms: 5, until_ms: 5 }), secret.clone().with("query", "te*"),
    ] {
        rejects(&bob, &request, "invalid_field")?;
    }
    let missing = rejects(&bob, &secret, "channel_unknown")?;
    private(t, &t.room, &t.owner)?;
    t.equal(THIS, "the error's message", rejects(&bob, &secret, "channel_unknown")?, missing)?;
    turn(t, false)?;
    rejects(&bob, &secret.clone().with("query", "te*"), "not_supported")?;
    rejects(&stranger, &secret, "not_member")?;
    rejects(&bob, &secret.with("group", t.name("none")), "group_unknown").map(drop)
}
