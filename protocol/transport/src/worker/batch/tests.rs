//! Tests of `sendmmsg` on loopback.

use std::net::Ipv6Addr;

use super::*;
use crate::gso::tests::{PATIENCE, bound};

const BYTES: usize = 250;

/// A batch with one slot per segment size, and the datagrams that it must produce.
fn batch_to(to: &std::net::UdpSocket, segments: &[Option<usize>]) -> (Batch, Vec<Vec<u8>>) {
    let (mut batch, mut datagrams) = (Batch::new(), Vec::new());
    for (byte, &segment_size) in (0..).zip(segments) {
        batch.fill(|buffer| {
            buffer.resize(BYTES, byte);
            datagrams.extend(buffer.chunks(segment_size.unwrap_or(BYTES)).map(<[u8]>::to_vec));
            Some(quinn_proto::Transmit {
                destination: to.local_addr().unwrap(),
                ecn: Some(quinn_proto::EcnCodepoint::Ect0),
                size: BYTES,
                segment_size,
                src_ip: None,
            })
        });
    }
    (batch, datagrams)
}

fn expect(socket: &std::net::UdpSocket, datagrams: &[Vec<u8>], source: IpAddr) {
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    for datagram in datagrams {
        let mut buffer = [0; BUFFER];
        let (length, from) = socket.recv_from(&mut buffer).unwrap();
        assert_eq!((&buffer[..length], from.ip()), (&datagram[..], source));
    }
}

#[tokio::test]
async fn a_run_takes_one_system_call() {
    for (local, source) in [
        (IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2])),
        (Ipv6Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()),
    ] {
        let bind = || std::net::UdpSocket::bind((local, 0));
        let (Ok(from), Ok(to)) = (bind(), bind()) else {
            throng_tools::tell(&format!("this machine does not have the address {local}"));
            continue;
        };
        let outlet = SendSocket::new(from).unwrap();
        for source in [None, Some(source)] {
            for segment in [None, (outlet.segments() > 1).then_some(100)] {
                let (batch, datagrams) = batch_to(&to, &[segment; 3]);
                let slots = &batch.slots[..batch.filled];
                assert_eq!(run(slots), 3);
                assert_eq!(linux::send(&outlet.socket.io, slots, source, segment).unwrap(), 3);
                expect(&to, &datagrams, source.unwrap_or(local));
            }
        }
    }
}

#[tokio::test]
async fn mixed_segment_sizes_arrive_in_order_with_and_without_gso() {
    for refuses in [false, true] {
        let outlet = SendSocket::new(bound(refuses)).unwrap();
        let to = bound(false);
        let segments = [Some(100), Some(100), None, None, Some(120), Some(120), Some(100)];
        let (mut batch, datagrams) = batch_to(&to, &segments);
        outlet.socket.io.writable().await.unwrap();
        batch.flush(&outlet).unwrap();
        expect(&to, &datagrams, [127, 0, 0, 1].into());
    }
}

#[tokio::test]
async fn a_rejected_datagram_within_a_run_is_skipped_and_leaves_gso_enabled() {
    let outlet = SendSocket::new(bound(false)).unwrap();
    let to = bound(false);
    let segments = outlet.segments();
    for segment in [None, Some(BYTES / 2)] {
        let (mut batch, mut datagrams) = batch_to(&to, &[segment; 4]);
        // Linux answers `EINVAL`, which `quinn-udp` takes for a lack of GSO.
        batch.slots[1].meta.destination.set_port(0);
        datagrams.retain(|datagram| datagram[0] != 1);
        outlet.socket.io.writable().await.unwrap();
        batch.flush(&outlet).unwrap();
        expect(&to, &datagrams, [127, 0, 0, 1].into());
        assert_eq!(outlet.segments(), segments);
    }
}
