//! The persistent state of `up` in DIR: format version, lock, ports, and the app with its secret. A restart on the same DIR reuses
//! it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use throng_admin::api_key;
use throng_admin::cluster_file::write_private;
use throng_output::failure::Failure;
use throng_output::{json, owned_dir};
use throng_protocol::hex;

use super::ports;
use super::topology::Topology;

/// The id of the API key that `up` creates.
const UP_KEY_ID: &str = "up";

/// The format of DIR this build writes.
pub const FORMAT: u32 = 1;

const LAYOUT: &str = "layout.json";

/// DIR with its exclusive lock, which is released on drop.
#[derive(Debug)]
pub struct LockedDir {
    /// The absolute path.
    pub dir: PathBuf,
    pub layout: Layout,
    _lock: Lock,
}

/// A locked file that is unlocked explicitly on drop. Closing it may not suffice: a child shares it between its fork and its exec.
#[derive(Debug)]
struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file releases the lock too.
        let _ = self.0.unlock();
    }
}

/// The contents of `layout.json`: the processes of the cluster, their ports, and the app's secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    format: u32,
    pub cluster: String,
    /// The app that the tools use.
    pub app_id: String,
    /// The secret of its first token key, hexadecimal. `cluster.json` has the current one.
    pub app_secret: String,
    /// The app's Server API key; absent in a directory of an older build.
    #[serde(default)]
    pub api_key: Option<String>,
    /// Whether that key has been registered. It is registered only once, so that an operator can revoke it.
    #[serde(default)]
    pub api_key_given: bool,
    /// The core nodes; ids count from 1.
    pub cores: Vec<Process>,
    /// The edges; ids count from 1.
    pub edges: Vec<Process>,
    /// The web page; absent in a directory of an older build.
    #[serde(default)]
    pub page: Option<Page>,
    /// The server of attachments (loopback HTTP); absent in a directory of an older build.
    #[serde(default)]
    pub files: Option<SocketAddr>,
    /// The initial number of message shards; absent in a directory of an older build.
    #[serde(default = "legacy_message_shards")]
    pub message_shards: u32,
    /// The initial number of session shards; absent in a directory of an older build.
    #[serde(default = "legacy_session_shards")]
    pub session_shards: u32,
    /// The roles of the core nodes; absent in a directory of an older build.
    #[serde(default)]
    pub topology: Topology,
}

/// The requested size of a cluster.
#[derive(Debug, Clone)]
pub struct Size {
    pub cores: usize,
    pub topology: Topology,
    pub edges: usize,
    /// Applies only to a new cluster.
    pub session_shards: u32,
}

#[cfg(test)]
impl Size {
    pub fn new(cores: usize, edges: usize) -> Self {
        Self {
            cores,
            topology: Topology::default(),
            edges,
            session_shards: 8,
        }
    }
}

/// The number of session shards in builds that did not record it.
fn legacy_session_shards() -> u32 {
    2
}

/// The number of message shards in builds that did not record it.
fn legacy_message_shards() -> u32 {
    8
}

/// The address of the web page, and the access key in its link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Loopback HTTP.
    pub addr: SocketAddr,
    /// Anyone with this key can get tokens for any user.
    pub key: String,
}

impl Page {
    /// The URL to open. The key is in the fragment, so it is never part of a request's URL.
    pub fn link(&self) -> String {
        format!("http://localhost:{}/#{}", self.addr.port(), self.key)
    }
}

/// The addresses of one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The QUIC endpoint (UDP).
    pub addr: SocketAddr,
    /// The health and metrics endpoint (HTTP on loopback).
    pub observe: SocketAddr,
    /// A core node's Server API (HTTPS); absent in a directory of an older build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_api: Option<SocketAddr>,
    /// An edge's WebSocket port on loopback; absent in a directory of an older build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_socket: Option<SocketAddr>,
}

impl Layout {
    /// All processes with their names, core nodes first.
    pub fn processes(&self) -> impl Iterator<Item = (String, &Process)> {
        let named =
            |kind, processes: &'_ [Process]| (1..=processes.len()).map(move |n| format!("{kind}-{n}"));
        let names = named("core", &self.cores).chain(named("edge", &self.edges));
        names.zip(self.cores.iter().chain(&self.edges))
    }

