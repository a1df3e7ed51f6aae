//! Limits and timeouts of the Server API, with their reasons.

use std::time::Duration;

/// Maximum request body: 128 KiB of text, where JSON may escape each byte as six.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;

/// Read buffer per connection, which also bounds the request head. It fills before authentication.
pub const BUFFER_BYTES: usize = 32 * 1024;

/// Maximum concurrent connections; further ones wait in the accept queue. Back ends are few and reuse
/// connections.
pub const CONNECTIONS_MAX: usize = 1_024;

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

/// How long a signal for several shards waits for one of them to charge it before it also asks the next: far more than a shard with
/// a leader takes.
pub const SIGNAL_HEDGE_DELAY: Duration = Duration::from_secs(1);

/// Grace period for in-flight requests at shutdown. The node drains concurrently, within three seconds.
pub const GOODBYE: Duration = Duration::from_secs(2);

/// Maximum concurrent user number lookups, or profile updates, per request.
pub const LOOKUPS_AT_ONCE: usize = 32;

/// Maximum profiles per request: full ones take 240 KB, which fits into a body even if JSON escapes them to four times that.
pub const PROFILE_BATCH_MAX: usize = 100;

/// Default token lifetime: an hour.
pub const TOKEN_SECONDS: u64 = 3_600;

/// Maximum token lifetime that edges accept: a day (SPEC.md, 3).
pub const TOKEN_SECONDS_MAX: u64 = 24 * 3_600;

/// Maximum duration of a mute or a temporary notification level: ten years, so that a wrong unit is caught.
pub const MUTE_SECONDS_MAX: u64 = 10 * 365 * 24 * 3_600;

/// The `Retry-After` of retryable errors, in seconds.
pub const RETRY_AFTER_S: u64 = 1;

/// How long the response to an erasure waits until the user is revoked, which usually takes 1.3 s. It leaves time for an election.
pub const ERASURE_WAIT: Duration = Duration::from_secs(5);

/// How often the job's status is read meanwhile.
pub const ERASURE_POLL: Duration = Duration::from_millis(100);

/// The longest that a sign-out waits for the next second by the shard leader's clock: that second, and as much for clock skew.
pub const SIGN_OUT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum channels listed with a user's unread counts: at most 250 KB.
pub const UNREAD_LISTED_MAX: usize = 1_000;

/// How long a presence query waits for a session shard before its users' state is `unknown`. A later state would be outdated.
pub const PRESENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The smallest number accepted as Unix milliseconds, in 2001. A smaller one is probably in seconds.
pub const UNIX_MS_MIN: u64 = 1_000_000_000_000;
