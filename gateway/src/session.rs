//! A client session: its connection, requests and deliveries.
//!
//! One task per control stream owns the session state machine and executes requests without blocking on any
//! of them. Deliveries to all sessions are written in rounds. A slow reader gets a dedicated task, so it
//! delays only itself.

mod admission;
mod arriving;
mod attaching;
mod budget;
mod changes;
mod channels;
mod connection;
mod counting;
mod devices;
mod direct;
mod groups;
mod hidden;
mod inbox;
mod levels;
mod listing;
mod member;
mod members;
mod memberships;
mod mentions;
mod notifications;
mod online;
mod outbox;
mod page;
mod preferences;
mod profiles;
mod queue;
mod reading;
mod requests;
mod rounds;
mod sending;
mod signal;
mod subscribing;
mod unread;
mod versions;
mod work;

pub(crate) use connection::{Connection, accept};
pub(crate) use outbox::Outbox;
pub(crate) use rounds::Rounds;
