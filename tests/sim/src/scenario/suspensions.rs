//! Suspensions that delete their users' messages, under faults. Each round suspends a user who keeps sending, and who reconnects with
//! fresh tokens. Afterwards the suspension is lifted, and the user writes again.
//!
//! The id of each message is the time of its send.

use std::sync::Arc;

use anyhow::{Result, bail};
use rand::RngExt as _;
use throng_client::{Client as Sdk, ClientMessageId, EntryKind, Hole};
use throng_protocol::cluster::events::{
    EventFilter, EventPosition, EventQuery, EventStart, EventSubject, EventType, EventsRequest,
};
use throng_protocol::cluster::response::Events;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::suspensions::{PERMANENT, SuspensionRequest, SuspensionUpdate};
use throng_protocol::cluster::{AppSettingsUpdate, Request};
use throng_protocol::limits::DELETE_MESSAGES_S_MAX;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_protocol::rpc;

use super::bans::{DOWNTIME, EARLIER, Fault, LATER, LEAD, STEP_MAX, World};
use super::kit::{MS, RETRY_PAUSE, SECOND, Stage, home_edge, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;
use crate::requests::{Member, app_settings};

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "suspensions",
    run,
};

/// The time after the response from which nothing of the user is stored.
const APPLIES: Us = 2 * SECOND;

/// How long a user keeps trying after that.
const PERSISTENCE: Us = 3 * SECOND;

/// An acknowledged suspension.
struct Suspended {
    user: User,
    member: Member,
    answered: Us,
    /// Each attempt may have been stored: a repeat that deletes messages is a new suspension.
    attempts: usize,
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?;
    stage.use_perfect_network();
    let world = stage.set_up(|env| async move {
        env.create_app().await?;
        let update = AppSettingsUpdate {
            events: Some(true),
            ..AppSettingsUpdate::default()
        };
        env.back_end.insist(&app_settings(&env.app, update)).await;
        World::create(env).await
    })?;
    let played = play(&mut stage, &world);
    stage.flush();
    let outcome = stage.finish();
    world.check_invariants(&outcome, &["replicas"]);
    world.conclude(findings, outcome, played)
}

