//! An edge without management: members continue on cached grants until a fence or the expiry.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::message::{Kick, Message, ReadRights};
use tokio::time::{Duration, Instant, sleep};

use crate::client::{Client, in_time, token};
use crate::frames;
use crate::stand_in::{Edge, group, start_gateway, user};

/// Grants are renewed after 6 s, and used for 14 s.
const LIFETIME_S: u32 = 24;

/// In virtual time, as all waits here: long enough for a shard to count as down, and for a grant to need renewal.
const RENEWAL_DUE: Duration = Duration::from_secs(7);

async fn edge() -> Edge {
    let mut edge = Edge::start().await;
    drop(edge.gateway.take());
    edge.core.reports_leads.store(true, Ordering::SeqCst);
    edge.core.grant_lifetime_s.store(LIFETIME_S, Ordering::SeqCst);
    edge.set_gateway(start_gateway(edge.config.clone()).await);
    edge.ready().await;
    edge
}

fn code(message: Message) -> Option<Code> {
    match message {
        Message::Error(error) => error.known_code(),
        _ => None,
    }
}

async fn request<M: Into<Message>>(client: &mut Client, message: impl FnOnce(u64) -> M) -> Option<Code> {
    let message = message(client.next_request());
    code(client.ask(message).await)
}

/// Sends a message, and returns the latency of its ack.
async fn acked(client: &mut Client, key: u64) -> Duration {
    let sent = Instant::now();
    let response = client.send(1, key, "x").await;
    assert!(matches!(response, Message::Ack(_)), "{response:?}");
    sent.elapsed()
}

async fn listing(edge: &Edge, name: &str) -> Client {
    let mut client = Client::open(edge, name).await;
    assert_eq!(request(&mut client, frames::read_list).await, None);
    client
}

#[tokio::test]
async fn known_members_continue_without_management_and_the_rest_fails_fast() {
    let edge = edge().await;
    edge.core.append(1, 100, Bytes::from_static(b"x"));
    let (mut ann, mut bob) = (listing(&edge, "ann").await, listing(&edge, "bob").await);
    edge.core.no_management.store(true, Ordering::SeqCst);
    let at_once = Duration::from_millis(40);
    // Before the shard counts as down, only one send waits for the renewal.
    assert!(acked(&mut ann, 1).await < Duration::from_millis(500));
    assert!(acked(&mut ann, 2).await < at_once);
    sleep(RENEWAL_DUE).await;

    let began = Instant::now();
    let refusals = [
        request(&mut ann, frames::join).await,
        request(&mut ann, |request| ReadRights {
            request,
            group: group(),
        })
        .await,
        request(&mut ann, |request| Kick {
            request,
            group: group(),
            user: user("bob"),
            reason: String::new(),
        })
        .await,
        code(Client::greet(&edge).await.authenticate(token("cat")).await),
    ];
    assert_eq!(refusals, [Some(Code::Unavailable); 4]);
    assert!(began.elapsed() < Duration::from_secs(1));
    assert!(acked(&mut ann, 3).await < at_once);
    assert!(acked(&mut bob, 4).await < at_once);

    drop(bob);
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, Some(1)).await;
    acked(&mut bob, 5).await;
    bob.take(1, 1, 6).await;
    assert!(ann.has_no_service_notice() && bob.has_no_service_notice());
    assert_eq!(edge.gateway().unready_details(), None);
}

#[tokio::test]
async fn a_delivered_kick_holds_without_management() {
    let edge = edge().await;
    let mut bob = Client::open(&edge, "bob").await;
    // The edge has no feed, so it keeps the grant.
    acked(&mut bob, 1).await;
    edge.core.kick("bob");
    edge.core.no_management.store(true, Ordering::SeqCst);
    assert_eq!(code(bob.send(1, 2, "x").await), Some(Code::Unavailable));
    edge.core.no_management.store(false, Ordering::SeqCst);
    assert_eq!(code(bob.send(1, 2, "x").await), Some(Code::NotMember));
}

#[tokio::test]
async fn a_grant_that_management_has_refused_to_renew_is_not_used_in_an_outage() {
    let edge = edge().await;
    let mut bob = Client::open(&edge, "bob").await;
    acked(&mut bob, 1).await;
    edge.core.non_members.lock().push(user("bob"));
    let rights = |request| ReadRights {
        request,
        group: group(),
    };
    assert_eq!(request(&mut bob, rights).await, Some(Code::NotMember));
    edge.core.no_management.store(true, Ordering::SeqCst);
    assert_eq!(code(bob.send(1, 2, "x").await), Some(Code::Unavailable));
}

#[tokio::test]
async fn an_idle_members_grant_is_renewed_and_an_undelivered_kick_takes_effect_when_it_expires() {
    let edge = edge().await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    let renewal = async {
        while edge.core.grants.load(Ordering::SeqCst) < 2 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    in_time("the renewal", renewal).await;
    let renewed = Instant::now();
    sleep(Duration::from_secs(5)).await;
    // Committed, but without a fence.
    edge.core.non_members.lock().push(user("bob"));
    edge.core.no_management.store(true, Ordering::SeqCst);
    sleep(RENEWAL_DUE).await;
    // His first grant has expired by now.
    acked(&mut bob, 1).await;

    let (ended, seqs) = bob.take_to_end().await;
    assert_eq!((ended.known_code(), seqs), (Some(Code::Unavailable), vec![1]));
    assert!(
        renewed.elapsed() < Duration::from_secs(18),
        "it ends with the grant, not a lifetime after the failure"
    );
    assert_eq!(code(bob.send(1, 2, "x").await), Some(Code::Unavailable));
}

#[tokio::test]
async fn a_subscription_without_a_cached_grant_ends_a_lifetime_after_management_failed() {
    let edge = edge().await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    // Evicts the grant, but ends no subscription.
    edge.core.mute(&user("bob"), u64::MAX);
    edge.core.no_management.store(true, Ordering::SeqCst);
    let failed = Instant::now();
    sleep(Duration::from_secs(10)).await;
    let (ended, _) = bob.take_to_end().await;
    assert_eq!(ended.known_code(), Some(Code::Unavailable));
    assert!((13..LIFETIME_S.into()).contains(&failed.elapsed().as_secs()));
}
