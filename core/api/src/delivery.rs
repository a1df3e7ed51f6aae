//! The endpoints of delivery policies, which decide whether edges may coalesce or skip the entries of a hot channel.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{DeliverySettings, GroupRequest, Rpc};
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::model::{DeliveryMode, DeliveryPolicy};
use throng_protocol::rpc;

use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::{Input, Names};
#[cfg(test)]
use crate::openapi::responses::{NeedsVersion3, NoChannel, NoGroup};
use crate::routes::{Routes, routes};

pub const ROUTES: Routes = routes![
    "delivery",
    get_group_delivery,
    set_group_delivery,
    reset_group_delivery,
    get_channel_delivery,
    set_channel_delivery,
    reset_channel_delivery,
];

/// The allowed delivery modes. `auto`: edges coalesce a hot channel, and skip entries for subscribers that allow it. `complete`: they
/// coalesce, but never skip. `direct`: they send every entry at once.
#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum AllowedDelivery {
    /// Coalescing and skipping.
    Auto,
    /// Coalescing only.
    Complete,
    /// Neither.
    Direct,
}

impl From<DeliveryMode> for AllowedDelivery {
    fn from(mode: DeliveryMode) -> Self {
        match mode {
            DeliveryMode::Auto => Self::Auto,
            DeliveryMode::Complete => Self::Complete,
            DeliveryMode::Direct => Self::Direct,
        }
    }
}

impl From<AllowedDelivery> for DeliveryMode {
    fn from(mode: AllowedDelivery) -> Self {
        match mode {
            AllowedDelivery::Auto => Self::Auto,
            AllowedDelivery::Complete => Self::Complete,
            AllowedDelivery::Direct => Self::Direct,
        }
    }
}

/// New delivery settings. A field that is omitted or `null` is inherited: by a channel from its group, by a group from the default.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewDelivery {
    /// The allowed modes; by default `auto`.
    #[cfg_attr(test, schema(value_type = Option<AllowedDelivery>))]
    mode: Option<serde_json::Value>,
    /// The most entries per second for a subscriber that allows skipping; by default 50.
    #[cfg_attr(test, schema(value_type = Option<u32>, minimum = 2, maximum = 10_000, example = 20))]
    max_rate: Option<serde_json::Number>,
}

impl NewDelivery {
    /// Reports the valid values for a mode of any type, and for any invalid rate, also a negative, fractional or huge one.
    pub fn validate(self) -> Result<DeliverySettings, ApiError> {
        let mode = self
            .mode
            .map(serde_json::from_value::<AllowedDelivery>)
            .transpose();
        let mode = mode.map_err(|_| ApiError::invalid("`mode` is `auto`, `complete` or `direct`"))?;
        let check = |input: serde_json::Number| {
            let rate = input.as_u64().and_then(|rate| u32::try_from(rate).ok());
            rate.filter(|rate| DeliveryPolicy::RATES.contains(rate))
                .ok_or_else(|| {
                    let (min, max) = DeliveryPolicy::RATES.into_inner();
                    ApiError::invalid(format!(
                        "`max_rate` is an integer from {min} to {max}, not {input}"
                    ))
                })
        };
        Ok(DeliverySettings {
            mode: mode.map(DeliveryMode::from),
            max_rate: self.max_rate.map(check).transpose()?,
        })
    }
}

/// The delivery policy of a group or channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Delivery {
    /// Its own setting of the allowed modes; `null` if inherited.
    mode: Option<AllowedDelivery>,
    /// Its own setting of the rate; `null` if inherited.
    max_rate: Option<u32>,
    /// The policy in effect.
    effective: EffectiveDelivery,
}

/// A delivery policy with inherited fields filled in.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct EffectiveDelivery {
    /// The allowed modes.
    mode: AllowedDelivery,
    /// The most entries per second for a subscriber that allows skipping.
    max_rate: u32,
}

/// Get the delivery policy of a group
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/delivery",
    responses(
        (status = OK, description = "The policy", body = Delivery),
        (status = FORBIDDEN, description = "A core node runs an older release"),
        NoGroup,
    ),
))]
pub async fn get_group_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::Delivery { channel: None });
    execute(&api, request.of(&app, &group)).await
}

/// Set the delivery policy of a group
///
/// Replaces the group's settings: an omitted field is inherited. Edges apply the change within about 5 s. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/delivery",
    request_body = NewDelivery,
    responses(
        (status = OK, description = "The policy after the change", body = Delivery),
        NeedsVersion3,
        NoGroup,
    ),
))]
pub async fn set_group_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
    Input(new): Input<NewDelivery>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::SetDelivery {
        channel: None,
        settings: new.validate()?,
    });
    execute(&api, request.of(&app, &group)).await
}

/// Reset the delivery policy of a group
///
/// All fields are inherited again. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/delivery",
    responses(
        (status = OK, description = "The policy after the change", body = Delivery),
        NeedsVersion3,
        NoGroup,
    ),
))]
pub async fn reset_group_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names(group): Names<GroupId>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::SetDelivery {
        channel: None,
        settings: DeliverySettings::default(),
    });
    execute(&api, request.of(&app, &group)).await
}

/// Get the delivery policy of a channel
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/groups/{group}/channels/{channel}/delivery",
    responses(
        (status = OK, description = "The policy", body = Delivery),
        (status = FORBIDDEN, description = "A core node runs an older release"),
        NoChannel,
    ),
))]
pub async fn get_channel_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::Delivery {
        channel: Some(channel),
    });
    execute(&api, request.of(&app, &group)).await
}

/// Set the delivery policy of a channel
///
/// Replaces the channel's settings: an omitted field is inherited. Edges apply the change within about 5 s. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/delivery",
    request_body = NewDelivery,
    responses(
        (status = OK, description = "The policy after the change", body = Delivery),
        NeedsVersion3,
        NoChannel,
    ),
))]
pub async fn set_channel_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Input(new): Input<NewDelivery>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::SetDelivery {
        channel: Some(channel),
        settings: new.validate()?,
    });
    execute(&api, request.of(&app, &group)).await
}

/// Reset the delivery policy of a channel
///
/// All fields are inherited again. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/groups/{group}/channels/{channel}/delivery",
    responses(
        (status = OK, description = "The policy after the change", body = Delivery),
        NeedsVersion3,
        NoChannel,
    ),
))]
pub async fn reset_channel_delivery(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
) -> Result<Json<Delivery>, ApiError> {
    let request = rpc!(GroupRequest::SetDelivery {
        channel: Some(channel),
        settings: DeliverySettings::default(),
    });
    execute(&api, request.of(&app, &group)).await
}

async fn execute(
    api: &Api,
    request: Rpc<(DeliverySettings, DeliveryPolicy)>,
) -> Result<Json<Delivery>, ApiError> {
    let (settings, effective) = api.call(request).await?;
    Ok(Json(Delivery {
        mode: settings.mode.map(AllowedDelivery::from),
        max_rate: settings.max_rate,
        effective: EffectiveDelivery {
            mode: effective.mode.into(),
            max_rate: effective.max_rate,
        },
    }))
}
