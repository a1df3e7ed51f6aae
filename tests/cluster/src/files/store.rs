//! The object store, whose objects the checks read and change without asking throng.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use throng_client::UploadUrl;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::PATIENCE;
use crate::deployment::eventually;
use crate::process::{self, Running, log_file};

/// The content of every small file.
pub(super) const SMALL: &[u8] = &[7; 1_000];

/// The servers within `weed server`. Each has a port for HTTP and one for gRPC.
const SERVERS: [&str; 4] = ["s3", "filer", "master", "volume"];

const WEED_FLAGS: &str = "server -s3 -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -s3.port.iceberg=0 \
    -volume.minFreeSpace=0 -volume.preStopSeconds=0 -filer.localSocket=filer.sock -s3.localSocket=s3.sock";

pub(super) struct Store {
    /// The directory of the run.
    pub(super) dir: PathBuf,
    /// Those of [`SERVERS`], and then those for gRPC. Empty for the store of `throng up`.
    addresses: Vec<SocketAddr>,
    /// Dropping it kills SeaweedFS.
    pub(super) weed: Option<Running>,
}

impl Store {
    pub(super) async fn start(dir: &Path, seaweedfs: bool) -> Result<Self> {
        fs::create_dir_all(dir.join("weed")).context("creating the directory")?;
        fs::write(dir.join("small"), SMALL)?;
        let mut store = Self {
            dir: dir.to_owned(),
            addresses: Vec::new(),
            weed: None,
        };
        if seaweedfs {
            store.addresses = throng_harness::free_ports(2 * SERVERS.len())?;
            store.start_weed().await?;
        }
        Ok(store)
    }

    pub(super) async fn start_weed(&mut self) -> Result<()> {
        let mut weed = self.command(Command::new("weed"));
        weed.current_dir(self.dir.join("weed"));
        weed.args(WEED_FLAGS.split(' '));
        for (server, place) in SERVERS.into_iter().zip(0..) {
            let [http, grpc] = [place, place + SERVERS.len()].map(|place| self.addresses[place].port());
            weed.arg(format!("-{server}.port={http}"));
            weed.arg(format!("-{server}.port.grpc={grpc}"));
        }
        weed.stderr(log_file(&self.dir.join("weed.log"))?);
        self.weed = Some(Running::start(&mut weed)?);
        // The first write creates the bucket, and succeeds once a volume is writable.
        eventually(async || self.write("ready", SMALL).await).await?;
        let health = format!("http://{}/healthz", self.addresses[0]);
        eventually(async || get(&health).await.map(drop)).await
    }

    /// Replaces a command's `AWS_` variables, so that it can reach no other store. SeaweedFS takes its credentials from them too.
    pub(super) fn command(&self, mut command: Command) -> Command {
        let names = std::env::vars_os().map(|(name, _)| name);
        for name in names.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_")) {
            command.env_remove(name);
        }
        if let Some(s3) = self.addresses.first() {
            command.env("AWS_ENDPOINT_URL", format!("http://{s3}"));
            command.env("AWS_ACCESS_KEY_ID", "throng");
            command.env("AWS_SECRET_ACCESS_KEY", "throng-secret");
        }
        command
    }

    pub(super) fn run(&self, program: &str, args: &[String]) -> Result<()> {
        ensure!(self.weed.is_some(), "SeaweedFS does not run");
        let mut command = self.command(Command::new(program));
        command.args(args).env("THRONG_FILES", "s3://files/command");
        crate::progress(format_args!("{}", process::succeed(&mut command)?));
        Ok(())
    }

    /// The number of these objects that exist.
    pub(super) async fn count(&self, keys: &[String]) -> Result<u64> {
        let mut count = 0;
        for key in keys {
            count += u64::from(match self.filer(key) {
                Some(url) => get(&url).await? != 404,
                None => self.path(key).try_exists()?,
            });
        }
        Ok(count)
    }

    /// Writes an object, or removes it if `bytes` is empty.
    pub(super) async fn write(&self, key: &str, bytes: &[u8]) -> Result<()> {
        let status = match (self.filer(key), bytes.len()) {
            (None, 0) => return Ok(fs::remove_file(self.path(key))?),
            (None, _) => return Ok(fs::write(self.path(key), bytes)?),
            (Some(url), 0) => http("DELETE", &url, "", &[], false).await?,
            (Some(url), n) => http("PUT", &url, &format!("content-length: {n}\r\n"), bytes, false).await?,
        };
        ensure!(status < 300, "the filer answers {status}");
        Ok(())
    }

    fn filer(&self, key: &str) -> Option<String> {
        let filer = self.addresses.get(1)?;
        Some(format!("http://{filer}/buckets/files/checks/{key}"))
    }

    fn path(&self, key: &str) -> PathBuf {
        self.dir.join("up/files/objects").join(key)
    }
}

/// The key of a signed URL: the last two segments of its path.
pub(super) fn key_of(url: &str) -> String {
    let path: Vec<&str> = url.split('?').take(1).flat_map(|path| path.split('/')).collect();
    path[path.len().saturating_sub(2)..].join("/")
}

pub(super) async fn get(url: &str) -> Result<u16> {
    http("GET", url, "", &[], false).await
}

/// Announces `length` bytes, and sends `sent`.
pub(super) async fn put(to: &UploadUrl, length: usize, sent: usize) -> Result<u16> {
    let mut headers = format!("content-length: {length}\r\n");
    for (name, value) in &to.headers {
        headers += &format!("{name}: {value}\r\n");
    }
    http("PUT", &to.url, &headers, &SMALL.repeat(2)[..sent], sent < length).await
}

/// The status of a request. Unlike an HTTP client, it can end the connection within the body.
async fn http(method: &str, url: &str, headers: &str, body: &[u8], is_cut: bool) -> Result<u16> {
    let rest = url.strip_prefix("http://").unwrap_or_default();
    let (host, path) = rest.split_once('/').context("no HTTP URL")?;
    let head = format!("{method} /{path} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\n");
    let mut stream = TcpStream::connect(host.parse::<SocketAddr>()?).await?;
    stream.write_all(&[head.as_bytes(), body].concat()).await?;
    if is_cut {
        stream.shutdown().await?;
    }
    let mut start = *b"HTTP/1.1 000";
    tokio::time::timeout(PATIENCE, stream.read_exact(&mut start)).await??;
    Ok(std::str::from_utf8(&start[9..])?.parse()?)
}
