//! Requests to message shards: appends, outbox deliveries and authorized reads.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use throng_planted::injected_bug;
use throng_protocol::cluster::{
    Append, Grant, GrantClaims, Mentions, PeerId, Refusal, Reply, ReplyResult, response,
};
use throng_protocol::code::Code;
use throng_protocol::fair::Flow;
use throng_protocol::ids::{AppId, ChannelNumber, Position, Seq, ShardId, UserNumber};
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::placement::{PlacementKey, Plane};
use throng_state::command::{AppendMessage, Command, MessageCommand, SessionCommand};
use throng_state::format::Stored as _;
use throng_state::outbox::Delivery;
use throng_state::{ApplyError, View, query};
use tokio::time::Instant;

use super::admission::Submission;
use super::authorization::{claims, read_refusal, writer};
use super::blocks::submit;
use super::{Context, files, slow_log, threads};
use crate::limits::OUTBOX_BATCH;
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

/// The location of a channel's log.
#[derive(Clone, Copy)]
pub(super) struct ShardChannel {
    pub(super) shard: ShardId,
    pub(super) channel: ChannelNumber,
}

/// Appends a message. The body size, the grant's seal and age, the rate limits and the moderation policy are checked before the
/// proposal; `apply` checks the rest.
pub(super) fn append(
    ctx: &Context,
    peer: PeerId,
    shard: ShardId,
    append: Append,
) -> impl Future<Output = ReplyResult> {
    let received = Instant::now();
    let appending = prepare(ctx, peer, shard, append);
    async move {
        let PendingAppend {
            replica,
            submission,
            accepted,
            referenced,
            proposed_ms,
        } = appending?;
        let Accepted { channel, sender, .. } = accepted;
        let stored = slow_log::commit(ctx, &replica, submission, channel, received, proposed_ms).await;
        let stored = stored.map_err(|refusal| {
            let redact = |refusal, at: Position| redact_refusal(&replica, refusal, channel, at.seq, sender);
            referenced.into_iter().flatten().fold(refusal, redact)
        });
        accepted.acknowledge(ctx, shard, stored, received)
    }
}

/// The fields of a message that are needed after its commit.
#[derive(Clone, Copy)]
pub(super) struct Accepted {
    pub channel: ChannelNumber,
    sender: UserNumber,
    /// The size of the body.
    bytes: usize,
}

impl Accepted {
    pub fn of(message: &AppendMessage) -> Self {
        Self {
            channel: message.channel,
            sender: message.claims.number,
            bytes: message.body.len(),
        }
    }

    /// Counts the message if it is new, and returns its reply.
    pub fn acknowledge(
        self,
        ctx: &Context,
        shard: ShardId,
        stored: Result<throng_state::Reply, Refusal>,
        received: Instant,
    ) -> ReplyResult {
        let response::Appended {
            epoch,
            seq,
            ts,
            repeat,
        } = extract(stored?)?;
        if !repeat {
            (ctx.feeds.audiences).on_message((shard, self.channel), self.sender, received);
            ctx.cluster.counters().appended.inc();
            ctx.cluster.counters().appended_bytes.inc_by(self.bytes as u64);
        }
        Ok(Reply::Appended {
            epoch,
            seq,
            ts,
            repeat,
        })
    }
}

/// [`append`] for a reply, whose root may be old.
pub(super) async fn reply(ctx: &Context, peer: PeerId, shard: ShardId, reply: Append) -> ReplyResult {
    if let Some(root) = reply.qualities.as_deref().and_then(|options| options.thread) {
        let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
        replica.require_leader()?;
        prefetch_target(&replica, reply.channel, root.seq).await?;
    }
    append(ctx, peer, shard, reply).await
}

/// Brings the message that a write refers to into memory, for the synchronous checks before the proposal.
pub(super) async fn prefetch_target(
    replica: &Replica,
    channel: ChannelNumber,
    seq: Seq,
) -> Result<(), Refusal> {
    replica
        .read(|view| {
            query::reply_recipients(view, channel, seq)?;
            query::added_mentions(view, channel, seq).map(drop)
        })
        .await
}

/// A prepared message, with the fields that are needed after its commit.
struct PendingAppend<'a> {
    replica: Arc<Replica>,
    submission: Submission<'a>,
    accepted: Accepted,
    /// The quoted message, if it is in the same channel, and the root of a reply.
    referenced: [Option<Position>; 2],
    proposed_ms: u64,
}

