//! One reader: a user with two devices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use throng_client::{ChannelId, ChannelList, Client, Code, Epoch, Position, ReadUpTo, RequestError, Seq};
use tokio::time::Instant;

use super::position::{Mark, ReadPosition};
use super::query::{Poll, ReaderState, Sample, ask, read_position};
use super::scenario;
use crate::Error;
use crate::context::Context;

/// Devices of each: what one reads the other one has read.
const DEVICES: usize = 2;

/// Turns of a reader in a trace: with all channels counted at each, some ten thousand counts even if a device is away half of the time.
const TURNS: usize = 150;

/// How often a device goes away.
const ABSENCES: usize = 4;

/// Channels read in one turn, at once: an edge sends such reports on once a second.
const READ_AT_ONCE: usize = 4;

/// One report in so many goes back.
const BACK_ONE_IN: u32 = 6;

/// One channel in so many is never read by a user: all of it stays unread.
const NEVER_READ_ONE_IN: usize = 5;

/// Between two questions for a channel from which the cluster is about to remove something: it does so within half a minute or so.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A user who reads.
#[derive(Debug)]
pub struct Reader {
    pub(super) name: String,
    /// Which one it is: chances differ by it.
    pub(super) number: usize,
    pub(super) context: Arc<Context>,

    seed: u64,
    pub(super) devices: [Device; DEVICES],
    pub(super) standing: ReaderState,
    /// Whether the user has been a member before.
    pub(super) was_member: bool,
    /// Whether the user has been let into the private channel before.
    pub(super) was_let_in: bool,
    pub(super) polls: Vec<Poll>,
}

/// One device.
#[derive(Debug)]
pub struct Device {
    name: String,
    /// Its session, unless it is away.
    pub(super) client: Option<Client>,
    /// The edge that it is at, or was at last.
    edge: usize,
    /// When it is away: from one place of the trace to another.
    absences: Vec<(usize, usize)>,
    /// What it was told last of each channel: its end, and up to where it is read, in the epoch of its log.
    pub(super) latest: BTreeMap<ChannelId, (u64, ReadPosition)>,
    /// Its list of all channels, which it keeps while it is away.
    list: ChannelList,
}

impl Reader {
    /// Connects a reader's devices, and makes the user a member who reads from the first message on.
    pub async fn come(context: &Arc<Context>, number: usize, seed: u64) -> Result<Self, Error> {
        let mut random = random_at(seed, number, usize::MAX);
        let device = |device: usize| Device {
            name: format!("device-{}", device + 1),
            client: None,
            edge: device % context.host.edges(),
            absences: absences(&mut random, context.trace.lines.len()),
            latest: BTreeMap::new(),
            list: ChannelList::default(),
        };
        let mut reader = Self {
            name: super::name(number),
            number,
            context: context.clone(),

            seed,
            devices: std::array::from_fn(device),
            standing: ReaderState::default(),
            was_member: false,
            was_let_in: false,
            polls: Vec::new(),
        };
        for device in 0..DEVICES {
            reader.connect(device).await?;
        }
        reader.enter().await?;
        Ok(reader)
    }

