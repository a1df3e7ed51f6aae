//! A node declares its store stale if and only if the store went back in time: no crash, partition or slow disk may look like that.

use std::collections::BTreeMap;

use super::Violation;
use crate::history::{Host, What};
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut undetected = BTreeMap::new();
    for (place, event) in run.history.events().iter().enumerate() {
        let Host::Core(node) = event.host else { continue };
        match event.what {
            What::DiskRestored => {
                undetected.insert(node, place);
            }
            What::DeclaredStale => {
                undetected.remove(&node).ok_or_else(|| {
                    Violation::at(place, format!("node {node} declares an intact store stale"))
                })?;
            }
            _ => {}
        }
    }
    match undetected.pop_first() {
        Some((node, place)) => Err(Violation::at(
            place,
            format!("node {node} trusts its stale store"),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::story::Story;
    use super::*;

    fn verdict(events: Vec<What>) -> Result<(), Violation> {
        let mut story = Story::new();
        events
            .into_iter()
            .for_each(|what| story.event(Host::Core(1), what));
        story.check_with(check)
    }

    #[test]
    fn a_missed_and_a_false_detection_are_violations() {
        assert_eq!(verdict(vec![What::DiskRestored, What::DeclaredStale]), Ok(()));
        assert!(verdict(vec![What::DiskRestored]).is_err());
        assert!(verdict(vec![What::DeclaredStale]).is_err());
    }
}
