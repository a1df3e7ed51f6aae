//! The list against hand-written responses and updates.

use super::*;
use crate::frames::listing::{ChannelLevels, LastMessage, RowUpdate, UpdateItem};
use crate::frames::message::{ListGroup, ListNews, ListRead};
use crate::model::ReadUpTo;
use crate::model::ids::{Epoch, Position, Seq, UserNumber};
use crate::model::limits::LIST_NAMED_MAX;
use crate::model::notify::{NotifyLevel, NotifyRule};

pub(super) fn row(name: &str, unread: u64, at_s: u64) -> ListRow {
    ListRow {
        channel: ChannelId::new(name).unwrap(),
        private: false,
        pinned: name == "pinned",
        hidden: name == "hidden",
        draft: false,
        epoch: Epoch(1),
        head: Seq(9),
        oldest: Seq(1),
        unread,
        mentions: unread.min(1),
        read: ReadUpTo::default(),
        last: Some(LastMessage {
            seq: Seq(9),
            at_s,
            gone: false,
            content: None,
        }),
    }
}

pub(super) fn answer(groups: &[(&str, bool, Vec<ListRow>)], all: Option<&[&str]>) -> List {
    let group = |name: &str| GroupId::new(name).unwrap();
    List {
        request: 1,
        version: Bytes::from_static(b"v"),
        now_s: 99,
        others: all.is_some(),
        all: all.into_iter().flatten().map(|name| group(name)).collect(),
        groups: groups
            .iter()
            .map(|(name, whole, rows)| ListGroup::new(group(name), *whole, rows.clone()))
            .collect(),
        more: false,
        truncated: false,
        partial: false,
        removed: Vec::new(),
        reset: false,
    }
}

fn shown(list: &ChannelList) -> String {
    let name = |(group, row): &(&GroupId, &ListRow)| format!("{group}/{} ", row.channel);
    list.visible_rows().iter().map(name).collect()
}

#[test]
fn answers_make_one_list_that_stays_current() {
    let mut list = ChannelList::default();
    assert!(list.next_request().version.is_empty());
    let town = vec![row("a", 1, 5), row("hidden", 2, 8), row("pinned", 0, 1)];
    list.apply(answer(
        &[("town", true, town), ("city", true, vec![row("a", 4, 7)])],
        None,
    ));
    assert_eq!(shown(&list), "town/pinned city/a town/a ");
    assert_eq!(
        (list.unread(), &list.next_request().version[..]),
        ((5, 2), &b"v"[..]),
        "the hidden row does not count"
    );
    let news = ListNews {
        group: GroupId::new("town").unwrap(),
        now_s: 99,
        shard: ShardId(1),
        index: 7,
        rows: Vec::new(),
        personal: false,
    };
    assert_eq!(list.take(&news, UserNumber(1)), ApplyOutcome::Current);
    assert_eq!(list.mark_all_read().news, [(ShardId(1), 7)]);
    // One channel has a new message.
    list.apply(answer(&[("town", false, vec![row("a", 2, 9)])], None));
    assert!(list.mark_all_read().news.is_empty(), "the answer covers them");
    assert_eq!(shown(&list), "town/pinned town/a city/a ");
    // A channel was closed to the user, and the user has left a group.
    list.apply(answer(&[("town", true, vec![row("a", 2, 9)])], Some(&["town"])));
    assert_eq!((shown(&list), list.unread()), ("town/a ".to_owned(), (2, 1)));
    list.apply(answer(&[], Some(&[])));
    assert_eq!(list.rows().count(), 0);
}

fn town() -> GroupId {
    GroupId::new("town").unwrap()
}

/// A response with rows of the group `town`, each given as its name and title.
fn titled(title: &str, whole: bool, rows: &[(&str, &str)]) -> List {
    let plain = rows.iter().map(|(name, _)| row(name, 0, 1)).collect();
    let mut list = answer(&[("town", whole, plain)], None);
    let titles = rows.iter().filter(|(_, title)| !title.is_empty());
    let titles = titles.map(|(name, title)| (ChannelId::new(name).unwrap(), (*title).to_owned()));
    (list.groups[0].title, list.groups[0].channel_titles) = (title.to_owned(), titles.collect());
    list
}

/// The titles of `town` and of its channels `a` and `b`.
fn titles(list: &ChannelList) -> [Option<&str>; 3] {
    let of = |name| list.title(&town(), &ChannelId::new(name).unwrap());
    [list.group_title(&town()), of("a"), of("b")]
}

