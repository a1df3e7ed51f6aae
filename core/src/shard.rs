//! The shard replicas on this node and their background tasks.

pub(crate) mod change_log;
pub(crate) mod observer;
pub(crate) mod outbox;
pub(crate) mod purge;
pub(crate) mod replica;
pub(crate) mod retention;
