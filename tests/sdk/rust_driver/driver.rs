//! The Rust driver of the SDK scenario: maps JSON lines to the public methods of `throng-client`.
//!
//! Arguments: `CLUSTER_JSON_PATH USER TOKEN`.

mod direct;
mod files;
mod invitations;
mod json;
mod moderation;
mod notifications;
mod outbox;
mod reactions;
mod requests;
mod search;
mod streams;
mod threads;

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use throng_client::{
    Client, ClientConfig, ConnectError, DeviceId, NameError, RequestError, StaticToken, Trust,
};

use crate::json::Arguments;
use crate::streams::Streams;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("{}", failure(&error));
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
    let client = connect().await?;
    let mut streams = Streams::start(&client);
    println!("{}", json!({"ready": true}));
    while let Some(line) = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await? {
        let request: Value = serde_json::from_str(&line?)?;
        match requests::handle(&client, &mut streams, Arguments(&request)).await {
            Ok(value) => println!("{}", json!({"ok": value})),
            Err(error) => println!("{}", failure(&error)),
        }
    }
    client.close().await;
    Ok(())
}

async fn connect() -> Result<Client> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [cluster, user, token] = &arguments[..] else {
        anyhow::bail!("usage: rust-driver CLUSTER_JSON_PATH USER TOKEN");
    };
    let cluster: Value = serde_json::from_slice(&std::fs::read(cluster)?)?;
    let edges = serde_json::from_value(cluster["edges"].clone())?;
    let (token, device) = (Arc::new(StaticToken(token.clone())), DeviceId::new(user)?);
    let config = if std::env::var("THRONG_SYSTEM_CA").is_ok_and(|value| value == "1") {
        ClientConfig::with_system_trust(edges, token, device)?
    } else {
        let ca = cluster["ca_cert"].as_str().context("no ca_cert")?;
        ClientConfig::new(edges, Trust::ca_file(Path::new(ca))?, token, device)
    };
    Ok(Client::connect(config).await?)
}

fn failure(error: &anyhow::Error) -> Value {
    let code = if let Some(error) = error.downcast_ref::<RequestError>() {
        error.code_name()
    } else if let Some(error) = error.downcast_ref::<NameError>() {
        RequestError::from(error.clone()).code_name()
    } else if let Some(ConnectError::Closed(reason)) = error.downcast_ref() {
        reason.code_name()
    } else {
        "local"
    };
    let limit = error.downcast_ref().and_then(RequestError::rate_limit);
    let limit = limit.as_ref().map(json::rate_limit);
    let reason = error.downcast_ref().and_then(RequestError::rejection_reason);
    json!({"error": {"code": code, "message": format!("{error:#}"), "rate_limit": limit, "reason": reason}})
}
