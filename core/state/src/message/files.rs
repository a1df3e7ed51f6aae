//! The files of attachments: their records, their binding to messages, and the queues from which the leader deletes their objects.
//!
//! The command that removes a message also queues its files, and a record outlives its object, so no object is ever forgotten.

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Position, Seq, ShardId, UserNumber};
use throng_protocol::model::{Attachment, GrantClaims, Permissions, check_upload};

use super::{admit, rights, target};
use crate::batch::Batch;
use crate::command::AppendMessage;
pub use crate::command::{FileCommand, Upload};
#[doc(hidden)]
pub use crate::compat::message_files::*;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{DELETIONS_SCAN_MAX, FILES_ADVANCED_MAX};
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{ChangeStateRecord, IndexRecord, Record as _, corrupt, has_records, read, read_present};
pub use crate::record::{FileKey, FileRecord, FileState, Queue};
use crate::reply::Reply;
use crate::tombstone::TombstonedSubject;
use crate::view::View;

/// The app as an uploader.
const APP: UserNumber = UserNumber(0);

impl FileState {
    fn queue(self) -> Option<Queue> {
        match self {
            Self::Pending | Self::Stored => Some(Queue::Unbound),
            Self::Bound(_) => None,
            Self::Queued => Some(Queue::FirstDeletion),
            Self::Deleted => Some(Queue::SecondDeletion),
        }
    }
}

impl FileRecord {
    /// Stores the record in a state, and moves it to that state's queue. Does nothing if it has reached the state already.
    fn advance(mut self, file: FileKey, state: FileState, now_ms: u64, effects: &mut Effects) {
        if self.state >= state {
            return;
        }
        if self.state.queue() != state.queue() {
            if let Some(queue) = self.state.queue() {
                effects.delete(keys::queued_file(queue, self.since_ms, file));
            }
            if let Some(queue) = state.queue() {
                effects.put(keys::queued_file(queue, now_ms, file), &IndexRecord {});
            }
            self.since_ms = now_ms;
        }
        self.state = state;
        effects.put(keys::file(file), &self);
    }
}

/// A file with the properties of its download.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedFile {
    pub file: FileKey,
    pub media_type: String,
    /// A thumbnail has the name of its attachment.
    pub name: String,
}

pub(super) fn apply(view: &dyn View, command: &FileCommand, effects: &mut Effects) -> Outcome {
    match command {
        FileCommand::Record(upload) => {
            if admit_upload(view, upload)?.is_none() {
                let file = upload.file();
                let since_ms = upload.proposed_ms;
                let record = FileRecord {
                    app: upload.claims.app.clone(),
                    group: upload.claims.group.clone(),
                    size: upload.size,
                    media_type: upload.media_type.clone(),
                    state: FileState::Pending,
                    since_ms,
                };
                effects.put(keys::file(file), &record);
                effects.put(keys::queued_file(Queue::Unbound, since_ms, file), &IndexRecord {});
            }
        }
        FileCommand::Stored(upload) => {
            let record = admit_upload(view, upload)?.ok_or_else(gone_error)?;
            record.advance(upload.file(), FileState::Stored, upload.proposed_ms, effects);
        }
        FileCommand::Advance {
            queue,
            files,
            proposed_ms,
        } => {
            for &file in files.iter().take(FILES_ADVANCED_MAX) {
                let found = record(view, file)?.filter(|found| found.state.queue() == Some(*queue));
                let Some(found) = found else { continue };
                match queue {
                    Queue::Unbound => found.advance(file, FileState::Queued, *proposed_ms, effects),
                    Queue::FirstDeletion => {
                        effects.delete(keys::erased_file(file));
                        found.advance(file, FileState::Deleted, *proposed_ms, effects);
                    }
                    Queue::SecondDeletion => {
                        effects.delete(keys::queued_file(*queue, found.since_ms, file));
                        effects.delete(keys::file(file));
                    }
                }
            }
        }
    }
    Ok(Reply::Done)
}

fn gone_error() -> EarlyExit {
    EarlyExit::refused(Code::TargetGone, "the upload is deleted; use a new id")
}

/// Authorizes an upload like a message. Returns its record, if it is a repeat.
fn admit_upload(view: &dyn View, upload: &Upload) -> Outcome<Option<FileRecord>> {
    check_upload(upload.id, upload.size, &upload.media_type)
        .map_err(|(_, reason)| EarlyExit::refused(Code::InvalidField, reason))?;
    let claims = &upload.claims;
    let now_ms = upload.proposed_ms;
    let log = target::log_of_group(view, upload.channel, claims)?;
    target::authorize_annotation(view, &log, claims, Permissions::SEND, true, now_ms)?;
    match record(view, upload.file())? {
        Some(existing) if existing.state >= FileState::Queued => Err(gone_error()),
        Some(existing) if existing.size != upload.size || existing.media_type != upload.media_type => {
            let text = "the id was used for an upload with another size or media type";
            Err(EarlyExit::refused(Code::IdempotencyConflict, text))
        }
        existing => Ok(existing),
    }
}

