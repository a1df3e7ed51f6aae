//! Applies one poll of one group to its followers: first the fences, then the notifications and the frames.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use throng_protocol::cluster::{
    AccessLoss, ChannelUpdate, DEPARTED_CHECK_MAX, GroupRequest, GroupUpdate, LegacyGroupUpdate, LossScope,
    RevokedUsers, UpdateTarget,
};
use throng_protocol::ids::{AppId, GroupId, Seq, SessionId, ShardId, UserNumber};
use throng_protocol::placement::PlacementKey;
use throng_protocol::rpc;
use tokio::task::yield_now;

use super::frames::{Frames, Source};
use super::subscriber::ListSubscriber;
use super::{Cause, Lists, leave};
use crate::upstream::Deadline;

/// The maximum number of followers served between two yields; `ENTRIES_PER_YIELD` likewise limits the entries evaluated. Such a step
/// takes about a millisecond, during which no list can be read.
const SUBSCRIBERS_PER_YIELD: usize = 1_000;
const ENTRIES_PER_YIELD: usize = 100_000;

/// The followers that have to request a channel's row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RowRecipients {
    /// All followers with the mark (`UpdateTarget::hash_users`) that is this entry's key in `Round::rows`.
    All,
    /// Only those of them that get no personal update for the channel.
    Base,
}

/// The consequences of one poll for a group's followers, apart from the frames.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// The floor and the newest version of the group's fences; `None` if the group has not changed.
    fences: Option<(u64, u64)>,
    /// The losses of access by user. Those under user 0 apply to all users.
    losses: BTreeMap<UserNumber, Vec<AccessLoss>>,
    /// Followers with one of these marks must request their lists. If `refetch_all` is set, all followers must.
    refetch: BTreeSet<u64>,
    pub refetch_all: bool,
    /// The changed channels, without their entries.
    channels: Vec<ChannelUpdate>,
    /// For each mark, the rows that followers with that mark must request, as indexes into `channels`.
    rows: BTreeMap<u64, BTreeSet<(usize, RowRecipients)>>,
    /// The rows that all followers request.
    common_rows: Vec<usize>,
    /// For each mark, the channels in which the threads of followers with that mark may have changed. Mark 0 stands for all followers.
    threads: BTreeMap<u64, Vec<usize>>,
    /// Whether the group's update interval is not over, so that only the followers whom the poll concerns personally get its frames.
    pub is_delayed: bool,
}

impl Round {
    /// Takes the notifications out of an update.
    pub fn new(update: &mut GroupUpdate) -> Self {
        let mut round = Self {
            fences: Some((update.losses.floor, update.losses.newest)),
            refetch: std::mem::take(&mut update.ask),
            refetch_all: update.all_ask,
            ..Self::default()
        };
        for loss in &update.losses.recent {
            round.losses.entry(loss.user).or_default().push(*loss);
        }
        for (index, channel) in update.channels.iter_mut().enumerate() {
            for hash in std::mem::take(&mut channel.threads) {
                round.threads.entry(hash).or_default().push(index);
            }
            let refetch = std::mem::take(&mut channel.ask);
            let mut add = |hash, recipients| round.rows.entry(hash).or_default().insert((index, recipients));
            refetch
                .into_iter()
                .for_each(|hash| _ = add(hash, RowRecipients::All));
            for mentioned in channel.new_mentions() {
                mentioned
                    .hashes()
                    .for_each(|hash| _ = add(hash, RowRecipients::Base));
            }
            if channel.private {
                add(
                    UpdateTarget::Channel(channel.number).hash_users(),
                    RowRecipients::Base,
                );
            }
            round
                .common_rows
                .extend(std::mem::take(&mut channel.all_ask).then_some(index));
            round.channels.push(ChannelUpdate {
                from: channel.from,
                ..channel.successor()
            });
        }
        round
    }

