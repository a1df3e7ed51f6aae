//! The table of all handlers, from which both the router and the OpenAPI document are built.
//!
//! A route's method and path are declared once, in the `utoipa::path` attribute of its handler. A test copies them into the committed
//! [document](crate::openapi), and the router reads them from there by the operation id, which is the handler's name.

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use futures_util::future::BoxFuture;

use crate::openapi::Operation;
use crate::{
    Api, access, allowed_reactions, badges, bans, changes, channels, deletion, delivery, devices, direct,
    directory, display_info, erasure, events, groups, history, import, list_updates, members, memberships,
    mentions, messages, moderation, notifications, openapi, presence, profiles, push, rate_limits, reading,
    removals, retention, roles, settings, signals, user_groups, users, webhooks,
};

/// Declares a tag of the document and its handlers.
macro_rules! routes {
    ($tag:literal, $($handler:path),+ $(,)?) => {
        $crate::routes::Routes {
            handlers: &[$($crate::routes::Handler {
                name: stringify!($handler),
                call: |request, api| axum::handler::Handler::call($handler, request, api),
            }),+],
            #[cfg(test)]
            tag: $tag,
            #[cfg(test)]
            document: || {
                #[derive(utoipa::OpenApi)]
                #[openapi(paths($($handler),+))]
                struct Paths;
                <Paths as utoipa::OpenApi>::openapi()
            },
        }
    };
}
pub(crate) use routes;

/// The handlers of one area of the API.
pub struct Routes {
    pub handlers: &'static [Handler],
    #[cfg(test)]
    pub tag: &'static str,
    /// Generates their part of the OpenAPI document.
    #[cfg(test)]
    pub document: fn() -> utoipa::openapi::OpenApi,
}

/// A type-erased handler, so that axum's service stack is instantiated once instead of once per handler.
#[derive(Clone, Copy)]
pub struct Handler {
    /// The path of the function, as the table writes it.
    pub name: &'static str,
    pub call: fn(Request, Api) -> BoxFuture<'static, Response>,
}

impl axum::handler::Handler<(), Api> for Handler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, api: Api) -> Self::Future {
        (self.call)(request, api)
    }
}

/// Routes each operation of the document to its handler.
pub fn router(operations: &[Operation]) -> Router<Api> {
    let mut router = Router::new();
    for handler in ALL.iter().flat_map(|routes| routes.handlers) {
        let id = handler.name.rsplit([':', ' ']).next();
        let operation = operations.iter().find(|operation| Some(operation.id) == id);
        let operation = operation.expect(openapi::STALE);
        let method = MethodFilter::try_from(operation.method.clone()).expect(openapi::STALE);
        router = router.route(operation.path, on(method, *handler));
    }
    router
}

/// All handlers, by their tag in the document.
pub const ALL: &[Routes] = &[
    routes![
        "groups",
        groups::list_groups,
        groups::put_group,
        groups::get_group,
        groups::update_group,
        groups::delete_group,
        deletion::get_deletion,
        groups::set_limits,
        groups::set_policy,
        allowed_reactions::set_allowed_reactions,
        allowed_reactions::remove_allowed_reactions,
        list_updates::set_list_updates
    ],
    routes![
        "channels",
        channels::list_channels,
        channels::put_channel,
        channels::get_channel,
        channels::delete_channel,
        channels::set_default_channel,
        channels::archive_channel,
        channels::reopen_channel,
        retention::set_retention
    ],
    routes![
        "members",
        members::list_members,
        members::add_members,
        members::get_member,
        crate::name_search::search_members,
        members::remove_member,
        members::mute_member,
        members::unmute_member,
        removals::remove_members,
        bans::list_bans,
        bans::ban_user,
        bans::get_ban,
        bans::unban_user,
        mentions::list_mentions
    ],
    routes![
        "roles",
        roles::list_roles,
        roles::put_role,
        roles::remove_role,
        roles::assign_roles
    ],
    routes![
        "access",
        access::get_access,
        access::put_access,
        access::list_listed,
        access::let_in,
        access::put_out,
        user_groups::list_user_groups,
        user_groups::put_user_group,
        user_groups::remove_user_group,
        user_groups::list_user_group_members,
        user_groups::fill,
        user_groups::take_out
    ],
    routes![
        "messages",
        history::list_messages,
        messages::send_message,
        messages::get_message,
        import::import_messages,
        import::records::list_import_records,
        import::records::write_import_records,
        import::records::get_import_limits,
        changes::modify_message,
        changes::delete_message,
        changes::recall_message,
        changes::expand_message,
        changes::read_expansion,
        signals::send_signal
    ],
    routes![
        "users",
        directory::list_users,
        directory::get_user,
        directory::get_user_by_number,
        crate::name_search::search_users,
        users::make_token,
        erasure::erase_user,
        erasure::get_erasure,
        memberships::list_memberships,
        crate::user_content::list_user_messages,
        crate::user_content::list_user_reactions,
        badges::count_unread,
        reading::mark_read
    ],
    routes![
        "direct chats",
        direct::get_direct_chat,
        direct::put_direct_chat,
        direct::list_blocks,
        direct::block_user,
        direct::unblock_user
    ],
    routes![
        "profiles",
        profiles::get_profile,
        profiles::update_profile,
        profiles::query_profiles,
        profiles::update_profiles,
        display_info::get_group_profile,
        display_info::update_group_profile,
        display_info::get_channel_profile,
        display_info::update_channel_profile
    ],
    routes!["settings", settings::get_settings, settings::update_settings],
    routes![
        "rate limits",
        rate_limits::get_app_rate_limits,
        rate_limits::get_default_rate_limits,
        rate_limits::update_default_rate_limits,
        rate_limits::get_group_rate_limits,
        rate_limits::update_group_rate_limits,
        rate_limits::get_channel_rate_limits,
        rate_limits::update_channel_rate_limits,
        rate_limits::get_user_rate_limits,
        rate_limits::update_user_rate_limits
    ],
    routes![
        "devices",
        devices::list_app_devices,
        devices::list_devices,
        devices::register_device,
        devices::remove_device,
        devices::sign_out
    ],
    notifications::ROUTES,
    moderation::ROUTES,
    delivery::ROUTES,
    presence::ROUTES,
    push::ROUTES,
    crate::files::ROUTES,
    crate::reactions::ROUTES,
    crate::threads::ROUTES,
    crate::receipts::ROUTES,
    crate::search::ROUTES,
    crate::reports::ROUTES,
    crate::suspensions::ROUTES,
    crate::invitations::ROUTES,
    crate::staff::ROUTES,
    events::ROUTES,
    webhooks::ROUTES,
    routes!["api", openapi::read_document],
];
