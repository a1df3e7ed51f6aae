//! Live updates of the channel list, base and personal (SPEC §5.10).
use super::list_client::{ListClient, mismatch};
use super::scene::*;
use crate::prelude::*;

/// Far above the 50 entries per second that make a channel busy.
const BURST_MESSAGES: u64 = 160;

/// Changes the row of a channel with one unread message, and returns the row's new fields.
type RowChange = fn(&Scene, &Value) -> Check<Value>;

const ROW_CHANGES: &[(&str, RowChange)] = &[
    ("pin", |s, _| {
        s.as_bob(frame!(KeepChannel { change: PIN }))?;
        Ok(table! { pinned: true })
    }),
    ("draft", |s, _| {
        s.as_bob(frame!(KeepChannel {
            change: DRAFT,
            draft: "unsent"
        }))?;
        Ok(table! { draft: true })
    }),
    ("hidden-channel", |s, ack| {
        s.as_bob(hide_channel(ack))?;
        Ok(table! { hidden: true })
    }),
    ("mark-all-read", |s, _| {
        s.as_bob(s.list()?.mark_all_read())?;
        Ok(table! { unread: 0, read_seq: 1 })
    }),
    ("mention-by-name", |s, _| {
        s.post_with(table! { mentioned_users: [&s.bob.user] })?;
        Ok(table! { unread: 2, mentions: 1 })
    }),
    ("mention-added-by-an-edit", |s, ack| {
        s.as_ann(
            s.room
                .change(MODIFY, ack)
                .with("body", "all")
                .with("qualities.mention_all", true),
        )?;
        Ok(table! { unread: 1, mentions: 1 })
    }),
    ("targeted-message", |s, _| {
        s.post_with(table! { targets: [&s.bob.user] })?;
        Ok(table! { unread: 2, last: 2 })
    }),
];

/// Ways in which Bob loses a channel.
type Loss = fn(&Scene, &Room) -> Check;

const LOSSES: [(&str, Loss); 3] = [
    ("deleted-channel", Scene::delete),
    ("channel-made-private", |s, room| s.set_private(room, true)),
    ("deleted-group", |s, room| {
        s.on_group("delete_group", room, json!({}))
    }),
];

#[rustfmt::skip]
const CASES: &[(&str, Body)] = &[
    ("LI-5.10-M7/base-update-names-no-private-channel", base_private),
    ("LI-5.10-M12/list-is-not-older-than-an-update", interleaved),
    ("LI-5.10-M26/named-channels-are-all-changed-rows", |_, s| changed_channels(s, true)),
    ("LI-5.10-M28/private-updates-only-during-access", personal_private),
    ("LI-5.10-M31/counts-are-exact-after-a-burst", burst),
    ("LI-5.10-M32/personal-clients-get-the-winning-position", stored_position),
];

pub fn cases(cases: &mut Cases) {
    for &(name, body) in CASES {
        add(cases, name, body);
    }
    for &(name, change) in ROW_CHANGES {
        cases.server(format!("LI-5.10-M13/{name}-reaches-live-lists"), move |t| {
            row_change(t, change)
        });
    }
    for (name, loss) in LOSSES {
        cases.server(format!("LI-5.10-M16/{name}-leaves-a-stored-list"), move |t| {
            announced_channel(t, loss)
        });
    }
    for (kind, personal) in [("base", false), ("personal", true)] {
        cases
            .server(
                format!("LI-5.10-M7/former-member-gets-no-{kind}-update"),
                move |t| former_member(t, personal),
            )
            .also(&["LI-5.10-M12"]);
        cases.server(
            format!("LI-5.10-M13/{kind}-edit-behind-a-hidden-message"),
            move |t| edit_behind_hidden(t, personal),
        );
    }
    add(cases, "LI-5.10-M4/marks-the-applied-updates", |_, s| {
        let mut list = live(s, false)?;
        sentinel(s, &mut list, &s.room)?;
        s.post()?;
        s.as_bob(list.mark_all_read())?;
        s.expect_unread(&s.room, table! { read_seq: 1, unread: 1 })
    });
    add(cases, "LI-5.10-M20/titles-reach-a-live-list", |_, s| {
        titles(s, true)
    });
    add(cases, "LI-5.10-M20/titles-reach-a-stored-list", |_, s| {
        titles(s, false)
    });
    add(cases, "LI-5.10-M26/base-client-gets-no-channel-names", |_, s| {
        changed_channels(s, false)
    });
    add(
        cases,
        "LI-5.10-M32/base-client-gets-no-stored-position",
        |t, s| {
            let [first, _] = [s.post()?, s.post()?];
            let mut list = live(s, false)?;
            t.user("bob")?.ok(s.room.at(mark_read(&first)))?;
            list.shows(&s.room, table! { unread: 1, read_seq: 1 })?;
            sentinel(s, &mut list, &s.room)
        },
    );
}

