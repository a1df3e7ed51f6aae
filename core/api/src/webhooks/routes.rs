//! The endpoints that manage webhooks.

use axum::Json;
use axum::extract::{FromRequestParts, State};
use axum::http::Uri;
use axum::http::request::Parts;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use throng_http::Secret;
use throng_protocol::cluster::events::{EventFilter, Webhook, WebhookChange};
use throng_protocol::code::Code;
use url::Url;

use super::status::{WebhookStatus, next_event};
use crate::Api;
use crate::caller::{Caller, Identity};
use crate::error::ApiError;
use crate::events::{self, Reader, parse_filter, parse_id};
use crate::input::{Input, Names, OptionalJson};
use crate::limits::{ROTATION_OVERLAP_S, ROTATION_OVERLAP_S_MAX, WEBHOOK_URL_BYTES_MAX};
#[cfg(test)]
use crate::openapi::responses::NoWebhook;
use crate::routes::{Routes, routes};

type Status = Result<Json<WebhookStatus>, ApiError>;

pub const ROUTES: Routes = routes![
    "webhooks",
    list_webhooks,
    put_webhook,
    get_webhook,
    delete_webhook,
    pause_webhook,
    resume_webhook,
    seek_webhook,
    skip_webhook_event,
    rotate_webhook_secret,
];

/// The caller's webhook that the path names.
struct WebhookRef {
    reader: Reader,
    name: String,
    identity: Identity,
}

impl FromRequestParts<Api> for WebhookRef {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let Caller { app, identity } = Caller::from_request_parts(parts, api).await?;
        let Names(name) = Names::<String>::from_request_parts(parts, api).await?;
        check_name(&name)?;
        let reader = Reader::new(api.cluster.clone(), app);
        Ok(Self {
            reader,
            name,
            identity,
        })
    }
}

impl WebhookRef {
    async fn get(&self) -> Result<Webhook, ApiError> {
        self.existing(self.reader.webhooks(Some(&self.name)).await?.pop())
    }

    async fn change(&self, change: WebhookChange) -> Result<Webhook, ApiError> {
        self.existing(self.reader.change_webhook(&self.name, change).await?)
    }

    fn existing(&self, webhook: Option<Webhook>) -> Result<Webhook, ApiError> {
        webhook
            .ok_or_else(|| ApiError::new(Code::TargetUnknown, format!("there is no webhook {}", self.name)))
    }

    async fn status(&self, mut webhook: Webhook) -> Status {
        webhook.url = self.identity.visible_url(webhook.url);
        Ok(Json(WebhookStatus::read(&self.reader, webhook).await?))
    }

    async fn status_with_secret(&self, webhook: Webhook) -> Status {
        let secret = Some(Secret::canonical(&webhook.secret));
        let mut status = self.status(webhook).await?;
        status.secret = secret;
        Ok(status)
    }

    /// The cursor of `since`, once the shards have accepted it.
    async fn resolve(&self, since: &str) -> Result<String, ApiError> {
        let cursor = self.reader.start(since).await?;
        self.reader
            .next_event(cursor.clone(), &EventFilter::default())
            .await?;
        Ok(cursor.to_string())
    }
}

/// The webhooks of an app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Webhooks {
    /// The webhooks, ordered by name.
    webhooks: Vec<WebhookStatus>,
}

/// A deleted webhook.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeletedWebhook {
    /// Its name.
    name: String,
    /// Whether it existed when the request arrived. `false` means a mistyped name, or a retry.
    existed: bool,
}

/// A webhook to create or update.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewWebhook {
    /// The receiver: HTTPS on a public address, unless the operator has allowed its origin.
    #[cfg_attr(test, schema(example = "https://hooks.example.com/throng"))]
    url: String,
    /// Types or patterns such as `message.*`; default: all.
    types: Option<Vec<String>>,
    /// At most 100 groups; default: all. Events without a group, such as `user.erased`, pass.
    groups: Option<Vec<String>>,
    /// The secret of a new webhook: `whsec_` and the base64 of 24 to 64 bytes; default: random.
    secret: Option<String>,
    /// The start of a new webhook, as in `GET /v1/events`; default `now`. An existing webhook keeps its position.
    since: Option<String>,
}

/// A new position.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct WebhookSeek {
    /// A cursor, `oldest`, `now`, or a time in Unix milliseconds (as a string) or RFC 3339.
    #[cfg_attr(test, schema(example = "oldest"))]
    since: String,
}

/// An event to skip.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct WebhookSkip {
    /// The webhook's `next_event`.
    #[cfg_attr(test, schema(example = "evt_101_5321_0"))]
    event: String,
}

/// A rotation of the secret.
#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct WebhookRotation {
    /// The new secret; default: random. Repeating a given one changes nothing, except that it can shorten the overlap.
    secret: Option<String>,
    /// How long the current secret signs too, at most 30 days; default: a day.
    overlap_seconds: Option<u64>,
}

