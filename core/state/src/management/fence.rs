//! Fence creation, common to all revocations. One command increments the group version, updates the ledger
//! and queues an outbox record for each message shard that holds channels of the group. If any record cannot
//! be queued, the fence is rejected: otherwise permissions would differ between shards.

use throng_planted::injected_bug;
use throng_protocol::cluster::AffectedMembers;
use throng_protocol::cluster::sanctions::Attribution;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef, UserId, UserNumber};
use throng_protocol::model::{Fence, FenceKind, Permissions};

use super::access_history::MemberHistory;
use super::{membership, notifications, role, user_group};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::outbox::{self, Delivery, Quota, Slot, app_user};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{GroupRecord, LedgerRecord, MemberRecord, increment, read};
use crate::reply::{Outgoing, Reply};
use crate::view::View;

/// A user of a group whose rights change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) app: &'a AppId,
    pub(super) group: &'a GroupId,
    pub(super) user: &'a UserId,
    pub(super) number: UserNumber,
}

impl<'a> Target<'a> {
    pub(super) fn new(app: &'a AppId, group: &'a GroupId, user: &'a UserId, number: UserNumber) -> Self {
        Self {
            app,
            group,
            user,
            number,
        }
    }

    /// The user's access history.
    pub(super) fn history(&self, view: &'a dyn View) -> MemberHistory<'a> {
        let Self {
            app, group, number, ..
        } = *self;
        let group_ref = GroupRef { app, group };
        MemberHistory {
            view,
            group: group_ref,
            number,
        }
    }

    /// The user's ledger of revoked rights; `None` if the user was never fenced.
    pub(super) fn ledger(&self, view: &dyn View) -> Result<Option<LedgerRecord>, ApplyError> {
        read(view, &keys::ledger(self.app, self.group, self.number))
    }

    /// The refusal for a target who is not a member.
    pub(super) fn not_member(&self) -> EarlyExit {
        EarlyExit::refused(
            Code::NotMember,
            format!("{} is not a member of {}", self.user, self.group),
        )
    }

    /// Checks that `actor` may kick or mute this user. The app's back end always may, and the creator may unless it is the target. Any
    /// other member needs `permission`, and the target must neither have it nor be the creator.
    pub(super) fn authorize(
        &self,
        view: &dyn View,
        group: &GroupRecord,
        actor: Option<UserNumber>,
        permission: Permissions,
    ) -> Outcome<()> {
        let permissions_of = |number| {
            let permissions = role::permissions(view, self.app, self.group, group, number)?;
            Ok::<_, ApplyError>(permissions.has(permission))
        };
        if let Some(actor) = actor {
            // All rights require a membership, even the creator's.
            let key = keys::member(self.app, self.group, actor);
            if read::<MemberRecord>(view, &key)?.is_none() {
                let text = format!("the caller is not a member of {}", self.group);
                return Err(EarlyExit::refused(Code::NotMember, text));
            }
        }
        let Some(actor) = actor else { return Ok(()) };
        let is_creator = |number| role::is_creator(view, self.app, self.group, group, number);
        let text = if is_creator(self.number)? {
            format!("{} created {} and keeps every right in it", self.user, self.group)
        } else if !is_creator(actor)? {
            if !permissions_of(actor)? {
                format!(
                    "only the creator of {} and members with the permission may do this",
                    self.group
                )
            } else if permissions_of(self.number)? {
                format!("{} has the same permission in {}", self.user, self.group)
            } else {
                return Ok(());
            }
        } else {
            return Ok(());
        };
        Err(EarlyExit::refused(Code::Forbidden, text))
    }
}

/// The group version that a change produced, and its outbox records.
pub(super) type QueuedChange = (u64, Vec<Outgoing>);

/// A pending change of one user's rights.
pub(super) struct RightsChange<'a> {
    view: &'a dyn View,
    target: &'a Target<'a>,
    group: GroupRecord,
    ledger: LedgerRecord,
    at_ms: u64,
    quota: Quota,
}

