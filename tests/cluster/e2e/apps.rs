//! `throng ctl app`: key rotation under load and across a restart, and the life cycle of an app.

use std::path::Path;

use serde_json::json;
use throng_client::{Client, CloseReason, Code, State};
use throng_cluster::sdk::connect_with;
use throng_cluster::system::blocking;

use crate::by_hand::chat;
use crate::support::{Cluster, close_reason};
use crate::{START, up};

/// Waits until a client with a fixed token has lost its session, and returns the refusal of its next connection.
async fn refusal(client: &Client) -> Option<Code> {
    match close_reason(client).await {
        CloseReason::Refused { code, .. } => code,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_rotated_durably_and_apps_are_created_and_deleted() {
    let temp = tempfile::tempdir().expect("a directory");
    let dir = &temp.path().join("system");
    let (cluster, mut system) = (&Cluster::at(dir), up(dir, 2));
    rotate_by_hand(cluster).await;
    blocking(|| chat(temp.path(), dir, "town", &["--chaos", "key-rotation=1"]));
    create_and_delete(cluster, &temp.path().join("secret"));
    cluster.ctl("api-key add tools --save").prints(0, ".tools.");
    cluster.ctl("api-key add a.b").prints(2, "letters, digits");
    cluster.ctl("api-key remove up").prints(0, "removed");
    cluster.ctl("api-key add bot --role viewer").ok();
    let api_keys = json!({ "app": "demo", "keys": [{ "kid": "tools" }, { "kid": "bot", "role": "viewer" }] });
    assert_eq!(cluster.ctl("api-key list --json").json(), api_keys);
    cluster.ctl("api-key remove bot").prints(0, "removed");
    let keys = cluster.ctl("app key list").ok();

    system.signal(rustix::process::Signal::TERM).expect("signalled");
    system.wait(START).expect("it ends");
    let _system = up(dir, 1);
    assert_eq!(cluster.ctl("app key list").ok(), keys);
    cluster.ctl("api GET /v1/groups/town").prints(0, "creator");
    let ann = cluster.connect("ann", 0).await;
    cluster.ctl("app delete demo --yes").prints(0, "deleted");
    assert_eq!(refusal(&ann).await, Some(Code::AppUnknown));
    // Nodes cache API keys for a second.
    cluster.ctl_until("api GET /v1/groups/town", |done| done.code == Some(1));
    cluster.run(&["token", "--user", "ann"]).prints(3, "no token key");
}

async fn rotate_by_hand(cluster: &Cluster) {
    let old = cluster.connect("ann", 0).await;
    cluster.ctl("app key remove 1").prints(2, "last token key");
    let secret = cluster.ctl("app key add 2 --json").json()["secret"].clone();
    cluster.ctl("app key add 2").prints(2, "already has");
    let issued = cluster.ctl("api POST /v1/users/bob/token").json();
    let token = issued["token"].as_str().expect("a token").to_owned();
    let new = connect_with(&cluster.dir, token, 0)
        .await
        .expect("a new key works at once");

    cluster.ctl("app key remove 1").prints(0, "removed");
    // The id returns with another secret, possibly before the edge has noticed.
    cluster.ctl("app key add 1").prints(0, "");
    assert_eq!(refusal(&old).await, Some(Code::TokenInvalid));
    let state = new.state().borrow().clone();
    assert!(matches!(state, State::Open { connection: 1, .. }), "{state:?}");
    cluster.ctl("app key remove 1").prints(0, "removed");
    cluster.ctl("app key remove 1").prints(0, "nothing was changed");
    cluster.ctl("app key remove 3").prints(2, "no token key");
    let keys = json!({ "app": "demo", "keys": [{ "kid": "2", "alg": "HS256" }] });
    assert_eq!(cluster.ctl("app key list --json").json(), keys);
    let file = cluster.file();
    assert_eq!((&file["app_key_id"], &file["app_secret"]), (&"2".into(), &secret));
}

fn create_and_delete(cluster: &Cluster, secret: &Path) {
    let import = format!("app create shop --secret-file {}", secret.display());
    std::fs::write(secret, "short\n").expect("written");
    cluster.ctl(&import).prints(2, "32 to 1024 bytes");
    std::fs::write(secret, "s".repeat(32)).expect("written");
    cluster.ctl("app delete shop --yes").prints(2, "no app");
    cluster
        .ctl("app create shop --restore-data")
        .prints(2, "no deleted app");
    cluster.ctl(&import).prints(0, "created");
    cluster.ctl(&import).prints(0, "nothing was changed");
    cluster.ctl("app delete shop").prints(2, "--yes");
    cluster.ctl("app list").prints(0, "shop");
    cluster.ctl("app delete shop --yes").prints(0, "deleted");
    cluster
        .ctl("app delete shop --yes")
        .prints(0, "nothing was changed");
    assert!(!cluster.ctl("app list").ok().contains("shop"));
    cluster.ctl("app create shop").prints(2, "--restore-data");
    assert_eq!(
        cluster.ctl("app create shop --restore-data --json").json()["changed"],
        true
    );
}
