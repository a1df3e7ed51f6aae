//! The operations of the app's back end. Each is repeated until it is acked, and recorded in the journal.

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use throng_protocol::cluster::push::{WorkerState, WorkerStatus};
use throng_protocol::cluster::{
    AccessChange, Change, GroupRequest, Mentions, MessageOptions, NotifyChange, NotifyRequest, ReadUpTo,
    Reply, Request, Requester, ResolvedMentions, ShardRequest, StoredChange, StoredOptions, UserRead,
};
use throng_protocol::ids::{Position, ShardId, UserId, UserNumber};
use throng_protocol::placement::PlacementKey;

use super::journal::{Content, Draft, Mentioned, Message, Op, Standing};
use super::layout::{self, Channel, Group, Provider, Room, User};
use super::{MS, RETRY_PAUSE, SECOND, World, wait};
use crate::net::Us;

/// A worker that has had no round for this long has polled all shards and stored its progress.
const QUIET: Us = 2_500 * MS;

/// The longest backoff of a provider, and time for its rounds.
const DRAIN_MAX: Us = 60 * SECOND;

impl World {
    /// Sends a message, and returns its id.
    pub(super) async fn send(&self, draft: Draft) -> usize {
        let (id, body, push_text) = {
            let mut journal = self.journal.lock();
            let message = Message {
                id: journal.messages.len(),
                draft: draft.clone(),
                sent: Op::begin(self.now()),
                stored: None,
                recall: Op::NEVER,
                edit: Op::NEVER,
                edited: draft.mentioned.clone(),
            };
            let texts = (message.id, message.body(false), message.push_text());
            journal.messages.push(message);
            texts
        };
        let (content_type, body) = match draft.content {
            Content::Binary => ("application/octet-stream", Bytes::from_static(b"\xff\xfe")),
            _ => ("text/plain", body.into()),
        };
        let mut qualities = StoredOptions::from(MessageOptions {
            content_type: content_type.to_owned(),
            mentions: mentions(&draft.mentioned),
            uncounted: draft.content == Content::Uncounted,
            targets: draft.targets.iter().map(|user| user.id()).collect(),
            ..MessageOptions::default()
        });
        qualities.target_numbers = draft.targets.iter().map(|user| self.numbers[user]).collect();
        qualities.silent = draft.content == Content::Silent;
        if draft.content == Content::PushText {
            qualities.push_text = push_text;
        }
        qualities.found = self.found(draft.channel.0, &draft.mentioned).await;
        let (key, channel) = (self.append_key(2 * id as u32), &self.channels[&draft.channel]);
        let append = |by| key.send(channel, by, body.clone(), qualities.clone());
        if let Reply::Appended { epoch, seq, ts, .. } = self.write(draft.channel, draft.sender, append).await
        {
            let message = &mut self.journal.lock().messages[id];
            (message.sent.acked, message.stored) = (self.now(), Some((Position { epoch, seq }, ts)));
            tracing::debug!("{message:?}");
        }
        id
    }

    /// Replaces the body and the mentions of a message, or recalls it with `None`. A second change is ignored.
    pub(super) async fn change(&self, id: usize, edited: Option<Mentioned>) {
        fn op(message: &mut Message, is_edit: bool) -> &mut Op {
            if is_edit {
                &mut message.edit
            } else {
                &mut message.recall
            }
        }
        let (channel, target, body) = {
            let message = &mut self.journal.lock().messages[id];
            let (Some((target, _)), Op::NEVER, Op::NEVER) = (message.stored, message.edit, message.recall)
            else {
                return;
            };
            *op(message, edited.is_some()) = Op::begin(self.now());
            if let Some(edited) = &edited {
                message.edited.clone_from(edited);
            }
            (message.draft.channel, target, message.body(true))
        };
        let change = match &edited {
            None => Change::Recall.into(),
            Some(edited) => StoredChange {
                said: Change::Modify {
                    body: body.into(),
                    mentions: Some(Box::new(mentions(edited))),
                },
                found: self.found(channel.0, edited).await,
            },
        };
        let key = self.append_key(2 * id as u32 + 1);
        self.back_end
            .insist(&key.change(&self.channels[&channel], target, change))
            .await;
        let message = &mut self.journal.lock().messages[id];
        op(message, edited.is_some()).acked = self.now();
        tracing::debug!("{message:?}");
    }

