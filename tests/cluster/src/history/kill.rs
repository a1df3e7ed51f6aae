//! Kills `throng ctl` at a chosen point of its work, whatever the machine's speed.
//!
//! The command reaches the Server API through a TCP proxy, which holds back each part of a response until the test has decided.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt as _;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::ctl::Ctl;

/// Runs a command, and kills it while it awaits the first response at which `is_due` holds. Returns `false` if it has ended first.
pub async fn when(ctl: &Ctl, args: &[&str], mut is_due: impl AsyncFnMut() -> Result<bool>) -> Result<bool> {
    let mut file: Value = serde_json::from_slice(&fs::read(ctl.cluster.join("cluster.json"))?)?;
    let url = file["server_api"].as_str().context("no Server API")?;
    let server = url.trim_start_matches("https://").to_owned();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    file["server_api"] = json!(format!("https://{}", listener.local_addr()?));
    for node in file["nodes"].as_array_mut().into_iter().flatten() {
        node["server_api"] = Value::Null;
    }
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("cluster.json"), file.to_string())?;
    let mut tool = Ctl::new(&ctl.binary, dir.path()).spawn(args)?;
    let (sender, mut held) = mpsc::channel(1);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            status = tool.wait() => return Ok(status.map(|_| false)?),
            accepted = listener.accept() => {
                connections.spawn(forward(accepted?.0, server.clone(), sender.clone()));
            }
            Some(release) = held.recv() => {
                if is_due().await? {
                    // A response can be followed by the end of its connection, for which the command does not wait.
                    tool.start_kill()?;
                    return Ok(tool.wait().await?.signal().is_some());
                }
                let _ = release.send(());
            }
        }
    }
}

async fn forward(
    mut client: TcpStream,
    server: String,
    held: mpsc::Sender<oneshot::Sender<()>>,
) -> Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut requests, mut to_client), (mut responses, mut to_server)) = (client.split(), server.split());
    let respond = async {
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let count = responses.read(&mut buffer).await?;
            ensure!(count > 0, "the server has closed the connection");
            let (release, released) = oneshot::channel();
            held.send(release).await?;
            released.await?;
            to_client.write_all(&buffer[..count]).await?;
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut requests, &mut to_server) => Ok(copied.map(drop)?),
        result = respond => result,
    }
}
