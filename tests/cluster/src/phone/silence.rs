//! The traffic of a client with an unsent message, on a network that swallows every packet.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use throng_client::{ChannelId, Client, ClientConfig, DeviceId, GroupId, OutgoingMessage, StaticToken};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::Report;
use crate::ctl::Ctl;
use crate::sdk;

const BYTES_PER_MINUTE_MAX: u64 = 50_000;

/// The IPv4 and UDP headers of a packet.
const HEADER_BYTES: u64 = 28;

pub(super) async fn check(ctl: &Ctl, report: &RefCell<Report>) -> Result<()> {
    let edge = UdpSocket::bind("127.0.0.1:0").await?;
    let (edges, (_, trust)) = (vec![edge.local_addr()?.to_string()], sdk::reach(&ctl.cluster)?);
    let token = Arc::new(StaticToken(ctl.token("alone")?));
    let client = Client::start(ClientConfig::new(edges, trust, token, DeviceId::new("phone")?))?;
    let (group, channel) = (GroupId::new("family")?, ChannelId::new("hall")?);
    client
        .enqueue(&group, &channel, OutgoingMessage::new("hello?"))
        .await?;
    ensure!(received(&edge, 30).await > 0, "the client does not dial");
    let bytes = received(&edge, 60).await;
    report.borrow_mut().silent_bytes_per_minute = Some(bytes);
    ensure!(
        (1..=BYTES_PER_MINUTE_MAX).contains(&bytes),
        "the client sends {bytes} bytes a minute"
    );
    client.background().await;
    while edge.try_recv(&mut [0]).is_ok() {}
    let bytes = received(&edge, 60).await;
    ensure!(bytes == 0, "a suspended client sends {bytes} bytes a minute");
    Ok(())
}

async fn received(socket: &UdpSocket, seconds: u64) -> u64 {
    let (end, mut bytes, mut packet) = (Instant::now() + Duration::from_secs(seconds), 0, vec![0; 65_536]);
    while let Ok(length) = timeout_at(end, socket.recv(&mut packet)).await {
        bytes += length.map_or(0, |length| length as u64 + HEADER_BYTES);
    }
    bytes
}
