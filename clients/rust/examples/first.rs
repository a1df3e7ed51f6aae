//! Sends a message to a channel, and prints the deliveries up to that message.

use std::{error::Error, path::Path, sync::Arc};

use throng_client::{ChannelId, Client, ClientConfig, DeviceId, From, GroupId, StaticToken, Trust, Update};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [edges, ca, token] = &args[..] else {
        return Err("usage: hello-throng EDGES CA.pem TOKEN".into());
    };
    let (group, channel) = (GroupId::new("lobby")?, ChannelId::new("general")?);

    let trust = Trust::ca_file(Path::new(ca))?;
    let token = Arc::new(StaticToken(token.clone()));
    let edges = edges.split(',').map(str::to_owned).collect();
    let config = ClientConfig::new(edges, trust, token, DeviceId::new("hello")?);
    let client = Client::connect(config).await?; // waits for the session

    client.create_group(&group).await?; // idempotent for its creator
    client.create_channel(&group, &channel).await?;
    let mut updates = client.subscribe(&group, &channel, From::Head).await?;
    let ack = client.send(&group, &channel, "hello").await?; // committed by a quorum and on disk
    while let Some(update) = updates.recv_annotated().await {
        let Update::Entry { entry: received, .. } = update else {
            continue; // a gap
        };
        let (entry, annotations) = (received.entry, received.annotations);
        let text = String::from_utf8_lossy(&entry.body);
        println!("{} {}: {text}", entry.seq, entry.sender);
        for file in annotations.attachments {
            println!("  attached: {}", file.name);
        }
        if entry.seq == ack.seq {
            break;
        }
    }
    client.close().await;
    Ok(())
}
