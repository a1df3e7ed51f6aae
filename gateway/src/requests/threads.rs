//! Handlers for pins and for the indexes of a channel. An indexed page is no range of the log, so it bypasses the history cache.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::threads::{ThreadOperation, ThreadsRequest};
use throng_protocol::cluster::{By, Reply, Request};
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId};
use throng_protocol::limits::PAGE_ENTRIES_DEFAULT;
use throng_protocol::message::{PinMessage, ReadIndexed};

use super::{Answer, Requests, carry_out, done};
use crate::live::page;
use crate::refused::Refused;

carry_out! {
    PinMessage by pin_message,
    ReadIndexed by read_indexed,
}

impl Requests {
    async fn pin_message(&self, pin: PinMessage) -> Result<Answer, Refused> {
        let (position, pinned) = (pin.position, pin.pinned);
        let operation = ThreadOperation::Pin { position, pinned };
        match self.ask_threads(&pin.group, &pin.channel, operation).await? {
            (_, Reply::Done) => Ok(done(pin.request)),
            (_, other) => Err(Refused::unexpected(&other)),
        }
    }

    async fn read_indexed(&self, read: ReadIndexed) -> Result<Answer, Refused> {
        let operation = ThreadOperation::Read {
            index: read.index,
            anchor: read.anchor,
            direction: read.direction,
            limit: match read.limit {
                0 => PAGE_ENTRIES_DEFAULT,
                limit => limit,
            },
        };
        match self.ask_threads(&read.group, &read.channel, operation).await? {
            (channel, Reply::Indexed(mut found)) => {
                // The shard has cut the page to fit a frame, in the order of the index's keys.
                found.page.prev = found.next;
                Ok(page::uncut(read.request, channel, &found.page, self.member.who.number).into())
            }
            (_, other) => Err(Refused::unexpected(&other)),
        }
    }

    async fn ask_threads(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        operation: ThreadOperation,
    ) -> Result<(ChannelNumber, Reply), Refused> {
        let asked = self.ask(group, channel, |info, grant| {
            Request::from(ThreadsRequest {
                shard: info.shard,
                channel: info.number,
                by: By::Member(grant),
                operation: operation.clone(),
            })
        });
        let (info, reply) = asked.await.map_err(|refused| refused.needing(Feature::THREADS))?;
        Ok((info.number, reply))
    }
}
