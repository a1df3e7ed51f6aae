//! History import: what it stores, what it refuses, and how live commands treat imported messages.

use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::import::{
    ERASED_SENDER, ImportRecord, ImportReply, ImportRequest, ImportedMessage, ImportedReactor, message_id,
};
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::model::{
    Change, ClusterVersion, Hole, MessageOptions, Quote, ReactionAction, ReactionName, StoredOptions,
    StoredQuote,
};
use throng_state::command::{ImportCommand, ManagementCommand, MessageCommand};
use throng_state::erasure::Task;
use throng_state::record::{EntryRecord, LogRecord, Record as _, TailRecord};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, files, keys, query};

use crate::changes::command;
use crate::files::{photo, store};
use crate::reactions::{named, publish, reaction};
use crate::support::*;
use crate::unread::ask;

const C: ChannelNumber = ChannelNumber(1);
const THEN: u64 = NOW / 2;

/// A message of user 1.
fn old(change: impl FnOnce(&mut ImportedMessage)) -> ImportedMessage {
    let mut message = ImportedMessage {
        client_message_id: message_id("id"),
        at_ms: THEN,
        sender: Some(user(1)),
        ..ImportedMessage::default()
    };
    change(&mut message);
    message.set_numbers(|_| UserNumber(1));
    message
}

pub fn annotated() -> ImportedMessage {
    old(|message| {
        let mentions = mentions_of(true, &[], &[2]);
        message.qualities = kept(MessageOptions {
            mentions,
            ..MessageOptions::default()
        })
        .boxed();
        message.attachments = photo(0, 1).attachments().to_vec();
        message.reactions = vec![(named("a"), 5), (named("b"), 7)];
        (message.edited_ms, message.pinned_ms) = (Some(THEN + 1), Some(THEN + 2));
    })
}

pub fn batch(after: u64, messages: Vec<ImportedMessage>) -> Command {
    let request = ImportRequest {
        app: app(),
        group: group("g"),
        shard: MESSAGE,
        channel: C,
        epoch: None,
        after: Seq(after),
        messages,
    };
    let proposed_ms = NOW;
    Command::Message(MessageCommand::Import(Box::new(ImportCommand {
        request,
        proposed_ms,
    })))
}

/// Messages 1 (annotated), 2 (an erased user's hole), and 3 and 5 (their replies, also in the channel).
fn imported() -> MapView {
    let mut shard = message_shard_at(2, 4);
    (1..=2).for_each(|id| store(&mut shard, 0, id));
    let hole = old(|message| (message.hole, message.sender) = (Hole::Recalled, Some(erased_user())));
    let reply = |root| old(|message| (message.thread, message.also_in_channel) = (Some(at_seq(root)), true));
    let (reply, effects) = shard.run(&recorded(&batch(0, vec![annotated(), hole, reply(1), reply(2)])));
    assert_eq!(reply, Reply::Import(ImportReply::Imported(at_seq(6))));
    let is_quiet = |effect: &Effect| match effect {
        Effect::Put { key, .. } => *key != keys::clock(),
        other => matches!(other, Effect::Delete { .. } | Effect::Advanced { .. }),
    };
    assert!(effects.iter().all(is_quiet));
    shard
}

#[test]
fn messages_keep_their_time_and_annotations_and_are_unread_for_nobody() {
    let shard = &mut imported();
    assert_eq!(publish(shard, NOW), 0);
    let entries = shown(shard);
    assert!(
        entries
            .iter()
            .all(|entry| entry.ts.millis() == THEN && !entry.is_thread_only())
    );
    let root = entries[0].annotations.as_ref().expect("annotations");
    assert_eq!((root.edited_ms, root.pinned_ms), (THEN + 1, THEN + 2));
    assert_eq!((root.replies.count, root.replies.last), (1, Seq(3)));
    let hole = &entries[1];
    assert_eq!((hole.hole, hole.sender_number), (Hole::Recalled, ERASED_SENDER));
    assert!(hole.annotations.is_none() && entries[5].is_publication());
    let key = keys::entry(C, Seq(2));
    let stored = EntryRecord::decode(&key, &shard.records[&key]).expect("an entry");
    let options = stored.qualities.expect("options");
    assert!(options.is_uncounted() && !options.said.uncounted);
    let row = query::unread(shard, &ask(C, None), &message(2, 0, "").claims, NOW).present();
    assert_eq!((row.count, row.mentions), (0, 0));
    let tail = TailRecord::decode(&keys::tail(C), &shard.records[&keys::tail(C)]).expect("a tail");
    assert_eq!(tail.expired, Seq(6));
}

