//! Two kicks before a management outage: one whose fence was delivered, and one that was only committed.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use throng_client::{Client, ClientConfig, From, GroupId, UserId};
use tokio::time::timeout;

use super::probe::DEADLINE;
use super::{MANAGEMENT_NODES, MESSAGE_NODES, Run, channels};
use crate::{PATIENCE, progress};

/// The results of the kicked members' sends: `acked`, or an error code.
#[derive(Debug, Default, Serialize)]
pub struct Kicks {
    /// After the delivered kick, without management.
    pub delivered: &'static str,
    /// After the undelivered kick, without management. An ack is allowed.
    pub undelivered: &'static str,
    /// The same member, once management has returned.
    pub after_return: &'static str,
    /// An upper bound of the time from the restart of management to the end of that member's subscription.
    pub effective_ms: u64,
}

impl Kicks {
    pub(super) fn holds(&self) -> bool {
        ["not_member", "unavailable"].contains(&self.delivered) && self.after_return == "not_member"
    }
}

pub(super) async fn check(run: &mut Run) -> Result<Kicks> {
    progress(format_args!("kicks before a management outage"));
    let group = GroupId::new("kicks")?;
    let [channel, _] = channels(&group, "hall")?;
    let owner = run.app.connect("moderator", 0).await?;
    owner.create_group(&group).await?;
    owner.create_channel(&group, &channel).await?;
    owner.send(&group, &channel, "welcome").await?;
    let member = async |user, edge| {
        let config = ClientConfig {
            request_deadline: DEADLINE,
            ..run.app.config(user, edge)?
        };
        let client = Client::connect(config).await?;
        client.join(&group).await?;
        client.send(&group, &channel, "hello").await?;
        anyhow::Ok(client)
    };
    // The first one's edge has no feed of the channel, so it keeps the old grant and only the shard's fence can refuse it.
    let (early, late) = (member("early", 0).await?, member("late", 1).await?);
    let mut subscription = late.subscribe(&group, &channel, From::Head).await?;
    let send = async |client: &Client| match client.send(&group, &channel, "again").await {
        Ok(_) => "acked",
        Err(error) => error.code_name(),
    };

    let kick = owner.kick(&group, &UserId::new("early")?).await?;
    ensure!(kick.is_done(), "a kick is pending in a healthy cluster");
    // The two planes are never up together between this commit and the end of the outage.
    run.cluster.kill(MESSAGE_NODES);
    let kick = owner.kick(&group, &UserId::new("late")?).await?;
    ensure!(!kick.is_done(), "a kick is done without message shards");
    run.cluster.kill(MANAGEMENT_NODES);
    run.cluster.start_cores(MESSAGE_NODES)?;
    let sent = owner.send(&group, &channel, "back").await;
    sent.context("sending to nodes that have restarted without management")?;
    let (delivered, undelivered) = tokio::join!(send(&early), send(&late));

    let restarted = Instant::now();
    run.cluster.start_cores(MANAGEMENT_NODES)?;
    let ended = timeout(PATIENCE, async { while subscription.recv().await.is_some() {} }).await;
    ended.context("the kicked member is still subscribed after management has returned")?;
    let effective_ms = restarted.elapsed().as_millis() as u64;
    run.restore(&[]).await?;
    Ok(Kicks {
        delivered,
        undelivered,
        after_return: send(&late).await,
        effective_ms,
    })
}
