//! The extra actions of readers under `--unread-cases`: joining, leaving and rejoining, gaining and losing access to a private channel,
//! hiding messages, and sending.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use throng_client::{ChannelId, Client, Epoch, RequestError, Seq};

use super::reader::Reader;
use super::recount::{AccessGrant, Span};
use super::scenario;
use crate::Error;

/// Readers from this index on join late, leave and rejoin. The others stay, in order to test retention: its passes are 10 s apart, and a
/// user who has just joined has no unread messages that are old enough to be removed.
pub const FIRST_TO_LEAVE: usize = 2;

/// The maximum number of messages hidden per turn. The sum over all turns stays below the 1,000 hidden messages that a count can exclude.
const HIDDEN_PER_ROUND: u64 = 3;

impl Reader {
    /// Joins the group before the first message, or leaves it if this reader joins late.
    pub(super) async fn initial_join(&mut self) -> Result<(), Error> {
        let is_late = self.context.scenario.is_enabled() && self.number >= FIRST_TO_LEAVE;
        match is_late {
            // In an existing group, the user may still be a member from an earlier run.
            true => self.leave().await,
            false => {
                self.join().await?;
                self.state.joined = None;
                Ok(())
            }
        }
    }

    /// Performs the random actions of one turn, if a device is online.
    pub(super) async fn act(&mut self, random: &mut StdRng) -> Result<(), Error> {
        if self.online().next().is_none() {
            return Ok(());
        }
        // A lagging reader has few turns, so one of them leaves and rejoins at the first opportunity instead of by chance.
        let has_rejoined = self.state.joined.as_ref().is_some_and(|joined| joined.is_rejoin);
        let is_eager = self.number == FIRST_TO_LEAVE && !has_rejoined;
        let mut one_in = |rounds: u32| random.random_range(0..rounds) == 0 || is_eager;
        match self.state.is_member {
            true if self.number >= FIRST_TO_LEAVE && one_in(12) => self.leave().await?,
            false if one_in(3) => self.join().await?,
            _ => {}
        }
        if !self.state.is_member {
            return Ok(());
        }
        match self.state.grant {
            Some(_) if random.random_range(0..6) == 0 => self.revoke_access().await?,
            None if random.random_range(0..3) == 0 => self.grant_access().await?,
            _ => {}
        }
        self.hide(random).await?;
        self.send_and_recall(random).await
    }

    pub(super) fn client(&self) -> Result<Client, Error> {
        let client = self.online().next().cloned();
        client.ok_or_else(|| {
            Error::new(
                "a reader has no device",
                self.name.clone(),
                "report this as a bug",
            )
        })
    }

    pub(super) fn refused(&self, action: &str, error: &RequestError) -> Error {
        Error::refused(
            &format!("{} cannot {action}", self.name),
            self.context.group.as_str(),
            error,
        )
    }

    pub(super) async fn join(&mut self) -> Result<(), Error> {
        let client = self.client()?;
        let start_us = self.context.now_us();
        let joined = client.join(&self.context.group).await;
        joined.map_err(|error| self.refused("join", &error))?;
        self.state.joined = Some(AccessGrant {
            span: self.context.since(start_us),
            is_rejoin: std::mem::replace(&mut self.was_member, true),
        });
        self.state.is_member = true;
        Ok(())
    }

    async fn leave(&mut self) -> Result<(), Error> {
        let left = self.client()?.leave(&self.context.group).await;
        left.map_err(|error| self.refused("leave", &error))?;
        self.state.is_member = false;
        // Leaving also removes the user from all access lists.
        self.state.grant = None;
        Ok(())
    }

    async fn grant_access(&mut self) -> Result<(), Error> {
        let private = scenario::private();
        let start_us = self.context.now_us();

        self.context
            .host
            .grant_access(&self.context.group, &private, &self.name)
            .await?;
        let grant = AccessGrant {
            span: self.context.since(start_us),
            is_rejoin: std::mem::replace(&mut self.had_access, true),
        };
        self.state.grant = Some((private, grant));
        Ok(())
    }

    /// Revokes the reader's access to the private channel. A request returns after two seconds even if the channel's shard has no quorum,
    /// so it is repeated until that shard has acknowledged the fence.
    async fn revoke_access(&mut self) -> Result<(), Error> {
        let private = scenario::private();

        let revoke = async {
            loop {
                let fenced = self
                    .context
                    .host
                    .revoke_access(&self.context.group, &private, &self.name)
                    .await?;
                if fenced.is_complete {
                    return Ok::<_, Error>(());
                }
            }
        };
        match tokio::time::timeout(self.context.timeout, revoke).await {
            Ok(revoke) => revoke?,
            Err(_) => {
                let message = format!("revoking the access of {} to a channel timed out", self.name);
                return Err(Error::new(
                    message,
                    private.to_string(),
                    "check the core nodes' logs",
                ));
            }
        }
        self.state.grant = None;
        Ok(())
    }

    /// Hides a few consecutive entries of a random channel.
    async fn hide(&mut self, random: &mut StdRng) -> Result<(), Error> {
        let sample = self.devices.iter().flat_map(|device| &device.latest);
        let may_hide = |(channel, (head, _)): &(&ChannelId, &(u64, _))| *head > 0 && self.may_read(channel);
        let Some((channel, (head, position))) = sample.filter(may_hide).choose(random) else {
            return Ok(());
        };
        let last = random.random_range(1..=*head);
        let first = last
            .saturating_sub(random.random_range(0..HIDDEN_PER_ROUND))
            .max(1);
        let start_us = self.context.now_us();
        let seqs = (first..=last).map(Seq).collect();
        let hidden = self
            .client()?
            .hide(&self.context.group, channel, Epoch(position.epoch), seqs)
            .await;
        hidden.map_err(|error| self.refused("hide messages", &error))?;
        let span: Span = self.context.since(start_us);
        self.context
            .ledger
            .record_hidden(channel, &self.name, first..=last, span);
        Ok(())
    }

    /// Sends a message to the public channel, and recalls one in five.
    async fn send_and_recall(&mut self, random: &mut StdRng) -> Result<(), Error> {
        let client = self.client()?;
        let public = scenario::public_channel();
        let position = scenario::send_random(&self.context, &client, &self.name, &public, 1, random).await?;
        if random.random_range(0..5) == 0 {
            scenario::remove(&self.context, &client, &public, position, false).await
        } else {
            Ok(())
        }
    }

    /// Whether the reader may move its read position or hide messages in a channel. It never does in the channel with a retention limit.
    pub(super) fn may_read(&self, channel: &ChannelId) -> bool {
        !scenario::is_short(channel) && (!scenario::is_private(channel) || self.state.grant.is_some())
    }
}
