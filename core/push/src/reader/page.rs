//! Turns the state of a page into pushes.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::blocks::BlockPair;
use throng_protocol::cluster::push::{Audience, AudienceMember, MemberSelection, Recipient, Skip};
use throng_protocol::code::Code;
use throng_protocol::device::Device;
use throng_protocol::ids::{UserId, UserNumber};
use throng_protocol::push::PAGE_USERS_MAX;
use tokio::task::yield_now;

use super::badge::Badge;
use super::snapshot::{Listing, Snapshot};
use super::{Deliveries, LoadedRound, Page, PageUsers, Reader, Source};
use crate::cluster::refused;
use crate::decide::{Decider, Decision, Notice, Rules};
use crate::limits::{BADGES_TIMEOUT, DECISIONS_PER_YIELD, PAGE_AGE_MAX};
use crate::payload::{Composer, Sources};
use crate::{ProviderEntry, Push, Target};

/// A user with notifications. They are deferred if the user is active.
#[derive(Debug)]
struct NotifiedUser {
    user: UserId,
    recipient: Recipient,
    notices: Vec<Notice>,
}

impl Reader {
    /// Reads and decides one page.
    pub async fn page(
        &self,
        round: &mut LoadedRound,
        users: PageUsers<'_>,
        providers: &[ProviderEntry],
    ) -> Result<Page, Refusal> {
        let listing = self.listing(round, users).await?;
        let (mut snapshot, mut notified) = self.decide_page(round, &listing, providers).await?;
        let badge_users = badge_users(&notified, providers);
        let badges = if !badge_users.is_empty() && self.is_small(round, users, &snapshot).await? {
            self.badges(&badge_users, BADGES_TIMEOUT).await
        } else {
            BTreeMap::new()
        };
        if !notified.is_empty() && snapshot.read_at.elapsed() > PAGE_AGE_MAX / 2 {
            (snapshot, notified) = self.decide_page(round, &listing, providers).await?;
        }
        // No push of this page could leave. An error adds a backoff, and shows in the status.
        if !notified.is_empty() && snapshot.read_at.elapsed() > PAGE_AGE_MAX {
            let text = format!(
                "reading a page takes over {} s; a shard is overloaded",
                PAGE_AGE_MAX.as_secs()
            );
            return Err(refused(Code::Unavailable, text));
        }
        let mut deliveries: Vec<Deliveries> = providers.iter().map(|_| Deliveries::default()).collect();
        if let Some(group) = &snapshot.group {
            let policy = group.effective_policy(&self.policy);
            let mut composer = Composer::new(Sources {
                key: &round.key,
                selection: &round.selection,
                group,
                policy: &policy,
                names: &round.names,
            });
            for item in notified {
                let badge = badges.get(&item.recipient.number).copied();
                deliver(&mut composer, item, badge, providers, &mut deliveries);
            }
        }
        Ok(Page {
            read_at: snapshot.read_at,
            deliveries,
            next: snapshot.next,
            skipped: snapshot.skipped,
            omitted: round.selection.dropped(),
        })
    }

    /// Whether a page is a re-check, or the round's whole audience has at most a page of users.
    async fn is_small(
        &self,
        round: &LoadedRound,
        users: PageUsers<'_>,
        page: &Snapshot,
    ) -> Result<bool, Refusal> {
        let (PageUsers::After(after), Some(group)) = (users, &page.group) else {
            return Ok(true);
        };
        let start = UserNumber(0);
        Ok(match &round.source {
            _ if group.group_members <= PAGE_USERS_MAX as u64 => true,
            Source::Named(named) => named.len() <= PAGE_USERS_MAX,
            _ if page.next.is_some() => false,
            _ if after == start => true,
            // The last page of a long round, or the rest of a short one that was interrupted.
            Source::Followers => self.listing(round, PageUsers::After(start)).await?.next.is_none(),
            Source::Members(audiences) if audiences.contains(&Audience::Everybody) => false,
            Source::Members(audiences) => {
                let audiences = audiences.clone();
                let after = start;
                let first = MemberSelection::Walk { audiences, after };
                let first = self.members(&round.key.group, Vec::new(), first).await?;
                first.is_some_and(|first| first.next.is_none())
            }
        })
    }

