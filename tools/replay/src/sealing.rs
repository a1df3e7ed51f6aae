//! `--sealing`: the core nodes seal every message at once, so that changes, retries and reads hit their segments.
//!
//! The senders pause halfway until sealing has settled. At the end, messages from all over the trace are sent again.

use std::time::Duration;

use serde::Serialize;
use throng_client::Client;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::{Error, senders};

/// The messages that are sent again, at most.
const RETRIES_MAX: usize = 500;

/// For this long an idle sealer may overlook new messages.
const QUIET: Duration = Duration::from_millis(2_500);

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of `--sealing`. The nodes' counters are sums, each since that node's last start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct SealingReport {
    /// Sealed records that were changed or deleted.
    pub sealed_changes: u64,
    /// Blocks that were read from segments.
    pub sealed_block_reads: u64,
    /// Sealed messages that were sent again.
    pub sealed_retries: u64,
    /// Those that were not acked as a repeat at their first position.
    pub sealed_retries_wrong: u64,
}

impl SealingReport {
    /// The line of the text report.
    pub fn line(&self) -> String {
        format!(
            "sealing: {} sealed records changed, {} blocks read, {} of {} retries wrong",
            self.sealed_changes, self.sealed_block_reads, self.sealed_retries_wrong, self.sealed_retries
        )
    }

    /// Fails unless changes, reads and retries have all hit sealed messages, and every retry was recognised.
    pub fn failure(&self) -> Option<String> {
        let hits = [self.sealed_changes, self.sealed_block_reads, self.sealed_retries];
        (hits.contains(&0) || self.sealed_retries_wrong > 0).then(|| self.line())
    }
}

/// The metrics of all core nodes.
pub struct Scrape(String);

impl Scrape {
    async fn take(context: &Context) -> Option<Self> {
        let mut text = String::new();
        for node in context
            .host
            .nodes()
            .ok()?
            .iter()
            .filter(|node| node.core.is_some())
        {
            let mut stream = TcpStream::connect(node.observe.as_deref()?).await.ok()?;
            let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
            stream.write_all(request).await.ok()?;
            let start = text.len();
            stream.read_to_string(&mut text).await.ok()?;
            // A starting node has only a few metrics.
            text[start..].find("\nthrong_core_sealing_shards ")?;
        }
        Some(Self(text))
    }

    fn is_settled(&self) -> bool {
        self.sum("throng_core_segment_bytes") > 0 && self.sum("throng_core_sealing_shards") == 0
    }

    fn sum(&self, name: &str) -> u64 {
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<u64>().ok();
        self.0.lines().filter_map(value).sum()
    }
}

/// Waits until there are segments, and no core node has had anything to seal for `quiet`.
pub async fn settle(context: &Context, quiet: Duration) -> Result<Scrape, Error> {
    let deadline = Instant::now() + context.timeout;
    let mut idle_since = None;
    while Instant::now() < deadline {
        let scrape = timeout(SCRAPE_TIMEOUT, Scrape::take(context)).await;
        match scrape.ok().flatten().filter(Scrape::is_settled) {
            Some(scrape) if idle_since.get_or_insert_with(Instant::now).elapsed() >= quiet => {
                return Ok(scrape);
            }
            Some(_) => {}
            None => idle_since = None,
        }
        sleep(POLL_INTERVAL).await;
    }
    let message = format!("sealing has not settled within {} s", context.timeout.as_secs());
    let logs = context.host.log_dir().display().to_string();
    Err(Error::new(message, logs, "check the core nodes' logs"))
}

/// Retries sealed messages, and reads the counters; `None` without `--sealing`.
pub async fn check(context: &Context) -> Result<Option<SealingReport>, Error> {
    if !context.is_sealing {
        return Ok(None);
    }
    settle(context, QUIET).await?;
    let mut report = SealingReport::default();
    let messages = context.trace.lines.len();
    for index in (0..messages).step_by(messages.div_ceil(RETRIES_MAX)) {
        if let (Some(first), Some((client, None))) = (context.ack(index), context.sender(index)) {
            report.sealed_retries += 1;
            report.sealed_retries_wrong += u64::from(!is_repeat(context, client, index, first.seq).await);
        }
    }
    let scrape = settle(context, Duration::ZERO).await?;
    report.sealed_changes = scrape.sum("throng_core_sealed_changes_total");
    report.sealed_block_reads = scrape.sum("throng_core_segment_block_reads_total");
    Ok(Some(report))
}

async fn is_repeat(context: &Context, client: &Client, index: usize, seq: u64) -> bool {
    let ack = senders::send_as(context, client, None, index).await;
    let is_repeat = ack.as_ref().is_ok_and(|ack| ack.repeat && ack.seq.0 == seq);
    if !is_repeat {
        tracing::error!(
            n = context.trace.lines[index].n,
            seq,
            ?ack,
            "a retry was not recognised"
        );
    }
    is_repeat
}
