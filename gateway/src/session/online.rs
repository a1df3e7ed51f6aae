//! Responds to presence requests.

use throng_protocol::code::Code;
use throng_protocol::message::ReadOnline;

use super::requests::{Answer, Requests, carry_out};
use crate::refused::Refused;

carry_out! {
    ReadOnline by read_online,
}

impl Requests {
    async fn read_online(&self, _read: ReadOnline) -> Result<Answer, Refused> {
        Err(Refused::new(
            Code::NotSupported,
            "the cluster serves no presence requests",
        ))
    }
}
