//! The other member of the phone's chat, who writes to it, and compares the server's history with the phone's view and its user's messages.

use std::cell::RefCell;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use throng_client::{ChannelId, Client, Direction, GroupId, Position, Seq};

use super::Report;
use super::app::{CHANNEL, Launch, Line, photo};
use crate::ctl::Ctl;
use crate::sdk;

/// A message that the phone's user has written.
#[derive(Debug)]
pub(super) struct Written {
    pub text: String,
    pub has_photo: bool,
    pub fate: Fate,
    /// The user has retried it after a failure, which changes its place in the order.
    pub is_retried: bool,
}

/// What the SDK has promised for a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Queued,
    Cancelled,
    /// The app was killed during `enqueue`, or cancelled it after an attempt.
    Unknown,
}

pub(super) struct Peer {
    client: Client,
    group: GroupId,
    channel: ChannelId,
    download: PathBuf,
    last: Option<Position>,
}

impl Peer {
    /// Creates the chat, with the phone's user as a member.
    pub async fn join(ctl: &Ctl, launch: &Launch) -> Result<Self> {
        let (group, channel) = (GroupId::new(&launch.group)?, ChannelId::new(CHANNEL)?);
        let client = sdk::connect(&ctl.binary, &ctl.cluster, &format!("peer-of-{}", launch.user), 0).await?;
        client.create_group(&group).await?;
        client.create_channel(&group, &channel).await?;
        let laptop = sdk::connect_with(&ctl.cluster, launch.token.clone(), 0).await?;
        laptop.join(&group).await?;
        Ok(Self {
            client,
            group,
            channel,
            download: launch.home.join("download"),
            last: None,
        })
    }

    /// Sends a message, or edits or recalls the last one.
    pub async fn write(&mut self, turn: usize) -> Result<()> {
        let (client, group, channel, text) =
            (&self.client, &self.group, &self.channel, format!("reply {turn}"));
        match (self.last.take(), turn % 3) {
            (Some(last), 0) => drop(client.modify(group, channel, last, text).await?),
            (Some(last), 1) => drop(client.recall(group, channel, last).await?),
            _ => {
                let ack = client.send(group, channel, text).await?;
                self.last = Some(Position {
                    epoch: ack.epoch,
                    seq: ack.seq,
                });
            }
        }
        Ok(())
    }

    /// All messages in their current state, each with its position and the id of its first file.
    async fn history(&self) -> Result<Vec<(Line, Position, Option<throng_client::FileId>)>> {
        let read = self
            .client
            .history_annotated(&self.group, &self.channel, Seq(0), Direction::After, 300);
        let read = read.await?;
        let (page, mut messages) = (&read.page, Vec::new());
        ensure!(
            page.entries.last().map_or(Seq(0), |last| last.seq) == page.head,
            "the history exceeds a page"
        );
        for entry in page.entries.iter().filter(|entry| entry.target == Seq(0)) {
            let files = read
                .annotations
                .get(entry.seq)
                .map_or(&[][..], |all| &all.attachments);
            let line = Line::Stored {
                seq: entry.seq.0,
                text: String::from_utf8_lossy(&entry.body).into_owned(),
                files: files.len(),
            };
            let position = Position {
                epoch: page.epoch,
                seq: entry.seq,
            };
            messages.push((line, position, files.first().map(|file| file.id)));
        }
        Ok(messages)
    }

    /// Checks that the view is the server's history, followed by nothing but failed messages.
    pub async fn check_view(&self, lines: &[Line]) -> Result<()> {
        let history = Vec::from_iter(self.history().await?.into_iter().map(|(line, ..)| line));
        let failed = lines.strip_prefix(&history[..]);
        let holds = failed.is_some_and(|failed| failed.iter().all(|line| matches!(line, Line::Failed(_))));
        ensure!(holds, "the view is {lines:?}, but the history is {history:?}");
        Ok(())
    }

    /// Checks that every message has met its fate once, with its file, and that the texts are in order.
    pub async fn audit(&self, written: &[Written], lines: &[Line], report: &RefCell<Report>) -> Result<()> {
        let (history, mut previous) = (self.history().await?, Seq(0));
        for message in written {
            let is_it = |line: &Line| matches!(line, Line::Stored { text, .. } if *text == message.text);
            let stored = Vec::from_iter(history.iter().filter(|(line, ..)| is_it(line)));
            let is_failed = lines.contains(&Line::Failed(message.text.clone()));
            let allowed = match message.fate {
                Fate::Queued => 1..=1,
                Fate::Cancelled => 0..=0,
                Fate::Unknown => 0..=1,
            };
            let copies = stored.len() + usize::from(is_failed);
            ensure!(
                allowed.contains(&copies),
                "{message:?} is stored {} times; failed: {is_failed}",
                stored.len()
            );
            let outcome = match (stored.is_empty(), is_failed) {
                (false, _) if message.is_retried => "stored_after_retry",
                (false, _) => "stored",
                (true, true) => "failed",
                (true, false) => "cancelled_or_never_queued",
            };
            report.borrow_mut().count(outcome);
            let Some((_, position, file)) = stored.first() else {
                continue;
            };
            if message.has_photo {
                let file = file.with_context(|| format!("{message:?} has lost its file"))?;
                let download = self.client.download(
                    &self.group,
                    &self.channel,
                    *position,
                    file,
                    &self.download,
                    |_, _| (),
                );
                download.await?;
                ensure!(
                    std::fs::read(&self.download)? == photo(&message.text),
                    "{message:?} has another file"
                );
            } else if message.fate == Fate::Queued && !message.is_retried {
                ensure!(
                    previous < position.seq,
                    "{message:?} has overtaken an earlier text"
                );
                previous = position.seq;
            }
        }
        Ok(())
    }
}
