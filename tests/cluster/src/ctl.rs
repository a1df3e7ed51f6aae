//! Runs `throng ctl` against a system without blocking, so that several commands can overlap.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::{Child, Command};

use crate::process::Binary;
use crate::system::System;

/// The operator's command line for one system.
#[derive(Debug, Clone)]
pub struct Ctl {
    binary: Binary,
    cluster: PathBuf,
}

impl Ctl {
    /// Does not borrow the system, whose nodes can be killed meanwhile.
    pub fn of(system: &System) -> Self {
        Self::new(system.binary(), system.cluster())
    }

    /// For the `cluster.json` in a directory.
    pub fn new(binary: &Binary, cluster: PathBuf) -> Self {
        Self {
            binary: binary.clone(),
            cluster,
        }
    }

    /// Starts a command with its output piped. Dropping the child kills it.
    pub fn spawn(&self, args: &[&str]) -> Result<Child> {
        let mut command = Command::new(self.binary.path());
        command.arg("ctl").args(args).arg("--cluster").arg(&self.cluster);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
            .kill_on_drop(true)
            .spawn()
            .context("starting `throng ctl`")
    }

    /// The stdout of a command. Any exit code but 0 is an error.
    pub async fn run(&self, args: &[&str]) -> Result<String> {
        let output = self.spawn(args)?.wait_with_output().await?;
        let stdout = String::from_utf8(output.stdout)?;
        ensure!(
            output.status.success(),
            "`throng ctl {}` ended with {}: {stdout}{}",
            args.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(stdout)
    }

    /// Like [`Self::run`], for a command that prints JSON.
    pub async fn json(&self, args: &[&str]) -> Result<Value> {
        serde_json::from_str(&self.run(args).await?).context("parsing the output of `throng ctl`")
    }

    /// Creates a group whose only member is `creator`.
    pub async fn create_group(&self, group: &str, creator: &str) -> Result<()> {
        let body = serde_json::json!({ "creator": creator }).to_string();
        let path = format!("/v1/groups/{group}");
        self.run(&["api", "PUT", &path, &body]).await.map(drop)
    }

    /// Writes a file for `ctl members import`, and returns its path.
    pub fn write_users(&self, users: &[String]) -> Result<String> {
        let path = self.cluster.join("users.csv");
        fs::write(&path, format!("user\n{}\n", users.join("\n"))).context("writing a list of users")?;
        Ok(path.display().to_string())
    }

    /// Imports users, and returns the command's report.
    pub async fn import(&self, group: &str, users: &[String]) -> Result<Value> {
        let file = self.write_users(users)?;
        self.json(&["members", "import", &file, "--group", group, "--json"])
            .await
    }

    /// The sorted names in a group's export, with any duplicates. They must not need escaping.
    pub async fn export(&self, group: &str) -> Result<Vec<String>> {
        let csv = self.run(&["members", "export", "--group", group]).await?;
        let name = |row: &str| Some(row.split('"').nth(1)?.to_owned());
        let names: Option<Vec<String>> = csv.lines().skip(1).map(name).collect();
        let mut names = names.context("a row of the export has no quoted name")?;
        names.sort();
        Ok(names)
    }
}
