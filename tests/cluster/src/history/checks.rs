//! The checks that import the trace.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::join_all;
use hyper::Method;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use throng_client::{ChannelId, Direction, GroupId, Ts};
use throng_harness::cluster_file::ClusterFile;
use throng_harness::poll;

use super::lines::{AFTER, BEFORE, Lines, Trace, Traced};
use super::{
    CPU_MESSAGES_MIN, CPU_RATIO_MAX, Import, MEMORY_RATIO_MAX, Report, SAMPLE_INTERVAL, SLOWDOWN_MAX, Stage,
    cpu_s,
};
use crate::deployment::eventually;
use crate::relay::{PROVIDER, Relay};
use crate::up::{kill, until};
use crate::{PATIENCE, sdk};

/// The member who gets live messages after the import.
const WITNESS: &str = "witness";

/// The size from which every fault must hit a running import. A smaller one can end between two observations.
const INTERRUPTIBLE_MESSAGES: usize = 50_000;

/// An erasure scans all messages of the cluster.
const ERASURE_PATIENCE: Duration = Duration::from_secs(900);

impl Stage {
    /// Imports the trace into the group `clean`, which already has members with push tokens.
    async fn import_clean(&self, trace: &Trace, copies: u16) -> Result<Import> {
        let (file, count) = (self.dir.join("clean.jsonl"), trace.messages.len());
        trace.write(&file, "clean", count, copies)?;
        let group = json!({"creator": "host"});
        self.call(Method::PUT, "groups/clean", group).await?;
        self.admit(BEFORE).await?;
        self.admit(WITNESS).await?;
        self.import(&file, &["--finish"]).await
    }

    async fn admit(&self, user: &str) -> Result<()> {
        let (phone, users) = (format!("users/{user}/devices/phone"), json!({"users": [user]}));
        let device = json!({"provider": PROVIDER, "token": user});
        self.call(Method::POST, "groups/clean/members", users).await?;
        self.call(Method::PUT, &phone, device).await.map(drop)
    }

    pub(super) async fn clean(&self, trace: &Trace, report: &mut Report) -> Result<()> {
        let import = self.import_clean(trace, 1).await?;
        (report.imported, report.import_s) = (import.imported, import.seconds);
        report.figures.insert("peak_bytes", import.peak_bytes);
        self.admit(AFTER).await?;
        let export = self.export("clean", &["--group=clean"]).await?;
        report.compare(&Lines::read(&self.dir.join("clean.jsonl"))?, &export)?;
        ensure!(import.imported == trace.messages.len() as u64, "miscounted");
        Ok(())
    }

    pub(super) async fn scaled(&self, trace: &Trace, copies: u16, report: &mut Report) -> Result<()> {
        let import = self.import_clean(trace, copies).await?;
        let (stored, count) = (self.stored(trace, "clean").await, trace.messages.len());
        ensure!(stored == count * usize::from(copies), "{stored} are stored");
        let peak = report.figures.get("peak_bytes").filter(|bytes| **bytes > 0.0);
        let memory = import.peak_bytes / *peak.context("the clean import's memory is unknown")?;
        let time = import.seconds / report.import_s;
        report
            .figures
            .extend([("time_ratio", time), ("memory_ratio", memory)]);
        report.limit("time_ratio", time, SLOWDOWN_MAX * f64::from(copies));
        report.limit("memory_ratio", memory, MEMORY_RATIO_MAX);
        Ok(())
    }

    /// Compares the CPU time of the tool with that of the only core node.
    pub(super) async fn cpu(&self, trace: &Trace, report: &mut Report) -> Result<()> {
        let (file, count) = (self.dir.join("cpu.jsonl"), trace.messages.len());
        trace.write(&file, "cpu", count, CPU_MESSAGES_MIN.div_ceil(count).try_into()?)?;
        let node = ClusterFile::read(&self.ctl.cluster)?.nodes[0].pid()?;
        let node_s = || cpu_s(node).context("the node's CPU time is unknown");
        let before = node_s()?;
        let import = self.import(&file, &[]).await?;
        let (tool, node) = (import.cpu_s, node_s()? - before);
        ensure!(tool > 0.0, "the tool's CPU time is unknown");
        let per_message = |seconds: f64| seconds * 1e6 / import.imported as f64;
        report.figures.extend([
            ("tool_cpu_us", per_message(tool)),
            ("node_cpu_us", per_message(node)),
            ("cpu_ratio", tool / node),
        ]);
        report.limit("cpu_ratio", tool / node, CPU_RATIO_MAX);
        Ok(())
    }

    /// Half of the dates are the millisecond before a message, and half up to a day earlier.
    pub(super) async fn timestamps(&self, trace: &Trace, seed: u64) -> Result<()> {
        let client = sdk::connect(&self.ctl.binary, &self.ctl.cluster, AFTER, 0).await?;
        let (group, mut random) = (GroupId::new("clean")?, StdRng::seed_from_u64(seed));
        for turn in 0..100_u64 {
            let near = &trace.messages[random.random_range(0..trace.messages.len())];
            let date = near.at_ms() - 1 - turn % 2 * random.random_range(0..86_400_000_u64);
            let log = trace.messages.iter().filter(|message| message.ch == near.ch);
            let due = (1_u64..).zip(log.map(Traced::at_ms)).find(|at| at.1 > date);
            let (channel, anchor) = (ChannelId::new(&near.ch)?, Ts::end_of_millis(date));
            let page = client
                .history(&group, &channel, anchor, Direction::After, 1)
                .await?;
            let found = page.entries.first().map(|entry| (entry.seq.0, entry.ts.millis()));
            ensure!(found == due, "{channel} has {found:?} after {date}, not {due:?}");
        }
        client.close().await;
        Ok(())
    }

