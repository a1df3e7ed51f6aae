//! Limits and timeouts of an edge, with their reasons.

mod distance;

use std::time::Duration;

use throng_protocol::cluster::{PAGE_READERS_MAX, PRESENCE_BEAT};
use throng_protocol::fair::Bounds;
use throng_protocol::rate::Rate;
use throng_transport::rpc::RPC_IN_FLIGHT_MAX;

use distance::ByDistance;

/// How long a client's request may take at an edge, redirects and elections included; afterwards it
/// is refused with `unavailable` and the client retries. Half an election more would only hide it.
pub(crate) const REQUEST_BUDGET: Duration = Duration::from_millis(1_500);

/// How long one attempt at one node may take before another node is asked: a node that was killed answers nothing, and a leader
/// that is alive recognises a repeat. A packet that is lost is repeated after two round trips at most, and takes a third; the
/// fourth is for jitter and the node's work. What is left of [`REQUEST_BUDGET`] is enough to ask another node.
pub(crate) const ATTEMPT: ByDistance = ByDistance {
    least: Duration::from_millis(900),
    round_trips: 4,
    most: Duration::from_millis(1_200),
};

/// The queue for the lane to one core node. Capacity and reserve leave a sixteenth of the lane's calls to the edge's own requests.
/// Waiting requests hold only memory that their sessions already account for.
pub(crate) const LANE_QUEUE: Bounds = Bounds {
    capacity: RPC_IN_FLIGHT_MAX / 8 * 7,
    reserve: RPC_IN_FLIGHT_MAX / 16,
    backlog: 65_536,
};

/// A request costs one unit of that queue, and one more for each multiple of this size. A full lane then fits its stream's 8 MiB
/// flow control window.
pub(crate) const LANE_UNIT_BYTES: usize = 2 * 1024;

/// The longest wait in that queue: it leaves time for a whole [`ATTEMPT`] within [`REQUEST_BUDGET`].
pub(crate) const LANE_WAIT_MAX: Duration = Duration::from_millis(500);

/// How long a kick or mute may take at an edge: the core waits for all shards of the group before it
/// answers, and says after two seconds which are missing.
pub(crate) const FENCE_BUDGET: Duration = Duration::from_secs(4);

/// What an attempt at a kick or mute may take on top of [`ATTEMPT`]: the core's two seconds.
pub(crate) const FENCE_WORK: Duration = Duration::from_secs(2);

/// How long a signal for several shards waits for one of them to charge it before it also asks the next. It exceeds a round trip to
/// another continent, and lets three shards be asked within [`REQUEST_BUDGET`].
pub(crate) const SIGNAL_HEDGE_DELAY: Duration = Duration::from_millis(400);

/// Wait before a node is asked again while an election runs.
pub(crate) const ELECTION_WAIT: Duration = Duration::from_millis(50);

/// After what time an answer is late, and the node is asked whether it is there: a commit of a busy disk, and twice what the way
/// there and back takes, so that jitter alone makes no answer late.
pub(crate) const LATE: ByDistance = ByDistance {
    least: Duration::from_millis(250),
    round_trips: 2,
    most: Duration::from_secs(1),
};

/// How often such a node is asked until it answers. Each question is a new packet, and finds out that a link is back; QUIC
/// repeats the old ones at ever longer intervals.
pub(crate) const PULSE_INTERVAL: Duration = Duration::from_millis(250);

/// Questions to such a node that wait for an answer at once: as many as are asked while one of them waits.
pub(crate) const PULSES_MAX: usize = 10;

/// The question from which on a new connection is tried beside the one that is silent: after a second. Where much waits to be
/// sent over the old one, QUIC lets no new packet out.
pub(crate) const RENEW_FROM: u32 = 4;

/// How often the cluster's map is read again.
pub(crate) const MAP_INTERVAL: Duration = Duration::from_secs(5);

/// Shortest time between two readings of the map when there is reason to doubt it.
pub(crate) const MAP_INTERVAL_MIN: Duration = Duration::from_millis(250);

/// How long a request waits for a map with a shard that its client names: [`MAP_INTERVAL_MIN`] and an intercontinental round trip.
pub(crate) const MAP_REFRESH_WAIT: Duration = Duration::from_millis(600);

/// Milliseconds by which a first attempt may be ahead of the core's clock and is left as it is; the core takes ten times as many.
pub(crate) const ATTEMPT_AHEAD_MS: u64 = 60 * 1_000;

