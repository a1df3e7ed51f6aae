//! Checks that the tables of SPEC.md match the constants in the code.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{ChannelNumber, Epoch, MessageId, Seq};
use throng_protocol::message::{ALPN, Message};
use throng_protocol::{device, limits, notify, push};

fn spec() -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("SPEC.md")).expect("SPEC.md")
}

/// The cells of the table rows under the heading that starts with `heading`, without the header row.
fn rows(spec: &str, heading: &str) -> Vec<Vec<String>> {
    spec.lines()
        .skip_while(|line| !line.starts_with(heading))
        .skip(1)
        .take_while(|line| !line.starts_with('#'))
        .filter(|line| line.starts_with('|') && !line.contains("---"))
        .skip(1)
        .map(|line| {
            line.trim_matches('|')
                .split('|')
                .map(|cell| cell.trim().to_owned())
                .collect()
        })
        .collect()
}

#[test]
fn the_error_table_matches_the_codes() {
    let written: Vec<Vec<String>> = rows(&spec(), "## 8.")
        .into_iter()
        .map(|row| row[..4].to_vec())
        .collect();
    let codes: Vec<Vec<String>> = Code::ALL
        .iter()
        .map(|code| {
            let class = match code.class() {
                Class::Retryable => "retryable",
                Class::Redirect => "redirect",
                Class::Fatal => "fatal",
            };
            let closes = if code.closes() { "yes" } else { "no" };
            vec![
                code.number().to_string(),
                format!("`{}`", code.name()),
                class.to_owned(),
                closes.to_owned(),
            ]
        })
        .collect();
    assert_eq!(written, codes);
}