fn live(s: &Scene, personal: bool) -> Check<ListClient<'_>> {
    s.list_with(table! { live: true, personal })
}

/// Awaits a new message in the list. Earlier updates were due before it.
fn sentinel(s: &Scene, list: &mut ListClient<'_>, room: &Room) -> Check {
    let ack = s.ann.post(room, "sentinel")?;
    list.shows(room, table! { head: ack["seq"] })
}

fn row_change(t: &Server, change: RowChange) -> Check {
    let (s, phone) = (Scene::new(t)?, t.user("bob")?);
    let mut lists = [
        live(&s, false)?,
        ListClient::open(t, &phone, table! { live: true, personal: true })?,
    ];
    // A `ListChanged` that is still due for the setup would mask a missing one.
    let ack = s.post()?;
    lists
        .iter_mut()
        .try_for_each(|list| list.shows(&s.room, table! { unread: 1 }))?;
    let expected = change(&s, &ack)?;
    lists
        .iter_mut()
        .try_for_each(|list| list.shows(&s.room, expected.clone()))
}

/// A client has stored a row that it knows from `ListNews` only, with the version from before the channel existed.
fn announced_channel(t: &Server, lose: Loss) -> Check {
    let s = Scene::new(t)?;
    let mut list = live(&s, false)?;
    sentinel(&s, &mut list, &s.room)?;
    let mut stored = list.replica.clone();
    let room = s.channel("brief")?;
    sentinel(&s, &mut list, &room)?;
    if list.updates(&room).is_empty() {
        // The edge has sent `ListChanged` instead, so the row came with a newer version.
        stored = list.replica.clone();
    }
    lose(&s, &room)?;
    for session in [&t.user("bob")?, &s.bob] {
        let mut returned = ListClient::open(t, session, table! {})?;
        returned.replica = stored.clone();
        let pages = returned.refresh()?;
        let whole = table! { group: room.group, whole: true };
        let replaced = pages
            .iter()
            .flat_map(|page| page.list("groups"))
            .any(|group| group.has(&whole));
        let reason = "the row of a lost channel stays in the list: its group is neither `whole` nor removed";
        t.check(THIS, replaced || returned.group(&room).is_null(), reason)?;
        t.equal(
            THIS,
            "the row of the lost channel",
            returned.row(&room),
            Value::Null,
        )?;
    }
    Ok(())
}

fn former_member(t: &Server, personal: bool) -> Check {
    let s = Scene::new(t)?;
    let other = s.group()?;
    let mut list = live(&s, personal)?;
    sentinel(&s, &mut list, &s.room)?;
    let last = s.post()?.u64("seq");
    s.kick(&s.room)?;
    s.post()?;
    list.shows(&s.room, Value::Null)?;
    let before = list.updates(&s.room).len();
    s.post()?;
    sentinel(&s, &mut list, &other)?;
    nothing_after(t, &list, &s.room, last)?;
    t.equal(
        "LI-5.10-M12",
        "updates after the group's removal",
        list.updates(&s.room).len() - before,
        0,
    )
}

fn nothing_after(t: &Server, list: &ListClient<'_>, room: &Room, seq: u64) -> Check {
    let leak = list.updates(room).iter().find(|update| update.head > seq);
    t.check(
        THIS,
        leak.is_none(),
        format_args!("access ended at seq {seq}, but the user got {leak:?}"),
    )
}

fn edit_behind_hidden(t: &Server, personal: bool) -> Check {
    let s = Scene::new(t)?;
    let [visible, newer] = [s.post()?, s.post()?];
    let targeted = s.post_with(table! { targets: [&s.bob.user] })?;
    s.post_with(table! { targets: [&s.ann.user] })?;
    let mut list = live(&s, personal)?;
    s.as_bob(frame!(Hide {
        epoch: newer["epoch"],
        seqs: [&newer["seq"], &targeted["seq"]]
    }))?;
    list.shows(&s.room, table! { last: 1, unread: 1 })?;
    // Twice, because a request that was due anyway may fetch the first edit.
    for body in ["edited", "edited again"] {
        s.as_ann(s.room.change(MODIFY, &visible).with("body", body))?;
        list.shows(&s.room, table! { last: 1, content: table! { body } })?;
    }
    s.as_ann(s.room.change(RECALL, &visible))?;
    list.shows(&s.room, table! { last: 1, gone: true, unread: 0 })
}

