//! Limits of the replicated state, each with its rationale. Changing one changes the result of applying
//! commands, so it needs the same care as a new command version.

pub use throng_protocol::cluster::LEADERS_APART_MS;
use throng_protocol::limits::IDEMPOTENCY_WINDOW_MS;

/// Most records that wait in the outbox towards one shard. Past it the cause is refused as
/// unavailable: the target has been away for long, and its backlog must not grow without end.
pub const OUTBOX_PENDING_MAX: u64 = 10_000;

/// Most records of one group in an outbox of a management shard: half, so that one group cannot block the changes of others.
pub const OUTBOX_GROUP_MAX: u64 = OUTBOX_PENDING_MAX / 2;

/// The part of [`OUTBOX_GROUP_MAX`] that only group deletion and user erasure may use.
pub const OUTBOX_GROUP_RESERVE: u64 = 100;

/// Most records that wait for a shard when a message quotes one of its messages. More than for anything else: a shard
/// that is away delays news of what is quoted, and not the messages that quote.
pub const QUOTES_PENDING_MAX: u64 = 100_000;

/// Most other channels that hear of the changes of one message they quote; each costs an entry there. In further
/// ones its changes show when it is read.
pub const QUOTED_CHANNELS_MAX: usize = 100;

/// Most outbox records one acknowledgement deletes; bounds the work of one command.
pub const OUTBOX_ACKED_MAX: u64 = 1_000;

/// Most user numbers in one lease; a mistaken lease wastes at most this many.
pub const LEASE_NUMBERS_MAX: u32 = 1_000_000;

/// Most leased ranges a management shard keeps in stock.
pub const NUMBER_RANGES_MAX: usize = 16;

/// Most token keys of an app: the current, the next, and slack for rotation.
pub const APP_KEYS_MAX: usize = 16;

/// Most ids of present and former core nodes that are remembered: decades of replacements in one small record.
pub const PAST_NODES_MAX: usize = 1_024;

/// Ids of removed keys that an app remembers, of each kind: years of weekly rotations.
pub const REMOVED_KEYS_MAX: usize = 256;

/// Most keys of the Server API of an app: one for each of its back ends, each twice while it is rotated.
pub const API_KEYS_MAX: usize = 64;

/// Shortest secret of an HS256 key in bytes: as long as its hash (RFC 7518 §3.2).
pub const HS256_SECRET_BYTES_MIN: usize = 32;

/// Longest key material in bytes.
pub const KEY_BYTES_MAX: usize = 1_024;

/// Milliseconds by which a sender's idea of the server's clock may be ahead of the log's time. A
/// first attempt further ahead is refused, and idempotency records outlive the window by as much,
/// so that a retry that is not too old always finds its record.
pub const CLOCK_SLACK_MS: u64 = 10 * 60 * 1_000;

/// Milliseconds an idempotency record is valid for on the first level.
pub const SENT_VALID_MS: u64 = IDEMPOTENCY_WINDOW_MS + CLOCK_SLACK_MS;

/// The most milliseconds that a shard takes for time when the clock of its leader goes forward at once. Little beside the window, and
/// more than passes between two times that a leader tells a shard in which nobody writes.
pub const LEAP_MS: u64 = 60 * 60 * 1_000;

/// The same from the second level on, by the time that the shard has lived: four leaps take nothing from the window.
pub const KEY_VALID_MS: u64 = SENT_VALID_MS + 4 * LEAP_MS;

/// Milliseconds after which a shard stores anew how long it has lived: one more record a minute, and not one a message.
pub const CLOCK_STORED_MS: u64 = 60 * 1_000;

/// Most expired idempotency records one append removes. Two a message shrink any backlog, and the
/// work of one command stays bounded.
pub const EXPIRED_PER_APPEND_MAX: u32 = 2;

/// Most entries that one sweep removes or whose idempotency records it does: each is read, with its body.
pub const SWEPT_ENTRIES_MAX: u32 = 256;

