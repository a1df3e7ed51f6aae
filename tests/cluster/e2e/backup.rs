//! Online backups of one core node's store: restore, verification, and transfer to and from S3.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;
use throng_cluster::process::Running;
use throng_s3_store as s3;

use crate::support::{Cluster, Finished, run};
use crate::{START, throng, up};

fn post(cluster: &Cluster, text: &str) {
    let message = serde_json::json!({"text": text});
    cluster.api("POST", "groups/town/channels/hall/messages", message);
}

fn messages(cluster: &Cluster) -> usize {
    cluster.export("town", "hall").lines().count()
}

fn stop(mut system: Running) {
    system.signal(Signal::TERM).expect("signalled");
    assert!(system.wait(START).expect("it ends").success());
}

#[test]
fn a_cluster_is_restored_by_copying_one_backup_to_all_core_nodes() {
    let temp = tempfile::tempdir().expect("a directory");
    let (dir, copy) = (temp.path().join("data"), temp.path().join("copy"));
    let system = up(&dir, 1);
    let cluster = Cluster::at(&dir);
    cluster.create_hall("town", "ann");
    post(&cluster, "before");
    let back_up = || cluster.ctl_with("backup core-2", &[&copy.display().to_string()]);
    back_up().prints(0, "groups 1, channels 1, messages and changes");
    let mode = std::fs::metadata(&copy)
        .expect("a directory")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700, "secrets are in it");
    // A second backup is refused, because the target directory is no longer empty.
    back_up().exits(2);
    post(&cluster, "after");
    assert_eq!(messages(&cluster), 2);
    // Offline verification refuses the stores of running nodes.
    verified(&dir).exits(3);
    stop(system);
    verify_detects_corruption(temp.path(), &dir, &copy);
    for node in ["core-1", "core-2", "core-3"] {
        let store = dir.join(node).join("store");
        std::fs::rename(&store, store.with_extension("away")).expect("moved");
        copy_dir(&copy, &store);
    }
    let _system = up(&dir, 1);
    assert_eq!(messages(&cluster), 1);
    post(&cluster, "anew");
    assert_eq!(messages(&cluster), 2);
}

#[test]
fn a_backup_is_uploaded_to_s3_and_fetched_again() {
    let temp = tempfile::tempdir().expect("a directory");
    let path = |name: &str| temp.path().join(name).display().to_string();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let store = runtime.block_on(s3::serve(&temp.path().join("s3"), "copies"));
    let store = format!("http://{}", store.expect("a store"));
    let _system = up(&temp.path().join("data"), 1);
    let (dir, cluster) = (path("data"), Cluster::at(path("data")));
    cluster.create_hall("town", "ann");
    post(&cluster, "before");
    let run = |secret: &str, args: &[&str]| run_with_store(&store, temp.path(), secret, args);
    let (place, contents) = ("s3://copies/town/monday", "groups 1, channels 1, messages");
    let backup = ["ctl", "backup", "--cluster", &dir, "core-1", place];
    run("a guess", &backup).reports(3, "the store denied the request");
    run(s3::SECRET, &backup).reports(0, contents);
    let left = std::fs::read_dir(temp.path()).expect("a directory").flatten();
    assert_eq!(left.count(), 2, "temporary files are removed");
    run(s3::SECRET, &backup).reports(2, "an object of this name already exists");

    run(s3::SECRET, &["ctl", "fetch", place, &path("copy")]).reports(0, contents);
    verified(&temp.path().join("copy")).ok();

    // Corrupt the object in the bucket.
    let object = temp.path().join("s3/copies/town/monday");
    let mut bytes = std::fs::read(&object).expect("an object");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&object, bytes).expect("written");
    run(s3::SECRET, &["ctl", "fetch", place, &path("damaged")]).reports(3, "damaged");
}

