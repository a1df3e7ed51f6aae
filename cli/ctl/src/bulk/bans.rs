//! `throng ctl members bans` and `unban`: list a group's bans, and lift one.

use serde::{Deserialize, Serialize};
use serde_json::json;
use throng_admin::datetime;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::ids::UserId;

use super::client::{Client, escape};
use super::{GroupArgs, NoteArgs, cell};
use crate::api::escape_controls;

/// The arguments of `throng ctl members bans`.
#[derive(Debug, Clone, clap::Args)]
pub struct BansArgs {
    #[command(flatten)]
    pub(super) common: GroupArgs,
    /// Add four columns: the lock, the banning member, the employee and the reason
    #[arg(long)]
    long: bool,
}

/// The arguments of `throng ctl members unban`.
#[derive(Debug, Clone, clap::Args)]
pub struct UnbanArgs {
    #[command(flatten)]
    pub(super) common: GroupArgs,
    /// User name
    #[arg(long, value_parser = UserId::new)]
    user: UserId,
    #[command(flatten)]
    note: NoteArgs,
}

#[derive(Debug, Deserialize)]
struct Page {
    bans: Vec<Ban>,
    next: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Ban {
    user: UserId,
    until_ms: Option<u64>,
    #[serde(default)]
    locked: bool,
    by: Option<String>,
    staff: Option<String>,
    reason: Option<String>,
}

impl Ban {
    /// Its columns, separated by tabs. Scripts read the short form, so that never changes.
    fn line(&self, is_long: bool) -> String {
        let end = self
            .until_ms
            .map_or_else(|| "permanent".to_owned(), datetime::timestamp);
        if !is_long {
            return format!("{}\t{end}", escape_controls(self.user.as_str()));
        }
        let lock = if self.locked { "locked" } else { "unlocked" };
        let [by, staff, reason] =
            [&self.by, &self.staff, &self.reason].map(|text| column(text.as_deref().unwrap_or_default()));
        format!(
            "{}\t{end}\t{lock}\t{by}\t{staff}\t{reason}",
            column(self.user.as_str())
        )
    }
}

/// A user's text as one column, which neither a terminal nor a spreadsheet interprets.
fn column(text: &str) -> String {
    cell::escape(&escape_controls(text).replace(char::is_control, " "))
}

#[derive(Debug, Deserialize)]
struct UnbanResponse {
    existed: bool,
}

/// Prints one line per ban.
pub async fn list(client: &Client<'_>, BansArgs { common: args, long }: &BansArgs) -> Result<Exit, Failure> {
    let mut bans = Vec::new();
    let mut after = None::<String>;
    loop {
        let page: Page = client.page_of("bans", after.as_deref()).await?;
        if args.json {
            bans.extend(page.bans);
        } else {
            for ban in page.bans {
                output::print(ban.line(*long));
            }
            output::check_stdout()?;
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if args.json {
        let report = json!({ "group": args.group, "bans": bans });
        output::print(escape_controls(&report.to_string()));
    }
    Ok(Exit::Holds)
}

pub async fn unban(
    client: &Client<'_>,
    UnbanArgs { common, user, note }: &UnbanArgs,
) -> Result<Exit, Failure> {
    let query = Vec::from_iter(
        note.fields()
            .map(|(name, value)| format!("{name}={}", escape(value))),
    );
    let separator = if query.is_empty() { "" } else { "?" };
    let route = format!("bans/{}{separator}{}", escape(user), query.join("&"));
    let UnbanResponse { existed } = client.delete::<UnbanResponse>(&route).await?;
    let group = &common.group;
    output::print(escape_controls(&match (common.json, existed) {
        (true, _) => json!({ "group": group, "user": user, "existed": existed }).to_string(),
        (false, true) => format!("{user} is no longer banned from {group}"),
        (false, false) => format!("{user} is not banned from {group}; nothing was changed"),
    }));
    Ok(Exit::Holds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_long_form_has_the_new_columns_and_their_text_is_inert() {
        let ban = json!({"user": "eve", "locked": true, "by": "@ann", "reason": "=1\t=2\n\u{1b}[2J\u{202e}"});
        let ban: Ban = serde_json::from_value(ban).unwrap();
        assert_eq!(ban.line(false), "eve\tpermanent");
        assert_eq!(
            ban.line(true),
            "eve\tpermanent\tlocked\t'@ann\t\t'=1 =2  [2J\\u202e"
        );
    }
}
