//! The two handles on a replica's state: [`state_machine`] applies entries and installs snapshots for openraft, and [`reader`]
//! serves queries.

pub mod reader;
pub mod state_machine;
