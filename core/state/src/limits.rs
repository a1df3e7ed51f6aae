//! Limits of the replicated state, each with its rationale. Changing one changes the result of applying
//! commands, so it needs the same care as a new command version.

#[doc(hidden)]
pub use crate::compat::limits::*;
pub use throng_protocol::cluster::LEADER_SKEW_MS;
use throng_protocol::limits::{FRAME_BYTES_MAX, IDEMPOTENCY_WINDOW_MS, MENTIONS_MAX, PAGE_BYTES_TARGET};

/// The default bound on pending records in the outbox to one shard, so that a long outage of the target cannot grow the backlog without
/// limit. Beyond it, management changes are refused as unavailable, and new mentions are stored on the message shard instead.
pub const OUTBOX_PENDING_MAX: u64 = 10_000;

/// The maximum number of records of one group in an outbox of a management shard: half, so that one group cannot block the changes of
/// others.
pub const OUTBOX_GROUP_MAX: u64 = OUTBOX_PENDING_MAX / 2;

/// The part of [`OUTBOX_GROUP_MAX`] that only group deletion and user erasure may use.
pub const OUTBOX_GROUP_RESERVE: u64 = 100;

/// The outbox bound for records about cross-channel quotes. It is above [`OUTBOX_PENDING_MAX`], so that an unavailable shard delays notices
/// of changed originals, but does not block the messages that quote them.
pub const QUOTES_PENDING_MAX: u64 = 100_000;

/// The maximum number of quoting channels that are notified when a message changes; each notice costs an entry there. Other channels see
/// the change only when they read the original.
pub const QUOTED_CHANNELS_MAX: usize = 100;

/// The maximum number of outbox records one acknowledgement deletes; bounds the work of one command.
pub const OUTBOX_ACKED_MAX: u64 = 1_000;

/// The maximum number of user numbers in one lease; a mistaken lease wastes at most this many.
pub const LEASE_NUMBERS_MAX: u32 = 1_000_000;

/// The maximum number of leased ranges that a management shard holds at once.
pub const NUMBER_RANGES_MAX: usize = 16;

/// The maximum number of token keys of an app: the current, the next, and slack for rotation.
pub const APP_KEYS_MAX: usize = 16;

/// The maximum number of ids of present and former core nodes that are remembered: decades of replacements in one small record.
pub const PAST_NODES_MAX: usize = 1_024;

/// The maximum number of ids of removed keys that an app remembers, of each kind: enough for years of weekly rotations.
pub const REMOVED_KEYS_MAX: usize = 256;

/// The maximum number of Server API keys of an app: one per back end, and two during its rotation.
pub const API_KEYS_MAX: usize = 64;

/// Shortest secret of an HS256 key in bytes: as long as its hash (RFC 7518 §3.2).
pub const HS256_SECRET_BYTES_MIN: usize = 32;

/// Longest key material in bytes.
pub const KEY_BYTES_MAX: usize = 1_024;

/// How far a sender's estimate of the server's clock may be ahead of the log's time, in milliseconds. A first attempt further ahead is
/// refused. Idempotency records outlive the idempotency window by this much, so a retry within the window always finds its record.
pub const CLOCK_SLACK_MS: u64 = 10 * 60 * 1_000;

/// The lifetime of an idempotency record at cluster version 1, in milliseconds.
pub const IDEMPOTENCY_TTL_V1_MS: u64 = IDEMPOTENCY_WINDOW_MS + CLOCK_SLACK_MS;

/// The maximum by which one forward step of a leader's clock advances the shard clock, in milliseconds. It is small compared with the
/// idempotency window, and longer than the interval at which a leader reports the time to an idle shard.
pub const CLOCK_STEP_MS_MAX: u64 = 60 * 60 * 1_000;

/// The lifetime of an idempotency record on the shard clock, from cluster version 2 on. It allows for four forward clock jumps within the
/// idempotency window.
pub const IDEMPOTENCY_TTL_MS: u64 = IDEMPOTENCY_TTL_V1_MS + 4 * CLOCK_STEP_MS_MAX;

/// The interval at which the shard clock is stored, in milliseconds: one extra write per minute instead of one per message.
pub const CLOCK_STORE_INTERVAL_MS: u64 = 60 * 1_000;

