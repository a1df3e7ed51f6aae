//! Heap allocations per delivery: an edge must make no more than a server that only writes the same packet, over bare quinn or over the
//! edge's own transport (its carrier).
//!
//! The edge, or a server that only writes, runs on its own thread, whose allocations are counted while messages are sent one by one.
//! The difference between two audience sizes gives the cost per delivery; the cost per message cancels out.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

#[expect(dead_code, reason = "the edge's other tests use more of it")]
#[path = "../edge/client.rs"]
mod client;
#[expect(dead_code, reason = "the edge's other tests use more of it")]
#[path = "../edge/frames.rs"]
mod frames;
#[expect(dead_code, reason = "the edge's other tests use more of it")]
#[path = "../edge/held.rs"]
mod held;
#[path = "../edge/online.rs"]
mod online;
#[path = "../edge/rights.rs"]
mod rights;
#[expect(dead_code, reason = "the edge's other tests use more of it")]
#[path = "../edge/stand_in.rs"]
mod stand_in;
#[path = "../edge/virtual_time.rs"]
mod virtual_time;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use throng_transport::dev_ca::DevCa;
use throng_transport::settings::CLIENT_ACK_DATAGRAMS;
use throng_transport::{
    BindError, ClientEndpoint, FrameWriter, Limits, Link, ServerEndpoint, ServerTls, Trust,
};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

use crate::client::Client;
use crate::stand_in::Edge;

/// The two audience sizes whose allocation counts are subtracted from each other. The first is minimal: CPU contention adds allocations
/// to each delivery, and a larger first audience would subtract that noise too. The second fits into one step of a worker, so that the edge
/// needs one system call per message, like the baseline; each call allocates its headers.
const AUDIENCES: [usize; 2] = [1, 32];
/// The number of messages sent before the measurement, during which lanes open and buffers grow.
const WARM_UP: u64 = 50;
/// The number of messages sent during the measurement.
const MESSAGES: u64 = 200;
const CHANNEL: u64 = 7;
const BODY: [u8; 256] = [b'x'; 256];
/// The tolerance in allocations per delivery, for timers that fire and tables that grow meanwhile.
const NOISE: f64 = 0.25;

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// A server's counts during the measurement.
#[derive(Clone, Copy)]
struct Counted {
    allocations: u64,
    /// Datagrams that its clients sent. The number of QUIC acks depends on the clients, and rises when the machine is busy.
    received: u64,
}

/// The clients' ends of links.
type Links = Arc<Mutex<Vec<Arc<dyn Link>>>>;

fn sent_by(links: &Links) -> Vec<u64> {
    let links = links.lock();
    links.iter().map(|link| link.stats().packets_sent).collect()
}

/// A counter that grows when the client of the link with this index acks.
type Acks<'a> = &'a dyn Fn(usize) -> u64;

/// Waits until each client has acked since `since`. Clients ack immediately after `CLIENT_ACK_DATAGRAMS` datagrams, so the next message
/// finds nothing in flight, as in a quiet channel, regardless of scheduling.
async fn acknowledged(acks: Acks<'_>, since: &mut [u64]) {
    for (link, since) in since.iter_mut().enumerate() {
        // This check must not allocate, because it runs a varying number of times.
        while acks(link) == *since {
            tokio::task::yield_now().await;
        }
        *since = acks(link);
    }
}

/// Counts this thread's allocations while each message is sent with `send` and received by the whole audience.
fn counted(
    runtime: &Runtime,
    audience: usize,
    taken: &mut mpsc::Receiver<()>,
    links: &Links,
    acks: Acks<'_>,
    mut send: impl FnMut(u64),
) -> Counted {
    let mut all = |messages: std::ops::Range<u64>| {
        runtime.block_on(async {
            let mut since: Vec<u64> = (0..audience).map(acks).collect();
            for message in messages {
                send(message);
                for _ in 0..audience {
                    taken.recv().await.unwrap();
                }
                if message.is_multiple_of(u64::from(CLIENT_ACK_DATAGRAMS)) {
                    acknowledged(acks, &mut since).await;
                }
            }
        });
    };
    all(1..1 + WARM_UP);
    let before: u64 = sent_by(links).iter().sum();
    let info = allocation_counter::measure(|| all(1 + WARM_UP..1 + WARM_UP + MESSAGES));
    Counted {
        allocations: info.count_total,
        received: sent_by(links).iter().sum::<u64>() - before,
    }
}

/// Runs the clients on their own thread, so that their allocations are not counted.
fn beside<F: Future<Output = ()> + 'static>(clients: impl FnOnce() -> F + Send + 'static) {
    std::thread::spawn(move || runtime().block_on(clients()));
}