/// List the app's webhooks
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/webhooks",
    responses((status = OK, description = "The webhooks", body = Webhooks)),
))]
async fn list_webhooks(
    State(api): State<Api>,
    Caller { app, identity }: Caller,
) -> Result<Json<Webhooks>, ApiError> {
    let reader = Reader::new(api.cluster, app);
    let webhooks = reader.webhooks(None).await?.into_iter().map(|mut webhook| {
        webhook.url = identity.visible_url(webhook.url);
        webhook
    });
    let webhooks = try_join_all(webhooks.map(|webhook| WebhookStatus::read(&reader, webhook))).await?;
    Ok(Json(Webhooks { webhooks }))
}

/// Create or update a webhook
///
/// An update replaces the URL and the filter, and keeps the secret and the position. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/webhooks/{name}",
    request_body = NewWebhook,
    responses(
        (status = OK, description = "The webhook, with its secret", body = WebhookStatus),
        (status = FORBIDDEN, description = "Events are off, or the app has 8 webhooks"),
        (status = CONFLICT, description = "The webhook exists with another secret"),
        (status = GONE, description = "Events after `since` have expired"),
    ),
))]
async fn put_webhook(State(api): State<Api>, webhook: WebhookRef, Input(new): Input<NewWebhook>) -> Status {
    let url = parse_url(&api, &new.url).map_err(|problem| ApiError::invalid(format!("`url`: {problem}")))?;
    let filter = parse_filter(new.types, new.groups)?;
    let secret = secret_or_random(new.secret.as_deref())?;
    let cursor = match webhook.reader.webhooks(Some(&webhook.name)).await?.pop() {
        Some(existing) if new.secret.is_some() && Secret::canonical(&existing.secret) != secret => {
            let text = format!(
                "the webhook exists with another secret; change it with `POST /v1/webhooks/{}/rotate`",
                webhook.name
            );
            return Err(ApiError::new(Code::AlreadyExists, text));
        }
        Some(existing) => {
            // An existing webhook ignores `since`, which may have expired since a script first created it. It must still be well-formed.
            if let Some(since) = &new.since {
                webhook.reader.start(since).await?;
            }
            existing.cursor
        }
        None if !events::is_enabled(&api, webhook.reader.app()).await => return Err(events::events_off()),
        None => webhook.resolve(new.since.as_deref().unwrap_or("now")).await?,
    };
    let stored = webhook
        .change(WebhookChange::Put {
            url,
            filter,
            secret,
            cursor,
        })
        .await?;
    webhook.status_with_secret(stored).await
}

/// Get a webhook with its lag and last error
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/webhooks/{name}",
    responses((status = OK, description = "The webhook", body = WebhookStatus), NoWebhook),
))]
async fn get_webhook(webhook: WebhookRef) -> Status {
    webhook.status(webhook.get().await?).await
}

/// Delete a webhook
///
/// Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/webhooks/{name}",
    responses((status = OK, description = "The webhook does not exist any more", body = DeletedWebhook)),
))]
async fn delete_webhook(webhook: WebhookRef) -> Result<Json<DeletedWebhook>, ApiError> {
    let existed = !webhook.reader.webhooks(Some(&webhook.name)).await?.is_empty();
    webhook
        .reader
        .change_webhook(&webhook.name, WebhookChange::Delete)
        .await?;
    Ok(Json(DeletedWebhook {
        name: webhook.name,
        existed,
    }))
}

/// Pause a webhook
///
/// Its events wait until they expire. One request may still be in flight. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/webhooks/{name}/pause",
    responses((status = OK, description = "The webhook", body = WebhookStatus), NoWebhook),
))]
async fn pause_webhook(webhook: WebhookRef) -> Status {
    webhook
        .status(webhook.change(WebhookChange::SetPaused(true)).await?)
        .await
}

/// Resume a webhook
///
/// It also reactivates a disabled webhook, and ends the backoff of a failing one. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/webhooks/{name}/pause",
    responses((status = OK, description = "The webhook", body = WebhookStatus), NoWebhook),
))]
async fn resume_webhook(webhook: WebhookRef) -> Status {
    webhook
        .status(webhook.change(WebhookChange::SetPaused(false)).await?)
        .await
}

/// Rewind a webhook, or move it forward
///
/// `now` skips all waiting events.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/webhooks/{name}/seek",
    request_body = WebhookSeek,
    responses(
        (status = OK, description = "The webhook", body = WebhookStatus),
        NoWebhook,
        (status = GONE, description = "Events after `since` have expired"),
    ),
))]
async fn seek_webhook(webhook: WebhookRef, Input(seek): Input<WebhookSeek>) -> Status {
    let expected = None;
    let cursor = webhook.resolve(&seek.since).await?;
    webhook
        .status(webhook.change(WebhookChange::Seek { expected, cursor }).await?)
        .await
}

