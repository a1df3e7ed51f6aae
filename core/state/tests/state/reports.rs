//! Reports: their records and events, the queues, and their removal with messages, channels and users.

mod evidence;

use throng_protocol::cluster::events::{EventFilter, EventQuery, EventStart, EventSubject, EventsReply};
use throng_protocol::cluster::reports::{OpenReport, QueuePosition, ReportChange, ReportFilter, ReportPage};
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{self, ERASED_NAME};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, Seq, ShardId, Ts, UserNumber};
use throng_protocol::limits::REPORTERS_MAX;
use throng_protocol::model::{Change, FenceKind, GrantClaims, Permissions, ReportReason};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{MessageCommand, ReportCommand};
use throng_state::erasure::Task;
use throng_state::limits::{
    CONGESTED_REPORTS_MIN, CONGESTED_REPORTS_PER_MEMBER_MAX, OPEN_REPORTS_MAX, OPEN_REPORTS_PER_MEMBER_MAX,
};
use throng_state::outbox::Delivery;
use throng_state::query::ReportQuery;
use throng_state::record::{AclEntryRecord, QueuedReportRecord};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, keys, query, recovery};

use crate::changes::{command, modify};
use crate::support::*;

pub const SPAM: ReportChange = ReportChange::Add(ReportReason::Spam);
const MODERATOR: u64 = 9;

/// A channel number and a seq.
type Place = (u64, u64);

fn claims(number: u64) -> GrantClaims {
    let mut claims = message(number, 0, "").claims;
    if [0, MODERATOR].contains(&number) {
        claims.permissions = Permissions::ALL;
    }
    claims
}

pub fn report_command(by: u64, (channel, seq): Place, change: ReportChange) -> ReportCommand {
    ReportCommand {
        channel: ChannelNumber(channel),
        position: at_seq(seq),
        claims: claims(by),
        proposed_ms: NOW,
        change,
        keeps_evidence: true,
        note: Note::default(),
    }
}

fn change(by: u64, place: Place, change: ReportChange) -> Command {
    Command::Message(MessageCommand::Report(report_command(by, place, change)))
}

/// The query for the first report of a group's queue, or without `claims` of the app's.
fn first<'a>(app: &'a AppId, claims: Option<&'a GrantClaims>) -> ReportQuery<'a> {
    static ALL: ReportFilter = ReportFilter {
        reasons: Vec::new(),
        sender: None,
        message: None,
    };
    ReportQuery {
        app,
        claims,
        filter: &ALL,
        after: QueuePosition::default(),
        limit: 1,
    }
}

#[track_caller]
fn report(shard: &mut MapView, by: u64, place: Place) {
    assert_eq!(shard.reply(&recorded(&change(by, place, SPAM))), Reply::Done);
}

/// Appends a message of user 1, which is public if it has no targets.
fn send(shard: &mut MapView, (channel, seq): Place, targets: &[u64]) {
    let mut sent = message(1, seq, "buy now");
    (sent.channel, sent.qualities) = (ChannelNumber(channel), kept(for_users(targets)).boxed());
    appends(shard, &sent);
}

/// A shard with two channels of three messages each.
fn filled() -> MapView {
    let mut shard = message_shard_at(2, 4);
    for place in [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2), (2, 3)] {
        send(&mut shard, place, &[]);
    }
    shard
}

/// Makes channel 2 private, with one member on its list.
fn make_private(shard: &mut MapView, member: u64) {
    let access = Delivery::Access {
        app: app(),
        group: group("g"),
        channel: ChannelNumber(2),
        private: 1,
        badges: Vec::new(),
        version: 1,
        loses: false,
        at_ms: NOW,
    };
    take(shard, access);
    let key = keys::log_acl_entry(ChannelNumber(2), UserNumber(member));
    overwrite(shard, key, &AclEntryRecord { since: 1, at_ms: 0 });
}

fn delete_log(shard: &mut MapView, channel: ChannelNumber) {
    let deletion = Delivery::Delete {
        app: app(),
        group: group("g"),
        channel,
        version: 9,
    };
    take(shard, deletion);
}

/// Fakes entries of both queues that precede all real ones, in a channel without a log.
fn fill_queues(shard: &mut MapView, seqs: std::ops::Range<usize>, by: u64) {
    let (ts, channel, first_reporter) = (Ts(1), ChannelNumber(7), UserNumber(by));
    for seq in seqs.map(|seq| Seq(seq as u64)) {
        for of in [Some(&group("g")), None] {
            let key = keys::queued_report(&app(), of, QueuePosition { ts, channel, seq });
            overwrite(shard, key, &QueuedReportRecord { first_reporter });
        }
    }
}

