//! The position and direction of a history page.

use serde::{Deserialize, Serialize};

use crate::model::ids::{Seq, Ts};

/// The exclusive starting point of a history page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Anchor {
    /// A position.
    Seq(Seq),
    /// A timestamp. Timestamps increase strictly with `seq`, so it also identifies a point between two entries.
    Ts(Ts),
}

impl From<Seq> for Anchor {
    fn from(seq: Seq) -> Self {
        Self::Seq(seq)
    }
}

impl From<Ts> for Anchor {
    fn from(ts: Ts) -> Self {
        Self::Ts(ts)
    }
}

/// The direction of a history page from its anchor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Direction {
    /// Entries after (greater than) the anchor, ascending.
    After,
    /// Entries before (less than) the anchor, returned ascending as well.
    Before,
}
