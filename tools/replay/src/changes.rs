//! `--changes P`: after each message, with probability P, edits, recalls, deletes, extends or quotes an earlier one. At the end, every
//! observer's copy of every message is compared with the [`model`].

mod bodies;
pub mod model;
pub mod references;

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use throng_client::{
    Change, ChannelId, Client, ClientMessageId, Code, Draft, Entry, Hole, Mentions, Position, RequestError,
    RoleId, Seq, Timeline, TimelineSlot, UserId,
};
use throng_protocol::cluster::Permissions;
use throng_protocol::ids::MessageId;

use self::bodies::Bodies;
use self::model::{AckedChange, Liveness, Mention, Mismatches, Model, Mutation, SentMessage, State};
use self::references::Versions;
use super::audit::AckRecord;
use super::context::Context;
use super::observers::Observations;
use super::readers;
use super::readers::recount::{Audience, LogEntry, MentionTarget};
use crate::collect::CollectTree as _;
use crate::{Error, threads};

/// The first idempotency key of changes and added quotes. It is above the keys of the trace's messages, which are line numbers.
const FIRST_ID: u64 = 1 << 40;

/// A change targets the message just sent, or one at most this many trace lines before it, so that changes often share their target.
const LOOKBACK: usize = 400;

/// One message in this many mentions @all, and equally many mention a role.
const MENTIONS_ONE_IN: u32 = 500;

/// The role that is mentioned; every member may mention it.
const ROLE: &str = "regulars";

/// The extension keys that are set and removed. They are few, so that writers conflict.
const KEYS: [&str; 6] = ["like", "seen", "☕", "ключ", "a b", "z"];

/// The workload of `--changes`, and the record of its results.
#[derive(Debug, Default)]
pub struct Changes {
    /// The probability of a change after each message.
    chance: f64,
    seed: u64,
    /// The acked changes, by channel.
    acked: Mutex<BTreeMap<ChannelId, Vec<AckedChange>>>,
    /// The acked quotes that this workload has added, by channel.
    quoting: Mutex<BTreeMap<ChannelId, Vec<QuotingMessage>>>,
    /// The channel and target of each change that was refused with `TargetGone`.
    target_gone: Mutex<Vec<(ChannelId, u64)>>,
    counts: Mutex<Counts>,
}

/// A message that was added to the trace in order to quote another.
#[derive(Debug, Clone)]
struct QuotingMessage {
    id: u64,
    seq: u64,
    /// The channel and `seq` of the original.
    original: (ChannelId, u64),
}

#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    requested: u64,
    wrongly_refused: u64,
}

/// The result of `--changes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct ChangeReport {
    /// Changes and added quotes that were requested.
    #[serde(rename = "changes_asked")]
    pub asked: u64,
    /// Changes and added quotes that were acked.
    #[serde(rename = "changes_made")]
    pub made: u64,
    /// Changes that were refused because their target was already recalled or deleted.
    #[serde(rename = "changes_too_late")]
    pub too_late: u64,
    /// Acked edits.
    pub modified: u64,
    /// Acked recalls.
    pub recalled: u64,
    /// Acked deletions.
    pub deleted: u64,
    /// Acked changes of key-value extensions.
    pub expanded: u64,
    /// Messages compared with the model, summed over all observers. For an external observer, only the delivered bodies are compared.
    pub messages_checked: u64,
    /// Messages whose body differs from the model.
    pub bodies_wrong: u64,
    /// Messages with a missing or spurious recall.
    pub recalls_wrong: u64,
    /// Messages with a missing or spurious deletion.
    pub deletions_wrong: u64,
    /// Messages with wrong key-value extensions.
    pub expansions_wrong: u64,
    /// Messages with a wrong version.
    pub versions_wrong: u64,
    /// Messages that an observer lacks.
    pub messages_missing: u64,
    /// Messages compared in timelines that were saved at a disconnect and then synced incrementally.
    pub since_checked: u64,
    /// Changes and quotes that were refused without a valid reason.
    pub refusals_wrong: u64,
    /// Messages with a wrong quote or wrong mentions.
    pub qualities_wrong: u64,
    /// Acked quotes in addition to those of the trace.
    pub quoted: u64,
    /// Equal to `made`.
    pub changes_sent: u64,
    /// The sum of `messages_checked` and `since_checked`.
    pub state_checked: u64,
    /// All mismatches in those comparisons; a message may count more than once.
    pub state_wrong: u64,
    /// Quotes whose original, as the observer holds it, was compared with the model.
    pub references_checked: u64,
    /// Checked quotes whose original differs from the model.
    pub references_wrong: u64,
    /// Checked quotes whose original is in another channel.
    pub references_cross_channel: u64,
}

