//! Users race for the uses of an invitation while the group's leader is killed, and invalid codes are refused alike.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;
use throng_client::{Client, Code, GroupId, InvitationOptions, MemberQuery};
use tokio::task::JoinSet;

use crate::process::Binary;
use crate::sdk;
use crate::system::{Shape, System};
use crate::up::until;

/// The only management shard.
const SHARD: u32 = 1;

const OWNER: &str = "ann";

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub racers: usize,
    /// At least 2, fewer than the racers, and so few that the winners fit on a page of members.
    pub uses: u32,
    /// The seed of the network.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub joined: usize,
    pub joined_after_kill: usize,
    /// The failed checks.
    pub violations: Vec<String>,
}

impl Report {
    /// Whether all checks passed, and the kill interrupted the race.
    pub fn holds(&self) -> bool {
        self.violations.is_empty() && self.joined_after_kill > 0
    }
}

/// Starts a system, and runs both checks.
pub async fn run(orders: &Orders) -> Result<Report> {
    let dir = orders.dir.join("invitations");
    let mut system = System::start(&orders.binary, &dir, orders.seed, Shape::LONG_LOGS).await?;
    let owner = sdk::connect(&orders.binary, &system.cluster(), OWNER, 0).await?;
    let stranger = sdk::connect(&orders.binary, &system.cluster(), "eve", 1).await?;
    let group = GroupId::new("family")?;
    owner.create_group_with_policy(&group, true).await?;
    let options = InvitationOptions::default().uses_max(orders.uses);
    let code = owner.create_invitation(&group, options).await?.code;

    let mut report = Report::default();
    let raced = race(&mut system, orders, &owner, (&group, &code), &mut report).await;
    let refused = compare_refusals(&owner, &stranger, &group, &code).await;
    for (check, result) in [("race", raced), ("refusals", refused)] {
        report
            .violations
            .extend(result.err().map(|error| format!("{check}: {error:#}")));
    }
    system.finish(report.violations.is_empty())?;
    Ok(report)
}

async fn race(
    system: &mut System,
    orders: &Orders,
    owner: &Client,
    (group, code): (&GroupId, &str),
    report: &mut Report,
) -> Result<()> {
    let (cluster, uses) = (system.cluster(), orders.uses as usize);
    let names = Vec::from_iter((0..orders.racers).map(|number| format!("racer-{number}")));
    let connects = names
        .iter()
        .enumerate()
        .map(|(turn, name)| sdk::connect(&orders.binary, &cluster, name, turn));
    let clients: Vec<Client> = stream::iter(connects).buffered(4).try_collect().await?;
    let leader = system.await_whole()?.leader(SHARD).context("no leader")? as usize;

    // One group commit could decide a simultaneous start. So most racers start at the first reply, as the leader is killed.
    let mut racers = clients
        .iter()
        .enumerate()
        .map(|(racer, client)| accept(racer, client.clone(), group.clone(), code.to_owned()));
    let mut running = JoinSet::from_iter(racers.by_ref().take(uses / 2));
    let first = running.join_next().await.context("no racer")??;
    for racer in racers {
        running.spawn(racer);
    }
    system.kill_core(leader)?;
    let killed = Instant::now();
    let mut expected = BTreeSet::from([OWNER]);
    for outcome in running.join_all().await.into_iter().chain([first]) {
        if let Some((racer, joined)) = outcome? {
            expected.insert(&names[racer]);
            report.joined += 1;
            report.joined_after_kill += usize::from(joined > killed);
        }
    }
    system.start_core(leader)?;
    ensure!(
        report.joined == uses,
        "{} users have joined with {uses} uses",
        report.joined
    );
    let page = owner.members(group, MemberQuery::default().limit(100)).await?;
    let members = BTreeSet::from_iter(page.members.iter().map(|member| member.user.as_str()));
    ensure!(
        members == expected,
        "the members are {members:?} instead of {expected:?}"
    );
    Ok(())
}

/// Returns a winner, and the time of its join. It repeats its request, which must spend no use.
async fn accept(
    racer: usize,
    client: Client,
    group: GroupId,
    code: String,
) -> Result<Option<(usize, Instant)>> {
    match client.accept_invitation(&group, &code).await {
        Err(error) if error.code == Some(Code::Forbidden) => return Ok(None),
        accepted => accepted?,
    }
    let joined = Instant::now();
    client
        .accept_invitation(&group, &code)
        .await
        .context("a winner's retry")?;
    Ok(Some((racer, joined)))
}

/// No refusal reveals why a code is invalid, or whether the group exists.
async fn compare_refusals(owner: &Client, stranger: &Client, group: &GroupId, used_up: &str) -> Result<()> {
    let (other, nowhere) = (GroupId::new("club")?, GroupId::new("nowhere")?);
    owner.create_group_with_policy(&other, true).await?;
    let options = InvitationOptions::default();
    let foreign = owner.create_invitation(&other, options).await?.code;
    stranger
        .preview_invitation(&other, &foreign)
        .await
        .context("a valid code")?;
    let revoked = owner.create_invitation(group, options).await?.code;
    owner.revoke_invitation(group, &revoked).await?;
    let expired = owner
        .create_invitation(group, options.lifetime(Duration::from_secs(1)))
        .await?
        .code;
    let ended = until(async || Ok(owner.invitations(group).await?.is_empty())).await;
    ended.context("an invitation is still listed")?;

    let missing = "0".repeat(foreign.len());
    let mut first = None;
    for (case, group, code) in [
        ("a missing code", group, missing.as_str()),
        ("a malformed code", group, "?"),
        ("an expired code", group, expired.as_str()),
        ("a revoked code", group, revoked.as_str()),
        ("a used-up code", group, used_up),
        ("another group's code", group, foreign.as_str()),
        ("a missing group", &nowhere, foreign.as_str()),
    ] {
        let previewed = stranger.preview_invitation(group, code).await.map(drop);
        for result in [previewed, stranger.accept_invitation(group, code).await] {
            let error = result.err().with_context(|| format!("{case} is accepted"))?;
            let refusal = (error.code, error.text);
            let first = first.get_or_insert_with(|| (Some(Code::Forbidden), refusal.1.clone()));
            ensure!(refusal == *first, "{case} gets {refusal:?} instead of {first:?}");
        }
    }
    Ok(())
}
