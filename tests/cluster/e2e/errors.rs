//! The error messages that operators see.

use std::net::UdpSocket;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use throng_protocol::cluster::{AppKey, PeerId, TokenAlgorithm};
use throng_protocol::ids::{AppId, UserId};
use throng_transport::dev_ca::DevCa;

use crate::support::{Cluster, TempCluster, example, run};

fn refused(args: &[&str]) -> (Option<i32>, String) {
    let refused = run(args);
    (refused.code, refused.stderr)
}

#[test]
fn operator_errors_against_a_running_cluster_are_explained() {
    let cluster = TempCluster::up(1);
    a_second_up_on_one_directory_is_refused_and_the_first_keeps_serving(&cluster);
    a_certificate_of_another_ca_is_not_reported_as_an_outage(&cluster);
    an_expired_and_a_foreign_token_get_different_errors(&cluster);
}

fn a_second_up_on_one_directory_is_refused_and_the_first_keeps_serving(cluster: &Cluster) {
    let dir = cluster.dir.canonicalize().expect("there").display().to_string();
    let (code, text) = refused(&["up", "--dir", &dir]);
    let golden = format!(
        "error: another throng process is using this directory\n   at: {dir}\n next: stop it first (Ctrl-C or SIGTERM \
         drains it), or choose another directory with --dir\n"
    );
    assert_eq!((code, text), (Some(3), golden));
    cluster.ctl("status").ok();
}

fn a_certificate_of_another_ca_is_not_reported_as_an_outage(cluster: &Cluster) {
    let dir = tempfile::tempdir().expect("a directory");
    let other = dir.path().join("other");
    let ca = DevCa::open(&other).expect("a CA");
    ca.node(PeerId::Admin, "throng").expect("issued");
    let mut file = cluster.file();
    file["tls"] = other.display().to_string().into();
    let other = Cluster::with_file(other, &file);
    let printed = other.ctl("status").exits(1).stdout;
    let problem = "clients are served, but there are problems:\n  mutual TLS authentication with core-1, core-2, core-3 \
                   failed (";
    assert!(printed.starts_with(problem), "{printed}");
    // Other commands fail at once, because a retry cannot help.
    other
        .ctl("user ann")
        .prints(3, "next: renew ca.pem, admin.pem and");
}

#[test]
fn the_error_for_a_directory_without_a_cluster_explains_how_to_start_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().display().to_string();
    for line in [
        "token --user ann",
        "chat --user ann --group g --channel c",
        "export --group g --channel c",
    ] {
        let (code, text) = refused(&Vec::from_iter(line.split(' ').chain(["--cluster", &dir])));
        let golden = format!(
            "error: there is no cluster in this directory\n   at: {dir}/cluster.json\n next: start one with `throng up --dir \
             DIR`, or pass the directory of a running cluster\n"
        );
        assert_eq!((code, text), (Some(3), golden));
    }
}

#[test]
fn a_wrong_web_origin_is_a_usage_error() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().display().to_string();
    let refused = run(["up", "--dir", &dir, "--web-origin", "localhost:5173"]);
    refused
        .prints(2, "--web-origin")
        .prints(2, "http://localhost:5173");
}

#[test]
fn a_port_in_use_is_named() {
    let dir = tempfile::tempdir().expect("a directory");
    let holder = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let port = holder.local_addr().expect("bound").to_string();

    let data = dir.path().join("data").display().to_string();
    let config = dir.path().join("core.toml");
    let text = example("core")
        .replace("127.0.0.1:7101", &port)
        .replace("127.0.0.1:7201", "127.0.0.1:0")
        .replace("127.0.0.1:7401", "127.0.0.1:0")
        .replace("throng-data", &data);
    std::fs::write(&config, text).expect("written");
    let (code, text) = refused(&["core", "--config", &config.display().to_string()]);
    let golden = format!(
        "error: the address is in use by another process\n   at: UDP {port} (nodes.addr)\n next: stop that process, or set \
         this key to another address\n"
    );
    assert_eq!((code, text), (Some(3), golden));
}

