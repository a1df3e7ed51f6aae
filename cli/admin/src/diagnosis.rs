//! Prints a diagnosis while a command waits for the cluster, so that it does not appear to hang.

use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_output::output;
use tokio::time::sleep;

use crate::client::Admin;
use crate::cluster_file::ClusterFile;
#[doc(hidden)]
pub use crate::compat::diagnosis::*;
use crate::probe;

/// Delay before the first diagnosis. It is longer than an election, which is not a fault.
const FIRST_DIAGNOSIS_DELAY: Duration = Duration::from_secs(3);

/// Interval between later diagnoses.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(10);

/// Awaits a cluster operation. While that takes long and the cluster is unavailable, prints the problems and their fixes on stderr.
pub async fn with_diagnosis<T>(file: &ClusterFile, operation: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        done = operation => done,
        never = print_diagnoses(file) => match never {},
    }
}

fn print_diagnoses(file: &ClusterFile) -> BoxFuture<'_, std::convert::Infallible> {
    Box::pin(async move {
        let mut printed = String::new();
        let mut pause = FIRST_DIAGNOSIS_DELAY;
        loop {
            sleep(pause).await;
            pause = DIAGNOSIS_INTERVAL;
            // Without the operator's certificate, no diagnosis is possible.
            let Ok(admin) = Admin::connect(file).await else {
                continue;
            };
            let view = probe::query_all(file, &admin).await;
            let verdict = view.verdict();
            let reason = verdict.problems.join("; ");
            // Edges without an `observe` address are not checked, which is no reason to wait.
            let is_available = verdict.serves != Some(false) && view.has_core_responded();
            if !is_available && reason != printed {
                output::note(format_args!("waiting: {reason}"));
                printed = reason;
            }
        }
    })
}
