//! The actor and the reason of a sanction: a ban, kick, mute or suspension, its lifting, a deletion, or the close of a report.

use serde::{Deserialize, Serialize};

use crate::model::ids::{UserId, UserNumber};
use crate::model::limits::SANCTION_REASON_BYTES_MAX;

/// The longest name of an employee in bytes: room for an email address.
pub const STAFF_BYTES_MAX: usize = 256;

/// The caller's account of a sanction. An empty field is absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The employee for whom the app acts, who need not be a user.
    pub staff: String,
    pub reason: String,
}

impl Note {
    /// The note of a member, who can give only a reason.
    pub fn with_reason(reason: String) -> Self {
        let staff = String::new();
        Self { staff, reason }
    }

    pub fn is_empty(&self) -> bool {
        self.staff.is_empty() && self.reason.is_empty()
    }

    /// Validates the note. An error has the field and the cause.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        let too_long = |max| format!("at most {max} bytes are allowed");
        if self.staff.len() > STAFF_BYTES_MAX {
            Err(("staff", too_long(STAFF_BYTES_MAX)))
        } else if self.staff.contains(char::is_control) {
            Err(("staff", "control characters are not allowed".to_owned()))
        } else if self.reason.len() > SANCTION_REASON_BYTES_MAX {
            Err(("reason", too_long(SANCTION_REASON_BYTES_MAX)))
        } else {
            Ok(())
        }
    }
}

/// Who imposed or lifted a sanction, and why. It is stored, so the order of its fields is fixed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribution {
    /// The member; `None` for the app. An erasure replaces the name.
    pub by: Option<(UserId, UserNumber)>,
    pub note: Note,
}
