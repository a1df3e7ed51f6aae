//! The vectors of the channel list's frames.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use throng_protocol::cluster::{ChannelPrefsChange, ReadUpTo};
use throng_protocol::ids::{ChannelId, Epoch, GroupId, Position, Seq, ShardId, UserId, UserNumber};
use throng_protocol::limits::LIST_NAMED_MAX;
use throng_protocol::listing::{
    LastContent, LastMessage, ListRow, RowLevel, RowUpdate, UpdateItem, pack, pack_update,
};
use throng_protocol::message::{
    ChannelName, KeepChannel, KeptDraft, List, ListChanged, ListGroup, ListNews, ListRead, MarkAllRead,
    Message, ReadDraft, ReadList,
};
use throng_protocol::notify::{EffectiveLevel, NotifyLevel, NotifyRule};

use super::json::{hex, long};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group};

const NOW_S: u64 = 1_800_000_000;

fn row(name: &str, last: Option<LastMessage>) -> ListRow {
    ListRow {
        channel: ChannelId::new(name).expect("valid"),
        private: false,
        pinned: false,
        hidden: false,
        draft: false,
        epoch: Epoch(1),
        head: Seq(300),
        oldest: Seq(1),
        unread: 0,
        mentions: 0,
        read: ReadUpTo::default(),
        last,
    }
}

fn rows() -> Vec<ListRow> {
    let content = LastContent {
        sender: UserId::new("ann").expect("valid"),
        content_type: "text".to_owned(),
        body: Bytes::from_static("héllo".as_bytes()),
    };
    let last = LastMessage {
        seq: Seq(298),
        at_s: NOW_S - 90_000,
        gone: false,
        content: Some(content),
    };
    let position = Position {
        epoch: Epoch(1),
        seq: Seq(40),
    };
    vec![
        ListRow {
            pinned: true,
            draft: true,
            unread: 1 << 33,
            mentions: 200,
            read: ReadUpTo {
                position,
                generation: 3,
            },
            ..row("channel-1", Some(last.clone()))
        },
        ListRow {
            private: true,
            hidden: true,
            ..row(
                "channel-17",
                Some(LastMessage {
                    gone: true,
                    content: None,
                    ..last
                }),
            )
        },
        row("ж", None),
    ]
}

fn list(groups: Vec<ListGroup>, all: Option<&[&str]>, more: bool) -> Message {
    let name = |name: &&str| GroupId::new(name).expect("valid");
    List {
        request: 31,
        version: Bytes::from_static(b"\x01version"),
        now_s: NOW_S,
        others: all.is_some(),
        all: all.into_iter().flatten().map(name).collect(),
        groups,
        more,
        truncated: false,
        partial: false,
        removed: Vec::new(),
        reset: false,
    }
    .into()
}

pub fn samples() -> Vec<Sample> {
    [
        requests_and_updates(),
        responses(),
        kept(),
        titled(),
        leveled(),
        personal(),
        capped(),
    ]
    .concat()
}

fn capped() -> Vec<Sample> {
    let read = ReadList {
        request: 31,
        ..throng_protocol::channel_list::ChannelList::default().next_request()
    };
    let chat = ListGroup {
        capped: true,
        peer: UserId::new("bob").ok(),
        ..ListGroup::new(named("~direct~1~2"), true, vec![row("chat", None)])
    };
    let Message::List(page) = list(vec![chat], None, true) else {
        unreachable!("a list");
    };
    let with = |removed, reset| {
        List {
            removed,
            reset,
            ..page.clone()
        }
        .into()
    };
    vec![
        ("read_list_with_inbox", read.into()),
        ("list_of_capped_groups", with(vec![named("crew")], false)),
        ("list_reset", with(Vec::new(), true)),
    ]
}

