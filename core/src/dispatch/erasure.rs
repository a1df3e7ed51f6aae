//! Requests of user erasure: jobs and notices on the meta shard, and steps on the other shards.

pub(crate) mod coordinator;

use bytes::Bytes;
use throng_protocol::cluster::{ErasureReply, ErasureRequest, Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::placement::META_SHARD;
use throng_state::command::{Command, MetaCommand};
use throng_state::erasure::{self, JobCommand};
use throng_state::{Effect, Reply as StateReply, query};

use super::Context;
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, request: ErasureRequest) -> ReplyResult {
    let reply = match request {
        ErasureRequest::Begin {
            app,
            user,
            number,
            messages,
        } => {
            let meta = ctx.cluster.replica(META_SHARD)?;
            meta.linearize().await?;
            require_support(&meta)?;
            let begin = JobCommand::Begin {
                app: app.clone(),
                user: user.clone(),
                number,
                messages,
                proposed_ms: ctx.cluster.now_ms(),
            };
            propose_unless_noop(&meta, Command::Meta(MetaCommand::Erasure(begin))).await?;
            status(&meta, &app, &user).await?
        }
        ErasureRequest::Status { app, user } => {
            let meta = ctx.cluster.replica(META_SHARD)?;
            meta.linearize().await?;
            require_support(&meta)?;
            status(&meta, &app, &user).await?
        }
        ErasureRequest::Notices { after } => notices(ctx, after).await?,
        ErasureRequest::Step { shard, command } => step(ctx, shard, &command).await?,
        ErasureRequest::LogReleased { shard } => log_released(ctx, shard).await?,
    };
    Ok(Reply::Erasure(reply))
}

/// Whether a replica has the tombstone of a user.
pub(super) fn is_erased(replica: &Replica, number: UserNumber) -> Result<bool, Refusal> {
    Ok(replica.level()?.erases_users() && replica.read_blocking(|view| erasure::is_erased(view, number))?)
}

/// Refuses a request under the number of an erased user: state under the name may belong to a new user by now.
pub(super) fn refuse_erased(replica: &Replica, number: UserNumber) -> Result<(), Refusal> {
    match is_erased(replica, number)? {
        true => Err(refused(Code::Forbidden, "the user was erased")),
        false => Ok(()),
    }
}

fn require_support(meta: &Replica) -> Result<(), Refusal> {
    let level = meta.level()?;
    if level.erases_users() {
        return Ok(());
    }
    let text = format!(
        "erasing users needs cluster version 3, and this cluster is at {level}; upgrade all nodes, then run `throng ctl upgrade finish`"
    );
    Err(refused(Code::Forbidden, text))
}

async fn status(meta: &Replica, app: &AppId, user: &UserId) -> Result<ErasureReply, Refusal> {
    let status = meta.read(|view| query::erasure_status(view, app, user)).await?;
    let unknown = || {
        refused(
            Code::TargetUnknown,
            format!("no erasure of user {user} was requested"),
        )
    };
    status.map(ErasureReply::Status).ok_or_else(unknown)
}

async fn notices(ctx: &Context, after: u64) -> Result<ErasureReply, Refusal> {
    let meta = ctx.cluster.replica(META_SHARD)?;
    let read = || meta.read(|view| query::erasure_notices(view, after));
    let notices = read().await?;
    if notices.last >= after {
        return Ok(ErasureReply::Notices(notices));
    }
    // Either this replica lags, or the cluster was recovered; only the leader can distinguish the two.
    meta.linearize().await?;
    read().await.map(ErasureReply::Notices)
}

async fn log_released(ctx: &Context, shard: ShardId) -> Result<ErasureReply, Refusal> {
    let replica = ctx.cluster.replica(shard)?;
    replica.linearize().await?;
    if !ctx.backups.is_empty() {
        return Err(refused(Code::Unavailable, "a backup is being gathered"));
    }
    match replica.handle().holds_log() {
        true => Err(refused(
            Code::Unavailable,
            "the log is held for a replica that is being refilled",
        )),
        false => Ok(ErasureReply::Step(None)),
    }
}

async fn step(ctx: &Context, shard: ShardId, command: &Bytes) -> Result<ErasureReply, Refusal> {
    let (Ok(Command::Erase(mut step)), false) = (Command::decode(command), shard == META_SHARD) else {
        return Err(refused(Code::Internal, "not a step of an erasure"));
    };
    let replica = ctx.cluster.replica(shard)?;
    replica.linearize().await?;
    // `proposed_ms` advances the timestamps of this shard's logs, so it must come from this leader's clock.
    step.proposed_ms = ctx.cluster.now_ms();
    let reply::Erased(next) = extract(propose_unless_noop(&replica, Command::Erase(step)).await?)?;
    Ok(ErasureReply::Step(next))
}

/// Proposes a command only if a dry run on the linearized state has effects. Most of a scan finds nothing and so costs no log entry, and
/// a repeated request does not write the erased name to the log again.
pub(super) async fn propose_unless_noop(replica: &Replica, command: Command) -> Result<StateReply, Refusal> {
    let encoded = replica.encode(&command)?;
    match reply_if_noop(replica, &command).await? {
        Some(StateReply::Refused { code, text }) => Err(refused(code, text)),
        Some(reply) => Ok(reply),
        None => replica.commit(encoded).await,
    }
}

/// A dry run on the applied state: the command's reply, if it would be refused or change nothing.
pub(super) async fn reply_if_noop(
    replica: &Replica,
    command: &Command,
) -> Result<Option<StateReply>, Refusal> {
    let effects = replica.dry_run(command.encode(replica.level()?)).await?;
    let [Effect::Reply(reply)] = &effects[..] else {
        return Ok(None);
    };
    let reply = StateReply::decode(reply).map_err(|error| refused(Code::Internal, error.to_string()))?;
    Ok(Some(reply))
}
