//! The limits and timeouts of a core node, each with its rationale.

use std::time::Duration;

/// Kibibytes of proposals that may wait for one shard's commit; also their number, as each counts
/// as one at least. 16 MiB are 128 largest bodies or a second of 256-byte messages at 16,000 a
/// second; the next proposal is refused with `overloaded`.
pub const PROPOSAL_KIB_IN_FLIGHT_MAX: u32 = 16 * 1024;

/// Of these, what messages of low priority leave free: half, so that others still find room when a flood of them has
/// filled the rest.
pub const PROPOSAL_KIB_RESERVED: u32 = PROPOSAL_KIB_IN_FLIGHT_MAX / 2;

/// Messages of low priority that may wait for one shard's commit, whatever their size: an eighth of the requests of a lane,
/// so that likes leave it to others. With a commit in 5 ms they are 25,000 a second.
pub const LOW_PROPOSALS_IN_FLIGHT_MAX: usize = REQUESTS_IN_FLIGHT_PER_LANE / 8;

/// Requests of one lane that are worked on at once; the lane is read no further until one is done,
/// so the bound reaches the sender as backpressure. Above what one edge's clients pipeline.
pub const REQUESTS_IN_FLIGHT_PER_LANE: usize = 1_024;

/// Raft requests of one lane that are worked on at once: one per shard and some.
pub const RAFT_REQUESTS_IN_FLIGHT_PER_LANE: usize = 256;

/// Beats of one node that are answered at once: the one that is due, and some that were held up.
pub const HEARTBEATS_IN_FLIGHT_PER_LANE: usize = 4;

/// Beats that may be on their way to one node: as many as it answers at once. Where the next is due before the answer to these can
/// have come, it is left out.
pub const HEARTBEATS_PENDING_MAX: usize = HEARTBEATS_IN_FLIGHT_PER_LANE;

/// How long a follower may wait to hear of a commit while entries come one after the other: until the next ones, if those come soon.
pub const COMMIT_NOTICE_DELAY_MAX: Duration = Duration::from_millis(10);

/// Time between two requests to a follower that the quorum does without, while entries come one after the other. Its log, and a feed from
/// it, are later by that much.
pub const SPARE_FOLLOWER_PACE: Duration = Duration::from_millis(20);

/// Time without a commit after which such a follower gets its entries at once. An ack is later by about that much when a replica of the
/// quorum stalls.
pub const QUORUM_STALLS_AFTER: Duration = Duration::from_millis(4);

/// Bytes of entries in a request after which the next one is not paced: the request has paid for itself, and its follower may have
/// much to catch up on.
pub const PACED_BYTES_MAX: usize = 32 * 1024;

/// How long a proposal waits at most for an append of others, whose followers may be far away.
pub const GROUP_COMMIT_DELAY_MAX: Duration = Duration::from_millis(10);

/// Bytes of commands after which those that wait begin another append: a write of the log that others wait for stays short.
pub const GROUP_COMMIT_BYTES_MAX: usize = 1024 * 1024;

/// How long a proposal may wait for its commit. Past it the leader has lost its quorum or is about
/// to; its fate is unknown and the asker retries with the same key.
pub const PROPOSE_TIMEOUT: Duration = Duration::from_millis(3_000);

/// How long a read waits for a quorum to confirm the leader.
pub const LINEARIZE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Pause before a leader without a lease asks its quorum again; a heartbeat round takes less.
pub const LEASE_RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Longest pause of that kind, for a leader that has lost its quorum: what waits must not keep the
/// group busy.
pub const LEASE_RETRY_PAUSE_MAX: Duration = Duration::from_millis(200);

/// How long an append may wait for a follower's disk. Longer than a heartbeat: a slow disk must not
/// have its entries sent again and again.
pub const APPEND_TIMEOUT: Duration = Duration::from_millis(5_000);

/// How long an answer to a heartbeat is waited for on the follower at least; longer than any leader waits for
/// it. Thirteen shards of two leaders fill a tenth of a lane within it.
pub const HEARTBEAT_ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a follower may take over one chunk of a snapshot.
pub const SNAPSHOT_CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a follower may take to check and install a whole snapshot.
pub const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Milliseconds a grant is good for. Short, since it bounds what a grant is worth to who has
/// stolen it from an edge; long enough that a session asks once per several hundred sends.
pub const GRANT_TTL_MS: u64 = 5 * 60 * 1_000;

