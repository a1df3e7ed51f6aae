//! Signal handling: SIGINT and SIGTERM request a shutdown, and SIGHUP a reload. A supervised child also exits when its stdin closes.

use tokio::io::AsyncReadExt;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::Failure;

/// Listens from its making on; a signal that arrives while nobody waits is not lost.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Starts to listen. A supervised process also watches stdin, a pipe that only its supervisor
    /// holds: at its end the supervisor is gone, and the process ends at once, as if it had crashed.
    pub fn listen(supervised: bool) -> Result<Self, Failure> {
        let interrupt = listen_to(SignalKind::interrupt())?;
        let terminate = listen_to(SignalKind::terminate())?;
        if supervised {
            tokio::spawn(async {
                let mut byte = [0];
                while matches!(tokio::io::stdin().read(&mut byte).await, Ok(read) if read > 0) {}
                crate::tell::note("the supervisor is gone; exiting");
                std::process::exit(crate::failure::Exit::CouldNotRun as i32);
            });
        }
        Ok(Self { interrupt, terminate })
    }

    /// Waits for the next request to stop.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Requests to read files anew. A process that listens does not end by them.
#[derive(Debug)]
pub struct Hangups(Signal);

impl Hangups {
    /// Starts to listen.
    pub fn listen() -> Result<Self, Failure> {
        listen_to(SignalKind::hangup()).map(Self)
    }

    /// Waits for the next one. Several that come while nobody waits are one. Cancel-safe.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}

fn listen_to(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| {
        Failure::new(
            format!("cannot install signal handlers: {error}"),
            "throng",
            "report this as a bug",
        )
    })
}