/// How often an edge asks core nodes for the time until a majority has said it.
pub(crate) const CORE_CLOCK_FIRST: Duration = Duration::from_secs(1);

/// How often an edge compares its clock with the core's: a clock that was set holds for new messages soon after.
pub(crate) const CORE_CLOCK_INTERVAL: Duration = Duration::from_secs(10);

/// How often core nodes are asked which shards they lead.
pub(crate) const REACH_INTERVAL: Duration = Duration::from_millis(500);

/// The same while an edge is not ready, since it is to serve as soon as it can, and while nothing comes from any of them.
/// As often it looks whether something has.
pub(crate) const REACH_INTERVAL_DOUBT: Duration = Duration::from_millis(100);

/// How long a node may take to say so: a new connection from another continent, and a lost packet.
pub(crate) const REACH_ANSWER: Duration = Duration::from_millis(2_500);

/// How long what a node has said counts: an election whose first votes are split, and two questions and an answer from
/// another continent around it.
pub(crate) const REACH_LAST: Duration = Duration::from_secs(3);

/// How much longer leaders may be missing until clients are told, while core nodes answer: between core nodes that are 300 ms
/// apart an election takes up to 2.9 s, and no other edge has these leaders either.
pub(crate) const ELECTION_SPARE: Duration = Duration::from_millis(1_500);

/// How long no core node at all may give a sign, beside two round trips, until an edge says that it does not reach the core.
/// After a cut of a second and a half the first sign comes in time, also from another continent: half a second may have gone
/// by before the cut, and a tenth passes until the next question.
pub(crate) const REACH_SILENT: Duration = Duration::from_secs(2);

/// How long it takes until all clients of a full edge are told whether it serves: those that go elsewhere come there one after
/// the other, and a person does not notice the wait.
pub(crate) const SERVICE_SPREAD: Duration = Duration::from_millis(300);

/// Sessions from which on it takes that long. Fewer are told sooner, in proportion.
pub(crate) const SERVICE_SPREAD_SESSIONS: u32 = 10_000;

/// Clients that an edge which stops sends to others in a second: each costs them a handshake or a few, at half a millisecond of
/// a processor.
pub(crate) const LEAVING_PER_SECOND: u32 = 20_000;

/// The age at which a grant in use is renewed. Core nodes of older releases accept it for five minutes.
pub(crate) const GRANT_RENEWAL: Duration = Duration::from_secs(240);

/// How long after a failed renewal no request waits for another. By then a failed shard counts as down.
pub(crate) const GRANT_RETRY: Duration = Duration::from_secs(5);

/// How long before its expiry a grant is no longer used. It covers clock skew, a request in flight and [`GRANT_TICK`].
pub(crate) const GRANT_EXPIRY_MARGIN: Duration = Duration::from_secs(10);

/// How often subscriptions are checked for expired grants while a management shard is down.
pub(crate) const GRANT_TICK: Duration = Duration::from_secs(3);

/// How often the cache is scanned for those checks, and how far back: longer than a subscribe in flight, and than the detection of an outage.
pub(crate) const GRANT_EXPIRY_SCAN: Duration = Duration::from_secs(30);

/// Scans for idle grants per lifetime: one a minute by default. Each visits the whole cache under its lock.
pub(crate) const GRANT_SCANS_PER_LIFETIME: u32 = 60;

/// Concurrent renewals of idle grants: 200,000 in 15 minutes from another continent.
pub(crate) const GRANT_RENEWALS_MAX: usize = 64;

/// The least time that each of them takes: 640 a second, so that edges do not swamp management when it returns.
pub(crate) const GRANT_RENEWAL_PACE: Duration = Duration::from_millis(100);

/// How often the core's grant lifetime is read. It changes only with a reload.
pub(crate) const GRANT_LIFETIME_POLL: Duration = Duration::from_secs(60);

/// How long an edge that cannot refresh an app's keys still admits new sessions with them.
pub(crate) const APP_KEYS_TTL: Duration = Duration::from_secs(60);

/// Shortest time between two reads of an app's keys because a token matches none of them. That token waits for the next read.
pub(crate) const APP_KEYS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The same for an app that does not exist, which anyone can name.
pub(crate) const UNKNOWN_APP_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Longest life of a token, from `iat` to `exp`, in seconds: 24 hours.
pub(crate) const TOKEN_LIFETIME_MAX_S: u64 = 24 * 3_600;

