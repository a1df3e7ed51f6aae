//! The limits of the protocol, each with its rationale or source.
//!
//! SPEC.md §9 lists the same values; a test keeps the two in sync.

/// Longest name (app, user, group, channel, device) in bytes. RongCloud and Matrix use 64 to 255;
/// 64 keeps a grant and a log entry small.
pub const NAME_BYTES_MAX: usize = 64;

/// Largest body of a message in bytes: 128 KiB, RongCloud's documented limit.
pub const BODY_BYTES_MAX: usize = 128 * 1024;

/// Largest frame payload in bytes that either side accepts: one largest body and its envelope, or a
/// page of many small entries.
pub const FRAME_BYTES_MAX: usize = 192 * 1024;

/// The target size of the entries in a page or `Deliver` frame. One large entry can exceed it, and still fits within
/// [`FRAME_BYTES_MAX`].
pub const PAGE_BYTES_TARGET: usize = 32 * 1024;

/// Maximum number of entries in a page: Centrifugo's recovery limit and Telegram's hard difference limit are 300.
pub const PAGE_ENTRIES_MAX: u32 = 300;

/// Entries in a page when the client names no limit: Telegram's channel difference default.
pub const PAGE_ENTRIES_DEFAULT: u32 = 100;

/// Maximum number of positions in one `Resume`; a client with more subscriptions sends several.
pub const RESUME_POSITIONS_MAX: usize = 500;

/// Maximum number of versions that a `Hello` may offer.
pub const HELLO_VERSIONS_MAX: usize = 16;

/// Longest token in bytes; a JWT with our claims has about 250.
pub const TOKEN_BYTES_MAX: usize = 4 * 1024;

/// Longest human-readable text in an error or a drain notice, in bytes.
pub const TEXT_BYTES_MAX: usize = 1024;

/// Maximum number of channels one session may be subscribed to at once. Bounds the memory of a session at an
/// edge to about 100 KiB; a phone shows far fewer.
pub const SUBSCRIPTIONS_MAX: usize = 1_000;

/// Maximum number of requests in flight per session; the next one is rejected with `too_many_requests`. Bounds the memory
/// that one client can pin to this many bodies.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// The time within which a retried send is deduplicated: 48 h, twice Matrix's transaction window. `Welcome` announces it.
pub const IDEMPOTENCY_WINDOW_MS: u64 = 48 * 3_600 * 1_000;

/// Milliseconds between a client's pings: Centrifugo's 25 s, below common NAT timeouts of 30 s.
pub const PING_INTERVAL_MS: u32 = 25_000;

/// Idle timeout of a connection in milliseconds: two ping intervals and some slack.
pub const IDLE_TIMEOUT_MS: u32 = 60_000;

/// The time that a client has from the transport handshake to its `Authenticate`. It guards against Slowloris attacks.
pub const AUTHENTICATE_TIMEOUT_MS: u64 = 5_000;

/// Milliseconds from the first byte of a frame on the control stream to its last. The largest frame takes 26
/// s at 64 kbit/s. Without this limit, a trickling frame could keep a session open indefinitely.
pub const FRAME_TIMEOUT_MS: u64 = 30_000;

/// The number of live lanes of a connection, each opened on first use. Each channel hashes to one, so that a lost packet does not block
/// all channels. Four keeps quinn's per-stream memory small.
pub const LIVE_LANES: u8 = 4;

/// Maximum number of out-of-order entries that a client buffers per channel; it fetches the others again with `Sync`.
pub const REORDER_ENTRIES_MAX: usize = 512;

/// Maximum number of extension keys that one change may set and remove in total: RongCloud's limit.
pub const EXPANSION_KEYS_PER_CHANGE_MAX: usize = 20;

/// Maximum number of extension keys per message: RongCloud's limit.
pub const EXPANSION_KEYS_MAX: usize = 300;

/// Longest extension key in bytes: RongCloud's limit.
pub const EXPANSION_KEY_BYTES_MAX: usize = 32;

/// Longest extension value in bytes: RongCloud's limit.
pub const EXPANSION_VALUE_BYTES_MAX: usize = 4_096;

/// Maximum number of bytes of keys and values for which an expansion is inlined in its entry; a larger one is fetched
/// separately. Half the target page size, so that every entry of a page fits in a frame.
pub const EXPANSION_INLINE_BYTES_MAX: usize = 16 * 1024;

