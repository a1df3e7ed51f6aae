//! The client handle, its basic requests and their results.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, MessageId, Position, Seq, Ts, UserId,
};
use throng_protocol::message::{
    self, Anchor, AnyOperation, CreateChannel, CreateGroup, Direction, Entry, Join, Kick, Leave, Message,
    Mute, Operation, Place, QuerySend, ReadExpansion, UNSENT,
};
use throng_protocol::model::{Change, Mentions};
use throng_protocol::session::client::{CommandOutput, Draft, SyncFrom};
use throng_transport::clock::now_ms;
use tokio::sync::{mpsc, oneshot};

use crate::calls::CallQueue;
use crate::driver::{Command, Control, ExpiringRequest, Shared};
use crate::error::{RequestError, SendError};
use crate::session::Session;
use crate::store::{LocalStore, StoreError};
use crate::subscription::{From, Reader, SubscribeOptions, Subscription};

/// An id for a new message or change.
pub(crate) fn new_id() -> ClientMessageId {
    // The children of a fork inherit the state of the random generator.
    ClientMessageId::new(now_ms(), rand::random::<u32>() ^ std::process::id())
}

/// The acknowledgement of a message: a quorum of replicas has committed it and synced it to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    /// The globally unique message id.
    pub id: MessageId,
    /// The channel's number.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The message's sequence number.
    pub seq: Seq,
    /// The server timestamp.
    pub ts: Ts,
    /// Whether an earlier attempt had already stored the message.
    pub repeat: bool,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
}

/// The acknowledgement of a change to a message: it is committed and applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangeAck {
    /// The position of the change entry, which is the message's new version.
    pub position: Position,
    /// The server timestamp.
    pub ts: Ts,
    /// Whether an earlier attempt had already stored the change.
    pub repeat: bool,
    /// The message's previous version; 0 if it was unchanged. A higher value than the caller knew indicates a
    /// concurrent change.
    pub before: Seq,
}

/// A page of a message's key-value extensions (`expansion`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expansion {
    /// The sequence number of the message's last change; 0 if there is none.
    pub version: Seq,
    /// The key-value pairs, in byte order of the keys.
    pub expansion: Vec<(String, String)>,
    /// Whether another page follows.
    pub more: bool,
}

/// A page of history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The channel's number.
    pub channel: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The sequence number that precedes the page's first entry.
    pub prev: Seq,
    /// The sequence number of the log's newest entry.
    pub head: Seq,
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
    /// The oldest retained entry. Retention has permanently removed all earlier ones.
    pub oldest: Seq,
}

/// The result of a kick, a ban or a mute, which takes effect in each channel as a fence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fenced {
    /// The group version that the change created.
    pub version: u64,
    /// Channels in which the fence is not yet in effect because their shard is unreachable. It takes effect when the
    /// shard is back.
    pub pending: Vec<ChannelId>,
    /// The number of further pending channels that are not listed.
    pub more: u32,
}

impl Fenced {
    /// Whether the fence is in effect in every channel: no further message of the user is stored, and a kicked user
    /// receives nothing stored from now on.
    pub fn is_done(&self) -> bool {
        self.pending.is_empty() && self.more == 0
    }
}

/// An unacknowledged message restored from the local store. The client is already retrying it.
#[derive(Debug)]
pub struct PendingSend {
    /// The destination group.
    pub group: GroupId,
    /// The destination channel.
    pub channel: ChannelId,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
    /// The body and its options.
    pub draft: Draft,
    /// For a reply in a thread: its root.
    pub thread: Option<Position>,
    /// The attached files.
    pub attachments: Vec<crate::Attachment>,
    pub(crate) response: oneshot::Receiver<Result<Ack, SendError>>,
}

impl PendingSend {
    /// Waits for the ack.
    pub async fn ack(self) -> Result<Ack, SendError> {
        self.response
            .await
            .unwrap_or_else(|_| Err(RequestError::closed()))
    }
}

/// A handle to one user's session. Clones share the session, which ends on [`Self::close`] or when the last clone is
/// dropped.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) commands: CallQueue,
    pub(crate) controls: mpsc::Sender<Control>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) session: Session,
    pub(crate) store: Arc<dyn LocalStore>,
    /// The SDK's own handle: the application does not wait for its requests, so their failures are no [`StallReason`](crate::StallReason).
    pub(crate) is_internal: bool,
}

impl Client {
    /// Subscribes to a channel, starting at `from`. A client can have one subscription per channel.
    pub async fn subscribe(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: From,
    ) -> Result<Subscription, RequestError> {
        self.subscribe_with(group, channel, from, SubscribeOptions::default())
            .await
    }