fn of_the_edge(audience: usize) -> Counted {
    let runtime = runtime();
    let edge = Arc::new(runtime.block_on(Edge::with_workers(1)));
    let (ready, mut is_ready) = mpsc::channel(1);
    let (took, mut taken) = mpsc::channel(audience);
    let (edge_of_clients, links) = (Arc::clone(&edge), Links::default());
    let of_clients = Arc::clone(&links);
    beside(move || async move {
        let mut clients = Vec::new();
        for number in 0..audience {
            let mut client = Client::open(&edge_of_clients, &format!("user-{number}")).await;
            client.subscribe(CHANNEL, None).await;
            of_clients.lock().push(Arc::clone(&client.link));
            clients.push(client);
        }
        ready.send(()).await.unwrap();
        let each = clients.into_iter().map(|mut client| {
            let took = took.clone();
            async move {
                // Ends when the receiver of `took` is dropped.
                loop {
                    client.delivery().await;
                    if took.send(()).await.is_err() {
                        return;
                    }
                }
            }
        });
        futures_util::future::join_all(each).await;
    });
    runtime.block_on(is_ready.recv()).unwrap();
    let acks = |link: usize| links.lock()[link].stats().packets_sent;
    counted(&runtime, audience, &mut taken, &links, &acks, |message| {
        edge.core.append(CHANNEL, message, Bytes::from_static(&BODY));
    })
}

type Bind = fn(SocketAddr, &ServerTls, Limits) -> Result<ServerEndpoint, BindError>;

fn of_writes(bind: Bind, audience: usize) -> Counted {
    let runtime = runtime();
    let dir = tempfile::tempdir().unwrap();
    let files = DevCa::open(dir.path()).unwrap().server("edge", &[]).unwrap();
    let tls = ServerTls::load(&files.cert, &files.key).unwrap();
    let local = "127.0.0.1:0".parse().unwrap();
    let server = {
        let _inside = runtime.enter();
        bind(local, &tls, Limits::default()).unwrap()
    };
    let addr = server.local_addr().unwrap();
    let (took, mut taken) = mpsc::channel(audience);
    let links = Links::default();
    let of_clients = Arc::clone(&links);
    beside(move || async move {
        let endpoint = ClientEndpoint::new(&Trust::ca_file(&files.ca).unwrap()).unwrap();
        let mut links = Vec::new();
        for _ in 0..audience {
            links.push(endpoint.connect(addr, "localhost").await.unwrap());
        }
        of_clients.lock().clone_from(&links);
        let each = links.iter().map(|link| read(link, took.clone()));
        futures_util::future::join_all(each).await;
    });
    let mut writers: Vec<(Arc<dyn Link>, FrameWriter)> = runtime.block_on(async {
        let mut writers = Vec::new();
        for _ in 0..audience {
            let handshake = server.accept().await.unwrap();
            let link = handshake.finish(Duration::from_secs(20)).await.unwrap();
            let writer = FrameWriter::new(link.open_uni().await.unwrap());
            writers.push((link, writer));
        }
        writers
    });
    // Unlike an edge, this server writes without yielding first. So it must have received the acks, or its next write overtakes them.
    let accepted: Vec<_> = writers.iter().map(|(link, _)| Arc::clone(link)).collect();
    let acks = |link: usize| accepted[link].stats().bytes_received;
    counted(&runtime, audience, &mut taken, &links, &acks, |_| {
        let frame = Bytes::from_static(&BODY);
        for (_, writer) in &mut writers {
            assert!(writer.try_write(&mut [frame.clone()]).unwrap());
        }
    })
}

/// Notifies `took` of every message on the link's first stream.
async fn read(link: &Arc<dyn Link>, took: mpsc::Sender<()>) {
    let (mut lane, mut buffer) = (link.accept_uni().await.unwrap(), BytesMut::new());
    while let Ok(true) = lane.read(&mut buffer, BODY.len()).await {
        while buffer.len() >= BODY.len() {
            let _ = buffer.split_to(BODY.len());
            if took.send(()).await.is_err() {
                return;
            }
        }
    }
}

/// The cost of one delivery.
struct Delivery {
    allocations: f64,
    received: f64,
}

impl Delivery {
    fn of(count: impl Fn(usize) -> Counted) -> Self {
        let [few, many] = AUDIENCES.map(count);
        let deliveries = (AUDIENCES[1] - AUDIENCES[0]) as f64 * MESSAGES as f64;
        let each = |few: u64, many: u64| (many as f64 - few as f64) / deliveries;
        Self {
            allocations: each(few.allocations, many.allocations),
            received: each(few.received, many.received),
        }
    }

    /// The allocations per delivery, excluding the one that each received datagram causes.
    fn own(&self) -> f64 {
        self.allocations - self.received
    }
}

impl fmt::Display for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:.2} with {:.2} datagrams in",
            self.allocations, self.received
        )
    }
}

#[test]
fn a_delivery_allocates_nothing_beyond_its_packets() {
    let edge = Delivery::of(of_the_edge);
    let carrier = Delivery::of(|audience| of_writes(ServerEndpoint::bind, audience));
    let quinn = Delivery::of(|audience| of_writes(ServerEndpoint::bind_quinn, audience));
    let found =
        format!("allocations per delivery: edge {edge}, its carrier alone {carrier}, bare quinn {quinn}");
    eprintln!("{found}");
    assert!(
        carrier.received > 0.2 && carrier.own() > 0.25,
        "deliveries must cause acks, and be buffered until then: {found}"
    );
    assert!(edge.own() <= carrier.own() + NOISE, "{found}");
    assert!(edge.own() <= quinn.own(), "{found}");
}
