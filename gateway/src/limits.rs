//! Limits and timeouts of an edge, with their reasons.

mod rtt;

use std::time::Duration;

use throng_protocol::cluster::{PAGE_READERS_MAX, PRESENCE_HEARTBEAT};
use throng_protocol::fair::Bounds;
use throng_protocol::rate::Rate;
use throng_transport::rpc::RPC_IN_FLIGHT_MAX;

use rtt::RttTimeout;

/// The deadline of a client request at the edge, including redirects and elections. Afterwards it is refused with `unavailable`
/// and the client retries; waiting longer would only hide the outage.
pub(crate) const REQUEST_BUDGET: Duration = Duration::from_millis(1_500);

/// The timeout of one attempt at one node, after which the call looks for another leader: a killed node never answers. A lost packet is
/// retransmitted within two round trips and takes a third; the fourth covers jitter and processing. The rest of
/// [`REQUEST_BUDGET`] suffices to try another node.
pub(crate) const ATTEMPT_TIMEOUT: RttTimeout = RttTimeout {
    min: Duration::from_millis(900),
    round_trips: 4,
    max: Duration::from_millis(1_200),
};

/// The queue of one window to a core node. The capacity is the largest window, which leaves an eighth of the lane's calls to the others.
/// Waiting requests hold only memory that their sessions already account for.
pub(crate) const LANE_QUEUE: Bounds = Bounds {
    capacity: RPC_IN_FLIGHT_MAX / 8 * 7,
    reserve: 64,
    backlog: 65_536,
};

/// A request costs one unit of that queue, and one more for each multiple of this size. A full lane then fits its stream's 8 MiB
/// flow control window.
pub(crate) const LANE_UNIT_BYTES: usize = 2 * 1024;

/// The maximum wait in [`LANE_QUEUE`]. It leaves time for the shortest [`ATTEMPT_TIMEOUT`] within [`REQUEST_BUDGET`].
pub(crate) const LANE_WAIT_MAX: Duration = Duration::from_millis(500);

/// The deadline of a request for which the core waits for other shards. For a kick or mute, for example, it waits for all shards of
/// the group, and after two seconds reports the missing ones.
pub(crate) const FENCE_BUDGET: Duration = Duration::from_secs(4);

/// Added to [`ATTEMPT_TIMEOUT`] for a request with [`FENCE_BUDGET`]: the two seconds that the core waits for other shards.
pub(crate) const FENCE_PROCESSING: Duration = Duration::from_secs(2);

/// The hedging delay of a signal for several shards. One of them charges the rate limits; if it has not answered by then, the next is
/// tried. It exceeds an intercontinental round trip, and allows three shards within [`REQUEST_BUDGET`].
pub(crate) const SIGNAL_HEDGE_DELAY: Duration = Duration::from_millis(400);

/// The pause before a retry during an election, or while a shard has yet to catch up, for example with a fence or a new channel.
pub(crate) const ELECTION_BACKOFF: Duration = Duration::from_millis(50);

/// The latency above which a reply is late and its node is probed: a commit on a busy disk, or two round trips if that is longer,
/// so that jitter alone does not trigger it.
pub(crate) const LATE_REPLY_THRESHOLD: RttTimeout = RttTimeout {
    min: Duration::from_millis(250),
    round_trips: 2,
    max: Duration::from_secs(1),
};

/// The interval of probes to an unresponsive node. Each is a new packet, and so detects a restored link sooner than QUIC's
/// retransmissions, which back off.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum number of probes in flight to one node: as many as are sent within the timeout of one.
pub(crate) const PROBES_MAX: usize = 10;

/// From this probe on, after about a second, every second probe tries a new connection to the silent node. With a large backlog, QUIC
/// sends no new packet on the old connection.
pub(crate) const RECONNECT_AFTER_PROBES: u32 = 4;

/// The refresh interval of the cluster map.
pub(crate) const MAP_INTERVAL: Duration = Duration::from_secs(5);

/// The minimum interval between two refreshes of a map that may be stale.
pub(crate) const MAP_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// How long a request waits for a newer map if its client names a shard that the current map lacks: [`MAP_INTERVAL_MIN`] plus an
/// intercontinental round trip.
pub(crate) const MAP_REFRESH_TIMEOUT: Duration = Duration::from_millis(600);

/// How far a first attempt's time may be ahead of the core's clock before the edge converts it. The core accepts ten times as much.
pub(crate) const ATTEMPT_AHEAD_MS: u64 = 60 * 1_000;

/// The interval of clock queries to core nodes until a majority has answered.
pub(crate) const CORE_CLOCK_FIRST_DELAY: Duration = Duration::from_secs(1);

