//! The endpoints of word lists, pre-send hooks and moderation policies, and the HTTP client through which a node calls the hooks.

mod client;
mod hooks;
mod policies;
mod word_lists;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde::Serialize;
use throng_protocol::cluster::moderation::{
    AppModeration, ModerationChange, ModerationPolicy, ModerationRequest,
};
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::rpc;

pub use client::hook_client;
pub(crate) use policies::{check_policy, remove_override};
pub(crate) use word_lists::check_word_list;

use crate::caller::{Caller, Identity};
use crate::error::ApiError;
use crate::input::Names;
use crate::routes::{Routes, routes};
use crate::{Api, webhooks};

pub(crate) const ROUTES: Routes = routes![
    "word lists and hooks",
    word_lists::list_word_lists,
    word_lists::put_word_list,
    word_lists::get_word_list,
    word_lists::delete_word_list,
    word_lists::check_text,
    hooks::list_hooks,
    hooks::put_hook,
    hooks::get_hook,
    hooks::delete_hook,
    policies::get_moderation_policy,
    policies::set_moderation_policy,
    policies::remove_moderation_policy,
    policies::get_group_moderation_policy,
    policies::set_group_moderation_policy,
    policies::remove_group_moderation_policy,
];

/// The caller's word list or hook that the path names.
struct NamedResource {
    app: AppId,
    name: String,
    identity: Identity,
}

impl FromRequestParts<Api> for NamedResource {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        let Caller { app, identity } = Caller::from_request_parts(parts, api).await?;
        let Names(name) = Names::<String>::from_request_parts(parts, api).await?;
        webhooks::check_name(&name)?;
        Ok(Self { app, name, identity })
    }
}

/// A deleted word list or hook.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct DeletedListOrHook {
    /// Its name.
    name: String,
    /// Whether it existed when the request arrived. `false` means a mistyped name, or a retry.
    existed: bool,
}

/// An app's configuration, and a group's override.
async fn read(
    api: &Api,
    app: &AppId,
    group: Option<GroupId>,
) -> Result<(AppModeration, Option<ModerationPolicy>), ApiError> {
    let app = app.clone();
    api.call(rpc!(ModerationRequest::Read { app, group })).await
}

async fn change(api: &Api, app: &AppId, change: ModerationChange) -> Result<(), ApiError> {
    let app = app.clone();
    api.call(rpc!(ModerationRequest::Change { app, change })).await
}