/// How far an app's clock may be ahead when a token's `iat` is judged, in seconds.
pub(crate) const TOKEN_LEEWAY_S: u64 = 5;

/// The poll interval of cached keys. Sessions of a removed key must end within 2 s, which leaves time for a slow round trip.
pub(crate) const APP_KEYS_POLL: Duration = Duration::from_millis(500);

/// How long after its last client an app counts as in use: whoever comes back within the hour waits for no keys.
pub(crate) const APP_USED_LAST: Duration = Duration::from_secs(3_600);

/// Concurrent requests of one poll: enough for [`APPS_MAX`] apps in one round trip.
pub(crate) const APP_KEYS_READS_MAX: usize = 64;

/// Users looked up at once before their tokens are verified, which needs keys that the edge does not hold. Others wait for
/// the keys first: strangers with made-up tokens cost the core little.
pub(crate) const EARLY_LOOK_UPS_MAX: usize = 64;

/// How long core nodes are not asked about users who arrive, after one that did not know the question: it is of an older
/// version, and is upgraded within minutes.
pub(crate) const OLDER_CORE_LAST: Duration = Duration::from_secs(60);

/// Apps whose keys are cached. Only apps with open sessions may exceed it.
pub(crate) const APPS_MAX: usize = 1_024;

/// Cached user numbers (about 100 bytes each), and as many grants (400 bytes), per allowed connection. A full cache drops its older
/// half, so two keep one entry for every connection.
pub(crate) const CACHED_PER_CONNECTION: usize = 2;

/// The capacity of those caches on a small edge, where one bot may still be in thousands of groups.
pub(crate) const CACHED_MIN: usize = 100_000;

/// How often the edge polls for erased users. Core nodes block an erased name for three such intervals.
pub(crate) const ERASURE_POLL: Duration = Duration::from_millis(400);

/// How long an erased user is evicted again at each poll: longer than any login that was in flight.
pub(crate) const ERASURE_REPEAT: Duration = Duration::from_secs(10);

/// Most names, erased within the lifetime of a token, whose old tokens are refused; about 50 bytes each.
pub(crate) const ERASED_NAMES_MAX: usize = 200_000;

/// How long a request waits for management if the edge has a cached grant or quoted channel to fall back on: some
/// round trips between regions, and short of what a sender notices.
pub(crate) const SOON: Duration = Duration::from_millis(400);

/// How long what is known of a channel goes for true where management was asked in vain: an outage costs one quote in that
/// time the wait.
pub(crate) const SILENCE_TRUSTED: Duration = Duration::from_secs(5);

/// Channels held by name.
pub(crate) const CHANNEL_NAMES_MAX: usize = 50_000;

/// Bytes one turn of a session's writer takes from a channel; the next channel's turn comes after.
pub(crate) const TURN_BYTES: usize = 64 * 1024;

/// How long one pass of a delivery round may wait and run before the edge is overloaded: two notices.
pub(crate) const ROUND_LATE: Duration = Duration::from_secs(1);

/// Milliseconds without a late round after which an overload ends: long enough for the next pass to prove late.
pub(crate) const OVERLOAD_HOLD_MS: u64 = 1_000;

/// Channels that the metrics name, by entries per second times subscribers. Bounds the number of series.
pub(crate) const BUSIEST_CHANNELS_MAX: usize = 10;

/// Pages read at once from core nodes for subscribers that are behind, all sessions together: catch-up must not
/// crowd sends out. A session reads one page at a time, so the backlog holds the clients of a full edge.
pub(crate) const CATCH_UP_QUEUE: Bounds = Bounds {
    capacity: 64,
    reserve: 16,
    backlog: 100_000,
};

/// The longest wait in that queue. No client request depends on it, and the subscriber then queues again.
pub(crate) const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(60);

/// Pieces of logs read at once from core nodes to be kept. A piece is up to 1 MiB, and the answers to sends wait while it crosses the link.
/// A fill that is shed becomes an ordinary read on a core node.
pub(crate) const PAGE_FILL_QUEUE: Bounds = Bounds {
    capacity: 16,
    reserve: 4,
    backlog: 4_096,
};

