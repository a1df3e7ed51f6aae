//! The checks. Each records its figures, and fails if it cannot measure them.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use rand::RngExt as _;
use serde_json::{Value, json};
use throng_client::{ChannelId, ClientMessageId, Code, OutgoingMessage, Position, UserId};
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe;

use super::store::{SMALL, get, key_of, put};
use super::{Member, Stage};
use crate::process::{self, Running, log_file, memory_bytes};
use crate::up::{kill, until};
use crate::{PATIENCE, ctl, status};

const MEMORY_RISE_BYTES_MAX: u64 = 20_000_000;
const DELETION_MS_MAX: u64 = 60_000;

/// How long a restored cluster is watched: more than two passes of its deletion task.
const UNCLAIMED_TIME: Duration = Duration::from_secs(25);

/// The channel of [`Stage::ann`] in the Server API.
const HALL: &str = "groups/town/channels/hall";

impl Stage {
    pub(super) async fn transfer(&self) -> Result<()> {
        let bob = Member::connect(&self.ctl, "bob", "town").await?.join().await?;
        let (ann, group, channel) = (&self.ann.sdk, &bob.group, &bob.channel);
        let [source, copy] = ["source", "copy"].map(|name| self.store.dir.join(name));
        let mut bytes = vec![0_u8; if self.quick { 1 << 20 } else { 100 << 20 }];
        rand::rng().fill(&mut bytes[..]);
        fs::write(&source, &bytes)?;
        let mut pids = vec![std::process::id(), self.up.pid()];
        let nodes = ClusterFile::read(&self.ctl.cluster)?.nodes;
        pids.extend(nodes.iter().filter_map(|node| node.pid().ok()));
        let anonymous = |pid: &u32| memory_bytes(*pid, "RssAnon:");
        let before: Vec<u64> = pids.iter().map(anonymous).collect::<Result<_>>()?;
        let mut transfer = Box::pin(async {
            let file = ann.upload(group, channel, &source, "a/b", |_, _| ()).await?;
            let (id, message) = (file.id, OutgoingMessage::new("").attach(file));
            let position = self.ann.send(message).await?;
            let download = bob.sdk.download(group, channel, position, id, &copy, |_, _| ());
            anyhow::Ok(download.await?)
        });
        let (mut client, mut server) = (0_u64, 0_u64);
        let size = loop {
            if let Ok(size) = tokio::time::timeout(Duration::from_millis(10), &mut transfer).await {
                break size?;
            }
            for (place, pid) in pids.iter().enumerate() {
                let peak = if place == 0 { &mut client } else { &mut server };
                *peak = anonymous(pid)?.saturating_sub(before[place]).max(*peak);
            }
        };
        ensure!(fs::read(&copy)? == bytes, "the download differs");
        let limit = self.unless_quick(MEMORY_RISE_BYTES_MAX);
        self.record("transferred_bytes", size, bytes.len() as u64);
        self.record("client_memory_rise_bytes", client, limit);
        self.record("server_memory_rise_bytes", server, limit);
        Ok(())
    }

    /// A sender reads each message's URLs first, so that the only edge has cached them.
    pub(super) async fn access(&self) -> Result<()> {
        let refuse = async |name: &'static str, user: &Member, position: Position| {
            self.record(name, user.urls(position).await?.len() as u64, 0);
            anyhow::Ok(())
        };
        let (ann, eve) = (&self.ann, Member::connect(&self.ctl, "eve", "town").await?);
        let mut kim = Member::connect(&self.ctl, "kim", "town").await?.join().await?;
        let (public, _) = kim.post().await?;
        refuse("non_member_urls", &eve, public).await?;

        let (mut eve, name) = (eve.join().await?, UserId::new("kim")?);
        let targeted = ann.send(ann.compose().await?.targets([name.clone()])).await?;
        ensure!(kim.urls(targeted).await?.len() == 2, "a target gets no URLs");
        refuse("non_target_urls", &eve, targeted).await?;

        let council = "groups/town/channels/council";
        let create = format!("{council}?private=true");
        let admit = format!("{council}/access/members");
        self.api("PUT", &create, json!({})).await?;
        self.api("POST", &admit, json!({"users": ["kim"]})).await?;
        (kim.channel, eve.channel) = (ChannelId::new("council")?, ChannelId::new("council")?);
        refuse("outsider_urls", &eve, kim.post().await?.0).await?;