#[test]
fn a_wrong_head_or_one_invalid_message_writes_nothing() {
    let shard = &mut imported();
    let conflict = Reply::Import(ImportReply::Conflict(at_seq(6)));
    unchanged(shard, &batch(0, vec![old(|_| ())]), &conflict);
    shard.reply(&erase(Task::Mark, ERASED_SENDER.0));
    let pinned = old(|message| message.pinned_ms = Some(THEN));
    for (field, invalid) in [
        ("at_ms", old(|message| message.at_ms -= 1)),
        ("at_ms", old(|message| message.at_ms = NOW + 1)),
        ("edited_ms", old(|message| message.edited_ms = Some(NOW / 1_000))),
        ("thread", old(|message| message.thread = Some(at_seq(3)))),
        (
            "reactions",
            old(|message| message.reactions = vec![(named("a"), 1); 2]),
        ),
        ("sender", old(|message| message.sender = Some(erased_user()))),
        ("attachments", annotated()),
        ("pinned_ms", pinned.clone()),
    ] {
        let messages = [vec![pinned.clone(); 99], vec![invalid]].concat();
        let (reply, effects) = shard.run(&batch(6, messages));
        let is_named =
            matches!(&reply, Reply::Import(ImportReply::Invalid(99, error)) if error.field == field);
        assert!(is_named && effects.is_empty(), "{field}: {reply:?}");
    }
}

#[test]
fn live_reactions_add_to_a_total_and_an_erasure_deletes_the_apps_files() {
    let shard = &mut imported();
    for (name, action) in [("a", ReactionAction::Add), ("b", ReactionAction::Remove)] {
        shard.reply(&Command::Message(MessageCommand::React(reaction(
            2, 1, name, action,
        ))));
    }
    assert_eq!(publish(shard, NOW), 1);
    let counts = shown(shard)
        .remove(0)
        .annotations
        .expect("annotations")
        .reactions
        .counts;
    assert_eq!(counts, [(named("a"), 6), (named("b"), 7)]);
    let readable = files::of_message(shard, C, at_seq(1), None).expect("readable");
    assert_eq!(readable.map(|found| found.len()), Ok(2));
    shard.reply(&Command::Erase(erasure(Task::Scrub, &[1], true)));
    assert!(!has_text(shard, user(1).as_str()));
    let queued = files::due(shard, files::Queue::FirstDeletion, None, NOW, 9).expect("readable");
    let waiting = files::pending_erasures(shard, &[UserNumber(1)]).expect("readable");
    assert_eq!((queued.len(), waiting.len()), (2, 1));
}

/// Runs a command that quotes a message of channel 2. That is recalled at `NOW + 1_000`, and the notice is delivered.
fn with_recalled_original(quoting: impl FnOnce(StoredOptions) -> Command) -> MapView {
    let mut view = imported();
    let (shard, number) = (&mut view, ChannelNumber(2));
    let (mut original, mut recall) = (message(1, 1, "live"), moderation(2, 1, Change::Recall.into()));
    (original.channel, recall.channel) = (number, number);
    recall.proposed_ms = NOW + 1_000;
    appends(shard, &original);
    let said = Quote {
        channel: Some(info(2).channel),
        number,
        position: at_seq(1),
        ..Quote::default()
    };
    let options = StoredOptions::quoting(StoredQuote { said, shard: MESSAGE });
    shard.reply(&quoting(options));
    let forward = |shard: &mut MapView, number| {
        let delivery = deliveries(shard, MESSAGE).pop().expect("a record");
        assert_eq!(
            shard.reply(&delivered_from(MESSAGE, number, delivery)),
            Reply::Done
        );
    };
    forward(shard, 1);
    applies_change(shard, &command(&recall));
    forward(shard, 2);
    view
}

#[test]
fn the_notice_for_a_silent_uncounted_live_quote_has_the_time_of_the_change() {
    let shard = with_recalled_original(|mut options| {
        (options.silent, options.said.uncounted) = (true, true);
        let mut live = message(1, 1, "quote");
        live.qualities = options.boxed();
        append(&live)
    });
    let tail = TailRecord::decode(&keys::tail(C), &shard.records[&keys::tail(C)]).expect("a tail");
    assert_eq!((tail.head, tail.last_ts.millis()), (Seq(8), NOW + 1_000));
}

