//! The reads of a search by name: on a directory shard its index, and on a group's shard the members.

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::names::{TermPage, TermPosition};
use throng_protocol::ids::{AppId, ChannelId, GroupRef, RoleId, UserId, UserNumber};

use super::member_index::member;
use super::members;
use crate::error::ApplyError;
use crate::management::access::MemberAccess;
use crate::management::names::is_own_term;
pub use crate::management::names::unindexed_names;
use crate::management::role;
use crate::record::{
    ChannelRecord, MemberRecord, NameTermRecord, ProfileRecord, UserRecord, key_part, read, scan_records,
};
use crate::tombstone::is_erased;
use crate::view::View;
use crate::{cluster_version, keys};

/// The next entries whose term has a prefix. It reads up to `limit` records of the directory, and as many of the index.
pub fn terms(
    view: &dyn View,
    app: &AppId,
    prefix: &str,
    after: Option<&TermPosition>,
    limit: usize,
) -> Result<TermPage, ApplyError> {
    // The scan of the directory begins with the name of `after` itself.
    let limit = limit.max(2);
    let start = after.map(|(term, number)| (term.as_str(), *number));
    let mut names = Vec::new();
    let range = keys::users_with_prefix(app, prefix, start.map_or("", |(term, _)| term));
    for (key, UserRecord { number }) in scan_records(view, range, limit)? {
        let (_, user) = key_part(&key, keys::user_of, "user")?;
        names.push(((user.to_string(), number), user));
    }
    let mut entries = Vec::new();
    for (key, NameTermRecord { user }) in scan_records(view, keys::name_terms(app, prefix, start), limit)? {
        let parse = |key: &[u8]| keys::name_term_of(key).map(|(term, number)| (term.to_owned(), number));
        entries.push((key_part(&key, parse, "term")?, user));
    }
    // Beyond the end of a full scan, that table may have further entries.
    let ends = [&names, &entries]
        .into_iter()
        .filter_map(|found| found.get(limit - 1));
    let next = ends.map(|(position, _)| position).min().cloned();
    names.retain(|(position, _)| is_own_term(&position.0) && Some(position) > after);
    entries.append(&mut names);
    entries.retain(|(position, _)| next.as_ref().is_none_or(|next| position <= next));
    let is_complete =
        cluster_version::read(view)?.indexes_names() && view.get(&keys::name_backfill())?.is_none();
    Ok(TermPage {
        entries,
        next,
        is_complete,
    })
}

/// The display name of each user of this shard's directory; `None` for an erased one.
pub fn display_names(view: &dyn View, users: &[UserNumber]) -> Result<Vec<Option<String>>, ApplyError> {
    let display_name = |number: &UserNumber| match read::<ProfileRecord>(view, &keys::profile(*number))? {
        Some(record) => Ok(Some(record.profile.display_name)),
        None => Ok((!is_erased(view, *number)?).then(String::new)),
    };
    users.iter().map(display_name).collect()
}

/// The members that a search may find.
#[derive(Debug)]
pub struct Scope<'a> {
    group: GroupRef<'a>,
    /// The private channel that they must have access to.
    channel: Option<ChannelRecord>,
    /// The size of the whole group.
    pub members: u64,
}

impl<'a> Scope<'a> {
    /// Authorizes a search like a read of the member list. `caller` is `None` for the app.
    pub fn authorize(
        view: &dyn View,
        group: GroupRef<'a>,
        caller: Option<UserNumber>,
        channel: Option<&ChannelId>,
    ) -> Result<Result<Self, Refusal>, ApplyError> {
        let authorized = members::authorize(view, group, caller, channel)?;
        Ok(authorized.map(|(record, channel)| Self {
            group,
            channel: channel.filter(|channel| channel.access.private > 0),
            members: record.members,
        }))
    }

    pub fn contains(&self, view: &dyn View, number: UserNumber) -> Result<bool, ApplyError> {
        if member(view, self.group, number)?.is_none() {
            return Ok(false);
        }
        let Some(channel) = &self.channel else {
            return Ok(true);
        };
        MemberAccess::of(view, self.group, number)?.map_or(Ok(false), |member| member.can_access(channel))
    }

    /// The group's next members, whether or not the scope [contains](Self::contains) them.
    pub fn page(
        &self,
        view: &dyn View,
        after: UserNumber,
        limit: usize,
    ) -> Result<Vec<(UserId, UserNumber)>, ApplyError> {
        let range = keys::members_after(self.group.app, self.group.group, after);
        let mut page = Vec::new();
        for (key, MemberRecord { name, .. }) in scan_records(view, range, limit)? {
            page.push((name, key_part(&key, keys::member_number, "member")?));
        }
        Ok(page)
    }

    pub fn roles(&self, view: &dyn View, number: UserNumber) -> Result<Vec<RoleId>, ApplyError> {
        let assigned = role::assigned(view, self.group.app, self.group.group, number)?;
        Ok(assigned.into_iter().map(|(assigned, _)| assigned.role).collect())
    }
}
