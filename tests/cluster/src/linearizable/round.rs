//! One round on a new cluster: it starts the workload, kills and restarts a leader, injects a second fault, and exports the logs.

use std::path::Path;

use anyhow::{Context, Result, anyhow};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::clients::{Clients, user_of};
use super::recording::{Fault, Head, Kill, Led, Recording, Stored};
use crate::audit::{self, Line};
use crate::crash::inject::{Injected, Injector};
use crate::leader_kill;
use crate::process::Binary;
use crate::system::{Shape, System};
use crate::{PATIENCE, crash};

/// The number of users. The first creates the group, and kicks the others.
const USERS: usize = 4;

/// Short Raft logs, so that a restarted node may need a snapshot.
const SHAPE: Shape = Shape::SHORT_LOGS;
const CHANNELS_PER_SHARD: usize = 1;

/// The range of the number of acks per channel that are awaited before, during and after the faults.
const WAIT_ACKS: std::ops::Range<usize> = 15..30;

/// A leader is killed when one of its channels has at least this many operations in flight.
const IN_FLIGHT: usize = 3;

/// The second fault is one of these, with equal probability. `None` is another leader kill.
const OTHERS: [Option<crash::Fault>; 7] = [
    None,
    Some(crash::Fault::KillTwo),
    Some(crash::Fault::Pause),
    Some(crash::Fault::Partition),
    Some(crash::Fault::OneWay),
    Some(crash::Fault::Rough),
    Some(crash::Fault::HeldDisk),
];

/// Runs a round. Once the workload has started, an error is stored in the recording instead of being returned.
pub async fn round(binary: &Binary, dir: &Path, seed: u64) -> Result<Recording> {
    let mut random = StdRng::seed_from_u64(seed);
    let placed = leader_kill::channels(SHAPE, CHANNELS_PER_SHARD)?;
    let channels: Vec<String> = placed.iter().map(|(_, name)| name.clone()).collect();
    let mut system = System::start(binary, dir, random.random(), SHAPE).await?;
    let clients = Clients::start(binary, &system.cluster(), USERS, &channels, random.random()).await?;
    let mut round = Round {
        system: &mut system,
        clients,
        placed,
        random,
        recording: Recording {
            head: Head {
                seed,
                users: USERS,
                channels,
                stopped: None,
            },
            ..Recording::default()
        },
    };
    let stopped = round.all().await.err();
    round.recording.head.stopped = stopped.map(|error| format!("{error:#}"));
    Ok(round.recording)
}

struct Round<'a> {
    system: &'a mut System,
    clients: Clients,
    /// Each channel's shard and name.
    placed: Vec<(u32, String)>,
    random: StdRng,
    recording: Recording,
}

