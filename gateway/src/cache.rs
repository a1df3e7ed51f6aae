//! Caches of the core's state: history, the directory, and the token keys and rate limits of apps.

pub(crate) mod auth;
mod bounded;
pub(crate) mod directory;
pub(crate) mod history;
pub(crate) mod rate_limits;

pub(crate) use bounded::{Cache, Coalesce};
