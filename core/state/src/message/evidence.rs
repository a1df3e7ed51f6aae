//! The evidence of reports: copies of a message's versions, which its sender can neither change nor remove.

use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::reports::{Evidence, QueuePosition};
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_protocol::limits::{BODY_BYTES_MAX, REPORTED_VERSIONS_MAX};
use throng_protocol::model::ReportedVersion;

use crate::command::ReportCommand;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys::{self, Key};
use crate::limits::{TRUNCATED_VERSION_BYTES, VERSIONS_PER_REPORTER_MAX};
use crate::record::{
    ChangeStateRecord, EntryRecord, EvidenceRecord, ReportRecord, VersionRef, read, read_present,
};
use crate::view::View;

impl ReportRecord {
    /// The key of one of its versions.
    pub(super) fn evidence_key(&self, (channel, seq): (ChannelNumber, Seq), version: &VersionRef) -> Key {
        let ts = version.ts;
        keys::evidence(&self.app, QueuePosition { ts, channel, seq })
    }

    /// Copies the current version of its message, unless it has that version or is at a bound.
    pub(super) fn capture(
        &mut self,
        view: &dyn View,
        command: &ReportCommand,
        entry: &EntryRecord,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        let (channel, seq, reporter) = (command.channel, command.position.seq, command.claims.number);
        let hash = Sha256::digest(&entry.body);
        let digest = std::array::from_fn(|index| hash[index]);
        let own = self
            .versions
            .iter()
            .filter(|version| version.reporter == reporter);
        if self.versions.len() >= REPORTED_VERSIONS_MAX
            || own.count() >= VERSIONS_PER_REPORTER_MAX
            || self.versions.iter().any(|version| version.digest == digest)
        {
            return Ok(());
        }
        if self.versions.is_empty() {
            let change_state: ChangeStateRecord =
                read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
            self.attachments = change_state.annotations.unwrap_or_default().attachments;
            let options = entry.qualities.as_deref();
            self.content_type = options.map_or_else(String::new, |options| options.said.content_type.clone());
        }
        let used: usize = self.versions.iter().map(|version| version.bytes as usize).sum();
        let room = BODY_BYTES_MAX.saturating_sub(used).max(TRUNCATED_VERSION_BYTES);
        let bytes = match str::from_utf8(&entry.body) {
            Ok(text) => text.floor_char_boundary(room),
            Err(_) => entry.body.len().min(room),
        };
        let last = self.versions.last().map_or(Ts(0), |version| version.ts);
        let version = VersionRef {
            ts: last.advance(Ts::from_millis(command.proposed_ms)),
            reporter,
            digest,
            bytes: u32::try_from(bytes).unwrap_or(u32::MAX),
        };
        let record = EvidenceRecord {
            body: entry.body.slice(..bytes),
            is_truncated: bytes < entry.body.len(),
        };
        effects.put(self.evidence_key((channel, seq), &version), &record);
        self.versions.push(version);
        Ok(())
    }

    /// Reads its evidence.
    pub(crate) fn evidence(
        &self,
        view: &dyn View,
        message: (ChannelNumber, Seq),
    ) -> Result<Evidence, ApplyError> {
        let mut versions = Vec::new();
        for version in &self.versions {
            let record: EvidenceRecord = read_present(view, &self.evidence_key(message, version))?;
            versions.push(ReportedVersion::new(
                version.ts.millis(),
                record.body,
                record.is_truncated,
            ));
        }
        Ok(Evidence {
            versions,
            content_type: self.content_type.clone(),
            attachments: self.attachments.clone(),
        })
    }
}
