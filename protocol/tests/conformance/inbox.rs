//! The vectors of the frames for the inbox, direct chats and blocks.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Seq};
use throng_protocol::limits::{
    BLOCKS_LISTED_MAX, INBOX_CURSOR_BYTES_MAX, INBOX_ENTRIES_MAX, INBOX_ITEMS_MAX, NAME_BYTES_MAX,
    VERIFIER_TABLES_MAX,
};
use throng_protocol::message::{
    Blocks, Direct, Inbox, InboxItem, InboxNews, InboxState, Message, OpenDirect, ReadBlocks, ReadInbox,
    SetBlock, annotated_inbox,
};

use super::json::{entries, hex, long};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, entry, group, user};
use super::support::read;

const CURSOR: Bytes = Bytes::from_static(&[1, 0, 0xff, 42]);

// An entry has up to three tables: itself, its options and its quote.
const _: () = assert!(INBOX_ITEMS_MAX + 3 * INBOX_ENTRIES_MAX < VERIFIER_TABLES_MAX);

fn item(seqs: &[u64], more: bool, state: InboxState) -> InboxItem {
    InboxItem {
        group: group(),
        channel: channel(),
        number: ChannelNumber((3 << 40) | 7),
        epoch: Epoch(1),
        prev: Seq(41),
        head: Seq(44),
        oldest: Seq(2),
        entries: seqs.iter().map(|seq| entry(*seq, b"hello")).collect(),
        more,
        state,
    }
}

pub fn samples() -> Vec<Sample> {
    [inbox(), direct()].concat()
}

fn inbox() -> Vec<Sample> {
    let (request, version) = (60, (1 << 53) - 1);
    let read = |cursor, from_start, live| {
        Message::from(ReadInbox {
            request,
            cursor,
            from_start,
            live,
        })
    };
    let page = |more, items| {
        Message::from(Inbox {
            request,
            cursor: CURSOR,
            version,
            more,
            items,
        })
    };
    let news = |after, cursor, items| {
        Message::from(InboxNews {
            after,
            version,
            cursor,
            items,
        })
    };
    let ended = vec![
        item(&[42], true, InboxState::Uncapped),
        item(&[], false, InboxState::Removed),
    ];
    let active = vec![item(&[42, 44], false, InboxState::Active)];
    vec![
        ("read_inbox_after_a_cursor", read(CURSOR, false, true)),
        ("read_inbox_from_start", read(Bytes::new(), true, false)),
        ("inbox_without_items", page(false, Vec::new())),
        ("inbox_with_ended_channels", page(true, ended)),
        ("inbox_news", news(7, CURSOR, active)),
        ("inbox_hint", news(version, Bytes::new(), Vec::new())),
    ]
}

pub fn annotated_sample() -> (&'static str, Bytes) {
    let mut annotated = annotated_inbox::InboxItem::from(item(&[], false, InboxState::Active));
    (annotated.entries, annotated.annotations) = super::reactions::annotated_entries();
    let inbox = annotated_inbox::Inbox {
        request: 60,
        cursor: CURSOR,
        version: (1 << 53) - 1,
        more: false,
        items: vec![annotated],
    };
    ("inbox_with_annotations", Message::from(inbox).encode())
}

fn direct() -> Vec<Sample> {
    let request = 61;
    let open = |user| Message::from(OpenDirect { request, user });
    let direct = |name| {
        Message::from(Direct {
            request,
            group: GroupId::new(name).expect("valid"),
            channel: ChannelId::new("chat").expect("valid"),
        })
    };
    let set = |user, blocked| {
        Message::from(SetBlock {
            request,
            user,
            blocked,
        })
    };
    let read = |after| Message::from(ReadBlocks { request, after });
    let blocks = |users, next| Message::from(Blocks { request, users, next });
    vec![
        ("open_direct", open(user("bob"))),
        ("open_direct_in_cyrillic", open(user("жора"))),
        ("direct", direct("~direct~3~4")),
        ("direct_with_a_large_number", direct("~direct~3~1099511627776")),
        ("block", set(user("bob"), true)),
        ("unblock", set(user("bob"), false)),
        ("read_blocks", read(0)),
        ("read_blocks_after_a_page", read(1 << 40)),
        ("blocks", blocks(vec![user("bob"), user("жора")], 1 << 40)),
        ("blocks_of_nobody", blocks(Vec::new(), 0)),
    ]
}

pub fn items<T: Clone + Into<annotated_inbox::InboxItem>>(items: &[T]) -> Json {
    let item = |i: &T| {
        let i: annotated_inbox::InboxItem = i.clone().into();
        json!({
            "group": i.group, "channel": i.channel, "number": long(i.number.0), "epoch": i.epoch.0,
            "prev": long(i.prev.0), "head": long(i.head.0), "oldest": long(i.oldest.0),
            "entries": entries(&i.entries, &i.annotations), "more": i.more, "state": i.state as u8,
        })
    };
    items.iter().map(item).collect()
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadInbox(m) => json!({
            "request": long(m.request), "cursor": hex(&m.cursor), "from_start": m.from_start, "live": m.live,
        }),
        Message::Inbox(m) => json!({
            "request": long(m.request), "cursor": hex(&m.cursor), "version": long(m.version), "more": m.more,
            "items": items(&m.items),
        }),
        Message::InboxNews(m) => json!({
            "after": long(m.after), "version": long(m.version), "cursor": hex(&m.cursor), "items": items(&m.items),
        }),
        Message::OpenDirect(m) => json!({"request": long(m.request), "user": m.user}),
        Message::Direct(m) => json!({"request": long(m.request), "group": m.group, "channel": m.channel}),
        Message::SetBlock(m) => json!({"request": long(m.request), "user": m.user, "blocked": m.blocked}),
        Message::ReadBlocks(m) => json!({"request": long(m.request), "after": long(m.after)}),
        Message::Blocks(m) => json!({"request": long(m.request), "users": m.users, "next": long(m.next)}),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let with = |name, kind, slot, value| field(name, kind, 8, &vec![(0, Value::U64(8)), (slot, value)]);
    let news = |name, item| field(name, 94, 0, &vec![(3, Value::Tables(vec![item]))]);
    let item = vec![(0, text("g")), (1, text("c"))];
    let entry = vec![(0, Value::U64(2)), (3, text("ann"))];
    let repeated = [item.clone(), vec![(7, Value::Tables(vec![entry; 2]))]].concat();
    let cursor = text("c".repeat(INBOX_CURSOR_BYTES_MAX + 1));
    let users = vec!["u".to_owned(); BLOCKS_LISTED_MAX + 1];
    vec![
        field("read_inbox_request_0", 92, 0, &Vec::new()),
        with("read_inbox_cursor_too_long", 92, 1, cursor),
        with(
            "inbox_201_items",
            93,
            4,
            Value::Tables(vec![item; INBOX_ITEMS_MAX + 1]),
        ),
        news("inbox_item_without_names", Vec::new()),
        news("inbox_item_with_an_entry_twice", repeated),
        with("open_direct_with_nobody", 95, 1, text("")),
        with("direct_without_a_channel", 96, 1, text("g")),
        with("block_of_nobody", 97, 1, text("")),
        with("blocks_1001", 99, 1, Value::Texts(users)),
    ]
}

#[test]
fn the_largest_page_of_blocks_fits_in_a_frame() {
    let blocks = Message::from(Blocks {
        request: 1,
        users: vec![user(&"u".repeat(NAME_BYTES_MAX)); BLOCKS_LISTED_MAX],
        next: u64::MAX,
    });
    assert_eq!(read(&blocks.encode()), blocks);
}
