//! The writes that a message causes in capped groups and in a super group, and the latency of an inbox beside a subscription.

use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::{join_all, try_join_all};
use http::Method;
use serde_json::{Value, json};
use throng_client::{Client, From, GroupId, InboxStart};
use throng_protocol::placement::Plane;
use tokio::time::{Instant, sleep, timeout};

use super::report::{CappedGroup, Latency, Percentiles, Writes};
use super::stage::{BODY, CHANNEL, Stage, WAIT_TIMEOUT, await_entry};

/// The messages of a burst, which are sent at once.
const BURST: u32 = 100;

/// Groups that take turns, so that each message moves an old record to the top of every inbox: the most expensive case.
const ROTATION: usize = 20;

/// Between two samples of latency: longer than a round of references, so that each finds the shard idle.
const LATENCY_PAUSE: Duration = Duration::from_millis(100);

/// Measures a super group of the largest size, and capped groups of all sizes.
pub async fn writes(stage: &Stage, sizes: &[u32], messages: u32) -> Result<(Writes, Vec<CappedGroup>)> {
    let largest = members(stage, sizes.iter().copied().max().unwrap_or(1));
    let sender = stage.factory.client(&largest[0]).await?;
    let group = create(stage, "super", &largest, None, &sender).await?;
    let of_super = count(stage, messages, async {
        for _ in 0..messages {
            sender.send(&group, &stage.channel, BODY).await?;
        }
        Ok(())
    })
    .await?;
    let mut of_capped = Vec::new();
    for &size in sizes {
        eprintln!("writing to capped groups of {size}");
        of_capped.push(capped(stage, size, &sender, messages).await?);
    }
    sender.close().await;
    Ok((of_super, of_capped))
}

async fn capped(stage: &Stage, size: u32, sender: &Client, messages: u32) -> Result<CappedGroup> {
    let (users, mut groups) = (members(stage, size), Vec::new());
    for number in 0..ROTATION.min(messages as usize) {
        groups.push(
            create(
                stage,
                &format!("capped-{size}-{number}"),
                &users,
                Some(size),
                sender,
            )
            .await?,
        );
    }
    // A message is single if every session shard has stored its references before the next is sent.
    let witnesses = users
        .iter()
        .take(stage.shards.of_plane(Plane::Session).count())
        .skip(1);
    let witnesses = try_join_all(witnesses.map(|user| stage.factory.client(user))).await?;
    let send_singly = async |groups: &[GroupId]| {
        let mut inboxes = try_join_all(
            witnesses
                .iter()
                .chain([sender])
                .map(|client| client.inbox(InboxStart::Now)),
        )
        .await?;
        for group in groups.iter().cycle().take(messages as usize) {
            sender.send(group, &stage.channel, BODY).await?;
            try_join_all(inboxes.iter_mut().map(await_entry)).await?;
        }
        Ok(())
    };
    let rotating = count(stage, messages, send_singly(&groups)).await?;
    let single = count(stage, messages, send_singly(&groups[..1])).await?;
    // An SDK client has only one send per channel in flight.
    let sends = users
        .iter()
        .cycle()
        .take(BURST as usize)
        .map(|user| stage.post(&groups[0], user, BODY));
    let burst = count(stage, BURST, async { try_join_all(sends).await.map(drop) }).await?;
    join_all(witnesses.iter().map(Client::close)).await;
    Ok(CappedGroup::new(size, single, rotating, burst))
}

/// The writes per message, from one idle state to the next.
async fn count(stage: &Stage, messages: u32, work: impl Future<Output = Result<()>>) -> Result<Writes> {
    stage.settle().await?;
    let (records, references) = (stage.records_written().await?, stage.references().await?);
    work.await?;
    stage.settle().await?;
    Ok(Writes {
        records_per_message: (stage.records_written().await? - records) / f64::from(messages),
        references_per_message: stage.references().await?.saturating_sub(references) as f64
            / f64::from(messages),
    })
}

/// Names that take the session shards in turns, so that a group needs as many batches as it can.
fn members(stage: &Stage, count: u32) -> Vec<String> {
    let shards: Vec<_> = stage.shards.of_plane(Plane::Session).collect();
    let mut names = (0..u32::MAX).map(|number| format!("member-{number}"));
    let turns = shards.iter().cycle().take(count as usize);
    turns
        .filter_map(|shard| names.find(|name| stage.shards.of_user(name) == Some(*shard)))
        .collect()
}

/// Creates a group with a channel and a first message, whose one-time records are not counted.
async fn create(
    stage: &Stage,
    name: &str,
    users: &[String],
    cap: Option<u32>,
    sender: &Client,
) -> Result<GroupId> {
    let (api, group) = (&stage.cluster.api, GroupId::new(name)?);
    api.call(
        Method::PUT,
        name,
        json!({"creator": users[0], "members_max": cap}),
    )
    .await?;
    api.call(Method::POST, &format!("{name}/members"), json!({"users": users}))
        .await?;
    api.call(Method::PUT, &format!("{name}/channels/{CHANNEL}"), Value::Null)
        .await?;
    sender.send(&group, &stage.channel, BODY).await?;
    Ok(group)
}

/// From the send to two other members: one has an inbox loop, and one a subscription.
pub async fn latency(stage: &Stage, samples: u32) -> Result<Latency> {
    let users = ["sender", "looper", "subscriber"].map(String::from);
    let clients = try_join_all(users.iter().map(|user| stage.factory.client(user))).await?;
    let group = create(stage, "latency", &users, Some(3), &clients[0]).await?;
    let mut inbox = clients[1].inbox(InboxStart::Beginning).await?;
    await_entry(&mut inbox).await?;
    let mut subscription = clients[2].subscribe(&group, &stage.channel, From::Head).await?;
    let (mut of_inbox, mut of_subscription) = (Vec::new(), Vec::new());
    for _ in 0..samples {
        sleep(LATENCY_PAUSE).await;
        let began = Instant::now();
        tokio::try_join!(
            async {
                clients[0]
                    .send(&group, &stage.channel, BODY)
                    .await
                    .context("sending")
            },
            async {
                await_entry(&mut inbox)
                    .await
                    .map(|()| of_inbox.push(began.elapsed()))
            },
            async {
                let delivery = timeout(WAIT_TIMEOUT, subscription.recv()).await.ok().flatten();
                of_subscription.push(began.elapsed());
                delivery.context("a message does not reach a subscription")
            },
        )?;
    }
    let (subscriptions, feeds) = stage.edge_state().await?;
    join_all(clients.iter().map(Client::close)).await;
    Ok(Latency {
        inbox_ms: Percentiles::of(of_inbox),
        subscription_ms: Percentiles::of(of_subscription),
        subscriptions,
        feeds,
    })
}
