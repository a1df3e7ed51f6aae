//! Helpers that the tests of this suite share.

mod app;
mod cli;
mod cluster;
mod list;
mod poll;
mod sdk;

pub use app::{App, until_shown};
pub use cli::{Finished, example, run};
pub use cluster::{Cluster, TempCluster};
pub use list::{LiveList, fresh_list};
pub use poll::{PATIENCE, eventually, until};
pub use sdk::{
    Room, assert_refused, channel, close_reason, group, mention_all, mention_of, position, read_at, user,
};
