//! Reads the messages of a round and determines its audience.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::push::{
    Audience, AudienceMember, AudiencePage, ChannelMessages, MemberSelection, MessageSelection,
};
use throng_protocol::ids::{ChannelNumber, GroupId, UserId, UserNumber};
use throng_protocol::notify::{NotifyLevel, UserSettings};
use throng_protocol::push::{MESSAGE_AGE_MS_MAX, PAGE_USERS_MAX, RoundKey, RoundKind, Spans};
use tokio::time::Instant;

use super::requests::{PendingMessages, RecipientsQuery};
use super::{LoadedRound, Reader, Source};
use crate::limits::RANGE_MESSAGES_MAX;
use crate::select::{Filter, Selection, Subject};

impl Reader {
    /// Reads a round's messages; `None` if they notify no user.
    pub async fn load(&self, key: &RoundKey, spans: &Spans) -> Result<Option<LoadedRound>, Refusal> {
        let loaded_at = Instant::now();
        let now_ms = self.cluster.now_ms();
        let mut pending = ranges(key.kind, spans, now_ms);
        let mut selection = Selection::new(key.kind);
        let mut window_s = 0;
        let mut default_all = BTreeSet::new();
        let mut with_devices = BTreeSet::new();
        while !pending.is_empty() {
            let mut batch = Vec::new();
            for (number, channel_messages) in self.next_messages(&mut pending).await? {
                batch.extend(
                    channel_messages
                        .filter(|channel_messages| !channel_messages.messages.is_empty())
                        .map(|channel_messages| (number, channel_messages)),
                );
            }
            if batch.is_empty() {
                continue;
            }
            let channels = batch
                .iter()
                .map(|(number, channel_messages)| (*number, channel_messages.channel.clone()))
                .collect();
            let no_members = MemberSelection::Listed(Vec::new());
            let Some(group) = self.members(&key.group, channels, no_members).await? else {
                return Ok(None);
            };
            let policy = group.effective_policy(&self.policy);
            window_s = policy.window_s(key.kind, group.group_members);
            let senders = match policy.sender_roles {
                Some(_) => self.senders(&key.group, &batch).await?,
                None => Vec::new(),
            };
            let filter = Filter {
                policy: &policy,
                senders: &senders,
                now_ms,
            };
            for (number, channel_messages) in batch {
                if self.default_level(&key.group, &group, number) == NotifyLevel::All {
                    default_all.insert(number);
                }
                selection.offer((number, spans[&number]), channel_messages, &filter);
            }
            self.prune_covered_channels(&mut pending, &selection, &mut with_devices)
                .await?;
            tokio::task::yield_now().await;
        }
        let source = self.source(&selection, &default_all).await?;
        let has_no_users = matches!(&source, Source::Named(users) if users.is_empty());
        if selection.dropped() == 0 && (selection.is_empty() || has_no_users) {
            return Ok(None);
        }
        Ok(Some(LoadedRound {
            window_ms: u64::from(window_s) * 1_000,
            key: key.clone(),
            source,
            selection,
            unused_since: Some(loaded_at),
            names: BTreeMap::new(),
        }))
    }

    /// Stops reading the channels whose older messages can notify no further user. `with_devices` caches the users known to have a device.
    async fn prune_covered_channels(
        &self,
        pending: &mut PendingMessages,
        selection: &Selection,
        with_devices: &mut BTreeSet<UserId>,
    ) -> Result<(), Refusal> {
        let mut covered = Vec::new();
        for (channel, _) in pending.values().flatten() {
            let Some(uncovered) = selection.uncovered(*channel) else {
                continue;
            };
            // Without this, a bot that writes a whole backlog would make each turn read all of it.
            if !uncovered.is_empty() && uncovered.iter().all(|user| !with_devices.contains(user)) {
                let users = self.numbers(uncovered.to_vec()).await?;
                let by_name = users.iter().map(|(number, user)| (user.clone(), *number));
                for recipient in self
                    .recipients(RecipientsQuery::default(), by_name.collect())
                    .await?
                {
                    let user = users.iter().find(|(number, _)| *number == recipient.number);
                    with_devices.extend(
                        user.filter(|_| !recipient.devices.is_empty())
                            .map(|(_, user)| user.clone()),
                    );
                }
            }
            covered.extend(
                uncovered
                    .iter()
                    .all(|user| !with_devices.contains(user))
                    .then_some(*channel),
            );
        }
        pending.retain(|_, queue| {
            queue.retain(|(number, _)| !covered.contains(number));
            !queue.is_empty()
        });
        Ok(())
    }

