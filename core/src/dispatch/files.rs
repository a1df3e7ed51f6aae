//! Attachments on their message shard: uploads, download URLs and deletion. Only the object store sees their bytes.

pub(crate) mod deletion;
mod upload;
mod verify;

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use throng_protocol::cluster::files::{FileStore, FilesReply, FilesRequest, SignedUrls, StoreCall};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, Reply, ReplyResult, Requester};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, Position, ShardId};
use throng_protocol::model::Attachment;
use throng_protocol::placement::Plane;
use throng_state::files::{self, NamedFile, Upload};
use throng_transport::overload::Queue;
use throng_transport::{RetryPacer, work};
use tokio::time::{Instant, timeout};

use super::authorization::{claims, writer};
use super::message::{self, ShardChannel};
use super::{Context, file_ownership, upgrade};
use crate::counters::FileCounters;
use crate::limits::{FILE_CALL_TIMEOUT, FILE_CHECKS_MAX, FILE_SIGNATURES_MAX};
use crate::refusal::{denied, overloaded, refused};
use crate::settings::FileSettings;
use crate::shard::replica::Replica;

/// A node's access to the object store.
#[derive(Debug, Default)]
pub(crate) struct Files {
    /// Set by the process that runs the node.
    pub store: OnceLock<Arc<dyn FileStore>>,
    checks: upload::Checks,
    /// Each pending signature holds a clone.
    signing: Arc<()>,
    retries: Mutex<RetryPacer>,
}

pub(super) async fn execute(ctx: &Context, request: FilesRequest) -> ReplyResult {
    let reply = match request {
        FilesRequest::Upload {
            shard,
            channel,
            by: actor,
            id,
            size,
            media_type,
        } => {
            let replica = led_replica(ctx, shard)?;
            let proposed_ms = ctx.cluster.now_ms();
            let upload = Upload {
                channel,
                claims: writer(ctx, actor, proposed_ms)?,
                id,
                size,
                media_type,
                proposed_ms,
            };
            FilesReply::Upload(upload::prepare(ctx, &replica, &upload).await?)
        }
        FilesRequest::Urls {
            shard,
            channel,
            by: actor,
            position,
            reported: true,
        } => FilesReply::Urls(report_urls(ctx, ShardChannel { shard, channel }, actor, position).await?),
        FilesRequest::Urls {
            shard,
            channel,
            by: actor,
            position,
            reported: false,
        } => FilesReply::Urls(urls(ctx, ShardChannel { shard, channel }, &actor, position).await?),
        FilesRequest::Verify { shard, after } => {
            let replica = led_replica(ctx, shard)?;
            FilesReply::Verify(verify::range(ctx, &replica, &after).await?)
        }
        FilesRequest::Probe { origins } => {
            // A probe makes many calls, each with the store's own deadline.
            let problems = store(ctx)?.probe(&origins).await;
            FilesReply::Probe(problems.unwrap_or_else(|error| vec![error]))
        }
        FilesRequest::Ownership { claim } => return file_ownership::execute(ctx, claim).await,
        FilesRequest::Erasing { shard, users } => {
            let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
            replica.linearize().await?;
            FilesReply::Erasing(replica.read(|view| files::pending_erasures(view, &users)).await?)
        }
    };
    Ok(Reply::Files(Box::new(reply)))
}

/// Refuses attachments that the shard would drop, and cleans their names.
pub(super) fn prepare_attachments(
    ctx: &Context,
    replica: &Replica,
    attachments: &mut [Attachment],
) -> Result<(), Refusal> {
    if !attachments.is_empty() {
        upgrade::require(ctx, replica, Feature::FILES)?;
    }
    attachments.iter_mut().for_each(Attachment::clean_name);
    Ok(())
}

async fn urls(
    ctx: &Context,
    log: ShardChannel,
    actor: &Requester,
    position: Position,
) -> Result<SignedUrls, Refusal> {
    led_replica(ctx, log.shard)?;
    ctx.cluster.counters().files.url_requests.inc();
    let reader = match actor {
        Requester::Member(grant) => Some(claims(ctx, grant, ctx.cluster.now_ms())?),
        Requester::App { .. } => None,
    };
    // The query checks the claims.
    let attachments = message::read(ctx, log, None, |view, _| {
        files::of_message(view, log.channel, position, reader.as_ref())
    });
    let attachments = attachments.await?.map_err(denied)?;
    sign_downloads(ctx, log.shard, &attachments).await
}

