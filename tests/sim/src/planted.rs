//! The injected bugs that the simulation must find, each with its intended detector.
//!
//! A bug may violate several invariants, and counts as found once the intended one is among them. The injection sites are in the product
//! (`throng_planted::injected_bug!`), and `docs/develop/testing.md` describes the bugs.

use std::io;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// An injected bug that some seed must detect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mistake {
    /// The name at its `injected_bug!` sites.
    pub name: &'static str,
    /// The invariant, or the scenario, that must detect it.
    pub found_by: &'static str,
    /// The drill that stages the situation it needs, if random seeds rarely do.
    pub drill: Option<&'static str>,
}

const fn mistake(name: &'static str, found_by: &'static str) -> Mistake {
    Mistake {
        name,
        found_by,
        drill: None,
    }
}

const fn drilled(name: &'static str, found_by: &'static str, drill: &'static str) -> Mistake {
    Mistake {
        name,
        found_by,
        drill: Some(drill),
    }
}

/// All injected bugs, sorted by name.
pub const MISTAKES: &[Mistake] = &[
    drilled("ack_before_sync", "acked_survives", "power_loss"),
    drilled("applied_twice", "replicas", "restarted_replica"),
    drilled("archive_lets_expand", "archives", "rights"),
    drilled("change_of_others", "change_rights", "rights"),
    mistake("change_told_by_reads", "targets"),
    mistake("change_told_to_all", "targets"),
    mistake("change_without_version", "changes_shown"),
    mistake("client_takes_over_gap", "no_hole"),
    drilled("clock_leaps", "refusals", "clock_leap"),
    mistake("conflict_not_checked", "same_answer"),
    drilled("count_without_quorum", "unread", "deposed_leader"),
    mistake("deaf_leader_stays", "progress"),
    mistake("debit_not_sent", "error_bound"),
    mistake("dedupe_expires_early", "once"),
    mistake("deleted_channel_stays", "deleted"),
    drilled("emptied_disk_votes", "acked_survives", "emptied_disk"),
    mistake("event_of_another_app", "events"),
    mistake("everything_counts", "counted"),
    drilled("feed_without_fences", "fence_reads", "rights"),
    drilled("fence_not_judged_in_apply", "fence_sends", "kick_in_flight"),
    mistake("global_level_raises", "notifications"),
    drilled("hidden_anew", "hidden", "unread_counts"),
    mistake("hung_leader_stays", "hung_leader"),
    mistake("inbox_entry_after_kick", "inbox"),
    mistake("kept_page_for_all", "access"),
    drilled("kick_done_early", "fence_sends", "late_fence"),
    mistake("kind_change_writes_no_reference", "inbox"),
    mistake("last_change_unpublished", "reactions"),
    mistake("late_vote_ignored", "slow_election"),
    mistake("lease_forgotten", "restarted_follower"),
    mistake("limit_before_dedupe", "slow_mode"),
    mistake("limit_not_charged", "within_limits"),
    drilled("list_misses_changes", "unread", "refreshed_list"),
    drilled("list_names_private", "access", "rights"),
    mistake("live_list_names_private", "access"),
    drilled("loss_of_access_unheard", "access", "lost_access"),
    mistake("lost_replicas_form_quorum", "shard_loss"),
    mistake("mention_kept_after_recall", "lists"),
    mistake("mention_outlives_edit", "mentions"),
    mistake("mention_outlives_message", "mentions"),
    drilled("mute_lost_by_leaving", "mutes", "rights"),
    mistake("named_mention_lost", "mentions"),
    mistake("newcomers_mentioned", "mentions"),
    drilled("old_grant_is_final", "refusals", "rights"),
    drilled("old_report_counts", "unread", "unread_counts"),
    mistake("one_queue_for_all", "noisy_neighbour"),
    drilled("outbox_acked_early", "fence_done", "late_fence"),
    drilled("outbox_lost_by_new_leader", "fence_done", "late_fence"),
    mistake("own_message_in_summary", "lists"),
    drilled("own_recall_counted_twice", "unread", "unread_counts"),
    mistake("page_with_anchor", "pages"),
    drilled("place_outlives_membership", "access", "rights"),
    mistake("private_update_after_loss", "lists"),
    mistake("push_after_kick", "push"),
    mistake("push_cursor_before_send", "push"),
    mistake("push_misses_private_mention", "push"),
    mistake("push_overtakes_withdrawal", "push"),
    mistake("push_recalled_text", "push"),
    mistake("quote_misses_earlier_change", "quotes_told"),
    mistake("quote_not_told", "quotes_told"),
    mistake("reading_goes_back", "unread"),
    mistake("recall_keeps_body", "changes_shown"),
    mistake("reference_lost_by_new_leader", "inbox"),
    mistake("replica_deleted_early", "scale_out"),
    mistake("resend_on_timeout", "peak"),
    mistake("resume_off_by_one", "no_hole"),
    mistake("retry_under_new_key", "nothing_invented"),
    drilled("return_reads_absence", "fence_reads", "rights"),
    mistake("returning_replica_keeps_id", "scale_out"),
    mistake("ring_serves_behind_fence", "fence_reads"),
    drilled("roles_outlive_membership", "change_rights", "rights"),
    mistake("sealed_delete_lost", "replicas"),
    drilled("segment_deleted_early", "durable", "sealed_changes"),
    mistake("setting_outlives_group", "notifications"),
    mistake("shard_formed_twice", "scale_out"),
    mistake("signal_told_twice", "signals"),
    mistake("skip_loses_recall", "hot"),
    mistake("skip_past_fence", "hot"),
    mistake("skip_without_consent", "hot"),
    mistake("snapshot_without_dedupe", "replicas"),
    mistake("snapshot_without_fences", "replicas"),
    drilled("stale_read", "fresh_reads", "deposed_leader"),
    mistake("stale_store_trusted", "stale_stores"),
    drilled("sweep_forgets_keys", "retention", "retry_after_removal"),
    mistake("sweep_takes_one_more", "retention"),
    mistake("targets_ignored", "targets"),
    mistake("token_has_two_owners", "notifications"),
    mistake("ts_page_with_anchor", "ts_reads"),
    mistake("ts_without_max", "ascending"),
    mistake("unquoted_still_told", "deleted"),
    drilled("vote_not_saved", "durable", "power_loss"),
    mistake("webhook_cursor_stored_first", "events"),
    mistake("webhook_recalled_body", "events"),
    mistake("wide_mention_lost", "mentions"),
];

