//! Attachments: uploads, their binding, and every way in which a file is removed.

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, FileId, UserNumber};
use throng_protocol::model::{Attachment, Change, FenceKind};
use throng_state::command::{AppendMessage, MessageCommand};
use throng_state::erasure::Task;
use throng_state::files::{self, FileCommand, Queue, Upload};
use throng_state::outbox::{Delivery, MessageDeletion};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use crate::changes::{change, command, modify};
use crate::support::*;
use crate::threads::options;
use crate::unread::ask;

const C: ChannelNumber = ChannelNumber(1);

pub fn upload(by: u64, id: u64) -> Upload {
    Upload {
        channel: C,
        claims: message(by, 0, "").claims,
        id: FileId::new(id),
        size: 300,
        media_type: "image/png".to_owned(),
        proposed_ms: NOW,
    }
}

fn of(command: FileCommand) -> Command {
    Command::Message(MessageCommand::Files(command))
}

pub fn store(shard: &mut MapView, by: u64, id: u64) {
    for step in [FileCommand::Record, FileCommand::Stored] {
        assert_eq!(shard.reply(&of(step(upload(by, id)))), Reply::Done);
    }
}

/// A message without a caption, with the file `id` and the thumbnail `id + 1`.
pub fn photo(by: u64, id: u64) -> AppendMessage {
    let mut attachment = Attachment::new(FileId::new(id), "secret.png", "image/png", 300);
    attachment.thumbnail = Some(FileId::new(id + 1));
    let mut photo = message(by, id, "");
    options(&mut photo).attachments.push(attachment);
    photo
}

/// A shard with a photo of user 1, and the unbound upload 3.
fn with_photo() -> MapView {
    let mut shard = message_shard_at(2, 4);
    (1..=3).for_each(|id| store(&mut shard, 1, id));
    appends(&mut shard, &photo(1, 1));
    shard
}

pub fn queued(shard: &MapView, queue: Queue, through_ms: u64) -> Vec<u64> {
    let due = files::due(shard, queue, None, through_ms, 9).expect("readable");
    let mut ids: Vec<u64> = due.iter().map(|(_, file)| file.id.0).collect();
    ids.sort_unstable();
    ids
}

fn advance(shard: &mut MapView, queue: Queue, ids: &[u64], proposed_ms: u64) {
    let files = ids.iter().map(|id| upload(1, *id).file()).collect();
    let step = FileCommand::Advance {
        queue,
        files,
        proposed_ms,
    };
    assert_eq!(shard.reply(&of(step)), Reply::Done);
}

/// The ids of the files that a user can download from the first message.
fn readable(shard: &MapView, by: u64) -> Result<Vec<u64>, Reply> {
    let found = files::of_message(shard, C, at_seq(1), Some(&upload(by, 0).claims)).expect("readable")?;
    Ok(found.iter().map(|named| named.file.id.0).collect())
}

fn scrub(shard: &mut MapView, messages: bool) {
    let reply = shard.reply(&Command::Erase(erasure(Task::Scrub, &[1], messages)));
    assert_eq!(reply, Reply::Erased { next: None });
}

#[test]
fn an_upload_is_authorized_and_idempotent_and_an_abandoned_one_is_deleted_twice() {
    let shard = &mut with_photo();
    let record = |upload| of(FileCommand::Record(upload));
    let [mut muted, mut larger, mut empty] = [4, 3, 4].map(|id| upload(1, id));
    (muted.claims.muted_until, larger.size, empty.size) = (u64::MAX, 301, 0);
    refused(shard, &record(muted), Code::Muted);
    refused(shard, &record(larger), Code::IdempotencyConflict);
    refused(shard, &record(empty), Code::InvalidField);
    unchanged(shard, &record(upload(1, 3)), &Reply::Done);
    unchanged(shard, &of(FileCommand::Stored(upload(1, 1))), &Reply::Done);
    assert!(queued(shard, Queue::Unbound, NOW - 1).is_empty());
    // File 1 stands for one that was bound after the leader had found it abandoned.
    let queues = [Queue::Unbound, Queue::FirstDeletion, Queue::SecondDeletion];
    for (queue, now_ms) in queues.into_iter().zip(NOW..) {
        assert_eq!(queued(shard, queue, now_ms), [3]);
        advance(shard, queue, &[1, 3], now_ms + 1);
        assert!(queued(shard, queue, u64::MAX).is_empty());
        refused(shard, &of(FileCommand::Stored(upload(1, 3))), Code::TargetGone);
    }
    let left = |after: &str| files::records(shard, MESSAGE, after, 9).expect("readable").len();
    let first = upload(1, 1).file().object(MESSAGE);
    assert_eq!(first, "101/0000000000000001-0000000000000001-0000000000000001");
    let afters = ["", "101/0000000000000001-", first.as_str(), "101/x"];
    assert_eq!(afters.map(left), [2, 2, 1, 0]);
}

