//! Cases about the state that a cluster keeps per user: SPEC §5.9 to §5.12, §5.17, §6.10 and §6.11.
use crate::case::Cases;

mod capped;
mod devices;
mod faults;
mod inbox;
mod list;
pub(super) mod list_client;
mod live;
mod model;
mod notifications;
mod online;
mod partial;
pub mod receipts;
mod replica;
mod scene;
pub mod threads;
mod unread;

pub use faults::FAULTS;

pub fn cases(cases: &mut Cases) {
    capped::cases(cases);
    devices::cases(cases);
    inbox::cases(cases);
    list::cases(cases);
    live::cases(cases);
    model::cases(cases);
    notifications::cases(cases);
    online::cases(cases);
    partial::cases(cases);
    receipts::cases(cases);
    threads::cases(cases);
    unread::cases(cases);
}
