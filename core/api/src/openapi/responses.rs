//! Responses that several operations share. List them by name in the `responses` of a `utoipa::path` attribute.

use std::collections::BTreeMap;

use utoipa::openapi::{Content, Ref, RefOr, Response};
use utoipa::{IntoResponses, ToSchema as _};

use crate::replies::FenceAck;

macro_rules! responses {
    ($($name:ident = $status:literal: $response:expr;)+) => {$(
        pub struct $name;

        impl IntoResponses for $name {
            fn responses() -> BTreeMap<String, RefOr<Response>> {
                [($status.to_string(), $response.into())].into()
            }
        }
    )+};
}

responses! {
    Committed = 200: with_body(Response::new("Committed; see `done` and `pending`"), &FenceAck::name());
    MessageGone = 410: Response::new("The message was recalled or deleted");
    NeedsVersion3 = 403: Response::new("The cluster version is below 3");
    NeedsVersion4 = 403: Response::new("The cluster version is below 4");
    NeedsVersion5 = 403: Response::new("The cluster version is below 5");
    NoPermission = 403: Response::new("The member named in `by` may not do this");
    NoChannel = 404: Response::new("No such group or channel");
    NoGroup = 404: Response::new("No such group");
    NoMember = 404: Response::new("No such group or member");
    NoMessage = 404: Response::new("No such message, group, channel or member");
    NoUser = 404: Response::new("The user never existed, or was erased");
    NoWebhook = 404: Response::new("No such webhook");
}

/// Adds a JSON body with the named schema.
pub fn with_body(mut response: Response, schema: &str) -> Response {
    let content = Content::new(Some(Ref::from_schema_name(schema)));
    response
        .content
        .insert("application/json".to_owned(), content.into());
    response
}
