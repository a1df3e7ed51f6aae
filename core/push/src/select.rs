//! Selects the messages of a round and indexes them by the users whom they may notify. Pure.

mod coverage;

use std::collections::BTreeMap;

use throng_protocol::cluster::push::{Audience, AudienceMember, Candidate, ChannelMessages, Exclusion, Skip};
use throng_protocol::ids::{ChannelId, ChannelNumber, Epoch, Seq, Ts, UserId, UserNumber};
use throng_protocol::model::EVERYONE;
use throng_protocol::push::{MESSAGE_AGE_MS_MAX, PushPolicy, RoundKind, Span};

use self::coverage::Coverage;
use crate::limits::{ROUND_BYTES_MAX, ROUND_CHANNELS_MAX, SUBJECT_MESSAGES_MAX};

/// The users for whom a message is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Members whom it neither mentions nor targets.
    Ordinary,
    /// The users of a mention.
    Mention(Audience),
    /// One of its targets.
    Target(UserNumber),
    /// A follower of its thread.
    Follower(UserId),
}

/// The rules that apply to a message regardless of its recipient.
#[derive(Debug, Clone, Copy)]
pub struct Filter<'a> {
    /// The app's policy, overridden by the group's.
    pub policy: &'a PushPolicy,
    /// The senders who are members. Needed only if the policy has sender roles.
    pub senders: &'a [AudienceMember],
    /// The time, in Unix milliseconds.
    pub now_ms: u64,
}

impl Filter<'_> {
    /// The first reason not to push a message, apart from its age.
    pub(crate) fn skip(&self, message: &Candidate) -> Option<Skip> {
        content_skip(self.policy, message).or((!self.admits_sender(message)).then_some(Skip::SenderRole))
    }

    fn admits_sender(&self, message: &Candidate) -> bool {
        let Some(roles) = &self.policy.sender_roles else {
            return true;
        };
        if message.sender_number == UserNumber(0) {
            return true;
        }
        let mut senders = self.senders.iter();
        let Some(sender) = senders.find(|sender| sender.number == message.sender_number) else {
            return false;
        };
        roles.iter().any(|role| {
            let is_role = |(member_audience, _): &(Audience, u64)| matches!(member_audience, Audience::Role(member_audience) if member_audience == role);
            role.as_str() == EVERYONE || sender.held.iter().any(is_role)
        })
    }
}

/// The reason not to push a message that follows from its state or its content type.
pub(crate) fn content_skip(policy: &PushPolicy, message: &Candidate) -> Option<Skip> {
    match message.excluded {
        Some(Exclusion::Removed) => Some(Skip::Removed),
        Some(Exclusion::Silent) => Some(Skip::Silent),
        Some(Exclusion::Uncounted) => Some(Skip::Uncounted),
        None => (!policy.admits_content_type(&message.content_type)).then_some(Skip::ContentType),
    }
}

/// Whether an entry is too old to push.
pub(crate) fn is_expired(ts: Ts, now_ms: u64) -> bool {
    now_ms.saturating_sub(ts.millis()) > MESSAGE_AGE_MS_MAX
}

/// A channel with selected messages.
#[derive(Debug)]
pub struct SelectedChannel {
    pub number: ChannelNumber,
    pub name: ChannelId,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The round's range of its log.
    pub span: Span,
    /// Indexes into [`Selection::messages`].
    positions: BTreeMap<Seq, usize>,
}

impl SelectedChannel {
    /// The positions of its selected messages, ascending.
    pub fn seqs(&self) -> impl DoubleEndedIterator<Item = Seq> {
        self.positions.keys().copied()
    }
}

/// The newest messages of one subject in one channel.
#[derive(Debug, Default)]
pub(crate) struct List {
    /// Indexes into [`Selection::messages`]. Those after the first [`SUBJECT_MESSAGES_MAX`] are fallbacks, for users whom none of the
    /// first notifies.
    pub messages: Vec<usize>,
    /// Present once there are more messages than are counted.
    coverage: Option<Coverage>,
}

impl List {
    /// Whether it has older messages that are not counted.
    pub fn has_overflowed(&self) -> bool {
        self.coverage.is_some()
    }

    /// Whether the next older message must be kept. `all` are the messages of the selection.
    fn needs_message(&mut self, kind: RoundKind, message: &Candidate, all: &[Candidate]) -> bool {
        let counted = self.messages.iter().map(|index| &all[*index]);
        self.messages.len() < SUBJECT_MESSAGES_MAX
            || self
                .coverage
                .get_or_insert_with(|| Coverage::of(kind, counted))
                .add(kind, message)
    }
}

/// The messages of a round.
#[derive(Debug)]
pub struct Selection {
    kind: RoundKind,
    channels: Vec<SelectedChannel>,
    channel_indexes: BTreeMap<ChannelNumber, usize>,
    messages: Vec<Candidate>,
    /// By subject and channel index.
    lists: BTreeMap<Subject, BTreeMap<usize, List>>,
    bytes: usize,
    dropped: u64,
}

impl Selection {
    pub fn new(kind: RoundKind) -> Self {
        Self {
            kind,
            channels: Vec::new(),
            channel_indexes: BTreeMap::new(),
            messages: Vec::new(),
            lists: BTreeMap::new(),
            bytes: 0,
            dropped: 0,
        }
    }

