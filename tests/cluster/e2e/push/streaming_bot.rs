//! The example bot of docs/backend/server-api.md streams an answer, and the example relay receives one push for it.

use std::process::Command;

use serde_json::json;
use throng_cluster::process::Running;

use super::all_workers_are;
use crate::support::{Cluster, PATIENCE, until};
use crate::{START, up_with};

fn example(name: &str) -> Command {
    let mut python = Command::new("python3");
    python.arg(format!("{}/docs/{name}", env!("CARGO_MANIFEST_DIR")));
    python.env("no_proxy", "*");
    python
}

#[test]
fn a_streamed_answer_causes_one_push_with_its_final_text() {
    if !throng_tools::has("python3") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let secret = dir.path().join("push-relay.secret");
    let mut relay = Running::start(example("push-relay.py").arg(secret).arg("0")).expect("started");
    let url = relay.wait_for_line("http://", START).expect("its address");
    let _up = up_with(dir.path(), 1, &["--core-nodes", "1", "--push-relay", url.trim()]);
    let cluster = Cluster::at(dir.path());
    cluster.create_hall("town", "bot");
    cluster.api("POST", "groups/town/members", json!({"users": ["bob"]}));
    let device = json!({"provider": "relay", "token": "token-bob-phone"});
    cluster.api("PUT", "users/bob/devices/phone", device);
    // The limit is below the bot's pace, so it has to retry.
    let limit = json!({"change": {"rate": 1, "per_seconds": 2}});
    cluster.api("PATCH", "users/bot/rate-limits", limit);
    until(
        || cluster.get("push/status"),
        |status| all_workers_are(status, "running"),
    );

    let mut bot = example("streaming-bot.py");
    bot.arg(dir.path().join("cluster.json"));
    let mut bot = Running::start(bot.args(["town", "hall", "bot"])).expect("started");
    let messages = "groups/town/channels/hall/messages";
    let list = || cluster.get(&format!("{messages}?changes=false"))["messages"].take();
    for (line, shown) in [("Take", "Take\n …"), ("platform", "Take\nplatform\n …")] {
        bot.send_line(line).expect("written");
        until(list, |listed| listed[0]["text"] == shown);
    }
    bot.send_line("nine.").expect("written");
    assert!(bot.close(PATIENCE).expect("it ends").success());

    let mut next_push = || relay.wait_for_line("bob/phone", PATIENCE).expect("a push");
    let answer = r"bob/phone: 'town #hall' 'bot: Take\nplatform\nnine.'";
    assert_eq!(next_push(), answer);
    // Rounds run in order, so a second push of the answer would precede this one, or be counted in it.
    cluster.api("POST", messages, json!({"sender": "bot", "text": "Bye."}));
    assert_eq!(next_push(), "bob/phone: 'town #hall' 'bot: Bye.'");
}