/// The maximum number of expired idempotency records that one append removes. An append adds only one, so any backlog shrinks, with bounded
/// work.
pub const EXPIRED_PER_APPEND_MAX: u32 = 2;

/// The maximum number of entries that one retention pass removes, or whose idempotency records it expires. Each is read with its body.
pub const RETENTION_ENTRIES_MAX: u32 = 256;

/// The maximum number of records that one retention pass scans in each side table of a channel. A single message has fewer, so every pass
/// makes progress.
pub const RETENTION_RECORDS_MAX: usize = 1_000;

/// The maximum number of channels in one retention pass. They are batched because a quiet channel has only a few expired entries.
pub const RETENTION_CHANNELS_MAX: usize = 16;

/// The maximum number of fences that a message shard keeps per group. Older ones are folded into the floor, below which grants must be
/// renewed. A feed starts with the fence table, so this bounds its first event, and an edge's memory per channel, to about 300 KiB.
pub const FENCES_PER_GROUP_MAX: u64 = 10_000;

/// The maximum number of old fences that a new one folds into the floor, so that an oversized table shrinks with bounded work per command.
pub const FENCES_FOLDED_MAX: usize = 2;

/// The maximum number of mentions by name that are kept per user and group: far more than a user reads. The oldest are evicted.
pub const MENTIONS_STORED_MAX: u64 = 10_000;

/// The maximum number of old mentions that a new one evicts, so that an oversized inbox shrinks with bounded work per command.
pub const MENTIONS_DROPPED_MAX: usize = 2;

/// The outbox bound for records that remove a mention from inboxes. Beyond it a recall still succeeds, but the mention stays and refers to
/// the recalled message.
pub const MENTION_REMOVALS_PENDING_MAX: u64 = 100_000;

/// The maximum number of changes that one query for block versions examines, plus the rest of a block: about 10 ms. It is reached only if
/// thousands of changes are targeted at other users, and the reader then requests the next page.
pub const VERSIONS_SCAN_MAX: usize = 10_000;

/// The maximum number of records examined for one page of mentions. If few of them apply to the member, the page is short and has a
/// continuation.
pub const MENTIONS_SCAN_MAX: usize = 1_000;

/// The maximum number of open reports of a group on one shard. One read examines them all in about 10 ms, so a moderator's page never ends
/// at a hidden report.
#[doc(hidden)]
pub const OPEN_REPORTS_MAX: usize = 5_000;

/// The number of those that one member may have opened: more than a person reports between two reviews, and a small part of the queue.
#[doc(hidden)]
pub const OPEN_REPORTS_PER_MEMBER_MAX: usize = 200;

/// The length from which a queue is congested, and the lower quota applies.
#[doc(hidden)]
pub const CONGESTED_REPORTS_MIN: usize = 1_000;

/// A member's quota in a congested queue. Filling the queue thus takes 800 accounts, and until then every member can open reports.
#[doc(hidden)]
pub const CONGESTED_REPORTS_PER_MEMBER_MAX: usize = 5;

/// The maximum number of index entries that a mention count scans per user, role or user group: about 10 ms. The count saturates there.
pub const MENTIONS_COUNTED_MAX: usize = 10_000;

/// The maximum number of unread messages of a channel that are read because they mention both everybody and users by name: a few
/// milliseconds. Older ones count as mentions of everybody only.
pub const MIXED_MENTIONS_COUNTED_MAX: usize = 1_000;

/// The maximum number of changes of one message that a query or an erasure follows back, for example to find an earlier recall. Reactions
/// cluster around the time of sending, and a removal rarely follows many of them.
pub const CHANGES_SCAN_MAX: usize = 100;

/// The maximum number of fences read in one scan for a list update.
pub const FENCES_PER_SCAN: usize = 200;

/// The maximum number of hidden messages that the search for a user's last message can skip, and of entries that it reads one by one.
/// After that many entries, it jumps to the messages that count as unread.
pub const LAST_MESSAGE_SCAN_MAX: usize = 100;

