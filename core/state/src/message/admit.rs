//! Admission steps shared by messages and changes: authorisation, deduplication and assignment of a log
//! position.

use throng_planted::injected_bug;
use throng_protocol::cluster::direct_users;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Seq, Ts, UserNumber};
use throng_protocol::limits::IDEMPOTENCY_WINDOW_MS;
use throng_protocol::model::{ClusterVersion, EntryKind, GrantClaims, Permissions, StoredOptions};

use super::ApplyContext;
use super::access;
use super::dedupe::{self, KeyLookup};
use super::import;
use super::retention::timers;
use super::rights::{self, GrantCheck};
use super::shard_clock::KeyTime;
use super::unread;
use crate::command::Hashes;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::keys::{self, Key};
use crate::limits::{CLOCK_SLACK_MS, EXPIRED_PER_APPEND_MAX, LEADER_SKEW_MS};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    EntryRecord, IdempotencyRecord, JournalRecord, LogRecord, TailRecord, read, read_present,
};
use crate::reply::Reply;
use crate::user_index;
use crate::view::View;

/// The fields of a message or change that admission depends on.
pub(super) struct EntryRequest<'a> {
    pub channel: ChannelNumber,
    pub claims: &'a GrantClaims,
    pub id: ClientMessageId,
    pub first_attempt_ms: u64,
    pub proposed_ms: u64,
    /// The hashes over the fields that a retry must repeat. A forecast needs them only for a retry.
    pub hashes: &'a dyn Fn() -> Hashes,
    /// The permissions that the sender needs.
    pub permission: Permissions,
    /// Whether a mute forbids the request, as it does for messages, edits and extensions.
    pub mute_applies: bool,
    pub kind: EntryKind,
}

/// The result of a successful admission.
pub(super) enum AdmitOutcome {
    /// The request is new, and may be appended at this position.
    New(Box<NextEntry>),
    /// The request is a retry of this stored entry.
    Duplicate { log: LogRecord, seq: Seq, ts: Ts },
}

/// The next position of a log, with the state that is needed to write an entry there.
pub(super) struct NextEntry {
    pub log: LogRecord,
    pub ts: Ts,
    pub tail: TailRecord,
    key_time: KeyTime,
    idempotency_key: Key,
}