/// The interval of clock queries once a majority has answered: short enough that the edge soon corrects for a clock step.
pub(crate) const CORE_CLOCK_INTERVAL: Duration = Duration::from_secs(10);

/// The interval at which core nodes are polled for the shards that they lead.
pub(crate) const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Replaces [`LEADER_POLL_INTERVAL`] while all nodes are silent, and while the edge is not ready, so that it serves as soon as it can.
/// Also the interval at which the edge checks for received packets.
pub(crate) const LEADER_POLL_INTERVAL_FAST: Duration = Duration::from_millis(100);

/// The timeout of a poll for leaders, a clock query or a probe's reconnection: enough for a new intercontinental connection and a
/// lost packet.
pub(crate) const LEADER_POLL_TIMEOUT: Duration = Duration::from_millis(2_500);

/// How long a poll's result is valid: an election with a split vote, plus two polls and an intercontinental reply.
pub(crate) const LEADER_REPORT_TTL: Duration = Duration::from_secs(3);

/// How long beyond [`LEADER_REPORT_TTL`] leaders may be missing, while core nodes answer, before a shard counts as down or clients are
/// notified. An election between nodes 300 ms apart takes up to 2.9 s, and other edges lack the same leaders.
pub(crate) const ELECTION_GRACE: Duration = Duration::from_millis(1_500);

/// How long all core nodes may be silent, plus two round trips, before the edge reports that it cannot reach the core. It tolerates a
/// network outage of 1.5 s, even between continents: the last reply may precede it by 0.5 s, and the next poll follow it by 0.1 s.
pub(crate) const CORE_SILENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The time over which a full edge spreads its availability notices, so that clients do not reach other edges all at once. It is
/// too short for a person to notice.
pub(crate) const SERVICE_NOTICE_SPREAD: Duration = Duration::from_millis(300);

/// The number of sessions from which the whole [`SERVICE_NOTICE_SPREAD`] is used. The spread is proportionally shorter for fewer.
pub(crate) const SERVICE_SPREAD_SESSIONS: u32 = 10_000;

/// Clients per second that a draining edge redirects, or more if that would take over half of the drain. Each costs other edges one or
/// more handshakes, at 0.5 ms of CPU time each.
pub(crate) const REDIRECTS_PER_SECOND: u32 = 20_000;

/// The highest age at which a grant in use is renewed. Core nodes of older releases accept it for five minutes.
pub(crate) const GRANT_RENEWAL: Duration = Duration::from_secs(240);

/// How long after a failed grant renewal requests use the cached grant without another attempt. By then a failed shard counts as down.
pub(crate) const GRANT_RETRY: Duration = Duration::from_secs(5);

/// How long before its expiry a grant is no longer used. It covers clock skew, a request in flight and [`GRANT_TICK`].
pub(crate) const GRANT_EXPIRY_MARGIN: Duration = Duration::from_secs(10);

/// How often subscriptions are checked for expired grants while a management shard is down.
pub(crate) const GRANT_TICK: Duration = Duration::from_secs(3);

/// How often the grant cache is scanned for the checks of [`GRANT_TICK`]. A scan selects the grants that expire within this time before
/// or after it, which is longer than a subscribe in flight or the detection of an outage.
pub(crate) const GRANT_EXPIRY_SCAN: Duration = Duration::from_secs(30);

/// How many times per grant lifetime the cache is scanned for idle grants: once a minute by default. Each scan visits the whole cache
/// under its lock.
pub(crate) const GRANT_SCANS_PER_LIFETIME: u32 = 60;

/// The maximum number of concurrent renewals of idle grants: enough to renew 200,000 in 15 minutes from another continent.
pub(crate) const GRANT_RENEWALS_MAX: usize = 64;

/// The minimum duration of one renewal of an idle grant. With [`GRANT_RENEWALS_MAX`] it allows 640 renewals a second, so that edges do
/// not swamp management when it returns.
pub(crate) const GRANT_RENEWAL_DURATION_MIN: Duration = Duration::from_millis(100);

/// How often the core's grant lifetime is read. It changes only with a reload.
pub(crate) const GRANT_LIFETIME_POLL: Duration = Duration::from_secs(60);

/// How long an edge that cannot refresh an app's keys still admits new sessions with them.
pub(crate) const APP_KEYS_TTL: Duration = Duration::from_secs(60);

/// The minimum interval between reads of an app's keys for tokens that match none of them. Such a token waits for the next read.
pub(crate) const APP_KEYS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Replaces [`APP_KEYS_INTERVAL_MIN`] for an app that does not exist. It is longer because anyone can name such an app.
pub(crate) const UNKNOWN_APP_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The maximum lifetime of a token, from `iat` to `exp`, in seconds: 24 hours.
pub(crate) const TOKEN_LIFETIME_MAX_S: u64 = 24 * 3_600;

