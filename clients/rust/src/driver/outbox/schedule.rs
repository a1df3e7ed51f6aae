//! Decides when an enqueued message is uploaded, sent, looked up or given up.
//!
//! One pass over the messages, in the order of writing, derives all of that from their stages. It runs after a change, and when one of
//! its timers is due.

use std::time::Duration;

use throng_protocol::code::Code;
use throng_protocol::ids::ClientMessageId;
use throng_protocol::session::client::RequestError as MachineError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::super::{Answered, Driver, Reply};
use super::OutboxDriver;
use super::jobs::Input;
use crate::error::RequestError;
use crate::unsent::UnsentMessage;

/// The retry window if the store sets none: a phone may be offline for a holiday.
const WINDOW: Duration = Duration::from_secs(30 * 24 * 3_600);

/// How long an upload holds back the later texts of its channel, from the time when it first has a connection.
const HOLD_MS: u64 = 10_000;
/// The same in the background, where the texts must be sent before the client is suspended.
const BACKGROUND_HOLD_MS: u64 = 2_000;

/// The backoff after a failed upload or lookup, which a new connection resets. Each attempt may cost the whole file in mobile data.
const BACKOFF_MIN_MS: u64 = 1_000;
const BACKOFF_MAX_MS: u64 = 300_000;

/// The number of lookups of a failed message per connection. They span half a minute, in which a delayed attempt may still arrive.
pub(super) const LOOKUPS_MAX: u32 = 6;

#[derive(Debug)]
pub(super) enum Stage {
    /// Its files are being copied, and `enqueue` has not returned.
    Copying(Answered<ClientMessageId>),
    Uploading,
    /// It is sent as soon as no earlier upload holds it back.
    Ready,
    /// The state machine has it.
    Sending,
    /// It blocks its channel in the state machine, while the history is searched for it.
    TooOld,
    Failed,
}

impl Stage {
    /// The stage in which a restored or retried message starts. Finished uploads are recognised by the cluster.
    pub(super) fn of(message: &UnsentMessage) -> Self {
        match (&message.failure, message.first_attempt_ms) {
            (Some(_), _) => Self::Failed,
            (None, None) if !message.files.is_empty() => Self::Uploading,
            (None, _) => Self::Ready,
        }
    }
}

/// The progress of an enqueued message in this run.
#[derive(Debug)]
pub(super) struct Queued {
    pub(super) stage: Stage,
    /// The end of the retry window.
    expires_ms: u64,
    /// When its upload first had a connection; 0 once texts may overtake it.
    holds_since_ms: Option<u64>,
    /// The failed jobs on this connection, and the end of their backoff.
    pub(super) failures: u32,
    not_before_ms: u64,
    /// Why the last upload has failed.
    pub(super) upload_error: Option<String>,
    pub(super) is_second_upload: bool,
}

impl Queued {
    pub(super) fn back_off(&mut self, now_ms: u64) {
        self.not_before_ms = now_ms + BACKOFF_MAX_MS.min(BACKOFF_MIN_MS << self.failures.min(16));
        self.failures = self.failures.saturating_add(1);
    }
}

/// The parts of the driver's state on which the schedule depends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Conditions {
    is_foreground: bool,
    /// The client is neither suspended nor without a network.
    wants_link: bool,
    /// The number of the open connection.
    connection: Option<u32>,
}

/// Unix milliseconds that advance with the faster of two clocks: tokio's stops while a device sleeps, and the wall clock may be set back.
#[derive(Debug, Default)]
pub(super) struct Clock(Option<(Instant, u64)>);

