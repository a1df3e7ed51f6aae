//! Runs seeds and scenarios through the `throng-sim` binary.

use std::process::{Command, Output};

use throng_sim::scenario::drill_names;

fn sim(args: &[&str]) -> Output {
    let program = env!("CARGO_BIN_EXE_throng-sim");
    let output = Command::new(program).args(args).output();
    output.expect("the program was built with this test")
}

fn text(output: &Output) -> String {
    let err = String::from_utf8_lossy(&output.stderr);
    format!("{}{err}", String::from_utf8_lossy(&output.stdout))
}

#[test]
fn a_handful_of_seeds_passes() {
    let output = sim(&["--seeds", "8"]);
    let text = text(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.trim_end().ends_with("8 passed, 0 failed"), "{text}");
}

#[test]
fn a_seed_has_the_same_trace_in_every_process_and_another_seed_has_another() {
    let trace = |seed: &str, more: &[&str]| {
        let output = sim(&[&["--one", seed, "--json"], more].concat());
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(report["counts"]["acked"].as_u64() > Some(0), "{report}");
        report["trace"].as_u64().unwrap()
    };
    let first = trace("4", &[]);
    // Printing the history must not change the trace.
    assert_eq!(trace("4", &["--trace"]), first);
    assert_ne!(trace("5", &[]), first);
}

fn passes(scenario: &str) {
    let output = sim(&["--scenario", scenario]);
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
fn a_flood_of_one_app_neither_starves_another_nor_gets_it_refused() {
    passes("noisy_neighbour");
}

#[test]
fn goodput_holds_in_a_peak_and_the_backlog_drains_afterwards() {
    passes("peak");
}

#[test]
fn limits_that_span_nodes_stay_within_their_error_bound() {
    passes("error_bound");
}

#[test]
fn a_retry_gets_its_ack_under_a_slow_mode_of_six_hours() {
    passes("slow_mode");
}

#[test]
fn bans_hold_and_delete_exactly_their_users_messages_under_faults() {
    passes("bans");
}

#[test]
fn a_closed_group_admits_exactly_the_winners_of_its_code_under_faults() {
    passes("invitations");
}

#[test]
fn nothing_of_a_suspended_user_is_stored_under_faults() {
    passes("suspensions");
}

#[test]
fn reactions_threads_and_pins_match_their_calls_under_faults() {
    passes("reactions");
}

#[test]
fn an_import_resumes_under_faults_and_spares_live_idempotency_keys() {
    passes("import");
}

#[test]
fn notification_settings_and_devices_survive_faults() {
    passes("notifications");
}

#[test]
fn live_lists_equal_fresh_ones_and_reveal_no_closed_channel() {
    passes("lists");
}

#[test]
fn an_inbox_gets_each_due_entry_once_and_none_after_a_fence() {
    passes("inbox");
}

#[test]
fn skipping_needs_consent_stops_at_fences_and_leaves_no_message_out_of_date() {
    passes("hot");
}

/// The output of these scenarios includes a digest of all deliveries and their times.
fn passes_twice_alike(scenario: &str) {
    let run = || sim(&["--scenario", scenario]);
    let (first, second) = std::thread::scope(|scope| {
        let second = scope.spawn(run);
        (run(), second.join().expect("it does not panic"))
    });
    assert!(first.status.success(), "{}", text(&first));
    assert_eq!(text(&first), text(&second));
}

#[test]
fn pushes_are_neither_forbidden_nor_missed_and_depend_on_the_seed_alone() {
    passes_twice_alike("push");
}

#[test]
fn events_reach_stream_and_webhooks_in_order_and_wait_for_three_days() {
    passes_twice_alike("events");
}

#[test]
fn the_limits_of_a_push_provider_hold_across_workers() {
    passes("push_limits");
}

#[test]
fn replicas_move_under_faults_without_losing_a_message() {
    passes("scale_out");
}

#[test]
fn shards_of_different_ages_are_consistent_after_a_recovery() {
    passes("mixed_ages");
}

#[test]
fn lost_shards_are_recovered_while_the_others_serve() {
    passes("shard_loss");
}

#[test]
fn each_plane_fails_without_stopping_the_others() {
    passes("planes");
}

#[test]
fn an_undelivered_kick_takes_effect_when_the_grant_expires() {
    passes("grant_expiry");
}

#[test]
fn the_invariants_hold_in_every_drill() {
    drill_names().for_each(passes);
}

#[test]
fn invalid_arguments_are_a_usage_error() {
    assert_eq!(sim(&["--seeds", "many"]).status.code(), Some(2));
    assert_eq!(sim(&["--scenario", "unknown"]).status.code(), Some(2));
    assert_eq!(sim(&["--one", "1", "--seeds", "2"]).status.code(), Some(2));
}
