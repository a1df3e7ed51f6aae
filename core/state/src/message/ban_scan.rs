//! Removes the recent writes of banned and suspended users, by a shared, incremental scan: logs have no index by sender.
//!
//! The scans of a group, and those of an app, form a queue. Users join the last one unless it has started, so a burst of bans costs two
//! scans. Progress is replicated state, and `core/src/shard/ban_scan.rs` proposes the [steps](step).

mod step;

use throng_protocol::ids::{AppId, ChannelNumber, GroupId, GroupRef, UserNumber};
use throng_protocol::model::ChannelInfo;

pub(super) use self::step::step;
use super::ApplyContext;
use crate::command::SuspensionCleanup;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys::{self, Key};
use crate::limits::MESSAGE_SCANS_MAX;
use crate::outbox::MessageDeletion;
use crate::outcome::Outcome;
use crate::record::{
    FenceRecord, MessageScanRecord, Record as _, ScanPhase, ScanTargetRecord, corrupt, has_records, read,
};
use crate::reply::Reply;
use crate::suspension_cursor;
use crate::view::View;

/// The channels that a scan covers: a group's for a ban, or an app's for a suspension.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    Group(GroupRef<'a>),
    App(&'a AppId),
}

impl Scope<'_> {
    fn queue(self) -> keys::Range {
        match self {
            Self::Group(group) => keys::message_scans(group),
            Self::App(app) => keys::app_scans(app),
        }
    }

    fn key(self, id: u64) -> Key {
        match self {
            Self::Group(group) => keys::message_scan(group, id),
            Self::App(app) => keys::app_scan(app, id),
        }
    }

    fn contains(self, channel: &ChannelInfo) -> bool {
        match self {
            Self::Group(group) => channel.group_ref() == group,
            Self::App(app) => channel.app == *app,
        }
    }
}

/// The group whose scan has the next turn: the first after `last`, in a round robin.
#[doc(hidden)]
pub fn next_message_scan(
    view: &dyn View,
    last: Option<&(AppId, GroupId)>,
) -> Result<Option<(AppId, GroupId)>, ApplyError> {
    let (from, to) = keys::message_scans_after(last.map(|(app, group)| GroupRef { app, group }));
    match view.scan(&from, &to, 1)?.pop() {
        Some((key, _)) => Ok(keys::group_of(&key)),
        None if last.is_some() => next_message_scan(view, None),
        None => Ok(None),
    }
}

/// Like [`next_message_scan`], for the scans of apps.
#[doc(hidden)]
pub fn next_app_scan(view: &dyn View, last: Option<&AppId>) -> Result<Option<AppId>, ApplyError> {
    let (from, to) = keys::app_scans_after(last);
    match view.scan(&from, &to, 1)?.pop() {
        Some((key, _)) => Ok(keys::first_app(&key)),
        None if last.is_some() => next_app_scan(view, None),
        None => Ok(None),
    }
}

/// Whether a group has an unfinished scan.
pub(crate) fn is_scanning(view: &dyn View, group: GroupRef<'_>) -> Result<bool, ApplyError> {
    has_records(view, keys::message_scans(group))
}

