//! What the user has read, and what is unread.

use throng_protocol::cluster::ReadUpTo;
use throng_protocol::ids::{ChannelId, GroupId};
use throng_protocol::message::{GroupTotal, MarkRead, ReadTotals, ReadUnread, UNSENT, UnreadChannel};

use crate::client::Client;
use crate::driver::{Command, Noted};
use crate::error::RequestError;

/// What the user has not read of channels of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    /// The channels that the user is in, ascending by the bytes of their names.
    pub channels: Vec<UnreadChannel>,
    /// Whether there are more after the last.
    pub more: bool,
}

/// What the user has not read, by group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Totals {
    /// The groups that the user is in, ascending by the bytes of their names.
    pub groups: Vec<GroupTotal>,
    /// Whether there are more after the last.
    pub more: bool,
}

impl Client {
    /// How many messages the user has not read in each group, exact: up to 100 groups with names after another one, or the first ones. Ask
    /// again with the last name while there are `more`.
    pub async fn unread_groups(&self, after: Option<&GroupId>) -> Result<Totals, RequestError> {
        let (request, after) = (UNSENT, after.cloned());
        let found = self.ask(ReadTotals { request, after }).await?;
        Ok(Totals {
            groups: found.groups,
            more: found.more,
        })
    }

    /// What the user has not read of a group, by channel and exact, whichever device it was read on: up to 100 channels with names after
    /// another one, or the first ones. Ask again with the last name while there are `more`.
    pub async fn unread(&self, group: &GroupId, after: Option<&ChannelId>) -> Result<Unread, RequestError> {
        let read = ReadUnread {
            request: UNSENT,
            group: group.clone(),
            after: after.cloned(),
        };
        let found = self.ask(read).await?;
        Ok(Unread {
            channels: found.channels,
            more: found.more,
        })
    }

    /// Takes note that the user has read a channel up to a place, and returns at once. The cluster hears of it every 5 s at most, of the last
    /// place alone; what it has not answered is told again, also after it was away. `read` has the generation that [`Self::unread`] or the
    /// list has told last. If another device has marked messages as unread since, only what is read after that counts.
    pub fn has_read(&self, group: &GroupId, channel: &ChannelId, read: ReadUpTo) {
        self.note(group, channel, |noted| noted.read(read));
    }

    /// The same, told at once: for when the user leaves the channel or hides the window.
    pub fn has_left(&self, group: &GroupId, channel: &ChannelId, read: ReadUpTo) {
        self.note(group, channel, |noted| {
            noted.read(read);
            noted.left = true;
        });
    }

    /// [`Self::has_read`] for SDKs in other languages, whose applications pass no generation: that of `read` is only a lower bound.
    #[doc(hidden)]
    pub fn has_read_in_any_generation(&self, group: &GroupId, channel: &ChannelId, read: ReadUpTo) {
        let listed = self.shared.removals.generation(&(group.clone(), channel.clone()));
        let generation = read.generation.max(listed);
        self.note(group, channel, |noted| {
            noted.read(ReadUpTo { generation, ..read });
            noted.any_generation = true;
        });
    }

    fn note(&self, group: &GroupId, channel: &ChannelId, call: impl FnOnce(&mut Noted)) {
        let key = (group.clone(), channel.clone());
        call(self.shared.read.lock().entry(key).or_default());
        // Only wakes the driver: when it is awake already, it looks by itself.
        self.commands.leave(Command::Report);
    }

    /// Says up to where the user has read a channel, for all devices, and waits for the answer. Returns what holds: of two places the later one, and that of
    /// another device if messages were marked as unread there since. `read` has the generation that [`Self::unread`] or this has told last.
    pub async fn mark_read(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        read: ReadUpTo,
    ) -> Result<ReadUpTo, RequestError> {
        self.report(group, channel, read, false).await
    }

    /// Marks what comes after a place as unread again, for all devices. `read` has the generation that [`Self::unread`], the list or this has
    /// told last. Returns what holds: if another device has marked messages since, that stays, and a call with the generation returned marks
    /// this place.
    pub async fn mark_unread(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        read: ReadUpTo,
    ) -> Result<ReadUpTo, RequestError> {
        self.note(group, channel, |noted| noted.mark_unread(read.generation));
        self.report(group, channel, read, true).await
    }

    async fn report(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        read: ReadUpTo,
        back: bool,
    ) -> Result<ReadUpTo, RequestError> {
        let mark = MarkRead {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            read,
            back,
        };
        Ok(self.ask(mark).await?.read)
    }
}