/// How long after a question about pages to one shard the next one follows. Each costs the core a round among its nodes, whoever goes along, and
/// nobody who reads notices the wait.
pub(crate) const PAGE_QUESTIONS_APART: Duration = Duration::from_millis(10);

/// Questions about pages under way at once to one shard: a crowd is answered within some round trips to another continent.
pub(crate) const PAGE_QUESTIONS_AT_ONCE: usize = 32;

/// Readers that wait for one shard to be asked about their pages, one for each client of a full edge. Each takes 200 bytes, and a question that nobody else has 1 KiB.
pub(crate) const PAGE_READERS_WAITING_MAX: usize = 100_000;

/// The queue of those readers. Capacity and reserve are as many as the concurrent requests can carry.
pub(crate) const PAGE_READERS_QUEUE: Bounds = Bounds {
    capacity: (PAGE_QUESTIONS_AT_ONCE - 1) * PAGE_READERS_MAX,
    reserve: PAGE_READERS_MAX,
    backlog: PAGE_READERS_WAITING_MAX,
};

/// Places in logs of which is known that somebody has asked for them: a second reader is worth keeping a page for.
pub(crate) const PAGES_NOTED_MAX: usize = 100_000;

/// Channels of which is known where their log ended.
pub(crate) const PAGE_ENDS_MAX: usize = 50_000;

/// What is left of a reader's time when a core node reads the page, as its pieces have not come: a round trip to another continent, and the work.
pub(crate) const PAGE_CORE_READ: Duration = Duration::from_millis(500);

/// How often the place of a page is asked for: once more for blocks that changes in it show, and once more as something has changed meanwhile.
pub(crate) const PAGE_ROUNDS_MAX: usize = 3;

/// How long a piece waits for its turn to be read. Above that, readers are better served by a core node.
pub(crate) const PAGE_TURN: Duration = Duration::from_millis(500);

/// How long pages of a place come from a core node when it changes too fast to be kept.
pub(crate) const PAGE_RESTLESS_LAST: Duration = Duration::from_secs(1);

/// Earlier changes of a message that are looked for when it is taken back, since they show it too.
pub(crate) const CHAINED_CHANGES_MAX: usize = 64;

/// How long the edge's own disk may take for a piece of history: a core node is asked sooner than a reader gives up.
pub(crate) const PAGE_DISK_ANSWER: Duration = Duration::from_millis(500);

/// How long the edge's own disk may take to open what was kept before. The edge serves nobody before that.
pub(crate) const PAGE_DISK_OPENING: Duration = Duration::from_secs(20);

/// How long a disk is left alone that did not answer.
pub(crate) const PAGE_DISK_PAUSE: Duration = Duration::from_secs(60);

/// Places of a session's resumes that are worked on at once.
pub(crate) const RESUME_CONCURRENCY: usize = 32;

/// Bytes of the bodies of a session's sends that wait for a send before them in the same channel;
/// in-flight requests alone would let one session hold 8 MB.
pub(crate) const SENDS_WAITING_BYTES_MAX: usize = 1024 * 1024;

/// Frames of a session that are read before its answers are written and its timers are looked at: some tens of microseconds.
pub(crate) const TURN_STEPS_MAX: usize = 16;

/// Frames of a session: four times what acks of a thousand busy channels take. Above it the session
/// is read more slowly, so that no client has more than a tenth of a core.
pub(crate) const FRAMES_RATE: Rate = Rate {
    per_second: 20_000,
    burst: 20_000,
};

/// Pings, pongs, errors and unknown frames of a session: an honest client sends one in 25 s. The
/// burst leaves room for people who try things out.
pub(crate) const ATTENTION_RATE: Rate = Rate {
    per_second: 20,
    burst: 200,
};

/// Signals of a session to channels and to users: a cursor that moves ten times a second, two devices that look for a way to
/// each other, and a hand that is quicker now and then.
pub(crate) const SIGNALS_RATE: Rate = Rate {
    per_second: 10,
    burst: 50,
};

/// Typing signals of a session: a bot that answers in many channels at once.
pub(crate) const TYPING_RATE: Rate = SIGNALS_RATE;

/// Least time between two typing reports for a channel: a third of the interval at which clients repeat the signal.
pub(crate) const TYPING_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Sessions that are woken for an `Audience` while the channel's lock is held once.
pub(crate) const AUDIENCE_WAKES_MAX: usize = 128;

