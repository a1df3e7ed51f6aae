//! The configuration of a client, and its start.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_client::{ClientConfig, DeviceId, NameError, TokenError, TokenSource, Trust, UserId};
use throng_client_sqlite::SqliteStore;

use crate::client::Session;
use crate::failure::{Failure, NoToken};
use crate::fork::Process;
use crate::runtime::runtime;
use crate::uploads::{self, Uploads};

// The application's source of access tokens.
#[uniffi::export(with_foreign)]
pub trait Tokens: Send + Sync {
    // Returns a fresh token for the user. Called for each connection, on a thread that may block.
    fn token(&self) -> Result<String, NoToken>;
}

// The configuration of a client.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Config {
    // The addresses of all edges, as `HOST:PORT`, and their `wss://` URLs for networks that block UDP.
    pub edges: Vec<String>,
    // The path of the CA certificate that signed the edges' certificates; empty for the system's CAs.
    pub ca: String,
    // The name in the edges' certificates, if it differs from the hosts in `edges`.
    pub server_name: Option<String>,
    // Identifies this installation.
    pub device: String,
    // The path of the local store, a SQLite file. Without it, nothing is persisted.
    pub store: Option<String>,
    // The user that the tokens authenticate; required with `store`.
    pub user: Option<String>,
    // How many seconds a stored message is retried, including time offline; two minutes by default.
    pub sends_wait_s: Option<u64>,
}

/// Requests without an answer, above all messages that are written without a network. Further ones wait for room, and are lost with the
/// process.
const REQUESTS_MAX: usize = 10_000;

/// A year: the clock of a process is not reckoned further.
const SENDS_WAIT_S_MAX: u64 = 365 * 24 * 3_600;

// The options of a client that [`Config`] lacks.
#[derive(Clone, Default, uniffi::Record)]
#[non_exhaustive]
pub struct StartOptions {
    // Starts suspended, as after `Command::Background`.
    #[uniffi(default)]
    pub in_background: bool,
    // The CA certificates in PEM, or one in DER, in place of the file in the configuration.
    #[uniffi(default)]
    pub ca: Option<Vec<u8>>,
    // The system's CAs in DER, where only the language can read them. They are trusted if there is no other CA.
    #[uniffi(default)]
    pub system_roots: Option<Vec<Vec<u8>>>,
    // An HTTP proxy for `wss://` URLs, as `http://[USER:PASSWORD@]HOST[:PORT]`.
    #[uniffi(default)]
    pub proxy: Option<String>,
    // Only reads the store, which must exist, and does not send its outbox.
    #[uniffi(default)]
    pub read_only: bool,
    // The token source always returns the same token, so its expiry closes the client.
    #[uniffi(default)]
    pub has_fixed_token: bool,
}

/// Omits the proxy, which may have a password.
impl fmt::Debug for StartOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StartOptions").finish_non_exhaustive()
    }
}

// Erases a store that no client has open, with its side files. It blocks, and succeeds if there is none.
#[uniffi::export]
#[expect(clippy::needless_pass_by_value, reason = "UniFFI passes owned values")]
pub fn delete_store(path: String) -> Result<(), Failure> {
    Ok(SqliteStore::delete(Path::new(&path))?)
}

/// Starts a session. It blocks while it reads the certificates and the store.
pub(crate) fn session(
    config: Config,
    options: StartOptions,
    tokens: Arc<dyn Tokens>,
) -> Result<Session, Failure> {
    let trust = match (config.ca.as_str(), options.ca, options.system_roots) {
        ("", Some(bytes), _) => Trust::ca_bytes(&bytes)?,
        ("", None, Some(roots)) => Trust::system_roots(roots)?,
        ("", None, None) => Trust::system()?,
        (file, None, _) => Trust::ca_file(Path::new(file))?,
        (_, Some(_), _) => return Err(Failure::misuse("pass the CA as a file or as bytes, not both")),
    };
    let (uploader, queued) = uploads::queue();
    let mut start = throng_client::StartOptions::default()
        .in_background(options.in_background)
        .uploader(uploader);
    if let Some(proxy) = options.proxy {
        start = start.proxy(proxy.parse().map_err(|error| invalid("proxy", &error))?);
    }
    let device = DeviceId::try_from(config.device.as_str()).map_err(|error| invalid("device", &error))?;
    let user = config.user.as_deref().map(UserId::try_from);
    let store = open_store(&config, user.as_ref(), options.read_only)?;
    let source = ForeignTokens {
        tokens: Arc::downgrade(&tokens),
        is_fixed: options.has_fixed_token,
    };
    let mut settings = ClientConfig::new(config.edges, trust, Arc::new(source), device.clone());
    settings.requests_max = REQUESTS_MAX;
    if let Some(server_name) = config.server_name {
        settings.server_name = server_name;
    }
    if let Some(store) = store.clone() {
        settings.store = store;
    }
    let _guard = runtime()?.enter();
    let client = throng_client::Client::start_with(settings, start)?;
    Ok(Session {
        newest_list: Arc::new(Mutex::new(client.channel_list()?)),
        newest_threads: Arc::new(Mutex::new((client.thread_list(), 0))),
        uploads: Arc::new(Uploads::new(queued, &client)),
        client,
        store,
        device,
        configured_user: user.and_then(Result::ok),
        _tokens: Some(tokens),
    })
}

fn open_store(
    config: &Config,
    user: Option<&Result<UserId, NameError>>,
    read_only: bool,
) -> Result<Option<Arc<SqliteStore>>, Failure> {
    let (file, user) = match (&config.store, user) {
        (None, _) if read_only => return Err(Failure::misuse("a read-only client requires `store`")),
        (None, _) => return Ok(None),
        (Some(_), None) => return Err(Failure::misuse("`store` requires `user`")),
        (Some(_), Some(Err(error))) => return Err(invalid("user", error)),
        (Some(file), Some(Ok(user))) => (Path::new(file), user),
    };
    let opened = Process::current().open_store(file, || {
        let store = if read_only {
            SqliteStore::open_read_only(file, user)?
        } else {
            SqliteStore::open_or_recover(file, user)?
        };
        Ok(match config.sends_wait_s {
            Some(wait_s) => store.with_send_deadline(Duration::from_secs(wait_s.min(SENDS_WAIT_S_MAX))),
            None => store,
        })
    });
    opened.map(Some)
}

fn invalid(argument: &str, error: &dyn fmt::Display) -> Failure {
    Failure::misuse(&format!("{argument}: {error}"))
}

/// Calls the application's token source on a thread that may block, without owning it.
struct ForeignTokens {
    tokens: Weak<dyn Tokens>,
    is_fixed: bool,
}

impl TokenSource for ForeignTokens {
    fn is_fixed(&self) -> bool {
        self.is_fixed
    }

    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>> {
        let source = Weak::clone(&self.tokens);
        let task = tokio::task::spawn_blocking(move || match source.upgrade() {
            Some(tokens) => tokens.token(),
            None => Err(NoToken::Because {
                detail: "the application has released the client".to_owned(),
            }),
        });
        Box::pin(async move {
            let token = task.await.map_err(|error| TokenError(error.to_string()))?;
            token.map_err(|error| TokenError(error.to_string()))
        })
    }
}
