//! Record keys of events and webhooks.

use super::*;

pub(crate) const EVENT: u8 = 0xb0;
const EVENTS_TRIMMED: u8 = 0xb1;
const CLOSED_LOG: u8 = 0xb2;
const WEBHOOK: u8 = 0xb3;

/// The references of the command at a log index.
pub fn event(stream: Stream, index: u64) -> Key {
    Parts::new(EVENT).u64(stream.0).u64(index).done()
}

/// The prefix of a stream's references.
pub(crate) fn events_of(stream: Stream) -> Key {
    Parts::new(EVENT).u64(stream.0).done()
}

/// The references of a stream from a log index on, as a range.
pub(crate) fn events_from(stream: Stream, index: u64) -> (Bytes, Bytes) {
    let key = |index| Parts::new(EVENT).u64(stream.0).u64(index).bytes();
    (key(index), key(u64::MAX))
}

/// The references of the streams after one, or of all streams, as a range.
pub(crate) fn events_after(stream: Option<Stream>) -> (Bytes, Bytes) {
    let from = stream.map_or_else(|| Parts::new(EVENT).bytes(), |stream| events_from(stream, 0).1);
    (from, Parts::new(EVENT + 1).bytes())
}

/// The parts of a key of [`event`]; `None` for any other key.
pub(crate) fn event_of(key: &[u8]) -> Option<(Stream, u64)> {
    let (stream, index) = key.strip_prefix(&[EVENT])?.split_first_chunk()?;
    let index = u64::from_be_bytes(index.try_into().ok()?);
    Some((Stream(u64::from_be_bytes(*stream)), index))
}

/// The low watermark of a stream.
pub fn events_trimmed(stream: Stream) -> Key {
    Parts::new(EVENTS_TRIMMED).u64(stream.0).done()
}

/// The names of a deleted channel that references may point to.
pub fn closed_log(channel: ChannelNumber) -> Key {
    Parts::new(CLOSED_LOG).u64(channel.0).done()
}

/// A webhook.
pub fn webhook(app: &AppId, name: &str) -> Key {
    Parts::new(WEBHOOK).name(app.as_str()).name(name).done()
}

/// The webhooks of an app, or of all apps, as a range.
pub(crate) fn webhooks(app: Option<&AppId>) -> (Bytes, Bytes) {
    let start = || {
        app.into_iter()
            .fold(Parts::new(WEBHOOK), |key, app| key.name(app.as_str()))
    };
    // No name begins with this byte: it is not UTF-8.
    (start().bytes(), start().u8(0xff).bytes())
}

/// The app of a key that begins with one.
pub(crate) fn first_app(key: &[u8]) -> Option<AppId> {
    let name = key.get(1..)?.split(|byte| *byte == 0).next()?;
    AppId::new(std::str::from_utf8(name).ok()?).ok()
}
