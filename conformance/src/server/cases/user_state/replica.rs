//! A client's copy of the channel list, by the rules of SPEC §5.10. It does no IO.
use std::collections::{BTreeMap, BTreeSet};

use crate::prelude::*;
use crate::rows::{Row, Update};

/// A group and a channel.
pub type Key = (String, String);

/// The notification level at which a row counts mentions by name (§5.11).
const LEVEL_NAMED: u64 = 2;

#[derive(Clone, Default)]
pub struct Replica {
    pub version: Vec<u8>,
    /// The last `ListGroup` of each group.
    pub groups: BTreeMap<String, Value>,
    pub rows: BTreeMap<Key, Cached>,
    /// The last applied `ListNews` of each shard since the `version`.
    pub indexes: BTreeMap<u64, u64>,
    pub needs_refresh: bool,
    pub needed_rows: BTreeSet<Key>,
    /// The epochs of removed channels (LI-5.10-M11).
    removed: BTreeMap<Key, u64>,
}

#[derive(Clone, Default)]
pub struct Cached {
    pub row: Row,
    /// The `head` in the row's last `List`.
    listed_head: u64,
    unconfirmed: bool,
    approximate: bool,
    /// The last personal update, and the row's base.
    last_update: Option<(Update, u64)>,
}

/// The request that a frame calls for.
#[derive(Clone, Copy, PartialEq)]
enum Need {
    Nothing,
    Row,
    Refresh,
}

impl Replica {
    /// Applies a `List` with a version, whose unpacked rows are `rows`.
    pub fn apply_list(&mut self, list: &Value, rows: BTreeMap<Key, Row>) {
        let names = |field: &str, name: &str| list.list(field).iter().any(|listed| listed.as_str() == name);
        self.groups.retain(|name, group| match group.bool("capped") {
            true => !list.bool("reset") && !names("removed", name),
            false => !list.bool("others") || names("all", name),
        });
        let mut kept: BTreeSet<String> = self.groups.keys().cloned().collect();
        for group in list.list("groups") {
            if group.bool("whole") {
                kept.remove(group.str("group"));
            }
            self.groups.insert(group.str("group").to_owned(), group.clone());
        }
        let is_complete = !list.bool("more") && !list.bool("partial");
        self.rows.retain(|key, cached| {
            let stays =
                rows.contains_key(key) || (kept.contains(&key.0) && !(is_complete && cached.unconfirmed));
            if !stays {
                self.removed.insert(key.clone(), cached.row.epoch);
            }
            stays
        });
        for (key, row) in rows {
            if row.epoch != 0 || !self.rows.contains_key(&key) {
                self.rows.insert(key, Cached::listed(row, false));
            }
        }
        self.version = list.bytes("version").to_vec();
        self.indexes.clear();
    }

    /// LI-5.10-M27.
    pub fn apply_rows(&mut self, rows: BTreeMap<Key, Row>) {
        for (key, row) in rows {
            if let Some(cached) = self.rows.get_mut(&key) {
                *cached = Cached::listed(row, cached.unconfirmed);
            }
        }
    }

    pub fn apply_changed(&mut self, changed: &Value) {
        self.needs_refresh |= changed.list("channels").is_empty();
        self.needed_rows
            .extend(changed.list("channels").iter().map(key_of));
    }

    pub fn apply_news(&mut self, news: &Value, updates: &[Update], user_number: u64) {
        for update in updates {
            let key = (news.str("group").to_owned(), update.name.clone());
            let need = match self.row_for(&key, update) {
                Ok(cached) if news.bool("personal") => cached.apply_personal(update),
                Ok(cached) => cached.apply_base(update, user_number),
                Err(need) => need,
            };
            self.request(key, need);
        }
        if !self.needs_refresh {
            self.indexes.insert(news.u64("shard"), news.u64("index"));
        }
    }

    pub fn apply_read(&mut self, read: &Value, personal: bool) {
        let (key, epoch) = (key_of(read), read.u64("epoch"));
        let need = match self.rows.get_mut(&key) {
            Some(cached) if cached.row.epoch == epoch => cached.apply_read(read, personal),
            Some(cached) if cached.row.epoch > epoch => Need::Nothing,
            _ if read.bool("stored") => Need::Refresh,
            _ => Need::Nothing,
        };
        self.request(key, need);
    }

    /// The row to which an update applies: LI-5.10-M17, LI-5.10-M11 and rule 1 of LI-5.10-M8.
    fn row_for(&mut self, key: &Key, update: &Update) -> Result<&mut Cached, Need> {
        if !self.groups.contains_key(&key.0) {
            return Err(Need::Refresh);
        }
        let epoch = self.rows.get(key).map(|cached| cached.row.epoch);
        if epoch > Some(update.epoch) {
            return Err(Need::Nothing);
        }
        if update.deleted {
            self.rows.remove(key);
            let removed = self.removed.entry(key.clone()).or_default();
            *removed = update.epoch.max(*removed);
            return Err(Need::Nothing);
        }
        if epoch != Some(update.epoch) {
            if update.from != 0 || self.removed.get(key) >= Some(&update.epoch) {
                return Err(Need::Refresh);
            }
            let row = Row {
                name: update.name.clone(),
                epoch: update.epoch,
                ..Row::default()
            };
            self.rows.insert(key.clone(), Cached::listed(row, true));
        }
        self.rows.get_mut(key).ok_or(Need::Refresh)
    }