/// Longest content type in bytes, the same as for a name.
pub const CONTENT_TYPE_BYTES_MAX: usize = 64;

/// Maximum number of roles, user groups and users that one message mentions in total: Discord's limit for roles and for users.
pub const MENTIONS_MAX: usize = 100;

/// Maximum number of recipients of a targeted message: RongCloud's limit.
pub const TARGETS_MAX: usize = 300;

/// Longest body of a signal in bytes. With its names, it fits in one datagram on most paths.
pub const SIGNAL_BODY_BYTES_MAX: usize = 1_024;

/// Maximum number of entries in the range of one request for changes: one page.
pub const CHANGES_RANGE_MAX: u64 = 300;

/// Largest backlog that a returning client receives in full; beyond it, the client skips to the head. This is
/// one page: after a longer absence, users want the newest messages first and may never read the rest.
pub const ABSENCE_ENTRIES_MAX: u64 = PAGE_ENTRIES_MAX as u64;

/// Maximum number of mentions in one response: RongCloud's limit.
pub const MENTIONS_PAGE_MAX: u32 = 50;

/// Longest mention cursor in bytes: enough for a group with channels on about 500 shards.
pub const MENTIONS_CURSOR_BYTES_MAX: usize = 16 * 1024;

/// Entries per block, the unit of change tracking. One request for changes covers a whole block.
pub const BLOCK_ENTRIES: u64 = CHANGES_RANGE_MAX;

/// Maximum number of blocks in one response. That many cover at least 300,000 entries, in about 16 KiB.
pub const VERSIONS_MAX: usize = 1_000;

/// Maximum number of hidden messages in one request or response: one page.
pub const HIDDEN_SEQS_MAX: usize = PAGE_ENTRIES_MAX as usize;

/// Maximum number of channels in one response: about 10 KiB with the longest names.
pub const CHANNELS_LISTED_MAX: usize = 100;

/// Maximum number of groups in one response: the longest names then take about 6 KiB.
pub const GROUPS_LISTED_MAX: usize = 100;

/// Maximum number of rows in one channel list response: ten times the channels of the busiest users. At about twenty bytes
/// each they roughly fill a frame.
pub const LIST_ROWS_MAX: usize = 10_000;

/// Maximum number of groups in one channel list response, bounded by the verifier's table limit.
pub const LIST_GROUPS_MAX: usize = 1_000;

/// The intervals between a group's list updates that an app can set, in seconds. The shortest is the default.
pub const LIST_INTERVALS_S: std::ops::RangeInclusive<u8> = 1..=60;

/// Maximum number of channels that a `ReadList` or a `ListChanged` names. A response has last-message previews for this many rows.
pub const LIST_NAMED_MAX: usize = 50;

/// Maximum number of a user's threads in one page, and so of those in one group. With the longest names they take 120 KiB.
pub const THREADS_PER_PAGE_MAX: usize = 500;

/// Maximum number of shards in the `news` of a `MarkAllRead`: well above the 100 message shards that a cluster can have.
pub const LIST_NEWS_SHARDS_MAX: usize = 1_024;

/// Maximum number of messages and removals per channel in a list update: about 6 bytes each, and more than all but the busiest
/// channels receive in a second. A client that has missed more requests the list.
pub const NEWS_ITEMS_MAX: usize = 1_000;

/// Longest list version (sync token) in bytes: about ten bytes per shard and six per group.
pub const LIST_VERSION_BYTES_MAX: usize = 16 * 1024;

/// Longest body of a last-message preview in bytes: two lines on a phone. Longer bodies are fetched
/// separately.
pub const LIST_BODY_BYTES_MAX: usize = 200;

/// Longest draft in bytes: more than two pages of text.
pub const DRAFT_BYTES_MAX: usize = 4 * 1024;

/// Maximum number of prefetch hints (groups and channels) in `Authenticate`: more than a user sees at first, and few
/// enough to resolve before the first request arrives.
pub const INTENTS_MAX: usize = 16;

/// Maximum number of request types in `Capabilities`: one per frame type.
pub const CAPABILITIES_MAX: usize = 256;

/// Maximum number of members in one response, and of users in one lookup: several screens of a member list.
pub const MEMBERS_MAX: usize = 100;

