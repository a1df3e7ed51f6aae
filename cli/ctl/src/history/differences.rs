//! Counts and prints the differences between a history file and the cluster.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Arguments;

use throng_output::output;

use crate::api::escape_controls;

/// The differences of one kind that are printed.
const SHOWN_MAX: u64 = 1_000;

/// The number of differences of each kind. A kind that begins with `kept_` is one that the import leaves as it is.
#[derive(Debug, Default)]
pub struct Differences(RefCell<BTreeMap<&'static str, u64>>);

impl Differences {
    pub fn add(&self, kind: &'static str, text: Arguments<'_>) {
        let mut counts = self.0.borrow_mut();
        let count = counts.entry(kind).or_default();
        *count += 1;
        if *count <= SHOWN_MAX {
            output::note(format_args!("{kind}: {}", escape_controls(&text.to_string())));
        } else if *count == SHOWN_MAX + 1 {
            output::note(format_args!("{kind}: further ones are only counted"));
        }
    }

    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.borrow().clone()
    }
}
