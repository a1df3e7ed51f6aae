//! openraft's async runtime.

pub use openraft_rt_tokio::TokioRuntime as Runtime;

use crate::raft::config::ShardTiming;

/// Has no effect, since Raft groups have deadlines and no ticks. It remains because it is released.
pub fn align_ticks(_: ShardTiming) {}