fn play(stage: &mut Stage, world: &Arc<World>) -> Result<()> {
    let during_request = |stage: &mut Stage| {
        stage.run_for(LEAD + world.random("kill").random_range(0..100 * MS));
        stage.kill_leader(META_SHARD, DOWNTIME)
    };
    let during_scan = |stage: &mut Stage| {
        stage.call_on(world, World::await_deletion)??;
        stage.kill_leader(world.message, DOWNTIME)
    };
    // The edge misses the suspension, and forwards the waiting sends when it reaches the core again.
    let edge_cut = |stage: &mut Stage| {
        stage.run_for(LEAD - 50 * MS);
        stage.isolate(stage.edges[usize::from(home_edge(User(3))) - 1].host.id);
        stage.run_for(APPLIES + SECOND);
        stage.heal();
        Ok(())
    };
    // The message leader keeps its quorum, but does not hear the meta leader.
    let path_cut = |stage: &mut Stage| {
        stage.transfer(META_SHARD, 0)?;
        stage.transfer(world.message, 1)?;
        stage.cut(0, 1);
        stage.run_for(3 * SECOND + APPLIES + PERSISTENCE);
        stage.heal();
        Ok(())
    };
    let rounds: [(u8, Us, Fault<'_>); 5] = [
        (1, LEAD, &during_request),
        (2, LEAD, &during_scan),
        (3, LEAD, &edge_cut),
        (4, SECOND, &path_cut),
        (5, 5 * SECOND, &Stage::random_faults),
    ];
    for (user, lead, fault) in rounds {
        let suspended = stage.during(Arc::clone(world).suspend(User(user), lead), fault)??;
        stage.call_on(world, |world| world.lift(suspended))??;
    }
    Ok(())
}

impl World {
    async fn log_in(&self, user: User) -> Result<Sdk> {
        self.connect(user, "laptop", &[home_edge(user)]).await
    }

    async fn send_now(&self, sdk: &Sdk, body: &'static str) -> Result<()> {
        let id = ClientMessageId(self.now());
        sdk.send_with_id(&self.group, &self.channels[0], id, body).await?;
        Ok(())
    }

    fn suspension(&self, (user, number): Member, until_ms: u64, delete_messages_s: u32) -> Request {
        Request::from(SuspensionRequest::Set(SuspensionUpdate {
            app: self.app.clone(),
            user,
            number,
            until_ms,
            delete_messages_s,
            note: Note::default(),
        }))
    }

    /// Suspends a user after `lead`.
    async fn suspend(self: Arc<Self>, user: User, lead: Us) -> Result<Suspended> {
        let member = self.register(&[user]).await?.remove(0);
        let persist = async {
            loop {
                if let Ok(sdk) = self.log_in(user).await {
                    while self.send_now(&sdk, EARLIER).await.is_ok() {}
                }
                wait(RETRY_PAUSE).await;
            }
        };
        let suspend = async {
            wait(lead).await;
            let (request, mut attempts) = (
                self.suspension(member.clone(), PERMANENT, DELETE_MESSAGES_S_MAX),
                1,
            );
            while self.back_end.ask(&request).await.is_err() {
                attempts += 1;
                wait(RETRY_PAUSE).await;
            }
            let answered = self.now();
            wait(APPLIES + PERSISTENCE).await;
            Suspended {
                user,
                member,
                answered,
                attempts,
            }
        };
        tokio::select! {
            biased;
            suspended = suspend => Ok(suspended),
            () = persist => unreachable!("it never ends"),
        }
    }

    /// Awaits and audits the deletion, and lifts the suspension. All users from 1 to this one have been suspended.
    async fn lift(self: Arc<Self>, suspended: Suspended) -> Result<()> {
        let (user, number) = (suspended.user, suspended.member.1);
        self.back_end.reconnect().await;
        for shard in self.back_end.map().await?.shard_ids(Plane::Message) {
            let is_deleting = || {
                rpc!(SuspensionRequest::IsDeleting {
                    shard,
                    app: self.app.clone(),
                    number
                })
            };
            while self.back_end.call(is_deleting()).await? {
                wait(RETRY_PAUSE).await;
            }
        }
        let all = Vec::from_iter((1..=user.0).map(|number| User(number).id()));
        let log = self.read().await?;
        for entry in log
            .iter()
            .filter(|entry| entry.kind == EntryKind::Message.number())
        {
            let is_due = all.contains(&entry.sender) && entry.body != LATER;
            let is_exact = is_due == (entry.hole == Hole::Deleted.number());
            self.check(
                "exactly the suspended users' messages are deleted",
                is_exact,
                || format!("{entry:?}"),
            );
            // The ids that the SDK has chosen in the setup are no times.
            let is_late = (suspended.answered + APPLIES..=self.now()).contains(&entry.client_message_id.0);
            self.check(
                "nothing is stored from two seconds after the response",
                !is_late,
                || format!("{entry:?}"),
            );
        }
        let later = log.iter().filter(|entry| entry.body == LATER).count();
        self.check("messages after a lifting stay", later == all.len() - 1, || {
            format!("{later} are left")
        });
        let refusal = self.log_in(user).await.err().map(|error| format!("{error:#}"));
        let is_refused = refusal.as_ref().is_some_and(|text| text.contains("suspended"));
        self.check("a suspended user cannot log in", is_refused, || {
            format!("{user}: {refusal:?}")
        });

        self.back_end
            .insist(&self.suspension(suspended.member, 0, 0))
            .await;
        self.send_now(&self.log_in(user).await?, LATER).await?;
        let events = loop {
            let events = self.suspension_events(user).await?;
            if events.contains(&EventType::UserUnsuspended) {
                break events;
            }
            wait(RETRY_PAUSE).await;
        };
        let before = events
            .iter()
            .take_while(|kind| **kind == EventType::UserSuspended)
            .count();
        let is_once = (1..=suspended.attempts).contains(&before) && events.len() == before + 1;
        self.check("each change has one event", is_once, || {
            format!("{user}: {events:?}")
        });
        Ok(())
    }

    async fn suspension_events(&self, of: User) -> Result<Vec<EventType>> {
        let (shard, app) = (self.management, self.app.clone());
        let query = EventQuery {
            start: EventStart::At(EventPosition::default()),
            filter: EventFilter::default(),
            limit: 100,
            with_messages: false,
        };
        let Events::Page(page) = self
            .back_end
            .call(rpc!(EventsRequest::Read { shard, app, query }))
            .await?
        else {
            bail!("the events have expired");
        };
        let events = page.events.into_iter();
        let events = events.filter(
            |event| matches!(&event.subject, EventSubject::Suspension { user, .. } if *user == of.id()),
        );
        Ok(events.map(|event| event.kind).collect())
    }
}
