//! Handlers for changes to messages: edits, recalls, deletions and key-value extensions.

use throng_fanout::empty_message;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{
    AppendChange, ChannelInfo, ChannelRequest, Direction, Hole, Requester, ShardRequest, response,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::message::{
    Ack, Change, Changes, Expansion, Message, Page, QuerySend, ReadExpansion, ReadMessages, RequestId,
};
use throng_protocol::model::{self, ResolvedMentions, StoredChange};
use throng_protocol::rpc;

use super::{Requests, Response, handlers};
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    Change by change,
    Changes by changes,
    QuerySend by query_send,
    ReadMessages by read_messages,
    ReadExpansion by read_extensions,
}

impl Requests {
    pub(super) async fn change(&self, change: Change) -> Result<Response, Rejection> {
        let mut resolved = ResolvedMentions::default();
        if let model::Change::Modify {
            mentions: Some(mentions),
            ..
        } = &change.change
        {
            let deadline = Deadline::start();
            self.grant_and_channel(&change.group, &change.channel, deadline)
                .await?;
            resolved.as_of = self
                .mention_version(&change.group, !mentions.is_empty(), deadline)
                .await?;
        }
        let (info, reply) = self
            .call(&change.group, &change.channel, |info, grant| {
                let change = AppendChange {
                    channel: info.number,
                    by: Requester::Member(grant),
                    client_message_id: change.client_message_id,
                    first_attempt_ms: self.first_attempt(change.first_attempt_ms),
                    target: change.target,
                    change: StoredChange {
                        said: change.change.clone(),
                        found: resolved.clone(),
                    },
                    lock: None,
                    notify: false,
                    note: Note::default(),
                };
                let shard = info.shard;
                rpc!(ShardRequest::Change(change)).to(shard)
            })
            .await?;
        Ok(ack_response(change.request, &info, reply))
    }

    pub(super) async fn changes(&self, changes: Changes) -> Result<Response, Rejection> {
        let (info, reply) = self
            .call(&changes.group, &changes.channel, |info, grant| {
                rpc!(ChannelRequest::Changes {
                    from: changes.from,
                    to: changes.to,
                    since: changes.since,
                    grant,
                })
                .of(info.shard, info.number)
            })
            .await?;
        Ok(self.page_response(changes.request, info.number, reply, Direction::After))
    }

    pub(super) async fn query_send(&self, query: QuerySend) -> Result<Response, Rejection> {
        let (info, reply) = self
            .call(&query.group, &query.channel, |info, grant| {
                rpc!(ChannelRequest::Sent {
                    client_message_id: query.client_message_id,
                    grant,
                })
                .of(info.shard, info.number)
            })
            .await?;
        Ok(ack_response(query.request, &info, reply))
    }

    pub(super) async fn read_messages(&self, read: ReadMessages) -> Result<Response, Rejection> {
        let call = self
            .call(&read.group, &read.channel, |info, grant| {
                rpc!(ChannelRequest::Messages {
                    epoch: read.epoch,
                    seqs: read.seqs.clone(),
                    grant: Some(grant),
                })
                .of(info.shard, info.number)
            })
            .await;
        let (info, reply) = match call {
            // A quote may name a channel that its sender could access and this reader cannot.
            Err(error) if error.code == Code::ChannelUnknown => return Ok(not_permitted(read)),
            call => call?,
        };
        Ok(self.page_response(read.request, info.number, reply, Direction::After))
    }

    pub(super) async fn read_extensions(&self, read: ReadExpansion) -> Result<Response, Rejection> {
        let (info, reply) = self
            .call(&read.group, &read.channel, |info, grant| {
                rpc!(ChannelRequest::Expansion {
                    target: read.target,
                    after: read.after.clone(),
                    grant: Some(grant),
                })
                .of(info.shard, info.number)
            })
            .await?;
        Ok(Message::from(Expansion {
            request: read.request,
            channel: info.number,
            target: read.target,
            version: reply.version,
            expansion: reply.expansion,
            more: reply.more,
        })
        .into())
    }
}

/// The response for a channel that is inaccessible or does not exist. The two cases must be indistinguishable.
fn not_permitted(read: ReadMessages) -> Response {
    let entries = read
        .seqs
        .iter()
        .map(|seq| empty_message(*seq, Hole::NoPermission));
    Message::from(Page {
        request: read.request,
        channel: ChannelNumber(0),
        epoch: read.epoch,
        prev: Seq(0),
        head: Seq(0),
        entries: entries.collect(),
        oldest: Seq(0),
    })
    .into()
}

/// The ack of the message or change that is stored under an idempotency key.
fn ack_response(request: RequestId, info: &ChannelInfo, changed: response::Changed) -> Response {
    Message::from(Ack {
        request,
        channel: info.number,
        epoch: changed.epoch,
        seq: changed.seq,
        ts: changed.ts,
        repeat: changed.repeat,
        before: changed.before,
    })
    .into()
}
