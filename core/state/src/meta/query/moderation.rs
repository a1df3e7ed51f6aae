//! Queries of the word lists, pre-send hooks and moderation policies in the meta shard.

use throng_protocol::cluster::moderation::{ModerationPolicy, WordList, WordListInfo};
use throng_protocol::ids::{AppId, GroupId};

use crate::error::ApplyError;
use crate::keys;
use crate::record::{
    AppModerationRecord, GroupModerationRecord, ModerationVersionRecord, WordListRecord, read, scan_values,
};
use crate::view::View;

/// The log index of the last effective change of any app; 0 before the first.
pub fn version(view: &dyn View) -> Result<u64, ApplyError> {
    let record = read::<ModerationVersionRecord>(view, &keys::moderation_version())?;
    Ok(record.map_or(0, |record| record.version))
}

/// An app's configuration, if it has any.
pub fn of_app(view: &dyn View, app: &AppId) -> Result<Option<AppModerationRecord>, ApplyError> {
    read(view, &keys::app_moderation(app))
}

/// The configuration of the first app after `after` that has one.
pub fn next_app(view: &dyn View, after: Option<&AppId>) -> Result<Option<AppModerationRecord>, ApplyError> {
    Ok(scan_values(view, keys::app_moderations_after(after), 1)?.pop())
}

/// A list with its entries, which are empty if it has been deleted.
pub fn word_list(view: &dyn View, app: &AppId, info: &WordListInfo) -> Result<WordList, ApplyError> {
    let record = read::<WordListRecord>(view, &keys::word_list(app, &info.name))?;
    let (words, exceptions) = record
        .map(|record| (record.words, record.exceptions))
        .unwrap_or_default();
    Ok(WordList {
        action: info.action,
        words,
        exceptions,
        wildcards: info.wildcards,
    })
}

/// A group's own policy.
pub fn of_group(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
) -> Result<Option<ModerationPolicy>, ApplyError> {
    let record = read::<GroupModerationRecord>(view, &keys::group_moderation(app, group))?;
    Ok(record.map(|record| record.policy))
}

/// A page of the groups with a policy of their own, sorted by name.
pub fn overrides(
    view: &dyn View,
    app: &AppId,
    after: Option<&GroupId>,
    limit: usize,
) -> Result<Vec<GroupModerationRecord>, ApplyError> {
    scan_values(view, keys::group_moderations_after(app, after), limit)
}