    /// Reads until the trace is over, and asks once more when everything is stored.
    pub async fn read(mut self) -> Result<Self, Error> {
        let messages = self.context.trace.lines.len();
        let mut random = random_at(self.seed, self.number, messages);
        let mut turns: Vec<usize> = (0..TURNS).map(|_| random.random_range(0..messages)).collect();
        turns.sort_unstable();
        let mut finished = self.context.finished();
        let answered = self.context.answered();
        for (turn, index) in turns.iter().enumerate() {
            // Who is late goes on with the last turn that has come, so that nobody waits for readers in the end.
            let is_past = |next: &usize| *next <= *answered.borrow();
            if turns.get(turn + 1).is_some_and(is_past) {
                continue;
            }
            self.context.acked_at_least(*index).await;
            if finished.borrow().is_some() {
                break;
            }
            self.turn(*index).await?;
        }
        // The context is ours: it does not end while we wait.
        let _ = finished.wait_for(Option::is_some).await;
        for device in 0..DEVICES {
            self.come_or_go(device, messages).await?;
        }
        self.ask().await?;
        let deadline = Instant::now() + self.context.patience;
        while self.awaits_retention() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.ask().await?;
        }
        Ok(self)
    }

    /// Closes the devices, and returns all their polls.
    pub async fn close(self) -> Vec<Poll> {
        for client in self.here() {
            client.close().await;
        }
        self.polls
    }

    /// Whether a short trace was over before the cluster has removed anything.
    fn awaits_retention(&self) -> bool {
        let sample = self.polls.last().and_then(|poll| poll.second.as_ref());
        let mut sample = sample.into_iter().flatten();
        sample.any(|sample| scenario::is_short(&sample.answer.channel) && sample.answer.oldest <= Seq(1))
    }

    async fn turn(&mut self, index: usize) -> Result<(), Error> {
        let mut random = random_at(self.seed, self.number, index);
        for device in 0..DEVICES {
            self.come_or_go(device, index).await?;
        }
        if self.context.scenario.is_set() {
            self.act(&mut random).await?;
        }
        if self.standing.is_member {
            self.mark(&mut random).await?;
        }
        if self.context.notify_cases {
            self.change_settings(&mut random).await?;
        }
        self.ask().await
    }

    /// The sessions of the devices that are not away.
    pub(super) fn here(&self) -> impl Iterator<Item = &Client> {
        self.devices.iter().filter_map(|device| device.client.as_ref())
    }

    async fn connect(&mut self, device: usize) -> Result<(), Error> {
        let Device { edge, name, .. } = &self.devices[device];
        let client = self.context.host.connect_at(*edge, &self.name, name).await?;
        self.devices[device].client = Some(client);
        Ok(())
    }

    /// A device goes away or comes back, if a place of the trace is one where it does.
    async fn come_or_go(&mut self, device: usize, index: usize) -> Result<(), Error> {
        let Device { client, absences, .. } = &mut self.devices[device];
        let is_away = absences.iter().any(|(from, to)| (*from..*to).contains(&index));
        match client {
            Some(_) if is_away => {
                if let Some(client) = client.take() {
                    client.close().await;
                }
                Ok(())
            }
            None if !is_away => self.come_back(device).await,
            _ => Ok(()),
        }
    }

    /// A device comes back at another edge. If the other device is there, that one goes on where this one was.
    async fn come_back(&mut self, device: usize) -> Result<(), Error> {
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

    /// Reads some channels up to random places, or marks what comes after one as unread again.
    async fn mark(&mut self, random: &mut StdRng) -> Result<(), Error> {
        let channels: Vec<&ChannelId> = self.standing.positions.keys().collect();
        let channels = channels.into_iter().enumerate();
        let is_read = |(index, channel): &(usize, &ChannelId)| {
            !(index + self.number).is_multiple_of(NEVER_READ_ONE_IN) && self.may_read(channel)
        };
        let read: Vec<&ChannelId> = channels.filter(is_read).map(|(_, channel)| channel).collect();
        let mut marks: Vec<(&ChannelId, Vec<(usize, Mark)>)> = Vec::new();
        for channel in read.choose_multiple(random, READ_AT_ONCE) {
            marks.push((*channel, self.marks_of(channel, random)));
        }
        let reports = marks.iter().flat_map(|(channel, marks)| {
            let of_device = |(device, mark): &(usize, Mark)| {
                let client = self.devices[*device].client.as_ref();
                report(&self.context, client, channel, *mark)
            };
            marks.iter().map(of_device)
        });
        let are_accepted = try_join_all(reports)
            .await
            .map_err(|error| Error::refused("cannot report a read position", &self.name, &error))?;
        let mut are_accepted = are_accepted.into_iter();
        let read = marks.into_iter().map(|(channel, marks)| {
            let accepted = marks.into_iter().filter(|_| are_accepted.next() == Some(true));
            let marks: Vec<Mark> = accepted.map(|(_, mark)| mark).collect();
            (channel.clone(), self.standing.positions[channel].after(&marks))
        });
        let read: Vec<(ChannelId, ReadPosition)> = read.collect();
        self.standing.positions.extend(read);
        Ok(())
    }

    /// What the devices report of a channel at once: one of them goes back at most.
    fn marks_of(&self, channel: &ChannelId, random: &mut StdRng) -> Vec<(usize, Mark)> {
        let (mut marks, mut goes_back) = (Vec::new(), random.random_range(0..BACK_ONE_IN) == 0);
        for (device, at) in self.devices.iter().enumerate() {
            let (reports, part) = (random.random_bool(0.7), random.random::<f64>());
            let sample = at.latest.get(channel).filter(|_| reports && at.client.is_some());
            let Some((head, read)) = sample else { continue };
            // From the place before the first entry to the last one.
            let seq = (part * (*head as f64 + 1.0)) as u64;
            let position = ReadPosition { seq, ..*read };
            let back = std::mem::take(&mut goes_back);
            marks.push((device, Mark { position, back }));
        }
        marks
    }

    /// All devices that are there ask at once.
    pub(super) async fn ask(&mut self) -> Result<(), Error> {
        let (context, user, standing) = (&self.context, &self.name, &self.standing);
        let here = self.devices.iter_mut().filter_map(|device| {
            let Device {
                name, client, list, ..
            } = device;
            Some(ask(context, client.as_ref()?, user, name, standing, list))
        });
        let polls = try_join_all(here)
            .await
            .map_err(|error| Error::refused("cannot query unread counts", &self.name, &error))?;
        for poll in &polls {
            let device = self.devices.iter_mut().find(|device| device.name == poll.device);
            let Some(device) = device else { continue };
            for Sample { answer, read, .. } in poll.second.iter().flatten() {
                let channel = &answer.channel;
                self.standing.positions.entry(channel.clone()).or_insert(*read);
                let position = ReadPosition {
                    epoch: answer.epoch.0,
                    ..read_position(answer.read)
                };
                device.latest.insert(channel.clone(), (answer.head.0, position));
            }
        }
        self.polls.extend(polls);
        Ok(())
    }
}

