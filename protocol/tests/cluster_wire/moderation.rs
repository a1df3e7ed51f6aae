//! Samples of word lists, pre-send hooks and policies.

use throng_protocol::cluster::moderation::*;

use super::sample::Samples;
use super::values::{app, group};

fn name() -> String {
    "spam".to_owned()
}

fn list(action: WordAction) -> WordList {
    WordList {
        action,
        words: vec![name()],
        exceptions: vec!["spamalot".to_owned()],
        wildcards: true,
    }
}

fn hook() -> Hook {
    Hook {
        name: name(),
        url: "https://a.example/".to_owned(),
        secret: "whsec_a".to_owned(),
        timeout_ms: 300,
        fails_open: true,
        reviews_names: true,
    }
}

fn policy() -> ModerationPolicy {
    let (word_lists, hook) = (vec![name()], Some(name()));
    ModerationPolicy { word_lists, hook }
}

pub fn add(samples: &mut Samples) {
    let change = |change| ModerationRequest::Change { app: app(), change };
    let requests = vec![
        ModerationRequest::Read {
            app: app(),
            group: Some(group()),
        },
        ModerationRequest::Words {
            app: app(),
            name: name(),
        },
        change(ModerationChange::DeleteHook { name: name() }),
        ModerationRequest::Check {
            app: app(),
            group: Some(group()),
            text: name(),
        },
        ModerationRequest::HookStatus { app: app() },
        ModerationRequest::NodeHookStatus { app: app() },
        ModerationRequest::AwaitVersion { version: 300 },
    ];
    samples.requests(requests, Into::into);
    let changes = vec![
        ModerationChange::PutWordList {
            name: name(),
            list: list(WordAction::Mask),
        },
        ModerationChange::DeleteWordList { name: name() },
        ModerationChange::PutHook {
            hook: hook(),
            keeps_secret: true,
        },
        ModerationChange::DeleteHook { name: name() },
        ModerationChange::SetPolicy {
            group: Some(group()),
            policy: Some(policy()),
        },
        ModerationChange::SelectWordLists(policy().word_lists),
    ];
    samples.requests(changes, |one| change(one).into());
    samples.answers(replies(), |reply| Ok(reply.into()));
}

fn replies() -> Vec<ModerationReply> {
    let action = WordAction::Reject;
    let app = AppModeration {
        word_lists: vec![WordListInfo {
            name: name(),
            action,
            words: 2,
            version: 300,
            exceptions: 1,
            wildcards: true,
        }],
        hooks: vec![hook()],
        default: policy(),
    };
    let status = HookStatus {
        calls: 3,
        failures: 2,
        open_breakers: 1,
        last_error: Some(HookError {
            at_ms: 300,
            group: group(),
            text: name(),
        }),
    };
    vec![
        ModerationReply::Done,
        ModerationReply::Read {
            app,
            group: Some(policy()),
        },
        ModerationReply::Words(Some(list(action))),
        ModerationReply::Checked {
            action: Some(action),
            text: name(),
        },
        ModerationReply::HookStatus(vec![(name(), status)]),
    ]
}
