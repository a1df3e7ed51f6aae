//! One reader: a user with two devices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, ChannelList, Client, Code, Epoch, Position, ReadUpTo, RequestError, Seq};
use tokio::time::Instant;

use super::position::{ReadMark, ReadPosition};
use super::query::{Poll, ReaderState, Sample, poll_counts, read_position};
use super::scenario;
use crate::Error;
use crate::context::Context;

/// Devices per reader. They share one read position per channel.
const DEVICES: usize = 2;

/// The maximum number of turns of a reader in one replay. In each turn, its online devices query the counts of all channels.
const ROUNDS: usize = 150;

/// Offline periods per device.
const OFFLINE_PERIODS: usize = 4;

/// The maximum number of channels marked per turn. They are marked concurrently, as an edge forwards read positions only once per second.
const MARKS_PER_ROUND: usize = 4;

/// One in this many of a turn's channels is marked as unread again.
const MARK_UNREAD_ONE_IN: u32 = 6;

/// A reader skips one in this many channels when it moves read positions, so that their unread counts keep growing.
const NEVER_READ_ONE_IN: usize = 5;

/// The poll interval while waiting for a retention pass to remove messages.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A user who moves read positions and polls unread counts.
#[derive(Debug)]
pub struct Reader {
    pub(super) name: String,
    /// Its index among the readers, which is part of its random seed.
    pub(super) number: usize,
    pub(super) context: Arc<Context>,

    seed: u64,
    pub(super) devices: [Device; DEVICES],
    pub(super) state: ReaderState,
    /// Whether the user has been a member before.
    pub(super) was_member: bool,
    /// Whether the user has had access to the private channel before.
    pub(super) had_access: bool,
    pub(super) polls: Vec<Poll>,
}

#[derive(Debug)]
pub struct Device {
    name: String,
    /// Its session; `None` while it is offline.
    pub(super) client: Option<Client>,
    /// The index of its current or last edge.
    edge: usize,
    /// The ranges of trace indices during which it is offline.
    absences: Vec<(usize, usize)>,
    /// Each channel's head and read position from its last poll. The position has the epoch of the channel's log.
    pub(super) latest: BTreeMap<ChannelId, (u64, ReadPosition)>,
    /// Its channel list, which it keeps while offline.
    list: ChannelList,
}

impl Reader {
    /// Connects a reader's devices, and joins the group unless the reader joins late.
    pub async fn create(context: &Arc<Context>, number: usize, seed: u64) -> Result<Self, Error> {
        let mut random = rng_at(seed, number, usize::MAX);
        let device = |device: usize| Device {
            name: format!("device-{}", device + 1),
            client: None,
            edge: device % context.host.edges(),
            absences: offline_periods(&mut random, context.trace.lines.len()),
            latest: BTreeMap::new(),
            list: ChannelList::default(),
        };
        let mut reader = Self {
            name: super::name(number),
            number,
            context: context.clone(),

            seed,
            devices: std::array::from_fn(device),
            state: ReaderState::default(),
            was_member: false,
            had_access: false,
            polls: Vec::new(),
        };
        for device in 0..DEVICES {
            reader.connect(device).await?;
        }
        reader.initial_join().await?;
        Ok(reader)
    }

