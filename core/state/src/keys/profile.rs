//! Record keys of profiles and app settings.

use super::*;

const APP_SETTINGS: u8 = 0x0b;
pub(super) const PROFILE: u8 = 0x38;
const HEADING: u8 = 0x39;
const PROFILE_CHANGE: u8 = 0x3a;

/// An app's settings.
pub fn app_settings(app: &AppId) -> Key {
    Parts::new(APP_SETTINGS).name(app.as_str()).done()
}

/// The settings of all apps, as a range.
pub(crate) fn all_app_settings() -> (Bytes, Bytes) {
    (
        Parts::new(APP_SETTINGS).bytes(),
        Parts::new(APP_SETTINGS + 1).bytes(),
    )
}

/// A user's profile. It is keyed by the number, so the next user of the name cannot inherit it.
pub fn profile(number: UserNumber) -> Key {
    Parts::new(PROFILE).u64(number.0).done()
}

/// The title and topic of a channel, or of the group itself.
pub fn heading(app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> Key {
    let name = channel.map_or("", ChannelId::as_str);
    Parts::of_group(HEADING, app, group).name(name).done()
}

/// The headings of a group and of all its channels, as a range.
pub(crate) fn headings(app: &AppId, group: &GroupId) -> (Bytes, Bytes) {
    within_group(HEADING, app, group)
}

/// An entry of the log of profile changes.
pub fn profile_change(position: u64) -> Key {
    Parts::new(PROFILE_CHANGE).u64(position).done()
}

/// The entries of that log after a position, as a range.
pub(crate) fn profile_changes_after(position: u64) -> (Bytes, Bytes) {
    behind(&profile_change(position), &profile_change(u64::MAX))
}
