//! The limits and timeouts of a core node, each with its rationale.

use std::time::Duration;

use throng_protocol::fair::Bounds;
use throng_transport::rpc::RPC_IN_FLIGHT_MAX;

/// A proposal costs one unit of the commit queue, and one more for each multiple of this size.
pub const COMMIT_UNIT_BYTES: usize = 4 * 1024;

/// A shard's commit queue. The capacity is two appends of 512 entries, beyond which replication gets no faster. The backlog is half
/// a second at 16,000 messages/s, and at most 32 MiB.
pub const COMMIT_QUEUE: Bounds = Bounds {
    capacity: 1_024,
    reserve: 128,
    backlog: 8_192,
};

/// The capacity of a commit queue on nodes that several apps write to, per whole millisecond of a quorum's round trip and fsync, and
/// at least. The log is FIFO, so every proposal in it delays the other apps. One group then commits 7,000 to 10,000 messages/s.
pub const SHARED_COMMIT_CAPACITY_PER_MS: usize = 16;

/// The number of full commit queues on shared nodes that keep their whole capacity. More of them divide that total, because a quiet app
/// waits for the nodes' threads to work through all of them.
pub const SHARED_COMMIT_FULL_QUEUES: usize = 2;

/// The least capacity of a divided commit queue. With smaller batches, the fixed cost of each append would only lower the throughput.
pub const SHARED_COMMIT_CAPACITY_MIN: usize = 4;

/// How long an app counts as a writer of a node after its last proposal: longer than the pauses of a conversation.
pub const SHARED_COMMIT_PERIOD: Duration = Duration::from_secs(60);

/// A shard's queue of history reads, one unit each. The capacity is a few milliseconds of CPU time, and the backlog is the full
/// lanes of four edges.
pub const READ_QUEUE: Bounds = Bounds {
    capacity: 32,
    reserve: 32,
    backlog: 4 * REQUESTS_IN_FLIGHT_PER_LANE,
};

/// A node's reads that wait for the disk, each on a thread of its own. The capacity is a queue depth that saturates a cloud volume and
/// leaves room for the WAL's writes.
pub(crate) const COLD_READ_QUEUE: Bounds = Bounds {
    capacity: 16,
    reserve: 16,
    backlog: 4 * REQUESTS_IN_FLIGHT_PER_LANE,
};

/// How often a query is repeated after a cache miss, before it runs on a frozen view instead. Each repetition redoes the earlier reads,
/// while a frozen view copies the shard's write buffer. A page of history has about five misses.
pub(crate) const COLD_READ_ATTEMPTS_MAX: usize = 32;

/// The same on a runtime with one thread, which a frozen view blocks: more than the records of any query. It is reached only if pages
/// are evicted as fast as they are fetched.
pub(crate) const SINGLE_THREAD_COLD_READ_ATTEMPTS_MAX: usize = 4_096;

/// The requests of a feed lane that wait for cold channels. At the limit, the lane is not read (backpressure).
pub(crate) const DEFERRED_FEED_REQUESTS_MAX: usize = 256;

/// The wait of a background task after the pool of cold reads has refused it.
pub(crate) const COLD_READ_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The searches that a node coordinates at once. They mostly wait, each with about a page of hits per shard in memory.
pub(crate) const SEARCH_GROUP_QUEUE: Bounds = Bounds {
    capacity: 64,
    reserve: 32,
    backlog: 1_024,
};

/// The searches of a node's indexes at once: enough to keep an engine busy, while the rest waits fairly.
pub(crate) const SEARCH_SHARD_QUEUE: Bounds = Bounds {
    capacity: 16,
    reserve: 16,
    backlog: 4_096,
};

/// The burst of `search.user_rate`, in seconds of that rate: typing a query, and a few pages.
pub(crate) const SEARCH_BURST_SECONDS: u32 = 4;

/// The maximum number of token buckets of searching users: about 2 MB.
pub(crate) const SEARCH_BUCKETS_MAX: usize = 16_384;

/// The candidates of a further lookup after stale ones, which come in runs: after retention or a ban.
pub(crate) const SEARCH_RETRY_CANDIDATES: usize = 200;

/// The candidates that a search verifies before it yields. Each may have 16 KiB to tokenize.
pub(crate) const SEARCH_VERIFY_BATCH: usize = 8;

/// The maximum wait in the commit queue or the read queue of a request with a deadline: the highest latency that its sender's window aims
/// for. A lower one would refuse admitted work whenever a checkpoint slows the node.
pub(crate) const ADMITTED_WAIT_MAX: Duration = Duration::from_millis(750);

/// The same for other requests. The refusal must reach an edge of 0.2.0 before it repeats the request, after 900 ms.
pub const QUEUE_WAIT_MAX: Duration = Duration::from_millis(500);