    /// The listen addresses of `up` itself: the web page and the file server.
    pub fn own_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.page.iter().map(|page| page.addr).chain(self.files)
    }

    /// All listen addresses, also those of `up` itself.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.processes()
            .flat_map(|(_, process)| process.addresses())
            .chain(self.own_addresses())
            .collect()
    }

    /// The mutable form of [`Self::processes`].
    pub fn processes_mut(&mut self) -> impl Iterator<Item = (String, &mut Process)> {
        let names: Vec<String> = self.processes().map(|(name, _)| name).collect();
        names
            .into_iter()
            .zip(self.cores.iter_mut().chain(&mut self.edges))
    }
}

impl Process {
    /// All listen addresses.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let required = [self.addr, self.observe].into_iter();
        required.chain(self.server_api).chain(self.web_socket)
    }
}

/// Locks DIR and loads its layout, creating both if necessary. With `fresh`, it first deletes the data of earlier runs.
pub fn acquire(dir: &Path, size: Size, fresh: bool) -> Result<LockedDir, Failure> {
    fs::create_dir_all(dir).map_err(|error| Failure::io("creating the directory", dir, &error))?;
    let dir = dir
        .canonicalize()
        .map_err(|error| Failure::io("resolving the directory", dir, &error))?;
    if dir.to_str().is_none() {
        // The path goes into the nodes' TOML files, which must be UTF-8.
        let next = "pass --dir a path that is valid UTF-8";
        return Err(Failure::usage(
            "the directory path is not UTF-8",
            dir.display().to_string(),
            next,
        ));
    }
    let lock = lock(&dir)?;
    if fresh {
        clear(&dir)?;
    }
    owned_dir::write_gitignore(&dir, owned_dir::CLUSTER_DIR_ENTRIES);
    let layout = match read(&dir)? {
        Some(layout) => resize_layout(layout, &dir, &size)?,
        None => create(&dir, size)?,
    };
    Ok(LockedDir {
        dir,
        layout,
        _lock: Lock(lock),
    })
}

fn lock(dir: &Path) -> Result<File, Failure> {
    let path = dir.join("lock");
    let mut file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(|error| Failure::io("opening the lock", &path, &error))?;
    match file.try_lock() {
        Ok(()) => {
            // The pid is only informational; the file lock provides the exclusion.
            let note = file
                .set_len(0)
                .and_then(|()| writeln!(file, "{}", std::process::id()));
            note.map_err(|error| Failure::io("writing the lock", &path, &error))?;
            Ok(file)
        }
        Err(fs::TryLockError::WouldBlock) => Err(Failure::locked(dir)),
        Err(fs::TryLockError::Error(error)) => Err(Failure::io("locking", &path, &error)),
    }
}

/// Removes the files of `up`. Removes nothing if DIR contains other files, because it may be the wrong directory.
fn clear(dir: &Path) -> Result<(), Failure> {
    let entries = fs::read_dir(dir).map_err(|error| Failure::io("reading the directory", dir, &error))?;
    let mut to_remove = Vec::new();
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        match name.as_str() {
            // Keep the lock that is held, and a `.gitignore` that the user may have edited.
            "lock" | owned_dir::IGNORE_FILE => {}
            _ if owned_dir::matches_any(owned_dir::CLUSTER_DIR_ENTRIES, &name) => {
                to_remove.push(entry.path())
            }
            _ => {
                return Err(Failure::usage(
                    format!("--fresh empties the directory, and `{name}` in it is not throng's"),
                    dir.display().to_string(),
                    "use a dedicated directory, or remove that file yourself",
                ));
            }
        }
    }
    for path in to_remove {
        let removed = if path.is_dir() {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        removed.map_err(|error| Failure::io("removing", &path, &error))?;
    }
    Ok(())
}

fn read(dir: &Path) -> Result<Option<Layout>, Failure> {
    let path = dir.join(LAYOUT);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Failure::io("reading", &path, &error)),
    };
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let malformed = |error: String| {
        let next = "restore the file from a backup, or start over with --fresh";
        Failure::new(
            format!("the layout cannot be read: {error}"),
            path.display().to_string(),
            next,
        )
    };
    // Check the format version first, because a newer layout may not parse.
    let header: Format = json::parse(text.as_bytes()).map_err(malformed)?;
    if header.format > FORMAT {
        return Err(Failure::newer_format(dir, header.format, FORMAT));
    }
    json::parse(text.as_bytes()).map(Some).map_err(malformed)
}