/// The maximum number of ended intervals in the access history of a channel or a member, and of deleted roles and user groups in that
/// of a group: about 2 KB per history. A whole access list fits. Access that depends on an evicted interval counts as interrupted at
/// that interval's end.
pub const ACCESS_SPANS_MAX: usize = 128;

/// The maximum number of channels that one query for a member's channels examines. The shard applies no commands during the query,
/// and a group may have 10,000 channels that the member cannot access.
pub const CHANNELS_SCAN_MAX: usize = 500;

/// The number of index entries after which a page of members ends, even if it is not full: a few milliseconds. Entries of former
/// members, and of members without any of a private channel's roles, add no member to the page.
pub const MEMBER_INDEX_READS_MAX: usize = 1_000;

/// Like [`MEMBER_INDEX_READS_MAX`], for a page of a push round, which has more members.
pub const PUSH_INDEX_READS_MAX: usize = 5_000;

/// The maximum number of pairs of a member and a channel in a page of a push round's walk. Rounds of more than 100 channels get shorter
/// pages, because `apply` waits for the read.
pub const PUSH_WALK_ACCESSES_MAX: usize = 50_000;

/// Bytes after which a page of stored push rounds ends.
pub const PUSH_ROUNDS_PAGE_BYTES: usize = 256 * 1024;

/// The maximum number of records in one scan for a page of push rounds. Most are tiny, but one with all channels of a group takes
/// about 500 KB.
pub const PUSH_ROUNDS_SCAN_MAX: usize = 16;

/// The maximum number of rows in a block of an inbox. A user who is active in this many channels costs one write of about 500 bytes
/// per reference.
pub const INBOX_BLOCK_ROWS: usize = 8;

/// The maximum number of stale rows that an inbox block may keep. With this value, a full block is rewritten once before it is deleted.
pub const INBOX_STALE_ROWS_MAX: usize = INBOX_BLOCK_ROWS / 2 - 1;

/// The maximum number of a group's inbox rows that are searched for an active one: enough for the channels of a capped group, and nine
/// times as many tombstones.
pub const INBOX_GROUP_ROWS_MAX: usize = 1_000;

/// The maximum number of batches whose inbox tombstones one command purges. Most batches have a single tombstone.
pub const INBOX_EXPIRY_RECORDS_MAX: usize = 32;

/// The maximum number of records in one scan of a log's purge: about 13 MiB with the largest bodies.
pub const PURGED_MAX: usize = 100;

/// The maximum number of scans of [`PURGED_MAX`] records in one purge from cluster version 3 on. That makes 1,000 records, or 500
/// messages with their idempotency records, in a few milliseconds.
pub const PURGED_SCANS_MAX: usize = 10;

/// The number of bytes after which a purge of logs begins no further scan, so that large bodies do not lengthen it.
pub const PURGED_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of deleted channels that one purge works on; each costs a dozen lookups even if it is empty.
pub const PURGED_LOGS_MAX: usize = 32;

/// The maximum number of pin and draft records that one command removes or indexes: with the largest drafts it reads 4 MiB.
pub const CLEANUP_RECORDS_MAX: usize = 1_000;

/// The number of deleted channels after which no more are added to one command that removes pins and drafts; each costs two lookups.
pub const CLEANUP_CHANNELS_MAX: usize = 500;

/// The maximum number of unfinished deletions that are searched for those of one group: a few milliseconds.
pub const DELETIONS_SCAN_MAX: usize = 1_000;

/// The maximum number of messages that one command backfills into the unread index. As in a purge, they are read with their bodies.
pub const BACKFILL_MESSAGES_MAX: usize = 100;

/// The maximum number of log tails that one backfill command scans. Tails are small, and most logs need no backfill.
pub const BACKFILL_LOGS_MAX: usize = 500;

/// The maximum number of marks (hashes of users, roles and user groups) that a message keeps for the mentions of its earlier versions.
/// Beyond it, they are replaced by the one mark that matches everybody.
pub const PREVIOUS_MENTION_HASHES_MAX: usize = 64;

/// The directory records that one step of a search by number reads: a few milliseconds, during which the shard applies nothing.
pub const DIRECTORY_SEARCH_RECORDS: usize = 10_000;

