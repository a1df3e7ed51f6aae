//! All crash points of a record, in its order.

use anyhow::Result;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::disk::{Disk, Fate, Image};
use crate::expect::Owing;
use crate::record::Step;

/// Selects the crash points to visit.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    /// Determines the fates of unsynced writes.
    pub seed: u64,
    /// The minimum number of points.
    pub points: u64,
    /// Whether fsyncs take effect. If not, the checks must fail.
    pub honest: bool,
    /// The first point visited.
    pub from: u64,
    /// Only points whose number modulo `parts` is `part` are visited.
    pub part: u64,
    pub parts: u64,
}

/// A crash point.
#[derive(Debug)]
pub struct Point<'a> {
    /// Together with the record and the plan's `seed`, `points` and `honest`, the number reproduces the point.
    pub number: u64,
    /// The step during which the power is cut.
    pub step: usize,
    /// The fate of the unsynced writes.
    pub fate: Fate,
    /// The disk after the cut.
    pub image: Image,
    /// The expected contents of the store.
    pub owing: &'a Owing,
}

/// Whether a step changes the disk, and so has crash points.
fn is_change(step: &Step) -> bool {
    !matches!(step, Step::Mark(_))
}

/// Visits the points of a plan in order, until `visit` returns `false`.
pub fn walk(
    steps: &[Step],
    root: u64,
    plan: Plan,
    mut visit: impl FnMut(Point<'_>) -> Result<bool>,
) -> Result<()> {
    let changes = steps.iter().filter(|step| is_change(step)).count() as u64;
    let variants = plan.points.div_ceil(changes.max(1));
    let mut disk = Disk::new(root, plan.honest);
    let mut owing = Owing::default();
    let mut number = 0;
    for (place, step) in steps.iter().enumerate() {
        if let Step::Mark(mark) = step {
            owing.take(mark);
            continue;
        }
        disk.begin(step)?;
        for variant in 0..variants {
            let mine = number % plan.parts == plan.part && number >= plan.from;
            number += 1;
            if !mine {
                continue;
            }
            let mut random = StdRng::seed_from_u64(plan.seed ^ number.rotate_left(32));
            let fate = Fate::of(variant, &mut random);
            let point = Point {
                number: number - 1,
                step: place,
                fate,
                image: disk.image(fate, &mut random),
                owing: &owing,
            };
            if !visit(point)? {
                return Ok(());
            }
        }
        disk.finish(step)?;
    }
    Ok(())
}
