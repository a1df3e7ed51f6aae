//! Establishing a connection: edge selection, backoff and fatal failures.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use throng_transport::Link;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::race::{RaceResult, Winner};
use super::token::Token;
use super::{Control, Driver, Leave, Reply};
use crate::error::CloseReason;
use crate::session::State;

impl Driver {
    /// Takes the standby link if one is up; otherwise waits for the backoff and races the edges.
    pub(super) async fn connect(&mut self) -> Result<Arc<dyn Link>, Leave> {
        self.mobility.attempt_started = None;
        if !self.lifecycle.wants_link() {
            match self.suspend().await? {}
        }
        if let Some(won) = self.failover.take_standby() {
            return Ok(self.go_to(won));
        }
        let attempts = self.attempts;
        self.watched.state.send_replace(State::Connecting { attempts });
        self.edges.forget_current_latency();
        let begun = self.failover.take_race();
        if begun.is_none() && (self.connection > 0 || attempts > 0) {
            let wait = self.backoff.wait(&mut self.random);
            if !self.mobility.skips_backoff {
                self.offline(wait).await?;
            }
        }
        if self.backoff.not_before > Instant::now() {
            self.offline(tokio::time::sleep_until(self.backoff.not_before))
                .await?;
        }
        let probe_at = self
            .silence
            .probe_at(&mut self.random)
            .filter(|_| begun.is_none());
        if let Some(at) = probe_at {
            self.offline(tokio::time::sleep_until(at)).await?;
        }
        let skips_backoff = std::mem::take(&mut self.mobility.skips_backoff);
        self.attempts = self.attempts.saturating_add(1);
        if attempts == 0 {
            self.token.fetch(&*self.config.tokens);
        }
        let redials = self.backoff.begin_race(&mut self.random);
        let finish = begun.unwrap_or_else(|| {
            if probe_at.is_some() {
                return self.probe();
            }
            let candidates = self.edges.any(attempts, &mut self.random);
            let candidates = self.with_web_sockets(candidates, true);
            // The first race has no redials, because the edge may merely be slow.
            let again = (skips_backoff || attempts > 0).then_some(redials);
            self.race(candidates, attempts, again)
        });
        // A network change always replaces a probe by a race.
        self.mobility.attempt_started = probe_at.is_none().then(Instant::now);
        let finish = self.offline(finish).await;
        if !matches!(&finish, Ok(finish) if finish.won.is_some()) {
            self.mobility.attempt_started = None;
        }
        self.raced_offline(finish?)
    }

    fn raced_offline(&mut self, finish: RaceResult) -> Result<Arc<dyn Link>, Leave> {
        self.silence.raced(&finish);
        self.edges.record_handshakes(finish.took);
        if let Some(won) = finish.won {
            return Ok(self.go_to(won));
        }
        self.rate_limits.connection = None;
        // Discard the token. Later attempts fetch one only once a link is up, because the network may be down for hours.
        self.token = Token::None;
        self.untrusted = match finish.untrusted == finish.entrants {
            true => self.untrusted + finish.entrants,
            false => 0,
        };
        if !self.ever_welcomed && self.untrusted >= self.edges.primary_count() {
            return Err(Leave::Close(CloseReason::Untrusted(finish.failure), None));
        }
        Err(Leave::Reconnect(finish.failure))
    }

    fn go_to(&mut self, won: Winner) -> Arc<dyn Link> {
        self.edges.go_to(&won.address);
        self.address = Arc::from(won.address);
        self.fallback.link_opened();
        self.mobility.moved = false;
        won.link
    }

    /// Awaits a future while disconnected, and handles controls, commands and timers meanwhile.
    pub(super) async fn offline<T>(&mut self, waited: impl Future<Output = T>) -> Result<T, Leave> {
        let mut waited = pin!(waited);
        loop {
            self.settle()?;
            let is_awaited = |reply: &Reply| !reply.is_background() && !matches!(reply, Reply::Ignored);
            let is_awaited =
                !self.ever_welcomed || self.replies.values().any(is_awaited) || self.pending_messages() > 0;
            self.backoff.set_awaited(is_awaited && self.may_hurry());
            let wake_at = self.wake_at();
            tokio::select! {
                done = &mut waited => return Ok(done),
                control = self.controls.recv() => self.offline_control(control).await?,
                command = self.commands.next(), if self.machine.has_room() => self.handle_command(command),
                () = tokio::time::sleep_until(wake_at) => self.handle_wake(),
                () = self.room.freed.notified(), if self.awaits_room => {}
                () = self.token.fetched() => {}
                () = self.lifecycle.abandoned() => {}
                () = self.outbox.woken() => {}
                () = self.shared.progress.made() => self.plan_save(),
            }
        }
    }

    async fn offline_control(&mut self, control: Option<Control>) -> Result<(), Leave> {
        match control {
            None => Err(Leave::Close(CloseReason::Local, None)),
            Some(Control::Close(completion)) => Err(Leave::Close(CloseReason::Local, Some(completion))),
            Some(Control::DropConnection(reply)) => {
                let _ = reply.send(None);
                Ok(())
            }
            Some(Control::Rebind(reply)) => self.rebind_offline(reply),
            Some(Control::Foreground(reply)) => {
                self.lifecycle.enter_foreground();
                self.rebind_offline(reply)
            }
            Some(Control::Lifecycle(transition, reply)) => {
                self.transition(transition, reply);
                Ok(())
            }
            Some(Control::Freeze(duration, reply)) => self.freeze(duration, reply).await,
        }
    }

    /// Fault injection: stops IO, commands and timers for `duration`. Controls are still handled, and a lifecycle transition ends it.
    pub(super) async fn freeze(
        &mut self,
        duration: Duration,
        reply: oneshot::Sender<()>,
    ) -> Result<(), Leave> {
        let until = Instant::now() + duration;
        let mut replies = vec![reply];
        let ended = loop {
            tokio::select! {
                () = tokio::time::sleep_until(until) => break Ok(()),
                control = self.controls.recv() => match control {
                    None => break Err(Leave::Close(CloseReason::Local, None)),
                    Some(Control::Close(completion)) => break Err(Leave::Close(CloseReason::Local, Some(completion))),
                    Some(Control::DropConnection(reply)) => drop(reply.send(None)),
                    Some(Control::Rebind(reply)) => self.rebind(reply),
                    Some(Control::Foreground(reply)) => {
                        self.lifecycle.enter_foreground();
                        self.rebind(reply);
                    }
                    Some(Control::Lifecycle(transition, reply)) => {
                        self.transition(transition, reply);
                        break Ok(());
                    }
                    Some(Control::Freeze(_, reply)) => replies.push(reply),
                },
            }
        };
        for reply in replies {
            let _ = reply.send(());
        }
        ended
    }
}
