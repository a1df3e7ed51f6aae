//! A phone that changes networks and goes into the background. A NAT-like proxy forwards its packets to a real edge.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use throng_client::{Client, State, Subscription};
use throng_cluster::phone::{self, Orders};
use throng_tools::assert_timed;
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::START;
use crate::support::{App, Room, TempCluster};

/// The limit on the time until the next message: for the median of ten address changes, and for the return to the foreground.
/// Checked only with `THRONG_TIMED=1`.
const MOVED: Duration = Duration::from_secs(1);
/// How long a phone in the background is watched.
const WATCHED: Duration = Duration::from_secs(3);
/// The number of consecutive [`STEP`]s without a packet (2 s in total) after which a closed connection counts as silent.
/// Counting steps keeps a stall of the machine from being mistaken for a long silence.
const SILENT_STEPS: u32 = 20;
const STEP: Duration = Duration::from_millis(100);
/// Larger than any UDP packet.
const PACKET_BYTES: usize = 65_536;

/// A UDP proxy between phones and an edge.
struct Network {
    addr: SocketAddr,
    /// The number of packets from phones.
    sent: Arc<AtomicU64>,
    /// Notified at each of those packets.
    traffic: Arc<Notify>,
    /// Drops packets from a new address until it begins a handshake, like a load balancer that tracks connections by address.
    /// This prevents connection migration.
    blocks_migration: Arc<AtomicBool>,
    _passing: JoinSet<()>,
}

impl Network {
    async fn to(edge: SocketAddr) -> Self {
        let front = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a socket"));
        let addr = front.local_addr().expect("bound");
        let (sent, blocks_migration) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let mut passing = JoinSet::new();
        let (counted, strict) = (Arc::clone(&sent), Arc::clone(&blocks_migration));
        let traffic = Arc::new(Notify::new());
        let passed = Arc::clone(&traffic);
        passing.spawn(async move {
            let mut upstreams: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
            let mut back = JoinSet::new();
            let mut packet = vec![0; PACKET_BYTES];
            while let Ok((length, phone)) = front.recv_from(&mut packet).await {
                counted.fetch_add(1, Ordering::SeqCst);
                passed.notify_one();
                // Handshake packets have a long header (RFC 9000, section 17.2).
                let begins = packet[0] & 0x80 != 0;
                let upstream = match upstreams.entry(phone) {
                    Entry::Occupied(upstream) => upstream.into_mut(),
                    Entry::Vacant(_) if !begins && strict.load(Ordering::SeqCst) => continue,
                    Entry::Vacant(free) => {
                        let upstream = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
                        upstream.connect(edge).await.expect("connected");
                        let upstream = Arc::new(upstream);
                        back.spawn(pass_back(Arc::clone(&upstream), Arc::clone(&front), phone));
                        free.insert(upstream)
                    }
                };
                // Errors are ignored: the phone detects a dead edge by its timeout.
                let _ = upstream.send(&packet[..length]).await;
            }
        });
        Self {
            addr,
            sent,
            traffic,
            blocks_migration,
            _passing: passing,
        }
    }

    /// Waits until phones have stopped sending. QUIC answers each late packet of a closed connection (RFC 9000, section 10.2.1).
    async fn silent(&self) {
        let silence = async {
            let mut steps = 0;
            while steps < SILENT_STEPS {
                let is_silent = timeout(STEP, self.traffic.notified()).await.is_err();
                steps = if is_silent { steps + 1 } else { 0 };
            }
        };
        timeout(START, silence).await.expect("the phone stops sending");
    }
}

async fn pass_back(upstream: Arc<UdpSocket>, front: Arc<UdpSocket>, phone: SocketAddr) {
    let mut packet = vec![0; PACKET_BYTES];
    loop {
        if let Ok(length) = upstream.recv(&mut packet).await {
            let _ = front.send_to(&packet[..length], phone).await;
        }
    }
}

/// The ordinal of the phone's connection.
async fn connection(phone: &Client) -> u32 {
    let mut states = phone.state();
    let open = states.wait_for(|state| matches!(state, State::Open { .. }));
    match *timeout(START, open).await.expect("in time").expect("a state") {
        State::Open { connection, .. } => connection,
        _ => unreachable!("it is open"),
    }
}

/// Moves the phone to a new address ten times. Returns the median time until the next message, and the number of new connections.
async fn moved(phone: &Client, entries: &mut Subscription, sender: &Client, hall: &Room) -> (Duration, u32) {
    let (mut took, before) = (Vec::new(), connection(phone).await);
    for turn in 0..10 {
        let began = Instant::now();
        phone.rebind().await.expect("another socket");
        let ack = sender.send(&hall.group, &hall.channel, format!("message {turn}"));
        let ack = ack.await.expect("stored");
        let entry = timeout(START, entries.recv()).await.expect("in time");
        assert_eq!(entry.expect("it goes on").id, ack.id);
        took.push(began.elapsed());
    }
    took.sort();
    eprintln!("from another address to the next message: {took:?}");
    (took[took.len() / 2], connection(phone).await - before)
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_flow_within_a_second_of_a_new_network_and_nothing_is_sent_in_the_background() {
    let cluster = TempCluster::up(1);
    let sender = cluster.connect("ann", 0).await;
    let mut app = App::install(&cluster, "bob", "phone");
    let network = Network::to(app.edge()).await;
    app.go_through(network.addr);
    let phone = app.start();
    let hall = Room::create("town", &sender, &[&phone]).await;
    let mut entries = hall.subscribe(&phone).await;
    let (migrated, connections) = moved(&phone, &mut entries, &sender, &hall).await;
    assert!(connections < 10, "no connection has migrated");
    assert_timed("a migration", migrated, MOVED);
    network.blocks_migration.store(true, Ordering::SeqCst);
    let (resumed, connections) = moved(&phone, &mut entries, &sender, &hall).await;
    assert!(connections > 0, "the network has forced no new connection");
    assert_timed("a resumption", resumed, MOVED);

    phone.background().await;
    network.silent().await;
    let before = network.sent.load(Ordering::SeqCst);
    hall.send(&sender, "while it is away").await;
    // There is no event to wait for, because the test is that nothing is sent.
    tokio::time::sleep(WATCHED).await;
    assert_eq!(network.sent.load(Ordering::SeqCst), before);
    let began = Instant::now();
    phone.foreground().await.expect("back");
    let missed = timeout(START, entries.recv()).await.expect("in time");
    assert_eq!(&missed.expect("it goes on").body[..], b"while it is away");
    assert_timed("the return to the foreground", began.elapsed(), MOVED);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_message_is_lost_or_repeated_in_a_day_of_a_phone() {
    // The phones' apps are further processes of this test.
    std::thread::spawn(phone::run_if_launched)
        .join()
        .expect("no panic");
    if !throng_tools::on_linux("/proc") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let this_test = "phone::no_message_is_lost_or_repeated_in_a_day_of_a_phone";
    let orders = Orders {
        binary: crate::throng(),
        seeds: 1..4,
        app_args: ["--exact", this_test, "--nocapture"].map(String::from).to_vec(),
        quick: true,
        dir: dir.path().to_owned(),
    };
    let report = phone::run(&orders).await.expect("the cluster starts");
    assert!(report.violations.is_empty(), "{report:#?}");
}
