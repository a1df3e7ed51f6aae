//! Member permissions.

/// What a member may do: a set, as bits. The numbers are stored and travel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Permissions(pub u32);

impl Permissions {
    /// None of them.
    pub const NONE: Self = Self(0);
    /// All of them: a group's creator.
    pub const ALL: Self = Self(u32::MAX);
    /// Modify messages of others.
    pub const MODIFY_OTHERS: Self = Self(1);
    /// Recall messages of others.
    pub const RECALL_OTHERS: Self = Self(1 << 1);
    /// Delete messages for all.
    pub const DELETE: Self = Self(1 << 2);
    /// Send and modify own messages.
    pub const SEND: Self = Self(1 << 3);
    /// Set and remove keys of expansions.
    pub const EXPAND: Self = Self(1 << 4);
    /// Create channels.
    pub const CREATE_CHANNELS: Self = Self(1 << 5);
    /// Kick members who may not.
    pub const KICK: Self = Self(1 << 6);
    /// Mute members who may not.
    pub const MUTE: Self = Self(1 << 7);
    /// Mention more than single users: everybody, roles, user groups.
    pub const MENTION_ALL: Self = Self(1 << 8);
    /// Decide about channels, by the back end of the app: who gets in, whether they are archived, how long they keep
    /// what is written, whether there are any.
    pub const MANAGE: Self = Self(1 << 9);
    /// List, count and look up the group's members.
    pub const LIST_MEMBERS: Self = Self(1 << 10);
    /// What members may do unless a group says otherwise.
    pub const EVERYONE: Self = Self(Self::SEND.0 | Self::EXPAND.0 | Self::CREATE_CHANNELS.0);

    /// Their names in the Server API.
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

    /// These and others.
    #[must_use]
    pub fn with(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    /// Whether all of these are among them.
    pub fn has(self, wanted: Self) -> bool {
        self.0 & wanted.0 == wanted.0
    }
}
