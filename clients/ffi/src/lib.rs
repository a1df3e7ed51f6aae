//! UniFFI bindings of the Rust SDK. Applications use the idiomatic Kotlin, Python or Swift layer on top of them.
//!
//! Requests share one entry point, [`Client::request`], because each exported function adds generated code to every
//! application. The crate has no session logic: it delegates to [`throng_client`].

mod call;
mod client;
mod entries;
mod failure;
mod fork;
mod inside;
mod requests;
mod screens;
mod state;
mod types;
mod unsent;

pub use call::Call;
pub use client::{Client, Config, Start, Tokens};
pub use entries::{Entries, Next};
pub use failure::{Failure, NoToken};
pub use fork::{Paused, pause_for_fork};
pub use requests::{Answer, Request};
pub use screens::{Channels, Chat, Last, Listed, Row, Shown};
pub use state::SessionState;
pub use types::{Ack, Entry, Event, Page, Place, Unread};
pub use unsent::Unsent;

uniffi::setup_scaffolding!("throng");