/// The clock skew allowed for a token's `iat` and `nbf`, in seconds.
pub(crate) const TOKEN_LEEWAY_S: u64 = 5;

/// The poll interval of cached keys. Sessions of a removed key must end within 2 s, which leaves time for a slow round trip.
pub(crate) const APP_KEYS_POLL: Duration = Duration::from_millis(500);

/// How long after its last client an app counts as in use, so that a client who returns within the hour finds the keys cached.
pub(crate) const APP_IDLE_TTL: Duration = Duration::from_secs(3_600);

/// The maximum number of concurrent requests in one poll of app keys or defaults: enough for [`APPS_MAX`] apps in one round trip.
pub(crate) const APP_KEYS_READS_MAX: usize = 64;

/// The maximum number of concurrent lookups of users whose tokens still wait for their app's keys. Further logins fetch the keys first,
/// so that forged tokens cost the core little.
pub(crate) const EARLY_LOOKUPS_MAX: usize = 64;

/// How long the edge avoids prefetch or revalidation requests after finding the core too old for them. Upgrades take minutes.
pub(crate) const OLDER_CORE_TTL: Duration = Duration::from_secs(60);

/// The maximum number of apps in each cache of keys, unknown apps and default notification levels. Only apps in use can exceed it.
pub(crate) const APPS_MAX: usize = 1_024;

/// The number of user numbers (about 100 bytes each) and of grants (400 bytes each) cached per allowed connection. A full cache drops
/// its older half, so a factor of two keeps one entry for every connection.
pub(crate) const CACHED_PER_CONNECTION: usize = 2;

/// The minimum capacity of the user and grant caches. Even on a small edge, one bot can be in thousands of groups.
pub(crate) const CACHED_MIN: usize = 100_000;

/// How often the edge polls for erased and for suspended users. Core nodes block an erased name for three such intervals.
pub(crate) const ERASURE_POLL: Duration = Duration::from_millis(400);

/// How long an erased user is evicted again at each poll: longer than any login that was in flight.
pub(crate) const ERASURE_REPEAT: Duration = Duration::from_secs(10);

/// The maximum number of erased user names whose old tokens are refused, within the lifetime of a token; about 50 bytes each.
pub(crate) const ERASED_NAMES_MAX: usize = 200_000;

/// How long a request waits for management if the edge has a cached grant or quoted channel to fall back on: a few round trips
/// between regions, but less than a sender notices.
pub(crate) const FALLBACK_TIMEOUT: Duration = Duration::from_millis(400);

/// How long cached channel metadata is used without a refresh after one has failed. An outage thus delays one quote per interval.
pub(crate) const CHANNEL_REFRESH_RETRY: Duration = Duration::from_secs(5);

/// The capacity of the caches of channel names and of log epochs.
pub(crate) const CHANNEL_NAMES_MAX: usize = 50_000;

/// Bytes that a session writes for one channel before the next channel gets its turn.
pub(crate) const QUANTUM_BYTES: usize = 64 * 1024;

/// A session's send window once half of the memory budget is in use: 640 KB/s at a round trip of 100 ms.
pub(crate) const SEND_WINDOW_HIGH: usize = 64 * 1024;

/// The same from three quarters. It still holds the four datagrams after which a client acknowledges at once.
pub(crate) const SEND_WINDOW_CRITICAL: usize = 8 * 1024;

/// The mean interval at which a waiting session checks whether the memory pressure has fallen. A notification would wake all at once.
pub(crate) const SEND_WINDOW_POLL: Duration = Duration::from_millis(500);

/// The interval of checks for stalled readers: about the time in which a closed connection frees its buffers.
pub(crate) const MEMORY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The sweeps that a write may wait before its reader counts as stalled: several retransmissions on an intercontinental path.
pub(crate) const STALLED_CHECKS: u32 = 3;

/// How long a shortage of memory counts as recent: until its stalled readers have returned and caught up.
pub(crate) const SHORTAGE_HOLD: Duration = Duration::from_secs(120);

/// During a shortage, catch-up fills the history cache only in channels with this many subscribers. With fewer, the cache would take the
/// memory that eviction has freed, and save few reads.
pub(crate) const CACHED_CATCH_UP_SUBSCRIBERS: usize = 100;

/// The retry delay of a history read while the memory budget is exhausted: about one sweep, with jitter.
pub(crate) const MEMORY_RETRY_MS: std::ops::Range<u32> = 500..2_000;