/// On a message shard: whether a scan of an app has yet to finish with a user.
pub fn is_scan_target(view: &dyn View, app: &AppId, number: UserNumber) -> Result<bool, ApplyError> {
    let (from, to) = keys::app_scans(app);
    for (key, value) in view.scan(&from, &to, MESSAGE_SCANS_MAX)? {
        if view
            .get(&keys::scan_target(decode(&key, &value)?.0, number))?
            .is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Queues the cleanup of a ban by a member, or with the number 0 by the app.
pub(super) fn enqueue_ban(
    cx: &ApplyContext<'_>,
    deletion: &MessageDeletion,
    by: UserNumber,
    effects: &mut Effects,
) -> Outcome<()> {
    let MessageDeletion {
        app, group, from_ms, ..
    } = deletion;
    let group = GroupRef { app, group };
    let mut targets = Vec::new();
    for &(number, fenced) in &deletion.users {
        let target = ScanTargetRecord {
            from_ms: *from_ms,
            fence_index: fence_index(cx, group, fenced)?,
            until_ms: None,
            by,
        };
        targets.push((number, target));
    }
    let scan = MessageScanRecord {
        from_ms: *from_ms,
        channels: deletion.channels.iter().map(|channel| (*channel, None)).collect(),
        is_started: false,
        phase: ScanPhase::Entries,
    };
    enqueue(cx, Scope::Group(group), scan, targets, effects)
}

/// Queues the cleanup of a suspension, unless it was queued before.
pub(super) fn enqueue_suspension(
    cx: &ApplyContext<'_>,
    cleanup: &SuspensionCleanup,
    effects: &mut Effects,
) -> Outcome {
    if suspension_cursor::advance(cx.view, cleanup.position, effects)? {
        let target = ScanTargetRecord {
            from_ms: cleanup.from_ms,
            fence_index: cx.index,
            until_ms: Some(cleanup.until_ms),
            by: UserNumber(0),
        };
        let scan = MessageScanRecord {
            from_ms: cleanup.from_ms,
            channels: Vec::new(),
            is_started: false,
            phase: ScanPhase::Channels(ChannelNumber(0)),
        };
        enqueue(
            cx,
            Scope::App(&cleanup.app),
            scan,
            vec![(cleanup.number, target)],
            effects,
        )?;
    }
    Ok(Reply::Done)
}

/// Merges a scan into the waiting one, or else appends it to the queue.
fn enqueue(
    cx: &ApplyContext<'_>,
    scope: Scope<'_>,
    mut scan: MessageScanRecord,
    mut targets: Vec<(UserNumber, ScanTargetRecord)>,
    effects: &mut Effects,
) -> Outcome<()> {
    let mut id = cx.index;
    let (from, to) = scope.queue();
    let queue = cx.view.scan_back(&from, &to, MESSAGE_SCANS_MAX)?;
    let is_full = queue.len() == MESSAGE_SCANS_MAX;
    let last = queue.first().map(|(key, value)| decode(key, value)).transpose()?;
    if let Some((last_id, last)) = last.filter(|(_, last)| !last.is_started) {
        // A scan has one range per user, so a user who has rejoined between two bans needs another scan. If the queue is full, the range
        // is widened to cover both.
        let mut has_rejoined = false;
        for (number, target) in &mut targets {
            let Some(old) = read::<ScanTargetRecord>(cx.view, &keys::scan_target(last_id, *number))? else {
                continue;
            };
            let is_same_membership = old.fence_index == target.fence_index;
            has_rejoined |= !is_same_membership;
            if is_same_membership || (is_full && cx.level.cleans_up_raids()) {
                target.from_ms = target.from_ms.min(old.from_ms);
                target.until_ms = target.until_ms.max(old.until_ms);
                if target.by != old.by {
                    target.by = UserNumber(0);
                }
            }
        }
        if !has_rejoined || is_full {
            id = last_id;
            scan.from_ms = scan.from_ms.min(last.from_ms);
        }
    }
    for (number, target) in &targets {
        effects.put(keys::scan_target(id, *number), target);
    }
    effects.put(scope.key(id), &scan);
    Ok(())
}

/// The log index of the fence of a group version. If the floor covers it, that of the oldest stored fence, or else of this command.
fn fence_index(
    cx: &ApplyContext<'_>,
    GroupRef { app, group }: GroupRef<'_>,
    version: u64,
) -> Result<u64, ApplyError> {
    let [from, to] = [version, u64::MAX].map(|version| keys::fence(app, group, version));
    Ok(match cx.view.scan(&from, &to, 1)?.pop() {
        Some((key, value)) => FenceRecord::decode(&key, &value)?.index,
        None => cx.index,
    })
}

/// A stored scan, with its id.
fn decode(key: &[u8], value: &[u8]) -> Result<(u64, MessageScanRecord), ApplyError> {
    let id = keys::last_number(key).ok_or_else(|| corrupt(key, "the key has no scan id".to_owned()))?;
    Ok((id, MessageScanRecord::decode(key, value)?))
}
