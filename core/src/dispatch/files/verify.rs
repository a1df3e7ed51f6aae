//! Compares a shard's file records with its objects.
//!
//! The records are read before and after the listing, so that concurrent uploads and deletions are not reported: an object is missing
//! only if its file was stored both times, and orphaned only if it had a record neither time.

use std::collections::BTreeMap;

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::files::VerifyReport;
use throng_protocol::code::Code;
use throng_state::files::{self, FileKey, FileState};
use throng_state::record::FileRecord;

use super::{call, store};
use crate::dispatch::Context;
use crate::limits::FILES_VERIFIED_MAX;
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// The states and sizes of files, by key.
type Records = BTreeMap<String, (FileState, u64)>;

pub(super) async fn range(ctx: &Context, replica: &Replica, after: &str) -> Result<VerifyReport, Refusal> {
    let store = store(ctx)?;
    let directory = replica.shard().0.to_string();
    let earlier = records(replica, after).await?;
    let listing = store.list(&directory, after, FILES_VERIFIED_MAX);
    let objects = call(&ctx.cluster.counters().files, listing).await;
    let objects = objects.map_err(|error| refused(Code::Unavailable, format!("the file store: {error}")))?;
    let later = records(replica, after).await?;
    Ok(compare(&earlier, &objects.into_iter().collect(), &later))
}

async fn records(replica: &Replica, after: &str) -> Result<Records, Refusal> {
    replica.linearize().await?;
    let shard = replica.shard();
    let page = replica
        .read(|view| files::records(view, shard, after, FILES_VERIFIED_MAX))
        .await?;
    let entry = |(file, record): (FileKey, FileRecord)| (file.object(shard), (record.state, record.size));
    Ok(page.into_iter().map(entry).collect())
}

fn compare(earlier: &Records, objects: &BTreeMap<String, u64>, later: &Records) -> VerifyReport {
    // The range ends where the first full page does.
    let last = FILES_VERIFIED_MAX - 1;
    let ends = [earlier, later].map(|records| records.keys().nth(last));
    let end = ends.into_iter().flatten().chain(objects.keys().nth(last)).min();
    let is_in_range = |key: &String| end.is_none_or(|end| key <= end);
    let is_stored = |state: FileState| matches!(state, FileState::Stored | FileState::Bound(_));
    let mut report = VerifyReport {
        next: end.cloned(),
        ..VerifyReport::default()
    };
    for (key, &(state, size)) in later.iter().filter(|(key, _)| is_in_range(key)) {
        if !is_stored(state) {
            report.deleting += u64::from(matches!(state, FileState::Queued));
        } else if objects.get(key) == Some(&size) {
            report.files += 1;
            report.bytes += size;
        } else if earlier.get(key).is_some_and(|record| is_stored(record.0)) {
            report.missing.push(key.clone());
        }
    }
    let is_orphan =
        |key: &&String| is_in_range(key) && !earlier.contains_key(*key) && !later.contains_key(*key);
    report.orphaned = objects.keys().filter(is_orphan).cloned().collect();
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_changes_and_keys_beyond_a_full_page_are_not_reported() {
        use FileState::{Deleted, Pending, Queued, Stored};
        let intact = || (0..FILES_VERIFIED_MAX).map(|at| format!("x{at:04}"));
        let records = |keys: &str, states: [FileState; 5]| -> Records {
            let first = keys.chars().map(String::from).zip(states.map(|state| (state, 1)));
            let all = first.chain(intact().map(|key| (key, (Stored, 1))));
            all.take(FILES_VERIFIED_MAX).collect()
        };
        // a: completed, b: deleted, c: dropped, d: lost, e: resized, f: new, g: orphaned.
        let earlier = records("abcde", [Pending, Stored, Deleted, Stored, Stored]);
        let later = records("abdef", [Stored, Queued, Stored, Stored, Pending]);
        let objects = [("c", 1), ("e", 2), ("f", 1), ("g", 1)].map(|(key, size)| (key.to_owned(), size));
        let objects = objects.into_iter().chain(intact().map(|key| (key, 1)));
        let verified = compare(&earlier, &objects.take(FILES_VERIFIED_MAX).collect(), &later);
        assert_eq!(verified.missing, ["d", "e"]);
        assert_eq!(verified.orphaned, ["g"]);
        assert_eq!((verified.files, verified.deleting), (495, 1));
        assert_eq!(verified.next.as_deref(), Some("x0494"));
    }
}
