//! Handlers for pins, a user's threads and the indexes of a channel. An indexed page is no range of the log, so it bypasses the history cache.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::threads::{ThreadOperation, ThreadUpdate};
use throng_protocol::cluster::{Memberships, NamedChannels, Requester, Rpc, UnreadTally};
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId, Seq};
use throng_protocol::limits::{GROUPS_LISTED_MAX, PAGE_ENTRIES_DEFAULT};
use throng_protocol::message::{Message, PinMessage, ReadIndexed, ReadThreads, Threads, UpdateThread};
use throng_protocol::rpc;

use super::memberships::Detail;
use super::{Requests, Response, done, handlers};
use crate::live::lists::Outage;
use crate::live::page;
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    PinMessage by pin_message,
    ReadIndexed by read_indexed,
    UpdateThread by update_thread,
    ReadThreads by read_threads,
}

impl Requests {
    async fn pin_message(&self, pin: PinMessage) -> Result<Response, Rejection> {
        let position = pin.position;
        let pinned = pin.pinned;
        let operation = rpc!(ThreadOperation::Pin { position, pinned });
        self.call_threads(&pin.group, &pin.channel, operation).await?;
        Ok(done(pin.request))
    }

    async fn read_indexed(&self, read: ReadIndexed) -> Result<Response, Rejection> {
        let operation = rpc!(ThreadOperation::Read {
            index: read.index,
            anchor: read.anchor,
            direction: read.direction,
            limit: match read.limit {
                0 => PAGE_ENTRIES_DEFAULT,
                limit => limit,
            },
        });
        let (channel, mut indexed) = self.call_threads(&read.group, &read.channel, operation).await?;
        // The shard has cut the page to fit a frame, in the order of the index's keys.
        indexed.page.prev = indexed.next;
        Ok(page::full_response(read.request, channel, &indexed.page, self.member.identity.number).into())
    }

    async fn update_thread(&self, request: UpdateThread) -> Result<Response, Rejection> {
        let update = ThreadUpdate {
            root: request.root,
            follow: request.follow,
            // On the cluster wire, the highest seq stands for all replies.
            read: request.read.min(Seq(ThreadUpdate::ALL_READ.0 - 1)),
        };
        let operation = rpc!(ThreadOperation::Update(update));
        let call = self.call(&request.group, &request.channel, |info, grant| {
            operation.clone().of(info, Requester::Member(grant))
        });
        call.await
            .map_err(|error| error.requiring(Feature::FOLLOWED_THREADS))?;
        Ok(done(request.request))
    }

    async fn read_threads(&self, read: ReadThreads) -> Result<Response, Rejection> {
        if read.live {
            // Enable notices before reading, so that no concurrent change is missed.
            self.member.watch.enable_threads();
        }
        let deadline = Deadline::start();
        loop {
            match self.user_threads(&read, deadline).await {
                Ok(threads) => return Ok(Message::from(threads).into()),
                Err(error) => self.retry_if_stale(error, deadline).await?,
            }
        }
    }

    async fn user_threads(&self, read: &ReadThreads, deadline: Deadline) -> Result<Threads, Rejection> {
        let Memberships { groups, more } = if read.only.is_empty() {
            let after = read.after.clone();
            self.memberships(after, Detail::Channels, GROUPS_LISTED_MAX, deadline)
                .await?
        } else {
            let mut named = NamedChannels::new();
            for (group, channel) in read
                .only
                .iter()
                .filter(|(group, _)| Some(group) > read.after.as_ref())
            {
                named.entry(group.clone()).or_default().insert(channel.clone());
            }
            self.named_memberships(&named, false, &mut Outage::new(false), deadline)
                .await?
        };
        let mut tally = UnreadTally::new(&groups);
        tally.add_reads(self.reads_with_settings(&groups, true, deadline).await?);
        tally.add_counts(self.counts(tally.queries(), deadline).await?.channels);
        let app_defaults = &self.context.live.lists.app_defaults;
        let subscriber = read.live.then_some((self.member.key.session, &self.member.watch));
        let app_default = app_defaults.level(&self.member.identity.app, subscriber).await;
        let (threads, next) = tally.threads(app_default, self.core_now_ms());
        let last = groups.last().filter(|_| more).map(|last| last.group.clone());
        Ok(Threads {
            request: read.request,
            threads,
            next: next.or(last),
        })
    }

    async fn call_threads<T: Clone>(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        operation: Rpc<T, ThreadOperation>,
    ) -> Result<(ChannelNumber, T), Rejection> {
        let call = self.call(group, channel, |info, grant| {
            operation.clone().of(info, Requester::Member(grant))
        });
        let (info, reply) = call.await.map_err(|error| error.requiring(Feature::THREADS))?;
        Ok((info.number, reply))
    }
}
