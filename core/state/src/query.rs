//! Read-only queries, from which a node answers requests. No command depends on them. They do not check that
//! the view is current: the caller confirms that with a quorum when the read must be linearizable.

mod access;
mod deletion;
mod directory;
mod events;
mod feed;
mod followed_threads;
mod forecast;
mod hidden;
mod inbox;
mod indexing;
mod list_update;
mod management;
mod member_index;
mod members;
mod membership;
mod mentions;
mod message;
mod missed;
#[doc(hidden)]
pub mod names;
mod notifications;
mod past_nodes;
mod profile;
mod push;
mod push_audience;
mod push_state;
mod reactions;
mod reads;
#[doc(hidden)]
pub mod receipts;
mod references;
#[doc(hidden)]
pub mod removed_runs;
mod reports;
#[doc(hidden)]
pub mod suspensions;
mod threads;
mod unread;
mod user_content;

use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;

use crate::error::ApplyError;
use crate::management::membership as memberships_of_users;
use crate::message::unread_backfill;
use crate::purge;
use crate::view::View;

#[doc(hidden)]
pub use crate::compat::query::*;
pub use crate::devices::query::{DeviceState, all_devices, claimed_tokens, device, devices, signed_out_ms};
pub use crate::events::webhook::webhooks;
#[doc(hidden)]
pub use crate::management::audit_log::audit_log;
#[doc(hidden)]
pub use crate::management::ban::{ban_in_effect, bans, has_expired_bans};
pub use crate::management::delivery::delivery_policy;
pub use crate::management::direct::{blocked_users, blocks_among, direct_chat};
#[doc(hidden)]
pub use crate::management::import_records::import_records;
pub use crate::management::invitation::{invitations, inviter, join_policy, preview_invitation};
pub use crate::management::presence::visible_members;
pub use crate::management::query::{
    channel_by_name, display_info, group_push, members_among, profile, profile_position, user_number,
};
pub use crate::message::append::Forecast;
#[doc(hidden)]
pub use crate::message::ban_scan::{next_app_scan, next_message_scan};
pub use crate::message::changes::ChangesQuery;
pub use crate::message::page::PageQuery;
#[doc(hidden)]
pub use crate::message::reaction::ReactionForecast;
pub use crate::message::rewritten::idempotency_hash;
pub use crate::message::rights::GrantCheck;
#[doc(hidden)]
pub use crate::meta::query::moderation;
pub use crate::meta::query::{
    api_keys, app_keys, app_push, app_settings, apps, cluster_keys, cluster_map, edge_rate_limits,
    erasure_jobs, erasure_notices, erasure_status, files_claimed, last_backup_ms, placement,
    rate_limit_rules, rate_limit_versions, rate_limits_changed, rate_limits_of,
};
pub use crate::outbox::query::{
    OutboxStatus, PendingDelivery, coalesce, fence_waits, inbox_position, outbox_acked, outbox_pending,
    outboxes,
};
pub use crate::session::inbox::inbox_watermarks;
pub use access::{
    AclPage, MemberChannels, ReadableChannels, access_list, accessible, acl_members, channel_details,
    member_channels, named_channels, readable_channels, user_group_members, user_groups,
};
pub use deletion::{deleted_channels, draft_cleanup, is_deleting, issued_channels, settings_channels};
pub use directory::{DirectoryPage, find_user, users};
pub use events::{event_apps, events, oldest_event};
pub use feed::{FeedPosition, FeedStep, feed_step, fence_table, fence_table_since};
pub use forecast::forecast;
pub use hidden::hidden;
pub use inbox::{inbox_expiry_ms, inbox_page, inbox_version};
#[doc(hidden)]
pub use indexing::{IndexPlan, SearchWatermark, SearchedApps, logs_after, searched_apps, unindexed};
pub use list_update::{UpdateRange, channel_update, is_fenced_since, losses_since};
pub use management::{
    GroupShards, MemberStatus, NumberPool, channels, channels_on, group_info, group_shards, groups,
    is_private, member_status, members, number_pool, roles,
};
pub use members::list_members;
pub use membership::{ListDetails, departed, list_details, member_since, memberships};
pub use mentions::{MentionPageQuery, inbox_mentions, mentions};
pub use message::{
    ChannelHead, ExtensionsPage, SentEntry, changes, channel, channel_head, check_channel_read,
    check_group_read, compact_page, due_channels, extensions, find_by_idempotency_key, is_hidden_from,
    message_options, messages, needs_clock_update, page, page_range, read_range, retention_due, signal,
    signal_by_grant, targeted_readers, versions,
};
pub use missed::{MissedBudget, missed};
pub use notifications::{defaults_for, followers, group_defaults, group_settings, user_settings};
pub use past_nodes::past_nodes;
pub use profile::{group_profile, profile_changes, profiles};
pub use push::{PushMessages, PushPoll, PushRecipients};
pub use push_audience::push_audience;
pub use push_state::{has_push_progress, push_rounds};
#[doc(hidden)]
pub use reactions::{
    DuePublications, ReactorsQuery, forecast_reaction, own_reactions, publications_due, reactors,
    skip_publications,
};
pub use reads::{channel_read, draft, read_all};
pub use references::{SelectedReferences, has_journal, references};
pub use reports::{ReportQuery, changes_report, oldest_evidence, report_files, reports};
#[doc(hidden)]
pub use threads::{
    IndexQuery, added_mentions, forecast_pin, forecast_thread_update, indexed, reply_recipients, skip_replies,
};
pub use unread::{has_changed, unread};
#[doc(hidden)]
pub use user_content::user_content;

/// The shard's cluster version.
pub fn cluster_version(view: &dyn View) -> Result<ClusterVersion, ApplyError> {
    crate::cluster_version::read(view)
}

/// Whether a `Backfill` command would find work.
#[doc(hidden)]
pub fn has_pending_backfill(view: &dyn View) -> Result<bool, ApplyError> {
    Ok(cluster_version(view)?.indexes_users() && !crate::backfill::is_done(view)?)
}

/// Whether a `Purge` command would find work: queued deletions, or an unfinished backfill after the upgrade to cluster version 2.
pub fn has_pending_purge(view: &dyn View, plane: Plane) -> Result<bool, ApplyError> {
    if purge::first(view)?.is_some() {
        return Ok(true);
    }
    let level = cluster_version(view)?;
    Ok(match plane {
        Plane::Management => level.indexes_memberships() && !memberships_of_users::is_backfilled(view)?,
        Plane::Message => level.counts_unread() && !unread_backfill::is_done(view)?,
        _ => false,
    })
}
