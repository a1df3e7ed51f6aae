//! Decides which notifications a user gets in a round. Pure.

use std::collections::BTreeSet;

use throng_protocol::cluster::LEADER_SKEW_MS;
use throng_protocol::cluster::blocks::BlockPair;
use throng_protocol::cluster::push::{Audience, AudienceMember, Candidate, ReadState, Recipient, Skip};
use throng_protocol::ids::{ChannelNumber, GroupId, Seq, Ts, UserId, UserNumber};
use throng_protocol::notify::{EffectiveLevel, GroupDefaults, NotifyLevel, Relevance};
use throng_protocol::push::{Grouping, PushPolicy, RoundKind, Span};

use crate::limits::SUBJECT_MESSAGES_MAX;
use crate::select::{Selection, Subject, content_skip, is_expired};

/// The result of a round for one user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// No message is due for the user in this round.
    NotDue,
    /// None of the due messages notifies the user. Holds the greatest of their skip reasons, in the order of [`Skip`].
    Skip(Skip),
    /// The user gets these notifications.
    Notify(Vec<Notice>),
    /// The user is active, so these wait for a re-check.
    Defer(Vec<Notice>),
}

/// A notification before it is rendered for a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notice {
    /// The channel of the message that it shows.
    pub channel: ChannelNumber,
    /// That message: the newest mention, or else the newest.
    pub seq: Seq,
    /// Whether the message mentions the user.
    pub mention: bool,
    /// The time of the entry that made it due, in Unix milliseconds.
    pub due_ms: u64,
    /// The number of the other notifying messages.
    pub more: u32,
    /// Whether `more` is only a lower bound.
    pub more_capped: bool,
    /// The number of their channels.
    pub more_channels: u32,
    /// Whether they all precede the shown message in its channel, or in its thread.
    pub covers_more: bool,
}

/// The state of the app and the group that applies to every user.
#[derive(Debug, Clone, Copy)]
pub struct Rules<'a> {
    pub group: &'a GroupId,
    /// The group's notification defaults.
    pub defaults: &'a GroupDefaults,
    /// The app's default level.
    pub app_default: Option<NotifyLevel>,
    /// The time, in Unix milliseconds.
    pub now_ms: u64,
}

impl Rules<'_> {
    /// A member's view of a channel with index `index`; `None` without access.
    pub(crate) fn view<'a>(
        &self,
        (index, channel): (usize, ChannelNumber),
        member: &'a AudienceMember,
        recipient: &'a Recipient,
    ) -> Option<ChannelView<'a>> {
        let access_ms = (*member.access_ms.get(index)?)?;
        // As in the unread counts, a time in the future comes from a wrong clock and is ignored.
        let is_known = (1..=self.now_ms.saturating_add(LEADER_SKEW_MS)).contains(&access_ms);
        let settings = &recipient.settings;
        let preferences = settings.preferences(self.app_default, (self.group, self.defaults), Some(channel));
        Some(ChannelView {
            user: member.number,
            name: &member.user,
            joined_at: is_known.then(|| Ts::end_of_millis(access_ms)),
            level: preferences.level(self.now_ms, recipient.local),
            read_state: recipient.channels.get(index)?,
        })
    }
}

/// The state of one member in one channel.
#[derive(Debug)]
pub(crate) struct ChannelView<'a> {
    user: UserNumber,
    name: &'a UserId,
    /// Messages up to this timestamp precede the member's access.
    joined_at: Option<Ts>,
    pub level: EffectiveLevel,
    read_state: &'a ReadState,
}

impl ChannelView<'_> {
    /// The first reason against a message that depends on the member.
    pub fn skip(&self, message: &Candidate, concern: &MessageRelevance) -> Option<Skip> {
        let read_state = self.read_state;
        let relevance = match concern.relevance {
            Relevance::Ordinary if concern.is_follower => Relevance::Mention,
            relevance => relevance,
        };
        let is_counted = match relevance {
            Relevance::Named => true,
            Relevance::Mention if message.thread.is_some() => true,
            _ => !message.named_only,
        };
        Some(if !is_counted {
            Skip::Uncounted
        } else if !message.targets.is_empty() && !message.targets.contains(&self.user) {
            Skip::NotTarget
        } else if message.sender_number == self.user {
            Skip::Own
        } else if self.joined_at.is_some_and(|joined_at| message.ts <= joined_at) {
            Skip::BeforeJoin
        } else if !self.level.level.admits(relevance) {
            Skip::Level
        } else if is_read(message, self.name, read_state) {
            Skip::Read
        } else if (message.seq <= read_state.hidden_through && !message.is_read_only_in_thread())
            || read_state.hidden.binary_search(&message.seq).is_ok()
        {
            Skip::Hidden
        } else {
            return None;
        })
    }
}