    /// Like [`Self::subscribe`], with options. They also apply after reconnects.
    pub async fn subscribe_with(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: From,
        options: SubscribeOptions,
    ) -> Result<Subscription, RequestError> {
        self.subscribe_as(group, channel, from, Reader::Stream, options)
            .await
    }

    pub(crate) async fn subscribe_as(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: From,
        reader: Reader,
        options: SubscribeOptions,
    ) -> Result<Subscription, RequestError> {
        let (reply, response) = oneshot::channel();
        let command = Command::Subscribe {
            key: (group.clone(), channel.clone()),
            from,
            reader,
            options,
            reply,
        };
        self.command(command, response).await
    }

    /// Reads a page of history before or after a sequence number or timestamp (exclusive). `Before` seq 0 returns the
    /// newest entries. A `limit` of 0 selects the server's default.
    pub async fn history(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Result<Page, RequestError> {
        let read = self.history_annotated(group, channel, anchor, direction, limit);
        Ok(read.await?.page)
    }

    /// Incremental sync: reads the entries after a `Position` or a `Ts`. A `limit` of 0 selects the server's default.
    pub async fn sync(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: impl Into<SyncFrom>,
        limit: u32,
    ) -> Result<Page, RequestError> {
        Ok(self.sync_annotated(group, channel, from, limit).await?.page)
    }

    /// Changes the message at `target`, under a new idempotency key.
    ///
    /// Changes and sends of one channel are stored in call order. Dropping the future does not cancel the change.
    /// Changes are not persisted locally: if the process exits before the ack, the outcome is unknown.
    pub async fn change(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        change: Change,
    ) -> Result<ChangeAck, RequestError> {
        let id = new_id();
        self.change_with_id(group, channel, id, target, change).await
    }

    /// Like [`Self::change`], under the given idempotency key: repeating the same change returns the original ack.
    /// Changes and messages share one key space.
    pub async fn change_with_id(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
        target: Position,
        change: Change,
    ) -> Result<ChangeAck, RequestError> {
        let change = message::Change {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            client_message_id: id,
            first_attempt_ms: 0,
            target,
            change,
        };
        let ack = self.call(change).await?;
        Ok(ChangeAck {
            position: Position {
                epoch: ack.epoch,
                seq: ack.seq,
            },
            ts: ack.ts,
            repeat: ack.repeat,
            before: ack.before,
        })
    }

    /// Edits a message's body. Allowed for its sender, and for members who may edit others' messages.
    pub async fn modify(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        body: impl Into<Bytes>,
    ) -> Result<ChangeAck, RequestError> {
        let change = Change::Modify {
            body: body.into(),
            mentions: None,
        };
        self.change(group, channel, target, change).await
    }

    /// Like [`Client::modify`], and also replaces the mentions. The message appears in the
    /// [`mentions`](Client::mentions) of newly mentioned users, and disappears from those of users who are no longer
    /// mentioned.
    pub async fn modify_mentioning(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        body: impl Into<Bytes>,
        mentions: Mentions,
    ) -> Result<ChangeAck, RequestError> {
        let change = Change::Modify {
            body: body.into(),
            mentions: Some(Box::new(mentions)),
        };
        self.change(group, channel, target, change).await
    }

    /// Recalls a message, leaving a tombstone (a hole) at its position. Allowed for its sender, and for members who may
    /// recall others' messages.
    pub async fn recall(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<ChangeAck, RequestError> {
        self.change(group, channel, target, Change::Recall).await
    }

    /// Deletes a message for all members. Requires the permission `delete_messages`.
    pub async fn delete(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<ChangeAck, RequestError> {
        self.change(group, channel, target, Change::Delete).await
    }

    /// Sets and removes up to 20 of a message's key-value extensions. Allowed for every member. For each key, the last
    /// write in log order wins.
    pub async fn expand(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<ChangeAck, RequestError> {
        self.change(group, channel, target, Change::Expand { set, remove })
            .await
    }

    /// Reads the current state of the messages in `from..=to` (at most 300 entries) that have changed after the entry
    /// `since`.
    ///
    /// A page may be short: continue after its last entry until a page is empty. The range is then current as of the
    /// first page's `head`.
    pub async fn changes(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<Page, RequestError> {
        let read = self.changes_annotated(group, channel, from, to, since);
        Ok(read.await?.page)
    }

    /// Looks up the message or change that this user stored under an idempotency key, within the idempotency window.
    /// Returns `None` if there is none; a send that is still in flight may be stored later.
    pub async fn query_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<Option<Position>, RequestError> {
        let query = QuerySend {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            client_message_id: id,
        };
        match self.call(query).await {
            Ok(ack) => Ok(Some(Position {
                epoch: ack.epoch,
                seq: ack.seq,
            })),
            Err(error) if error.code == Some(Code::SendUnknown) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads the current state of up to 300 messages by ascending sequence number, typically the originals of quotes.
    ///
    /// Positions that no longer hold a message are omitted. If the channel is inaccessible or does not exist, each
    /// position returns a [`Hole::NoPermission`](crate::Hole::NoPermission). A page may be short: continue after its
    /// last entry until a page is empty.
    pub async fn messages(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        epoch: Epoch,
        seqs: Vec<Seq>,
    ) -> Result<Page, RequestError> {
        Ok(self.messages_annotated(group, channel, epoch, seqs).await?.page)
    }

    /// Reads a page of a message's key-value extensions, in byte order after the key `after`. Pass `""` for the first
    /// page.
    pub async fn expansion(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        after: &str,
    ) -> Result<Expansion, RequestError> {
        let read = ReadExpansion {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            target,
            after: after.to_owned(),
        };
        let response = self.call(read).await?;
        Ok(Expansion {
            version: response.version,
            expansion: response.expansion,
            more: response.more,
        })
    }

    /// Like [`Self::expansion`], but reads every page. Keys may include changes after `version`.
    pub async fn whole_expansion(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<Expansion, RequestError> {
        let mut all = self.expansion(group, channel, target, "").await?;
        while all.more
            && let Some((last, _)) = all.expansion.last()
        {
            let page = self.expansion(group, channel, target, last).await?;
            all.more = page.more && !page.expansion.is_empty();
            all.expansion.extend(page.expansion);
        }
        Ok(all)
    }

    /// Removes a user from a group. Requires the permission `kick`. Idempotent until the user rejoins.
    ///
    /// Returns when the kick is in effect in every channel, or after two seconds with the channels that are still
    /// pending. Await it before sending a message that depends on it.
    pub async fn kick(&self, group: &GroupId, user: &UserId) -> Result<Fenced, RequestError> {
        self.kick_with_reason(group, user, "").await
    }

    /// Like [`Self::kick`], with a reason of up to 512 bytes for the app's back end.
    pub async fn kick_with_reason(
        &self,
        group: &GroupId,
        user: &UserId,
        reason: &str,
    ) -> Result<Fenced, RequestError> {
        let kick = Kick {
            request: UNSENT,
            group: group.clone(),
            user: user.clone(),
            reason: reason.to_owned(),
        };
        self.call(kick).await.map(Into::into)
    }

    /// Mutes a user for `duration` from now, by the cluster's clock; the user can still read. Requires the permission
    /// `mute`. Mutes of one user are applied in call order.
    pub async fn mute(
        &self,
        group: &GroupId,
        user: &UserId,
        duration: Duration,
    ) -> Result<Fenced, RequestError> {
        self.mute_with_reason(group, user, duration, "").await
    }

    /// Like [`Self::mute`], with a reason of up to 512 bytes for the app's back end.
    pub async fn mute_with_reason(
        &self,
        group: &GroupId,
        user: &UserId,
        duration: Duration,
        reason: &str,
    ) -> Result<Fenced, RequestError> {
        let mute = Mute {
            request: UNSENT,
            group: group.clone(),
            user: user.clone(),
            until_ms: 0,
            reason: reason.to_owned(),
        };
        let fenced: message::Fenced =
            downcast(self.call_expiring(ExpiringRequest::Mute(mute), duration).await?)?;
        Ok(fenced.into())
    }

    /// Mutes a user until a time in Unix milliseconds, by the cluster's clock. 0 unmutes.
    pub async fn mute_until(
        &self,
        group: &GroupId,
        user: &UserId,
        until_ms: u64,
    ) -> Result<Fenced, RequestError> {
        let mute = Mute {
            request: UNSENT,
            group: group.clone(),
            user: user.clone(),
            until_ms,
            reason: String::new(),
        };
        self.call(mute).await.map(Into::into)
    }

    /// Ends a user's mute. Requires the permission `mute`.
    pub async fn unmute(&self, group: &GroupId, user: &UserId) -> Result<Fenced, RequestError> {
        self.mute_until(group, user, 0).await
    }

    /// Creates a group with the caller as its first member. Idempotent for the creator.
    pub async fn create_group(&self, group: &GroupId) -> Result<(), RequestError> {
        let request = UNSENT;
        let group = group.clone();
        self.call(CreateGroup { request, group }).await.map(drop)
    }

    /// Creates a channel. Idempotent for members of the group.
    pub async fn create_channel(&self, group: &GroupId, channel: &ChannelId) -> Result<(), RequestError> {
        let create = CreateChannel {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
        };
        self.call(create).await.map(drop)
    }

    /// Joins a group. Idempotent.
    pub async fn join(&self, group: &GroupId) -> Result<(), RequestError> {
        let request = UNSENT;
        let group = group.clone();
        self.call(Join { request, group }).await.map(drop)
    }

    /// Leaves a group.
    pub async fn leave(&self, group: &GroupId) -> Result<(), RequestError> {
        let request = UNSENT;
        let group = group.clone();
        self.call(Leave { request, group }).await.map(drop)
    }

    /// Returns the resume vector: the position that the application has consumed, per subscription.
    pub fn positions(&self) -> Vec<Place> {
        self.shared.positions()
    }

    /// Marks a channel as processed up to `position`, even after unsubscribing. [`From::Stored`] resumes there in the
    /// next run. For subscriptions with [manual confirmation](Subscription::confirm_manually).
    pub fn mark_processed(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
    ) -> Result<(), StoreError> {
        let key = (group.clone(), channel.clone());
        if let Some(consumed) = self.shared.consumed.lock().get(&key) {
            consumed.lock().processed = position;
            return Ok(());
        }
        self.store.save_position_at_once(&Place {
            group: key.0,
            channel: key.1,
            position,
            ts: Ts(0),
        })
    }

    /// Takes the unacknowledged messages that an earlier run left in the local store. The first call returns all of
    /// them. They are retried whether or not the application awaits them.
    pub fn take_restored(&self) -> Vec<PendingSend> {
        std::mem::take(&mut self.shared.restored.lock())
    }

    /// Fault injection: aborts the current connection, after which the client reconnects. Returns the number of
    /// requests that were in flight, or `None` without a connection.
    pub async fn drop_connection(&self) -> Option<usize> {
        let (reply, response) = oneshot::channel();
        let _ = self.controls.send(Control::DropConnection(reply)).await;
        response.await.unwrap_or_default()
    }

    /// Fault injection: stops all IO and timers for `duration`, like a frozen process. Returns when the client resumes.
    pub async fn pause_reading(&self, duration: Duration) {
        let (reply, response) = oneshot::channel();
        let _ = self.controls.send(Control::Freeze(duration, reply)).await;
        let _ = response.await;
    }

    /// Closes the session: pending requests fail, subscriptions end and positions are saved. Returns once the edge has
    /// been notified, and the sockets and the local store's file are released.
    pub async fn close(&self) {
        let (reply, response) = oneshot::channel();
        if self.controls.send(Control::Close(reply)).await.is_ok() {
            let _ = response.await;
        }
    }

    /// Sends any request frame, for SDKs that are built on this one. Frames gain fields between releases, so
    /// applications use the typed methods.
    #[doc(hidden)]
    pub async fn call<A: Operation>(&self, operation: A) -> Result<A::Answer, RequestError> {
        downcast(self.call_any(AnyOperation::from(operation)).await?)
    }

    pub(crate) async fn call_any(&self, operation: AnyOperation) -> Result<CommandOutput, RequestError> {
        self.commands.call_any(operation, self.is_internal).await
    }

    pub(crate) async fn call_expiring(
        &self,
        request: ExpiringRequest,
        duration: Duration,
    ) -> Result<CommandOutput, RequestError> {
        let (reply, response) = oneshot::channel();
        self.command(
            Command::Expiring {
                request,
                span: duration,
                reply,
            },
            response,
        )
        .await
    }

    pub(crate) async fn command<T>(
        &self,
        command: Command,
        response: oneshot::Receiver<Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        // Held until the response arrives. If the future is dropped, the guard detaches the call.
        let Some(_slot) = self.commands.enqueue(command) else {
            return Err(RequestError::closed());
        };
        response.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }
}

/// Downcasts a response. The state machine has already checked that its type matches the request.
pub(crate) fn downcast<T: TryFrom<Message>>(output: CommandOutput) -> Result<T, RequestError> {
    let output = plain_message(output).and_then(|output| T::try_from(output).ok());
    output.ok_or_else(RequestError::closed)
}

/// Not generic, so that the library for phones has it once.
#[inline(never)]
fn plain_message(output: CommandOutput) -> Option<Message> {
    match output {
        CommandOutput::Other(Message::AnnotatedPage(page)) => Some(Message::Page(page.frame)),
        CommandOutput::Other(Message::AnnotatedInbox(inbox)) => Some(Message::Inbox(inbox.into())),
        other => other.into_message(),
    }
}

impl std::convert::From<message::Page> for Page {
    fn from(page: message::Page) -> Self {
        Self {
            channel: page.channel,
            epoch: page.epoch,
            prev: page.prev,
            head: page.head,
            entries: page.entries,
            oldest: page.oldest,
        }
    }
}

impl std::convert::From<message::Fenced> for Fenced {
    fn from(fenced: message::Fenced) -> Self {
        Self {
            version: fenced.version,
            pending: fenced.pending,
            more: fenced.more,
        }
    }
}