    /// Applies the fences. Returns whether the user is still a member.
    fn apply_losses(&self, subscriber: &mut ListSubscriber) -> bool {
        for (user, cause) in [
            (subscriber.recipient.number, Cause::User),
            (UserNumber(0), Cause::Group),
        ] {
            for loss in self.losses.get(&user).into_iter().flatten() {
                let has_left = loss.of == LossScope::Membership && loss.version > subscriber.version;
                if has_left || subscriber.apply_loss(loss) {
                    // Notify even after a departure: the user may have rejoined and missed updates.
                    subscriber.watch.request_refetch(cause);
                }
                if has_left {
                    return false;
                }
            }
        }
        true
    }

    /// Whether the poll has something for this user alone, such as a mention by name.
    fn has_personal_update(&self, subscriber: &ListSubscriber) -> bool {
        subscriber
            .personal_hashes
            .iter()
            .any(|hash| self.rows.contains_key(hash))
    }

    /// Whether the poll makes followers with certain marks request their lists. Delayed updates must not arrive after such a list, because
    /// it may be newer than they are.
    pub fn forces_refetch(&self) -> bool {
        !self.refetch.is_empty()
    }

    /// Whether a public channel may have been created or deleted: its update then begins at seq 0, or `refetch_all` is set.
    fn changes_channels(&self) -> bool {
        let mut channels = self.channels.iter();
        self.refetch_all || channels.any(|channel| !channel.private && channel.from == Seq(0))
    }

    /// Makes a follower request the threads that have changed.
    fn refetch_threads(&self, group: &GroupId, subscriber: &ListSubscriber) {
        if self.threads.is_empty() {
            return;
        }
        let personal = subscriber
            .personal_hashes
            .iter()
            .map(|hash| (hash, Cause::Message));
        let shared = subscriber.shared_hashes.iter().chain(&[0]);
        for (hash, cause) in personal.chain(shared.map(|hash| (hash, Cause::Audience))) {
            for channel in self
                .threads
                .get(hash)
                .into_iter()
                .flatten()
                .map(|index| &self.channels[*index])
            {
                if subscriber.suspended {
                    // Its access is unknown, so the notice names no channel.
                    subscriber.watch.request_threads(cause, None);
                } else if subscriber.access_since(channel).is_some() {
                    subscriber
                        .watch
                        .request_threads(cause, Some((group, &channel.channel)));
                }
            }
        }
    }

    /// Makes a follower request the rows that its frames do not bring up to date.
    fn refetch_rows(&self, group: &GroupId, subscriber: &ListSubscriber, is_personal: bool) {
        let refetch = |index: usize, cause| {
            let channel = &self.channels[index];
            if subscriber.access_since(channel).is_some() {
                subscriber.watch.request_row(cause, group, &channel.channel);
            } else if cause == Cause::Message
                && subscriber.has_hash(UpdateTarget::Channel(channel.number).hash_users())
            {
                // A fence has stopped the channel's updates, and a notice paced for the whole audience could come much later.
                subscriber.watch.request_refetch(cause);
            }
        };
        self.common_rows
            .iter()
            .for_each(|index| refetch(*index, Cause::Audience));
        if self.rows.is_empty() {
            return;
        }
        let personal = subscriber
            .personal_hashes
            .iter()
            .map(|hash| (hash, Cause::Message));
        let shared = subscriber
            .shared_hashes
            .iter()
            .map(|hash| (hash, Cause::Audience));
        for (hash, cause) in personal.chain(shared) {
            for (index, recipients) in self.rows.get(hash).into_iter().flatten() {
                let gets_update = is_personal && subscriber.access_since(&self.channels[*index]).is_some();
                if *recipients == RowRecipients::All || !gets_update {
                    refetch(*index, cause);
                }
            }
        }
    }
}

/// The result of a round for one follower.
enum Outcome {
    Done,
    /// The user is no longer a member.
    Left,
    /// The shard's fences do not show whether the user is still a member.
    Unverified,
}

/// A round and its frames, on their way to the followers.
pub(super) struct Delivery<'a> {
    pub app: &'a AppId,
    pub group_hash: u64,
    pub source: Source<'a>,
    pub round: &'a Round,
    pub frames: Frames<'a>,
    /// The deadline for membership checks at management. All groups of a poll share it, so that an outage of management delays the
    /// shard's updates only once.
    pub deadline: Deadline,
}

