//! `throng ctl members remove`: removes, and optionally bans, the members who joined after a given time, for example in a raid.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use throng_admin::datetime;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::ids::UserId;
use throng_protocol::limits::DELETE_MESSAGES_S_MAX;
use throng_server_api::UNIX_MS_MIN;

use super::client::Client;
use super::progress::Progress;
use super::{BATCH_USERS, GroupArgs, NoteArgs};
use crate::api::escape_controls;

/// The arguments of `throng ctl members remove`.
#[derive(Debug, Clone, clap::Args)]
pub struct RemoveArgs {
    #[command(flatten)]
    pub(super) common: GroupArgs,
    /// A time with its zone ("2026-12-20 10:31 UTC", 2026-12-20T11:31:00+01:00), Unix milliseconds, or a duration before now (30m, 2h)
    #[arg(long, value_name = "TIME", value_parser = datetime::parse_time)]
    joined_after: u64,
    /// Also ban them, permanently unless --ban-for is given
    #[arg(long)]
    ban: bool,
    /// The duration of the bans, such as 12h or 30d
    #[arg(long, value_name = "DURATION", requires = "ban", value_parser = parse_ban_duration)]
    ban_for: Option<Duration>,
    /// Delete their messages of this past duration in the group, such as 30m; at most 24h
    #[arg(long, value_name = "DURATION", requires = "ban", value_parser = parse_deletion_window)]
    delete_messages: Option<Duration>,
    /// Lock the bans, so that moderators can neither lift nor replace them
    #[arg(long, requires = "ban")]
    lock: bool,
    #[command(flatten)]
    note: NoteArgs,
    /// List the members who would be removed, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    group: String,
    joined_after_ms: u64,
    dry_run: bool,
    /// Members who were examined.
    members: usize,
    matched: usize,
    removed: usize,
    unknown_join_time: usize,
    /// Whether the removed members are banned.
    ban: bool,
    /// Whether every channel had applied each removal when it was acknowledged.
    done: bool,
    /// The matching users of a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    users: Option<Vec<UserId>>,
}

#[derive(Debug, Deserialize)]
struct RemoveResponse {
    removed: usize,
    done: bool,
}

/// Pages through the members and removes the matching ones. Removals do not move the cursor.
pub async fn run(client: &Client<'_>, args: &RemoveArgs) -> Result<Exit, Failure> {
    let mut report = Report {
        group: args.common.group.to_string(),
        joined_after_ms: args.joined_after,
        dry_run: args.dry_run,
        ban: args.ban,
        done: true,
        users: (args.dry_run && args.common.json).then(Vec::new),
        ..Report::default()
    };
    if let Err(failure) = scan(client, args, &mut report).await {
        if report.removed > 0 {
            output::note(format_args!(
                "stopped after removing at least {} members",
                report.removed
            ));
        }
        return Err(failure);
    }
    let group = &report.group;
    let matched = report.matched;
    let members = report.members;
    let time = datetime::exact_timestamp(args.joined_after);
    let summary = format!("{matched} of {members} members of {group} joined after {time}");
    if args.common.json {
        output::print(escape_controls(
            &serde_json::to_string(&report).unwrap_or_default(),
        ));
    } else if args.dry_run {
        output::note(format_args!("{summary}; nothing was changed"));
    } else {
        let action = if args.ban { "removed and banned" } else { "removed" };
        output::print(format_args!("{summary}; {action}: {}", report.removed));
    }
    if args.delete_messages.is_some() && report.removed > 0 {
        output::note("their messages are being deleted in the background");
    }
    let ahead = Duration::from_millis(args.joined_after.saturating_sub(datetime::now_ms()));
    if matched == 0 && !ahead.is_zero() {
        output::note(format_args!(
            "--joined-after is {} in the future; check its date and time zone, and this machine's clock",
            datetime::format_duration(ahead)
        ));
    }
    if !report.done {
        output::note(
            "some channels were still pending; they apply the removals once their shard has a quorum",
        );
    }
    if report.unknown_join_time > 0 {
        output::note(format_args!(
            "members without a join time, such as the creator, are kept: {}; \
             `throng ctl members export` lists them with an empty `joined_at`",
            report.unknown_join_time
        ));
    }
    Ok(Exit::Holds)
}

async fn scan(client: &Client<'_>, args: &RemoveArgs, report: &mut Report) -> Result<(), Failure> {
    let mut progress = Progress::start();
    let mut after: Option<String> = None;
    let mut batch = Vec::new();
    loop {
        let page = client.page(after.as_deref()).await?;
        report.members += page.members.len();
        for member in page.members {
            match member.joined_at_ms {
                Some(joined) if joined > args.joined_after => batch.push(member.user),
                Some(_) => {}
                None => report.unknown_join_time += 1,
            }
            if batch.len() == BATCH_USERS {
                remove(client, args, std::mem::take(&mut batch), report).await?;
            }
        }
        progress.report(format_args!(
            "{} members examined and {} removed",
            report.members, report.removed
        ));
        after = page.next;
        if after.is_none() {
            return remove(client, args, batch, report).await;
        }
    }
}

/// Removes a batch, or lists it in a dry run.
async fn remove(
    client: &Client<'_>,
    args: &RemoveArgs,
    users: Vec<UserId>,
    report: &mut Report,
) -> Result<(), Failure> {
    report.matched += users.len();
    if let Some(listed) = &mut report.users {
        listed.extend(users);
    } else if report.dry_run {
        for user in users {
            output::print(escape_controls(user.as_str()));
        }
        output::check_stdout()?;
    } else if !users.is_empty() {
        // The server would take an earlier date for Unix seconds. Both select the same members.
        let joined_after_ms = report.joined_after_ms.max(UNIX_MS_MIN);
        let mut body = json!({ "users": users, "joined_after_ms": joined_after_ms });
        if args.ban {
            let [seconds, deleted] =
                [args.ban_for, args.delete_messages].map(|span| span.map(|span| span.as_secs()));
            body["ban"] = json!({ "seconds": seconds, "delete_messages_seconds": deleted });
        }
        if args.lock {
            body["ban"]["locked"] = true.into();
        }
        for (name, value) in args.note.fields() {
            body[name] = value.into();
        }
        let response = client.post::<RemoveResponse>("removals", &body).await?;
        report.removed += response.removed;
        report.done &= response.done;
    }
    Ok(())
}

fn parse_ban_duration(text: &str) -> Result<Duration, String> {
    match datetime::parse_duration(text)? {
        span if span.is_zero() => {
            Err("a ban lasts at least 1s; omit the flag for a permanent one".to_owned())
        }
        span => Ok(span),
    }
}

fn parse_deletion_window(text: &str) -> Result<Duration, String> {
    match datetime::parse_duration(text)? {
        span if (1..=u64::from(DELETE_MESSAGES_S_MAX)).contains(&span.as_secs()) => Ok(span),
        _ => Err("expected 1s to 24h".to_owned()),
    }
}
