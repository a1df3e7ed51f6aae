//! Record keys of reports.

use throng_protocol::cluster::reports::QueuePosition;
use throng_protocol::ids::Ts;

use super::*;

pub(crate) const REPORT: u8 = 0xd0;
const GROUP_REPORTS: u8 = 0xd1;
const APP_REPORTS: u8 = 0xd2;

/// The open report of a message.
pub(crate) fn report(channel: ChannelNumber, seq: Seq) -> Key {
    Parts::new(REPORT).u64(channel.0).u64(seq.0).done()
}

/// The channel and seq of a key of [`report`]; `None` for any other key.
pub(crate) fn report_place(key: &[u8]) -> Option<(ChannelNumber, Seq)> {
    let (channel, seq) = key.strip_prefix(&[REPORT])?.split_first_chunk()?;
    let seq = Seq(u64::from_be_bytes(seq.try_into().ok()?));
    Some((ChannelNumber(u64::from_be_bytes(*channel)), seq))
}

/// The entry of a report in the queue of its group or, without one, of its app.
#[doc(hidden)]
pub fn queued_report(app: &AppId, group: Option<&GroupId>, at: QueuePosition) -> Key {
    let queue = match group {
        Some(group) => Parts::of_group(GROUP_REPORTS, app, group),
        None => Parts::new(APP_REPORTS).name(app.as_str()),
    };
    queue.u64(at.ts.0).u64(at.channel.0).u64(at.seq.0).done()
}

/// The entries of such a queue after a position, as a range.
pub(crate) fn queued_reports(app: &AppId, group: Option<&GroupId>, after: QueuePosition) -> (Bytes, Bytes) {
    let last = QueuePosition {
        ts: Ts(u64::MAX),
        channel: ChannelNumber(u64::MAX),
        seq: Seq(u64::MAX),
    };
    behind(
        &queued_report(app, group, after),
        &queued_report(app, group, last),
    )
}

/// The position that a key of [`queued_report`] ends with.
pub(crate) fn queue_position(key: &[u8]) -> Option<QueuePosition> {
    let (rest, seq) = key.split_last_chunk()?;
    let (rest, channel) = rest.split_last_chunk()?;
    Some(QueuePosition {
        ts: Ts(last_number(rest)?),
        channel: ChannelNumber(u64::from_be_bytes(*channel)),
        seq: Seq(u64::from_be_bytes(*seq)),
    })
}