impl Delivery<'_> {
    fn deliver_to(&mut self, subscriber: &mut ListSubscriber, changes_channels: bool) -> Outcome {
        let round = self.round;
        let shard = self.source.shard;
        if changes_channels {
            subscriber.watch.invalidate(self.group_hash);
        }
        if !round.apply_losses(subscriber) {
            return Outcome::Left;
        }
        if round.refetch_all || round.refetch.iter().any(|hash| subscriber.has_hash(*hash)) {
            subscriber.suspended |= round.refetch_all;
            subscriber.watch.request_refetch(Cause::Group);
        }
        if subscriber.suspended {
            if round.has_personal_update(subscriber) {
                subscriber.watch.request_refetch(Cause::Message);
            }
            round.refetch_threads(self.source.group, subscriber);
            // The follower's next list request checks its membership again.
            subscriber.invalidate_checks(Some(shard));
            return Outcome::Done;
        }
        let (floor, newest) = round.fences.unwrap_or_default();
        if subscriber.checked(shard).is_none_or(|checked| checked < floor) {
            if subscriber.invalidate_checks(Some(shard)) {
                subscriber.watch.request_refetch(Cause::Resync);
            }
            return Outcome::Unverified;
        }
        subscriber.set_checked(shard, newest);
        let is_personal = subscriber.watch.is_personal();
        let is_due = !round.is_delayed || round.has_personal_update(subscriber);
        let frames = match (is_due, is_personal) {
            (false, _) => &[],
            (true, true) => self.frames.personal(subscriber),
            (true, false) => self.frames.base(),
        };
        frames
            .iter()
            .for_each(|frame| subscriber.watch.queue_update(self.group_hash, frame));
        round.refetch_rows(self.source.group, subscriber, is_personal);
        round.refetch_threads(self.source.group, subscriber);
        Outcome::Done
    }
}

/// A follower whose membership management has to confirm: its session, its user and the version of its grant.
type UnverifiedSubscriber = (SessionId, UserNumber, u64);

impl Lists {
    /// Delivers to all followers of a group, in steps.
    pub(super) async fn deliver(&self, mut delivery: Delivery<'_>) {
        let mut after = Bound::Unbounded;
        let mut unverified = Vec::new();
        while let Some(last) = self.deliver_step(&mut delivery, after, &mut unverified) {
            after = Bound::Excluded(last);
            yield_now().await;
        }
        for chunk in unverified.chunks(DEPARTED_CHECK_MAX) {
            let departed = self
                .departed(delivery.app, delivery.source.group, chunk, delivery.deadline)
                .await;
            for step in chunk.chunks(SUBSCRIBERS_PER_YIELD) {
                self.deliver_verified(&mut delivery, step, departed.as_ref());
                yield_now().await;
            }
        }
    }

    /// Delivers to one batch of followers, starting at `after`. Returns the last session served if the batch was full, or else `None`.
    fn deliver_step(
        &self,
        delivery: &mut Delivery<'_>,
        after: Bound<SessionId>,
        unverified: &mut Vec<UnverifiedSubscriber>,
    ) -> Option<SessionId> {
        let mut watchers = self.groups.lock();
        let subscribers = watchers
            .get_mut(&delivery.group_hash)?
            .subscribers
            .range_mut((after, Bound::Unbounded));
        let changes_channels = delivery.round.changes_channels();
        let work = delivery.frames.work;
        let mut left = Vec::new();
        let mut last = None;
        for (count, (session, subscriber)) in (1..).zip(subscribers) {
            match delivery.deliver_to(subscriber, changes_channels) {
                Outcome::Done => {}
                Outcome::Left => left.push(*session),
                Outcome::Unverified => {
                    unverified.push((*session, subscriber.recipient.number, subscriber.version))
                }
            }
            if count == SUBSCRIBERS_PER_YIELD || delivery.frames.work - work >= ENTRIES_PER_YIELD {
                last = Some(*session);
                break;
            }
        }
        left.into_iter()
            .for_each(|session| leave(&mut watchers, delivery.group_hash, session));
        last
    }