#[test]
fn titles_follow_their_rows() {
    let mut list = ChannelList::default();
    list.apply(titled("Town", true, &[("a", "A"), ("b", "B")]));
    assert_eq!(titles(&list), [Some("Town"), Some("A"), Some("B")]);
    list.apply(titled("", false, &[("a", "")]));
    assert_eq!(titles(&list), [None, None, Some("B")]);
    list.apply(titled("Town", true, &[("a", "A")]));
    assert_eq!(titles(&list), [Some("Town"), Some("A"), None]);
    list.apply(answer(&[], Some(&[])));
    assert_eq!(titles(&list), [None; 3]);
}

#[test]
fn an_update_keeps_a_title_unless_the_channel_is_replaced() {
    let mut list = ChannelList::default();
    list.apply(titled("Town", true, &[("a", "A"), ("b", "B")]));
    let update = |name, epoch| RowUpdate {
        gone: false,
        ..RowUpdate::deleted(ChannelId::new(name).unwrap(), Epoch(epoch))
    };
    let news = ListNews {
        group: town(),
        now_s: 99,
        shard: ShardId(1),
        index: 7,
        rows: vec![update("a", 1), update("b", 2)],
        personal: false,
    };
    assert_eq!(list.take(&news, UserNumber(1)), ApplyOutcome::Current);
    assert_eq!(titles(&list), [Some("Town"), Some("A"), None]);
}

#[test]
fn titles_and_levels_are_stored_and_a_list_stored_without_them_is_loaded_again() {
    let mut list = ChannelList::default();
    list.apply(titled("Town", true, &[("a", "A")]));
    let mut leveled_list = ChannelList::default();
    leveled_list.apply(leveled());
    let json = serde_json::to_string(&leveled_list).unwrap();
    assert_eq!(serde_json::from_str::<ChannelList>(&json).unwrap().badge(), 3);
    let stored = postcard::to_vec(&leveled_list).unwrap();
    assert_eq!(postcard::from_bytes(&stored), Ok(leveled_list));
    let stored = postcard::to_vec(&list).unwrap();
    assert_eq!(postcard::from_bytes(&stored).as_ref(), Ok(&list));
    // The fields that released builds store.
    let packed = postcard::to_vec(&(&list.version, &list.groups, &list.news)).unwrap();
    let json = serde_json::json!({"version": list.version, "groups": list.groups, "news": list.news});
    let older: [ChannelList; 2] = [
        postcard::from_bytes(&packed).unwrap(),
        serde_json::from_value(json).unwrap(),
    ];
    for mut older in older {
        assert_eq!(shown(&older), "town/a ");
        assert!(older.next_request().version.is_empty());
        // The user has changed groups in the meantime.
        older.apply(answer(&[("city", true, vec![row("a", 0, 1)])], None));
        assert_eq!(
            (shown(&older).as_str(), &older.next_request().version[..]),
            ("city/a ", &b"v"[..])
        );
    }
}

fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).unwrap()
}

/// `town` at `mentions`. Each row has five unread messages and one mention, which in `named` is by name.
fn leveled() -> List {
    let rows = ["a", "hidden", "muted", "named", "other"].map(|name| row(name, 5, 1));
    let mut list = answer(&[("town", true, rows.to_vec())], None);
    let own = |level, named| RowLevel::new(EffectiveLevel::new(level, NotifyRule::UserChannel, 0), named);
    list.groups[0].level = EffectiveLevel::new(NotifyLevel::Mentions, NotifyRule::UserGroup, 0);
    list.groups[0].channel_levels = ChannelLevels::from([
        (channel("muted"), own(NotifyLevel::None, 0)),
        (channel("named"), own(NotifyLevel::Named, 1)),
    ]);
    list
}

/// An update with one message after `from` that mentions everybody.
fn mention_of_all(name: &str, epoch: u32, from: u64) -> ListNews {
    let item = UpdateItem {
        seq: Seq(from + 1),
        sender: UserNumber(2),
        removes: Seq(0),
        uncounted: false,
        mentions_all: true,
        named: false,
        more: 0,
    };
    let update = RowUpdate {
        gone: false,
        from: Seq(from),
        head: item.seq,
        items: vec![item],
        ..RowUpdate::deleted(channel(name), Epoch(epoch))
    };
    ListNews {
        group: town(),
        now_s: 99,
        shard: ShardId(1),
        index: 7,
        rows: vec![update],
        personal: false,
    }
}

