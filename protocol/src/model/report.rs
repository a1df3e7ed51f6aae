//! The reasons for which a member reports a message, and the evidence that a report keeps.

use bytes::Bytes;

/// A message's body at the time of a report.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReportedVersion {
    /// When this version was first reported, in Unix milliseconds.
    pub reported_ms: u64,
    /// The body.
    pub body: Bytes,
    /// Whether only the start of the body was kept.
    pub truncated: bool,
}

impl ReportedVersion {
    /// A version with these fields.
    pub fn new(reported_ms: u64, body: Bytes, truncated: bool) -> Self {
        Self {
            reported_ms,
            body,
            truncated,
        }
    }
}

/// Why a message was reported. The numbers are part of the storage and wire formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum ReportReason {
    /// None of the others, or a reason of a newer release.
    #[default]
    Other = 0,
    /// Unsolicited advertising, fraud or flooding.
    Spam = 1,
    /// Insults, bullying or hate speech.
    Harassment = 2,
    /// Sexual content.
    Sexual = 3,
    /// Threats or depictions of violence.
    Violence = 4,
    /// Other illegal content.
    Illegal = 5,
}

impl ReportReason {
    /// All reasons, in numeric order.
    pub const ALL: &'static [Self] = &[
        Self::Other,
        Self::Spam,
        Self::Harassment,
        Self::Sexual,
        Self::Violence,
        Self::Illegal,
    ];

    /// The number on the wire.
    pub fn number(self) -> u8 {
        self as u8
    }

    /// The reason with this number; [`Other`](Self::Other) if this build does not know it.
    pub fn from_number(number: u8) -> Self {
        Self::ALL.get(usize::from(number)).copied().unwrap_or_default()
    }

    /// The name in the Server API and in events.
    pub fn name(self) -> &'static str {
        match self {
            Self::Other => "other",
            Self::Spam => "spam",
            Self::Harassment => "harassment",
            Self::Sexual => "sexual",
            Self::Violence => "violence",
            Self::Illegal => "illegal",
        }
    }

    /// The reason with this name, if any.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.name() == name)
    }
}
