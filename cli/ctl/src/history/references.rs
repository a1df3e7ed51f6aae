//! Checks what the structure lines refer to, and the limits of their groups, before anything is written.

use serde_json::Value;
use throng_output::failure::Failure;
use throng_protocol::cluster::{CAPPED_CHANNELS_MAX, MEMBER_USER_GROUPS_MAX, ROLES_MAX, USER_GROUPS_MAX};
use throng_protocol::model::{CHANNELS_PER_GROUP_MAX, EVERYONE};

use super::stage::{Stage, each_line};
use super::structure::{STEPS, Step, items, text};
use super::survey::{Kind, List, Survey};

/// Refuses a channel that has an access list but is not private, and thus its messages: every member would read them.
pub fn check_privacy(stage: &Stage) -> Result<(), Failure> {
    each_line!(stage, "access", |_, line| {
        stage.run(
            "INSERT OR IGNORE INTO listed VALUES (?, '')",
            [List::of(Kind::Access, line).key],
        )?;
    });
    each_line!(stage, "channel", |number, line| {
        let has_list = line["roles"].is_array()
            || line["user_groups"].is_array()
            || stage.number(
                "SELECT 1 FROM listed WHERE list = ?",
                [List::of(Kind::Access, line).key],
            )? > 0;
        if has_list && line["private"] != true {
            let reason = r#"the channel has an access list, which needs "private": true"#;
            stage.refuse_structure(number, reason, true)?;
        }
    });
    Ok(())
}

/// For a dry run: applies the lines to the survey, and refuses those that the cluster would refuse. `channels_max` is its default limit.
pub async fn predict(survey: Survey<'_>, channels_max: Option<u64>) -> Result<(), Failure> {
    let channels_max = channels_max.unwrap_or(CHANNELS_PER_GROUP_MAX.into());
    for (kind, step) in STEPS {
        each_line!(survey.stage, kind, |number, line| {
            let reason = match missing(survey, step, line).await? {
                None => add(survey, step, line, channels_max).await?,
                reason => reason,
            };
            if let Some(reason) = reason {
                survey
                    .stage
                    .refuse_structure(number, &reason, step != Step::DefaultChannels)?;
            }
        });
    }
    Ok(())
}

/// Adds a line's item to its list. Returns the limit that prevents this.
async fn add(
    survey: Survey<'_>,
    step: Step,
    line: &Value,
    channels_max: u64,
) -> Result<Option<String>, Failure> {
    let groups = List::of(Kind::Group, line);
    if !line["group"].is_string() {
        return Ok(None);
    }
    let mut group = survey.find(&groups, "").await?;
    if step == Step::Groups {
        if let Some(creator) = line["creator"].as_str().filter(|_| group.is_none()) {
            survey.insert(&List::of(Kind::Members, line), creator, line)?;
        }
        let group = group.get_or_insert_with(|| line.clone());
        if line["members_max"].is_u64() {
            group["members_max"] = line["members_max"].clone();
        }
        return survey.insert(&groups, "", group).map(|()| None);
    }
    let group = group.unwrap_or_default();
    let cap = group["members_max"].as_u64();
    let (kind, max) = match step {
        Step::Roles if line["role"] != EVERYONE => (Kind::Roles, Some(ROLES_MAX as u64)),
        Step::Bans => (Kind::Bans, None),
        Step::Members
            if survey
                .find(&List::of(Kind::Bans, line), text(&line["user"]))
                .await?
                .is_none() =>
        {
            (Kind::Members, cap)
        }
        Step::UserGroups => (Kind::UserGroups, Some(USER_GROUPS_MAX as u64)),
        Step::Channels => {
            let max = group["limits"]["channels"].as_u64().unwrap_or(channels_max);
            (
                Kind::Channels,
                Some(cap.map_or(max, |_| max.min(CAPPED_CHANNELS_MAX.into()))),
            )
        }
        _ => return Ok(None),
    };
    let (list, name) = (List::of(kind, line), text(&line[kind.fields()[2]]));
    if survey.find(&list, name).await?.is_none() {
        let sql = "SELECT count(*) FROM surveyed_items WHERE list = ? AND (name != ? OR ?)";
        if let Some(max) = max
            && survey
                .stage
                .number(sql, (&list.key, EVERYONE, kind != Kind::Roles))?
                >= max
        {
            return Ok(Some(format!("{list} are limited to {max}")));
        }
        survey.insert(&list, name, line)?;
    }
    match kind {
        Kind::UserGroups => add_users(survey, line).await,
        _ => Ok(None),
    }
}

/// Adds the users of a `user_group` line. Names one who is in too many user groups.
async fn add_users(survey: Survey<'_>, line: &Value) -> Result<Option<String>, Failure> {
    let list = List::of(Kind::Users, line);
    let sql = "SELECT name FROM surveyed_items WHERE list = ?";
    let names = survey
        .stage
        .rows::<(String,)>(sql, [List::of(Kind::UserGroups, line).key])?;
    let mut lists = Vec::new();
    if names.len() > MEMBER_USER_GROUPS_MAX {
        lists.extend(
            names
                .iter()
                .map(|(name,)| List::new(Kind::Users, list.group, name)),
        );
    }
    let mut reason = None;
    for user in items(&line["users"]).iter().map(text) {
        let mut count = 0;
        for other in &lists {
            count += usize::from(other.key != list.key && survey.find(other, user).await?.is_some());
        }
        if count < MEMBER_USER_GROUPS_MAX {
            survey.insert(&list, user, &Value::Null)?;
        } else {
            reason = Some(format!(
                "{user} would be in more than {MEMBER_USER_GROUPS_MAX} user groups"
            ));
        }
    }
    Ok(reason)
}

/// Describes the first name in a line that is neither in an earlier step nor in the cluster.
async fn missing(survey: Survey<'_>, step: Step, line: &Value) -> Result<Option<String>, Failure> {
    let fields: &[(&str, Kind)] = match step {
        Step::Profiles | Step::Groups | Step::Directs => return Ok(None),
        Step::Roles | Step::Bans => &[],
        Step::Members => &[("roles", Kind::Roles)],
        Step::UserGroups => &[("users", Kind::Members)],
        Step::Channels => &[("roles", Kind::Roles), ("user_groups", Kind::UserGroups)],
        Step::Access => &[("channel", Kind::Channels), ("users", Kind::Members)],
        Step::DefaultChannels => &[("default_channel", Kind::Channels), ("creator", Kind::Members)],
    };
    if survey.find(&List::of(Kind::Group, line), "").await?.is_none() {
        // Without a cluster, a group that has no line is taken to exist with all its parts.
        return Ok(survey
            .client
            .map(|_| format!("`group`: there is no group {}", line["group"])));
    }
    for &(field, kind) in fields {
        let list = List::of(kind, line);
        for name in items(&line[field])
            .iter()
            .chain([&line[field]])
            .filter_map(Value::as_str)
        {
            let is_known = match kind {
                Kind::Roles => name == EVERYONE,
                // Lists skip a banned user without an error.
                Kind::Members => survey.find(&List::of(Kind::Bans, line), name).await?.is_some(),
                _ => false,
            };
            if !is_known && survey.find(&list, name).await?.is_none() {
                let noun = kind.fields()[0].trim_end_matches('s').replace('_', " ");
                return Ok(Some(format!("`{field}`: there is no {noun} {name:?}")));
            }
        }
    }
    Ok(None)
}