/// Users that a signal names at most to count as one to users: those of a call, which are in few shards.
pub(crate) const FEW_USERS: usize = 8;

/// Signals of a session to whole groups, or to more than [`FEW_USERS`]: each asks many shards, and is of calls, not of
/// cursors.
pub(crate) const GROUP_SIGNALS_RATE: Rate = Rate {
    per_second: 1,
    burst: 10,
};

/// Sign-outs per session shard that are cached beyond their users' sessions, at 40 bytes each. Released clients reconnect with a revoked
/// token until a login is refused, so an entry matters for seconds.
pub(crate) const SIGN_OUTS_CACHED_MAX: usize = 10_000;

/// Users named in one frame that says who is online: 10 KB at most, so that nothing on the lane waits for long.
pub(crate) const ONLINE_PER_FRAME_MAX: usize = 1_000;

/// How long nothing may come over a presence lane before its node is taken for dead: two beats of it may be late. From far away
/// a beat that is lost twice comes five round trips late.
pub(crate) const PRESENCE_SILENCE: ByDistance = ByDistance {
    least: PRESENCE_BEAT.saturating_mul(3),
    round_trips: 8,
    most: PRESENCE_BEAT.saturating_mul(6),
};

/// Signals on their way to the sessions of one worker; one to named users counts as many as there are sessions of theirs, of
/// which 300 users may have a third of this. 16 MB at most. What comes on top makes the oldest go, those of low priority first.
pub(crate) const SIGNALS_PASSING_MAX: usize = 16 * 1_024;

/// Signals that wait for a client that takes no datagrams and is slow: a second of a quick cursor.
pub(crate) const VOLATILE_QUEUE_MAX: usize = 16;

/// Priority of the volatile lane: signals are late at once, and small.
pub(crate) const VOLATILE_PRIORITY: i32 = 1;

/// A session's subscribes, unsubscribes and reads of members and profiles: each may cost a read at the core. The burst is
/// twice what a client brings that returns with all subscriptions it may have, and leaves again.
pub(crate) const PLACES_RATE: Rate = Rate {
    per_second: 200,
    burst: 4_000,
};

/// How often the signals of all connections below the frames are looked at.
pub(crate) const FLOOD_INTERVAL: Duration = Duration::from_secs(5);

/// Signals of a connection within [`FLOOD_INTERVAL`] above which it is closed: fifty a second, where
/// a client that roams and loses packets sends a few a minute.
pub(crate) const FLOOD_SIGNALS_MAX: u64 = 250;

/// Names of users that one request looks up at once: a message may name hundreds, which nobody may have.
pub(crate) const USER_READS_MAX: usize = 16;

/// Shards asked at once where one user was mentioned: all of a usual cluster, and not all of a very large one.
pub(crate) const MENTION_READS_MAX: usize = 32;

/// Rows of an inbox that one `ReadInbox` covers: as many as its response has items.
pub(crate) const INBOX_PAGE_ROWS: u32 = throng_protocol::limits::INBOX_ITEMS_MAX as u32;

/// Bytes of entries that it requests from each message shard. They share one frame, and the excess is read again.
pub(crate) const INBOX_SHARD_BYTES: u32 = 64 * 1024;

/// Its cost in [`PLACES_RATE`]: 50 pages a second.
pub(crate) const INBOX_READ_PLACES: u32 = 4;

/// Bytes of `InboxNews` that wait for a slow client, after which a hint replaces further ones.
pub(crate) const INBOX_NEWS_BYTES_MAX: usize = 256 * 1024;

/// Wait before a failed read of a page is tried again.
pub(crate) const PAGE_RETRY: Duration = Duration::from_millis(200);

/// How long a node may take to open a feed before another one is asked: a connection takes two round trips and the feed a third,
/// and a first packet that is lost is repeated after a second.
pub(crate) const FOLLOW_TIMEOUT: ByDistance = ByDistance {
    least: Duration::from_secs(2),
    round_trips: 8,
    most: Duration::from_secs(4),
};

/// How long a channel's delivery policy is valid after a read, and so the time in which a change reaches a busy channel.
pub(crate) const POLICY_INTERVAL: Duration = Duration::from_secs(5);

/// The least time between a failed read of a delivery policy and the next one.
pub(crate) const POLICY_RETRY: Duration = Duration::from_secs(1);

