//! A scripted cluster and provider, for the delays and refusals that a real cluster cannot produce on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_protocol::cluster::push::*;
use throng_protocol::cluster::{Memberships, MetaRequest, Reply, ReplyResult, Request};
use throng_protocol::code::Code;
use throng_protocol::device::Device;
use throng_protocol::ids::*;
use throng_protocol::model::ChannelInfo;
use throng_protocol::notify::{GroupDefaults, UserSettings};
use throng_protocol::placement::ClusterMap;
use throng_protocol::push::{
    AppPush, DailyUsage, PAGE_USERS_MAX, PollCursor, PushPolicy, RoundKey, RoundKind, Rounds,
};
use tokio::time::sleep;

use crate::cluster::refused;
use crate::scheduler::Scheduler;
use crate::{Cluster, Failure, Options, Provider, Push, Verdict, Withdrawal};

/// The simulated time: two minutes before the daily quotas reset.
pub const NOW_MS: u64 = 1_007_880_000;
const LATENCY: Duration = Duration::from_millis(1);

/// The state and faults of the scripted cluster. Each channel has one message, at Raft log index 1, after the worker's stored cursor.
#[derive(Debug, Default)]
pub struct Script {
    /// The members of every group, each with two devices.
    pub members: BTreeSet<u64>,
    pub push: AppPush,
    /// The rounds of the previous worker.
    pub stored: Vec<(RoundKey, String, Rounds)>,
    pub message_shards: u32,
    /// The number of message shards, counted from the last, that have no stored cursor.
    pub unpolled_shards: u32,
    /// The number of groups per message shard.
    pub groups: u64,
    /// The number of channels per group.
    pub channels: u64,
    /// If set, the message has an edit at index 2 that mentions user 1.
    pub is_edited: bool,
    /// If set, a second message follows at index 2.
    pub has_second_message: bool,
    /// If set, the first message is recalled.
    pub is_recalled: bool,
    /// The users who have read the first message.
    pub readers: BTreeSet<u64>,
    /// The time that a withdrawal takes to reach the provider.
    pub withdrawal_delay: Duration,
    /// The delay of the requests for members and recipients.
    pub page_delay: Duration,
    pub badge_delay: Duration,
    /// The maximum number of recipients in a request. A larger request is refused as too large.
    pub recipients_max: usize,
    /// The batch that fails, counted from 1.
    pub failing_batch: usize,
    /// If set, the provider serves no device.
    pub refuses_endpoints: bool,
    /// If set, the provider rejects every push.
    pub rejects: bool,
    /// The provider calls the tokens of these users invalid.
    pub suspects: BTreeSet<u64>,
    /// The first batch takes this long. Its first push is accepted regardless of the token, and the others are rejected.
    pub first_batch_delay: Option<Duration>,
    /// If set, all users are active.
    pub are_active: bool,
    /// If set, the session shard is unavailable.
    pub lacks_sessions: bool,
    /// The next push to each of these users fails.
    pub failing_users: BTreeSet<u64>,
    /// Every push to these users fails.
    pub broken_users: BTreeSet<u64>,
    pub request_size: Option<usize>,
    pub options: Options,
    /// The use of the provider by a second worker, if there is one.
    pub peer: Option<LimitStatus>,
    /// The state of that worker, unless it is running.
    pub peer_state: Option<WorkerState>,
    /// The stored usage of the quota.
    pub usage: Vec<DailyUsage>,
    /// The users who have lost a device.
    pub unregistered: BTreeSet<u64>,
    /// The size of each batch.
    pub batches: Vec<usize>,
    pub accepted: Vec<Push>,
    pub badge_reads: usize,
    pub recipient_reads: usize,
}

#[derive(Debug, Clone)]
pub struct Scripted(pub Arc<Mutex<Script>>);

pub fn app() -> AppId {
    AppId::new("app").unwrap()
}

pub fn user(number: u64) -> UserId {
    UserId::new(&format!("u{number}")).unwrap()
}

pub fn group(number: u64) -> GroupId {
    GroupId::new(&format!("g{number}")).unwrap()
}

pub fn hall() -> ChannelId {
    ChannelId::new("hall").unwrap()
}

impl Script {
    /// One group with one channel.
    pub fn of(members: u64) -> Self {
        Self {
            members: (1..=members).collect(),
            message_shards: 1,
            groups: 1,
            channels: 1,
            recipients_max: PAGE_USERS_MAX,
            ..Self::default()
        }
    }

    fn verdict(&mut self, push: &Push) -> Verdict {
        if self.failing_users.remove(&push.target.number.0)
            || self.broken_users.contains(&push.target.number.0)
        {
            return Verdict::Failed(Failure::new("503"));
        }
        if self.suspects.contains(&push.target.number.0) {
            return Verdict::Suspect("BadDeviceToken".to_owned());
        }
        self.accepted.push(push.clone());
        Verdict::Accepted
    }

