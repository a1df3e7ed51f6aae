//! The table's bounds and schedule, and the rule for one notification.

use futures_util::future::BoxFuture;
use throng_protocol::cluster::push::{Candidate, Exclusion, ReadState, Recipient, ThreadAudience};
use throng_protocol::device::Device;
use throng_protocol::ids::{AppId, ChannelNumber, Seq, Ts, UserNumber};
use throng_protocol::notify::UserSettings;

use super::*;
use crate::Withdrawal::{self, Read, Removed};
use crate::{Failure, Options, Provider, ProviderEntry, Verdict, fixtures};

fn push(kind: RoundKind, user: u64, channel: u64) -> Push {
    let mut push = fixtures::push("token", "secret", "secret");
    push.target.number = UserNumber(user);
    let notification = Arc::make_mut(&mut push.notification);
    notification.kind = kind;
    notification.message.as_mut().unwrap().channel_number = ChannelNumber(channel);
    push
}

fn accept(table: &mut Table, pushes: &[Push], now_ms: u64) {
    table.begin_send(0, pushes);
    table.end_send(0, pushes, &vec![Verdict::Accepted; pushes.len()], now_ms);
}

fn due(table: &mut Table, kind: RoundKind, now_ms: u64) -> Vec<u64> {
    let due = table.due(kind, |_| true, now_ms);
    due.iter().map(|shown| shown.target.number.0).collect()
}

#[test]
fn checks_start_with_the_acceptance_slow_down_and_end() {
    let mut table = Table::default();
    let kind = RoundKind::Named;
    table.begin_send(0, &[push(kind, 1, 1)]);
    accept(&mut table, &[push(kind, 2, 1)], 0);
    assert!(table.due(kind, |_| false, TRACKED_INTERVAL_MS_MIN).is_empty());
    let mut seconds = Vec::new();
    for second in 0..=TRACKED_AGE_MS_MAX / 1_000 + 1 {
        let due = due(&mut table, kind, second * 1_000);
        assert!(!due.contains(&1));
        seconds.extend(due.contains(&2).then_some(second));
    }
    assert_eq!(seconds[..3], [2, 4, 6]);
    assert!(
        seconds
            .windows(2)
            .all(|pair| pair[1] - pair[0] <= (pair[0] / 20 + 1).clamp(2, 60))
    );
    assert!(seconds.len() < 450, "{}", seconds.len());
    assert!(table.tickets.is_empty() && table.entries[&kind].is_empty());
}

#[test]
fn a_large_round_displaces_neither_entries_nor_checks_of_another_kind() {
    let mut table = Table::default();
    accept(&mut table, &[push(RoundKind::Named, 0, 1)], 0);
    let crowd = (1..=TRACKED_MAX as u64 + 7).map(|user| push(RoundKind::Wide, user, 1));
    accept(&mut table, &crowd.collect::<Vec<_>>(), 0);
    assert_eq!(table.tickets.len(), TRACKED_MAX + 1);
    let first = due(&mut table, RoundKind::Wide, 2_000);
    assert_eq!((first[0], first.len()), (8, TRACKED_CHECKS_PER_TICK));
    assert_eq!(due(&mut table, RoundKind::Named, 2_000), [0]);
    let second = due(&mut table, RoundKind::Wide, 4_000);
    assert!(second.iter().all(|user| !first.contains(user)), "none starves");
}

#[test]
fn a_new_notification_overtakes_old_ones_within_the_bound_of_channels() {
    let mut table = Table::default();
    let kind = RoundKind::Named;
    let count = TRACKED_CHANNELS_PER_TICK as u64;
    let old: Vec<Push> = (1..=count).map(|number| push(kind, number, number)).collect();
    accept(&mut table, &old, 0);
    due(&mut table, kind, 3_600_000);
    accept(&mut table, &[push(kind, 0, 0)], 3_657_000);
    assert_eq!(due(&mut table, kind, 3_660_000), Vec::from_iter(0..count));
    assert_eq!(due(&mut table, kind, 3_661_000), [count]);
}

