//! The request and response bodies of rate limits.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Number;
use throng_protocol::cluster::{ChannelNames, NamedRule, RuleChange};
use throng_protocol::rate_limit::{Kind, Limit, LimitError, Rule, Scope, Target};

use crate::error::ApiError;

/// An update of rate limits, by kind. An omitted kind is kept; `null` removes its limit, so that the default applies.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RateLimitsPatch {
    /// New messages.
    #[serde(default, deserialize_with = "deserialize_some")]
    message: Option<Option<NewRateLimit>>,
    /// Edits, recalls, deletions, changes of expansions and, except for a channel, reactions.
    #[serde(default, deserialize_with = "deserialize_some")]
    change: Option<Option<NewRateLimit>>,
    /// Signals.
    #[serde(default, deserialize_with = "deserialize_some")]
    signal: Option<Option<NewRateLimit>>,
    /// Joins, and groups and channels that clients create. Not for channels.
    #[serde(default, deserialize_with = "deserialize_some")]
    join: Option<Option<NewRateLimit>>,
    /// Messages and edits that mention everyone, a role or a user group.
    #[serde(default, deserialize_with = "deserialize_some")]
    mass_mention: Option<Option<NewRateLimit>>,
    /// Bytes of history that clients read from one edge.
    #[serde(default, deserialize_with = "deserialize_some")]
    history_bytes: Option<Option<NewRateLimit>>,
    /// Bytes of new uploads, each at least 64 KiB. Not for channels. Needs cluster version 4.
    #[serde(default, deserialize_with = "deserialize_some")]
    upload_bytes: Option<Option<NewRateLimit>>,
    /// Calls of the Server API. Only for groups.
    #[serde(default, deserialize_with = "deserialize_some")]
    api_call: Option<Option<NewRateLimit>>,
    /// Slow mode. Only for channels.
    #[serde(default, deserialize_with = "deserialize_some")]
    slow_mode: Option<Option<NewSlowMode>>,
}

/// A token bucket. Neither its rate nor its burst may be above the app-wide limit of the same kind.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewRateLimit {
    /// Requests, or bytes, per period.
    #[serde(deserialize_with = "rate")]
    #[cfg_attr(test, schema(minimum = 1, example = 5))]
    rate: u32,
    /// The period in seconds; default 1.
    #[serde(default, deserialize_with = "optional_integer")]
    #[cfg_attr(test, schema(minimum = 1, maximum = 86_400))]
    per_seconds: Option<u32>,
    /// The most that is admitted at once after a pause; default `rate`.
    #[serde(default, deserialize_with = "optional_integer")]
    #[cfg_attr(test, schema(minimum = 1, example = 10))]
    burst: Option<u32>,
    /// Whether excess requests are only counted, and not refused; default `false`.
    #[serde(default)]
    count_only: bool,
}

/// Allows each member without the permission `manage` one message per interval.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewSlowMode {
    /// The interval; 0 removes the limit, like `null`.
    #[serde(deserialize_with = "positive_integer")]
    #[cfg_attr(test, schema(maximum = 21_600, example = 30))]
    seconds: u32,
    /// Whether excess messages are only counted, and not refused; default `false`.
    #[serde(default)]
    count_only: bool,
}

/// A validated patch: the new limit of each kind that it names, or `None` to remove it.
#[derive(Debug)]
pub struct Update(Vec<(Kind, Option<Limit>)>);

impl RateLimitsPatch {
    /// Validates everything but the app-wide limits, which the meta shard compares when it applies the change.
    pub fn check(self, scope: Scope) -> Result<Update, ApiError> {
        let rate = |input: Option<Option<NewRateLimit>>| input.map(|new| new.map(NewRateLimit::limit));
        let slow_mode = self.slow_mode.map(|new| new.and_then(NewSlowMode::limit));
        let mut update = Vec::new();
        for (kind, input) in [
            (Kind::Message, rate(self.message)),
            (Kind::Change, rate(self.change)),
            (Kind::Signal, rate(self.signal)),
            (Kind::Join, rate(self.join)),
            (Kind::MassMention, rate(self.mass_mention)),
            (Kind::HistoryBytes, rate(self.history_bytes)),
            (Kind::UploadBytes, rate(self.upload_bytes)),
            (Kind::ApiCall, rate(self.api_call)),
            (Kind::SlowMode, slow_mode),
        ] {
            if let Some(Some(limit)) = input {
                let target = Target::Each(scope);
                let rule = Rule { target, kind, limit };
                rule.check(None).map_err(|error| invalid(&rule, &error))?;
            }
            update.extend(input.map(|limit| (kind, limit)));
        }
        Ok(Update(update))
    }
}

impl NewRateLimit {
    fn limit(self) -> Limit {
        Limit {
            rate: self.rate,
            per_seconds: self.per_seconds.unwrap_or(1),
            burst: self.burst.unwrap_or(self.rate),
            count_only: self.count_only,
        }
    }
}

impl NewSlowMode {
    fn limit(self) -> Option<Limit> {
        (self.seconds > 0).then_some(Limit {
            count_only: self.count_only,
            ..Limit::slow_mode(self.seconds)
        })
    }
}

