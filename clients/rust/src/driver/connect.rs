//! Establishing a connection: edge selection, backoff and fatal failures.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use throng_transport::Link;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::race::Winner;
use super::token::Token;
use super::{Control, Driver, Leave, RECONNECT_MAX, RECONNECT_MIN};
use crate::error::CloseReason;
use crate::session::State;

/// The initial interval for redialling silent edges, which costs about 4 KB/s. A client on another continent is then served within a
/// second and two round trips after an outage ends.
const REDIAL_MIN: Duration = Duration::from_millis(300);
/// The maximum redial interval: the longest that a user should wait once the network is back.
const REDIAL_MAX: Duration = Duration::from_secs(5);
/// The number of consecutive failed races per doubling of the redial interval: about 90 s of silence.
const FAILURES_PER_DOUBLING: u32 = 10;

impl Driver {
    /// Takes the standby link if one is up; otherwise waits for the backoff and races the edges.
    pub(super) async fn connect(&mut self) -> Result<Arc<dyn Link>, Leave> {
        self.mobility.attempt_started = None;
        if let Some(completion) = self.mobility.background_reply.take() {
            match self.suspend(completion).await? {}
        }
        if let Some(won) = self.failover.take_standby() {
            return Ok(self.go_to(won));
        }
        let attempts = self.attempts;
        self.watched.state.send_replace(State::Connecting { attempts });
        self.edges.forget_current_latency();
        let begun = self.failover.take_race();
        if begun.is_none() && (self.connection > 0 || attempts > 0) {
            let wait = self.reconnect_wait();
            self.offline(tokio::time::sleep(wait)).await?;
        }
        let skips_backoff = std::mem::take(&mut self.mobility.skips_backoff);
        self.attempts = self.attempts.saturating_add(1);
        if attempts == 0 {
            self.token.fetch(&*self.config.tokens);
        }
        let finish = begun.unwrap_or_else(|| {
            let candidates = self.edges.any(attempts, &mut self.random);
            let candidates = self.with_web_sockets(candidates, true);
            let again = if skips_backoff {
                Some(REDIAL_MIN)
            } else {
                redial_interval(attempts)
            };
            self.race(candidates, attempts, again)
        });
        let began = Instant::now();
        self.mobility.attempt_started = Some(began);
        let finish = self.offline(finish).await;
        if !matches!(&finish, Ok(finish) if finish.won.is_some()) {
            self.mobility.attempt_started = None;
        }
        let finish = finish?;
        self.edges.record_handshakes(finish.took);
        if let Some(won) = finish.won {
            return Ok(self.go_to(won));
        }
        self.last_race_took = began.elapsed();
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

    /// Exponential backoff, with jitter in the upper half so that the clients of a failed edge do not reconnect together. The duration
    /// of the last failed race is subtracted, and the server's `retry_after` is a lower bound.
    fn reconnect_wait(&mut self) -> Duration {
        let full = RECONNECT_MIN
            .saturating_mul(1 << self.attempts.min(10))
            .min(RECONNECT_MAX);
        let wait = full.mul_f64(self.random.random_range(0.5..=1.0));
        let wait = wait.saturating_sub(std::mem::take(&mut self.last_race_took));
        let wait = if self.mobility.skips_backoff {
            Duration::ZERO
        } else {
            wait
        };
        wait.max(std::mem::take(&mut self.retry_after))
    }

    /// Awaits a future while disconnected, and handles controls, commands and timers meanwhile.
    pub(super) async fn offline<T>(&mut self, waited: impl Future<Output = T>) -> Result<T, Leave> {
        let mut waited = pin!(waited);
        loop {
            self.turn();
            let wake_at = self.wake_at();
            tokio::select! {
                done = &mut waited => return Ok(done),
                control = self.controls.recv() => self.offline_control(control).await?,
                command = self.commands.next(), if self.machine.has_room() => self.handle_command(command),
                () = tokio::time::sleep_until(wake_at) => self.handle_wake(),
                () = self.room.freed.notified(), if self.awaits_room => {}
                () = self.token.fetched() => {}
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
            Some(Control::Foreground(reply)) => self.wake(reply),
            Some(Control::Background(completion)) if self.mobility.is_suspended => {
                let _ = completion.send(());
                Ok(())
            }
            Some(Control::Background(completion)) => Err(Leave::Suspend(completion)),
            Some(Control::Freeze(duration, reply)) => self.freeze(duration, reply).await,
        }
    }

    /// Fault injection: stops IO, commands and timers for `duration`. Controls are still handled.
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
                    Some(Control::Rebind(reply) | Control::Foreground(reply)) => self.rebind(reply),
                    Some(Control::Background(completion)) => break Err(Leave::Suspend(completion)),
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

/// The interval for redialling silent edges within a race; `None` in the first race. It starts short, to detect quickly that the
/// network is back, and doubles every [`FAILURES_PER_DOUBLING`] failures.
fn redial_interval(failures: u32) -> Option<Duration> {
    let doubled = 1 << (failures / FAILURES_PER_DOUBLING).min(10);
    (failures > 0).then(|| REDIAL_MIN.saturating_mul(doubled).min(REDIAL_MAX))
}
