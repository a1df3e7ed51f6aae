//! Reactions under faults: two devices per user, at different edges, add, remove and clear at random, and each round recalls a message and
//! erases a user. A round ends with a leader kill between an ack and its publication.
//!
//! Acks carry the message's revision, which orders them. The reactors must be those of the last acked calls, and the counts in every
//! view and page must equal the reactors. The same messages get replies, followers and pins, which [`threads`] audits. Other messages
//! have [`files`], or are notes for [`search`].

mod files;
mod search;
mod threads;

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::{
    Ack, Annotations, ChannelId, Chat, Class, Client as Sdk, Code, Direction, FileId, GroupId, Position,
    RequestError, Seq, SubscribeOptions, UserId,
};
use throng_protocol::cluster::{ErasureRequest, Request};
use throng_protocol::ids::ShardId;
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::ReactionAction::{self, Add, Clear, Remove};
use throng_protocol::placement::PlacementKey;

use self::files::Store;
use self::threads::{LiveThreads, Reply, ThreadCall};
use super::kit::{ANY_EDGE, Env, MS, Operations, SDK_DEADLINE, SECOND, Stage, Traffic, extend, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;
use crate::simulation::SAFETY;
use crate::world::CREATOR;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "reactions",
    run,
};

/// The longest that one step of the script may take.
const STEP_MAX: Us = 180 * SECOND;

/// The creator, one user to erase in each of three rounds, and three who stay.
const USERS: u8 = 7;

/// The messages of each round. The last is recalled.
const MESSAGES: usize = 3;

/// Random calls use the first two. The others are added just before a leader kill.
const REACTIONS: [&str; 4] = ["👍", "party", "early", "late"];

/// Less than the users, so that reactors take several pages.
const PAGE_USERS: u32 = 3;

/// The shortest downtime of a killed leader.
const DOWNTIME: Us = 500 * MS;

/// A slower call may have been retried. It has no idempotency key, so its abandoned attempt may still take effect after the ack.
const SINGLE_ATTEMPT_MAX: Us = 500 * MS;

/// The time in which a recovered cluster must finish an erasure and all publications, and its clients must catch up.
const SETTLE_MAX: Us = 60 * SECOND;

/// The revision of a recall or an erasure, which no call can undo.
const FINAL: u64 = u64::MAX;

#[derive(Debug)]
struct World {
    env: Env,
    group: GroupId,
    channel: ChannelId,
    shard: ShardId,
    /// A session of the creator that outlasts all faults.
    owner: Sdk,
    /// Without those of erased users.
    devices: Mutex<Vec<Arc<Device>>>,
    messages: Vec<Position>,
    calls: Mutex<Vec<Call>>,
    replies: Mutex<Vec<Reply>>,
    thread_calls: Mutex<Vec<ThreadCall>>,
    store: Store,
    /// The acked messages with a file, until their recall begins.
    attached: Mutex<Vec<(Position, FileId)>>,
    /// The acked notes, until their edit or recall begins.
    notes: Mutex<Vec<Position>>,
}

#[derive(Debug, Clone, Copy)]
enum Operation {
    React(ReactionAction),
    Reply,
    ChangeReply,
    UpdateThread,
    Attach,
    Detach,
    Note,
    WithdrawNote,
}

extend!(World, env: Env);

#[derive(Debug)]
struct Device {
    user: User,
    sdk: Sdk,
    chat: Chat,
    threads: LiveThreads,
}

/// A call that has or may have taken effect. `None` in its first three fields stands for all.
#[derive(Debug, Clone, Copy)]
struct Call {
    message: Option<Seq>,
    reaction: Option<&'static str>,
    user: Option<User>,
    adds: bool,
    /// From its ack.
    revision: Option<u64>,
    /// Whether it may also have taken effect at an unknown time.
    is_uncertain: bool,
}

/// The counts of a message by reaction, without zeros.
type Counts = BTreeMap<String, u64>;

type Fault<'a> = &'a dyn Fn(&mut Stage) -> Result<()>;

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?;
    stage.use_perfect_network();
    let (env, objects) = (stage.env.clone(), Arc::default());
    let store = Store { env, objects };
    for core in &mut stage.cores {
        core.guest = Some(Arc::new(store.clone()));
    }
    let world = stage.set_up(|env| World::create(env, store))?;
    let played = play(&mut stage, &world);
    stage.flush();
    let outcome = stage.finish();
    world.check_invariants(&outcome, &["replicas"]);
    world.conclude(findings, outcome, played)
}

fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    let calm = |_: &mut Stage| anyhow::Ok(());
    let kills = |stage: &mut Stage| {
        stage.run_for_some(500 * MS);
        stage.kill_leader(world.shard, DOWNTIME)?;
        stage.restart_edge()
    };
    let rounds: [(u8, Us, Fault<'_>); 3] = [
        (1, 3 * SECOND, &calm),
        (2, 5 * SECOND, &kills),
        (3, SAFETY, &Stage::random_faults),
    ];
    for ((erased, duration, fault), messages) in rounds.into_iter().zip(world.messages.chunks(MESSAGES)) {
        let round = Arc::clone(world).round(messages.to_vec(), User(erased), duration);
        stage.during(round, fault)??;
        stage.call_on(world, |world| world.react_twice(messages[0]))??;
        stage.kill_leader(world.shard, DOWNTIME)?;
        stage.converge();
        stage.call_on(world, World::settle)?;
    }
    Ok(())
}