    /// Takes turns until the trace is over, and polls again once all sends are answered.
    pub async fn run(mut self) -> Result<Self, Error> {
        let messages = self.context.trace.lines.len();
        let mut random = rng_at(self.seed, self.number, messages);
        let mut rounds: Vec<usize> = (0..ROUNDS).map(|_| random.random_range(0..messages)).collect();
        rounds.sort_unstable();
        let mut finished = self.context.finished();
        let completed = self.context.completed();
        for (round, index) in rounds.iter().enumerate() {
            // A reader that lags skips to the last turn that is due, so that it does not delay the end of the replay.
            let is_past = |next: &usize| *next <= *completed.borrow();
            if rounds.get(round + 1).is_some_and(is_past) {
                continue;
            }
            self.context.acked_at_least(*index).await;
            if finished.borrow().is_some() {
                break;
            }
            self.run_round(*index).await?;
        }
        // Cannot fail: the context owns the sender.
        let _ = finished.wait_for(Option::is_some).await;
        for device in 0..DEVICES {
            self.update_presence(device, messages).await?;
        }
        self.poll_counts().await?;
        let deadline = Instant::now() + self.context.timeout;
        while self.awaits_retention() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.poll_counts().await?;
        }
        Ok(self)
    }

    /// Closes the devices, and returns all their polls.
    pub async fn close(self) -> Vec<Poll> {
        for client in self.online() {
            client.close().await;
        }
        self.polls
    }

    /// Whether the last poll shows that retention has not yet removed anything, as after a short trace.
    fn awaits_retention(&self) -> bool {
        let sample = self.polls.last().and_then(|poll| poll.second.as_ref());
        let mut sample = sample.into_iter().flatten();
        sample.any(|sample| scenario::is_short(&sample.actual.channel) && sample.actual.oldest <= Seq(1))
    }

    async fn run_round(&mut self, index: usize) -> Result<(), Error> {
        let mut random = rng_at(self.seed, self.number, index);
        for device in 0..DEVICES {
            self.update_presence(device, index).await?;
        }
        if self.context.scenario.is_enabled() {
            self.act(&mut random).await?;
        }
        if self.state.is_member {
            self.mark_read(&mut random).await?;
        }
        if self.context.notify_cases {
            self.change_settings(&mut random).await?;
        }
        self.poll_counts().await
    }

    /// The sessions of the online devices.
    pub(super) fn online(&self) -> impl Iterator<Item = &Client> {
        self.devices.iter().filter_map(|device| device.client.as_ref())
    }

    async fn connect(&mut self, device: usize) -> Result<(), Error> {
        let Device { edge, name, .. } = &self.devices[device];
        let client = self.context.host.connect_at(*edge, &self.name, name).await?;
        self.devices[device].client = Some(client);
        Ok(())
    }

    /// Disconnects or reconnects a device according to its offline periods.
    async fn update_presence(&mut self, device: usize, index: usize) -> Result<(), Error> {
        let Device { client, absences, .. } = &mut self.devices[device];
        let is_offline = absences.iter().any(|(from, to)| (*from..*to).contains(&index));
        match client {
            Some(_) if is_offline => {
                if let Some(client) = client.take() {
                    client.close().await;
                }
                Ok(())
            }
            None if !is_offline => self.reconnect(device).await,
            _ => Ok(()),
        }
    }

    /// Reconnects a device at the next edge. If the other device uses that edge, the two swap edges.
    async fn reconnect(&mut self, device: usize) -> Result<(), Error> {
        let other = 1 - device;
        let before = self.devices[device].edge;
        let next = (before + 1) % self.context.host.edges();
        self.devices[device].edge = next;
        if next != before && self.devices[other].edge == next {
            self.devices[other].edge = before;
            if let Some(client) = self.devices[other].client.take() {
                client.close().await;
                self.connect(other).await?;
            }
        }
        self.connect(device).await
    }

    /// Marks a few channels as read, or as unread again, at random positions, and updates the expected positions.
    async fn mark_read(&mut self, random: &mut StdRng) -> Result<(), Error> {
        let channels: Vec<&ChannelId> = self.state.positions.keys().collect();
        let channels = channels.into_iter().enumerate();
        let is_read = |(index, channel): &(usize, &ChannelId)| {
            !(index + self.number).is_multiple_of(NEVER_READ_ONE_IN) && self.may_read(channel)
        };
        let read: Vec<&ChannelId> = channels.filter(is_read).map(|(_, channel)| channel).collect();
        let mut marks: Vec<(&ChannelId, Vec<(usize, ReadMark)>)> = Vec::new();
        for channel in read.sample(random, MARKS_PER_ROUND) {
            marks.push((*channel, self.draw_marks(channel, random)));
        }
        let reports = marks.iter().flat_map(|(channel, marks)| {
            let device_mark = |(device, mark): &(usize, ReadMark)| {
                let client = self.devices[*device].client.as_ref();
                report(&self.context, client, channel, *mark)
            };
            marks.iter().map(device_mark)
        });
        let are_accepted = try_join_all(reports)
            .await
            .map_err(|error| Error::refused("cannot report a read position", &self.name, &error))?;
        let mut are_accepted = are_accepted.into_iter();
        let read = marks.into_iter().map(|(channel, marks)| {
            let accepted = marks.into_iter().filter(|_| are_accepted.next() == Some(true));
            let marks: Vec<ReadMark> = accepted.map(|(_, mark)| mark).collect();
            (channel.clone(), self.state.positions[channel].apply(&marks))
        });
        let read: Vec<(ChannelId, ReadPosition)> = read.collect();
        self.state.positions.extend(read);
        Ok(())
    }

    /// Draws the devices' concurrent reports for a channel. At most one marks it as unread.
    fn draw_marks(&self, channel: &ChannelId, random: &mut StdRng) -> Vec<(usize, ReadMark)> {
        let mut marks = Vec::new();
        let mut marks_unread = random.random_range(0..MARK_UNREAD_ONE_IN) == 0;
        for (device, at) in self.devices.iter().enumerate() {
            let reports = random.random_bool(0.7);
            let part = random.random::<f64>();
            let sample = at.latest.get(channel).filter(|_| reports && at.client.is_some());
            let Some((head, read)) = sample else { continue };
            // `seq` is uniformly distributed in `0..=head`.
            let seq = (part * (*head as f64 + 1.0)) as u64;
            let position = ReadPosition { seq, ..*read };
            let unread = std::mem::take(&mut marks_unread);
            marks.push((device, ReadMark { position, unread }));
        }
        marks
    }

    /// Polls on all online devices concurrently, and records the results.
    pub(super) async fn poll_counts(&mut self) -> Result<(), Error> {
        let context = &self.context;
        let user = &self.name;
        let state = &self.state;
        let online = self.devices.iter_mut().filter_map(|device| {
            let Device {
                name, client, list, ..
            } = device;
            Some(poll_counts(context, client.as_ref()?, user, name, state, list))
        });
        let polls = try_join_all(online)
            .await
            .map_err(|error| Error::refused("cannot query unread counts", &self.name, &error))?;
        for poll in &polls {
            let device = self.devices.iter_mut().find(|device| device.name == poll.device);
            let Some(device) = device else { continue };
            for Sample { actual, read, .. } in poll.second.iter().flatten() {
                let channel = &actual.channel;
                self.state.positions.entry(channel.clone()).or_insert(*read);
                let position = ReadPosition {
                    epoch: actual.epoch.0,
                    ..read_position(actual.read)
                };
                device.latest.insert(channel.clone(), (actual.head.0, position));
            }
        }
        self.polls.extend(polls);
        Ok(())
    }
}