    /// Queries management for the followers that have left since their last list; `None` if it does not answer.
    async fn departed(
        &self,
        app: &AppId,
        group: &GroupId,
        subscribers: &[UnverifiedSubscriber],
        deadline: Deadline,
    ) -> Option<BTreeSet<UserNumber>> {
        let users = subscribers
            .iter()
            .map(|(_, user, version)| (*user, *version))
            .collect();
        let request = rpc!(GroupRequest::Departed { users }).of(app, group);
        let key = PlacementKey::Group(app, group);
        match self.upstream.call_key(key, &request, deadline.urgent()).await {
            Ok(users) => Some(users.into_iter().collect()),
            result => {
                tracing::debug!(%group, ?result, "cannot verify the followers of a group");
                None
            }
        }
    }

    /// Delivers to the followers that management has confirmed. The others request their lists.
    fn deliver_verified(
        &self,
        delivery: &mut Delivery<'_>,
        subscribers: &[UnverifiedSubscriber],
        departed: Option<&BTreeSet<UserNumber>>,
    ) {
        let (_, newest) = delivery.round.fences.unwrap_or_default();
        let mut watchers = self.groups.lock();
        let Some(group) = watchers.get_mut(&delivery.group_hash) else {
            return;
        };
        for (session, user, _) in subscribers {
            let Some(subscriber) = group.subscribers.get_mut(session) else {
                continue;
            };
            if departed.is_some_and(|departed| !departed.contains(user)) {
                subscriber.set_checked(delivery.source.shard, newest);
                if matches!(delivery.deliver_to(subscriber, false), Outcome::Done) {
                    continue;
                }
            }
            subscriber.suspended = true;
            subscriber.watch.request_refetch(Cause::Group);
        }
    }

    /// Delivers an update in the form used below cluster version 3, which covers no private channels and only mentions of everyone.
    pub(super) fn deliver_base(&self, shard: ShardId, index: u64, update: LegacyGroupUpdate) {
        let changes_channels = update.all_ask || update.rows.iter().any(|row| row.from == Seq(0));
        let group = &update.group;
        let frames = Source { group, shard, index }.encode(update.rows, false);
        let refetch: BTreeSet<u64> = update.ask.into_iter().collect();
        let departed: Option<BTreeMap<UserNumber, u64>> = match update.gone {
            // Newest first, so that the newest is inserted last.
            RevokedUsers::Users(users) => Some(users.into_iter().rev().collect()),
            RevokedUsers::All => None,
        };
        let mut watchers = self.groups.lock();
        let Some(group) = watchers.get_mut(&update.mark) else {
            return;
        };
        group.subscribers.retain(|_, subscriber| {
            let watch = &subscriber.watch;
            let must_refetch = |hashes: &[u64]| hashes.iter().any(|hash| refetch.contains(hash));
            if changes_channels {
                watch.invalidate(update.mark);
            }
            let fence = departed
                .as_ref()
                .map(|departed| departed.get(&subscriber.recipient.number));
            let has_left =
                fence.is_none_or(|fence| fence.is_some_and(|version| *version > subscriber.version));
            if has_left {
                watch.request_refetch(if departed.is_some() {
                    Cause::User
                } else {
                    Cause::Group
                });
            } else if must_refetch(&subscriber.personal_hashes) {
                watch.request_refetch(Cause::Message);
            } else if update.all_ask || must_refetch(&subscriber.shared_hashes) {
                watch.request_refetch(Cause::Audience);
            } else if !subscriber.suspended {
                frames
                    .iter()
                    .for_each(|frame| watch.queue_update(update.mark, frame));
            }
            // This form does not report losses of private channels.
            subscriber.defer_invalidation(shard);
            !has_left
        });
        if group.subscribers.is_empty() {
            watchers.remove(&update.mark);
        }
    }
}
