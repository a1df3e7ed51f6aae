//! The script: the first balance, rounds of changes in a random order, the audit, and the loss of a shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use rand::RngExt as _;
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use throng_protocol::cluster::ShardsChange;
use throng_protocol::ids::{ChannelId, NodeId, ShardId};
use throng_raft_store::sim_disk::Image;

use super::faults::Fault;
use super::operator::Move;
use super::{MS, OBSERVE_EVERY, REPLICAS, SECOND, World, place, wait};
use crate::net::Us;
use crate::stale;

/// Every seed plays these rounds.
const ALWAYS: [Round; 4] = [
    Round::Storm,
    Round::Move(Fault::Crash),
    Round::MoveBack,
    Round::AddShard,
];
/// Each seed plays [`CHOSEN`] of these, which keeps it short.
const OTHERS: [Round; 11] = [
    Round::Move(Fault::CrashAll),
    Round::Move(Fault::Partition),
    Round::Move(Fault::FullTarget),
    Round::Move(Fault::SlowDisk),
    Round::Move(Fault::EmptiedDisk),
    Round::Balance,
    Round::TwoOperators,
    Round::Redirect,
    Round::Sleeper,
    Round::OldDisk,
    Round::Exchange,
];
const CHOSEN: usize = 4;

/// The moves of [`Round::Storm`].
const STORM_MOVES: usize = 6;

/// The channels that are created while a shard is added, and again after one is closed.
const NEW_CHANNELS: usize = 3;
/// How long a lost shard is watched after its nodes have rejoined: several times as long as forming a shard takes.
const LOST_FOR: Us = 3 * SECOND;

#[derive(Debug, Clone, Copy)]
enum Round {
    Balance,
    Move(Fault),
    MoveBack,
    AddShard,
    TwoOperators,
    Redirect,
    Storm,
    Sleeper,
    OldDisk,
    Exchange,
}

impl World {
    pub(super) fn play(&mut self) -> Result<()> {
        let mut rounds = OTHERS.into_iter().sample(&mut self.random, CHOSEN);
        rounds.extend(ALWAYS);
        rounds.shuffle(&mut self.random);
        self.settle().context("at the start")?;
        for round in [Round::Balance].into_iter().chain(rounds) {
            let now = self.stage.now;
            tracing::debug!("{now} us: round {round:?} on {:?}", self.report.voters);
            self.round(round)
                .with_context(|| format!("round {round:?} from {now} us"))?;
        }
        let (closed, channels) = self.close_shard().context("closing a shard")?;
        let homes = self.audit().context("the audit")?;
        for channel in channels {
            self.check(
                "a closed shard gets no channel",
                homes.get(&channel) != Some(&closed),
                || format!("{channel} is on shard {closed}"),
            );
        }
        self.lose_shard(&homes).context("losing a shard")
    }

    fn round(&mut self, round: Round) -> Result<()> {
        match round {
            Round::Balance => self.balance(),
            Round::Move(fault) => self.move_under(fault),
            Round::MoveBack => self.move_back(),
            Round::AddShard => self.add_shard(),
            Round::TwoOperators => self.two_operators(),
            Round::Redirect => self.redirect(),
            Round::Storm => self.storm(),
            Round::Sleeper => self.sleeper(),
            Round::OldDisk => self.old_disk(),
            Round::Exchange => self.exchange(),
        }?;
        self.settle()
    }

    /// Requests a change under a fault, and repeats it afterwards, since the request may have been lost.
    fn change_under(&mut self, change: &ShardsChange, aim: Move, fault: Fault) -> Result<()> {
        self.submit(change.clone());
        self.disturb(aim, fault);
        self.settle()?;
        self.commit(change)
    }

    /// Random nodes for the fault of a change whose nodes the planner chooses.
    fn any_aim(&mut self) -> Move {
        let (mut nodes, mut shards) = (self.nodes(), self.shards());
        nodes.shuffle(&mut self.random);
        shards.shuffle(&mut self.random);
        Move {
            shard: shards[0],
            from: nodes[0],
            to: nodes[1],
        }
    }

    fn balance(&mut self) -> Result<()> {
        let (aim, fault) = (self.any_aim(), self.transient_fault());
        self.change_under(
            &ShardsChange::Balance {
                replicas: Some(REPLICAS),
            },
            aim,
            fault,
        )
    }

