//! Member permissions.

/// A set of permissions as a bit mask. The bit positions are part of the storage and wire formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Permissions(pub u32);

impl Permissions {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// All permissions.
    pub const ALL: Self = Self(u32::MAX);
    /// Edit other users' messages.
    pub const MODIFY_OTHERS: Self = Self(1);
    /// Recall other users' messages.
    pub const RECALL_OTHERS: Self = Self(1 << 1);
    /// Delete messages for everyone.
    pub const DELETE: Self = Self(1 << 2);
    /// Send messages and signals, and edit one's own messages.
    pub const SEND: Self = Self(1 << 3);
    /// Set and remove key-value extensions, and add reactions.
    pub const EXPAND: Self = Self(1 << 4);
    /// Create channels.
    pub const CREATE_CHANNELS: Self = Self(1 << 5);
    /// Kick members other than the group's creator. Only the creator can kick a member who also has this permission.
    pub const KICK: Self = Self(1 << 6);
    /// Mute members other than the group's creator. Only the creator can mute a member who also has this permission.
    pub const MUTE: Self = Self(1 << 7);
    /// Mention everyone, roles and user groups.
    pub const MENTION_ALL: Self = Self(1 << 8);
    /// Set titles, topics and notification defaults, close and open the group, list and revoke all invitations, and bypass slow mode.
    /// Through the app's back end, also manage channels: their access lists, archiving, retention and deletion.
    pub const MANAGE: Self = Self(1 << 9);
    /// List, count and look up the group's members.
    pub const LIST_MEMBERS: Self = Self(1 << 10);
    /// Add reactions. [`EXPAND`](Self::EXPAND) implies it. From cluster version 5.
    pub const REACT: Self = Self(1 << 11);
    /// Create, list and revoke one's own invitations. From cluster version 5.
    pub const INVITE: Self = Self(1 << 12);
    /// The default permissions of all members, unless the group changes its role `everyone`.
    pub const EVERYONE: Self = Self(Self::SEND.0 | Self::EXPAND.0 | Self::CREATE_CHANNELS.0);

    /// The permissions of cluster version 4 with their names in the Server API; [`named`](Self::named) has all.
    pub const NAMES: [(&'static str, Self); 11] = [
        ("modify_others", Self::MODIFY_OTHERS),
        ("recall_others", Self::RECALL_OTHERS),
        ("delete_messages", Self::DELETE),
        ("send", Self::SEND),
        ("expand", Self::EXPAND),
        ("create_channels", Self::CREATE_CHANNELS),
        ("kick", Self::KICK),
        ("mute", Self::MUTE),
        ("mention_all", Self::MENTION_ALL),
        ("manage", Self::MANAGE),
        ("list_members", Self::LIST_MEMBERS),
    ];

    /// Each permission with its name in the Server API.
    pub fn named() -> impl Iterator<Item = (&'static str, Self)> {
        Self::NAMES
            .into_iter()
            .chain([("react", Self::REACT), ("invite", Self::INVITE)])
    }

    /// The names of the permissions in this set. [`ALL`](Self::ALL) omits `react`, which `expand` implies.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let is_listed = move |item| self.has(item) && (item != Self::REACT || self != Self::ALL);
        Self::named().filter_map(move |(name, item)| is_listed(item).then_some(name))
    }

    /// The union of both sets.
    #[must_use]
    pub fn with(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    /// Whether this set contains all of `required`.
    pub fn has(self, required: Self) -> bool {
        self.0 & required.0 == required.0
    }
}
