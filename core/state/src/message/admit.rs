//! Admission steps shared by messages and changes: authorisation, deduplication and assignment of a log
//! position.

use throng_planted::planted;
use throng_protocol::cluster::direct_users;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Seq, Ts, UserNumber};
use throng_protocol::limits::IDEMPOTENCY_WINDOW_MS;
use throng_protocol::model::{EntryKind, GrantClaims, KeptQualities, Level, Permissions};

use super::At;
use super::access;
use super::dedupe::{self, Hashes, Known};
use super::lived::KeyTime;
use super::rights::{self, Right};
use super::unread;
use crate::effect::Effects;
use crate::keys::Key;
use crate::limits::{CLOCK_SLACK_MS, EXPIRED_PER_APPEND_MAX, LEADERS_APART_MS};
use crate::outcome::{Outcome, Stop};
use crate::record::{EntryRecord, JournalRecord, LogRecord, SentRecord, TailRecord, read, read_present};
use crate::{ApplyError, Effect, Reply, View, keys};

/// Something that is to become an entry.
pub(super) struct Writing<'a> {
    pub channel: ChannelNumber,
    pub claims: &'a GrantClaims,
    pub id: ClientMessageId,
    pub first_attempt_ms: u64,
    pub proposed_ms: u64,
    /// The hashes over the fields that a retry must repeat.
    pub fields: Hashes,
    /// What its sender must be let do.
    pub permission: Permissions,
    /// Whether it says something to others, which a mute forbids.
    pub speaks: bool,
}

/// What is to be done with it.
pub(super) enum Admitted {
    /// It is new, and this is its place.
    New(Box<NextEntry>),
    /// It is an entry already.
    Repeat { log: LogRecord, seq: Seq, ts: Ts },
}

/// The place that an entry gets.
pub(super) struct NextEntry {
    pub log: LogRecord,
    pub ts: Ts,
    tail: TailRecord,
    keys: KeyTime,
    sent_key: Key,
}

impl Writing<'_> {
    /// Judges it.
    pub fn admit(&self, view: &dyn View, level: Level) -> Outcome<Admitted> {
        let channel = self.channel;
        let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
            let text = format!("there is no channel with the number {channel} here");
            return Err(Stop::refused(Code::ChannelUnknown, text));
        };
        let claims = self.claims;
        if claims.app != log.info.app || claims.group != log.info.group {
            let text = format!(
                "the grant is for group {}, the channel is of another",
                claims.group
            );
            return Err(Stop::refused(Code::Forbidden, text));
        }
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let ts = tail.last_ts.advance(Ts::from_millis(self.proposed_ms));
        let ts = if planted!("ts_without_max") {
            Ts::from_millis(self.proposed_ms)
        } else {
            ts
        };
        if ts <= tail.last_ts && !planted!("ts_without_max") {
            let text = "the channel has no time stamps left";
            return Err(Stop::refused(Code::Internal, text));
        }
        let sent_key = keys::sent(channel, claims.number, self.id);
        let keys = KeyTime::at(view, level, self.proposed_ms, ts)?;
        match dedupe::lookup(view, &sent_key, &self.fields, keys)? {
            Known::Repeat { seq, ts } => return Ok(Admitted::Repeat { log, seq, ts }),
            Known::Conflict { seq } => {
                let text =
                    format!("the idempotency key was used for entry {seq}, by a request with other content");
                return Err(Stop::refused(Code::IdempotencyConflict, text));
            }
            Known::No => {}
        }
        // After the lookup: what was acked before a fence is answered the same after it.
        let entitled = entitled(
            view,
            Some(&log),
            claims,
            self.permission,
            self.speaks,
            // The time of the log, which goes back under no leader; but not that of one whose clock was far ahead once.
            ts.millis().min(self.proposed_ms.saturating_add(LEADERS_APART_MS)),
        );
        match entitled {
            Err(Stop::Answer(_)) if planted!("fence_not_judged_in_apply") => {}
            judged => judged?,
        }
        // The app itself, which no user's number stands for, decides about its channels.
        let spared = planted!("archive_lets_expand") && self.permission == Permissions::EXPAND;
        if log.archived && claims.number != UserNumber(0) && !spared {
            let text = format!("channel {} is archived", log.info.channel);
            return Err(Stop::refused(Code::ChannelArchived, text));
        }
        let told = match keys.is_by_stamps() || keys.may_have_lost(&tail, self.first_attempt_ms) {
            true => ts.millis(),
            false => self.proposed_ms,
        };
        self.timely(told, ts)?;
        Ok(Admitted::New(Box::new(NextEntry {
            log,
            ts,
            tail,
            keys,
            sent_key,
        })))
    }

    /// Whether something without an idempotency record can be taken for new. Together with
    /// [`dedupe::lookup`] this is the promise that a retry is never appended twice: an entry's first
    /// attempt is at most the slack ahead of the time when it was stored, and its record is valid for the window and
    /// the slack, so a retry that is not too old finds the record.
    ///
    /// How old it is, `told_ms` says: the leader's clock, which clients have theirs from. On the first level it is the time of the log,
    /// which one wrong clock moves for good.
    fn timely(&self, told_ms: u64, ts: Ts) -> Outcome<()> {
        let (first, now) = (self.first_attempt_ms, ts.millis());
        if first.saturating_add(IDEMPOTENCY_WINDOW_MS) < told_ms {
            let text = format!(
                "the first attempt was {} ms ago, a retry is known for {IDEMPOTENCY_WINDOW_MS} ms",
                told_ms - first
            );
            return Err(Stop::refused(Code::RetryTooOld, text));
        }
        if first > now.saturating_add(CLOCK_SLACK_MS) {
            let text = format!("the first attempt lies {} ms in the future", first - now);
            return Err(Stop::refused(Code::InvalidField, text));
        }
        Ok(())
    }
}

