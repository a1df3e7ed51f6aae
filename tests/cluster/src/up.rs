//! Faults in a cluster that `throng up` supervises.

use anyhow::{Context, Result};
use rustix::process::Signal;
use throng_harness::cluster_file::ClusterFile;

use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::{PATIENCE, status};

/// Kills a core node, and waits until `up` has restarted it and it has caught up.
pub async fn kill(ctl: &Ctl, node: u64) -> Result<()> {
    let (Ctl { binary, cluster }, place) = (ctl, node as usize - 1);
    let killed = ClusterFile::read(cluster)?.nodes.remove(place);
    killed.signal(Signal::KILL)?;
    until(async || Ok(ClusterFile::read(cluster)?.nodes[place].pid()? != killed.pid()?)).await?;
    status::await_whole(binary, cluster, PATIENCE).map(drop)
}

/// Polls for up to [`PATIENCE`].
pub async fn until(mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    eventually(async || holds().await?.then_some(()).context("a wait has timed out")).await
}
