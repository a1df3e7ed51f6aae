//! An edge's presence reports, and the signals to users that are routed by them.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use throng_protocol::message::{Message, ReadOnline};
use throng_protocol::model::OnlineState;
use tokio::time::timeout;

use crate::client::{Client, wait_max};
use crate::online::Presence;
use crate::stand_in::{Edge, group, user};

pub fn numbers(edge: &Edge, names: &[&str]) -> BTreeSet<UserNumber> {
    let number = |name: &&str| edge.core.number_of(&user(name));
    names.iter().map(number).collect()
}

/// Waits until the edge has reported exactly these users as online.
pub async fn expect_online(edge: &Edge, names: &[&str]) {
    let expected = numbers(edge, names);
    let mut online = edge.core.presence.online.subscribe();
    let reported = timeout(wait_max(), online.wait_for(|online| *online == expected)).await;
    assert!(reported.is_ok(), "{expected:?} are not the online users");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_to_users_reaches_all_their_sessions_without_subscriptions() {
    let edge = Edge::threaded().await;
    let mut ann = Client::open(&edge, "ann").await;
    let (phone, laptop) = (Client::open(&edge, "bob").await, Client::open(&edge, "bob").await);
    let eve = Client::open(&edge, "eve").await;
    expect_online(&edge, &["ann", "bob", "eve"]).await;
    ann.signal(None, &["bob", "nobody"], "calling").await;
    for session in [&phone, &laptop] {
        let received = session.datagram().await;
        assert_eq!((received.channel, &received.content_type[..]), (None, "calling"));
    }
    // Eve did not get the first signal, and a signal to oneself reaches one's other sessions.
    let other = Client::open(&edge, "ann").await;
    ann.signal(None, &["ann", "eve"], "ringing").await;
    other.expect_signal("ann", "ringing").await;
    eve.expect_signal("ann", "ringing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_non_member_receives_no_signal_to_users() {
    let edge = Edge::threaded().await;
    let mut ann = Client::open(&edge, "ann").await;
    let bob = Client::open(&edge, "bob").await;
    expect_online(&edge, &["ann", "bob"]).await;
    edge.core.non_members.lock().push(user("bob"));
    ann.signal(None, &["bob"], "gone?").await;
    edge.core.readmit(&user("bob"));
    ann.signal(None, &["bob"], "back!").await;
    bob.expect_signal("ann", "back!").await;
}

#[tokio::test]
async fn online_users_are_reported_again_after_the_lane_ends() {
    expect_new_report(|presence| presence.cut.send_modify(|cut| *cut += 1)).await;
}

#[tokio::test]
async fn online_users_are_reported_again_after_a_node_dies() {
    expect_new_report(|presence| presence.killed.send_modify(|killed| *killed += 1)).await;
}

/// Expects the edge to open a new lane and report its users again, after `lose` has broken the first.
async fn expect_new_report(lose: impl FnOnce(&Presence)) {
    let edge = Edge::with_follower().await;
    let mut ann = Client::open(&edge, "ann").await;
    let bob = Client::open(&edge, "bob").await;
    let eve = Client::open(&edge, "eve").await;
    let presence = &edge.core.presence;
    expect_online(&edge, &["ann", "bob", "eve"]).await;
    drop(eve);
    expect_online(&edge, &["ann", "bob"]).await;
    lose(presence);
    let mut opened = presence.opened.subscribe();
    let again = timeout(wait_max(), opened.wait_for(|opened| *opened == 2)).await;
    assert!(again.is_ok(), "no other lane is opened");
    expect_online(&edge, &["ann", "bob"]).await;
    ann.signal(None, &["bob"], "still there?").await;
    bob.expect_signal("ann", "still there?").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_online_as_long_as_any_session_is() {
    const SESSIONS: usize = 8;
    let edge = Edge::threaded().await;
    let _ann = Client::open(&edge, "ann").await;
    let mut sessions = Vec::new();
    for _ in 0..SESSIONS {
        sessions.push(Client::open(&edge, "bob").await);
    }
    expect_online(&edge, &["ann", "bob"]).await;
    sessions.truncate(1);
    // Eve's login is a barrier: it is reported after the sessions above were dropped.
    let eve = Client::open(&edge, "eve").await;
    expect_online(&edge, &["ann", "bob", "eve"]).await;
    drop((sessions, eve));
    expect_online(&edge, &["ann"]).await;
}

async fn read_online(client: &mut Client, names: &[&str]) -> Result<Vec<OnlineState>, u16> {
    let request = client.next_request();
    let users = names.iter().map(|name| user(name)).collect();
    let group = group();
    client
        .write_frame(ReadOnline {
            request,
            group,
            users,
        })
        .await;
    match client.recv_frame().await {
        Message::Online(online) => Ok(online.states),
        Message::Error(error) => Err(error.code),
        other => panic!("unexpected: {other:?}"),
    }
}

#[tokio::test]
async fn presence_is_unknown_for_non_members_and_while_the_session_shard_has_no_leader() {
    use OnlineState::{Online, Unknown};
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let _eve = Client::open(&edge, "eve").await;
    expect_online(&edge, &["ann", "eve"]).await;
    edge.core.non_members.lock().push(user("eve"));
    let states = read_online(&mut ann, &["eve", "ann", "zoe", "ann"]).await;
    assert_eq!(states, Ok(vec![Unknown, Online, Unknown, Online]));
    assert_eq!(edge.core.known(&user("zoe")), None);
    edge.core.presence.leaderless.store(true, Ordering::SeqCst);
    assert_eq!(read_online(&mut ann, &["ann"]).await, Ok(vec![Unknown]));
}

#[tokio::test]
async fn a_presence_query_needs_1_to_100_users_and_a_core_that_supports_it() {
    let edge = Edge::speaking(&[10]).await;
    let mut ann = Client::open(&edge, "ann").await;
    for (count, code) in [
        (0, Code::InvalidField),
        (101, Code::InvalidField),
        (100, Code::NotSupported),
    ] {
        assert_eq!(
            read_online(&mut ann, &vec!["ann"; count]).await,
            Err(code.number())
        );
    }
}