/// The longest wait of a subscription for a channel's first policy read: half of [`REQUEST_BUDGET`].
pub(crate) const POLICY_WAIT: Duration = Duration::from_millis(750);

/// Concurrent policy reads. After a restart an edge needs the policies of thousands of channels at once.
pub(crate) const POLICY_READS_MAX: usize = 256;

/// First wait before a channel is followed elsewhere; doubled up to [`FOLLOW_BACKOFF_MAX`].
pub(crate) const FOLLOW_BACKOFF_MIN: Duration = Duration::from_millis(50);

/// Longest wait before a channel is followed elsewhere; it ends when a node answers again.
pub(crate) const FOLLOW_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// How often a channel's head is asked for while its feed does not come from the leader: a replica may
/// fall behind without saying so, and this bounds how late its deliveries are.
pub(crate) const HEAD_INTERVAL: Duration = Duration::from_secs(2);

/// How old a leader's last answer may be before one of its channels asks for its head: one that was
/// deposed behind a partition says nothing. One answer serves all channels of the shard.
pub(crate) const HEAD_INTERVAL_LED: Duration = Duration::from_secs(10);

/// Heads asked for at once, all channels together: after an election everybody wants to know, and
/// the first answer tells who leads.
pub(crate) const HEAD_READS_MAX: usize = 16;

/// Feed requests that wait for a lane's writer.
pub(crate) const FEED_QUEUE_MAX: usize = 1_024;

/// How long the last frames of a connection may take to arrive before it is closed all the same.
pub(crate) const FAREWELL: Duration = Duration::from_millis(500);

/// Priority of the bulk stream; live lanes have 0 and the control stream 1.
pub(crate) const BULK_PRIORITY: i32 = -1;

/// Priority of the control stream: acks and pongs before deliveries.
pub(crate) const CONTROL_PRIORITY: i32 = 1;

/// Bytes a page's entries may take in a frame, with room for the page's own fields.
pub(crate) const PAGE_FRAME_BYTES: usize = throng_protocol::limits::FRAME_BYTES_MAX - 4 * 1024;

/// Bytes an entry takes in a frame besides its body, its sender's name and its expansion: table, offsets, lengths
/// and padding, rounded up.
pub(crate) const ENTRY_OVERHEAD: usize = 160;

/// Pause after a connection over TCP that the system did not hand out.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Between two commands of this edge for one session shard that say what users have read. Other devices do not wait for it: they are
/// told by a signal.
pub(crate) const READS_INTERVAL: Duration = Duration::from_secs(1);

/// Most reports of what users have read that wait for one shard, some 200 bytes each: ten commands. Further ones are refused, and clients
/// report again.
pub(crate) const READS_WAITING_MAX: usize = 10_000;

/// Bytes of one list with its version and all names: below the largest frame, with room for what stands around them.
pub(crate) const LIST_BYTES_MAX: usize = 176 * 1024;

/// Rows of a list that say what their last message says: three screens of a phone.
pub(crate) const LIST_CONTENTS_MAX: usize = 50;

/// Channels after which a response computes no further capped group. More rows with previews would not fit in it.
pub(crate) const LIST_CAPPED_ROWS_MAX: usize = 1_000;

/// How often message shards are asked what has changed, and a client is told that its list has: a list that is a second old is current for a
/// person.
pub(crate) const LIST_NEWS_INTERVAL: Duration = Duration::from_secs(1);

/// The burst of the budget of list requests is this fraction of a second's worth. A window of one second thus admits 1.05 times the
/// budget, and stays below 1.1 times if admitted tasks run 50 ms late.
pub(crate) const LIST_BURSTS_PER_SECOND: u32 = 20;

/// How often the budget serves a backlog: well within its burst.
pub(crate) const LIST_BUDGET_TICK: Duration = Duration::from_millis(5);

/// The longest wait of a list request for the budget. The session's list updates are held back meanwhile.
pub(crate) const LIST_ADMISSION_WAIT: Duration = Duration::from_millis(500);

/// How long an edge assumes that a user's list still needs a shard which is down: the user may leave its channels.
pub(crate) const LIST_BLOCKER_TTL: Duration = Duration::from_secs(30);

/// The shortest wait that a refused list request is given.
pub(crate) const LIST_RETRY_AFTER_MIN: Duration = Duration::from_millis(100);