impl ChangeReport {
    /// The line of the text report.
    pub fn line(&self) -> String {
        let Self {
            asked: requested,
            made,
            too_late,
            messages_checked,
            references_checked,
            ..
        } = self;
        let verdict = if self.passed() {
            "all correct"
        } else {
            "FAILED, see --json"
        };
        format!(
            "changes: {made} of {requested} made, {too_late} too late; {messages_checked} messages and {references_checked} quotes checked, \
             {verdict}"
        )
    }

    /// Whether every request is accounted for, messages were checked, and nothing differs from the model.
    pub fn passed(&self) -> bool {
        let message_errors = self.bodies_wrong
            + self.recalls_wrong
            + self.deletions_wrong
            + self.expansions_wrong
            + self.versions_wrong
            + self.qualities_wrong
            + self.messages_missing
            + self.state_wrong;
        message_errors + self.refusals_wrong + self.references_wrong == 0
            && self.made + self.too_late == self.asked
            && self.messages_checked > 0
    }
}

impl Changes {
    /// A workload that makes a change after each message with probability `chance`.
    pub fn new(chance: f64, seed: u64) -> Self {
        Self {
            chance,
            seed,
            ..Self::default()
        }
    }

    /// Whether the workload is enabled.
    pub fn is_enabled(&self) -> bool {
        self.chance > 0.0
    }

    /// The highest `seq` of a change or an added quote in each channel.
    pub fn heads(&self) -> BTreeMap<ChannelId, u64> {
        let acked = self.acked.lock();
        let quoting = self.quoting.lock();
        let acked = acked
            .iter()
            .flat_map(|(channel, acked)| acked.iter().map(move |acked| (channel, acked.seq)));
        let quoting = quoting
            .iter()
            .flat_map(|(channel, quoting)| quoting.iter().map(move |quoting| (channel, quoting.seq)));
        let mut heads = BTreeMap::new();
        for (channel, seq) in acked.chain(quoting) {
            let head = heads.entry(channel.clone()).or_default();
            *head = seq.max(*head);
        }
        heads
    }

    /// The version of every changed message: the `seq` of its last change.
    pub fn versions(&self) -> Versions {
        let acked = self.acked.lock();
        let mut versions = Versions::new();
        for (channel, acked) in acked.iter() {
            for acked in acked {
                let last = versions.entry((channel.clone(), acked.target)).or_default();
                *last = acked.seq.max(*last);
            }
        }
        versions
    }

    /// The seq and the target of a channel's most recently acked changes: at most `count`, newest first.
    pub fn recent(&self, channel: &ChannelId, count: usize) -> Vec<(Seq, Seq)> {
        let acked = self.acked.lock();
        let newest = acked.get(channel).into_iter().flatten().rev().take(count);
        newest.map(|acked| (Seq(acked.seq), Seq(acked.target))).collect()
    }

    /// The `seq` and idempotency key of each change and added quote in a channel.
    pub fn in_channel(&self, channel: &ChannelId) -> Vec<(u64, u64)> {
        let (acked, quoting) = (self.acked.lock(), self.quoting.lock());
        let acked = acked.get(channel).into_iter().flatten();
        let quoting = quoting.get(channel).into_iter().flatten();
        let quoting = quoting.map(|quoting| (quoting.seq, quoting.id));
        acked.map(|acked| (acked.seq, acked.id)).chain(quoting).collect()
    }