/// The maximum number of removed mentions that a message remembers: twice as many as it can have. Once that many are stored, mentions
/// that an edit adds count as part of the original message, and cause no new notification.
pub const FORMER_MENTIONS_MAX: usize = 2 * MENTIONS_MAX;

/// The maximum number of records of a deleted group that one command purges, about 100 bytes each. Ten million members take 5,000 steps of
/// about 20 ms, and a group of hundreds takes one.
pub const PURGED_GROUP_RECORDS_MAX: usize = 2_000;

/// The number of memberships that one command backfills into the index by user, about 50 bytes each. Ten million take 5,000 steps of about
/// 20 ms.
pub const MEMBERSHIPS_PER_STEP: usize = 2_000;

/// Log positions per bitmap of hidden messages. A record then has at most about 150 bytes, and hiding one screen of messages writes one or
/// two.
pub const HIDDEN_BLOCK_SEQS: u64 = 1_024;

/// The maximum number of bitmaps of hidden messages per user and channel. The oldest are evicted, and their messages become visible again.
/// A user who fills a new block every day reaches it after 27 years, and a bot that hides everything stores 1.5 MB per channel.
pub const HIDDEN_BLOCKS_MAX: u64 = 10_000;

/// The number of unfinished erasures at which new ones are refused, and the most that the coordinator reads to choose its next batch.
/// Only a disaster recovery queues more.
pub const ERASURE_JOBS_MAX: usize = 1_000;

/// The maximum number of records that one step of an erasure scans: a few milliseconds, during which the shard applies nothing else.
pub const ERASURE_SCAN_MAX: usize = 2_000;

/// The number of bytes of scanned records after which a step of an erasure ends.
pub const ERASURE_SCAN_BYTES_MAX: usize = 1024 * 1024;

/// The records after which a page of a user's messages or reactions ends. It is read under the shard's lock, and again after a cache miss.
pub(crate) const USER_CONTENT_SCAN_MAX: usize = 1_000;

/// The bytes of scanned entries after which that page ends.
pub(crate) const USER_CONTENT_SCAN_BYTES_MAX: usize = 512 * 1024;

/// The number of rewrites, message deletions and kicks after which an erasure step ends. Each costs about as much as an append.
pub const ERASURE_WRITES_MAX: usize = 128;

/// The number of index records of emptied blocks that a command may remove from a log, besides one per reference that it removes there
/// itself. That keeps pace with any log, and clears a block at once unless it has had more users than this.
pub(crate) const FORMER_USERS_REMOVED_MIN: usize = 2_000;

/// The users that one step of the backfill of names examines.
pub(crate) const NAME_BACKFILL_USERS_MAX: usize = 500;

/// The bytes of display names after which such a step ends. Every other byte can start a term.
pub(crate) const NAME_BACKFILL_BYTES_MAX: usize = 8 * 1024;

/// The number of records read and written after which a step of the index backfill ends: a few milliseconds.
pub const INDEX_BACKFILL_RECORDS_MAX: usize = 2_000;

/// The number of bytes read after which such a step ends.
pub(crate) const INDEX_BACKFILL_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of a group's bans that members have imposed on non-members: about 1 MB. No rate limit applies to bans, so nothing
/// else bounds them. Bans of members and the app's bans do not count.
pub(crate) const NON_MEMBER_BANS_MAX: u32 = 10_000;

/// The maximum number of unknown names that a group's members can register by banning them. No other client request registers another
/// user's name.
pub(crate) const BANNED_NAMES_MAX: u32 = 10_000;

/// The maximum number of expired bans that one command removes, with three small writes each.
pub(crate) const BANS_EXPIRED_MAX: usize = 500;

/// The maximum number of a group's scans for the messages of banned users. A third one is needed only for a user who has rejoined between
/// two bans. Beyond the limit, such a user's last waiting range is replaced: a range for both would delete the messages between them.
pub(crate) const MESSAGE_SCANS_MAX: usize = 16;

/// The maximum number of erasure notices that the meta shard keeps, at about 50 bytes each. A starting edge needs those of the last day.
pub const ERASURE_NOTICES_MAX: u64 = 200_000;

/// The maximum number of notices in one reply to an edge: about 30 KiB.
pub const ERASURE_NOTICES_PAGE: usize = 1_000;

