//! Many members report the same message concurrently.

use anyhow::{Context, Result, bail};
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use throng_client::Position;
use throng_protocol::message::{Report, ReportReason, UNSENT};

use super::{Group, ModerationArgs, get};
use crate::cluster::Cluster;
use crate::report::Findings;

/// The documented number of reporters that a report lists, each with an event.
const LISTED_MAX: usize = 20;

/// The reporters that are connected at once: more than are listed, so that they race for the last places.
const CONCURRENCY: usize = 64;

/// The most pages of the event stream that are read.
const PAGES_MAX: usize = 1_000;

pub async fn run(args: &ModerationArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Value> {
    let (api, count) = (&cluster.api, args.reporters as usize);
    let factory = cluster.factory(count)?;
    let group = Group::create(cluster, &factory, "reported", 1).await?;
    let ack = group
        .member
        .send(&group.id, &group.channels[0], "buy now")
        .await?;
    let report = Report {
        request: UNSENT,
        group: group.id.clone(),
        channel: group.channels[0].clone(),
        position: Position {
            epoch: ack.epoch,
            seq: ack.seq,
        },
        reason: ReportReason::Spam,
    };
    api.request(Method::PATCH, "settings", json!({"events": true}))
        .await?;
    let (factory, report) = (&factory, &report);
    let reporters = stream::iter(0..count).map(|number| async move {
        let client = factory.client(&format!("reporter-{number}")).await?;
        client.join(&report.group).await?;
        client.call(report.clone()).await.context("reporting")?;
        client.close().await;
        anyhow::Ok(())
    });
    reporters
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    let listed = get(cluster, "groups/reported/reports").await?;
    let (records, recorded) = (
        length(&listed["reports"]),
        length(&listed["reports"][0]["reporters"]),
    );
    let (events, due) = (events(cluster).await?, count.min(LISTED_MAX));
    findings.check(
        [records, recorded, events] == [1, due, due],
        format_args!(
            "reports: {count} reports yield {records} records, {recorded} reporters and {events} events"
        ),
    );
    api.request(Method::PATCH, "settings", json!({"events": false}))
        .await?;
    Ok(json!({"reports": count, "records": records, "reporters": recorded, "events": events}))
}

/// The number of all events `message.reported`.
async fn events(cluster: &Cluster) -> Result<usize> {
    let (mut since, mut events) = ("oldest".to_owned(), 0);
    for _ in 0..PAGES_MAX {
        let page = get(cluster, &format!("events?types=message.reported&since={since}")).await?;
        events += length(&page["events"]);
        if page["has_more"] == false && page["missing"] == 0 {
            return Ok(events);
        }
        since = page["next"].as_str().context("a page has no cursor")?.to_owned();
    }
    bail!("the event stream does not end")
}

fn length(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}