    /// The current window of a group's rounds; 0 for a deleted group.
    pub async fn window_ms(&self, key: &RoundKey) -> Result<u64, Refusal> {
        let group = self
            .members(&key.group, Vec::new(), MemberSelection::Listed(Vec::new()))
            .await?;
        let window_s = |group: AudiencePage| {
            group
                .effective_policy(&self.policy)
                .window_s(key.kind, group.group_members)
        };
        Ok(u64::from(group.map_or(0, window_s)) * 1_000)
    }

    /// The level of a member without any setting.
    fn default_level(&self, name: &GroupId, group: &AudiencePage, channel: ChannelNumber) -> NotifyLevel {
        let preferences =
            UserSettings::default().preferences(self.app_default, (name, &group.defaults), Some(channel));
        preferences.level(0, None).level
    }

    /// The senders of the messages in `batch` who are members of the group.
    async fn senders(
        &self,
        group: &GroupId,
        batch: &[(ChannelNumber, ChannelMessages)],
    ) -> Result<Vec<AudienceMember>, Refusal> {
        let mut numbers = Vec::new();
        for (_, channel_messages) in batch {
            numbers.extend(
                channel_messages
                    .messages
                    .iter()
                    .map(|message| message.sender_number),
            );
        }
        numbers.sort_unstable();
        numbers.dedup();
        let mut senders = Vec::new();
        for numbers in numbers.chunks(PAGE_USERS_MAX) {
            let selection = MemberSelection::Listed(numbers.to_vec());
            if let Some(page) = self.members(group, Vec::new(), selection).await? {
                senders.extend(page.members);
            }
        }
        Ok(senders)
    }

    /// The audience of a selection. `default_all` has the channels whose default level is `all`.
    async fn source(
        &self,
        selection: &Selection,
        default_all: &BTreeSet<ChannelNumber>,
    ) -> Result<Source, Refusal> {
        let mut audiences = Vec::new();
        let mut names = BTreeMap::<UserId, Vec<Subject>>::new();
        let mut named = BTreeMap::<UserNumber, Vec<Subject>>::new();
        for subject in selection.subjects() {
            match subject {
                Subject::Ordinary => {}
                Subject::Mention(Audience::User(user)) | Subject::Follower(user) => {
                    names.entry(user.clone()).or_default().push(subject.clone());
                }
                Subject::Mention(audience) => audiences.push(audience.clone()),
                Subject::Target(number) => named.entry(*number).or_default().push(subject.clone()),
            }
        }
        for (number, user) in self.numbers(names.keys().cloned().collect()).await? {
            named
                .entry(number)
                .or_default()
                .extend(names.remove(&user).unwrap_or_default());
        }
        let mut channels = selection.channels().iter();
        Ok(match selection.kind() {
            RoundKind::Named => Source::Named(named),
            RoundKind::Wide if !audiences.contains(&Audience::Everybody) => Source::Members(audiences),
            RoundKind::Ordinary if !channels.any(|channel| default_all.contains(&channel.number)) => {
                Source::Followers
            }
            _ => Source::Members(vec![Audience::Everybody]),
        })
    }
}

/// The requests for the due messages of some spans.
fn ranges(kind: RoundKind, spans: &Spans, now_ms: u64) -> PendingMessages {
    let mut pending = PendingMessages::new();
    for (number, span) in spans {
        let range = MessageSelection::Range {
            kind,
            after: span.after,
            through: span.through,
            since_ms: now_ms.saturating_sub(MESSAGE_AGE_MS_MAX),
            limit: RANGE_MESSAGES_MAX,
        };
        pending.entry(span.shard).or_default().push_back((*number, range));
    }
    pending
}