#[test]
fn a_newer_push_cancels_a_withdrawal_or_waits_for_it() {
    let mut table = Table::default();
    let pushes = [push(RoundKind::Named, 1, 1)];
    accept(&mut table, &pushes, 0);
    let old = table.due(RoundKind::Named, |_| true, 2_000).remove(0);
    accept(&mut table, &[push(RoundKind::Wide, 1, 1)], 2_000);
    assert!(!table.begin_withdrawal(&old) && !table.has_conflict(0, &pushes));
    table.remove(old.ticket);

    let new = table.due(RoundKind::Wide, |_| true, 4_000).remove(0);
    assert!(table.begin_withdrawal(&new) && table.has_conflict(0, &pushes));
    assert!(!table.has_conflict(1, &pushes) && !table.has_conflict(0, &[push(RoundKind::Named, 2, 1)]));
    table.end_withdrawals(0, &[new.ticket], &[]);
    assert!(!table.has_conflict(0, &pushes) && table.begin_withdrawal(&new));
    table.end_withdrawals(0, &[new.ticket], &[Verdict::Accepted]);
    assert!(!table.begin_withdrawal(&new) && table.tickets.is_empty());
}

#[test]
fn a_notification_stays_known_until_a_later_push_or_its_withdrawal_is_accepted() {
    let mut table = Table::default();
    let kind = RoundKind::Named;
    let pushes = [push(kind, 1, 1)];
    let failed = [Verdict::Failed(Failure::new("503"))];
    accept(&mut table, &pushes, 0);
    let shown = table.due(kind, |_| true, 2_000).remove(0);
    table.begin_send(0, &pushes);
    assert!(!table.begin_withdrawal(&shown), "it could overwrite the push");
    table.end_send(0, &pushes, &failed, 2_000);
    let mut attempts = Vec::new();
    for second in 2..TRACKED_AGE_MS_MAX / 1_000 {
        for shown in table.due(kind, |_| true, second * 1_000) {
            assert!(table.begin_withdrawal(&shown));
            table.end_withdrawals(0, &[shown.ticket], &failed);
            attempts.push(second);
        }
    }
    assert_eq!(attempts[..4], [4, 8, 16, 32]);
    assert_eq!(attempts.len(), 1 + usize::from(WITHDRAWAL_RETRIES_MAX));
}

/// A service that withdraws for these reasons.
#[derive(Debug)]
struct Service(&'static [Withdrawal]);

impl Provider for Service {
    fn send<'a>(&'a self, _: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        unreachable!("a check sends nothing")
    }

    fn withdraws(&self, reason: Withdrawal) -> bool {
        self.0.contains(&reason)
    }
}

/// The state at a check of the message 42, which has the Raft log index 420.
struct Case {
    reasons: &'static [Withdrawal],
    more: u32,
    covers_more: bool,
    exists: bool,
    is_recalled: bool,
    device: Device,
    seen: ReadState,
    thread: Option<ThreadAudience>,
}

fn check(change: impl FnOnce(&mut Case)) -> CheckResult {
    let mut table = Table::default();
    let mut push = push(RoundKind::Named, 2, 1);
    let mut case = Case {
        reasons: &[Read, Removed],
        more: 0,
        covers_more: true,
        exists: true,
        is_recalled: false,
        device: push.registration.clone(),
        seen: ReadState::default(),
        thread: None,
    };
    change(&mut case);
    let notification = Arc::make_mut(&mut push.notification);
    notification.more = case.more;
    notification.more_channels = case.more.min(1);
    notification.message.as_mut().unwrap().covers_more = case.covers_more;
    accept(&mut table, &[push.clone()], 0);
    let shown = table.due(RoundKind::Named, |_| true, 2_000).remove(0);
    let sender = push.notification.message.as_ref().unwrap().sender.clone();
    assert!(!format!("{table:?}").contains("secret") && shown.message().sender != sender);
    let entry = ProviderEntry {
        app: AppId::new("demo").unwrap(),
        name: "test".to_owned(),
        badges: false,
        options: Options::default(),
        provider: Arc::new(Service(case.reasons)),
    };
    let message = Candidate {
        seq: Seq(42),
        index: 420,
        ts: Ts::from_millis(0),
        sender,
        sender_number: UserNumber(1),
        content_type: String::new(),
        text: "secret".to_owned(),
        mentions: Vec::new(),
        as_of: 0,
        targets: Vec::new(),
        excluded: case.is_recalled.then_some(Exclusion::Removed),
        named_only: case.thread.is_some(),
        attachment: None,
        thread: case.thread.map(Box::new),
        announced: None,
    };
    let recipient = Recipient {
        number: push.target.number,
        active: true,
        devices: vec![(push.target.device, case.device, 1)],
        settings: UserSettings::default(),
        local: None,
        channels: Vec::new(),
    };
    shown.check(&entry, case.exists.then_some(&message), (&recipient, &case.seen))
}

