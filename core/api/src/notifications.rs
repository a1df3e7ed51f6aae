//! The endpoints of notification settings: a user's global ones, a member's in a group or channel, and the defaults.

mod defaults;
mod global;
mod json;
mod member;

use throng_protocol::cluster::{NotifyChange, NotifyRequest, ProfileRequest, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, GroupId, UserId, UserNumber};
use throng_protocol::notify::{GroupDefaults, LocalTime, NotifyLevel, UserSettings};
use throng_protocol::rpc;

pub use defaults::NewNotificationDefault;
pub use json::{EffectiveLevel, NotificationLevel};

use crate::Api;
use crate::error::ApiError;
use crate::routes::{Routes, routes};

pub const ROUTES: Routes = routes![
    "notifications",
    global::get_user_notifications,
    global::update_user_notifications,
    member::get_group_notifications,
    member::set_group_notifications,
    member::remove_group_notifications,
    member::get_channel_notifications,
    member::set_channel_notifications,
    member::remove_channel_notifications,
    defaults::get_group_notification_default,
    defaults::set_group_notification_default,
    defaults::remove_group_notification_default,
    defaults::get_channel_notification_default,
    defaults::set_channel_notification_default,
    defaults::remove_channel_notification_default,
];

/// The app's default level; there is none below cluster version 3. Unlike `AppDefaults`, the read is linearizable.
pub async fn app_default(api: &Api, app: &AppId) -> Result<Option<NotifyLevel>, ApiError> {
    match api
        .call(rpc!(ProfileRequest::Settings { app: app.clone() }))
        .await
    {
        Ok(settings) => Ok(settings.notification_level),
        Err(error) if error.code() == Code::NotSupported => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a group notifies as a direct chat.
pub async fn is_direct(api: &Api, app: &AppId, group: &GroupId) -> Result<bool, ApiError> {
    let scope = Scope::new(app.clone(), group.clone(), None);
    Ok(scope.resolve(api, None).await?.defaults.direct)
}

/// A group, or one of its channels.
#[derive(Debug, Clone)]
struct Scope {
    app: AppId,
    group: GroupId,
    channel: Option<ChannelId>,
}

impl Scope {
    fn new(app: AppId, group: GroupId, channel: Option<ChannelId>) -> Self {
        Self { app, group, channel }
    }

    /// Reads the defaults as a member, or as the app.
    async fn resolve(&self, api: &Api, by: Option<UserNumber>) -> Result<ResolvedDefaults, ApiError> {
        let Self { app, group, channel } = self.clone();
        let request = rpc!(NotifyRequest::Defaults {
            app,
            group,
            channel,
            by,
        });
        ResolvedDefaults::fetch(api, request).await
    }
}

/// The defaults that apply in a [`Scope`], and the number of its channel.
#[derive(Debug)]
struct ResolvedDefaults {
    defaults: GroupDefaults,
    channel: Option<ChannelNumber>,
}

impl ResolvedDefaults {
    async fn fetch(
        api: &Api,
        request: Rpc<(GroupDefaults, Option<ChannelNumber>)>,
    ) -> Result<Self, ApiError> {
        let (defaults, channel) = api.call(request).await?;
        Ok(Self { defaults, channel })
    }
}

/// The user whose settings are read or changed.
#[derive(Debug, Clone)]
struct Owner {
    app: AppId,
    user: UserId,
    number: UserNumber,
}

impl Owner {
    /// The global settings and those of a group, and `at_ms` in the zone of the quiet hours.
    async fn settings(
        &self,
        api: &Api,
        group: Option<GroupId>,
        at_ms: u64,
    ) -> Result<(UserSettings, Option<LocalTime>), ApiError> {
        let Self { app, user, number } = self.clone();
        let request = rpc!(NotifyRequest::Settings {
            app,
            user,
            number,
            group,
            at_ms,
        });
        api.call(request).await
    }

    async fn change(&self, api: &Api, change: NotifyChange) -> Result<(), ApiError> {
        let Self { app, user, number } = self.clone();
        let request = rpc!(NotifyRequest::Change {
            app,
            user,
            number,
            change,
        });
        api.call(request).await
    }
}
