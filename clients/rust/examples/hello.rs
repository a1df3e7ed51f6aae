//! Connects, joins, subscribes, sends, prints the deliveries, closes.
//!
//! `cargo run -p throng-client --example hello -- EDGES CA.pem TOKEN GROUP CHANNEL TEXT`
//!
//! EDGES is `edges` followed by `web_sockets` of `cluster.json`, separated by commas.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use throng_client::{ChannelId, Client, ClientConfig, DeviceId, From, GroupId, StaticToken, Trust, Update};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut args = std::env::args().skip(1);
    let mut next = |name: &str| args.next().with_context(|| format!("argument {name} is missing"));
    let (edges, ca, token) = (next("EDGES")?, next("CA.pem")?, next("TOKEN")?);
    let (group, channel) = (GroupId::new(&next("GROUP")?)?, ChannelId::new(&next("CHANNEL")?)?);
    let text = next("TEXT")?;

    let trust = Trust::ca_file(Path::new(&ca))?;
    let device = DeviceId::new("hello")?;
    let edges = edges.split(',').map(str::to_owned).collect();
    let config = ClientConfig::new(edges, trust, Arc::new(StaticToken(token)), device);
    let client = Client::connect(config).await?;
    client.join(&group).await?;
    let mut updates = client.subscribe(&group, &channel, From::Head).await?;
    let ack = client.send(&group, &channel, text).await?;
    println!("stored as {}", ack.id);
    while let Some(update) = updates.recv_annotated().await {
        let Update::Entry { entry: received, .. } = update else {
            continue;
        };
        let entry = received.entry;
        println!(
            "{} {}: {}",
            entry.seq,
            entry.sender,
            String::from_utf8_lossy(&entry.body)
        );
        if entry.seq == ack.seq {
            break;
        }
    }
    client.close().await;
    Ok(())
}
