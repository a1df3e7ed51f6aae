//! Refusals by the core, and the edge's retries and checks before it passes them on.

use std::sync::atomic::Ordering;
use std::time::Duration;

use throng_protocol::cluster::{FenceKind, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, GroupId, Position, Seq, Ts};
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::message::{self, Message, React, Subscribe, Unsubscribe};
use throng_protocol::model::{ReactionAction, ReactionName};
use tokio::time::Instant;

use crate::client::{Client, in_time};
use crate::frames::{self, expect_frame};
use crate::metrics::metric;
use crate::stand_in::{Edge, channel, group, ts_of, user};

/// The limit on the total body size of a session's queued sends.
const SENDS_WAITING_BYTES: usize = 1024 * 1024;

fn refusal(code: Code) -> Refusal {
    Refusal::Code {
        code,
        text: "so it is".to_owned(),
    }
}

#[tokio::test]
async fn a_non_member_an_unknown_group_and_an_unknown_channel_get_distinct_codes() {
    let edge = Edge::start().await;
    edge.core.non_members.lock().push(user("eve"));
    let mut eve = Client::open(&edge, "eve").await;
    let request = eve.next_request();
    let ask = |request, group, channel| Subscribe {
        request,
        group,
        channel,
        position: Position::default(),
        ts: Ts(0),
        options: Default::default(),
    };
    eve.write_frame(ask(request, group(), channel(1))).await;
    eve.expect_refusal(302).await;
    let mut ann = Client::open(&edge, "ann").await;
    let request = ann.next_request();
    ann.write_frame(ask(request, GroupId::new("nowhere").unwrap(), channel(1)))
        .await;
    ann.expect_refusal(300).await;
    let request = ann.next_request();
    ann.write_frame(ask(
        request,
        group(),
        throng_protocol::ids::ChannelId::new("nothing").unwrap(),
    ))
    .await;
    ann.expect_refusal(301).await;
    let request = ann.next_request();
    ann.write_frame(Unsubscribe {
        request,
        channel: ChannelNumber(1),
    })
    .await;
    ann.expect_refusal(306).await;
}

#[tokio::test]
async fn a_body_over_the_limit_is_refused_with_400_and_one_at_the_limit_is_accepted() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let answer = client.send(1, 1, vec![0; BODY_BYTES_MAX + 1]).await;
    assert!(matches!(answer, Message::Error(error) if error.code == 400));
    let answer = client.send(1, 1, vec![0; BODY_BYTES_MAX]).await;
    assert!(matches!(answer, Message::Ack(ack) if ack.seq.0 == 1));
}

#[tokio::test]
async fn a_refusal_of_a_cached_grant_is_retried_with_a_fresh_one() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    assert!(matches!(client.send(1, 1, "a").await, Message::Ack(_)));
    let made = edge.core.grants.load(Ordering::SeqCst);
    edge.core.grants_void_below.store(made, Ordering::SeqCst);
    assert!(matches!(client.send(1, 2, "b").await, Message::Ack(_)));
    assert_eq!(edge.core.grants.load(Ordering::SeqCst), made + 1);
    // If the fresh grant is refused too, the refusal is final.
    edge.core.grants_void_below.store(usize::MAX, Ordering::SeqCst);
    assert!(matches!(client.send(1, 3, "c").await, Message::Error(error) if error.code == 302));
}

#[tokio::test]
async fn a_grant_is_fetched_once_and_cached() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    for key in 0..5 {
        assert!(matches!(client.send(1, key, "x").await, Message::Ack(_)));
    }
    assert_eq!(edge.core.grants.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_send_waits_out_a_short_election_and_is_unavailable_after_a_long_one() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let no_leader = Refusal::NotLeader { leader: None };
    edge.core.refuse_appends.lock().extend(vec![no_leader; 3]);
    assert!(matches!(client.send(1, 1, "a").await, Message::Ack(_)));
    assert_eq!(edge.core.appends.load(Ordering::SeqCst), 4);
    edge.core.no_leader.store(true, Ordering::SeqCst);
    let asked = Instant::now();
    assert!(matches!(client.send(1, 2, "b").await, Message::Error(error) if error.code == 500));
    let waited = asked.elapsed();
    assert!(
        (1_000..3_000).contains(&waited.as_millis()),
        "gave up after {waited:?}"
    );
    edge.core.no_leader.store(false, Ordering::SeqCst);
    assert!(matches!(client.send(1, 2, "b").await, Message::Ack(_)));
}