/// The longest that a batch of imported messages waits for the shard's other batches: half of [`BACK_END_ATTEMPT_TIMEOUT`].
pub const IMPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// How often a waiting import checks whether the sealer has caught up: a small part of one sealing step.
pub const SEALER_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The maximum number of requests of one lane that are handled concurrently. It equals the number that a peer may have in flight, so
/// that they wait in the fair queues and not in the stream. At the limit, the lane is not read (backpressure).
pub const REQUESTS_IN_FLIGHT_PER_LANE: usize = RPC_IN_FLIGHT_MAX;

/// The maximum number of Raft RPCs of one lane that are handled concurrently: one per shard, with a margin.
pub const RAFT_REQUESTS_IN_FLIGHT_PER_LANE: usize = 256;

/// The maximum number of node heartbeats of one peer that are handled concurrently: the current one and a few delayed ones.
pub const HEARTBEATS_IN_FLIGHT_PER_LANE: usize = 4;

/// The maximum number of unanswered node heartbeats to one peer: as many as it handles concurrently. Further ones are skipped.
pub const HEARTBEATS_PENDING_MAX: usize = HEARTBEATS_IN_FLIGHT_PER_LANE;

/// The number of committed entries at which an append carries the commit index, ahead of the next heartbeat. A follower applies them in
/// a few milliseconds, from the cached tail of its log.
pub const FOLLOWER_APPLY_BATCH: u64 = 512;

/// The bytes of entries at which a follower that the quorum does not need gets them, ahead of the next heartbeat. A larger batch saves
/// little, and would delay the commits that need this follower after another has failed.
pub const LAZY_FOLLOWER_BATCH_BYTES: usize = 256 * 1024;

/// The longest that entries or a commit index wait for a Raft heartbeat, whose interval is configurable. Backups and drains wait for
/// followers for several times as long.
pub const FOLLOWER_LAG_MAX: Duration = Duration::from_secs(1);

/// The shortest time for which a spare follower leaves the commit of an entry to the others: two ticks of the runtime's timer.
pub const HEDGE_DELAY_MIN: Duration = Duration::from_millis(2);

/// The longest such time. It bounds the added latency of one append when a replica of the quorum stalls.
pub const HEDGE_DELAY_MAX: Duration = Duration::from_millis(20);

/// The longest that a proposal waits for the append in flight, whose followers may be far away, or for other deferrable proposals.
pub const GROUP_COMMIT_DELAY_MAX: Duration = Duration::from_millis(10);

/// The number of waiting deferrable proposals at which they are appended without further delay. A larger batch saves little more.
pub const DEFERRED_PROPOSALS_MAX: usize = 16;

/// A channel counts as having a crowd of senders once it has had [`BURST_MESSAGES_MIN`] messages within this time. That is 200 a
/// second, or two per commit delay.
pub const BURST_WINDOW: Duration = Duration::from_millis(80);

/// See [`BURST_WINDOW`].
pub const BURST_MESSAGES_MIN: usize = 16;

/// The maximum number of a shard's latest messages that are kept to detect crowds. A new message is not deferred if its sender also
/// sent one of them within [`BURST_WINDOW`].
pub const BURST_HISTORY: usize = 64;

/// The most messages that share a log entry: about a millisecond of `apply`, which is atomic.
pub(crate) const ENTRY_MESSAGES_MAX: usize = 256;

/// The pause after which a shard that has committed many batches takes a snapshot. It is noticed within twice this time, before the store
/// would copy the entries from its WAL. With a shorter one, each stall of a disk would cause a flush.
pub(crate) const BURST_END_DELAY: Duration = Duration::from_millis(500);

/// The size up to which messages share a log entry.
pub(crate) const ENTRY_BYTES_MAX: usize = 256 * 1024;

/// Bytes of commands after which a batch is split, to keep the log writes that others wait for short.
pub const GROUP_COMMIT_BYTES_MAX: usize = 1024 * 1024;

/// How long a proposal may wait for its commit. By then the leader has probably lost its quorum; the outcome is unknown, and the
/// caller retries with the same idempotency key.
pub const PROPOSE_TIMEOUT: Duration = Duration::from_millis(3_000);

/// How long a linearizable read waits for a quorum to confirm the leader.
pub const LINEARIZE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The first backoff of a request that finds the leader without a lease; longer than a heartbeat round trip.
pub const LEASE_RETRY_BACKOFF: Duration = Duration::from_millis(10);

/// The maximum backoff of a request that waits for the lease, so that such requests do not overload a leader that has lost its quorum.
pub const LEASE_RETRY_BACKOFF_MAX: Duration = Duration::from_millis(200);