/// Most records beside messages that one sweep looks at in each table. Above what a single message can have, so that
/// every sweep comes forward.
pub const SWEPT_RECORDS_MAX: usize = 1_000;

/// Most channels of one sweep: quiet ones have a few old entries each.
pub const SWEPT_CHANNELS_MAX: usize = 16;

/// Most fences of a group that a message shard keeps: past it the oldest fold into a floor, below
/// which grants must be renewed. Feeds begin with the table of fences, so it bounds their first
/// event to 300 KiB and what an edge holds per channel to about as much.
pub const FENCES_PER_GROUP_MAX: u64 = 10_000;

/// Most fences that one new fence folds into the floor: a table that is over its bound shrinks, and
/// the work of one command stays bounded.
pub const FENCES_FOLDED_MAX: usize = 2;

/// Most mentions of a user by name that are kept for each of the user's groups; the oldest go first. As many as an
/// inbox of Matrix or RongCloud holds of anything, and far more than anybody reads.
pub const MENTIONS_KEPT_MAX: u64 = 10_000;

/// Most mentions over that bound that a new one removes: too many become fewer, and the work of one command stays
/// bounded.
pub const MENTIONS_DROPPED_MAX: usize = 2;

/// Most records that wait for a session shard when a message that mentioned its users is taken back. Beyond it the
/// recall is made all the same, and the mention stays: it leads to the hole that the message left.
pub const UNMENTIONS_PENDING_MAX: u64 = 100_000;

/// Most changes that are looked at for one answer about the versions of blocks, one more block aside: some ten
/// milliseconds. It is reached where thousands of changes are for others than the reader, who asks on.
pub const VERSIONS_LOOKED_MAX: usize = 10_000;

/// Most records that are looked at for one page of mentions: a member whom few of them mean gets a short page, and asks
/// on.
pub const MENTIONS_LOOKED_MAX: usize = 1_000;

/// Most messages that are looked at to count those that mention somebody: some ten milliseconds, and more than anybody has to read. More
/// are told as so many.
pub const MENTIONS_COUNTED_MAX: usize = 10_000;

/// The most unread messages of a channel that are read because they mention both everybody and users by name: a few milliseconds. Older
/// ones count as mentions of everybody only.
pub const MIXED_MENTIONS_COUNTED_MAX: usize = 1_000;

/// Most changes of a message that are looked at to tell whether it had been removed before: who reacts to a message does so now, and it is
/// rarely removed after that.
pub const CHANGES_LOOKED_MAX: usize = 100;

/// Fences read in one scan for a list update.
pub const FENCES_PER_SCAN: usize = 200;

/// Hidden messages that the search for a user's last message can skip, and entries that it reads one by one. After those it skips to
/// counted messages.
pub const LAST_LOOKED_MAX: usize = 100;

/// Ended intervals in the access history of a channel or a member, and deletions of roles and user groups in that of a group: about
/// 2 KB each. A whole access list fits. Access that depends on an evicted interval counts as interrupted at its end.
pub const ACCESS_SPANS_MAX: usize = 128;

/// Most channels that are looked at while a shard waits, when a member asks which there are: a group may have ten thousand
/// that the member is not in.
pub const CHANNELS_LOOKED_MAX: usize = 500;

/// Index entries after which a page of members ends, full or not: a few milliseconds. Entries of former members, and of members with
/// other roles than a private channel's, add nobody to the page.
pub const MEMBER_INDEX_READS_MAX: usize = 1_000;

/// The same for a page of a push round, which has more members.
pub const PUSH_INDEX_READS_MAX: usize = 5_000;

/// The most pairs of a member and a channel in a page of a push round's walk. Rounds of more than 100 channels get shorter pages, because
/// `apply` waits for the read.
pub const PUSH_WALK_ACCESSES_MAX: usize = 50_000;

/// Bytes after which a page of stored push rounds ends.
pub const PUSH_ROUNDS_PAGE_BYTES: usize = 256 * 1024;

/// The push rounds in one scan of that page. Most records are tiny, but one with all channels of a group has some 500 KB.
pub const PUSH_ROUNDS_SCAN_MAX: usize = 16;