#[tokio::test]
async fn an_unanswered_request_is_not_sent_again_on_the_same_lane() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let _held = edge.core.hold_grant.arm();
    assert!(matches!(client.send(1, 1, "a").await, Message::Error(error) if error.code == 500));
    assert_eq!(edge.core.grants.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_late_refusal_of_the_only_attempt_leaves_no_doubt() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    edge.core.refuse_appends.lock().push(refusal(Code::Overloaded));
    let mut held = edge.core.hold_append.arm();
    let failures = async || metric(&edge.metrics().await, "throng_gateway_upstream_failures_total");
    let (answer, ()) = tokio::join!(client.send(1, 1, "a"), async {
        held.reached().await;
        let before = failures().await;
        in_time("the timeout of the attempt", async {
            let mut polls = tokio::time::interval(Duration::from_millis(20));
            while failures().await <= before {
                polls.tick().await;
            }
        })
        .await;
        held.release();
    });
    assert!(matches!(answer, Message::Error(error) if error.code == Code::Overloaded.number()));
}

#[tokio::test]
async fn a_send_is_retried_while_the_shard_does_not_know_a_new_channel() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    edge.core
        .refuse_appends
        .lock()
        .push(refusal(Code::ChannelUnknown));
    assert!(matches!(client.send(1, 1, "a").await, Message::Ack(_)));
}

#[tokio::test]
async fn a_refusal_by_the_core_is_forwarded_with_its_code() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    for code in [Code::IdempotencyConflict, Code::RetryTooOld, Code::StoreFailed] {
        edge.core.refuse_appends.lock().push(refusal(code));
        let answer = client.send(1, 1, "a").await;
        assert!(
            matches!(answer, Message::Error(error) if error.code == code.number() && error.message == "so it is")
        );
    }
}

#[tokio::test]
async fn an_overload_reaches_the_client_with_its_delay_and_counts_as_a_failed_send() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let overloaded = Refusal::Overloaded {
        text: "busy".to_owned(),
        retry_after_ms: 4_200,
    };
    edge.core
        .refuse_appends
        .lock()
        .extend([overloaded, refusal(Code::RetryTooOld)]);
    for (code, wait_ms, failed) in [(Code::RetryTooOld, 0, 0.0), (Code::Overloaded, 4_200, 1.0)] {
        let answer = client.send(1, 1, "a").await;
        assert!(
            matches!(&answer, Message::Error(error) if (error.code, error.retry_after_ms) == (code.number(), wait_ms)),
            "{answer:?}"
        );
        assert_eq!(
            metric(&edge.metrics().await, "throng_gateway_failed_sends_total"),
            failed
        );
    }
}

#[tokio::test]
async fn a_refusal_after_an_attempt_with_an_unknown_outcome_is_not_final() {
    // With two replicas, one may still commit a proposal that the other accepted before it failed.
    let edge = Edge::with_follower().await;
    let mut client = Client::open(&edge, "ann").await;
    for open in [Code::Unavailable, Code::StoreFailed] {
        // The stand-in pops refusals from the end, so the first attempt is refused with the code `open`.
        let answers = vec![refusal(Code::RetryTooOld), refusal(open)];
        edge.core.refuse_appends.lock().extend(answers);
        let answer = client.send(1, 1, "a").await;
        assert!(matches!(answer, Message::Error(error) if error.code == Code::Unavailable.number()));
    }
    // The next send has no earlier attempt with an unknown outcome.
    edge.core.refuse_appends.lock().push(refusal(Code::RetryTooOld));
    let answer = client.send(1, 1, "a").await;
    assert!(matches!(answer, Message::Error(error) if error.code == Code::RetryTooOld.number()));
}

#[tokio::test]
async fn a_final_refusal_stays_final_although_another_node_is_unreachable() {
    let edge = Edge::with_dead_follower().await;
    let mut client = Client::open(&edge, "ann").await;
    // The node that a call tries first rotates, so repeat the send to include the dead one.
    for _ in 0..4 {
        edge.core.refuse_appends.lock().push(refusal(Code::RetryTooOld));
        let answer = client.send(1, 1, "a").await;
        assert!(
            matches!(&answer, Message::Error(error) if error.code == Code::RetryTooOld.number()),
            "{answer:?}"
        );
    }
}

