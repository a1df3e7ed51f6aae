//! History import under faults. Two importers race to append the same source to one channel, and resume at the head that a conflict
//! reports. The log must be a prefix of the source, with every acked batch.
//!
//! Another channel of the shard gets live sends and their repeats. The imported times span years, so idempotency keys would expire if
//! those times reached the shard's clock.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Result, bail};
use bytes::Bytes;
use futures_util::future::try_join3;
use rand::RngExt as _;
use throng_protocol::cluster::import::{ImportReply, ImportRequest, ImportedMessage};
use throng_protocol::cluster::{Anchor, ChannelInfo, ChannelRequest, Direction, Reply, StoredOptions};
use throng_protocol::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Position, Seq};
use throng_protocol::limits::PAGE_ENTRIES_MAX;

use super::kit::{Env, MS, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::net::Us;
use crate::requests::{GroupRequests, Member, by_app};
use crate::simulation::SAFETY;
use crate::world::CREATOR;

pub(crate) const SCENARIO: Scenario = Scenario { name: "import", run };

/// The longest that one step of the script may take.
const STEP_MAX: Us = 180 * SECOND;

/// The load lasts as long as the scripted and the random faults.
const DURATION: Us = 6 * SECOND + SAFETY;

#[derive(Debug)]
struct World {
    env: Env,
    author: Member,
    imported: ChannelInfo,
    live: ChannelInfo,
    /// The highest head that a batch was acked with.
    acked: AtomicU64,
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
    world.tallies.require(&["batches", "conflicts"]);
    let faults = |stage: &mut Stage| {
        for _ in 0..2 {
            stage.run_for_some(500 * MS);
            stage.kill_leader(world.live.shard, 500 * MS)?;
        }
        stage.isolate_leader(world.live.shard, 2 * SECOND)?;
        stage.random_faults()
    };
    stage.during(Arc::clone(world).load(), &faults)??;
    stage.call_on(world, World::audit)?
}

impl World {
    async fn create(env: Env) -> Result<Arc<Self>> {
        env.create_app().await?;
        let group = GroupRequests::new(GroupId::new("town")?);
        let author = env.register(&[CREATOR]).await?.remove(0);
        env.back_end.insist(&group.create(author.clone())).await;
        let mut channels: Vec<ChannelInfo> = Vec::new();
        loop {
            let name = ChannelId::new(&format!("hall-{}", channels.len()))?;
            let live = env.back_end.channel(&group.create_channel(name, false)).await?;
            if let Some(imported) = channels.iter().find(|other| other.shard == live.shard) {
                return Ok(Arc::new(Self {
                    env,
                    author,
                    imported: imported.clone(),
                    live,
                    acked: AtomicU64::new(0),
                }));
            }
            channels.push(live);
        }
    }

    /// The message of the source that takes a seq. Pairs have equal times, and every tenth is a reply.
    fn source(&self, seq: u64) -> ImportedMessage {
        ImportedMessage {
            client_message_id: ClientMessageId(seq),
            at_ms: 1_000_000_000_000 + seq / 2 * 86_400_000,
            sender: Some(self.author.0.clone()),
            sender_number: self.author.1,
            body: seq.to_string().into(),
            thread: (seq % 10 == 5).then(|| Position {
                epoch: Epoch(1),
                seq: Seq(seq - 1),
            }),
            ..ImportedMessage::default()
        }
    }

    async fn load(self: Arc<Self>) -> Result<()> {
        let end = self.now() + DURATION;
        try_join3(self.import("one", end), self.import("other", end), self.send(end)).await?;
        Ok(())
    }

    async fn import(&self, importer: &str, end: Us) -> Result<()> {
        let (mut random, mut head) = (self.random(importer), 0);
        while self.now() < end {
            let (mut messages, mut last) = (Vec::new(), head);
            for _ in 0..random.random_range(1..=20) {
                let message = self.source(last + 1);
                last += message.seqs();
                messages.push(message);
            }
            let request = ImportRequest {
                app: self.app.clone(),
                group: self.imported.group.clone(),
                shard: self.imported.shard,
                channel: self.imported.number,
                epoch: None,
                after: Seq(head),
                messages,
            };
            match self.back_end.insist(&request.into()).await {
                Reply::Import(ImportReply::Imported(at)) if at.seq.0 == last => {
                    head = last;
                    self.acked.fetch_max(last, Relaxed);
                    self.tallies.count("batches", 1);
                }
                Reply::Import(ImportReply::Conflict(at)) if at.seq.0 > head => {
                    head = at.seq.0;
                    self.tallies.count("conflicts", 1);
                    continue;
                }
                other => bail!("the batch from {head} to {last} got {other:?}"),
            }
            wait(random.random_range(10 * MS..200 * MS)).await;
        }
        Ok(())
    }

    /// Sends one message at a time, so that the n-th must get the seq n, and repeats an earlier one after each.
    async fn send(&self, end: Us) -> Result<()> {
        let (mut random, mut sent) = (self.random("sends"), Vec::new());
        while self.now() < end {
            let (key, body) = (
                self.append_key(sent.len().try_into()?),
                Bytes::from_static(b"live"),
            );
            sent.push(key.send(&self.live, by_app(&self.live), body, StoredOptions::default()));
            for index in [sent.len() - 1, random.random_range(0..sent.len())] {
                let ack = self.back_end.insist(&sent[index]).await;
                let holds = matches!(ack, Reply::Appended { seq, .. } if seq.0 == index as u64 + 1);
                self.check("live sends are stored once", holds, || {
                    format!("{index}: {ack:?}")
                });
            }
            wait(50 * MS).await;
        }
        Ok(())
    }

    async fn audit(self: Arc<Self>) -> Result<()> {
        let (mut read, mut head) = (Seq(0), Seq(self.acked.load(Relaxed)));
        while read < head {
            let request = ChannelRequest::Page {
                anchor: Anchor::Seq(read),
                direction: Direction::After,
                limit: PAGE_ENTRIES_MAX,
                grant: None,
                fences: false,
            };
            let request = request.for_channel(self.imported.shard, self.imported.number);
            let page = match self.back_end.insist(&request).await {
                Reply::Page(page) if !page.entries.is_empty() => page,
                other => bail!("the log ends at {read}, before {head}: {other:?}"),
            };
            head = head.max(page.head);
            for entry in page.entries {
                let due = self.source(read.0 + 1);
                let is_due = match self.source(read.0).seqs() {
                    1 => (entry.ts.millis(), &entry.body) == (due.at_ms, &due.body),
                    _ => entry.is_publication(),
                };
                read.0 += 1;
                let holds = entry.seq == read && is_due;
                self.check("the log equals the source", holds, || format!("{entry:?}"));
            }
        }
        Ok(())
    }
}