/// The pages of the group's queue for a user, or of the app's.
fn pages(shard: &MapView, reader: Option<u64>, limit: usize) -> Vec<ReportPage> {
    let (claims, mut pages, mut next) = (reader.map(claims), Vec::new(), Some(QueuePosition::default()));
    while let Some(after) = next {
        let page = query::reports(
            shard,
            ReportQuery {
                after,
                limit,
                ..first(&app(), claims.as_ref())
            },
        );
        let page = page.expect("readable").expect("permitted");
        next = page.next;
        pages.push(page);
    }
    pages
}

fn places(reports: &[OpenReport]) -> Vec<Place> {
    let place = |report: &OpenReport| (report.queued.channel.0, report.position.seq.0);
    reports.iter().map(place).collect()
}

pub fn open(shard: &MapView) -> Vec<OpenReport> {
    pages(shard, None, 100).remove(0).reports
}

/// The number of records in the tables of reports: three per report.
fn stored(shard: &MapView) -> usize {
    let keys = shard.records.keys();
    keys.filter(|key| (0xd0..=0xd7).contains(&key[0])).count()
}

/// The events about reports, each as its type, its user and its reason.
fn events(shard: &MapView) -> Vec<String> {
    let wanted = EventQuery {
        start: EventStart::Time(0),
        filter: EventFilter::default(),
        limit: 100,
        with_messages: true,
    };
    let Ok(EventsReply::Page(page)) = query::events(shard, &app(), &wanted) else {
        panic!("no page");
    };
    let mut events = Vec::new();
    for event in page.events {
        if let EventSubject::Report { message, reason } = event.subject {
            let (user, number) = message.by.expect("a member");
            events.push(format!("{} {user} {number} {reason:?}", event.kind.name()));
        }
    }
    events
}

#[test]
fn a_thousand_reports_of_one_message_yield_one_record_and_twenty_events() {
    let mut shard = filled();
    for by in 101..=1_100 {
        report(&mut shard, by, (1, 2));
        unchanged(&mut shard, &recorded(&change(by, (1, 2), SPAM)), &Reply::Done);
    }
    let expected = (101..=120).map(|by| format!("message.reported user-{by} {by} Some(Spam)"));
    assert_eq!(events(&shard), Vec::from_iter(expected));
    let reports = open(&shard);
    assert_eq!((places(&reports), stored(&shard)), (vec![(1, 2)], 3));
    assert_eq!(reports[0].reporters.len(), REPORTERS_MAX);
    assert_eq!(reports[0].sender, Some((user(1), UserNumber(1))));
    let other = AppId::new("ap").expect("valid");
    let foreign = query::reports(&shard, first(&other, None));
    assert_eq!(foreign.expect("readable"), Ok(ReportPage::default()));
}

#[test]
fn only_a_moderator_lists_and_closes_reports_and_a_later_report_opens_a_new_one() {
    let mut shard = filled();
    report(&mut shard, 2, (1, 1));
    report(&mut shard, 2, (1, 2));
    let listed = query::reports(&shard, first(&app(), Some(&claims(2))));
    assert!(is_refused(
        &listed.expect("readable").expect_err("refused"),
        Code::Forbidden
    ));
    refused(
        &mut shard,
        &change(2, (1, 1), ReportChange::Close),
        Code::Forbidden,
    );
    let close = recorded(&change(MODERATOR, (1, 1), ReportChange::Close));
    assert_eq!(shard.reply(&close), Reply::Done);
    unchanged(&mut shard, &close, &Reply::Done);
    assert_eq!(events(&shard)[2..], ["report.closed user-9 9 None"]);
    report(&mut shard, 2, (1, 1));
    assert_eq!(places(&open(&shard)), [(1, 2), (1, 1)]);
    // A demotion takes effect although the edge still has the old grant.
    take(&mut shard, fence(5, MODERATOR, FenceKind::Rights));
    unchanged(&mut shard, &close, &Reply::GrantStale);
    let listed = query::reports(&shard, first(&app(), Some(&claims(MODERATOR))));
    assert_eq!(listed.expect("readable"), Err(Reply::GrantStale));
}

