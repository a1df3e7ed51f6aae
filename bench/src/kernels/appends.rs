//! The kernels of the write path.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use futures_util::stream;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftStateMachine as _;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::model::{ChannelInfo, ClusterVersion, GrantClaims, Permissions};
use throng_protocol::placement::Plane;
use throng_raft_store::sim_disk::SimDisk;
use throng_raft_store::types::{Entry, Vote, log_id};
use throng_raft_store::wire::{RaftBody, RaftRequest};
use throng_raft_store::{CommandBytes, NodeStore};
use throng_state::command::{AppendBatch, AppendMessage, HashedMessage, MessageCommand};
use throng_state::outbox::Delivery;
use throng_state::testing::MapView;
use throng_state::{Command, Reply, query};

use super::BODY;
use crate::unread::NoopObserver;

const SHARD: ShardId = ShardId(1);

/// The channels of a batch. The guard's longest run then stays below the size at which a replica flushes its state.
const CHANNELS: u64 = 8;

pub fn apply(rounds: u64) -> Result<()> {
    let (mut shard, claims) = (MapView::new(Plane::Message), claims()?);
    for command in setup(&claims, 1)? {
        shard.apply(&command.encode(ClusterVersion::NEWEST))?;
    }
    for round in 1..=rounds {
        let reply = shard.reply(&append(&claims, 1, round));
        ensure!(
            matches!(reply, Reply::Appended { repeat: false, .. }),
            "an append got the reply {reply:?}"
        );
    }
    Ok(())
}

pub fn batch(rounds: u64) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    // Unconstrained, so that no timer runs and the count does not depend on the elapsed time.
    runtime.block_on(tokio::task::unconstrained(replicate(rounds)))
}

async fn replicate(rounds: u64) -> Result<()> {
    let (node, claims) = (NodeStore::in_memory(SimDisk::new(1).store()), claims()?);
    let mut replica = node.shard(SHARD, Plane::Message, Arc::new(NoopObserver)).await?;
    let mut last = 0;
    for round in 0..=rounds {
        let commands = match round {
            0 => setup(&claims, CHANNELS)?,
            _ => {
                let messages =
                    (1..=CHANNELS).flat_map(|channel| append(&claims, channel, round).into_messages());
                let hashed =
                    messages.map(|message| HashedMessage::new(message, ClusterVersion::NEWEST, false));
                vec![Command::AppendBatch(AppendBatch(hashed.collect()))]
            }
        };
        let entry = |command: &Command| {
            last += 1;
            Entry {
                log_id: log_id(1, last),
                payload: EntryPayload::Normal(CommandBytes(command.encode(ClusterVersion::NEWEST))),
            }
        };
        let request = RaftRequest {
            shard: SHARD,
            life: 0,
            body: RaftBody::Append(AppendEntriesRequest {
                vote: Vote::new_committed(1, 1),
                prev_log_id: None,
                entries: commands.iter().map(entry).collect(),
                leader_commit: None,
            }),
        };
        let RaftBody::Append(received) = RaftRequest::decode(&request.encode())?.body else {
            bail!("an append was decoded as another request");
        };
        let entries = received.entries.into_iter().map(|entry| Ok((entry, None)));
        replica.state_machine.apply(stream::iter(entries)).await?;
    }
    let head = query::channel_head(&replica.reader, ChannelNumber(CHANNELS))?.map(|log| log.head);
    ensure!(head == Some(Seq(rounds)), "the last channel ends at {head:?}");
    Ok(())
}

fn claims() -> Result<GrantClaims> {
    Ok(GrantClaims {
        app: AppId::new("app")?,
        group: GroupId::new("group")?,
        user: UserId::new("somebody")?,
        number: UserNumber(1),
        version: 1,
        since: 1,
        issued_ms: 1,
        muted_until: 0,
        fenced: 0,
        permissions: Permissions::SEND,
        roles: Vec::new(),
        user_groups: Vec::new(),
        limits: None,
    })
}

/// The commands that raise a shard to the newest level and open its channels.
fn setup(claims: &GrantClaims, channels: u64) -> Result<Vec<Command>> {
    let level = ClusterVersion::NEWEST.number();
    let mut commands = vec![Command::Raise { level }];
    for number in 1..=channels {
        let info = ChannelInfo {
            app: claims.app.clone(),
            group: claims.group.clone(),
            channel: ChannelId::new(&format!("topic-{number}"))?,
            number: ChannelNumber(number),
            shard: SHARD,
        };
        commands.push(Command::Message(MessageCommand::Deliver {
            source: ShardId(2),
            number,
            delivery: Delivery::OpenChannel {
                info,
                epoch: Epoch(1),
                floor: 0,
                private: 0,
            },
        }));
    }
    Ok(commands)
}

fn append(claims: &GrantClaims, channel: u64, round: u64) -> Command {
    Command::Message(MessageCommand::Append(AppendMessage {
        channel: ChannelNumber(channel),
        claims: claims.clone(),
        client_message_id: ClientMessageId(round),
        first_attempt_ms: round,
        proposed_ms: round,
        body: Bytes::from_static(BODY),
        qualities: None,
        expansion: Vec::new(),
    }))
}