fn personal() -> Vec<Sample> {
    let names = vec![(named("town"), channel()), (named("crew"), channel())];
    let read = |personal, only| ReadList {
        request: 31,
        version: Bytes::new(),
        live: personal,
        titles: false,
        levels: false,
        personal,
        only,
        partial: false,
        inbox: false,
    };
    let response = |version: &'static [u8], truncated| List {
        request: 31,
        version: Bytes::from_static(version),
        now_s: NOW_S,
        others: false,
        all: Vec::new(),
        groups: vec![ListGroup::new(named("town"), truncated, rows())],
        more: false,
        truncated,
        partial: false,
        removed: Vec::new(),
        reset: false,
    };
    let run = |seq, removes, more, named| UpdateItem {
        mentions_all: named,
        named,
        more,
        ..item(seq, removes, 0)
    };
    let mut summary = news(news_rows());
    summary.personal = true;
    summary.rows[0].items = vec![run(292, 0, 0, true), run(298, 0, 4, false), run(300, 7, 1, true)];
    summary.rows[0].busy = true;
    let mut stored = read_elsewhere(2, 7);
    stored.stored = true;
    let (mut tolerant, mut partial) = (read(true, Vec::new()), response(b"\x01version", false));
    (tolerant.partial, partial.partial, partial.all) = (true, true, vec![named("town")]);
    let down = &mut partial.groups[0].rows[1];
    *down = ListRow::placeholder(down.channel.clone());
    vec![
        ("read_list_with_personal_updates", read(true, Vec::new()).into()),
        ("read_list_rows", read(false, names.clone()).into()),
        ("list_of_rows", response(b"", false).into()),
        ("list_truncated", response(b"\x01version", true).into()),
        ("list_changed_in_rows", ListChanged { channels: names }.into()),
        ("list_news_personal", summary.into()),
        ("list_read_stored", stored.into()),
        ("read_list_partial", tolerant.into()),
        ("list_partial", partial.into()),
    ]
}

/// Returns a group at `level` whose rows each have 9 unread messages and 5 mentions, and each row's expected badge count. `inherited`
/// is the count expected for the row that has no level of its own.
fn leveled_group(name: &str, level: EffectiveLevel, inherited: u64) -> (ListGroup, Vec<u64>) {
    use NotifyLevel::{All, Mentions, Named};
    let own = |level, named| {
        Some(RowLevel::new(
            EffectiveLevel::new(level, NotifyRule::UserChannel, 0),
            named,
        ))
    };
    let muted = EffectiveLevel::new(NotifyLevel::None, NotifyRule::Global, NOW_S * 1_000 + 1);
    let cases = [
        ("all", own(All, 2), 9),
        ("hidden", own(All, 2), 0),
        ("inherited", None, inherited),
        ("mentions", own(Mentions, 2), 5),
        ("named", own(Named, 2), 2),
        ("named-but-read", own(Named, 7), 5),
        ("none", Some(RowLevel::new(muted, 2)), 0),
    ];
    let mut group = ListGroup::new(named(name), true, Vec::new());
    group.level = level;
    for (name, level, _) in cases {
        let row = ListRow {
            hidden: name == "hidden",
            unread: 9,
            mentions: 5,
            ..row(name, None)
        };
        group
            .channel_levels
            .extend(level.map(|level| (row.channel.clone(), level)));
        group.rows.push(row);
    }
    // Give one row both a title and a level, to check that a row's parts are encoded in the order of their flags.
    group
        .channel_titles
        .insert(group.rows[0].channel.clone(), "Everything".to_owned());
    (group, cases.map(|(.., badge)| badge).to_vec())
}

fn leveled_groups() -> [(ListGroup, Vec<u64>); 3] {
    let large = EffectiveLevel::new(NotifyLevel::Mentions, NotifyRule::LargeGroup, 0);
    let chosen = EffectiveLevel::new(NotifyLevel::Named, NotifyRule::UserGroup, NOW_S * 1_000 + 9);
    [
        leveled_group("city", large, 5),
        leveled_group("club", EffectiveLevel::default(), 9),
        leveled_group("town", chosen, 0),
    ]
}

fn leveled() -> Vec<Sample> {
    let read = ReadList {
        request: 31,
        version: Bytes::new(),
        live: false,
        titles: true,
        levels: true,
        personal: false,
        only: Vec::new(),
        partial: false,
        inbox: false,
    };
    let groups = leveled_groups().map(|(group, _)| group).to_vec();
    vec![
        ("read_list_with_levels", read.into()),
        ("list_with_levels", list(groups, None, false)),
    ]
}

