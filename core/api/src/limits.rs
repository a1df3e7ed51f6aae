//! Limits and timeouts of the Server API, with their reasons.

use std::time::Duration;

use throng_protocol::fair::Bounds;

/// Maximum request body: 128 KiB of text, where JSON may escape each byte as six.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;

/// Read buffer per connection, which also bounds the request head. It fills before authentication.
pub const BUFFER_BYTES: usize = 32 * 1024;

/// Maximum authenticated calls in flight. One group gets half of them for one class of calls.
pub const CALLS_MAX: usize = 2_048;

/// The largest adaptive limit of concurrent calls, and the queue before it. The reserve admits 16 calls of a group without a backlog.
pub const CALL_QUEUE: Bounds = Bounds {
    capacity: CALLS_MAX / 2,
    reserve: 128,
    backlog: CALLS_MAX,
};

/// The longest wait in that queue. A refusal costs a third of a call and frees a connection for the next one, so it comes late.
pub const CALL_QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum concurrent connections; further ones wait in the accept queue. Calls cannot occupy them all.
pub const CONNECTIONS_MAX: usize = CALLS_MAX + 256;

/// Keep-alive is suspended while at most one connection slot in this many is free.
pub const RESERVED_CONNECTIONS_DIVISOR: usize = 16;

/// Meanwhile, how often each connection is checked, and how long it must have been idle to be closed.
pub const SATURATION_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// TLS handshake timeout: two round trips plus a margin. Bounds how long a silent client holds a connection
/// slot.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a response may wait for the client to read it.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long input is drained after the last response (lingering close). A client that reads has closed by
/// then.
pub const LINGER: Duration = Duration::from_secs(2);

/// Maximum bytes drained by a lingering close: several maximum bodies, to cover an oversized request.
pub const LINGER_BYTES_MAX: usize = 8 * BODY_BYTES_MAX;

/// Timeout for a request head, including idle time between requests.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout from request head to response. A cluster without a leader returns an error within 10 s.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A signal for several shards first goes to one of them, which charges the rate limits. If that shard has not responded after this
/// delay, the next one is tried too (a hedged request). A shard with a leader responds far sooner.
pub const SIGNAL_HEDGE_DELAY: Duration = Duration::from_secs(1);

/// Grace period for in-flight requests at shutdown. The node drains concurrently, within three seconds.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Maximum concurrent user number lookups, or profile updates, per request.
pub const LOOKUP_CONCURRENCY: usize = 32;

/// Maximum profiles per request: full ones take 240 KB, which fits into a body even if JSON escapes them to four times that.
pub const PROFILE_BATCH_MAX: usize = 100;

/// Default token lifetime: an hour.
pub const TOKEN_SECONDS: u64 = 3_600;

/// Maximum token lifetime that edges accept: a day (SPEC.md, 3).
pub const TOKEN_SECONDS_MAX: u64 = 24 * 3_600;

/// Maximum duration of a mute, a timed ban or a temporary notification level: ten years, so that a wrong unit is caught.
pub const MUTE_SECONDS_MAX: u64 = 10 * 365 * 24 * 3_600;

/// The `Retry-After` of retryable errors, in seconds.
pub const RETRY_AFTER_S: u64 = 1;

/// How long the response to an erasure waits until the user is revoked, which usually takes 1.3 s. It leaves time for an election.
pub const ERASURE_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the erasure job's status is read during [`ERASURE_TIMEOUT`].
pub const ERASURE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum time that a sign-out waits for the shard leader's clock to reach the next second: one second, plus one for clock skew.
pub const SIGN_OUT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum channels listed with a user's unread counts: at most 250 KB.
pub const UNREAD_LISTED_MAX: usize = 1_000;

/// Maximum pages of a log that one request for messages without changes reads: about 3,000 entries.
pub const HISTORY_SCAN_PAGES_MAX: usize = 10;

/// How long a presence query waits for a session shard before its users' state is `unknown`. A later state would be outdated.
pub const PRESENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The smallest number accepted as Unix milliseconds, in 2001. A smaller one is probably in seconds.
pub const UNIX_MS_MIN: u64 = 1_000_000_000_000;

/// The longest long poll of events; it is below the idle timeout of common proxies.
pub const EVENTS_WAIT_MAX: Duration = Duration::from_secs(30);

/// The maximum number of events in a webhook request, and the default size of a page of events.
pub const EVENTS_BATCH_MAX: u32 = 100;

/// The maximum size of the events in one page or webhook request. Leaves room for the envelope within 1 MiB.
pub const EVENTS_BYTES_MAX: usize = 1024 * 1024 - 1024;

/// How long a read of events waits for a shard before it counts as missing: longer than an election.
pub const EVENTS_SHARD_TIMEOUT: Duration = Duration::from_secs(3);

/// The first pause between two polls of idle shards. It doubles.
pub const EVENTS_POLL_MIN: Duration = Duration::from_millis(25);

/// The longest such pause, which is the latency of the first event after a silence.
pub const EVENTS_POLL_MAX: Duration = Duration::from_millis(500);

/// How long enabling events waits for the leaders of all shards to apply the setting. They usually take one heartbeat.
pub const EVENTS_ENABLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of groups in an event filter, which is sent with every poll.
pub const FILTER_GROUPS_MAX: usize = 100;

/// The maximum length of a webhook's URL. Common servers and proxies accept this length.
pub const WEBHOOK_URL_BYTES_MAX: usize = 2_048;

/// How long a receiver may take to respond. Standard Webhooks recommends 15 to 30 s.
pub const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(15);

/// The longest call of a pre-send hook. The node applies the hook's own timeout, which does not count the wait behind earlier calls.
pub const HOOK_CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause after a webhook's first failure. It doubles.
pub const WEBHOOK_BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The longest pause between two attempts, also with `Retry-After`.
pub const WEBHOOK_BACKOFF_MAX: Duration = Duration::from_secs(300);

/// How often a node looks for webhooks to start or stop. It reads only its own replicas.
pub const WEBHOOK_DISCOVERY_INTERVAL: Duration = Duration::from_millis(500);

/// The default time for which the previous secret still signs requests after a rotation, so that the new one can be deployed.
pub const ROTATION_OVERLAP_S: u64 = 24 * 3_600;

/// The longest overlap of two secrets.
pub const ROTATION_OVERLAP_S_MAX: u64 = 30 * 24 * 3_600;

/// The longest time for which reports keep their evidence, in seconds: a year. A larger value is probably in milliseconds.
pub(crate) const EVIDENCE_SECONDS_MAX: u32 = 365 * 24 * 60 * 60;
