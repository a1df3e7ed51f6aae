//! A sample of every request and reply about offline push.

use throng_protocol::cluster::push::*;
use throng_protocol::cluster::{ReplyResult, decode_reply, encode_reply};
use throng_protocol::device::Device;
use throng_protocol::ids::{DeviceId, NodeId, Seq, ShardId, Ts, UserId};
use throng_protocol::notify::{EffectiveLevel, LocalTime, NotifyLevel, NotifyRule};
use throng_protocol::push::*;

use super::notifications::{defaults, settings};
use super::sample::Samples;
use super::values::*;

const OWNER: ShardId = ShardId(3);
const CURSOR: PollCursor = PollCursor {
    index: 500,
    partial: Some((600, CHANNEL)),
};

pub fn add(samples: &mut Samples) {
    samples.requests([read_requests(), control_requests()].concat(), Into::into);
    samples.answers([read_replies(), control_replies()].concat(), |reply| {
        Ok(reply.into())
    });
}

fn provider() -> String {
    "relay".to_owned()
}

fn phone() -> DeviceId {
    DeviceId::new("phone").expect("valid")
}

fn device() -> Device {
    let mut device = Device::new(provider(), "0123456789abcdef");
    device.thread_badge = true;
    device
}

fn audiences() -> Vec<Audience> {
    vec![
        Audience::Everybody,
        Audience::Role(role()),
        Audience::UserGroup(user_group()),
        Audience::User(user()),
    ]
}

fn policy() -> PushPolicy {
    let text = |text: &str| Some(text.to_owned());
    let templates = Templates {
        title: text("a"),
        body: text("b"),
        mention: text("c"),
        no_preview: text("d"),
        more: text("e"),
        more_in_channels: text("f"),
    };
    PushPolicy {
        named_window_s: Some(1),
        wide_window_s: Some(2),
        ordinary_window_s: Some(3),
        large_group_window_s: Some(4),
        grouping: Some(Grouping::Channel),
        content_types: Some(vec!["text/*".to_owned()]),
        sender_roles: Some(vec![role()]),
        previews: Some(false),
        templates: [("en".to_owned(), templates)].into(),
    }
}

fn key() -> RoundKey {
    RoundKey {
        app: app(),
        group: group(),
        kind: RoundKind::Wide,
    }
}

fn rounds() -> Rounds {
    let span = Span {
        shard: SHARD,
        after: Seq(4),
        through: Seq(9),
    };
    let round = |after| Round {
        spans: [(CHANNEL, span)].into(),
        after,
        due_ms: NOW_MS,
    };
    Rounds {
        running: Some(round(NUMBER)),
        waiting: Some(round(OTHER)),
        window_ms: 7,
        opens_ms: 8,
    }
}

fn read_requests() -> Vec<PushRequest> {
    let range = MessageSelection::Range {
        kind: RoundKind::Ordinary,
        after: Seq(4),
        through: Seq(9),
        since_ms: NOW_MS,
        limit: 100,
    };
    let members = |selection| PushRequest::Members {
        app: app(),
        group: group(),
        channels: vec![(CHANNEL, channel())],
        selection,
    };
    vec![
        PushRequest::Poll {
            shard: SHARD,
            owner: OWNER,
            apps: vec![app()],
            cursor: Some(CURSOR),
        },
        PushRequest::Messages {
            shard: SHARD,
            channels: vec![
                (CHANNEL, range),
                (CHANNEL, MessageSelection::Listed(vec![Seq(5)])),
            ],
        },
        PushRequest::Numbers {
            shard: OWNER,
            app: app(),
            users: vec![user()],
        },
        members(MemberSelection::Listed(vec![NUMBER])),
        members(MemberSelection::Walk {
            audiences: audiences(),
            after: NUMBER,
        }),
        PushRequest::Followers {
            shard: SHARD,
            app: app(),
            group: group(),
            after: NUMBER,
        },
        PushRequest::Recipients(RecipientsRequest {
            shard: ShardId(201),
            app: app(),
            group: Some(group()),
            channels: vec![RecipientChannel {
                channel: CHANNEL,
                shard: SHARD,
                epoch: EPOCH,
                after: Seq(4),
            }],
            providers: Some(vec![provider()]),
            users: vec![(user(), NUMBER)],
            at_ms: NOW_MS,
        }),
    ]
}

fn usage() -> Vec<DailyUsage> {
    vec![DailyUsage {
        app: app(),
        provider: "huawei".to_owned(),
        day: 20_513,
        sent: 7,
    }]
}

fn control_requests() -> Vec<PushRequest> {
    let update = ProgressUpdate {
        generation: 5,
        sequence: 6,
        rounds: vec![(key(), provider(), Some(rounds()))],
        cursors: Some([(SHARD, CURSOR)].into()),
        usage: usage(),
    };
    vec![
        PushRequest::Claim { shard: OWNER },
        PushRequest::Rounds {
            shard: OWNER,
            after: Some((key(), provider())),
        },
        PushRequest::Save { shard: OWNER, update },
        PushRequest::Apps { apps: vec![app()] },
        PushRequest::Policy {
            app: app(),
            group: Some(group()),
            set: Some(policy()),
        },
        PushRequest::Pause {
            app: app(),
            provider: Some(provider()),
            paused: true,
        },
        PushRequest::Status { app: Some(app()) },
        PushRequest::WorkerStatus {
            shard: OWNER,
            app: Some(app()),
        },
        PushRequest::Test {
            app: app(),
            user: user(),
            device: Some(phone()),
            show: true,
        },
        PushRequest::Explain {
            app: app(),
            user: user(),
            group: group(),
            channel: channel(),
            seq: Seq(5),
        },
    ]
}

