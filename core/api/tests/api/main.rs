//! The Server API over a real core node. Tests call the router directly, unless the network is their subject.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

mod bans;
mod basics;
mod blocks;
mod bulkheads;
mod call_limit;
mod deletion;
mod delivery;
mod devices;
mod direct;
mod document;
mod events;
mod http;
mod import;
mod invitations;
mod moderation;
mod notifications;
mod paging;
mod private;
mod profiles;
mod push;
mod push_engine;
mod push_options;
mod rate_limits;
mod reactions;
mod removals;
mod reports;
mod sanctions;
mod search;
mod staff;
mod support;
mod suspensions;
mod threads;
mod users;
mod webhooks;
mod wrong_values;
