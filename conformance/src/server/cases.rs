//! The server cases, one module per topic.
use crate::case::Cases;

pub mod access;
pub mod bans;
pub mod blocks;
pub mod direct;
pub mod directory;
pub mod filtering;
pub mod framing;
pub mod groups;
pub mod handshake;
pub mod invitations;
pub mod join_policy;
pub mod lifecycle;
pub mod limits;
pub mod malformed;
pub mod messaging;
pub mod moderation;
pub mod profiles;
pub mod reports;
pub mod requests;
pub mod session_faults;
pub mod tokens;
pub mod transport;
pub mod user_state;

pub fn cases(cases: &mut Cases) {
    malformed::cases(cases);
    framing::cases(cases);
    handshake::cases(cases);
    tokens::cases(cases);
    requests::cases(cases);
    lifecycle::cases(cases);
    groups::cases(cases);
    messaging::cases(cases);
    moderation::cases(cases);
    bans::cases(cases);
    reports::cases(cases);
    join_policy::cases(cases);
    invitations::cases(cases);
    filtering::cases(cases);
    access::cases(cases);
    directory::cases(cases);
    profiles::cases(cases);
    direct::cases(cases);
    blocks::cases(cases);
    limits::cases(cases);
    transport::cases(cases);
    user_state::cases(cases);
}
