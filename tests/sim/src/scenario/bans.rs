//! Bans that delete their users' messages, under faults: a message leader dies during the scan, the management leader during the
//! request, and then the seed's random faults strike.
//!
//! Each round bans two users who keep sending, and who have left a key, a reaction and a report on another's message. Afterwards they are
//! unbanned and write again, which no later scan may delete.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use rand::RngExt as _;
use throng_client::{
    BanOptions, ChannelId, Client as Sdk, Code, Direction, Entry, EntryKind, GroupId, Hole, Position,
    ReportReason, Seq,
};
use throng_protocol::ids::ShardId;
use throng_protocol::limits::{DELETE_MESSAGES_S_MAX, PAGE_ENTRIES_DEFAULT};
use throng_protocol::placement::PlacementKey;

use super::kit::{ANY_EDGE, Env, MS, SDK_DEADLINE, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;
use crate::world::CREATOR;

pub(crate) const SCENARIO: Scenario = Scenario { name: "bans", run };

/// The longest that one step of the script may take.
pub(super) const STEP_MAX: Us = 120 * SECOND;

/// The owner, two users for each of three rounds, and one who is never banned.
const USERS: u8 = 8;

const CHANNELS: usize = 3;

/// The messages of each user in each channel before the first round: enough that a channel's deletions take several steps of a scan.
const MESSAGES: usize = 130;

/// The time from the start of a round to its bans, for which a fault can wait.
pub(super) const LEAD: Us = 300 * MS;

/// The shortest downtime of a killed leader.
pub(super) const DOWNTIME: Us = 500 * MS;

/// The time in which a recovered cluster must finish the deletions.
const DELETION_MAX: Us = 30 * SECOND;

/// The body of all messages before their sender's ban, and of the one after the unban.
pub(super) const EARLIER: &str = "earlier";
pub(super) const LATER: &str = "later";

const REACTION: &str = "👍";

#[derive(Debug)]
pub(super) struct World {
    env: Env,
    pub(super) group: GroupId,
    pub(super) channels: Vec<ChannelId>,
    /// The group's shard.
    pub(super) management: ShardId,
    /// The shard of the first channel.
    pub(super) message: ShardId,
    /// A message of the last user in the first channel. Each of the others has left a key, a reaction and a report on it.
    marked: Position,
    /// By user.
    sessions: Vec<Sdk>,
}

extend!(World, env: Env);

pub(super) type Fault<'a> = &'a dyn Fn(&mut Stage) -> Result<()>;

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?;
    stage.use_perfect_network();
    let world = stage.set_up(World::create)?;
    let played = play(&mut stage, &world);
    stage.flush();
    let outcome = stage.finish();
    world.check_invariants(&outcome, &["replicas"]);
    world.conclude(findings, outcome, played)
}

fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    let during_scan = |stage: &mut Stage| {
        stage.call_on(world, World::await_deletion)??;
        stage.kill_leader(world.message, DOWNTIME)
    };
    let during_request = |stage: &mut Stage| {
        stage.run_for(LEAD + world.random("kill").random_range(0..100 * MS));
        stage.kill_leader(world.management, DOWNTIME)
    };
    let rounds: [(u8, Us, Fault<'_>); 3] = [
        (1, LEAD, &during_scan),
        (3, LEAD, &during_request),
        (5, 5 * SECOND, &Stage::random_faults),
    ];
    for (first, lead, fault) in rounds {
        let users = [User(first), User(first + 1)];
        let shared = Arc::clone(world);
        let bans = async move { try_join_all(users.map(|user| shared.ban(user, lead))).await };
        stage.during(bans, fault)??;
        stage.call_on(world, |world| world.settle(users))??;
    }
    Ok(())
}

