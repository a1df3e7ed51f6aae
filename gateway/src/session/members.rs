//! Lists and looks up the members of a group.

use throng_protocol::code::Code;

use super::requests::{Answer, Requests, carry_out};
use crate::refused::Refused;

carry_out! {
    ReadMembers by members_not_supported,
    FindMembers by members_not_supported,
}

impl Requests {
    async fn members_not_supported<R>(&self, _: R) -> Result<Answer, Refused> {
        Err(Refused::new(
            Code::NotSupported,
            "this edge does not list members",
        ))
    }
}
