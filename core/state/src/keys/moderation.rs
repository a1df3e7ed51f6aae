//! Record keys of word lists, pre-send hooks and moderation policies.

use super::*;

const MODERATION_VERSION: u8 = 0xc0;
const APP_MODERATION: u8 = 0xc1;
const WORD_LIST: u8 = 0xc2;
const GROUP_MODERATION: u8 = 0xc3;

/// The last change of any app's moderation.
pub(crate) fn moderation_version() -> Key {
    Parts::new(MODERATION_VERSION).done()
}

/// An app's configuration.
pub(crate) fn app_moderation(app: &AppId) -> Key {
    Parts::new(APP_MODERATION).name(app.as_str()).done()
}

/// The keys of [`app_moderation`] after one app, or all of them, as a range.
pub(crate) fn app_moderations_after(after: Option<&AppId>) -> (Bytes, Bytes) {
    names_after(Parts::new(APP_MODERATION), after.map(AppId::as_str))
}

/// The words of a list.
pub(crate) fn word_list(app: &AppId, name: &str) -> Key {
    Parts::new(WORD_LIST).name(app.as_str()).name(name).done()
}

/// A group's own policy.
pub(crate) fn group_moderation(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(GROUP_MODERATION, app, group).done()
}

/// An app's keys of [`group_moderation`] after one group, or all of them, as a range.
pub(crate) fn group_moderations_after(app: &AppId, after: Option<&GroupId>) -> (Bytes, Bytes) {
    names_after(
        Parts::new(GROUP_MODERATION).name(app.as_str()),
        after.map(GroupId::as_str),
    )
}

/// The keys that continue a prefix with a name above `after`. No name has the bytes 0, 1 or 0xff.
fn names_after(prefix: Parts, after: Option<&str>) -> (Bytes, Bytes) {
    let from = [&prefix.0[..], after.unwrap_or_default().as_bytes(), &[1]].concat();
    (from.into(), prefix.u8(u8::MAX).bytes())
}