/// Rows in a block of an inbox. A user who is active in this many channels costs one write of some 500 bytes per reference.
pub const INBOX_BLOCK_ROWS: usize = 8;

/// Stale rows that a block may keep: a full one is rewritten once before it is deleted.
pub const INBOX_STALE_ROWS_MAX: usize = INBOX_BLOCK_ROWS / 2 - 1;

/// Rows of a group that are searched for an active one: the channels of a capped group, and nine times as many tombstones.
pub const INBOX_GROUP_ROWS_MAX: usize = 1_000;

/// Batches whose inbox tombstones one command purges. Most have a single one.
pub const INBOX_EXPIRY_RECORDS_MAX: usize = 32;

/// Most records that one purge removes of what was deleted: with the largest bodies it reads some 13 MiB.
pub const PURGED_MAX: usize = 100;

/// Scans of [`PURGED_MAX`] records in one purge from the third level on: 1,000 records, or 500 messages with their idempotency
/// records, in a few milliseconds.
pub const PURGED_SCANS_MAX: usize = 10;

/// Bytes after which such a purge begins no further scan, so that large bodies do not lengthen it.
pub const PURGED_BYTES_MAX: usize = 1024 * 1024;

/// Most deleted channels that such a purge works on; each costs a dozen lookups even if it is empty.
pub const PURGED_LOGS_MAX: usize = 32;

/// Most drafts that one command removes or indexes: with the largest drafts it reads 4 MiB.
pub const FORGOTTEN_RECORDS_MAX: usize = 1_000;

/// Deleted channels after which no more are added to one such command; each costs two lookups.
pub const FORGOTTEN_CHANNELS_MAX: usize = 500;

/// Most unfinished deletions that are searched for those of one group: a few milliseconds.
pub const DELETIONS_LOOKED_MAX: usize = 1_000;

/// Most messages from before the second level that one command records as unread: they are read whole, as a purge does.
pub const RECOUNTED_MAX: usize = 100;

/// Most logs that one command looks at for such messages: most have none, and their ends are short.
pub const RECOUNTED_LOGS_MAX: usize = 500;

/// Most marks of users whom earlier versions of a message have mentioned. Past it everybody may be one.
pub const MENTIONED_BEFORE_MAX: usize = 64;

/// The directory records that one step of a search by number reads: a few milliseconds, during which the shard applies nothing.
pub const DIRECTORY_SEARCH_RECORDS: usize = 10_000;

/// The most removed mentions that a message remembers: twice as many as it can have. From then on, its edits notify nobody.
pub const FORMER_MENTIONS_MAX: usize = 2 * throng_protocol::limits::MENTIONS_MAX;

/// Most records that one command removes of what a group had, some 100 bytes each: ten million members are gone after 5,000 steps
/// of some 20 ms, and a group of hundreds at once.
pub const PURGED_SMALL_MAX: usize = 2_000;

/// Memberships that one command records by user, some 50 bytes each: those of ten million members take 5,000 steps of some 20 ms.
pub const MEMBERSHIPS_PER_STEP: usize = 2_000;

/// Messages of a log that one record says to be hidden or not: a bit each, so that it has some 150 bytes at most, and one
/// request that hides what is on a screen writes one or two.
pub const HIDDEN_BLOCK_SEQS: u64 = 1_024;

/// Most blocks of a channel with messages that one user has hidden; the oldest go first, and what was hidden there shows
/// again. Whoever hides something every day among a thousand messages comes there after 27 years, and a program that hides
/// all it can keeps 1.5 MB a channel.
pub const HIDDEN_BLOCKS_MAX: u64 = 10_000;

/// Most unfinished erasures. The coordinator reads them all to choose its next batch.
pub const ERASURE_JOBS_MAX: usize = 1_000;

/// Most records that one step of an erasure scans: a few milliseconds, during which the shard applies nothing else.
pub const ERASURE_SCAN_MAX: usize = 2_000;

/// Bytes of records after which such a step ends.
pub const ERASURE_SCAN_BYTES_MAX: usize = 1024 * 1024;

