//! The commands for development and trials: `throng up`, `throng chat`, `throng export` and `throng replay`.

mod invocation;
pub mod chat;
pub mod export;
pub mod replay;
mod sdk;
pub mod up;