/// Whether a user has read a message: in its channel, in its thread, or with everything else. The placeholder of a streamed
/// message does not count.
pub(crate) fn is_read(message: &Candidate, user: &UserId, read_state: &ReadState) -> bool {
    (message.due().0 <= read_state.read && !message.is_read_only_in_thread())
        || message.is_read_in_thread(user)
        || (read_state.read_index > 0 && message.index <= read_state.read_index)
}

/// How a message concerns a member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageRelevance {
    pub kind: RoundKind,
    pub relevance: Relevance,
    /// The entry that makes it due: the one that added the mention, or else the message.
    pub entry: (Seq, Ts),
    /// Whether the message is in the member's named round even without a mention.
    is_addressed: bool,
    /// Whether the member follows its thread.
    is_follower: bool,
}

impl MessageRelevance {
    pub fn of(message: &Candidate, member: &AudienceMember, view: Option<&ChannelView<'_>>) -> Self {
        let mut named = None;
        let mut broadcast = None::<(Seq, Ts)>;
        for mention in &message.mentions {
            let entry = (mention.seq, mention.ts);
            let has_audience = |(member_audience, since): &(Audience, u64)| {
                *since <= message.as_of && *member_audience == mention.audience
            };
            match &mention.audience {
                Audience::User(user) if *user == member.user => named = Some(entry),
                Audience::User(_) => {}
                Audience::Role(_) | Audience::UserGroup(_) if !member.held.iter().any(has_audience) => {}
                _ => broadcast = Some(broadcast.map_or(entry, |earliest| earliest.min(entry))),
            }
        }
        let is_target = message.targets.contains(&member.number);
        let is_listed_follower = message.followers().binary_search(&member.user).is_ok();
        let is_addressed = is_target || is_listed_follower;
        let (kind, entry) = match (named, broadcast) {
            (Some(entry), _) => (RoundKind::Named, entry),
            _ if is_addressed => (RoundKind::Named, message.due()),
            (_, Some(entry)) => (RoundKind::Wide, entry),
            _ => (RoundKind::Ordinary, message.due()),
        };
        // `as_of` may precede recent joins, as when management was unreachable, so the time of the join decides where it is known.
        let joined_later = member.since > message.as_of && view.is_none_or(|view| view.joined_at.is_none());
        let relevance = match (named, broadcast) {
            _ if joined_later => Relevance::Ordinary,
            (Some(_), _) => Relevance::Named,
            (_, Some(_)) => Relevance::Mention,
            _ => Relevance::Ordinary,
        };
        Self {
            kind,
            relevance,
            entry,
            is_addressed,
            is_follower: is_listed_follower || message.thread.as_ref().is_some_and(|thread| thread.is_direct),
        }
    }

    /// The time of the entry that makes the message due in a span. A target or follower whom an edit mentions has two such entries.
    fn due_in(&self, message: &Candidate, span: Span) -> Option<Ts> {
        match self.entry {
            (seq, ts) if span.contains(seq) => Some(ts),
            _ => (self.is_addressed && span.contains(message.due().0)).then_some(message.due().1),
        }
    }
}

/// A message that notifies a user. The greatest one is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Hit {
    mention: bool,
    ts: Ts,
    channel: ChannelNumber,
    seq: Seq,
    due: Ts,
    capped: bool,
    /// The root of a reply that is read in its thread instead of in its channel.
    thread: Option<Seq>,
}

/// Decides a round for the users of one page.
#[derive(Debug)]
pub struct Decider<'a> {
    selection: &'a Selection,
    rules: Rules<'a>,
    grouping: Grouping,
    /// For each message of the selection, the reason to skip it that follows from its state or content type, if any.
    content_skips: Vec<Option<Skip>>,
    blocks: BTreeSet<BlockPair>,
}

impl<'a> Decider<'a> {
    /// Creates a decider. `policy` is the app's policy, overridden by the group's.
    pub fn new(selection: &'a Selection, policy: &PushPolicy, rules: Rules<'a>) -> Self {
        let messages = selection.messages().iter();
        Self {
            selection,
            rules,
            grouping: policy.grouping.unwrap_or_default(),
            content_skips: messages.map(|message| content_skip(policy, message)).collect(),
            blocks: BTreeSet::new(),
        }
    }

    /// The blocks that would stop a message of this round to a member. Only direct chats and named rounds have any: they address users in
    /// particular.
    pub(crate) fn possible_blocks(&self, member: &AudienceMember) -> Vec<BlockPair> {
        let messages = self.selection.messages();
        let block_pair = |message: &Candidate| BlockPair {
            blocker: member.number,
            blocked: message.sender_number,
        };
        if self.rules.defaults.direct {
            return messages.iter().map(block_pair).collect();
        }
        let mut pairs = Vec::new();
        if self.selection.kind() == RoundKind::Named {
            let mention = Subject::Mention(Audience::User(member.user.clone()));
            let follower = Subject::Follower(member.user.clone());
            for subject in [mention, Subject::Target(member.number), follower] {
                for (_, list) in self.selection.lists(&subject) {
                    pairs.extend(list.messages.iter().map(|index| block_pair(&messages[*index])));
                }
            }
        }
        pairs
    }

