//! A session, and the entries of a channel.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use throng_client::{
    ChannelId, ChannelList, ClientConfig, DeviceId, From, GroupId, ReadUpTo, TokenError, Trust, UserId,
    token_fn,
};
use throng_client_sqlite::SqliteStore;

use crate::call::Call;
use crate::entries::Entries;
use crate::failure::{Failure, NoToken};
use crate::fork::Process;
use crate::inside::runtime;
use crate::requests::{Answer, Request, carry_out};
use crate::screens::{Channels, Chat};
use crate::state::{self, SessionState};
use crate::types::Place;
use crate::unsent::Unsent;

/// Where an application gets its tokens.
#[uniffi::export(with_foreign)]
pub trait Tokens: Send + Sync {
    /// A token for the user, a new one for each connection. Called on a thread that may wait.
    fn token(&self) -> Result<String, NoToken>;
}

/// How a client reaches its cluster, and as whom.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Config {
    /// All edges, `HOST:PORT`.
    pub edges: Vec<String>,
    /// The file of the CA that signed the edges' certificates.
    pub ca: String,
    /// The name on the edges' certificates, if it is none of `edges`.
    pub server_name: Option<String>,
    /// This installation.
    pub device: String,
    /// The file in which the client keeps what outlives the process, and its user. Without it nothing does.
    pub store: Option<String>,
    /// Who the tokens are for; needed for `store`.
    pub user: Option<String>,
    /// For how many seconds a message in the store is tried, also without a network; two minutes if not given.
    pub sends_wait_s: Option<u64>,
}

/// Requests without an answer, above all messages that are written without a network. Further ones wait for room, and are lost with the
/// process.
const REQUESTS_MAX: usize = 10_000;

/// A year: the clock of a process is not reckoned further.
const SENDS_WAIT_S_MAX: u64 = 365 * 24 * 3_600;

/// Where a subscription begins.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
pub enum Start {
    /// With what comes from now on.
    Head,
    /// With the first entry.
    First,
    /// After a place held from earlier.
    After {
        /// The place.
        place: Place,
    },
    /// After what the application has taken in an earlier run, if there is a store.
    Stored,
}

/// One user's session.
#[derive(uniffi::Object)]
pub struct Client {
    session: Arc<Session>,
    /// The list of channels as it was read last.
    list: Arc<Mutex<ChannelList>>,
}

/// What lives as long as anything that an application has of it: a language may let go of the client before that.
pub(crate) struct Session {
    pub(crate) client: throng_client::Client,
    /// The client only borrows it: a language that has ended must not be called to let go of it.
    _tokens: Arc<dyn Tokens>,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.fmt(f)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.session.fmt(f)
    }
}

#[uniffi::export]
impl Client {
    /// Begins to connect, and does not wait for it.
    #[uniffi::constructor]
    pub fn start(config: Config, tokens: Arc<dyn Tokens>) -> Result<Self, Failure> {
        let trust = Trust::ca_file(Path::new(&config.ca))?;
        let lent = Arc::downgrade(&tokens);
        let source = token_fn(move || {
            let lent = Weak::clone(&lent);
            let asked = tokio::task::spawn_blocking(move || match lent.upgrade() {
                Some(tokens) => tokens.token(),
                None => Err(NoToken::Because {
                    detail: "the application has let go of the client".to_owned(),
                }),
            });
            async move {
                let token = asked.await.map_err(|error| TokenError(error.to_string()))?;
                token.map_err(|error| TokenError(error.to_string()))
            }
        });
        let defaults = ClientConfig::new(config.edges, trust, source, DeviceId::new(&config.device)?);
        let defaults = ClientConfig {
            requests_max: REQUESTS_MAX,
            ..defaults
        };
        let store = match (&config.store, &config.user) {
            (Some(file), Some(user)) => Process::current().open_store(Path::new(file), || {
                let store = SqliteStore::open(Path::new(file), &UserId::new(user)?)?;
                Ok(match config.sends_wait_s {
                    Some(wait_s) => store.let_sends_wait(Duration::from_secs(wait_s.min(SENDS_WAIT_S_MAX))),
                    None => store,
                })
            })?,
            (Some(_), None) => {
                let detail = "a store needs the name of its user".to_owned();
                return Err(Failure::Wrong { detail });
            }
            (None, _) => return Self::start_with(defaults, config.server_name, tokens),
        };
        Self::start_with(ClientConfig { store, ..defaults }, config.server_name, tokens)
    }

