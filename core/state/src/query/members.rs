//! The member list for clients, with keyset pagination by user number. No query reads more records in a larger group.
//!
//! The members of a private channel are not stored as one list. A page is a k-way merge of the indexes that grant access: the channel's
//! listed members, each of its user groups, and the members who have any role.

use std::collections::BTreeSet;

use throng_protocol::cluster::{CursorScope, ListedMember, MemberPage, MemberQuery, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupRef, PrincipalId, UserNumber};
use throng_protocol::limits::MEMBERS_MAX;
use throng_protocol::model::Permissions;

use super::member_index::{Index, Kind, Merge, matching_member, member};
use crate::error::ApplyError;
use crate::keys;
use crate::limits::MEMBER_INDEX_READS_MAX;
use crate::management::access::MemberAccess;
use crate::management::role;
use crate::record::{ChannelRecord, GroupRecord, MemberRecord, RoleRecord, UserGroupRecord, read};
use crate::view::View;

/// Answers a query of the member `caller`, who needs the permission `list_members`.
pub fn list_members(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    caller: UserNumber,
    query: &MemberQuery,
) -> Result<Result<MemberPage, Refusal>, ApplyError> {
    let channel = match query {
        MemberQuery::Page { channel, .. } => channel.as_ref(),
        MemberQuery::Find(_) => None,
    };
    let (group, channel) = match authorize(view, group_ref, Some(caller), channel)? {
        Ok(authorized) => authorized,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let list = MemberList {
        view,
        group_ref,
        group,
    };
    match query {
        MemberQuery::Page { cursor, limit, .. } => list.page(channel.as_ref(), cursor.as_deref(), *limit),
        MemberQuery::Find(users) => list.find(users),
    }
}

/// The records of a group and of one of its channels, if `caller` may list their members. The app (`None`) always may.
pub(super) fn authorize(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    caller: Option<UserNumber>,
    channel: Option<&ChannelId>,
) -> Refusable<(GroupRecord, Option<ChannelRecord>)> {
    let GroupRef { app, group: name } = group_ref;
    let Some(group) = read::<GroupRecord>(view, &keys::group(app, name))? else {
        return refuse(Code::GroupUnknown, format!("there is no group {name}"));
    };
    let mut reader = None;
    if let Some(caller) = caller {
        reader = MemberAccess::of(view, group_ref, caller)?;
        if reader.is_none() {
            return refuse(
                Code::NotMember,
                format!("only members of {name} may list its members"),
            );
        }
        if !role::permissions(view, app, name, &group, caller)?.has(Permissions::LIST_MEMBERS) {
            let text = format!("listing the members of {name} requires the permission `list_members`");
            return refuse(Code::Forbidden, text);
        }
    }
    let Some(channel) = channel else {
        return Ok(Ok((group, None)));
    };
    match read::<ChannelRecord>(view, &keys::channel(app, name, channel))? {
        Some(channel)
            if reader
                .as_ref()
                .map_or(Ok(true), |reader| reader.can_access(&channel))? =>
        {
            Ok(Ok((group, Some(channel))))
        }
        _ => refuse(Code::ChannelUnknown, "the group has no such channel".to_owned()),
    }
}

type Refusable<T> = Result<Result<T, Refusal>, ApplyError>;
type PageResult = Refusable<MemberPage>;

fn refuse<T>(code: Code, text: String) -> Refusable<T> {
    Ok(Err(Refusal::Code { code, text }))
}

/// A group's members, for a reader who may list them.
struct MemberList<'a> {
    view: &'a dyn View,
    group_ref: GroupRef<'a>,
    group: GroupRecord,
}

impl MemberList<'_> {
    fn find(&self, users: &[UserNumber]) -> PageResult {
        let mut seen = BTreeSet::new();
        let mut members = Vec::new();
        for number in users.iter().take(MEMBERS_MAX) {
            if seen.insert(number)
                && let Some(record) = member(self.view, self.group_ref, *number)?
            {
                members.push(self.to_member(*number, record)?);
            }
        }
        Ok(Ok(MemberPage {
            members,
            next: None,
            count: self.group.members,
        }))
    }

    fn page(&self, channel: Option<&ChannelRecord>, cursor: Option<&str>, limit: u32) -> PageResult {
        let scope = CursorScope {
            of: self.group_ref,
            since: self.group.since,
            channel: channel.map(|channel| channel.info.number),
        };
        let Some(after) = cursor.map_or(Some(UserNumber(0)), |cursor| scope.decode(cursor)) else {
            let text = "invalid cursor: use the `next` of a page of the same group and channel";
            return refuse(Code::InvalidField, text.to_owned());
        };
        let limit = match limit as usize {
            0 => MEMBERS_MAX,
            limit => limit.min(MEMBERS_MAX),
        };
        let merge = Merge::new(self.view, self.indexes(channel, after)?)?;
        let (members, next) = self.collect(merge, after, limit)?;
        Ok(Ok(MemberPage {
            members,
            next: next.map(|after| scope.encode(after)),
            count: self.group.members,
        }))
    }

    /// Fills a page. Also returns the last user examined, unless the merge is exhausted.
    fn collect(
        &self,
        mut merge: Merge<'_>,
        mut last: UserNumber,
        limit: usize,
    ) -> Result<(Vec<ListedMember>, Option<UserNumber>), ApplyError> {
        let mut members = Vec::new();
        let mut index_reads = 0;
        while let Some(number) = merge.peek() {
            if members.len() == limit || index_reads >= MEMBER_INDEX_READS_MAX {
                return Ok((members, Some(last)));
            }
            let entries = merge.pop(number)?;
            index_reads += entries.len();
            if let Some(record) = matching_member(self.view, self.group_ref, number, &entries)? {
                members.push(self.to_member(number, record)?);
            }
            last = number;
        }
        Ok((members, None))
    }

    /// The indexes whose union contains the list. An access list still names deleted roles and user groups, which are skipped.
    fn indexes(&self, channel: Option<&ChannelRecord>, after: UserNumber) -> Result<Vec<Index>, ApplyError> {
        let GroupRef { app, group } = self.group_ref;
        let Some(ChannelRecord { info, access, .. }) = channel.filter(|channel| channel.access.private > 0)
        else {
            return Ok(vec![(Kind::Members, keys::members_after(app, group, after))]);
        };
        let mut indexes = vec![(Kind::Acl, keys::acl_entries_after(app, group, info.number, after))];
        for acl_entry in &access.user_groups {
            let key = keys::user_group(app, group, &acl_entry.user_group);
            if read::<UserGroupRecord>(self.view, &key)?.is_some_and(|found| found.since == acl_entry.since) {
                let range = keys::user_group_members_after(app, group, PrincipalId(acl_entry.since), after);
                indexes.push((Kind::Acl, range));
            }
        }
        let mut roles = BTreeSet::new();
        for acl_entry in &access.roles {
            let key = keys::role(app, group, &acl_entry.role);
            if read::<RoleRecord>(self.view, &key)?.is_some_and(|found| found.since == acl_entry.since) {
                roles.insert(PrincipalId(acl_entry.since));
            }
        }
        if !roles.is_empty() {
            indexes.push((Kind::Roles(roles), keys::member_roles_after(app, group, after)));
        }
        Ok(indexes)
    }

    fn to_member(&self, number: UserNumber, record: MemberRecord) -> Result<ListedMember, ApplyError> {
        let roles = role::assigned(self.view, self.group_ref.app, self.group_ref.group, number)?;
        Ok(ListedMember {
            user: record.name,
            number,
            roles: roles.into_iter().map(|(assigned, _)| assigned.role).collect(),
        })
    }
}
