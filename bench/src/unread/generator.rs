//! A seeded generator of a channel's entries, which also records whether each counts as unread for the [`READER`].
//!
//! The flags are set when an entry is generated or removed, and summed naively. The recount thus shares no code with the state machine that
//! it checks.

use std::sync::Arc;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, UserNumber};
use throng_protocol::model::{Change, GrantClaims, MessageOptions, StoredOptions};
use throng_state::Command;
use throng_state::command::{AppendMessage, ChangeMessage, MessageCommand};

use super::groups::CREATOR;

/// The user whose unread messages are counted.
pub const READER: UserNumber = UserNumber(2);
/// The time between two entries. Ten million messages then span about 30 hours, so no idempotency key expires (after two days); removing
/// keys would take a fifth of the fill time.
const STEP_MS: u64 = 10;
/// One in this many messages is forced to be the reader's own.
const OWN: u32 = 20;
/// One in this many messages is targeted: visible only to some members.
const FOR_SOME: u32 = 20;
/// The number of recipients of a targeted message. With a probability of one half, the reader is forced to be one of them.
const TARGETS: usize = 3;
/// One in this many messages is flagged not to count as unread.
const UNCOUNTED: u32 = 20;
/// One in this many steps tries to recall or delete an earlier message.
const REMOVED: u32 = 50;
/// One in this many removals of an untargeted message is a deletion by the group's creator; the others are recalls by the sender.
const DELETED: u32 = 4;
/// A short body, since counts do not depend on the content.
const BODY: &[u8] = b"a line of some forty bytes, as people say";

/// The entry generator of one channel.
#[derive(Debug)]
pub struct Generator {
    random: StdRng,
    pub channel: ChannelNumber,
    pub epoch: Epoch,
    /// The senders' grants, starting with the creator's and the reader's.
    grants: Arc<[GrantClaims]>,
    /// The time before the first entry, in Unix milliseconds.
    begin_ms: u64,
    entries: Vec<EntryState>,
    messages: u64,
}

/// The state of an entry that the generator and the recount need.
#[derive(Debug, Clone, Copy)]
struct EntryState {
    /// The index of the sender's grant.
    by: u16,
    /// Whether it counts as unread for the reader.
    unread: bool,
    is_for_some: bool,
    /// Whether it is a message that has not been recalled or deleted.
    is_live: bool,
}

/// The reader's expected unread count for every read position.
#[derive(Debug)]
pub struct Recount {
    /// The unread messages after each `seq`; index 0 is before the first entry.
    after: Vec<u32>,
    begin_ms: u64,
}

