//! Requests that several tests send, most of them about the group `town`.

use std::ops::RangeInclusive;

use bytes::Bytes;
use throng_protocol::cluster::threads::{ThreadOperation, ThreadsRequest};
use throng_protocol::cluster::{
    AccessChange, Anchor, Append, ChannelInfo, ChannelRequest, ClusterVersions, Direction, FeedEvent,
    FeedRequest, FenceRequest, Grant, GroupRequest, MetaRequest, Page, Refusal, Reply, Request, Requester,
    Rpc, ShardRequest, UpgradeRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ClientMessageId, Epoch, Position, Seq, UserNumber};
use throng_protocol::model::MessageIndex;
use throng_protocol::rpc;

use super::{TestPeer, app, channel, group, now_ms, user};

impl TestPeer {
    /// Creates the group `town` of ann with the channel `hall`; returns ann's number, the channel and ann's grant.
    pub async fn town(&self) -> (UserNumber, ChannelInfo, Grant) {
        let ann = self.create_group("town", "ann").await;
        let hall = self.create_channel("town", "hall", ann).await;
        (ann, hall, self.grant("town", "ann", ann).await.unwrap())
    }

    /// Registers a user and joins `town`.
    pub async fn join(&self, name: &str) -> UserNumber {
        let number = self.user(name).await;
        assert_eq!(self.ask(&join("town", name, number)).await, Ok(Reply::Done));
        number
    }

    /// Makes a change that must take effect on all shards at once; returns its version.
    pub async fn fence(&self, request: &Request) -> u64 {
        match self.ask(request).await {
            Ok(Reply::Fenced {
                version,
                pending,
                more: 0,
            }) if pending.is_empty() => version,
            other => panic!("{other:?}"),
        }
    }

    pub async fn page(&self, request: &Request) -> Page {
        match self.ask(request).await {
            Ok(Reply::Page(page)) => page,
            other => panic!("{other:?}"),
        }
    }

    /// Appends `message N` under the idempotency key N, for each N.
    pub async fn append_numbered(&self, info: &ChannelInfo, grant: &Grant, ids: RangeInclusive<u64>) {
        for id in ids {
            let body = format!("message {id}");
            self.append(info, grant, id, &body).await.unwrap();
        }
    }
}

pub fn append(info: &ChannelInfo, grant: &Grant, id: u64, body: &str) -> Request {
    ShardRequest::Append(Append {
        expansion: Vec::new(),
        qualities: None,
        channel: info.number,
        by: Requester::Member(grant.clone()),
        client_message_id: ClientMessageId(id),
        first_attempt_ms: now_ms(),
        body: Bytes::copy_from_slice(body.as_bytes()),
    })
    .to(info.shard)
}

/// Changes fields of an [`append`] request.
pub fn edit_append(mut request: Request, edit: impl FnOnce(&mut Append)) -> Request {
    match &mut request {
        Request::Shard {
            request: ShardRequest::Append(append),
            ..
        } => edit(append),
        other => panic!("{other:?}"),
    }
    request
}

pub fn join(to: &str, name: &str, number: UserNumber) -> Request {
    let user = user(name);
    GroupRequest::Join { user, number }.for_group(&app(), &group(to))
}

/// Removes a member of `town`.
pub fn kick(name: &str, number: UserNumber, by: Option<UserNumber>) -> Request {
    FenceRequest::Kick {
        user: user(name),
        number,
        by,
        since: None,
        note: Default::default(),
    }
    .for_group(&app(), &group("town"))
}

/// Mutes a member of `town`.
pub fn mute(name: &str, number: UserNumber, until_ms: u64, by: Option<UserNumber>) -> Request {
    FenceRequest::Mute {
        user: user(name),
        number,
        until_ms,
        by,
        note: Default::default(),
    }
    .for_group(&app(), &group("town"))
}

pub fn change_access(change: AccessChange) -> Request {
    FenceRequest::ChangeAccess { change, by: None }.for_group(&app(), &group("town"))
}

/// Creates a public channel of `town`.
pub fn new_channel(name: &str, by: Option<UserNumber>) -> Request {
    let (channel, private) = (channel(name), false);
    GroupRequest::CreateChannel { channel, by, private }.for_group(&app(), &group("town"))
}

pub fn find_channel(name: &str) -> Rpc<(ChannelInfo, bool)> {
    let channel = channel(name);
    rpc!(GroupRequest::Channel { channel }).of(&app(), &group("town"))
}

/// Reads entries, without fences.
pub fn page(
    info: &ChannelInfo,
    anchor: Anchor,
    direction: Direction,
    limit: u32,
    grant: Option<&Grant>,
) -> Request {
    ChannelRequest::Page {
        anchor,
        direction,
        limit,
        grant: grant.cloned(),
        fences: false,
    }
    .for_channel(info.shard, info.number)
}

/// Reads the first 100 entries as a member.
pub fn first_page(info: &ChannelInfo, grant: &Grant) -> Request {
    page(info, Anchor::Seq(Seq(0)), Direction::After, 100, Some(grant))
}

pub fn pins(info: &ChannelInfo, grant: &Grant) -> Request {
    Request::from(ThreadsRequest {
        shard: info.shard,
        channel: info.number,
        by: Requester::Member(grant.clone()),
        operation: ThreadOperation::Read {
            index: MessageIndex::Pins,
            anchor: Seq(0),
            direction: Direction::After,
            limit: 100,
        },
    })
}

/// Follows a channel after a position, as an edge that holds no fences.
pub fn follow(channel: &ChannelInfo, epoch: u32, seq: u64) -> FeedRequest {
    let (epoch, seq) = (Epoch(epoch), Seq(seq));
    FeedRequest::Follow {
        channel: channel.clone(),
        position: Position { epoch, seq },
        fenced: 0,
    }
}

/// Creates the app, without keys.
pub fn put_app() -> Request {
    let (app, keys) = (app(), Vec::new());
    MetaRequest::PutApp { app, keys }.into()
}

pub fn finish_upgrade() -> Rpc<ClusterVersions> {
    rpc!(UpgradeRequest::Finish { without: Vec::new() })
}

/// The code of a refusal that must have one.
pub fn code_of(refusal: Refusal) -> Code {
    match refusal {
        Refusal::Code { code, .. } => code,
        Refusal::Overloaded { .. } => Code::Overloaded,
        other => panic!("{other:?}"),
    }
}

/// The code of a feed event that must be a refusal.
pub fn feed_refusal(event: Option<FeedEvent>) -> Code {
    match event {
        Some(FeedEvent::Refused { refusal, .. }) => code_of(refusal),
        other => panic!("{other:?}"),
    }
}
