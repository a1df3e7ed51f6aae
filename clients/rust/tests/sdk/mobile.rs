//! The mobile lifecycle: network changes, the background and a killed process. In most tests, links are simulated and the clock is paused.

use std::sync::atomic::AtomicUsize;

use futures_util::FutureExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{PersistedState, Place, StartOptions, StoreError, TokenError};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout};

use super::failover::client_of;
use super::net::{Admission, Net, TestEdge};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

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
    let fetches = Arc::new(AtomicUsize::new(0));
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

/// A store that keeps nothing, and counts the clients that have resumed it.
#[derive(Debug, Default)]
struct Leases(AtomicUsize);

impl LocalStore for Leases {
    fn load(&self) -> Result<PersistedState, StoreError> {
        Ok(PersistedState::default())
    }

    fn save_send(&self, _: &StoredSend) -> Result<(), StoreError> {
        Ok(())
    }

    fn remove_send(&self, _: &GroupId, _: &ChannelId, _: ClientMessageId) -> Result<(), StoreError> {
        Ok(())
    }

    fn save_position(&self, _: &Place) -> Result<(), StoreError> {
        Ok(())
    }

    fn resume(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }

    fn suspend(&self) -> Result<(), StoreError> {
        self.0.fetch_sub(1, Ordering::SeqCst);
        Ok(())
    }
}

/// A client that has started in the background, with one edge.
struct Phone {
    client: Client,
    world: Arc<World>,
    edge: Arc<TestEdge>,
    leases: Arc<Leases>,
}

impl Phone {
    fn new(world: &Arc<World>, seed: u64) -> Self {
        let (net, leases) = (Net::new(world), Arc::new(Leases::default()));
        let (address, edge) = net.edge("edge", 100);
        let mut config = client_of(&net, &[&address], seed);
        (config.store, config.request_deadline) = (leases.clone(), 10_000 * SECOND);
        let client = Client::start_with(config, StartOptions::default().in_background(true));
        Self {
            client: client.unwrap(),
            world: world.clone(),
            edge,
            leases,
        }
    }

    /// Whether it has a session, and whether it holds the store.
    fn holds(&self) -> (bool, bool) {
        (
            self.client.transport().is_some(),
            self.leases.0.load(Ordering::SeqCst) > 0,
        )
    }
}