/// The maximum number of outboxes that an erasure waits for on one shard: more than a cluster has shards.
pub const FLUSHED_OUTBOXES_MAX: usize = 1_024;

/// The maximum number of profile changes that a management shard logs for edges, which poll every second. All of them together make a
/// reply of 160 KB. An edge that falls further behind fires its watches on that shard.
pub const PROFILE_CHANGES_MAX: usize = 16_384;

/// Limits that tests lower in order to reach them. Production always uses the defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// [`FENCES_PER_GROUP_MAX`].
    pub fences_per_group: u64,
    /// [`MENTIONS_STORED_MAX`].
    pub mentions_kept: u64,
    /// [`HIDDEN_BLOCKS_MAX`].
    pub hidden_blocks: u64,
    /// Whether to accept retention policies that [`Retention::check`](throng_protocol::cluster::Retention::check) rejects as too short or
    /// too small.
    pub short_retentions: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            fences_per_group: FENCES_PER_GROUP_MAX,
            mentions_kept: MENTIONS_STORED_MAX,
            hidden_blocks: HIDDEN_BLOCKS_MAX,
            short_retentions: false,
        }
    }
}

/// The low bits of a channel number, which hold the counter. The bits above hold the id of the issuing shard.
pub const CHANNEL_COUNTER_BITS: u32 = 40;

/// Entries that a page reads per scan, so that a page of large bodies does not load many times its own size.
pub const PAGE_SCAN_ENTRIES: usize = 16;

/// How far ahead a notification setting may expire: ten years, so that a time given in microseconds by mistake is rejected.
pub(crate) const NOTIFY_EXPIRY_MS_MAX: u64 = 3_653 * 24 * 60 * 60 * 1_000;

/// The maximum number of entries, tails, users or read positions that a push query reads in one view, which blocks `apply` for about a
/// millisecond.
pub const PUSH_READS_PER_VIEW_MAX: usize = 256;

/// The maximum number of reads for one push poll or request for messages, over all its views. It then ends with a partial reply.
pub const PUSH_READS_PER_REQUEST_MAX: usize = 8_192;

/// The number of body bytes whose copying counts as one more read against the read limits of push queries.
pub const PUSH_BODY_BYTES_PER_READ: usize = 8 * 1024;

/// The maximum number of a channel's new entries that a push poll classifies. If there are more, it reports all kinds of rounds.
pub const PUSH_POLL_ENTRIES_MAX: usize = 256;

/// A reply with messages for push ends once it has this size, far below the cluster wire's frame limit of 8 MiB.
pub const PUSH_MESSAGES_BYTES_MAX: usize = 1024 * 1024;

/// The largest reply with recipients: half of the cluster wire's frame limit, and more than any single user needs.
pub const PUSH_RECIPIENTS_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum number of journal records that one batch of references reads, or one command trims. `apply` waits meanwhile.
pub const JOURNAL_SCAN_MAX: usize = 512;

/// The maximum number of event records fetched by one scan. A record holds at most 1,000 names, or 74 KB.
pub const EVENT_SCAN_RECORDS: usize = 32;

/// The maximum number of events that one read examines, which bounds the cost of a selective filter to a few milliseconds.
pub const EVENTS_EXAMINED_MAX: usize = 2_000;

/// The maximum size of a page of events, unless its only event is larger. In both cases the page fits into a frame.
pub const EVENT_PAGE_BYTES_TARGET: usize = 128 * 1024;

/// The number of deletions after which one trim of events ends. At 40 steps a second, a shard trims faster than it can append.
pub const EVENT_TRIM_WRITES_MAX: usize = 2_000;

/// The number of decoded bytes after which one trim of events ends.
pub const EVENT_TRIM_BYTES_MAX: usize = 256 * 1024;

/// The minimum time between two publications of a message's reactions and replies, which bounds the fan-out of a crowd.
pub const PUBLICATION_INTERVAL_MS: u64 = 1_000;

/// The maximum number of publications per second and channel, which bounds what a subscriber receives. The leader enforces it.
pub const PUBLICATIONS_PER_SECOND_MAX: usize = 20;

/// The maximum number of messages in one `Publish`: as many entries as a step of an erasure appends.
pub const PUBLISHED_MAX: usize = ERASURE_WRITES_MAX;