/// Looks a bug up by name. The error lists all valid names.
pub fn named(name: &str) -> Result<Mistake, String> {
    let found = MISTAKES.iter().copied().find(|mistake| mistake.name == name);
    found.ok_or_else(|| {
        let names: Vec<&str> = MISTAKES.iter().map(|mistake| mistake.name).collect();
        format!(
            "unknown injected bug `{name}`; expected one of {}",
            names.join(", ")
        )
    })
}

/// Enables an injected bug in this process. Fails if the build contains none.
pub fn choose(name: &str) -> io::Result<()> {
    if throng_planted::choose!(name) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "cannot enable `{name}`: this build contains no injected bugs"
    )))
}

/// Whether this build contains the injected bugs.
#[must_use]
pub fn holds_mistakes() -> bool {
    throng_planted::BUILT == Some("all")
}

/// Builds this program with the injected bugs in a separate target directory, and runs it with the same arguments.
/// The profile is `release` if this is a release build, and otherwise `ci`, because `dev` is too slow to search many seeds.
///
/// # Errors
/// When cargo cannot be run or the build fails.
pub fn again_with_mistakes() -> io::Result<ExitCode> {
    let program = build()?;
    let status = Command::new(program).args(std::env::args_os().skip(1)).status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(1)))
}

fn build() -> io::Result<PathBuf> {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()?;
    let folder = root.join("target/planted");
    let profile = if cfg!(debug_assertions) { "ci" } else { "release" };
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let status = Command::new(cargo)
        .args([
            "build",
            "--locked",
            "-p",
            "throng-sim",
            "--profile",
            profile,
            "--target-dir",
        ])
        .arg(&folder)
        .env("THRONG_PLANTED", "all")
        .current_dir(&root)
        .status()?;
    if !status.success() {
        return Err(io::Error::other("the build with injected bugs failed"));
    }
    Ok(folder
        .join(profile)
        .join(format!("throng-sim{}", std::env::consts::EXE_SUFFIX)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{invariants, scenario};

    #[test]
    fn every_injected_bug_names_an_existing_detector_and_drill() {
        for mistake in MISTAKES {
            let known = invariants::ALL
                .iter()
                .any(|invariant| invariant.name == mistake.found_by);
            assert!(known || scenario::named(mistake.found_by).is_ok(), "{mistake:?}");
            assert!(
                mistake.drill.is_none_or(|drill| scenario::named(drill).is_ok()),
                "{mistake:?}"
            );
        }
        assert!(MISTAKES.len() >= 18);
        assert!(MISTAKES.windows(2).all(|pair| pair[0].name < pair[1].name));
    }

    #[test]
    fn a_normal_build_refuses_to_enable_an_injected_bug() {
        if !holds_mistakes() {
            assert!(choose("ack_before_sync").is_err());
        }
    }
}