/// Skip the next event of a webhook
///
/// It unblocks a webhook whose receiver refuses one event. Idempotent: an event that the webhook has passed changes nothing.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/webhooks/{name}/skip",
    request_body = WebhookSkip,
    responses((status = OK, description = "The webhook", body = WebhookStatus), NoWebhook),
))]
async fn skip_webhook_event(webhook: WebhookRef, Input(skip): Input<WebhookSkip>) -> Status {
    let has_passed = async |stored: &Webhook| {
        let cursor = webhook.reader.start(&stored.cursor).await?;
        Ok::<_, ApiError>(
            parse_id(&skip.event).is_some_and(|(shard, position)| cursor.has_passed(shard, position)),
        )
    };
    let stored = webhook.get().await?;
    if has_passed(&stored).await? {
        return webhook.status(stored).await;
    }
    let next = next_event(&webhook.reader, &stored).await?;
    match next.events.first() {
        Some(event) if event.id == skip.event => {}
        _ if next.missing > 0 => return Err(ApiError::new(Code::Unavailable, "a shard does not respond")),
        Some(event) => {
            return Err(ApiError::invalid(format!(
                "`event`: only the next event can be skipped, which is {}",
                event.id
            )));
        }
        None => return Err(ApiError::invalid("`event`: no event is waiting")),
    }
    let expected = Some(stored.cursor);
    let cursor = next.cursor.to_string();
    let stored = webhook
        .change(WebhookChange::Seek {
            expected,
            cursor: cursor.clone(),
        })
        .await?;
    if stored.cursor != cursor && !has_passed(&stored).await? {
        return Err(ApiError::new(
            Code::Unavailable,
            "the webhook has moved meanwhile",
        ));
    }
    webhook.status(stored).await
}

/// Rotate the secret of a webhook
///
/// During the overlap, requests carry the signatures of both secrets. Another rotation ends the oldest secret at once.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/webhooks/{name}/rotate",
    request_body = Option<WebhookRotation>,
    responses(
        (status = OK, description = "The webhook, with its new secret", body = WebhookStatus),
        NoWebhook,
    ),
))]
async fn rotate_webhook_secret(
    webhook: WebhookRef,
    OptionalJson(rotation): OptionalJson<WebhookRotation>,
) -> Status {
    let secret = secret_or_random(rotation.secret.as_deref())?;
    let overlap_s = rotation.overlap_seconds.unwrap_or(ROTATION_OVERLAP_S);
    if overlap_s > ROTATION_OVERLAP_S_MAX {
        return Err(ApiError::invalid(format!(
            "`overlap_seconds` is 0 to {ROTATION_OVERLAP_S_MAX}, not {overlap_s}"
        )));
    }
    // A stored secret may lack its padding, and the shard recognises a repeated rotation by the text.
    let current = webhook.reader.webhooks(Some(&webhook.name)).await?.pop();
    let same = current.filter(|current| Secret::canonical(&current.secret) == secret);
    let secret = same.map_or(secret, |current| current.secret);
    let previous_until_ms = match overlap_s {
        // 0 ends the previous secret at once, regardless of the delivering node's clock.
        0 => 0,
        _ => webhook.reader.overview().await?.now_ms + overlap_s * 1_000,
    };
    let stored = webhook
        .change(WebhookChange::Rotate {
            secret,
            previous_until_ms,
        })
        .await?;
    webhook.status_with_secret(stored).await
}

/// Validates the path parameter `name`.
pub fn check_name(name: &str) -> Result<(), ApiError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.len() > 64
        || !name.starts_with(|first: char| first.is_ascii_alphanumeric())
        || !name.bytes().all(is_allowed)
    {
        let text =
            "`name` has 1 to 64 ASCII letters, digits, `-`, `_` and `.`, and begins with a letter or digit";
        return Err(ApiError::invalid(text));
    }
    Ok(())
}

/// Validates and normalizes a receiver's URL. An error never quotes its path, which may be a secret.
pub fn parse_url(api: &Api, text: &str) -> Result<String, String> {
    let mut url = Url::parse(text).map_err(|error| format!("it is not a URL ({error})"))?;
    url.set_fragment(None);
    if url.as_str().len() > WEBHOOK_URL_BYTES_MAX {
        return Err(format!("it is longer than {WEBHOOK_URL_BYTES_MAX} bytes"));
    }
    api.cluster.webhook_policy().check(&url)?;
    Uri::try_from(url.as_str()).map_err(|error| format!("it is not a URL ({error})"))?;
    Ok(url.into())
}

pub fn secret_or_random(secret: Option<&str>) -> Result<String, ApiError> {
    let Some(secret) = secret else {
        return Ok(Secret::format(&rand::random()));
    };
    Secret::parse(secret).map_err(|error| ApiError::invalid(format!("`secret`: {error}")))?;
    Ok(Secret::canonical(secret))
}