/// The longest: SDKs retry after this time anyway, and would then come together.
pub(crate) const LIST_RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// The least time between two batches of list updates to one session. With [`LIST_NEWS_INTERVAL`] it stays below the promised 2 s.
pub(crate) const LIST_NEWS_SPACING: Duration = Duration::from_millis(500);

/// Entries per second above which a channel's list updates are summaries: nobody reads so fast.
pub(crate) const LIST_BUSY_RATE: u64 = 50;

/// Time between two clients that are told news of their lists: nobody is asked for these, and 20,000 a second leave an edge most of its time.
pub(crate) const LIST_NEWS_STEP: Duration = Duration::from_micros(50);

/// Bytes of list updates queued for one session: a second's for a user in 1,000 busy groups. Above it the client requests its list.
pub(crate) const LIST_NEWS_WAITING_BYTES_MAX: usize = 256 * 1024;

/// The poll interval of the default notification level of apps with live lists. A change must reach them within 2 s, even if one poll
/// goes to a lagging replica.
pub(crate) const APP_DEFAULT_POLL: Duration = Duration::from_millis(500);

/// How long an app's default is used without another read.
pub(crate) const APP_DEFAULT_TTL: Duration = Duration::from_secs(1);

/// The longest wait for that read, after which the last known default applies: half of [`REQUEST_BUDGET`].
pub(crate) const APP_DEFAULT_WAIT: Duration = Duration::from_millis(750);

/// How long after a failed read no request waits for another.
pub(crate) const APP_DEFAULT_RETRY: Duration = Duration::from_secs(5);

/// The longest timer for the expiry of a notification setting, whose time a client chooses. The next list sets it again.
pub(crate) const LIST_EXPIRY_WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// How often management shards are polled for changed profiles while sessions watch some.
pub(crate) const PROFILE_POLL: Duration = Duration::from_secs(1);

/// Time between two sessions' notices of changed profiles. Each causes a linearizable read, so the watchers of a large group's title must
/// not come all at once: an edge notifies 5,000 a second.
pub(crate) const PROFILE_NOTICE_STEP: Duration = Duration::from_micros(200);

/// A session's writes of profiles, notification settings and devices: each costs a commit and may notify every watcher. The burst covers
/// titling or muting the channels of a new group.
pub(crate) const SETTING_WRITES_RATE: Rate = Rate {
    per_second: 2,
    burst: 100,
};

/// The poll interval of rate limit policies. A change must apply within 2 s, which leaves time for a slow round trip.
pub(crate) const POLICY_POLL: Duration = Duration::from_millis(500);

/// The same while the meta shard's leader runs an older release, and so has no limits.
pub(crate) const POLICY_POLL_OLDER_CORE: Duration = Duration::from_secs(5);

/// Policy polls between two scans that drop full token buckets.
pub(crate) const SWEEP_POLLS: u64 = 10;

/// Token buckets of history limits: about 15 MB. Only buckets that are not full take memory.
pub(crate) const HISTORY_BUCKETS_MAX: usize = 100_000;

/// Concurrent reads that a user's full bucket admits, however small its burst is.
pub(crate) const USER_READS_PER_BURST_MIN: u32 = 8;

/// The same for an app's bucket, which all its users on the edge share.
pub(crate) const APP_READS_PER_BURST_MIN: u32 = 256;

/// Cached refusals: about 10 MB. Each is used for at most a second.
pub(crate) const REFUSALS_CACHED_MAX: usize = 32 * 1_024;

/// A session's retries that bypass the refusal cache. The burst covers the unanswered sends of a client that reconnects, and the
/// rate is what a flood gains by posing as retries.
pub(crate) const RETRIES_RATE: Rate = Rate {
    per_second: 2,
    burst: 16,
};

/// The age of its first attempt from which a send or change counts as a retry: more than the way from a distant client takes.
pub(crate) const RETRY_AGE_MIN_MS: u64 = 500;

/// Requests per session that are remembered as refused by a leader; an SDK has one send in flight per channel.
pub(crate) const UNSTORED_MAX: usize = 16;

/// How long they are remembered. A delayed attempt from another connection may still be stored, so this must end.
pub(crate) const UNSTORED_TTL_MS: u64 = 5_000;

/// The wait for a connection over its user's cap. Nobody knows when another one closes, and each retry costs a handshake.
pub(crate) const CONNECTION_RETRY_MS: u32 = 5_000;