/// A dry run of [`FileCommand::Record`]: `None` for a new upload, and otherwise whether it is stored.
pub fn forecast_upload(view: &dyn View, upload: &Upload) -> Result<Verdict<Option<bool>>, ApplyError> {
    let existing = admit_upload(view, upload);
    verdict(existing.map(|existing| existing.map(|record| record.state != FileState::Pending)))
}

/// The records of a sender's attachments, each followed by that of its thumbnail.
fn attached(
    view: &dyn View,
    (channel, sender): (ChannelNumber, UserNumber),
    attachments: &[Attachment],
    state: FileState,
) -> Outcome<Vec<(NamedFile, FileRecord)>> {
    let mut files = Vec::new();
    for attachment in attachments {
        for id in attachment.files() {
            let file = FileKey::new(channel, sender, id);
            let matches_attachment = |found: &FileRecord| {
                found.size == attachment.size && found.media_type == attachment.media_type
            };
            // One text for all causes, so that it reveals no upload of another user.
            let text = "an attachment matches no stored, unused upload of this sender and channel";
            let found = record(view, file)?
                .filter(|found| found.state == state && (id != attachment.id || matches_attachment(found)))
                .ok_or_else(|| EarlyExit::refused(Code::TargetUnknown, text))?;
            let named = NamedFile {
                file,
                media_type: found.media_type.clone(),
                name: attachment.name.clone(),
            };
            files.push((named, found));
        }
    }
    Ok(files)
}

/// The files of a new message. Refuses it unless all can be bound.
pub(super) fn bindable(view: &dyn View, message: &AppendMessage) -> Outcome<Vec<(NamedFile, FileRecord)>> {
    let owner = (message.channel, message.claims.number);
    attached(view, owner, message.attachments(), FileState::Stored)
}

/// Binds an uploader's files to the new message at `seq`.
pub(super) fn bind(
    view: &dyn View,
    uploader: (ChannelNumber, UserNumber),
    attachments: &[Attachment],
    seq: Seq,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    for (named, record) in attached(view, uploader, attachments, FileState::Stored)? {
        record.advance(named.file, FileState::Bound(seq), now_ms, effects);
    }
    Ok(())
}

/// The uploader of the files of the message at `seq`: its sender, or the app if it was imported.
fn uploader(
    view: &dyn View,
    (channel, sender): (ChannelNumber, UserNumber),
    seq: Seq,
    attachments: &[Attachment],
) -> Result<UserNumber, ApplyError> {
    let Some(first) = attachments.first() else {
        return Ok(sender);
    };
    let app_file = record(view, FileKey::new(channel, APP, first.id))?;
    let is_imported = app_file.is_some_and(|found| found.state == FileState::Bound(seq));
    Ok(if is_imported { APP } else { sender })
}

fn named_files(files: Vec<(NamedFile, FileRecord)>) -> Vec<NamedFile> {
    files.into_iter().map(|(named, _)| named).collect()
}

/// The files that a send would bind, or the refusal of its attachments.
pub fn of_send(view: &dyn View, message: &AppendMessage) -> Result<Verdict<Vec<NamedFile>>, ApplyError> {
    verdict(bindable(view, message).map(named_files))
}

/// The files of a message that the holder of a grant, or else the app, may read.
pub fn of_message(
    view: &dyn View,
    channel: ChannelNumber,
    position: Position,
    claims: Option<&GrantClaims>,
) -> Result<Verdict<Vec<NamedFile>>, ApplyError> {
    let files = || -> Outcome<Vec<NamedFile>> {
        let log = match claims {
            Some(claims) => {
                let log = target::log_of_group(view, channel, claims)?;
                admit::require(view, Some(&log), claims, rights::check_read(view, claims)?)?;
                log
            }
            None => read(view, &keys::log(channel))?.ok_or_else(|| {
                EarlyExit::refused(Code::ChannelUnknown, "the channel is not on this shard")
            })?,
        };
        let seq = position.seq;
        let reader = claims.map_or(UserNumber(0), |claims| claims.number);
        let sender = target::visible_message(view, &log, position, reader)?.sender_number;
        target::require_content(view, channel, seq)?;
        let change_state: ChangeStateRecord =
            read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
        let attachments = change_state.annotations.unwrap_or_default().attachments;
        bound(view, (channel, sender), seq, &attachments)
    };
    verdict(files())
}

/// The files of the attachments of the message at `seq`.
pub(crate) fn bound(
    view: &dyn View,
    (channel, sender): (ChannelNumber, UserNumber),
    seq: Seq,
    attachments: &[Attachment],
) -> Outcome<Vec<NamedFile>> {
    let user = uploader(view, (channel, sender), seq, attachments)?;
    attached(view, (channel, user), attachments, FileState::Bound(seq)).map(named_files)
}

/// Queues the files of a message that is being removed.
pub(super) fn release(
    view: &dyn View,
    (channel, sender): (ChannelNumber, UserNumber),
    seq: Seq,
    attachments: &[Attachment],
    now_ms: u64,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let user = uploader(view, (channel, sender), seq, attachments)?;
    for id in attachments.iter().flat_map(Attachment::files) {
        let file = FileKey::new(channel, user, id);
        if let Some(found) = record(view, file)? {
            found.advance(file, FileState::Queued, now_ms, effects);
        }
    }
    Ok(())
}

