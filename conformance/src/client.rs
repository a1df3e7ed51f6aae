//! Judges a client: a scripted edge faces its wire, and an adapter (docs/conformance-adapters.md) its API.
use crate::prelude::*;

mod adapter;
pub mod cases;
mod defaults;
mod edge;
pub mod features;
mod peer;
mod steps;
#[cfg(test)]
mod tests;
pub mod transport;

pub use self::defaults::{CHANNEL, EPOCH, GROUP, NUMBER, USER, USER_NUMBER, deliver, entry};
pub use self::edge::{Edge, Request};

pub fn cases(cases: &mut Cases) {
    cases::cases(cases);
    features::cases(cases);
    transport::cases(cases);
}

impl Cases {
    pub fn client(
        &mut self,
        name: impl Into<String>,
        body: impl Fn(&Edge) -> Check + Send + Sync + 'static,
    ) -> &mut Case {
        self.add(Role::Client, name, move |context| Edge::run(context, &body))
    }
}

/// The first line of an adapter, which is started for this and then serves the first case.
pub fn declaration(command: &[String]) -> Result<Value, String> {
    const START_TIMEOUT: Duration = Duration::from_secs(30);
    let adapter = adapter::Adapter::acquire(command, Instant::now() + START_TIMEOUT)?;
    let declaration = adapter.declaration.clone();
    adapter.release(command);
    Ok(declaration)
}
