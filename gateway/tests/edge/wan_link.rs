//! A UDP proxy that simulates a long-distance link between an edge and the core: latency, jitter, optional loss and outages.

use std::net::{SocketAddr, UdpSocket as StdSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, sleep, sleep_until};

/// The round-trip time to another continent.
pub const ROUND_TRIP: Duration = Duration::from_millis(250);

/// On a lossy link, one in this many packets is dropped: 2 %.
const LOST_ONE_IN: usize = 50;

/// The maximum number of packets in flight per direction: far more than these tests send within half a round trip.
const PASSING_MAX: usize = 4_096;

/// The link of an edge to all core nodes.
#[derive(Debug, Default)]
pub struct Link {
    cut: AtomicBool,
    lossy: AtomicBool,
    packets: AtomicUsize,
}

/// The address of the edge or the core node, updated from each packet that it sends.
type SharedAddr = Arc<Mutex<SocketAddr>>;

impl Link {
    /// Starts or ends an outage, during which all packets are dropped.
    pub fn cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::SeqCst);
    }

    /// Turns on packet loss.
    pub fn make_lossy(&self) {
        self.lossy.store(true, Ordering::SeqCst);
    }

    /// Ends the outage after `away`, and returns the time of its end.
    pub async fn return_after(&self, away: Duration) -> Instant {
        sleep(away).await;
        self.cut(false);
        Instant::now()
    }

    /// Starts a proxy for a core node, and returns the address that the edge must dial.
    pub fn front(self: &Arc<Self>, core: &str) -> String {
        let core: SocketAddr = core.parse().unwrap();
        let [front, behind] = [(); 2].map(|()| {
            let socket = StdSocket::bind(("127.0.0.1", 0)).unwrap();
            socket.set_nonblocking(true).unwrap();
            Arc::new(UdpSocket::from_std(socket).unwrap())
        });
        let address = front.local_addr().unwrap();
        // The edge's address is a placeholder until its first packet; the core sends nothing before that.
        let (edge, core): (SharedAddr, SharedAddr) =
            (Arc::new(Mutex::new(address)), Arc::new(Mutex::new(core)));
        let there = (front, edge);
        let back = (behind, core);
        tokio::spawn(Arc::clone(self).carry(there.clone(), back.clone()));
        tokio::spawn(Arc::clone(self).carry(back, there));
        address.to_string()
    }

    /// Forwards packets in one direction, in order, with a delay of half a round trip plus up to 15 ms.
    async fn carry(self: Arc<Self>, from: (Arc<UdpSocket>, SharedAddr), to: (Arc<UdpSocket>, SharedAddr)) {
        let (passing, mut passed) = mpsc::channel::<(Instant, Vec<u8>)>(PASSING_MAX);
        tokio::spawn(async move {
            while let Some((at, packet)) = passed.recv().await {
                sleep_until(at).await;
                let place = *to.1.lock();
                to.0.send_to(&packet, place).await.unwrap();
            }
        });
        let mut packet = vec![0; 65_536];
        while let Ok((length, sender)) = from.0.recv_from(&mut packet).await {
            *from.1.lock() = sender;
            let number = self.packets.fetch_add(1, Ordering::SeqCst);
            let lost = self.lossy.load(Ordering::SeqCst) && number.is_multiple_of(LOST_ONE_IN);
            if lost || self.cut.load(Ordering::SeqCst) {
                continue;
            }
            let jitter = Duration::from_millis(number as u64 * 7 % 16);
            let at = Instant::now() + ROUND_TRIP / 2 + jitter;
            // A full queue drops the packet, as on a real link.
            let _ = passing.try_send((at, packet[..length].to_vec()));
        }
    }
}
