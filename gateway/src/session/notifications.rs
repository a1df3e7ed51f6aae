//! Handlers for notification settings.

use throng_protocol::code::Code;

use super::requests::{Answer, Requests, carry_out};
use crate::refused::Refused;

carry_out! {
    ReadNotifications by placeholder,
    SetNotifications by placeholder,
    SetQuietHours by placeholder,
    RegisterDevice by placeholder,
    ReadDevices by placeholder,
    RemoveDevice by placeholder,
    SetActivity by placeholder,
}

impl Requests {
    async fn placeholder<R>(&self, _: R) -> Result<Answer, Refused> {
        Err(Refused::new(Code::Internal, "PLACEHOLDER"))
    }
}
