//! Threads, pinned messages and read receipts.

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{
    Client, Direction, IndexedPage, Position, ReceiptSharing, Receipts, Seq, ThreadList, UserThread,
};

use crate::json::{self, Arguments};
use crate::streams::{follow_view, print_event};

/// Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    if request.text("op") == "thread_list" {
        tokio::spawn(follow_threads(client.thread_list()));
        return Ok(Some(Value::Null));
    }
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
        "follow_thread" => client.follow_thread(group, channel, root?).await?.into(),
        "unfollow_thread" => client.unfollow_thread(group, channel, root?).await?.into(),
        "mark_thread_read" => {
            let up_to = request.seq("up_to");
            client
                .mark_thread_read(group, channel, root?, up_to)
                .await?
                .into()
        }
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

async fn follow_threads(mut list: ThreadList) {
    let error = loop {
        if let Err(error) = list.changed().await {
            break error;
        }
        let threads: Value = list.threads().iter().map(user_thread).collect();
        let (unread, mentions, badge) = (list.unread(), list.mentions(), list.badge());
        let event = json!({"event": "thread_list", "threads": threads, "unread": unread, "mentions": mentions, "badge": badge});
        println!("{event}");
    };
    println!("{}", json!({"event": "thread_list", "error": error.code_name()}));
}

fn user_thread(thread: &UserThread) -> Value {
    json!({
        "group": thread.group.as_str(),
        "channel": thread.channel.as_str(),
        "root": json::position(thread.root),
        "following": thread.following,
        "last_reply": thread.last_reply.0,
        "last_reply_ms": thread.last_reply_ms,
        "first_unread": thread.first_unread.map(|seq| seq.0),
        "unread": thread.unread,
        "mentions": thread.mentions,
        "badge": thread.badge,
    })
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
