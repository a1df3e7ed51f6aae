//! The vectors of threads, pins and read receipts.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Seq, Ts};
use throng_protocol::limits::{RECEIPTS_MAX, THREADS_PER_PAGE_MAX};
use throng_protocol::message::Direction::{After, Before};
use throng_protocol::message::{
    AnnotationMap, History, Message, PinMessage, ReadIndexed, ReadReceipts, ReadThreads, Receipt,
    ReceiptSharing, Receipts, ReceiptsChanged, Send, ShareReceipts, Threads, ThreadsChanged, UpdateThread,
    UserThread,
};
use throng_protocol::model::{Annotations, MessageIndex, ThreadSummary};

use super::json::{long, with_position};
use super::listing::channel_names;
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, entry, group, user};
use super::support::{at, read};

/// A pinned root and its reply.
pub fn annotated_sample() -> (&'static str, Bytes) {
    let (mut root, mut reply) = (Annotations::default(), Annotations::default());
    root.replies = ThreadSummary::new(1, Seq(43), 1_795_478_400_043);
    (root.pinned_ms, reply.thread_root) = (1_795_478_400_044, Some(Seq(42)));
    let mut map = AnnotationMap::default();
    map.insert(Seq(42), root);
    map.insert(Seq(43), reply);
    let page = super::reactions::page(vec![entry(42, b"root"), entry(43, b"reply")], map);
    ("page_with_a_thread", page.encode())
}

#[rustfmt::skip]
pub fn samples() -> Vec<Sample> {
    let (request, position, epoch) = (90, at(1, 42), Epoch(1));
    let reply = Send {
        request, group: group(), channel: channel(), client_message_id: ClientMessageId(77), first_attempt_ms: 1,
        body: Bytes::new(), qualities: None, expansion: Vec::new(), push_text: String::new(), silent: false,
        thread: Some(position), attachments: Vec::new(),
    };
    let history = History {
        request, group: group(), channel: channel(), anchor: Seq(42), direction: Before, limit: 0, ts: Ts(0),
        skip_publications: true, skip_replies: true, skip_removed: false, skip_superseded: false,
    };
    let pin = |pinned| PinMessage { request, group: group(), channel: channel(), position, pinned };
    let indexed = |index, anchor, direction, limit| {
        ReadIndexed { request, group: group(), channel: channel(), index, anchor: Seq(anchor), direction, limit }
    };
    let watch = |watch| ReadReceipts { request, group: group(), channel: channel(), watch };
    let two = |seq| vec![Receipt { user: user("bob"), seq: Seq(1 << 40) }, Receipt { user: user("жора"), seq: Seq(seq) }];
    let changed = |receipts, ended| ReceiptsChanged { group: group(), channel: channel(), epoch, receipts, ended };
    let compact = History { skip_superseded: true, ..history.clone() };
    let samples = vec![
        ("send_a_reply", reply.into()),
        ("history_without_replies", history.into()),
        ("history_without_superseded_bodies", compact.into()),
        ("pin_a_message", pin(true).into()),
        ("unpin_a_message", pin(false).into()),
        ("read_replies", indexed(MessageIndex::Replies(position), 1 << 40, Before, 300).into()),
        ("read_threads", indexed(MessageIndex::Threads, 0, Before, 20).into()),
        ("read_pins", indexed(MessageIndex::Pins, 0, After, 0).into()),
        ("read_receipts", watch(false).into()),
        ("watch_receipts", watch(true).into()),
        ("receipts", Receipts { request, epoch, receipts: two(42) }.into()),
        ("no_receipts", Receipts { request, epoch, receipts: Vec::new() }.into()),
        ("one_receipt_moved_and_one_removed", changed(two(0), false).into()),
        ("receipts_ended", changed(Vec::new(), true).into()),
        ("read_receipt_sharing", ShareReceipts { request, sharing: None }.into()),
        ("opt_in_to_receipts", ShareReceipts { request, sharing: Some(true) }.into()),
        ("opt_out_of_receipts", ShareReceipts { request, sharing: Some(false) }.into()),
        ("receipts_are_off", ReceiptSharing { request, enabled: false, sharing: true }.into()),
        ("receipts_are_not_shared", ReceiptSharing { request, enabled: true, sharing: false }.into()),
    ];
    samples.into_iter().chain(followed_threads()).collect()
}

