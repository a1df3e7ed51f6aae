//! Validates and stores the word lists, pre-send hooks and moderation policies of apps. A change without an effect writes nothing.

use throng_protocol::cluster::moderation::{
    AppModeration, HOOKS_PER_APP_MAX, Hook, LISTS_PER_APP_MAX, ModerationChange, ModerationPolicy,
    OVERRIDES_PER_APP_MAX, WORD_BYTES_MAX, WORDS_PER_APP_MAX, WordList, WordListInfo,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};

use super::query;
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{AppModerationRecord, GroupModerationRecord, ModerationVersionRecord, WordListRecord};
use crate::reply::Reply;
use crate::view::View;

pub(super) fn change(
    view: &dyn View,
    index: u64,
    app: &AppId,
    change: &ModerationChange,
    effects: &mut Effects,
) -> Outcome {
    if query::app_keys(view, app)?.is_none() {
        return Err(EarlyExit::refused(
            Code::AppUnknown,
            format!("there is no app {app}"),
        ));
    }
    let before = query::moderation::of_app(view, app)?.unwrap_or_else(|| AppModerationRecord {
        app: app.clone(),
        version: 0,
        config: AppModeration::default(),
        overrides: 0,
    });
    let mut record = before.clone();
    match change {
        ModerationChange::PutWordList { name, list } => {
            put_list(view, &mut record, list.info(name.clone(), index), list, effects)?;
        }
        ModerationChange::DeleteWordList { name } => {
            record.config.word_lists.retain(|list| list.name != *name);
            if record != before {
                effects.delete(keys::word_list(app, name));
            }
        }
        ModerationChange::PutHook { hook, keeps_secret } => {
            put_hook(&mut record.config.hooks, hook, *keeps_secret)?
        }
        ModerationChange::DeleteHook { name } => record.config.hooks.retain(|hook| hook.name != *name),
        ModerationChange::SelectWordLists(names) => {
            let (word_lists, hook) = (names.clone(), None);
            let selection = ModerationPolicy { word_lists, hook };
            check_policy(&record.config, &selection)?;
            record.config.default.word_lists = selection.word_lists;
        }
        ModerationChange::SetPolicy { group, policy } => {
            if let Some(policy) = policy {
                check_policy(&record.config, policy)?;
            }
            match group {
                Some(group) => set_override(view, &mut record, group, policy.as_ref(), effects)?,
                None => record.config.default = policy.clone().unwrap_or_default(),
            }
        }
    }
    if record == before && effects.as_slice().is_empty() {
        return Ok(Reply::Done);
    }
    record.version = index;
    if record.config == AppModeration::default() && record.overrides == 0 {
        effects.delete(keys::app_moderation(app))
    } else {
        effects.put(keys::app_moderation(app), &record)
    }
    put_version(index, effects);
    Ok(Reply::Done)
}

/// Removes all records of an app that is being deleted.
pub(super) fn remove_app(view: &dyn View, index: u64, app: &AppId, effects: &mut Effects) -> Outcome<()> {
    let Some(record) = query::moderation::of_app(view, app)? else {
        return Ok(());
    };
    for list in &record.config.word_lists {
        effects.delete(keys::word_list(app, &list.name));
    }
    for group_override in query::moderation::overrides(view, app, None, OVERRIDES_PER_APP_MAX)? {
        effects.delete(keys::group_moderation(app, &group_override.group));
    }
    effects.delete(keys::app_moderation(app));
    put_version(index, effects);
    Ok(())
}

fn put_version(version: u64, effects: &mut Effects) {
    effects.put(keys::moderation_version(), &ModerationVersionRecord { version });
}

