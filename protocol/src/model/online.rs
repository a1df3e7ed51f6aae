//! A user's presence, as apps see it.

/// Whether a user has a session at any edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum OnlineState {
    /// The state is unavailable right now, or the user is not a member of the group in question.
    #[default]
    Unknown,
    /// The user has a session.
    Online,
    /// The user has none.
    Offline,
}

impl OnlineState {
    /// The value on the wire.
    pub fn number(self) -> u8 {
        match self {
            Self::Unknown => 0,
            Self::Online => 1,
            Self::Offline => 2,
        }
    }

    /// From the value on the wire; undefined values are `Unknown`.
    pub fn from_number(number: u8) -> Self {
        match number {
            1 => Self::Online,
            2 => Self::Offline,
            _ => Self::Unknown,
        }
    }
}
