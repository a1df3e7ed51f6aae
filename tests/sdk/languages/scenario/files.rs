//! Attachments.

use std::io::{self, Read};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{env, fs, thread};

use serde_json::{Value, json};

use super::peer::Peer;
use super::{Cast, Network, matches, with};

/// The most by which transfers may raise the anonymous memory of a native client, in bytes.
const MEMORY_RISE_MAX: u64 = 20_000_000;

/// `THRONG_FILE_MIB` sets the size of the files, and turns on the check of memory.
pub fn exchange(cast: &Cast) {
    let Ok(mib) = env::var("THRONG_FILE_MIB") else {
        // Files do not pass through the edge, so the second network needs no large ones.
        let mib = if cast.network == Network::Open { 20 } else { 2 };
        return exchange_files(cast, mib << 20);
    };
    let native = cast.peers.iter().filter(|peer| peer.user != "typescript-sdk");
    let (running, ended) = mpsc::sync_channel::<()>(0);
    let start = |peer: &Peer| (peer.user, peer.pid(), anonymous_memory(peer.pid()), 0);
    let mut clients: Vec<_> = native.map(start).collect();
    let sampler = thread::spawn(move || {
        while ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
            for (_, pid, before, rise) in &mut clients {
                *rise = anonymous_memory(*pid).saturating_sub(*before).max(*rise);
            }
        }
        clients
    });
    exchange_files(cast, mib.parse::<u64>().expect("a number") << 20);
    drop(running);
    for (user, _, _, rise) in sampler.join().expect("the samples") {
        println!("{user}: RssAnon rose by {rise} bytes");
        assert!(rise <= MEMORY_RISE_MAX, "{user}");
    }
}

fn anonymous_memory(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a Linux process");
    let kib = status
        .split_whitespace()
        .skip_while(|word| *word != "RssAnon:")
        .nth(1);
    kib.expect("RssAnon").parse::<u64>().expect("a number") << 10
}

/// Each peer sends a random file, and all others download the same bytes. A cancelled transfer leaves nothing.
fn exchange_files(cast: &Cast, size: u64) {
    let (source, downloads) = (
        cast.stage.dir().join("a b.bin"),
        cast.stage.dir().join("downloads"),
    );
    fs::create_dir(&downloads).expect("a directory");
    let (saved, cancel) = (downloads.join("saved"), json!({"cancel": true}));
    for (sender, next) in cast.pairs() {
        let at = cast.channel(&format!("files-{}", sender.user));
        let mut random = fs::File::open("/dev/urandom").expect("a device").take(size);
        io::copy(&mut random, &mut fs::File::create(&source).expect("a file")).expect("written");
        let upload = json!({"path": source, "media_type": "image/png", "width": 4, "text": "caption"});
        sender.call("upload", &with(&with(&at, upload.clone()), cancel.clone()));
        transfer(sender, "upload", &with(&at, upload), size);

        let file = json!({"name": "a b.bin", "media_type": "image/png", "size": size, "width": 4});
        let only = json!([{"text": "caption", "attachments": [file]}]);
        for reader in cast.peers.iter().filter(|peer| peer.user != sender.user) {
            let page = reader.call("history", &at);
            assert!(matches(&page, &only), "{}: {page}", reader.user);
            let (position, id) = (&page[0]["position"], &page[0]["attachments"][0]["id"]);
            let download = with(&at, json!({"target": position, "file": id, "path": saved}));
            if reader.user == next.user {
                reader.call("download", &with(&download, cancel.clone()));
                let left = fs::read_dir(&downloads).expect("a directory").count();
                assert_eq!(left, 0, "{} left a file", reader.user);
            }
            transfer(reader, "download", &download, size);
            let is_same = fs::read(&saved).expect("saved") == fs::read(&source).expect("read");
            assert!(is_same, "{} from {}", reader.user, sender.user);
            fs::remove_file(&saved).expect("removed");
        }
    }
}

/// Asserts that the progress is monotonic and complete.
fn transfer(peer: &Peer, op: &str, args: &Value, size: u64) {
    let steps: Vec<u64> = serde_json::from_value(peer.call(op, args)).expect("numbers");
    let is_valid = steps.iter().step_by(2).is_sorted() && steps.ends_with(&[size, size]);
    assert!(is_valid, "{}: {op}: {steps:?}", peer.user);
}