impl Clock {
    pub(super) fn now_ms(&mut self) -> u64 {
        let wall_ms = throng_transport::clock::now_ms();
        let advanced = self
            .0
            .map(|(at, then_ms)| then_ms.saturating_add(millis(at.elapsed())));
        advanced.filter(|now_ms| *now_ms >= wall_ms).unwrap_or_else(|| {
            self.0 = Some((Instant::now(), wall_ms));
            wall_ms
        })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl OutboxDriver {
    pub(super) fn reschedule(&mut self) {
        self.due_ms = Some(0);
    }

    /// Whether `at_ms` has come. If not, the next pass runs by then.
    fn is_due(&mut self, now_ms: u64, at_ms: u64) -> bool {
        if now_ms < at_ms {
            self.due_ms = Some(self.due_ms.map_or(at_ms, |due_ms| due_ms.min(at_ms)));
        }
        now_ms >= at_ms
    }

    /// Moves a message to another stage, and returns the previous one.
    pub(super) fn enter(&mut self, number: u64, stage: Stage) -> Option<Stage> {
        self.stop_job(number);
        self.reschedule();
        let queued = self.queued.get_mut(&number)?;
        if matches!(stage, Stage::Failed) {
            (queued.failures, queued.not_before_ms) = (0, 0);
        }
        Some(std::mem::replace(&mut queued.stage, stage))
    }

    /// Lets the texts in the channel of `message` overtake the uploads that precede it.
    pub(super) fn overtake_uploads(&mut self, message: &UnsentMessage) {
        let list = self.list.borrow();
        for (number, queued) in self.queued.iter_mut() {
            let is_ahead = matches!(queued.stage, Stage::Copying(_) | Stage::Uploading)
                && list
                    .messages
                    .get(number)
                    .is_some_and(|other| other.unsent.has_channel_of(message));
            if is_ahead && queued.holds_since_ms.replace(0) != Some(0) {
                self.due_ms = Some(0);
            }
        }
    }

    fn change_conditions(&mut self, conditions: Conditions) {
        let before = std::mem::replace(&mut self.conditions, conditions);
        if conditions.connection.is_some() && conditions.connection != before.connection {
            for queued in self.queued.values_mut() {
                (queued.failures, queued.not_before_ms) = (0, 0);
            }
        }
        if !conditions.wants_link {
            self.stop_network_jobs();
        }
        if !self.queued.is_empty() {
            self.reschedule();
        }
    }

    /// Whether a message's upload still holds back the later texts of its channel.
    fn holds_texts(&mut self, number: u64, now_ms: u64) -> bool {
        let Some(queued) = self.queued.get_mut(&number) else {
            return false;
        };
        if self.conditions.connection.is_some() {
            queued.holds_since_ms.get_or_insert(now_ms);
        }
        let hold_ms = if self.conditions.is_foreground {
            HOLD_MS
        } else {
            BACKGROUND_HOLD_MS
        };
        let since_ms = queued.holds_since_ms;
        since_ms.is_none_or(|since_ms| !self.is_due(now_ms, since_ms + hold_ms))
    }
}

impl Driver {
    /// Starts the schedule of a new, restored or retried message.
    pub(super) fn track(&mut self, number: u64, stage: Stage) {
        let now_ms = self.outbox.clock.now_ms();
        let queued_ms = self.outbox.message(number).and_then(|message| message.queued_ms);
        let window_ms = millis(self.config.store.sends_wait().unwrap_or(WINDOW));
        let queued = Queued {
            stage,
            expires_ms: queued_ms.unwrap_or(now_ms).min(now_ms).saturating_add(window_ms),
            holds_since_ms: None,
            failures: 0,
            not_before_ms: 0,
            upload_error: None,
            is_second_upload: false,
        };
        self.outbox.stop_job(number);
        self.outbox.queued.insert(number, queued);
        self.outbox.reschedule();
    }

    /// Handles the outbox's inputs and timers. Returns whether the state machine may have new events.
    pub(in super::super) fn advance_outbox(&mut self) -> bool {
        let conditions = Conditions {
            is_foreground: self.lifecycle.is_in_foreground(),
            wants_link: self.lifecycle.wants_link(),
            connection: self.welcomed.then_some(self.connection),
        };
        if conditions != self.outbox.conditions {
            self.outbox.change_conditions(conditions);
        }
        let mut has_acted = false;
        while let Some(input) = self.outbox.next_input() {
            has_acted = true;
            match input {
                Input::Request(request) => self.handle_request(request),
                Input::Finished(number, outcome) => self.job_finished(number, outcome),
            }
        }
        while let Some(op) = self.machine.poll_too_old() {
            if let Some(&Reply::Send { number, .. }) = self.replies.get(&op) {
                self.outbox.enter(number, Stage::TooOld);
            }
        }
        if let Some(due_ms) = self.outbox.due_ms
            && let now_ms = self.outbox.clock.now_ms()
            && due_ms <= now_ms
        {
            self.schedule(now_ms);
            has_acted = true;
        }
        has_acted
    }

    fn schedule(&mut self, now_ms: u64) {
        self.outbox.due_ms = None;
        let Conditions {
            is_foreground,
            wants_link,
            connection,
        } = self.outbox.conditions;
        // A suspended client must not write to its store on a timer. It expires its messages when it wakes, before it connects.
        let is_awake = is_foreground || wants_link;
        // One message of each channel with an upload so far, and whether that channel's texts are held back.
        let mut uploads: Vec<(std::sync::Arc<UnsentMessage>, bool)> = Vec::new();
        for number in Vec::from_iter(self.outbox.queued.keys().copied()) {
            let (Some(message), Some(queued)) =
                (self.outbox.message(number), self.outbox.queued.get(&number))
            else {
                continue;
            };
            let (expires_ms, not_before_ms) = (queued.expires_ms, queued.not_before_ms);
            let can_expire = is_awake && !matches!(queued.stage, Stage::Copying(_) | Stage::Failed);
            let earlier = uploads
                .iter()
                .position(|(other, _)| other.has_channel_of(&message));
            let (has_upload, wants_upload, wants_lookup, is_ready) = match queued.stage {
                Stage::Copying(_) => (true, false, false, false),
                Stage::Uploading => (true, wants_link && earlier.is_none(), false, false),
                Stage::Ready => (false, false, false, earlier.is_none_or(|at| !uploads[at].1)),
                Stage::Sending => (false, false, false, false),
                Stage::TooOld => (false, false, true, false),
                Stage::Failed => (
                    false,
                    false,
                    message.has_unknown_outcome() && queued.failures < LOOKUPS_MAX,
                    false,
                ),
            };
            if can_expire && self.outbox.is_due(now_ms, expires_ms) {
                self.expire(number, &message);
            } else if is_ready {
                self.send_queued(number, &message);
            } else if wants_lookup && connection.is_some() && self.outbox.is_due(now_ms, not_before_ms) {
                self.start_lookup(number, message);
            } else if has_upload {
                if wants_upload && self.outbox.is_due(now_ms, not_before_ms) {
                    self.start_upload(number, message.clone());
                }
                let holds = self.outbox.holds_texts(number, now_ms);
                match earlier {
                    Some(at) => uploads[at].1 |= holds,
                    None => uploads.push((message, holds)),
                }
            }
        }
    }

    fn send_queued(&mut self, number: u64, message: &UnsentMessage) {
        match self
            .machine
            .queue_send(self.now_ms(), message.request.clone(), message.first_attempt_ms)
        {
            Ok(op) => {
                let (reply, _) = oneshot::channel();
                self.replies.insert(op, Reply::Send { number, reply });
                self.outbox.enter(number, Stage::Sending);
            }
            Err(error) => drop(self.fail_message(number, &error.into())),
        }
    }

    /// Ends the attempts of a message at the end of its retry window.
    fn expire(&mut self, number: u64, message: &UnsentMessage) {
        if let Some(op) = self.op_of(number) {
            return self.machine.cancel_send(self.now_ms(), op);
        }
        let attempted = message.first_attempt_ms.is_some();
        let cause = self
            .outbox
            .queued
            .get(&number)
            .and_then(|queued| queued.upload_error.as_ref());
        let error = match cause {
            Some(cause) => RequestError {
                outcome_unknown: attempted,
                ..RequestError::refused(
                    Code::Timeout,
                    format!("the upload timed out; last error: {cause}"),
                )
            },
            None => MachineError::Deadline {
                attempted,
                last: None,
            }
            .into(),
        };
        self.fail_message(number, &error);
    }
}