impl EntryRequest<'_> {
    /// Assigns the timestamp, deduplicates, and then checks the grant, archiving and the age of the first attempt.
    pub fn admit(&self, view: &dyn View, level: ClusterVersion) -> Outcome<AdmitOutcome> {
        let channel = self.channel;
        let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
            let text = format!("there is no channel with the number {channel} here");
            return Err(EarlyExit::refused(Code::ChannelUnknown, text));
        };
        let claims = self.claims;
        if claims.app != log.info.app || claims.group != log.info.group {
            let text = format!(
                "the grant is for group {}, the channel is of another",
                claims.group
            );
            return Err(EarlyExit::refused(Code::Forbidden, text));
        }
        let mut tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let ts = tail.last_ts.advance(Ts::from_millis(self.proposed_ms));
        let ts = if injected_bug!("ts_without_max") {
            Ts::from_millis(self.proposed_ms)
        } else {
            ts
        };
        if ts <= tail.last_ts && !injected_bug!("ts_without_max") {
            let text = "the channel has no timestamps left";
            return Err(EarlyExit::refused(Code::Internal, text));
        }
        let idempotency_key = keys::idempotency(channel, claims.number, self.id);
        let key_time = KeyTime::at(view, level, self.proposed_ms, ts)?;
        match dedupe::lookup(view, &idempotency_key, self.hashes, key_time)? {
            KeyLookup::Duplicate { seq, ts } => return Ok(AdmitOutcome::Duplicate { log, seq, ts }),
            KeyLookup::Conflict { seq } => {
                let text =
                    format!("the idempotency key was used for entry {seq}, by a request with other content");
                return Err(EarlyExit::refused(Code::IdempotencyConflict, text));
            }
            KeyLookup::Miss => {}
        }
        // Authorize after deduplication, so that a retry of a message that was acked before a fence gets the same ack.
        let authorized = authorize(
            view,
            Some(&log),
            claims,
            self.permission,
            self.mute_applies,
            // Mutes expire by the log's time, which never decreases across leaders. It is capped in case a wrong clock moved it far ahead.
            ts.millis().min(self.proposed_ms.saturating_add(LEADER_SKEW_MS)),
        );
        match authorized {
            Err(EarlyExit::Reply(_)) if injected_bug!("fence_not_judged_in_apply") => {}
            result => result?,
        }
        // The app (user number 0) may still write to an archived channel.
        let is_exempt = injected_bug!("archive_lets_expand") && self.permission == Permissions::EXPAND;
        if log.archived && claims.number != UserNumber(0) && !is_exempt {
            let text = format!("channel {} is archived", log.info.channel);
            return Err(EarlyExit::refused(Code::ChannelArchived, text));
        }
        let now_ms =
            if key_time.uses_timestamps() || key_time.may_have_expired_early(&tail, self.first_attempt_ms) {
                ts.millis()
            } else {
                self.proposed_ms
            };
        self.check_age(now_ms, ts)?;
        tail.has_imported_time = self.may_be_old(tail.head) && tail.is_importing(&log);
        let old_ts = tail.last_ts.advance(Ts::default());
        let ts = if tail.has_imported_time { old_ts } else { ts };
        Ok(AdmitOutcome::New(Box::new(NextEntry {
            log,
            ts,
            tail,
            key_time,
            idempotency_key,
        })))
    }

    /// Whether the entry after `head` may take the time of an import. An edit's time tells readers whether it is superseded, so only
    /// those of imports, which pages recognise, may be old.
    fn may_be_old(&self, head: Seq) -> bool {
        match self.kind {
            EntryKind::Message => false,
            EntryKind::Modify => self.id == import::change_id(head),
            _ => true,
        }
    }

    /// Refuses a first attempt that is too old or in the future. Together with [`dedupe::lookup`], this guarantees that a retry is never
    /// appended twice: a first attempt is at most [`CLOCK_SLACK_MS`] ahead of its entry's timestamp, and the idempotency record outlives
    /// [`IDEMPOTENCY_WINDOW_MS`] by at least that much, so a retry within the window finds the record.
    ///
    /// The age is measured against `now_ms`. That is normally the leader's clock, from which clients derive theirs. If the key may have
    /// expired by entry timestamps, as at cluster version 1, it is the log's time, which one wrong clock advances permanently.
    fn check_age(&self, now_ms: u64, ts: Ts) -> Outcome<()> {
        let first = self.first_attempt_ms;
        let now = ts.millis();
        if first.saturating_add(IDEMPOTENCY_WINDOW_MS) < now_ms {
            let text = format!(
                "the first attempt was {} ms ago, a retry is known for {IDEMPOTENCY_WINDOW_MS} ms",
                now_ms - first
            );
            return Err(EarlyExit::refused(Code::RetryTooOld, text));
        }
        if first > now.saturating_add(CLOCK_SLACK_MS) {
            let text = format!("the first attempt lies {} ms in the future", first - now);
            return Err(EarlyExit::refused(Code::InvalidField, text));
        }
        Ok(())
    }
}

/// Checks a grant against the group's fences and the channel's access list, and then calls [`check_claims`]. `log` is `None` for an
/// action on the whole group.
pub(super) fn authorize(
    view: &dyn View,
    log: Option<&LogRecord>,
    claims: &GrantClaims,
    permission: Permissions,
    mute_applies: bool,
    now_ms: u64,
) -> Outcome<()> {
    require(view, log, claims, rights::check_action(view, claims)?)?;
    check_claims(claims, permission, mute_applies, now_ms)
}

/// Refuses a grant unless it holds the `right` that the fences leave it, and has access to the channel.
pub(super) fn require(
    view: &dyn View,
    log: Option<&LogRecord>,
    claims: &GrantClaims,
    right: GrantCheck,
) -> Outcome<()> {
    let right = match (right, log) {
        (GrantCheck::Held, Some(log)) => access::check_access(view, log, claims)?,
        (right, _) => right,
    };
    match right {
        GrantCheck::Stale => Err(EarlyExit::with(Reply::GrantStale)),
        GrantCheck::NoAccess => Err(EarlyExit::with(Reply::NoAccess)),
        GrantCheck::Early => {
            let text = format!(
                "fence {} of group {} has not arrived here yet",
                claims.fenced, claims.group
            );
            Err(EarlyExit::refused(Code::Unavailable, text))
        }
        GrantCheck::Held => Ok(()),
    }
}