/// From this size, a send in progress counts towards the memory budget. Smaller ones are part of a connection's own memory.
pub(crate) const CHARGED_SEND_BYTES_MIN: usize = 4 * 1024;

/// The copies of such a send: the client's frame, the request to the core, and the feed's packets and event.
pub(crate) const SEND_COPIES: usize = 4;

/// How long one pass of a delivery round can wait and run before the edge counts as overloaded: two notice intervals.
pub(crate) const ROUND_LATE_AFTER: Duration = Duration::from_secs(1);

/// Milliseconds without a late delivery round after which an overload ends: long enough to see whether the next pass is late too.
pub(crate) const OVERLOAD_HOLD_MS: u64 = 1_000;

/// The maximum number of channels named in the metrics, which bounds the number of series. Channels are ranked by their recent
/// entries times subscribers.
pub(crate) const BUSIEST_CHANNELS_MAX: usize = 10;

/// The queue of page reads from core nodes for subscribers that are behind. All sessions share it, so that catch-up cannot crowd out
/// sends. A session reads one page at a time, so the backlog has room for all clients of a full edge.
pub(crate) const CATCH_UP_QUEUE: Bounds = Bounds {
    capacity: 64,
    reserve: 16,
    backlog: 100_000,
};

/// The memory budget per concurrent read of [`CATCH_UP_QUEUE`]. A page counts only once it is encoded, and until then the copies of a
/// largest one take about an eighth of this. From 512 MiB the queue has its full capacity.
pub(crate) const BUDGET_PER_CATCH_UP_READ: usize = 8 << 20;

/// The maximum wait in [`CATCH_UP_QUEUE`]. No client request depends on it, and after a timeout the subscriber queues again.
pub(crate) const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(60);

/// The queue that limits concurrent history cache fills. An entry is up to 1 MiB, and delays the replies to sends while it crosses the
/// link. A fill that is shed becomes an ordinary read on a core node.
pub(crate) const PAGE_FILL_QUEUE: Bounds = Bounds {
    capacity: 16,
    reserve: 4,
    backlog: 4_096,
};

/// The batching interval of revalidations per shard. A batch costs the core one quorum round whatever its size, and readers do not
/// notice the delay.
pub(crate) const REVALIDATION_INTERVAL: Duration = Duration::from_millis(10);

/// The maximum number of revalidation batches in flight per shard: enough for a burst of readers in a few intercontinental round trips.
pub(crate) const REVALIDATIONS_IN_FLIGHT_MAX: usize = 32;

/// The maximum number of readers waiting for revalidation per shard: one per client of a full edge. Each takes 200 bytes, or 1 KiB if
/// its query is unique.
pub(crate) const PAGE_READERS_WAITING_MAX: usize = 100_000;

/// The queue of readers waiting for revalidation. Capacity plus reserve is the number of readers that the batches in flight can carry.
pub(crate) const PAGE_READERS_QUEUE: Bounds = Bounds {
    capacity: (REVALIDATIONS_IN_FLIGHT_MAX - 1) * PAGE_READERS_MAX,
    reserve: PAGE_READERS_MAX,
    backlog: PAGE_READERS_WAITING_MAX,
};

/// The capacity of each of the history cache's per-block tables, such as the one that detects the second request of a block.
pub(crate) const PAGE_BLOCKS_TRACKED_MAX: usize = 100_000;

/// The maximum number of channels whose last known head is cached.
pub(crate) const PAGE_HEADS_MAX: usize = 50_000;

/// The part of a deadline reserved for a direct read if cache fills are too slow: an intercontinental round trip, plus processing.
pub(crate) const PAGE_DIRECT_READ_RESERVE: Duration = Duration::from_millis(500);

/// The maximum number of revalidations per page: the first, one for the blocks that its changes refer to, one for a concurrent change.
pub(crate) const PAGE_ROUNDS_MAX: usize = 3;

/// The longest wait of a cache fill in its queue. Beyond it, a direct read on a core node is faster.
pub(crate) const PAGE_FILL_WAIT_MAX: Duration = Duration::from_millis(500);

/// How long a block that changes too fast bypasses the cache.
pub(crate) const PAGE_VOLATILE_TTL: Duration = Duration::from_secs(1);

/// The maximum number of earlier changes that are evicted with an edited or removed message, since they also contain its content.
pub(crate) const CHAINED_CHANGES_MAX: usize = 64;

/// The timeout of a disk cache read, which leaves time to read from a core node before the reader's deadline. Also used for closing.
pub(crate) const PAGE_DISK_READ_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout for opening the disk cache, during which the edge serves no clients. Also used for clearing another cluster's entries.
pub(crate) const PAGE_DISK_OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// How long reads bypass the disk after a timeout.
pub(crate) const PAGE_DISK_BYPASS_DURATION: Duration = Duration::from_secs(60);