    fn move_under(&mut self, fault: Fault) -> Result<()> {
        let step = self.choose_move(|_| true)?;
        self.change_under(&step.change(), step, fault)?;
        let voters = self.voters(step.shard);
        let is_moved = voters.contains(&step.to) && !voters.contains(&step.from);
        self.check("a move takes effect", is_moved, || {
            format!("{step:?} leaves {voters:?}")
        });
        Ok(())
    }

    /// A replica returns to its node before, while or after its old data is deleted.
    fn move_back(&mut self) -> Result<()> {
        let (step, fault) = (self.choose_move(|_| true)?, self.transient_fault());
        self.commit(&step.change())?;
        self.await_voters()?;
        self.run_into_change(step.shard);
        self.change_under(&step.back().change(), step.back(), fault)
    }

    fn add_shard(&mut self) -> Result<()> {
        let total = self.message_shards().len() + 1;
        for _ in 0..NEW_CHANNELS {
            let delay = self.random.random_range(0..=3 * SECOND);
            let traffic = Arc::clone(&self.traffic);
            drop(self.stage.spawn(async move {
                wait(delay).await;
                traffic.add_channel().await
            }));
        }
        let created = self.stage.now + 3 * SECOND;
        let (aim, fault) = (self.any_aim(), self.transient_fault());
        self.change_under(
            &ShardsChange::Add {
                total: total.try_into()?,
                pool: None,
            },
            aim,
            fault,
        )?;
        self.run_for(created.saturating_sub(self.stage.now));
        self.await_voters()?;
        let shards = self.message_shards();
        self.check("a repeated request adds one shard", shards.len() == total, || {
            format!("{shards:?}")
        });
        Ok(())
    }

    /// Concurrent changes, two of them of the same shard. Any may be refused.
    fn two_operators(&mut self) -> Result<()> {
        let first = self.choose_move(|_| true)?;
        let rival = self.choose_move(|step| step.shard == first.shard)?;
        let mut changes = [
            first.change(),
            rival.change(),
            ShardsChange::Balance { replicas: None },
        ];
        changes.shuffle(&mut self.random);
        for change in changes {
            self.submit(change);
            self.run_between(0..=100 * MS);
        }
        let fault = self.transient_fault();
        self.disturb(first, fault);
        Ok(())
    }

    /// A move is undone or gets another target while it is in progress, or stalled by a dead target.
    fn redirect(&mut self) -> Result<()> {
        let first = self.choose_move(|_| true)?;
        self.commit(&first.change())?;
        self.run_between(0..=400 * MS);
        let second = match self.random.random() {
            true => first.back(),
            false => self.choose_move(|step| step.shard == first.shard && step.from == first.to)?,
        };
        if self.random.random() {
            let fault = self.transient_fault();
            return self.change_under(&second.change(), second, fault);
        }
        self.crash(first.to);
        self.commit(&second.change())?;
        self.await_voters()?;
        self.heal();
        Ok(())
    }

    /// Moves of one shard and their faults follow each other without time to converge. Some are undone at once.
    fn storm(&mut self) -> Result<()> {
        let shard = self.any_aim().shard;
        for _ in 0..STORM_MOVES {
            let (step, fault) = (
                self.choose_move(|step| step.shard == shard)?,
                self.transient_fault(),
            );
            self.submit(step.change());
            if self.random.random() {
                self.run_into_change(shard);
                self.submit(step.back().change());
            }
            self.disturb(step, fault);
            self.eventually(|world| world.ask(None))?;
        }
        Ok(())
    }

    /// A node is down or isolated during three moves, the first of which takes its replica. It may get that back as it wakes.
    fn sleeper(&mut self) -> Result<()> {
        let first = self.choose_move(|_| true)?;
        match self.random.random() {
            true => self.crash(first.from),
            false => self.isolate(&[first.from], false),
        }
        let mut step = first;
        for _ in 0..3 {
            self.commit(&step.change())?;
            self.await_voters()?;
            step = self.choose_move(|step| step.to != first.from)?;
        }
        self.heal();
        if self.random.random() {
            let back = self.choose_move(|step| step.shard == first.shard && step.to == first.from)?;
            self.commit(&back.change())?;
        }
        Ok(())
    }

