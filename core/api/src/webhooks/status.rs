//! The JSON of a webhook, with its current lag.

use serde::Serialize;
use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::events::{Webhook, WebhookState};

use crate::events::{Batch, Event, GapReason, ReadError, Reader};

/// Reads that look for a webhook's next event behind events that its filter rejects.
const NEXT_EVENT_READS_MAX: usize = 10;

/// A webhook and the state of its delivery.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct WebhookStatus {
    /// The name.
    name: String,
    /// The receiver.
    url: String,
    /// The types that it receives; null for all.
    types: Option<Vec<&'static str>>,
    /// The groups whose events it receives; null for all.
    groups: Option<Vec<String>>,
    /// `active`, `paused`, or `disabled` after status 410.
    state: &'static str,
    /// The signing secret; only in the responses to `PUT` and to a rotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) secret: Option<String>,
    /// During a rotation: until when the previous secret signs too, in Unix milliseconds.
    previous_secret_until_ms: Option<u64>,
    /// The position after the last acknowledged event. It is valid as `since`.
    cursor: String,
    /// The number of acknowledged events.
    delivered: u64,
    /// The id of the next event to deliver, which begins with `gap_` after a gap; null if none is waiting.
    next_event: Option<String>,
    /// The age of that event in milliseconds; 0 if none is waiting.
    lag_ms: u64,
    /// The number of shards that did not respond, and so do not count for `next_event` and `lag_ms`.
    missing: usize,
    /// The number of consecutive failed requests.
    failures: u32,
    /// The last failure, even if requests have succeeded since.
    last_error: Option<WebhookFailure>,
}

/// A failed delivery.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct WebhookFailure {
    /// When it failed, in Unix milliseconds.
    at_ms: u64,
    /// The cause.
    text: String,
}

/// The next event or gap notice of a webhook, if any, and the cursor after it.
pub(super) async fn next_event(reader: &Reader, webhook: &Webhook) -> Result<Batch, ReadError> {
    let mut cursor = reader.start(&webhook.cursor).await?;
    let mut reads = 0;
    loop {
        reads += 1;
        match reader.next_event(cursor, &webhook.filter).await {
            Ok(batch)
                if batch.events.is_empty()
                    && batch.has_more
                    && batch.missing == 0
                    && reads < NEXT_EVENT_READS_MAX =>
            {
                cursor = batch.cursor;
            }
            Err(ReadError::Gap(gap)) => {
                let overview = reader.overview().await?;
                // The lag is at least the retention period, or unknown after a recovery.
                let at_ms = match gap.reason {
                    GapReason::Expired => overview.now_ms.saturating_sub(overview.retention_ms),
                    GapReason::Recovered => overview.now_ms,
                };
                let at_ms = webhook
                    .pending_since_ms
                    .map_or(at_ms, |since_ms| since_ms.min(at_ms));
                return Ok(Batch {
                    events: vec![Event::gap(&webhook.cursor, gap.reason, at_ms)],
                    cursor: gap.resume,
                    has_more: true,
                    missing: 0,
                });
            }
            other => return other,
        }
    }
}

impl WebhookStatus {
    pub(super) async fn read(reader: &Reader, webhook: Webhook) -> Result<Self, Refusal> {
        let (next, missing) = match next_event(reader, &webhook).await {
            Ok(mut batch) => (batch.events.pop(), batch.missing),
            Err(ReadError::Refused(refusal)) => return Err(refusal),
            // The worker reports an invalid cursor in `last_error`.
            Err(_) => (None, 0),
        };
        let now_ms = reader.overview().await?.now_ms;
        let (types, groups) = (&webhook.filter.types, &webhook.filter.groups);
        Ok(Self {
            types: (!types.is_empty()).then(|| types.iter().map(|kind| kind.name()).collect()),
            groups: (!groups.is_empty()).then(|| groups.iter().map(ToString::to_string).collect()),
            name: webhook.name,
            url: webhook.url,
            state: match webhook.state {
                WebhookState::Active => "active",
                WebhookState::Paused => "paused",
                WebhookState::Disabled => "disabled",
            },
            secret: None,
            previous_secret_until_ms: webhook
                .previous_secret
                .map(|(_, until_ms)| until_ms)
                .filter(|until_ms| now_ms < *until_ms),
            cursor: webhook.cursor,
            delivered: webhook.delivered,
            lag_ms: next
                .as_ref()
                .map_or(0, |event| now_ms.saturating_sub(event.at_ms)),
            next_event: next.map(|event| event.id),
            missing,
            failures: webhook.failures,
            last_error: webhook.last_error.map(|error| WebhookFailure {
                at_ms: error.at_ms,
                text: error.text,
            }),
        })
    }
}