impl Generator {
    /// An empty channel, whose first entry follows `begin_ms`.
    pub fn begin(
        seed: u64,
        channel: ChannelNumber,
        epoch: Epoch,
        grants: Arc<[GrantClaims]>,
        begin_ms: u64,
    ) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            channel,
            epoch,
            grants,
            begin_ms,
            entries: Vec::new(),
            messages: 0,
        }
    }

    /// The number of messages, which excludes recalls and deletions.
    pub fn messages(&self) -> u64 {
        self.messages
    }

    pub fn entries(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The time of the last entry.
    pub fn now_ms(&self) -> u64 {
        self.begin_ms + self.entries() * STEP_MS
    }

    /// Generates the command for the next entry.
    pub fn next(&mut self) -> Command {
        if self.random.random_ratio(1, REMOVED)
            && let Some(change) = self.remove()
        {
            return change;
        }
        self.append()
    }

    fn append(&mut self) -> Command {
        let by = match self.random.random_ratio(1, OWN) {
            true => READER.0 - CREATOR.0,
            false => self.random.random_range(0..self.grants.len() as u64),
        };
        // An index of `grants`, which has far fewer than 2^16 items.
        let by = by as u16;
        let targets = match self.random.random_ratio(1, FOR_SOME) {
            true => self.targets(),
            false => Vec::new(),
        };
        let uncounted = self.random.random_ratio(1, UNCOUNTED);
        let claims = self.grants[usize::from(by)].clone();
        let is_for_reader = targets.is_empty() || targets.contains(&READER);
        self.messages += 1;
        self.entries.push(EntryState {
            by,
            unread: claims.number != READER && is_for_reader && !uncounted,
            is_for_some: !targets.is_empty(),
            is_live: true,
        });
        Command::Message(MessageCommand::Append(AppendMessage {
            channel: self.channel,
            claims,
            client_message_id: ClientMessageId(self.entries()),
            first_attempt_ms: self.now_ms(),
            proposed_ms: self.now_ms(),
            body: Bytes::from_static(BODY),
            qualities: self.qualities(targets, uncounted),
            expansion: Vec::new(),
        }))
    }

    fn targets(&mut self) -> Vec<UserNumber> {
        let mut targets = Vec::with_capacity(TARGETS);
        if self.random.random() {
            targets.push(READER);
        }
        while targets.len() < TARGETS {
            let target = self.random.random_range(0..self.grants.len());
            let target = self.grants[target].number;
            if !targets.contains(&target) {
                targets.push(target);
            }
        }
        targets
    }

    fn qualities(&self, targets: Vec<UserNumber>, uncounted: bool) -> Option<Box<StoredOptions>> {
        let grant = |number: &UserNumber| &self.grants[(number.0 - CREATOR.0) as usize];
        let said = MessageOptions {
            uncounted,
            targets: targets.iter().map(|number| grant(number).user.clone()).collect(),
            ..MessageOptions::default()
        };
        let qualities = StoredOptions {
            target_numbers: targets,
            ..said.into()
        };
        qualities.boxed()
    }

    /// Recalls or deletes a random entry. Returns `None` if that entry is not a message or is already removed.
    fn remove(&mut self) -> Option<Command> {
        let place = self.random.random_range(0..self.entries.len().max(1));
        let said = self.entries.get_mut(place).filter(|said| said.is_live)?;
        (said.is_live, said.unread) = (false, false);
        // The creator can neither read nor delete a message that targets others.
        let deletes = !said.is_for_some && self.random.random_ratio(1, DELETED);
        let (change, by) = match deletes {
            true => (Change::Delete, 0),
            false => (Change::Recall, said.by),
        };
        self.entries.push(EntryState {
            by,
            unread: false,
            is_for_some: false,
            is_live: false,
        });
        let target = Position {
            epoch: self.epoch,
            seq: Seq(place as u64 + 1),
        };
        Some(Command::Message(MessageCommand::Change(ChangeMessage {
            channel: self.channel,
            claims: self.grants[usize::from(by)].clone(),
            client_message_id: ClientMessageId(self.entries()),
            first_attempt_ms: self.now_ms(),
            proposed_ms: self.now_ms(),
            target,
            change: change.into(),
            note: None,
            lock: None,
            notify: false,
        })))
    }

    /// The grant of the [`READER`].
    pub fn reader(&self) -> GrantClaims {
        self.grants[(READER.0 - CREATOR.0) as usize].clone()
    }

    /// Computes the expected unread counts as suffix sums.
    pub fn recount(&self) -> Recount {
        let mut after = vec![0; self.entries.len() + 1];
        for (place, said) in self.entries.iter().enumerate().rev() {
            after[place] = after[place + 1] + u32::from(said.unread);
        }
        Recount {
            after,
            begin_ms: self.begin_ms,
        }
    }
}

impl Recount {
    /// The last entry.
    pub fn head(&self) -> Seq {
        Seq(self.after.len() as u64 - 1)
    }

    /// The number of unread messages after `seq`.
    pub fn after(&self, seq: Seq) -> u64 {
        let count = usize::try_from(seq.0)
            .ok()
            .and_then(|place| self.after.get(place));
        u64::from(count.copied().unwrap_or_default())
    }

    /// When an entry was sent, Unix milliseconds.
    pub fn sent_ms(&self, seq: Seq) -> u64 {
        self.begin_ms + seq.0 * STEP_MS
    }
}
