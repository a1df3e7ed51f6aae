//! The fixtures of all languages' tests: a running cluster, built artifacts, and the programs in the manual.

use std::ffi::OsString;
use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use throng_harness::cluster_file::ClusterFile;
use throng_harness::ctl::Ctl;
use throng_harness::process::{Binary, NODE_PATIENCE, Running, succeed};

pub const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The command of a replay observer, to be run in the repository's root, and its environment.
pub type Observer = (String, Vec<(&'static str, PathBuf)>);

/// The path of a build artifact. This test is in `build/PACKAGE/HASH/out` below their directory.
pub fn built(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("this test has a path");
    let path = test.ancestors().nth(5).expect("the target directory").join(name);
    assert!(path.exists(), "{}: `tests/all` builds it", path.display());
    path
}

/// Runs a program that must succeed, and returns its stdout.
pub fn stdout_of(program: &mut Command) -> String {
    succeed(program).unwrap_or_else(|error| panic!("{error:#}"))
}

/// The first program on the page of a language.
pub fn first_program(language: &str) -> String {
    program(&format!("clients/{language}"), "## A first program", language)
}

/// The first program after a heading of a page.
pub fn program(page: &str, heading: &str, language: &str) -> String {
    let page = fs::read_to_string(format!("{ROOT}/docs/{page}.md")).expect("the page");
    let (_, rest) = page.split_once(heading).expect("its part");
    let (_, program) = rest.split_once(&format!("```{language}\n")).expect("a program");
    let (program, _) = program.split_once("```").expect("its end");
    program.to_owned()
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("read")).expect("JSON")
}

/// `throng up` in a temporary directory.
pub struct Stage {
    pub edge: String,
    pub ca: String,
    /// The `cluster.json` of the scenario's drivers.
    pub drivers_file: PathBuf,
    /// Stands in for an edge behind a firewall that drops UDP: it never answers.
    silent: UdpSocket,
    ctl: Ctl,
    system: Running,
    dir: tempfile::TempDir,
}

impl Stage {
    pub fn set() -> Self {
        Self::of(&Binary::new(built("throng")))
    }

    /// A cluster of a released binary, whose `cluster.json` gets the field that the TypeScript SDK needs.
    pub fn of_release(binary: &OsString) -> Self {
        let stage = Self::of(&Binary::new(binary));
        let edge = fs::read_to_string(stage.dir().join("cluster/edge-1/config.toml")).expect("a file");
        let edge: toml::Table = edge.parse().expect("TOML");
        let address = edge["edges"][0]["web_socket"].as_str().expect("an address");
        let mut file = read_json(&stage.cluster_file());
        file["web_sockets"] = json!([format!("ws://{address}/")]);
        fs::write(stage.cluster_file(), file.to_string()).expect("written");
        stage
    }

    /// A cluster that the drivers reach only by `wss://`.
    pub fn without_udp() -> Self {
        let mut stage = Self::set();
        stage.system.stop_cleanly(NODE_PATIENCE).expect("up stops");
        let path = stage.ctl.cluster.join("layout.json");
        let mut layout = read_json(&path);
        let address = &mut layout["edges"][0]["web_socket"];
        let plain: SocketAddr = address.as_str().expect("text").parse().expect("an address");
        // An edge serves TLS unless its address is a loopback address, and the IPv4-mapped form does not count as one.
        *address = format!("[::ffff:{}]:{}", plain.ip(), plain.port()).into();
        fs::write(path, layout.to_string()).expect("written");
        let restarted = Binary::new(built("throng")).up_with_search(&stage.ctl.cluster, &[]);
        stage.system = restarted.expect("up serves");

        stage.drivers_file = stage.dir().join("drivers.json");
        let file = json!({"edges": [stage.silent_edge(), format!("wss://{plain}/")], "ca_cert": stage.ca});
        fs::write(&stage.drivers_file, file.to_string()).expect("written");
        stage
    }

    fn of(binary: &Binary) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let ctl = Ctl::new(binary, &dir.path().join("cluster"));
        let store = std::env::var("THRONG_FILES").ok();
        let flags: Vec<&str> = store.iter().flat_map(|url| ["--files", url.as_str()]).collect();
        let system = binary.up_with_search(&ctl.cluster, &flags).expect("up serves");
        let file = ClusterFile::read(&ctl.cluster).expect("a cluster");
        Self {
            edge: file.edges[0].clone(),
            ca: file.ca_cert.display().to_string(),
            drivers_file: ctl.cluster.join("cluster.json"),
            silent: UdpSocket::bind("127.0.0.1:0").expect("a port"),
            ctl,
            system,
            dir,
        }
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The path of `cluster.json`.
    pub fn cluster_file(&self) -> PathBuf {
        self.dir.path().join("cluster/cluster.json")
    }

    /// A copy of `cluster.json` whose `edges` never answer, which leaves its `web_sockets`.
    pub fn cluster_file_without_udp(&self) -> PathBuf {
        let (mut file, path) = (
            read_json(&self.cluster_file()),
            self.dir().join("without-udp.json"),
        );
        file["edges"] = json!([self.silent_edge()]);
        fs::write(&path, file.to_string()).expect("written");
        path
    }

    /// The first argument of the manual's programs: the edge's address and its URL.
    pub fn addresses(&self) -> String {
        let file = read_json(&self.cluster_file());
        format!(
            "{},{}",
            self.edge,
            file["web_sockets"][0].as_str().expect("a URL")
        )
    }

    fn silent_edge(&self) -> String {
        self.silent.local_addr().expect("bound").to_string()
    }

    /// Calls the Server API, with a path below `/v1/`. The call must succeed.
    pub fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if *body == json!({}) { &Value::Null } else { body };
        let response = self.ctl.api(method, path, body).expect("the call succeeds");
        serde_json::from_str(&response).unwrap_or_default()
    }

    pub fn token(&self, user: &str) -> String {
        self.ctl.token(user).expect("a token")
    }
}
