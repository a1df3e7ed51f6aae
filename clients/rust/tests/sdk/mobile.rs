//! The mobile lifecycle: network changes, the background and a killed process. Links are simulated, and the clock is paused.

use tokio::time::{Instant, sleep, timeout};

use super::failover::client_of;
use super::net::{Admission, Net};
use super::*;

async fn opened(net: &Net, edges: &[&String], seed: u64) -> (Client, Subscription) {
    let client = Client::connect(client_of(net, edges, seed)).await.unwrap();
    let (group, channel) = names();
    let entries = client.subscribe(&group, &channel, From::Head).await.unwrap();
    (client, entries)
}

#[tokio::test(start_paused = true)]
async fn deliveries_resume_within_a_second_of_a_network_change_with_or_without_migration() {
    let (world, (group, channel)) = (World::new(), names());
    let net = Net::new(&world);
    let edge = net.edge("edge", 80).0;
    let (client, mut entries) = opened(&net, &[&edge], 1).await;
    for turn in 1..=20 {
        if turn == 11 {
            net.forget_addresses();
        }
        sleep(Duration::from_secs(turn * 7)).await;
        let began = Instant::now();
        client.rebind().await.unwrap();
        world.append(&group, &channel, 1, 10);
        assert_follows(turn - 1, &take(&mut entries, 1).await);
        assert!(
            began.elapsed() < Duration::from_secs(1),
            "{turn}: {:?}",
            began.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_disconnected_client_redials_immediately_after_a_network_change() {
    let (world, (group, channel)) = (World::new(), names());
    let net = Net::new(&world);
    let (edge, place) = net.edge("edge", 80);
    let (client, _entries) = opened(&net, &[&edge], 1).await;
    place.kill();
    // After such a long outage, the client redials only every few seconds.
    sleep(Duration::from_secs(600)).await;
    place.set(Admission::Open);
    // The OS reports one network change several times.
    let began = Instant::now();
    for _ in 0..5 {
        client.rebind().await.unwrap();
        sleep(Duration::from_millis(20)).await;
    }
    client.send(&group, &channel, "here again").await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn network_notifications_do_not_restart_a_recent_connection_attempt() {
    let net = Net::new(&World::new());
    let (edge, place) = net.edge("edge", 100);
    let fetches = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let mut config = client_of(&net, &[&edge], 1);
    let counted = fetches.clone();
    config.tokens = throng_client::token_fn(move || {
        counted.fetch_add(1, Ordering::SeqCst);
        std::future::ready(Ok(TOKEN.to_owned()))
    });
    let began = Instant::now();
    let client = Client::start(config).unwrap();
    // Android sends such notifications when an app registers its network callback.
    for _ in 0..10 {
        client.rebind().await.unwrap();
        sleep(Duration::from_millis(15)).await;
    }
    client.opened().await.unwrap();
    assert!(
        began.elapsed() < Duration::from_millis(250),
        "{:?}",
        began.elapsed()
    );
    assert_eq!((place.handshakes(), fetches.load(Ordering::SeqCst)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_subscribe_does_not_block_the_next_one() {
    let (world, (group, channel)) = (World::new(), names());
    let net = Net::new(&world);
    let edge = net.edge("edge", 100).0;
    let client = Client::connect(client_of(&net, &[&edge], 1)).await.unwrap();
    for _ in 0..5 {
        let subscribing = client.subscribe(&group, &channel, From::Head);
        assert!(timeout(Duration::from_millis(40), subscribing).await.is_err());
    }
    let mut entries = client.subscribe(&group, &channel, From::Head).await.unwrap();
    world.append(&group, &channel, 3, 10);
    assert_follows(0, &take(&mut entries, 3).await);
}

#[tokio::test(start_paused = true)]
async fn a_client_sends_nothing_in_the_background_and_resumes_afterwards() {
    let (world, (group, channel)) = (World::new(), names());
    let net = Net::new(&world);
    let (edge, place) = net.edge("edge", 100);
    let (client, mut entries) = opened(&net, &[&edge], 1).await;
    world.append(&group, &channel, 3, 10);
    assert_follows(0, &take(&mut entries, 3).await);

    client.background().await;
    assert_eq!(world.sessions(), 0, "the edge was notified");
    let handshakes = place.handshakes();
    world.append(&group, &channel, 5, 10);
    let waits = client.send(&group, &channel, "waits");
    let waits = timeout(Duration::from_secs(60), waits).await;
    assert!(waits.is_err(), "{waits:?}");
    // Neither timers nor a network change wake the client, and `background` is idempotent.
    sleep(Duration::from_secs(3_600)).await;
    client.rebind().await.unwrap();
    client.background().await;
    sleep(Duration::from_secs(3_600)).await;
    assert_eq!((place.handshakes(), world.sessions()), (handshakes, 0));

    let began = Instant::now();
    client.foreground().await.unwrap();
    assert_follows(3, &take(&mut entries, 5).await);
    // Resuming takes three round trips: the handshake, opening the session, and one `Resume` for all channels.
    assert!(
        began.elapsed() < Duration::from_millis(350),
        "{:?}",
        began.elapsed()
    );
    assert_eq!(place.handshakes(), handshakes + 1);
    client.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_resumes_from_the_background_at_any_stage_of_connecting() {
    let net = Net::new(&World::new());
    let edge = net.edge("edge", 40).0;
    for ms in 0..120 {
        let client = Client::start(client_of(&net, &[&edge], ms)).unwrap();
        sleep(Duration::from_millis(ms)).await;
        client.background().await;
        client.foreground().await.unwrap();
        let opened = timeout(Duration::from_secs(1), client.opened()).await;
        assert_eq!(opened, Ok(Ok(())), "after {ms} ms");
        client.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_never_connected_can_suspend_and_close() {
    let world = World::new();
    let net = Net::new(&world);
    let (edge, place) = net.edge("edge", 100);
    place.set(Admission::Silent);
    let client = Client::start(client_of(&net, &[&edge], 1)).unwrap();
    sleep(Duration::from_secs(10)).await;
    client.background().await;
    let handshakes = place.handshakes();
    sleep(Duration::from_secs(600)).await;
    assert_eq!(place.handshakes(), handshakes);
    client.close().await;
    assert_eq!(*client.state().borrow(), State::Closed(CloseReason::Local));
}

/// An entry counts as processed once the application polls for the next one; until then, a crash would redeliver it.
#[tokio::test(start_paused = true)]
async fn the_saved_position_excludes_the_entry_that_is_being_processed() {
    let (world, (group, channel)) = (World::new(), names());
    let net = Net::new(&world);
    let edge = net.edge("edge", 10).0;
    let store = Arc::new(MemoryStore::default());
    let mut config = client_of(&net, &[&edge], 1);
    config.store = store.clone();
    let client = Client::connect(config).await.unwrap();
    let mut entries = client.subscribe(&group, &channel, From::Head).await.unwrap();
    world.append(&group, &channel, 5, 10);
    let kept = || {
        store
            .load()
            .unwrap()
            .positions
            .first()
            .map(|place| place.position.seq)
    };
    take(&mut entries, 3).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(kept(), Some(Seq(2)), "the third entry is still being processed");
    // Progress is saved however slow the application is.
    sleep(Duration::from_secs(600)).await;
    take(&mut entries, 1).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(kept(), Some(Seq(3)));
    client.close().await;
    assert_eq!(kept(), Some(Seq(4)), "closed on purpose");
}
