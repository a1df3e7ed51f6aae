//! Record keys of notification settings.

use super::*;

const GROUP_DEFAULTS: u8 = 0x3b;
pub(super) const USER_SETTINGS: u8 = 0x88;
pub(crate) const GROUP_SETTINGS: u8 = 0x89;
const FOLLOWER: u8 = 0x8a;

/// The notification defaults of a group and its channels.
pub fn group_defaults(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(GROUP_DEFAULTS, app, group).done()
}

/// A user's global level and quiet hours.
pub fn user_settings(number: UserNumber) -> Key {
    Parts::new(USER_SETTINGS).u64(number.0).done()
}

/// A user's settings for a group and its channels.
pub fn group_settings(number: UserNumber, app: &AppId, group: &GroupId) -> Key {
    let of_user = Parts::new(GROUP_SETTINGS).u64(number.0);
    of_user.name(app.as_str()).name(group.as_str()).done()
}

/// The user and group of a key of [`group_settings`]; `None` for any other key.
pub(crate) fn group_settings_of(key: &[u8]) -> Option<(UserNumber, AppId, GroupId)> {
    let number = key.strip_prefix(&[GROUP_SETTINGS])?.first_chunk::<8>()?;
    // The last byte of the number takes the place of the tag.
    let (app, group) = group_of(&key[number.len()..])?;
    Some((UserNumber(u64::from_be_bytes(*number)), app, group))
}

/// All notification settings of a user, as ranges.
pub(crate) fn settings_of_user(number: UserNumber) -> [(Bytes, Bytes); 2] {
    [USER_SETTINGS, GROUP_SETTINGS].map(|table| {
        let start = || Parts::new(table).u64(number.0);
        // No UTF-8 name begins with this byte.
        (start().bytes(), start().u8(u8::MAX).bytes())
    })
}

/// An entry of the index of users who have chosen `all` in a group.
pub fn follower(app: &AppId, group: &GroupId, number: UserNumber) -> Key {
    Parts::of_group(FOLLOWER, app, group).u64(number.0).done()
}

/// The index entry that belongs to a key of [`group_settings`]; `None` for any other key.
pub(crate) fn follower_of(key: &[u8]) -> Option<Key> {
    group_settings_of(key).map(|(number, app, group)| follower(&app, &group, number))
}

/// A group's index entries after a user, as a range.
pub(crate) fn followers_after(app: &AppId, group: &GroupId, after: UserNumber) -> (Bytes, Bytes) {
    behind(
        &follower(app, group, after),
        &follower(app, group, UserNumber(u64::MAX)),
    )
}
