//! Capped groups, direct chats and blocks (§4.10).
use super::groups::{channel_requests, on_group, pair, pipeline, solo};
use crate::prelude::*;

/// DI-4.10-M1.
const CHANNELS_MAX: usize = 100;

pub fn cases(cases: &mut Cases) {
    cases.server("DI-4.10-M1/member-cap", member_cap);
    cases.server("DI-4.10-M1/channel-cap", channel_cap);
    cases.server("DI-4.10-M2/one-chat-per-pair", one_chat_per_pair);
    cases.server("DI-4.10-M3/own-or-unknown-user", own_or_unknown_user);
    cases.server(
        "DI-4.10-M4/members-and-channels-are-fixed",
        members_and_channels_are_fixed,
    );
    cases.server("DI-4.10-M4/invisible-to-other-users", invisible_to_other_users);
    cases.server("DI-4.10-M5/block-and-unblock", block_and_unblock);
    cases.server("DI-4.10-M5/block-before-the-chat", block_before_the_chat);
}

fn member_cap(t: &Server) -> Check {
    let (_alice, bob, room) = pair(t)?;
    let carol = t.user("carol")?;
    on_group(t, &room, "set_member_cap", json!({ "members_max": 2 }))?;
    carol.rejected(THIS, room.at(frame!(Join)), "group_limit")?;
    bob.accepted(THIS, room.at(frame!(Join)))?;
    bob.ok(room.at(frame!(Leave)))?;
    carol.accepted(THIS, room.at(frame!(Join)))?;
    Ok(())
}

fn channel_cap(t: &Server) -> Check {
    let (alice, room) = solo(t)?;
    on_group(t, &room, "set_member_cap", json!({ "members_max": 2 }))?;
    let create = |index: usize| {
        room.at(frame!(CreateChannel {
            channel: index.to_string()
        }))
    };
    t.under(THIS, pipeline(&alice, (1..CHANNELS_MAX).map(create)))?;
    alice.rejected(THIS, create(CHANNELS_MAX), "group_limit")?;
    alice.accepted(THIS, create(1))?;
    Ok(())
}

fn one_chat_per_pair(t: &Server) -> Check {
    let (alice, bob, chat) = open(t)?;
    for (session, other) in [(&bob, &alice), (&alice, &bob)] {
        session.accepted(THIS, chat.message("hello"))?;
        let again = session.accepted(THIS, frame!(OpenDirect { user: other.user }))?;
        t.fields(THIS, &again, table! { group: chat.group, channel: chat.channel })?;
    }
    let other = t.user("carol")?.ok(frame!(OpenDirect { user: alice.user }))?;
    t.check(THIS, other["group"] != chat.group, "two pairs share a chat")
}

fn own_or_unknown_user(t: &Server) -> Check {
    let alice = t.user("alice")?;
    alice.rejected(THIS, frame!(OpenDirect { user: alice.user }), "invalid_field")?;
    alice.rejected(
        THIS,
        frame!(OpenDirect { user: t.name("none") }),
        "target_unknown",
    )?;
    Ok(())
}

fn members_and_channels_are_fixed(t: &Server) -> Check {
    let (alice, bob, chat) = open(t)?;
    for request in [
        frame!(Leave),
        frame!(Kick { user: bob.user }),
        frame!(CreateChannel { channel: "second" }),
    ] {
        alice.rejected(THIS, chat.at(request), "forbidden")?;
    }
    alice.rejected(THIS, chat.at(frame!(CreateGroup)), "invalid_field")?;
    Ok(())
}

fn invisible_to_other_users(t: &Server) -> Check {
    let (_alice, bob, chat) = open(t)?;
    let carol = t.user("carol")?;
    let mut requests = vec![
        frame!(Kick { user: bob.user }),
        frame!(Mute { user: bob.user }),
        frame!(ReadOnline { users: [&bob.user] }),
        frame!(ReadMessages { epoch: 1, seqs: [1] }),
        frame!(SetGroupProfile { fields: 1 }),
        frame!(HandOver { user: bob.user }),
        frame!(RevokeInvitation { code: "code" }),
        frame!(SearchMembers { prefix: "b" }),
    ];
    requests.extend(
        [
            "Join",
            "Leave",
            "CreateChannel",
            "ReadChannels",
            "ReadRights",
            "ReadUnread",
            "SetJoinPolicy",
            "ReadJoinPolicy",
            "CreateInvitation",
            "ReadInvitations",
            "PreviewInvitation",
            "AcceptInvitation",
        ]
        .map(Frame::new),
    );
    requests.extend(["ReadMentions", "ReadMembers", "FindMembers", "ReadGroupProfile"].map(Frame::new));
    requests.extend(channel_requests().into_iter().map(|(_, request)| request));
    for request in requests
        .into_iter()
        .filter(|request| carol.require(request.kind()).is_ok())
    {
        carol.rejected(THIS, chat.at(request), "group_unknown")?;
    }
    Ok(())
}

fn block_and_unblock(t: &Server) -> Check {
    let (alice, bob, chat) = open(t)?;
    bob.post(&chat, "before")?;
    let requests = || {
        [
            chat.message("hello"),
            chat.at(frame!(Signal { content_type: "wave" })),
            frame!(OpenDirect { user: alice.user }),
        ]
    };
    alice.ok(frame!(SetBlock {
        user: bob.user,
        blocked: true
    }))?;
    for request in requests() {
        bob.rejected(THIS, request, "forbidden")?;
    }
    alice.accepted(THIS, chat.message("the blocker still writes"))?;
    bob.accepted(THIS, chat.at(frame!(History)))?;
    alice.ok(frame!(SetBlock { user: bob.user }))?;
    for request in requests() {
        bob.accepted(THIS, request)?;
    }
    Ok(())
}

fn block_before_the_chat(t: &Server) -> Check {
    let (alice, bob, room) = pair(t)?;
    alice.ok(frame!(SetBlock {
        user: bob.user,
        blocked: true
    }))?;
    bob.rejected(THIS, frame!(OpenDirect { user: alice.user }), "forbidden")?;
    bob.accepted(THIS, room.message("group messages are unaffected"))?;
    let (_alice, _bob, chat) = open(t)?;
    bob.rejected(THIS, chat.message("blocked"), "forbidden")?;
    Ok(())
}

/// Two users and their chat, which the first has opened.
pub(super) fn open(t: &Server) -> Check<(Session, Session, Room)> {
    let alice = t.user("alice")?;
    let bob = t.user("bob")?;
    let direct = alice.ok(frame!(OpenDirect { user: bob.user }))?;
    Ok((
        alice,
        bob,
        Room {
            group: direct.str("group").to_owned(),
            channel: direct.str("channel").to_owned(),
        },
    ))
}