    /// Adds the next messages of a channel, newest entry first. Duplicates and messages that are not due are ignored.
    pub fn offer(
        &mut self,
        (number, span): (ChannelNumber, Span),
        channel_messages: ChannelMessages,
        filter: &Filter<'_>,
    ) {
        for message in channel_messages.messages {
            let subjects = due_subjects(self.kind, &message, span, filter.now_ms);
            if subjects.is_empty() || filter.skip(&message).is_some() {
                continue;
            }
            let existing_index = self.channel_indexes.get(&number).copied();
            let index = existing_index.unwrap_or(self.channels.len());
            if index >= ROUND_CHANNELS_MAX || self.bytes >= ROUND_BYTES_MAX {
                self.dropped += 1;
                continue;
            }
            if existing_index.is_none() {
                self.channel_indexes.insert(number, index);
                self.channels.push(SelectedChannel {
                    number,
                    name: channel_messages.channel.clone(),
                    epoch: channel_messages.epoch,
                    span,
                    positions: BTreeMap::new(),
                });
            }
            let channel = &self.channels[index];
            if channel.epoch == channel_messages.epoch && !channel.positions.contains_key(&message.seq) {
                self.insert(index, message, subjects);
            }
        }
    }

    fn insert(&mut self, channel: usize, message: Candidate, subjects: Vec<Subject>) {
        let index = self.messages.len();
        let mut list_count = 0;
        for subject in subjects {
            let list = self.lists.entry(subject).or_default().entry(channel).or_default();
            if list.needs_message(self.kind, &message, &self.messages) {
                list.messages.push(index);
                list_count += 1;
            }
        }
        if list_count > 0 {
            self.bytes += size_of::<Candidate>()
                + message.text.len()
                + size_of_val(message.mentions.as_slice())
                + size_of_val(message.targets.as_slice())
                + size_of_val(message.followers())
                + list_count * size_of::<(Subject, List)>();
            self.channels[channel].positions.insert(message.seq, index);
            self.messages.push(message);
        }
    }

    /// Applies a later read of some positions of a channel. A message that it lacks counts as removed.
    pub fn refresh(
        &mut self,
        number: ChannelNumber,
        seqs: &[Seq],
        channel_messages: Option<ChannelMessages>,
    ) {
        let Some(channel) = self
            .channel_indexes
            .get(&number)
            .map(|slot| &self.channels[*slot])
        else {
            return;
        };
        for index in seqs.iter().filter_map(|seq| channel.positions.get(seq)) {
            self.messages[*index].excluded = Some(Exclusion::Removed);
        }
        let channel_messages =
            channel_messages.filter(|channel_messages| channel_messages.epoch == channel.epoch);
        for message in channel_messages
            .into_iter()
            .flat_map(|channel_messages| channel_messages.messages)
        {
            if let Some(index) = channel.positions.get(&message.seq) {
                self.messages[*index] = message;
            }
        }
    }

    pub fn kind(&self) -> RoundKind {
        self.kind
    }

    /// The channels, in the order in which members and recipients must describe them.
    pub fn channels(&self) -> &[SelectedChannel] {
        &self.channels
    }

    /// The round's audience.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.lists.keys()
    }

    /// A selected message and its channel's index.
    pub fn message(&self, channel: ChannelNumber, seq: Seq) -> Option<(usize, &Candidate)> {
        let index = *self.channel_indexes.get(&channel)?;
        Some((index, &self.messages[*self.channels[index].positions.get(&seq)?]))
    }

    /// Whether all messages are excluded, so that the round notifies no user.
    pub fn is_empty(&self) -> bool {
        self.messages.iter().all(|message| message.excluded.is_some())
    }

    /// The number of messages that exceed the bounds on a round's memory and channels.
    pub fn dropped(&self) -> u64 {
        self.dropped
    }

    /// The only users that older ordinary messages of a channel could still notify; `None` if they could notify any user.
    pub(crate) fn uncovered(&self, channel: ChannelNumber) -> Option<&[UserId]> {
        let list = self
            .lists
            .get(&Subject::Ordinary)?
            .get(self.channel_indexes.get(&channel)?)?;
        list.coverage.as_ref()?.uncovered()
    }

    pub(crate) fn messages(&self) -> &[Candidate] {
        &self.messages
    }

    /// A subject's messages, by channel index.
    pub(crate) fn lists(&self, subject: &Subject) -> impl Iterator<Item = (usize, &List)> + use<'_> {
        let lists = self.lists.get(subject).into_iter().flatten();
        lists.map(|(channel, list)| (*channel, list))
    }
}

/// The subjects for whom a message may be due in a round.
fn due_subjects(kind: RoundKind, message: &Candidate, span: Span, now_ms: u64) -> Vec<Subject> {
    let is_due = |seq, ts| span.contains(seq) && !is_expired(ts, now_ms);
    let is_new = is_due(message.due().0, message.due().1);
    let mentions = |by_name: bool| {
        let due = message.mentions.iter().filter(move |mention| {
            matches!(mention.audience, Audience::User(_)) == by_name && is_due(mention.seq, mention.ts)
        });
        due.map(|mention| Subject::Mention(mention.audience.clone()))
    };
    let mut audiences = message.mentions.iter().map(|mention| &mention.audience);
    let mut subjects: Vec<Subject> = match kind {
        RoundKind::Named => {
            // Number 0 is a target that did not exist.
            let targets = message.targets.iter().filter(|target| is_new && target.0 > 0);
            let targets = targets.map(|target| Subject::Target(*target));
            let followers = message.followers().iter().filter(|_| is_new);
            let followers = followers.map(|user| Subject::Follower(user.clone()));
            mentions(true).chain(targets).chain(followers).collect()
        }
        // A targeted message belongs to the named round for all its readers.
        _ if !message.targets.is_empty() => Vec::new(),
        RoundKind::Wide => mentions(false).collect(),
        RoundKind::Ordinary if is_new && !audiences.any(|audience| *audience == Audience::Everybody) => {
            vec![Subject::Ordinary]
        }
        RoundKind::Ordinary => Vec::new(),
    };
    subjects.sort_unstable();
    subjects.dedup();
    subjects
}