    /// The `seq` of each added quote in a channel.
    pub fn quotes(&self, channel: &ChannelId) -> Vec<u64> {
        let quoting = self.quoting.lock();
        let quotes = quoting.get(channel).into_iter().flatten();
        quotes.map(|quoting| quoting.seq).collect()
    }

    /// The `seq` of the first recall or deletion of each removed message in a channel, by the message's `seq`.
    pub fn removals(&self, channel: &ChannelId) -> BTreeMap<u64, u64> {
        let mut removals = BTreeMap::new();
        for acked in self.acked.lock().get(channel).into_iter().flatten() {
            if matches!(acked.mutation, Mutation::Recall | Mutation::Delete) {
                let first = removals.entry(acked.target).or_insert(acked.seq);
                *first = acked.seq.min(*first);
            }
        }
        removals
    }

    /// The draft of the message at a trace index. With `--changes` it has its quote, and sometimes mentions everybody or a role. Without
    /// `--changes` it has no quote, and sometimes mentions a reader, except in capped groups.
    pub fn draft(&self, context: &Context, index: usize) -> Draft {
        let line = &context.trace.lines[index];
        let mut draft = Draft::from(line.body());
        if !self.is_enabled() {
            return match self.mentioned(index) {
                MentionTarget::User(name) if context.topics.is_none() => draft.mentioning(Mentions {
                    users: UserId::new(&name).into_iter().collect(),
                    ..Mentions::default()
                }),
                _ => draft,
            };
        }
        if let Some((original, ack)) = quoted(context, index) {
            let position = position(ack.epoch, ack.seq);
            draft = match context.trace.lines[original].ch == line.ch {
                true => draft.quoting(position),
                false => draft.quoting_in(context.trace.lines[original].ch.clone(), position),
            };
        }
        match self.mention(index) {
            Mention::All => draft.mentioning(Mentions {
                all: true,
                ..Mentions::default()
            }),
            Mention::Role => draft.mentioning(Mentions {
                roles: RoleId::new(ROLE).into_iter().collect(),
                ..Mentions::default()
            }),
            Mention::None | Mention::Other => draft,
        }
    }

    /// Which of the readers the message at a trace index mentions.
    pub fn mentioned(&self, index: usize) -> MentionTarget {
        match self.is_enabled() {
            true if self.mention(index) == Mention::All => MentionTarget::All,
            true => MentionTarget::None,
            false => readers::mentioned_at(self.seed, index),
        }
    }

    /// Whether the [draft](Self::draft) at a trace index mentions anybody.
    pub fn has_mention(&self, index: usize) -> bool {
        self.mentioned(index) != MentionTarget::None
            || (self.is_enabled() && self.mention(index) == Mention::Role)
    }

    /// The mention that `--changes` adds to the message at a trace index.
    fn mention(&self, index: usize) -> Mention {
        match rng_at(self.seed ^ 0x3e47, index).random_range(0..MENTIONS_ONE_IN) {
            0 => Mention::All,
            1 => Mention::Role,
            _ => Mention::None,
        }
    }

    /// Runs after the message at a trace index: with the configured probability, changes or quotes a recent message.
    pub async fn after_message(&self, context: &Context, owner: &Client, index: usize) -> Result<(), Error> {
        // The generator is seeded by the index, so that the choice does not depend on task scheduling.
        let mut random = rng_at(self.seed ^ 0xc4a6_0000, index);
        if !random.random_bool(self.chance) {
            return Ok(());
        }
        let channel = &context.trace.lines[index].ch;
        let quotes = random.random_range(0..6) == 0;
        // A third of the quotes refer to a recent message of another channel, except in capped groups, which have only one channel.
        let cross_channel = quotes && random.random_range(0..3) == 0 && context.topics.is_none();
        // With `--sealing`, half of the changes reach back to any time, because the latest messages are rarely sealed yet.
        let reaches_back = context.is_sealing && random.random_bool(0.5);
        let last = if reaches_back {
            random.random_range(0..=index)
        } else {
            index
        };
        let near = last.saturating_sub(LOOKBACK)..=last;
        let candidate = |earlier: &usize| (context.trace.lines[*earlier].ch == *channel) != cross_channel;
        let earlier: Vec<usize> = near.filter(candidate).collect();
        if earlier.is_empty() {
            return Ok(());
        }
        let target = earlier[random.random_range(0..earlier.len())];
        let Some(ack) = context.acked(target).await else {
            return Ok(());
        };
        if quotes {
            return self.quote(context, owner, index, target, ack).await;
        }
        let (mutation, by_sender) = mutation(&mut random, index);
        // A removed root would refuse the rest of its replies.
        if matches!(mutation, Mutation::Recall | Mutation::Delete) {
            let replies = context.trace.replies(target);
            if replies.last() > Some(&index) {
                return Ok(());
            }
            context.all_acked(replies).await;
        }
        let client = match context.senders.get(&context.trace.lines[target].u) {
            Some(sender) if by_sender => sender,
            _ => owner,
        };
        self.send_change(context, client, index, ack.epoch, ack.seq, mutation)
            .await
    }