    /// The sum of a group's heads. A channel that does not answer counts as empty.
    async fn stored(&self, trace: &Trace, group: &str) -> usize {
        let path = |channel: &String| format!("groups/{group}/channels/{channel}/messages?limit=1");
        let heads = trace.channels.iter().map(path).map(|path| async move {
            let page = self.api.request(Method::GET, &path, Value::Null).await.ok()?;
            serde_json::from_str::<Value>(&page).ok()?["head"].as_u64()
        });
        join_all(heads).await.into_iter().flatten().sum::<u64>() as usize
    }

    /// Each fault hits the import of a file that is a third longer, so that even a short trace has work left for each.
    pub(super) async fn faults(&self, trace: &Trace, report: &mut Report) -> Result<()> {
        let (file, total, mut hits) = (self.dir.join("faults.jsonl"), trace.messages.len(), 0_u8);
        for (third, shard) in [(1_usize, Some(101_u32)), (2, Some(102)), (3, None)] {
            let (count, goal) = (total * third / 3, total * (4 * third - 3) / 12);
            trace.write(&file, "faults", count, 1)?;
            let observe = async || {
                let stored = self.stored(trace, "faults").await;
                (stored > goal).then_some(stored).context("no progress")
            };
            let progress = poll(3 * PATIENCE, 2 * SAMPLE_INTERVAL, observe);
            let stored = if let Some(shard) = shard {
                let leader = async || self.ctl.leaders().await?.remove(&shard).context("no leader");
                let leader = eventually(leader).await?;
                let fault = async {
                    let stored = progress.await?;
                    kill(&self.ctl, leader).await.map(|()| stored)
                };
                tokio::try_join!(self.import(&file, &[]), fault)?.1
            } else {
                let mut tool = self.ctl.spawn(&["history", "import", &file.to_string_lossy()])?;
                let stored = progress.await?;
                tool.kill().await?;
                stored
            };
            hits += u8::from(stored < count);
        }
        report.figures.insert("interrupted", hits.into());
        self.import(&file, &["--finish"]).await?;
        let again = self.import(&file, &["--finish"]).await?.imported;
        let export = self.export("faults", &["--group=faults"]).await?;
        report.compare(&Lines::read(&file)?, &export)?;
        ensure!(again == 0, "a further run imports {again} messages");
        ensure!(hits == 3 || total < INTERRUPTIBLE_MESSAGES, "a fault missed");
        Ok(())
    }

    pub(super) async fn erasure(&self, trace: &Trace) -> Result<()> {
        let author = &trace.messages[trace.messages.len() / 2].u;
        let (user, status) = (format!("users/{author}"), format!("users/{author}/erasure"));
        self.call(Method::DELETE, &user, Value::Null).await?;
        let is_done = async || {
            let job = self.get(&status).await?;
            (job["done"] == true).then_some(()).context("not done")
        };
        poll(ERASURE_PATIENCE, 20 * SAMPLE_INTERVAL, is_done).await?;
        let export = self.export("erased", &["--group=clean"]).await?;
        let text = String::from_iter(export.messages.into_values().flatten());
        ensure!(!text.contains(&format!("\"{author}\"")), "{author} is named");
        let erased = text.matches(r#""sender":"(erased user)""#).count();
        let sent = trace.messages.iter().filter(|line| line.u == *author).count();
        ensure!(erased == sent, "{erased} of {sent} senders are erased");
        let file = self.dir.join("again.jsonl");
        let member = json!({"type": "member", "group": "clean", "user": author});
        std::fs::write(&file, member.to_string())?;
        self.import(&file, &[]).await?;
        let refusal = self.api.request(Method::GET, &user, Value::Null).await.err();
        ensure!(refusal.is_some(), "an import has restored {author}");
        Ok(())
    }

    /// A live message in each channel shows that all paths work, and that they have passed the imported messages.
    pub(super) async fn side_effects(&self, trace: &Trace, relay: &Relay) -> Result<()> {
        let live =
            json!({"text": "live", "qualities": {"targets": [WITNESS], "mentions": {"users": [WITNESS]}}});
        for channel in &trace.channels {
            let path = format!("groups/clean/channels/{channel}/messages");
            self.call(Method::POST, &path, live.clone()).await?;
            let is_live = |event: &Value| event["channel"] == *channel && event["message"]["text"] == "live";
            until(async || Ok(relay.events().iter().any(is_live)))
                .await
                .context("the webhook")?;
        }
        tokio::time::timeout(PATIENCE, relay.pushed(WITNESS))
            .await
            .context("the push relay")?;
        let (unread, channels) = (format!("users/{WITNESS}/unread"), trace.channels.len() as u64);
        until(async || Ok(self.get(&unread).await?["mentions"].as_u64() >= Some(channels))).await?;
        let events = relay.events();
        let stray = events.iter().find(|event| event["message"]["text"] != "live");
        ensure!(stray.is_none(), "the webhook has received {stray:?}");
        for user in [BEFORE, AFTER] {
            ensure!(!relay.has_pushed(user), "{user} has received a push");
            let unread = self.get(&format!("users/{user}/unread")).await?;
            let is_zero = unread["unread"] == 0 && unread["mentions"] == 0;
            ensure!(is_zero, "{user} has {unread}");
            let list = format!("groups/clean/members/{user}/mentions");
            let complete = async || {
                let page = self.get(&list).await?;
                (page["missing"] == 0).then_some(page).context("a shard is down")
            };
            let page = eventually(complete).await?;
            ensure!(page["mentions"] == json!([]), "{user} has {page}");
        }
        Ok(())
    }
}