    fn request(&mut self, key: Key, need: Need) {
        self.needs_refresh |= need == Need::Refresh;
        self.needed_rows.extend((need == Need::Row).then_some(key));
    }
}

impl Cached {
    fn listed(row: Row, unconfirmed: bool) -> Self {
        Self {
            listed_head: row.head,
            row,
            unconfirmed,
            ..Self::default()
        }
    }

    /// Rules 2 and 3 of LI-5.10-M8.
    fn apply_base(&mut self, update: &Update, user_number: u64) -> Need {
        let Row {
            head,
            mut unread,
            mut mentions,
            ..
        } = self.row;
        if update.from > head {
            return Need::Refresh;
        }
        let read = self.row.read.unwrap_or(0);
        for item in &update.entries {
            match item.removes {
                _ if item.seq <= head.max(read) || item.sender == user_number || item.uncounted => {}
                None => {
                    unread = unread.saturating_add(1);
                    mentions = mentions.saturating_add(item.mention.into());
                }
                Some(message) if unread == 0 || message <= read => {}
                Some(message) if mentions == 0 && message > self.listed_head => unread -= 1,
                Some(_) => return Need::Refresh,
            }
        }
        (self.row.unread, self.row.mentions, self.last_update) = (unread, mentions, None);
        self.advance(update)
    }

    /// LI-5.10-M29.
    fn apply_personal(&mut self, update: &Update) -> Need {
        let head = self.row.head;
        if update.from > head && !update.busy {
            return Need::Row;
        }
        self.approximate |= update.from > head;
        self.count_personal(update, head);
        self.last_update = Some((update.clone(), update.from.max(head)));
        self.advance(update)
    }

    /// Rules 2 to 4 of LI-5.10-M29.
    fn count_personal(&mut self, update: &Update, head: u64) {
        let row = &mut self.row;
        let read = row.read.unwrap_or(0);
        let floor = head.max(read);
        let mut counts = [row.unread, row.mentions, row.level.map_or(0, |part| part.named)].map(i128::from);
        let mut removed_read_run = false;
        for item in update.entries.iter().filter(|item| item.seq > floor) {
            let run = item.sender / 2 + 1;
            let change = if let Some(message) = item.removes {
                self.approximate |= run > 1 && update.from < head;
                removed_read_run |= run > 1 && message <= read;
                if message > read { -i128::from(run) } else { 0 }
            } else {
                self.approximate |= run > 1 && update.from < floor && run < item.seq - update.from;
                i128::from(run.min(item.seq - floor))
            };
            for (count, affected) in counts.iter_mut().zip([true, item.mention, item.sender % 2 == 1]) {
                *count += change * i128::from(affected);
            }
        }
        let [unread, mentions, named] = counts.map(|count| u64::try_from(count).unwrap_or(0));
        self.set_counts(unread, mentions, named);
        self.approximate |= removed_read_run && unread != 0;
    }

    fn set_counts(&mut self, unread: u64, mentions: u64, named: u64) {
        (self.row.unread, self.row.mentions) = (unread, mentions.min(unread));
        if let Some(part) = self.row.level.as_mut().filter(|part| part.level == LEVEL_NAMED) {
            part.named = named.min(self.row.mentions);
        }
    }

    /// The last message and the bounds of the log: rules 3 to 5 of LI-5.10-M8.
    fn advance(&mut self, update: &Update) -> Need {
        let row = &mut self.row;
        if let Some(last) = &mut row.last
            && update.entries.iter().any(|item| item.removes == Some(last.seq))
        {
            (last.gone, last.content) = (true, None);
        }
        if let Some(last) = &update.last {
            let is_same = row.last.as_ref().is_some_and(|shown| shown.seq == last.seq);
            if last.seq > row.head || (is_same && update.head >= row.head) {
                row.last = Some(last.clone());
            }
            row.hidden &= last.seq <= row.head;
        }
        let first_unread = row.read.unwrap_or(0).saturating_add(1);
        let lost_unread = row.unread != 0 && update.oldest > row.oldest.max(first_unread);
        (row.head, row.oldest) = (row.head.max(update.head), row.oldest.max(update.oldest));
        row.last.take_if(|last| last.seq < row.oldest);
        if lost_unread {
            Need::Refresh
        } else {
            self.exactness()
        }
    }

    /// LI-5.10-M33, or else LI-5.10-M9.
    fn apply_read(&mut self, read: &Value, personal: bool) -> Need {
        let (seq, mut generation) = (read.u64("seq"), read.u64("generation"));
        if generation == u64::from(u32::MAX) {
            generation = self.row.generation;
        }
        let order = (generation, seq).cmp(&(self.row.generation, self.row.read.unwrap_or(0)));
        let last_update = self.last_update.clone().filter(|_| personal);
        if order.is_gt() && seq >= last_update.as_ref().map_or(self.row.head, |(_, base)| *base) {
            (self.row.read, self.row.generation, self.approximate) = (Some(seq), generation, false);
            self.set_counts(0, 0, 0);
            if let Some((update, _)) = last_update {
                self.count_personal(&update, seq);
            }
        } else if order.is_ne() && read.bool("stored") {
            return Need::Row;
        }
        self.exactness()
    }

    /// LI-5.10-M30.
    fn exactness(&self) -> Need {
        let busy = self.last_update.as_ref().is_some_and(|(update, _)| update.busy);
        if self.approximate && !busy {
            Need::Row
        } else {
            Need::Nothing
        }
    }
}

fn key_of(named: &Value) -> Key {
    (named.str("group").to_owned(), named.str("channel").to_owned())
}