/// The maximum number of channels that one search for due publications examines. `apply` waits meanwhile.
pub(crate) const UNPUBLISHED_CHANNELS_SCAN_MAX: usize = 64;

/// The number of a channel's oldest marks that such a search examines. Only the messages published within a second of now are not due.
pub(crate) const UNPUBLISHED_SCAN_MAX: usize = 3 * PUBLICATIONS_PER_SECOND_MAX;

/// The maximum number of a reply's own mentions. It leaves room for the root's author and the previous replier.
pub const REPLY_MENTIONS_MAX: usize = MENTIONS_MAX - 2;

/// The maximum size of a page of pins: a frame, less a margin for its envelope and for the error of estimated sizes.
pub(crate) const PINS_PAGE_BYTES_MAX: usize = FRAME_BYTES_MAX - PAGE_BYTES_TARGET;

/// The maximum number of files that one command moves to their next queue. Each costs a read and up to four small writes.
pub const FILES_ADVANCED_MAX: usize = 256;

/// The maximum number of a channel's messages with attachments that one retention pass removes: up to [`RETENTION_RECORDS_MAX`] files.
pub(crate) const RETENTION_ATTACHED_MAX: usize = 50;

/// The maximum number of reporters that a report records, so that a raid's cleanup can prove that only raiders made it. Further ones cost
/// no write, so a crowd cannot flood the log.
pub const RECORDED_REPORTERS_MAX: usize = 200;

/// The maximum number of versions that one reporter adds to a report, so that a single account cannot use up all of them.
pub const VERSIONS_PER_REPORTER_MAX: usize = 3;

/// The bytes that a report keeps of a further version once its versions have the size of the largest body. With this bound, every report
/// fits in a client's frame.
pub const TRUNCATED_VERSION_BYTES: usize = 4 * 1024;

/// The maximum number of versions that one command expires: at most 4 MiB to read.
pub(crate) const EVIDENCE_EXPIRED_MAX: usize = 32;

/// The maximum number of stored changes of one user's suspension. Older ones also leave the change log, unless they delete messages.
pub const SUSPENSION_HISTORY_MAX: usize = 20;

/// The maximum number of entries in one read of the change log of suspensions: about 50 KiB in a reply.
pub(crate) const SUSPENSION_CHANGES_PAGE: usize = 2_000;

/// The maximum number of entries that one read examines to find the end of a run of removed messages: about a millisecond.
pub const REMOVED_RUN_SCAN_MAX: usize = 512;

/// The distance from the far end of a skipped run within which a page keeps a placeholder, so that a view can show the run.
pub(crate) const PLACEHOLDER_DISTANCE_MAX: u64 = 20;

/// The followers of a thread that get its pushes and live notices: the most recently active ones. It is two pages of a push round.
pub const THREAD_FOLLOWERS_NOTIFIED_MAX: usize = 1_000;

/// The threads of one channel that a user's counts examine: this many with the newest roots, and as many with the newest replies. One
/// without unread replies costs a lookup.
pub const THREADS_EXAMINED_MAX: usize = 500;

/// The threads of one channel that are listed and counted for a user. Each costs up to [`UNREAD_REPLIES_MAX`] small records.
pub const THREADS_LISTED_MAX: usize = 100;

/// The newest replies of a thread among which the unread ones are counted. Apps show "99+" anyway.
pub const UNREAD_REPLIES_MAX: usize = 100;

/// The newest mentions in a channel's threads that are examined for each user, role and user group. Every count reads them, even if they are read.
pub const THREAD_MENTIONS_EXAMINED_MAX: usize = 200;

/// The users of expired threads that one retention pass removes from a channel, or examines.
pub const EXPIRED_THREAD_USERS_MAX: usize = 256;

/// The followers of threads that one read of list updates, or one retention pass, examines, in about five milliseconds. Beyond that, it notifies all members.
pub const UPDATE_FOLLOWERS_MAX: usize = 5_000;

/// The bound of [`THREAD_MENTIONS_EXAMINED_MAX`] over all of a user's roles and user groups.
pub const THREAD_MENTIONS_EXAMINED_IN_ALL_MAX: usize = 1_000;
