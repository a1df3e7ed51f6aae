//! The SDK for other languages, by UniFFI. Each has a layer of its own over this, in its own manner: applications use that one.
//!
//! Everything that is asked of a cluster goes through [`Client::request`]: a function for each request would be code for each in every
//! application. The crate refuses to know anything of a session: all it does is [`throng_client`]'s.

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
