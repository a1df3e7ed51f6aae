//! The memory and the open files of the nodes, before and after the faults.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Result, anyhow};
use serde_json::json;
use tokio::time::sleep;

use super::Report;
use crate::deployment::Deployment;
use crate::process::memory_bytes;

const SAMPLES: u32 = 21;
const GROWTH_MAX: f64 = 1.2;

/// The total and the largest value by kind of process, because leaders and clients move between the processes of one kind.
pub(super) struct Usage(BTreeMap<String, u64>);

impl Usage {
    /// The medians over a period. Memory is anonymous memory: the mapped store is page cache, which the kernel reclaims.
    pub async fn sample(cluster: &Deployment, period: Duration) -> Result<Self> {
        let mut samples = BTreeMap::<String, [u64; SAMPLES as usize]>::new();
        for sample in 0..SAMPLES as usize {
            for (kind, pid) in cluster.pids() {
                let files = fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64;
                for (name, value) in [
                    ("memory_bytes", memory_bytes(pid, "RssAnon:")?),
                    ("open_files", files),
                ] {
                    samples.entry(format!("{kind}_{name}")).or_default()[sample] += value;
                    let largest = &mut samples.entry(format!("largest_{kind}_{name}")).or_default()[sample];
                    *largest = value.max(*largest);
                }
            }
            sleep(period / SAMPLES).await;
        }
        let medians = samples.into_iter().map(|(name, mut values)| {
            values.sort_unstable();
            (name, values[values.len() / 2])
        });
        Ok(Self(medians.collect()))
    }

    pub fn compare(&self, calm: &Self, report: &mut Report) {
        for ((name, after), calm) in self.0.iter().zip(calm.0.values()) {
            report.note(name, json!({"calm": calm, "after": after}));
            if *after as f64 > *calm as f64 * GROWTH_MAX {
                report.check(Err(anyhow!("{name} has grown from {calm} to {after}")));
            }
        }
    }
}
