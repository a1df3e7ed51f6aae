//! Reads and writes the profiles of users, groups and channels.

use throng_protocol::code::Code;

use super::requests::{Answer, Requests, carry_out};
use crate::refused::Refused;

carry_out! {
    ReadProfiles by profiles_not_supported,
    SetProfile by profiles_not_supported,
    ReadGroupProfile by profiles_not_supported,
    SetGroupProfile by profiles_not_supported,
}

impl Requests {
    async fn profiles_not_supported<R>(&self, _: R) -> Result<Answer, Refused> {
        Err(Refused::new(
            Code::NotSupported,
            "this edge does not serve profiles",
        ))
    }
}