fn put_list(
    view: &dyn View,
    record: &mut AppModerationRecord,
    info: WordListInfo,
    list: &WordList,
    effects: &mut Effects,
) -> Outcome<()> {
    let lists = &mut record.config.word_lists;
    let others = lists.iter().filter(|other| other.name != info.name);
    let total = info.entries() + others.map(WordListInfo::entries).sum::<usize>();
    if total > WORDS_PER_APP_MAX {
        let problem = format!(
            "the app's lists would have {total} words and exceptions; the limit is {WORDS_PER_APP_MAX}"
        );
        return Err(invalid("words", &problem));
    }
    let is_invalid =
        |word: &String| !(1..=WORD_BYTES_MAX).contains(&word.len()) || word.contains(char::is_control);
    for (field, entries) in list.fields() {
        if let Some(index) = entries.iter().position(is_invalid) {
            let problem = format!("a word has 1 to {WORD_BYTES_MAX} bytes and no control characters");
            return Err(invalid(&format!("{field}[{index}]"), &problem));
        }
    }
    let key = keys::word_list(&record.app, &info.name);
    match lists.binary_search_by(|other| other.name.cmp(&info.name)) {
        Ok(index) => {
            if query::moderation::word_list(view, &record.app, &lists[index])? == *list {
                return Ok(());
            }
            lists[index] = info;
        }
        Err(_) if lists.len() >= LISTS_PER_APP_MAX => return Err(too_many(LISTS_PER_APP_MAX, "word lists")),
        Err(index) => lists.insert(index, info),
    }
    let (words, exceptions) = (list.words.clone(), list.exceptions.clone());
    effects.put(key, &WordListRecord { words, exceptions });
    Ok(())
}

fn put_hook(hooks: &mut Vec<Hook>, hook: &Hook, keeps_secret: bool) -> Outcome<()> {
    match hooks.binary_search_by(|other| other.name.cmp(&hook.name)) {
        Ok(index) => {
            let old = std::mem::replace(&mut hooks[index], hook.clone());
            if keeps_secret {
                hooks[index].secret = old.secret;
            }
        }
        Err(_) if hooks.len() >= HOOKS_PER_APP_MAX => return Err(too_many(HOOKS_PER_APP_MAX, "hooks")),
        Err(index) => hooks.insert(index, hook.clone()),
    }
    Ok(())
}

/// Refuses unknown names, because a typo would silently leave a group unmoderated.
fn check_policy(config: &AppModeration, policy: &ModerationPolicy) -> Outcome<()> {
    for (index, name) in policy.word_lists.iter().enumerate() {
        let problem = if config.word_lists.iter().all(|list| list.name != *name) {
            "the app has no word list of this name"
        } else if policy.word_lists[..index].contains(name) {
            "the list is named twice"
        } else {
            continue;
        };
        return Err(invalid(&format!("word_lists[{index}]"), problem));
    }
    match &policy.hook {
        Some(name) if config.hooks.iter().all(|hook| hook.name != *name) => {
            Err(invalid("hook", "the app has no hook of this name"))
        }
        _ => Ok(()),
    }
}

fn set_override(
    view: &dyn View,
    record: &mut AppModerationRecord,
    group: &GroupId,
    policy: Option<&ModerationPolicy>,
    effects: &mut Effects,
) -> Outcome<()> {
    let old = query::moderation::of_group(view, &record.app, group)?;
    if old.as_ref() == policy {
        return Ok(());
    }
    record.overrides =
        (record.overrides + usize::from(policy.is_some())).saturating_sub(usize::from(old.is_some()));
    if record.overrides > OVERRIDES_PER_APP_MAX {
        return Err(too_many(
            OVERRIDES_PER_APP_MAX,
            "groups with a policy of their own",
        ));
    }
    let (key, group) = (keys::group_moderation(&record.app, group), group.clone());
    match policy.cloned() {
        Some(policy) => effects.put(key, &GroupModerationRecord { group, policy }),
        None => effects.delete(key),
    }
    Ok(())
}

fn invalid(field: &str, problem: &str) -> EarlyExit {
    EarlyExit::refused(Code::InvalidField, format!("`{field}`: {problem}"))
}

fn too_many(max: usize, noun: &str) -> EarlyExit {
    EarlyExit::refused(
        Code::GroupLimit,
        format!("an app has at most {max} {noun}; delete one"),
    )
}
