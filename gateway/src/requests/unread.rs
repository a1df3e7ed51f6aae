//! Handlers for read positions and unread counts.

use throng_protocol::cluster::{
    ChannelInfo, ChannelLocation, ChannelUnread, DeviceRead, GroupRequest, Membership, ReadUpTo as Read,
    UnreadResult, UserRead, UserReads, unread_queries,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupId, Position, Seq};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::message::{
    GroupTotal, MarkRead, Message, ReadTotals, ReadUnread, ReadUpTo, Totals, Unread, UnreadChannel,
};
use throng_protocol::rpc;

use super::counts::accessible_channels;
use super::memberships::Detail;
use super::{Requests, Response, handlers};
use crate::cache::directory::GrantLookup;
use crate::limits::ELECTION_BACKOFF;
use crate::live::lists::{Cause, Outage};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, PageQuery};

handlers! {
    MarkRead by mark_read,
    ReadUnread by read_unread,
    ReadTotals by read_totals,
}

impl Requests {
    pub(super) async fn mark_read(&self, mark: MarkRead) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        let (mut granted, info) = self
            .grant_and_channel(&mark.group, &mark.channel, deadline)
            .await?;
        let head = self
            .check_position(&info, mark.read.position, &mut granted, deadline)
            .await?;
        let identity = &self.member.identity;
        if mark.back && !self.context.directory.is_down(&identity.app, &mark.group) {
            Box::pin(self.refuse_history_read(&mark, deadline)).await?;
        }
        let map = self.context.upstream.await_map(deadline).await?;
        let Some(shard) = map.shard_of(self.session_key()) else {
            let text = "the cluster has no session shards, which store read positions";
            return Err(Rejection::new(Code::Forbidden, text));
        };
        let read = UserRead {
            app: identity.app.clone(),
            user: identity.user.clone(),
            number: identity.number,
            channel: info.number,
            read: mark.read,
            back: mark.back,
            head,
            name: Some((mark.group.clone(), mark.channel.clone())),
        };
        if !mark.back {
            // Best effort: the user's other devices are notified again once the position is stored.
            let device_read = DeviceRead {
                user: identity.number,
                group: mark.group.clone(),
                channel: mark.channel.clone(),
                read: mark.read,
            };
            self.context
                .live
                .presence
                .forward_read(identity, self.member.key.session, device_read);
        }
        let stored = self.context.reads.report(shard.id, read, deadline).await;
        let watch = &self.member.watch;
        if stored.is_err() && watch.is_personal() {
            // The client has already applied the position, but storing it failed, so make the client request the row again.
            watch.request_row(Cause::User, &mark.group, &mark.channel);
        }
        let read = stored?;
        let request = mark.request;
        Ok(Message::from(ReadUpTo { request, read }).into())
    }

    /// Refuses to mark messages as unread if they all precede the user's access, since none of them would count (UN-5.9-M9).
    async fn refuse_history_read(&self, mark: &MarkRead, deadline: Deadline) -> Result<(), Rejection> {
        let named = [(mark.group.clone(), [mark.channel.clone()].into())].into();
        let groups = self
            .named_memberships(&named, false, &mut Outage::new(false), deadline)
            .await?
            .groups;
        let reads = self.reads(&groups, deadline).await?;
        let count = async |since_access: bool| {
            let mut queries = unread_queries(&groups, &reads, None);
            let all_groups = queries.iter_mut().flat_map(|(_, groups)| groups);
            for query in all_groups.flat_map(|group| &mut group.channels) {
                query.position = Some(mark.read.position);
                query.again = true;
                query.all = 0;
                query.since_ms = if since_access { query.since_ms } else { 0 };
            }
            Ok::<_, Rejection>(
                match self
                    .counts(queries, deadline)
                    .await?
                    .channels
                    .into_values()
                    .next()
                {
                    Some(UnreadResult::Unread(unread)) => Some((unread.head, unread.count)),
                    _ => None,
                },
            )
        };
        let current = reads.channels.first().and_then(|channel| channel.read);
        let is_outdated = current.is_some_and(|current| mark.read.generation < current.generation);
        if is_outdated || !is_only_history(count(true).await?, count(false).await?) {
            return Ok(());
        }
        let text = "these messages are from before the user joined or got access, so they cannot be marked as unread";
        Err(Rejection::new(Code::TargetUnknown, text))
    }

    /// Refuses a position that is beyond the log's head, or in another epoch. Returns the head.
    pub(super) async fn check_position(
        &self,
        info: &ChannelInfo,
        position: Position,
        granted: &mut GrantLookup,
        deadline: Deadline,
    ) -> Result<Seq, Rejection> {
        let end = self.page(info, PageQuery::newest(), granted, deadline).await?;
        if position.epoch == end.epoch && position.seq <= end.head {
            return Ok(end.head);
        }
        let text = format!(
            "the log ends at {} of epoch {}: the position is beyond it",
            end.head, end.epoch
        );
        Err(Rejection::new(Code::TargetUnknown, text))
    }

    pub(super) async fn read_unread(&self, read: ReadUnread) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        loop {
            match self.unread(&read, deadline).await {
                Ok(Some(unread)) => return Ok(Message::from(unread).into()),
                // Retry after a pause, by which time an inaccessible or deleted channel should be unlisted, and a new channel's log exist.
                Ok(None) if !deadline.expired() => deadline.wait(ELECTION_BACKOFF).await,
                Ok(None) => return Err(Rejection::unavailable("a channel of the group is being created")),
                Err(error) => self.retry_if_stale(error, deadline).await?,
            }
        }
    }

    /// The unread counts of a page of a group's channels; `None` if a shard did not count one of them.
    async fn unread(&self, read: &ReadUnread, deadline: Deadline) -> Result<Option<Unread>, Rejection> {
        let (membership, more) = self
            .channels_of(&read.group, read.after.clone(), deadline)
            .await?;
        let groups = [membership];
        let reads = self.reads(&groups, deadline).await?;
        let counts = self
            .counts(unread_queries(&groups, &reads, None), deadline)
            .await?;
        let placements = accessible_channels(&groups);
        let to_row = |(index, channel): (usize, &ChannelLocation)| match counts.channels.get(&channel.number)
        {
            Some(UnreadResult::Unread(unread)) => Some(UnreadChannel {
                channel: channel.channel.clone(),
                number: channel.number,
                epoch: unread.epoch,
                head: unread.head,
                oldest: unread.oldest,
                unread: unread.count,
                mentions: unread.mentions,
                read: read_up_to(&reads, index, unread),
            }),
            _ => None,
        };
        let channels: Option<Vec<UnreadChannel>> = placements.enumerate().map(to_row).collect();
        let request = read.request;
        Ok(channels.map(|channels| Unread {
            request,
            channels,
            more,
        }))
    }

    /// A page of a group's channels that the user may access, and whether there are more.
    pub(super) async fn channels_of(
        &self,
        group: &GroupId,
        after: Option<ChannelId>,
        deadline: Deadline,
    ) -> Result<(Membership, bool), Rejection> {
        let identity = &self.member.identity;
        let number = identity.number;
        let request = rpc!(GroupRequest::Membership { number, after }).of(&identity.app, group);
        let mut page = self.call_group(group, &request, deadline).await?;
        match page.groups.pop() {
            Some(membership) => Ok((membership, page.more)),
            None => Err(Rejection::unavailable("the management shard returned no group")),
        }
    }

    pub(super) async fn read_totals(&self, read: ReadTotals) -> Result<Response, Rejection> {
        let deadline = Deadline::start();
        loop {
            match self.totals(&read, deadline).await {
                Ok(totals) => return Ok(Message::from(totals).into()),
                Err(error) => self.retry_if_stale(error, deadline).await?,
            }
        }
    }

    /// The sums of the rows that the user's list shows, by group.
    async fn totals(&self, read: &ReadTotals, deadline: Deadline) -> Result<Totals, Rejection> {
        let page = self
            .memberships(read.after.clone(), Detail::Channels, GROUPS_LISTED_MAX, deadline)
            .await?;
        let reads = self.reads(&page.groups, deadline).await?;
        let counts = self
            .counts(unread_queries(&page.groups, &reads, None), deadline)
            .await?;
        let mut prefs = reads.channels.iter().map(|read| read.kept);
        let total = |membership: Membership| {
            let mut total = GroupTotal {
                group: membership.group,
                unread: 0,
                mentions: 0,
            };
            for channel in membership.open.iter().flat_map(|access| &access.channels) {
                let prefs = prefs.next().unwrap_or_default();
                if let Some(UnreadResult::Unread(unread)) = counts.channels.get(&channel.number)
                    && !unread.is_hidden(prefs)
                {
                    total.unread += unread.count;
                    total.mentions += unread.mentions;
                }
            }
            total
        };
        Ok(Totals {
            request: read.request,
            groups: page.groups.into_iter().map(total).collect(),
            more: page.more,
        })
    }
}

/// The user's read position in the channel at `index` of `reads`, taking a `MarkAllRead` into account.
pub(super) fn read_up_to(reads: &UserReads, index: usize, unread: &ChannelUnread) -> Read {
    let read = reads.channels.get(index).and_then(|read| read.read);
    let last = read.unwrap_or_default();
    let position = match unread.read.0 {
        0 => last.position,
        _ => Position {
            epoch: unread.epoch,
            seq: unread.read,
        },
    };
    Read { position, ..last }
}

/// Compares a channel's head and unread count since the user's access with those of its whole log. The two are read one after the
/// other, so they prove nothing if the log has grown in between.
fn is_only_history(since_access: Option<(Seq, u64)>, full_log: Option<(Seq, u64)>) -> bool {
    matches!((since_access, full_log), (Some((head, 0)), Some((later, 1..))) if head == later)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_between_the_two_counts_is_not_taken_for_history() {
        let at = |head, count| Some((Seq(head), count));
        assert!(is_only_history(at(5, 0), at(5, 1)));
        assert!(!is_only_history(at(5, 0), at(6, 1)));
        assert!(!is_only_history(None, at(5, 1)));
    }
}
