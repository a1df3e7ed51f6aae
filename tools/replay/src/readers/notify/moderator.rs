//! The group's owner under `--notify-cases`: changes the defaults, and sends, edits and recalls mentions.

use std::sync::Arc;

use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{ChannelId, Client, Draft, Mentions, NotifyScope, Position, RequestError, RoleId};
use throng_protocol::cluster::Permissions;

use super::model::{Key, Level, Setting};
use super::script::LiveDevice;
use super::writes::{random_level, sdk_level};
use crate::Error;
use crate::context::Context;
use crate::readers::actions::FIRST_TO_LEAVE;
use crate::readers::reader::Reader;
use crate::readers::recount::{Audience, LogEntry, MentionTarget};
use crate::readers::{READERS, name, scenario};

/// The role of the readers who never leave the group.
const ROLE: &str = "notified";

/// Messages during a trace. Only 1,000 unread ones per channel may mention both everybody and a name.
const MESSAGES: usize = 600;

/// The owner's session, and the state that the [script](super::script) needs.
#[derive(Debug)]
pub struct Moderator {
    pub(super) context: Arc<Context>,
    client: Client,
    /// One for each reader.
    pub(super) live: Vec<LiveDevice>,
    user: String,
}

impl Moderator {
    /// Assigns the role, gives the model its initial state, and opens the live lists. The readers have joined, and nothing is sent yet.
    pub async fn start(context: &Arc<Context>, readers: &[Reader]) -> Result<Self, Error> {
        let host = &context.host;
        let group = &context.group;
        host.put_role(group, ROLE, Permissions::MENTION_ALL).await?;
        for member in role_members() {
            host.assign_role(group, &member, ROLE).await?;
        }
        // While the management shard is unreachable, a mention may miss recent members and role holders (SPEC §6.6). Revoking a
        // permission sends the group's version to every message shard, which rules that out.
        host.put_role(group, ROLE, Permissions::NONE).await?;
        // These outlive a group, so an earlier run may have left them.
        try_join_all(readers.iter().map(Reader::clear_global_settings)).await?;
        let client = context.owner.clone();
        let user = scenario::owner(context);
        let refused = |error| Error::refused("cannot read the group", group.as_str(), &error);
        let members = client.member_count(group).await.map_err(refused)?;
        let app = client.notifications(NotifyScope::Global).await.map_err(refused)?;
        let is_default = |level: &Level| Some(sdk_level(*level)) == app.preferences.app_default;
        let app_default = Level::LEVELS.into_iter().find(is_default).map(Setting::from);
        let absent = readers.iter().filter(|reader| !reader.state.is_member).count() as u64;
        {
            let mut history = context.settings.lock();
            history.members = (members, members + absent);
            history.record(Key::AppDefault, context.since(0), app_default);
        }
        let live = readers
            .iter()
            .map(|reader| LiveDevice::connect(context, &reader.name));
        Ok(Self {
            context: context.clone(),
            client,
            live: try_join_all(live).await?,
            user,
        })
    }

    /// Acts at random until the trace is over.
    pub async fn run(self, seed: u64) -> Result<Self, Error> {
        let mut random = StdRng::seed_from_u64(seed ^ 0xbad6_e000);
        let length = self.context.trace.lines.len();
        let mut indices: Vec<usize> = (0..MESSAGES).map(|_| random.random_range(0..length)).collect();
        indices.sort_unstable();
        let own = super::channels();
        let traced = self.context.trace.channels();
        let mut unchanged: Vec<(&ChannelId, Position)> = Vec::new();
        for index in indices {
            self.context.acked_at_least(index).await;
            if self.context.finished().borrow().is_some() {
                break;
            }
            let channel = &own[random.random_range(0..own.len())];
            unchanged.push((channel, self.send(channel, random_mention(&mut random)).await?));
            let target = random.random_range(0..unchanged.len());
            let key = match random.random_range(0..24) {
                action @ 0..6 => {
                    let (channel, position) = unchanged.swap_remove(target);
                    if action < 4 {
                        self.edit(channel, position, random_mention(&mut random)).await?;
                    }
                    if action >= 3 {
                        self.recall(channel, position).await?;
                    }
                    continue;
                }
                6 => Key::ChannelDefault(channel.clone()),
                7 => Key::ChannelDefault(traced[random.random_range(0..traced.len())].clone()),
                8 => Key::GroupDefault,
                9 => Key::AppDefault,
                _ => continue,
            };
            self.set_default(key, random_level(&mut random)).await?;
        }
        Ok(self)
    }