/// How long a round of sweeps goes on by one time; the next one goes on from there, by a later time.
pub const SWEEP_ROUND_MAX: Duration = Duration::from_secs(5 * 60);

/// Milliseconds by which a node's clock may differ from what has passed since it was looked at last: by more it was set, and is
/// no drift.
pub const CLOCK_STEP_MS: u64 = 60 * 1_000;

/// Milliseconds by which a grant may come from the future of the node that checks it: clocks of
/// nodes differ, a leader's from the majority's by at most half a second ahead and five behind.
pub const GRANT_SKEW_MS: u64 = 10_000;

/// User numbers leased from the meta shard at a time: one lease per ten thousand new users.
pub const NUMBERS_PER_LEASE: u32 = 10_000;

/// How long a node looks for another shard's leader before it gives up on a call.
pub const CALL_TIMEOUT: Duration = Duration::from_millis(2_000);

/// How long one attempt of a call to another node may take.
pub const CALL_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long a request of a back end looks for its leader: two elections, and then the back end asks again.
pub const BACK_END_TIMEOUT: Duration = Duration::from_secs(10);

/// How long one attempt of it may take: a fence that is waited for, and some more.
pub const BACK_END_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a node waits for what other shards say of the places that a user is about to open, beside the way there and back:
/// many times what an answer takes. An edge asks for the rest itself.
pub const PREFETCH_TIMEOUT: Duration = Duration::from_millis(200);

/// Pause between attempts to find a leader: a tenth of a short election.
pub const CALL_RETRY_PAUSE: Duration = Duration::from_millis(40);

/// How long the creation of a channel waits for its log to be opened. The channel exists then; the
/// asker is told to ask again.
pub const CHANNEL_OPEN_TIMEOUT: Duration = Duration::from_millis(2_000);

/// How long a kick or a mute waits for the message shards of its group. Past it the answer names
/// the channels whose shard has not taken the fence; the change is made all the same.
pub const FENCE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// Outbox records read at a time.
pub const OUTBOX_BATCH: usize = 64;

/// Outboxes of one shard: one per message shard, far below this.
pub const OUTBOX_TARGETS_MAX: usize = 1_024;

/// Pause before an outbox record is sent again; the target has no leader or is overloaded.
pub const OUTBOX_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Pause between two steps in which what was deleted is removed: a shard with a large channel to remove serves the others meanwhile.
pub const PURGE_PAUSE: Duration = Duration::from_millis(20);

/// Channels one feed lane may follow; an edge with more opens another lane. Each costs about 100
/// bytes here.
pub const FOLLOWED_PER_LANE_MAX: usize = 100_000;

/// How long opening one feed may wait for a quorum, beside the way there and back: one heartbeat round. The follower asks again.
pub const FOLLOW_LINEARIZE_TIMEOUT: Duration = Duration::from_millis(100);

/// Signals that wait for a lane: 1.5 MB at most. What comes on top makes the oldest go, those of low priority first.
pub const SIGNALS_PER_LANE_MAX: usize = 1_024;

/// How long a signal may wait for its lane: who types has sent the message by then.
pub const SIGNAL_WAIT_MAX: Duration = Duration::from_secs(2);

/// Changes that a replica remembers for lists of channels, some 16 bytes each: those of a busy minute. Whoever asks later is told that anything
/// may have changed.
pub const CHANGE_LOG_MAX: usize = 65_536;

/// Users who wait to be told that they are in other groups; further ones find it out when they ask.
pub const LIST_NOTIFICATIONS_MAX: usize = 100_000;

/// Users that one edge may say are online in one session shard: five times what an edge takes of connections unless it is
/// told otherwise. Each costs about 16 bytes here; signals to users beyond are not passed on until
/// they come anew.
pub const ONLINE_PER_LANE_MAX: usize = 500_000;

/// Presence lanes of a node: one per edge and session shard that it leads.
pub const PRESENCE_LANES_MAX: usize = 4_096;

/// Feed lanes of a node: a few per edge.
pub const FEED_LANES_MAX: usize = 1_024;

/// Connections and lanes served at once: some per edge and node. Further connections are refused.
pub const CONNECTIONS_MAX: usize = 16 * 1_024;

/// Edges and core nodes that the metrics of a node tell apart, three series for each: some times as many as a cluster has. Further
/// ones are counted together.
pub const TRAFFIC_PEERS_MAX: usize = 512;

/// Edges that a node remembers to know who is of which release: some times as many as a cluster has. Beyond that, those that are
/// away are forgotten.
pub const EDGES_KNOWN_MAX: usize = 4_096;