    /// Sends a message that quotes another one.
    async fn quote(
        &self,
        context: &Context,
        owner: &Client,
        index: usize,
        target: usize,
        ack: AckRecord,
    ) -> Result<(), Error> {
        let (channel, source) = (&context.trace.lines[index].ch, &context.trace.lines[target].ch);
        self.counts.lock().requested += 1;
        let (id, at) = (FIRST_ID + index as u64, position(ack.epoch, ack.seq));
        let draft = Draft::from(quoting_body(id));
        let draft = match source == channel {
            true => draft.quoting(at),
            false => draft.quoting_in(source.clone(), at),
        };
        let start_us = context.now_us();
        let sent = owner.send_with_id(context.group_of(channel), channel, ClientMessageId(id), draft);
        match sent.await {
            Ok(sent) => {
                let (seq, source) = (sent.seq.0, (source.clone(), ack.seq));
                context.ledger.add(
                    channel,
                    LogEntry {
                        seq,
                        sender: String::new(),
                        audience: Audience::All,
                        mentioned: MentionTarget::None,
                        stored: Some(context.since(start_us)),
                    },
                );
                let mut quoting = self.quoting.lock();
                let per_channel = quoting.entry(channel.clone()).or_default();
                per_channel.push(QuotingMessage {
                    id,
                    seq,
                    original: source,
                });
            }
            Err(error) => {
                tracing::error!(%channel, target, text = error.text, "a quote was refused");
                self.counts.lock().wrongly_refused += 1;
            }
        }
        Ok(())
    }

    async fn send_change(
        &self,
        context: &Context,
        client: &Client,
        index: usize,
        epoch: u32,
        target: u64,
        mutation: Mutation,
    ) -> Result<(), Error> {
        let channel = &context.trace.lines[index].ch;
        self.counts.lock().requested += 1;
        let position = position(epoch, target);
        let id = ClientMessageId(FIRST_ID + index as u64);
        let start_us = context.now_us();
        let change = client.change_with_id(
            context.group_of(channel),
            channel,
            id,
            position,
            to_change(&mutation),
        );
        let change = change.await;
        let span = context.since(start_us);
        if matches!(mutation, Mutation::Recall | Mutation::Delete) {
            let is_gone = change
                .as_ref()
                .map_or_else(|error| error.code == Some(Code::TargetGone), |_| true);
            context
                .ledger
                .record_removal(channel, target, span.close_if(is_gone));
        }
        match change {
            Ok(changed) => {
                let seq = changed.position.seq.0;
                context.ledger.add_non_message(channel, seq, Some(span));
                let mut acked = self.acked.lock();
                let per_channel = acked.entry(channel.clone()).or_default();
                let id = id.0;
                per_channel.push(AckedChange {
                    id,
                    seq,
                    target,
                    mutation,
                });
                Ok(())
            }
            Err(error) if error.code == Some(Code::TargetGone) => {
                self.target_gone.lock().push((channel.clone(), target));
                Ok(())
            }
            Err(error) => {
                let RequestError { text, .. } = &error;
                tracing::error!(%channel, target, ?mutation, text, "a change was refused");
                self.counts.lock().wrongly_refused += 1;
                Ok(())
            }
        }
    }