/// Longest cursor of a member page in bytes: room for a few names in a text encoding.
pub const MEMBERS_CURSOR_BYTES_MAX: usize = 512;

/// The number of matches of a search for members or users, unless the request has a limit: a list of suggestions.
pub const NAME_MATCHES_DEFAULT: usize = 20;

/// Longest invitation code in bytes that a request may have. Today's codes have 32.
pub const INVITATION_CODE_BYTES_MAX: usize = 64;

/// Maximum number of valid invitations of a group. With the longest names they fit into one frame.
pub const INVITATIONS_MAX: usize = 1_000;

/// Maximum number of those that one member has created, so that nobody uses up the group's.
pub const MEMBER_INVITATIONS_MAX: usize = 50;

/// The lifetime of an invitation in seconds, unless its request has one: a week.
pub const INVITATION_LIFETIME_S_DEFAULT: u32 = 7 * 24 * 60 * 60;

/// Longest lifetime of an invitation in seconds: a year.
pub const INVITATION_LIFETIME_S_MAX: u32 = 365 * 24 * 60 * 60;

/// Longest display name in bytes: 64 characters of any script.
pub const DISPLAY_NAME_BYTES_MAX: usize = 256;

/// Longest avatar URL in bytes: enough for a signed URL of an object store.
pub const AVATAR_URL_BYTES_MAX: usize = 1_024;

/// Maximum number of bytes of application-defined data in a user's profile: a small JSON object.
pub const PROFILE_DATA_BYTES_MAX: usize = 1_024;

/// Longest title of a group or channel in bytes, the same as for a display name.
pub const TITLE_BYTES_MAX: usize = 256;

/// Longest topic of a group or channel in bytes: a paragraph.
pub const TOPIC_BYTES_MAX: usize = 1_024;

/// Maximum number of users in one request for profiles. The largest profiles then take 152 KiB, which fits in a frame.
pub const PROFILES_MAX: usize = 64;

/// Maximum number of channels in one request for titles and topics. The largest ones then take 136 KiB, which fits in a frame.
pub const CHANNEL_PROFILES_MAX: usize = 100;

/// Maximum number of users, and of groups, in one `ProfilesChanged`: about 14 KiB with the longest names.
pub const PROFILES_CHANGED_MAX: usize = 100;

/// Maximum number of profile watches of a session: twice the entries of the Rust SDK's cache. Beyond it, the oldest is dropped.
pub const PROFILE_WATCHES_MAX: usize = 2_000;

/// Maximum number of changed messages that a `Skipped` names, in 512 bytes. If more have changed, the client revalidates its cache.
pub const SKIPPED_CHANGES_MAX: usize = 64;

/// Maximum number of typists that an `Audience` names: as many as fit in one line of a screen.
pub const TYPISTS_NAMED_MAX: usize = 3;

/// How long a user counts as typing after a signal: clients repeat it every 3 s.
pub const TYPING_TTL_MS: u64 = 5_000;

/// Minimum time between two `Audience` frames of a subscription: the time to read a line of names.
pub const AUDIENCE_INTERVAL_MS: u64 = 2_000;

/// Maximum number of bytes of an `Audience` frame: three names as long as a UUID fit.
pub const AUDIENCE_BYTES_MAX: usize = 300;

/// Maximum number of users in one presence request: a page of members.
pub const ONLINE_USERS_MAX: usize = 100;

/// Maximum number of items in an `Inbox` or `InboxNews`: about 44 KiB with the longest names.
pub const INBOX_ITEMS_MAX: usize = 200;

/// Maximum total number of entries in an `Inbox` or `InboxNews`. Each entry has up to three FlatBuffers tables, so this keeps the frame
/// within [`VERIFIER_TABLES_MAX`].
pub const INBOX_ENTRIES_MAX: usize = 256;

/// Longest inbox cursor in bytes: over twenty bytes for each of 1,024 message shards.
pub const INBOX_CURSOR_BYTES_MAX: usize = 24 * 1024;

/// Maximum number of users in a `Blocks`: about 75 KiB with the longest names.
pub const BLOCKS_LISTED_MAX: usize = 1_000;

/// Maximum number of bans in a `Bans`: about 140 KiB with the longest names and reasons.
pub const BANS_LISTED_MAX: usize = 200;

