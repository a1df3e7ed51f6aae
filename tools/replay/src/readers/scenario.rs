//! `--unread-cases`: extra traffic that exercises every rule that excludes a message from an unread count.
//!
//! It uses three channels of its own, so those of the trace are unaffected: a public one, a private one, and one with a small retention
//! limit. The group's owner sends ordinary, targeted and uncounted messages there, and recalls or deletes some.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, Client, Draft, Mentions, Position, UserId};
use throng_protocol::cluster::Retention;

use super::READERS;
use super::recount::{Audience, LogEntry, MentionTarget};
use crate::Error;
use crate::context::Context;

/// The public channel.
const PUBLIC: &str = "unread-open";

/// The private channel, to which readers gain and lose access.
const PRIVATE: &str = "unread-private";

/// The channel with a small retention limit.
const SHORT: &str = "unread-short";

/// The retention limit of [`SHORT`], which is the smallest allowed.
const SHORT_BYTES: u64 = 1024 * 1024;

/// The body size of the messages in [`SHORT`].
const SHORT_BODY: usize = 64 * 1024;

/// The number of the newest messages in [`SHORT`] that retention must keep.
const SHORT_RETAINED: u64 = SHORT_BYTES / SHORT_BODY as u64;

/// The number of messages that are sent to [`SHORT`] at the start. They exceed its limit, so that retention soon removes some.
const SHORT_FIRST: usize = 24;

/// The maximum number of messages that the owner sends along with the trace: enough for a few between two turns of a reader.
const OWNER_MESSAGES: usize = 1_000;

/// One in this many messages of the trace is flagged as uncounted.
const UNCOUNTED_ONE_IN: u32 = 20;

/// The scenario of `--unread-cases`; inactive without the flag.
#[derive(Debug, Default)]
pub struct Scenario {
    seed: Option<u64>,
}

impl Scenario {
    /// Creates the scenario, which is active if `seed` is given. In that case, fails if the trace uses one of the scenario's channel names.
    pub fn new(seed: Option<u64>, channels: &[ChannelId]) -> Result<Self, Error> {
        let own = [PUBLIC, PRIVATE, SHORT];
        match channels.iter().find(|channel| own.contains(&channel.as_str())) {
            Some(channel) if seed.is_some() => Err(Error::usage(
                format!("the trace has a channel `{channel}`, a name that --unread-cases reserves"),
                "--unread-cases",
                "rename the channel in the trace",
            )),
            _ => Ok(Self { seed }),
        }
    }

    /// Whether the scenario is active.
    pub fn is_enabled(&self) -> bool {
        self.seed.is_some()
    }

    /// Whether the message at a trace index does not count as unread.
    pub fn is_uncounted(&self, index: usize) -> bool {
        let chance = |seed| rng_at(seed, index).random_range(0..UNCOUNTED_ONE_IN);
        self.seed.is_some_and(|seed| chance(seed) == 0)
    }
}

/// The public channel.
pub fn public_channel() -> ChannelId {
    channel(PUBLIC)
}

/// The private channel.
pub fn private() -> ChannelId {
    channel(PRIVATE)
}

/// Whether this is the channel with a retention limit. Readers never mark it as read, so retention removes unread messages.
pub fn is_short(channel: &ChannelId) -> bool {
    channel.as_str() == SHORT
}

/// The highest `seq` that retention may have removed. All other channels keep every entry.
pub fn max_expired_seq(channel: &ChannelId, head: u64) -> u64 {
    if is_short(channel) {
        head.saturating_sub(SHORT_RETAINED)
    } else {
        0
    }
}

pub fn is_private(channel: &ChannelId) -> bool {
    channel.as_str() == PRIVATE
}

/// The scenario's channels that every member can read.
pub fn public() -> [ChannelId; 2] {
    [public_channel(), channel(SHORT)]
}

/// Creates the channels, and sets their access and retention.
pub async fn setup(context: &Context) -> Result<(), Error> {
    let public = public_channel();
    let private = private();
    let short = channel(SHORT);
    for channel in [&public, &private, &short] {
        let created = context.owner.create_channel(&context.group, channel).await;
        created.map_err(|error| Error::refused("cannot create a channel", channel.as_str(), &error))?;
    }
    let host = &context.host;
    let group = &context.group;
    host.make_private(group, &private).await?;
    host.grant_access(group, &private, &owner(context)).await?;
    let retention = Retention {
        max_bytes: Some(SHORT_BYTES),
        ..Retention::default()
    };
    host.set_retention(group, &short, retention).await
}

fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).expect("invariant: the names of these channels are valid constants")
}

/// The id of a reader.
pub fn reader_id(name: &str) -> UserId {
    UserId::new(name).expect("invariant: `reader-N` is a valid name")
}

/// The user who has created the group.
pub fn owner(context: &Context) -> String {
    context.trace.users().into_keys().next().unwrap_or_default()
}

