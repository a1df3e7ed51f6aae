//! Tests await events instead of sleeping, which would make them flaky.
use crate::rust::{code, lines_with, only_tests};
use crate::{File, Finding, Tree};

/// Test files that may sleep, and why no event can be awaited there.
const ALLOWED: &[(&str, &str)] = &[
    (
        "core/src/cluster/moderation/hooks/tests.rs",
        "models arrivals, service times and retry delays on a paused clock",
    ),
    (
        "raft-store/src/state/sealer/tests.rs",
        "varies the time between a flush and a step on a paused clock",
    ),
    (
        "gateway/src/upstream/list_window.rs",
        "models the duration of a list on a paused clock",
    ),
    (
        "core/tests/cluster/support.rs",
        "polls conditions and metrics before a deadline, since elections and applies send no notification",
    ),
    (
        "core/tests/cluster/slow_motion.rs",
        "paces the steps of a paused clock",
    ),
    (
        "core/api/src/timeout_stream.rs",
        "tests the write timeout; the clock is paused",
    ),
    (
        "core/api/tests/api/support.rs",
        "polls before a deadline until the node's cached keys or its push workers have caught up",
    ),
    (
        "core/push/src/engine/tests.rs",
        "lets the engine's timers run; the clock is paused",
    ),
    (
        "core/push/src/engine/tests/providers.rs",
        "measures rates and lets backoffs pass, in virtual time",
    ),
    (
        "core/push/src/engine/tests/script.rs",
        "injects slow replies; the clock is paused",
    ),
    (
        "core/push/src/engine/tests/withdrawal.rs",
        "lets the checks of shown notifications run, also where none must follow; the clock is paused",
    ),
    (
        "gateway/tests/edge/suspensions.rs",
        "the clock is paused, and the end of a suspension is the subject",
    ),
    (
        "gateway/tests/edge/grants.rs",
        "the clock is paused, and the age of a grant is the subject",
    ),
    (
        "gateway/tests/edge/partial_lists.rs",
        "the clock is paused, and the duration of an outage is the subject",
    ),
    (
        "gateway/tests/edge/metrics.rs",
        "the clock is paused, and the age of a missing ack is the subject",
    ),
    (
        "gateway/tests/edge/hot.rs",
        "lets the window of an overload pass, which any traffic would prolong",
    ),
    (
        "gateway/tests/edge/policy_reads.rs",
        "tests the expiry of a cached policy and the rate of entries",
    ),
    (
        "protocol/transport/src/hedge.rs",
        "tests slow calls; the clock is paused",
    ),
    (
        "core/api/tests/api/call_limit.rs",
        "polls before a deadline until the node has loaded a changed limit",
    ),
    (
        "core/api/tests/api/deletion.rs",
        "polls the status of a deletion before a deadline, as a back end does",
    ),
    (
        "clients/rust/tests/sdk.rs",
        "a server blocked by backpressure causes no event: two equal byte counts in a row show it",
    ),
    (
        "clients/rust/tests/sdk/failover.rs",
        "tests a client's behaviour over minutes and hours; the clock is paused",
    ),
    (
        "clients/rust/tests/sdk/fallback.rs",
        "tests a client's behaviour over minutes and hours; the clock is paused",
    ),
    (
        "clients/rust/tests/sdk/mobile.rs",
        "tests a client's behaviour over minutes and hours; the clock is paused",
    ),
    (
        "clients/rust/tests/sdk/net.rs",
        "simulates the retransmission timer of a handshake; the clock is paused",
    ),
    (
        "protocol/transport/src/client_socket.rs",
        "polls the local address, because the replacement of a socket causes no event",
    ),
    (
        "clients/rust/tests/sdk/lists.rs",
        "frames must arrive while no list is waiting for them; the clock is paused",
    ),
    (
        "clients/rust/tests/sdk/profiles.rs",
        "tests cache expiry and late callers; the clock is paused",
    ),
    (
        "tests/cluster/src/bad_day.rs",
        "the durations of faults are the scenario",
    ),
    (
        "tests/cluster/src/bad_day/community.rs",
        "paces the raiders, and gives them time before their bans",
    ),
    (
        "tests/cluster/src/bad_day/usage.rs",
        "spreads samples over a period",
    ),
    (
        "tests/cluster/e2e/balancer.rs",
        "polls a health check before a deadline, as a load balancer does",
    ),
    (
        "tests/cluster/e2e/main.rs",
        "paces the polls of files, commands and health checks, each before a deadline",
    ),
    (
        "tests/cluster/e2e/row_requests.rs",
        "a time without changes and without clients is the scenario",
    ),
    (
        "tests/cluster/e2e/site/demo.rs",
        "polls a member count before a deadline: there is no notification of it",
    ),
    (
        "gateway/src/live/lists/budget/tests.rs",
        "the clock is paused, and the pace over time is the subject",
    ),
    (
        "gateway/tests/edge/list_budget.rs",
        "it obeys the `retry_after_ms` that it tests",
    ),
    (
        "tests/cluster/e2e/phone.rs",
        "the silence of a client in the background causes no event",
    ),
    (
        "protocol/transport/src/pool/dial.rs",
        "tests the timing of outages and connection attempts; the clock is paused",
    ),
    (
        "core/src/raft/snapshot_sender.rs",
        "injects slow and stalled responses; the clock is paused",
    ),
    (
        "core/src/raft/group_commit.rs",
        "tests how long a batch waits for further proposals; the clock is paused",
    ),
    (
        "raft-store/tests/storage/apply.rs",
        "the clock is paused, and the time of a flush is the subject",
    ),
    (
        "raft-store/tests/storage/raft.rs",
        "retries before a deadline during elections, and crashes replicas at random times",
    ),
    (
        "raft-store/tests/storage/sim_disk.rs",
        "tests how long a lingering write is delayed; the clock is paused",
    ),
    (
        "raft-store/tests/storage/wal.rs",
        "polls the length of a file that a background thread trims",
    ),
    (
        "core/tests/cluster/forwarding.rs",
        "measures time in steps, so that a pause of the process does not count",
    ),
    (
        "gateway/tests/edge/wan_link.rs",
        "simulates the latency and outages of the link to the core",
    ),
    (
        "tests/sim/src/clients.rs",
        "a simulated client waits before it connects again; the time is simulated",
    ),
    (
        "tests/sim/src/clients/unread.rs",
        "a simulated client waits before it requests its list again; the time is simulated",
    ),
    (
        "tests/sim/src/clients/back_end.rs",
        "waits in simulated time before it retries at the next node",
    ),
    (
        "tests/sim/src/exchange.rs",
        "waits in simulated time between polls of a membership change",
    ),
    (
        "tests/sim/src/levels.rs",
        "waits in simulated time between attempts to raise the cluster version",
    ),
    (
        "tests/sim/src/net/tests.rs",
        "tests the drift of a host's clock; the time is simulated",
    ),
    (
        "tests/sim/src/rate_limits.rs",
        "paces the changes of rate limits; the time is simulated",
    ),
    (
        "tests/sim/src/scenario/kit.rs",
        "paces the clients and back ends of the scenarios; the time is simulated",
    ),
    (
        "tests/cluster/src/phone/app.rs",
        "the moment at which the user opens the app is a random input",
    ),
    (
        "tests/cluster/src/phone/days.rs",
        "the time between two steps is a random input",
    ),
    (
        "tests/cluster/src/grey/faults.rs",
        "the length of a fault, and the window in which goodput is measured",
    ),
    (
        "tests/cluster/src/grey/recording.rs",
        "the interval between scrapes",
    ),
    (
        "tests/cluster/src/grey/symptoms.rs",
        "the delay of a pre-send hook is the fault itself; paces reconnects, and polls the status before a deadline",
    ),
    (
        "tests/cluster/src/grey/why.rs",
        "the injected delay is the fault itself",
    ),
    (
        "tests/cluster/src/throttle.rs",
        "the duty cycle of the CPU throttle",
    ),
    (
        "tests/cluster/src/planes.rs",
        "the length of an outage is the fault itself",
    ),
    (
        "tests/cluster/src/upgrades/moderation.rs",
        "the delay of a pre-send hook is the fault itself",
    ),
    (
        "tests/cluster/src/crash/inject.rs",
        "how long a fault lasts, and when a starting process is hit, is the fault itself and chosen by seed",
    ),
    (
        "tests/sdk/languages/scenario/search.rs",
        "polls below the rate limit until messages are indexed, which no event announces",
    ),
    (
        "clients/python/scripts/driver.py",
        "`asyncio.sleep(0)` lets a task start before it is cancelled",
    ),
    (
        "clients/python/tests/released.py",
        "`asyncio.sleep(0)` yields to the event loop",
    ),
    (
        "clients/python/tests/idioms.py",
        "yields to the event loop, and blocks it once so that a result arrives while its wait is being cancelled",
    ),
    (
        "docs/streaming-bot.py",
        "an example, not a test: it paces its edits and backs off before a retry",
    ),
    (
        "tests/python/client.py",
        "waits for `retry_after_ms` before it retries",
    ),
    (
        "tests/push/harness/cluster.py",
        "polls the push status and the mocks' counts before a deadline, as an operator does",
    ),
    (
        "tests/deploy/containers.py",
        "polls probes, logs and processes before a deadline, as a kubelet does",
    ),
    (
        "tests/deploy/manifests.py",
        "polls the API server's readiness before a deadline",
    ),
];

