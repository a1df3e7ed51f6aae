//! Suspended users: their sessions end, and their logins are refused.

use std::time::Duration;

use throng_protocol::cluster::suspensions::PERMANENT;
use throng_protocol::code::Code;
use throng_protocol::ids::Ts;

use crate::client::{Client, token};
use crate::frames::expect_frame;
use crate::stand_in::{Edge, start_gateway, user};

/// Suspends a user until a time; 0 lifts the suspension.
fn suspend(edge: &Edge, name: &str, until_ms: u64) {
    let (number, mut log) = (edge.core.number_of(&user(name)), edge.core.suspensions.lock());
    let position = Ts(log.len() as u64 + 1);
    log.push((position, number, until_ms));
}

/// Expects a login to be refused as suspended, and returns the error message.
async fn refused_login(edge: &Edge, name: &str) -> String {
    let mut client = Client::greet(edge).await;
    let error = expect_frame!(Error, client.authenticate(token(name)).await);
    assert_eq!(error.known_code(), Some(Code::Suspended));
    client.expect_closed(error.code).await;
    error.message
}

#[tokio::test]
async fn a_suspension_ends_all_sessions_and_refuses_logins_until_it_is_lifted() {
    let edge = Edge::start().await;
    let sessions = [Client::open(&edge, "bob").await, Client::open(&edge, "bob").await];
    suspend(&edge, "bob", PERMANENT);
    for session in sessions {
        session.expect_close(Code::Suspended.number()).await;
    }
    assert_eq!(refused_login(&edge, "bob").await, "the user is suspended");

    // The login does not wait for a poll, and the next polls leave its session open.
    suspend(&edge, "bob", 0);
    let mut bob = Client::open(&edge, "bob").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    bob.ping().await;
}

#[tokio::test]
async fn a_new_edge_refuses_its_first_login_until_the_suspension_ends() {
    let mut edge = Edge::start().await;
    drop(edge.gateway.take());
    let until_ms = edge.core.now_ms() + 60_000;
    suspend(&edge, "eve", PERMANENT);
    suspend(&edge, "bob", until_ms);
    edge.set_gateway(start_gateway(edge.config.clone()).await);
    assert!(refused_login(&edge, "bob").await.contains(&until_ms.to_string()));
    tokio::time::sleep(Duration::from_secs(61)).await;
    Client::open(&edge, "bob").await;
}
