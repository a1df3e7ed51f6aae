//! The index of injected faults. Each is defined beside the cases that detect it.

use crate::rewrite::Rewrite;

pub const SERVER: &[&[Rewrite]] = &[
    crate::server::cases::transport::FAULTS,
    crate::server::cases::user_state::FAULTS,
    crate::server::cases::session_faults::FAULTS,
    crate::server::cases::messaging::FAULTS,
    crate::server::cases::messaging::reactions::FAULTS,
    crate::server::cases::messaging::threads::FAULTS,
    crate::server::cases::messaging::files::FAULTS,
    crate::server::cases::messaging::search::FAULTS,
    crate::server::cases::user_state::receipts::FAULTS,
    crate::server::cases::user_state::threads::FAULTS,
    crate::server::cases::bans::FAULTS,
    crate::server::cases::reports::FAULTS,
    crate::server::cases::directory::FAULTS,
    crate::server::cases::join_policy::FAULTS,
    crate::server::cases::invitations::FAULTS,
    crate::server::cases::filtering::FAULTS,
];

pub const CLIENT: &[&[Rewrite]] = &[
    crate::client::cases::FAULTS,
    crate::client::features::FAULTS,
    crate::client::transport::FAULTS,
];