#[test]
fn a_send_binds_all_its_files_once_or_none() {
    let shard = &mut with_photo();
    shard.reply(&of(FileCommand::Record(upload(1, 4))));
    // The thumbnail is pending; the file is bound.
    refused(shard, &append(&photo(1, 3)), Code::TargetUnknown);
    refused(shard, &append(&photo(1, 2)), Code::TargetUnknown);
    store(shard, 1, 4);
    let [mut elsewhere, mut larger, mut twice, mut renamed] = [3, 3, 3, 1].map(|id| photo(1, id));
    elsewhere.channel = ChannelNumber(2);
    options(&mut larger).attachments[0].size += 1;
    options(&mut twice).attachments[0].thumbnail = Some(FileId::new(3));
    options(&mut renamed).attachments[0].name.push('x');
    for wrong in [elsewhere, larger, photo(2, 3)] {
        refused(shard, &append(&wrong), Code::TargetUnknown);
    }
    refused(shard, &append(&twice), Code::InvalidField);
    refused(shard, &append(&renamed), Code::IdempotencyConflict);
    unchanged(shard, &append(&photo(1, 1)), &appended(1, stamp(1), true));
}

#[test]
fn files_outlast_an_edit_and_their_senders_name_and_need_the_right_to_read() {
    let shard = &mut with_photo();
    let preview = |shard: &MapView| {
        let row = query::unread(shard, &ask(C, None), &upload(2, 0).claims, NOW).present();
        let last = row.last.expect("a message");
        (last.content_type, last.body.expect("a body"))
    };
    assert_eq!(preview(shard), ("throng/photo".into(), "secret.png".into()));
    applies_change(shard, &command(&change(1, 9, 1, modify("caption"))));
    assert_eq!(preview(shard), (String::new(), "caption".into()));
    scrub(shard, false);
    let annotations = shown(shard).remove(0).annotations.expect("annotations");
    assert_eq!(annotations.attachments, photo(1, 1).attachments());
    assert_eq!(readable(shard, 2), Ok(vec![1, 2]));
    take(shard, fence(2, 2, FenceKind::Kick));
    assert_eq!(readable(shard, 2), Err(Reply::GrantStale));
}

/// Whether the deletions of the groups `g` and `h`, and the erasure of user 1, are unfinished.
fn waits(shard: &MapView) -> [bool; 3] {
    let [g, h] = ["g", "h"].map(|name| query::is_deleting(shard, &app(), &group(name), u64::MAX));
    let erasing = files::pending_erasures(shard, &[UserNumber(1)]).map(|users| !users.is_empty());
    [g, h, erasing].map(|waits| waits.expect("readable"))
}

#[test]
fn an_erasure_waits_only_for_its_own_files() {
    let shard = &mut with_photo();
    scrub(shard, false);
    applies_change(shard, &command(&moderation(9, 1, Change::Delete.into())));
    shard.reply(&Command::Erase(erasure(Task::Scrub, &[2], true)));
    let erasing =
        |shard: &MapView| files::pending_erasures(shard, &[1, 2].map(UserNumber)).expect("readable");
    assert!(erasing(shard).is_empty());
    // The erasure is extended to messages, of which one is deleted already.
    scrub(shard, true);
    advance(shard, Queue::FirstDeletion, &[3], NOW);
    assert_eq!(erasing(shard), [UserNumber(1)]);
}

fn ban(shard: &mut MapView) {
    let deletion = MessageDeletion {
        app: app(),
        group: group("g"),
        version: 2,
        users: vec![(UserNumber(1), 2)],
        from_ms: 0,
        channels: vec![C],
    };
    take(shard, fence(2, 1, FenceKind::Kick));
    take(shard, Delivery::DeleteMessages(Box::new(deletion)));
    shard.reply(&Command::Message(MessageCommand::ScanMessages {
        app: app(),
        group: group("g"),
        proposed_ms: NOW,
    }));
}

#[test]
fn every_removal_of_a_message_queues_its_files_and_leaves_no_name() {
    for way in "recall, delete, ban, retention, purge, erasure, erasure before purge".split(", ") {
        let shard = &mut with_photo();
        match way {
            "recall" => applies_change(shard, &command(&change(1, 9, 1, Change::Recall))),
            "delete" => applies_change(shard, &command(&moderation(9, 1, Change::Delete.into()))),
            "ban" => ban(shard),
            "retention" => {
                appends(shard, &message(1, 9, "later"));
                take(shard, retention_delivery(C, last_entries(1), 2));
                run_sweeps(shard, NOW);
            }
            "erasure" => {}
            _ => take(shard, group_deletion_delivery(vec![C])),
        }
        let is_erasure = way.starts_with("erasure");
        match is_erasure {
            true => scrub(shard, true),
            false => purge(shard),
        }
        assert!(!has_text(shard, "secret") && readable(shard, 2).is_err(), "{way}");
        let includes_unbound = is_erasure || way == "purge";
        let expected = &[1_u64, 2, 3][..2 + usize::from(includes_unbound)];
        assert_eq!(queued(shard, Queue::FirstDeletion, u64::MAX), expected, "{way}");
        purge(shard);
        assert_eq!(waits(shard), [true, false, is_erasure], "{way}");
        advance(shard, Queue::FirstDeletion, expected, NOW);
        assert_eq!(waits(shard), [false; 3], "{way}");
    }
}
