//! Reports of messages: one record per message, with two secondary indexes by age, the queues of its group and of its app.
//!
//! The sender of a message cannot end its report: neither by a recall, nor by a close, nor by flooding the channel until retention removes
//! the message. A report therefore outlives its message for as long as it has [evidence](super::evidence).

use throng_protocol::cluster::reports::{QueuePosition, ReportChange, Reporter, Stamp};
use throng_protocol::cluster::{direct_users, erased_user};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, Position, Seq, Ts, UserId, UserNumber};
use throng_protocol::limits::REPORTERS_MAX;
use throng_protocol::model::{ClusterVersion, GrantClaims, Hole, Permissions};

use super::admit::authorize;
use super::files;
use super::target::{log_of_group, require_content, visible_message};
use crate::batch::Batch;
use crate::command::ReportCommand;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::keys::{self, Key};
use crate::limits::{
    CONGESTED_REPORTS_MIN, CONGESTED_REPORTS_PER_MEMBER_MAX, EVIDENCE_EXPIRED_MAX, OPEN_REPORTS_MAX,
    OPEN_REPORTS_PER_MEMBER_MAX, RECORDED_REPORTERS_MAX, RETENTION_RECORDS_MAX,
};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ChangeStateRecord, EntryRecord, EventReference, LogRecord, QueuedReportRecord, Record as _, ReportRecord,
    ReportReference, Stream, TailRecord, VersionRef, read, read_present,
};
use crate::reply::Reply;
use crate::tombstone::{TombstonedSubject, contains_user, is_erased, redact_erased};
use crate::view::View;

/// Applies a change of a report at a log index. A repeat has no effects, unless the message was edited since.
pub(crate) fn apply(view: &dyn View, index: u64, command: &ReportCommand, effects: &mut Effects) -> Outcome {
    let (channel, position, claims) = (command.channel, command.position, &command.claims);
    let log = log_of_group(view, channel, claims)?;
    match command.change {
        ReportChange::Add(reason) => {
            authorize(view, Some(&log), claims, Permissions::NONE, false, 0)?;
            let entry = visible_message(view, &log, position, claims.number)?;
            require_content(view, channel, position.seq)?;
            let at_ms = command.proposed_ms;
            let reporter = Reporter {
                user: claims.user.clone(),
                number: claims.number,
                reason,
                stamp: Stamp { index, at_ms },
            };
            add(view, command, &entry, reporter, effects)?;
        }
        ReportChange::Close => {
            if handled_report(view, effects.level(), &log, position, claims)?.is_some() {
                close(view, channel, position.seq, command.proposed_ms, effects)?;
            }
        }
    }
    Ok(Reply::Done)
}

fn add(
    view: &dyn View,
    command: &ReportCommand,
    entry: &EntryRecord,
    reporter: Reporter,
    effects: &mut Effects,
) -> Outcome<()> {
    let (channel, seq) = (command.channel, command.position.seq);
    let before = read::<ReportRecord>(view, &keys::report(channel, seq))?;
    let targeted = entry.qualities.as_deref().filter(|_| entry.is_targeted());
    let mut report = match &before {
        Some(report) => report.clone(),
        None => ReportRecord {
            app: command.claims.app.clone(),
            group: command.claims.group.clone(),
            ts: reserve(view, command)?,
            reporters: Vec::new(),
            readers: targeted
                .map(|options| [&options.target_numbers[..], &[entry.sender_number][..]].concat()),
            sender: None,
            has_unrecorded: false,
            versions: Vec::new(),
            content_type: String::new(),
            attachments: Vec::new(),
        },
    };
    let is_new = report
        .reporters
        .iter()
        .all(|other| other.number != reporter.number);
    let mut max = REPORTERS_MAX;
    if effects.level().keeps_report_evidence() {
        max = RECORDED_REPORTERS_MAX;
        report.has_unrecorded = !report.has_all_reporters() || (is_new && report.reporters.len() >= max);
        let sender = entry.sender_number;
        report.sender = Some((redact_erased(view, entry.sender.clone(), sender)?, sender));
        // A sender could otherwise use up the bounds of the evidence with harmless versions.
        let is_own = reporter.number == sender && sender != UserNumber(0);
        if command.keeps_evidence && !is_own && !is_erased(view, sender)? {
            report.capture(view, command, entry, effects)?;
        }
    }
    if is_new && report.reporters.len() < max {
        report.reporters.push(reporter);
    }
    if before.as_ref() != Some(&report) {
        store(&report, channel, seq, effects);
    }
    Ok(())
}