/// How long an operator's machine may take over one chunk of a copy of the store: the store's file grows meanwhile, as nothing in it
/// is used again that the copy still needs.
pub const BACKUP_CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause before a shard's level is raised again, or the format of the folder: a short election.
pub const RAISE_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Milliseconds by which a leader's clock may be ahead of the majority's before it steps down.
pub const CLOCK_AHEAD_MS_MAX: i64 = 500;

/// Milliseconds by which a leader's clock may be behind the majority's before it steps down: half of what grants may come
/// from the future by.
pub const CLOCK_BEHIND_MS_MAX: i64 = 5_000;

/// How often nodes compare clocks.
pub const CLOCK_INTERVAL: Duration = Duration::from_secs(2);

/// After how long without a leader a node with a wrong clock stands for election. Any other node that can be elected is elected
/// sooner.
pub const CLOCK_LEADERLESS_MAX: Duration = Duration::from_secs(4);

/// Round trips longer than this say too little about the other clock to be used: no place on Earth is as far away, so most of it was
/// spent in a queue.
pub const CLOCK_ROUND_TRIP_MAX: Duration = Duration::from_millis(1_000);

/// What half a round trip is longer than this counts for the clock that is compared: the answer may have come that much earlier
/// or later than the middle.
pub const CLOCK_UNCERTAINTY_MAX: Duration = Duration::from_millis(125);

/// Leases of a leader, of 600 ms, in which nobody may be known to lead a shard before a node says that it is not ready: three
/// seconds. An election takes 1.2, and twice as long when its first votes are split.
pub const LEASES_WITHOUT_LEADER: u32 = 5;

/// How long a drain waits for one voter to take a shard over; it takes a few milliseconds, and the way there and back.
pub const EVACUATE_TIMEOUT: Duration = Duration::from_millis(250);

/// How often a drain offers a shard to each other voter: one that is late in its log takes the next offer.
pub const EVACUATE_ROUNDS: usize = 4;

/// For how long a shard and another node must have been quiet before the shard goes there for a wish alone: a node that does not
/// last after its start is gone again by then, and what a deployment does to all nodes in turn moves nothing to and fro.
pub const LEADER_QUIET: Duration = Duration::from_secs(30);

/// Between two shards that a node hands over for a wish, half as much more or less by chance: senders of one shard wait at a time,
/// and fifteen shards have moved within moments.
pub const LEADER_PAUSE: Duration = Duration::from_millis(500);

/// How long the next leader of a shard may take to store what the log holds: one that is later is left alone.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long it may take to lead it then: an election by invitation, with two syncs. Past it the others elect by themselves.
pub const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Most that the distance to a node adds to what is waited for: no two places on Earth are farther apart, and what takes longer is
/// a queue.
pub const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);

/// How often a shard's leader looks for entries that retention no longer keeps, and for what deleted channels have left. Also how old the time is that it judges
/// them by: a clock that leaps ahead is found out by five comparisons before anything is removed by it.
pub const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Channels looked at in one read: each takes a few lookups.
pub const SWEEP_SCAN_MAX: usize = 256;

/// How many entries the replica of an emptied disk may lack when it gets its vote back: what a busy shard writes in a moment. It has
/// them before it could acknowledge later ones.
pub const PROMOTION_LAG_MAX: u64 = 1_000;

/// Entries that a replica may lack until its node is not ready any more: with so many it cannot take the place of one that fails, as
/// nothing is committed before it has them. More than a busy follower ever lacks, and a second or two of catching up.
pub const FAR_BEHIND: u64 = 5_000;

/// How long a leader may have messages for a later life of a node's disk alone until this one counts as replaced: several heartbeats.
pub const SUPERSEDED_AFTER: Duration = Duration::from_secs(5);

/// Between two questions of a replica that is no voter of its group yet.
pub const JOIN_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Between two steps to take a node out of a group.
pub const RECONCILE_PAUSE: Duration = Duration::from_millis(500);

/// How often a node whose meta shard has no leader asks the others whether it was removed: whoever starts it looks at its log. A node that
/// its own map lacks waits as long before it says that it was removed, and between two requests for a vote.
pub const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long a node without data that knows no other one waits for whoever looks for it, before it begins a cluster: nodes that have lost
/// another one try to reach it more than once a second.
pub const SOLO_BOOTSTRAP_DELAY: Duration = Duration::from_millis(1_500);