/// A generator that depends only on the seed, the reader and the trace index, not on timing.
fn rng_at(seed: u64, reader: usize, index: usize) -> StdRng {
    let index = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    StdRng::seed_from_u64(seed ^ 0x0ead_e125 ^ ((reader as u64) << 56) ^ index)
}

/// Draws a device's offline periods. All end by the last message.
fn offline_periods(random: &mut StdRng, messages: usize) -> Vec<(usize, usize)> {
    let mut indices: Vec<usize> = (0..2 * OFFLINE_PERIODS)
        .map(|_| random.random_range(0..messages))
        .collect();
    indices.sort_unstable();
    let (pairs, _) = indices.as_chunks();
    pairs.iter().map(|&[first, second]| (first, second)).collect()
}

/// Sends a device's mark as read or unread, unless the device is offline. Returns `false` if the cluster refuses a mark as unread
/// because it covers only messages from before the reader had access.
async fn report(
    context: &Context,
    client: Option<&Client>,
    channel: &ChannelId,
    mark: ReadMark,
) -> Result<bool, RequestError> {
    let Some(client) = client else { return Ok(true) };
    let position = Position {
        epoch: Epoch(mark.position.epoch),
        seq: Seq(mark.position.seq),
    };
    let read = ReadUpTo {
        position,
        generation: mark.position.generation,
    };
    let result = if mark.unread {
        client.mark_unread(&context.group, channel, read).await
    } else {
        client.mark_read(&context.group, channel, read).await
    };
    match result {
        Err(error) if mark.unread && error.code == Some(Code::TargetUnknown) => Ok(false),
        result => result.map(|_| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absences_are_determined_by_the_seed_and_end_within_the_trace() {
        let periods = |seed| offline_periods(&mut rng_at(seed, 1, 0), 1_000);
        assert_eq!(periods(1), periods(1));
        assert_ne!(periods(1), periods(2));
        assert_eq!(periods(3).len(), OFFLINE_PERIODS);
        assert!(periods(3).iter().all(|(from, to)| from <= to && *to < 1_000));
        assert_eq!(
            offline_periods(&mut rng_at(1, 1, 0), 1),
            [(0, 0); OFFLINE_PERIODS]
        );
    }
}
