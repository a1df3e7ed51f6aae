//! An operator's connection to the core nodes of a running cluster: fills groups with more members than a back end
//! would let in one by one.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde::Deserialize;
use throng_protocol::cluster::{
    self, Answer, GroupRequest, MEMBERS_PAGE_MAX, MetaRequest, PeerId, REQUEST_LANE, Refusal, Reply, Request,
};
use throng_protocol::ids::{AppId, ChannelId, GroupId, NodeId, ShardId, UserId, UserNumber};
use throng_protocol::placement::ClusterMap;
use throng_transport::{ClusterEndpoint, ClusterPool, ClusterTls};

/// How long one node may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a leader is looked for.
const PATIENCE: Duration = Duration::from_secs(30);
/// Numbers from here on are never issued to users.
const FIRST_NUMBER: u64 = 1 << 50;

#[derive(Debug, Deserialize)]
struct File {
    cluster: String,
    tls: PathBuf,
    app_id: String,
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Node {
    /// `core-1`, `edge-1`, …
    id: String,
    addr: SocketAddr,
}

/// An operator of a cluster.
#[derive(Debug)]
pub struct Operator {
    pool: ClusterPool,
    nodes: Vec<(NodeId, SocketAddr)>,
    app: AppId,
}

impl Operator {
    /// Of the cluster in a folder.
    pub fn of(folder: &Path) -> Result<Self> {
        let file = std::fs::read(folder.join("cluster.json")).context("reading cluster.json")?;
        let file: File = serde_json::from_slice(&file)?;
        let [ca, cert, key] = ["ca.pem", "admin.pem", "admin.key"].map(|name| file.tls.join(name));
        let tls = ClusterTls::load(&ca, &cert, &key, &file.cluster)?;
        let endpoint = ClusterEndpoint::bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)), &tls)?;
        let cores = file.nodes.iter().filter_map(|node| {
            let number = node.id.strip_prefix("core-")?.parse().ok()?;
            Some((NodeId(number), node.addr))
        });
        Ok(Self {
            pool: ClusterPool::new(Arc::new(endpoint)),
            nodes: cores.collect(),
            app: AppId::new(&file.app_id)?,
        })
    }

    /// The cluster's shards and their nodes.
    pub async fn map(&self) -> Result<ClusterMap> {
        match self.ask(&Request::Meta(MetaRequest::Map)).await? {
            Reply::Map(map) => Ok(map),
            other => bail!("the reply to a request for the map is {other:?}"),
        }
    }

    /// The message shard of a channel.
    pub async fn shard_of(&self, group: &GroupId, channel: &ChannelId) -> Result<ShardId> {
        let channel = channel.clone();
        match self
            .ask(&GroupRequest::Channel { channel }.of(&self.app, group))
            .await?
        {
            Reply::Channel { info, .. } => Ok(info.shard),
            other => bail!("the reply to a request for a channel is {other:?}"),
        }
    }

    /// Makes so many users members of a group.
    pub async fn fill(&self, group: &GroupId, count: u64) -> Result<()> {
        let batch = u64::from(MEMBERS_PAGE_MAX);
        for first in (0..count).step_by(usize::try_from(batch)?) {
            let members = (first..count.min(first + batch)).map(|number| {
                let name = UserId::new(&format!("member-{number}"))?;
                Ok((name, UserNumber(FIRST_NUMBER + number)))
            });
            let request = GroupRequest::JoinAll {
                members: members.collect::<Result<_>>()?,
            }
            .of(&self.app, group);
            match self.ask(&request).await? {
                Reply::Joined { .. } => {}
                other => bail!("members were let in with {other:?}"),
            }
            if first > 0 && first.is_multiple_of(100_000) {
                eprintln!("{first} members");
            }
        }
        Ok(())
    }

    /// Asks until the leader of the request's shard answers.
    async fn ask(&self, request: &Request) -> Result<Reply> {
        let until = Instant::now() + PATIENCE;
        let mut last = String::new();
        while Instant::now() < until {
            for (id, addr) in &self.nodes {
                match self.ask_node(*id, *addr, request).await {
                    Ok(Ok(reply)) => return Ok(reply),
                    Ok(Err(Refusal::NotLeader { .. })) => {}
                    Ok(Err(refusal)) => bail!("refused: {refusal:?}"),
                    Err(error) => last = error.to_string(),
                }
            }
        }
        bail!("no leader answered: {last}")
    }

    async fn ask_node(&self, id: NodeId, addr: SocketAddr, request: &Request) -> Result<Answer> {
        let lane = self.pool.rpc(PeerId::Core(id), addr, REQUEST_LANE).await?;
        let request = cluster::encode_at(request, lane.version());
        let answer = lane.call(request, ANSWER_TIMEOUT).await?;
        Ok(cluster::decode_at(&answer, lane.version())?)
    }
}