/// Queues a record for its deletion at the time `ms`, if it is a file's.
pub(crate) fn discard(key: &[u8], value: &[u8], ms: u64, effects: &mut Effects) -> Result<(), ApplyError> {
    if let Some(file) = keys::file_of(key) {
        FileRecord::decode(key, value)?.advance(file, FileState::Queued, ms, effects);
    }
    Ok(())
}

/// Queues a file if its uploader is erased with the messages: an unbound one, or one of a deleted channel. Indexes it for
/// [`pending_erasures`], also if it was queued before.
pub(super) fn erase(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    key: &[u8],
    value: &[u8],
    now_ms: u64,
) -> Outcome<()> {
    let is_erased = |file: &FileKey| {
        subjects
            .iter()
            .any(|item| item.subject.messages && item.subject.number == file.user)
    };
    if let Some(file) = keys::file_of(key).filter(is_erased)
        && FileRecord::decode(key, value)?.state < FileState::Deleted
    {
        batch.run(|_, effects| {
            effects.put(keys::erased_file(file), &IndexRecord {});
            Ok(discard(key, value, now_ms, effects)?)
        })?;
    }
    Ok(())
}

/// Indexes the files of a message that an erasure deletes for [`pending_erasures`], if it was imported. [`erase`] finds only the user's
/// uploads.
pub(super) fn erase_imported(
    view: &dyn View,
    (channel, sender): (ChannelNumber, UserNumber),
    seq: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let change_state: ChangeStateRecord = read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
    let attachments = change_state.annotations.unwrap_or_default().attachments;
    if uploader(view, (channel, sender), seq, &attachments)? != sender {
        for id in attachments.iter().flat_map(Attachment::files) {
            effects.put(keys::erased_file(FileKey::new(channel, APP, id)), &IndexRecord {});
        }
    }
    Ok(())
}

/// The record of a file.
pub fn record(view: &dyn View, file: FileKey) -> Result<Option<FileRecord>, ApplyError> {
    read(view, &keys::file(file))
}

/// The first records whose object keys follow `after`, which may be any text.
pub fn records(
    view: &dyn View,
    shard: ShardId,
    after: &str,
    limit: usize,
) -> Result<Vec<(FileKey, FileRecord)>, ApplyError> {
    // A binary search for the greatest possible file that does not follow `after`, which need not be the key of a file. No id is 0.
    let mut last = [0_u64; 3];
    for bit in 0..192 {
        let mut greater = last;
        greater[bit / 64] |= 1 << (63 - bit % 64);
        if FileKey::from_numbers(greater).object(shard).as_str() <= after {
            last = greater;
        }
    }
    let (from, to) = keys::files_after(FileKey::from_numbers(last));
    let decode = |(key, value): (Bytes, Bytes)| {
        let file = keys::file_of(&key).ok_or_else(|| corrupt(&key, "the key has no file".to_owned()))?;
        Ok((file, FileRecord::decode(&key, &value)?))
    };
    view.scan(&from, &to, limit)?.into_iter().map(decode).collect()
}

/// The first files that entered a queue up to `through_ms`, each with that time. `after` is an item of an earlier result.
pub fn due(
    view: &dyn View,
    queue: Queue,
    after: Option<(u64, FileKey)>,
    through_ms: u64,
    limit: usize,
) -> Result<Vec<(u64, FileKey)>, ApplyError> {
    let (from, to) = keys::queued_files(queue, after, through_ms);
    if from >= to {
        return Ok(Vec::new());
    }
    let decode = |(key, _): (Bytes, Bytes)| {
        keys::queued_file_of(&key).ok_or_else(|| corrupt(&key, "the key has no file".to_owned()))
    };
    view.scan(&from, &to, limit)?.into_iter().map(decode).collect()
}

/// Whether a file of a group awaits its first deletion. A backlog too long to search counts as such a file.
pub(crate) fn is_any_queued(view: &dyn View, app: &AppId, group: &GroupId) -> Result<bool, ApplyError> {
    let queued = due(view, Queue::FirstDeletion, None, u64::MAX, DELETIONS_SCAN_MAX)?;
    for &(_, file) in &queued {
        let found: FileRecord = read_present(view, &keys::file(file))?;
        if found.app == *app && found.group == *group {
            return Ok(true);
        }
    }
    Ok(queued.len() == DELETIONS_SCAN_MAX)
}

/// Those of some scrubbed users whose erasure awaits the first deletion of a file. All of them wait for imported files, which are
/// indexed under the app.
pub fn pending_erasures(view: &dyn View, users: &[UserNumber]) -> Result<Vec<UserNumber>, ApplyError> {
    if has_records(view, keys::erased_files_of(APP))? {
        return Ok(users.to_vec());
    }
    let mut waiting = Vec::new();
    for &user in users {
        if has_records(view, keys::erased_files_of(user))? {
            waiting.push(user);
        }
    }
    Ok(waiting)
}
