//! The features that need a cluster version, each with the words of its refusal.

use super::Feature;
use crate::model::ClusterVersion;

#[doc(hidden)]
impl Feature {
    pub const ATTRIBUTION: Self = Self::new(
        ClusterVersion::attributes_sanctions,
        "`staff`, `reason` and `locked` need",
    )
    .on_entry();
    pub const BANS: Self = Self::new(ClusterVersion::stores_bans, "bans need");
    pub const BLOCKS: Self = Self::new(
        ClusterVersion::enforces_blocks_everywhere,
        "checks of blocks need",
    )
    .on_entry();
    pub const BULK_REMOVAL: Self = Self::new(ClusterVersion::removes_in_bulk, "bulk removal needs");
    pub const CAPPED: Self = Self::new(
        ClusterVersion::caps_groups,
        "capped groups, direct chats and blocks need",
    );
    pub const DELIVERY: Self = Self::new(ClusterVersion::stores_delivery_policies, "delivery policies need");
    pub const EDIT_PUSH: Self = Self::new(ClusterVersion::announces_edits, "`notify` needs").on_entry();
    pub const EVENTS: Self = Self::new(ClusterVersion::records_events, "events need").on_entry();
    pub const EVIDENCE: Self = Self::new(
        ClusterVersion::keeps_report_evidence,
        "the evidence and filters of reports need",
    )
    .on_entry();
    pub const FOLLOWED_THREADS: Self = Self::new(ClusterVersion::follows_threads, "followed threads need");
    pub const IMPORT: Self = Self::new(ClusterVersion::imports_history, "history import needs").on_entry();
    pub const RECONCILIATION: Self = Self::new(
        ClusterVersion::reconciles_imports,
        "the updates, reactors and records of imports need",
    )
    .on_entry();
    pub const INVITATIONS: Self = Self::new(
        ClusterVersion::stores_invitations,
        "private groups and invitations need",
    )
    .on_entry();
    pub const KEY_LOCKS: Self = Self::new(
        ClusterVersion::protects_extensions,
        "locks of extension keys need",
    )
    .on_entry();
    pub const LIST_INTERVALS: Self = Self::new(
        ClusterVersion::stores_list_intervals,
        "list update intervals need",
    );
    pub const MODERATION: Self = Self::new(
        ClusterVersion::stores_moderation_policies,
        "word lists and hooks need",
    )
    .on_entry();
    pub const NAME_SEARCH: Self = Self::new(
        ClusterVersion::indexes_names,
        "the search for members and users needs",
    )
    .on_entry();
    pub const NAME_REVIEWS: Self =
        Self::new(ClusterVersion::reviews_names, "`review_names` needs").on_entry();
    pub const WORD_PATTERNS: Self = Self::new(
        ClusterVersion::stores_word_patterns,
        "`exceptions` and `wildcards` need",
    )
    .on_entry();
    pub const FILES: Self = Self::new(ClusterVersion::stores_files, "attachments need");
    pub const NOTIFY: Self = Self::new(
        ClusterVersion::stores_notification_settings,
        "notification settings need",
    );
    pub const PRESENCE: Self = Self::new(ClusterVersion::stores_delivery_policies, "presence needs");
    pub const PROFILES: Self =
        Self::new(ClusterVersion::stores_profiles, "profiles and app settings need").on_entry();
    pub const PUSH: Self = Self::new(ClusterVersion::supports_push, "push needs");
    pub const RATE_LIMITS: Self =
        Self::new(ClusterVersion::stores_rate_limits, "rate limits need").on_entry();
    pub const REACT: Self = Self::new(
        ClusterVersion::protects_extensions,
        "the permission `react` needs",
    )
    .on_entry();
    pub const REACTIONS: Self = Self::new(ClusterVersion::stores_annotations, "reactions need");
    pub const RECEIPTS: Self = Self::new(ClusterVersion::shares_receipts, "read receipts need");
    pub const REPORTS: Self = Self::new(ClusterVersion::stores_reports, "reports need");
    pub const SEARCH: Self = Self::new(ClusterVersion::supports_search, "search needs");
    pub const STAFF: Self = Self::new(
        ClusterVersion::audits_staff,
        "roles, staff tokens and the audit log need",
    )
    .on_entry();
    pub const SUSPENSIONS: Self = Self::new(ClusterVersion::suspends_users, "suspensions need").on_entry();
    pub const THREADS: Self = Self::new(ClusterVersion::indexes_threads, "threads and pins need");
    pub const USER_CONTENT: Self = Self::new(
        ClusterVersion::indexes_users,
        "the lists of a user's messages and reactions need",
    )
    .on_entry();
}