fn messages() -> ChannelMessages {
    let candidate = |excluded| Candidate {
        seq: Seq(5),
        index: 500,
        ts: Ts(6),
        sender: user(),
        sender_number: NUMBER,
        content_type: "text/plain".to_owned(),
        text: "hi".to_owned(),
        mentions: vec![AddedMention {
            audience: Audience::Role(role()),
            seq: Seq(7),
            ts: Ts(8),
        }],
        as_of: 9,
        targets: vec![OTHER],
        excluded: Some(excluded),
        named_only: false,
        attachment: None,
        thread: Some(Box::new(ThreadAudience {
            root: Seq(4),
            is_direct: true,
            followers: vec![user()],
            readers: vec![UserId::new("bob").expect("valid")],
        })),
        announced: Some((Seq(10), Ts(11))),
    };
    let exclusions = [Exclusion::Removed, Exclusion::Silent, Exclusion::Uncounted];
    ChannelMessages {
        channel: channel(),
        epoch: EPOCH,
        messages: exclusions.map(candidate).to_vec(),
        next: Some(Seq(4)),
    }
}

fn read_replies() -> Vec<PushReply> {
    let activity = ChannelActivity {
        app: app(),
        group: group(),
        channel: CHANNEL,
        after: Seq(4),
        through: Seq(9),
        kinds: RoundKind::ALL.to_vec(),
    };
    let page = AudiencePage {
        group_members: 501,
        title: "Town".to_owned(),
        defaults: defaults(),
        policy: policy(),
        channel_titles: vec![Some("Hall".to_owned()), None],
        members: vec![AudienceMember {
            user: user(),
            number: NUMBER,
            since: 5,
            held: vec![(Audience::Role(role()), 6)],
            access_ms: vec![Some(NOW_MS), None],
        }],
        next: Some(OTHER),
    };
    let recipient = Recipient {
        number: NUMBER,
        active: true,
        devices: vec![(phone(), device(), NOW_MS)],
        settings: settings(),
        local: Some(LocalTime::new(6, 1_439)),
        channels: vec![ReadState {
            read: Seq(4),
            read_index: 500,
            hidden_through: Seq(5),
            hidden: vec![Seq(7)],
        }],
    };
    vec![
        PushReply::Poll {
            cursor: CURSOR,
            channels: vec![activity],
        },
        PushReply::Messages(vec![None, Some(messages())]),
        PushReply::Numbers(vec![Some(NUMBER), None]),
        PushReply::Members(Some(page)),
        PushReply::Followers(vec![NUMBER, OTHER]),
        PushReply::Recipients(vec![recipient]),
    ]
}

fn workers() -> Vec<WorkerStatus> {
    let worker = |state| WorkerStatus {
        shard: OWNER,
        node: Some(NodeId(2)),
        state,
        providers: vec![ProviderStatus {
            app: app(),
            provider: provider(),
            paused: true,
            error: Some("down".to_owned()),
            running: 4,
            waiting: 5,
            rechecks: 6,
            oldest_ms: 7,
            sent: 8,
            origin: Some("https://push.example".to_owned()),
            limits: LimitStatus {
                rate_limited: true,
                retry_in_ms: 8,
                sent_today: 9,
                quota: QuotaState::Reserved,
            },
        }],
    };
    let states = [
        WorkerState::Running,
        WorkerState::Starting,
        WorkerState::Degraded("no leader".to_owned()),
        WorkerState::NotConfigured,
        WorkerState::Unreachable("timeout".to_owned()),
    ];
    states.map(worker).to_vec()
}

fn explanation() -> Explanation {
    let at_stage = |stage| {
        let (paused, error) = (true, Some("down".to_owned()));
        (
            device().to_listed(phone(), 7),
            RoundProgress { stage, paused, error },
        )
    };
    let stages = [
        RoundStage::NoProvider,
        RoundStage::NotPolled,
        RoundStage::Waiting { in_ms: 4 },
        RoundStage::Running { after: 5, user: 6 },
        RoundStage::Recheck { in_ms: 7 },
        RoundStage::Done,
    ];
    Explanation {
        skip: Some(Skip::Active),
        kind: RoundKind::Wide,
        window_s: 300,
        level: Some(EffectiveLevel::new(
            NotifyLevel::Mentions,
            NotifyRule::LargeGroup,
            9,
        )),
        devices: stages.map(at_stage).to_vec(),
    }
}

#[test]
fn an_older_peer_gets_a_reason_that_it_can_decode() {
    let answer = |skip: Skip| -> ReplyResult {
        let skip = Some(skip);
        Ok(PushReply::Explain(Explanation {
            skip,
            ..explanation()
        })
        .into())
    };
    for (version, expected) in [(11, Skip::Hidden), (12, Skip::Blocked)] {
        let bytes = encode_reply(&answer(Skip::Blocked), version);
        assert_eq!(decode_reply(&bytes, version).unwrap(), answer(expected));
    }
}

fn control_replies() -> Vec<PushReply> {
    let app_push = AppPush {
        policy: policy(),
        paused: Paused {
            all: true,
            providers: [provider()].into(),
        },
    };
    vec![
        PushReply::Claimed {
            generation: 5,
            cursors: [(SHARD, CURSOR)].into(),
            usage: usage(),
        },
        PushReply::Rounds(vec![(key(), provider(), rounds())]),
        PushReply::Saved { superseded: true },
        PushReply::Apps(vec![(app_push, Some(NotifyLevel::Mentions))]),
        PushReply::Policy(policy()),
        PushReply::Status(workers()),
        PushReply::Test(vec![TestResult {
            device: phone(),
            provider: provider(),
            error: Some("down".to_owned()),
            transcript: "> POST".to_owned(),
        }]),
        PushReply::Explain(explanation()),
    ]
}