#[test]
#[expect(clippy::too_many_lines, reason = "a list: a line for each limit")]
fn the_limit_table_matches_the_constants() {
    let written: BTreeMap<String, u64> = rows(&spec(), "## 9.")
        .into_iter()
        .map(|row| {
            (
                row[0].trim_matches('`').to_owned(),
                row[1].parse().expect("a number"),
            )
        })
        .collect();
    let long = |value: usize| u64::try_from(value).expect("small");
    let constants: BTreeMap<String, u64> = [
        ("NAME_BYTES_MAX", long(limits::NAME_BYTES_MAX)),
        ("BODY_BYTES_MAX", long(limits::BODY_BYTES_MAX)),
        ("FRAME_BYTES_MAX", long(limits::FRAME_BYTES_MAX)),
        ("PAGE_BYTES_TARGET", long(limits::PAGE_BYTES_TARGET)),
        ("PAGE_ENTRIES_MAX", limits::PAGE_ENTRIES_MAX.into()),
        ("PAGE_ENTRIES_DEFAULT", limits::PAGE_ENTRIES_DEFAULT.into()),
        ("RESUME_POSITIONS_MAX", long(limits::RESUME_POSITIONS_MAX)),
        ("HELLO_VERSIONS_MAX", long(limits::HELLO_VERSIONS_MAX)),
        ("TOKEN_BYTES_MAX", long(limits::TOKEN_BYTES_MAX)),
        ("TEXT_BYTES_MAX", long(limits::TEXT_BYTES_MAX)),
        ("SUBSCRIPTIONS_MAX", long(limits::SUBSCRIPTIONS_MAX)),
        ("REQUESTS_IN_FLIGHT_MAX", long(limits::REQUESTS_IN_FLIGHT_MAX)),
        ("IDEMPOTENCY_WINDOW_MS", limits::IDEMPOTENCY_WINDOW_MS),
        ("PING_INTERVAL_MS", limits::PING_INTERVAL_MS.into()),
        ("IDLE_TIMEOUT_MS", limits::IDLE_TIMEOUT_MS.into()),
        ("AUTHENTICATE_TIMEOUT_MS", limits::AUTHENTICATE_TIMEOUT_MS),
        ("FRAME_TIMEOUT_MS", limits::FRAME_TIMEOUT_MS),
        ("LIVE_LANES", limits::LIVE_LANES.into()),
        ("REORDER_ENTRIES_MAX", long(limits::REORDER_ENTRIES_MAX)),
        (
            "EXPANSION_KEYS_PER_CHANGE_MAX",
            long(limits::EXPANSION_KEYS_PER_CHANGE_MAX),
        ),
        ("EXPANSION_KEYS_MAX", long(limits::EXPANSION_KEYS_MAX)),
        ("EXPANSION_KEY_BYTES_MAX", long(limits::EXPANSION_KEY_BYTES_MAX)),
        (
            "EXPANSION_VALUE_BYTES_MAX",
            long(limits::EXPANSION_VALUE_BYTES_MAX),
        ),
        (
            "EXPANSION_INLINE_BYTES_MAX",
            long(limits::EXPANSION_INLINE_BYTES_MAX),
        ),
        ("CHANGES_RANGE_MAX", limits::CHANGES_RANGE_MAX),
        ("ABSENCE_ENTRIES_MAX", limits::ABSENCE_ENTRIES_MAX),
        ("CONTENT_TYPE_BYTES_MAX", long(limits::CONTENT_TYPE_BYTES_MAX)),
        ("MENTIONS_MAX", long(limits::MENTIONS_MAX)),
        ("TARGETS_MAX", long(limits::TARGETS_MAX)),
        ("SIGNAL_BODY_BYTES_MAX", long(limits::SIGNAL_BODY_BYTES_MAX)),
        ("MENTIONS_PAGE_MAX", limits::MENTIONS_PAGE_MAX.into()),
        (
            "MENTIONS_CURSOR_BYTES_MAX",
            long(limits::MENTIONS_CURSOR_BYTES_MAX),
        ),
        ("BLOCK_ENTRIES", limits::BLOCK_ENTRIES),
        ("VERSIONS_MAX", long(limits::VERSIONS_MAX)),
        ("HIDDEN_SEQS_MAX", long(limits::HIDDEN_SEQS_MAX)),
        ("CHANNELS_LISTED_MAX", long(limits::CHANNELS_LISTED_MAX)),
        ("GROUPS_LISTED_MAX", long(limits::GROUPS_LISTED_MAX)),
        ("LIST_ROWS_MAX", long(limits::LIST_ROWS_MAX)),
        ("LIST_GROUPS_MAX", long(limits::LIST_GROUPS_MAX)),
        (
            "LIST_INTERVALS_S",
            long(usize::from(*limits::LIST_INTERVALS_S.end())),
        ),
        ("LIST_NAMED_MAX", long(limits::LIST_NAMED_MAX)),
        ("LIST_VERSION_BYTES_MAX", long(limits::LIST_VERSION_BYTES_MAX)),
        ("LIST_NEWS_SHARDS_MAX", long(limits::LIST_NEWS_SHARDS_MAX)),
        ("NEWS_ITEMS_MAX", long(limits::NEWS_ITEMS_MAX)),
        ("LIST_BODY_BYTES_MAX", long(limits::LIST_BODY_BYTES_MAX)),
        ("DRAFT_BYTES_MAX", long(limits::DRAFT_BYTES_MAX)),
        ("INTENTS_MAX", long(limits::INTENTS_MAX)),
        ("CAPABILITIES_MAX", long(limits::CAPABILITIES_MAX)),
        ("MEMBERS_MAX", long(limits::MEMBERS_MAX)),
        ("MEMBERS_CURSOR_BYTES_MAX", long(limits::MEMBERS_CURSOR_BYTES_MAX)),
        ("NAME_MATCHES_DEFAULT", long(limits::NAME_MATCHES_DEFAULT)),
        (
            "INVITATION_CODE_BYTES_MAX",
            long(limits::INVITATION_CODE_BYTES_MAX),
        ),
        ("INVITATIONS_MAX", long(limits::INVITATIONS_MAX)),
        ("MEMBER_INVITATIONS_MAX", long(limits::MEMBER_INVITATIONS_MAX)),
        (
            "INVITATION_LIFETIME_S_DEFAULT",
            limits::INVITATION_LIFETIME_S_DEFAULT.into(),
        ),
        (
            "INVITATION_LIFETIME_S_MAX",
            limits::INVITATION_LIFETIME_S_MAX.into(),
        ),
        ("DISPLAY_NAME_BYTES_MAX", long(limits::DISPLAY_NAME_BYTES_MAX)),
        ("AVATAR_URL_BYTES_MAX", long(limits::AVATAR_URL_BYTES_MAX)),
        ("PROFILE_DATA_BYTES_MAX", long(limits::PROFILE_DATA_BYTES_MAX)),
        ("TITLE_BYTES_MAX", long(limits::TITLE_BYTES_MAX)),
        ("TOPIC_BYTES_MAX", long(limits::TOPIC_BYTES_MAX)),
        ("PROFILES_MAX", long(limits::PROFILES_MAX)),
        ("CHANNEL_PROFILES_MAX", long(limits::CHANNEL_PROFILES_MAX)),
        ("PROFILES_CHANGED_MAX", long(limits::PROFILES_CHANGED_MAX)),
        ("PROFILE_WATCHES_MAX", long(limits::PROFILE_WATCHES_MAX)),
        ("SKIPPED_CHANGES_MAX", long(limits::SKIPPED_CHANGES_MAX)),
        ("TYPISTS_NAMED_MAX", long(limits::TYPISTS_NAMED_MAX)),
        ("TYPING_TTL_MS", limits::TYPING_TTL_MS),
        ("AUDIENCE_INTERVAL_MS", limits::AUDIENCE_INTERVAL_MS),
        ("AUDIENCE_BYTES_MAX", long(limits::AUDIENCE_BYTES_MAX)),
        ("ONLINE_USERS_MAX", long(limits::ONLINE_USERS_MAX)),
        ("INBOX_ITEMS_MAX", long(limits::INBOX_ITEMS_MAX)),
        ("INBOX_ENTRIES_MAX", long(limits::INBOX_ENTRIES_MAX)),
        ("INBOX_CURSOR_BYTES_MAX", long(limits::INBOX_CURSOR_BYTES_MAX)),
        ("BLOCKS_LISTED_MAX", long(limits::BLOCKS_LISTED_MAX)),
        ("BANS_LISTED_MAX", long(limits::BANS_LISTED_MAX)),
        ("DELETE_MESSAGES_S_MAX", limits::DELETE_MESSAGES_S_MAX.into()),
        ("REPORTS_LISTED_MAX", long(limits::REPORTS_LISTED_MAX)),
        ("REPORTS_CURSOR_BYTES_MAX", long(limits::REPORTS_CURSOR_BYTES_MAX)),
        ("REPORTERS_MAX", long(limits::REPORTERS_MAX)),
        ("REPORTED_VERSIONS_MAX", long(limits::REPORTED_VERSIONS_MAX)),
        (
            "SANCTION_REASON_BYTES_MAX",
            long(limits::SANCTION_REASON_BYTES_MAX),
        ),
        ("MESSAGE_CHANGES_MAX", limits::MESSAGE_CHANGES_MAX.into()),
        ("REACTION_BYTES_MAX", long(limits::REACTION_BYTES_MAX)),
        ("REACTIONS_MAX", long(limits::REACTIONS_MAX)),
        ("REACTORS_LISTED_MAX", long(limits::REACTORS_LISTED_MAX)),
        ("PINS_MAX", long(limits::PINS_MAX)),
        ("THREADS_PER_PAGE_MAX", long(limits::THREADS_PER_PAGE_MAX)),
        ("RECEIPTS_MAX", long(limits::RECEIPTS_MAX)),
        ("RECEIPT_WATCHES_MAX", long(limits::RECEIPT_WATCHES_MAX)),
        ("ATTACHMENTS_MAX", long(limits::ATTACHMENTS_MAX)),
        ("FILE_NAME_BYTES_MAX", long(limits::FILE_NAME_BYTES_MAX)),
        ("MEDIA_TYPE_BYTES_MAX", long(limits::MEDIA_TYPE_BYTES_MAX)),
        ("FILE_URL_BYTES_MAX", long(limits::FILE_URL_BYTES_MAX)),
        ("UPLOAD_HEADERS_MAX", long(limits::UPLOAD_HEADERS_MAX)),
        ("SEARCH_QUERY_BYTES_MAX", long(limits::SEARCH_QUERY_BYTES_MAX)),
        ("SEARCH_WORDS_MAX", long(limits::SEARCH_WORDS_MAX)),
        ("SEARCH_PREFIX_CHARS_MIN", long(limits::SEARCH_PREFIX_CHARS_MIN)),
        (
            "SEARCH_FILTER_CHANNELS_MAX",
            long(limits::SEARCH_FILTER_CHANNELS_MAX),
        ),
        ("SEARCH_CHANNELS_MAX", long(limits::SEARCH_CHANNELS_MAX)),
        ("SEARCH_HITS_MAX", long(limits::SEARCH_HITS_MAX)),
        ("SEARCH_HITS_DEFAULT", long(limits::SEARCH_HITS_DEFAULT)),
        ("SEARCH_CURSOR_BYTES_MAX", long(limits::SEARCH_CURSOR_BYTES_MAX)),
        ("ZONE_BYTES_MAX", long(notify::ZONE_BYTES_MAX)),
        ("CHANNEL_SETTINGS_MAX", long(notify::CHANNEL_SETTINGS_MAX)),
        ("DEVICES_MAX", long(device::DEVICES_MAX)),
        ("PUSH_TEXT_BYTES_MAX", long(push::PUSH_TEXT_BYTES_MAX)),
        ("PUSH_TOKEN_BYTES_MAX", long(device::PUSH_TOKEN_BYTES_MAX)),
        ("PROVIDER_BYTES_MAX", long(device::PROVIDER_BYTES_MAX)),
        ("LANGUAGE_BYTES_MAX", long(device::LANGUAGE_BYTES_MAX)),
        (
            "GRANT_LIFETIME_DEFAULT_S",
            limits::GRANT_LIFETIME_DEFAULT_S.into(),
        ),
        ("VERIFIER_DEPTH_MAX", long(limits::VERIFIER_DEPTH_MAX)),
        ("VERIFIER_TABLES_MAX", long(limits::VERIFIER_TABLES_MAX)),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into();
    assert_eq!(written, constants);
}

#[test]
fn every_limit_of_the_code_is_in_the_table() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/model/limits.rs");
    let source = fs::read_to_string(source).expect("limits.rs");
    let constants = source
        .lines()
        .filter_map(|line| line.strip_prefix("pub const ")?.split_once(':'));
    let spec = rows(&spec(), "## 9.");
    for (name, _) in constants {
        assert!(
            spec.iter().any(|row| row[0] == format!("`{name}`")),
            "{name} is not in SPEC.md §9"
        );
    }
}