/// Directories that contain only test code.
const TEST_FOLDERS: &[&str] = &["tests/"];

/// Calls of `sleep` that are not allowlisted, in test files, inline test modules and Python files; and stale entries of the allowlist.
#[must_use]
pub fn findings(tree: &Tree) -> Vec<Finding> {
    found_with(tree, ALLOWED)
}

fn found_with(tree: &Tree, allowed: &[(&str, &str)]) -> Vec<Finding> {
    let mut found = Vec::new();
    for file in tree.files.iter().filter(|file| !file.is_generated()) {
        let lines = sleeping_lines(file);
        match (allowed.iter().any(|(path, _)| *path == file.path), lines.is_empty()) {
            (true, true) => found.push(format!(
                "{}: listed in tools/tidy/src/waits.rs and never sleeps; take it off the list",
                file.path
            )),
            (false, false) => found.extend(lines.iter().map(|line| {
                format!(
                    "{}:{line}: a test sleeps; await the event (a frame, a line of output, a readiness response), \
                     or list the file with its reason in tools/tidy/src/waits.rs",
                    file.path
                )
            })),
            _ => {}
        }
    }
    for (path, _) in allowed.iter().filter(|(path, _)| tree.text(path).is_none()) {
        found.push(format!(
            "{path}: listed in tools/tidy/src/waits.rs and does not exist; take it off the list"
        ));
    }
    found
}

