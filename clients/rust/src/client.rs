//! The handle applications hold.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, MessageId, Position, Seq, Ts, UserId,
};
use throng_protocol::message::{
    self, Anchor, Ask, Asked, Changes, CreateChannel, CreateGroup, Direction, Entry, History, Join, Kick,
    Leave, Message, Mute, Place, QuerySend, ReadExpansion, ReadMessages, UNSENT,
};
use throng_protocol::model::{Change, Mentions};
use throng_protocol::session::client::{Answer, Draft, SyncFrom};
use throng_transport::clock::now_ms;
use tokio::sync::{mpsc, oneshot};

use crate::driver::{Command, Control, Shared};
use crate::error::{RequestError, SendError};
use crate::inbox::Inbox;
use crate::session::Session;
use crate::store::{LocalStore, StoreError};
use crate::subscription::{From, Reader, Subscription};

/// An id for a new message or change.
pub(crate) fn new_id() -> ClientMessageId {
    // The children of a fork inherit the state of the random generator.
    ClientMessageId::new(now_ms(), rand::random::<u32>() ^ std::process::id())
}

/// A message is stored: committed by a quorum and on disk there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    /// The message's unique value.
    pub id: MessageId,
    /// The channel.
    pub channel: ChannelNumber,
    /// The log's incarnation.
    pub epoch: Epoch,
    /// The message's position.
    pub seq: Seq,
    /// Its time stamp.
    pub ts: Ts,
    /// Whether an earlier attempt had stored it.
    pub repeat: bool,
    /// The key it was sent under.
    pub client_message_id: ClientMessageId,
}

/// A change is stored, and made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Changed {
    /// The position of the change: the version that the message has by it.
    pub position: Position,
    /// Its time stamp.
    pub ts: Ts,
    /// Whether an earlier attempt had stored it.
    pub repeat: bool,
    /// The last change of the message before this one; 0 for none. Somebody else has changed the message in
    /// between if it is above what the caller knew.
    pub before: Seq,
}

/// Keys of a message's expansion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expansion {
    /// The last change of the message; 0 for none.
    pub version: Seq,
    /// Keys and their values, ascending by the keys' bytes.
    pub expansion: Vec<(String, String)>,
    /// Whether there are more after the last.
    pub more: bool,
}

/// A page of history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The channel.
    pub channel: ChannelNumber,
    /// The log's incarnation.
    pub epoch: Epoch,
    /// The entry before the first of the page.
    pub prev: Seq,
    /// The last entry of the log.
    pub head: Seq,
    /// The entries, ascending.
    pub entries: Vec<Entry>,
    /// The oldest entry that the log keeps: those before it are gone by retention, for good.
    pub oldest: Seq,
}

/// A right was taken away: by a kick or a mute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fenced {
    /// The version of the group that the change made.
    pub version: u64,
    /// Channels in which it does not hold yet, because their shard could not be reached; it will as
    /// soon as it can.
    pub pending: Vec<ChannelId>,
    /// Further such channels that are not named.
    pub more: u32,
}

impl Fenced {
    /// Whether it holds in every channel: no message of the user is stored any more, and after a kick
    /// nothing that is stored from now on reaches the user.
    pub fn is_done(&self) -> bool {
        self.pending.is_empty() && self.more == 0
    }
}

/// A send that an earlier run left without an answer; it is being repeated.
#[derive(Debug)]
pub struct PendingSend {
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The message's key.
    pub client_message_id: ClientMessageId,
    /// The message.
    pub draft: Draft,
    pub(crate) answer: oneshot::Receiver<Result<Ack, SendError>>,
}

impl PendingSend {
    /// Waits for the answer.
    pub async fn answer(self) -> Result<Ack, SendError> {
        self.answer.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }
}

/// One user's session. Clones share it; it closes when [`Self::close`] is called or the last clone
/// is dropped.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) commands: Inbox,
    pub(crate) controls: mpsc::Sender<Control>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) session: Session,
    pub(crate) store: Arc<dyn LocalStore>,
    /// The SDK's own handle: the application does not wait for its requests, so their failures are no [`Trouble`](crate::Trouble).
    pub(crate) is_internal: bool,
}