/// Checks only the grant's own claims: that it has `permission` and, if `mute_applies` is set, that the user is not muted.
pub(super) fn check_claims(
    claims: &GrantClaims,
    permission: Permissions,
    mute_applies: bool,
    now_ms: u64,
) -> Outcome<()> {
    if !claims.permissions.has(permission) {
        let mut text = format!("{} may not do this in {}", claims.user, claims.group);
        if claims.permissions == Permissions::NONE && direct_users(&claims.group).is_some() {
            text.push_str(": the other user has blocked them, or their roles permit nothing");
        } else if let Some((name, _)) =
            Permissions::named().find(|(_, item)| permission.has(*item) && !claims.permissions.has(*item))
        {
            text = format!("{text} without the permission `{name}`");
        }
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    if mute_applies && now_ms < claims.muted_until {
        let text = format!(
            "{} is muted in {} until {} (Unix milliseconds)",
            claims.user, claims.group, claims.muted_until
        );
        return Err(EarlyExit::refused(Code::Muted, text));
    }
    Ok(())
}

impl NextEntry {
    /// The seq before the new entry.
    pub fn head(&self) -> Seq {
        self.tail.head
    }

    /// Whether the unread index covers the entry at `seq`.
    pub fn is_indexed(&self, seq: Seq) -> bool {
        self.tail.is_indexed(seq)
    }

    /// The oldest retained entry.
    pub fn oldest(&self) -> Seq {
        self.tail.oldest
    }

    /// Updates the log's byte count after a message body has changed its size.
    pub fn resize(&mut self, before: u64, after: u64) {
        self.tail.bytes = self.tail.bytes.saturating_sub(before).saturating_add(after);
    }

    /// Appends the entry with its idempotency record, its unread index records and, in a capped group, its journal record. Also deletes a
    /// few expired idempotency records. Returns the entry's seq.
    pub fn write(
        mut self,
        cx: &ApplyContext<'_>,
        request: &EntryRequest<'_>,
        entry: EntryRecord,
        effects: &mut Effects,
    ) -> Result<Seq, ApplyError> {
        debug_assert_eq!(entry.ts, self.ts, "the entry has the timestamp that was acked");
        let channel = request.channel;
        let ts = self.ts;
        for expired in dedupe::expire(
            cx.view,
            channel,
            &mut self.tail,
            self.key_time,
            EXPIRED_PER_APPEND_MAX,
        )? {
            // If the expired record has the same key, it is overwritten below and needs no deletion.
            if expired != self.idempotency_key {
                effects.delete(expired);
            }
        }
        let seq = self.tail.head.next();
        let fields = (request.hashes)().all;
        let record = IdempotencyRecord {
            seq,
            ts,
            fields,
            lived_ms: self.key_time.clock_ms(),
        };
        effects.put(self.idempotency_key, &record);
        self.key_time.store(effects);
        unread::index_entry(cx.view, channel, seq, &entry, effects)?;
        if self.log.capped {
            JournalRecord::from_entry(self.tail.head, &entry).write(cx.view, cx.index, channel, effects)?;
        }
        self.tail
            .append(cx.view, &self.log, entry, record.lived_ms, effects)?;
        debug_assert_eq!(self.tail.head, seq, "the idempotency record names the new entry");
        Ok(seq)
    }
}

impl TailRecord {
    /// Whether an import may continue. Changes and publications then take the log's time, because the current one would shut out all
    /// older messages. Only the app can make them, since the channel is archived.
    pub(super) fn is_importing(&self, log: &LogRecord) -> bool {
        self.has_imported_time && log.archived
    }

    /// Whether the unread index covers the entry at `seq`.
    pub(crate) fn is_indexed(&self, seq: Seq) -> bool {
        self.tallied != Seq(0) && seq >= self.tallied
    }

    /// Whether retention by count ignores an entry of this log.
    pub(super) fn is_exempt(&self, seq: Seq, entry: &EntryRecord) -> bool {
        let exempts_changes = self.exempt_from != Seq(0) && seq >= self.exempt_from;
        entry.is_notice() || (exempts_changes && entry.kind != EntryKind::Message)
    }

    /// Appends an entry, whose timestamp is already set. `clock_ms` is the shard clock of its idempotency record, or 0 without one.
    pub(super) fn append(
        &mut self,
        view: &dyn View,
        log: &LogRecord,
        mut entry: EntryRecord,
        clock_ms: u64,
        effects: &mut Effects,
    ) -> Result<(), ApplyError> {
        let channel = log.info.number;
        let seq = self.head.next();
        debug_assert!(
            entry.ts >= self.last_ts || injected_bug!("ts_without_max"),
            "the timestamps of channel {channel} decrease"
        );
        debug_assert!(
            entry.kind != EntryKind::Message || entry.target == Seq(0),
            "only a change has a target"
        );
        if self.tallied == Seq(0) && effects.level().counts_unread() {
            self.tallied = seq;
            if self.oldest > self.head {
                self.gone = self.counted;
            }
        }
        if self.expired == self.head {
            self.due = entry.ts;
            self.due_lived_ms = clock_ms;
        }
        self.head = seq;
        self.last_ts = entry.ts;
        self.counted += u64::from(entry.counts_as_unread());
        entry.counted = self.counted;
        self.bytes = self.bytes.saturating_add(entry.size());
        if self.exempt_from == Seq(0)
            && entry.kind != EntryKind::Message
            && effects.level().exempts_changes_from_retention()
        {
            self.exempt_from = seq;
        }
        self.news += u64::from(self.is_exempt(seq, &entry));
        if entry.publication().is_none() {
            self.changed = entry.index;
        }
        if entry.kind == EntryKind::Message && !entry.is_targeted() && !entry.is_thread_only() {
            self.spoken = seq;
        }
        effects.put(keys::entry(channel, seq), &entry);
        effects.put(keys::tail(channel), self);
        effects.push(Effect::Advanced { channel, head: seq });
        if effects.level().indexes_users() {
            user_index::append(view, channel, seq, &entry, effects)?;
        }
        timers::after_append(view, log, self, &entry, effects)
    }
}

impl EntryRecord {
    /// Whether the entry is targeted at specific members.
    pub(crate) fn is_targeted(&self) -> bool {
        let options = self.qualities.as_deref();
        options.is_some_and(|options| !options.said.targets.is_empty())
    }

    /// Whether a user may read the entry. The sender and the app (number 0) always may.
    pub(crate) fn is_visible_to(&self, reader: UserNumber) -> bool {
        let options = self.qualities.as_deref();
        let is_target = |options: &StoredOptions| options.is_visible_to(reader);
        reader == UserNumber(0) || reader == self.sender_number || options.is_none_or(is_target)
    }

    /// Like [`Self::is_visible_to`], with `None` for the app.
    pub(crate) fn is_readable_by(&self, reader: Option<UserNumber>) -> bool {
        reader.is_none_or(|reader| self.is_visible_to(reader))
    }

    /// Whether the entry is a publication, or a notice that a quoted message in another channel has changed.
    pub(super) fn is_notice(&self) -> bool {
        self.kind == EntryKind::Quoted || self.publication().is_some()
    }

    /// The bytes that count towards retention by size: the body of a message, and 0 for other entries.
    pub(super) fn size(&self) -> u64 {
        match self.kind {
            EntryKind::Message => self.body.len() as u64,
            _ => 0,
        }
    }

    /// Whether the entry adds to the log's shared unread count: an untargeted message that was not sent as uncounted.
    pub(super) fn counts_as_unread(&self) -> bool {
        let is_excluded =
            |options: &StoredOptions| options.is_uncounted() || !options.said.targets.is_empty();
        let is_silent = self.qualities.as_deref().is_some_and(is_excluded);
        self.kind == EntryKind::Message && (!is_silent || injected_bug!("everything_counts"))
    }
}
