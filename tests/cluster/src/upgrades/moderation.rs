//! Moderation across an upgrade: bans need the new cluster version, old bans and reports stay, and released clients and receivers work
//! under a pre-send hook.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use throng_client::{BanOptions, Code, GroupId, UserId};
use tokio::net::TcpListener;

use super::{PATIENCE, reactions};
use crate::ctl::Ctl;
use crate::process::{self, Binary, Running};
use crate::sdk;

const GROUP: &str = "moderated";

/// The only text that the hook allows, and its delay: several of an edge's attempts.
const ALLOWED: &str = "worth the wait";
const DELAY: Duration = Duration::from_secs(3);

const REJECTED: &str = "buy cheap watches";
const REASON: &str = "no advertising here";

/// While the cluster version is that of a release, new nodes refuse a ban from a client and from the Server API.
pub async fn refuses_bans(new: &Binary, cluster: &Path) -> Result<()> {
    let (owner, group) = (sdk::connect(new, cluster, "ann", 0).await?, GroupId::new(GROUP)?);
    owner.create_group(&group).await?;
    let asked = owner
        .ban(&group, &UserId::new("eve")?, BanOptions::default())
        .await;
    owner.close().await;
    let is_refused = matches!(&asked, Err(error) if error.code == Some(Code::NotSupported));
    ensure!(
        is_refused,
        "a client's ban is not refused as unsupported: {asked:?}"
    );
    let called = Ctl::new(new, cluster).api("PUT", &format!("groups/{GROUP}/bans/eve"), &json!({}));
    let is_refused = matches!(&called, Err(error) if error.to_string().contains("not_supported"));
    ensure!(
        is_refused,
        "a back end's ban is not refused as unsupported: {called:?}"
    );
    Ok(())
}

/// Reports a message and bans its sender.
pub fn report_and_ban(ctl: &Ctl) -> Result<()> {
    let call = |method, path: &str, body| ctl.api(method, &format!("groups/{GROUP}{path}"), &body);
    call("PUT", "", json!({"creator": "ann"}))?;
    call("PUT", "/channels/hall", Value::Null)?;
    call("POST", "/members", json!({"users": ["eve"]}))?;
    let sent = call(
        "POST",
        "/channels/hall/messages",
        json!({"sender": "eve", "text": REJECTED}),
    )?;
    let sent: Value = serde_json::from_str(&sent)?;
    let place = sent["place"].as_str().context("a message without a place")?;
    call(
        "POST",
        &format!("/channels/hall/messages/{place}/report"),
        json!({"by": "ann"}),
    )?;
    call("PUT", "/bans/eve", json!({})).map(drop)
}

/// The report and the ban of [`report_and_ban`] are listed, and a moderator closes and lifts them.
pub async fn close_and_lift(new: &Binary, cluster: &Path) -> Result<()> {
    let (ann, group) = (sdk::connect(new, cluster, "ann", 0).await?, GroupId::new(GROUP)?);
    let (reports, bans) = (ann.reports(&group, 0).await?, ann.bans(&group, 0).await?);
    let ([report], [ban]) = (&reports[..], &bans[..]) else {
        bail!("one report and one ban should be listed: {reports:?}, {bans:?}");
    };
    ann.close_report(&group, &report.channel, report.position).await?;
    ann.unban(&group, &ban.user).await?;
    let (reports, bans) = (ann.reports(&group, 0).await?, ann.bans(&group, 0).await?);
    ann.close().await;
    ensure!(
        reports.is_empty() && bans.is_empty(),
        "{reports:?} and {bans:?} are left"
    );
    Ok(())
}

/// A release's unchanged example receiver rejects a link in a reaction, and allows a word.
pub async fn receiver_reviews_reactions(
    python: &Path,
    receiver: &Path,
    new: &Binary,
    cluster: &Path,
) -> Result<()> {
    let (ann, group, channel, message) = reactions::post(new, cluster).await?;
    let (ctl, saved) = (Ctl::new(new, cluster), cluster.with_file_name("hook.json"));
    let mut receiver = Running::start(Command::new(python).arg(receiver).arg(&saved).arg("0"))?;
    let url = receiver.wait_for_line("http://", PATIENCE)?;
    let hook = json!({"url": url.trim(), "timeout_ms": 5_000, "on_failure": "reject"});
    std::fs::write(&saved, ctl.api("PUT", "moderation/hooks/released", &hook)?)?;
    let policy = json!({"word_lists": [], "hook": "released"});
    ctl.api("PUT", &format!("groups/{group}/moderation"), &policy)?;
    let link = ann
        .add_reaction(&group, &channel, message, "https://spam.example")
        .await;
    let reason = link.as_ref().err().and_then(|error| error.rejection_reason());
    ensure!(
        reason == Some("New members may not post links."),
        "a link is not rejected: {link:?}"
    );
    ann.add_reaction(&group, &channel, message, "bravo").await?;
    ann.close().await;
    Ok(())
}

/// The released chat shows the reason of a rejection, and completes a send under a slow hook that fails closed.
pub async fn chat_under_hook(old: &Binary, new: &Binary, cluster: &Path) -> Result<()> {
    let (ctl, url) = (Ctl::new(new, cluster), format!("http://{}/", serve().await?));
    let hook = json!({"url": url, "timeout_ms": 5_000, "on_failure": "reject"});
    ctl.api("PUT", "moderation/hooks/slow", &hook)?;
    let group = format!("groups/{GROUP}");
    ctl.api("PUT", &group, &json!({"creator": "ann"}))?;
    ctl.api("PUT", &format!("{group}/channels/hall"), &Value::Null)?;
    ctl.api(
        "PUT",
        &format!("{group}/moderation"),
        &json!({"word_lists": [], "hook": "slow"}),
    )?;
    let send = |text: &str| -> Result<(bool, String)> {
        let typed = cluster.with_file_name("moderated.txt");
        std::fs::write(&typed, format!("{text}\n")).context("writing the input")?;
        let args = ["chat", "--user", "bob", "--group", GROUP, "--channel", "hall"];
        let output = process::output(Ctl::new(old, cluster).command(&args).stdin(File::open(&typed)?))?;
        Ok((
            output.status.success(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        ))
    };
    // The exit code after a refused line differs between the releases.
    let (_, stderr) = send(REJECTED)?;
    ensure!(
        stderr.contains(&format!("why: {REASON}")),
        "the reason is not shown: {stderr}"
    );
    let (is_sent, stderr) = send(ALLOWED)?;
    ensure!(
        is_sent && !stderr.contains("why:"),
        "a send under a slow hook fails: {stderr}"
    );
    let history = ctl.api("GET", &format!("{group}/channels/hall/messages"), &Value::Null)?;
    let counts = [ALLOWED, REJECTED].map(|text| history.matches(text).count());
    ensure!(
        counts == [1, 0],
        "the channel must have only the allowed message: {history}"
    );
    Ok(())
}

/// Starts the hook on loopback. It serves until the runtime ends.
async fn serve() -> Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(review)));
        }
    });
    Ok(address)
}

async fn review(request: Request<Incoming>) -> Result<Response<String>> {
    let call: Value = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())?;
    let answer = if call["data"]["text"] == ALLOWED {
        tokio::time::sleep(DELAY).await;
        json!({"action": "allow"})
    } else {
        json!({"action": "reject", "reason": REASON})
    };
    let response = Response::builder().header("content-type", "application/json");
    Ok(response.body(answer.to_string())?)
}
