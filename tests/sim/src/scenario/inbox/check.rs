//! The comparison after each round: inboxes and fresh lists with the model, and live and incremental lists with fresh ones.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use throng_client::{ChannelList, ListRow, RequestError};

use super::device::{Device, Style};
use super::model::{Action, Channel, LOBBY, USERS};
use super::{MS, SECOND, World, wait};
use crate::history::User;
use crate::net::Us;

/// Without faults, everything is current so long after the last ack. The counts of a busy super group take longest.
pub(super) const PROPAGATION: Us = 5 * SECOND;

/// The same after the cluster has recovered.
pub(super) const RECOVERY: Us = 20 * SECOND;

const POLL: Us = 700 * MS;

/// The subject of a comparison, and the first difference.
type Verdict = (&'static str, Option<String>);

impl World {
    /// Brings the roaming devices back, and checks that everything is current `within` some time.
    pub(super) async fn settle(&self, round: &str, within: Us) {
        self.set_present(Style::Roaming, true);
        let deadline = self.now() + within;
        let verdicts = loop {
            wait(POLL).await;
            let mut verdicts = join_all(USERS.map(|user| self.compare_lists(user)))
                .await
                .concat();
            verdicts.extend(self.inboxes().flat_map(|device| self.compare_inbox(device)));
            verdicts.push(self.compare_subscription());
            if verdicts.iter().all(|(_, difference)| difference.is_none()) || self.now() >= deadline {
                break verdicts;
            }
        };
        tracing::debug!("{} us: round `{round}` ends", self.now());
        for (subject, difference) in verdicts {
            self.check(subject, difference.is_none(), || {
                format!("after `{round}`, {}", difference.unwrap_or_default())
            });
        }
        self.busy.lock().clear();
    }

    /// Checks that the connected devices have the entries since some time, also those just before a loss of access.
    pub(super) fn check_live_delivery(&self, since: Us) {
        let model = self.model.lock();
        for device in self.inboxes().filter(|device| device.style == Style::Steady) {
            for write in model.writes.values().filter(|write| write.began >= since) {
                if let Some(position) = model.due_live(device.user, write) {
                    let has_arrived = device.stream.lock().has(write.channel, position);
                    self.check("entries arrive up to a fence", has_arrived, || {
                        format!("{} lacks {write:?}", device.name)
                    });
                }
            }
        }
    }

    /// Refreshes a user's incremental list.
    pub(super) async fn refresh(&self, user: User) -> Result<ChannelList, RequestError> {
        let mut list = self.incremental[&user].lock().await;
        self.session(user).refresh_list(&mut list).await?;
        tracing::debug!("{} us: {user} has refreshed", self.now());
        Ok(list.clone())
    }

    fn compare_inbox(&self, device: &Device) -> [Verdict; 3] {
        let (model, stream, Device { name, user, .. }) = (self.model.lock(), device.stream.lock(), device);
        let missing = (model.writes.values()).find(|write| {
            model
                .due(*user, write)
                .is_some_and(|due| !stream.has(write.channel, due))
        });
        let unended = stream.logs.iter().find(|((channel, _), log)| {
            !log.has_ended && !model.currently(channel.0, |state| state.delivers(*user, channel.1))
        });
        [
            (
                "due entries arrive",
                missing.map(|write| format!("{name} lacks {write:?}")),
            ),
            (
                "lost channels end",
                unended.map(|(log, _)| format!("{name} has no end of {log:?}")),
            ),
            (
                "a cursor follows all events",
                stream
                    .uncommitted
                    .first()
                    .map(|event| format!("{name} has none after {event:?}")),
            ),
        ]
    }

    fn compare_subscription(&self) -> Verdict {
        let (model, seq) = (self.model.lock(), *self.subscribed.lock());
        let missing = model.acked(LOBBY).find(|(position, _)| position.seq > seq);
        (
            "the subscription is at the head",
            missing.map(|(_, write)| format!("it lacks {write:?}")),
        )
    }

    async fn compare_lists(&self, user: User) -> Vec<Verdict> {
        let mut fresh = ChannelList::default();
        let incremental =
            match tokio::try_join!(self.session(user).refresh_list(&mut fresh), self.refresh(user)) {
                Ok((_, incremental)) => incremental,
                Err(error) => return vec![("lists can be read", Some(format!("{user} gets {error}")))],
            };
        let compare = |name: &str, list: &ChannelList| {
            let difference = self
                .model_difference(user, list)
                .or_else(|| difference(list, &fresh))?;
            Some(format!("{name} {difference}"))
        };
        let mut verdicts = vec![
            ("fresh lists", compare(&user.to_string(), &fresh)),
            ("incremental lists", compare(&user.to_string(), &incremental)),
        ];
        for device in &self.devices {
            if device.user == user && device.style != Style::Roaming && device.is_present() {
                verdicts.push(("live lists", compare(&device.name, &device.list.lock())));
            }
        }
        verdicts
    }

    /// A list has exactly the user's channels, names the peers, and covers the user's acked messages and no others.
    fn model_difference(&self, user: User, list: &ChannelList) -> Option<String> {
        let model = self.model.lock();
        let channels: Vec<Channel> = self
            .groups
            .lock()
            .values()
            .flat_map(|group| group.channels())
            .collect();
        let expected = channels
            .into_iter()
            .filter(|channel| model.currently(channel.0, |state| state.admits(user, channel.1)));
        let mut expected: BTreeSet<Channel> = expected.collect();
        for (group, row) in list.rows() {
            let Some(channel) = self
                .channel_named(group, &row.channel)
                .filter(|channel| expected.remove(channel))
            else {
                return Some(format!("has the closed {group} {row:?}"));
            };
            if list.peer(group) != channel.0.peer(user).map(User::id).as_ref() {
                return Some(format!("has the peer {:?} in {channel:?}", list.peer(group)));
            }
            let last = (row.epoch, row.last.as_ref().map(|last| last.seq));
            let mut messages = model
                .acked(channel)
                .filter(|(_, write)| matches!(write.action, Action::Send | Action::SendLarge));
            let wrong = messages.find(|(at, write)| match write.is_for(user) {
                true => (at.epoch, Some(at.seq)) > last || (at.epoch, at.seq) > (row.epoch, row.head),
                false => (at.epoch, Some(at.seq)) == last,
            });
            if let Some((_, write)) = wrong {
                return Some(format!("has {row:?} after {write:?}"));
            }
        }
        expected.first().map(|channel| format!("lacks {channel:?}"))
    }
}

fn difference(list: &ChannelList, fresh: &ChannelList) -> Option<String> {
    fresh.rows().find_map(|(group, row)| {
        let held = list.get(group, &row.channel);
        // An entry that is targeted at others moves the head without a reference.
        let is_equal = held.is_some_and(|held| {
            held.head <= row.head
                && ListRow {
                    head: row.head,
                    ..held.clone()
                } == *row
        });
        (!is_equal).then(|| format!("has in {group} {held:?} instead of {row:?}"))
    })
}