#[rustfmt::skip]
fn thread() -> UserThread {
    UserThread {
        group: group(), channel: channel(), root: at(1, 42), following: true, last_reply: Seq(1 << 40),
        last_reply_ms: 1_795_478_400_043, first_unread: Seq(43), unread: 3, mentions: 1, badge: 2,
    }
}

#[rustfmt::skip]
fn followed_threads() -> Vec<Sample> {
    let (request, root, only) = (91, at(1, 42), vec![(group(), channel())]);
    let update = |follow, read| UpdateThread { request, group: group(), channel: channel(), root, follow, read: Seq(read) };
    let threads = vec![thread(), UserThread { root: at(1, 7), following: false, ..thread() }];
    vec![
        ("follow_a_thread", update(Some(true), 0).into()),
        ("unfollow_a_thread", update(Some(false), 0).into()),
        ("mark_a_thread_read", update(None, 1 << 40).into()),
        ("read_own_threads_live", ReadThreads { request, after: None, only: Vec::new(), live: true }.into()),
        ("read_own_threads_of_a_channel", ReadThreads { request, after: Some(group()), only: only.clone(), live: false }.into()),
        ("own_threads", Threads { request, threads, next: Some(group()) }.into()),
        ("no_own_threads", Threads { request, threads: Vec::new(), next: None }.into()),
        ("threads_changed_in_a_channel", ThreadsChanged { channels: only }.into()),
        ("threads_changed_anywhere", ThreadsChanged::default().into()),
    ]
}

#[rustfmt::skip]
pub fn fields(message: &Message) -> Option<Json> {
    let list = |all: &[Receipt]| all.iter().map(|m| json!({"user": m.user, "seq": long(m.seq.0)})).collect::<Json>();
    let name = |group: &Option<GroupId>| json!(group.as_ref().map_or("", GroupId::as_str));
    let thread = |m: &UserThread| json!({
        "group": m.group, "channel": m.channel, "root_epoch": m.root.epoch.0, "root_seq": long(m.root.seq.0),
        "following": m.following, "last_reply": long(m.last_reply.0), "last_reply_ms": long(m.last_reply_ms),
        "first_unread": long(m.first_unread.0), "unread": m.unread, "mentions": m.mentions, "badge": m.badge,
    });
    Some(match message {
        Message::UpdateThread(m) => json!({
            "request": long(m.request), "group": m.group, "channel": m.channel, "root_epoch": m.root.epoch.0,
            "root_seq": long(m.root.seq.0), "follow": m.follow.map_or(0, |on| 2 - u8::from(on)), "read": long(m.read.0),
        }),
        Message::ReadThreads(m) => json!({
            "request": long(m.request), "after_name": name(&m.after), "only": channel_names(&m.only), "live": m.live,
        }),
        Message::Threads(m) => json!({
            "request": long(m.request), "threads": m.threads.iter().map(thread).collect::<Json>(), "next": name(&m.next),
        }),
        Message::ThreadsChanged(m) => json!({"channels": channel_names(&m.channels)}),
        Message::PinMessage(m) => with_position(
            json!({"request": long(m.request), "group": m.group, "channel": m.channel, "pinned": m.pinned}), m.position,
        ),
        Message::ReadIndexed(m) => {
            let (index, root) = match m.index {
                MessageIndex::Replies(root) => (1, root),
                MessageIndex::Threads => (2, at(0, 0)),
                MessageIndex::Pins => (3, at(0, 0)),
            };
            json!({
                "request": long(m.request), "group": m.group, "channel": m.channel, "index": index,
                "root_epoch": root.epoch.0, "root_seq": long(root.seq.0), "anchor": long(m.anchor.0),
                "direction": format!("{:?}", m.direction), "limit": m.limit,
            })
        }
        Message::ReadReceipts(m) => json!({"request": long(m.request), "group": m.group, "channel": m.channel, "watch": m.watch}),
        Message::Receipts(m) => json!({"request": long(m.request), "epoch": m.epoch.0, "receipts": list(&m.receipts)}),
        Message::ReceiptsChanged(m) => json!({
            "group": m.group, "channel": m.channel, "epoch": m.epoch.0, "receipts": list(&m.receipts), "ended": m.ended,
        }),
        Message::ShareReceipts(m) => json!({"request": long(m.request), "change": m.sharing.map_or(0, |on| 2 - u8::from(on))}),
        Message::ReceiptSharing(m) => json!({"request": long(m.request), "enabled": m.enabled, "sharing": m.sharing}),
        _ => return None,
    })
}

