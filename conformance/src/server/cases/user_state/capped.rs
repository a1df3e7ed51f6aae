//! Capped groups and direct chats in the channel list (SPEC §5.10).
use super::list_client::{ListClient, mismatch};
use super::scene::*;
use crate::prelude::*;

pub fn cases(cases: &mut Cases) {
    add(
        cases,
        "LI-5.10-M40/changed-groups-come-whole-and-newest-first",
        newest_first,
    );
    add(cases, "LI-5.10-M40/direct-chat-names-the-peer", |t, s| {
        let chat = s.direct_chat()?;
        let mut list = s.list_with(table! { inbox: true, live: true, personal: true })?;
        s.ann.post(&chat, "hello")?;
        list.shows(&chat, table! { unread: 1, content: table! { body: "hello" } })?;
        t.fields(
            THIS,
            &list.group(&chat),
            table! { capped: true, whole: true, peer: s.ann.user },
        )
    });
    add(cases, "LI-5.10-M41/group-is-removed-after-a-kick", |t, s| {
        let mut list = capped_list(s)?;
        s.post()?;
        s.kick(&s.room)?;
        t.equal(
            THIS,
            "the row in a fresh list",
            s.list_with(table! { inbox: true })?.row(&s.room),
            Value::Null,
        )?;
        list.shows(&s.room, Value::Null)
    });
    add(
        cases,
        "LI-5.10-M41/uncapped-group-becomes-a-super-group",
        |_, s| {
            let mut list = capped_list(s)?;
            s.set_capped(&s.room, false)?;
            s.post()?;
            list.until(THIS, &|list| {
                mismatch("the group", &list.group(&s.room), &table! { capped: false })
            })?;
            list.shows(&s.room, table! { unread: 2 })
        },
    );
    add(
        cases,
        "LI-5.10-M44/without-inbox-capped-groups-are-ordinary",
        |t, s| {
            let chat = s.direct_chat()?;
            let mut switched = capped_list(s)?;
            s.ann.post(&chat, "hello")?;
            s.post()?;
            switched.options = table! {};
            switched.refresh()?;
            for list in [s.list()?, switched] {
                for (room, unread) in [(&s.room, 2), (&chat, 1)] {
                    t.fields(THIS, &list.group(room), table! { capped: false, peer: "" })?;
                    t.fields(THIS, &list.row(room), table! { unread })?;
                }
            }
            Ok(())
        },
    );
}

/// Caps the first group, and returns a list that shows one message in it.
fn capped_list(s: &Scene) -> Check<ListClient<'_>> {
    s.set_capped(&s.room, true)?;
    s.post()?;
    let mut list = s.list_with(table! { inbox: true })?;
    list.shows(&s.room, table! { unread: 1 })?;
    Ok(list)
}

fn newest_first(t: &Server, s: &Scene) -> Check {
    let rooms = [s.group()?, s.room.clone(), s.group()?];
    rooms.iter().try_for_each(|room| s.set_capped(room, true))?;
    let mut list = s.list_with(table! { inbox: true })?;
    let mut inbox = super::inbox::Follower::start(s)?;
    for room in &rooms {
        inbox.until_entry(&s.ann.post(room, "text")?.fields)?;
    }
    let groups = Vec::from_iter(
        list.refresh()?
            .iter()
            .flat_map(|page| page.list("groups").to_vec()),
    );
    let expected = rooms
        .iter()
        .rev()
        .map(|room| table! { group: room.group, whole: true, capped: true });
    t.fields(THIS, &groups.to_value(), Vec::from_iter(expected).to_value())?;
    rooms.iter().try_for_each(|room| {
        t.fields(
            THIS,
            &list.row(room),
            table! { unread: 1, content: table! { body: "text" } },
        )
    })
}
