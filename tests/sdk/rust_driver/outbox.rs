//! The outbox.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{Client, ClientMessageId, PendingMessage, SendStatus};

use crate::json::Arguments;

/// Executes a request about the outbox. Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let id = || request.text("id").parse().map(ClientMessageId);
    Ok(Some(match request.text("op") {
        "enqueue" => {
            let (group, channel) = &request.key()?;
            let id = client.enqueue(group, channel, request.message()?).await?;
            json!(id.0.to_string())
        }
        "outbox" => client.outbox().borrow().iter().map(pending).collect(),
        "retry_send" => json!(client.retry_send(id()?).await?),
        "cancel_send" => json!(format!("{:?}", client.cancel_send(id()?).await?)),
        "flush" => {
            let timeout = Duration::from_millis(request.number("timeout_ms").unwrap_or(0));
            json!(client.flush(timeout).await)
        }
        "sign_out_locally" => json!(client.sign_out_locally().await?),
        _ => return Ok(None),
    }))
}

fn pending(message: &PendingMessage) -> Value {
    let (status, code) = match message.status() {
        SendStatus::Failed(error) => ("failed", Some(error.code_name())),
        _ => ("waiting", None),
    };
    let text = String::from_utf8_lossy(message.body());
    json!({"id": message.id().0.to_string(), "text": text, "status": status, "code": code})
}
