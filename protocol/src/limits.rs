//! Every bound of the protocol, with the reason or the source of its value.
//!
//! SPEC.md §9 lists the same figures; a test holds the two together.

/// Longest name (app, user, group, channel, device) in bytes. RongCloud and Matrix use 64 to 255;
/// 64 keeps a grant and a log entry small.
pub const NAME_BYTES_MAX: usize = 64;

/// Largest body of a message in bytes: 128 KiB, RongCloud's documented limit.
pub const BODY_BYTES_MAX: usize = 128 * 1024;

/// Largest frame payload in bytes that either side accepts: one largest body and its envelope, or a
/// page of many small entries.
pub const FRAME_BYTES_MAX: usize = 192 * 1024;

/// Bytes of entries after which a page or a deliver frame is closed; leaves room for one largest
/// body plus envelopes below [`FRAME_BYTES_MAX`].
pub const PAGE_BYTES_TARGET: usize = 32 * 1024;

/// Most entries in a page: Centrifugo's recovery limit and Telegram's hard difference limit are 300.
pub const PAGE_ENTRIES_MAX: u32 = 300;

/// Entries in a page when the client names no limit: Telegram's channel difference default.
pub const PAGE_ENTRIES_DEFAULT: u32 = 100;

/// Most positions in one resume frame; a client with more sends several.
pub const RESUME_POSITIONS_MAX: usize = 500;

/// Most versions a hello may offer.
pub const HELLO_VERSIONS_MAX: usize = 16;

/// Longest token in bytes; a JWT with our claims has about 250.
pub const TOKEN_BYTES_MAX: usize = 4 * 1024;

/// Longest human-readable text in an error or a drain notice, in bytes.
pub const TEXT_BYTES_MAX: usize = 1024;

/// Most channels one session may be subscribed to at once. Bounds the memory of a session at an
/// edge to about 100 KiB; a phone shows far fewer.
pub const SUBSCRIPTIONS_MAX: usize = 1_000;

/// Most requests of one session that may wait for an answer at once; the next one is refused with
/// `too_many_requests`. Bounds the memory one client can pin to this many bodies.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// Milliseconds within which a retry of a send is recognised: 48 h, twice Matrix's transaction
/// window. Named in `welcome`.
pub const IDEMPOTENCY_WINDOW_MS: u64 = 48 * 3_600 * 1_000;

/// Milliseconds between a client's pings: Centrifugo's 25 s, below common NAT timeouts of 30 s.
pub const PING_INTERVAL_MS: u32 = 25_000;

/// Milliseconds of silence after which a connection is given up: two pings and some slack.
pub const IDLE_TIMEOUT_MS: u32 = 60_000;

/// Milliseconds a client has from the handshake to its `authenticate`; slow-loris guard.
pub const AUTHENTICATE_TIMEOUT_MS: u64 = 5_000;

/// Milliseconds from the first byte of a frame on the control stream to its last: the largest one takes
/// 26 s at 64 kbit/s. A frame that trickles for ever would hold its session open without a word.
pub const FRAME_TIMEOUT_MS: u64 = 30_000;

/// Live lanes a server opens; a channel hashes to one of them, so that one lost packet does not
/// stall all channels. Four keeps quinn's per-stream memory small.
pub const LIVE_LANES: u8 = 4;

/// Out-of-order entries a client buffers per channel before it syncs instead.
pub const REORDER_ENTRIES_MAX: usize = 512;

/// Most keys that one change may set and remove of an expansion: RongCloud's limit.
pub const EXPANSION_KEYS_PER_CHANGE_MAX: usize = 20;

/// Most keys of a message's expansion: RongCloud's limit.
pub const EXPANSION_KEYS_MAX: usize = 300;

/// Longest key of an expansion in bytes: RongCloud's limit.
pub const EXPANSION_KEY_BYTES_MAX: usize = 32;

/// Longest value of an expansion in bytes: RongCloud's limit.
pub const EXPANSION_VALUE_BYTES_MAX: usize = 4_096;