impl Client {
    /// Delivers a channel from a position on. One subscription per channel and client.
    pub async fn subscribe(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: From,
    ) -> Result<Subscription, RequestError> {
        self.begin(group, channel, from, Reader::Stream).await
    }

    pub(crate) async fn begin(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: From,
        reader: Reader,
    ) -> Result<Subscription, RequestError> {
        let (reply, answer) = oneshot::channel();
        let command = Command::Subscribe {
            key: (group.clone(), channel.clone()),
            from,
            reader,
            reply,
        };
        self.command(command, answer).await
    }

    /// A page of the log from an entry or a time stamp on, which is itself not part of it. `Before` seq
    /// 0 is the end. `limit` 0 leaves the size to the cluster.
    pub async fn history(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        anchor: impl Into<Anchor>,
        direction: Direction,
        limit: u32,
    ) -> Result<Page, RequestError> {
        let read = History::at(group.clone(), channel.clone(), anchor, direction, limit);
        let page = self.ask(read).await?.into();
        self.keep_page(group, channel, &page);
        Ok(page)
    }

    /// The entries after a position, or with a time stamp later than one: a `Position` or a `Ts`.
    /// `limit` 0 leaves the number to the cluster.
    pub async fn sync(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: impl Into<SyncFrom>,
        limit: u32,
    ) -> Result<Page, RequestError> {
        let read = message::Sync::after(group.clone(), channel.clone(), from, limit);
        let page = self.ask(read).await?.into();
        self.keep_page(group, channel, &page);
        Ok(page)
    }

    /// Changes a message, named by its position, under a new id. Changes and sends of one channel are
    /// stored in the order of the calls. Dropping the future does not take the change back; one without an
    /// answer when the process ends may or may not have been made.
    pub async fn change(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        change: Change,
    ) -> Result<Changed, RequestError> {
        let id = new_id();
        self.change_with_id(group, channel, id, target, change).await
    }

    /// Changes a message under an id of the application's: the same id and change again give the first
    /// answer again. Ids of changes and of messages are of the same numbers.
    pub async fn change_with_id(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
        target: Position,
        change: Change,
    ) -> Result<Changed, RequestError> {
        let change = message::Change {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            client_message_id: id,
            first_attempt_ms: 0,
            target,
            change,
        };
        let ack = self.ask(change).await?;
        Ok(Changed {
            position: Position {
                epoch: ack.epoch,
                seq: ack.seq,
            },
            ts: ack.ts,
            repeat: ack.repeat,
            before: ack.before,
        })
    }

    /// Gives a message another body; for its sender, and for whoever may modify messages of others.
    pub async fn modify(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        body: impl Into<Bytes>,
    ) -> Result<Changed, RequestError> {
        let change = Change::Modify {
            body: body.into(),
            mentions: None,
        };
        self.change(group, channel, target, change).await
    }

    /// [`Client::modify`], which changes whom the message mentions as well. Whoever is mentioned by it and was not finds
    /// the message among their [`mentions`](Client::mentions), and whoever is not any more finds it there no longer.
    pub async fn modify_mentioning(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        body: impl Into<Bytes>,
        mentions: Mentions,
    ) -> Result<Changed, RequestError> {
        let change = Change::Modify {
            body: body.into(),
            mentions: Some(Box::new(mentions)),
        };
        self.change(group, channel, target, change).await
    }

