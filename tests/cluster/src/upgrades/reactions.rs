//! Annotations across an upgrade: reactions need the new cluster version, and no publication or reply stalls a released client.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use throng_client::{ChannelId, Client, Code, From, GroupId, OutgoingMessage, Position};
use throng_protocol::limits::{EXPANSION_KEYS_MAX, EXPANSION_KEYS_PER_CHANGE_MAX, REACTIONS_MAX};
use tokio::time::timeout;

use super::PATIENCE;
use super::clients::await_line;
use crate::ctl::Ctl;
use crate::process::{Binary, Running};
use crate::sdk;

const GROUP: &str = "reacting";
const CHANNEL: &str = "hall";

/// With all possible reactions each, they make 300.
const REACTORS: usize = 6;

/// While the cluster version is that of a release, new nodes refuse a reaction.
pub async fn refuses_reactions(new: &Binary, cluster: &Path) -> Result<()> {
    let (ann, group, channel, message) = post(new, cluster).await?;
    let asked = ann.add_reaction(&group, &channel, message, "👍").await;
    ann.close().await;
    let is_refused = matches!(&asked, Err(error) if error.code == Some(Code::NotSupported));
    ensure!(is_refused, "a reaction is not refused as unsupported: {asked:?}");
    Ok(())
}

/// The released chat shows the edit and the recall that follow a publication, to which it is a change of extensions without keys.
pub async fn chat_after_publication(old: &Binary, new: &Binary, cluster: &Path) -> Result<()> {
    let (ann, group, channel, message) = post(new, cluster).await?;
    let mut chat = start_chat(old, cluster, "bob")?;
    await_line(&mut chat, "first draft")?;
    let mut live = ann.subscribe(&group, &channel, From::Head).await?;
    ann.add_reaction(&group, &channel, message, "👍").await?;
    timeout(PATIENCE, live.recv()).await?.context("no publication")?;
    ann.modify(&group, &channel, message, "second draft").await?;
    await_line(&mut chat, "second draft")?;
    let recall = ann.recall(&group, &channel, message).await?;
    ann.close().await;
    // The releases word a recall differently, but all number its line.
    await_line(&mut chat, &format!(" {}  * ann", recall.position.seq))
}

/// A message with 300 keys and 300 reactions is pinned and replied to. Released chats show the reply as a quote, live and from history.
pub async fn chat_after_reply(old: &Binary, new: &Binary, cluster: &Path) -> Result<()> {
    let (ann, group, channel, root) = post(new, cluster).await?;
    let mut live = start_chat(old, cluster, "bob")?;
    await_line(&mut live, "first draft")?;
    let key = |user: usize| (format!("👍/user-{user}"), String::new());
    let keys: Vec<_> = (0..EXPANSION_KEYS_MAX).map(key).collect();
    for set in keys.chunks(EXPANSION_KEYS_PER_CHANGE_MAX).map(<[_]>::to_vec) {
        ann.expand(&group, &channel, root, set, Vec::new()).await?;
    }
    for user in 1..=REACTORS {
        let member = sdk::connect(new, cluster, &format!("user-{user}"), 0).await?;
        member.join(&group).await?;
        for name in (0..REACTIONS_MAX).map(|number| format!("reaction-{number}")) {
            member.add_reaction(&group, &channel, root, &name).await?;
        }
        // The reply is not the author's own, so the server adds a mention.
        if user == REACTORS {
            let reply = OutgoingMessage::new("well received");
            member.reply(&group, &channel, root, reply).await?;
        }
        member.close().await;
    }
    // A pin is published at once, so the chats get all annotations before the next message.
    ann.pin_message(&group, &channel, root).await?;
    let mut late = start_chat(old, cluster, "eve")?;
    // The releases differ in the rest of the line.
    let quote = format!("user-{REACTORS} [to {}", root.seq);
    await_line(&mut live, &quote)?;
    await_line(&mut late, &quote)?;
    let pins = ann.pins(&group, &channel).await?;
    let is_listed = matches!(&pins[..], [pinned] if pinned.annotations.replies.count == 1);
    ensure!(is_listed, "the root is not listed with its reply: {pins:?}");
    ann.send(&group, &channel, "still here").await?;
    ann.close().await;
    await_line(&mut live, "still here")?;
    await_line(&mut late, "still here")
}

fn start_chat(build: &Binary, cluster: &Path, user: &str) -> Result<Running> {
    let args = ["chat", "--user", user, "--group", GROUP, "--channel", CHANNEL];
    Running::start(&mut Ctl::new(build, cluster).command(&args))
}

/// Creates the channel, and sends a message.
pub(super) async fn post(new: &Binary, cluster: &Path) -> Result<(Client, GroupId, ChannelId, Position)> {
    let (group, channel) = (GroupId::new(GROUP)?, ChannelId::new(CHANNEL)?);
    let ann = sdk::connect(new, cluster, "ann", 0).await?;
    ann.create_group(&group).await?;
    ann.create_channel(&group, &channel).await?;
    let ack = ann.send(&group, &channel, "first draft").await?;
    let (epoch, seq) = (ack.epoch, ack.seq);
    Ok((ann, group, channel, Position { epoch, seq }))
}