    /// Marks a channel as read through a message.
    pub(super) async fn read(&self, user: User, id: usize) -> Result<()> {
        let (channel, position, index) = {
            let mut journal = self.journal.lock();
            let message = &journal.messages[id];
            let (channel, (position, _)) = (message.draft.channel, message.stored.context("no ack")?);
            let reads = journal.reads.entry((channel, user)).or_default();
            reads.push((position, Op::begin(self.now())));
            (channel, position, reads.len() - 1)
        };
        let reads = vec![UserRead {
            app: self.app.clone(),
            user: user.id(),
            number: self.numbers[&user],
            channel: self.channels[&channel].number,
            read: ReadUpTo::in_current_generation(position),
            back: false,
            name: None,
            head: position.seq,
        }];
        let request = ShardRequest::Read { reads }.to(self.session_shard(user)?);
        self.back_end.insist(&request).await;
        tracing::debug!("{} us: {user:?} has read message {id}", self.now());
        self.journal.lock().reads.entry((channel, user)).or_default()[index]
            .1
            .acked = self.now();
        Ok(())
    }

    /// Changes a user's standing. A second change is ignored.
    pub(super) async fn reseat(&self, group: Group, user: User, change: impl FnOnce(&mut Standing)) {
        let requests = match self.journal.lock().seats.get_mut(&(group, user)) {
            Some(seat) if seat.change == Op::NEVER => {
                change(&mut seat.after);
                seat.change = Op::begin(self.now());
                self.changes(group, user, seat.before, seat.after)
            }
            _ => return,
        };
        for request in requests {
            self.back_end.insist(&request).await;
        }
        if let Some(seat) = self.journal.lock().seats.get_mut(&(group, user)) {
            seat.change.acked = self.now();
            tracing::debug!("{user:?} in {group:?}: {seat:?}");
        }
    }

    /// Deletes a channel; that of [`Group::Doomed`] with its group. It waits for the writes in flight, so that each has its ack.
    pub(super) async fn delete(&self, channel: Channel) {
        let requests = channel.0.requests();
        let (request, channels) = match channel.0 {
            group @ Group::Doomed => {
                let change = AccessChange::DeleteGroup {
                    since: self.groups[&group],
                };
                (requests.change_access(change), group.channels().into())
            }
            _ => (
                requests.delete_channel(channel.id(), self.channels[&channel].number),
                vec![channel],
            ),
        };
        let record = |op: Op| {
            tracing::debug!("deletion of {channels:?}: {op:?}");
            let deletions = channels.iter().map(|channel| (*channel, op));
            self.journal.lock().deletions.extend(deletions);
        };
        let began = self.now();
        record(Op::begin(began));
        let is_written = |message: &Message| {
            channels.contains(&message.draft.channel)
                && [message.sent, message.edit, message.recall]
                    .iter()
                    .any(|op| op.is_pending())
        };
        loop {
            wait(RETRY_PAUSE).await;
            if !self.journal.lock().messages.iter().any(is_written) {
                break;
            }
        }
        self.back_end.insist(&request).await;
        let acked = self.now();
        record(Op { began, acked });
    }

    /// The status of the only worker.
    pub(super) async fn status(&self) -> Result<WorkerStatus> {
        self.back_end.push_status().await?.pop().context("no worker")
    }