#[test]
fn incremental_backups_to_s3_are_restored_verified_and_pruned() {
    let temp = tempfile::tempdir().expect("a directory");
    let path = |name: &str| temp.path().join(name).display().to_string();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let store = runtime.block_on(s3::serve(&temp.path().join("s3"), "copies"));
    let store = format!("http://{}", store.expect("a store"));
    let _system = up(&temp.path().join("data"), 1);
    let (dir, cluster) = (path("data"), Cluster::at(path("data")));
    cluster.create_hall("town", "ann");
    post(&cluster, "before");
    let ctl = |args: &[&str]| run_with_store(&store, temp.path(), s3::SECRET, &[&["ctl"], args].concat());
    let repository = "s3://copies/town";
    let back_up = || {
        ctl(&["backup", "--cluster", &dir, "--incremental", repository, "--json"])
            .exits(0)
            .json()
    };
    let first = back_up();
    post(&cluster, "after");
    let second = back_up();
    assert_eq!(first["sources"], second["sources"]);

    let name = first["name"].as_str().expect("a name");
    ctl(&["fetch", repository, &path("first"), "--backup", name]).prints(0, name);
    ctl(&["backups", "prune", repository, "--keep=1", "--dry-run"]).prints(0, name);
    assert_eq!(ctl(&["backups", "list", repository]).ok().lines().count(), 2);
    ctl(&["backups", "prune", repository, "--keep=1"]).prints(0, "backups kept: 1");
    ctl(&["fetch", repository, &path("second")]).ok();
    let entries = |name| verified(&temp.path().join(name)).exits(0).json()["holds"]["entries"].clone();
    assert_eq!([entries("first"), entries("second")], [1, 2]);

    ctl(&["verify", repository]).prints(0, "is intact");
    let packs = std::fs::read_dir(path("s3/copies/town/packs")).expect("a directory");
    let reused = packs
        .flatten()
        .find(|pack| pack.file_name().to_string_lossy().starts_with("000001-"));
    std::fs::remove_file(reused.expect("the second backup reuses a pack").path()).expect("removed");
    ctl(&["backups", "verify", repository]).prints(1, "is missing or corrupt");
    ctl(&["fetch", repository, &path("damaged")]).reports(3, "the backup is damaged");
}

#[test]
fn a_damaged_part_fails_the_backup_and_aborts_the_upload() {
    let dir = tempfile::tempdir().expect("a directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (methods, seen) = std::sync::mpsc::channel();
    let bucket = dir.path().join("s3");
    // The S3 store answers each `PUT` with an ETag that is not the MD5 of the uploaded bytes.
    let store = runtime.block_on(s3::serve_with(&bucket, "copies", move |request| {
        methods.send(request.method().to_string()).expect("recorded");
        let etag = ("etag", "\"0123456789abcdef0123456789abcdef\"");
        match request.method().as_str() {
            "PUT" => s3::Action::ServeThenRespond(s3::response(200, &[etag], "")),
            _ => s3::Action::Serve,
        }
    }));
    let store = format!("http://{}", store.expect("a store"));
    let data = dir.path().join("data");
    let _system = up(&data, 1);
    let cluster = format!("--cluster={}", data.display());
    let backup = ["ctl", "backup", &cluster, "core-1", "s3://copies/monday"];

    run_with_store(&store, dir.path(), "", &backup).reports(2, "no credentials are set");
    assert_eq!(seen.try_iter().count(), 0);

    run_with_store(&store, dir.path(), s3::SECRET, &backup).reports(3, "a part arrived damaged");
    assert_eq!(seen.try_iter().last().as_deref(), Some("DELETE"));
    assert!(!bucket.join("copies/monday").exists());
    let left = std::fs::read_dir(&bucket).expect("a directory").flatten();
    assert_eq!(left.count(), 1, "only the bucket is left, and no part");
}

#[test]
fn a_target_that_looks_like_another_url_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let store = runtime.block_on(s3::serve(dir.path(), "b"));
    let store = format!("http://{}", store.expect("a store"));
    let cluster = dir.path().display().to_string();
    for target in ["s3:/b/k", "S3:b/k", "gs://b/k", "https://store.invalid/b/k"] {
        for args in [
            &["ctl", "backup", "--cluster", &cluster, "core-1", target][..],
            &["ctl", "fetch", "s3://b/k", target],
        ] {
            let refused = run_with_store(&store, dir.path(), s3::SECRET, args);
            refused.reports(2, "s3://BUCKET/NAME").reports(2, "put ./ before");
        }
    }
}

