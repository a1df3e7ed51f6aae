//! The Server API: HTTP and JSON for app back ends, which own groups, channels and memberships.
//!
//! ```text
//!  back end ──TLS──► serve ──► router ──► caller (API key) ──► handlers ──► Cluster::ask
//! ```
//!
//! Each handler translates an HTTP request into cluster requests and their replies into JSON. The same
//! dispatch code executes them as for edges. An API key is scoped to one app. The OpenAPI document is
//! generated from the handlers and served at `/openapi.json`.
//!
//! This crate is stateless except for a one-second cache of API keys, and does not route to shards or
//! leaders. It also has the [worker](webhooks::deliver) that sends events to webhooks, whose progress the cluster stores.

#![expect(unused_qualifications, reason = "utoipa's macro writes them")]

mod access;
mod answers;
mod badges;
mod body;
mod call_limit;
mod caller;
mod changes;
mod channels;
mod content;
mod deciding;
mod deletion;
mod delivery;
mod devices;
mod direct;
mod erasure;
mod error;
pub mod events;
mod fields;
mod found;
mod groups;
mod headings;
mod input;
mod key;
mod known_keys;
mod limits;
mod list_updates;
mod members;
mod memberships;
mod mentions;
mod messages;
mod notifications;
mod objects;
mod openapi;
mod paging;
mod parameters;
mod patient;
mod people;
mod plain;
mod presence;
mod profiles;
pub mod push;
mod qualities;
mod rate_limits;
mod removals;
mod retention;
mod roles;
mod serve;
mod settings;
mod signals;
pub mod token;
mod unread;
mod user_groups;
mod users;
pub mod webhooks;

use std::fmt;
use std::sync::Arc;

use axum::http::Uri;
use axum::{Router, middleware};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use throng_protocol::cluster::{Answer, Refusal, Reply, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, ShardId};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub use key::Key;
pub use limits::UNIX_MS_MIN;
pub use serve::serve;

use throng_transport::clock::now_ms;

use crate::error::ApiError;
use crate::known_keys::KnownKeys;
use crate::parameters::KnownParameters;

/// Executes cluster requests. A core node implements it by forwarding to the shard's leader.
pub trait Cluster: fmt::Debug + Send + Sync + 'static {
    /// Executes a request.
    fn ask(&self, request: Request) -> BoxFuture<'_, Answer>;

    /// Charges one call to the `api_call` rate limits of an app, and of the group that the call addresses. By default, calls are
    /// not limited.
    fn admit_call(&self, _app: &AppId, _group: Option<&GroupId>) -> Result<(), Refusal> {
        Ok(())
    }

    /// Whether a shard is known to have an outage, as opposed to an election.
    fn is_down(&self, _shard: ShardId) -> bool {
        false
    }

    /// The URLs that the operator allows for webhooks. By default, only public ones.
    fn webhook_policy(&self) -> webhooks::UrlPolicy {
        webhooks::UrlPolicy::default()
    }
}

/// State shared by all handlers.
#[derive(Debug, Clone)]
struct Api {
    cluster: Arc<dyn Cluster>,
    keys: Arc<KnownKeys>,
    parameters: Arc<KnownParameters>,
    /// The serialized OpenAPI document.
    document: Bytes,
}

impl Api {
    async fn ask(&self, request: Request) -> Result<Reply, ApiError> {
        Ok(self.cluster.ask(request).await?)
    }
}

/// The error for a reply whose type does not match the request.
fn unexpected(reply: &Reply) -> ApiError {
    tracing::error!(?reply, "the reply type does not match the request");
    ApiError::from(Refusal::Code {
        code: Code::Internal,
        text: "unexpected reply type from the cluster".to_owned(),
    })
}