impl ReportRecord {
    /// Whether provably nobody else has reported the message.
    pub(super) fn has_all_reporters(&self) -> bool {
        !self.has_unrecorded && (self.sender.is_some() || self.reporters.len() < REPORTERS_MAX)
    }

    /// The message's sender, with the number 0 for the app.
    pub(crate) fn message_sender(
        &self,
        view: &dyn View,
        (channel, seq): (ChannelNumber, Seq),
    ) -> Result<(UserId, UserNumber), ApplyError> {
        if let Some(sender) = &self.sender {
            return Ok(sender.clone());
        }
        let entry: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        Ok((entry.sender, entry.sender_number))
    }

    /// Whether a user who has access to the channel, or the app, may read the message.
    pub(crate) fn is_visible_to(&self, reader: UserNumber) -> bool {
        reader == UserNumber(0)
            || self
                .readers
                .as_ref()
                .is_none_or(|readers| readers.contains(&reader))
    }
}

/// The event of a command with these effects: a close, a newly listed reporter, or a new version.
pub(crate) fn event(
    view: &dyn View,
    command: &ReportCommand,
    effects: &[Effect],
) -> Result<Option<(Stream, EventReference)>, ApplyError> {
    let (channel, seq, claims) = (command.channel, command.position.seq, &command.claims);
    let reason = match command.change {
        ReportChange::Add(reason) => Some(reason),
        ReportChange::Close => None,
    };
    let before = read::<ReportRecord>(view, &keys::report(channel, seq))?
        .map_or(Vec::new(), |report| report.reporters);
    let is_newly_listed =
        before.len() < REPORTERS_MAX && before.iter().all(|other| other.number != claims.number);
    let is_version =
        |effect: &Effect| matches!(effect, Effect::Put { key, .. } if keys::table(key) == keys::EVIDENCE);
    let has_event =
        !effects.is_empty() && (reason.is_none() || is_newly_listed || effects.iter().any(is_version));
    let by = (claims.number != UserNumber(0)).then(|| (claims.user.clone(), claims.number));
    let reference = ReportReference {
        channel,
        seq,
        by,
        reason,
    };
    Ok(has_event.then(|| (Stream::of(&claims.app), EventReference::Report(reference))))
}

/// The closes of the reports that a cleanup has ended without deleting their messages.
pub(crate) fn withdrawal_events(
    view: &dyn View,
    effects: &[Effect],
) -> Result<Vec<(Stream, EventReference)>, ApplyError> {
    let mut events = Vec::new();
    for effect in effects {
        let Effect::Delete { key } = effect else { continue };
        let Some((channel, seq)) = keys::report_position(key) else {
            continue;
        };
        let entry = keys::entry(channel, seq);
        if !effects
            .iter()
            .any(|other| matches!(other, Effect::Put { key, .. } if *key == entry))
        {
            let report: ReportRecord = read_present(view, key)?;
            let reference = ReportReference {
                channel,
                seq,
                by: None,
                reason: None,
            };
            events.push((Stream::of(&report.app), EventReference::Report(reference)));
        }
    }
    Ok(events)
}

/// Removes the report of a message, if it has one.
pub(super) fn close(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    now_ms: u64,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if effects.level().stores_reports()
        && let Some(report) = read(view, &keys::report(channel, seq))?
    {
        reduce(view, (channel, seq), &report, now_ms, effects, &|report| {
            report.reporters.clear()
        })?;
    }
    Ok(())
}

