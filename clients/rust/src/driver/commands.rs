//! Executes the handle's commands and routes their responses.

use std::time::Duration;

use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::Position;
use throng_protocol::message::{self, AnyOperation, Ban, Mute};
use throng_protocol::notify::NotifySetting;
use throng_protocol::session::client::{
    CommandError, CommandOutput, OpId, RequestError as MachineError, SubscribeFrom, SubscribedAt,
};

use super::{Command, Driver, ExpiringRequest, Key, Reply, Responder, Shared};
use crate::error::{ConnectError, RequestError};
use crate::store::{LocalStore, StoreError};
use crate::subscription::{From, Reader, SubscribeOptions, Subscription};

impl Driver {
    /// Loads the previous run's subscription positions and resubmits its unacknowledged messages.
    pub(super) fn restore(&mut self) -> Result<(), ConnectError> {
        let stored = self.config.store.load()?;
        for saved_position in stored.positions {
            self.saved.insert(
                (saved_position.group, saved_position.channel),
                saved_position.position,
            );
        }
        Ok(self.restore_outbox()?)
    }

    /// Handles queued calls while the state machine has room.
    pub(super) fn handle_commands(&mut self) {
        self.handle_commands_up_to(usize::MAX);
    }

    /// Like [`Self::handle_commands`], for at most `count` calls.
    pub(super) fn handle_commands_up_to(&mut self, count: usize) {
        for _ in 0..count {
            let Some(command) = self
                .machine
                .has_capacity()
                .then(|| self.commands.take())
                .flatten()
            else {
                break;
            };
            self.handle_command(command);
        }
    }

    pub(super) fn handle_command(&mut self, command: Command) {
        match command {
            Command::Send { message, reply } => self.handle_send(*message, reply),
            Command::Enqueue {
                message,
                sources,
                reply,
            } => self.handle_enqueue(*message, sources, reply),
            Command::Call { operation, reply } => self.handle_call(operation, reply),
            Command::Internal { operation, reply } => {
                let submitted = self.machine.call(self.now_ms(), operation);
                self.await_response(submitted, Reply::Internal(reply));
            }
            Command::Expiring {
                request,
                span: duration,
                reply,
            } => self.handle_expiring(request, duration, reply),
            Command::React { call, reply } => {
                self.shared.reaction_started(&call);
                let submitted = self.machine.call(self.now_ms(), call.clone());
                self.await_response(submitted, Reply::React(call, reply));
            }
            Command::Receipts { key, reply } => self.read_receipts(key, reply),
            Command::Subscribe {
                key,
                from,
                reader,
                options,
                reply,
            } => self.handle_subscribe(key, from, reader, options, reply),
            Command::Unsubscribe { key, id } => self.drop_sink(&key, id),
            // Only a wake-up: the next turn reads the shared state.
            Command::Report => {}
        }
    }

    fn handle_call(&mut self, operation: AnyOperation, reply: Responder<CommandOutput>) {
        let submitted = self.machine.call(self.now_ms(), operation);
        self.await_response(submitted, Reply::Call(reply));
    }

    fn handle_expiring(
        &mut self,
        request: ExpiringRequest,
        duration: Duration,
        reply: Responder<CommandOutput>,
    ) {
        let server_ms = match self.machine.server_time_ms(self.now_ms()) {
            // Before the first session, the device's clock is the only estimate.
            0 => throng_transport::clock::now_ms(),
            server_ms => server_ms,
        };
        let until_ms = server_ms.saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
        let operation = match request {
            ExpiringRequest::Mute(mute) => Mute { until_ms, ..mute }.into(),
            ExpiringRequest::Ban(ban) => Ban { until_ms, ..ban }.into(),
            ExpiringRequest::Level(mut set) => {
                set.setting = set
                    .setting
                    .map(|setting| NotifySetting::until(setting.level, until_ms));
                set.into()
            }
        };
        self.handle_call(operation, reply);
    }

