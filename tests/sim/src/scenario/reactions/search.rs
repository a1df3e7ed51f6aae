//! Searches among the reactions. None may show removed, targeted or private text, and in the end they must equal a scan of the log.

use std::sync::Arc;

use anyhow::{Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::{Ack, ChannelId, GroupId, OutgoingMessage, Position, SearchHit, SearchQuery, Seq};
use throng_protocol::cluster::AppSettingsUpdate;

use super::{USERS, World};
use crate::history::User;
use crate::requests::{GroupRequests, app_settings};
use crate::scenario::kit::{Env, pick_recent};
use crate::world::CREATOR;

/// The hits of a page: fewer than most words have.
const PAGE: u32 = 10;

const PRIVATE: &str = "staff";

/// The text of a note until it is edited.
const NOTE: &str = "the agenda";

/// Turns search on, and creates a private channel for the creator.
pub(super) async fn set_up(env: &Env, group: &GroupId) -> Result<()> {
    let (of_group, staff) = (GroupRequests::new(group.clone()), ChannelId::new(PRIVATE)?);
    let creator = env.register(&[CREATOR]).await?.remove(0);
    let update = AppSettingsUpdate {
        search: Some(true),
        ..AppSettingsUpdate::default()
    };
    for request in [
        app_settings(&env.app, update),
        of_group.create_channel(staff.clone(), true),
        of_group.set_listed(staff.clone(), creator, true),
    ] {
        env.back_end.insist(&request).await;
    }
    Ok(())
}

impl World {
    /// Sends a note, or a private or targeted message with the same word.
    pub(super) async fn note(&self, random: &mut StdRng) -> Option<()> {
        let (owner, group, channel) = (&self.owner, &self.group, &self.channel);
        if random.random_ratio(1, 5) {
            let staff = ChannelId::new(PRIVATE).ok()?;
            return owner.send(group, &staff, "private agenda").await.ok().map(drop);
        }
        if random.random_ratio(1, 4) {
            let message = OutgoingMessage::new("secret agenda").targets([User(USERS - 1).id()]);
            return owner.send_message(group, channel, message).await.ok().map(drop);
        }
        let Ack { epoch, seq, .. } = owner.send(group, channel, NOTE).await.ok()?;
        self.notes.lock().push(Position { epoch, seq });
        Some(())
    }

    /// Edits or recalls a recent note, and searches at once, before the index can have followed.
    pub(super) async fn withdraw_note(&self, random: &mut StdRng) -> Option<()> {
        let (owner, group, channel) = (&self.owner, &self.group, &self.channel);
        let note = pick_recent(&mut self.notes.lock(), 8, true, random)?;
        match random.random_ratio(1, 2) {
            true => owner.modify(group, channel, note, "the minutes").await.ok()?,
            false => owner.recall(group, channel, note).await.ok()?,
        };
        let reader = Arc::clone(self.devices.lock().choose(random)?);
        (reader.user != CREATOR).then_some(())?;
        let query = SearchQuery::new("agenda");
        let hits = reader.sdk.search(group, &query).await.ok()?.hits;
        let is_current = |hit: &SearchHit| hit.position != note && hit.message.entry.body == NOTE;
        let seen = || format!("after the change of {note:?}: {hits:?}");
        self.check(
            "searches show only current text for all",
            hits.iter().all(is_current),
            seen,
        );
        Some(())
    }

    /// Fails unless the notes, the edited notes, the replies and the files are found as the log has them.
    pub(super) async fn audit_search(&self) -> Result<()> {
        let log = self.scan().await?;
        for word in ["agenda", "minutes", "indeed", "png"] {
            let due = log.values().rev().filter(|one| {
                let (body, files) = (
                    String::from_utf8_lossy(&one.entry.body),
                    &one.annotations.attachments,
                );
                !body.contains("secret")
                    && (body.contains(word) || files.iter().any(|file| file.name.contains(word)))
            });
            let due: Vec<Seq> = due.map(|one| one.entry.seq).collect();
            let hits = self.search(word).await?;
            let found: Vec<Seq> = hits.iter().map(|hit| hit.position.seq).collect();
            ensure!(found == due, "{word} is found in {found:?}, not {due:?}");
            self.tallies.count("search hits", due.len());
        }
        Ok(())
    }

    async fn search(&self, word: &str) -> Result<Vec<SearchHit>> {
        let (mut query, mut hits) = (SearchQuery::new(word), Vec::new());
        (query.limit, query.channels) = (PAGE, vec![self.channel.clone()]);
        loop {
            let page = self.owner.search(&self.group, &query).await?;
            hits.extend(page.hits);
            query.cursor = page.next;
            if query.cursor.is_none() {
                return Ok(hits);
            }
        }
    }
}