/// The maximum number of positions from a session's resume requests that are processed concurrently.
pub(crate) const RESUME_CONCURRENCY: usize = 32;

/// The maximum total size of a session's sends that are queued behind earlier sends to the same channel. The limit on in-flight
/// requests alone would let one session hold 8 MB.
pub(crate) const SENDS_WAITING_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of frames that a session reads before it writes its responses and checks its timers: tens of microseconds of work.
pub(crate) const FRAMES_PER_POLL_MAX: usize = 16;

/// The rate limit of all frames from a session: four times the acks of a thousand channels with 320 entries a second each. Above it
/// backpressure applies, so that no client uses more than a tenth of a CPU core.
pub(crate) const FRAMES_RATE: Rate = Rate {
    per_second: 20_000,
    burst: 20_000,
};

/// The rate limit of a session's pings, pongs, errors and unknown frames. A well-behaved client sends one in 25 s; the burst allows
/// for manual tests.
pub(crate) const CONTROL_FRAMES_RATE: Rate = Rate {
    per_second: 20,
    burst: 200,
};

/// The rate limit of a session's signals to a channel or to a few users: a mouse cursor that moves ten times a second. The burst covers
/// call setup between two devices, and occasional faster input. Typing signals count under [`TYPING_RATE`] instead.
pub(crate) const SIGNALS_RATE: Rate = Rate {
    per_second: 10,
    burst: 50,
};

/// The rate limit of a session's typing signals: enough for a bot that answers in many channels at once.
pub(crate) const TYPING_RATE: Rate = SIGNALS_RATE;

/// The minimum interval between two typing reports for a channel: a third of the interval at which clients repeat the signal.
pub(crate) const TYPING_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of sessions that are woken for an `Audience` frame per acquisition of the channel's lock.
pub(crate) const AUDIENCE_WAKES_MAX: usize = 128;

/// The maximum number of recipients for which a signal without a channel still counts under [`SIGNALS_RATE`]: the users of a call,
/// who are on few shards.
pub(crate) const TARGETED_USERS_MAX: usize = 8;

/// The rate limit of a session's signals without a channel, to a whole group or to more than [`TARGETED_USERS_MAX`] users. Each goes to
/// many shards, and is meant for calls, not mouse cursors.
pub(crate) const GROUP_SIGNALS_RATE: Rate = Rate {
    per_second: 1,
    burst: 10,
};

/// The maximum number of sign-outs per session shard that stay cached after their users' sessions end, at 40 bytes each. Released clients
/// reconnect with a revoked token until a login is refused, so an entry matters for seconds.
pub(crate) const SIGN_OUTS_CACHED_MAX: usize = 10_000;

/// The maximum number of users per frame of a presence report: at most 10 KB, so that a frame does not block the lane for long.
pub(crate) const ONLINE_PER_FRAME_MAX: usize = 1_000;

/// The idle timeout of a presence lane, after which its node is presumed dead. It tolerates two late heartbeats. On a distant link,
/// a heartbeat that is lost twice arrives five round trips late.
pub(crate) const PRESENCE_IDLE_TIMEOUT: RttTimeout = RttTimeout {
    min: PRESENCE_HEARTBEAT.saturating_mul(3),
    round_trips: 8,
    max: PRESENCE_HEARTBEAT.saturating_mul(6),
};

/// The capacity of a worker's signal queue: about 16 MB of bodies. A signal to named users counts once per session, so a single signal to
/// 300 users can take almost a third of it. On overflow the oldest signals are dropped, those of low priority first.
pub(crate) const SIGNAL_QUEUE_MAX: usize = 16 * 1_024;

/// The maximum number of signals queued for a slow client's volatile lane: about a second of mouse cursor movements.
pub(crate) const VOLATILE_QUEUE_MAX: usize = 16;

/// Priority of the volatile lane: signals are small, and soon stale.
pub(crate) const VOLATILE_PRIORITY: i32 = 1;

/// The rate limit of a session's subscribes, unsubscribes and reads of members, profiles and the like: each may cost a read at the core.
/// The burst is twice the cost of a client that resumes the maximum number of subscriptions and ends them again.
pub(crate) const LOOKUPS_RATE: Rate = Rate {
    per_second: 200,
    burst: 4_000,
};

/// The interval at which flood detection samples the QUIC counters of all connections.
pub(crate) const FLOOD_INTERVAL: Duration = Duration::from_secs(5);