    fn handle_subscribe(
        &mut self,
        key: Key,
        from: From,
        reader: Reader,
        options: SubscribeOptions,
        reply: Responder<Subscription>,
    ) {
        if reply.is_closed() {
            return;
        }
        // A chat's task is aborted asynchronously, so its subscription may briefly outlive the last `Chat`.
        let chats = self.shared.chats.lock();
        let is_shown = chats.get(&key).is_some_and(|chat| chat.strong_count() > 0);
        drop(chats);
        let is_superseded =
            |candidate: Reader| candidate == Reader::Chat && (reader == Reader::Chat || !is_shown);
        if let Some(sink) = self.sinks.get(&key)
            && (sink.items.is_closed() || is_superseded(sink.reader))
        {
            let id = sink.id;
            self.drop_sink(&key, id);
        }
        let from = match from {
            From::Head => SubscribeFrom::Head,
            From::Start => SubscribeFrom::Start,
            From::Position(position) => SubscribeFrom::Position(position),
            From::Ts(ts) => SubscribeFrom::Ts(ts),
            From::Stored => match self.saved.get(&key) {
                Some(position) => SubscribeFrom::Position(*position),
                None => SubscribeFrom::Head,
            },
        };
        let mut submitted = self.subscribe(&key, from, reader, options);
        if matches!(submitted, Err(CommandError::AlreadySubscribed)) {
            // Replace a pending subscription whose caller is gone.
            let is_abandoned = |waiting: &Reply| {
                matches!(waiting, Reply::Subscribe { key: other, reader, reply }
                    if *other == key && (reply.is_closed() || is_superseded(*reader)))
            };
            if self.replies.values().any(is_abandoned) {
                self.unsubscribe(key.clone());
                submitted = self.subscribe(&key, from, reader, options);
            }
        }
        self.await_response(submitted, Reply::Subscribe { key, reader, reply });
    }

    fn subscribe(
        &mut self,
        key: &Key,
        from: SubscribeFrom,
        reader: Reader,
        options: SubscribeOptions,
    ) -> Result<OpId, CommandError> {
        let now_ms = self.now_ms();
        let (group, channel) = key.clone();
        let (allow_skip, audience) = (options.allow_skip, options.audience);
        let options = message::SubscribeOptions { allow_skip, audience };
        if reader == Reader::Chat {
            return self.machine.subscribe_paged(now_ms, (group, channel), options);
        }
        let newest_first = reader != Reader::Stream;
        self.machine
            .subscribe_with(now_ms, group, channel, from, options, newest_first)
    }

    pub(super) fn unsubscribe(&mut self, key: Key) {
        let now_ms = self.now_ms();
        let (group, channel) = key.clone();
        match self.machine.unsubscribe(now_ms, group, channel) {
            Ok(op) => {
                self.replies.insert(op, Reply::Ignored);
            }
            Err(CommandError::QueueFull(_)) => self.abandoned.push(key),
            Err(_) => {}
        }
    }

    pub(super) fn unsubscribe_abandoned(&mut self) {
        if self.machine.has_capacity() {
            for key in std::mem::take(&mut self.abandoned) {
                self.unsubscribe(key);
            }
        }
    }

    pub(super) fn await_response(&mut self, submitted: Result<OpId, CommandError>, reply: Reply) {
        match submitted {
            Ok(op) => {
                self.replies.insert(op, reply);
            }
            Err(error) => self.fail(reply, error.into()),
        }
    }

    fn fail(&mut self, reply: Reply, error: RequestError) {
        // Sending fails if the caller has dropped its future.
        match reply {
            Reply::Send { number, reply } => self.send_ended(number, Err(error), reply),
            Reply::Call(reply) | Reply::Internal(reply) | Reply::Receipts { reply, .. } => {
                drop(reply.send(Err(error)))
            }
            Reply::React(call, reply) => {
                self.shared.reaction_ended(&call, None);
                let _ = reply.send(Err(error));
            }
            Reply::Subscribe { reply, .. } => drop(reply.send(Err(error))),
            Reply::Report { .. } | Reply::Ignored => {}
        }
    }