#[test]
fn a_change_of_a_quoted_message_does_not_end_the_import() {
    let quoting = |options: StoredOptions| batch(6, vec![old(|message| message.qualities = options.boxed())]);
    let mut shard = with_recalled_original(quoting);
    let reply = shard.reply(&batch(8, vec![old(|_| ())]));
    assert_eq!(reply, Reply::Import(ImportReply::Imported(at_seq(9))));
}

pub fn record(user: u64, value: &str) -> Command {
    let records = vec![ImportRecord {
        key: "source/key".to_owned(),
        user: UserNumber(user),
        value: value.to_owned(),
    }];
    Command::Management(ManagementCommand::WriteImportRecords { app: app(), records })
}

fn set_archived(shard: &mut MapView, archived: bool) {
    let key = keys::log(C);
    let log = LogRecord::decode(&key, &shard.records[&key]).expect("a log");
    let log = LogRecord { archived, ..log }.encode(ClusterVersion::V5);
    shard.records.insert(key, log);
}

/// An archived channel with two messages, to the first of which user 1 has reacted.
fn importing() -> MapView {
    let mut shard = message_shard_at(2, 5);
    set_archived(&mut shard, true);
    let reacted = old(|message| react(message, "a"));
    let reply = shard.reply(&batch(0, vec![reacted, old(|_| ())]));
    assert_eq!(reply, Reply::Import(ImportReply::Imported(at_seq(2))));
    shard
}

fn react(message: &mut ImportedMessage, name: &str) {
    message.reactions = vec![(named(name), 2)];
    message.reactors = vec![ImportedReactor {
        reaction: 0,
        user: user(1),
        number: UserNumber(0),
    }];
}

fn update(text: &'static str, edited_ms: u64, reaction: &str) -> Command {
    let message = old(|message| {
        (message.updates, message.body, message.edited_ms) = (Some(at_seq(1)), text.into(), Some(edited_ms));
        react(message, reaction);
    });
    batch(0, vec![message])
}

/// The body, the time of the edit and the reactions of the first message.
fn first(shard: &mut MapView) -> (String, u64, Vec<(ReactionName, u64)>) {
    publish(shard, NOW + 60_000);
    let entry = shown(shard).remove(0);
    let annotations = entry.annotations.unwrap_or_default();
    let body = String::from_utf8_lossy(&entry.body).into_owned();
    (body, annotations.edited_ms, annotations.reactions.counts)
}

#[test]
fn updates_and_an_erasure_leave_an_archived_log_open_to_older_messages() {
    let shard = &mut importing();
    let reply = shard.reply(&update("new", THEN + 5, "b"));
    assert_eq!(first(shard), ("new".to_owned(), THEN + 5, vec![(named("b"), 2)]));
    unchanged(shard, &update("new", THEN + 5, "b"), &reply);
    unchanged(shard, &update("older", THEN + 4, "b"), &reply);
    shard.reply(&Command::Erase(erasure(Task::Scrub, &[1], false)));
    assert_eq!(first(shard).2, [(named("b"), 1)]);
    shard.reply(&Command::Erase(erasure(Task::Scrub, &[1], true)));
    let entries = shown(shard);
    assert_eq!([entries[0].hole, entries[1].hole], [Hole::Deleted; 2]);
    let head = entries.len() as u64;
    let reply = shard.reply(&batch(head, vec![old(|message| message.sender = None)]));
    assert_eq!(reply, Reply::Import(ImportReply::Imported(at_seq(head + 1))));
}

#[test]
fn after_the_switch_a_reactor_can_withdraw_and_an_update_changes_only_the_content() {
    let shard = &mut importing();
    set_archived(shard, false);
    let removal = reaction(1, 1, "a", ReactionAction::Remove);
    shard.reply(&Command::Message(MessageCommand::React(removal)));
    shard.reply(&update("new", THEN + 5, "a"));
    assert_eq!(first(shard), ("new".to_owned(), THEN + 5, vec![(named("a"), 1)]));
    assert!(shown(shard).last().is_some_and(|entry| entry.ts.millis() >= NOW));
}
