//! `throng ctl words` and the example receiver of docs/moderation.md, with a client over a running system.

use std::fs;
use std::process::Command;

use serde_json::json;
use throng_client::{ChannelId, Code};
use throng_cluster::process::Running;

use crate::START;
use crate::support::{Room, TempCluster};

const RECEIVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/moderation-hook.py");

#[tokio::test(flavor = "multi_thread")]
async fn a_list_from_a_file_and_the_example_hook_moderate_a_clients_messages() {
    let Some(python) = crate::events::interpreter() else {
        return;
    };
    let (cluster, dir) = (TempCluster::up(1), tempfile::tempdir().expect("a directory"));
    let (csv, saved) = (dir.path().join("words.csv"), dir.path().join("hook.json"));
    let mut receiver =
        Running::start(Command::new(python).arg(RECEIVER).arg(&saved).arg("0")).expect("started");
    let url = receiver.wait_for_line("http://", START).expect("its address");
    let hook = json!({"url": url.trim(), "timeout_ms": 5_000, "on_failure": "reject", "review_names": true});
    fs::write(
        &saved,
        cluster.api("PUT", "moderation/hooks/review", hook).to_string(),
    )
    .expect("written");
    cluster.api("PUT", "moderation/policy", json!({"hook": "review"}));

    fs::write(&csv, "\u{feff}Word;Kind\r\ndarn;mild\r\n傻瓜;insult\r\n").expect("written");
    let load = cluster.ctl_with("words load mild --action mask", &[csv.to_str().expect("UTF-8")]);
    load.prints(0, "mild: 2 words to mask");
    cluster
        .ctl("words select mild")
        .prints(0, "selects mild, and the hook review");
    assert_eq!(
        cluster.ctl("words show mild --json").json()["words"],
        json!(["darn", "傻瓜"])
    );

    cluster.create_hall("town", "ann");
    let (ann, hall) = (cluster.connect("ann", 0).await, Room::hall("town"));
    let first = hall.send(&ann, "你是傻瓜").await;
    hall.send(&ann, "darn 4242 4242 4242 4242").await;
    let link = "https://spam.example";
    let channel = ChannelId::new(link).expect("a name");
    for error in [
        ann.send(&hall.group, &hall.channel, link).await.err(),
        ann.add_reaction(&hall.group, &hall.channel, first, link)
            .await
            .err(),
        ann.create_channel(&hall.group, &channel).await.err(),
    ] {
        let error = error.expect("rejected");
        assert_eq!(
            (error.code, error.rejection_reason()),
            (Some(Code::Rejected), Some("New members may not post links."))
        );
    }
    cluster.ctl("words remove mild").prints(0, "is removed");
    cluster
        .ctl("words show")
        .prints(0, "selects mild (deleted), and the hook review");
    hall.send(&ann, "darn").await;
    let page = hall.first_page(&ann, 10).await;
    let bodies: Vec<&[u8]> = page.entries.iter().map(|entry| &entry.body[..]).collect();
    assert_eq!(bodies, ["你是**", "**** [card]", "darn"].map(str::as_bytes));
}

#[test]
fn a_list_with_exceptions_and_wildcards_loads_again_from_what_is_shown() {
    let (cluster, dir) = (TempCluster::up(1), tempfile::tempdir().expect("a directory"));
    let save = |name: &str, text: &str| {
        let path = dir.path().join(name);
        fs::write(&path, text).expect("written");
        path.to_str().expect("UTF-8").to_owned()
    };
    let table = save("table.csv", "word,exception\ndarn*,darning\n*heck*,\nTotal,2\n");
    cluster
        .ctl_with(
            "words load mild --action mask --wildcards --exceptions",
            &[&table, &table],
        )
        .prints(0, "mild: 2 words to mask, with wildcards; 1 exception");
    let before = cluster.ctl("words show mild --json").json();
    let words = save("words.txt", &cluster.ctl("words show mild").ok());
    let allowed = save("allowed.txt", &cluster.ctl("words show mild --exceptions").ok());

    let plain = cluster.ctl_with("words load mild --action mask --json", &[&table]);
    let warnings = plain.json()["warnings"].to_string();
    for part in ["literal star", "total row", "exceptions are removed"] {
        assert!(
            warnings.contains(part) && plain.stderr.contains(part),
            "{warnings}"
        );
    }

    let load = "words load mild --action mask --lines --wildcards --exceptions";
    cluster
        .ctl_with(load, &[&allowed, &words])
        .prints(0, "mild: 2 words");
    assert_eq!(cluster.ctl("words show mild --json").json(), before);
}

#[test]
fn the_manual_shows_the_hook_that_is_tested() {
    let block = format!(
        "```python\n{}```",
        include_str!("../../../docs/moderation-hook.py")
    );
    assert!(
        include_str!("../../../docs/moderation.md").contains(&block),
        "copy docs/moderation-hook.py into docs/moderation.md"
    );
}