#[test]
fn proxy_variables_apply_only_after_the_opt_in() {
    let dir = tempfile::tempdir().expect("a directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let refusing = |code: &'static str| {
        let refuse = move |_: &s3::Request| s3::Action::Respond(s3::error(403, code));
        runtime
            .block_on(s3::serve_with(dir.path(), "b", refuse))
            .expect("a server")
    };
    let (store, proxy) = (refusing("FromStore"), refusing("FromProxy"));
    for (opt_in, expected) in [("", "FromStore"), ("false", "FromStore"), ("true", "FromProxy")] {
        let mut command = Command::new(throng().path());
        command
            .env_clear()
            .env("AWS_ACCESS_KEY_ID", s3::KEY_ID)
            .env("AWS_SECRET_ACCESS_KEY", s3::SECRET)
            // This address reaches the store on loopback, but is not exempt from proxies.
            .env("AWS_ENDPOINT_URL", format!("http://0.0.0.0:{}", store.port()))
            .env("HTTP_PROXY", format!("http://{proxy}"))
            .env("THRONG_S3_PROXY", opt_in)
            .args(["ctl", "fetch", "S3://b/k"])
            .arg(dir.path().join(format!("copy-{opt_in}")));
        Finished::of(&mut command).fails(expected);
    }
}

/// Runs a command that inherits no proxy, endpoint or credentials.
pub fn run_with_store(endpoint: &str, temporary: &Path, secret: &str, args: &[&str]) -> Finished {
    let mut command = Command::new(throng().path());
    command
        .env_clear()
        .env("AWS_ACCESS_KEY_ID", s3::KEY_ID)
        .env("AWS_SECRET_ACCESS_KEY", secret)
        .env("AWS_ENDPOINT_URL", endpoint)
        .env("TMPDIR", temporary);
    Finished::of(command.args(args))
}

fn verified(dir: &Path) -> Finished {
    run(["ctl", "verify", "--json", &dir.display().to_string()])
}

fn verify_detects_corruption(dir: &Path, data: &Path, copy: &Path) {
    let found = |output: &Finished| -> Vec<Value> {
        let parse = |line| serde_json::from_str(line).expect("JSON");
        output.stdout.lines().map(parse).collect()
    };
    let whole = verified(data).exits(0);
    // Entries that a node has logged but not applied are not counted.
    let counted = |store: &Value| store["holds"]["entries"].as_u64().expect("whole");
    let counts: Vec<u64> = found(&whole).iter().map(counted).collect();
    assert!(counts.len() == 3 && counts.iter().max() == Some(&2), "{counts:?}");
    let copied = found(&verified(copy));
    assert!(copied.len() == 1 && counted(&copied[0]) <= 1, "{copied:?}");

    // Flip one bit of the message's body.
    let damaged = dir.join("damaged");
    copy_dir(copy, &damaged);
    let file = damaged.join("data/data.mdb");
    let mut bytes = std::fs::read(&file).expect("read");
    let place = bytes
        .windows(6)
        .position(|text| text == b"before")
        .expect("the message");
    bytes[place] ^= 1;
    std::fs::write(&file, bytes).expect("written");
    let why = found(&verified(&damaged).exits(1))[0]["damage"].to_string();
    assert!(why.contains("damaged"), "{why}");

    verified(&dir.join("damaged/data")).exits(2);
}

/// Copies a directory recursively.
fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("made");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let to = to.join(entry.file_name());
        match entry.file_type().expect("its kind").is_dir() {
            true => copy_dir(&entry.path(), &to),
            false => drop(std::fs::copy(entry.path(), to).expect("copied")),
        }
    }
}
