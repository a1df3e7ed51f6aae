//! An open-loop load of random operations.

use std::fmt::Debug;
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;

use super::{Env, wait};
use crate::net::Us;

/// The random operations of a scenario.
pub trait Operations: Deref<Target = Env> + Send + Sync + 'static {
    type Kind: Copy + Debug + Send + Sync;
    type Channel: Copy + Send + Sync;

    /// `None` if the operation was not possible, was refused or timed out.
    fn perform(
        &self,
        kind: Self::Kind,
        channel: Self::Channel,
        random: &mut StdRng,
    ) -> impl Future<Output = Option<()>> + Send;

    /// Adds successes of a kind of operation. The run fails if they sum to zero.
    fn count_successes(&self, kind: Self::Kind, count: usize) {
        self.tallies.count(&format!("successes of {kind:?}"), count);
    }
}

/// Random operations for some time. A kind or channel that is listed twice is chosen twice as often.
pub struct Traffic<W: Operations> {
    pub kinds: Vec<W::Kind>,
    pub channels: Vec<W::Channel>,
    /// Between the starts of two operations.
    pub pause: RangeInclusive<Us>,
    pub duration: Us,
}

impl<W: Operations> Traffic<W> {
    /// Starts the operations, and waits for their responses.
    pub fn run(self, world: &Arc<W>) -> BoxFuture<'static, ()> {
        let world = Arc::clone(world);
        Box::pin(async move {
            let (mut random, mut tasks) = (world.random("traffic"), JoinSet::new());
            let end = world.now() + self.duration;
            while world.now() < end
                && let (Some(&kind), Some(&channel)) =
                    (self.kinds.choose(&mut random), self.channels.choose(&mut random))
            {
                let (world, mut own) = (Arc::clone(&world), StdRng::from_rng(&mut random));
                let operation: BoxFuture<'static, ()> = Box::pin(async move {
                    if world.perform(kind, channel, &mut own).await.is_some() {
                        W::count_successes(&world, kind, 1);
                    }
                });
                tasks.spawn(operation);
                wait(random.random_range(self.pause.clone())).await;
            }
            tasks.join_all().await;
        })
    }
}

/// Picks one of the last `recent` items or, as often, any. With `removes`, it is never picked again.
pub fn pick_recent<T: Copy>(
    items: &mut Vec<T>,
    recent: usize,
    removes: bool,
    random: &mut StdRng,
) -> Option<T> {
    let last = items.len().checked_sub(1)?;
    let first = match random.random() {
        true => items.len().saturating_sub(recent),
        false => 0,
    };
    let index = random.random_range(first..=last);
    Some(if removes {
        items.remove(index)
    } else {
        items[index]
    })
}