/// How long an append may wait for a follower's disk. Much longer than a heartbeat, so that a slow disk does not cause repeated
/// retransmissions.
pub const APPEND_TIMEOUT: Duration = Duration::from_millis(5_000);

/// How long a vote may wait for the voter's disk: for the commit in progress, and then for its own. It counts for as long as its
/// election runs.
pub(crate) const VOTE_TIMEOUT: Duration = Duration::from_secs(10);

/// A commit that takes this long may outlast the deadline of its request at an edge.
pub(crate) const SLOW_COMMIT: Duration = Duration::from_secs(1);

/// A follower's minimum timeout for handling a Raft heartbeat; it is extended to the leader's timeout if that is longer. It is short, so
/// that heartbeats that wait for a stalled disk do not use up [`RAFT_REQUESTS_IN_FLIGHT_PER_LANE`].
pub const HEARTBEAT_REPLY_TIMEOUT: Duration = Duration::from_millis(500);

/// The first wire version whose nodes reorder snapshot chunks, send keepalives and detect a stalled install.
pub const SNAPSHOT_PIPELINE_SINCE: u16 = 11;

/// The first wire version whose nodes list the blocks that they have, so that a snapshot can omit them.
pub const SNAPSHOT_BLOCKS_SINCE: u16 = 13;

/// The maximum number of unacknowledged chunks of a snapshot: 2 MiB, a quarter of a lane's flow control window.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT: usize = 8;

/// How long a snapshot transfer, or the catch-up after it, may make no progress: two append timeouts.
pub const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the install of a snapshot, whose steps wait for checkpoints, may make no progress. A stall is detected within twice this time.
pub const SNAPSHOT_INSTALL_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval of keepalives while a snapshot is spooled or installed.
pub const SNAPSHOT_KEEPALIVE: Duration = Duration::from_secs(1);

/// How long a request for the snapshot slot waits before it is refused, so that a freed slot does not idle until the next retry.
pub const SNAPSHOT_SLOT_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a waiting request checks the snapshot slot.
pub const SNAPSHOT_SLOT_POLL: Duration = Duration::from_millis(10);

/// How long a shard stays in the queue for the snapshot slot without a new request: enough for a retry's backoff and a long round trip.
pub const SNAPSHOT_QUEUE_EXPIRY: Duration = Duration::from_millis(1_500);

/// How far a transfer may run ahead of its rate, so that disk writes and timer granularity do not lower the rate.
pub const SNAPSHOT_THROTTLE_BURST: Duration = Duration::from_millis(50);

/// A replica has caught up once it fetches its whole backlog within this time: several round trips between distant regions.
pub const CATCH_UP_ROUND: Duration = Duration::from_secs(2);

/// How often a log hold is checked against its bound and the replica's progress.
pub const LOG_HOLD_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often a purge that waits for a lagging member is reconsidered.
pub const LOG_RETENTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A log may be kept for a replica up to the store's size divided by this. A restart verifies 1 GB in about 3 s, so it covers a shard
/// that writes 30 MB/s.
pub const LOG_STORE_DIVISOR: u64 = 10;

/// A log is kept for a lagging replica up to the free space divided by this. The free space shrinks as logs grow, so any number of them
/// leaves some.
pub const LOG_FREE_SPACE_DIVISOR: u64 = 4;

/// The shortest and the longest pause between two checks of whether a log has grown by its size limit. It is then compacted early.
pub const LOG_GROWTH_CHECK_INTERVALS: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_millis(200));

/// The rate at which a log shrinks at most: a few ordinary purges per checkpoint.
pub const LOG_DRAIN_BYTES_PER_SECOND: u64 = 32 * 1024 * 1024;

/// The pause after a log hold has exceeded its bound, in which waiting erasures complete.
pub const LOG_HOLD_COOLDOWN: Duration = Duration::from_secs(1);

/// How long a sender of an older release, which sends no keepalives, may take to spool a snapshot.
pub const SNAPSHOT_LEGACY_SPOOL_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a receiver of an older release, which detects no stall, may take to verify and install a snapshot.
pub const SNAPSHOT_LEGACY_INSTALL_TIMEOUT: Duration = Duration::from_secs(300);

/// How long a retention pass may use one timestamp; the next pass resumes with a later one.
pub const RETENTION_PASS_MAX: Duration = Duration::from_secs(5 * 60);

/// Milliseconds by which the wall clock may differ from the elapsed monotonic time; a larger difference is a step, not drift.
pub const CLOCK_STEP_MS: u64 = 60 * 1_000;

