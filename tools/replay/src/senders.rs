//! Sends the messages of the trace, each as its own user.
//!
//! Sends start in trace order, within a bounded window. A message waits for the ack of its sender's previous message in the same
//! channel, of the message that it quotes, and of the root of its thread.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use indicatif::ProgressBar;
use throng_client::{Ack, Client, ClientMessageId, Code, OutgoingMessage, SendError};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::audit::AckRecord;
use super::context::Context;
use super::members::Member;
use super::record::{Record, SendLine, now_us};
use crate::{Error, sealing, threads};

/// The maximum number of messages in flight: enough to fill every shard's group commit, but few enough that a fault does not hit thousands.
const WINDOW: usize = 512;

/// Sends the whole trace, and returns the latencies from first attempt to ack in microseconds.
pub async fn run(
    context: Arc<Context>,
    record: Option<Arc<Record>>,
    rate: Option<u32>,
    bar: ProgressBar,
) -> Result<Histogram<u64>, Error> {
    let window = Arc::new(Semaphore::new(WINDOW));
    let mut pace = rate.map(|rate| tokio::time::interval(Duration::from_secs(1) / rate.max(1)));
    let mut tasks = JoinSet::new();
    let mut times = histogram();
    for index in 0..context.trace.lines.len() {
        if let Some(pace) = &mut pace {
            pace.tick().await;
        }
        if context.is_sealing && index == context.trace.lines.len().div_ceil(2) {
            sealing::settle(&context, Duration::ZERO).await?;
        }
        context.gate.wait_for(index).await;
        context.kick_gate.wait_for(index).await;
        let Ok(permit) = window.clone().acquire_owned().await else {
            break;
        };
        let context = context.clone();
        let record = record.clone();
        let bar = bar.clone();
        tasks.spawn(async move {
            let mut outcome = send(&context, index, record.as_deref()).await;
            if context.changes.is_enabled()
                && outcome.is_ok()
                && let Err(error) = context
                    .changes
                    .after_message(&context, &context.owner, index)
                    .await
            {
                outcome = Err(error);
            }
            bar.inc(1);
            drop(permit);
            outcome
        });
        while let Some(done) = tasks.try_join_next() {
            record_latency(done, &mut times)?;
        }
    }
    while let Some(done) = tasks.join_next().await {
        record_latency(done, &mut times)?;
    }
    Ok(times)
}

/// A histogram of microseconds up to an hour.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 3_600_000_000, 3).expect("invariant: the bounds are constants that fit")
}

fn record_latency(
    done: Result<Result<Option<u64>, Error>, tokio::task::JoinError>,
    times: &mut Histogram<u64>,
) -> Result<(), Error> {
    let join_failed = |error: tokio::task::JoinError| {
        Error::new(
            format!("a sender task failed: {error}"),
            "replay",
            "report this as a bug",
        )
    };
    if let Some(latency) = done.map_err(join_failed)?? {
        times.saturating_record(latency.max(1));
    }
    Ok(())
}

/// Sends one message after its dependencies. Returns its latency in microseconds, or `None` if it was rejected or abandoned.
async fn send(context: &Context, index: usize, record: Option<&Record>) -> Result<Option<u64>, Error> {
    let trace = &context.trace;
    let dependencies = [trace.previous[index], trace.quoted[index], trace.root(index)];
    for earlier in dependencies.into_iter().flatten() {
        context.acked(earlier).await;
    }
    let Some(user) = context.offline.get(&context.trace.lines[index].u) else {
        return match context.sender(index) {
            Some((client, member)) => send_and_record(context, client, member, index, record).await,
            None => Ok(None),
        };
    };
    // If this fails, record the message as abandoned, so that the messages that depend on it do not wait forever.
    let client = user.acquire(&*context.host).await.inspect_err(|_| {
        context.complete(index, None);
    })?;
    let outcome = send_and_record(context, &client, None, index, record).await;
    user.release().await;
    outcome
}

async fn send_and_record(
    context: &Context,
    client: &Client,
    member: Option<&Arc<Member>>,
    index: usize,
    record: Option<&Record>,
) -> Result<Option<u64>, Error> {
    let line = &context.trace.lines[index];
    context.start(index);
    let ack = match send_as(context, client, member, index).await {
        Ok(ack) => ack,
        Err(error) => {
            let moderation = context.moderation.as_ref();
            if !moderation.is_some_and(|moderation| moderation.record_rejection(index, &error)) {
                tracing::error!(n = line.n, user = %line.u, channel = %line.ch, %error, "a send failed and was abandoned");
            }
            context.complete(index, None);
            return Ok(None);
        }
    };
    let latency = context.complete(
        index,
        Some(AckRecord {
            epoch: ack.epoch.0,
            seq: ack.seq.0,
            is_duplicate: ack.repeat,
        }),
    );
    if let Some(record) = record {
        record.send(&SendLine {
            client_id: line.n,
            client_id_str: line.n,
            sender: &line.u,
            ch: line.ch.as_str(),
            seq: ack.seq.0,
            ts: ack.ts.0,
            ts_str: ack.ts.0,
            id: &ack.id.to_string(),
            repeat: ack.repeat,
            t_us: now_us(),
        })?;
    }
    Ok(Some(latency))
}

/// Sends a message. If it is refused because its sender was kicked, it is retried with the same idempotency key after the rejoin.
pub async fn send_as(
    context: &Context,
    client: &Client,
    member: Option<&Arc<Member>>,
    index: usize,
) -> Result<Ack, SendError> {
    let id = ClientMessageId(context.trace.lines[index].n);
    loop {
        let mut draft = context.changes.draft(context, index);
        if context.scenario.is_uncounted(index) {
            draft = draft.uncounted();
        }
        if let Some(mentions) = context.push.as_ref().and_then(|push| push.mentions(index)) {
            draft = draft.mentioning(mentions);
        }
        let message = match &context.moderation {
            Some(moderation) => moderation.message(index, draft),
            None => OutgoingMessage::from(draft),
        };
        let attempt = match member {
            Some(member) => Some(member.try_send().await),
            None => None,
        };
        let sent = threads::send(context, client, index, message.id(id)).await;
        drop(attempt);
        match (sent, member) {
            (Err(error), Some(member)) if error.code == Some(Code::NotMember) => {
                member.await_sendable().await
            }
            (sent, _) => return sent,
        }
    }
}
