//! The endpoints of offline push. The JSON forms of the reports are public, because `throng ctl push --json` prints them too.

mod control;
mod explain;
mod policy;
mod policy_json;
mod status;

pub use control::{PushPause, PushTest};
pub use explain::PushExplanation;
pub(crate) use policy_json::PushPolicy;
pub use status::{PushFailure, PushProvider, PushQuotaState, PushStatus, PushWorker, PushWorkerState};

use crate::routes::{Routes, routes};

pub(crate) const ROUTES: Routes = routes![
    "push",
    policy::get_push_policy,
    policy::set_push_policy,
    policy::remove_push_policy,
    policy::get_group_push_policy,
    policy::set_group_push_policy,
    policy::remove_group_push_policy,
    control::get_push_status,
    control::pause_push,
    control::resume_push,
    control::test_push,
    explain::explain_push,
];
