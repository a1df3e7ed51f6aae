//! Webhooks: readers of the event stream whose cursor the cluster stores. The leader of their management shard [delivers](deliver) them.

mod endpoint;
mod routes;
mod status;
mod transport;
mod worker;

use serde_json::{Value, json};
use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::events::{EventsReply, EventsRequest, Webhook, WebhookChange};

pub(crate) use endpoint::Payload;
pub(crate) use routes::routes;
pub use transport::{HttpTransport, ReceiverResponse, Transport, UrlPolicy};
pub use worker::deliver;

use crate::events::Reader;

impl Reader {
    /// The app's webhooks, or the one with a name.
    async fn webhooks(&self, name: Option<&str>) -> Result<Vec<Webhook>, Refusal> {
        let (app, name) = (self.app().clone(), name.map(str::to_owned));
        self.ask_for_webhooks(EventsRequest::Webhooks { app, name }).await
    }

    /// Changes a webhook, and returns it if it exists afterwards.
    async fn change_webhook(&self, name: &str, change: WebhookChange) -> Result<Option<Webhook>, Refusal> {
        let (app, name) = (self.app().clone(), name.to_owned());
        Ok(self
            .ask_for_webhooks(EventsRequest::ChangeWebhook { app, name, change })
            .await?
            .pop())
    }

    async fn ask_for_webhooks(&self, request: EventsRequest) -> Result<Vec<Webhook>, Refusal> {
        match self.ask(request).await? {
            EventsReply::Webhooks(webhooks) => Ok(webhooks),
            _ => Err(Self::unexpected()),
        }
    }
}

/// The `webhooks` section of the OpenAPI document.
pub(crate) fn documented_request() -> Value {
    let header = |name: &str, description: &str| json!({"name": name, "in": "header", "required": true, "description": description, "schema": {"type": "string"}});
    let response = |description: &str| json!({"description": description});
    json!({"events": {"post": {
        "tags": ["webhooks"],
        "operationId": "receive_events",
        "summary": "Receive a batch of events",
        "description": "Signed per Standard Webhooks. Delivery is at least once: deduplicate by the id of each event.",
        "security": [],
        "parameters": [
            header("webhook-id", "The id of the batch; the same events have the same id"),
            header("webhook-timestamp", "The time of this attempt, in Unix seconds"),
            header("webhook-signature", "`v1,` and the base64 of the HMAC-SHA-256 of `ID.TIMESTAMP.BODY`; two during a rotation, separated by a space"),
        ],
        "requestBody": {
            "required": true,
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/WebhookPayload"}}},
        },
        "responses": {
            "2XX": response("Acknowledges all events of the batch"),
            "410": response("Disables the webhook"),
            "413": response("Halves the batch"),
            "default": response("The events are sent again after 1 s to 5 minutes, or after `Retry-After`"),
        },
    }}})
}