async fn report_urls(
    ctx: &Context,
    log: ShardChannel,
    actor: Requester,
    position: Position,
) -> Result<SignedUrls, Refusal> {
    led_replica(ctx, log.shard)?;
    ctx.cluster.counters().files.url_requests.inc();
    let claims = writer(ctx, actor, ctx.cluster.now_ms())?;
    // The query checks the claims.
    let attachments = message::read(ctx, log, None, |view, _| {
        throng_state::query::report_files(view, log.channel, position, &claims)
    });
    sign_downloads(ctx, log.shard, &attachments.await?.map_err(denied)?).await
}

pub(super) async fn sign_downloads(
    ctx: &Context,
    shard: ShardId,
    attachments: &[NamedFile],
) -> Result<SignedUrls, Refusal> {
    let lifetime_s = settings(ctx).url_lifetime_s;
    let mut urls = Vec::new();
    for attachment in attachments {
        let key = attachment.file.object(shard);
        let signing = store(ctx)?.sign_download(&key, &attachment.media_type, &attachment.name, lifetime_s);
        urls.push((attachment.file.id, sign(ctx, signing).await?));
    }
    Ok(SignedUrls {
        urls,
        expires_in_ms: lifetime_s.saturating_mul(1_000),
    })
}

fn led_replica(ctx: &Context, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::FILES)?;
    Ok(replica)
}

fn settings(ctx: &Context) -> FileSettings {
    ctx.cluster.settings().borrow().files.clone()
}

fn store(ctx: &Context) -> Result<&Arc<dyn FileStore>, Refusal> {
    ctx.files.store.get().ok_or_else(|| {
        let settings = settings(ctx);
        match settings.url.is_some() || settings.directory.is_some() {
            true => refused(Code::Unavailable, "the node has not opened its file store yet"),
            false => refused(Code::NotSupported, "attachments need the setting `files.url`"),
        }
    })
}

/// Waits for a signature, which takes time only while the store's credentials are being fetched.
async fn sign<T>(ctx: &Context, signing: StoreCall<'_, T>) -> Result<T, Refusal> {
    if Arc::strong_count(&ctx.files.signing) > FILE_SIGNATURES_MAX {
        return Err(shed(ctx, None));
    }
    let _pending = Arc::clone(&ctx.files.signing);
    let signed = work::external(with_timeout(&ctx.cluster.counters().files, signing));
    signed.await.map_err(unavailable)
}

/// Refuses a request for which a slow store has no room. Retries are paced for calls that run until their timeout.
fn shed(ctx: &Context, app: Option<&AppId>) -> Refusal {
    ctx.cluster.counters().overloads.record(Queue::FileStore, app);
    let rate = FILE_CHECKS_MAX as f64 / FILE_CALL_TIMEOUT.as_secs_f64();
    let delay = ctx.files.retries.lock().refuse(1, rate, Instant::now());
    overloaded("too many requests are waiting for the file store", delay)
}

/// Calls the store. Unlike a signature, which is computed locally, a success shows that the store works.
async fn call<T>(counters: &FileCounters, pending: StoreCall<'_, T>) -> Result<T, String> {
    let result = with_timeout(counters, pending).await;
    result.inspect(|_| counters.store_health.succeed())
}

/// Limits the duration of a call to the store, and counts its failure.
async fn with_timeout<T>(counters: &FileCounters, pending: StoreCall<'_, T>) -> Result<T, String> {
    let result = timeout(FILE_CALL_TIMEOUT, pending).await;
    let result = result.unwrap_or_else(|_| Err(format!("no response within {FILE_CALL_TIMEOUT:?}")));
    if let Err(error) = &result {
        counters.store_errors.inc();
        if counters.store_health.fail() {
            tracing::warn!(
                error = error.as_str(),
                "the file store is failing; test it with `throng ctl files verify`"
            );
        }
    }
    result
}

/// The refusal for clients and back ends, who must not see the store's addresses in `error`.
fn unavailable(error: String) -> Refusal {
    tracing::debug!(error = error.as_str(), "a call to the file store failed");
    refused(Code::Unavailable, "the file store is unavailable")
}
