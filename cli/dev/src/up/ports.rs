//! Port allocation for `up`. Ports persist across restarts because clients know them; one taken by another program is replaced.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use rustix::process::{Pid, test_kill_process};
use throng_admin::cluster_file::ClusterFile;
use throng_output::failure::Failure;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep};

use super::layout::{self, Layout, LockedDir, Process};

/// The range to allocate from: below the ephemeral ports, which any program may get later, and above those of most services.
pub(super) const PORT_RANGE: RangeInclusive<u16> = 20_000..=29_999;

/// The file with Linux's ephemeral port range, which is configurable.
const EPHEMERAL_RANGE_FILE: &str = "/proc/sys/net/ipv4/ip_local_port_range";

/// The maximum number of ports to try before the search fails.
const ATTEMPTS_MAX: usize = 1_000;

/// How long the children of a killed `up` may take to exit.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// The polling interval while waiting for the children of a killed `up` to exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Finds a loopback port that is free for both UDP and TCP, and not in `used`.
pub fn find_free(used: &[SocketAddr]) -> Result<SocketAddr, Failure> {
    let avoidable = fs::read_to_string(EPHEMERAL_RANGE_FILE).map_or(true, |text| is_disjoint_range(&text));
    let mut last = None;
    for _ in 0..ATTEMPTS_MAX {
        let port = match avoidable {
            true => rand::rng().random_range(PORT_RANGE),
            // Our range overlaps the ephemeral ports, so let the kernel choose.
            false => 0,
        };
        match free_at(port) {
            Ok(addr) if !used.contains(&addr) => return Ok(addr),
            Ok(_) => {}
            Err(error) => last = Some(error),
        }
    }
    let reason = last.map_or_else(String::new, |error| format!(": {error}"));
    Err(Failure::new(
        format!("no free port was found{reason}"),
        "127.0.0.1",
        "close some programs and try again",
    ))
}

/// Whether an ephemeral port range such as `32768 60999` is disjoint from ours. Unparsable text counts as disjoint.
fn is_disjoint_range(text: &str) -> bool {
    let mut bounds = text.split_whitespace().map(str::parse::<u16>);
    match (bounds.next(), bounds.next()) {
        (Some(Ok(first)), Some(Ok(last))) => last < *PORT_RANGE.start() || first > *PORT_RANGE.end(),
        _ => true,
    }
}

fn free_at(port: u16) -> io::Result<SocketAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    let addr = socket.local_addr()?;
    TcpListener::bind(addr).map(|_| addr)
}

/// Reserves the ports of a cluster until it is dropped, so that another `up` does not pick one while its server is starting.
#[derive(Debug)]
pub struct Reservation {
    _udp: Vec<UdpSocket>,
    _tcp: Vec<TcpSocket>,
}

/// Binds each port for the protocol (UDP or TCP) that its server does not use, since [`find_free`] picks only ports that are free for both.
/// A failed bind is ignored: another program then holds the port, which keeps [`find_free`] from picking it just as well.
pub fn reserve(layout: &Layout) -> Reservation {
    let mut udp = Vec::new();
    let mut tcp = Vec::new();
    for (port, addr) in layout.processes().flat_map(|(_, process)| ports(process)) {
        match port {
            Port::Cluster => tcp.extend(reserve_tcp(addr)),
            Port::Observe | Port::ServerApi | Port::WebSocket => udp.extend(UdpSocket::bind(addr)),
        }
    }
    udp.extend(layout.own_addresses().flat_map(UdpSocket::bind));
    Reservation { _udp: udp, _tcp: tcp }
}

/// Binds a TCP port without listening, so connections to it are refused.
fn reserve_tcp(addr: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    socket.bind(addr)?;
    Ok(socket)
}

/// Replaces the ports that other programs have taken, and returns a line to print for each.
pub async fn reassign_in_use(locked: &mut LockedDir) -> Result<Vec<String>, Failure> {
    let deadline = Instant::now() + TAKEOVER_TIMEOUT;
    let is_in_use = |locked: &LockedDir| {
        locked
            .layout
            .processes()
            .any(|(_, process)| !ports_in_use(process).is_empty())
    };
    while is_in_use(locked) && has_predecessor(locked) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    let mut used = locked.layout.addresses();
    let mut lines = Vec::new();
    for (name, process) in locked.layout.processes_mut() {
        for (port, old) in ports_in_use(process) {
            let new = find_free(&used)?;
            used.push(new);
            let slot = match port {
                Port::Cluster => &mut process.addr,
                Port::Observe => &mut process.observe,
                Port::ServerApi => process.server_api.get_or_insert(new),
                Port::WebSocket => process.web_socket.get_or_insert(new),
            };
            *slot = new;
            lines.push(format!(
                "{old} is in use by another program ({}): {name} uses {new} instead",
                port.protocol()
            ));
        }
    }
    let page = locked.layout.page.as_mut().map(|page| &mut page.addr);
    for (name, addr) in [
        ("the web page", page),
        ("the file server", locked.layout.files.as_mut()),
    ] {
        if let Some(addr) = addr.filter(|addr| Port::Observe.is_in_use(**addr)) {
            let new = find_free(&used)?;
            used.push(new);
            let old = std::mem::replace(addr, new);
            lines.push(format!(
                "{old} is in use by another program (TCP): {name} uses {new} instead"
            ));
        }
    }
    if !lines.is_empty() {
        layout::store(&locked.dir, &locked.layout)?;
    }
    Ok(lines)
}

