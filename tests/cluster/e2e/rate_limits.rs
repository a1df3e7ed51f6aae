//! `throng ctl limits` against a running cluster.

use serde_json::json;
use throng_client::{Direction, Seq};

use crate::support::{Cluster, Room, TempCluster, until};
use crate::{START, metrics, observed};

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_limits_an_app_and_finds_the_refused_user() {
    let cluster = &TempCluster::up(1);
    invalid_flags_are_explained(cluster);
    cluster.ctl("limits show").prints(0, "has no rate limits");
    cluster.ctl("limits preset public").prints(0, "20/s (burst 30)");
    cluster
        .ctl("limits preset public")
        .prints(0, "nothing was changed");
    cluster.ctl("limits show").prints(0, "1MiB/s (burst 8MiB)");
    let preset = cluster.ctl("limits show --json").json();
    let rules = preset["limits"].as_array().expect("a list");
    assert!(
        rules
            .iter()
            .all(|rule| rule["scope"] == "user" || rule["scope"] == "channel")
    );

    let set = cluster.ctl("limits set --scope app --kind message --rate 100");
    set.prints(0, "the app");
    let set = cluster.ctl("limits set --scope channel --kind message --rate 1/h");
    set.prints(0, "1/h (burst 1)");
    cluster.create_hall("town", "ann");
    let limit = |rate: u32| {
        cluster.request(
            "PATCH",
            "groups/town/rate-limits",
            json!({"message": {"rate": rate}}),
        )
    };
    assert_eq!(limit(101)["error"]["name"], "invalid_field");
    assert_eq!(limit(100)["message"]["rate"], 100);
    cluster.ctl("limits show").prints(0, "group town");
    let default = r#"api PATCH /v1/rate-limits/defaults/user {"message":{"rate":9}}"#;
    cluster.ctl(default).prints(0, "9");
    cluster
        .ctl("limits show")
        .prints(0, "overridden by the back end's default");

    let send = || {
        cluster.request(
            "POST",
            "groups/town/channels/hall/messages",
            json!({"text": "hello"}),
        )
    };
    let refusal = until(send, |answer| !answer["error"].is_null());
    let named = ["name", "scope", "kind"].map(|field| refusal["error"][field].clone());
    assert_eq!(named, ["rate_limited", "channel", "message"]);
    let top = cluster.ctl("limits top --json").json();
    let refused = top["most_refused"].as_array().expect("a list");
    assert!(refused.iter().any(|row| row["name"] == "town/hall"), "{top}");

    refusals_reach_the_metrics(cluster).await;

    cluster
        .ctl("limits remove --all")
        .prints(0, "no longer applies: the app, message");
    until(send, |answer| answer["error"].is_null());
    let left = cluster.ctl("limits show --json").json();
    assert_eq!(left["limits"][0]["set_by"], "back_end");
}

/// Adds a refusal by the edge to those of the core.
async fn refusals_reach_the_metrics(cluster: &Cluster) {
    let set = cluster.ctl("limits set --scope user --kind history_bytes --rate 1/h");
    set.prints(0, "1/h");
    let (ann, Room { group, channel }) = (cluster.connect("ann", 0).await, Room::hall("town"));
    let read = || ann.history(&group, &channel, Seq(0), Direction::After, 10);
    let reading = async { while read().await.is_ok() {} };
    let mut limits = ann.rate_limits();
    tokio::select! {
        () = reading => {}
        waiting = tokio::time::timeout(START, limits.wait_for(|limits| !limits.is_empty())) => {
            waiting.expect("a read is refused").expect("the client runs");
        }
    }
    let samples = metrics::samples(&observed::processes(&cluster.dir));
    for series in metrics::RATE_LIMIT_SERIES {
        assert!(samples.contains(series), "{series}");
    }
}

fn invalid_flags_are_explained(cluster: &Cluster) {
    for (flags, words) in [
        (
            "--scope app --kind message --rate 0",
            "the rate must be at least 1",
        ),
        (
            "--scope app --kind message --rate 5 --burst 0",
            "the burst must be at least 1",
        ),
        ("--scope app --kind message --rate 0.5", "1/5s"),
        ("--scope app --kind poem --rate 5", "mass_mention"),
        ("--scope app --kind message --rate 1MiB/s", "not bytes"),
        ("--scope channel --kind slow_mode --rate 30", "1/30s"),
        ("--scope channel --kind join --rate 5", "user, group, app"),
        ("--scope user --kind connection --max 5/min", "plain number"),
        ("--scope app --kind message --rate 5 --app nobody", "has no app"),
    ] {
        cluster.ctl(&format!("limits set {flags}")).prints(2, words);
    }
}
