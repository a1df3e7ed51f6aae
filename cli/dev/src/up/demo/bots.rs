//! The demo's bots: ordinary clients of the Rust SDK, which reconnects and retries for them.
//!
//! A request that still fails is dropped, because the next message is due soon anyway.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::join_all;
use rand::rngs::StdRng;
use throng_admin::cluster_file::ClusterFile;
use throng_admin::ids;
use throng_client::{ChannelId, ChannelList, Client, GroupId, OutgoingMessage, Position, RequestError};
use throng_output::failure::Failure;
use tokio::time::sleep;

use super::GROUP;
use super::script::{self, BOTS, Bot, CHANNELS, Chatter, Dialogue};
use crate::sdk::Sdk;

/// How long the SDK retries a request: longer than a node takes to restart.
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);

/// How long a bot shows the typing indicator before it sends.
const TYPING_TIME: Duration = Duration::from_millis(1_200);

/// How often a bot checks its mentions and direct chats. Polling covers every channel without a subscription to each.
const POLL_INTERVAL: Duration = Duration::from_millis(1_500);

/// Mentions, and direct chats, that a bot answers per poll.
const REPLIES_MAX: u32 = 10;

/// The bots' sessions.
struct Bots {
    group: GroupId,
    /// In the order of [`BOTS`].
    clients: Vec<Client>,
}

/// Runs until it is dropped, which also closes the sessions.
pub async fn run(cluster: &ClusterFile, dir: &Path) -> Result<(), Failure> {
    let sdk = Sdk::new(dir, cluster, REQUEST_DEADLINE)?;
    let clients = BOTS.iter().map(|bot| sdk.start(bot.user, None, "demo"));
    let bots = Bots {
        group: ids::group(GROUP)?,
        clients: clients.collect::<Result<_, _>>()?,
    };
    let mut chats = Vec::new();
    for channel in &CHANNELS {
        if let Some(chatter) = &channel.chatter {
            chats.push(bots.chat(ids::channel(channel.name)?, chatter));
        }
    }
    let responses = bots.clients.iter().map(|client| bots.reply(client));
    tokio::join!(join_all(chats), join_all(responses));
    Ok(())
}

impl Bots {
    fn client(&self, bot: &Bot) -> &Client {
        let index = BOTS.iter().position(|known| known.user == bot.user);
        &self.clients[index.expect("the script uses only its own bots")]
    }

    /// Keeps the conversation of one channel going.
    async fn chat(&self, channel: ChannelId, chatter: &'static Chatter) {
        let mut previous = None;
        for line in Dialogue::new(chatter, rand::make_rng::<StdRng>()) {
            sleep(Duration::from_millis(rand::random_range(
                chatter.pause_ms.clone(),
            )))
            .await;
            let client = self.client(line.sender);
            if chatter.shows_typing {
                simulate_typing(client, &self.group, &channel).await;
            }
            let mut message = OutgoingMessage::new(line.text);
            if let Some(original) = previous.filter(|_| line.is_reply) {
                message = if chatter.has_threads {
                    message.in_thread(original)
                } else {
                    message.quote(original)
                };
            }
            previous = send(client, &self.group, &channel, message).await.ok();
            if let (Some(position), Some((bot, emoji))) = (previous, line.reaction) {
                let _ = self
                    .client(bot)
                    .add_reaction(&self.group, &channel, position, emoji)
                    .await;
            }
        }
    }

    /// Answers the mentions and direct chats of one bot.
    async fn reply(&self, client: &Client) {
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut cursor = String::new();
        let mut list = ChannelList::default();
        loop {
            let _ = self.reply_to_mentions(client, &mut cursor, started).await;
            let _ = self.reply_to_directs(client, &mut list).await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Mentions from before `started` belong to an earlier run.
    async fn reply_to_mentions(
        &self,
        client: &Client,
        cursor: &mut String,
        started: Duration,
    ) -> Result<(), RequestError> {
        let page = client.new_mentions(&self.group, cursor, REPLIES_MAX).await?;
        *cursor = page.next;
        for mention in page.mentions.into_iter().rev() {
            let is_new = Duration::from_millis(mention.ts.millis()) >= started;
            if !is_new || !mention.how.user || script::is_bot(mention.sender.as_str()) {
                continue;
            }
            simulate_typing(client, &self.group, &mention.channel).await;
            let mut reply = OutgoingMessage::new(format!("@{} {}", mention.sender, script::reply()))
                .quote(mention.position)
                .mention_users([mention.sender]);
            if let Some(root) = thread_of(client, &self.group, &mention.channel, mention.position).await {
                reply = reply.in_thread(root);
            }
            let _ = send(client, &self.group, &mention.channel, reply).await;
        }
        Ok(())
    }

    /// The read position records which messages are answered, also across restarts.
    async fn reply_to_directs(&self, client: &Client, list: &mut ChannelList) -> Result<(), RequestError> {
        client.refresh_list(list).await?;
        let unread = list
            .rows()
            .filter(|(group, row)| **group != self.group && row.unread > 0);
        let unread: Vec<_> = unread.take(REPLIES_MAX as usize).collect();
        for (group, row) in unread {
            let head = Position {
                epoch: row.epoch,
                seq: row.head,
            };
            client.mark_read_to(group, &row.channel, head).await?;
            simulate_typing(client, group, &row.channel).await;
            let _ = send(client, group, &row.channel, OutgoingMessage::new(script::reply())).await;
        }
        Ok(())
    }
}

/// The root of the thread that a message is in.
async fn thread_of(client: &Client, group: &GroupId, channel: &ChannelId, at: Position) -> Option<Position> {
    let read = client.messages_annotated(group, channel, at.epoch, vec![at.seq]);
    let seq = read.await.ok()?.into_entries().next()?.annotations.thread_root?;
    Some(Position { seq, ..at })
}

async fn simulate_typing(client: &Client, group: &GroupId, channel: &ChannelId) {
    let _ = client.typing(group, channel).await;
    sleep(TYPING_TIME).await;
}

async fn send(
    client: &Client,
    group: &GroupId,
    channel: &ChannelId,
    message: OutgoingMessage,
) -> Result<Position, RequestError> {
    let ack = client.send_message(group, channel, message).await?;
    Ok(Position {
        epoch: ack.epoch,
        seq: ack.seq,
    })
}