    fn answer(&mut self, request: Request) -> (Duration, ReplyResult) {
        let reply = match request {
            Request::Push(request) => {
                let is_page = matches!(*request, PushRequest::Members { .. } | PushRequest::Recipients(_));
                self.recipient_reads += usize::from(matches!(*request, PushRequest::Recipients(_)));
                let delay = if is_page { self.page_delay } else { LATENCY };
                return (delay, self.push(*request));
            }
            Request::Profile(_) => return (LATENCY, Err(refused(Code::Unavailable, "no profiles"))),
            Request::Devices(request) => {
                self.unregistered.insert(request.number.0);
                Reply::Done
            }
            Request::User(_) => Reply::KnownUser(Some(UserNumber(1))),
            Request::Group { .. } => {
                let app = app();
                let group = group(0);
                let channel = hall();
                let number = ChannelNumber(1);
                let shard = ShardId(101);
                let info = ChannelInfo {
                    app,
                    group,
                    channel,
                    number,
                    shard,
                };
                Reply::Channel { info, private: false }
            }
            request if request == MetaRequest::Map.into() => Reply::Map(ClusterMap::initial(
                Vec::new(),
                (1 + u32::from(self.peer.is_some()), self.message_shards, 1),
                1,
            )),
            // Any other request is the first one of a badge read. The reply lists no groups, so no further request follows.
            _ => {
                self.badge_reads += 1;
                let groups = Vec::new();
                let more = false;
                return (
                    self.badge_delay,
                    Ok(Reply::Memberships(Memberships { groups, more })),
                );
            }
        };
        (LATENCY, Ok(reply))
    }

    fn push(&mut self, request: PushRequest) -> ReplyResult {
        let reply = match request {
            PushRequest::Apps { .. } => PushReply::Apps(vec![(self.push.clone(), None)]),
            PushRequest::Claim { .. } => {
                let shards =
                    (1..=self.message_shards - self.unpolled_shards).map(|number| ShardId(100 + number));
                let cursors: BTreeMap<_, _> = shards.map(|shard| (shard, PollCursor::default())).collect();
                PushReply::Claimed {
                    generation: 1,
                    cursors,
                    usage: self.usage.clone(),
                }
            }
            PushRequest::Rounds { after: None, .. } => PushReply::Rounds(self.stored.clone()),
            PushRequest::Rounds { .. } => PushReply::Rounds(Vec::new()),
            PushRequest::Save { update, .. } => {
                self.usage = update.usage;
                PushReply::Saved { superseded: false }
            }
            PushRequest::WorkerStatus { shard, .. } => {
                let mut providers = Scheduler::new([(app(), "relay".to_owned())]).status(0);
                providers[0].limits = self.peer.unwrap_or_default();
                let node = None;
                let state = self.peer_state.clone().unwrap_or(WorkerState::Running);
                PushReply::Status(vec![WorkerStatus {
                    shard,
                    node,
                    state,
                    providers,
                }])
            }
            PushRequest::Poll { shard, cursor, .. } => self.poll(shard, cursor),
            PushRequest::Messages { channels, .. } => {
                PushReply::Messages(vec![Some(self.messages()); channels.len()])
            }
            PushRequest::Numbers { .. } => PushReply::Numbers(vec![Some(UserNumber(1))]),
            PushRequest::Members {
                channels, selection, ..
            } => PushReply::Members(Some(self.page(channels.len(), &selection))),
            PushRequest::Recipients(_) if self.lacks_sessions => {
                return Err(refused(Code::Unavailable, "down"));
            }
            PushRequest::Recipients(request) if request.users.len() > self.recipients_max => {
                return Err(refused(Code::MessageTooLarge, "request fewer"));
            }
            PushRequest::Recipients(RecipientsRequest { users, channels, .. }) => PushReply::Recipients(
                users
                    .iter()
                    .map(|(_, number)| Recipient {
                        active: self.are_active,
                        ..recipient(*number, channels.len(), self.readers.contains(&number.0))
                    })
                    .collect(),
            ),
            other => unreachable!("{other:?}"),
        };
        Ok(reply.into())
    }

    fn poll(&self, shard: ShardId, cursor: Option<PollCursor>) -> PushReply {
        let index = 1 + u64::from(self.is_edited || self.has_second_message);
        let after = cursor.map_or(index, |cursor| cursor.index);
        let activity = |at: u64| ChannelActivity {
            app: app(),
            group: group(u64::from(shard.0 - 101) * self.groups + at / self.channels),
            channel: ChannelNumber(at + 1),
            after: Seq(after),
            through: Seq(index),
            kinds: vec![if self.is_edited {
                RoundKind::Named
            } else {
                RoundKind::Ordinary
            }],
        };
        let count = if after < index {
            self.groups * self.channels
        } else {
            0
        };
        PushReply::Poll {
            cursor: PollCursor { index, partial: None },
            channels: (0..count).map(activity).collect(),
        }
    }