impl Round<'_> {
    /// Injects the faults, stops the workload and exports the logs. The operations are recorded even after an error.
    async fn all(&mut self) -> Result<()> {
        let result = self.faults().await;
        let finished = self.clients.finish(PATIENCE).await;
        self.recording.calls = self.clients.recorder.take();
        let logs = match result {
            Ok(()) => self.logs(),
            Err(error) => Err(error),
        };
        // Without an export the logs are empty, so that the history can still be saved and read.
        let none = || vec![Vec::new(); self.placed.len()];
        self.recording.logs = logs.as_ref().map_or_else(|_| none(), Clone::clone);
        logs?;
        finished.map_err(|unanswered| anyhow!(unanswered))
    }

    fn logs(&self) -> Result<Vec<Vec<Stored>>> {
        let (binary, cluster) = (self.system.binary(), self.system.cluster());
        let log = |(_, name): &(u32, String)| stored(&audit::export(binary, &cluster, name)?);
        self.placed.iter().map(log).collect()
    }

    async fn faults(&mut self) -> Result<()> {
        self.served().await.context("before the first fault")?;
        self.kill_leader().await.context("killing a leader")?;
        match OTHERS.choose(&mut self.random).copied().flatten() {
            Some(fault) => self.inject(fault).await.context(fault.name())?,
            None => self.kill_leader().await.context("killing another leader")?,
        }
        self.served().await.context("after the last fault")
    }

    async fn served(&mut self) -> Result<()> {
        let count = self.random.random_range(WAIT_ACKS);
        let served = self.clients.ledger.all_more(count, PATIENCE).await;
        served.map_err(|silent| anyhow!(silent))
    }

    /// Kills the leader of a random channel's shard, waits for acks without it, and restarts it.
    async fn kill_leader(&mut self) -> Result<()> {
        let status = self.system.await_whole()?;
        let victim = self.random.random_range(0..self.placed.len());
        let shard = self.placed[victim].0;
        let (node, _) = status
            .lead(shard)
            .ok_or_else(|| anyhow!("shard {shard} has no leader"))?;
        let led = (0..self.placed.len()).filter_map(|channel| {
            let (leader, term) = status.lead(self.placed[channel].0)?;
            (leader == node).then_some(Led {
                channel,
                term,
                term_after: term,
            })
        });
        let mut led: Vec<Led> = led.collect();
        self.clients.recorder.busy(victim, IN_FLIGHT, PATIENCE).await?;
        let at_us = self.clients.recorder.now_us();
        self.system.kill_core(node as usize)?;
        let gone_us = self.clients.recorder.now_us();
        self.served().await.context("with one node of three killed")?;
        self.system.start_core(node as usize)?;
        let whole = self.system.await_whole()?;
        for led in &mut led {
            let lead = whole.lead(self.placed[led.channel].0);
            led.term_after = lead.map_or(led.term, |(_, term)| term);
        }
        self.recording.kills.push(Kill {
            node,
            at_us,
            gone_us,
            led,
        });
        Ok(())
    }

    /// Injects a fault, and waits until all core nodes are up again.
    async fn inject(&mut self, fault: crash::Fault) -> Result<()> {
        let at_us = self.clients.recorder.now_us();
        let mut injector = Injector {
            system: &mut *self.system,
            ledger: &self.clients.ledger,
            random: &mut self.random,
            injected: Injected::default(),
        };
        injector.inject(fault).await?;
        self.system.await_cores()?;
        self.recording.faults.push(Fault {
            kind: fault.name().to_owned(),
            at_us,
            to_us: self.clients.recorder.now_us(),
        });
        Ok(())
    }
}

/// The messages of an exported log, without its other entries.
fn stored(lines: &[Line]) -> Result<Vec<Stored>> {
    let messages = lines.iter().filter(|line| line.kind == "message");
    let stored = messages.map(|line| {
        let hash = line.hash.as_deref().and_then(|hash| hash.get(..16));
        let body = hash.and_then(|hash| u64::from_str_radix(hash, 16).ok());
        Ok(Stored {
            seq: line.seq,
            user: line.sender.as_deref().and_then(user_of),
            key: line.client_id.context("a message without a key")?,
            body: body.context("a message without a hash")?,
        })
    });
    stored.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizable::clients::short;

    #[test]
    fn an_exported_message_converts_to_its_recorded_form() {
        let mut hash = [7; 32];
        hash[0] = 0xab;
        let line = |kind: &str, seq| Line {
            seq,
            ts: 1,
            kind: kind.to_owned(),
            sender: Some("user-2".to_owned()),
            client_id: Some(9),
            hash: Some(hash.iter().map(|byte| format!("{byte:02x}")).collect()),
        };
        let expected = Stored {
            seq: 1,
            user: Some(2),
            key: 9,
            body: short(hash),
        };
        assert_eq!(
            stored(&[line("message", 1), line("fence", 1)]).expect("read"),
            [expected]
        );
        let mut unknown = line("message", 1);
        unknown.hash = None;
        assert!(stored(&[unknown]).is_err());
    }
}
