//! Closed groups and invitations under faults: the management leader dies or is isolated, and then the seed's random faults strike.
//!
//! In each round a stranger keeps trying to join a group while it is created closed. Then users race for a code with few uses, and each
//! winner repeats the request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use rand::RngExt as _;
use throng_client::{Client as Sdk, Code, GroupId, InvitationOptions, MemberQuery, UserId};
use throng_protocol::ids::ShardId;
use throng_protocol::limits::INVITATION_LIFETIME_S_MAX;
use throng_protocol::placement::Plane;

use super::bans::{DOWNTIME, Fault, STEP_MAX};
use super::kit::{ANY_EDGE, Env, MS, SDK_DEADLINE, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;
use crate::world::CREATOR;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "invitations",
    run,
};

/// It has no code. All later users race.
const STRANGER: User = User(1);
const USERS: u8 = 14;
const USES: u32 = 5;

/// The period in which the requests of a step begin, and its scripted fault strikes.
const BURST: Us = 100 * MS;

#[derive(Debug)]
struct World {
    env: Env,
    management: ShardId,
    /// By user.
    sessions: Vec<Sdk>,
}

extend!(World, env: Env);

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
    let kill = |stage: &mut Stage| {
        stage.run_for(world.random("kill").random_range(0..BURST));
        stage.kill_leader(world.management, DOWNTIME)
    };
    let isolate = |stage: &mut Stage| {
        stage.run_for(world.random("isolation").random_range(0..BURST));
        stage.isolate_leader(world.management, 2 * SECOND)
    };
    let rounds: [(Us, Fault<'_>); 4] = [
        (BURST, &kill),
        (BURST, &kill),
        (BURST, &isolate),
        (10 * SECOND, &Stage::random_faults),
    ];
    for (round, (period, fault)) in rounds.into_iter().enumerate() {
        let group = GroupId::new(&format!("family-{round}"))?;
        let code = stage.during(Arc::clone(world).found(group.clone(), period), fault)??;
        stage.during(Arc::clone(world).race(group, code, period), fault)??;
    }
    Ok(())
}

impl World {
    async fn create(env: Env) -> Result<Arc<Self>> {
        let management = env
            .create_app()
            .await?
            .shard_ids(Plane::Management)
            .next()
            .context("no shard")?;
        let mut sessions = Vec::new();
        for user in (0..USERS).map(User) {
            let mut config = env.client(user, "phone", ANY_EDGE)?;
            config.request_deadline = SDK_DEADLINE;
            sessions.push(Sdk::connect(config).await?);
        }
        Ok(Arc::new(Self {
            env,
            management,
            sessions,
        }))
    }

    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }

    /// Creates a closed group within `period`, and returns the code of its invitation.
    async fn found(self: Arc<Self>, group: GroupId, period: Us) -> Result<String> {
        wait(self.random("creation").random_range(0..period / 2)).await;
        let owner = self.session(CREATOR);
        let create = async {
            owner.create_group_with_policy(&group, true).await?;
            // A leap of the clocks must not end it.
            let lifetime = Duration::from_secs(INVITATION_LIFETIME_S_MAX.into());
            let options = InvitationOptions::default().lifetime(lifetime).uses_max(USES);
            anyhow::Ok(owner.create_invitation(&group, options).await?)
        };
        let intrude = async {
            loop {
                let joined = self.session(STRANGER).join(&group).await;
                if !matches!(&joined, Err(error) if error.code == Some(Code::GroupUnknown)) {
                    let is_refused = matches!(&joined, Err(error) if error.code == Some(Code::Forbidden));
                    self.check("a stranger cannot join", is_refused, || format!("{joined:?}"));
                    return anyhow::Ok(());
                }
            }
        };
        let (invitation, ()) = tokio::try_join!(create, intrude)?;
        let listed = owner.invitations(&group).await?;
        self.check("a retry creates no second code", listed.len() == 1, || {
            format!("{listed:?}")
        });
        Ok(invitation.code)
    }

    async fn race(self: Arc<Self>, group: GroupId, code: String, period: Us) -> Result<()> {
        let racers = (STRANGER.0 + 1..USERS).map(|user| self.accept(User(user), &group, &code, period));
        let mut expected = BTreeSet::from_iter(try_join_all(racers).await?.into_iter().flatten());
        self.check(
            "each use admits one user",
            expected.len() == USES as usize,
            || format!("{expected:?}"),
        );
        expected.insert(CREATOR.id());
        let page = self
            .session(CREATOR)
            .members(&group, MemberQuery::default())
            .await?;
        let members = BTreeSet::from_iter(page.members.into_iter().map(|member| member.user));
        self.check("exactly the winners have joined", members == expected, || {
            format!("{members:?} instead of {expected:?}")
        });
        Ok(())
    }

    /// Accepts a code within `period`, and returns the user if it has won a use.
    async fn accept(&self, user: User, group: &GroupId, code: &str, period: Us) -> Result<Option<UserId>> {
        wait(self.random(&format!("race of {user}")).random_range(0..period)).await;
        match self.session(user).accept_invitation(group, code).await {
            Err(error) if error.code == Some(Code::Forbidden) => return Ok(None),
            accepted => accepted?,
        }
        let repeated = self.session(user).accept_invitation(group, code).await;
        self.check("a winner's retry succeeds", repeated.is_ok(), || {
            format!("{user}: {repeated:?}")
        });
        Ok(Some(user.id()))
    }
}
