//! The commands and records of word lists, pre-send hooks and policies.

use throng_protocol::cluster::moderation::{AppModeration, Hook, ModerationChange, WordAction, WordListInfo};
use throng_protocol::model::Change;
use throng_state::Command;
use throng_state::command::{RewrittenCommand, RewrittenWrite};
use throng_state::record::{
    AppModerationRecord, GroupModerationRecord, ModerationVersionRecord, WordListRecord,
};

use super::records::{Sample, of};
use crate::changes::change;
use crate::moderation::{configure, hook, policy, put_patterns, rewritten, set_policy};
use crate::support::{app, group, message};

pub fn name(change: &ModerationChange) -> &'static str {
    match change {
        ModerationChange::PutWordList { .. } => "put word list",
        ModerationChange::DeleteWordList { .. } => "delete word list",
        ModerationChange::PutHook { .. } => "put hook",
        ModerationChange::DeleteHook { .. } => "delete hook",
        ModerationChange::SetPolicy { .. } => "set moderation policy",
        ModerationChange::SelectWordLists(_) => "select word lists",
    }
}

pub fn rewritten_name(rewritten: &RewrittenCommand) -> &'static str {
    match rewritten.write {
        RewrittenWrite::Append(_) => "rewritten append",
        RewrittenWrite::Change(_) => "rewritten change",
    }
}

fn full_hook() -> Hook {
    Hook {
        reviews_names: true,
        ..hook("s")
    }
}

pub fn commands() -> Vec<Command> {
    vec![
        put_patterns("a", vec!["spam".to_owned()], vec!["spamalot".to_owned()], true),
        configure(ModerationChange::DeleteWordList { name: "a".to_owned() }),
        configure(ModerationChange::PutHook {
            hook: full_hook(),
            keeps_secret: true,
        }),
        configure(ModerationChange::DeleteHook { name: "h".to_owned() }),
        set_policy(Some("g"), Some(policy())),
        configure(ModerationChange::SelectWordLists(vec!["a".to_owned()])),
        rewritten([7; 16], RewrittenWrite::Append(message(1, 1, "****"))),
        rewritten([7; 16], RewrittenWrite::Change(change(1, 2, 1, Change::Recall))),
    ]
}

pub fn records() -> Vec<Sample> {
    let list = |action| WordListInfo {
        name: "a".to_owned(),
        action,
        words: 2,
        version: 7,
        exceptions: 1,
        wildcards: true,
    };
    let config = AppModeration {
        word_lists: vec![list(WordAction::Reject), list(WordAction::Mask)],
        hooks: vec![full_hook()],
        default: policy(),
    };
    vec![
        of(ModerationVersionRecord { version: 300 }),
        of(AppModerationRecord {
            app: app(),
            version: 300,
            config,
            overrides: 2,
        }),
        of(WordListRecord {
            words: vec!["spam".to_owned()],
            exceptions: vec!["spamalot".to_owned()],
        }),
        of(GroupModerationRecord {
            group: group("g"),
            policy: policy(),
        }),
    ]
}