    /// Compares the state of all observers with the model.
    pub fn check(&self, context: &Context, observed: &[Observations]) -> ChangeReport {
        let acked = self.acked.lock().clone();
        let all = || acked.values().flatten();
        let count = |predicate: fn(&Mutation) -> bool| {
            all().filter(|acked| predicate(&acked.mutation)).count() as u64
        };
        let target_gone = self.target_gone.lock();
        let counts = *self.counts.lock();
        let mut report = ChangeReport {
            asked: counts.requested,
            made: all().count() as u64,
            too_late: target_gone.len() as u64,
            modified: count(|mutation| matches!(mutation, Mutation::Modify(_))),
            recalled: count(|mutation| matches!(mutation, Mutation::Recall)),
            deleted: count(|mutation| matches!(mutation, Mutation::Delete)),
            expanded: count(|mutation| matches!(mutation, Mutation::Expand { .. })),
            refusals_wrong: counts.wrongly_refused + unjustified_refusals(&target_gone, &acked),
            ..ChangeReport::default()
        };
        let mut mismatches = Mismatches::default();
        let models: BTreeMap<ChannelId, Model> = context
            .trace
            .channels()
            .into_iter()
            .map(|channel| {
                let acked = acked.get(&channel).cloned().unwrap_or_default();
                let model = Model::new(self.sent(context, &channel), acked);
                (channel, model)
            })
            .collect_tree();
        for (channel, model) in &models {
            for observed in observed {
                let Some(log) = observed.channels.get(channel) else {
                    continue;
                };
                if let Some(actual) = observed.timelines.get(channel) {
                    let (checked, found) = model.compare(log.from_seq, &states(channel, actual));
                    report.messages_checked += checked;
                    mismatches += found;
                    report.check_references(&models, channel, observed, log.from_seq, actual);
                }
                if let Some(actual) = observed.refreshed.get(channel) {
                    let (checked, found) = model.compare_loaded(&states(channel, actual));
                    report.since_checked += checked;
                    mismatches += found;
                }
            }
        }
        mismatches.bodies += self.wrong_bodies(context, observed, &mut report.messages_checked);
        report.quoted = self.quoting.lock().values().flatten().count() as u64;
        report.made += report.quoted;
        report.bodies_wrong = mismatches.bodies;
        report.recalls_wrong = mismatches.recalls;
        report.deletions_wrong = mismatches.deletions;
        report.expansions_wrong = mismatches.expansions;
        report.versions_wrong = mismatches.versions;
        report.qualities_wrong = mismatches.options;
        report.messages_missing = mismatches.missing;
        report.changes_sent = report.made;
        report.state_checked = report.messages_checked + report.since_checked;
        report.state_wrong = mismatches.bodies
            + mismatches.recalls
            + mismatches.deletions
            + mismatches.expansions
            + mismatches.versions
            + mismatches.options
            + mismatches.missing;
        report
    }

    /// Counts the deliveries to external observers whose body matches no valid body of that entry. Adds the number of comparisons to
    /// `checked`.
    fn wrong_bodies(&self, context: &Context, observed: &[Observations], checked: &mut u64) -> u64 {
        let mut mismatches = 0;
        for channel in context.trace.channels() {
            let acked = self.acked.lock().get(&channel).cloned().unwrap_or_default();
            let bodies = Bodies::new(&self.sent(context, &channel), &acked);
            let reported = observed
                .iter()
                .filter_map(|observer| observer.hashes.get(&channel));
            for is_allowed in reported
                .flatten()
                .filter_map(|(seq, hash)| bodies.allows(*seq, hash))
            {
                *checked += 1;
                mismatches += u64::from(!is_allowed);
            }
        }
        mismatches
    }

