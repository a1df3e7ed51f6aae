//! The checks of the steady load: continuous ones, the comparison of lists after each round, and the final audit.

use std::sync::Arc;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use throng_client::{Event, From, ListRow};
use throng_protocol::ids::ShardId;

use super::clients::{Channel, Journal, Member, PAUSE, View};
use super::{SECOND, World};
use crate::history::User;
use crate::net::Us;

/// The bound on the latency of an ack, and from the ack to the delivery. It has room for a reconnect under packet loss.
pub(super) const LATENCY: Us = 2 * SECOND;
/// A change reaches a live list within 2 s, plus the round trips of a list request under packet loss.
pub(super) const PROPAGATION: Us = 3 * SECOND;

impl World {
    pub(super) fn monitor(&mut self) {
        let (clients, now) = (Arc::clone(&self.clients), self.now());
        let errors = std::mem::take(&mut *clients.errors.lock());
        self.check("no request of a member fails", errors.is_empty(), || {
            errors.join("; ")
        });
        for (place, channel) in clients.channels.iter().enumerate() {
            if !self.serves(channel.shard) {
                continue;
            }
            let journal = channel.journal.lock();
            let waited = journal.sending_since.map_or(0, |since| now.saturating_sub(since));
            self.check("sends are acked in time", waited <= LATENCY, || {
                format!("a send to {} has waited {waited} us", channel.id)
            });
            let due = journal.head_at(now.saturating_sub(LATENCY));
            for member in &clients.members {
                let (user, inbox) = (member.session.user, member.inboxes[place].lock());
                self.check("messages are delivered in time", inbox.head() >= due, || {
                    format!(
                        "{user} has {} up to {:?} of {due:?} ({:?})",
                        channel.id,
                        inbox.head(),
                        inbox.ended
                    )
                });
            }
        }
        for member in &clients.members {
            let (user, list) = (member.session.user, member.list.lock());
            let is_complete = clients.channels.iter().all(|channel| list.row(channel).is_some());
            self.check("live lists keep their rows", is_complete, || {
                format!("{user} has {list:?}")
            });
            self.check_list(member, &list, now, PROPAGATION);
        }
    }

    /// Checks a list that must reflect all acks up to `lag` before the time `at`.
    ///
    /// A live list turns partial only with its next request, so it may lack the updates that a failed shard has not published.
    pub(super) fn check_list(&mut self, member: &Member, list: &View, at: Us, lag: Us) {
        for channel in &Arc::clone(&self.clients).channels {
            let (user, row, journal) = (member.session.user, list.row(channel), channel.journal.lock());
            let due = |shard| {
                self.down
                    .get(&shard)
                    .map_or(at, |since| at.min(*since))
                    .saturating_sub(lag)
            };
            let (head, read) = (
                journal.head_at(due(channel.shard)),
                journal.read_at(user, due(member.session_shard)),
            );
            let seen = || {
                format!(
                    "{user} has {row:?} for {}, with head {head:?} and read {read:?} due",
                    channel.id
                )
            };
            let current = row.filter(|(_, is_stale)| !is_stale).map(|(row, _)| row);
            let shards = [channel.shard, channel.management, member.session_shard];
            if shards.iter().all(|shard| self.serves(*shard)) {
                let holds = current.is_some_and(|row| row.head >= head);
                self.check("rows of available shards are not delayed", holds, seen);
            }
            let Some(row) = current else {
                self.check(
                    "a list with a stale or missing row is partial",
                    list.is_partial,
                    seen,
                );
                continue;
            };
            let is_recent = row.head >= head && row.read.position.seq >= read;
            let may_lag = !shards.iter().all(|shard| self.has_adapted(*shard));
            let holds = (is_recent || may_lag) && is_counted_right(row, user, &journal);
            self.check("rows that are not stale are right", holds, seen);
        }
    }

    /// Stops the load, and compares the live lists with fresh ones from other sessions.
    pub(super) fn compare_lists(&mut self) -> Result<()> {
        let clients = Arc::clone(&self.clients);
        clients.pause.send_replace(None);
        self.run_for(PROPAGATION + SECOND);
        let live: Vec<View> = clients
            .members
            .iter()
            .map(|member| member.list.lock().clone())
            .collect();
        for ((member, live), fresh) in clients.members.iter().zip(live).zip(self.fresh_lists()?) {
            let user = member.session.user;
            self.check(
                "live lists equal fresh ones",
                live == fresh && !fresh.is_partial,
                || format!("{user} has {live:?} instead of {fresh:?}"),
            );
            for channel in &clients.channels {
                let reported = channel.journal.lock().reported.get(&user).copied();
                let stored = fresh.row(channel).map(|(row, _)| row.read.position.seq);
                self.check("read positions arrive", stored >= reported, || {
                    format!(
                        "{user} has read {} up to {stored:?} instead of {reported:?}",
                        channel.id
                    )
                });
            }
        }
        clients.pause.send_replace(Some(PAUSE));
        Ok(())
    }

    /// The list of each member, from a new session at the member's edge.
    pub(super) fn fresh_lists(&mut self) -> Result<Vec<View>> {
        let clients = Arc::clone(&self.clients);
        self.call(async move {
            let dialer = &clients.dialer;
            let lists = clients.members.iter().map(|member| async move {
                let session = dialer.visit(member.session.user, member.session.edge).await?;
                let list = session.fresh_list().await;
                session.sdk.close().await;
                list
            });
            try_join_all(lists).await
        })?
    }

    /// Compares the acks with all subscriptions, and with the logs as a new subscriber reads them. It follows [`Self::compare_lists`].
    pub(super) fn audit(&mut self) -> Result<()> {
        let clients = Arc::clone(&self.clients);
        clients.pause.send_replace(None);
        for (place, channel) in clients.channels.iter().enumerate() {
            let acked: Vec<_> = channel
                .journal
                .lock()
                .acked
                .iter()
                .map(|(seq, acked)| (*seq, acked.body.clone()))
                .collect();
            for member in &clients.members {
                let inbox = member.inboxes[place].lock();
                self.check(
                    "acked messages are delivered once and in order",
                    inbox.entries == acked,
                    || format!("{} has {inbox:?} instead of {acked:?}", member.session.user),
                );
            }
            let (sdk, channel) = (clients.owner.sdk.clone(), Arc::clone(channel));
            self.probe("acked messages are stored once and in order", async move {
                let Channel { group, id, .. } = &*channel;
                let mut log = sdk.subscribe(group, id, From::Start).await?;
                for expected in acked {
                    let event = log.recv_event().await;
                    let is_equal = matches!(&event, Some(Event::Delivery(stored)) if (stored.seq, stored.entry().body) == expected);
                    ensure!(is_equal, "{id} has {event:?} instead of {expected:?}");
                }
                Ok(())
            });
        }
        Ok(())
    }

    fn has_adapted(&self, shard: ShardId) -> bool {
        self.adapted_at.get(&shard).is_none_or(|at| *at <= self.now())
    }

    fn serves(&self, shard: ShardId) -> bool {
        !self.down.contains_key(&shard) && self.has_adapted(shard)
    }
}

/// Whether the unread count fits the row's own range. An entry whose ack is still in flight may count or not.
fn is_counted_right(row: &ListRow, user: User, journal: &Journal) -> bool {
    let read = row.read.position.seq;
    let range = journal
        .acked
        .range(..=row.head)
        .rev()
        .take_while(|(seq, _)| **seq > read);
    let own = range.clone().filter(|(_, acked)| acked.sender == user).count() as u64;
    (range.count() as u64 - own..=row.head.0.saturating_sub(read.0) - own).contains(&row.unread)
}
