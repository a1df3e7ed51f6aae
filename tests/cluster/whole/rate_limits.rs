//! `throng ctl limits` against a running cluster.

use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};
use throng_client::{ChannelId, Direction, GroupId, Seq};
use throng_cluster::sdk::connect;

use crate::apps::{expect, json_of};
use crate::back_end::BackEnd;
use crate::{START, metrics, observed, pause, throng, up};

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_limits_an_app_and_finds_the_refused_user() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path();
    let _system = up(dir, 1);
    let Some(back_end) = BackEnd::of(dir) else {
        return;
    };
    mistakes_are_explained(dir);
    expect(dir, "ctl limits show", 0, "has no rate limits");
    expect(dir, "ctl limits preset public", 0, "20/s (burst 30)");
    expect(dir, "ctl limits preset public", 0, "nothing was changed");
    expect(dir, "ctl limits show", 0, "1MiB/s (burst 8MiB)");
    let preset = json_of(dir, "ctl limits show --json");
    let rules = preset["limits"].as_array().expect("a list");
    assert!(
        rules
            .iter()
            .all(|rule| rule["scope"] == "user" || rule["scope"] == "channel")
    );

    expect(
        dir,
        "ctl limits set --scope app --kind message --rate 100",
        0,
        "the app",
    );
    expect(
        dir,
        "ctl limits set --scope channel --kind message --rate 1/h",
        0,
        "1/h (burst 1)",
    );
    back_end.call("PUT", "town", &json!({"creator": "ann"}));
    back_end.call("PUT", "town/channels/hall", &json!({}));
    let limit = |rate: u32| back_end.call("PATCH", "town/rate-limits", &json!({"message": {"rate": rate}}));
    assert_eq!(limit(101)["error"]["name"], "invalid_field");
    assert_eq!(limit(100)["message"]["rate"], 100);
    expect(dir, "ctl limits show", 0, "group town");
    expect(
        dir,
        r#"ctl api PATCH /v1/rate-limits/defaults/user {"message":{"rate":9}}"#,
        0,
        "9",
    );
    expect(dir, "ctl limits show", 0, "overridden by the back end's default");

    let send = || back_end.call("POST", "town/channels/hall/messages", &json!({"text": "hello"}));
    let refusal = until(send, |answer| !answer["error"].is_null());
    let named = ["name", "scope", "kind"].map(|field| refusal["error"][field].clone());
    assert_eq!(named, ["rate_limited", "channel", "message"]);
    let top = json_of(dir, "ctl limits top --json");
    let refused = top["most_refused"].as_array().expect("a list");
    assert!(refused.iter().any(|row| row["name"] == "town/hall"), "{top}");

    refusals_reach_the_metrics(dir).await;

    expect(
        dir,
        "ctl limits remove --all",
        0,
        "no longer applies: the app, message",
    );
    until(send, |answer| answer["error"].is_null());
    let left = json_of(dir, "ctl limits show --json");
    assert_eq!(left["limits"][0]["set_by"], "back_end");
}

/// Adds a refusal by the edge to those of the core.
async fn refusals_reach_the_metrics(dir: &Path) {
    expect(
        dir,
        "ctl limits set --scope user --kind history_bytes --rate 1/h",
        0,
        "1/h",
    );
    let ann = connect(&throng(), dir, "ann", 0).await.expect("connected");
    let (group, channel) = (
        GroupId::new("town").expect("valid"),
        ChannelId::new("hall").expect("valid"),
    );
    let reading = async {
        while ann
            .history(&group, &channel, Seq(0), Direction::After, 10)
            .await
            .is_ok()
        {}
    };
    let mut limits = ann.rate_limits();
    tokio::select! {
        () = reading => {}
        waiting = tokio::time::timeout(START, limits.wait_for(|limits| !limits.is_empty())) => {
            waiting.expect("a read is refused").expect("the client runs");
        }
    }
    let samples = metrics::samples(&observed::processes(dir));
    for series in metrics::RATE_LIMIT_SERIES {
        assert!(samples.contains(series), "{series}");
    }
}

/// Repeats a call until a changed limit applies.
fn until(call: impl Fn() -> Value, applies: impl Fn(&Value) -> bool) -> Value {
    let began = Instant::now();
    loop {
        let answer = call();
        if applies(&answer) {
            return answer;
        }
        assert!(began.elapsed() < START, "{answer}");
        pause();
    }
}

fn mistakes_are_explained(dir: &Path) {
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
        expect(dir, &format!("ctl limits set {flags}"), 2, words);
    }
}