#[test]
fn only_the_app_lists_the_reports_of_a_direct_chat() {
    let shard = filled();
    let list = |number| {
        let mut by = claims(number);
        by.group = cluster::direct_group([UserNumber(2), UserNumber(MODERATOR)]);
        query::reports(&shard, first(&app(), Some(&by))).expect("readable")
    };
    assert!(is_refused(
        &list(MODERATOR).expect_err("refused"),
        Code::Forbidden
    ));
    assert_eq!(list(0), Ok(ReportPage::default()));
}

#[test]
fn an_invisible_message_gets_the_error_of_a_read_whether_or_not_it_is_reported() {
    let mut shard = filled();
    send(&mut shard, (1, 4), &[2]);
    applies_change(&mut shard, &command(&moderation(50, 1, Change::Recall.into())));
    make_private(&mut shard, 2);
    report(&mut shard, 2, (1, 4));
    report(&mut shard, 2, (2, 1));
    for kind in [SPAM, ReportChange::Close] {
        let missing = shard.reply(&change(MODERATOR, (1, 99), kind));
        assert!(is_refused(&missing, Code::TargetUnknown));
        // Before the log, a message for others, and a change entry.
        for seq in [0, 4, 5] {
            unchanged(&mut shard, &change(MODERATOR, (1, seq), kind), &missing);
        }
        for seq in [1, 2, 99] {
            unchanged(&mut shard, &change(MODERATOR, (2, seq), kind), &Reply::NoAccess);
        }
        refused(&mut shard, &change(MODERATOR, (3, 1), kind), Code::ChannelUnknown);
    }
    refused(&mut shard, &change(2, (1, 1), SPAM), Code::TargetGone);
    unchanged(
        &mut shard,
        &change(MODERATOR, (1, 1), ReportChange::Close),
        &Reply::Done,
    );
}

#[test]
fn hidden_reports_change_no_page_or_cursor_of_a_moderator() {
    let mut shard = filled();
    send(&mut shard, (1, 4), &[2]);
    send(&mut shard, (1, 5), &[2, MODERATOR]);
    make_private(&mut shard, 2);
    let all = [(2, 1), (1, 3), (1, 4), (1, 5), (2, 2), (1, 1), (2, 3)];
    for place in all {
        report(&mut shard, 2, place);
    }
    assert_eq!(places(&pages(&shard, Some(0), 100)[0].reports), all);
    fill_queues(&mut shard, 0..OPEN_REPORTS_MAX - all.len(), 3);
    let visible = pages(&shard, Some(MODERATOR), 1);
    let listed = visible.iter().map(|page| places(&page.reports));
    assert_eq!(Vec::from_iter(listed), [[(1, 3)], [(1, 5)], [(1, 1)]]);
    for page in &visible[..2] {
        assert_eq!(page.next, Some(page.reports[0].queued));
    }
}

#[test]
fn a_member_cannot_fill_the_queue_and_a_full_queue_still_takes_further_reporters() {
    let mut shard = filled();
    fill_queues(&mut shard, 1..OPEN_REPORTS_PER_MEMBER_MAX, 2);
    report(&mut shard, 2, (1, 1));
    refused(&mut shard, &change(2, (1, 2), SPAM), Code::GroupLimit);
    fill_queues(&mut shard, OPEN_REPORTS_PER_MEMBER_MAX..OPEN_REPORTS_MAX - 1, 0);
    report(&mut shard, 0, (1, 2));
    refused(&mut shard, &change(3, (1, 3), SPAM), Code::GroupLimit);
    report(&mut shard, 2, (1, 2));
    assert_eq!(open(&shard)[1].reporters.len(), 2);
    // An app's queue has no bound, so its scan continues on the next page.
    fill_queues(&mut shard, OPEN_REPORTS_MAX..OPEN_REPORTS_MAX + 9, 0);
    let lengths = pages(&shard, None, 100)
        .into_iter()
        .map(|page| page.reports.len());
    assert_eq!(Vec::from_iter(lengths), [0, 2]);
}

#[test]
fn a_congested_queue_admits_only_a_few_reports_per_member() {
    let mut shard = filled();
    fill_queues(&mut shard, 0..CONGESTED_REPORTS_PER_MEMBER_MAX, 2);
    fill_queues(
        &mut shard,
        CONGESTED_REPORTS_PER_MEMBER_MAX..CONGESTED_REPORTS_MIN,
        0,
    );
    refused(&mut shard, &change(2, (1, 1), SPAM), Code::GroupLimit);
    report(&mut shard, 3, (1, 1));
}

