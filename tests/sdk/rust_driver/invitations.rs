//! Join policies and invitations.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use throng_client::{Client, Invitation, InvitationOptions, UserId};

use crate::json::Arguments;

/// Executes a request about join policies or invitations. Returns `None` for any other request.
pub async fn handle(client: &Client, request: Arguments<'_>) -> Result<Option<Value>> {
    let (group, closed, code) = (request.group(), request.flag("closed"), request.text("code"));
    Ok(Some(match request.text("op") {
        "create_group_with_policy" => client.create_group_with_policy(&group?, closed).await?.into(),
        "set_join_policy" => client.set_join_policy(&group?, closed).await?.into(),
        "join_policy" => {
            let policy = client.join_policy(&group?).await?;
            json!({"closed": policy.closed, "locked": policy.locked, "is_creator": policy.is_creator})
        }
        "hand_over" => {
            client.hand_over(&group?, &request.user()?).await?;
            Value::Null
        }
        "create_invitation" => {
            let mut options = InvitationOptions::default();
            if let Some(uses_max) = request.number("uses_max") {
                options = options.uses_max(uses_max.try_into()?);
            }
            if let Some(ms) = request.number("lifetime_ms") {
                options = options.lifetime(Duration::from_millis(ms));
            }
            invitation(&client.create_invitation(&group?, options).await?)
        }
        "invitations" => client
            .invitations(&group?)
            .await?
            .iter()
            .map(invitation)
            .collect(),
        "revoke_invitation" => client.revoke_invitation(&group?, code).await?.into(),
        "preview_invitation" => {
            let preview = client.preview_invitation(&group?, code).await?;
            json!({"title": preview.title, "members": preview.members, "is_member": preview.is_member})
        }
        "accept_invitation" => client.accept_invitation(&group?, code).await?.into(),
        _ => return Ok(None),
    }))
}

fn invitation(of: &Invitation) -> Value {
    let inviter = of.inviter.as_ref().map(UserId::as_str);
    json!({"code": of.code, "inviter": inviter, "expires_ms": of.expires_ms, "uses": of.uses, "uses_max": of.uses_max})
}