/// QUIC control frames, such as pings and resets, per [`FLOOD_INTERVAL`] above which a connection is closed: 50 a second. A roaming
/// client on a lossy link sends a few a minute.
pub(crate) const FLOOD_CONTROL_FRAMES_MAX: u64 = 250;

/// The maximum number of concurrent user name lookups per request. A message can name hundreds of users, and unknown names are not cached.
pub(crate) const USER_READS_MAX: usize = 16;

/// The maximum number of shards queried concurrently for a user's mentions: all those of a typical cluster, but not of a very large one.
pub(crate) const MENTION_READS_MAX: usize = 32;

/// The maximum number of inbox rows that one `ReadInbox` covers. It equals the maximum number of items in the response.
pub(crate) const INBOX_PAGE_ROWS: u32 = throng_protocol::limits::INBOX_ITEMS_MAX as u32;

/// The bytes of entries that a `ReadInbox` requests from each message shard. All shards' entries share one frame, and those that do not
/// fit are read again later.
pub(crate) const INBOX_SHARD_BYTES: u32 = 64 * 1024;

/// The cost of one `ReadInbox` under [`LOOKUPS_RATE`], which thus allows 50 pages a second.
pub(crate) const INBOX_READ_COST: u32 = 4;

/// The cost of a `Report` or `ReadReports` under [`LOOKUPS_RATE`], which thus allows 20 a second: each may scan its group's queue.
pub(crate) const REPORT_COST: u32 = 10;

/// The cost of a `SearchMembers` under [`LOOKUPS_RATE`], which thus allows 10 a second: fast typing. Each may check thousands of users.
pub(crate) const MEMBER_SEARCH_COST: u32 = 20;

/// The cost of a `ReadReceipts` under [`LOOKUPS_RATE`], which thus allows 10 a second: each may read 500 members' records on many shards.
pub(crate) const RECEIPTS_READ_COST: u32 = 20;

/// The maximum number of bytes of `InboxNews` queued for a slow client. Once it is reached, a hint replaces further frames.
pub(crate) const INBOX_UPDATE_BYTES_MAX: usize = 256 * 1024;

/// The delay before a failed read of a page is retried.
pub(crate) const PAGE_RETRY: Duration = Duration::from_millis(200);

/// The timeout for opening a feed, after which another node is tried. Connecting takes two round trips and the feed a third, and a
/// lost first packet is retransmitted after a second.
pub(crate) const FOLLOW_TIMEOUT: RttTimeout = RttTimeout {
    min: Duration::from_secs(2),
    round_trips: 8,
    max: Duration::from_secs(4),
};

/// How long a channel's delivery policy is valid after a read, and so the time in which a change reaches a busy channel.
pub(crate) const POLICY_INTERVAL: Duration = Duration::from_secs(5);

/// The least time between a failed read of a delivery policy and the next one.
pub(crate) const POLICY_RETRY: Duration = Duration::from_secs(1);

/// The longest wait of a subscription for a channel's first policy read: half of [`REQUEST_BUDGET`].
pub(crate) const POLICY_TIMEOUT: Duration = Duration::from_millis(750);

/// The maximum number of concurrent delivery policy reads. After a restart an edge needs the policies of thousands of channels at once.
pub(crate) const POLICY_READS_MAX: usize = 256;

/// The base of the exponential backoff before a feed or presence lane is reopened; doubled up to [`FOLLOW_BACKOFF_MAX`].
pub(crate) const FOLLOW_BACKOFF_MIN: Duration = Duration::from_millis(50);

/// The maximum of that backoff. A feed's backoff ends early when a silent node recovers or a leader changes.
pub(crate) const FOLLOW_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The poll interval of a channel's head while its feed does not come from the leader. A replica may lag silently, and this bounds
/// the delay of its deliveries.
pub(crate) const HEAD_INTERVAL: Duration = Duration::from_secs(2);

/// Replaces [`HEAD_INTERVAL`] while the feed comes from the leader, since a leader deposed during a partition gives no notice. The poll
/// is skipped if the leader has answered any request for the shard within this time.
pub(crate) const HEAD_INTERVAL_LEADER: Duration = Duration::from_secs(10);

/// The maximum number of concurrent head polls across all channels. After an election all of them poll, but the first reply already
/// reveals the leader.
pub(crate) const HEAD_READS_MAX: usize = 16;

/// The maximum number of feed requests that wait for a lane's writer.
pub(crate) const FEED_QUEUE_MAX: usize = 1_024;

/// The grace period for a connection's last frames to arrive before it is closed.
pub(crate) const CLOSE_GRACE: Duration = Duration::from_millis(500);

