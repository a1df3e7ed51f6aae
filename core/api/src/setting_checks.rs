//! Validates the body of a setting's request without a cluster, for the dry run of `throng ctl history import`.
//!
//! It uses the routes' own types, and adds those of the shards' checks that do not depend on stored state.

use serde::de::DeserializeOwned;
use throng_protocol::cluster::{GroupLimits, Retention};
use throng_protocol::rate_limit::{Kind, Limit, Scope};

use crate::allowed_reactions::AllowedReactions;
use crate::delivery::NewDelivery;
use crate::error::ApiError;
use crate::groups::Limits;
use crate::list_updates::ListUpdates;
use crate::notifications::NewNotificationDefault;
use crate::presence::PresenceVisibility;
use crate::retention::RetentionPolicy;
use crate::settings::SettingsPatch;
use crate::{fields, input, moderation, push, rate_limits};

/// The route that takes a body.
#[derive(Debug, Clone, Copy)]
pub enum Setting<'a> {
    App,
    /// With its name.
    WordList(&'a str),
    Moderation,
    /// With the scope in its path.
    DefaultRateLimits(&'a str),
    RateLimits(Scope),
    PushPolicy,
    Limits,
    ListUpdates,
    Presence,
    Reactions,
    Delivery,
    Notifications,
    Retention,
}

/// Returns the reason for which the route would refuse the body. `app_limit` gives the operator's limit for the whole app.
pub fn check(
    setting: Setting<'_>,
    body: &str,
    app_limit: &dyn Fn(Kind) -> Option<Limit>,
) -> Result<(), String> {
    let check_rate_limits = |scope| {
        parse::<rate_limits::RateLimitsPatch>(body)?
            .check(scope)?
            .check_within(scope, app_limit)
    };
    let result = match setting {
        Setting::App => parse(body).and_then(|patch: SettingsPatch| patch.check()),
        Setting::WordList(name) => moderation::check_word_list(name, body),
        Setting::Moderation => moderation::check_policy(body),
        Setting::DefaultRateLimits(name) => {
            rate_limits::default_target(name).and_then(|target| check_rate_limits(target.scope()))
        }
        Setting::RateLimits(scope) => check_rate_limits(scope),
        Setting::PushPolicy => parse(body).and_then(push::PushPolicy::check).map(drop),
        Setting::Limits => parse(body).and_then(|limits: Limits| {
            let checked = GroupLimits::from(limits).check();
            checked.map_err(|error| ApiError::invalid(error.to_string()))
        }),
        Setting::ListUpdates => parse(body).and_then(ListUpdates::seconds).map(drop),
        Setting::Presence => parse::<PresenceVisibility>(body).map(drop),
        Setting::Reactions => parse(body).and_then(|reactions: AllowedReactions| reactions.check()),
        Setting::Delivery => parse(body).and_then(NewDelivery::validate).map(drop),
        Setting::Notifications => parse::<NewNotificationDefault>(body).map(drop),
        Setting::Retention => parse(body).and_then(|policy: RetentionPolicy| {
            let retention = Retention::from(policy);
            let invalid = |text| ApiError::invalid(text).with_fields(fields::of_retention(&retention));
            retention.check().map_err(|error| invalid(error.to_string()))
        }),
    };
    result.map_err(ApiError::into_text)
}

pub(crate) fn parse<T: DeserializeOwned>(body: &str) -> Result<T, ApiError> {
    input::object(body, input::describe)
}