fn base_private(t: &Server, s: &Scene) -> Check {
    let mut list = live(s, false)?;
    let (secret, shared) = (s.private_channel("secret")?, s.private_channel("shared")?);
    s.grant(&shared, &s.bob)?;
    list.shows(&shared, table! { private: true })?;
    s.ann.post(&secret, "text")?;
    sentinel(s, &mut list, &shared)?;
    s.delete(&secret)?;
    sentinel(s, &mut list, &s.room)?;
    t.equal(
        THIS,
        "updates of private channels",
        list.updates(&secret).len() + list.updates(&shared).len(),
        0,
    )
}

fn personal_private(t: &Server, s: &Scene) -> Check {
    let (secret, shared) = (s.private_channel("secret")?, s.private_channel("shared")?);
    s.grant(&shared, &s.bob)?;
    let mut list = live(s, true)?;
    s.ann.ok(secret
        .message("text")
        .with("qualities.mentioned_users", [&s.bob.user]))?;
    sentinel(s, &mut list, &shared)?;
    let last = s.ann.post(&shared, "with access")?.u64("seq");
    s.revoke(&shared)?;
    s.ann.post(&shared, "without access")?;
    list.shows(&shared, Value::Null)?;
    sentinel(s, &mut list, &s.room)?;
    t.equal(
        THIS,
        "updates of a channel without access",
        list.updates(&secret).len(),
        0,
    )?;
    nothing_after(t, &list, &shared, last)
}

/// [`ListClient`] compares each `List` with the updates before it.
fn interleaved(_: &Server, s: &Scene) -> Check {
    let mut list = live(s, false)?;
    for _ in 0..3 {
        sentinel(s, &mut list, &s.room)?;
        list.refresh()?;
        s.ann.start(s.room.message("concurrent"));
        list.refresh()?;
        s.ann
            .wait_for("RQ-4.1-M3", "a response", |frame| frame.u64("request") != 0)?;
    }
    Ok(())
}

fn titles(s: &Scene, live: bool) -> Check {
    let mut list = s.list_with(table! { live, titles: true })?;
    for title in [Some("Hall"), None] {
        s.on_channel(
            "set_channel_profile",
            &s.room,
            json!({ "title": title.unwrap_or_default() }),
        )?;
        list.shows(&s.room, table! { title })?;
    }
    s.on_group("set_group_profile", &s.room, json!({ "title": "Town" }))?;
    list.until(THIS, &|list| {
        mismatch("the group", &list.group(&s.room), &table! { title: "Town" })
    })
}

fn changed_channels(s: &Scene, personal: bool) -> Check {
    let rooms = [s.room.clone(), s.channel("side")?, s.group()?];
    let mut list = live(s, personal)?;
    for (change, pinned) in [(PIN, true), (UNPIN, false)] {
        pipeline(
            &s.bob,
            rooms.iter().map(|room| room.at(frame!(KeepChannel { change }))),
        )?;
        rooms
            .iter()
            .try_for_each(|room| list.shows(room, table! { pinned }))?;
    }
    Ok(())
}

fn burst(_: &Server, s: &Scene) -> Check {
    let mut list = live(s, true)?;
    sentinel(s, &mut list, &s.room)?;
    pipeline(
        &s.ann,
        (0..BURST_MESSAGES).map(|n| s.room.message("text").with("qualities.mention_all", n % 4 == 0)),
    )?;
    list.until(THIS, &|list| {
        if list.updates(&s.room).last().is_some_and(|update| update.busy) {
            return Some("the last update of a calm channel is busy".to_owned());
        }
        mismatch(
            "the row",
            &list.row(&s.room),
            &table! { unread: BURST_MESSAGES + 1, mentions: BURST_MESSAGES / 4 },
        )
    })
}

fn stored_position(t: &Server, s: &Scene) -> Check {
    let phone = t.user("bob")?;
    let mut lists = [
        live(s, true)?,
        ListClient::open(t, &phone, table! { live: true, personal: true })?,
    ];
    let [first, second] = [s.post()?, s.post()?];
    lists
        .iter_mut()
        .try_for_each(|list| list.shows(&s.room, table! { unread: 2 }))?;
    for (report, seq, generation) in [
        (mark_read(&second), 2, 0),
        (mark_read(&first), 2, 0),
        (mark_read(&first).with("back", true), 1, 1),
    ] {
        s.as_bob(report)?;
        let expected = table! { group: s.room.group, channel: s.room.channel, seq, generation, stored: true };
        for (session, list) in [&s.bob, &phone].into_iter().zip(&mut lists) {
            let is_notice = |frame: &Frame| frame.is("ListChanged") || frame.has(&expected);
            if session
                .wait_for(THIS, &format!("ListRead {expected} or ListChanged"), is_notice)?
                .is("ListChanged")
            {
                list.refresh()?;
            }
        }
    }
    Ok(())
}
