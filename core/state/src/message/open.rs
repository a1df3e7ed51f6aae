//! Opening a channel's log, and closing it for writes (archiving).

use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, Ts};
use throng_protocol::model::{ChannelInfo, ClusterVersion, Retention};

use super::fence;
use crate::effect::{Effect, Effects};
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{LogRecord, TailRecord, read};
use crate::view::View;

/// Creates a channel's log. A number that belongs to another channel is refused, which stalls the outbox visibly for operators. Mixing two
/// channels in one log would be worse.
pub(super) fn open_channel(
    view: &dyn View,
    info: &ChannelInfo,
    epoch: Epoch,
    private: u64,
    floor: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    let log = LogRecord {
        info: info.clone(),
        epoch,
        archived: false,
        retention: Retention::FOREVER,
        private,
        badges: Vec::new(),
        capped: false,
        swept_index: 0,
    };
    let existing = read::<LogRecord>(view, &keys::log(info.number))?;
    match existing.filter(|_| !injected_bug!("inbox_repeat_applied")) {
        Some(existing) if existing.info == log.info && existing.epoch == log.epoch => Ok(()),
        Some(existing) => {
            let text = format!(
                "channel number {} is that of {}",
                info.number, existing.info.channel
            );
            Err(EarlyExit::refused(Code::Internal, text))
        }
        None => {
            effects.put(keys::log(info.number), &log);
            effects.put(keys::tail(info.number), &empty_tail(effects.level()));
            fence::init_floor(view, info.group_ref(), floor, effects)?;
            if private == 0 && effects.level().tracks_lists() {
                // A public channel appears in every member's list, so announce it. A private one still has an empty access list.
                let channel = info.number;
                let head = Seq(0);
                effects.push(Effect::Advanced { channel, head });
            }
            Ok(())
        }
    }
}

/// The tail of an empty log, on a shard at cluster version `level`.
pub(crate) fn empty_tail(level: ClusterVersion) -> TailRecord {
    TailRecord {
        head: Seq(0),
        last_ts: Ts::default(),
        oldest: Seq(1),
        expired: Seq(0),
        due: Ts::default(),
        counted: 0,
        bytes: 0,
        news: 0,
        due_lived_ms: 0,
        tallied: Seq(u64::from(level.counts_unread())),
        gone: 0,
        changed: 0,
        spoken: Seq(0),
        exempt_from: Seq(0),
        has_imported_time: false,
    }
}

/// Makes a channel read-only for members, or writable again.
pub(super) fn archive(
    view: &dyn View,
    channel: ChannelNumber,
    archived: bool,
    effects: &mut Effects,
) -> Outcome<()> {
    let key = keys::log(channel);
    // `OpenChannel` precedes this record in the same outbox.
    let Some(mut log) = read::<LogRecord>(view, &key)? else {
        let text = format!("channel {channel} is archived here and was never opened");
        return Err(EarlyExit::refused(Code::Internal, text));
    };
    if log.archived != archived {
        log.archived = archived;
        effects.put(key, &log);
    }
    Ok(())
}
