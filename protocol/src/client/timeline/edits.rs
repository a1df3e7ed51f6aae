//! Edits whose bodies a page with `skip_superseded` has left out.

use super::Timeline;
use crate::frames::message::{AnnotationMap, Entry};
use crate::model::ids::Seq;
use crate::model::{Annotations, EntryKind};

/// Whether an entry is an edit whose body may have been left out.
fn is_bodiless_edit(entry: &Entry) -> bool {
    entry.kind == EntryKind::Modify.number() && entry.hole == 0 && entry.body.is_empty()
}

/// Turns a superseded edit without a body into a publication, which advances its message's version and keeps the body.
pub(super) fn neutralize_superseded(entry: &mut Entry, annotations: Option<&Annotations>) {
    if is_bodiless_edit(entry) && annotations.is_some_and(|all| all.edited_ms > entry.ts.millis()) {
        entry.kind = EntryKind::Expand.number();
    }
}

/// Rewrites a page with `skip_superseded` so that each entry is correct on its own, as a store needs it: its reader may be an older
/// release, lack the annotations, or load an edit without the message of the same page.
pub fn complete_edits(entries: &mut [Entry], annotations: &AnnotationMap) {
    for index in 0..entries.len() {
        let (earlier, rest) = entries.split_at_mut(index);
        let edit = &mut rest[0];
        neutralize_superseded(edit, annotations.get(edit.seq));
        if is_bodiless_edit(edit)
            && let Some(message) = earlier.iter().find(|message| message.seq == edit.target)
        {
            edit.body = message.body.clone();
        }
    }
}

impl Timeline {
    /// The newest message that is known only from an edit, if there is one.
    #[doc(hidden)]
    pub fn edited_but_not_loaded(&self) -> Option<Seq> {
        let mut changes = self.pending.values().rev().map(|(change, _)| change);
        let edit = changes.find(|change| change.kind == EntryKind::Modify.number() && change.hole == 0)?;
        (!self.messages.contains_key(&edit.target)).then_some(edit.target)
    }
}