/// How far a grant's issue time may be ahead of the verifying node's clock, in milliseconds. The clocks of two leaders can differ by
/// 5.5 s: one 0.5 s ahead of the majority, and the other 5 s behind.
pub const GRANT_SKEW_MS: u64 = 10_000;

/// User numbers per lease from the meta shard, so that only one registration in 10,000 needs that shard.
pub const NUMBERS_PER_LEASE: u32 = 10_000;

/// The total timeout of a call to a shard's leader, including redirects and retries.
pub const CALL_TIMEOUT: Duration = Duration::from_millis(2_000);

/// The timeout of one attempt of a call to another node.
pub const CALL_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Node heartbeats that a former leader may miss before a call to it is abandoned for its successor: fewer than an election takes.
pub const CALL_MISSED_HEARTBEATS: u32 = 3;

/// The total timeout of a back end's request: long enough for two elections. After it, the back end retries.
pub const BACK_END_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout of one attempt of a back end's request: [`FENCE_TIMEOUT`] with a margin.
pub const BACK_END_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a login waits for prefetched grants and channels, in addition to the round trip: many times their usual latency. The
/// edge fetches the rest itself.
pub const PREFETCH_TIMEOUT: Duration = Duration::from_millis(200);

/// How long a request waits for a lookup of blocks, in addition to two round trips. It leaves time for the commit, because an edge
/// takes a node that has not answered within 900 ms for dead.
pub const BLOCK_LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the lookup of a reactor's block waits for others to join it. The reactor's screen does not wait for the ack.
pub const BLOCK_BATCH_DELAY: Duration = Duration::from_millis(5);

/// The pause between two attempts to find a leader: a tenth of the shortest default election timeout.
pub const CALL_RETRY_BACKOFF: Duration = Duration::from_millis(40);

/// The longest pause of a call that a full queue refuses again and again. It doubles from [`CALL_RETRY_BACKOFF`].
pub(crate) const CALL_OVERLOAD_BACKOFF_MAX: Duration = Duration::from_millis(640);

/// A last attempt that the deadline ends within this time says nothing about its node, so the call reports the previous refusal.
pub(crate) const CALL_ATTEMPT_TIME_MIN: Duration = Duration::from_secs(1);

/// The maximum of users × channels in a push request with `MemberSelection::Listed`. It keeps the reply under 4 MB.
pub const PUSH_LISTED_ACCESSES_MAX: usize = 500_000;

/// The maximum number of audiences in a walk of a push round. Each costs a read, and messages may mention roles and user groups that were
/// deleted since.
pub const PUSH_AUDIENCES_MAX: usize = 50_000;

/// The largest update of push progress. Workers stay far below it; it keeps the log entry within a Raft message.
pub const PUSH_UPDATE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// How long a channel's creation or lookup waits for its log to open. After that the channel still exists, and the caller gets a
/// retryable error.
pub const CHANNEL_OPEN_TIMEOUT: Duration = Duration::from_millis(2_000);

/// How long a fenced change, such as a kick or a mute, waits for the group's message shards to acknowledge its fence. After that the reply
/// names the channels of the late shards; the change stays committed.
pub const FENCE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// How long a registration waits for its push token before the caller retries, perhaps at a new leader.
pub const TOKEN_CLAIM_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The first pause between two checks of whether a registration has got its push token: about the time of one commit.
pub const TOKEN_CLAIM_BACKOFF_MIN: Duration = Duration::from_millis(1);

/// The maximum pause between those checks, which bounds both the added latency and the reads of thousands of waiting registrations.
pub const TOKEN_CLAIM_BACKOFF_MAX: Duration = Duration::from_millis(100);

/// The maximum number of sign-outs that are looked up in one read, during which the shard applies nothing, or sent in one frame of 16 KB.
pub const SIGN_OUTS_BATCH: usize = 1_000;

/// The maximum number of outbox records that are read at a time and sent in one request. It is small, because the target
/// shard's messages queue behind them in its log.
pub const OUTBOX_BATCH: usize = 128;

/// The maximum number of bytes of outbox records in one request, unless it has only one record. Far below the frame limit of the cluster
/// wire.
pub const OUTBOX_BATCH_BYTES_MAX: usize = 128 * 1024;

/// The maximum number of outbox records sent per acknowledgement below cluster version 3, where each record takes a round trip.
pub const OUTBOX_UNBATCHED_MAX: usize = 64;

/// The maximum number of outboxes of one shard that are read. A shard has one per target shard, which is far fewer.
pub const OUTBOX_TARGETS_MAX: usize = 1_024;

/// Pause between two batches of references to a session shard. The entries of a channel within it share their references.
pub const REFERENCE_BATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Pause before references are sent again. The failed call has already retried until its own timeout.
pub const REFERENCE_RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// Delay before sent journal records are trimmed, so that many share one command.
pub const JOURNAL_TRIM_DELAY: Duration = Duration::from_secs(1);