impl Update {
    /// Predicts the meta shard's check against the operator's limits for the whole app.
    pub fn check_within(
        &self,
        scope: Scope,
        app_limit: &dyn Fn(Kind) -> Option<Limit>,
    ) -> Result<(), ApiError> {
        for &(kind, limit) in &self.0 {
            let Some(limit) = limit else { continue };
            let target = Target::Each(scope);
            let rule = Rule { target, kind, limit };
            rule.check(app_limit(kind))
                .map_err(|error| invalid(&rule, &error))?;
        }
        Ok(())
    }

    /// Whether it does more than remove limits.
    pub fn sets_any(&self) -> bool {
        self.0.iter().any(|(_, limit)| limit.is_some())
    }

    /// The changes that apply it to a target.
    pub fn changes(self, target: &Target, names: Option<&ChannelNames>) -> Vec<RuleChange> {
        let change = |(kind, limit): (Kind, Option<Limit>)| {
            let target = target.clone();
            match limit {
                Some(limit) => RuleChange::Set(NamedRule {
                    rule: Rule { target, kind, limit },
                    names: names.cloned(),
                }),
                None => RuleChange::Remove {
                    target,
                    kind: Some(kind),
                },
            }
        };
        self.0.into_iter().map(change).collect()
    }
}

/// Names the field that makes a rule invalid.
fn invalid(rule: &Rule, error: &LimitError) -> ApiError {
    let field = match error {
        LimitError::Zero(_) if rule.limit.rate == 0 => ".rate",
        LimitError::Zero(_) => ".burst",
        LimitError::Period => ".per_seconds",
        LimitError::SlowMode => ".seconds",
        _ => "",
    };
    ApiError::invalid(format!("`{}{field}`: {error}", rule.kind))
}

/// Distinguishes `null` from an omitted field.
fn deserialize_some<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

fn to_u32(number: &Number) -> Result<u32, String> {
    let integer = number.as_u64().and_then(|integer| u32::try_from(integer).ok());
    integer.ok_or_else(|| format!("expected a positive integer up to {}, not {number}", u32::MAX))
}

fn positive_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    to_u32(&Number::deserialize(deserializer)?).map_err(D::Error::custom)
}

fn optional_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    let number = Option::<Number>::deserialize(deserializer)?;
    number.as_ref().map(to_u32).transpose().map_err(D::Error::custom)
}

fn rate<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let number = Number::deserialize(deserializer)?;
    to_u32(&number).map_err(|error| {
        if number.is_f64() {
            D::Error::custom(format!("{error}; write a fraction with `per_seconds`"))
        } else {
            D::Error::custom(error)
        }
    })
}

/// The limits of each scope of an app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct AppRateLimits {
    /// The limits of the app as a whole.
    app: RateLimits,
    /// The defaults for each group.
    group: RateLimits,
    /// The defaults for each channel.
    channel: RateLimits,
    /// The defaults for each user.
    user: RateLimits,
}

/// The rate limits in effect, by kind. A kind without a limit is omitted.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct RateLimits(BTreeMap<String, RateLimit>);

/// A limit in effect.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum RateLimit {
    /// A token bucket: every kind but `slow_mode` and `connection`.
    Rate {
        /// Requests, or bytes, per period.
        rate: u32,
        /// The period.
        per_seconds: u32,
        /// The most that is admitted at once after a pause.
        burst: u32,
        /// Whether excess requests are only counted.
        count_only: bool,
        source: RateLimitSource,
    },
    /// `slow_mode`.
    SlowMode {
        /// The interval between the messages of a member.
        seconds: u32,
        /// Whether excess messages are only counted.
        count_only: bool,
        source: RateLimitSource,
    },
    /// `connection`, which only the cluster's operator sets.
    Connection {
        /// The concurrent connections of a user to one edge.
        max: u32,
        /// Whether excess connections are only counted.
        count_only: bool,
        source: RateLimitSource,
    },
}

/// The origin of a limit: the cluster's `operator`, the back end's `default`, or the group's, channel's or user's `own`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum RateLimitSource {
    Operator,
    Default,
    Own,
}

impl AppRateLimits {
    /// As [`RateLimits::new`], for every scope.
    pub fn new(rules: &[Rule]) -> Self {
        Self {
            app: RateLimits::new(Scope::App, rules),
            group: RateLimits::new(Scope::Group, rules),
            channel: RateLimits::new(Scope::Channel, rules),
            user: RateLimits::new(Scope::User, rules),
        }
    }
}

impl RateLimits {
    /// The last rule of each kind in a scope. `rules` is ordered from the least to the most specific target.
    pub fn new(scope: Scope, rules: &[Rule]) -> Self {
        let mut limits = BTreeMap::new();
        for rule in rules.iter().filter(|rule| rule.target.scope() == scope) {
            limits.insert(rule.kind.to_string(), RateLimit::from(rule));
        }
        Self(limits)
    }
}

impl From<&Rule> for RateLimit {
    fn from(rule: &Rule) -> Self {
        let source = match rule.target {
            Target::Operator(_) => RateLimitSource::Operator,
            Target::Each(_) => RateLimitSource::Default,
            Target::Group(_) | Target::Channel(_) | Target::User(_) => RateLimitSource::Own,
        };
        let Limit {
            rate,
            per_seconds,
            burst,
            count_only,
        } = rule.limit;
        match rule.kind {
            Kind::SlowMode => Self::SlowMode {
                seconds: per_seconds,
                count_only,
                source,
            },
            Kind::Connection => Self::Connection {
                max: rate,
                count_only,
                source,
            },
            _ => Self::Rate {
                rate,
                per_seconds,
                burst,
                count_only,
                source,
            },
        }
    }
}
