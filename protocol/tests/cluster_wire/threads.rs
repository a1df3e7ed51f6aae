//! Samples of threads and pins.

use throng_protocol::cluster::threads::{
    ReplyCounts, ThreadOperation, ThreadUnread, ThreadUpdate, ThreadsRequest,
};
use throng_protocol::cluster::{Direction, Request, Requester};
use throng_protocol::ids::Seq;
use throng_protocol::model::MessageIndex::{Pins, Replies, Threads};

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let read = |index| ThreadOperation::Read { index, anchor: POSITION.seq, direction: Direction::Before, limit: 100 };
    let pin = ThreadOperation::Pin { position: POSITION, pinned: true };
    let update = ThreadOperation::Update(ThreadUpdate { root: POSITION, follow: Some(false), read: Seq(450) });
    samples.requests(vec![pin, read(Replies(POSITION)), read(Threads), read(Pins), update], |operation| {
        Request::from(ThreadsRequest { shard: SHARD, channel: CHANNEL, by: Requester::Member(grant()), operation })
    });
}

#[rustfmt::skip]
pub fn unread() -> ThreadUnread {
    ThreadUnread {
        root: Seq(10), following: true, last_reply: Seq(450), last_reply_ms: NOW_MS, first_unread: Seq(420), unread: 7,
        counts: ReplyCounts { replies: 6, mentions: 5, named: 4 },
        since_channel_read: ReplyCounts { replies: 3, mentions: 2, named: 1 },
    }
}