    /// Sets or removes a default. That of the app stays unchanged unless the cluster is embedded.
    pub(super) async fn set_default(&self, key: Key, level: Option<Level>) -> Result<(), Error> {
        let context = &self.context;
        let sdk = level.map(sdk_level);
        let start_us = self.context.now_us();
        let channel = match &key {
            Key::ChannelDefault(channel) => Some(channel),
            _ => None,
        };
        match key {
            Key::AppDefault if !context.host.is_embedded() => return Ok(()),
            Key::AppDefault => context.host.set_app_default(sdk).await?,
            _ => {
                let set = self
                    .client
                    .set_default_notifications(&context.group, channel, sdk)
                    .await;
                set.map_err(|error| self.refused("change a default", &error))?;
            }
        }
        let span = context.since(start_us);
        context
            .settings
            .lock()
            .record(key, span, level.map(Setting::from));
        Ok(())
    }

    pub(super) async fn send(
        &self,
        channel: &ChannelId,
        mentioned: MentionTarget,
    ) -> Result<Position, Error> {
        let draft = Draft::from(vec![b'.']).mentioning(mentions(&mentioned));
        let start_us = self.context.now_us();
        let sent = self.client.send(&self.context.group, channel, draft).await;
        let sent = sent.map_err(|error| self.refused("send", &error))?;
        let entry = LogEntry {
            seq: sent.seq.0,
            sender: self.user.clone(),
            audience: Audience::All,
            mentioned,
            stored: Some(self.context.since(start_us)),
        };
        self.context.ledger.add(channel, entry);
        Ok(Position {
            epoch: sent.epoch,
            seq: sent.seq,
        })
    }

    /// Replaces the mentions of a message that was not changed before.
    pub(super) async fn edit(
        &self,
        channel: &ChannelId,
        target: Position,
        mentioned: MentionTarget,
    ) -> Result<(), Error> {
        let context = &self.context;
        let start_us = self.context.now_us();
        let edit =
            self.client
                .modify_mentioning(&context.group, channel, target, "edited", mentions(&mentioned));
        let edit = edit
            .await
            .map_err(|error| self.refused("edit a message", &error))?;
        let span = context.since(start_us);
        context.ledger.record_edit(channel, target.seq.0, span, mentioned);
        context
            .ledger
            .add_non_message(channel, edit.position.seq.0, Some(span));
        Ok(())
    }

    pub(super) async fn recall(&self, channel: &ChannelId, target: Position) -> Result<(), Error> {
        scenario::remove(&self.context, &self.client, channel, target, false).await
    }

    fn refused(&self, action: &str, error: &RequestError) -> Error {
        let message = format!("{} cannot {action}", self.user);
        Error::refused(&message, self.context.group.as_str(), error)
    }
}

/// The users who hold the role.
pub fn role_members() -> Vec<String> {
    (0..FIRST_TO_LEAVE).map(name).collect()
}

fn random_mention(random: &mut StdRng) -> MentionTarget {
    let reader = name(random.random_range(0..READERS));
    match random.random_range(0..5) {
        0 => MentionTarget::User(reader),
        1 => MentionTarget::Role(role_members()),
        2 => MentionTarget::All,
        3 => MentionTarget::AllAndUser(reader),
        _ => MentionTarget::None,
    }
}

fn mentions(mentioned: &MentionTarget) -> Mentions {
    let mut mentions = Mentions {
        all: matches!(mentioned, MentionTarget::All | MentionTarget::AllAndUser(_)),
        ..Mentions::default()
    };
    match mentioned {
        MentionTarget::User(user) | MentionTarget::AllAndUser(user) => {
            mentions.users.push(scenario::reader_id(user))
        }
        MentionTarget::Role(_) => mentions.roles.extend(RoleId::new(ROLE)),
        MentionTarget::None | MentionTarget::All => {}
    }
    mentions
}