impl Operations for World {
    type Kind = Operation;
    type Channel = Position;

    async fn perform(&self, operation: Operation, message: Position, random: &mut StdRng) -> Option<()> {
        let action = match operation {
            Operation::React(action) => action,
            Operation::Reply => return self.reply(message, random).await,
            Operation::ChangeReply => return self.change_reply(random).await,
            Operation::UpdateThread => return self.update_thread(message, random).await,
            Operation::Attach => return self.attach(random).await,
            Operation::Detach => return self.detach(random).await,
            Operation::Note => return self.note(random).await,
            Operation::WithdrawNote => return self.withdraw_note(random).await,
        };
        let mut devices = self.devices.lock().clone();
        devices.retain(|device| action != Clear || device.user == CREATOR);
        let (device, reaction) = (devices.choose(random)?, *REACTIONS[..2].choose(random)?);
        let call = self.call(&device.sdk, device.user, message, reaction, action);
        call.await.ok()
    }
}

impl World {
    async fn create(env: Env, store: Store) -> Result<Arc<Self>> {
        let (group, channel) = (GroupId::new("town")?, ChannelId::new("hall")?);
        let map = env.create_app().await?;
        let mut config = env.client(CREATOR, "desk", ANY_EDGE)?;
        config.request_deadline = SDK_DEADLINE;
        let owner = Sdk::connect(config).await?;
        owner.create_group(&group).await?;
        owner.create_channel(&group, &channel).await?;
        search::set_up(&env, &group).await?;
        let mut devices = Vec::new();
        for user in (0..USERS).map(User) {
            for &edge in ANY_EDGE {
                let sdk = env.connect(user, &format!("device-{edge}"), &[edge]).await?;
                sdk.join(&group).await?;
                // Without skipping, a view holds every message.
                let chat = sdk.chat_with(&group, &channel, SubscribeOptions::default())?;
                let threads = LiveThreads::start(&sdk);
                devices.push(Arc::new(Device {
                    user,
                    sdk,
                    chat,
                    threads,
                }));
            }
        }
        let mut messages = Vec::new();
        for _ in 0..3 * MESSAGES {
            let Ack { epoch, seq, .. } = owner.send(&group, &channel, "news").await?;
            messages.push(Position { epoch, seq });
        }
        let shard = map.shard_of(PlacementKey::Channel(&env.app, &group, &channel));
        let shard = shard.context("no shard")?.id;
        Ok(Arc::new(Self {
            env,
            group,
            channel,
            shard,
            owner,
            devices: Mutex::new(devices),
            messages,
            calls: Mutex::default(),
            replies: Mutex::default(),
            thread_calls: Mutex::default(),
            store,
            attached: Mutex::default(),
            notes: Mutex::default(),
        }))
    }

    /// Random calls, and in their second half an erasure, a pin of each message and a recall.
    async fn round(self: Arc<Self>, messages: Vec<Position>, erased: User, duration: Us) -> Result<()> {
        let recalled = messages[MESSAGES - 1];
        let reactions = [vec![Add; 7], vec![Remove; 4], vec![Clear]].concat();
        let mut kinds: Vec<_> = reactions.into_iter().map(Operation::React).collect();
        kinds.extend([Operation::Reply; 3]);
        kinds.extend([Operation::ChangeReply; 2]);
        kinds.extend([Operation::UpdateThread; 3]);
        kinds.extend([Operation::Attach, Operation::Attach, Operation::Detach]);
        kinds.extend([Operation::Note, Operation::Note, Operation::WithdrawNote]);
        let traffic = Traffic::<Self> {
            kinds,
            channels: messages.clone(),
            pause: 5 * MS..=45 * MS,
            duration,
        };
        let traffic = tokio::spawn(traffic.run(&self));
        let number = self.register(&[erased]).await?.pop().map(|(_, number)| number);
        let delay = self.random("removals").random_range(duration / 2..duration);
        wait(delay).await;
        let erase = Request::Erasure(ErasureRequest::Begin {
            app: self.app.clone(),
            user: erased.id(),
            number,
            messages: false,
        });
        self.back_end.insist(&erase).await;
        for message in messages {
            self.owner
                .pin_message(&self.group, &self.channel, message)
                .await?;
        }
        self.owner.recall(&self.group, &self.channel, recalled).await?;
        traffic.await?;
        let removals = [(Some(recalled.seq), None), (None, Some(erased))];
        self.calls.lock().extend(removals.map(|(message, user)| Call {
            message,
            reaction: None,
            user,
            adds: false,
            revision: Some(FINAL),
            is_uncertain: false,
        }));
        self.devices.lock().retain(|device| device.user != erased);
        Ok(())
    }

