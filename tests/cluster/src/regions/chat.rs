//! Measures the time until `throng chat` shows a channel to a member who is new to the edge, in three layouts: all in one
//! region, the core far from the edge, and the client far from the edge.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use throng_client::{ChannelId, GroupId};

use super::PATIENCE;
use super::report::Shown;
use super::topology::{FAR, link, round_trip};
use crate::figures::Gaps;
use crate::load::GROUP;
use crate::process::{Running, log_file};
use crate::proxy::{Party, Weather};
use crate::sdk;
use crate::system::{CORES, System};

/// Samples per layout.
const CHATS: usize = 5;

/// The allowed number of round trips after the handshake.
const ROUND_TRIPS: u32 = 2;

/// The edge and the region that are measured.
const HERE: usize = 1;
/// The edge and the region that the setup uses, so that it warms no cache of the measured edge.
const ELSEWHERE: usize = 2;

/// Returns the startup times, and the number of samples.
pub async fn watch(system: &System) -> Result<(Shown, u64)> {
    prepare(system).await?;
    let chats = Chats {
        system,
        cluster: system.cluster_of(HERE, &[HERE])?,
    };
    // A warm-up: an edge's first user also waits for state that all later ones share.
    chats.open(0, Duration::ZERO)?;
    let far = round_trip(1, FAR);
    let near = chats.several(1, Duration::ZERO)?;
    for core in (1..=CORES).map(Party::Core) {
        chats.set_link(core, link(far));
    }
    let far_core = chats.several(1 + CHATS, Duration::ZERO)?;
    for core in (1..=CORES).map(Party::Core) {
        chats.set_link(core, Weather::default());
    }
    chats.set_link(Party::Clients(HERE), link(far));
    let far_edge = chats.several(1 + 2 * CHATS, far)?;
    let shown = Shown {
        near,
        far_core,
        far_edge,
        round_trips: (far * ROUND_TRIPS).as_millis() as u64,
    };
    Ok((shown, 3 * CHATS as u64))
}

/// Creates the group and, for each sample, a member and a channel with one message.
async fn prepare(system: &System) -> Result<()> {
    let cluster = system.cluster_of(ELSEWHERE, &[ELSEWHERE])?;
    let group = GroupId::new(GROUP).context("naming the group")?;
    let founder = sdk::visit(system.binary(), &cluster, "founder", 0).await?;
    founder.create_group(&group).await.context("making the group")?;
    for number in 0..=3 * CHATS {
        let channel = ChannelId::new(&channel(number)).context("naming a channel")?;
        let made = founder.create_channel(&group, &channel).await;
        made.context("making a channel")?;
        let sent = founder.send(&group, &channel, "welcome").await;
        sent.context("sending a message")?;
        let member = sdk::visit(system.binary(), &cluster, &user(number), number as u64).await?;
        member.join(&group).await.context("joining")?;
        member.close().await;
    }
    founder.close().await;
    Ok(())
}

fn channel(number: usize) -> String {
    format!("room-{number}")
}

fn user(number: usize) -> String {
    format!("user-{number}")
}

struct Chats<'a> {
    system: &'a System,
    cluster: PathBuf,
}

impl Chats<'_> {
    /// Sets the link conditions in both directions between the measured edge and `other`.
    fn set_link(&self, other: Party, weather: Weather) {
        let edge = Party::Edge(HERE);
        self.system.net.set(edge, other, weather);
        self.system.net.set(other, edge, weather);
    }

    /// Takes [`CHATS`] samples sequentially.
    fn several(&self, first: usize, handshake: Duration) -> Result<Gaps> {
        let times = (first..first + CHATS).map(|number| self.open(number, handshake));
        Ok(Gaps::of(&times.collect::<Result<Vec<_>>>()?))
    }

    /// Runs a chat until it shows the channel. Returns the time since its first packet, minus the `handshake` round trip.
    fn open(&self, number: usize, handshake: Duration) -> Result<Duration> {
        let me = Party::Clients(HERE);
        self.system.net.forget(me);
        let mut chat = self.start(number)?;
        // The line of the first message begins with its seq.
        chat.wait_for_line("     1  ", PATIENCE)
            .context("a chat that shows its channel")?;
        let shown = Instant::now();
        let first = self.system.net.first_heard(me).context("a packet of the chat")?;
        chat.stop_cleanly(PATIENCE).context("stopping a chat")?;
        Ok((shown - first).saturating_sub(handshake))
    }

    fn start(&self, number: usize) -> Result<Running> {
        let mut command = Command::new(self.system.binary().path());
        command.arg("chat").arg("--cluster").arg(&self.cluster);
        command.args(["--user", &user(number), "--group", GROUP]);
        command.args(["--channel", &channel(number)]);
        command.stderr(log_file(&self.system.dir().join("chat.log"))?);
        Running::start(&mut command)
    }
}
