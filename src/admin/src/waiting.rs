//! Prints a diagnosis while a command waits for the cluster, so that it does not appear to hang.

use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_output::tell;
use tokio::time::sleep;

use crate::client::Admin;
use crate::cluster_file::ClusterFile;
use crate::probe;

/// How long a command may be quiet: longer than an election, in which nothing is wrong.
const QUIET: Duration = Duration::from_secs(3);

/// Between two looks afterwards.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Waits for something that a cluster is to do. While that takes long and the cluster does not serve, lines on stderr say what
/// is missing and what to do.
pub async fn or_say_why<T>(file: &ClusterFile, waited: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        done = waited => done,
        never = say_why(file) => match never {},
    }
}

fn say_why(file: &ClusterFile) -> BoxFuture<'_, std::convert::Infallible> {
    Box::pin(async move {
        let mut said = String::new();
        let mut pause = QUIET;
        loop {
            sleep(pause).await;
            pause = LOOK_AGAIN;
            // Without certificates nothing can be asked; whoever waits says that.
            let Ok(admin) = Admin::connect(file).await else {
                continue;
            };
            let seen = probe::look(file, &admin).await;
            let verdict = seen.verdict();
            let why = verdict.problems.join("; ");
            let is_well = verdict.serves == Some(true) && seen.is_core_heard();
            if !is_well && why != said {
                tell::note(format_args!("waiting: {why}"));
                said = why;
            }
        }
    })
}
