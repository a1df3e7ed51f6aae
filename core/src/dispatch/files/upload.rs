//! Uploads: the first request records a file, and a repeat checks whether its object has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::files::SignedUpload;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ClientMessageId};
use throng_protocol::model::inline_type;
use throng_protocol::rate_limit::{Kind, upload_cost};
use throng_state::command::{Command, MessageCommand};
use throng_state::files::{self, FileCommand, Upload};
use throng_transport::work;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{call, settings, shed, sign, store, unavailable};
use crate::cluster::rate_limits::{AdmissionRequest, Outcome};
use crate::dispatch::Context;
use crate::limits::{FILE_CALL_TIMEOUT, FILE_CHECK_TIMEOUT, FILE_CHECKS_MAX};
use crate::refusal::{denied, refused};
use crate::reply::done;
use crate::shard::replica::Replica;

/// A call for the size of an object.
type Check = Shared<BoxFuture<'static, Result<Option<u64>, String>>>;

/// The checks whose results no request has read yet, by key. A check outlives the attempt that started it, and a later attempt collects its
/// result, because a distant store takes longer than an edge waits.
pub(super) type Checks = Mutex<BTreeMap<String, (Instant, Check)>>;

/// The URL for an upload; `None` once it is stored.
pub(super) async fn prepare(
    ctx: &Context,
    replica: &Replica,
    upload: &Upload,
) -> Result<Option<SignedUpload>, Refusal> {
    let admission = AdmissionRequest {
        cost: upload_cost(upload.size),
        ..AdmissionRequest::granted(&upload.claims, None, Kind::UploadBytes)
    };
    // A retry waits for the earlier attempt, and so finds its record and is not charged.
    let attempt = ctx
        .attempts
        .begin(&admission, ClientMessageId(upload.id.0))
        .await?;
    replica.linearize().await?;
    // Access comes first: any other refusal would reveal that a private channel exists.
    let dry_run = replica.read(|view| files::forecast_upload(view, upload)).await?;
    let is_stored = dry_run.map_err(denied)?;
    let store = store(ctx)?;
    let settings = settings(ctx);
    let size = upload.size;
    if settings.read_only {
        return Err(refused(Code::NotSupported, "the file store is read-only"));
    }
    if size > settings.bytes_max {
        let text = format!("the file has {size} bytes; the limit is {}", settings.bytes_max);
        return Err(refused(Code::MessageTooLarge, text));
    }
    let key = upload.file().object(replica.shard());
    let counters = &ctx.cluster.counters().files;
    match is_stored {
        Some(true) => return Ok(None),
        Some(false) => {
            // Repeats must not queue behind the store: an edge that gets no answer in time forgets the shard's leader.
            drop(attempt);
            if let Some(actual_size) = work::external(object_size(ctx, &upload.claims.app, &key)).await? {
                // A recovery has lost the record of this object, and no `PUT` can replace it.
                if actual_size != size {
                    let text = "the store has a file of another size with this id; use a new id";
                    return Err(refused(Code::IdempotencyConflict, text));
                }
                commit(replica, FileCommand::Stored(upload.clone())).await?;
                counters.uploads.inc();
                counters.upload_bytes.inc_by(size);
                return Ok(None);
            }
        }
        None => {
            let ticket = ctx.cluster.rate_limits.admit(&admission)?;
            let result = commit(replica, FileCommand::Record(upload.clone())).await;
            ticket.settle(result.as_ref().err().map_or(Outcome::Done, Outcome::from_refusal));
            result?;
            drop(attempt);
        }
    }
    let media_type = inline_type(&upload.media_type).unwrap_or("application/octet-stream");
    let signing = store.sign_upload(&key, size, media_type, settings.url_lifetime_s);
    sign(ctx, signing).await.map(Some)
}

pub(super) async fn commit(replica: &Replica, command: FileCommand) -> Result<(), Refusal> {
    let command = Command::Message(MessageCommand::Files(command));
    done(replica.propose(command).await?)
}

/// The size of an object, if the store responds in time.
async fn object_size(ctx: &Context, app: &AppId, key: &str) -> Result<Option<u64>, Refusal> {
    let slow = || refused(Code::Unavailable, "the file store has not responded yet");
    let check = {
        let mut checks = ctx.files.checks.lock();
        checks.retain(|_, (started, _)| started.elapsed() < FILE_CALL_TIMEOUT);
        if !checks.contains_key(key) && checks.len() < FILE_CHECKS_MAX {
            let store = Arc::clone(store(ctx)?);
            let counters = ctx.cluster.counters().files.clone();
            let object = key.to_owned();
            let check = async move { call(&counters, store.size(&object)).await };
            let check = check.boxed().shared();
            // The task holds no part of the node, so a shutdown need not wait for it.
            tokio::spawn(check.clone());
            checks.insert(key.to_owned(), (Instant::now(), check));
        }
        let is_stuck = |(started, check): &(Instant, Check)| {
            check
                .peek()
                .map_or_else(|| started.elapsed() >= FILE_CHECK_TIMEOUT, Result::is_err)
        };
        match checks.get(key) {
            Some((_, check)) => check.clone(),
            None if checks.values().any(is_stuck) => return Err(shed(ctx, Some(app))),
            // A burst, for which a healthy store has room in a moment.
            None => return Err(slow()),
        }
    };
    let deadline = Instant::now() + FILE_CHECK_TIMEOUT;
    let size = timeout_at(deadline, check).await.map_err(|_| slow())?;
    if size.is_err() {
        // Otherwise the retries against a store that fails at once would occupy the node's CPU.
        sleep_until(deadline).await;
    }
    ctx.files.checks.lock().remove(key);
    size.map_err(unavailable)
}
