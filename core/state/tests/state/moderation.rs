//! Word lists, hooks and policies in the meta shard, and rewritten messages in a message shard.

use throng_protocol::cluster::AppChange;
use throng_protocol::cluster::moderation::{
    Hook, ModerationChange, ModerationPolicy, WORDS_PER_APP_MAX, WordAction, WordList,
};
use throng_protocol::code::Code;
use throng_protocol::placement::Plane;
use throng_state::command::{MessageCommand, MetaCommand, RewrittenCommand, RewrittenWrite};
use throng_state::query::{self, Forecast};
use throng_state::testing::MapView;
use throng_state::{Command, Reply};

use crate::changes::{change, command, modify};
use crate::support::*;

pub fn configure(change: ModerationChange) -> Command {
    Command::Meta(MetaCommand::ChangeModeration { app: app(), change })
}

pub fn put_list(name: &str, words: Vec<String>) -> Command {
    put_patterns(name, words, Vec::new(), false)
}

pub fn put_patterns(name: &str, words: Vec<String>, exceptions: Vec<String>, wildcards: bool) -> Command {
    let list = WordList {
        action: WordAction::Mask,
        words,
        exceptions,
        wildcards,
    };
    let name = name.to_owned();
    configure(ModerationChange::PutWordList { name, list })
}

pub fn hook(secret: &str) -> Hook {
    Hook {
        name: "h".to_owned(),
        url: "https://hook.example/".to_owned(),
        secret: secret.to_owned(),
        timeout_ms: 300,
        fails_open: true,
        reviews_names: false,
    }
}

/// Selects the list `a` and the hook `h`.
pub fn policy() -> ModerationPolicy {
    let (word_lists, hook) = (vec!["a".to_owned()], Some("h".to_owned()));
    ModerationPolicy { word_lists, hook }
}

pub fn set_policy(of: Option<&str>, policy: Option<ModerationPolicy>) -> Command {
    configure(ModerationChange::SetPolicy {
        group: of.map(group),
        policy,
    })
}

pub fn rewritten(original: [u8; 16], write: RewrittenWrite) -> Command {
    Command::Message(MessageCommand::Rewritten(Box::new(RewrittenCommand {
        original,
        write,
    })))
}

fn with_app() -> MapView {
    let mut shard = shard_at(Plane::Meta, 5);
    shard.reply(&bootstrap(1));
    shard.reply(&put_app(vec![app_key("1", 32)]));
    shard
}

fn words(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("word{number}")).collect()
}

#[test]
fn a_repeated_change_writes_nothing_and_deleting_the_app_removes_everything() {
    let mut shard = with_app();
    let put_hook = |secret| {
        configure(ModerationChange::PutHook {
            hook: hook(secret),
            keeps_secret: true,
        })
    };
    let version = |shard: &MapView| query::moderation::version(shard).expect("readable");
    for command in [
        put_list("a", words(2)),
        put_patterns("a", words(2), words(1), false),
        put_patterns("a", words(2), words(1), true),
        put_patterns("a", words(2), vec!["other".to_owned()], true),
        put_list("a", vec!["word0".to_owned(), "other".to_owned()]),
        put_hook("first"),
        set_policy(None, Some(policy())),
        set_policy(Some("g"), Some(ModerationPolicy::default())),
        set_policy(Some("g"), Some(policy())),
        set_policy(Some("gg"), Some(policy())),
    ] {
        let before = version(&shard);
        assert_eq!(shard.reply(&command), Reply::Done);
        assert!(version(&shard) > before, "{command:?}");
        unchanged(&mut shard, &command, &Reply::Done);
    }
    unchanged(&mut shard, &put_hook("second"), &Reply::Done);
    let page = query::moderation::overrides(&shard, &app(), Some(&group("g")), 9).expect("readable");
    assert_eq!(
        Vec::from_iter(page.into_iter().map(|own| own.group)),
        [group("gg")]
    );

    let (before, change) = (version(&shard), AppChange::Delete);
    shard.reply(&Command::Meta(MetaCommand::ChangeApp { app: app(), change }));
    assert!(version(&shard) > before);
    assert_eq!(query::moderation::next_app(&shard, None).expect("readable"), None);
    assert!(!has_text(&shard, "word0") && !has_text(&shard, "gg"));
}

#[test]
fn all_lists_of_an_app_share_the_limit_of_words_and_exceptions() {
    let mut shard = with_app();
    for (name, count) in [("a", WORDS_PER_APP_MAX), ("a", WORDS_PER_APP_MAX - 1), ("b", 1)] {
        assert_eq!(shard.reply(&put_list(name, words(count))), Reply::Done);
    }
    refused(&mut shard, &put_list("b", words(2)), Code::InvalidField);
    let with_exception = put_patterns("b", words(1), words(1), false);
    refused(&mut shard, &with_exception, Code::InvalidField);
    let exceptions = put_patterns("a", Vec::new(), words(WORDS_PER_APP_MAX - 1), false);
    assert_eq!(shard.reply(&exceptions), Reply::Done);
    refused(&mut shard, &put_list("b", words(2)), Code::InvalidField);
}

#[test]
fn a_retry_of_a_rewritten_write_gets_the_original_ack_whatever_its_verdict() {
    let mut shard = message_shard_at(1, 4);
    let hash = |write: MessageCommand| query::idempotency_hash(ClusterVersion::V4, &write).expect("a write");
    let original = message(1, 1, "rude");
    let sent = hash(MessageCommand::Append(original.clone()));
    let send_as = |text| rewritten(sent, RewrittenWrite::Append(message(1, 1, text)));
    assert_eq!(shard.reply(&send_as("****")), appended(1, stamp(1), false));
    let ack = appended(1, stamp(1), true);
    unchanged(&mut shard, &send_as("polite"), &ack);
    unchanged(&mut shard, &append(&original), &ack);
    let forecast = query::forecast(&shard, &MessageCommand::Append(original));
    assert_eq!(forecast.expect("readable"), Forecast::Stored(ack));
    refused(
        &mut shard,
        &append(&message(1, 1, "****")),
        Code::IdempotencyConflict,
    );

    let edit = change(1, 2, 1, modify("ruder"));
    let masked = RewrittenWrite::Change(change(1, 2, 1, modify("*****")));
    applies_change(
        &mut shard,
        &rewritten(hash(MessageCommand::Change(edit.clone())), masked),
    );
    assert!(matches!(
        shard.reply(&command(&edit)),
        Reply::Changed { repeat: true, .. }
    ));
    assert!(has_text(&shard, "*****") && !has_text(&shard, "rude"));
}
