//! Role-based access control: each role is a list of operations, and any other operation is denied.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The rights of a staff token or of a limited API key. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Viewer,
    Moderator,
    Admin,
}

/// Reads for the console. [`super::privacy`] restricts those that return messages.
const VIEWER: &str = "
    get_caller get_settings
    list_reports list_group_reports get_report get_report_context get_report_file_urls
    list_messages get_message get_file_urls
    list_users search_users get_user get_user_by_number get_profile query_profiles list_memberships list_devices
    list_suspensions get_suspension get_message_deletion get_erasure
    list_groups get_group get_group_profile get_deletion list_roles
    list_members search_members get_member list_bans get_ban
    list_channels get_channel get_channel_profile get_access
    get_app_rate_limits get_default_rate_limits get_group_rate_limits get_channel_rate_limits get_user_rate_limits
    list_word_lists get_word_list check_text get_moderation_policy get_group_moderation_policy
    list_hooks get_hook list_webhooks get_webhook get_push_status get_push_policy get_group_push_policy";

/// Sanctions and word lists. Nothing here opens a report, a group or a channel, which would make private messages readable.
const MODERATOR: &str = "
    close_report delete_message recall_message clear_reaction
    remove_member remove_members mute_member unmute_member ban_user unban_user
    suspend_user lift_suspension sign_out remove_device
    archive_channel reopen_channel update_channel_rate_limits
    put_word_list delete_word_list set_moderation_policy";

/// The rest of the app's data and settings.
const ADMIN: &str = "
    list_audit_log list_events update_settings
    put_group update_group delete_group update_group_profile set_limits set_policy set_list_updates set_presence_visibility
    set_allowed_reactions remove_allowed_reactions preview_invitation revoke_invitation accept_invitation
    put_channel delete_channel update_channel_profile set_default_channel set_retention
    get_group_delivery set_group_delivery reset_group_delivery get_channel_delivery set_channel_delivery reset_channel_delivery
    add_members put_role remove_role assign_roles put_access list_listed let_in put_out
    list_user_groups put_user_group remove_user_group list_user_group_members fill take_out
    get_direct_chat put_direct_chat list_blocks block_user unblock_user
    send_message modify_message report_message expand_message read_expansion send_signal prepare_upload
    search_messages list_mentions list_replies list_threads list_pins pin_message unpin_message
    add_reaction remove_reaction list_reactors query_reactions list_receipts get_receipt_sharing set_receipt_sharing
    import_messages get_import_limits list_import_records write_import_records
    erase_user update_profile update_profiles list_user_messages list_user_reactions list_app_devices query_presence
    count_unread mark_read list_user_threads follow_thread unfollow_thread mark_thread_read
    get_user_notifications update_user_notifications
    get_group_notifications set_group_notifications remove_group_notifications
    get_channel_notifications set_channel_notifications remove_channel_notifications
    get_group_notification_default set_group_notification_default remove_group_notification_default
    get_channel_notification_default set_channel_notification_default remove_channel_notification_default
    update_default_rate_limits update_group_rate_limits update_user_rate_limits
    set_push_policy remove_push_policy set_group_push_policy remove_group_push_policy pause_push resume_push test_push explain_push
    pause_webhook resume_webhook seek_webhook skip_webhook_event";

/// Operations that return a token, a code or a secret, or that change where a webhook, a hook or a push goes. The list only proves that
/// each operation has a decision.
#[cfg(test)]
const NO_ROLE: &str = "
    make_token issue_staff_token create_invitation list_invitations
    put_webhook delete_webhook rotate_webhook_secret register_device
    put_hook delete_hook remove_moderation_policy set_group_moderation_policy remove_group_moderation_policy";

/// The operations that are `POST`s only because they need a body, and so stay out of the audit log.
pub const QUERIES: [&str; 4] = [
    "check_text",
    "query_presence",
    "query_profiles",
    "query_reactions",
];

impl Role {
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Moderator, Self::Admin];

    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Moderator => "moderator",
            Self::Admin => "admin",
        }
    }

    /// The lowest role that may call an operation; `None` if it needs an unrestricted key.
    pub(crate) fn required_by(operation: &str) -> Option<Self> {
        let lists = Self::ALL.into_iter().zip([VIEWER, MODERATOR, ADMIN]);
        lists
            .filter(|(_, list)| list.split_ascii_whitespace().any(|id| id == operation))
            .map(|(role, _)| role)
            .next()
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let role = Self::ALL.into_iter().find(|role| role.name() == name);
        role.ok_or("the roles are viewer, moderator and admin")
    }
}

#[test]
fn every_operation_has_exactly_one_decision() {
    let lists = [VIEWER, MODERATOR, ADMIN, NO_ROLE, "read_document"];
    let mut decided = Vec::from_iter(lists.iter().flat_map(|list| list.split_ascii_whitespace()));
    for operation in crate::openapi::operations() {
        let index = decided.iter().position(|id| *id == operation.id);
        let index = index.unwrap_or_else(|| panic!("add {} to a list in {}", operation.id, file!()));
        decided.swap_remove(index);
    }
    assert!(decided.is_empty(), "unknown, or listed twice: {decided:?}");
}
