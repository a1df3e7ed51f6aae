//! The target file: a server's addresses, CA, token key and fixture. The `cluster.json` of `throng up` is one too.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::case::{Check, Stop};
use crate::fixture::{Cluster, Program};
use crate::net::{Dial, Transport, tls};
use crate::text_file;

/// The address of one edge for each transport that it offers.
pub type Addresses = BTreeMap<Transport, String>;

/// An app, and one of its HS256 keys.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct App {
    pub id: String,
    pub key_id: String,
    pub secret: String,
}

pub struct Target {
    pub name: String,
    pub addresses: Addresses,
    pub app: App,
    /// The optional features that it declares; all if absent.
    pub features: Option<Vec<String>>,
    /// A web origin that the edge allows.
    pub origin: Option<String>,
    ca_pem: String,
    server_name: Option<String>,
    fixture: Option<Program>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    name: String,
    addresses: Addresses,
    app: App,
    ca_file: Option<PathBuf>,
    server_name: Option<String>,
    origin: Option<String>,
    features: Option<Vec<String>>,
    fixture: Option<Vec<String>>,
}

impl Target {
    /// Reads the file and starts its fixture. Relative paths start at the file's directory.
    pub fn load(path: &Path) -> Result<Self> {
        let path = std::path::absolute(path)?;
        let file = File::read(&path).with_context(|| {
            format!(
                "cannot use the target file {} (see docs/conformance.md)",
                path.display()
            )
        })?;
        let directory = path.parent().unwrap_or(&path);
        let read_ca = |ca: PathBuf| {
            text_file::read(&directory.join(&ca))
                .and_then(|pem| {
                    ensure!(!pem.is_empty(), "it is empty");
                    tls::client(&pem).map(|_| pem)
                })
                .with_context(|| format!("cannot read the CA file {}", ca.display()))
        };
        Ok(Self {
            name: file.name,
            addresses: file.addresses,
            app: file.app,
            features: file.features,
            origin: file.origin,
            ca_pem: file.ca_file.map(read_ca).transpose()?.unwrap_or_default(),
            server_name: file.server_name,
            fixture: file
                .fixture
                .map(|command| Program::start(&command, directory))
                .transpose()?,
        })
    }

    pub fn dial(&self, addresses: &Addresses, transport: Transport) -> Option<Dial> {
        let mut dial = Dial::new(transport, addresses.get(&transport)?, &self.ca_pem);
        dial.server_name.clone_from(&self.server_name);
        Some(dial)
    }

    /// Dials an edge that the fixture has started, which must be on the host that the file names.
    pub fn dial_extra(&self, addresses: &Addresses, transport: Transport) -> Check<Dial> {
        let dial = self
            .dial(addresses, transport)
            .ok_or_else(|| Stop::skip(format!("the fixture's edge lacks {transport}")))?;
        let named = self.addresses.get(&transport).and_then(|address| host(address));
        if named.is_none() || named != host(&dial.address) {
            return Err(Stop::setup(format!(
                "the fixture's edge {} is not on the target's host",
                dial.address
            )));
        }
        Ok(dial)
    }

    pub fn arrange(&self, operation: &str, arguments: &Json) -> Check<Json> {
        match &self.fixture {
            Some(fixture) => fixture.call(operation, arguments),
            None => Err(Stop::skip(format!("needs a fixture for {operation}"))),
        }
    }
}

impl File {
    fn read(path: &Path) -> Result<Self> {
        let text = text_file::read(path)?;
        // Parsed from the text again, so that an error has a line number.
        let file = match text.parse::<Json>()?.get("app_secret") {
            Some(_) => Self::of_cluster(serde_json::from_str(&text)?, path)?,
            None => serde_json::from_str(&text)?,
        };
        ensure!(!file.addresses.is_empty(), "it has no address");
        for address in file.addresses.values() {
            ensure!(
                host(address).is_some(),
                "{address:?} is neither host:port nor a URL"
            );
        }
        let web_socket = file.addresses.get(&Transport::WebSocket);
        if let Some((scheme, _)) = web_socket.and_then(|address| address.split_once("://")) {
            ensure!(
                ["ws", "wss"].contains(&scheme),
                "a WebSocket URL begins with ws:// or wss://"
            );
        }
        Ok(file)
    }

    fn of_cluster(cluster: Cluster, path: &Path) -> Result<Self> {
        let addresses =
            Transport::ALL
                .into_iter()
                .zip([&cluster.edges, &cluster.edges, &cluster.web_sockets]);
        let fixture =
            [&*std::env::current_exe()?, Path::new("fixture"), path].map(|word| word.display().to_string());
        Ok(Self {
            name: "throng".to_owned(),
            addresses: addresses
                .filter_map(|(transport, all)| Some((transport, all.first()?.clone())))
                .collect(),
            app: App {
                id: cluster.app_id,
                key_id: cluster.app_key_id.unwrap_or_else(|| "1".to_owned()),
                secret: cluster.app_secret,
            },
            ca_file: Some(cluster.ca_cert),
            server_name: None,
            origin: cluster
                .page
                .and_then(|page| Some(url::Url::parse(&page).ok()?.origin().ascii_serialization())),
            features: None,
            fixture: Some(fixture.to_vec()),
        })
    }
}

fn host(address: &str) -> Option<String> {
    let scheme = if address.contains("://") { "" } else { "https://" };
    Some(
        url::Url::parse(&format!("{scheme}{address}"))
            .ok()?
            .host_str()?
            .to_owned(),
    )
}
