//! Returns the block versions of a log, from which a client detects changed messages.

use throng_protocol::cluster::{ChannelRequest, Reply};
use throng_protocol::message::{Message, ReadVersions, Versions};

use super::{Answer, Requests, carry_out};
use crate::refused::Refused;

carry_out! {
    ReadVersions by read_versions,
}

impl Requests {
    pub(super) async fn read_versions(&self, read: ReadVersions) -> Result<Answer, Refused> {
        let (info, reply) = self
            .ask(&read.group, &read.channel, |info, grant| {
                ChannelRequest::Versions {
                    from: read.from,
                    to: read.to,
                    since: read.since,
                    grant,
                }
                .of(info.shard, info.number)
            })
            .await?;
        match reply {
            Reply::Versions(found) => Ok(Message::from(Versions {
                request: read.request,
                channel: info.number,
                found,
            })
            .into()),
            other => Err(Refused::unexpected(&other)),
        }
    }
}