#[test]
fn at_version_4_a_report_is_removed_with_its_message_but_survives_an_edit() {
    let mut shard = filled();
    for place in [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2), (2, 3)] {
        report(&mut shard, 2, place);
    }
    for (seq, change) in [(1, Change::Recall), (2, Change::Delete), (3, modify("sorry"))] {
        applies_change(&mut shard, &command(&moderation(50 + seq, seq, change.into())));
    }
    take(
        &mut shard,
        retention_delivery(ChannelNumber(2), last_entries(1), 3),
    );
    run_sweeps(&mut shard, NOW);
    assert_eq!((places(&open(&shard)), stored(&shard)), (vec![(1, 3), (2, 3)], 6));
    refused(&mut shard, &change(2, (2, 1), SPAM), Code::TargetUnknown);
    delete_log(&mut shard, ChannelNumber(2));
    assert_eq!(places(&open(&shard)), [(1, 3)]);
    purge(&mut shard);
    assert_eq!(stored(&shard), 3);
}

#[test]
fn an_erasure_leaves_no_name_or_number_in_reports_or_their_events() {
    const GONE: u64 = 7_654_321;
    let mut shard = filled();
    send(&mut shard, (1, 4), &[GONE, 2]);
    for (by, seq) in [(GONE, 1), (GONE, 2), (2, 2), (2, 4)] {
        report(&mut shard, by, (1, seq));
    }
    shard.reply(&erase(Task::Mark, GONE));
    let before_scrub = events(&shard);
    assert_eq!(
        before_scrub[0],
        format!("message.reported {ERASED_NAME} 0 Some(Spam)")
    );
    assert_eq!(open(&shard)[0].reporters[0].user.as_str(), ERASED_NAME);
    assert_eq!(
        shard.reply(&erase(Task::Scrub, GONE)),
        Reply::Erased { next: None }
    );
    assert_eq!(events(&shard), before_scrub);
    assert_eq!((places(&open(&shard)), stored(&shard)), (vec![(1, 2), (1, 4)], 6));
    assert!(!has_text(&shard, user(GONE).as_str()));
    // Entries keep the numbers of their senders and targets. The tables of events and reports follow them.
    let number = cluster::encode(&UserNumber(GONE));
    for (key, value) in shard.records.iter().filter(|(key, _)| key[0] >= 0xb0) {
        assert!(
            !value.windows(number.len()).any(|part| part == &number[..]),
            "{key:?}"
        );
    }

    // The sender's reports stay as long as the messages do.
    shard.reply(&erase(Task::Scrub, 1));
    assert_eq!(
        open(&shard)[0].sender,
        Some((cluster::erased_user(), UserNumber(1)))
    );
    shard.reply(&Command::Erase(erasure(Task::Scrub, &[1], true)));
    assert_eq!(stored(&shard), 0);
}

#[test]
fn a_recovery_keeps_reports_and_their_reporters_unless_their_log_was_deleted() {
    let [mut meta, mut management] = [Plane::Meta, Plane::Management].map(MapView::new);
    let mut shard = shard_at(Plane::Message, 4);
    meta.run(&bootstrap(1));
    management.run(&create_group("g", 1));
    management.run(&create_channel("g", "c", 1));
    deliver_outbox(&mut management, &mut shard, 9);
    let number = channel_number(&management, "c").expect("it exists");
    send(&mut shard, (number.0, 1), &[]);
    // The management shard was saved before user 2 registered.
    report(&mut shard, 2, (number.0, 1));
    let names = recovery::names(&shard, &[]).expect("readable").items;
    assert!(names.contains(&(app(), user(2), Some(UserNumber(2)))));
    let recover = |mut shard: MapView| {
        let (mut meta, mut management) = (meta.clone(), management.clone());
        let mut shards = [
            (META_SHARD, &mut meta),
            (ShardId(1), &mut management),
            (MESSAGE, &mut shard),
        ];
        crate::rebuild::rebuild(&mut shards);
        (management, shard)
    };
    let (directory, recovered) = recover(shard.clone());
    assert_eq!(
        query::user_number(&directory, &app(), &user(2)).present(),
        UserNumber(2)
    );
    let epoch = query::channel_head(&recovered, number).present().epoch;
    assert_eq!(open(&recovered)[0].position, in_epoch(epoch.0, 1));
    // Management has lost the deletion, so the log starts again.
    delete_log(&mut shard, number);
    assert_eq!(stored(&recover(shard).1), 0);
}
