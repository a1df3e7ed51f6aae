//! `throng chat` of a release, which knows no annotations. Into a pipe it prints one numbered line for every entry.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use throng_client::Seq;
use throng_harness::ctl::Ctl;
use throng_harness::process::{Binary, Running};

use super::{Crowd, PATIENCE};

pub struct ReleasedChat {
    chat: Running,
    /// The entry of the next line.
    next: Seq,
    _dir: TempDir,
}

impl ReleasedChat {
    /// Returns when the chat shows the message.
    pub fn start(program: &Path, crowd: &Crowd<'_>) -> Result<Self> {
        // Its copy of `cluster.json` omits the subscribers' edge.
        let file = std::fs::read(crowd.cluster.dir().join("cluster.json"))?;
        let mut file: Value = serde_json::from_slice(&file)?;
        file["edges"] = json!([crowd.edge]);
        let dir = tempfile::tempdir().context("creating a directory")?;
        std::fs::write(dir.path().join("cluster.json"), file.to_string())?;
        let (group, channel) = (crowd.place.group.as_str(), crowd.place.channel.as_str());
        let mut command = Ctl::new(&Binary::new(program), dir.path()).command(&["chat", "--user=released"]);
        let mut this = Self {
            chat: Running::start(command.args(["--group", group, "--channel", channel]))?,
            next: crowd.message.seq,
            _dir: dir,
        };
        this.read(crowd.message.seq, "")?;
        Ok(this)
    }

    /// Expects a line for each further entry up to `last`, whose line must contain `text`.
    pub fn read(&mut self, last: Seq, text: &str) -> Result<()> {
        while self.next <= last {
            let (seq, line) = (self.next, self.chat.wait_for_line("", PATIENCE));
            let line = line.with_context(|| format!("the released chat misses entry {seq}"))?;
            let is_due =
                line.trim_start().starts_with(&format!("{seq} ")) && (seq < last || line.contains(text));
            ensure!(is_due, "the released chat shows `{line}` for entry {seq}");
            self.next = seq.next();
        }
        Ok(())
    }
}