impl<'a> RightsChange<'a> {
    /// Reads the user's ledger, or starts an empty one.
    pub(super) fn begin(
        view: &'a dyn View,
        target: &'a Target<'a>,
        group: GroupRecord,
        at_ms: u64,
    ) -> Result<Self, ApplyError> {
        let ledger = target.ledger(view)?.unwrap_or_else(|| LedgerRecord {
            name: target.user.clone(),
            fenced: 0,
            kicked: 0,
            muted: 0,
            muted_until: 0,
            muted_by: None,
        });
        Ok(Self {
            view,
            target,
            group,
            ledger,
            at_ms,
            quota: Quota::Regular,
        })
    }

    /// Lets the change use the reserve of the group's outbox quota.
    pub(super) fn with_reserve(mut self) -> Self {
        self.quota = Quota::WithReserve;
        self
    }

    /// Ends the user's membership, with a fence. Returns `None`, without effects, if an outbox is full.
    pub(super) fn end_membership(
        mut self,
        kind: FenceKind,
        effects: &mut Effects,
    ) -> Result<Option<QueuedChange>, ApplyError> {
        let Some(slots) = self.reserve()? else {
            return Ok(None);
        };
        let version = self.next_version()?;
        if kind == FenceKind::Kick {
            self.ledger.kicked = version;
        }
        if injected_bug!("mute_lost_by_leaving") {
            self.ledger.muted_until = 0;
        }
        let Target {
            app, group, number, ..
        } = *self.target;
        let before = self.group.members;
        self.group.members = before.saturating_sub(1);
        let members = [before, self.group.members];
        notifications::resize_group(self.view, GroupRef { app, group }, members, effects)?;
        effects.delete(keys::member(app, group, number));
        membership::end(GroupRef { app, group }, self.group.kind, number, effects);
        self.notify_list(version, effects);
        if !injected_bug!("roles_outlive_membership") {
            effects.delete(keys::member_roles(app, group, number));
        }
        user_group::leave_all(self.view, app, group, number, effects)?;
        self.target.history(self.view).delete(effects)?;
        Ok(Some((version, self.fence(version, kind, slots, effects))))
    }

    /// Mutes the user until `until_ms`, with a fence. Returns `None`, without effects, if an outbox is full. 0 unmutes, which needs no
    /// fence because it invalidates no grant.
    pub(super) fn mute(
        mut self,
        until_ms: u64,
        muted_by: Box<Attribution>,
        effects: &mut Effects,
    ) -> Result<Option<QueuedChange>, ApplyError> {
        let slots = if until_ms == 0 {
            Some(Vec::new())
        } else {
            self.reserve()?
        };
        let Some(slots) = slots else { return Ok(None) };
        let version = self.next_version()?;
        (self.ledger.muted, self.ledger.muted_until) = (version, until_ms);
        self.ledger.muted_by = (until_ms != 0).then_some(muted_by);
        if until_ms == 0 {
            self.put(effects);
            return Ok(Some((version, Vec::new())));
        }
        Ok(Some((
            version,
            self.fence(version, FenceKind::Mute, slots, effects),
        )))
    }

    /// Advances the group version for a change of the user's rights. If the user loses any, `revoked` is the kind of fence to create.
    /// Returns `None`, without effects, if an outbox is full.
    pub(super) fn change_rights(
        mut self,
        revoked: Option<FenceKind>,
        effects: &mut Effects,
    ) -> Result<Option<QueuedChange>, ApplyError> {
        let slots = match revoked {
            Some(_) => self.reserve()?,
            None => Some(Vec::new()),
        };
        let Some(slots) = slots else { return Ok(None) };
        let version = self.next_version()?;
        self.notify_list(version, effects);
        let Some(kind) = revoked else {
            effects.put(keys::group(self.target.app, self.target.group), &self.group);
            return Ok(Some((version, Vec::new())));
        };
        Ok(Some((version, self.fence(version, kind, slots, effects))))
    }

    fn notify_list(&self, version: u64, effects: &mut Effects) {
        let target = self.target;
        let number = self.target.number;
        effects.mark_affected(
            target.app,
            target.group,
            AffectedMembers::Member { number, version },
        );
    }

    fn reserve(&self) -> Result<Option<Vec<Slot>>, ApplyError> {
        reserve(self.view, self.target.app, self.target.group, self.quota)
    }

    fn next_version(&mut self) -> Result<u64, ApplyError> {
        let key = keys::group(self.target.app, self.target.group);
        self.group.version = increment(&key, self.group.version)?;
        Ok(self.group.version)
    }