    /// The messages of a channel as they were sent: those of the trace, and the added quotes.
    fn sent(&self, context: &Context, channel: &ChannelId) -> Vec<SentMessage> {
        let traced = context.trace.in_channel(channel).filter_map(|(index, line)| {
            let root = context.trace.root(index);
            let quote = quoted(context, index)
                .or_else(|| Some((root?, context.ack(root?)?)))
                .map(|(original, ack)| (context.trace.lines[original].ch.to_string(), ack.seq));
            Some(SentMessage {
                seq: context.ack(index)?.seq,
                body: line.body(),
                quote,
                mention: self.mention(index),
                may_name_users: root.is_some() || threads::named(context, index).is_some(),
                has_replies: !context.trace.replies(index).is_empty(),
            })
        });
        let quoting = self.quoting.lock();
        let quoting = quoting
            .get(channel)
            .into_iter()
            .flatten()
            .map(|quoting| SentMessage {
                seq: quoting.seq,
                body: quoting_body(quoting.id).into(),
                quote: Some((quoting.original.0.to_string(), quoting.original.1)),
                ..SentMessage::default()
            });
        traced.chain(quoting).collect()
    }
}

impl ChangeReport {
    /// Compares an observer's copies of the originals that a channel's messages quote with the model.
    fn check_references(
        &mut self,
        models: &BTreeMap<ChannelId, Model>,
        channel: &ChannelId,
        observed: &Observations,
        from: u64,
        timeline: &Timeline,
    ) {
        // Entries up to `from` were fetched only as originals, and the messages that they quote are not fetched in turn.
        for entry in timeline.messages().filter(|entry| entry.seq.0 > from) {
            let quote = entry
                .qualities
                .as_deref()
                .and_then(|qualities| qualities.quote.as_ref());
            let Some(quote) = quote else { continue };
            let source = quote.channel.as_ref().unwrap_or(channel);
            let seq = quote.position.seq;
            let actual = if source == channel {
                match timeline.get(seq) {
                    TimelineSlot::Message(entry) => Some(entry),
                    TimelineSlot::NotLoaded
                    | TimelineSlot::Gone
                    | TimelineSlot::Change
                    | TimelineSlot::Hidden => None,
                }
            } else {
                self.references_cross_channel += 1;
                let original = MessageId {
                    channel: quote.number,
                    epoch: quote.position.epoch,
                    seq,
                };
                observed.references.original(channel, original)
            };
            self.references_checked += 1;
            let actual = actual.map(|entry| state(source, entry));
            let is_correct = models
                .get(source)
                .is_some_and(|model| model.matches(seq.0, actual.as_ref()));
            if !is_correct {
                let change_seq = entry.seq;
                tracing::error!(%channel, by = %change_seq, of = %source, %seq, held = ?actual, "a quoted message differs from the model");
                self.references_wrong += 1;
            }
        }
    }
}

/// The body of an added quote.
pub fn quoting_body(id: u64) -> String {
    format!("quoting under {id}")
}

/// Whether an idempotency key is above those of the trace, as are those of added quotes.
pub fn is_quoting(id: u64) -> bool {
    id >= FIRST_ID
}

