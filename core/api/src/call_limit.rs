//! The rate limit on calls of the Server API (`api_call`), which the node that takes a call charges after authentication.

use std::sync::Arc;

use axum::extract::{FromRequestParts as _, MatchedPath, RawPathParams};
use axum::http::Method;
use axum::http::request::Parts;
use throng_protocol::ids::{AppId, GroupId};

use crate::Api;
use crate::admission::{Call, Class};
use crate::error::ApiError;

/// Whether a route is never limited: moderation must work during a flood, a back end must be able to lift its own limit, and an
/// import must not use up the allowance of live traffic.
pub fn is_exempt(method: &Method, route: &str) -> bool {
    match route {
        "/v1/groups/{group}/members/{user}"
        | "/v1/groups/{group}/invitations/{code}"
        | "/v1/groups/{group}/channels/{channel}/messages/{message}" => method == Method::DELETE,
        "/v1/groups/{group}/bans/{user}" | "/v1/users/{user}/suspension" => {
            method == Method::PUT || method == Method::DELETE
        }
        "/v1/groups/{group}/members/{user}/mute"
        | "/v1/groups/{group}/policy"
        | "/v1/groups/{group}/removals"
        | "/v1/groups/{group}/channels/{channel}/import"
        | "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}"
        | "/v1/groups/{group}/channels/{channel}/messages/{message}/recall" => true,
        _ => route.split('/').any(|segment| segment == "rate-limits"),
    }
}

/// Admits a call, and charges it to its app and to the group in its path. A call with a body awaits its turn once that is read.
pub async fn admit(api: &Api, app: &AppId, parts: &mut Parts) -> Result<(), ApiError> {
    // The handler reports an invalid name.
    let names = RawPathParams::from_request_parts(parts, api).await.ok();
    let group = names.iter().flatten().find(|(key, _)| *key == "group");
    let group = group.and_then(|(_, name)| GroupId::new(name).ok());
    let route = parts.extensions.get().map_or("", MatchedPath::as_str);
    let call = parts
        .extensions
        .get::<Arc<Call>>()
        .expect("the router tracks every call");
    call.acquire_share(Class::of(&parts.method, route), app, group.as_ref())?;
    if !is_exempt(&parts.method, route) {
        api.cluster.admit_call(app, group.as_ref())?;
    }
    if !api.parameters.accepts_body(parts) {
        call.await_admission().await?;
    }
    Ok(())
}
