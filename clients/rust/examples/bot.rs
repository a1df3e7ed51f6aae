//! A bot that prints a channel, and answers every message that mentions it.
//!
//! `cargo run -p throng-client --example bot -- CLUSTER_JSON_PATH TOKEN GROUP CHANNEL`

use std::{error::Error, path::Path, sync::Arc};

use throng_client::{
    AnnotatedEntry, ChannelId, Client, ClientConfig, DeviceId, EntryKind, From, GroupId, OutgoingMessage,
    RequestError, StaticToken, Trust, Update, UserId,
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [cluster, token, group, channel] = &args[..] else {
        return Err("usage: bot CLUSTER_JSON_PATH TOKEN GROUP CHANNEL".into());
    };
    let (group, channel) = (GroupId::new(group)?, ChannelId::new(channel)?);

    let cluster: serde_json::Value = serde_json::from_slice(&std::fs::read(cluster)?)?;
    // The URLs are for networks that block UDP.
    let lists = ["edges", "web_sockets"].map(|key| cluster[key].as_array());
    let edges = lists.into_iter().flatten().flatten();
    let edges = edges
        .filter_map(|edge| edge.as_str().map(str::to_owned))
        .collect();
    let trust = match cluster["ca_cert"].as_str() {
        Some(ca) => Trust::ca_file(Path::new(ca))?,
        None => Trust::system()?,
    };
    let token = Arc::new(StaticToken(token.clone()));
    let client = Client::connect(ClientConfig::new(edges, trust, token, DeviceId::new("bot")?)).await?;
    let (me, _) = client.user().ok_or("no session")?;

    client.join(&group).await?;
    let mut signals = client.signals();
    let mut updates = client.subscribe(&group, &channel, From::Head).await?;
    println!("listening as {me}");
    loop {
        tokio::select! {
            update = updates.recv_annotated() => match update {
                Some(Update::Entry { entry, .. }) => {
                    // A failed answer, as to a message that was recalled meanwhile, does not stop the bot.
                    if let Err(error) = on_entry(&client, &me, &group, &channel, &entry).await {
                        eprintln!("{error}");
                    }
                }
                Some(gap) => eprintln!("missed {gap:?}"),
                None => break,
            },
            Some(signal) = signals.recv() => {
                if signal.is_typing() && signal.sender != me {
                    println!("{} is typing", display_name(&client, &signal.sender).await);
                }
            }
        }
    }
    updates
        .ended()
        .map_or(Ok(()), |reason| Err(reason.clone().into()))
}

async fn on_entry(
    client: &Client,
    me: &UserId,
    group: &GroupId,
    channel: &ChannelId,
    received: &AnnotatedEntry,
) -> Result<(), RequestError> {
    let (entry, annotations) = (&received.entry, &received.annotations);
    if entry.kind != EntryKind::Message.number() || entry.hole != 0 {
        // New counts arrive as a change to their message.
        for (reaction, count) in &annotations.reactions.counts {
            println!("Message {} has {count} {reaction}", entry.target);
        }
        return Ok(());
    }
    // A system message has the app's name, which a user may have too.
    if entry.sender_number.0 == 0 {
        println!("System: {}", String::from_utf8_lossy(&entry.body));
        return Ok(());
    }
    let name = display_name(client, &entry.sender).await;
    println!("{name}: {}", String::from_utf8_lossy(&entry.body));
    if let Some(root) = annotations.thread_root {
        println!("  in the thread of message {root}");
    }
    for file in &annotations.attachments {
        println!("  attached: {} ({} bytes)", file.name, file.size);
    }

    let options = entry.qualities.as_ref();
    if entry.sender == *me || !options.is_some_and(|options| options.mentions.users.contains(me)) {
        return Ok(());
    }
    client
        .add_reaction(group, channel, received.position(), "👍")
        .await?;
    client.typing(group, channel).await?;
    let reply = OutgoingMessage::new(format!("Hello, {name}!"))
        .quote(received.position())
        .mention_users([entry.sender.clone()]);
    client.send_message(group, channel, reply).await?;
    Ok(())
}

/// The SDK caches profiles, so this rarely needs the network.
async fn display_name(client: &Client, user: &UserId) -> String {
    match client.profile(user).await {
        Ok(Some(profile)) if !profile.display_name.is_empty() => profile.display_name,
        _ => user.to_string(),
    }
}
