//! Direct chats, blocks and the inbox.

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{AnnotatedEntry, Client, InboxEvent, InboxStart, RequestError};

use crate::json::{self, Arguments};

/// Executes a request about direct chats, blocks or the inbox. Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    Ok(Some(match request.text("op") {
        "open_direct" => {
            let (group, channel) = client.open_direct(&request.user()?).await?;
            json!({"group": group.as_str(), "channel": channel.as_str()})
        }
        "block" => client.block(&request.user()?).await?.into(),
        "unblock" => client.unblock(&request.user()?).await?.into(),
        "blocked" => json::names(&client.blocked().await?),
        "inbox" => follow(client, request).await?.into(),
        _ => return Ok(None),
    }))
}

async fn follow(client: &Client, request: Arguments<'_>) -> Result<(), RequestError> {
    let start = match request.optional("cursor") {
        Some(cursor) => InboxStart::After(cursor.parse()?),
        None if request.flag("from_beginning") => InboxStart::Beginning,
        None => InboxStart::Now,
    };
    let (mut inbox, name) = (client.inbox(start).await?, request.0["name"].clone());
    tokio::spawn(async move {
        while let Ok(event) = inbox.next().await {
            let mut line = match event {
                InboxEvent::Entry {
                    group,
                    channel,
                    epoch,
                    entry,
                    annotations,
                    ..
                } => {
                    let entry = json::entry(&AnnotatedEntry::new(epoch, entry, annotations));
                    json!({"event": "inbox_entry", "group": group, "channel": channel, "entry": entry})
                }
                InboxEvent::Cursor(cursor) => json!({"event": "inbox_cursor", "cursor": cursor.to_string()}),
                InboxEvent::Ended {
                    group,
                    channel,
                    uncapped,
                    ..
                } => {
                    json!({"event": "inbox_ended", "group": group, "channel": channel, "uncapped": uncapped})
                }
                InboxEvent::Gone { group, channel, .. } => {
                    json!({"event": "inbox_gone", "group": group, "channel": channel})
                }
                _ => continue,
            };
            line["inbox"] = name.clone();
            println!("{line}");
        }
    });
    Ok(())
}