fn prepare(
    ctx: &Context,
    peer: PeerId,
    shard: ShardId,
    append: Append,
) -> Result<PendingAppend<'_>, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.require_leader()?;
    let now = ctx.cluster.now_ms();
    let claims = writer(ctx, append.by.clone(), now)?;
    let message = build(ctx, &replica, append, claims, now)?;
    let referenced = message.qualities.as_deref().map_or([None; 2], |stored| {
        let quote = stored.said.quote.as_ref();
        let quote = quote.filter(|quote| quote.channel.is_none() || quote.number == message.channel);
        [quote.map(|quote| quote.position), stored.thread]
    });
    Ok(PendingAppend {
        accepted: Accepted::of(&message),
        submission: submit(ctx, peer, &replica, MessageCommand::Append(message))?,
        replica,
        referenced,
        proposed_ms: now,
    })
}

/// The command of a message whose sender has these verified claims.
pub(super) fn build(
    ctx: &Context,
    replica: &Replica,
    append: Append,
    claims: GrantClaims,
    now_ms: u64,
) -> Result<AppendMessage, Refusal> {
    let bytes = append.body.len();
    if bytes > BODY_BYTES_MAX {
        return Err(refused(
            Code::MessageTooLarge,
            format!("the body has {bytes} bytes; the limit is {BODY_BYTES_MAX}"),
        ));
    }
    if injected_bug!("fence_not_judged_in_apply")
        && let Some(refusal) = replica.read_blocking(|view| read_refusal(view, append.channel, &claims))?
    {
        return Err(refusal);
    }
    let mut options = append.qualities;
    if let Some(stored) = options.as_deref_mut() {
        files::prepare_attachments(ctx, replica, &mut stored.attachments)?;
        threads::prepare_reply(ctx, replica, append.channel, &claims, stored)?;
        stored.found.inboxes = inboxes(ctx, &claims.app, &stored.said.mentions);
    }
    Ok(AppendMessage {
        channel: append.channel,
        claims,
        client_message_id: append.client_message_id,
        first_attempt_ms: append.first_attempt_ms,
        proposed_ms: now_ms,
        body: append.body,
        qualities: options,
        expansion: append.expansion,
    })
}

/// Redacts the refusal of a change, a quote, a reply or a pin: if the target entry is addressed to other users, the sender learns
/// nothing else about it.
pub(super) fn redact_refusal(
    replica: &Replica,
    refusal: Refusal,
    channel: ChannelNumber,
    seq: Seq,
    sender: UserNumber,
) -> Refusal {
    let targets_entry = matches!(
        &refusal,
        Refusal::Code {
            code: Code::TargetUnknown,
            ..
        }
    );
    if !targets_entry {
        return refusal;
    }
    match replica.read_blocking(|view| query::is_hidden_from(view, channel, seq, sender)) {
        Ok(true) => refused(
            Code::TargetUnknown,
            format!("entry {seq} is addressed to other users"),
        ),
        Ok(false) => refusal,
        Err(unreadable) => unreadable,
    }
}

/// The session shard of each mentioned user; empty if the cluster has no session shards.
pub(super) fn inboxes(ctx: &Context, app: &AppId, mentions: &Mentions) -> Vec<ShardId> {
    let shard = |user| ctx.cluster.shard_of(PlacementKey::Session(app, user));
    let shards: Result<Vec<ShardId>, Refusal> = mentions.users.iter().map(shard).collect();
    shards.unwrap_or_default()
}

