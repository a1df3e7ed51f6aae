//! How long channels keep what was written to them.

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{FenceRequest, Retention};
use throng_protocol::ids::{ChannelId, GroupId};
use utoipa::ToSchema;

use crate::Api;
use crate::answers::{Fenced, fenced};
use crate::caller::Caller;
use crate::deciding::Deciding;
use crate::error::{ApiError, ErrorBody};
use crate::fields;
use crate::input::{Input, Names, Parameters};

/// How long a channel keeps its entries, which are its messages and the changes to them. All bounds hold at once.
#[derive(Debug, Clone, Copy, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Kept {
    /// Entries of a higher age are removed, in milliseconds; without it none is for its age.
    #[schema(minimum = 60_000, example = 2_592_000_000_u64)]
    max_age_ms: Option<u64>,
    /// The oldest entries are removed while there are more; without it there may be any number. News of messages in other
    /// channels, which this one quotes, do not count.
    #[schema(minimum = 1_000)]
    max_entries: Option<u64>,
    /// The oldest entries are removed while the bodies of all messages together have more bytes; without it they may have any number.
    #[schema(minimum = 1_048_576)]
    max_bytes: Option<u64>,
}

impl From<Retention> for Kept {
    fn from(retention: Retention) -> Self {
        Self {
            max_age_ms: retention.max_age_ms,
            max_entries: retention.max_entries,
            max_bytes: retention.max_bytes,
        }
    }
}

impl From<Kept> for Retention {
    fn from(kept: Kept) -> Self {
        Self {
            max_age_ms: kept.max_age_ms,
            max_entries: kept.max_entries,
            max_bytes: kept.max_bytes,
        }
    }
}

/// Say how long a channel keeps its messages
///
/// What is kept no longer is removed for good within half a minute or so, and is not there for anybody. An empty object
/// keeps everything for ever, from then on. Done again it changes nothing.
#[utoipa::path(
    put,
    path = "/v1/groups/{group}/channels/{channel}/retention",
    tag = "channels",
    params(
        ("group" = String, Path, description = "The group"),
        ("channel" = String, Path, description = "The channel"),
        Deciding,
    ),
    request_body = Kept,
    responses(
        (status = OK, description = "It is done, or not yet", body = Fenced),
        (status = NOT_FOUND, description = "There is no such group or channel", body = ErrorBody),
    ),
)]
pub async fn set_retention(
    State(api): State<Api>,
    caller: Caller,
    Names((group, channel)): Names<(GroupId, ChannelId)>,
    Parameters(deciding): Parameters<Deciding>,
    Input(kept): Input<Kept>,
) -> Result<Json<Fenced>, ApiError> {
    let by = deciding.number(&api, &caller.app, &group).await?;
    let invalid = fields::of_retention(&kept.into());
    let request = FenceRequest::SetRetention {
        channel,
        retention: kept.into(),
        by,
    }
    .of(&caller.app, &group);
    let done = fenced(&api, request).await;
    done.map(Json).map_err(|error| error.in_fields(invalid))
}
