//! Serves the static files of the staff console. They need no credential, because the page gets all its data from the API.

use axum::Router;
use axum::extract::State;
use axum::http::{Uri, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use throng_protocol::code::Code;

use crate::Api;
use crate::error::ApiError;

/// The console of a node.
#[derive(Debug)]
pub struct Console {
    /// The name, content type and content of each file. The page itself has the empty name.
    pub files: &'static [(&'static str, &'static str, &'static [u8])],
    /// The origin of the file store, from which the page shows reported attachments; empty for none.
    pub store_origin: String,
}

pub(crate) fn router() -> Router<Api> {
    Router::new()
        // Relative, so that it also works below a proxy's prefix. Browsers keep the fragment.
        .route("/console", get(async || Redirect::temporary("console/")))
        .route("/console/", get(file))
        .route("/console/{name}", get(file))
}

async fn file(State(api): State<Api>, uri: Uri) -> Result<Response, ApiError> {
    let off = || {
        ApiError::new(
            Code::TargetUnknown,
            "the console is off; set `console = true` on this core node",
        )
    };
    let Console { files, store_origin } = api.cluster.console().ok_or_else(off)?;
    let wanted = uri.path().strip_prefix("/console/");
    let file = files.iter().find(|(name, ..)| Some(*name) == wanted);
    let (_, content_type, content) = file.ok_or_else(|| ApiError::no_such_path(uri.path()))?;
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' {store_origin}; media-src 'self' {store_origin}; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    );
    let headers = [
        (header::CONTENT_TYPE, *content_type),
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // An upgrade changes the files under the same names.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, *content).into_response())
}
