//! Reactions across an upgrade: they need the new cluster version, and their publications do not stall a released client.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use throng_client::{ChannelId, Client, Code, From, GroupId, Position};
use tokio::time::timeout;

use super::PATIENCE;
use super::clients::await_line;
use crate::ctl::Ctl;
use crate::process::{Binary, Running};
use crate::sdk;

const GROUP: &str = "reacting";
const CHANNEL: &str = "hall";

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
    let args = ["chat", "--user", "bob", "--group", GROUP, "--channel", CHANNEL];
    let mut chat = Running::start(&mut Ctl::new(old, cluster).command(&args))?;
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

/// Creates the channel, and sends a message.
async fn post(new: &Binary, cluster: &Path) -> Result<(Client, GroupId, ChannelId, Position)> {
    let (group, channel) = (GroupId::new(GROUP)?, ChannelId::new(CHANNEL)?);
    let ann = sdk::connect(new, cluster, "ann", 0).await?;
    ann.create_group(&group).await?;
    ann.create_channel(&group, &channel).await?;
    let ack = ann.send(&group, &channel, "first draft").await?;
    let (epoch, seq) = (ack.epoch, ack.seq);
    Ok((ann, group, channel, Position { epoch, seq }))
}