/// Whether the report of a message keeps its files.
pub(super) fn holds_files(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<bool, ApplyError> {
    let report = read::<ReportRecord>(view, &keys::report(channel, seq))?;
    Ok(report.is_some_and(|report| !report.attachments.is_empty()))
}

/// Removes those reports of the messages `from..to`, which one retention pass removes, that have no evidence.
pub(super) fn expire(
    view: &dyn View,
    channel: ChannelNumber,
    from: Seq,
    to: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if effects.level().stores_reports() && from < to {
        let low = keys::report(channel, from);
        let high = keys::report(channel, to);
        for (key, value) in view.scan(&low, &high, RETENTION_RECORDS_MAX)? {
            if ReportRecord::decode(&key, &value)?.versions.is_empty() {
                dequeue(&key, &value, effects)?;
                effects.delete(key);
            }
        }
    }
    Ok(())
}

/// Removes the oldest versions that an app's reports copied before a time.
pub(super) fn expire_evidence(
    view: &dyn View,
    app: &AppId,
    before_ms: u64,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let (from, to) = keys::evidence_of(app);
    let found = view.scan(&from, &to, EVIDENCE_EXPIRED_MAX)?;
    let expired = found.iter().filter_map(|(key, _)| keys::queue_position(key));
    let mut batch = Batch::new(view, effects);
    for QueuePosition { ts, channel, seq } in expired.take_while(|at| at.ts.millis() < before_ms) {
        batch.run(|view, effects| {
            let report = read_present(view, &keys::report(channel, seq))?;
            let remove = |report: &mut ReportRecord| report.versions.retain(|version| version.ts != ts);
            Ok(reduce(view, (channel, seq), &report, now_ms, effects, &remove)?)
        })?;
    }
    Ok(Reply::Done)
}

/// Removes the queue entries and the evidence of a record that is being deleted, if it is a report.
pub(crate) fn dequeue(key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
    if let Some((channel, seq)) = keys::report_position(key) {
        let report = ReportRecord::decode(key, value)?;
        let evidence = report
            .versions
            .iter()
            .map(|version| report.evidence_key((channel, seq), version));
        for dependent in queue_keys(&report, channel, seq).into_iter().chain(evidence) {
            effects.delete(dependent);
        }
    }
    Ok(())
}

/// Removes erased users from a report, and its evidence if one of them sent the message.
pub(super) fn scrub(
    view: &dyn View,
    message: (ChannelNumber, Seq),
    before: &ReportRecord,
    subjects: &[TombstonedSubject<'_>],
    now_ms: u64,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    reduce(view, message, before, now_ms, effects, &|report| {
        report
            .reporters
            .retain(|reporter| !contains_user(subjects, reporter.number));
        for version in &mut report.versions {
            if contains_user(subjects, version.reporter) {
                version.reporter = UserNumber(0);
            }
        }
        if let Some(readers) = &mut report.readers {
            readers.retain(|reader| !contains_user(subjects, *reader));
        }
        if let Some((user, _)) = report
            .sender
            .as_mut()
            .filter(|(_, number)| contains_user(subjects, *number))
        {
            *user = erased_user();
            report.versions.clear();
        }
    })
}

/// Removes reporters or versions from a report. It ends without reporters, or once both its message and its evidence are gone.
pub(super) fn reduce(
    view: &dyn View,
    (channel, seq): (ChannelNumber, Seq),
    before: &ReportRecord,
    now_ms: u64,
    effects: &mut Effects,
    remove: &dyn Fn(&mut ReportRecord),
) -> Result<(), ApplyError> {
    let mut report = before.clone();
    remove(&mut report);
    if report.reporters.is_empty() {
        report.versions.clear();
    }
    let is_kept = |version: &VersionRef| report.versions.iter().any(|kept| kept.ts == version.ts);
    for version in before.versions.iter().filter(|version| !is_kept(version)) {
        effects.delete(before.evidence_key((channel, seq), version));
    }
    if report.versions.is_empty() && !before.versions.is_empty() {
        let is_retained = is_retained(view, channel, seq)?;
        let change_state: ChangeStateRecord =
            read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
        if !is_retained || change_state.hole != Hole::None {
            let (_, sender) = before.message_sender(view, (channel, seq))?;
            files::release(view, (channel, sender), seq, &report.attachments, now_ms, effects)?;
        }
        if !is_retained {
            report.reporters.clear();
        }
        report.attachments.clear();
        report.content_type.clear();
    }
    if report != *before {
        store(&report, channel, seq, effects);
    }
    Ok(())
}

/// Whether a seq is not below the oldest entry of an existing log.
fn is_retained(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<bool, ApplyError> {
    Ok(read::<TailRecord>(view, &keys::tail(channel))?.is_some_and(|tail| seq >= tail.oldest))
}

/// Authorizes listing or closing reports. No member may in a direct chat, where a report would identify its reporter.
pub(crate) fn authorize_moderator(
    view: &dyn View,
    log: Option<&LogRecord>,
    claims: &GrantClaims,
) -> Outcome<()> {
    authorize(view, log, claims, Permissions::DELETE, false, 0)?;
    if claims.number != UserNumber(0) && direct_users(&claims.group).is_some() {
        let text = "only the app's back end lists and closes the reports of a direct chat";
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    Ok(())
}

/// Authorizes the handling of a message's report, and returns it. Only its sender can tell from the errors whether an expired message is
/// reported.
pub(crate) fn handled_report(
    view: &dyn View,
    level: ClusterVersion,
    log: &LogRecord,
    position: Position,
    claims: &GrantClaims,
) -> Outcome<Option<ReportRecord>> {
    authorize_moderator(view, Some(log), claims)?;
    let report = read::<ReportRecord>(view, &keys::report(log.info.number, position.seq))?;
    let report = report.filter(|report| position.epoch == log.epoch && report.is_visible_to(claims.number));
    let sender = match report.as_ref().and_then(|report| report.sender.as_ref()) {
        Some((_, sender)) => *sender,
        // A repeated close succeeds, even if the report has outlived its message.
        None if level.keeps_report_evidence()
            && position.epoch == log.epoch
            && position.seq > Seq(0)
            && !is_retained(view, log.info.number, position.seq)? =>
        {
            return Ok(None);
        }
        None => visible_message(view, log, position, claims.number)?.sender_number,
    };
    if level.keeps_report_evidence() && sender == claims.number && sender != UserNumber(0) {
        let text = "only another moderator or the app can handle a report of the caller's own message";
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    Ok(report)
}

/// Checks the bounds of the group's queue, and returns the timestamp of a new report at its end.
fn reserve(view: &dyn View, command: &ReportCommand) -> Outcome<Ts> {
    let claims = &command.claims;
    let (from, to) = keys::queued_reports(&claims.app, Some(&claims.group), QueuePosition::default());
    let queue = view.scan(&from, &to, OPEN_REPORTS_MAX)?;
    if queue.len() >= OPEN_REPORTS_MAX {
        let text = format!("the group has {OPEN_REPORTS_MAX} open reports; its moderators must close some");
        return Err(EarlyExit::refused(Code::GroupLimit, text));
    }
    let mut opened = 0;
    for (key, value) in &queue {
        opened += usize::from(QueuedReportRecord::decode(key, value)?.first_reporter == claims.number);
    }
    let quota = if queue.len() >= CONGESTED_REPORTS_MIN {
        CONGESTED_REPORTS_PER_MEMBER_MAX
    } else {
        OPEN_REPORTS_PER_MEMBER_MAX
    };
    if opened >= quota && claims.number != UserNumber(0) {
        let text = format!(
            "{} has opened {opened} reports that the moderators have yet to close",
            claims.user
        );
        return Err(EarlyExit::refused(Code::GroupLimit, text));
    }
    let last = queue.last().and_then(|(key, _)| keys::queue_position(key));
    Ok(last
        .unwrap_or_default()
        .ts
        .advance(Ts::from_millis(command.proposed_ms)))
}

/// Writes a report with its queue entries, or deletes them all if it has no reporter.
fn store(report: &ReportRecord, channel: ChannelNumber, seq: Seq, effects: &mut Effects) {
    let key = keys::report(channel, seq);
    let [group_key, app_key] = queue_keys(report, channel, seq);
    let Some(first) = report.reporters.first() else {
        return [key, group_key, app_key]
            .into_iter()
            .for_each(|key| effects.delete(key));
    };
    let queued = QueuedReportRecord {
        first_reporter: first.number,
    };
    effects.put(key, report);
    effects.put(group_key, &queued);
    effects.put(app_key, &queued);
}

fn queue_keys(report: &ReportRecord, channel: ChannelNumber, seq: Seq) -> [Key; 2] {
    let position = QueuePosition {
        ts: report.ts,
        channel,
        seq,
    };
    [Some(&report.group), None].map(|group| keys::queued_report(&report.app, group, position))
}