impl World {
    pub(super) async fn create(env: Env) -> Result<Arc<Self>> {
        let (group, map) = (GroupId::new("town")?, env.create_app().await?);
        let (mut sessions, mut channels) = (Vec::new(), Vec::new());
        for user in (0..USERS).map(User) {
            let mut config = env.client(user, "phone", ANY_EDGE)?;
            config.request_deadline = SDK_DEADLINE;
            sessions.push(Sdk::connect(config).await?);
        }
        sessions[0].create_group(&group).await?;
        for number in 0..CHANNELS {
            let channel = ChannelId::new(&format!("hall-{number}"))?;
            sessions[0].create_channel(&group, &channel).await?;
            channels.push(channel);
        }
        try_join_all(sessions.iter().map(|sdk| sdk.join(&group))).await?;
        for _ in 0..MESSAGES {
            let mut sends = Vec::new();
            for sdk in &sessions {
                sends.extend(channels.iter().map(|channel| sdk.send(&group, channel, EARLIER)));
            }
            try_join_all(sends).await?;
        }
        let (author, others) = sessions.split_last().context("no user")?;
        let ack = author.send(&group, &channels[0], EARLIER).await?;
        let (epoch, seq) = (ack.epoch, ack.seq);
        let marked = Position { epoch, seq };
        for (number, sdk) in others.iter().enumerate() {
            let keys = vec![(number.to_string(), EARLIER.to_owned())];
            sdk.expand(&group, &channels[0], marked, keys, Vec::new()).await?;
            sdk.add_reaction(&group, &channels[0], marked, REACTION).await?;
            sdk.report(&group, &channels[0], marked, ReportReason::Spam)
                .await?;
        }
        let management = map.shard_of(PlacementKey::Group(&env.app, &group));
        let message = map.shard_of(PlacementKey::Channel(&env.app, &group, &channels[0]));
        let (management, message) = (
            management.context("no shard")?.id,
            message.context("no shard")?.id,
        );
        Ok(Arc::new(Self {
            env,
            group,
            channels,
            management,
            message,
            marked,
            sessions,
        }))
    }

    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }

    /// Bans a user after `lead`. The user sends until the ban's fence arrives.
    async fn ban(&self, user: User, lead: Us) -> Result<()> {
        let sending = async {
            let (sdk, channel) = (self.session(user), &self.channels[0]);
            while sdk.send(&self.group, channel, EARLIER).await.is_ok() {}
            anyhow::Ok(())
        };
        let banning = async {
            wait(lead).await;
            let options =
                BanOptions::default().delete_messages(Duration::from_secs(DELETE_MESSAGES_S_MAX.into()));
            self.session(CREATOR)
                .ban(&self.group, &user.id(), options)
                .await?;
            self.check_refused(user).await;
            anyhow::Ok(())
        };
        tokio::try_join!(banning, sending).map(drop)
    }

    async fn check_refused(&self, user: User) {
        let joined = self.session(user).join(&self.group).await;
        let is_refused = matches!(&joined, Err(error) if error.code == Some(Code::Forbidden));
        self.check("a banned user cannot join", is_refused, || {
            format!("{user}: {joined:?}")
        });
    }

    /// Waits for the next deletion in the first channel.
    pub(super) async fn await_deletion(self: Arc<Self>) -> Result<()> {
        let head = throng_client::From::Head;
        let mut entries = self
            .session(CREATOR)
            .subscribe(&self.group, &self.channels[0], head)
            .await?;
        while entries.recv().await.context("the subscription ended")?.kind != EntryKind::Delete.number() {}
        Ok(())
    }

    /// Awaits and audits a round's deletions, and then readmits its users. All users from 1 to these have been banned.
    async fn settle(self: Arc<Self>, users: [User; 2]) -> Result<()> {
        let banned: Vec<_> = (1..=users[1].0).map(|number| User(number).id()).collect();
        let is_message = |entry: &&Entry| entry.kind == EntryKind::Message.number();
        let is_left = |entry: &Entry| banned.contains(&entry.sender) && entry.body == EARLIER;
        let deadline = self.now() + DELETION_MAX;
        let due = [usize::from(USERS) - 1 - banned.len(); 3];
        while (self.read().await?.iter().any(is_left) || self.marks().await? != due) && self.now() < deadline
        {
            wait(SECOND).await;
        }
        let marks = self.marks().await?;
        self.check(
            "only the other users' keys, reactions and reports stay",
            marks == due,
            || format!("{marks:?} instead of {due:?}"),
        );
        // Read once more, because the last deletions may have fallen between two pages.
        let log = self.read().await?;
        let (mut deleted, mut later) = (0, 0);
        for entry in log.iter().filter(is_message) {
            let is_deleted = entry.hole == Hole::Deleted.number();
            let is_due = banned.contains(&entry.sender) && entry.body != LATER;
            self.check(
                "exactly the banned users' messages are deleted",
                is_deleted == is_due,
                || format!("{entry:?}"),
            );
            deleted += usize::from(is_deleted);
            later += usize::from(entry.body == LATER);
        }
        let deletions = log
            .iter()
            .filter(|entry| entry.kind == EntryKind::Delete.number())
            .count();
        self.check("each message is deleted once", deletions == deleted, || {
            format!("{deletions} deletions of {deleted}")
        });
        let readmitted = banned.len() - users.len();
        self.check("messages after an unban stay", later == readmitted, || {
            format!("{later} of {readmitted}")
        });
        self.tallies.count("deleted messages", deleted);
        for user in users {
            self.check_refused(user).await;
            self.session(CREATOR).unban(&self.group, &user.id()).await?;
            self.session(user).join(&self.group).await?;
            self.session(user)
                .send(&self.group, &self.channels[0], LATER)
                .await?;
        }
        Ok(())
    }

    /// The numbers of keys, reactors and reporters of the marked message.
    async fn marks(&self) -> Result<[usize; 3]> {
        let (owner, group, channel) = (self.session(CREATOR), &self.group, &self.channels[0]);
        let keys = owner
            .whole_expansion(group, channel, self.marked)
            .await?
            .expansion;
        let reactors = owner
            .reactors(group, channel, self.marked, REACTION, None, 0)
            .await?
            .users;
        let reports = owner.reports(group, 0).await?;
        let reporters = reports.iter().map(|report| report.reasons.len()).sum();
        Ok([keys.len(), reactors.len(), reporters])
    }

    /// The entries of all channels.
    pub(super) async fn read(&self) -> Result<Vec<Entry>> {
        let (owner, mut log) = (self.session(CREATOR), Vec::new());
        for channel in &self.channels {
            let mut after = Seq(0);
            loop {
                let page = owner.history(
                    &self.group,
                    channel,
                    after,
                    Direction::After,
                    PAGE_ENTRIES_DEFAULT,
                );
                let entries = page.await?.entries;
                let Some(last) = entries.last() else { break };
                after = last.seq;
                log.extend(entries);
            }
        }
        Ok(log)
    }
}
