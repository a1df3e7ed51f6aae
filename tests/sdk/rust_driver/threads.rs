//! Threads, pinned messages and read receipts.

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{Client, Direction, IndexedPage, Position, ReceiptSharing, Receipts, Seq};

use crate::json::{self, Arguments};
use crate::streams::{follow_view, print_event};

/// Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let Ok(key) = request.key() else {
        return Ok(None);
    };
    let (group, channel) = &key.clone();
    let (root, target) = (request.position("root"), request.position("target"));
    let sharing = |of: ReceiptSharing| json!({"enabled": of.enabled, "sharing": of.sharing});
    Ok(Some(match request.text("op") {
        "reply" => {
            let ack = client.reply(group, channel, root?, request.message()?).await?;
            json!({"position": {"epoch": ack.epoch.0, "seq": ack.seq.0}})
        }
        "thread" => {
            let (before, limit) = (request.seq("before"), request.limit()?);
            let read = client.thread(group, channel, root?, before, Direction::Before, limit);
            page(&read.await?)
        }
        "threads" => page(&client.threads(group, channel, Seq(0), 0).await?),
        "thread_view" => follow_view("thread_view", key, client.thread_view(group, channel, root?)?),
        "pin_message" => client.pin_message(group, channel, target?).await?.into(),
        "unpin_message" => client.unpin_message(group, channel, target?).await?.into(),
        "pins" => client
            .pins(group, channel)
            .await?
            .iter()
            .map(json::entry)
            .collect(),
        "pins_view" => follow_view("pins_view", key, client.pins_view(group, channel)?),
        "receipts" => receipts(&client.receipts(group, channel).await?),
        "live_receipts" => {
            let mut live = client.live_receipts(group, channel);
            tokio::spawn(async move {
                while live.changed().await.is_ok() {
                    print_event("receipts", &key, json!({"receipts": receipts(&live.current())}));
                }
            });
            Value::Null
        }
        "share_receipts" => sharing(client.share_receipts(request.flag("sharing")).await?),
        "receipt_sharing" => sharing(client.receipt_sharing().await?),
        _ => return Ok(None),
    }))
}

fn page(page: &IndexedPage) -> Value {
    let messages: Value = page.messages.iter().map(json::entry).collect();
    json!({"messages": messages, "next": page.next.map(|seq| seq.0)})
}

fn receipts(of: &Receipts) -> Value {
    let position = |seq| json::position(Position { epoch: of.epoch, seq });
    let read = of.read.iter();
    read.map(|(user, seq)| (user.as_str(), position(*seq))).collect()
}