/// Whether the user of a grant may do something now that takes a permission, and that a mute forbids if it `speaks`.
/// Without a channel it is for the whole group.
pub(super) fn entitled(
    view: &dyn View,
    log: Option<&LogRecord>,
    claims: &GrantClaims,
    permission: Permissions,
    speaks: bool,
    now_ms: u64,
) -> Outcome<()> {
    let right = match (rights::to_act(view, claims)?, log) {
        (Right::Held, Some(log)) => access::judge(view, log, claims)?,
        (right, _) => right,
    };
    match right {
        Right::Stale => Err(Stop::with(Reply::GrantStale)),
        Right::NoAccess => Err(Stop::with(Reply::NoAccess)),
        Right::Early => {
            let text = format!(
                "fence {} of group {} has not arrived here yet",
                claims.fenced, claims.group
            );
            Err(Stop::refused(Code::Unavailable, text))
        }
        Right::Held => granted(claims, permission, speaks, now_ms),
    }
}

/// Whether the grant itself lets do it.
pub(super) fn granted(
    claims: &GrantClaims,
    permission: Permissions,
    speaks: bool,
    now_ms: u64,
) -> Outcome<()> {
    if !claims.permissions.has(permission) {
        let mut text = format!("{} may not do this in {}", claims.user, claims.group);
        if claims.permissions == Permissions::NONE && direct_users(&claims.group).is_some() {
            text.push_str(": the other user has blocked them, or their roles permit nothing");
        }
        return Err(Stop::refused(Code::Forbidden, text));
    }
    if speaks && now_ms < claims.muted_until {
        let text = format!(
            "{} is muted in {} until {} (Unix milliseconds)",
            claims.user, claims.group, claims.muted_until
        );
        return Err(Stop::refused(Code::Muted, text));
    }
    Ok(())
}

impl NextEntry {
    /// The last entry before it.
    pub fn head(&self) -> Seq {
        self.tail.head
    }

    /// Whether it is known of an entry for whom it counts as unread.
    pub fn tallies(&self, seq: Seq) -> bool {
        self.tail.tallies(seq)
    }

    /// The oldest entry kept.
    pub fn oldest(&self) -> Seq {
        self.tail.oldest
    }

    /// Takes note that the bodies of the log's messages have another size now.
    pub fn resize(&mut self, before: u64, after: u64) {
        self.tail.bytes = self.tail.bytes.saturating_sub(before).saturating_add(after);
    }

