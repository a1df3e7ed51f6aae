//! Sign-outs and activity reports, also across changes of the presence lane.

use std::sync::atomic::Ordering;

use throng_protocol::code::Code;
use throng_protocol::ids::UserId;
use throng_protocol::message::{Message, SetActivity};
use tokio::time::timeout;

use crate::client::{Algorithm, Client, WAIT_MAX, claims, sign};
use crate::frames::expect_frame;
use crate::notifications::OLDER_WIRE;
use crate::presence::{expect_online, numbers};
use crate::stand_in::{Edge, SECRET};

/// A time before every token of [`Client::open`], in Unix seconds.
fn earlier_s(edge: &Edge) -> u64 {
    edge.core.now_ms() / 1_000 - 60
}

/// Logs in with a token that was issued at a time. Returns the response too.
async fn log_in(edge: &Edge, user: &str, issued_s: u64) -> (Client, Message) {
    let mut claims = claims("app", user, 3_600);
    claims["iat"] = issued_s.into();
    let mut client = Client::greet(edge).await;
    let response = client
        .authenticate(sign("1", Algorithm::HS256, &claims, SECRET))
        .await;
    (client, response)
}

async fn open(edge: &Edge, user: &str, issued_s: u64) -> Client {
    let (client, response) = log_in(edge, user, issued_s).await;
    assert!(matches!(response, Message::Welcome(_)), "{response:?}");
    client
}

async fn expect_refused(edge: &Edge, user: &str, issued_s: u64) {
    let error = expect_frame!(Error, log_in(edge, user, issued_s).await.1);
    assert_eq!(error.code, Code::TokenInvalid.number(), "{}", error.message);
}

fn sign_out(edge: &Edge, user: &str, at_s: u64) {
    let number = edge.core.number_of(&UserId::new(user).unwrap());
    let signed_out = &edge.core.presence.signed_out;
    signed_out.send_modify(|all| all.push((number, at_s * 1_000)));
}

/// Ends the lane, and opens no other until `leaderless` is reset.
async fn lose_leader(edge: &Edge) {
    edge.core.presence.leaderless.store(true, Ordering::SeqCst);
    edge.core.presence.cut.send_modify(|cut| *cut += 1);
    expect_online(edge, &[]).await;
}

async fn expect_active(edge: &Edge, names: &[&str]) {
    let expected = numbers(edge, names);
    let mut active = edge.core.presence.active.subscribe();
    let reported = timeout(WAIT_MAX, active.wait_for(|active| *active == expected)).await;
    assert!(reported.is_ok(), "{names:?} are not the active users");
}

impl Client {
    async fn set_active(&mut self, active: bool) {
        let request = self.next_request();
        expect_frame!(Done, self.ask(SetActivity { request, active }).await);
    }
}

#[tokio::test]
async fn a_sign_out_ends_the_sessions_of_older_tokens_and_refuses_their_logins() {
    let edge = Edge::start().await;
    let at_s = earlier_s(&edge);
    let old = open(&edge, "ann", at_s).await;
    let mut new = open(&edge, "ann", at_s + 1).await;
    let mut bob = open(&edge, "bob", at_s).await;
    expect_online(&edge, &["ann", "bob"]).await;
    sign_out(&edge, "ann", at_s);
    old.expect_close(Code::TokenInvalid.number()).await;
    expect_refused(&edge, "ann", at_s).await;
    new.ping().await;
    bob.ping().await;
    // Released clients reconnect until a login is refused.
    drop(new);
    expect_online(&edge, &["bob"]).await;
    expect_refused(&edge, "ann", at_s).await;
    open(&edge, "ann", at_s + 1).await.ping().await;
}

#[tokio::test]
async fn a_revoked_token_logs_in_without_a_session_leader_and_is_closed_by_the_next() {
    let edge = Edge::start().await;
    let at_s = earlier_s(&edge);
    let before = open(&edge, "bob", at_s).await;
    expect_online(&edge, &["bob"]).await;
    lose_leader(&edge).await;
    sign_out(&edge, "ann", at_s);
    sign_out(&edge, "bob", at_s);
    let mut during = open(&edge, "ann", at_s).await;
    during.ping().await;
    edge.core.presence.leaderless.store(false, Ordering::SeqCst);
    before.expect_close(Code::TokenInvalid.number()).await;
    during.expect_close(Code::TokenInvalid.number()).await;
}

#[tokio::test]
async fn a_user_is_active_while_any_session_is_and_a_new_leader_learns_it() {
    let edge = Edge::start().await;
    let mut phone = Client::open(&edge, "ann").await;
    let mut laptop = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    phone.set_active(true).await;
    laptop.set_active(true).await;
    phone.set_active(false).await;
    expect_active(&edge, &["ann"]).await;
    lose_leader(&edge).await;
    bob.set_active(true).await;
    edge.core.presence.leaderless.store(false, Ordering::SeqCst);
    expect_active(&edge, &["ann", "bob"]).await;
    drop(laptop);
    expect_active(&edge, &["bob"]).await;
    bob.set_active(false).await;
    expect_active(&edge, &[]).await;
}

#[tokio::test]
async fn activity_is_not_reported_to_an_older_core() {
    let edge = Edge::speaking(&[OLDER_WIRE]).await;
    let mut ann = Client::open(&edge, "ann").await;
    ann.set_active(true).await;
    expect_online(&edge, &["ann"]).await;
    // The lane is ordered, so a report would precede this one.
    let _bob = Client::open(&edge, "bob").await;
    expect_online(&edge, &["ann", "bob"]).await;
    assert!(edge.core.presence.active.borrow().is_empty());
}
