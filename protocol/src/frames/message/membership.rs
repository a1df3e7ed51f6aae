//! Frames for listing the user's groups.

use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::GroupId;
use crate::model::limits::GROUPS_LISTED_MAX;

macro_rules! membership {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: which groups the user is in.
            ReadGroups = 50 asks Groups of nothing,
            /// Server: the groups.
            Groups = 51 answers request,
        }
    };
}

/// See [`Message::ReadGroups`](super::Message::ReadGroups).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadGroups {
    /// Answered with it.
    pub request: RequestId,
    /// Those with a name after this one; `None` for the first.
    pub after: Option<GroupId>,
}

/// See [`Message::Groups`](super::Message::Groups).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Groups {
    /// The request it answers.
    pub request: RequestId,
    /// The groups, ascending by name; at most `GROUPS_LISTED_MAX`.
    pub groups: Vec<GroupId>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Table for ReadGroups {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadGroups<'_>>()?;
        let fields = payload.request(t.request())?;
        let after = match t.after_name() {
            None | Some("") => None,
            given => Some(fields.name("after_name", given, GroupId::new)?),
        };
        let request = t.request();
        Ok(Self { request, after })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let after_name = self.after.as_ref().map_or("", GroupId::as_str);
        let args = v1::ReadGroupsArgs {
            request: self.request,
            after_name: Some(b.create_string(after_name)),
        };
        let table = v1::ReadGroups::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Groups {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Groups<'_>>()?;
        let fields = payload.fields(t.request());
        let groups = fields.names("groups", t.groups(), GROUPS_LISTED_MAX, GroupId::new)?;
        if !groups.is_sorted_by(|one, next| one < next) {
            return Err(fields.error("groups", "names must be in ascending order"));
        }
        Ok(Self {
            request: t.request(),
            groups,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::GroupsArgs {
            request: self.request,
            groups: strings(b, self.groups.iter().map(GroupId::as_str)),
            more: self.more,
        };
        let table = v1::Groups::create(b, &args);
        b.finish_minimal(table);
    }
}
