//! The checks of commands that refer to a message without changing its content: reports, reactions, replies and pins.

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Position, Seq, UserNumber};
use throng_protocol::model::{EntryKind, GrantClaims, Hole, Permissions};

use super::admit::authorize;
use crate::keys;
use crate::limits::LEADER_SKEW_MS;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{ChangeStateRecord, EntryRecord, LogRecord, TailRecord, read, read_present};
use crate::view::View;

/// The log of a channel of a grant's group.
pub(crate) fn log_of_group(
    view: &dyn View,
    channel: ChannelNumber,
    claims: &GrantClaims,
) -> Outcome<LogRecord> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.info.group_ref() == claims.group_ref()) else {
        let text = format!("the group has no channel with the number {channel} here");
        return Err(EarlyExit::refused(Code::ChannelUnknown, text));
    };
    Ok(log)
}

/// Loads a retained message that `reader` may see.
pub(crate) fn visible_message(
    view: &dyn View,
    log: &LogRecord,
    position: Position,
    reader: UserNumber,
) -> Outcome<EntryRecord> {
    let tail: TailRecord = read_present(view, &keys::tail(log.info.number))?;
    let is_retained = position.epoch == log.epoch && position.seq >= tail.oldest;
    // One text for all causes, so that it does not reveal a message for others.
    let text = "the channel has no such message; the entry may be a change, or removed by retention";
    read::<EntryRecord>(view, &keys::entry(log.info.number, position.seq))?
        .filter(|entry| is_retained && entry.kind == EntryKind::Message && entry.is_visible_to(reader))
        .ok_or_else(|| EarlyExit::refused(Code::TargetUnknown, text))
}

/// Refuses a message that was recalled or deleted.
pub(crate) fn require_content(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Outcome<()> {
    let change_state: ChangeStateRecord = read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
    if change_state.hole != Hole::None {
        let text = format!("the message was {}", change_state.hole.name());
        return Err(EarlyExit::refused(Code::TargetGone, text));
    }
    Ok(())
}

/// Checks that the holder of a grant may change the annotations of a log's messages, or upload a file for one.
pub(super) fn authorize_annotation(
    view: &dyn View,
    log: &LogRecord,
    claims: &GrantClaims,
    permission: Permissions,
    mute_applies: bool,
    now_ms: u64,
) -> Outcome<()> {
    // Mutes expire by the log's time, as for messages.
    let tail: TailRecord = read_present(view, &keys::tail(log.info.number))?;
    let latest_ms = now_ms.saturating_add(LEADER_SKEW_MS);
    let log_ms = tail.last_ts.millis().clamp(now_ms, latest_ms);
    authorize(view, Some(log), claims, permission, mute_applies, log_ms)?;
    if log.archived && claims.number != UserNumber(0) {
        let text = format!("channel {} is archived", log.info.channel);
        return Err(EarlyExit::refused(Code::ChannelArchived, text));
    }
    Ok(())
}