    /// Waits until the session is open; fails if it never will be.
    pub async fn opened(&self) -> Result<(), Failure> {
        Ok(self.session.client.opened().await?)
    }

    /// Has something done or read, and waits for the answer. Whoever stops waiting takes nothing back.
    pub async fn request(&self, request: Request) -> Result<Answer, Failure> {
        carry_out(&self.session.client, request).await
    }

    /// The same in two steps: the request is queued behind all earlier ones when this returns. It does not block.
    pub fn begin(&self, request: Request) -> Call {
        Call::begin(Arc::clone(&self.session), request)
    }

    /// Begins to receive a channel.
    pub async fn subscribe(&self, group: String, channel: String, start: Start) -> Result<Entries, Failure> {
        let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
        let from = match start {
            Start::Head => From::Head,
            Start::First => From::Start,
            Start::After { place } => From::Position(place.into()),
            Start::Stored => From::Stored,
        };
        let subscription = self.session.client.subscribe(&group, &channel, from).await?;
        Ok(Entries::new(subscription, Arc::clone(&self.session)))
    }

    /// Opens a channel for a screen. What the store has of it is there at once.
    pub fn chat(&self, group: String, channel: String) -> Result<Chat, Failure> {
        let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
        let _inside = runtime()?.enter();
        let chat = self.session.client.chat(&group, &channel)?;
        Ok(Chat::new(chat, Arc::clone(&self.session)))
    }

    /// The list of all channels, for one reader. What is known of it is there at once.
    pub fn channels(&self) -> Channels {
        Channels::new(Arc::clone(&self.session), Arc::clone(&self.list))
    }

    /// Takes note that the user has read a channel up to a place; all devices learn of it. Returns at once.
    pub fn has_read(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
        let listed = self.list.lock().get(&group, &channel).map(|row| row.read);
        let read = ReadUpTo {
            position: place.into(),
            generation: listed.unwrap_or_default().generation,
        };
        // The list is stale unless the application follows it.
        self.session
            .client
            .has_read_in_any_generation(&group, &channel, read);
        Ok(())
    }

    /// The application has done with a channel up to a place; the next run goes on from there.
    pub fn has_done(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
        Ok(self.session.client.has_done(&group, &channel, place.into())?)
    }

    /// Messages that an earlier run has left; the first call gets them all.
    pub fn unsent(&self) -> Vec<Arc<Unsent>> {
        let restored = self.session.client.take_restored().into_iter();
        restored.map(|pending| Arc::new(pending.into())).collect()
    }

    /// How the session stands, once that is something else than `last`.
    pub async fn state(&self, last: Option<SessionState>) -> SessionState {
        state::after(&self.session.client, last.as_ref()).await
    }

    /// Tells the edge that the application goes to the background, and sends nothing from then on.
    pub async fn background(&self) {
        self.session.client.background().await;
    }

    /// Connects at once: the application is on the screen again, or a push has woken it.
    pub async fn foreground(&self) -> Result<(), Failure> {
        Ok(self.session.client.foreground().await?)
    }

    /// Takes another network at once, when the system says that there is one.
    pub async fn network_changed(&self) -> Result<(), Failure> {
        Ok(self.session.client.rebind().await?)
    }

    /// Ends the session, and tells the edge.
    pub async fn disconnect(&self) {
        self.session.client.close().await;
    }
}

impl Client {
    fn start_with(
        config: ClientConfig,
        server_name: Option<String>,
        tokens: Arc<dyn Tokens>,
    ) -> Result<Self, Failure> {
        let _inside = runtime()?.enter();
        let config = ClientConfig {
            server_name: server_name.unwrap_or_else(|| config.server_name.clone()),
            ..config
        };
        let client = throng_client::Client::start(config)?;
        Ok(Self {
            list: Arc::new(Mutex::new(client.stored_list()?)),
            session: Arc::new(Session {
                client,
                _tokens: tokens,
            }),
        })
    }
}