/// Priority of the bulk stream; live lanes have 0 and the control stream 1.
pub(crate) const BULK_PRIORITY: i32 = -1;

/// Priority of the control stream: acks and pongs before deliveries.
pub(crate) const CONTROL_PRIORITY: i32 = 1;

/// The maximum size of a page's entries in a frame. Leaves room for the page's own fields.
pub(crate) const PAGE_FRAME_BYTES: usize = throng_protocol::limits::FRAME_BYTES_MAX - 4 * 1024;

/// Bytes an entry takes in a frame besides its body, its sender's name and its expansion: table, offsets, lengths
/// and padding, rounded up.
pub(crate) const ENTRY_OVERHEAD: usize = 160;

/// The pause after a failed TCP `accept`.
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The batching interval of read positions per session shard. The user's other devices do not wait for it: they are notified over
/// the presence lane.
pub(crate) const READS_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of read positions queued per shard, at about 200 bytes each: enough to fill ten commands. A shard that stores
/// fewer within [`READS_BATCH_TIME`] has a shorter queue. Further ones are refused, and clients retry.
pub(crate) const READS_WAITING_MAX: usize = 10_000;

/// Half of [`REQUEST_BUDGET`]: a read position waits for the batch in flight, and then for its own.
pub(crate) const READS_BATCH_TIME: Duration = Duration::from_millis(750);

/// The least that a slow shard reduces that queue, and with it a batch, to.
pub(crate) const READS_WAITING_MIN: usize = 64;

/// The maximum size of a channel list response, including its version and group names. Leaves room for the envelope in the largest frame.
pub(crate) const LIST_BYTES_MAX: usize = 176 * 1024;

/// The maximum number of rows in a list that include the content of their last message: three screens of a phone.
pub(crate) const LIST_CONTENTS_MAX: usize = 50;

/// Once a list response has this many channels of capped groups, no further capped group is added. More rows with previews would not fit.
pub(crate) const LIST_CAPPED_ROWS_MAX: usize = 1_000;

/// The poll interval of list updates, and the minimum interval between a client's `ListChanged` frames. To a person, a list that is
/// a second old is current.
pub(crate) const LIST_UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Divides the per-second budget of list requests to give its burst. A window of one second thus admits 1.05 times the budget, and stays
/// below 1.1 times if admitted tasks run 50 ms late.
pub(crate) const LIST_BURSTS_PER_SECOND: u32 = 20;

/// How often waiting list requests are admitted as the budget refills: well within the 50 ms of refill that its burst holds.
pub(crate) const LIST_BUDGET_TICK: Duration = Duration::from_millis(5);

/// The longest wait of a list request for the budget. The session's list updates are held back meanwhile.
pub(crate) const LIST_ADMISSION_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an edge assumes that a user's list still needs a shard which is down. It expires because the user may leave those channels.
pub(crate) const LIST_BLOCKER_TTL: Duration = Duration::from_secs(30);

/// The minimum retry delay in the refusal of a list request.
pub(crate) const LIST_RETRY_AFTER_MIN: Duration = Duration::from_millis(100);

/// The maximum retry delay in the refusal of a list request. SDKs retry after this time at the latest, so longer delays would make
/// them all retry together.
pub(crate) const LIST_RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// The least time between two batches of list updates to one session. With [`LIST_UPDATE_INTERVAL`] it stays below the promised 2 s.
pub(crate) const LIST_UPDATE_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Entries per second above which a channel's list updates are summaries: faster than a person can read.
pub(crate) const LIST_BUSY_RATE: u64 = 50;

/// The spacing between the list updates of different sessions. They need no request to the core, and 20,000 a second are cheap.
pub(crate) const LIST_UPDATE_STEP: Duration = Duration::from_micros(50);

/// The maximum number of bytes of list updates queued for one session: a second's worth for a user in 1,000 busy groups. Above it the
/// client requests its list.
pub(crate) const LIST_QUEUE_BYTES_MAX: usize = 256 * 1024;

/// The poll interval of the default notification level of apps with live lists. A change must reach them within 2 s, even if one poll
/// goes to a lagging replica.
pub(crate) const APP_DEFAULT_POLL: Duration = Duration::from_millis(500);

/// How long an app's default notification level is used without another read.
pub(crate) const APP_DEFAULT_TTL: Duration = Duration::from_secs(1);

/// The maximum wait for a read of an app's default level, after which the last known one applies: half of [`REQUEST_BUDGET`].
pub(crate) const APP_DEFAULT_TIMEOUT: Duration = Duration::from_millis(750);

/// How long after a failed read of an app's default level requests use the last known one without waiting for another read.
pub(crate) const APP_DEFAULT_RETRY: Duration = Duration::from_secs(5);