    /// Waits until some providers have no rounds left. From then on, all messages so far count as missed if they were not pushed.
    pub(super) async fn drain(&self, providers: &[Provider]) -> Result<()> {
        let (began, mut busy_at) = (self.now(), self.now());
        while self.now() < busy_at + QUIET {
            wait(RETRY_PAUSE).await;
            let status = self.status().await?;
            let is_idle = |provider: &Provider| {
                let listed = status
                    .providers
                    .iter()
                    .find(|listed| listed.provider == provider.name());
                listed.is_some_and(|listed| listed.running + listed.waiting == 0)
            };
            if status.state != WorkerState::Running || !providers.iter().all(is_idle) {
                busy_at = self.now();
                if busy_at > began + DRAIN_MAX {
                    bail!("at {busy_at} us the rounds have not drained: {status:?}");
                }
            }
        }
        tracing::debug!("{} us: {providers:?} drained", self.now());
        let drains = providers.iter().map(|provider| (*provider, self.now()));
        self.journal.lock().drains.extend(drains);
        Ok(())
    }

    /// The requests that turn one standing into another.
    pub(super) fn changes(&self, group: Group, user: User, from: Standing, to: Standing) -> Vec<Request> {
        let (of_group, member, mut requests) = (group.requests(), || self.named(user), Vec::new());
        if from.member != to.member {
            requests.push(of_group.set_member(member(), to.member));
        }
        if from.role != to.role {
            requests.push(of_group.assign_role(member(), to.role.then(layout::role)));
        }
        if from.user_group != to.user_group {
            requests.push(of_group.set_in_user_group(layout::user_group(), member(), to.user_group));
        }
        if from.listed != to.listed {
            requests.push(of_group.set_listed(Channel(group, Room::Private).id(), member(), to.listed));
        }
        if from.level != to.level {
            let change = NotifyChange::Level {
                group: group.id(),
                since: self.groups[&group],
                channel: None,
                setting: to.level.map(Into::into),
            };
            let (app, (user, number)) = (self.app.clone(), member());
            requests.push(Request::Notify(NotifyRequest::Change {
                app,
                user,
                number,
                change,
            }));
        }
        requests
    }

    pub(super) fn named(&self, user: User) -> (UserId, UserNumber) {
        (user.id(), self.numbers[&user])
    }

    pub(super) fn session_shard(&self, user: User) -> Result<ShardId> {
        let shard = self.map.shard_of(PlacementKey::Session(&self.app, &user.id()));
        Ok(shard.context("no session shard")?.id)
    }

    /// The group version that mentions refer to.
    async fn found(&self, group: Group, mentioned: &Mentioned) -> ResolvedMentions {
        let mut found = ResolvedMentions::default();
        if *mentioned != Mentioned::default() {
            found.as_of = self.back_end.group_version(&group.requests()).await;
        }
        found
    }

    /// Appends to a channel as a member or the app.
    async fn write(
        &self,
        channel: Channel,
        sender: Option<User>,
        append: impl Fn(Requester) -> Request,
    ) -> Reply {
        loop {
            let (app, group) = (self.app.clone(), channel.0.id());
            let grant = sender.map(|sender| {
                let (user, number) = self.named(sender);
                GroupRequest::Grant { user, number }.for_group(&app, &group)
            });
            let by = match grant {
                None => Requester::App { app, group },
                Some(request) => match self.back_end.insist(&request).await {
                    Reply::Grant(grant) => Requester::Member(grant),
                    other => return other,
                },
            };
            match self.back_end.ask(&append(by)).await {
                Ok(reply) => return reply,
                Err(_) => wait(RETRY_PAUSE).await,
            }
        }
    }
}

fn mentions(mentioned: &Mentioned) -> Mentions {
    Mentions {
        all: mentioned.all,
        roles: mentioned.role.then(layout::role).into_iter().collect(),
        user_groups: mentioned
            .user_group
            .then(layout::user_group)
            .into_iter()
            .collect(),
        users: mentioned.users.iter().map(|user| user.id()).collect(),
        ..Mentions::default()
    }
}