/// Chances of a reader at a trace index, whenever the reader gets there.
fn random_at(seed: u64, reader: usize, index: usize) -> StdRng {
    let index = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    StdRng::seed_from_u64(seed ^ 0x0ead_e125 ^ ((reader as u64) << 56) ^ index)
}

/// When a device is away: nobody is at the last message.
fn absences(random: &mut StdRng, messages: usize) -> Vec<(usize, usize)> {
    let mut indices: Vec<usize> = (0..2 * ABSENCES)
        .map(|_| random.random_range(0..messages))
        .collect();
    indices.sort_unstable();
    indices.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect()
}

/// Returns false if the cluster refuses to mark only messages from before the reader's access as unread.
async fn report(
    context: &Context,
    client: Option<&Client>,
    channel: &ChannelId,
    mark: Mark,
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
    let result = match mark.back {
        true => client.mark_unread(&context.group, channel, read).await,
        false => client.mark_read(&context.group, channel, read).await,
    };
    match result {
        Err(error) if mark.back && error.code == Some(Code::TargetUnknown) => Ok(false),
        result => result.map(|_| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absences_follow_the_seed_and_end_with_the_trace() {
        let of = |seed| absences(&mut random_at(seed, 1, 0), 1_000);
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
        assert_eq!(of(3).len(), ABSENCES);
        assert!(of(3).iter().all(|(from, to)| from <= to && *to < 1_000));
        assert_eq!(absences(&mut random_at(1, 1, 0), 1), [(0, 0); ABSENCES]);
    }
}
