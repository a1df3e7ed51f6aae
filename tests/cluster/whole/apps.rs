//! `throng ctl app`: key rotation under load and across a restart, and the life cycle of an app.

use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};
use throng_client::{Client, CloseReason, Code, State};
use throng_cluster::sdk::{connect, connect_with};
use throng_cluster::system::blocking;

use crate::by_hand::chat;
use crate::{START, pause, throng, up};

/// Runs a command whose arguments have no spaces. Returns its exit code, and stdout on success or else stderr.
fn run(dir: &Path, line: &str) -> (i32, String) {
    let dir = dir.display().to_string();
    let args = line.split(' ').chain(["--cluster", &dir]);
    let output = blocking(|| throng().run(args)).expect("it runs");
    let text = if output.status.success() {
        output.stdout
    } else {
        output.stderr
    };
    let text = String::from_utf8(text).expect("text");
    (output.status.code().expect("it exits"), text.trim().to_owned())
}

#[track_caller]
pub fn expect(dir: &Path, line: &str, code: i32, words: &str) {
    let (found, text) = run(dir, line);
    assert!(found == code && text.contains(words), "{line}: {found} {text}");
}

pub fn json_of(dir: &Path, line: &str) -> Value {
    let (_, text) = run(dir, line);
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{line}: {text}"))
}

/// Waits until a client with a fixed token has lost its session, and returns the refusal of its next connection.
async fn refusal(client: &Client) -> Option<Code> {
    let mut state = client.state();
    let closed = state.wait_for(|state| matches!(state, State::Closed(_)));
    let closed = tokio::time::timeout(START, closed).await.expect("it ends");
    let closed = closed.expect("a state").clone();
    match closed {
        State::Closed(CloseReason::Refused { code, .. }) => code,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_rotated_and_apps_deleted_and_a_restart_brings_neither_back() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = &folder.path().join("system");
    let mut system = up(dir, 2);
    rotate_by_hand(dir).await;
    blocking(|| chat(folder.path(), dir, "town", &["--chaos", "key-rotation=1"]));
    create_and_delete(dir, &folder.path().join("secret"));
    expect(dir, "ctl api-key add tools --save", 0, ".tools.");
    expect(dir, "ctl api-key add a.b", 2, "letters, digits");
    expect(dir, "ctl api-key remove up", 0, "removed");
    let api_keys = json!({ "app": "demo", "keys": [{ "kid": "tools" }] });
    assert_eq!(json_of(dir, "ctl api-key list --json"), api_keys);
    let keys = run(dir, "ctl app key list");

    system.signal(rustix::process::Signal::TERM).expect("signalled");
    system.wait(START).expect("it ends");
    let _system = up(dir, 1);
    assert_eq!(run(dir, "ctl app key list"), keys);
    expect(dir, "ctl api GET /v1/groups/town", 0, "creator");
    let ann = connect(&throng(), dir, "ann", 0).await.expect("connected");
    expect(dir, "ctl app delete demo --yes", 0, "deleted");
    assert_eq!(refusal(&ann).await, Some(Code::AppUnknown));
    // Nodes cache API keys for a second.
    let deadline = Instant::now() + START;
    while run(dir, "ctl api GET /v1/groups/town").0 != 1 {
        assert!(
            Instant::now() < deadline,
            "the API key of a deleted app still works"
        );
        pause();
    }
    expect(dir, "token --user ann", 3, "no token key");
}

async fn rotate_by_hand(dir: &Path) {
    let old = connect(&throng(), dir, "ann", 0).await.expect("connected");
    expect(dir, "ctl app key remove 1", 2, "last token key");
    let secret = json_of(dir, "ctl app key add 2 --json")["secret"].clone();
    expect(dir, "ctl app key add 2", 2, "already has");
    let issued = json_of(dir, "ctl api POST /v1/users/bob/token");
    let token = issued["token"].as_str().expect("a token").to_owned();
    let new = connect_with(dir, token, 0)
        .await
        .expect("a new key works at once");

    expect(dir, "ctl app key remove 1", 0, "removed");
    // The id returns with another secret, possibly before the edge has noticed.
    expect(dir, "ctl app key add 1", 0, "");
    assert_eq!(refusal(&old).await, Some(Code::TokenInvalid));
    let state = new.state().borrow().clone();
    assert!(matches!(state, State::Open { connection: 1, .. }), "{state:?}");
    expect(dir, "ctl app key remove 1", 0, "removed");
    expect(dir, "ctl app key remove 1", 0, "nothing was changed");
    expect(dir, "ctl app key remove 3", 2, "no token key");
    let keys = json!({ "app": "demo", "keys": [{ "kid": "2", "alg": "HS256" }] });
    assert_eq!(json_of(dir, "ctl app key list --json"), keys);
    let file = std::fs::read(dir.join("cluster.json")).expect("readable");
    let file: Value = serde_json::from_slice(&file).expect("JSON");
    assert_eq!((&file["app_key_id"], &file["app_secret"]), (&"2".into(), &secret));
}

fn create_and_delete(dir: &Path, secret: &Path) {
    let import = format!("ctl app create shop --secret-file {}", secret.display());
    std::fs::write(secret, "short\n").expect("written");
    expect(dir, &import, 2, "32 to 1024 bytes");
    std::fs::write(secret, "s".repeat(32)).expect("written");
    expect(dir, "ctl app delete shop --yes", 2, "no app");
    expect(dir, "ctl app create shop --restore-data", 2, "no deleted app");
    expect(dir, &import, 0, "created");
    expect(dir, &import, 0, "nothing was changed");
    expect(dir, "ctl app delete shop", 2, "--yes");
    expect(dir, "ctl app list", 0, "shop");
    expect(dir, "ctl app delete shop --yes", 0, "deleted");
    expect(dir, "ctl app delete shop --yes", 0, "nothing was changed");
    assert!(!run(dir, "ctl app list").1.contains("shop"));
    expect(dir, "ctl app create shop", 2, "--restore-data");
    assert_eq!(
        json_of(dir, "ctl app create shop --restore-data --json")["changed"],
        true
    );
}
