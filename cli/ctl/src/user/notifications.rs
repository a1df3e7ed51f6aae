//! Shows and changes a user's notification settings.

use std::fmt::{self, Display, Formatter};

use hyper::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use throng_admin::datetime::timestamp;
use throng_output::failure::Failure;

use super::action::Scope;
use super::routes::{UserRoutes, segment};

/// Prints the global settings and the badge count, with either the levels in a scope or the channels that have unread messages.
pub async fn show(routes: &UserRoutes<'_>, scope: Option<Scope>) -> Result<(), Failure> {
    let mut overview = json!({"global": routes.get("notifications").await?});
    let unread = match scope {
        Some(scope) => {
            overview["scope"] = routes.get(&route(&scope)).await?;
            "unread"
        }
        None => "unread?channels=true",
    };
    overview["unread"] = routes.get(unread).await?;
    routes.print::<Overview>(&overview)
}

pub async fn set_level(
    routes: &UserRoutes<'_>,
    scope: Option<Scope>,
    setting: Option<Value>,
) -> Result<(), Failure> {
    let Some(scope) = scope else {
        return update_global(routes, setting.unwrap_or_else(|| json!({"level": null}))).await;
    };
    routes.require_user().await?;
    let method = if setting.is_some() {
        Method::PUT
    } else {
        Method::DELETE
    };
    routes.print::<Levels>(&routes.call(method, &route(&scope), setting).await?)
}

pub async fn update_global(routes: &UserRoutes<'_>, patch: Value) -> Result<(), Failure> {
    routes.require_user().await?;
    routes.print::<Global>(&routes.call(Method::PATCH, "notifications", Some(patch)).await?)
}

fn route(scope: &Scope) -> String {
    let group = segment(&scope.group);
    match &scope.channel {
        Some(channel) => format!("groups/{group}/channels/{}/notifications", segment(channel)),
        None => format!("groups/{group}/notifications"),
    }
}

#[derive(Deserialize)]
struct Overview {
    global: Global,
    scope: Option<Levels>,
    unread: Unread,
}

impl Display for Overview {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.global)?;
        if let Some(levels) = &self.scope {
            writeln!(f, "{levels}")?;
        }
        self.unread.fmt(f)
    }
}

/// A setting, or an effective level with its rule.
#[derive(Deserialize)]
struct Level {
    level: Option<String>,
    rule: Option<String>,
    until_ms: Option<u64>,
}

impl Display for Level {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.level.as_deref().unwrap_or("unset"))?;
        if let Some(rule) = &self.rule {
            write!(f, " (rule: {rule})")?;
        }
        match self.until_ms {
            Some(until_ms) => write!(f, " until {}", timestamp(until_ms)),
            None => Ok(()),
        }
    }
}

#[derive(Deserialize)]
struct Global {
    #[serde(flatten)]
    level: Level,
    quiet_hours: Option<QuietHours>,
}

#[derive(Deserialize)]
struct QuietHours {
    days: Vec<String>,
    start: String,
    end: String,
    zone: String,
    level: String,
}

impl Display for Global {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "global level     {}\nquiet hours      ", self.level)?;
        let Some(hours) = &self.quiet_hours else {
            return f.write_str("off");
        };
        let days = match hours.days.len() {
            7 => "every day".to_owned(),
            _ => hours.days.join(","),
        };
        write!(
            f,
            "{}-{} {}, {days}, level {}",
            hours.start, hours.end, hours.zone, hours.level
        )
    }
}

#[derive(Deserialize)]
struct Levels {
    #[serde(flatten)]
    own: Level,
    effective: Level,
    current: Level,
}

impl Display for Levels {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "own setting      {}\neffective level  {}",
            self.own, self.effective
        )?;
        if self.current.level != self.effective.level {
            write!(f, "\nat the moment    {}", self.current)?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
struct Unread {
    unread: u64,
    badge: u64,
    #[serde(default)]
    thread_unread: u64,
    #[serde(default)]
    badge_with_threads: u64,
    #[serde(default)]
    channels: Vec<UnreadChannel>,
    #[serde(default)]
    more_channels: u64,
}

#[derive(Deserialize)]
struct UnreadChannel {
    group: String,
    channel: String,
    unread: u64,
    badge: u64,
    #[serde(flatten)]
    level: Level,
}

impl Display for Unread {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "badge count      {}", self.badge)?;
        if self.thread_unread == 0 {
            write!(f, " of {} unread", self.unread)?;
        } else {
            writeln!(f, "; in apps that show threads {}", self.badge_with_threads)?;
            write!(f, "unread           {} in threads", self.thread_unread)?;
            write!(f, ", {} in channels", self.unread)?;
        }
        for row in &self.channels {
            write!(f, "\n  {:?}/{:?}: ", row.group, row.channel)?;
            write!(f, "{} of {} unread, level {}", row.badge, row.unread, row.level)?;
        }
        if self.more_channels > 0 {
            write!(f, "\n  and {} more", self.more_channels)?;
        }
        Ok(())
    }
}
