# shellcheck shell=bash
# Settings and steps that .ci/run and .ci/release share.

# Tests whose toolchain is missing fail instead of skipping.
export CI=true
export CARGO_TERM_COLOR=never CARGO_TERM_PROGRESS_WHEN=never
export RUSTC_WRAPPER=$PWD/tests/unoptimised-harnesses

target=${CARGO_TARGET_DIR:-target}

# For a build that is made once: incremental state and many codegen units only pay off in the next one.
build_once() {
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_CI_CODEGEN_UNITS=1
    # For the other workspaces that a step builds, such as tools/flatc.
    export CARGO_PROFILE_CI_INHERITS=dev
}

# Builds the named programs, optimised, into $target/ci. With the features of the process tests, so that both link the same `throng`.
build() {
    cargo build --locked --profile ci --workspace --features throng/process-tests "${@/#/--bin=}"
}

# Tests that take a minute or more each on two slow cores. .ci/run skips them, and `.ci/release long-tests` runs them.
# shellcheck disable=SC2034
long_tests=(
    conformance::the_wrappers_of_the_rust_sdk_pass_a_sample
    fallback::the_native_sdks_pass_the_scenario_over_wss
    gathered_backup::a_backup_during_a_replay_and_a_move
    history::imported_history_survives_kills
    kotlin::the_page_the_example_and_the_tests_of_the_library_run
    package::an_unprivileged_user_runs_a_cluster
    replays::a_moved_and_an_added_shard
    replays::changed_messages_converge
    replays::kicks_fence_every_channel
    row_requests::an_idle_edge_replays_no_updates
    shard_loss::a_shard_that_lost_two_disks
    shards::shards_are_placed_and_one_that_loses_all_replicas
    tokens::an_edge_accepts_the_token_of_each_example_in_the_manual
    web::a_browser_runs_the_web_app_at_desktop_and_phone_width
    web::a_browser_runs_the_web_apps_shell_and_message_log
    web::a_window_loses_no_message_that_it_cannot_send_or_store
    web::firefox_sends_and_receives
    web::staff_moderate_in_the_console
    web::the_manual_and_the_examples_run_with_the_installed_client
    web::the_sdk_keeps_order_drops_removed_messages_and_crosses_slow_links
    web::the_tutorial_runs_in_an_empty_directory
    web::the_web_sdk_passes_its_vector_client_list_and_size_tests
    web::two_people_chat_in_browsers
    web::two_users_chat_in_a_host_of_the_installed_kit
)

# For `cargo check` and clippy, whose --all-targets omits the targets with `test = false`. The profile `test` adds the unit tests.
# shellcheck disable=SC2034
every_target=(--profile test --workspace --features throng/process-tests --lib --bins --examples --test '*')

step() {
    local title=$1 from=$SECONDS
    shift
    echo "==> $title"
    "$@"
    echo "<== $title: $((SECONDS - from)) s"
}

