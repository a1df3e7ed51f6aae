//! The causes of list requests.

/// Why a client has to request its list, or some of its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// The user has changed something: a read position, a draft, a setting. Also a change of the user's membership or access.
    User,
    /// A message mentions or targets the user by name, or a message that the user has hidden has changed.
    Message,
    /// A message concerns many users in a way that their updates do not convey.
    Audience,
    /// A group's channels, or the access to them, have changed for many members.
    Group,
    /// A title or a notification default has changed.
    Details,
    /// Updates may have been missed: after a new leader, an outage or an overflow.
    Resync,
}

impl Cause {
    /// Whether one event of this kind affects many users.
    pub fn is_mass(self) -> bool {
        !matches!(self, Self::User | Self::Message)
    }

    /// Whether the user's threads may have changed too. Replies have notices of their own.
    pub fn may_change_threads(self) -> bool {
        !matches!(self, Self::Message | Self::Audience)
    }

    /// The value of the `cause` label in metrics.
    pub fn label(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Message => "message",
            Self::Audience => "audience",
            Self::Group => "group",
            Self::Details => "details",
            Self::Resync => "resync",
        }
    }
}