/// Sends and removes the owner's messages while the trace is played.
pub async fn send_traffic(context: Arc<Context>) -> Result<(), Error> {
    let messages = context.trace.lines.len();
    let seed = context.scenario.seed.unwrap_or_default();
    let mut random = rng_at(seed ^ 0x7a1c, messages);
    let mut indices: Vec<usize> = (0..OWNER_MESSAGES)
        .map(|_| random.random_range(0..messages))
        .collect();
    indices.sort_unstable();
    let public = public_channel();
    let private = private();
    let short = channel(SHORT);
    let user = owner(&context);
    let mut removable: Vec<(&ChannelId, Position)> = Vec::new();
    for _ in 0..SHORT_FIRST {
        send_random(&context, &context.owner, &user, &short, SHORT_BODY, &mut random).await?;
    }
    for index in indices {
        context.acked_at_least(index).await;
        if context.finished().borrow().is_some() {
            break;
        }
        let (channel, bytes) = match random.random_range(0..10) {
            0 => (&short, SHORT_BODY),
            1..=5 => (&public, 1),
            _ => (&private, 1),
        };
        let position = send_random(&context, &context.owner, &user, channel, bytes, &mut random).await?;
        if bytes == 1 {
            removable.push((channel, position));
        }
        if random.random_range(0..5) == 0 && !removable.is_empty() {
            let (channel, position) = removable.swap_remove(random.random_range(0..removable.len()));
            remove(
                &context,
                &context.owner,
                channel,
                position,
                random.random_bool(0.5),
            )
            .await?;
        }
    }
    Ok(())
}

/// Sends a message of a random kind: uncounted, targeted at one or two readers, mentioning a reader, or plain.
pub async fn send_random(
    context: &Context,
    client: &Client,
    user: &str,
    channel: &ChannelId,
    bytes: usize,
    random: &mut StdRng,
) -> Result<Position, Error> {
    let draft = Draft::from(vec![b'.'; bytes]);
    let readers: Vec<String> = (0..READERS).map(super::name).collect();
    let mut mentioned = MentionTarget::None;
    let (draft, audience) = match random.random_range(0..6) {
        0 => (draft.uncounted(), Audience::Uncounted),
        1 | 2 => {
            let count = random.random_range(1..=2);
            let targets: Vec<String> = readers.sample(random, count).cloned().collect();
            let users: Vec<UserId> = targets.iter().map(|target| reader_id(target)).collect();
            (draft.only_for(users), Audience::Only(targets))
        }
        3 => {
            let reader = super::name(random.random_range(0..READERS));
            let mentions = Mentions {
                users: vec![reader_id(&reader)],
                ..Mentions::default()
            };
            mentioned = MentionTarget::User(reader);
            (draft.mentioning(mentions), Audience::All)
        }
        _ => (draft, Audience::All),
    };
    let start_us = context.now_us();
    let sent = client.send(&context.group, channel, draft).await;
    let sent =
        sent.map_err(|error| Error::refused(&format!("{user} cannot send"), channel.as_str(), &error))?;
    let entry = LogEntry {
        seq: sent.seq.0,
        sender: user.to_owned(),
        audience,
        mentioned,
        stored: Some(context.since(start_us)),
    };
    context.ledger.add(channel, entry);
    Ok(Position {
        epoch: sent.epoch,
        seq: sent.seq,
    })
}

/// Recalls a message, or deletes it for all.
pub async fn remove(
    context: &Context,
    client: &Client,
    channel: &ChannelId,
    position: Position,
    deletes: bool,
) -> Result<(), Error> {
    let start_us = context.now_us();
    let result = if deletes {
        client.delete(&context.group, channel, position).await
    } else {
        client.recall(&context.group, channel, position).await
    };
    let result = result
        .map_err(|error| Error::refused("cannot recall or delete a message", channel.as_str(), &error))?;
    let span = context.since(start_us);
    context.ledger.record_removal(channel, position.seq.0, span);
    context
        .ledger
        .add_non_message(channel, result.position.seq.0, Some(span));
    Ok(())
}

fn rng_at(seed: u64, index: usize) -> StdRng {
    StdRng::seed_from_u64(seed ^ 0x5ce4_e000 ^ (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_active_scenario_rejects_its_channel_names_and_flags_some_messages() {
        let named = |name: &str| [ChannelId::new(name).expect("valid")];
        assert!(Scenario::new(Some(1), &named("unread-open")).is_err());
        assert!(Scenario::new(None, &named("unread-open")).is_ok());
        let scenario = Scenario::new(Some(1), &named("general")).expect("free");
        let uncounted = (0..2_000).filter(|index| scenario.is_uncounted(*index)).count();
        assert!((50..200).contains(&uncounted), "{uncounted}");
        assert!(!Scenario::default().is_uncounted(1));
    }
}