/// The pause before outbox records are resent after a failure, for example because the target shard has no leader or is overloaded.
pub const OUTBOX_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The maximum size of the inbox updates queued for one presence lane: about ten full batches. Beyond it, the lane's users get only
/// hints, which carry the current version of their inbox.
pub const INBOX_QUEUE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The estimated memory of one changed row in a lane's queue of inbox updates, including its share of the enclosing update.
pub const INBOX_ROW_BYTES: usize = 512;

/// The maximum number of inbox versions that a presence lane reads from one view, which takes about a millisecond.
pub const INBOX_HINTS_BATCH: usize = 200;

/// A search by name reads all members of a group up to this size at once, which takes fewer round trips than the index.
pub(crate) const NAME_SEARCH_SMALL_GROUP: u64 = 256;

/// It reads all members of a group up to this size if the index has too many candidates, so that the answer is always complete.
pub(crate) const NAME_SEARCH_MEMBERS_MAX: u64 = 8_192;

/// The candidates that it checks in a larger group: tens of milliseconds. Among a million users, that fills the largest page.
pub(crate) const NAME_SEARCH_CANDIDATES_MAX: u64 = 16_384;

/// The records of one of its reads, during which a shard applies nothing: a few milliseconds.
pub(crate) const NAME_SEARCH_STEP_RECORDS: usize = 1_024;

/// The pause between two purge steps, in which a shard that is removing a large channel serves its other channels.
pub const PURGE_STEP_INTERVAL: Duration = Duration::from_millis(20);

/// The wait before a scan for the messages of banned users starts, in which further bans can join it, and after a failed step.
pub const BAN_SCAN_DELAY: Duration = Duration::from_millis(100);

/// The pause between two searches for unpublished reaction counts. It batches the publications of a busy shard.
pub const PUBLICATION_SCAN_INTERVAL: Duration = Duration::from_millis(25);

/// The maximum number of samples of the applied index, 24 bytes each, that a replica keeps to know the age of its log entries. An entry
/// outlives the age limit by at most that limit divided by this number.
pub const LOG_AGE_SAMPLES_MAX: u32 = 1_000;

/// How long a log compaction waits for its snapshot, which takes one checkpoint. The next compaction requests another.
pub const COMPACTION_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of users whose erasures share their steps. Their names take at most 10 KiB of each step. Only the full scan below
/// cluster version 5 is shared by all waiting users.
pub const ERASURE_BATCH_MAX: usize = 64;

/// The number of shards that an erasure scrubs at once, for each core node. Each keeps at most a third of a core busy.
pub(crate) const ERASURE_SCANS_PER_NODE: usize = 2;

/// How long an erased user's name stays blocked after the notice to edges: three of their polls. It also exceeds the resolution of a
/// token's `iat`, so a token issued afterwards is never taken for an old one.
pub const ERASURE_GRACE: Duration = Duration::from_millis(1_200);

/// The pause between two steps of an erasure on a shard, which leaves most of its time to other traffic.
pub const ERASURE_STEP_INTERVAL: Duration = Duration::from_millis(10);

/// The pause before a failed step is retried.
pub const ERASURE_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How often erasures that await the deletion of files ask the shards again. That may take days, if the store is unclaimed.
pub const ERASURE_FILES_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often a scan commits its cursor: the work that a new leader repeats.
pub const ERASURE_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// How often the log reports a step that keeps failing: longer than several elections.
pub const ERASURE_WARN_INTERVAL: Duration = Duration::from_secs(30);

/// The maximum number of channels that one feed lane follows, at about 100 bytes each. Further follow requests are refused.
pub const FOLLOWED_PER_LANE_MAX: usize = 100_000;

/// How long opening a feed may wait for a quorum, in addition to the round trips. After that the edge retries.
pub const FOLLOW_LINEARIZE_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of signals queued for one lane: 1.5 MB. A full queue drops its oldest low-priority signal, or else its oldest.
pub const SIGNALS_PER_LANE_MAX: usize = 1_024;

/// The maximum number of typists that are counted in one channel. They take 8 MB, and a millisecond per publication.
pub const TYPISTS_MAX: usize = 65_536;

/// The minimum time between two publications of a channel's typists and viewers, each of which scans the typists.
pub const AUDIENCE_PUBLISH_INTERVAL_MS: u64 = 200;

/// Subscribers without `audience` get at most three typing signals in this time: the pace of `Audience` frames.
pub const TYPING_SIGNAL_INTERVAL_MS: u64 = throng_protocol::limits::AUDIENCE_INTERVAL_MS;