#[rustfmt::skip]
pub fn malformed() -> Vec<Malformed> {
    let with = |name, kind, slots: &[(u16, Value)]| field(name, kind, 8, &[&[(0, Value::U64(8))][..], slots].concat());
    let ask = |name, kind, slots: &[(u16, Value)]| with(name, kind, &[&[(1, text("g")), (2, text("c"))][..], slots].concat());
    let channels = Value::Tables(vec![vec![(0, text("g")), (1, text("c"))]; 51]);
    let thread = vec![(0, text("g")), (1, text("c")), (2, Value::U32(1)), (3, Value::U64(1))];
    vec![
        ask("reply_without_an_epoch", 10, &[(12, Value::U64(1))]),
        ask("reply_without_a_seq", 10, &[(11, Value::U32(1))]),
        ask("read_index_4", 117, &[(3, Value::U8(4))]),
        ask("read_replies_without_a_root", 117, &[(3, Value::U8(1))]),
        ask("read_pins_with_a_root", 117, &[(3, Value::U8(3)), (4, Value::U32(1)), (5, Value::U64(1))]),
        ask("read_threads_limit_301", 117, &[(3, Value::U8(2)), (8, Value::U32(301))]),
        with("receipts_501", 119, &[(2, Value::Tables(vec![vec![(0, text("bob"))]; 501]))]),
        with("share_receipts_change_3", 121, &[(1, Value::U8(3))]),
        ask("update_thread_follow_3", 135, &[(3, Value::U32(1)), (4, Value::U64(1)), (5, Value::U8(3))]),
        with("read_threads_of_51_channels", 136, &[(2, channels.clone())]),
        with("threads_501", 137, &[(1, Value::Tables(vec![thread; 501]))]),
        field("threads_changed_in_51_channels", 138, 0, &vec![(0, channels)]),
    ]
}

#[test]
fn the_largest_page_of_threads_fits_in_a_frame() {
    let name = "n".repeat(64);
    let (group, channel) = (
        GroupId::new(&name).expect("valid"),
        ChannelId::new(&name).expect("valid"),
    );
    let next = Some(group.clone());
    let threads = vec![
        UserThread {
            group,
            channel,
            ..thread()
        };
        THREADS_PER_PAGE_MAX
    ];
    let page = Message::from(Threads {
        request: 1,
        threads,
        next,
    });
    assert_eq!(read(&page.encode()), page);
}

#[test]
#[rustfmt::skip]
fn the_largest_change_of_receipts_fits_in_a_frame() {
    let receipt = |index: usize| Receipt { user: user(&format!("{index:064}")), seq: Seq(u64::MAX) };
    let receipts = (0..2 * RECEIPTS_MAX).map(receipt).collect();
    let changed = Message::from(ReceiptsChanged { group: group(), channel: channel(), epoch: Epoch(1), receipts, ended: false });
    assert_eq!(read(&changed.encode()), changed);
}