/// How far back a ban can delete its user's messages, in seconds. There is no index by sender, so this bounds the scan of the logs.
pub const DELETE_MESSAGES_S_MAX: u32 = 24 * 60 * 60;

/// Maximum number of reports in a `Reports`: a few screens of a moderator's queue.
pub const REPORTS_LISTED_MAX: usize = 100;

/// Longest cursor of a group's reports, in bytes: room for a time and a position.
pub const REPORTS_CURSOR_BYTES_MAX: usize = 128;

/// Maximum number of reporters that a report lists: enough to judge it by their reasons.
pub const REPORTERS_MAX: usize = 20;

/// Maximum number of versions of a message that its report keeps.
pub const REPORTED_VERSIONS_MAX: usize = 10;

/// Longest reason of a sanction in bytes: Discord's limit.
pub const SANCTION_REASON_BYTES_MAX: usize = 512;

/// Maximum number of members' edits of one message, and likewise of their changes of its extensions, in a channel that is limited by
/// count. Changes do not count towards that limit, so this bounds them. It allows five edits a second for a quarter of an hour.
pub const MESSAGE_CHANGES_MAX: u16 = 5_000;

/// Longest reaction in bytes: the longest emoji sequence has 35.
pub const REACTION_BYTES_MAX: usize = 64;

/// Maximum number of different reactions to a message, and of the reactions that a group allows. Every publication carries all counts.
pub const REACTIONS_MAX: usize = 50;

/// Maximum number of users in a `Reactors`: a few screens.
pub const REACTORS_LISTED_MAX: usize = 100;

/// Maximum number of pinned messages per channel. Short ones fit into one page.
pub const PINS_MAX: usize = 100;

/// Maximum number of read receipts of a channel: the members of the largest capped group.
pub const RECEIPTS_MAX: usize = 500;

/// Maximum number of channels whose read receipts a session watches. Each costs its edge a copy of the receipts.
pub const RECEIPT_WATCHES_MAX: usize = 16;

/// Maximum number of attachments of a message: Discord's limit, and that of an album in Telegram.
pub const ATTACHMENTS_MAX: usize = 10;

/// Longest file name in bytes: the limit of common file systems.
pub const FILE_NAME_BYTES_MAX: usize = 255;

/// Longest media type in bytes, with its parameters. Those of office documents have about 70.
pub const MEDIA_TYPE_BYTES_MAX: usize = 127;

/// Longest URL of a file, and longest header of an upload, in bytes. Temporary credentials add about 2 KiB, and twenty URLs fit in a frame.
pub const FILE_URL_BYTES_MAX: usize = 8 * 1024;

/// Maximum number of headers of an upload.
pub const UPLOAD_HEADERS_MAX: usize = 8;

/// Longest search query in bytes: a sentence.
pub const SEARCH_QUERY_BYTES_MAX: usize = 256;

/// Maximum number of words in a search query. Each costs the engine a posting list.
pub const SEARCH_WORDS_MAX: usize = 16;

/// Minimum number of characters of a prefix in a search query. A shorter one matches most messages.
pub const SEARCH_PREFIX_CHARS_MIN: usize = 3;

/// Maximum number of channels that a search can name: as many as one access check covers.
pub const SEARCH_FILTER_CHANNELS_MAX: usize = MENTIONS_PAGE_MAX as usize;

/// Maximum number of channels that one search covers. A user with more must name some.
pub const SEARCH_CHANNELS_MAX: usize = 1_000;

/// Maximum number of hits in a page of a search.
pub const SEARCH_HITS_MAX: usize = 50;

/// The number of hits in a page of a search by default: a screenful.
pub const SEARCH_HITS_DEFAULT: usize = 20;

/// Longest cursor of a search in bytes, with room for later formats.
pub const SEARCH_CURSOR_BYTES_MAX: usize = 128;

/// FlatBuffers verifier: maximum nesting depth of tables. The schema's deepest nesting is 5.
pub const VERIFIER_DEPTH_MAX: usize = 8;

/// FlatBuffers verifier: maximum number of tables in one payload. It covers a full page whose entries all have options and quotes.
pub const VERIFIER_TABLES_MAX: usize = 1_024;

/// The default lifetime of a grant, in seconds: long enough to repair the management plane while members keep sending.
pub const GRANT_LIFETIME_DEFAULT_S: u32 = 3_600;