fn row_level(group: &ListGroup, row: &ListRow) -> RowLevel {
    let own = group.channel_levels.get(&row.channel).copied();
    own.unwrap_or(RowLevel::new(group.level, 0))
}

pub fn badge_vectors() -> Vec<Json> {
    let vector = |(group, badges): (ListGroup, Vec<u64>)| {
        let row = |(row, badge): (&ListRow, &u64)| {
            let EffectiveLevel { level, rule, .. } = row_level(&group, row).effective;
            json!({"channel": row.channel, "level": level.name(), "rule": rule.name(), "badge": badge.to_string()})
        };
        json!({
            "name": group.group, "hex": hex(&list(vec![group.clone()], None, false).encode()),
            "rows": group.rows.iter().zip(&badges).map(row).collect::<Json>(),
            "badge": badges.iter().sum::<u64>().to_string(),
        })
    };
    leveled_groups().map(vector).to_vec()
}

#[test]
fn a_badge_counts_the_messages_that_the_level_admits_in_visible_rows() {
    for (group, badges) in leveled_groups() {
        let counted = group.rows.iter().map(|row| row_level(&group, row).badge(row));
        assert_eq!(counted.collect::<Vec<_>>(), badges, "{}", group.group);
    }
}

fn titled() -> Vec<Sample> {
    let read = ReadList {
        request: 31,
        version: Bytes::new(),
        live: false,
        titles: true,
        levels: false,
        personal: false,
        only: Vec::new(),
        partial: false,
        inbox: false,
    };
    let mut town = ListGroup::new(named("town"), true, rows());
    town.title = "The Town".to_owned();
    for (row, title) in [(0, "Général ☕"), (2, "Last")] {
        town.channel_titles
            .insert(town.rows[row].channel.clone(), title.to_owned());
    }
    vec![
        ("read_list_with_titles", read.into()),
        ("list_with_titles", list(vec![town], None, false)),
    ]
}

fn named(name: &str) -> GroupId {
    GroupId::new(name).expect("valid")
}

fn requests_and_updates() -> Vec<Sample> {
    let read = |version: &'static [u8]| ReadList {
        request: 31,
        version: Bytes::from_static(version),
        live: false,
        titles: false,
        levels: false,
        personal: false,
        only: Vec::new(),
        partial: false,
        inbox: false,
    };
    let live = ReadList {
        live: true,
        ..read(b"\x01version")
    };
    let mark = |request, news| MarkAllRead {
        request,
        version: Bytes::from_static(b"\x01version"),
        news,
    };
    vec![
        ("read_list", read(b"").into()),
        ("read_list_since", read(b"\x01version").into()),
        ("read_list_and_hear_of_changes", live.into()),
        ("mark_all_read", mark(34, Vec::new()).into()),
        (
            "mark_all_read_after_news",
            mark(1 << 40, vec![(ShardId(101), 1 << 33), (ShardId(102), 7)]).into(),
        ),
        ("list_changed", ListChanged::default().into()),
        ("list_changed_again", ListChanged::default().into()),
        ("list_news", news(news_rows()).into()),
        ("list_news_of_nothing", news(Vec::new()).into()),
        (
            "list_news_of_a_deleted_channel",
            news(vec![RowUpdate::deleted(channel(), Epoch(3))]).into(),
        ),
        ("list_read", read_elsewhere(2, 7).into()),
        ("list_read_far", read_elsewhere(u32::MAX, 1 << 40).into()),
    ]
}

fn news(rows: Vec<RowUpdate>) -> ListNews {
    ListNews {
        group: named("town"),
        now_s: NOW_S,
        shard: ShardId(101),
        index: 1 << 33,
        rows,
        personal: false,
    }
}

fn read_elsewhere(epoch: u32, seq: u64) -> ListRead {
    let position = Position {
        epoch: Epoch(epoch),
        seq: Seq(seq),
    };
    ListRead {
        group: group(),
        channel: channel(),
        read: ReadUpTo {
            position,
            generation: epoch,
        },
        stored: false,
    }
}

