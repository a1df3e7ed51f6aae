//! History import on its message shard. It bypasses rate limits, moderation and blocks; `apply` does all checks.

use throng_protocol::cluster::import::{ImportLimits, ImportRequest, ImporterReply, ImporterRequest};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::placement::Plane;
use throng_state::command::{Command, ImportCommand, ManagementCommand, MessageCommand};
use throng_state::query;
use tokio::time::timeout;

use super::{Context, files, forward, upgrade};
use crate::limits::IMPORT_WAIT_MAX;
use crate::refusal::refused;
use crate::reply::{done, extract};

pub(super) async fn execute(ctx: &Context, mut request: ImportRequest) -> ReplyResult {
    let replica = ctx.cluster.replica_of(request.shard, Plane::Message)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::IMPORT)?;
    if request.reconciles() {
        upgrade::require(ctx, &replica, Feature::RECONCILIATION)?;
    }
    for message in &mut request.messages {
        files::prepare_attachments(ctx, &replica, &mut message.attachments)?;
    }
    // The log is FIFO. With one batch in it at a time, a live message waits for at most that one, however many channels are imported.
    let turn = async {
        let permit = replica.lock_import().await;
        // Old entries pass through LMDB, whose file would otherwise grow to the size of the import.
        replica.wait_for_sealer().await;
        permit
    };
    let permit = timeout(IMPORT_WAIT_MAX, turn).await;
    let _permit = permit.map_err(|_| {
        refused(
            Code::Overloaded,
            "the shard is busy with other imports, or with sealing them",
        )
    })?;
    let proposed_ms = ctx.cluster.now_ms();
    let command = MessageCommand::Import(Box::new(ImportCommand { request, proposed_ms }));
    extract(replica.propose(Command::Message(command)).await?).map(Reply::Import)
}

pub(super) async fn serve_importer(ctx: &Context, request: ImporterRequest) -> ReplyResult {
    let replica = ctx.cluster.replica(forward::shard_for(ctx, request.spec())?)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::RECONCILIATION)?;
    match request {
        ImporterRequest::Read { app, prefix, after } => {
            replica.linearize().await?;
            let page = replica.read(|view| query::import_records(view, &app, &prefix, after.as_ref()));
            Ok(ImporterReply::Records(page.await?).into())
        }
        ImporterRequest::Write { app, records } => {
            let command = ManagementCommand::WriteImportRecords { app, records };
            done(replica.propose(Command::Management(command)).await?).map(|()| Reply::Done)
        }
        ImporterRequest::Limits { .. } => {
            let files = ctx.cluster.settings().borrow().files.clone();
            let is_writable = (files.url.is_some() || files.directory.is_some()) && !files.read_only;
            let limits = ImportLimits {
                file_bytes: if is_writable { files.bytes_max } else { 0 },
                channels: ctx.group_limits().channels(),
            };
            Ok(ImporterReply::Limits(limits).into())
        }
    }
}