    /// Reads a page, decides for each of its users, and reads the names of the senders.
    async fn decide_page(
        &self,
        round: &mut LoadedRound,
        listing: &Listing,
        providers: &[ProviderEntry],
    ) -> Result<(Snapshot, Vec<NotifiedUser>), Refusal> {
        let mut snapshot = self.snapshot(round, listing, providers).await?;
        let Some(group) = snapshot.group.take() else {
            return Ok((snapshot, Vec::new()));
        };
        let rules = Rules {
            group: &round.key.group,
            defaults: &group.defaults,
            app_default: self.app_default,
            now_ms: self.cluster.now_ms(),
        };
        let mut decider = Decider::new(&round.selection, &group.effective_policy(&self.policy), rules);
        let possible = possible_blocks(&decider, &group.members, &snapshot.recipients);
        decider.set_blocks(self.blocks(possible).await?);
        let users_per_yield = (DECISIONS_PER_YIELD / round.selection.messages().len().max(1)).max(1);
        let mut recipients = std::mem::take(&mut snapshot.recipients).into_iter().peekable();
        let mut notified = Vec::new();
        for members in group.members.chunks(users_per_yield) {
            for member in members {
                let Some(recipient) = recipients.next_if(|next| next.number == member.number) else {
                    snapshot.skip(Skip::NoDevice, 1);
                    continue;
                };
                match decider.decide(member, &recipient) {
                    Decision::NotDue => {}
                    Decision::Skip(reason) => snapshot.skip(reason, 1),
                    Decision::Notify(notices) | Decision::Defer(notices) => {
                        snapshot.skip(Skip::Active, usize::from(recipient.active));
                        notified.push(NotifiedUser {
                            user: member.user.clone(),
                            recipient,
                            notices,
                        });
                    }
                }
            }
            yield_now().await;
        }
        snapshot.group = Some(group);
        let unnamed = unnamed_senders(round, &notified);
        if !unnamed.is_empty() {
            let names = self.display_names(unnamed.clone()).await;
            // A failed lookup is not repeated, so that it delays only one page of the round.
            round
                .names
                .extend(unnamed.into_iter().map(|sender| (sender, String::new())));
            round.names.extend(names);
        }
        Ok((snapshot, notified))
    }
}

/// The blocks to look up for a page: those of the members who have a device. `recipients` are ascending.
fn possible_blocks(
    decider: &Decider<'_>,
    members: &[AudienceMember],
    recipients: &[Recipient],
) -> BTreeSet<BlockPair> {
    let mut pairs: BTreeSet<BlockPair> = members
        .iter()
        .flat_map(|member| decider.possible_blocks(member))
        .collect();
    pairs.retain(|pair| {
        recipients
            .binary_search_by_key(&pair.blocker, |item| item.number)
            .is_ok()
    });
    pairs
}

/// The senders of the shown messages whose names the round has not read yet.
fn unnamed_senders(round: &LoadedRound, notified: &[NotifiedUser]) -> Vec<UserId> {
    let idle = notified.iter().filter(|item| !item.recipient.active);
    let notices = idle.flat_map(|item| &item.notices);
    let messages = notices.filter_map(|notice| round.selection.message(notice.channel, notice.seq));
    let senders = messages.map(|(_, message)| &message.sender);
    let unnamed: BTreeSet<&UserId> = senders
        .filter(|sender| !round.names.contains_key(sender))
        .collect();
    unnamed.into_iter().cloned().collect()
}

/// The users who get a push through a provider with badges.
fn badge_users(notified: &[NotifiedUser], providers: &[ProviderEntry]) -> Vec<(UserId, UserNumber)> {
    let has_badges = |device: &Device| {
        providers
            .iter()
            .any(|provider| provider.badges && provider.serves(device))
    };
    let users = notified.iter().filter(|item| {
        let mut devices = item.recipient.devices.iter();
        !item.recipient.active && devices.any(|(_, device, _)| has_badges(device))
    });
    users
        .map(|item| (item.user.clone(), item.recipient.number))
        .collect()
}

/// Adds a user's pushes to the deliveries of their providers.
fn deliver(
    composer: &mut Composer<'_>,
    notified: NotifiedUser,
    badge: Option<Badge>,
    providers: &[ProviderEntry],
    deliveries: &mut [Deliveries],
) {
    let recipient = notified.recipient;
    for (name, device, registered_ms) in recipient.devices {
        let Some(index) = providers.iter().position(|provider| provider.serves(&device)) else {
            continue;
        };
        let registrations = std::iter::repeat_n(device, notified.notices.len());
        for (notice, registration) in notified.notices.iter().zip(registrations) {
            let target = Target {
                number: recipient.number,
                device: name.clone(),
                collapse_id: composer.collapse_id(notice),
            };
            if recipient.active {
                deliveries[index].deferred.push(target);
            } else if let Some(notification) = composer.notification(notice, &registration) {
                deliveries[index].pushes.push(Push {
                    target,
                    user: notified.user.clone(),
                    badge: badge
                        .filter(|_| providers[index].badges)
                        .map(|badge| badge.on(&registration)),
                    registration,
                    registered_ms,
                    notification,
                });
            }
        }
    }
}