fn item(seq: u64, removes: u64, sender: u64) -> UpdateItem {
    UpdateItem {
        seq: Seq(seq),
        removes: Seq(removes),
        sender: UserNumber(sender),
        mentions_all: false,
        uncounted: false,
        named: false,
        more: 0,
    }
}

fn news_rows() -> Vec<RowUpdate> {
    let last = rows().remove(0).last;
    let row = |name: &str, items, last| RowUpdate {
        channel: ChannelId::new(name).expect("valid"),
        epoch: Epoch(1),
        from: Seq(290),
        head: Seq(300),
        oldest: Seq(1),
        items,
        last,
        gone: false,
        busy: false,
    };
    let items = vec![
        item(291, 0, 3),
        UpdateItem {
            mentions_all: true,
            ..item(292, 0, 1 << 40)
        },
        UpdateItem {
            uncounted: true,
            ..item(298, 0, 4)
        },
        item(300, 292, 1 << 40),
    ];
    vec![row("channel-1", items, last), row("channel-17", Vec::new(), None)]
}

fn responses() -> Vec<Sample> {
    let listed = |name: &str, whole, rows| ListGroup::new(named(name), whole, rows);
    let whole = vec![listed("town", true, rows()), listed("crew", true, Vec::new())];
    vec![
        ("list", list(whole, None, false)),
        (
            "list_of_changes",
            list(vec![listed("town", false, rows())], None, true),
        ),
        ("list_without_changes", list(Vec::new(), None, false)),
        (
            "list_of_other_groups",
            list(Vec::new(), Some(&["crew", "town"]), false),
        ),
        ("list_of_no_group", list(Vec::new(), Some(&[]), false)),
    ]
}

fn kept() -> Vec<Sample> {
    let keep = |change| -> Message {
        KeepChannel {
            request: 32,
            group: group(),
            channel: channel(),
            change,
        }
        .into()
    };
    let place = Position {
        epoch: Epoch(2),
        seq: Seq(1 << 33),
    };
    let draft = Bytes::from_static(b"What if");
    let no_draft = KeptDraft {
        request: 33,
        draft: Bytes::new(),
    };
    let read = |request| ReadDraft {
        request,
        group: group(),
        channel: channel(),
    };
    vec![
        ("pin_channel", keep(ChannelPrefsChange::Pin(true))),
        ("unpin_channel", keep(ChannelPrefsChange::Pin(false))),
        ("hide_channel", keep(ChannelPrefsChange::Hide(place))),
        (
            "show_channel",
            keep(ChannelPrefsChange::Hide(Position::default())),
        ),
        ("keep_draft", keep(ChannelPrefsChange::Draft(draft.clone()))),
        ("keep_no_draft", keep(ChannelPrefsChange::Draft(Bytes::new()))),
        ("read_draft", read(33).into()),
        ("read_draft_late", read(1 << 40).into()),
        ("kept_draft", KeptDraft { request: 33, draft }.into()),
        ("no_draft", no_draft.into()),
    ]
}