/// The longest timer for the expiry of a notification setting, whose time a client chooses. The next list sets it again.
pub(crate) const LIST_EXPIRY_WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// How often management shards are polled for changed profiles while sessions watch some.
pub(crate) const PROFILE_POLL: Duration = Duration::from_secs(1);

/// The minimum time between two reads of a watched channel's receipts, and so between two `ReceiptsChanged`.
pub(crate) const RECEIPTS_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The longest wait for a notice before watched receipts are read anyway. Blocks and the app's setting have no notice, and must show
/// within 30 s.
pub(crate) const RECEIPTS_REFRESH: Duration = Duration::from_secs(27);

/// The same after a read has failed.
pub(crate) const RECEIPTS_RETRY: Duration = Duration::from_secs(4);

/// The maximum number of concurrent reads of watched receipts, which spreads those after a leader change. At a round trip of 50 ms
/// it allows 10,000 a second, twice what 100,000 idle channels need.
pub(crate) const RECEIPT_READS_MAX: usize = 512;

/// Time between two sessions' notices of changed profiles. Each causes a linearizable read, so the watchers of a large group's title must
/// not come all at once: an edge notifies 5,000 a second.
pub(crate) const PROFILE_NOTICE_STEP: Duration = Duration::from_micros(200);

/// The rate limit of a session's writes of profiles, notification settings and devices: each costs a commit and may notify every watcher.
/// The burst covers titling or muting the channels of a new group.
pub(crate) const SETTING_WRITES_RATE: Rate = Rate {
    per_second: 2,
    burst: 100,
};

/// The poll interval of rate limit policies. A change must apply within 2 s, which leaves time for a slow round trip.
pub(crate) const POLICY_POLL: Duration = Duration::from_millis(500);

/// Replaces [`POLICY_POLL`] while the meta shard's leader runs an older release, and so has no limits.
pub(crate) const POLICY_POLL_OLDER_CORE: Duration = Duration::from_secs(5);

/// Policy polls between two scans that drop full token buckets.
pub(crate) const PRUNE_POLLS: u64 = 10;

/// The maximum number of token buckets for history limits: about 15 MB. Only buckets that are not full take memory.
pub(crate) const HISTORY_BUCKETS_MAX: usize = 100_000;

/// The minimum number of concurrent history reads that a user's full token bucket admits, however small its burst is.
pub(crate) const USER_READS_PER_BURST_MIN: u32 = 8;

/// Like [`USER_READS_PER_BURST_MIN`], for an app's bucket, which all its users on the edge share.
pub(crate) const APP_READS_PER_BURST_MIN: u32 = 256;

/// The maximum number of cached rate limit refusals: about 10 MB. Each is used for at most a second.
pub(crate) const REFUSALS_CACHED_MAX: usize = 32 * 1_024;

/// The rate limit of a session's retries that bypass the refusal cache. The burst covers the unanswered sends of a client that
/// reconnects, and the rate bounds the gain of a flood that poses as retries.
pub(crate) const RETRIES_RATE: Rate = Rate {
    per_second: 2,
    burst: 16,
};

/// A send or change counts as a retry once its first attempt is this old: more than the latency from a distant client.
pub(crate) const RETRY_AGE_MIN_MS: u64 = 500;

/// The maximum number of requests per session that are remembered as refused by a leader. An SDK has one send in flight per channel.
pub(crate) const REFUSED_MAX: usize = 16;

/// How long a request is remembered as refused. It must expire, because a delayed attempt from another connection may still be stored.
pub(crate) const REFUSED_TTL_MS: u64 = 5_000;

/// The retry delay for a connection over its user's cap. It is unknown when another one will close, and each retry costs a handshake.
pub(crate) const CONNECTION_RETRY_MS: u32 = 5_000;

/// The maximum number of capped channels for which a session remembers publications that its list has not been sent. For an evicted
/// channel, the next update costs the client a row request.
pub(crate) const LIST_OMITTED_RUNS_MAX: usize = 32;

/// The maximum number of messages whose download URLs are cached. Most have one or two URLs of about 500 bytes.
pub(crate) const FILE_URLS_CACHED_MAX: usize = 4_096;

/// Download URLs are shared for their lifetime divided by this, so every reader has at least the rest to use them.
pub(crate) const FILE_URLS_SHARED_DIVISOR: u32 = 5;

/// The bodies of edits up to which a page with `skip_superseded` is served from the history cache. Beyond that, the saved download
/// outweighs a read at the shard.
pub(crate) const CACHED_EDIT_BYTES_MAX: usize = 4 * 1024;
