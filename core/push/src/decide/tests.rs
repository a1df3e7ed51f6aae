//! The selection, the decision and the payload together, from messages to notifications.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use throng_protocol::cluster::push::{
    AddedMention, AudiencePage, ChannelMessages, Exclusion, ThreadAudience,
};
use throng_protocol::device::Device;
use throng_protocol::ids::{AppId, ChannelId, Epoch, RoleId, ShardId, UserId};
use throng_protocol::model::AttachmentKind;
use throng_protocol::notify::{LocalTime, NotifySetting, QuietHours, UserSettings};
use throng_protocol::push::{MESSAGE_AGE_MS_MAX, RoundKey};

use super::*;
use crate::limits::{ROUND_BYTES_MAX, ROUND_CHANNELS_MAX};
use crate::payload::{Composer, Sources};
use crate::select::Filter;

const NOW_MS: u64 = 100 * MESSAGE_AGE_MS_MAX;
const START_MS: u64 = NOW_MS - 1_000_000;
const ANN: UserNumber = UserNumber(1);

fn user(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

fn role(name: &str) -> Audience {
    Audience::Role(RoleId::new(name).unwrap())
}

fn ann() -> Audience {
    Audience::User(user("ann"))
}

/// A message from bob.
fn message(seq: u64) -> Candidate {
    Candidate {
        seq: Seq(seq),
        index: 10 * seq,
        ts: Ts::from_millis(START_MS + seq),
        sender: user("bob"),
        sender_number: UserNumber(2),
        content_type: "text/plain".to_owned(),
        text: format!("text {seq}"),
        mentions: Vec::new(),
        as_of: 10,
        targets: Vec::new(),
        excluded: None,
        named_only: false,
        attachment: None,
        announced: None,
        thread: None,
    }
}

/// A message with mentions, each with the entry that added it.
fn mentioning(seq: u64, mentions: &[(Audience, u64)]) -> Candidate {
    let added = |(audience, by): &(Audience, u64)| AddedMention {
        audience: audience.clone(),
        seq: Seq(*by),
        ts: message(*by).ts,
    };
    Candidate {
        mentions: mentions.iter().map(added).collect(),
        ..message(seq)
    }
}

fn found(channel: u64, messages: Vec<Candidate>) -> ChannelMessages {
    ChannelMessages {
        channel: ChannelId::new(&format!("c{channel}")).unwrap(),
        epoch: Epoch(1),
        messages,
        next: None,
    }
}

/// A round for ann, who is a moderator.
struct Case {
    /// By channel, ascending.
    logs: Vec<Vec<Candidate>>,
    after: u64,
    policy: PushPolicy,
    senders: Vec<AudienceMember>,
    member: AudienceMember,
    recipient: Recipient,
    now_ms: u64,
}

impl Case {
    fn of(messages: impl IntoIterator<Item = Candidate>) -> Self {
        Self {
            logs: vec![messages.into_iter().collect()],
            after: 0,
            policy: PushPolicy::default(),
            senders: Vec::new(),
            member: AudienceMember {
                user: user("ann"),
                number: ANN,
                since: 1,
                held: vec![(role("moderator"), 5)],
                access_ms: vec![Some(1); 3],
            },
            recipient: Recipient {
                number: ANN,
                active: false,
                devices: Vec::new(),
                settings: UserSettings::default(),
                local: None,
                channels: vec![ReadState::default(); 3],
            },
            now_ms: NOW_MS,
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn select(&self, kind: RoundKind) -> Selection {
        let mut selection = Selection::new(kind);
        let filter = Filter {
            policy: &self.policy,
            senders: &self.senders,
            now_ms: NOW_MS,
        };
        let span = Span {
            shard: ShardId(101),
            after: Seq(self.after),
            through: Seq(100_000),
        };
        for (channel, log) in (0..).zip(&self.logs) {
            let newest_first = log.iter().rev().cloned().collect();
            selection.offer(
                (ChannelNumber(channel), span),
                found(channel, newest_first),
                &filter,
            );
        }
        selection
    }

    fn decide(&self, selection: &Selection) -> Decision {
        let rules = Rules {
            group: &GroupId::new("g").unwrap(),
            defaults: &GroupDefaults::default(),
            app_default: None,
            now_ms: self.now_ms,
        };
        Decider::new(selection, &self.policy, rules).decide(&self.member, &self.recipient)
    }

    fn notices(&self, kind: RoundKind) -> Vec<Notice> {
        match self.decide(&self.select(kind)) {
            Decision::Notify(notices) => notices,
            _ => Vec::new(),
        }
    }

    /// The kinds of the rounds that notify, each with whether it is a mention.
    fn rounds(&self) -> Vec<(RoundKind, bool)> {
        let of_kind = |kind| Some((kind, self.notices(kind).first()?.mention));
        RoundKind::ALL.into_iter().filter_map(of_kind).collect()
    }
}

#[test]
fn a_message_belongs_to_the_first_kind_that_applies() {
    use RoundKind::{Named, Ordinary, Wide};
    let case = |audiences: &[Audience]| {
        let mentions: Vec<_> = audiences.iter().map(|audience| (audience.clone(), 1)).collect();
        Case::of([mentioning(1, &mentions)])
    };
    assert_eq!(case(&[]).rounds(), [(Ordinary, false)]);
    assert_eq!(
        case(&[Audience::User(user("cy")), role("admin")]).rounds(),
        [(Ordinary, false)]
    );
    assert_eq!(case(&[role("moderator")]).rounds(), [(Wide, true)]);
    assert_eq!(case(&[Audience::Everybody, ann()]).rounds(), [(Named, true)]);
    let both = case(&[Audience::Everybody, role("moderator")]);
    assert_eq!(both.notices(Wide)[0].more, 0);

    let later_role = case(&[role("moderator")]).with(|case| case.member.held[0].1 = 11);
    assert_eq!(later_role.rounds(), [(Ordinary, false)]);
    let later_member = case(&[Audience::Everybody]).with(|case| case.member.since = 11);
    assert_eq!(later_member.rounds(), [(Wide, true)], "joined before the message");
    let unknown_join = later_member.with(|case| case.member.access_ms[0] = Some(0));
    assert_eq!(unknown_join.rounds(), [(Wide, false)]);
    let targeted = |audiences, target| case(audiences).with(|case| case.logs[0][0].targets = vec![target]);
    assert_eq!(targeted(&[], ANN).rounds(), [(Named, false)]);
    assert_eq!(targeted(&[Audience::Everybody], ANN).rounds(), [(Named, true)]);
    assert_eq!(targeted(&[Audience::Everybody], UserNumber(0)).rounds(), []);
}

#[test]
fn a_reply_notifies_followers_at_the_level_mentions_until_they_read_its_thread() {
    use RoundKind::{Named, Ordinary, Wide};
    let reply = |mentions: &[(Audience, u64)], level, change: fn(&mut ThreadAudience)| {
        let mut thread = ThreadAudience::default();
        change(&mut thread);
        let mut case = Case::of([Candidate {
            named_only: true,
            thread: Some(Box::new(thread)),
            ..mentioning(1, mentions)
        }]);
        case.recipient.settings.global = Some(NotifySetting::from(level));
        case.recipient.channels[0].read = Seq(9);
        case.rounds()
    };
    let follows = |thread: &mut ThreadAudience| thread.followers.push(user("ann"));
    let everybody = [(Audience::Everybody, 1)];
    assert_eq!(reply(&[], NotifyLevel::All, |_| {}), []);
    assert_eq!(reply(&[], NotifyLevel::Mentions, follows), [(Named, false)]);
    assert_eq!(reply(&[], NotifyLevel::Named, follows), []);
    assert_eq!(
        reply(&[], NotifyLevel::All, |thread| thread.is_direct = true),
        [(Ordinary, false)]
    );
    assert_eq!(reply(&everybody, NotifyLevel::Mentions, |_| {}), [(Wide, true)]);
    assert_eq!(reply(&everybody, NotifyLevel::Mentions, follows), [(Named, true)]);
    assert_eq!(
        reply(&everybody, NotifyLevel::All, |thread| thread
            .readers
            .push(user("ann"))),
        []
    );
}

#[test]
fn an_edit_notifies_only_newly_mentioned_users() {
    let edited =
        |mentions: &[(Audience, u64)]| Case::of([mentioning(1, mentions)]).with(|case| case.after = 4);
    assert_eq!(edited(&[(ann(), 5)]).rounds(), [(RoundKind::Named, true)]);
    assert_eq!(
        edited(&[(Audience::Everybody, 5)]).rounds(),
        [(RoundKind::Wide, true)]
    );
    assert_eq!(edited(&[(ann(), 1), (Audience::Everybody, 5)]).rounds(), []);
    assert_eq!(
        edited(&[(role("moderator"), 1), (Audience::Everybody, 5)]).rounds(),
        []
    );
    assert_eq!(edited(&[(Audience::User(user("cy")), 5)]).rounds(), []);

    let old = edited(&[(ann(), 5)]).with(|case| case.logs[0][0].ts = Ts::from_millis(2));
    assert_eq!(old.notices(RoundKind::Named)[0].due_ms, START_MS + 5);
    let twice = Case::of([mentioning(1, &[(ann(), 5)]), mentioning(1, &[(ann(), 5)])]);
    assert_eq!(twice.notices(RoundKind::Named)[0].more, 0);
}

#[test]
fn a_block_stops_only_the_messages_that_address_the_user() {
    use RoundKind::{Named, Ordinary, Wide};
    // Ann has blocked bob.
    let decide = |messages: Vec<Candidate>, kind: RoundKind, direct: bool| {
        let case = Case::of(messages);
        let selection = case.select(kind);
        let rules = Rules {
            group: &GroupId::new("g").unwrap(),
            defaults: &GroupDefaults {
                direct,
                ..GroupDefaults::default()
            },
            app_default: None,
            now_ms: NOW_MS,
        };
        let mut decider = Decider::new(&selection, &case.policy, rules);
        let possible = decider.possible_blocks(&case.member).into_iter();
        decider.set_blocks(possible.filter(|pair| pair.blocked == UserNumber(2)).collect());
        match decider.decide(&case.member, &case.recipient) {
            Decision::Notify(notices) => Ok((notices[0].seq.0, notices[0].more)),
            other => Err(other),
        }
    };
    let blocked = Err(Decision::Skip(Skip::Blocked));
    let targeted = Candidate {
        targets: vec![ANN],
        ..message(1)
    };
    assert_eq!(decide(vec![targeted], Named, false), blocked);
    assert_eq!(decide(vec![mentioning(1, &[(ann(), 1)])], Named, false), blocked);
    assert_eq!(decide(vec![message(1)], Ordinary, true), blocked);
    assert_eq!(decide(vec![message(1)], Ordinary, false), Ok((1, 0)));
    let to_all = mentioning(1, &[(Audience::Everybody, 1)]);
    assert_eq!(decide(vec![to_all], Wide, false), Ok((1, 0)));

    let of_another = Candidate {
        sender_number: UserNumber(3),
        ..mentioning(1, &[(ann(), 1)])
    };
    let both = vec![of_another, mentioning(2, &[(ann(), 2)])];
    assert_eq!(decide(both, Named, false), Ok((1, 0)));
}

#[test]
fn a_reply_that_is_only_in_its_thread_notifies_only_the_users_whom_it_names() {
    let decide = |mut reply: Candidate, kind| {
        reply.named_only = true;
        let case = Case::of([reply]);
        case.decide(&case.select(kind))
    };
    let named = decide(mentioning(1, &[(ann(), 1)]), RoundKind::Named);
    assert!(matches!(named, Decision::Notify(_)));
    assert_eq!(
        decide(message(1), RoundKind::Ordinary),
        Decision::Skip(Skip::Uncounted)
    );
}

#[test]
fn each_rule_skips_up_to_its_boundary() {
    let skip = |change: fn(&mut Case)| {
        let case = Case::of([mentioning(3, &[(ann(), 3)])]).with(change);
        match case.decide(&case.select(RoundKind::Named)) {
            Decision::Skip(skip) => Some(skip),
            Decision::Defer(_) => Some(Skip::Active),
            Decision::Notify(_) => None,
            Decision::NotDue => panic!("the message is due"),
        }
    };
    const AT_MS: u64 = START_MS + 3;
    assert_eq!(skip(|case| case.now_ms = AT_MS + MESSAGE_AGE_MS_MAX), None);
    assert_eq!(
        skip(|case| case.now_ms = AT_MS + MESSAGE_AGE_MS_MAX + 1),
        Some(Skip::Expired)
    );
    assert_eq!(skip(|case| case.member.access_ms[0] = None), Some(Skip::NoAccess));
    assert_eq!(
        skip(|case| case.logs[0][0].targets = vec![UserNumber(9)]),
        Some(Skip::NotTarget)
    );
    assert_eq!(skip(|case| case.logs[0][0].sender_number = ANN), Some(Skip::Own));
    assert_eq!(skip(|case| case.member.access_ms[0] = Some(AT_MS - 1)), None);
    assert_eq!(
        skip(|case| case.member.access_ms[0] = Some(AT_MS)),
        Some(Skip::BeforeJoin)
    );
    assert_eq!(
        skip(|case| case.member.access_ms[0] = Some(NOW_MS + LEADER_SKEW_MS + 1)),
        None
    );
    assert_eq!(
        skip(|case| case.recipient.settings.global = Some(NotifyLevel::Named.into())),
        None
    );
    assert_eq!(
        skip(|case| case.recipient.settings.global = Some(NotifyLevel::None.into())),
        Some(Skip::Level)
    );
    let quiet = |case: &mut Case| {
        case.recipient.settings.quiet_hours = Some(QuietHours::daily(60, 120, "UTC"));
        case.recipient.local = Some(LocalTime::new(0, 90));
    };
    assert_eq!(skip(quiet), Some(Skip::Level));
    assert_eq!(skip(|case| case.recipient.channels[0].read = Seq(2)), None);
    assert_eq!(
        skip(|case| case.recipient.channels[0].read = Seq(3)),
        Some(Skip::Read)
    );
    assert_eq!(skip(|case| case.recipient.channels[0].read_index = 29), None);
    assert_eq!(
        skip(|case| case.recipient.channels[0].read_index = 30),
        Some(Skip::Read)
    );
    assert_eq!(
        skip(|case| case.recipient.channels[0].hidden = vec![Seq(2), Seq(4)]),
        None
    );
    assert_eq!(
        skip(|case| case.recipient.channels[0].hidden = vec![Seq(3)]),
        Some(Skip::Hidden)
    );
    assert_eq!(
        skip(|case| case.recipient.channels[0].hidden_through = Seq(2)),
        None
    );
    assert_eq!(
        skip(|case| case.recipient.channels[0].hidden_through = Seq(3)),
        Some(Skip::Hidden)
    );
    assert_eq!(skip(|case| case.recipient.active = true), Some(Skip::Active));
}

#[test]
fn excluded_messages_are_dropped_before_the_cap() {
    let shown = |change: fn(&mut Candidate), policy: PushPolicy| {
        let mut case = Case::of((1..=150).map(message));
        case.logs[0][1..].iter_mut().for_each(change);
        case.senders = vec![
            AudienceMember {
                number: UserNumber(2),
                ..case.member.clone()
            },
            AudienceMember {
                number: UserNumber(3),
                held: Vec::new(),
                ..case.member.clone()
            },
        ];
        case.policy = policy;
        case.notices(RoundKind::Ordinary)[0].seq.0
    };
    let roles = |name| PushPolicy {
        sender_roles: Some(vec![RoleId::new(name).unwrap()]),
        ..PushPolicy::default()
    };
    let text = PushPolicy {
        content_types: Some(vec!["text/*".to_owned()]),
        ..PushPolicy::default()
    };
    assert_eq!(
        shown(|message| message.content_type = "image/png".to_owned(), text),
        1
    );
    assert_eq!(
        shown(
            |message| message.excluded = Some(Exclusion::Silent),
            PushPolicy::default()
        ),
        1
    );
    assert_eq!(
        shown(|message| message.ts = Ts::from_millis(2), PushPolicy::default()),
        1
    );
    assert_eq!(
        shown(
            |message| message.sender_number = UserNumber(3),
            roles("moderator")
        ),
        1
    );
    assert_eq!(
        shown(
            |message| message.sender_number = UserNumber(0),
            roles("moderator")
        ),
        150
    );
    assert_eq!(
        shown(|message| message.sender_number = UserNumber(3), roles("everyone")),
        150
    );
    assert_eq!(
        shown(|message| message.sender_number = UserNumber(4), roles("everyone")),
        1
    );
}

#[test]
fn the_count_is_a_lower_bound_only_if_dropped_messages_may_be_unread() {
    let count = |messages, read| {
        let case =
            Case::of((1..=messages).map(message)).with(|case| case.recipient.channels[0].read = Seq(read));
        let notice = case.notices(RoundKind::Ordinary)[0];
        (notice.seq.0, notice.more, notice.more_capped)
    };
    assert_eq!(count(100, 0), (100, 99, false));
    assert_eq!(count(101, 0), (101, 99, true));
    assert_eq!(count(150, 140), (150, 9, false));
}

#[test]
fn the_bound_of_a_list_loses_no_push() {
    type Change = fn(&mut Candidate);
    let own: Change = |message| (message.sender, message.sender_number) = (user("ann"), ANN);
    let by_name: Change = |message| *message = mentioning(message.seq.0, &[(ann(), message.seq.0)]);
    let by_role: Change =
        |message| *message = mentioning(message.seq.0, &[(role("moderator"), message.seq.0)]);
    let for_others: Change = |message| message.targets = vec![UserNumber(9)];
    let all = mentioning(1, &[(Audience::Everybody, 1)]);
    for (kind, oldest, change) in [
        (RoundKind::Ordinary, message(1), own),
        (RoundKind::Ordinary, message(1), by_name),
        (RoundKind::Ordinary, message(1), by_role),
        (RoundKind::Wide, all, own),
        (RoundKind::Named, mentioning(1, &[(ann(), 1)]), own),
        (RoundKind::Named, mentioning(1, &[(ann(), 1)]), for_others),
    ] {
        let flood = (2..500).map(|seq| {
            let mentions = Vec::from_iter(
                oldest
                    .mentions
                    .iter()
                    .map(|mention| (mention.audience.clone(), seq)),
            );
            let mut newer = mentioning(seq, &mentions);
            change(&mut newer);
            newer
        });
        let case = Case::of([oldest.clone()].into_iter().chain(flood));
        let shown = Vec::from_iter(case.notices(kind).iter().map(|notice| notice.seq));
        assert_eq!(
            (shown, case.select(kind).messages().len()),
            (vec![Seq(1)], 101),
            "{kind:?}"
        );
    }
}

#[test]
fn a_flood_of_mentions_displaces_no_other_users_mention() {
    let flood = |name: fn(u64) -> String, count: u64| {
        let others = (2..=count).map(|seq| Candidate {
            text: "x".repeat(1_024),
            ..mentioning(seq, &[(Audience::User(user(&name(seq))), seq)])
        });
        Case::of([mentioning(1, &[(ann(), 1)])].into_iter().chain(others))
    };
    // Together they exceed the memory of a round, but the counted messages of each user fit.
    let many = flood(|seq| format!("u{}", seq % 50), 20_000);
    assert_eq!(many.notices(RoundKind::Named).len(), 1);

    let bounded = flood(|seq| format!("u{seq}"), 20_000).select(RoundKind::Named);
    assert!(bounded.messages().len() < ROUND_BYTES_MAX / 1_024 && bounded.dropped() > 0);
    let wide = Case::of([]).with(|case| case.logs = vec![vec![message(1)]; ROUND_CHANNELS_MAX + 2]);
    assert_eq!(wide.select(RoundKind::Ordinary).dropped(), 2);
}

#[test]
fn a_notification_shows_the_newest_mention_and_counts_the_rest() {
    let targeted = |seq| Candidate {
        targets: vec![ANN],
        ..message(seq)
    };
    let mut case = Case::of([targeted(1), targeted(9)]);
    case.logs.push(vec![mentioning(2, &[(ann(), 2)])]);
    case.logs.push(vec![mentioning(3, &[(ann(), 3)])]);
    let summary = |case: &Case| -> Vec<_> {
        let notices = case.notices(RoundKind::Named).into_iter();
        notices
            .map(|one| (one.channel.0, one.seq.0, one.more, one.more_channels))
            .collect()
    };
    assert_eq!(summary(&case), [(2, 3, 3, 2)]);
    let covers_more = |case: &Case| case.notices(RoundKind::Named)[0].covers_more;
    assert!(!covers_more(&case), "other channels");
    case.policy.grouping = Some(Grouping::Channel);
    assert_eq!(summary(&case), [(0, 9, 1, 1), (1, 2, 0, 0), (2, 3, 0, 0)]);
    assert!(covers_more(&case));
    case.logs[0][0] = mentioning(1, &[(ann(), 1)]);
    assert!(!covers_more(&case), "a later message");
}

#[test]
fn a_later_read_removes_recalled_messages_and_replaced_logs() {
    let case = Case::of([message(1), message(2)]);
    let after = |found| {
        let mut selection = case.select(RoundKind::Ordinary);
        selection.refresh(ChannelNumber(0), &[Seq(2), Seq(1)], found);
        match case.decide(&selection) {
            Decision::Notify(notices) => Ok((notices[0].seq.0, notices[0].more)),
            other => Err((other, selection.is_empty())),
        }
    };
    let recalled = Candidate {
        excluded: Some(Exclusion::Removed),
        ..message(2)
    };
    assert_eq!(after(Some(found(0, vec![message(2), message(1)]))), Ok((2, 1)));
    assert_eq!(after(Some(found(0, vec![recalled, message(1)]))), Ok((1, 0)));
    assert_eq!(after(Some(found(0, vec![message(2)]))), Ok((2, 0)));
    let replaced = ChannelMessages {
        epoch: Epoch(2),
        ..found(0, vec![message(2)])
    };
    assert_eq!(after(Some(replaced)), Err((Decision::Skip(Skip::Removed), true)));
    assert_eq!(after(None), Err((Decision::Skip(Skip::Removed), true)));
}

/// Runs `check` with the composer of an ordinary round and its first notice.
fn compose<T>(case: &Case, check: impl FnOnce(Composer<'_>, Notice) -> T) -> T {
    let composer = Sources {
        key: &RoundKey {
            app: AppId::new("demo").unwrap(),
            group: GroupId::new("g").unwrap(),
            kind: RoundKind::Ordinary,
        },
        selection: &case.select(RoundKind::Ordinary),
        group: &AudiencePage {
            group_members: 2,
            title: "Garden".to_owned(),
            defaults: GroupDefaults::default(),
            policy: PushPolicy::default(),
            channel_titles: vec![Some(String::new()); 2],
            members: Vec::new(),
            next: None,
        },
        policy: &case.policy,
        names: &BTreeMap::from([(user("bob"), "Bob B.".to_owned())]),
    };
    check(Composer::new(composer), case.notices(RoundKind::Ordinary)[0])
}

#[test]
fn equal_content_is_shared_and_hidden_previews_leave_no_text() {
    let mut device = Device::new("relay", "token");
    let mut case = Case::of([message(1), message(2)]);
    let content = |case: &Case, device: &Device| {
        compose(case, |mut composer, notice| {
            let other = composer.notification(&notice, &Device::default()).unwrap();
            let own = composer.notification(&notice, device).unwrap();
            let text = own.message.clone().unwrap().text;
            (
                format!("{}|{}|{text:?}", own.title, own.body),
                Arc::ptr_eq(&own, &other),
            )
        })
    };
    let shown = "Garden #c0|Bob B.: text 2\n1 more|Some(\"text 2\")".to_owned();
    let hidden = || "Garden #c0|Bob B. sent a message\n1 more|None".to_owned();
    assert_eq!(content(&case, &device), (shown, true));
    device.hide_previews = true;
    assert_eq!(content(&case, &device), (hidden(), false));
    (device.hide_previews, case.policy.previews) = (false, Some(false));
    assert_eq!(content(&case, &device), (hidden(), true));
    device.language = "zh".to_owned();
    assert!(!content(&case, &device).1);
    for (kind, previews, body) in [
        (AttachmentKind::Photo, true, "：图片\n"),
        (AttachmentKind::File, true, "：text 2\n"),
        (AttachmentKind::Photo, false, " 发来一条消息\n"),
    ] {
        (case.logs[0][1].attachment, case.policy.previews) = (Some(kind), Some(previews));
        assert!(content(&case, &device).0.contains(body), "{body}");
    }
}

#[test]
fn collapse_ids_separate_mentions_and_by_policy_channels() {
    let ids = |grouping| {
        let mut case = Case::of([message(1)]);
        case.logs.push(vec![message(1)]);
        case.policy.grouping = grouping;
        compose(&case, |mut composer, notice| {
            let places = [(0, false), (0, true), (1, false), (1, true)];
            BTreeSet::from(places.map(|(channel, mention)| {
                composer.collapse_id(&Notice {
                    channel: ChannelNumber(channel),
                    mention,
                    ..notice
                })
            }))
        })
    };
    assert_eq!((ids(None).len(), ids(Some(Grouping::Channel)).len()), (2, 4));
    assert!(ids(None).iter().all(|id| id.len() == 32));
}