#[test]
fn the_badge_is_the_sum_of_the_visible_rows_at_their_levels() {
    let mut list = ChannelList::default();
    list.apply(leveled());
    let badges =
        ["a", "hidden", "muted", "named", "unknown"].map(|name| list.channel_badge(&town(), &channel(name)));
    assert_eq!((badges, list.badge()), ([1, 0, 0, 1, 0], 3));
    assert_eq!(
        list.level(&town(), &channel("muted")).rule,
        NotifyRule::UserChannel
    );
    // All settings were removed.
    list.apply(answer(&[("town", true, vec![row("muted", 5, 1)])], None));
    assert_eq!(list.badge(), 5);
}

#[test]
fn a_row_that_an_update_creates_has_the_level_of_its_group() {
    let mut list = ChannelList::default();
    list.apply(leveled());
    for name in ["new", "muted"] {
        assert_eq!(
            list.take(&mention_of_all(name, 2, 0), UserNumber(1)),
            ApplyOutcome::Current
        );
        assert_eq!(list.level(&town(), &channel(name)).rule, NotifyRule::UserGroup);
        assert_eq!(list.channel_badge(&town(), &channel(name)), 1);
    }
}

#[test]
fn a_mention_by_name_that_was_read_elsewhere_does_not_count_again() {
    let mut list = ChannelList::default();
    list.apply(leveled());
    let position = Position {
        epoch: Epoch(1),
        seq: Seq(9),
    };
    list.has_read(&ListRead {
        group: town(),
        channel: channel("named"),
        read: ReadUpTo {
            position,
            generation: 0,
        },
        stored: false,
    });
    list.take(&mention_of_all("named", 1, 9), UserNumber(1));
    assert_eq!(list.get(&town(), &channel("named")).unwrap().mentions, 1);
    assert_eq!(list.channel_badge(&town(), &channel("named")), 0);
}

#[test]
fn a_position_before_the_first_message_has_no_epoch_as_in_a_response() {
    let mut empty = row("a", 0, 1);
    (empty.head, empty.last) = (Seq(0), None);
    let mut list = ChannelList::default();
    list.apply(answer(&[("town", true, vec![empty.clone()])], None));
    let position = Position {
        epoch: Epoch(1),
        seq: Seq(0),
    };
    list.has_read(&ListRead {
        group: town(),
        channel: channel("a"),
        read: ReadUpTo {
            position,
            generation: 1,
        },
        stored: true,
    });
    empty.read.generation = 1;
    assert_eq!(list.get(&town(), &channel("a")), Some(&empty));
}

#[test]
fn a_request_names_the_changed_rows_unless_one_is_unknown_or_they_are_too_many() {
    let names: Vec<String> = (0..=LIST_NAMED_MAX)
        .map(|number| format!("c{number:02}"))
        .collect();
    let mut list = ChannelList::default();
    let rows = names.iter().map(|name| row(name, 0, 1)).collect();
    list.apply(answer(&[("town", true, rows)], None));
    let request = |names: &[String]| {
        let mut refresh = Refresh::default();
        for name in names.iter().chain(names) {
            refresh.add_row((town(), channel(name)));
        }
        let request = list.request(&refresh)?;
        Some((
            request.only.len(),
            request.version.len(),
            request.live && request.personal,
        ))
    };
    assert_eq!(request(&[]), None);
    assert_eq!(request(&names[1..]), Some((LIST_NAMED_MAX, 0, false)));
    assert_eq!(request(&names), Some((0, 1, true)));
    assert_eq!(request(&["unknown".to_owned()]), Some((0, 1, true)));
    assert!(
        !list.next_live_request().personal,
        "its callers pass no `Refresh`"
    );
}

#[test]
fn a_row_response_keeps_the_version_the_indexes_and_the_truncation() {
    let mut list = ChannelList::default();
    let mut first = titled("Town", true, &[("a", "A")]);
    first.truncated = true;
    list.apply(first);
    list.take(&mention_of_all("a", 1, 9), UserNumber(1));
    let mark = list.mark_all_read();
    let mut rows = titled("Town", false, &[("a", "New")]);
    rows.version = Bytes::new();
    list.apply_rows(rows);
    assert_eq!((list.mark_all_read(), list.is_truncated()), (mark, true));
    assert_eq!((titles(&list)[1], list.unread()), (Some("New"), (0, 0)));
    list.apply(answer(&[], None));
    assert!(!list.is_truncated());
}

#[test]
fn personal_updates_leave_the_stored_encoding_unchanged() {
    let stored = |personal| {
        let mut list = ChannelList::default();
        list.apply(leveled());
        let mut news = mention_of_all("a", 1, 9);
        news.personal = personal;
        list.take(&news, UserNumber(1));
        postcard::to_vec(&list).unwrap()
    };
    assert_eq!(stored(true), stored(false));
}

