//! A client session: its connection, requests and deliveries.
//!
//! One task per control stream owns the session state machine and executes requests without blocking on any
//! of them. Deliveries to all sessions are written in rounds. A slow reader gets a dedicated task, so it
//! delays only itself.

mod attaching;
mod budget;
mod connection;
mod egress;
mod floods;
mod in_flight;
mod login;
mod rounds;

pub(crate) use connection::{Connection, accept};
pub(crate) use egress::Outbox;
pub(crate) use floods::Floods;
pub(crate) use rounds::Rounds;