#[tokio::test]
async fn pipelined_sends_to_one_channel_keep_their_order() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    // The first send has to be retried, and no other may overtake it.
    let no_leader = Refusal::NotLeader { leader: None };
    edge.core.refuse_appends.lock().extend(vec![no_leader; 2]);
    for key in 1..=20 {
        let request = client.next_request();
        client.write_frame(frames::send(request, 1, key)).await;
    }
    for key in 1..=20 {
        let ack = expect_frame!(Ack, client.recv_frame().await);
        assert_eq!((ack.request, ack.seq.0), (key, key));
    }
}

#[tokio::test]
async fn a_silent_core_makes_requests_unavailable_in_bounded_time() {
    let mut edge = Edge::start().await;
    let mut config = edge.config.clone();
    config.cores[0].address = crate::stand_in::silent_address();
    config.observe = None;
    let lonely = crate::stand_in::start_gateway(config).await;
    assert!(lonely.unready().is_some());
    edge.addr = lonely.listen_addr();
    let mut client = Client::greet(&edge).await;
    let asked = Instant::now();
    let answer = client.authenticate(crate::client::token("ann")).await;
    assert!(matches!(answer, Message::Error(error) if error.code == 500));
    assert!(asked.elapsed() < Duration::from_secs(4), "{:?}", asked.elapsed());
    client.expect_closed(500).await;
}

#[tokio::test]
async fn a_forbidden_send_is_retried_only_if_the_senders_rights_have_changed() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    assert!(matches!(client.send(1, 1, "a").await, Message::Ack(_)));
    let forbid = || edge.core.refuse_appends.lock().push(refusal(Code::Forbidden));
    edge.core.fence(&user("eve"), FenceKind::Mute);
    forbid();
    let answer = client.send(1, 2, "b").await;
    assert!(matches!(answer, Message::Error(error) if error.code == Code::Forbidden.number()));
    assert_eq!(edge.core.appends.load(Ordering::SeqCst), 2);
    edge.core.make_moderator("ann");
    forbid();
    assert!(matches!(client.send(1, 2, "b").await, Message::Ack(_)));
    assert_eq!(edge.core.appends.load(Ordering::SeqCst), 4);
}

#[tokio::test]
async fn a_send_after_a_join_elsewhere_does_not_share_an_earlier_grant_refusal() {
    let edge = Edge::start().await;
    edge.core.non_members.lock().push(user("eve"));
    let mut early = Client::open(&edge, "eve").await;
    let mut late = Client::open(&edge, "eve").await;
    let mut held = edge.core.hold_grant.arm();
    let request = early.next_request();
    early.write_frame(frames::send(request, 1, 1)).await;
    held.reached().await;
    // The user joins through another edge, without this one being notified.
    edge.core.non_members.lock().clear();
    let request = late.next_request();
    late.write_frame(frames::send(request, 1, 2)).await;
    // After the pong, the second send is waiting for the grant request in flight.
    late.ping().await;
    held.release();
    assert!(matches!(late.recv_frame().await, Message::Ack(ack) if ack.request == request));
    early.expect_refusal(302).await;
}

#[tokio::test]
async fn a_send_to_a_new_channel_does_not_share_an_earlier_failed_lookup() {
    let edge = Edge::start().await;
    edge.core.delete(1);
    let mut early = Client::open(&edge, "ann").await;
    let mut late = Client::open(&edge, "bob").await;
    let mut held = edge.core.hold_channel.arm();
    let request = early.next_request();
    early.write_frame(frames::send(request, 1, 1)).await;
    held.reached().await;
    edge.core.restore(1);
    let request = late.next_request();
    late.write_frame(frames::send(request, 1, 2)).await;
    // After the pong, the second send is waiting for the channel lookup in flight.
    late.ping().await;
    held.release();
    assert!(matches!(late.recv_frame().await, Message::Ack(ack) if ack.request == request));
    early.expect_refusal(301).await;
}

