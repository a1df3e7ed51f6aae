//! Partial lists while a message shard is down (SPEC §5.10). One case judges all clauses, because an outage needs its own cluster.
use super::list_client::{ListClient, key, mismatch, row_request, rows_of};
use super::scene::*;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    cases
        .server("LI-5.10-M34/list-during-and-after-a-shard-outage", |t| {
            outage(&t.own_cluster()?)
        })
        .also(&["LI-5.10-M36", "LI-5.10-M37", "LI-5.10-M38", "LI-5.10-M43"])
        .slow()
        .alone();
}

fn outage(t: &Server) -> Check {
    let s = &Scene::new(t)?;
    let capped = s.group()?;
    s.set_capped(&capped, true)?;
    s.on_group("separate_channels", &s.room, json!({}))?;
    let cut = s.channel("cut")?;
    let mut old = s.list_with(table! { live: true, partial: true })?;
    for room in [&s.room, &capped, &cut] {
        s.ann.post(room, "text")?;
        old.shows(room, table! { unread: 1 })?;
    }
    let news = old.mark_all_read()["news"].clone();
    let phone = t.user("bob")?;

    t.fixture("stop_shard", json!({}))?;
    t.eventually(THIS, "the outage", || {
        Ok(s.bob.attempt(frame!(ReadList))?.error())
    })?;
    let mut new = t.under(
        THIS,
        ListClient::open(t, &phone, table! { live: true, partial: true, personal: true }),
    )?;
    s.bob.rejected(THIS, frame!(ReadList), "unavailable")?;
    t.fields(THIS, &new.row(&s.room), table! { unread: 1 })?;
    // The second response has no changes, but still the placeholder.
    for list in [old.refresh()?, old.refresh()?].concat() {
        t.fields(THIS, &list, table! { partial: true, more: false })?;
        let placeholder = rows_of(&list)?
            .get(&key(&cut))
            .map(|row| (row.epoch, row.head, row.unread));
        t.equal(
            THIS,
            "the placeholder's epoch, head and unread",
            placeholder,
            (0, 0, 0),
        )?;
    }
    s.ann.post(&capped, "during the outage")?;
    let mut chats = s.list_with(table! { partial: true, inbox: true })?;
    chats.until("LI-5.10-M43", &|list| {
        mismatch(
            "the capped group's row",
            &list.row(&capped),
            &table! { unread: 2 },
        )
    })?;
    partial_rows(s, &phone, &cut)?;
    new.refresh()?;
    mark_all_read(s, &news)?;

    t.fixture("resume_shard", json!({}))?;
    new.until("LI-5.10-M36", &|list| {
        mismatch("the stale row", &list.row(&cut), &table! { head: 1 })
    })?;
    let resent = old
        .refresh()?
        .iter()
        .map(|list| rows_of(list))
        .collect::<Check<Vec<_>>>()?;
    let head = resent.iter().find_map(|rows| Some(rows.get(&key(&cut))?.head));
    t.equal("LI-5.10-M36", "the head of the unchanged stale row", head, 1)?;
    t.fields("LI-5.10-M37", &s.unread(&cut)?, table! { unread: 1 })
}

fn partial_rows(s: &Scene, live: &Session, cut: &Room) -> Check {
    const CLAUSE: &str = "LI-5.10-M38";
    let response = live.accepted(CLAUSE, row_request(&[&s.room, cut]).with("partial", true))?;
    s.t.equal(
        CLAUSE,
        "the rows",
        Vec::from_iter(rows_of(&response)?.keys()),
        [key(&s.room)],
    )?;
    live.wait_for(CLAUSE, "ListChanged without channels", |frame| {
        frame.is("ListChanged") && frame.list("channels").is_empty()
    })
    .map(drop)
}

fn mark_all_read(s: &Scene, news: &Value) -> Check {
    let list = s.bob.ok(frame!(ReadList { partial: true }))?;
    let mark = frame!(MarkAllRead {
        version: list["version"],
        news
    });
    match list.bool("others") {
        true => s.bob.accepted("LI-5.10-M37", mark).map(drop),
        false => s.bob.rejected("LI-5.10-M37", mark, "unavailable").map(drop),
    }
}
