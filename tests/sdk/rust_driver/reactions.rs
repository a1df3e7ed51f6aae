//! Reactions.

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::Client;

use crate::json::{self, Arguments};

/// Executes a request about one reaction to a message. Returns `None` for any other request.
#[expect(deprecated, reason = "the scenario tests the released methods too")]
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let Some(name) = request.optional("reaction") else {
        return Ok(None);
    };
    let ((group, channel), target) = (&request.key()?, request.position("target")?);
    match request.text("op") {
        "add_reaction" => _ = client.add_reaction(group, channel, target, name).await?,
        "remove_reaction" => _ = client.remove_reaction(group, channel, target, name).await?,
        "clear_reaction" => _ = client.clear_reaction(group, channel, target, name).await?,
        "react" => _ = client.react(group, channel, target, name).await?,
        "unreact" => _ = client.unreact(group, channel, target, name).await?,
        "reactors" => {
            let (cursor, limit) = (request.number("cursor"), request.limit()?);
            let page = client
                .reactors(group, channel, target, name, cursor, limit)
                .await?;
            let users = json::names(&page.users);
            return Ok(Some(
                json!({"users": users, "count": page.count, "next": page.next}),
            ));
        }
        _ => return Ok(None),
    }
    Ok(Some(Value::Null))
}