/// The purpose of a listen port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Port {
    Cluster,
    Observe,
    ServerApi,
    WebSocket,
}

impl Port {
    fn protocol(self) -> &'static str {
        match self {
            Self::Cluster => "UDP",
            Self::Observe | Self::ServerApi | Self::WebSocket => "TCP",
        }
    }

    fn is_in_use(self, addr: SocketAddr) -> bool {
        let bound = match self {
            Self::Cluster => UdpSocket::bind(addr).map(drop),
            Self::Observe | Self::ServerApi | Self::WebSocket => TcpListener::bind(addr).map(drop),
        };
        // Any other error is left for the node to report when it binds the port.
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    }
}

fn ports(process: &Process) -> impl Iterator<Item = (Port, SocketAddr)> + use<> {
    let ports = [
        (Port::Cluster, Some(process.addr)),
        (Port::Observe, Some(process.observe)),
        (Port::ServerApi, process.server_api),
        (Port::WebSocket, process.web_socket),
    ];
    let ports = ports.into_iter();
    ports.filter_map(|(port, addr)| addr.map(|addr| (port, addr)))
}

/// The ports of a process that are currently in use.
fn ports_in_use(process: &Process) -> Vec<(Port, SocketAddr)> {
    let ports = ports(process);
    ports.filter(|(port, addr)| port.is_in_use(*addr)).collect()
}

/// Whether a child of an earlier `up` in this directory is still running.
fn has_predecessor(locked: &LockedDir) -> bool {
    let pids = ClusterFile::read(&locked.dir).map_or_else(|_| Vec::new(), |file| file.nodes);
    let mut pids = pids
        .iter()
        .filter_map(|node| Pid::from_raw(i32::try_from(node.pid?).ok()?));
    pids.any(|pid| test_kill_process(pid).is_ok())
}

/// Held by tests that start a process or close and reuse ports. A child has copies of all sockets between its fork and its exec.
#[cfg(test)]
pub(super) static NO_FORK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlap_with_the_ephemeral_port_range_is_detected() {
        assert!(is_disjoint_range("32768\t60999\n"));
        assert!(is_disjoint_range("1024 19999"));
        assert!(!is_disjoint_range("1024\t65535\n"));
        assert!(!is_disjoint_range("29999 65535"));
    }

    #[test]
    fn the_ports_of_a_stopped_process_stay_reserved() {
        let _no_fork = NO_FORK.blocking_lock();
        let dir = tempfile::tempdir().expect("a folder");
        let locked = layout::acquire(dir.path(), layout::Size::new(1, 1), false).expect("held");
        let reservation = reserve(&locked.layout);
        for (name, process) in locked.layout.processes() {
            assert_eq!(ports_in_use(process), [], "{name} finds its own ports taken");
        }
        // Those of the two nodes, of the web page and of the file server.
        let all = locked.layout.addresses();
        assert_eq!(all.len(), 8);
        for addr in &all {
            assert!(free_at(addr.port()).is_err(), "{addr} is given away");
        }
        drop(reservation);
        assert!(all.iter().all(|addr| free_at(addr.port()).is_ok()));
    }

    #[tokio::test]
    async fn only_ports_that_another_program_has_taken_are_replaced() {
        let _no_fork = NO_FORK.lock().await;
        let dir = tempfile::tempdir().expect("a folder");
        let mut locked = layout::acquire(dir.path(), layout::Size::new(1, 1), false).expect("held");
        assert_eq!(reassign_in_use(&mut locked).await, Ok(Vec::new()));
        let before = locked.layout.clone();
        let edge = UdpSocket::bind(before.edges[0].addr).expect("free");
        let api = TcpListener::bind(before.cores[0].server_api.expect("one")).expect("free");
        // `observe` is a TCP port, so a UDP socket with the same port number does not conflict with it.
        let _udp = UdpSocket::bind(before.edges[0].observe).expect("free");
        let lines = reassign_in_use(&mut locked).await.expect("settled");
        assert_eq!(lines.len(), 2, "{lines:?}");
        let moved = &locked.layout.edges[0];
        assert!(lines[1].starts_with(&edge.local_addr().expect("bound").to_string()));
        assert!(lines[1].contains("UDP") && lines[1].contains(&moved.addr.to_string()));
        assert_ne!(moved.addr, before.edges[0].addr);
        assert_eq!(moved.observe, before.edges[0].observe);
        assert_ne!(locked.layout.cores[0].server_api, api.local_addr().ok());
        assert_eq!(locked.layout.cores[0].addr, before.cores[0].addr);
        let after = locked.layout.clone();
        drop(locked);
        assert_eq!(
            layout::acquire(dir.path(), layout::Size::new(1, 1), false)
                .expect("held")
                .layout,
            after
        );
    }
}
