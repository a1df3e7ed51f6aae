//! Faults in which a node starts on an intact but wrong data directory: an older copy of its own, or that of another cluster.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rand::RngExt;

use super::{Injector, MISSED, POLL_INTERVAL, sleep_for};
use crate::crash::{PATIENCE, SHAPE};
use crate::status::Status;
use crate::system::{CORES, Shape, System};

/// The text that a node logs when it refuses a foreign data directory.
const FOREIGN: &str = "another cluster";

/// How long a node that has refused a foreign directory is watched: several heartbeats.
const REFUSED_FOR: Duration = Duration::from_secs(1);

impl Injector<'_> {
    pub(super) async fn stale_disk(&mut self) -> Result<()> {
        let id = self.random_node();
        let (data, earlier) = (self.system.data(id), self.system.dir().join("earlier"));
        self.kill(id)?;
        copy_dir(&data, &earlier)?;
        self.system.start_core(id)?;
        // With enough writes, the copy ends before the oldest entry that the other nodes' logs retain.
        let writes = self.random.random_range(2..=MISSED);
        self.others_serve(writes).await?;
        self.system.await_whole()?;
        let acknowledged = self.system.status()?;
        self.kill(id)?;
        self.maybe_others_serve().await?;
        fs::remove_dir_all(&data)?;
        fs::rename(&earlier, &data)?;
        self.injected.stale += 1;
        self.system.spawn_core(id)?;
        self.await_resync(id, &acknowledged).await
    }

    pub(super) async fn foreign_disk(&mut self) -> Result<()> {
        let id = self.random_node();
        let foreign = self.foreign_cluster().await?.join(format!("core-{id}"));
        let (data, before) = (self.system.data(id), self.system.status()?);
        self.kill(id)?;
        self.maybe_others_serve().await?;
        fs::remove_dir_all(&data)?;
        copy_dir(&foreign, &data)?;
        // The inode number shows below whether the store was replaced. Keep the file open, so that the number cannot be reused.
        let path = data.join("store/data/data.mdb");
        let store = fs::File::open(&path)?;
        self.injected.foreign += 1;
        self.await_refusal(id).await?;
        self.others_serve(1).await?;
        self.kill(id)?;
        ensure!(
            fs::metadata(&path).ok().map(|now| now.ino()) == Some(store.metadata()?.ino()),
            "core node {id} has discarded the store of another cluster"
        );
        // Do what an operator would: delete the foreign directory, and start the node again.
        fs::remove_dir_all(&data)?;
        self.system.spawn_core(id)?;
        self.await_resync(id, &before).await
    }

    /// Starts a node on a foreign directory. It must log the cause, and stay unready until [`REFUSED_FOR`] after that.
    async fn await_refusal(&mut self, id: usize) -> Result<()> {
        let log = self.system.dir().join(format!("core-{id}.log"));
        let logged_before = fs::read(&log)?.len();
        self.system.spawn_core(id)?;
        let (until, mut refused) = (Instant::now() + PATIENCE, None);
        while refused.is_none_or(|at: Instant| at.elapsed() < REFUSED_FOR) {
            if self.system.is_ready(id).await {
                self.injected.falsely_ready += 1;
                bail!("core node {id} is ready on the data directory of another cluster");
            }
            if refused.is_none()
                && String::from_utf8_lossy(&fs::read(&log)?[logged_before..]).contains(FOREIGN)
            {
                refused = Some(Instant::now());
            }
            ensure!(
                Instant::now() < until,
                "core node {id} has not refused the data directory of another cluster after {PATIENCE:?}"
            );
            sleep_for(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until a node is ready, and restarts it whenever it exits, as a service manager would. It must then have applied as much as
    /// it had in `before`, and the cluster must keep serving when another node is killed.
    async fn await_resync(&mut self, id: usize, before: &Status) -> Result<()> {
        let until = Instant::now() + PATIENCE;
        loop {
            if self.system.has_exited(id)? {
                self.system.spawn_core(id)?;
            }
            let readiness = self.system.readyz(id).await;
            if matches!(readiness, Some((true, _))) {
                let Some(shard) = lagging_shard(&self.system.status()?, before, id) else {
                    break;
                };
                if self.system.is_ready(id).await {
                    self.injected.falsely_ready += 1;
                    bail!("core node {id} is ready, but lacks entries of shard {shard} that it had applied");
                }
            }
            ensure!(
                Instant::now() < until,
                "core node {id} has not resynced after {PATIENCE:?}: {readiness:?}"
            );
            sleep_for(POLL_INTERVAL).await;
        }
        let other = (id - 1 + self.random.random_range(1..CORES)) % CORES + 1;
        self.kill(other)?;
        let served = self.others_serve(2).await;
        self.injected.falsely_ready += u64::from(served.is_err());
        served.with_context(|| format!("core node {id} was ready, but does not stand in for node {other}"))
    }

    /// The directory of a stopped cluster with the same name, node ids and CA, which is created on first use.
    async fn foreign_cluster(&mut self) -> Result<PathBuf> {
        let dir = self.system.dir().join("foreign");
        if !dir.exists() {
            copy_dir(&self.system.dir().join("tls"), &dir.join("tls"))?;
            let (binary, shape) = (self.system.binary().clone(), Shape { edges: 1, ..SHAPE });
            let mut foreign = System::start(&binary, &dir, self.random.random(), shape).await?;
            foreign.finish_upgrade()?;
            (1..=CORES).try_for_each(|id| foreign.stop_core(id))?;
        }
        Ok(dir)
    }

    /// In half of the rounds the others elect new leaders before the node returns.
    async fn maybe_others_serve(&mut self) -> Result<()> {
        if self.random.random() {
            self.others_serve(1).await?;
        }
        Ok(())
    }
}

/// A shard of which a node has applied less than it had `before`, or which it does not report.
fn lagging_shard(now: &Status, before: &Status, id: usize) -> Option<u32> {
    let mut had = before.shards.iter().filter(|replica| replica.node == id as u64);
    let lagging = had.find(|had| {
        let mut replicas = now.shards.iter();
        !replicas.any(|has| (has.node, has.shard) == (had.node, had.shard) && has.applied >= had.applied)
    });
    lagging.map(|replica| replica.shard)
}

fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from).with_context(|| format!("copying {}", from.display()))? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_dir(&entry.path(), &target)?,
            false => fs::copy(entry.path(), target).map(drop)?,
        }
    }
    Ok(())
}
