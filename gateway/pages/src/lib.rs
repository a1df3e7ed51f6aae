//! The pure logic of an edge's history cache: cache entries and their revalidation.
//!
//! A [`Kept`] entry is a snapshot of the log range that a [`Unit`] identifies. For each page request, the
//! channel's shard reports the page's current range and the versions of its blocks. These classify a cache
//! entry as valid, too short, stale or not yet decidable. A [`Cut`] assembles the page from valid entries,
//! exactly as the shard would read it.
//!
//! Storing cache entries and fetching missing ones is left to the caller.

mod cut;
mod kept;
mod unit;

pub use cut::Cut;
pub use kept::{Kept, Worth};
pub use unit::Unit;