    /// Takes a message back: a hole stays in its place. For its sender, and for whoever may recall messages
    /// of others.
    pub async fn recall(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<Changed, RequestError> {
        self.change(group, channel, target, Change::Recall).await
    }

    /// Deletes a message for all; for whoever may.
    pub async fn delete(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
    ) -> Result<Changed, RequestError> {
        self.change(group, channel, target, Change::Delete).await
    }

    /// Sets and removes keys of a message's expansion, at most 20; for every member. Of several who write one
    /// key the last in the order of the log wins.
    pub async fn expand(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        target: Position,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<Changed, RequestError> {
        self.change(group, channel, target, Change::Expand { set, remove })
            .await
    }

    /// The messages from `from` to `to`, at most 300 entries, that were changed after the entry `since`, as
    /// they are now. A page may end early: ask again after its last entry until one is empty. The first
    /// page's `head` is what is known then.
    pub async fn changes(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        from: Position,
        to: Seq,
        since: Seq,
    ) -> Result<Page, RequestError> {
        let read = Changes {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            from,
            to,
            since,
        };
        self.ask(read).await.map(Into::into)
    }

    /// The position of what this user has stored under an id within the idempotency window, a message or a change;
    /// `None` if there is nothing. A send that is still under way somewhere may be stored afterwards.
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
        match self.ask(query).await {
            Ok(ack) => Ok(Some(Position {
                epoch: ack.epoch,
                seq: ack.seq,
            })),
            Err(error) if error.code == Some(Code::SendUnknown) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Messages of a channel by their places, at most 300, ascending, as they are now: what others quote. Places that
    /// hold no message any more are left out; of a channel that the user is not in, or that is not there, each is a
    /// [`Hole::NoPermission`](crate::Hole::NoPermission). A page may end early: ask again for those after its last entry until
    /// one is empty.
    pub async fn messages(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        epoch: Epoch,
        seqs: Vec<Seq>,
    ) -> Result<Page, RequestError> {
        let read = ReadMessages {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
            epoch,
            seqs,
        };
        self.ask(read).await.map(Into::into)
    }

    /// The keys of a message's expansion after one in the order of their bytes; after the empty one for the
    /// first.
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
        let found = self.ask(read).await?;
        Ok(Expansion {
            version: found.version,
            expansion: found.expansion,
            more: found.more,
        })
    }

    /// Ends a user's membership; for members with the permission `kick`. Await it before
    /// sending a message that depends on it. Answers when every channel has it, or
    /// names those that have not after two seconds. Succeeds again until the user comes back.
    pub async fn kick(&self, group: &GroupId, user: &UserId) -> Result<Fenced, RequestError> {
        let kick = Kick {
            request: UNSENT,
            group: group.clone(),
            user: user.clone(),
        };
        self.ask(kick).await.map(Into::into)
    }

    /// Takes a user's right to send away for a while, counted from now by the cluster's clock; for
    /// members with the permission `mute`. The user reads on. Mutes of one user are carried out in the order of the calls.
    pub async fn mute(&self, group: &GroupId, user: &UserId, span: Duration) -> Result<Fenced, RequestError> {
        let (reply, answer) = oneshot::channel();
        let command = Command::MuteFor {
            group: group.clone(),
            user: user.clone(),
            span,
            reply,
        };
        let fenced: message::Fenced = answer_of(self.command(command, answer).await?)?;
        Ok(fenced.into())
    }

    /// Takes a user's right to send away until a moment of the cluster's clock, Unix milliseconds; 0
    /// gives it back.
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
        };
        self.ask(mute).await.map(Into::into)
    }

    /// Creates a group, the caller being its first member. Succeeds again for its creator.
    pub async fn create_group(&self, group: &GroupId) -> Result<(), RequestError> {
        let (request, group) = (UNSENT, group.clone());
        self.ask(CreateGroup { request, group }).await.map(drop)
    }

    /// Creates a channel. Succeeds again for a member.
    pub async fn create_channel(&self, group: &GroupId, channel: &ChannelId) -> Result<(), RequestError> {
        let create = CreateChannel {
            request: UNSENT,
            group: group.clone(),
            channel: channel.clone(),
        };
        self.ask(create).await.map(drop)
    }

    /// Joins a group. Succeeds again for a member.
    pub async fn join(&self, group: &GroupId) -> Result<(), RequestError> {
        let (request, group) = (UNSENT, group.clone());
        self.ask(Join { request, group }).await.map(drop)
    }

    /// Leaves a group.
    pub async fn leave(&self, group: &GroupId) -> Result<(), RequestError> {
        let (request, group) = (UNSENT, group.clone());
        self.ask(Leave { request, group }).await.map(drop)
    }

    /// The resume vector: per subscription, what the application has consumed.
    pub fn positions(&self) -> Vec<Place> {
        self.shared.positions()
    }

