//! All crash points of a record, in its order.

use std::collections::BTreeMap;

use anyhow::Result;
use rand::SeedableRng;
use rand::rngs::StdRng;
use throng_raft_store::store::segments::SEGMENTS_DIR;

use crate::disk::{Disk, Fate, Image};
use crate::expect::Owing;
use crate::mark::{Activity, Mark};
use crate::record::Step;

/// The minimum number of points in each activity of the sealer.
pub const ACTIVITY_POINTS_MIN: u64 = 200;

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
    /// What a sealer is doing then.
    pub activity: Option<Activity>,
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

/// For each step, the activity of the sealer during it.
fn activities(steps: &[Step]) -> Vec<Option<Activity>> {
    let mut activities = vec![None; steps.len()];
    let (mut start, mut created) = (0, 0);
    for (place, step) in steps.iter().enumerate() {
        match step {
            Step::Mark(Mark::Maintaining) => start = place,
            Step::Create { path, .. } if path.contains(SEGMENTS_DIR) => created = place,
            Step::Mark(Mark::Maintained {
                sealed,
                has_rewritten,
            }) => {
                activities[start..place].fill(*sealed);
                if *has_rewritten {
                    activities[created..place].fill(Some(Activity::Rewriting));
                }
            }
            _ => {}
        }
    }
    activities
}

/// Visits the points of a plan in order, until `visit` returns `false`.
pub fn walk(
    steps: &[Step],
    root: u64,
    plan: Plan,
    mut visit: impl FnMut(Point<'_>) -> Result<bool>,
) -> Result<()> {
    let activities = activities(steps);
    let mut changes = BTreeMap::<_, u64>::new();
    for (step, activity) in steps.iter().zip(&activities) {
        *changes.entry(*activity).or_default() += u64::from(is_change(step));
    }
    let per_change = plan.points.div_ceil(changes.values().sum::<u64>().max(1));
    let mut disk = Disk::new(root, plan.honest);
    let mut owing = Owing::default();
    let mut number = 0;
    for (place, step) in steps.iter().enumerate() {
        if let Step::Mark(mark) = step {
            owing.take(mark);
            continue;
        }
        disk.begin(step)?;
        let activity = activities[place];
        let variants = per_change.max(ACTIVITY_POINTS_MIN.div_ceil(changes[&activity]));
        for variant in 0..variants {
            let mine = number % plan.parts == plan.part && number >= plan.from;
            number += 1;
            if !mine {
                continue;
            }
            let mut random = StdRng::seed_from_u64(plan.seed ^ number.rotate_left(32));
            // The first variant loses everything. An only one takes turns, or no write would be torn.
            let variant = if variants == 1 { number % 3 } else { variant };
            let fate = Fate::of(variant, &mut random);
            let point = Point {
                number: number - 1,
                step: place,
                activity,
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
