//! The parts that all scenarios share.
//!
//! A script runs between the simulation's windows, and drives the cluster through a [`Stage`]. Clients and the app's back end are
//! tasks on one host; they connect, draw random numbers and record checks through an [`Env`].
//!
//! ```text
//! fn run(options: Options, findings: &mut Findings) -> Result<()> {
//!     let mut stage = Stage::new(options, STEP_MAX)?;
//!     let world = stage.set_up(World::create)?;
//!     let played = play(&mut stage, &world);
//!     world.conclude(findings, stage.finish(), played)
//! }
//! ```

use std::time::Duration;

pub(super) use self::env::{ANY_EDGE, Env, SDK_DEADLINE, home_edge};
pub(super) use self::hosting::{Claim, host_push};
pub(super) use self::stage::Stage;
pub(super) use self::tallies::Tallies;
pub(super) use self::traffic::{Operations, Traffic, pick_recent};
use crate::net::Us;

mod env;
mod hosting;
mod stage;
mod tallies;
mod traffic;

pub(super) const MS: Us = 1_000;
pub(super) const SECOND: Us = 1_000 * MS;

/// Before a failed request is repeated.
pub(super) const RETRY_PAUSE: Us = 100 * MS;

/// Gives a scenario's state the methods and fields of the kit's type that it contains.
macro_rules! extend {
    ($outer:ty, $field:ident: $inner:ty) => {
        impl std::ops::Deref for $outer {
            type Target = $inner;

            fn deref(&self) -> &$inner {
                &self.$field
            }
        }
    };
    ($outer:ty, mut $field:ident: $inner:ty) => {
        $crate::scenario::kit::extend!($outer, $field: $inner);

        impl std::ops::DerefMut for $outer {
            fn deref_mut(&mut self) -> &mut $inner {
                &mut self.$field
            }
        }
    };
}
pub(super) use extend;

/// Sleeps in simulated time.
pub(super) async fn wait(time: Us) {
    tokio::time::sleep(Duration::from_micros(time)).await;
}
