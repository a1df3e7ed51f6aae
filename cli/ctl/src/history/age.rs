//! Refuses an export that is older than an imported one. The merge would take its state for the source's latest changes.
//!
//! The time is recorded per group, because one source can have files of different groups. Its direct chats count as one group.

use throng_admin::datetime;
use throng_output::failure::Failure;

use super::reconcile::Reconciler;
use super::records::{Record, digest};
use super::survey::{Kind, List};

impl Reconciler<'_> {
    /// The time of the file: the stated one, or else that of its last message. Files with neither a source nor a complete list have none,
    /// since they may be unrelated.
    pub fn export_time(&self, source: &str, stated_ms: Option<u64>) -> Result<Option<u64>, Failure> {
        let sql = "SELECT 1 FROM structure WHERE type = 'complete' LIMIT 1";
        let is_snapshot = !source.is_empty() || self.stage.number(sql, [])? > 0;
        Ok(stated_ms
            .or(Some(self.stage.latest_ms.get()))
            .filter(|ms| is_snapshot && *ms > 0))
    }

    pub async fn check_age(&self, exported_ms: u64) -> Result<(), Failure> {
        let mut last = None;
        while !self.args.allow_older
            && let Some(group) = self.stage.next_group(last.as_deref())?
        {
            let record = self.records.get((&key(&group), ""))?.unwrap_or_default();
            // A record outlives its group.
            if let Some(imported_ms) = record.field(0).parse::<u64>().ok().filter(|ms| *ms > exported_ms)
                && (group.is_empty()
                    || self
                        .survey
                        .find(&List::new(Kind::Group, &group, ""), "")
                        .await?
                        .is_some())
            {
                let [file, imported] = [exported_ms, imported_ms].map(datetime::exact_timestamp);
                let message = format!(
                    "the export of {file} is older than the imported one of {imported}; nothing was changed"
                );
                let place = if group.is_empty() {
                    "the direct chats".to_owned()
                } else {
                    format!("the group {group}")
                };
                let next = "import the latest export. One without `exported_ms` has the time of its last message, so state its time if it \
                    is the latest. --allow-older goes back to this one, and readmits the members who were removed since";
                return Err(Failure::new(message, place, next));
            }
            last = Some(group);
        }
        Ok(())
    }

    /// The time is written ahead of all changes, so that it also protects those of an interrupted run.
    pub fn plan_age(&self, exported_ms: u64) -> Result<(), Failure> {
        let record = Record {
            fields: vec![exported_ms.to_string()],
            ..Record::default()
        };
        let mut last = None;
        while let Some(group) = self.stage.next_group(last.as_deref())? {
            self.records.plan((&key(&group), ""), 0, &record, Some(&record))?;
            last = Some(group);
        }
        Ok(())
    }
}

fn key(group: &str) -> String {
    digest(group) + "/exported"
}