/// How long a signal can be queued for a lane before it is dropped. A typing signal delayed for longer could arrive after its message.
pub const SIGNAL_QUEUE_TTL: Duration = Duration::from_secs(2);

/// A soft limit on the entries and mention marks in one reply to an edge's poll for list updates: under 4 MB. Once it is reached,
/// each remaining channel's update has only its newest entry.
pub const LIST_UPDATE_WEIGHT_MAX: usize = 100_000;

/// The maximum number of entries in a replica's change log, at 40 bytes each. A poll from an older index is answered with
/// "anything may have changed".
pub const CHANGE_LOG_MAX: usize = 65_536;

/// The maximum number of users of one session shard who wait for a notification that their channel list has changed. Edges find the
/// changes of further users by polling.
pub const LIST_NOTIFICATIONS_MAX: usize = 100_000;

/// The maximum number of reaction notices queued for one session shard, or for one presence lane: at most 2.5 MB. Further ones are
/// dropped, and those devices learn of the reaction when they next read their own.
pub const REACTION_NOTICES_MAX: usize = 10_000;

/// The maximum number of online users of one session shard at one edge: five times an edge's default connection limit. Each costs about
/// 16 bytes, or twice that if active. Users beyond the limit receive no signals until the edge reports them again.
pub const ONLINE_PER_LANE_MAX: usize = 500_000;

/// How long after its election a session shard's leader may still lack an edge's users. An edge abandons a silent leader after at most
/// 3 s, of which the election has taken a part, and pauses for at most 1 s between attempts to reach the new one.
pub const PRESENCE_GRACE: Duration = Duration::from_secs(4);

/// The maximum number of presence lanes of a node. Each edge opens one per session shard that the node leads.
pub const PRESENCE_LANES_MAX: usize = 4_096;

/// The maximum number of feed lanes of a node. An edge opens one, so this bounds the number of edges.
pub const FEED_LANES_MAX: usize = 1_024;

/// The maximum number of connection and lane tasks of a node; each peer needs a few. At this limit, new connections are refused.
pub const CONNECTIONS_MAX: usize = 16 * 1_024;

/// The maximum number of peers with traffic metrics of their own, three series each. It is several times the size of a cluster.
/// Further peers are aggregated.
pub const TRAFFIC_PEERS_MAX: usize = 512;

/// The maximum number of edges whose versions a node records: far more than a cluster has. At the limit, disconnected ones are evicted.
pub const TRACKED_EDGES_MAX: usize = 4_096;

/// How long the receiver of a backup may take over one chunk. Meanwhile the node deletes no segment, and below format 5 it reuses
/// no page of LMDB's file.
pub const BACKUP_CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a gathered backup may keep erasure jobs from finishing, in case the command hangs.
pub const BACKUP_HOLD_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The pause before retrying to raise a shard's cluster version or the data directory's format: about an election timeout.
pub const RAISE_RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// Milliseconds by which a leader's clock may be ahead of the majority's before it steps down.
pub const CLOCK_AHEAD_MS_MAX: i64 = 500;

/// Milliseconds by which a leader's clock may be behind the majority's before it steps down: half of [`GRANT_SKEW_MS`].
pub const CLOCK_BEHIND_MS_MAX: i64 = 5_000;

/// How often nodes compare clocks.
pub const CLOCK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a shard must be leaderless before a node with a skewed clock stands for election. Any other electable node wins sooner.
pub const CLOCK_LEADERLESS_MAX: Duration = Duration::from_secs(4);

/// The timeout of a clock query. A longer round trip is mostly queuing delay, which makes the sample useless.
pub const CLOCK_ROUND_TRIP_MAX: Duration = Duration::from_millis(1_000);

/// The part of half a round trip that a clock comparison ignores. Any excess is uncertainty about when the peer read its clock,
/// and is subtracted from the measured skew.
pub const CLOCK_UNCERTAINTY_MAX: Duration = Duration::from_millis(125);

/// How long a shard can have no known leader before the node reports not ready, in leader leases: 3 s with the default lease of 600 ms.
/// An election takes 1.2 s, or twice that after a split vote.
pub const LEASES_WITHOUT_LEADER: u32 = 5;

/// How long a shard must be without heartbeats from a majority of its nodes to count as down, in leader leases: six seconds by default,
/// which outlasts a restart.
pub const OUTAGE_LEASES: u32 = 10;

/// The delay of a refusal for a shard that is down. It paces callers that retry at once, such as a backlog of push rounds.
pub const OUTAGE_REFUSAL_DELAY: Duration = Duration::from_millis(250);

