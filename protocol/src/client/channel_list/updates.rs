//! Routes `ListNews` and `ListRead` to their rows, and creates and removes rows (SPEC §5.10).

use std::collections::BTreeMap;

use super::row::{Known, Need};
use super::{ChannelList, Refresh, Taken, Tombstones, details};
use crate::frames::listing::NewsRow;
use crate::frames::message::{ListNews, ListRead};
use crate::model::ids::{ChannelId, Epoch, GroupId, Seq, UserNumber};

impl ChannelList {
    /// Applies a group's list update for the user with this number. Whatever it leaves out of date is added to `refresh`.
    pub fn apply_news(&mut self, news: &ListNews, user: UserNumber, refresh: &mut Refresh) {
        let Some(rows) = self.groups.get_mut(&news.group) else {
            return refresh.add_all();
        };
        let mut details = details::of(&mut self.details, &news.group);
        for update in &news.rows {
            let channel = &update.channel;
            let epoch = |rows: &BTreeMap<ChannelId, Known>| rows.get(channel).map(|known| known.row.epoch);
            let before = epoch(rows);
            let mut need = place(rows, &mut self.removed, &news.group, update);
            if let Some(details) = &mut details
                && epoch(rows) != before
            {
                // They belonged to a deleted channel.
                details.remove(channel);
            }
            if let Some(known) = rows
                .get_mut(channel)
                .filter(|known| known.row.epoch == update.epoch)
            {
                let mut named = details
                    .as_ref()
                    .map_or(0, |details| details.row_level(channel).named);
                need = match news.personal {
                    true => known.apply_personal(update, &mut named),
                    false => known.apply_base(update, user),
                };
                if let Some(details) = &mut details {
                    details.set_named(channel, named);
                }
            }
            refresh.add(need, &news.group, channel);
        }
        if !refresh.is_general {
            let known = self.news.entry(news.shard).or_default();
            *known = news.index.max(*known);
        }
    }

    /// Applies a read position that one of the user's devices has reported. If that leaves its row out of date, the row is added to
    /// `refresh`.
    pub fn apply_read(&mut self, read: &ListRead, refresh: &mut Refresh) {
        let (group, channel, epoch) = (&read.group, &read.channel, read.read.position.epoch);
        let rows = self.groups.get_mut(group);
        let need = match rows.and_then(|rows| rows.get_mut(channel)) {
            Some(known) if known.row.epoch > epoch => Need::Nothing,
            Some(known) if known.row.epoch == epoch => {
                let details = details::of(&mut self.details, group);
                let mut named = details
                    .as_ref()
                    .map_or(0, |details| details.row_level(channel).named);
                let need = known.apply_read(read, &mut named);
                if let Some(details) = details {
                    details.set_named(channel, named);
                }
                need
            }
            // The update that creates the row may still be on its way, and has no read position.
            _ if read.stored => Need::List,
            _ => Need::Nothing,
        };
        refresh.add(need, group, channel);
    }

    /// [`Self::apply_news`] for a caller that refreshes with [`Self::live_question`].
    pub fn take(&mut self, news: &ListNews, user: UserNumber) -> Taken {
        let mut refresh = Refresh::default();
        self.apply_news(news, user, &mut refresh);
        match (
            refresh.is_general || !refresh.rows.is_empty(),
            refresh.is_due_soon,
        ) {
            (true, _) => Taken::Stale,
            (false, true) => Taken::StaleSoon,
            (false, false) => Taken::Current,
        }
    }

    /// [`Self::apply_read`] for a caller that refreshes with [`Self::live_question`]: a `ListChanged` follows every read.
    pub fn has_read(&mut self, told: &ListRead) {
        self.apply_read(told, &mut Refresh::default());
    }
}

impl Refresh {
    fn add(&mut self, need: Need, group: &GroupId, channel: &ChannelId) {
        match need {
            Need::Nothing => {}
            Need::ListSoon => self.is_due_soon = true,
            Need::Row => self.add_row((group.clone(), channel.clone())),
            Need::List => self.add_all(),
        }
    }
}

/// Creates the row of a new channel, or removes that of a deleted one (rule 1 of LI-5.10-M8).
fn place(
    rows: &mut BTreeMap<ChannelId, Known>,
    removed: &mut Tombstones,
    group: &GroupId,
    update: &NewsRow,
) -> Need {
    let held = rows.get(&update.channel).map(|known| known.row.epoch);
    if held > Some(update.epoch) {
        // An earlier channel of that name.
        return Need::Nothing;
    }
    if update.gone {
        rows.remove(&update.channel);
        removed.add(group, &update.channel, update.epoch);
    } else if held != Some(update.epoch) {
        if update.from > Seq(0) || removed.covers(group, update) {
            // A placeholder waits for the `ListChanged` at the end of the outage.
            return if held == Some(Epoch(0)) {
                Need::Nothing
            } else {
                Need::List
            };
        }
        rows.insert(update.channel.clone(), Known::announced(update));
    }
    Need::Nothing
}