    /// After a move, one of its nodes gets its disk from before or during the move.
    fn old_disk(&mut self) -> Result<()> {
        let step = self.choose_move(|_| true)?;
        let node = self.victim(step);
        self.submit(step.change());
        self.run_between(0..=500 * MS);
        let image = Image::clone(&self.core(node).disk.durable());
        self.commit(&step.change())?;
        self.settle()?;
        self.eventually(|world| {
            let is_detectable = stale::is_detectable(&world.stage.cores, place(node), &image);
            ensure!(is_detectable, "the peers record no later state of node {node}");
            Ok(())
        })?;
        self.crash(node);
        self.stage.cores[place(node)].restore_disk(self.random.random(), image);
        self.run_between(stale::DOWN);
        self.heal();
        Ok(())
    }

    /// A node of a move is lost. The operator removes it, and adds an empty one with the same id.
    fn exchange(&mut self) -> Result<()> {
        let step = self.choose_move(|_| true)?;
        self.submit(step.change());
        self.run_into_change(step.shard);
        let node = self.victim(step);
        self.stage.exchange_core(place(node), self.random.random());
        Ok(())
    }

    /// Returns the closed shard, and channels that were created afterwards.
    fn close_shard(&mut self) -> Result<(ShardId, Vec<ChannelId>)> {
        let shard = self
            .message_shards()
            .into_iter()
            .choose(&mut self.random)
            .context("no message shard")?;
        self.commit(&ShardsChange::SetClosed { shard, closed: true })?;
        // The management leader goes by its own replica of the meta shard.
        self.run_for(SECOND);
        self.settle()?;
        let created = (0..NEW_CHANNELS).map(|_| Arc::clone(&self.traffic).add_channel());
        let created = try_join_all(created.collect::<Vec<_>>());
        Ok((shard, self.call(created)??))
    }

    /// Empties all disks of a message shard. It must stay closed, while its nodes rejoin their other shards.
    fn lose_shard(&mut self, homes: &BTreeMap<ChannelId, ShardId>) -> Result<()> {
        let lost = *homes.values().choose(&mut self.random).context("no channel")?;
        let doomed = self.voters(lost);
        self.move_quorums_off(&doomed, lost)?;
        tracing::debug!(
            "{} us: shard {lost} is lost on {:?}",
            self.stage.now,
            self.report.voters
        );
        for node in &doomed {
            self.stage.empty_core(place(*node), self.random.random());
        }
        self.run_between(stale::DOWN);
        self.heal();
        let before = self.traffic.journals();
        self.eventually(|world| {
            for shard in world.shards().into_iter().filter(|shard| *shard != lost) {
                for node in world.holders(shard) {
                    let has_rejoined = world.core(node).disk.durable().members().contains_key(&shard);
                    ensure!(
                        has_rejoined,
                        "node {node} does not rejoin shard {shard}: {:?}",
                        world.core(node).unready()
                    );
                }
            }
            for (channel, journal) in world.traffic.journals() {
                let serves = before
                    .get(&channel)
                    .is_none_or(|before| journal.delivered.len() > before.sent);
                ensure!(
                    serves || homes.get(&channel) == Some(&lost),
                    "{channel} of another shard stalls"
                );
            }
            Ok(())
        })?;
        for _ in 0..LOST_FOR / OBSERVE_EVERY {
            self.run_for(OBSERVE_EVERY);
            let leader = self.leader(lost);
            self.check("a lost shard stays closed", leader.is_none(), || {
                format!("{leader:?} leads shard {lost}")
            });
        }
        Ok(())
    }

    /// Moves replicas until the `doomed` nodes are a majority of no shard but `lost`.
    fn move_quorums_off(&mut self, doomed: &[NodeId], lost: ShardId) -> Result<()> {
        for shard in self.shards().into_iter().filter(|shard| *shard != lost) {
            let voters = self.voters(shard);
            for _ in voters.len() / 2..voters.iter().filter(|node| doomed.contains(node)).count() {
                let step = self.choose_move(|step| {
                    step.shard == shard && doomed.contains(&step.from) && !doomed.contains(&step.to)
                })?;
                self.commit(&step.change())?;
                self.await_voters()?;
            }
        }
        self.settle()
    }
}
