//! The subscribers of one quiet channel: clients of this build's SDK, or the observers of a release's `throng replay`.

use std::sync::Arc;

use anyhow::Result;
use serde_json::json;
use throng_client::{ChannelId, Client, From, GroupId, Subscription};
use throng_harness::ctl::Ctl;
use throng_harness::process::{Binary, Running, log_file};
use tokio::task::JoinSet;

use super::Kind;
use super::rig::Rig;
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;

/// The length of the replayed trace, which must outlast the run.
const TRACE_MESSAGES: u32 = 5_000;

/// Dropping it ends the clients.
#[derive(Default)]
pub struct Crowd {
    clients: Vec<(Client, Subscription)>,
    /// The group that each client joins again while the edge is down.
    rejoins: Option<GroupId>,
    requests: JoinSet<()>,
    _replay: Option<Running>,
}

impl Crowd {
    pub async fn current(rig: &Rig, kind: Kind, clients: u32) -> Result<Self> {
        let factory = Arc::new(Factory::of(&rig.ctl.cluster, clients as usize)?);
        let edge = match kind {
            Kind::WebSocket => format!("ws://{}/", rig.web_socket),
            _ => factory.edge()?.to_owned(),
        };
        let (group, channel) = (GroupId::new("town")?, ChannelId::new("hall")?);
        let owner = factory.client("owner").await?;
        owner.create_group(&group).await?;
        owner.create_channel(&group, &channel).await?;
        let clients = run_bounded(clients as usize, |number| {
            let (factory, edge, group, channel) =
                (factory.clone(), edge.clone(), group.clone(), channel.clone());
            async move {
                let client = factory.client_at(&format!("user-{number}"), edge).await?;
                client.join(&group).await?;
                let entries = client.subscribe(&group, &channel, From::Head).await?;
                Ok((client, entries))
            }
        })
        .await?;
        Ok(Self {
            clients,
            rejoins: (kind == Kind::Waiting).then_some(group),
            ..Self::default()
        })
    }

    pub async fn released(rig: &Rig, binary: &Binary, clients: u32) -> Result<Self> {
        // A replay sends at least one message per second, whose fan-out would use up the quota.
        let limit = [
            "limits",
            "set",
            "--scope=app",
            "--kind=message",
            "--rate=1/30s",
            "--burst=1",
        ];
        rig.ctl.run(&limit).await?;
        let trace = rig.ctl.cluster.join("trace.jsonl");
        let line = |n| json!({ "n": n, "ch": "hall", "u": "writer", "len": 100 }).to_string() + "\n";
        std::fs::write(&trace, (0..TRACE_MESSAGES).map(line).collect::<String>())?;
        // A tenth of the observers subscribe only late in the trace.
        let observers = format!("--observers={}", (clients * 10).div_ceil(9));
        let flags = ["replay", &observers, "--rate=1", "--patience=600s"];
        let mut command = Ctl::new(binary, &rig.ctl.cluster).command(&flags);
        command
            .arg(&trace)
            .stderr(log_file(&trace.with_extension("log"))?);
        Ok(Self {
            _replay: Some(Running::start(&mut command)?),
            ..Self::default()
        })
    }

    pub fn edge_stopped(&mut self) {
        let Some(group) = &self.rejoins else { return };
        for (client, _) in &self.clients {
            let (client, group) = (client.clone(), group.clone());
            self.requests
                .spawn(async move { drop(client.join(&group).await) });
        }
    }
}