    pub(super) fn on_response(&mut self, op: OpId, outcome: Result<CommandOutput, MachineError>) {
        let Some(reply) = self.replies.remove(&op) else {
            return;
        };
        if let Reply::Receipts { key, watch, .. } = &reply {
            self.shared.receipts_read(key, *watch, &outcome);
        } else if matches!(
            outcome,
            Ok(CommandOutput::Other(message::Message::ReceiptSharing(_)))
        ) {
            self.shared.renew_receipt_watches();
        }
        match &outcome {
            _ if reply.is_background() => {}
            Err(MachineError::Deadline { last, .. }) => {
                let last = last.as_ref().filter(|last| !last.is_deferral());
                self.last_timeout = last.map(|last| last.message.clone());
            }
            _ => self.last_timeout = None,
        }
        match (reply, outcome) {
            (Reply::Report { key, read }, outcome) => self.on_reported(&key, read, outcome),
            // A send that fails only because the client is closing stays in the outbox, for the next run to retry.
            (Reply::Send { reply, .. }, Err(closed @ MachineError::Closed(_))) => {
                drop(reply.send(Err(closed.into())))
            }
            (reply, Err(error)) => self.fail(reply, error.into()),
            (Reply::Send { number, reply }, Ok(CommandOutput::Sent(ack))) => {
                self.send_ended(number, Ok(ack), reply)
            }
            (Reply::Call(reply) | Reply::Internal(reply) | Reply::Receipts { reply, .. }, Ok(output)) => {
                let _ = reply.send(Ok(output));
            }
            (Reply::React(call, reply), Ok(output)) => {
                self.shared.reaction_ended(&call, Some(&output));
                let _ = reply.send(Ok(output));
            }
            (Reply::Subscribe { key, reader, reply }, Ok(CommandOutput::Subscribed(at))) => {
                self.begin_subscription(key, reader, &at, reply);
            }
            (reply, Ok(_)) => {
                let error = RequestError::refused(Code::MalformedFrame, "unexpected response type");
                self.fail(reply, error);
            }
        }
    }

    fn begin_subscription(
        &mut self,
        key: Key,
        reader: Reader,
        at: &SubscribedAt,
        reply: Responder<Subscription>,
    ) {
        let subscription = self.add_sink(key, reader, at);
        if let Err(Ok(unclaimed)) = reply.send(Ok(subscription)) {
            // The caller is gone; dropping the subscription unsubscribes.
            drop(unclaimed);
        }
    }

    /// Saves the positions that the application has processed. After a crash, later entries are delivered again.
    pub(super) fn save_processed(&mut self) {
        self.shared.progress.mark_saved();
        for saved_position in self.positions_to_save(Shared::processed) {
            self.save_position(&saved_position);
        }
    }

    /// Returns `positions(&self.shared)`. The injected bug substitutes the received positions, which may be ahead of the processed ones.
    pub(super) fn positions_to_save(
        &self,
        positions: fn(&Shared) -> Vec<message::Place>,
    ) -> Vec<message::Place> {
        if injected_bug!("position_saved_ahead") {
            self.machine.positions()
        } else {
            positions(&self.shared)
        }
    }

    pub(super) fn save_position(&mut self, saved_position: &message::Place) {
        self.store_position(saved_position, |store| store.save_position(saved_position));
    }

    pub(super) fn save_position_now(&mut self, saved_position: &message::Place) {
        self.store_position(saved_position, |store| {
            store.save_position_at_once(saved_position)
        });
    }

    fn store_position(
        &mut self,
        saved_position: &message::Place,
        save: impl FnOnce(&dyn LocalStore) -> Result<(), StoreError>,
    ) {
        let key = (saved_position.group.clone(), saved_position.channel.clone());
        if self.saved.get(&key) == Some(&saved_position.position)
            || saved_position.position == Position::default()
        {
            return;
        }
        match save(&*self.config.store) {
            Ok(()) => drop(self.saved.insert(key, saved_position.position)),
            Err(error) => tracing::warn!(%error, "cannot save a subscription position"),
        }
    }
}