    fn put(&mut self, effects: &mut Effects) {
        let Target {
            app,
            group,
            user,
            number,
        } = *self.target;
        self.ledger.name = user.clone();
        effects.put(keys::group(app, group), &self.group);
        effects.put(keys::ledger(app, group, number), &self.ledger);
    }

    fn fence(
        mut self,
        version: u64,
        kind: FenceKind,
        slots: Vec<Slot>,
        effects: &mut Effects,
    ) -> Vec<Outgoing> {
        debug_assert_eq!(
            version, self.group.version,
            "a fence has the newest version of its group"
        );
        self.group.fenced = version;
        self.ledger.fenced = version;
        self.put(effects);
        let Target {
            app,
            group,
            user,
            number,
        } = *self.target;
        let delivery = Delivery::Fence {
            app: app.clone(),
            group: group.clone(),
            fence: Fence {
                version,
                number,
                kind,
            },
            user: user.clone(),
            at_ms: self.at_ms,
        };
        let fill = |slot: Slot| slot.fill(delivery.clone(), effects);
        slots.into_iter().map(fill).collect()
    }
}

/// Reserves an outbox slot for each message shard of the group; `None` if an outbox or the group's quota in it is full.
pub(super) fn reserve(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    quota: Quota,
) -> Result<Option<Vec<Slot>>, ApplyError> {
    let mut slots = Vec::new();
    for shard in outbox::query::group_targets(view, app, group)? {
        match outbox::reserve_for(view, GroupRef { app, group }, shard, quota)? {
            Some(slot) => slots.push(slot),
            None => return Ok(None),
        }
    }
    Ok(Some(slots))
}

/// The kind of right that a change revokes from many members at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RevokedRight {
    /// No right is revoked, so message shards are not notified.
    None,
    /// Older grants become stale for actions, but stay valid for reading.
    Permissions,
    /// A role or user group was deleted, which may end access to private channels.
    Principal {
        /// The leader's clock when it proposed this, Unix milliseconds.
        at_ms: u64,
    },
}

/// Advances the group version, and queues a delivery of the loss, if any, for each message shard of the group. Returns `None`, without
/// effects, if an outbox is full.
pub(super) fn broadcast_revocation(
    view: &dyn View,
    app: &AppId,
    group: &GroupId,
    record: &mut GroupRecord,
    revoked: RevokedRight,
    effects: &mut Effects,
) -> Result<Option<QueuedChange>, ApplyError> {
    let slots = match revoked {
        RevokedRight::None => Some(Vec::new()),
        RevokedRight::Permissions | RevokedRight::Principal { .. } => {
            reserve(view, app, group, Quota::Regular)?
        }
    };
    let Some(slots) = slots else { return Ok(None) };
    let group_key = keys::group(app, group);
    record.version = increment(&group_key, record.version)?;
    let version = record.version;
    if revoked != RevokedRight::None {
        // A shard that gets its first channel of the group later starts with this version as its floor.
        record.fenced = version;
    }
    effects.put(group_key, record);
    let app = app.clone();
    let group = group.clone();
    let delivery = match revoked {
        RevokedRight::None => return Ok(Some((version, Vec::new()))),
        RevokedRight::Permissions => Delivery::Rights { app, group, version },
        RevokedRight::Principal { at_ms } => Delivery::Fence {
            user: app_user(&app)?,
            app,
            group,
            fence: Fence {
                version,
                number: UserNumber(0),
                kind: FenceKind::Access,
            },
            at_ms,
        },
    };
    let fill = |slot: Slot| slot.fill(delivery.clone(), effects);
    Ok(Some((version, slots.into_iter().map(fill).collect())))
}

/// The reply to a no-op or a retry. It lists no outbox records: a caller that waits for delivery looks up the pending ones by `version`.
pub(super) fn unchanged(version: u64) -> Reply {
    Reply::Fenced {
        version,
        changed: false,
        sent: Vec::new(),
    }
}

/// The refusal while the outbox to some shard of a group, or the group's share of it, is full.
pub(super) fn outbox_full(group: &GroupId) -> EarlyExit {
    EarlyExit::refused(
        Code::Unavailable,
        format!("too many changes are pending for a shard with channels of {group}"),
    )
}