fn withdrawal(change: impl FnOnce(&mut Case)) -> Arc<Notification> {
    match check(change) {
        CheckResult::Obsolete(push) => push.notification,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_way_of_reading_or_removing_withdraws_from_its_boundary_on() {
    let reason = |change: fn(&mut Case)| withdrawal(change).withdrawal.unwrap();
    assert_eq!(reason(|case| case.seen.read = Seq(42)), Read);
    assert_eq!(reason(|case| case.seen.read_index = 420), Read);
    assert_eq!(reason(|case| case.seen.hidden_through = Seq(42)), Read);
    assert_eq!(reason(|case| case.seen.hidden = vec![Seq(42)]), Read);
    assert_eq!(reason(|case| case.is_recalled = true), Removed);
    assert_eq!(reason(|case| case.exists = false), Removed);
    let before = ReadState {
        read: Seq(41),
        read_index: 419,
        hidden_through: Seq(41),
        hidden: vec![Seq(43)],
    };
    assert_eq!(check(|case| case.seen = before), CheckResult::Valid);
}

#[test]
fn a_reply_is_withdrawn_when_its_thread_is_read_and_not_its_channel() {
    let mut thread = ThreadAudience::default();
    let channel_read = |case: &mut Case| (case.thread, case.seen.read) = (Some(thread.clone()), Seq(43));
    assert_eq!(check(channel_read), CheckResult::Valid);
    thread.readers.push(push(RoundKind::Named, 2, 1).user);
    assert_eq!(
        withdrawal(|case| case.thread = Some(thread)).withdrawal,
        Some(Read)
    );
}

#[test]
fn a_notification_that_may_stand_for_unread_messages_is_not_withdrawn_as_read() {
    let read = |case: &mut Case| (case.more, case.seen.read) = (3, Seq(42));
    assert_eq!(withdrawal(read).more, 0);
    let elsewhere = |case: &mut Case| (case.more, case.seen.read, case.covers_more) = (3, Seq(42), false);
    assert_eq!(check(elsewhere), CheckResult::Final);
    let hidden = |case: &mut Case| (case.more, case.seen.hidden) = (3, vec![Seq(42)]);
    assert_eq!(check(hidden), CheckResult::Final);
}

#[test]
fn a_recall_does_not_show_a_read_notification_anew() {
    let both =
        |case: &mut Case| (case.reasons, case.seen.read, case.is_recalled) = (&[Removed], Seq(42), true);
    assert_eq!(check(both), CheckResult::Final);
}

#[test]
fn a_device_with_another_token_or_provider_gets_no_withdrawal() {
    for device in [
        Device::new("test", "other"),
        Device::new("other", "token"),
        Device::default(),
    ] {
        assert_eq!(
            check(|case| (case.exists, case.device) = (false, device)),
            CheckResult::Final
        );
    }
}

#[test]
fn a_replacement_is_neutral_localized_and_counts_the_further_messages() {
    let english = withdrawal(|case| (case.is_recalled, case.more) = (true, 3));
    assert_eq!(english.body, "This message was removed\n3 more");
    assert!(!format!("{english:?}").contains("secret"));
    let chinese = withdrawal(|case| (case.exists, case.device.language) = (false, "zh-TW".to_owned()));
    assert_eq!(
        [&chinese.title, &chinese.body],
        ["訊息已刪除", "此訊息已被收回或刪除"]
    );
}
