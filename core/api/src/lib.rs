//! The Server API: HTTP and JSON for app back ends, which own groups, channels and memberships.
//!
//! ```text
//!  back end ──TLS──► serve ──► router ──► caller (key, role) ──► admission ──► handlers ──► Cluster::ask
//! ```
//!
//! Each handler translates an HTTP request into cluster requests and their replies into JSON. The same
//! dispatch code executes them as for edges. An API key is scoped to one app, and a [role](staff) limits it further. The OpenAPI document is
//! generated from the handlers by a test, committed, and served at `/openapi.json`.
//!
//! This crate is stateless except for a one-second cache of API keys, and does not route to shards or
//! leaders. It also has the [worker](webhooks::deliver) that sends events to webhooks, whose progress the cluster stores.

mod access;
mod access_requests;
mod admission;
mod allowed_reactions;
mod annotations;
mod badges;
mod bans;
mod body;
mod body_drain;
mod call_limit;
mod caller;
mod changes;
mod channel_lookup;
mod channels;
mod compat;
mod console;
mod content;
mod deletion;
mod delivery;
mod devices;
mod direct;
mod directory;
mod display_info;
mod erasure;
mod error;
pub mod events;
mod fields;
mod files;
mod followed_threads;
mod groups;
mod history;
mod import;
mod input;
mod invitations;
mod key;
mod key_cache;
mod limits;
mod list_updates;
mod members;
mod memberships;
mod mentions;
mod message_options;
mod messages;
#[doc(hidden)]
pub mod moderation;
mod name_search;
mod notifications;
mod objects;
mod openapi;
mod paging;
mod parameters;
mod plain_http;
mod presence;
mod profiles;
pub mod push;
mod rate_limits;
mod reactions;
mod reading;
mod receipts;
mod removals;
mod replies;
mod reports;
mod retention;
mod roles;
mod routes;
mod sanctions;
mod search;
mod serve;
#[doc(hidden)]
pub mod setting_checks;
mod settings;
mod signals;
#[doc(hidden)]
pub mod staff;
mod suspensions;
mod threads;
mod timeout_stream;
pub mod token;
mod user_content;
mod user_groups;
mod user_numbers;
mod users;
pub mod webhooks;

use std::fmt;
use std::sync::Arc;

use axum::extract::{self, State};
use axum::http::Uri;
use axum::middleware::Next;
use axum::response::Response;
use axum::{Router, middleware};
use futures_util::future::BoxFuture;
use throng_protocol::cluster::{MetaRequest, Refusal, ReplyResult, Request, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, ShardId};
use throng_protocol::placement::ClusterMap;
use throng_protocol::rpc;

#[doc(hidden)]
pub use annotations::Annotations as AnnotationsJson;
#[doc(hidden)]
pub use console::Console;
pub use key::Key;
pub use limits::UNIX_MS_MIN;
pub use serve::{serve, serve_at_most};

use throng_transport::clock::now_ms;
use throng_transport::overload::Overloads;

use crate::admission::Admission;
use crate::error::ApiError;
use crate::key_cache::KeyCache;
use crate::parameters::AcceptedParameters;

/// Executes cluster requests. A core node implements it by forwarding to the shard's leader.
pub trait Cluster: fmt::Debug + Send + Sync + 'static {
    /// Executes a request.
    fn ask(&self, request: Request) -> BoxFuture<'_, ReplyResult>;

    /// Charges one call to the `api_call` rate limits of an app, and of the group that the call addresses. By default, calls are
    /// not limited.
    fn admit_call(&self, _app: &AppId, _group: Option<&GroupId>) -> Result<(), Refusal> {
        Ok(())
    }

    /// The node's counts of shed work, to which refused calls are added.
    #[doc(hidden)]
    fn overloads(&self) -> Overloads {
        Overloads::default()
    }

    /// Whether a shard is known to have an outage, as opposed to an election.
    fn is_down(&self, _shard: ShardId) -> bool {
        false
    }

    /// The URLs that the operator allows for webhooks. By default, only public ones.
    fn webhook_policy(&self) -> webhooks::UrlPolicy {
        webhooks::UrlPolicy::default()
    }

    /// The console, if the node serves it.
    #[doc(hidden)]
    fn console(&self) -> Option<&Console> {
        None
    }
}

impl dyn Cluster {
    /// Executes a request, and decodes its response.
    fn call<T>(&self, rpc: Rpc<T>) -> impl Future<Output = Result<T, Refusal>> {
        let (request, decoder) = rpc.into_parts();
        let response = self.ask(request);
        async move {
            decoder
                .decode(response.await?)
                .map_err(|reply| unexpected(&reply))
        }
    }
}

/// State shared by all handlers.
#[derive(Debug, Clone)]
struct Api {
    cluster: Arc<dyn Cluster>,
    keys: Arc<KeyCache>,
    parameters: Arc<AcceptedParameters>,
}

impl Api {
    async fn call<T>(&self, rpc: Rpc<T>) -> Result<T, ApiError> {
        // A fence waits for the slowest of its shards, even for one that is down.
        if matches!(rpc.request(), Request::Fence { .. }) {
            admission::ignore_latency();
        }
        Ok(self.cluster.call(rpc).await?)
    }

    async fn map(&self) -> Result<ClusterMap, ApiError> {
        self.call(rpc!(MetaRequest::Map)).await
    }
}

/// Logs a reply that does not match its request, and returns an internal error.
fn unexpected(reply: &dyn fmt::Debug) -> Refusal {
    tracing::error!(?reply, "the reply does not match the request");
    Refusal::Code {
        code: Code::Internal,
        text: "unexpected reply type from the cluster".to_owned(),
    }
}

/// The only middleware. Each layer would clone all inner ones for every call, and do so before admission control can bound that work.
async fn around_handler(
    State((accepted, admission)): State<(Arc<AcceptedParameters>, Arc<Admission>)>,
    mut request: extract::Request,
    next: Next,
) -> Response {
    parameters::measure_body(&accepted, &mut request).await;
    admission::track(admission, request, next).await
}

/// Builds the router with all endpoints and the OpenAPI document.
pub fn router(cluster: Arc<dyn Cluster>) -> Router {
    let operations = openapi::operations();
    let router = routes::router(&operations).merge(console::router());
    let parameters = Arc::new(AcceptedParameters::new(operations));
    let shared = (
        Arc::clone(&parameters),
        Arc::new(Admission::new(cluster.overloads())),
    );
    router
        .fallback(async |uri: Uri| ApiError::no_such_path(uri.path()))
        .method_not_allowed_fallback(async || ApiError::no_such_method())
        .layer(middleware::from_fn_with_state(shared, around_handler))
        .with_state(Api {
            cluster,
            keys: Arc::default(),
            parameters,
        })
}