#[test]
fn the_type_table_matches_the_messages() {
    let mut written = BTreeMap::new();
    // Unassigned type numbers have no name.
    for row in rows(&spec(), "### 2.2")
        .iter()
        .filter(|row| row[1].starts_with('`'))
    {
        written.insert(
            row[0].parse().expect("a number"),
            row[1].trim_matches('`').to_owned(),
        );
    }
    let known: BTreeMap<u8, String> = (0..=255)
        .filter_map(|kind| Some((kind, Message::kind_name(kind)?.to_owned())))
        .collect();
    assert_eq!(written, known);
}

#[test]
fn the_worked_examples_match_the_code() {
    let spec = spec();
    assert_eq!(ALPN, b"throng/1");
    let id = MessageId {
        channel: ChannelNumber(31),
        epoch: Epoch(1),
        seq: Seq(255),
    };
    assert!(spec.contains(&format!("`{id}`")), "the text form of a message id");
    let example: Vec<u8> = spec
        .lines()
        .skip_while(|line| !line.contains("A frame byte by byte"))
        .skip_while(|line| !line.starts_with("```"))
        .skip(1)
        .take_while(|line| !line.starts_with("```"))
        .flat_map(|line| {
            let bytes = line.split("  ").next().unwrap_or_default();
            bytes
                .split(' ')
                .filter_map(|byte| u8::from_str_radix(byte, 16).ok())
                .collect::<Vec<_>>()
        })
        .collect();
    let join = throng_protocol::message::Join {
        request: 3,
        group: super::samples::group(),
    };
    assert_eq!(example, Message::from(join).encode().to_vec());
}
