//! Activity, sign-out, shown notifications and expiring requests. The SDK scenario covers settings and devices on a real cluster.

use throng_protocol::message::Error;

use super::*;

#[tokio::test]
async fn activity_survives_a_reconnect_but_not_the_background() {
    let world = World::new();
    world.has_capabilities.store(true, Ordering::SeqCst);
    let client = quic_client(&world).await;
    let mut reports = world.activity.subscribe();
    client.set_active(true);
    reports.wait_for(|reports| reports.len() == 1).await.unwrap();
    client.drop_connection().await;
    reports.wait_for(|reports| reports.len() == 2).await.unwrap();
    client.background().await;
    client.foreground().await.unwrap();
    // If the client reported its activity again, it would do so with the first of these requests at the latest.
    for _ in 0..2 {
        client.join(&names().0).await.unwrap();
    }
    assert_eq!(*reports.borrow(), [true, true]);
}

#[tokio::test]
async fn a_sign_out_by_the_back_end_closes_the_client_with_its_reason() {
    let world = World::new();
    let client = quic_client(&world).await;
    world.broadcast(
        "edge-1",
        Error::new(0, Code::TokenInvalid, "the user was signed out"),
    );
    let mut state = client.state();
    let left = |state: &State| !matches!(state, State::Open { connection: 1, .. });
    let state = state.wait_for(left).await.unwrap().clone();
    let State::Closed(reason) = state else {
        panic!("it reconnects: {state:?}");
    };
    assert_eq!(reason.code_name(), "token_invalid");
    assert!(reason.to_string().contains("signed out"), "{reason}");
}

#[tokio::test]
async fn a_sign_out_closes_at_an_older_edge_but_not_without_a_response() {
    let world = World::new();
    let mut config = config(&world, vec![world.edge("edge-1")]);
    let older = Client::connect(config.clone()).await.unwrap();
    older.sign_out().await.unwrap();
    assert_eq!(*older.state().borrow(), State::Closed(CloseReason::Local));

    config.request_deadline = Duration::from_millis(10);
    let offline = Client::start(config).unwrap();
    offline.background().await;
    assert_eq!(offline.sign_out().await.unwrap_err().code_name(), "timeout");
    assert!(matches!(*offline.state().borrow(), State::Connecting { .. }));
}

#[tokio::test]
async fn a_notification_is_not_obsolete_while_its_shard_is_unavailable() {
    let world = World::new();
    let mut config = config(&world, vec![world.edge("edge-1")]);
    config.request_deadline = Duration::from_millis(500);
    let client = Client::connect(config).await.unwrap();
    let position = Position {
        epoch: throng_client::Epoch(1),
        seq: Seq(1),
    };
    // The list has no row for this channel, and the edge fails every lookup.
    let message = throng_client::PushedMessage::new(names().0, ChannelId::new("unlisted").unwrap(), position);
    let error = client.review_notifications(&[message]).await.unwrap_err();
    assert_eq!(error.class, Class::Retryable, "{error}");
}

#[tokio::test]
async fn a_span_that_is_given_before_the_first_session_counts_from_now() {
    let world = World::new();
    let client = Client::start(config(&world, vec![world.edge("edge-1")])).unwrap();
    let (bob, before_ms) = (UserId::new("bob").unwrap(), throng_transport::clock::now_ms());
    client
        .mute(&names().0, &bob, Duration::from_secs(60))
        .await
        .unwrap();
    let (_, until_ms) = world.taken.lock().unwrap().remove(0);
    assert!(until_ms >= Some(before_ms + 60_000), "{until_ms:?}");
}