/// Adapts an existing layout to the requested number of edges, adds the ports and keys that it lacks, and stores it. The number and
/// roles of the core nodes must be unchanged.
fn resize_layout(mut layout: Layout, dir: &Path, size: &Size) -> Result<Layout, Failure> {
    let Size { cores, edges, .. } = *size;
    let flags = layout.topology.flags(layout.cores.len());
    if size.topology != layout.topology {
        return Err(Failure::usage(
            format!(
                "this cluster was created with `{flags}`, not `{}`",
                size.topology.flags(cores)
            ),
            dir.display().to_string(),
            "pass the same flags, use another --dir, or start over with --fresh",
        ));
    }
    if cores != layout.cores.len() {
        return Err(Failure::usage(
            format!("this cluster has {} core nodes, not {cores}", layout.cores.len()),
            dir.display().to_string(),
            format!("pass {flags}, or start over with --fresh"),
        ));
    }
    layout.edges.truncate(edges);
    while layout.edges.len() < edges {
        layout.edges.push(process(&layout)?);
    }
    with_server_api(&mut layout)?;
    with_page(&mut layout)?;
    store(dir, &layout)?;
    Ok(layout)
}

/// Assigns the web page's port and key, each edge's WebSocket port and the port for attachments, unless they are set.
fn with_page(layout: &mut Layout) -> Result<(), Failure> {
    for index in 0..layout.edges.len() {
        if layout.edges[index].web_socket.is_none() {
            layout.edges[index].web_socket = Some(process(layout)?.addr);
        }
    }
    if layout.files.is_none() {
        layout.files = Some(process(layout)?.addr);
    }
    if layout.page.is_none() {
        let key: [u8; 16] = rand::random();
        layout.page = Some(Page {
            addr: process(layout)?.addr,
            key: hex::encode(&key),
        });
    }
    Ok(())
}

/// Generates the app's Server API key, and assigns each core node's Server API port, unless they are set.
fn with_server_api(layout: &mut Layout) -> Result<(), Failure> {
    if layout.api_key.is_none() {
        layout.api_key = Some(api_key::generate(&layout.app_id, UP_KEY_ID)?.reveal());
    }
    for index in 0..layout.cores.len() {
        if layout.cores[index].server_api.is_none() {
            layout.cores[index].server_api = Some(process(layout)?.addr);
        }
    }
    Ok(())
}

fn create(dir: &Path, size: Size) -> Result<Layout, Failure> {
    let Size {
        cores,
        edges,
        session_shards,
        topology,
    } = size;
    let mut layout = Layout {
        format: FORMAT,
        cluster: "throng".to_owned(),
        app_id: "demo".to_owned(),
        app_secret: throng_admin::token::new_secret(),
        api_key: None,
        api_key_given: false,
        cores: Vec::new(),
        edges: Vec::new(),
        page: None,
        files: None,
        message_shards: u32::try_from(topology.message_nodes(cores)).unwrap_or(u32::MAX),
        session_shards,
        topology,
    };
    for _ in 0..cores {
        layout.cores.push(process(&layout)?);
    }
    for _ in 0..edges {
        layout.edges.push(process(&layout)?);
    }
    with_server_api(&mut layout)?;
    with_page(&mut layout)?;
    store(dir, &layout)?;
    Ok(layout)
}

/// Records in `layout.json` that the Server API key has been registered.
pub fn mark_key_registered(locked: &LockedDir) -> Result<(), Failure> {
    let layout = Layout {
        api_key_given: true,
        ..locked.layout.clone()
    };
    store(&locked.dir, &layout)
}

/// Replaces `layout.json` atomically.
pub fn store(dir: &Path, layout: &Layout) -> Result<(), Failure> {
    let path = dir.join(LAYOUT);
    let text = serde_json::to_vec_pretty(layout).unwrap_or_default();
    write_private(&path, &text).map_err(|error| Failure::io("writing", &path, &error))
}