/// Builds the router with all endpoints and the OpenAPI document.
pub fn router(cluster: Arc<dyn Cluster>) -> Router {
    let (router, document) = OpenApiRouter::with_openapi(openapi::base())
        .routes(routes!(groups::list_groups))
        .routes(routes!(
            groups::put_group,
            groups::get_group,
            groups::update_group,
            groups::delete_group
        ))
        .routes(routes!(deletion::get_deletion))
        .routes(routes!(groups::set_limits))
        .routes(routes!(groups::set_policy))
        .routes(routes!(list_updates::set_list_updates))
        .routes(routes!(channels::list_channels))
        .routes(routes!(
            channels::put_channel,
            channels::get_channel,
            channels::delete_channel
        ))
        .routes(routes!(channels::set_default_channel))
        .routes(routes!(channels::archive_channel, channels::reopen_channel))
        .routes(routes!(retention::set_retention))
        .merge(member_routes())
        .routes(routes!(mentions::list_mentions))
        .routes(routes!(roles::list_roles))
        .routes(routes!(roles::put_role, roles::remove_role))
        .routes(routes!(roles::assign_roles))
        .routes(routes!(access::get_access, access::put_access))
        .routes(routes!(access::list_listed, access::let_in))
        .routes(routes!(access::put_out))
        .routes(routes!(user_groups::list_user_groups))
        .routes(routes!(
            user_groups::put_user_group,
            user_groups::remove_user_group
        ))
        .routes(routes!(user_groups::list_user_group_members, user_groups::fill))
        .routes(routes!(user_groups::take_out))
        .routes(routes!(messages::list_messages, messages::send_message))
        .routes(routes!(
            messages::get_message,
            changes::modify_message,
            changes::delete_message
        ))
        .routes(routes!(changes::recall_message))
        .routes(routes!(changes::expand_message, changes::read_expansion))
        .routes(routes!(signals::send_signal))
        .merge(user_routes())
        .merge(profile_routes())
        .merge(rate_limit_routes())
        .merge(notifications::routes())
        .merge(delivery::routes())
        .merge(presence::routes())
        .merge(device_routes())
        .merge(push::routes())
        .merge(events::routes().merge(webhooks::routes()))
        .routes(routes!(openapi::read_document))
        .split_for_parts();
    let parameters = Arc::new(KnownParameters::of(&document));
    router
        .fallback(async |uri: Uri| ApiError::no_such_path(uri.path()))
        .method_not_allowed_fallback(async || ApiError::no_such_method())
        .layer(middleware::from_fn_with_state(
            Arc::clone(&parameters),
            parameters::measured,
        ))
        .with_state(Api {
            cluster,
            keys: Arc::default(),
            parameters,
            document: openapi::rendered(document),
        })
}

/// The endpoints of a group's members.
fn member_routes() -> OpenApiRouter<Api> {
    OpenApiRouter::default()
        .routes(routes!(members::list_members, members::add_members))
        .routes(routes!(members::get_member, members::remove_member))
        .routes(routes!(members::mute_member, members::unmute_member))
        .routes(routes!(removals::remove_members))
}

/// The endpoints of a user's tokens, erasure, groups, unread counts, direct chats and blocks.
fn user_routes() -> OpenApiRouter<Api> {
    OpenApiRouter::default()
        .routes(routes!(users::make_token))
        .routes(routes!(erasure::erase_user))
        .routes(routes!(erasure::get_erasure))
        .routes(routes!(memberships::list_memberships))
        .routes(routes!(badges::count_unread))
        .routes(routes!(direct::put_direct_chat))
        .routes(routes!(direct::list_blocks))
        .routes(routes!(direct::block_user, direct::unblock_user))
}

/// The endpoints of profiles and app settings.
fn profile_routes() -> OpenApiRouter<Api> {
    OpenApiRouter::default()
        .routes(routes!(profiles::get_profile, profiles::update_profile))
        .routes(routes!(profiles::query_profiles))
        .routes(routes!(profiles::update_profiles))
        .routes(routes!(
            headings::get_group_profile,
            headings::update_group_profile
        ))
        .routes(routes!(
            headings::get_channel_profile,
            headings::update_channel_profile
        ))
        .routes(routes!(settings::get_settings, settings::update_settings))
}

/// The endpoints of devices and sign-out.
fn device_routes() -> OpenApiRouter<Api> {
    OpenApiRouter::default()
        .routes(routes!(devices::list_devices))
        .routes(routes!(devices::register_device, devices::remove_device))
        .routes(routes!(devices::sign_out))
}

/// The endpoints of rate limits.
fn rate_limit_routes() -> OpenApiRouter<Api> {
    OpenApiRouter::default()
        .routes(routes!(rate_limits::get_app_rate_limits))
        .routes(routes!(
            rate_limits::get_default_rate_limits,
            rate_limits::update_default_rate_limits
        ))
        .routes(routes!(
            rate_limits::get_group_rate_limits,
            rate_limits::update_group_rate_limits
        ))
        .routes(routes!(
            rate_limits::get_channel_rate_limits,
            rate_limits::update_channel_rate_limits
        ))
        .routes(routes!(
            rate_limits::get_user_rate_limits,
            rate_limits::update_user_rate_limits
        ))
}