#[test]
fn a_directory_of_a_newer_format_is_refused_and_unchanged() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().canonicalize().expect("there");
    std::fs::write(path.join("layout.json"), r#"{"format":7}"#).expect("written");
    let dir = path.display().to_string();
    let (code, text) = refused(&["up", "--dir", &dir]);
    let golden = format!(
        "error: the directory has format 7, but this build supports formats up to 1\n   at: {dir}\n next: run the version that \
         wrote it or a later one; nothing was changed\n"
    );
    assert_eq!((code, text), (Some(3), golden));
    assert_eq!(
        std::fs::read_to_string(path.join("layout.json")).expect("there"),
        r#"{"format":7}"#
    );
}

#[test]
fn an_unreadable_certificate_is_named() {
    let dir = tempfile::tempdir().expect("a directory");

    let config = dir.path().join("core.toml");
    let broken = dir.path().join("node.pem");
    std::fs::write(&broken, "not a certificate").expect("written");
    let data = dir.path().join("data").display().to_string();
    let broken = broken.display().to_string();
    let text = example("core")
        .replace(
            "development_ca = \"throng-data/tls\"",
            &["ca", "cert", "key", "client_cert", "client_key"]
                .map(|key| format!("{key} = \"{broken}\""))
                .join("\n"),
        )
        .replace("throng-data", &data);
    std::fs::write(&config, text).expect("written");
    let (code, text) = refused(&["core", "--config", &config.display().to_string()]);
    assert_eq!(code, Some(3), "{text}");
    assert!(
        text.starts_with("error: the certificate or key cannot be read: "),
        "{text}"
    );
    assert!(text.contains(&format!("\n   at: {broken}\n")), "{text}");
}

#[test]
fn an_unknown_key_is_refused_with_its_line_and_the_nearest_name() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = dir.path().join("core.toml");

    std::fs::write(&config, format!("idd = 4\n{}", example("core"))).expect("written");
    let config = config.display().to_string();
    let (code, text) = refused(&["core", "--config", &config]);
    let golden =
        format!("error: the key `idd` is unknown\n   at: {config}, line 1\n next: did you mean `id`?\n");
    assert_eq!((code, text), (Some(2), golden));
}

/// A token for Ann that was issued an hour ago, and valid for a minute.
fn expired(secret: &str) -> String {
    let key = AppKey {
        kid: "1".to_owned(),
        algorithm: TokenAlgorithm::Hs256,
        material: Bytes::copy_from_slice(secret.as_bytes()),
    };
    let (app, ann) = (
        AppId::new("demo").expect("valid"),
        UserId::new("ann").expect("valid"),
    );
    let hour_ago = UNIX_EPOCH.elapsed().expect("after 1970").as_secs() - 3_600;
    throng_server_api::token::sign(&key, &app, &ann, hour_ago, hour_ago + 60).expect("signed")
}

fn an_expired_and_a_foreign_token_get_different_errors(cluster: &Cluster) {
    let chat = |token: &str| {
        let args = ["chat", "--user=ann", "--group=g", "--channel=c", "--token", token];
        cluster.run(&args).exits(3).stderr
    };
    let mut file = cluster.file();
    // `throng token` cannot issue an expired token.
    let text = chat(&expired(file["app_secret"].as_str().expect("text")));
    assert!(
        text.starts_with("error: the token has expired\n   at: edge 127.0.0.1:"),
        "{text}"
    );

    file["app_secret"] = "0".repeat(64).into();
    let other = tempfile::tempdir().expect("a directory");
    let text = chat(&Cluster::with_file(other.path(), &file).token("ann"));
    assert!(
        text.starts_with("error: the token was refused\n   at: edge 127.0.0.1:"),
        "{text}"
    );
    // The edge's reason is passed on.
    let why = |text: &str| {
        text.lines()
            .find_map(|line| line.strip_prefix("  why: "))
            .map(str::to_owned)
    };
    let signature = why(&text).expect("a reason");
    assert!(
        signature.starts_with("the signature does not match "),
        "{signature}"
    );
    assert_ne!(why(&chat("nonsense")).expect("a reason"), signature);
}
