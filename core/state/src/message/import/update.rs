//! Brings an imported message to a later state of its source, by ordinary changes in the name of the app.
//!
//! It is idempotent, and undoes nothing that has happened since the import: a hole stays one, the later edit wins, and everything but
//! the content is updated only while the log [is importing](TailRecord::is_importing).

use std::collections::BTreeMap;

use throng_protocol::cluster::import::InvalidMessage;
use throng_protocol::ids::{Position, Seq, UserNumber};
use throng_protocol::limits::{EXPANSION_KEYS_MAX, EXPANSION_KEYS_PER_CHANGE_MAX};
use throng_protocol::model::{Change, Hole};

use super::{ImportItem, change_id};
use crate::batch::Batch;
use crate::effect::Effects;
use crate::keys;
use crate::limits::Bounds;
use crate::message::erase::AppDeletion;
use crate::message::{files, pin, publication, target};
use crate::outcome::Outcome;
use crate::record::{
    AnnotationsRecord, ChangeStateRecord, EntryRecord, ExtensionRecord, TailRecord, key_part, read,
    read_present, scan_records,
};
use crate::view::View;

const APP: UserNumber = UserNumber(0);

impl ImportItem<'_> {
    pub(super) fn update(&self, batch: &mut Batch<'_>, bounds: &Bounds, position: Position) -> Outcome<()> {
        let (message, channel, seq) = (self.message, self.log.info.number, position.seq);
        message.check(self.now_ms).map_err(|error| self.invalid(error))?;
        let tail: TailRecord = read_present(batch, &keys::tail(channel))?;
        let state: ChangeStateRecord = read(batch, &keys::change_state(channel, seq))?.unwrap_or_default();
        if (1..tail.oldest.0).contains(&seq.0) || state.hole != Hole::None {
            return Ok(());
        }
        let entry = target::visible_message(batch, self.log, position, APP)
            .map_err(|exit| self.attribute("place", exit))?;
        let app = AppDeletion {
            index: self.index,
            bounds,
            now_ms: self.now_ms,
            key: change_id,
        };
        let change = |batch: &mut Batch<'_>, change| {
            let changed = batch.run(|view, effects| app.change(view, self.log, seq, change, effects));
            changed.map_err(|exit| self.attribute("place", exit))
        };
        match message.hole {
            Hole::None if entry.client_message_id == message.client_message_id => {}
            Hole::None => return Err(self.invalid(InvalidMessage::new("id", "`place` has another message"))),
            Hole::Recalled => return change(batch, Change::Recall),
            _ => return change(batch, Change::Delete),
        }
        let stored_ms = state.annotations.as_ref().map_or(0, |stored| stored.edited_ms);
        let edited_ms = message.edited_ms.unwrap_or(0);
        if edited_ms > stored_ms || (edited_ms == stored_ms && entry.body != message.body) {
            let (body, mentions) = (message.body.clone(), None);
            change(batch, Change::Modify { body, mentions })?;
            batch.run(|view, effects| self.finish_edit(view, seq, effects))?;
        }
        if !tail.is_importing(self.log) {
            return Ok(());
        }
        for extensions in self.extension_changes(batch, seq)? {
            change(batch, extensions)?;
        }
        batch.run(|view, effects| self.add_files(view, seq, entry.sender_number, effects))?;
        batch.run(|view, effects| self.update_annotations(view, seq, effects))
    }

    /// Gives an edit its original time and mentions. Imported mentions are in no index, unlike those of an edit by the app.
    fn finish_edit(&self, view: &dyn View, seq: Seq, effects: &mut Effects) -> Outcome<()> {
        let channel = self.log.info.number;
        let mut state: ChangeStateRecord = read_present(view, &keys::change_state(channel, seq))?;
        let mut annotations = *state.annotations.take().unwrap_or_default();
        annotations.edited_ms = self.message.edited_ms.unwrap_or(0);
        state.annotations = annotations.boxed();
        effects.put(keys::change_state(channel, seq), &state);
        let mut entry: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let is_uncounted = |entry: &EntryRecord| !entry.counts_as_unread() && state.mentions == Seq(0);
        if tail.is_importing(self.log)
            && is_uncounted(&entry)
            && let Some(options) = entry.qualities.as_deref_mut().filter(|options| options.silent)
        {
            let input = self.message.qualities.as_deref();
            options.said.mentions = input.map(|input| input.said.mentions.clone()).unwrap_or_default();
            effects.put(keys::entry(channel, seq), &entry);
        }
        Ok(())
    }

    /// The changes that turn the stored extensions into the message's. Removals come first, which keeps within the limit of keys.
    fn extension_changes(&self, view: &dyn View, seq: Seq) -> Outcome<Vec<Change>> {
        let (from, to) = keys::extensions_after(self.log.info.number, seq, "");
        let mut stored = BTreeMap::new();
        for (key, ExtensionRecord { value, .. }) in scan_records(view, (from, to), EXPANSION_KEYS_MAX)? {
            let name = |key: &[u8]| keys::extension_key(key).map(str::to_owned);
            stored.insert(key_part(&key, name, "key")?, value);
        }
        let mut set = self.message.expansion.clone();
        set.retain(|(key, value)| stored.remove(key).as_ref() != Some(value));
        let remove = Vec::from_iter(stored.into_keys());
        let expand = |set: &[_], remove: &[_]| Change::Expand {
            set: set.to_vec(),
            remove: remove.to_vec(),
        };
        let removals = remove
            .chunks(EXPANSION_KEYS_PER_CHANGE_MAX)
            .map(|keys| expand(&[], keys));
        let writes = set
            .chunks(EXPANSION_KEYS_PER_CHANGE_MAX)
            .map(|pairs| expand(pairs, &[]));
        Ok(removals.chain(writes).collect())
    }

    /// Replaces the files with those of the update, if it has more.
    fn add_files(&self, view: &dyn View, seq: Seq, sender: UserNumber, effects: &mut Effects) -> Outcome<()> {
        let (channel, attachments) = (self.log.info.number, &self.message.attachments);
        let key = keys::change_state(channel, seq);
        let mut state: ChangeStateRecord = read(view, &key)?.unwrap_or_default();
        let stored = &mut state.annotations.get_or_insert_default().attachments;
        if attachments.len() <= stored.len() {
            return Ok(());
        }
        files::release(view, (channel, sender), seq, stored, self.now_ms, effects)?;
        files::bind(view, (channel, APP), attachments, seq, self.now_ms, effects)
            .map_err(|exit| self.attribute("attachments", exit))?;
        stored.clone_from(attachments);
        effects.put(key, &state);
        // The mark makes `update_annotations` publish them.
        let key = keys::annotations(channel, seq);
        let mut live: AnnotationsRecord = read(view, &key)?.unwrap_or_default();
        live.enqueue(channel, seq, self.index, effects);
        effects.put(key, &live);
        Ok(())
    }

    fn update_annotations(&self, view: &dyn View, seq: Seq, effects: &mut Effects) -> Outcome<()> {
        let channel = self.log.info.number;
        let stored: AnnotationsRecord = read(view, &keys::annotations(channel, seq))?.unwrap_or_default();
        let mut live = stored.clone();
        live.import(view, (channel, seq), self.index, self.message, effects)?;
        live.pinned_ms = self.message.pinned_ms.unwrap_or(0);
        match (stored.pinned_ms, live.pinned_ms) {
            (0, 1..) => pin::add_to_index(view, channel, seq, effects)
                .map_err(|exit| self.attribute("pinned_ms", exit))?,
            (1.., 0) => effects.delete(keys::pin(channel, seq)),
            _ => {}
        }
        if live == stored && live.unpublished.is_none() {
            return Ok(());
        }
        publication::append(view, self.index, self.log, (seq, live), self.now_ms, effects)
    }
}