#[tokio::test]
async fn a_refusal_is_not_confirmed_by_a_grant_requested_before_the_permission_was_given() {
    let edge = Edge::start().await;
    let mut early = Client::open(&edge, "ann").await;
    let mut late = Client::open(&edge, "ann").await;
    assert!(matches!(early.send(1, 1, "x").await, Message::Ack(_)));
    let forbid = || edge.core.refuse_appends.lock().push(refusal(Code::Forbidden));
    let mut held = edge.core.hold_grant.arm();
    forbid();
    let request = early.next_request();
    early.write_frame(frames::send(request, 1, 2)).await;
    held.reached().await;
    // The user gains the permission. The cached grant is refused once more, so the edge refetches it.
    edge.core.make_moderator("ann");
    forbid();
    let request = late.next_request();
    late.write_frame(frames::send(request, 1, 3)).await;
    while edge.core.appends.load(Ordering::SeqCst) < 3 {
        tokio::task::yield_now().await;
    }
    // After the pongs, the second send is waiting for the grant request in flight.
    for _ in 0..5 {
        late.ping().await;
    }
    held.release();
    assert!(matches!(late.recv_frame().await, Message::Ack(ack) if ack.request == request));
    early.expect_refusal(303).await;
}

#[tokio::test]
async fn a_subscription_outlives_another_request_for_it_that_fails() {
    let edge = Edge::start().await;
    edge.core.append(1, 1, "x".into());
    // Bob's subscription makes the edge open the channel's feed.
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    let mut client = Client::open(&edge, "ann").await;
    edge.core.hold_pages.send_replace(true);
    let by_time = Subscribe {
        // Use a timestamp before the first entry, so that the edge must read a page to find its position.
        ts: Ts(ts_of(Seq(1)).0 - 1),
        ..frames::subscribe(client.next_request(), 1, Position::default())
    };
    client.write_frame(by_time).await;
    in_time("the held page", edge.core.page_held.notified()).await;
    client.subscribe(1, None).await;
    edge.core.hold_pages.send_replace(false);
    let refused = client.recv_frame().await;
    let invalid = Code::InvalidField.number();
    assert!(
        matches!(&refused, Message::Error(error) if error.code == invalid),
        "{refused:?}"
    );
    edge.core.append(1, 2, "x".into());
    client.take(1, 1, 2).await;
}

#[tokio::test]
async fn a_send_after_a_join_does_not_wait_for_an_earlier_grant_request() {
    let edge = Edge::start().await;
    edge.core.non_members.lock().push(user("eve"));
    let mut early = Client::open(&edge, "eve").await;
    let mut late = Client::open(&edge, "eve").await;
    let mut held = edge.core.hold_grant.arm();
    let subscribe = frames::subscribe(early.next_request(), 1, Position::default());
    early.write_frame(subscribe).await;
    held.reached().await;
    let request = late.next_request();
    assert!(matches!(late.ask(frames::join(request)).await, Message::Done(_)));
    edge.core.non_members.lock().clear();
    let request = late.next_request();
    late.write_frame(frames::send(request, 1, 1)).await;
    // The older request is still held, so this ack proves that the send has fetched its own grant.
    assert!(matches!(late.recv_frame().await, Message::Ack(ack) if ack.request == request));
    held.release();
    early.expect_refusal(302).await;
}

#[tokio::test]
async fn queued_sends_are_bounded_in_bytes() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    // The first send waits for the sender's grant, and the others queue behind it.
    edge.core.rounds.hold();
    let count = 2 + SENDS_WAITING_BYTES / BODY_BYTES_MAX;
    for _ in 0..count {
        let large = message::Send {
            body: vec![0; BODY_BYTES_MAX].into(),
            ..frames::send(client.next_request(), 1, 1)
        };
        client.write_frame(large).await;
    }
    let error = expect_frame!(Error, client.recv_frame().await);
    assert_eq!((error.request, error.code), (count as u64, 503));
    edge.core.rounds.release();
    for _ in 1..count {
        let received = client.recv_frame().await;
        assert!(matches!(received, Message::Ack(_)), "{received:?}");
    }
}

#[tokio::test]
async fn a_retried_reaction_is_not_overtaken_by_the_next_one() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    for (request, action) in [(1, ReactionAction::Add), (2, ReactionAction::Remove)] {
        let react = React {
            request,
            group: group(),
            channel: channel(1),
            position: Position::default(),
            reaction: ReactionName::new("👍").unwrap(),
            action,
        };
        ann.write_frame(react).await;
    }
    for request in [1, 2] {
        let reacted = expect_frame!(Reacted, ann.recv_frame().await);
        assert_eq!((reacted.request, reacted.revision), (request, request));
    }
}