/// Most bytes of keys and values with which a message's expansion is a part of its entry; a larger one is
/// read by itself. Half of what a page aims at, so that every entry of a page fits into a frame.
pub const EXPANSION_INLINE_BYTES_MAX: usize = 16 * 1024;

/// Longest type of a message's content in bytes: as long as a name.
pub const CONTENT_TYPE_BYTES_MAX: usize = 64;

/// Most roles, user groups and users that one message mentions together: Discord's limit for either.
pub const MENTIONS_MAX: usize = 100;

/// Most members a message may be for alone: RongCloud's limit.
pub const TARGETS_MAX: usize = 300;

/// Longest body of a signal in bytes: with its names it fits into one datagram of most paths.
pub const SIGNAL_BODY_BYTES_MAX: usize = 1_024;

/// Most entries of a range whose changes are asked for at once: a page.
pub const CHANGES_RANGE_MAX: u64 = 300;

/// Most entries that a client which comes back takes one after the other; if more are missing, it begins at the head. One
/// page brings as many: whoever was away for longer wants the newest first, and may never read the rest.
pub const ABSENCE_ENTRIES_MAX: u64 = PAGE_ENTRIES_MAX as u64;

/// Most mentions in one answer: RongCloud's limit.
pub const MENTIONS_PAGE_MAX: u32 = 50;

/// Longest cursor of a client through its mentions, in bytes: some 500 shards that hold channels of its group.
pub const MENTIONS_CURSOR_BYTES_MAX: usize = 16 * 1024;

/// Entries of a block, whose last change is kept as one number: one request for changes brings all of it.
pub const BLOCK_ENTRIES: u64 = CHANGES_RANGE_MAX;

/// Most blocks in one answer, which says of 300,000 entries at least what has changed, in 16 KiB at most.
pub const VERSIONS_MAX: usize = 1_000;

/// Most messages that one request hides, or one answer tells to be hidden: a page.
pub const HIDDEN_SEQS_MAX: usize = PAGE_ENTRIES_MAX as usize;

/// Most channels in one answer: some 10 KiB with the longest names.
pub const CHANNELS_LISTED_MAX: usize = 100;

/// Most groups that one answer names: some 6 KiB if all names are long.
pub const GROUPS_LISTED_MAX: usize = 100;

/// Most channels in the list of a user, in one answer: ten times those of the busiest people, in a frame at some twenty bytes each.
pub const LIST_ROWS_MAX: usize = 10_000;

/// Most groups in one answer about a user's list: as many as tables that a receiver verifies.
pub const LIST_GROUPS_MAX: usize = 1_000;

/// Most shards whose news `MarkAllRead` names: as many message shards as a cluster has at most.
pub const LIST_NEWS_SHARDS_MAX: usize = 1_024;

/// Most messages and removals of one channel that news of a list tell one by one: some 6 bytes each, and more than come to a channel within
/// a second. Whoever has missed more asks.
pub const NEWS_ITEMS_MAX: usize = 1_000;

/// Longest version of a list in bytes: some ten bytes for each shard, and six for each group.
pub const LIST_VERSION_BYTES_MAX: usize = 16 * 1024;

/// Longest body of a last message that a list shows: two lines on a phone. Longer ones are read by themselves.
pub const LIST_BODY_BYTES_MAX: usize = 200;

/// Longest draft in bytes: more than two pages of text.
pub const DRAFT_BYTES_MAX: usize = 4 * 1024;

/// Most groups and channels that a client names while it opens its session: more than a person looks at first, and
/// few enough to look up before the first request comes.
pub const INTENTS_MAX: usize = 16;

/// FlatBuffers verifier: nesting of tables. The schema's deepest is 4.
pub const VERIFIER_DEPTH_MAX: usize = 8;

/// FlatBuffers verifier: tables in one payload: a page's entries with their qualities and quotes, and
/// slack.
pub const VERIFIER_TABLES_MAX: usize = 1_024;
