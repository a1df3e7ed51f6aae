//! Executes the handle's commands and routes their responses.

use std::time::Duration;

use throng_planted::planted;
use throng_protocol::code::Code;
use throng_protocol::ids::Position;
use throng_protocol::message::{self, Asked, Ban, Mute};
use throng_protocol::notify::NotifySetting;
use throng_protocol::session::client::{
    Answer, CommandError, OpId, RequestError as MachineError, SubscribeFrom, SubscribedAt,
};

use super::{Answered, Command, Driver, Expiring, Key, Reply, Shared};
use crate::error::{ConnectError, RequestError};
use crate::store::{LocalStore, StoreError};
use crate::subscription::{From, Reader, SubscribeOptions, Subscription};

impl Driver {
    /// Loads the previous run's subscription positions and resubmits its unacknowledged messages.
    pub(super) fn restore(&mut self) -> Result<(), ConnectError> {
        let stored = self.config.store.load()?;
        for place in stored.positions {
            self.saved.insert((place.group, place.channel), place.position);
        }
        Ok(self.restore_outbox()?)
    }

    /// Handles queued calls while the state machine has room.
    pub(super) fn take_commands(&mut self) {
        self.take_some_commands(usize::MAX);
    }

    /// Like [`Self::take_commands`], for at most `count` calls.
    pub(super) fn take_some_commands(&mut self, count: usize) {
        for _ in 0..count {
            let Some(command) = self.machine.has_room().then(|| self.commands.take()).flatten() else {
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
            Command::Ask { asked, reply } => self.handle_ask(asked, reply),
            Command::Internal { asked, reply } => {
                let taken = self.machine.ask(self.now_ms(), asked);
                self.await_answer(taken, Reply::Internal(reply));
            }
            Command::Expiring { request, span, reply } => self.handle_expiring(request, span, reply),
            Command::React { call, reply } => {
                self.shared.reaction_started(&call);
                let taken = self.machine.ask(self.now_ms(), call.clone());
                self.await_answer(taken, Reply::React(call, reply));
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

    fn handle_ask(&mut self, asked: Asked, reply: Answered<Answer>) {
        let taken = self.machine.ask(self.now_ms(), asked);
        self.await_answer(taken, Reply::Ask(reply));
    }

    fn handle_expiring(&mut self, request: Expiring, span: Duration, reply: Answered<Answer>) {
        let server_ms = match self.machine.server_time_ms(self.now_ms()) {
            // Before the first session, the device's clock is the only estimate.
            0 => throng_transport::clock::now_ms(),
            server_ms => server_ms,
        };
        let until_ms = server_ms.saturating_add(u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
        let asked = match request {
            Expiring::Mute(mute) => Mute { until_ms, ..mute }.into(),
            Expiring::Ban(ban) => Ban { until_ms, ..ban }.into(),
            Expiring::Level(mut set) => {
                set.setting = set
                    .setting
                    .map(|setting| NotifySetting::until(setting.level, until_ms));
                set.into()
            }
        };
        self.handle_ask(asked, reply);
    }

    fn handle_subscribe(
        &mut self,
        key: Key,
        from: From,
        reader: Reader,
        options: SubscribeOptions,
        reply: Answered<Subscription>,
    ) {
        if reply.is_closed() {
            return;
        }
        // A chat's task is aborted asynchronously, so its subscription may briefly outlive the last `Chat`.
        let chats = self.shared.chats.lock();
        let is_shown = chats.get(&key).is_some_and(|chat| chat.strong_count() > 0);
        drop(chats);
        let is_past = |of: Reader| of == Reader::Chat && (reader == Reader::Chat || !is_shown);
        if let Some(sink) = self.sinks.get(&key)
            && (sink.items.is_closed() || is_past(sink.reader))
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
        let mut taken = self.subscribe(&key, from, reader, options);
        if matches!(taken, Err(CommandError::AlreadySubscribed)) {
            // Replace a pending subscription whose caller is gone.
            let is_given_up = |waiting: &Reply| {
                matches!(waiting, Reply::Subscribe { key: other, reader, reply }
                    if *other == key && (reply.is_closed() || is_past(*reader)))
            };
            if self.replies.values().any(is_given_up) {
                self.unsubscribe(key.clone());
                taken = self.subscribe(&key, from, reader, options);
            }
        }
        self.await_answer(taken, Reply::Subscribe { key, reader, reply });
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
        if self.machine.has_room() {
            for key in std::mem::take(&mut self.abandoned) {
                self.unsubscribe(key);
            }
        }
    }

    pub(super) fn await_answer(&mut self, taken: Result<OpId, CommandError>, reply: Reply) {
        match taken {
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
            Reply::Ask(reply) | Reply::Internal(reply) | Reply::Receipts { reply, .. } => {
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

    pub(super) fn answered(&mut self, op: OpId, outcome: Result<Answer, MachineError>) {
        let Some(reply) = self.replies.remove(&op) else {
            return;
        };
        if let Reply::Receipts { key, watch, .. } = &reply {
            self.shared.receipts_read(key, *watch, &outcome);
        } else if matches!(outcome, Ok(Answer::Other(message::Message::ReceiptSharing(_)))) {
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
            (Reply::Report { key, read }, outcome) => self.reported(&key, read, outcome),
            // A send that fails only because the client is closing stays in the outbox, for the next run to retry.
            (Reply::Send { reply, .. }, Err(closed @ MachineError::Closed(_))) => {
                drop(reply.send(Err(closed.into())))
            }
            (reply, Err(error)) => self.fail(reply, error.into()),
            (Reply::Send { number, reply }, Ok(Answer::Sent(ack))) => self.send_ended(number, Ok(ack), reply),
            (Reply::Ask(reply) | Reply::Internal(reply) | Reply::Receipts { reply, .. }, Ok(answer)) => {
                let _ = reply.send(Ok(answer));
            }
            (Reply::React(call, reply), Ok(answer)) => {
                self.shared.reaction_ended(&call, Some(&answer));
                let _ = reply.send(Ok(answer));
            }
            (Reply::Subscribe { key, reader, reply }, Ok(Answer::Subscribed(at))) => {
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
        reply: Answered<Subscription>,
    ) {
        let subscription = self.add_sink(key, reader, at);
        if let Err(Ok(unclaimed)) = reply.send(Ok(subscription)) {
            // The caller is gone; dropping the subscription unsubscribes.
            drop(unclaimed);
        }
    }

    /// Saves the positions that the application has processed. After a crash, later entries are delivered again.
    pub(super) fn save_handled(&mut self) {
        self.shared.progress.note_saved();
        for place in self.positions_to_save(Shared::handled) {
            self.save_position(&place);
        }
    }

    /// Returns `places(&self.shared)`. The injected bug substitutes the received positions, which may be ahead of the processed ones.
    pub(super) fn positions_to_save(
        &self,
        places: fn(&Shared) -> Vec<message::Place>,
    ) -> Vec<message::Place> {
        match planted!("position_saved_ahead") {
            true => self.machine.positions(),
            false => places(&self.shared),
        }
    }

    pub(super) fn save_position(&mut self, place: &message::Place) {
        self.save_place(place, |store| store.save_position(place));
    }

    pub(super) fn save_position_at_once(&mut self, place: &message::Place) {
        self.save_place(place, |store| store.save_position_at_once(place));
    }

    fn save_place(
        &mut self,
        place: &message::Place,
        save: impl FnOnce(&dyn LocalStore) -> Result<(), StoreError>,
    ) {
        let key = (place.group.clone(), place.channel.clone());
        if self.saved.get(&key) == Some(&place.position) || place.position == Position::default() {
            return;
        }
        match save(&*self.config.store) {
            Ok(()) => drop(self.saved.insert(key, place.position)),
            Err(error) => tracing::warn!(%error, "cannot save a subscription position"),
        }
    }
}