    /// Sets those of the [possible blocks](Self::possible_blocks) that exist.
    pub(crate) fn set_blocks(&mut self, blocks: BTreeSet<BlockPair>) {
        self.blocks = blocks;
    }

    /// Decides for one member. The recipient's devices play no part.
    pub fn decide(&self, member: &AudienceMember, recipient: &Recipient) -> Decision {
        let mut hits = Vec::new();
        let mut skip = None;
        let mut visit = |subject| skip = skip.max(self.collect(&subject, (member, recipient), &mut hits));
        match self.selection.kind() {
            RoundKind::Named => {
                visit(Subject::Mention(Audience::User(member.user.clone())));
                visit(Subject::Target(member.number));
                visit(Subject::Follower(member.user.clone()));
            }
            RoundKind::Wide => {
                visit(Subject::Mention(Audience::Everybody));
                for (member_audience, _) in &member.held {
                    visit(Subject::Mention(member_audience.clone()));
                }
            }
            RoundKind::Ordinary => visit(Subject::Ordinary),
        }
        if hits.is_empty() {
            return skip.map_or(Decision::NotDue, Decision::Skip);
        }
        // A message may be in several lists of the user.
        hits.sort_unstable_by_key(|hit| (hit.channel, hit.seq, !hit.capped));
        hits.dedup_by_key(|hit| (hit.channel, hit.seq));
        let same_group = |a: &Hit, b: &Hit| self.grouping == Grouping::Group || a.channel == b.channel;
        let notices = hits.chunk_by(same_group).filter_map(notice).collect();
        if recipient.active {
            Decision::Defer(notices)
        } else {
            Decision::Notify(notices)
        }
    }

    /// Appends to `hits` the subject's messages that notify the user. Returns the greatest skip reason among the other due messages.
    fn collect(
        &self,
        subject: &Subject,
        (member, recipient): (&AudienceMember, &Recipient),
        hits: &mut Vec<Hit>,
    ) -> Option<Skip> {
        let mut last_skip = None;
        for (slot, list) in self.selection.lists(subject) {
            let channel = &self.selection.channels()[slot];
            let view = self.rules.view((slot, channel.number), member, recipient);
            let first = hits.len();
            let mut capped = list.has_overflowed();
            for (position, index) in list.messages.iter().enumerate() {
                if position >= SUBJECT_MESSAGES_MAX && hits.len() > first {
                    break;
                }
                let message = &self.selection.messages()[*index];
                let relevance = MessageRelevance::of(message, member, view.as_ref());
                let due = relevance.due_in(message, channel.span);
                let Some(due) = due.filter(|_| relevance.kind == self.selection.kind()) else {
                    continue;
                };
                let blocker = member.number;
                let blocked = message.sender_number;
                let is_blocked = self.blocks.contains(&BlockPair { blocker, blocked });
                let skip = self.content_skips[*index]
                    .or(is_expired(due, self.rules.now_ms).then_some(Skip::Expired))
                    .or_else(|| match &view {
                        Some(view) => view.skip(message, &relevance),
                        None => Some(Skip::NoAccess),
                    })
                    .or(is_blocked.then_some(Skip::Blocked));
                // These reasons also apply to the older messages that were dropped.
                capped &=
                    !matches!(skip, Some(Skip::Read | Skip::BeforeJoin)) || message.is_read_only_in_thread();
                last_skip = last_skip.max(skip);
                hits.extend(
                    skip.is_none().then_some(Hit {
                        mention: relevance.relevance != Relevance::Ordinary,
                        ts: message.ts,
                        channel: channel.number,
                        seq: message.seq,
                        due,
                        capped: false,
                        thread: (message.thread.as_ref())
                            .filter(|_| message.named_only)
                            .map(|thread| thread.root),
                    }),
                );
            }
            hits[first..].iter_mut().for_each(|hit| hit.capped = capped);
        }
        last_skip
    }
}

/// The notification for some messages, which are sorted by channel.
fn notice(hits: &[Hit]) -> Option<Notice> {
    let displayed = hits.iter().max()?;
    let channels = hits.chunk_by(|a, b| a.channel == b.channel);
    let more_channels = channels
        .filter(|hits| hits.iter().any(|hit| hit != displayed))
        .count();
    Some(Notice {
        channel: displayed.channel,
        seq: displayed.seq,
        mention: displayed.mention,
        due_ms: displayed.due.millis(),
        more: u32::try_from(hits.len() - 1).unwrap_or(u32::MAX),
        more_capped: hits.iter().any(|hit| hit.capped),
        more_channels: u32::try_from(more_channels).unwrap_or(u32::MAX),
        covers_more: hits.iter().all(|hit| {
            (hit.channel, hit.thread) == (displayed.channel, displayed.thread) && hit.seq <= displayed.seq
        }),
    })
}

#[cfg(test)]
mod tests;