/// Most rewrites, message deletions and kicks of one step. Each costs about as much as an append.
pub const ERASURE_WRITES_MAX: usize = 128;

/// Notices of erasures that the meta shard keeps, of about 50 bytes each. An edge that starts needs those of the last day.
pub const ERASURE_NOTICES_MAX: u64 = 200_000;

/// Most notices in one reply to an edge: about 30 KiB.
pub const ERASURE_NOTICES_PAGE: usize = 1_000;

/// Most outboxes that an erasure waits for on one shard: more than a cluster has shards.
pub const FLUSHED_OUTBOXES_MAX: usize = 1_024;

/// Profile changes that a management shard logs for edges, which poll every second; all of them make a reply of 160 KB. An edge that falls
/// further behind fires its watches on that shard.
pub const PROFILE_CHANGES_MAX: usize = 16_384;

/// Bounds that tests make small, to come to them. Everything else applies with the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// [`FENCES_PER_GROUP_MAX`].
    pub fences_per_group: u64,
    /// [`MENTIONS_KEPT_MAX`].
    pub mentions_kept: u64,
    /// [`HIDDEN_BLOCKS_MAX`].
    pub hidden_blocks: u64,
    /// Whether apps may keep entries for a shorter time, and fewer, than
    /// [`Retention::check`](throng_protocol::cluster::Retention::check) lets them.
    pub short_retentions: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            fences_per_group: FENCES_PER_GROUP_MAX,
            mentions_kept: MENTIONS_KEPT_MAX,
            hidden_blocks: HIDDEN_BLOCKS_MAX,
            short_retentions: false,
        }
    }
}

/// Bits of a channel number below the shard that issued it.
pub const CHANNEL_COUNTER_BITS: u32 = 40;

/// Entries a page reads from the store at a time, so that a page of large bodies does not load
/// many times its size.
pub const PAGE_SCAN_ENTRIES: usize = 16;

/// The latest expiry of a notification setting: ten years ahead, so that a time in microseconds is caught.
pub(crate) const NOTIFY_EXPIRY_MS_MAX: u64 = 3_653 * 24 * 60 * 60 * 1_000;

/// The entries, tails, users or read positions that a push query reads in one view: about a millisecond without `apply`.
pub const PUSH_READS_PER_VIEW_MAX: usize = 256;

/// The same for one poll or request for messages, which then ends with a partial reply.
pub const PUSH_READS_PER_REQUEST_MAX: usize = 8_192;

/// Copying this much of a body counts as one more read.
pub const PUSH_BODY_BYTES_PER_READ: usize = 8 * 1024;

/// The new entries of a channel that a poll classifies. If there are more, it reports all kinds of rounds.
pub const PUSH_POLL_ENTRIES_MAX: usize = 256;

/// A reply with messages for push ends once it has this size, far below the cluster wire's frame limit of 8 MiB.
pub const PUSH_MESSAGES_BYTES_MAX: usize = 1024 * 1024;

/// The largest reply with recipients: half of the cluster wire's frame limit, and more than any single user needs.
pub const PUSH_RECIPIENTS_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Journal records that one batch of references reads, or one command trims. `apply` waits meanwhile.
pub const JOURNAL_SCAN_MAX: usize = 512;

/// Event records fetched by one scan. One holds at most 500 names, 37 KB.
pub const EVENT_SCAN_RECORDS: usize = 32;

/// Events that one read examines, which bounds the cost of a selective filter to a few milliseconds.
pub const EVENTS_EXAMINED_MAX: usize = 2_000;

/// Size of a page of events, unless its only event is larger. Either fits into a frame.
pub const EVENT_PAGE_BYTES_TARGET: usize = 128 * 1024;

/// Records that one trim removes. At 40 steps a second, a shard trims faster than it can append.
pub const EVENT_TRIM_WRITES_MAX: usize = 2_000;

/// Bytes that one trim decodes.
pub const EVENT_TRIM_BYTES_MAX: usize = 256 * 1024;