pub fn channel_names(names: &[ChannelName]) -> Json {
    let name = |(group, channel): &ChannelName| json!({"group": group, "channel": channel});
    names.iter().map(name).collect()
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadList(m) => json!({
            "request": long(m.request), "version": hex(&m.version), "live": m.live, "titles": m.titles, "levels": m.levels,
            "personal": m.personal, "only": channel_names(&m.only), "partial": m.partial, "inbox": m.inbox,
        }),
        Message::ListChanged(m) => json!({"channels": channel_names(&m.channels)}),
        Message::List(m) => {
            let listed = |listed: &ListGroup| {
                let level = Some(listed.level).filter(|level| *level != EffectiveLevel::default());
                json!({
                    "level": level.map_or(0, |level| level.level.number()), "rule": listed.level.rule.number(),
                    "until_ms": long(listed.level.until_ms),
                    "group": listed.group.as_str(), "whole": listed.whole, "title": listed.title,
                    "capped": listed.capped, "peer": listed.peer.as_ref().map_or("", UserId::as_str),
                    "rows": hex(&pack(&listed.rows, &listed.channel_titles, &listed.channel_levels, m.now_s)),
                })
            };
            json!({
                "request": long(m.request), "version": hex(&m.version), "now_s": long(m.now_s), "others": m.others,
                "all": m.all.iter().map(GroupId::as_str).collect::<Vec<_>>(),
                "groups": m.groups.iter().map(listed).collect::<Vec<_>>(), "more": m.more, "truncated": m.truncated,
                "partial": m.partial, "removed": m.removed, "reset": m.reset,
            })
        }
        Message::KeepChannel(m) => {
            let (change, at, draft) = match &m.change {
                ChannelPrefsChange::Pin(true) => (1, Position::default(), Bytes::new()),
                ChannelPrefsChange::Pin(false) => (2, Position::default(), Bytes::new()),
                ChannelPrefsChange::Hide(at) => (3, *at, Bytes::new()),
                ChannelPrefsChange::Draft(draft) => (4, Position::default(), draft.clone()),
            };
            json!({
                "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(), "change": change,
                "epoch": at.epoch.0, "seq": long(at.seq.0), "draft": hex(&draft),
            })
        }
        Message::ReadDraft(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
        }),
        Message::KeptDraft(m) => json!({"request": long(m.request), "draft": hex(&m.draft)}),
        Message::MarkAllRead(m) => {
            let news = m
                .news
                .iter()
                .map(|(shard, index)| json!({"shard": shard.0, "index": long(*index)}));
            json!({
                "request": long(m.request), "version": hex(&m.version), "news": news.collect::<Vec<_>>(),
            })
        }
        Message::ListNews(m) => json!({
            "group": m.group.as_str(), "now_s": long(m.now_s), "shard": m.shard.0, "index": long(m.index),
            "rows": hex(&pack_update(&m.rows, m.now_s, m.personal)), "personal": m.personal,
        }),
        Message::ListRead(m) => json!({
            "group": m.group.as_str(), "channel": m.channel.as_str(), "epoch": m.read.position.epoch.0,
            "seq": long(m.read.position.seq.0), "generation": m.read.generation, "stored": m.stored,
        }),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let list = |rows: &str| {
        let group = vec![(0, text("g")), (2, text(rows))];
        vec![(0, Value::U64(8)), (5, Value::Tables(vec![group]))]
    };
    let listed = |rows: &str| vec![(0, text("g")), (4, text(rows))];
    let keep = |change: u8| {
        vec![
            (0, Value::U64(8)),
            (1, text("g")),
            (2, text("c")),
            (3, Value::U8(change)),
        ]
    };
    let names = |count, channel| {
        Value::Tables(
            (0..count)
                .map(|_| vec![(0, text("g")), (1, text(channel))])
                .collect(),
        )
    };
    let only = |names| vec![(0, Value::U64(8)), (6, names)];
    vec![
        field(
            "read_list_of_too_many_rows",
            58,
            8,
            &only(names(LIST_NAMED_MAX + 1, "c")),
        ),
        field("read_list_of_a_nameless_row", 58, 8, &only(names(1, ""))),
        field("list_changed_in_a_nameless_row", 64, 0, &vec![(0, names(1, ""))]),
        field("list_with_half_a_row", 59, 8, &list("\0\0\x01a\x01")),
        field(
            "list_backwards",
            59,
            8,
            &list("\0\0\x01b\x01\x09\x01\0\0\0\0\0\0\x01a\x01\x09\x01\0\0\0\0"),
        ),
        field(
            "list_read_after_its_end",
            59,
            8,
            &list("\0\0\x01a\x01\x09\x01\0\0\x0b\0"),
        ),
        field("news_within_a_row", 65, 0, &listed("\0\x01a\x01\x09\x03")),
        field(
            "news_after_their_end",
            65,
            0,
            &listed("\0\x01a\x01\x09\x03\x01\x01\x04\x08\0"),
        ),
        field("read_in_no_epoch", 66, 0, &vec![(0, text("g")), (1, text("c"))]),
        field("keep_nothing", 60, 8, &keep(0)),
        field("keep_what_is_unknown", 60, 8, &keep(5)),
    ]
}