/// A linearizable read of a channel. A grant is checked against the same snapshot that is read; without one, access is unrestricted.
/// The query gets the reader's number, so that entries addressed to other users never leave the shard.
pub(super) async fn read<T: Send>(
    ctx: &Context,
    ShardChannel { shard, channel }: ShardChannel,
    grant: Option<&Grant>,
    run_query: impl Fn(&dyn View, Option<UserNumber>) -> Result<T, ApplyError> + Sync,
) -> Result<T, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    if !injected_bug!("stale_read") {
        replica.linearize().await?;
    }
    let claims = match grant {
        Some(grant) => Some(claims(ctx, grant, ctx.cluster.now_ms())?),
        None => None,
    };
    let info = || replica.read_cached(|view| query::channel(view, channel)).ok()??;
    let owner = || info().map(|info| Flow::group(&info.app, &info.group));
    let result = replica.read_history(&owner, |view| {
        if query::channel(view, channel)?.is_none() {
            return Ok(Err(channel_unknown(channel)));
        }
        let refusal = match &claims {
            Some(claims) => read_refusal(view, channel, claims)?,
            None => None,
        };
        Ok(match refusal {
            Some(refusal) => Err(refusal),
            None => Ok(run_query(view, claims.as_ref().map(|claims| claims.number))?),
        })
    });
    result.await?
}

pub(super) fn channel_unknown(channel: ChannelNumber) -> Refusal {
    refused(
        Code::ChannelUnknown,
        format!("there is no channel with the number {channel} on this shard"),
    )
}

pub(super) fn wrong_epoch() -> Refusal {
    refused(Code::TargetUnknown, "the channel's log has a different epoch")
}

/// Applies consecutive outbox records, up to the first one that is not accepted.
///
/// The records are pipelined: each is a command of its own, and group commit lets them share an append. The state machine accepts only
/// the next number, so those behind a refused or overtaken record have no effect and are sent again.
pub(super) async fn deliver_batch(
    ctx: &Context,
    shard: ShardId,
    source: ShardId,
    records: &[(u64, Bytes)],
) -> ReplyResult {
    let mut replies = FuturesOrdered::new();
    for (number, delivery) in records.iter().take(OUTBOX_BATCH) {
        replies.push_back(deliver(ctx, shard, source, *number, delivery));
    }
    let mut count = 0;
    while let Some(reply) = replies.next().await {
        match reply {
            Ok(Reply::Done) => count += 1,
            other if count == 0 => return other,
            _ => break,
        }
    }
    Ok(Reply::Delivered { count })
}

/// Applies an outbox record from another shard.
pub(super) async fn deliver(
    ctx: &Context,
    shard: ShardId,
    source: ShardId,
    number: u64,
    delivery: &Bytes,
) -> ReplyResult {
    let replica = ctx.cluster.replica_even_if_closed(shard)?;
    // Shards rise independently. Logging the record at a lower level than the source's would drop its newer fields.
    let level = replica.level()?;
    let behind = || {
        let text = format!("shard {shard} has not reached the cluster version of shard {source} yet");
        refused(Code::Unavailable, text)
    };
    if Delivery::split(delivery).is_ok_and(|(needed, _)| needed > level) {
        return Err(behind());
    }
    let mut delivery = Delivery::decode(delivery).map_err(|error| {
        refused(
            Code::Internal,
            format!("the outbox record cannot be decoded: {error}"),
        )
    })?;
    if matches!(delivery, Delivery::Roster(_)) && !level.caps_groups() {
        return Err(behind());
    }
    if let Delivery::OpenChannel { epoch, .. } = &mut delivery
        && let Some(incarnation) = super::incarnation::current(ctx)?
    {
        *epoch = incarnation.offset_epoch(*epoch);
    }
    if let Delivery::Quoted { at_ms, .. } = &mut delivery {
        // `at_ms` advances the timestamps of this shard's logs. Cap it, so that a source with a fast clock cannot push them ahead.
        *at_ms = ctx.cluster.now_ms().min(*at_ms);
    }
    let queues_scan = matches!(
        delivery,
        Delivery::DeleteMessages(_) | Delivery::DeleteMessagesBy(..)
    );
    let command = match replica.plane() {
        Plane::Message => Command::Message(MessageCommand::Deliver {
            source,
            number,
            delivery,
        }),
        Plane::Session => Command::Session(SessionCommand::Deliver {
            source,
            number,
            delivery,
        }),
        plane => {
            let text = format!("shard {shard} is of plane {plane:?}, which accepts no outbox records");
            return Err(refused(Code::InvalidField, text));
        }
    };
    match extract(replica.propose(command).await?)? {
        reply::Delivered::Applied => {
            if queues_scan {
                replica.scan_queued().notify_one();
            }
            Ok(Reply::Done)
        }
        reply::Delivered::OutOfOrder { expected } => Ok(Reply::DeliverFrom { expected }),
    }
}