/// A partial response in which no group is current.
fn partial(groups: &[(&str, bool, Vec<ListRow>)]) -> List {
    List {
        partial: true,
        ..answer(groups, None)
    }
}

#[test]
fn a_placeholder_keeps_the_row_with_its_title_and_level() {
    for whole in [false, true] {
        let mut list = ChannelList::default();
        let mut first = leveled();
        first.groups[0]
            .channel_titles
            .insert(channel("a"), "A".to_owned());
        list.apply(first.clone());
        let complete = list.clone();
        let names = ["a", "hidden", "muted", "named", "new", "other"].map(channel);
        list.apply(partial(&[(
            "town",
            whole,
            names.clone().map(ListRow::placeholder).to_vec(),
        )]));
        assert!(list.is_partial() && names.iter().all(|name| list.is_stale(&town(), name)));
        assert!(
            list.rows()
                .filter(|(_, row)| !row.is_placeholder())
                .eq(complete.rows())
        );
        assert_eq!(
            (list.badge(), titles(&list)),
            (complete.badge(), titles(&complete))
        );

        let mut refresh = Refresh::default();
        list.apply_update(&mention_of_all("a", 1, 9), UserNumber(1), &mut refresh);
        list.apply_update(&mention_of_all("new", 1, 9), UserNumber(1), &mut refresh);
        refresh.add_row((town(), channel("a")));
        assert_eq!(list.get(&town(), &channel("a")).unwrap().unread, 6);
        assert_eq!(list.request(&refresh), None, "the edge could not answer it");

        list.apply(first);
        assert!(!list.is_partial() && !names.iter().any(|name| list.is_stale(&town(), name)));
        assert!(list.rows().eq(complete.rows()));
    }
}

#[test]
fn a_partial_list_removes_no_group_and_no_unconfirmed_row() {
    let mut list = ChannelList::default();
    let city = GroupId::new("city").unwrap();
    assert!(!list.next_request().partial, "it is opt-in");
    list.apply(answer(
        &[
            ("town", true, vec![row("a", 1, 5)]),
            ("city", true, vec![row("a", 4, 7)]),
        ],
        None,
    ));
    list.take(&mention_of_all("new", 1, 0), UserNumber(1));
    // As in a list that an older release has stored.
    list.details = None;
    list.apply(List {
        all: vec![city.clone()],
        ..partial(&[])
    });
    assert_eq!(shown(&list), "city/a town/a town/new ");
    assert!(list.is_stale(&town(), &channel("a")) && !list.is_stale(&city, &channel("a")));
    list.apply(answer(&[], Some(&["city"])));
    assert_eq!(shown(&list), "city/a ");
}

/// Adds a direct chat with Bob to a response.
fn with_chat(name: &str, mut response: List) -> List {
    response.groups.push(ListGroup {
        capped: true,
        peer: UserId::new("bob").ok(),
        ..ListGroup::new(GroupId::new(name).unwrap(), true, vec![row("chat", 1, 5)])
    });
    response
}

#[test]
fn a_stored_capped_group_is_removed_only_by_name_or_by_a_reset() {
    let [one, town] = ["one", "town"].map(|name| GroupId::new(name).unwrap());
    let mut list = ChannelList::default();
    list.apply(with_chat(
        "one",
        answer(&[("town", true, vec![row("a", 0, 1)])], None),
    ));
    let mut list: ChannelList = postcard::from_bytes(&postcard::to_vec(&list).unwrap()).unwrap();
    list.apply(with_chat("two", answer(&[], Some(&["town"]))));
    assert_eq!(shown(&list), "one/chat two/chat town/a ");
    assert_eq!(list.peer(&one).map(UserId::as_str), Some("bob"));
    list.apply(List {
        removed: vec![one.clone(), town],
        ..answer(&[], None)
    });
    assert_eq!(
        (shown(&list).as_str(), list.peer(&one)),
        ("two/chat town/a ", None)
    );
    list.apply(List {
        reset: true,
        ..with_chat("three", answer(&[], None))
    });
    assert_eq!(shown(&list), "three/chat town/a ");
}

#[test]
fn capped_groups_are_stale_only_while_their_changes_are_unknown() {
    let mut list = ChannelList::default();
    list.apply(with_chat("one", answer(&[], None)));
    let chat = ChannelId::new("chat").unwrap();
    for (partial, others, is_stale) in [(true, true, false), (true, false, true), (false, false, false)] {
        list.apply(List {
            partial,
            others,
            ..with_chat("two", answer(&[], None))
        });
        let stale = ["one", "two"].map(|name| list.is_stale(&GroupId::new(name).unwrap(), &chat));
        assert_eq!(stale, [is_stale, false]);
    }
}