/// A process with two free ports that the layout does not use yet.
fn process(layout: &Layout) -> Result<Process, Failure> {
    let mut used = layout.addresses();
    let addr = ports::find_free(&used)?;
    used.push(addr);
    Ok(Process {
        addr,
        observe: ports::find_free(&used)?,
        server_api: None,
        web_socket: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_start_finds_the_same_ports_and_secret() {
        let dir = tempfile::tempdir().expect("a folder");
        let first = acquire(dir.path(), Size::new(3, 1), false).expect("held").layout;
        let second = acquire(dir.path(), Size::new(3, 2), false)
            .expect("held again")
            .layout;
        assert_eq!(
            (&first.cores, &first.app_secret),
            (&second.cores, &second.app_secret)
        );
        assert_eq!(first.edges[0], second.edges[0]);
        assert_eq!(second.edges.len(), 2);
        let mut all: Vec<_> = second
            .cores
            .iter()
            .chain(&second.edges)
            .flat_map(|process| process.addresses().collect::<Vec<_>>())
            .collect();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), 15, "three for each process");
        assert!(first.page.is_some() && first.page == second.page);
        assert!(first.api_key.is_some() && first.api_key == second.api_key);
    }

    #[test]
    fn a_layout_of_an_older_build_gets_the_missing_ports() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut old = acquire(dir.path(), Size::new(1, 1), false).expect("held").layout;
        (old.api_key, old.cores[0].server_api, old.files) = (None, None, None);
        store(dir.path(), &old).expect("stored");
        let new = acquire(dir.path(), Size::new(1, 1), false).expect("held").layout;
        assert_eq!(new.cores[0].addr, old.cores[0].addr);
        assert!(new.api_key.is_some() && new.cores[0].server_api.is_some() && new.files.is_some());
    }

    #[test]
    fn a_cluster_keeps_its_initial_shard_counts() {
        let dir = tempfile::tempdir().expect("a folder");
        assert_eq!(
            acquire(dir.path(), Size::new(3, 1), false)
                .expect("held")
                .layout
                .message_shards,
            3
        );
        assert_eq!(
            acquire(dir.path(), Size::new(3, 1), false)
                .expect("held")
                .layout
                .message_shards,
            3
        );
        let path = dir.path().join(LAYOUT);
        let mut older: serde_json::Value =
            serde_json::from_slice(&fs::read(&path).expect("read")).expect("JSON");
        assert_eq!(older["session_shards"], 8);
        for key in ["message_shards", "session_shards", "topology"] {
            older
                .as_object_mut()
                .expect("an object")
                .remove(key)
                .expect("it was there");
        }
        fs::write(&path, older.to_string()).expect("written");
        let layout = acquire(dir.path(), Size::new(3, 1), false).expect("held").layout;
        assert_eq!((layout.message_shards, layout.session_shards), (8, 2));
    }

    #[test]
    fn a_directory_that_is_locked_newer_or_of_another_size_is_refused() {
        let dir = tempfile::tempdir().expect("a folder");
        let locked = acquire(dir.path(), Size::new(3, 1), false).expect("held");
        let second = acquire(dir.path(), Size::new(3, 1), false).expect_err("locked");
        assert_eq!(second, Failure::locked(&locked.dir));
        let path = locked.dir.clone();
        drop(locked);
        assert!(
            acquire(&path, Size::new(5, 1), false)
                .expect_err("other size")
                .what
                .contains("3 core nodes")
        );
        fs::write(path.join(LAYOUT), r#"{"format": 2, "whatever": 1}"#).expect("written");
        assert_eq!(
            acquire(&path, Size::new(3, 1), false).expect_err("newer"),
            Failure::newer_format(&path, 2, FORMAT)
        );
    }

    #[test]
    fn a_restart_needs_the_same_roles() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut size = Size::new(6, 1);
        size.topology.pool = "gold".try_into().ok();
        let first = acquire(dir.path(), size.clone(), false).expect("held").layout;
        assert_eq!(first.message_shards, 3);
        let refused = acquire(dir.path(), Size::new(6, 1), false).expect_err("other roles");
        assert!(refused.what.contains("`--core-nodes 3 --pool gold`"), "{refused}");
        assert_eq!(acquire(dir.path(), size, false).expect("held").layout, first);
    }

    #[test]
    fn fresh_refuses_a_directory_with_foreign_files() {
        let dir = tempfile::tempdir().expect("a folder");
        let first = acquire(dir.path(), Size::new(3, 1), false).expect("held").layout;
        let second = acquire(dir.path(), Size::new(3, 1), true).expect("held").layout;
        assert_ne!(first.app_secret, second.app_secret);
        fs::write(dir.path().join("thesis.txt"), "years of work").expect("written");
        assert!(
            acquire(dir.path(), Size::new(3, 1), true)
                .expect_err("refused")
                .what
                .contains("thesis.txt")
        );
        assert!(dir.path().join(LAYOUT).exists());
    }
}
