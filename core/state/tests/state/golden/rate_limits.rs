//! The commands and records of rate limits.

use throng_protocol::cluster::{ChannelNames, NamedRule, RuleChange};
use throng_protocol::ids::{ChannelNumber, UserNumber};
use throng_protocol::rate_limit::{Kind, Limit, Rule, Scope, Target};
use throng_state::Command;
use throng_state::command::MetaCommand;
use throng_state::record::{AppRateLimitsRecord, RateLimitsChangedRecord, RuleRecord};

use super::records::{Sample, of};
use crate::support::{app, channel, group};

fn names() -> ChannelNames {
    ChannelNames {
        group: group("g"),
        channel: channel("c"),
    }
}

fn rule() -> NamedRule {
    let rule = Rule {
        target: Target::Channel(ChannelNumber(300)),
        kind: Kind::Signal,
        limit: Limit {
            rate: 5,
            per_seconds: 60,
            burst: 10,
            count_only: true,
        },
    };
    let names = Some(names());
    NamedRule { rule, names }
}

pub fn command() -> Command {
    let remove = |target, kind| RuleChange::Remove { target, kind };
    let mut changes = vec![
        RuleChange::Set(rule()),
        RuleChange::RemoveGroup(group("g")),
        RuleChange::RemoveChannel(names()),
        remove(Target::Group(group("g")), None),
        remove(Target::Each(Scope::User), None),
    ];
    // The positions of scopes and kinds are part of keys too. They are listed here, because `ALL` would follow a reordering.
    let scopes = [Scope::App, Scope::Group, Scope::Channel, Scope::User];
    changes.extend(scopes.map(|scope| remove(Target::Operator(scope), None)));
    let kinds = [
        Kind::Message,
        Kind::Change,
        Kind::Signal,
        Kind::Join,
        Kind::MassMention,
        Kind::HistoryBytes,
        Kind::ApiCall,
        Kind::SlowMode,
        Kind::Connection,
    ];
    changes.extend(kinds.map(|kind| remove(Target::User(UserNumber(7)), Some(kind))));
    Command::Meta(MetaCommand::ChangeRateLimits { app: app(), changes })
}

pub fn records() -> Vec<Sample> {
    vec![
        of(RateLimitsChangedRecord { index: 300 }),
        of(AppRateLimitsRecord {
            version: 300,
            edge_version: 7,
            rules: 2,
            edge_rules: 1,
        }),
        of(RuleRecord { named: rule() }),
    ]
}
