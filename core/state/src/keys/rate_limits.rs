//! Record keys of rate limits.
//!
//! The rules of an app sort by target and kind. Two covering indexes hold copies, so that neither an edge's poll nor the deletion of a
//! group scans all rules.

use throng_protocol::cluster::NamedRule;
use throng_protocol::rate_limit::{Kind, Target};

use super::*;

const RATE_LIMITS_CHANGED: u8 = 0x10;
const APP_RATE_LIMITS: u8 = 0x11;
const RULE: u8 = 0x12;
const EDGE_RULE: u8 = 0x13;
const CHANNEL_RULE: u8 = 0x14;

impl Parts {
    fn of_app(tag: u8, app: &AppId) -> Self {
        Self::new(tag).name(app.as_str())
    }

    fn target(self, target: &Target) -> Self {
        match target {
            Target::Operator(scope) => self.u8(0).u8(*scope as u8),
            Target::Each(scope) => self.u8(1).u8(*scope as u8),
            Target::Group(group) => self.u8(2).name(group.as_str()),
            Target::Channel(channel) => self.u8(3).u64(channel.0),
            Target::User(user) => self.u8(4).u64(user.0),
        }
    }

    /// The keys with this prefix, as a range. The next byte must be part of a name or an enum's tag, which is never 0xff.
    fn prefixed(self) -> (Bytes, Bytes) {
        (Bytes::copy_from_slice(&self.0), self.u8(u8::MAX).bytes())
    }
}

/// The last change of any app's rules.
pub fn rate_limits_changed() -> Key {
    Parts::new(RATE_LIMITS_CHANGED).done()
}

/// The versions and counts of an app's rules.
pub fn app_rate_limits(app: &AppId) -> Key {
    Parts::of_app(APP_RATE_LIMITS, app).done()
}

/// All keys of [`app_rate_limits`], as a range.
pub(crate) fn all_app_rate_limits() -> (Bytes, Bytes) {
    Parts::new(APP_RATE_LIMITS).prefixed()
}

/// The app of a key of [`app_rate_limits`]; `None` for any other key.
pub(crate) fn app_of_rate_limits(key: &[u8]) -> Option<AppId> {
    match key {
        [APP_RATE_LIMITS, name @ .., 0] => AppId::new(std::str::from_utf8(name).ok()?).ok(),
        _ => None,
    }
}

/// A rule.
pub fn rule(app: &AppId, target: &Target, kind: Kind) -> Key {
    Parts::of_app(RULE, app).target(target).u8(kind as u8).done()
}

/// The key of a rule, and those of its copies in the indexes.
pub fn rule_copies(app: &AppId, named: &NamedRule) -> impl Iterator<Item = Key> + use<> {
    let (target, kind) = (&named.rule.target, named.rule.kind);
    let for_edges = kind.is_per_edge().then(|| Parts::of_app(EDGE_RULE, app));
    let by_name = named
        .names
        .as_ref()
        .map(|names| Parts::of_group(CHANNEL_RULE, app, &names.group).name(names.channel.as_str()));
    [Some(Parts::of_app(RULE, app)), for_edges, by_name]
        .map(|prefix| Some(prefix?.target(target).u8(kind as u8).done()))
        .into_iter()
        .flatten()
}

/// The rules of an app after one, or all of them, as a range.
pub(crate) fn rules_after(app: &AppId, after: Option<&(Target, Kind)>) -> (Bytes, Bytes) {
    let (first, end) = Parts::of_app(RULE, app).prefixed();
    match after {
        Some((target, kind)) => behind(&rule(app, target, *kind), &end),
        None => (first, end),
    }
}

/// The rules of one target, as a range.
pub(crate) fn target_rules(app: &AppId, target: &Target) -> (Bytes, Bytes) {
    Parts::of_app(RULE, app).target(target).prefixed()
}

/// The rules of an app that edges enforce, as a range.
pub(crate) fn edge_rules(app: &AppId) -> (Bytes, Bytes) {
    Parts::of_app(EDGE_RULE, app).prefixed()
}

/// The rules of all channels that have had a name, or of all channels of a group, as a range.
pub(crate) fn channel_rules(app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> (Bytes, Bytes) {
    let of_group = Parts::of_group(CHANNEL_RULE, app, group);
    match channel {
        Some(channel) => of_group.name(channel.as_str()).prefixed(),
        None => of_group.prefixed(),
    }
}