/// A generator that depends only on the seed and the trace index, not on task scheduling.
pub fn rng_at(seed: u64, index: usize) -> StdRng {
    StdRng::seed_from_u64(seed ^ (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn position(epoch: u32, seq: u64) -> Position {
    Position {
        epoch: throng_client::Epoch(epoch),
        seq: Seq(seq),
    }
}

/// The trace index and ack of the message that the one at `index` quotes, if that is acked.
fn quoted(context: &Context, index: usize) -> Option<(usize, AckRecord)> {
    let original = context.trace.quoted[index]?;
    Some((original, context.ack(original)?))
}

/// Permits every member to mention @all and roles, and creates the role that is mentioned. Capped groups without such mentions are skipped.
pub async fn allow_mentions(context: &Context) -> Result<(), Error> {
    let everyone = Permissions::EVERYONE.with(Permissions::MENTION_ALL);
    let lines = context.trace.lines.iter().enumerate();
    let groups: BTreeSet<_> = lines
        .filter(|(index, _)| context.topics.is_none() || context.changes.mention(*index) != Mention::None)
        .map(|(_, line)| context.group_of(&line.ch))
        .collect_tree();
    for group in groups {
        for (role, permissions) in [("everyone", everyone), (ROLE, Permissions::NONE)] {
            context.host.put_role(group, role, permissions).await?;
        }
    }
    Ok(())
}

/// Counts the `TargetGone` refusals whose target was neither recalled nor deleted.
fn unjustified_refusals(
    target_gone: &[(ChannelId, u64)],
    acked: &BTreeMap<ChannelId, Vec<AckedChange>>,
) -> u64 {
    let ended = |channel: &ChannelId, target: u64| {
        let per_channel = acked.get(channel).into_iter().flatten();
        let mut for_target = per_channel.filter(|acked| acked.target == target);
        for_target.any(|acked| matches!(acked.mutation, Mutation::Recall | Mutation::Delete))
    };
    let mismatches = target_gone
        .iter()
        .filter(|(channel, target)| !ended(channel, *target));
    mismatches.count() as u64
}

/// Draws the change that follows a trace index, and whether the target's sender should make it. Otherwise, or if `--kicks` targets that
/// sender, the group's owner makes it.
fn mutation(random: &mut StdRng, index: usize) -> (Mutation, bool) {
    let by_sender = random.random_bool(0.7);
    match random.random_range(0..10) {
        0..4 => (Mutation::Modify(format!("modified behind {index}")), by_sender),
        4 => (Mutation::Recall, by_sender),
        5 => (Mutation::Delete, false),
        _ => {
            let mut keys = KEYS.to_vec();
            let mut pick =
                |random: &mut StdRng| keys.swap_remove(random.random_range(0..keys.len())).to_owned();
            let set = (0..random.random_range(1..=3))
                .map(|n| (pick(random), format!("{index}.{n}")))
                .collect();
            let remove = (0..random.random_range(0..=2)).map(|_| pick(random)).collect();
            (Mutation::Expand { set, remove }, by_sender)
        }
    }
}

/// Converts a mutation to the SDK's type.
fn to_change(mutation: &Mutation) -> Change {
    match mutation.clone() {
        Mutation::Modify(body) => Change::Modify {
            body: body.into(),
            mentions: None,
        },
        Mutation::Recall => Change::Recall,
        Mutation::Delete => Change::Delete,
        Mutation::Expand { set, remove } => Change::Expand { set, remove },
    }
}

/// The messages of a timeline in the model's representation, by `seq`.
fn states(channel: &ChannelId, timeline: &Timeline) -> BTreeMap<u64, State> {
    timeline
        .messages()
        .map(|entry| (entry.seq.0, state(channel, entry)))
        .collect_tree()
}

fn state(channel: &ChannelId, entry: &Entry) -> State {
    let liveness = match entry.hole {
        0 => Liveness::Live,
        hole if hole == Hole::Recalled.number() => Liveness::Recalled,
        _ => Liveness::Deleted,
    };
    let qualities = entry.qualities.as_deref().cloned().unwrap_or_default();
    State {
        body: entry.body.to_vec(),
        liveness,
        version: entry.version.0,
        keys: entry.expansion.iter().cloned().collect_tree(),
        quote: qualities.quote.map(|quote| {
            let source = quote.channel.unwrap_or_else(|| channel.clone());
            (source.to_string(), quote.position.seq.0)
        }),
        mention: mention(&qualities.mentions),
        names_users: !qualities.mentions.users.is_empty(),
    }
}

fn mention(mentions: &Mentions) -> Mention {
    let roles: Vec<&str> = mentions.roles.iter().map(RoleId::as_str).collect();
    match (mentions.all, &roles[..]) {
        (false, []) => Mention::None,
        (true, []) => Mention::All,
        (false, [ROLE]) => Mention::Role,
        _ => Mention::Other,
    }
}

/// Updates a timeline that was saved at a disconnect, by requesting the changes up to `head`.
pub async fn refresh(
    context: &Context,
    client: &Client,
    channel: &ChannelId,
    timeline: &mut Timeline,
    head: u64,
) -> Result<(), Error> {
    let refreshed = client.refresh(&context.group, channel, timeline, Seq(head));
    refreshed
        .await
        .map_err(|error| Error::refused("cannot sync changes", channel.as_str(), &error))
}

#[cfg(test)]
mod tests;