    fn messages(&self) -> ChannelMessages {
        let (audience, seq, ts) = (Audience::User(user(1)), Seq(2), Ts::from_millis(NOW_MS));
        let message = Candidate {
            seq: Seq(1),
            index: 1,
            ts,
            sender: user(0),
            sender_number: UserNumber(0),
            content_type: String::new(),
            text: "hi".to_owned(),
            mentions: Vec::from_iter(self.is_edited.then_some(AddedMention { audience, seq, ts })),
            as_of: 1,
            targets: Vec::new(),
            excluded: self.is_recalled.then_some(Exclusion::Removed),
            named_only: false,
            attachment: None,
            announced: None,
            thread: None,
        };
        let second = self.has_second_message.then(|| Candidate {
            seq,
            index: 2,
            excluded: None,
            ..message.clone()
        });
        ChannelMessages {
            channel: hall(),
            epoch: Epoch(1),
            messages: second.into_iter().chain([message]).collect(),
            next: None,
        }
    }

    fn page(&self, channels: usize, selection: &MemberSelection) -> AudiencePage {
        let mut numbers: Vec<UserNumber> = match selection {
            MemberSelection::Listed(users) => users.clone(),
            MemberSelection::Walk { after, .. } => self
                .members
                .range(after.0 + 1..)
                .copied()
                .map(UserNumber)
                .collect(),
        };
        numbers.retain(|number| self.members.contains(&number.0));
        let next = (numbers.len() > PAGE_USERS_MAX).then(|| numbers[PAGE_USERS_MAX - 1]);
        let member = |number: UserNumber| AudienceMember {
            user: user(number.0),
            number,
            since: 1,
            held: Vec::new(),
            access_ms: vec![Some(1); channels],
        };
        AudiencePage {
            group_members: self.members.len() as u64,
            title: String::new(),
            defaults: GroupDefaults::default(),
            policy: PushPolicy::default(),
            channel_titles: vec![Some(String::new()); channels],
            members: numbers.into_iter().take(PAGE_USERS_MAX).map(member).collect(),
            next,
        }
    }
}

fn recipient(number: UserNumber, channels: usize, has_read: bool) -> Recipient {
    let device = |name| {
        (
            DeviceId::new(name).unwrap(),
            Device::new("relay", format!("{name}-{}", number.0)),
            0,
        )
    };
    Recipient {
        number,
        active: false,
        devices: vec![device("phone"), device("tablet")],
        settings: UserSettings::default(),
        local: None,
        channels: vec![
            ReadState {
                read: Seq(has_read.into()),
                ..ReadState::default()
            };
            channels
        ],
    }
}

impl Cluster for Scripted {
    fn ask(&self, request: Request) -> BoxFuture<'_, ReplyResult> {
        let (delay, answer) = self.0.lock().answer(request);
        Box::pin(async move {
            sleep(delay).await;
            answer
        })
    }

    fn leads(&self) -> Vec<ShardId> {
        vec![ShardId(1)]
    }

    fn now_ms(&self) -> u64 {
        NOW_MS
    }
}

impl Provider for Scripted {
    fn serves(&self, _device: &Device) -> bool {
        !self.0.lock().refuses_endpoints
    }

    fn send<'a>(&'a self, pushes: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            if pushes.iter().any(|push| push.notification.withdrawal.is_some()) {
                let delay = self.0.lock().withdrawal_delay;
                sleep(delay).await;
            }
            let delay = self.0.lock().first_batch_delay.take();
            if let Some(delay) = delay {
                sleep(delay).await;
                let mut verdicts = vec![Verdict::Rejected("too large".to_owned()); pushes.len()];
                verdicts[0] = Verdict::Accepted;
                return Ok(verdicts);
            }
            let mut script = self.0.lock();
            script.batches.push(pushes.len());
            if script.batches.len() == script.failing_batch {
                let (reason, retry_after) = ("down".to_owned(), None);
                Err(Failure { reason, retry_after })
            } else if script.rejects {
                Ok(vec![Verdict::Rejected("BadTopic".to_owned()); pushes.len()])
            } else {
                Ok(pushes.iter().map(|push| script.verdict(push)).collect())
            }
        })
    }

    fn withdraws(&self, _reason: Withdrawal) -> bool {
        true
    }

    fn request_size(&self) -> Option<usize> {
        self.0.lock().request_size
    }
}
