//! Answers plain HTTP on the HTTPS port with an HTTP error, which is more helpful than a failed TLS
//! handshake.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use http_body_util::{BodyExt as _, Limited};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::error::ApiError;
use crate::limits::{BODY_BYTES_MAX, BUFFER_BYTES};

/// Whether the first byte starts an HTTP method. A TLS handshake starts with a control character.
pub fn is_http(first: u8) -> bool {
    first.is_ascii_alphabetic()
}

/// Rejects the first request of a client without TLS, waiting a bounded time for the request head.
pub async fn refuse<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    head_timeout: Duration,
) -> Result<(), hyper::Error> {
    http1::Builder::new()
        .timer(TokioTimer::new())
        .max_buf_size(BUFFER_BYTES)
        .header_read_timeout(head_timeout)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service_fn(refused))
        .await
}

async fn refused(request: hyper::Request<hyper::body::Incoming>) -> Result<Response, Infallible> {
    // Drain the body: closing while the client sends could lose the response. Not with `Expect`, where reading would solicit the body.
    if !request.headers().contains_key(header::EXPECT) {
        let _ = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
    }
    let text = "plain HTTP request to an HTTPS port; use https:// in the URL";
    Ok(ApiError::invalid(text).into_response())
}