/// Sends a message without waiting for its ack.
fn write(client: &Client) {
    let (group, channel) = names();
    assert!(client.send(&group, &channel, "hello").now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn pending_messages_delay_a_suspension_for_at_most_five_seconds() {
    let (phone, (group, channel)) = (Phone::new(&World::new(), 1), names());
    let client = &phone.client;
    let background_ms = async || {
        client.foreground().await.unwrap();
        write(client);
        let began = Instant::now();
        client.background().await;
        assert_eq!(phone.holds(), (false, false));
        began.elapsed().as_millis()
    };
    assert!(background_ms().await < 1_000);
    assert_eq!(
        phone.world.log(&group, &channel).len(),
        1,
        "the connection was finished"
    );
    phone.edge.kill();
    assert!((5_000..6_000).contains(&background_ms().await));
    client.set_network_available(false).await;
    assert_eq!(background_ms().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_flush_holds_the_connection_until_it_ends_and_the_foreground_outlasts_it() {
    let phone = Phone::new(&World::new(), 1);
    let client = &phone.client;
    assert_eq!(phone.holds(), (false, false));
    assert_eq!(
        (client.flush(Duration::MAX).await, phone.edge.handshakes()),
        (0, 0)
    );
    write(client);
    // Neither the end of another flush nor a call of `background` ends the longer flush.
    let flushed = tokio::join!(
        client.flush(SECOND / 100),
        client.flush(60 * SECOND),
        client.background()
    );
    assert_eq!((flushed, phone.holds()), ((1, 0, ()), (false, false)));

    write(client);
    let (left, _) = tokio::join!(client.flush(60 * SECOND), client.foreground());
    assert_eq!((left, phone.holds()), (0, (true, true)));

    client.background().await;
    phone.edge.kill();
    write(client);
    assert_eq!((client.flush(SECOND).await, phone.holds()), (1, (false, false)));
    assert!(timeout(SECOND, client.flush(600 * SECOND)).await.is_err());
    sleep(SECOND / 100).await;
    assert_eq!(phone.holds(), (false, false), "a dropped flush holds nothing");
    let (left, ()) = tokio::join!(client.flush(600 * SECOND), client.close());
    assert_eq!(
        (left, client.flush(SECOND).await, phone.holds()),
        (1, 1, (false, false))
    );
}

#[tokio::test(start_paused = true)]
async fn overlapping_and_dropped_lifecycle_calls_end_in_the_state_of_the_last_ones() {
    for seed in 0..100 {
        let (phone, mut random) = (Phone::new(&World::new(), seed), StdRng::seed_from_u64(seed));
        let (mut is_foreground, mut has_network, mut written) = (false, true, 0);
        let mut calls = Vec::new();
        for _ in 0..12 {
            let (client, choice) = (&phone.client, random.random_range(0..8));
            let mut call = match choice {
                0 => client.foreground().map(Result::unwrap).boxed(),
                1 | 2 => client.background().boxed(),
                3 => client.set_network_available(!has_network).boxed(),
                4 => client.rebind().map(Result::unwrap).boxed(),
                5 => client.flush(SECOND * random.random_range(0..3)).map(drop).boxed(),
                _ => async { write(client) }.boxed(),
            };
            is_foreground = choice == 0 || is_foreground && choice > 2;
            has_network ^= choice == 3;
            written += usize::from(choice > 5);
            if (&mut call).now_or_never().is_none() && random.random_bool(0.7) {
                calls.push(call);
            }
            sleep(Duration::from_millis(
                [0, 0, 30, 150, 700][random.random_range(0..5)],
            ))
            .await;
        }
        let answered = timeout(10 * SECOND, futures_util::future::join_all(calls)).await;
        assert!(answered.is_ok(), "seed {seed}");
        sleep(10 * SECOND).await;
        let (is_online, handshakes) = (is_foreground && has_network, phone.edge.handshakes());
        assert_eq!(phone.holds(), (is_online, is_foreground), "seed {seed}");
        sleep(600 * SECOND).await;
        let traffic = (phone.world.sessions() > 0, phone.edge.handshakes());
        assert_eq!(traffic, (is_online, handshakes), "seed {seed}");
        phone.client.set_network_available(true).await;
        assert_eq!(phone.client.flush(5 * SECOND).await, 0, "seed {seed}");
        assert_eq!(
            phone.world.log(&names().0, &names().1).len(),
            written,
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn after_30_s_of_silence_any_minute_costs_under_50_kb_and_recovery_takes_seconds() {
    let world = World::new();
    for seed in 0..24 {
        let net = Net::new(&world);
        let (mut addresses, edges): (Vec<_>, Vec<_>) =
            (0..=1 + seed % 8).map(|_| net.edge("edge", 40)).unzip();
        addresses[0] = format!("wss://{}/", addresses[0]);
        let mut config = client_of(&net, &addresses.iter().collect::<Vec<_>>(), seed);
        config.request_deadline = 1_000 * SECOND;
        let client = Client::start(config).unwrap();
        if seed % 4 > 0 {
            client.opened().await.unwrap();
        }
        edges.iter().for_each(|edge| edge.kill());
        // With IPv6 headers. TCP's handshake and a ClientHello take less than 1 KB.
        let bytes = || {
            edges[0].handshakes() * 1_000
                + edges[1..]
                    .iter()
                    .map(|edge| edge.unanswered() * 1_248)
                    .sum::<usize>()
        };
        let mut sent = Vec::new();
        for second in 0..240 {
            if second == seed * 2 {
                write(&client);
            }
            sent.push(bytes());
            sleep(SECOND).await;
        }
        let most = sent[30..].windows(61).map(|minute| minute[60] - minute[0]).max();
        assert!(most < Some(50_000), "seed {seed}: {most:?}");
        edges.iter().for_each(|edge| edge.set(Admission::Open));
        let patience = if seed % 3 == 0 {
            client.rebind().await.map(|()| SECOND).unwrap()
        } else {
            6 * SECOND
        };
        assert_eq!(client.flush(patience).await, 0, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_started_client_backs_off_from_a_failing_token_source_and_outlasts_it() {
    let (mut config, fetches) = (failover::simulated(&World::new()), Arc::new(AtomicUsize::new(0)));
    let (counted, back_at) = (fetches.clone(), Instant::now() + 600 * SECOND);
    let failure = CloseReason::Token(TokenError("503".to_owned()));
    config.tokens = throng_client::token_fn(move || {
        counted.fetch_add(1, Ordering::SeqCst);
        let token = (Instant::now() > back_at).then(|| TOKEN.to_owned());
        std::future::ready(token.ok_or_else(|| TokenError("503".to_owned())))
    });
    let refused = timeout(SECOND, Client::connect(config.clone())).await.unwrap();
    assert_eq!(refused.unwrap_err(), ConnectError::Closed(failure.clone()));
    let client = Client::start(config).unwrap();
    assert_eq!(timeout(SECOND, client.opened()).await, Ok(Err(failure)));
    tokio::time::sleep_until(back_at).await;
    assert!(fetches.load(Ordering::SeqCst) < 150, "{fetches:?}");
    assert_eq!(timeout(31 * SECOND, client.opened()).await, Ok(Ok(())));
}

#[tokio::test(start_paused = true)]
async fn an_expired_token_closes_the_client_only_if_its_source_cannot_renew_it() {
    let net = Net::new(&World::new());
    let (address, edge) = net.edge("edge", 20);
    for is_fixed in [false, true] {
        let mut config = client_of(&net, &[&address], 1);
        if !is_fixed {
            config.tokens = throng_client::token_fn(|| std::future::ready(Ok(TOKEN.to_owned())));
        }
        let client = Client::connect(config).await.unwrap();
        edge.set(Admission::TokenExpired);
        client.drop_connection().await;
        sleep(3_600 * SECOND).await;
        edge.set(Admission::Open);
        let code = client.opened().await.err().map(|reason| reason.code_name());
        assert_eq!(code, is_fixed.then_some("token_expired"));
    }
}

/// Over real sockets. The edge's UDP port and the proxy never respond.
#[tokio::test]
async fn a_suspension_closes_the_udp_socket_and_the_connection_to_the_proxy() {
    let udp = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let tcp = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let edges = vec![
        udp.local_addr().unwrap().to_string(),
        "wss://edge.invalid/".to_owned(),
    ];
    let proxy = format!("http://ann:secret@{}", tcp.local_addr().unwrap());
    let options = StartOptions::default().proxy(proxy.parse().unwrap());
    let client = Client::start_with(config(&World::new(), edges), options).unwrap();
    let (_, from) = udp.recv_from(&mut [0; 1_500]).await.unwrap();
    let (mut tunnel, _) = tcp.accept().await.unwrap();
    tunnel.peek(&mut [0]).await.unwrap();
    client.background().await;
    std::net::UdpSocket::bind(from).expect("the port is free");
    let mut request = String::new();
    tunnel.read_to_string(&mut request).await.unwrap();
    let expected = "CONNECT edge.invalid:443 HTTP/1.1\r\nHost: edge.invalid:443\r\nProxy-Authorization: Basic YW5uOnNlY3JldA==\r\n\r\n";
    assert_eq!(request, expected);
}