    /// The application has done with a channel up to a place, whether or not it still subscribes to it: the next run goes on from there with
    /// [`From::Stored`]. For subscriptions that are [confirmed by hand](Subscription::confirm_by_hand).
    pub fn has_done(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        position: Position,
    ) -> Result<(), StoreError> {
        let key = (group.clone(), channel.clone());
        if let Some(consumed) = self.shared.consumed.lock().get(&key) {
            consumed.lock().handled = position;
            return Ok(());
        }
        self.store.save_position_at_once(&Place {
            group: key.0,
            channel: key.1,
            position,
            ts: Ts(0),
        })
    }

    /// Sends that an earlier run left in the local store. They are repeated whether or not anybody
    /// waits for them; the first call gets them all.
    pub fn take_restored(&self) -> Vec<PendingSend> {
        std::mem::take(&mut self.shared.restored.lock())
    }

    /// Moves to a new UDP socket: call it when the system says that there is another network. The session goes on, by a new connection
    /// if the edge does not answer on the one that there is. All clients that share the socket move with it.
    pub async fn rebind(&self) -> Result<(), RequestError> {
        let (reply, answer) = oneshot::channel();
        let _ = self.controls.send(Control::Rebind(reply)).await;
        answer.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }

    /// Tells the edge that the client goes, with what was read and received, and sends nothing until [`Self::foreground`]: for an
    /// application that leaves the screen of a phone. What is asked for meanwhile waits, and subscriptions stay. Returns when the edge has
    /// been told; the process may be frozen after that.
    pub async fn background(&self) {
        let (reply, answer) = oneshot::channel();
        if self.controls.send(Control::Background(reply)).await.is_ok() {
            let _ = answer.await;
        }
    }

    /// The application is on the screen again, or a push has woken it: connects at once, and goes on where everything was.
    pub async fn foreground(&self) -> Result<(), RequestError> {
        let (reply, answer) = oneshot::channel();
        let _ = self.controls.send(Control::Foreground(reply)).await;
        answer.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }

    /// Ends the current connection abruptly; the client reconnects by itself. For faults on purpose.
    /// Tells whether there was a connection, and how many requests were in flight on it.
    pub async fn drop_connection(&self) -> Option<usize> {
        let (reply, answer) = oneshot::channel();
        let _ = self.controls.send(Control::DropConnection(reply)).await;
        answer.await.unwrap_or_default()
    }

    /// Stops the client for a while, as a frozen process would: nothing is read, written or timed.
    /// Returns when it goes on.
    pub async fn pause_reading(&self, duration: Duration) {
        let (reply, answer) = oneshot::channel();
        let _ = self.controls.send(Control::Freeze(duration, reply)).await;
        let _ = answer.await;
    }

    /// Closes the session: requests without an answer fail, subscriptions end, positions are saved.
    /// Returns when the edge has been told.
    pub async fn close(&self) {
        let (reply, answer) = oneshot::channel();
        if self.controls.send(Control::Close(reply)).await.is_ok() {
            let _ = answer.await;
        }
    }

    /// Asks for whatever applications ask for, by its frame. For SDKs in other languages that are made of this one: frames get
    /// new fields, so applications use the calls above.
    #[doc(hidden)]
    pub async fn ask<A: Ask>(&self, ask: A) -> Result<A::Answer, RequestError> {
        let (reply, answer) = oneshot::channel();
        let asked = Asked::from(ask);
        let command = match self.is_internal {
            true => Command::Internal { asked, reply },
            false => Command::Ask { asked, reply },
        };
        answer_of(self.command(command, answer).await?)
    }

    pub(crate) async fn command<T>(
        &self,
        command: Command,
        answer: oneshot::Receiver<Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        // Held until the answer is there: who gives up waiting leaves the place.
        let Some(_place) = self.commands.call(command) else {
            return Err(RequestError::closed());
        };
        answer.await.unwrap_or_else(|_| Err(RequestError::closed()))
    }
}

/// The machine gives no answer of another kind than the request's.
fn answer_of<T: TryFrom<Message>>(answer: Answer) -> Result<T, RequestError> {
    let answer = answer.into_message().and_then(|answer| T::try_from(answer).ok());
    answer.ok_or_else(RequestError::closed)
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
