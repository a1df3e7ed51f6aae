//! Mentions of members, and the audience of a mention.

use throng_planted::planted;

use super::{GrantClaims, KeptMentions};
use crate::model::ids::{Badge, ChannelId, ChannelNumber, Position, Ts, UserId, UserNumber};

/// A role or user group that a member holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberBadge<N> {
    /// The name of the role or user group.
    pub name: N,
    /// Its id in access lists, which distinguishes it from earlier ones of the same name.
    pub badge: Badge,
    /// The group version since which the member has held it continuously.
    pub since: u64,
}

impl<N: PartialEq> MemberBadge<N> {
    /// Whether it is among `names`, and the member already held it at the group version `version`.
    fn is_among(&self, names: &[N], version: u64) -> bool {
        self.since <= version && names.contains(&self.name)
    }
}

/// How a member is mentioned; several flags may be set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct How {
    /// By a mention of everyone.
    pub all: bool,
    /// By a role.
    pub role: bool,
    /// By a user group.
    pub user_group: bool,
    /// By name.
    pub user: bool,
}

/// A message that mentions a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mention {
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// The message's position in the channel.
    pub position: Position,
    /// The time of the mention: the timestamp of the message, or of the edit that changed its mentions.
    pub ts: Ts,
    /// The sender's name.
    pub sender: UserId,
    /// The sender's numeric id; 0 for the app itself.
    pub sender_number: UserNumber,
    /// How the member is mentioned.
    pub how: How,
}

/// The implicit role of every member, which grants do not list.
pub const EVERYONE: &str = "everyone";

impl GrantClaims {
    /// How a message mentions the grant's holder; `None` if it does not. A user who joined after the message is not mentioned, not even by
    /// name.
    pub fn mentioned(&self, mentions: &KeptMentions) -> Option<How> {
        let (as_of, mentions) = (mentions.found.as_of, &mentions.said);
        if self.since > as_of && !planted!("newcomers_mentioned") {
            return None;
        }
        let how = How {
            all: mentions.all,
            role: mentions.roles.iter().any(|role| role.as_str() == EVERYONE)
                || self
                    .roles
                    .iter()
                    .any(|role| role.is_among(&mentions.roles, as_of)),
            user_group: self
                .user_groups
                .iter()
                .any(|held| held.is_among(&mentions.user_groups, as_of)),
            user: mentions.users.contains(&self.user),
        };
        (how != How::default()).then_some(how)
    }

    /// The ids of the holder's roles and user groups, to match against access lists.
    pub fn badges(&self) -> impl Iterator<Item = Badge> {
        let roles = self.roles.iter().map(|held| held.badge);
        roles.chain(self.user_groups.iter().map(|held| held.badge))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ids::{AppId, GroupId, RoleId, UserGroupId};
    use crate::model::{Found, Mentions, Permissions};

    fn since(as_of: u64, said: Mentions) -> KeptMentions {
        let found = Found {
            as_of,
            ..Found::default()
        };
        KeptMentions { said, found }
    }

    fn user(name: &str) -> UserId {
        UserId::new(name).expect("valid")
    }

    fn role(name: &str) -> RoleId {
        RoleId::new(name).expect("valid")
    }

    /// The claims of a member who joined at group version 5, got the role `helper` at 9, and entered the user group `staff` at 11.
    fn ann() -> GrantClaims {
        GrantClaims {
            limits: Default::default(),
            app: AppId::new("app").expect("valid"),
            group: GroupId::new("group").expect("valid"),
            user: user("ann"),
            number: UserNumber(7),
            version: 20,
            since: 5,
            issued_ms: 0,
            muted_until: 0,
            fenced: 0,
            permissions: Permissions::EVERYONE,
            roles: vec![MemberBadge {
                name: role("helper"),
                badge: Badge(3),
                since: 9,
            }],
            user_groups: vec![MemberBadge {
                name: UserGroupId::new("staff").expect("valid"),
                badge: Badge(4),
                since: 11,
            }],
        }
    }

    #[test]
    fn a_later_member_or_role_holder_is_not_mentioned() {
        let claims = ann();
        let by_name = |name| {
            let said = Mentions {
                roles: vec![role(name)],
                ..Mentions::default()
            };
            since(9, said)
        };
        let by_role = How {
            role: true,
            ..How::default()
        };
        assert_eq!(claims.mentioned(&by_name(EVERYONE)), Some(by_role));
        assert_eq!(claims.mentioned(&by_name("nobody has it")), None);
        let all = |as_of| {
            let said = Mentions {
                all: true,
                ..Mentions::default()
            };
            since(as_of, said)
        };
        assert_eq!(claims.mentioned(&all(4)), None);
        let how = claims.mentioned(&all(5)).expect("a member by then");
        assert!(how.all && !how.role && !how.user);
        let by = |roles: &[&'static str], users: &[&'static str], as_of| {
            let said = Mentions {
                roles: roles.iter().copied().map(role).collect(),
                users: users.iter().copied().map(user).collect(),
                ..Mentions::default()
            };
            since(as_of, said)
        };
        assert_eq!(claims.mentioned(&by(&["helper"], &["bob"], 8)), None);
        assert_eq!(claims.mentioned(&by(&["judge"], &[], 20)), None);
        let how = claims.mentioned(&by(&["judge", "helper"], &["bob", "ann"], 9));
        assert!(how.is_some_and(|how| how.role && how.user && !how.all));
        assert_eq!(claims.mentioned(&by(&[], &["ann"], 4)), None);
        let staff = |as_of| {
            let said = Mentions {
                user_groups: vec![UserGroupId::new("staff").expect("valid")],
                ..Mentions::default()
            };
            since(as_of, said)
        };
        assert_eq!(claims.mentioned(&staff(10)), None);
        assert!(
            claims
                .mentioned(&staff(11))
                .is_some_and(|how| how.user_group && !how.role)
        );
    }
}