fn sleeping_lines(file: &File) -> Vec<usize> {
    if file.is("py") {
        return lines_with(&file.text, "sleep(");
    }
    if !file.is("rs") {
        return Vec::new();
    }
    let all_test = file.is_test() || TEST_FOLDERS.iter().any(|folder| file.path.starts_with(folder));
    if all_test {
        return lines_with(&code(&file.text), "sleep(");
    }
    let tests = only_tests(&file.text);
    let before = file.text[..file.text.len() - tests.len()].lines().count();
    lines_with(&code(tests), "sleep(")
        .into_iter()
        .map(|line| line + before)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLEEPING: &str = "fn f() {}\n#[cfg(test)]\nmod tests {\n    fn t() { sleep(ONE_SECOND) }\n}\n";

    #[test]
    fn a_sleeping_test_is_found_with_its_line() {
        let found = found_with(&Tree::of(&[("core/src/a.rs", SLEEPING)]), &[]);
        assert!(found[0].starts_with("core/src/a.rs:4:"), "{found:?}");
        let python = Tree::of(&[("tests/python/session.py", "time.sleep(1)\n")]);
        assert_eq!(found_with(&python, &[]).len(), 1);
    }

    #[test]
    fn product_code_may_sleep() {
        assert!(
            found_with(
                &Tree::of(&[("core/src/a.rs", "async fn f() { sleep(backoff).await }\n")]),
                &[]
            )
            .is_empty()
        );
    }

    #[test]
    fn an_allowlisted_file_may_sleep_and_is_stale_if_it_does_not() {
        let listed = [("core/src/a.rs", "reason")];
        assert!(found_with(&Tree::of(&[("core/src/a.rs", SLEEPING)]), &listed).is_empty());
        assert!(
            found_with(&Tree::of(&[("core/src/a.rs", "fn f() {}\n")]), &listed)[0].contains("never sleeps")
        );
        assert!(found_with(&Tree::of(&[]), &listed)[0].contains("does not exist"));
    }
}