from_debian() {
    echo "installing $*"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# at_least VERSION COMMAND...: fails unless the first version number that the command prints is that one or a later one.
at_least() {
    local found
    found=$("${@:2}" | grep -oE '[0-9]+(\.[0-9]+)*\b' | sed -n 1p) || true
    if ! printf '%s\n' "$1" "$found" | sort --version-sort --check=quiet; then
        echo "install $2 $1 or later: PATH has ${found:-none}" >&2
        return 1
    fi
    echo "$2 $found"
}

# The tools beside Rust that tests drive: a C++ compiler and cmake for the FlatBuffers compiler,
# Python for the client written from the specification, valgrind for the counted instructions, curl and jq
# for the Server API, the languages in which docs/backend/tokens.md signs tokens, two browsers for the
# TypeScript SDK, Java with Maven for the Kotlin library, and Swift.
tools() {
    # Debian's packages of these are too old.
    at_least 16 cc -dumpversion
    at_least 16 c++ -dumpversion
    at_least 4.4 cmake --version
    at_least 3.15 python3 --version
    at_least 1.27 go version
    at_least 26 node --version
    at_least 25 java --version
    at_least 3.10 mvn --batch-mode --version
    local missing=()
    command -v make >/dev/null || missing+=(make)
    command -v valgrind >/dev/null || missing+=(valgrind)
    command -v git >/dev/null || missing+=(git)
    command -v shellcheck >/dev/null || missing+=(shellcheck)
    command -v curl >/dev/null || missing+=(curl)
    command -v jq >/dev/null || missing+=(jq)
    command -v php >/dev/null || missing+=(php-cli)
    command -v chromium >/dev/null || missing+=(chromium)
    command -v firefox-esr >/dev/null || missing+=(firefox-esr)
    command -v swift >/dev/null || command -v debootstrap >/dev/null || missing+=(debootstrap)
    [ ${#missing[@]} = 0 ] || from_debian "${missing[@]}"
    command -v swift >/dev/null || .ci/swift-root install
    cargo --version
}

# The process tests keep many sockets open; the usual soft limit of 1024 is below their need.
ulimit -n "$(ulimit -H -n)" 2>/dev/null || true

# Copies what the build of the tests has of our dependencies: no mistake is in these, and to compile them again takes
# longer than everything else about the mistakes. What does not fit cargo compiles anew.
dependencies() {
    mkdir -p "$2"
    (cd "$1" && find build -mindepth 1 -maxdepth 1 ! -name 'throng*' -print0 | xargs -0 cp -a --parents -t "$2")
}

# Selects the build with the injected bugs, which has a target directory of its own. Call it in a subshell.
with_bugs() {
    export THRONG_PLANTED=all CARGO_TARGET_DIR="$target/planted"
    build_once
    programs="$CARGO_TARGET_DIR/ci"
    [ -e "$programs" ] || [ ! -e "$target/ci/build" ] || dependencies "$target/ci" "$(realpath -m "$programs")"
}

# The bugs that the simulation must find; the first argument selects a share of them, as in 2/4.
bugs_simulation() (
    with_bugs
    build throng-sim
    "$programs/throng-sim" --planted-all --seeds 2000 --part "$@"
)

bugs_processes() (
    with_bugs
    local scratch="$CARGO_TARGET_DIR/scratch"
    rm -rf "$scratch" && mkdir -p "$scratch"
    build throng-power
    unnoticed no_sync '"acked_lost":[1-9]|"unopenable":[1-9]' \
        "$programs/throng-power" power-cut --points 2000 --json --dir "$scratch"
    local bug
    for bug in segment_not_synced segment_deleted_early; do
        unnoticed "$bug" '"unopenable":[1-9]' "$programs/throng-power" power-cut --points 2000 --json --dir "$scratch"
    done
    unnoticed sealed_delete_lost '"wrong":[1-9]' "$programs/throng-power" power-cut --points 2000 --json --dir "$scratch"
    rm -rf "$scratch"
)

# Only for releases: a node that never recovers is waited for in vain.
bugs_wrong_disks() (
    with_bugs
    local scratch="$CARGO_TARGET_DIR/scratch"
    rm -rf "$scratch" && mkdir -p "$scratch"
    build throng throng-cluster
    unnoticed stale_store_trusted 'has not resynced|"falsely_ready":[1-9]' \
        "$programs/throng-cluster" crash --rounds 3 --fault stale-disk --json --dir "$scratch/stale"
    unnoticed foreign_store_trusted 'has not refused|has discarded|"falsely_ready":[1-9]' \
        "$programs/throng-cluster" crash --rounds 2 --fault foreign-disk --json --dir "$scratch/foreign"
    rm -rf "$scratch"
)

bugs_refill() (
    with_bugs
    local test=(cargo test-package throng-core --locked --profile ci --test cluster refill::a_busy_shard)
    "${test[@]}"
    unnoticed log_not_held 'a second snapshot' "${test[@]}"
)

bugs_tests() (
    with_bugs
    # Only these targets: the others take longer to compile than everything else here.
    local tests=(cargo test --locked --profile ci --lib --test state --test storage --test sdk -p throng-features -p throng-state -p throng-raft-store -p throng-client -p throng-fanout -p throng-protocol -p throng-gateway)
    "${tests[@]}" --no-run
    local mistake package name
    while read -r mistake package name; do
        echo "$mistake in $package"
        "${tests[@]}" "$name" </dev/null
        unnoticed "$mistake" "^test .*$name .*FAILED" "${tests[@]}" "$name"
    done <<'END'
inbox_repeat_applied throng-state a_repeated_opening_does_not_empty_a_log
token_has_two_owners throng-state a_token_never_has_two_owners_and_leaves_no_records
rights_lost_unheard throng-state grants_from_before_a_loss_of_permissions_can_read_but_not_send
signal_not_judged throng-state a_member_who_is_muted_or_lacks_the_send_permission_cannot_signal
group_limits_ignored throng-state messages_and_changes_over_a_group_limit_are_refused
recalled_reply_counted throng-state summaries_threads_and_pins_equal_a_scan_of_the_log
floor_not_raised throng-state the_oldest_fences_fold_into_the_floor_and_leave_no_records
install_keeps_overlay throng-raft-store stale_overlay_records_do_not_shadow_an_installed_snapshot
edge_keeps_grant throng-fanout a_grant_before_a_fence_is_stale_and_a_later_one_starts_at_the_fence
gap_repair_skips throng-fanout a_gap_is_refetched_once_and_repaired_by_pages
old_page_served throng-state a_page_from_the_cache_equals_the_page_from_the_shard
recalled_page_is_back throng-gateway a_removed_entry_stays_removed_after_a_restart
ring_keeps_recalled throng-fanout the_ring_never_serves_the_content_of_a_recalled_message
page_serves_behind_fence throng-fanout catching_up_by_pages_stops_at_the_fence
skip_loses_recall throng-fanout a_skip_names_the_earlier_messages_that_were_changed_in_its_range
skip_past_fence throng-fanout a_fenced_subscriber_gets_every_entry_up_to_its_fence_and_skips_nothing
skip_without_consent throng-fanout a_subscriber_without_consent_never_skips
client_keeps_duplicates throng-protocol duplicates_are_dropped_and_an_overlapping_batch_is_cut
position_saved_ahead throng-client a_restart_retries_unacknowledged_sends_and_resumes_stored_positions
END
)

# Fails when a command with a mistake in it ends well, or ends otherwise without saying what is wrong.
unnoticed() {
    local mistake=$1 says=$2 log="$target/planted/$1.txt"
    shift 2
    if ! THRONG_MISTAKE=$mistake "$@" >"$log" 2>&1 </dev/null && grep -qE "$says" "$log"; then
        echo "$mistake was noticed"
    else
        tail -n 50 "$log"
        echo "$mistake was not noticed"
        return 1
    fi
}
