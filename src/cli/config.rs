//! Configuration of single nodes: a commented example, flags over environment over file, and
//! refusals that name the line and the nearest key.
//!
//! The examples are the one list of keys: every key, set or commented out, is in them, and what is
//! not in them is refused.

mod differences;
mod example;
mod file;
mod mistake;
mod overlay;
mod variables;

pub use differences::{Difference, differences};
pub use example::{CORE_EXAMPLE, GATEWAY_EXAMPLE};
pub use file::{CoreFile, EdgeEntry, GatewayFile, NodeEntry, ShardCounts, StorageSettings, TlsFiles};
pub use mistake::Sources;
#[cfg(test)]
pub use overlay::uncommented;
pub use overlay::{Overlay, load};
pub use variables::{for_nodes, is_for_nodes, without_effect};