    /// The second change follows a publication too closely to be published at once.
    async fn react_twice(self: Arc<Self>, message: Position) -> Result<()> {
        for reaction in &REACTIONS[2..] {
            wait(300 * MS).await;
            self.call(&self.owner, CREATOR, message, reaction, Add).await?;
        }
        Ok(())
    }

    /// Makes a call, and records it unless it was refused without effect.
    async fn call(
        &self,
        sdk: &Sdk,
        user: User,
        message: Position,
        reaction: &'static str,
        action: ReactionAction,
    ) -> Result<(), RequestError> {
        let (group, channel, began) = (&self.group, &self.channel, self.now());
        let outcome = match action {
            Add => sdk.add_reaction(group, channel, message, reaction).await,
            Remove => sdk.remove_reaction(group, channel, message, reaction).await,
            Clear => sdk.clear_reaction(group, channel, message, reaction).await,
        };
        if !matches!(&outcome, Err(error) if error.class == Class::Fatal && !error.outcome_unknown) {
            self.calls.lock().push(Call {
                message: Some(message.seq),
                reaction: Some(reaction),
                user: (action != Clear).then_some(user),
                adds: action == Add,
                revision: outcome.as_ref().ok().map(|state| state.revision),
                is_uncertain: outcome.is_err() || self.now() - began > SINGLE_ATTEMPT_MAX,
            });
        }
        outcome.map(drop)
    }

    /// Audits all messages until nothing differs, or the time is up.
    async fn settle(self: Arc<Self>) {
        let deadline = self.now() + SETTLE_MAX;
        let mut audit = self.audit().await;
        while audit.is_err() && self.now() < deadline {
            wait(SECOND).await;
            audit = self.audit().await;
        }
        let seen = || format!("{audit:?}");
        self.check("calls, indexes and annotations agree", audit.is_ok(), seen);
    }

    /// Fails at the first difference between the calls, the reactors and the counts, and then audits threads, files and search.
    async fn audit(&self) -> Result<()> {
        let (group, channel, mut due) = (&self.group, &self.channel, Vec::new());
        for &message in &self.messages {
            let (seq, mut counts) = (message.seq, Counts::new());
            for reaction in REACTIONS {
                let users = self.reactors(message, reaction).await?;
                let is_explained = self.is_explained(seq, reaction, &users);
                ensure!(is_explained, "{reaction} on {seq}: no calls lead to {users:?}");
                counts.insert(reaction.to_owned(), users.len() as u64);
            }
            counts.retain(|_, count| *count > 0);
            due.push((seq, counts));
        }
        let devices = self.devices.lock().clone();
        for device in devices {
            let Device { user, sdk, chat, .. } = &*device;
            let page = sdk.history_annotated(group, channel, Seq(0), Direction::After, PAGE_ENTRIES_MAX);
            let page = page.await?;
            for (seq, due) in &due {
                let shown = chat.with_timeline(|timeline| counts_of(timeline.annotations(*seq)));
                let paged = counts_of(page.annotations.get(*seq));
                ensure!(shown == *due, "{user} shows {shown:?} for {seq}, not {due:?}");
                ensure!(paged == *due, "{user} reads {paged:?} for {seq}, not {due:?}");
            }
        }
        self.audit_threads().await?;
        self.audit_files().await?;
        self.audit_search().await
    }

    async fn reactors(&self, message: Position, reaction: &str) -> Result<Vec<UserId>> {
        let (owner, mut users, mut after) = (&self.owner, Vec::new(), None);
        loop {
            let page = owner.reactors(&self.group, &self.channel, message, reaction, after, PAGE_USERS);
            let page = match page.await {
                Err(error) if error.code == Some(Code::TargetGone) => return Ok(users),
                page => page?,
            };
            users.extend(page.users);
            after = page.next;
            if after.is_none() {
                return Ok(users);
            }
        }
    }

    /// Whether each user is listed once or not at all, as their last acked call or an uncertain one demands, and nobody else is.
    fn is_explained(&self, message: Seq, reaction: &str, reactors: &[UserId]) -> bool {
        let (calls, mut listed) = (self.calls.lock(), 0);
        let agrees = (0..USERS).map(User).all(|user| {
            let has_reacted = reactors.contains(&user.id());
            listed += usize::from(has_reacted);
            let mut calls = calls.iter().filter(|call| {
                call.message.is_none_or(|seq| seq == message)
                    && call.reaction.is_none_or(|name| name == reaction)
                    && call.user.is_none_or(|caller| caller == user)
            });
            let acked = calls.clone().filter_map(|call| Some((call.revision?, call.adds)));
            let (revision, adds) = acked.max().unwrap_or_default();
            has_reacted == adds
                || (revision != FINAL && calls.any(|call| call.is_uncertain && call.adds == has_reacted))
        });
        agrees && listed == reactors.len()
    }
}

fn counts_of(annotations: Option<&Annotations>) -> Counts {
    let counts = annotations.into_iter().flat_map(|all| &all.reactions.counts);
    counts.map(|(name, count)| (name.to_string(), *count)).collect()
}