/// How long a drain waits for one voter to take over a shard, in addition to the round trip. A transfer takes a few milliseconds.
pub const EVACUATE_TIMEOUT: Duration = Duration::from_millis(250);

/// The maximum number of times that a drain offers a shard to each other voter. A voter whose log lags can accept a later offer.
pub const EVACUATE_ROUNDS: usize = 4;

/// How long a shard and a preferred node must have been stable before the shard moves there. A node that crashes after its start
/// is gone again by then, and a rolling deployment causes no flapping.
pub const LEADER_STABLE_PERIOD: Duration = Duration::from_secs(30);

/// The pause between two preference-driven transfers, with 50 % jitter: only one shard's senders stall at a time, and fifteen
/// shards still move within seconds.
pub const LEADER_TRANSFER_INTERVAL: Duration = Duration::from_millis(500);

/// How long the target of a leadership transfer may take to catch up with the log. Otherwise the transfer is not attempted.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long that target may then take to win its election, which needs two fsyncs. After that the transfer counts as failed.
pub const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The cap on the round-trip time by which timeouts are extended. No path on Earth takes longer, so any excess is queuing delay.
pub const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);

/// The interval of retention passes and of checks for deleted data. A pass uses a timestamp that is one interval old. The five clock
/// comparisons in that time can detect a clock that has jumped forward, before it causes entries to be removed early.
pub const RETENTION_INTERVAL: Duration = Duration::from_secs(10);

/// The maximum number of channels examined in one read of a retention pass; each takes a few lookups.
pub const RETENTION_SCAN_MAX: usize = 256;

/// The maximum number of entries by which a learner may lag when it is promoted to voter: a moment's writes of a busy shard. The new
/// voter must store them before it can acknowledge later ones.
pub const PROMOTION_LAG_MAX: u64 = 1_000;

/// Entries that a replica may lag before its node reports not ready. Such a replica cannot stand in for one that fails, since
/// nothing commits until it has caught up. This is more than a busy follower ever lags, and takes a second or two to catch up.
pub const READY_LAG_MAX: u64 = 5_000;

/// How long a replica may be behind without any progress before it counts as stalled: longer than [`APPEND_TIMEOUT`], after which
/// a lost append is sent again. Longer election timeouts extend it.
pub const STALL_TIMEOUT_MIN: Duration = Duration::from_secs(6);

/// How long the traffic counters of a disconnected edge are kept. Edges are not in the cluster map, so only their absence shows that
/// they were removed.
pub const DEPARTED_EDGE_TTL: Duration = Duration::from_secs(600);

/// A replica counts as replaced if a leader addresses a later incarnation of this node's disk, and the replica itself has accepted no
/// message from a leader for this long: several heartbeats.
pub const SUPERSEDED_AFTER: Duration = Duration::from_secs(5);

/// How long a Raft lane waits for the comparison of the two nodes' stores: many heartbeat exchanges, also between continents.
pub const STORE_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two requests of a replica that is not a voter yet.
pub const JOIN_RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The pause between two steps of a change of membership or placement, such as removing a node from a Raft group.
pub const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);

/// The smallest replication factor that tolerates a failure.
pub const REPLICAS_MIN: u32 = 3;

/// The maximum number of voters of the meta shard once shards are placed. The other nodes are learners, so its quorum does not grow
/// with the cluster.
pub const META_VOTERS_MAX: usize = 5;

/// The maximum number of apps and groups that are assigned to pools. They are part of the placement record, which every change of shards
/// rewrites.
pub(crate) const POOL_TENANTS_MAX: usize = 1_000;

/// How long a move waits for its planned leader once the voters are in place: time for several transfers. That node may be drained.
pub const PLANNED_LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a new shard may take to form before it is abandoned. All its founders must run, and it blocks other changes meanwhile.
pub const FORMING_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a node whose meta shard has no leader asks its peers whether it was removed; short, because the operator who starts
/// it is watching its log. A node that its own map lacks waits as long before it logs its removal, and between two requests for a
/// vote.
pub const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often a member checks whether a shard has removed it, as after a cancelled replacement: longer than an election.
pub const VOTE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a node with no data and no known peer waits for incoming connections before it bootstraps a cluster. Nodes that have
/// lost a peer try to reach it more than once a second.
pub const SOLO_BOOTSTRAP_DELAY: Duration = Duration::from_millis(1_500);

/// The maximum number of rate limit token buckets on one node, at about 120 bytes each: enough for 100,000 active scopes with two to
/// three kinds. Full buckets are dropped, so only recent activity counts.
pub const RATE_BUCKETS_MAX: usize = 262_144;

/// How often full token buckets are dropped and a window of `ctl limits top` ends.
pub const RATE_WINDOW: Duration = Duration::from_secs(10);