        kim.channel = ann.channel.clone();
        until(async || Ok(ann.sdk.kick(&ann.group, &name).await?.is_done())).await?;
        refuse("kicked_urls", &kim, public).await
    }

    pub(super) async fn crowd(&self) -> Result<()> {
        let position = self.ann.send(self.ann.compose().await?).await?;
        let cores = ClusterFile::read(&self.ctl.cluster)?.cores_and_edges().0;
        let total = || observe::total(&cores, "throng_core_file_url_requests_total");
        let (before, began) = (total().await?, Instant::now());
        // In waves, because each reader needs a file descriptor.
        for wave in 0..if self.quick { 1 } else { 50 } {
            let mut readers = Vec::new();
            for name in (0..20).map(|number| format!("reader-{wave}-{number}")) {
                readers.push(Member::connect(&self.ctl, &name, "town").await?.join().await?);
            }
            let urls = try_join_all(readers.iter().map(|reader| reader.urls(position))).await?;
            ensure!(urls.iter().all(|urls| urls.len() == 2), "a reader is refused");
            join_all(readers.iter().map(|reader| reader.sdk.close())).await;
        }
        let (requests, minutes) = (total().await? - before, began.elapsed().as_secs() / 60 + 1);
        ensure!(requests > 0, "the metric counts nothing");
        self.record("url_requests", requests, 2 * minutes);
        Ok(())
    }

    pub(super) async fn bad_uploads(&self) -> Result<()> {
        let (url, size) = (self.ann.prepare(1).await?.context("no URL")?, SMALL.len());
        let accepted = |is: bool| self.record("bad_uploads_accepted", u64::from(is), 0);
        accepted(put(&url, size - 1, size - 1).await? != 403);
        accepted(put(&url, size + 1, size + 1).await? != 403);
        accepted(matches!(put(&url, size, size / 2).await, Ok(..300)));
        accepted(self.ann.prepare(1).await?.is_none());
        ensure!(put(&url, size, size).await? == 200, "a right upload is refused");
        ensure!(self.ann.prepare(1).await?.is_none(), "it is not stored");
        accepted(put(&url, size, size).await? != 412);
        Ok(())
    }

    /// Uploads with unsigned headers, which SeaweedFS before 4.21 and MinIO obey unless the URL excludes them.
    pub(super) async fn unsigned_headers(&self) -> Result<()> {
        let source = format!("/files/checks/{}", self.ann.post().await?.1[0]);
        let url = self.ann.prepare(6).await?.context("no URL")?;
        let extract = "x-amz-meta-snowball-auto-extract";
        for headers in [
            &[("x-amz-copy-source", source.as_str())][..],
            &[("x-amz-copy-source", ""), ("x-amz-copy-source", &source)],
            &[(extract, ""), (extract, "true")],
            &[("x-amz-acl", "public-read")],
            &[("x-amz-tagging", "keep=true")],
        ] {
            let mut url = url.clone();
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            url.headers.extend(headers.iter().map(owned));
            let status = put(&url, SMALL.len(), SMALL.len()).await?;
            self.record("unsigned_headers_accepted", u64::from(status != 403), 0);
        }
        Ok(())
    }

    /// One send precedes a leader kill, and another races it.
    pub(super) async fn retried_sends(&self) -> Result<()> {
        let (ann, (start, keys)) = (&self.ann, self.ann.post().await?);
        let messages = [ann.compose().await?, ann.compose().await?];
        let send = |place: usize| ann.send(messages[place].clone().id(ClientMessageId(place as u64 + 1)));
        let (first, leader) = (send(0).await?, self.leader(&keys[0]).await?);
        let (second, ()) = tokio::try_join!(send(1), kill(&self.ctl, leader))?;
        for (place, position) in [first, second].into_iter().enumerate() {
            ensure!(send(place).await? == position, "a retry gets another ack");
            ensure!(ann.urls(position).await?.len() == 2, "a message lacks its files");
            let message = messages[place].clone();
            let again = ann.sdk.send_message(&ann.group, &ann.channel, message);
            let code = again.await.err().and_then(|error| error.code);
            self.record("rebound_files", u64::from(code != Some(Code::TargetUnknown)), 0);
        }
        let end = ann.send(OutgoingMessage::new("end")).await?;
        self.record("doubled_messages", end.seq.0.abs_diff(start.seq.0 + 3), 0);
        Ok(())
    }

    pub(super) async fn deletions(&self) -> Result<()> {
        let (ann, mut removals, mut calls) = (&self.ann, Vec::new(), Vec::new());
        let (recalled, deleted, kept) = (ann.post().await?, ann.post().await?, ann.post().await?);
        removals.extend([(recalled.1, None), (deleted.1, None)]);
        if !self.quick {
            // Each has a user and a group of its name.
            for (name, path, status) in [
                ("a", "groups/a/channels/hall", Some("groups/a/deletion")),
                ("b", "groups/b", Some("groups/b/deletion")),
                ("c", "users/c?messages=true", Some("users/c/erasure")),
                ("d", "groups/d/channels/hall/retention", None),
            ] {
                let sender = Member::connect(&self.ctl, name, name).await?.create().await?;
                removals.push((sender.post().await?.1, status));
                try_join_all((0..10).map(|_| sender.send(OutgoingMessage::new(vec![0_u8; 120_000])))).await?;
                calls.push(match status {
                    Some(_) => ("DELETE", path, Value::Null),
                    None => ("PUT", path, json!({"max_bytes": 1 << 20})),
                });
            }
        }
        let (began, limit) = (Instant::now(), self.unless_quick(DELETION_MS_MAX));
        for (method, path, body) in calls {
            self.api(method, path, body).await?;
        }
        ann.sdk.recall(&ann.group, &ann.channel, recalled.0).await?;
        ann.sdk.delete(&ann.group, &ann.channel, deleted.0).await?;
        self.await_deletion(&removals).await?;
        self.record("deletion_ms", began.elapsed().as_millis() as u64, limit);
        self.record("missing", 2 - self.store.count(&kept.1)?, 0);
        Ok(())
    }

    /// Kills the leaders of these objects, and waits until they are gone and the statuses at these paths are done.
    async fn await_deletion(&self, removals: &[(Vec<String>, Option<&str>)]) -> Result<()> {
        let leaders = try_join_all(removals.iter().map(|(keys, _)| self.leader(&keys[0]))).await?;
        for node in BTreeSet::from_iter(leaders) {
            kill(&self.ctl, node).await?;
        }
        let mut leaked = 0;
        let outcome = until(async || {
            let mut is_done = true;
            leaked = 0;
            for (keys, status) in removals {
                // The status is read first, so that an object which is found next has outlived it.
                if let Some(path) = status {
                    let says_done = self.api("GET", path, Value::Null).await?["done"] == true;
                    let outlived = u64::from(says_done) * self.store.count(keys)?;
                    self.record("done_too_early", outlived, 0);
                    is_done &= says_done;
                }
                leaked += self.store.count(keys)?;
            }
            Ok(is_done && leaked == 0)
        });
        let (outcome, (found, code)) = (outcome.await, self.verify().await?);
        self.record("leaked", leaked, 0);
        for list in ["orphaned", "missing"] {
            self.record(list, found[list].as_array().context("no list")?.len() as u64, 0);
        }
        ensure!(code == Some(0), "`verify` reports {found}");
        outcome
    }

    /// The report and the exit code of `throng ctl files verify`.
    pub(super) async fn verify(&self) -> Result<(Value, Option<i32>)> {
        let args = ["files", "verify", "--json", "--origin=http://localhost:8080"];
        let output = self.ctl.output(&args).await?;
        Ok((ctl::report(&output)?, output.status.code()))
    }

    /// Moves an object behind the cluster's back, and back again.
    pub(super) async fn planted_faults(&self) -> Result<()> {
        let key = &self.ann.post().await?.1[0];
        let stray = &format!("{}-{:016x}", key.rsplit_once('-').context("no id")?.0, 99);
        let (moved, sound) = (json!([1, [key], [stray]]), json!([0, [], []]));
        for (from, to, due) in [(key, stray, moved), (stray, key, sound)] {
            self.store.write(from, &[])?;
            self.store.write(to, SMALL)?;
            let (found, code) = self.verify().await?;
            let seen = json!([code, found["missing"], found["orphaned"]]);
            ensure!(seen == due, "{seen} instead of {due}");
        }
        Ok(())
    }

    /// An object that has outlived its record blocks every `PUT`, so another URL would make the client loop.
    pub(super) async fn orphaned_id(&self) -> Result<()> {
        let key = key_of(&self.ann.prepare(98).await?.context("no URL")?.url);
        self.store.write(&key, &SMALL[1..])?;
        let error = self.ann.prepare(98).await.err().context("it is not refused")?;
        let code = error.downcast::<throng_client::RequestError>()?.code;
        ensure!(code == Some(Code::IdempotencyConflict), "refused with {code:?}");
        self.store.write(&key, &[])
    }

    /// The error of an upload request to the Server API, as text.
    fn refusal(&self, id: u64) -> String {
        let upload = json!({"sender": "ann", "size": 1 << 20, "media_type": "a/b"});
        let outcome = self.ctl.api("PUT", &format!("{HALL}/uploads/{id}"), &upload);
        outcome.err().map(|error| error.to_string()).unwrap_or_default()
    }

    pub(super) async fn rate_limit(&self) -> Result<()> {
        let set = "limits set --scope app --kind upload_bytes --rate 1/h";
        self.ctl.run(&Vec::from_iter(set.split(' '))).await?;
        let refused = until(async || Ok(self.refusal(rand::random()).contains("upload_bytes"))).await;
        self.ctl.run(&["limits", "remove", "--all"]).await?;
        refused
    }

    /// Of two abandoned uploads, the cluster has seen the object of one. The URLs expire before they are deleted.
    pub(super) async fn expiry(&self) -> Result<()> {
        let (ann, size, mut keys) = (&self.ann, SMALL.len(), Vec::new());
        let late = ann.prepare(2).await?.context("no URL")?;
        let download = ann.urls(ann.post().await?.0).await?.pop().context("no URL")?;
        ensure!(get(&download).await? == 200, "a new URL is refused");
        for id in [3, 4] {
            let url = ann.prepare(id).await?.context("no URL")?;
            ensure!(put(&url, size, size).await? == 200, "an upload is refused");
            keys.push(key_of(&url.url));
        }
        ensure!(ann.prepare(3).await?.is_none(), "an upload is not stored");
        self.await_deletion(&[(keys, None)]).await?;
        for status in [put(&late, size, size).await?, get(&download).await?] {
            self.record("expired_urls_accepted", u64::from(status != 403), 0);
        }
        Ok(())
    }

    pub(super) async fn outage(&mut self) -> Result<()> {
        let (ann, (position, keys)) = (&self.ann, self.ann.post().await?);
        self.store.server = None;
        ann.sdk.recall(&ann.group, &ann.channel, position).await?;
        // Only the repeat asks the store.
        let refusals = self.refusal(5) + &self.refusal(5);
        ann.send(OutgoingMessage::new("still here")).await?;
        let problems = self.verify().await?.0["problems"].to_string();
        self.store.start_server().await?;
        ensure!(
            problems.contains("no files were counted"),
            "`verify` reports {problems}"
        );
        ensure!(refusals.contains("unavailable"), "an upload gets `{refusals}`");
        self.await_deletion(&[(keys, None)]).await
    }

    /// Replaces `throng up` by one restored node.
    pub(super) async fn restore(&mut self) -> Result<()> {
        let (ctl, store, (position, keys)) = (&self.ctl, &self.store, self.ann.post().await?);
        let (config, copy) = (ctl.cluster.join("core-1/config.toml"), store.dir.join("backup"));
        status::await_whole(&ctl.binary, &ctl.cluster, PATIENCE)?;
        ctl.run(&["backup", "core-1", &copy.to_string_lossy()]).await?;
        self.up.close(PATIENCE)?;
        fs::remove_dir_all(config.with_file_name("store"))?;
        let mut recover = store.command(Command::new(ctl.binary.path()));
        recover.args(["ctl", "recover", "--others-are-lost", "--config"]);
        process::succeed(recover.arg(&config).arg("--copy").arg(copy))?;
        let mut core = store.command(ctl.binary.node_command("core", &config, 1));
        core.stderr(log_file(&store.dir.join("restored.log"))?);
        let _core = Running::start(core.arg("--supervised"))?;

        let page = format!("{HALL}/messages?limit=1");
        let epoch = &self.api("GET", &page, Value::Null).await?["epoch"];
        let recall = format!("{HALL}/messages/{epoch}-{}/recall", position.seq.0);
        self.api("POST", &recall, json!({})).await?;
        let _ = tokio::time::timeout(UNCLAIMED_TIME, until(async || Ok(store.count(&keys)? < 2))).await;
        self.record("deleted_before_claim", 2 - store.count(&keys)?, 0);
        let warns = async || -> Result<bool> {
            let status = ctl.output(&["status"]).await?;
            Ok(String::from_utf8_lossy(&status.stdout).contains("ctl files claim"))
        };
        until(async || warns().await).await?;
        ctl.run(&["files", "claim"]).await?;
        ensure!(!warns().await?, "the status still asks for the claim");
        let gone = until(async || Ok(store.count(&keys)? == 0)).await;
        self.record("leaked", store.count(&keys)?, 0);
        gone
    }
}
