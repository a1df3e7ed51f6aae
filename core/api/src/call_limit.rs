//! The rate limit on calls of the Server API (`api_call`), which the node that takes a call charges after authentication.

use axum::extract::{FromRequestParts as _, MatchedPath, RawPathParams};
use axum::http::Method;
use axum::http::request::Parts;
use throng_protocol::ids::{AppId, GroupId};

use crate::Api;
use crate::error::ApiError;

/// Whether a route is never limited: moderation must work during a flood, a back end must be able to lift its own limit, and an
/// import must not use up the allowance of live traffic.
pub fn is_exempt(method: &Method, route: &str) -> bool {
    match route {
        "/v1/groups/{group}/members/{user}" | "/v1/groups/{group}/channels/{channel}/messages/{message}" => {
            method == Method::DELETE
        }
        "/v1/groups/{group}/bans/{user}" => method == Method::PUT || method == Method::DELETE,
        "/v1/groups/{group}/members/{user}/mute"
        | "/v1/groups/{group}/policy"
        | "/v1/groups/{group}/removals"
        | "/v1/groups/{group}/channels/{channel}/import"
        | "/v1/groups/{group}/channels/{channel}/messages/{message}/reactions/{reaction}"
        | "/v1/groups/{group}/channels/{channel}/messages/{message}/recall" => true,
        _ => route.split('/').any(|segment| segment == "rate-limits"),
    }
}

/// Charges a call to its app, and to the group in its path.
pub async fn admit(api: &Api, app: &AppId, parts: &mut Parts) -> Result<(), ApiError> {
    let route = parts.extensions.get::<MatchedPath>();
    if route.is_some_and(|route| is_exempt(&parts.method, route.as_str())) {
        return Ok(());
    }
    // The handler reports an invalid name.
    let names = RawPathParams::from_request_parts(parts, api).await.ok();
    let group = names.iter().flatten().find(|(key, _)| *key == "group");
    let group = group.and_then(|(_, name)| GroupId::new(name).ok());
    Ok(api.cluster.admit_call(app, group.as_ref())?)
}