/// The shortest pause between two reloads of the rate limits, which batches a series of changes.
pub const POLICY_RELOAD_DELAY_MIN: Duration = Duration::from_millis(20);

/// The maximum pause between two reloads of the rate limits or word lists, used after a large change. A change still applies within a
/// second.
pub const POLICY_RELOAD_DELAY_MAX: Duration = Duration::from_millis(400);

/// The maximum number of token buckets that one node heartbeat debits. They take about 15 KB, and cover over 13,000 distinct users per
/// second at the default interval.
pub const DEBITS_PER_HEARTBEAT_MAX: usize = 2_048;

/// The maximum number of token buckets whose charges wait to be sent to one peer. A heartbeat selects the busiest of them.
pub const DEBITS_PENDING_MAX: usize = 8 * DEBITS_PER_HEARTBEAT_MAX;

/// Node heartbeats that a peer may miss before its pending debits are dropped.
pub const DEBITS_MISSED_HEARTBEATS: u32 = 8;

/// The maximum number of charged messages that are remembered so that their retry is free: those with an unknown outcome, and refused
/// ones. Beyond it the oldest is forgotten, and its retry is charged again.
pub const UNRESOLVED_ATTEMPTS_MAX: usize = 16_384;

/// How long the rate limit tokens paid for a refused message cover its retry with a newer grant. It exceeds an edge's deadline, and bounds
/// the tokens that a user can save up.
pub const REFUSED_CHARGE_TTL: Duration = Duration::from_secs(30);

/// The maximum number of apps with their own label in the metrics of rate limits.
pub const APP_LABELS_MAX: usize = 100;

/// Requests per window of `ctl limits top` that are counted exactly, before sampling starts.
pub const TOP_EXACT_REQUESTS: u64 = 1_024;

/// The maximum number of scopes that one window of `ctl limits top` tracks. When it is full, the quieter half or more is dropped.
pub const TOP_SCOPES_MAX: usize = 4_096;

/// The shortest time from a management proposal to its reply (commit wait). Joins and gains of access are dated in milliseconds, and a
/// message of the same millisecond counts as earlier. On a fast disk, one sent after the reply would be neither unread nor pushed.
pub const MANAGEMENT_COMMIT_WAIT: Duration = Duration::from_millis(1);

/// How long a node may receive no node heartbeat before it must confirm again that none of its shards was recovered without it. It is
/// far above a heartbeat interval, and below the time in which an operator can declare a node lost.
pub const RECOVERY_ISOLATION: Duration = Duration::from_secs(3);

/// How long a recovered shard stays closed for a peer that makes no progress. It is longer than an election. The peer is reconciled
/// when it returns.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(8);

/// The pause before a step of a shard recovery is retried.
pub const RECOVERY_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The users or references per command of a shard recovery. Each may add a few outbox records.
pub const RECOVERY_BATCH_MAX: usize = 64;

/// The deadline of a call to the file store.
pub const FILE_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request waits for the store to confirm an upload. It leaves time for a read barrier and a commit within an edge's attempt.
pub const FILE_CHECK_TIMEOUT: Duration = Duration::from_millis(400);

/// The maximum number of uploads that a node is confirming with the store. Further ones are refused.
pub const FILE_CHECKS_MAX: usize = 256;

/// The maximum number of requests that wait for the store's credentials: a small part of an edge's lane.
pub(crate) const FILE_SIGNATURES_MAX: usize = 256;

/// Concurrent deletions of objects per shard: 300 per second at a store's usual latency.
pub const FILE_DELETIONS_IN_FLIGHT: usize = 16;

/// How long a deletion may be due before it counts as overdue: many retries.
pub const FILE_OVERDUE_MS: u64 = 10 * 60 * 1_000;

/// The keys per request of `ctl files verify`. They fit into one page of an S3 listing.
pub const FILES_VERIFIED_MAX: usize = 500;

/// How long a change of a suspension waits for the other core nodes to enforce it. It leaves time for the commit within a back end's attempt.
pub(crate) const SUSPENSION_PEERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The age of a suspension at which a message shard queues its cleanup. Messages that were in review or in a queue are stored by then.
pub(crate) const SUSPENSION_CLEANUP_DELAY: Duration = Duration::from_secs(1);

/// The wait before a shard tries again to act on a change of a suspension.
pub(crate) const SUSPENSION_RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The maximum number of reads with which one request searches for the end of a run of removed messages: about 65,000 entries.
pub(crate) const REMOVED_RUN_STEPS_MAX: usize = 128;

/// The maximum number of long runs of removed messages that a node remembers: about 50 KiB.
pub(crate) const REMOVED_RUNS_CACHED_MAX: usize = 1_024;