    /// Writes the entry there, and that its key was used.
    pub fn write(
        mut self,
        at: &At<'_>,
        writing: &Writing<'_>,
        entry: EntryRecord,
        effects: &mut Effects,
    ) -> Result<Seq, ApplyError> {
        let (channel, ts) = (writing.channel, self.ts);
        for expired in dedupe::expire(
            at.view,
            channel,
            &mut self.tail,
            self.keys,
            EXPIRED_PER_APPEND_MAX,
        )? {
            // An expired record of this very key is about to be overwritten, not removed.
            if expired != self.sent_key {
                effects.delete(expired);
            }
        }
        let (seq, fields) = (self.tail.head.next(), writing.fields.all);
        let sent = SentRecord {
            seq,
            ts,
            fields,
            lived_ms: self.keys.lived_ms(),
        };
        effects.put(self.sent_key, &sent);
        self.keys.store(effects);
        unread::note(at.view, channel, seq, &entry, effects)?;
        if self.log.capped {
            JournalRecord::of_entry(self.tail.head, &entry).write(at.view, at.index, channel, effects)?;
        }
        self.tail.append(channel, entry, sent.lived_ms, effects);
        Ok(seq)
    }
}

impl TailRecord {
    /// Whether it is known of an entry for whom it counts as unread.
    pub(crate) fn tallies(&self, seq: Seq) -> bool {
        self.tallied != Seq(0) && seq >= self.tallied
    }

    /// Puts an entry at the end of the log, with the time stamp it has. `lived_ms` says when its key was used; 0 if it has none.
    pub(super) fn append(
        &mut self,
        channel: ChannelNumber,
        mut entry: EntryRecord,
        lived_ms: u64,
        effects: &mut Effects,
    ) {
        let seq = self.head.next();
        if self.tallied == Seq(0) && effects.level().counts_unread() {
            self.tallied = seq;
            if self.oldest > self.head {
                self.gone = self.counted;
            }
        }
        if self.expired == self.head {
            (self.due, self.due_lived_ms) = (entry.ts, lived_ms);
        }
        self.head = seq;
        self.last_ts = entry.ts;
        self.counted += u64::from(entry.counts());
        entry.counted = self.counted;
        self.bytes = self.bytes.saturating_add(entry.size());
        self.news += u64::from(entry.is_news());
        self.changed = entry.index;
        if entry.kind == EntryKind::Message && !entry.is_for_some() {
            self.spoken = seq;
        }
        effects.put(keys::entry(channel, seq), &entry);
        effects.put(keys::tail(channel), self);
        effects.push(Effect::Advanced { channel, head: seq });
    }
}

impl EntryRecord {
    /// Whether it is for some members alone.
    pub(crate) fn is_for_some(&self) -> bool {
        let qualities = self.qualities.as_deref();
        qualities.is_some_and(|qualities| !qualities.said.targets.is_empty())
    }

    /// Whether a user, or the app itself, may read it.
    pub(crate) fn is_for(&self, reader: UserNumber) -> bool {
        let qualities = self.qualities.as_deref();
        let among = |qualities: &KeptQualities| qualities.are_for(reader);
        reader == UserNumber(0) || reader == self.sender_number || qualities.is_none_or(among)
    }

    /// The same for whoever reads: `None` is the app itself.
    pub(crate) fn is_open_to(&self, reader: Option<UserNumber>) -> bool {
        reader.is_none_or(|reader| self.is_for(reader))
    }

    /// Whether it tells of a change in another channel: others make it, who may have no right in this one.
    pub(super) fn is_news(&self) -> bool {
        self.kind == EntryKind::Quoted
    }

    /// Bytes of a message's body; entries of changes have none of their own.
    pub(super) fn size(&self) -> u64 {
        match self.kind {
            EntryKind::Message => self.body.len() as u64,
            _ => 0,
        }
    }

    /// Whether it counts as unread: a message for everybody that was not sent as uncounted.
    fn counts(&self) -> bool {
        let not = |qualities: &KeptQualities| qualities.said.uncounted || !qualities.said.targets.is_empty();
        let quiet = self.qualities.as_deref().is_some_and(not);
        self.kind == EntryKind::Message && (!quiet || planted!("everything_counts"))
    }
}
