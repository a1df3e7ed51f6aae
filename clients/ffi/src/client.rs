//! The exported client object and its configuration.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use throng_client::{
    ClientConfig, DeviceId, From, InboxStart, LiveList, NameError, ReadUpTo, RequestError, SubscribeOptions,
    TokenError, TokenSource, Trust, UserId, token_fn,
};
use throng_client_sqlite::SqliteStore;

use crate::call::Call;
use crate::channels::Channels;
use crate::chat::{Chat, ViewKind};
use crate::command::Command;
use crate::entries::Entries;
use crate::failure::{Failure, NoToken};
use crate::fork::Process;
use crate::inside::runtime;
use crate::notices::{Notices, Source};
use crate::rate_limits::{self, RateLimit};
use crate::receipts::LiveReceipts;
use crate::requests::{Answer, Request};
use crate::state::{self, SessionState, Transport};
use crate::types::Place;
use crate::types::named;
use crate::unsent::Unsent;

/// The application's source of access tokens.
#[uniffi::export(with_foreign)]
pub trait Tokens: Send + Sync {
    /// Returns a fresh token for the user. Called for each connection, on a thread that may block.
    fn token(&self) -> Result<String, NoToken>;
}

/// The configuration of a client.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Config {
    /// The addresses of all edges, as `HOST:PORT`, and their `wss://` URLs for networks that block UDP.
    pub edges: Vec<String>,
    /// The path of the CA certificate that signed the edges' certificates; empty for the system's CAs.
    pub ca: String,
    /// The name in the edges' certificates, if it differs from the hosts in `edges`.
    pub server_name: Option<String>,
    /// Identifies this installation.
    pub device: String,
    /// The path of the local store, a SQLite file. Without it, nothing is persisted.
    pub store: Option<String>,
    /// The user that the tokens authenticate; required with `store`.
    pub user: Option<String>,
    /// How many seconds a stored message is retried, including time offline; two minutes by default.
    pub sends_wait_s: Option<u64>,
}

/// Requests without an answer, above all messages that are written without a network. Further ones wait for room, and are lost with the
/// process.
const REQUESTS_MAX: usize = 10_000;

/// A year: the clock of a process is not reckoned further.
const SENDS_WAIT_S_MAX: u64 = 365 * 24 * 3_600;

/// The starting point of a subscription.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
pub enum Start {
    /// New entries only.
    Head,
    /// The beginning of the log.
    First,
    /// After a previously saved position.
    After {
        /// The last position that is not delivered.
        place: Place,
    },
    /// After the position that an earlier run has consumed, if there is a store.
    Stored,
}

impl Start {
    pub(crate) fn native(self) -> From {
        match self {
            Self::Head => From::Head,
            Self::First => From::Start,
            Self::After { place } => From::Position(place.into()),
            Self::Stored => From::Stored,
        }
    }
}

/// One user's session.
#[derive(uniffi::Object)]
pub struct Client {
    session: Arc<Session>,
}

/// What lives as long as anything that an application has of it: a language may let go of the client before that.
pub(crate) struct Session {
    pub(crate) client: throng_client::Client,
    /// The channel list as any view has read it last.
    pub(crate) newest_list: Mutex<LiveList>,
    /// The name of this installation.
    pub(crate) device: DeviceId,
    /// The user of the configuration.
    configured_user: Option<UserId>,
    /// The client only borrows it: a language that has ended must not be called to let go of it.
    _tokens: Arc<dyn Tokens>,
}

impl Session {
    /// The authenticated user, or the configured one before the first session.
    pub(crate) fn user(&self) -> Option<UserId> {
        let authenticated = self.client.user().map(|(user, _)| user);
        authenticated.or_else(|| self.configured_user.clone())
    }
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
    /// Starts connecting and returns immediately.
    #[uniffi::constructor]
    pub fn start(config: Config, tokens: Arc<dyn Tokens>) -> Result<Self, Failure> {
        let trust = match config.ca.as_str() {
            "" => Trust::system()?,
            file => Trust::ca_file(Path::new(file))?,
        };
        Self::start_with(config, trust, tokens)
    }

    /// Like `start`, but trusts these DER certificates in place of `config.ca`. Android provides the system's CAs only
    /// through Java.
    #[uniffi::constructor]
    pub fn start_with_roots(
        config: Config,
        roots: Vec<Vec<u8>>,
        tokens: Arc<dyn Tokens>,
    ) -> Result<Self, Failure> {
        Self::start_with(config, Trust::system_roots(roots)?, tokens)
    }

    /// Returns the authenticated user; before the first session, that of the configuration.
    pub fn user(&self) -> Option<String> {
        self.session.user().map(|user| user.as_str().to_owned())
    }

    /// Enqueues a command behind all earlier ones, without blocking. Await the reply on the returned call.
    pub fn submit(&self, command: Command) -> Call {
        Call::submit(Arc::clone(&self.session), command)
    }

    /// Waits until the session is open. Fails if the client is closed.
    pub async fn opened(&self) -> Result<(), Failure> {
        Ok(self.session.client.opened().await?)
    }

    /// Sends a request and waits for the response. Cancelling the wait does not cancel the request.
    pub async fn request(&self, request: Request) -> Result<Answer, Failure> {
        self.begin(request).answer().await
    }

    /// Enqueues a request behind all earlier ones, without blocking. Await the response on the returned call.
    pub fn begin(&self, request: Request) -> Call {
        Call::begin(Arc::clone(&self.session), request)
    }

    /// Subscribes to a channel.
    pub async fn subscribe(&self, group: String, channel: String, start: Start) -> Result<Entries, Failure> {
        self.subscribe_from(&group, &channel, start.native(), false).await
    }

    /// Receives the signals of all groups from now on. If the reader lags, the oldest ones are dropped.
    pub fn signals(&self) -> Notices {
        let source = Source::Signals(self.session.client.signals());
        Notices::new(source, Arc::clone(&self.session))
    }

    /// Receives notices from now on that profiles which this client has read may have changed.
    pub fn profile_changes(&self) -> Notices {
        let source = Source::Profiles(self.session.client.profile_changes());
        Notices::new(source, Arc::clone(&self.session))
    }

    /// Receives the entries of all capped groups after `cursor`; without one, from the beginning or from now. The first
    /// `receive` opens the inbox.
    pub fn inbox(&self, cursor: Option<String>, from_beginning: bool) -> Result<Notices, Failure> {
        let start = match cursor {
            Some(cursor) => InboxStart::After(cursor.parse().map_err(RequestError::from)?),
            None if from_beginning => InboxStart::Beginning,
            None => InboxStart::Now,
        };
        Ok(Notices::new(
            Source::UnopenedInbox(start),
            Arc::clone(&self.session),
        ))
    }

    /// Opens a live view of a channel. Entries in the local store are available immediately.
    pub fn chat(&self, group: String, channel: String) -> Result<Chat, Failure> {
        self.chat_with(group, channel, true)
    }

    /// Like `chat`. Without `allow_skip`, the view receives every entry of a hot channel.
    pub fn chat_with(&self, group: String, channel: String, allow_skip: bool) -> Result<Chat, Failure> {
        let kind = ViewKind::Messages {
            allow_skip,
            hide_replies: false,
        };
        self.view(group, channel, kind)
    }

    /// Opens a live view of a channel, one of its threads or its pins. The views of a channel share a subscription.
    pub fn view(&self, group: String, channel: String, kind: ViewKind) -> Result<Chat, Failure> {
        let (group, channel) = (named("group", &group)?, named("channel", &channel)?);
        let _inside = runtime()?.enter();
        let client = &self.session.client;
        let chat = match kind {
            ViewKind::Messages {
                allow_skip,
                hide_replies,
            } => {
                let options = SubscribeOptions::interactive().allow_skip(allow_skip);
                client.chat_with(&group, &channel, options.hide_replies(hide_replies))
            }
            ViewKind::Replies { root } => client.thread_view(&group, &channel, root.into()),
            ViewKind::Pins => client.pins_view(&group, &channel),
        };
        Ok(Chat::new(chat?, Arc::clone(&self.session)))
    }

    /// Watches the read receipts of a channel.
    pub fn live_receipts(&self, group: String, channel: String) -> Result<LiveReceipts, Failure> {
        let (group, channel) = (named("group", &group)?, named("channel", &channel)?);
        let _inside = runtime()?.enter();
        let live = self.session.client.live_receipts(&group, &channel);
        Ok(LiveReceipts::new(live))
    }

    /// Opens a view of the channel list for one reader. The last known list is available immediately.
    pub fn channels(&self) -> Channels {
        Channels::new(Arc::clone(&self.session))
    }

    /// Records the read position of a channel for all devices. Returns immediately.
    pub fn has_read(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let (group, channel) = (named("group", &group)?, named("channel", &channel)?);
        let listed = self
            .session
            .newest_list
            .lock()
            .list()
            .get(&group, &channel)
            .map(|row| row.read);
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

    /// Marks a channel as processed up to a position, where the next run resumes.
    pub fn has_done(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let (group, channel) = (named("group", &group)?, named("channel", &channel)?);
        Ok(self.session.client.has_done(&group, &channel, place.into())?)
    }

    /// Takes the unacknowledged messages of an earlier run. The first call returns all of them.
    pub fn unsent(&self) -> Vec<Arc<Unsent>> {
        let restored = self.session.client.take_restored().into_iter();
        restored.map(|pending| Arc::new(pending.into())).collect()
    }

    /// Returns the connection state as soon as it differs from `last`.
    pub async fn state(&self, last: Option<SessionState>) -> SessionState {
        state::after(&self.session.client, last.as_ref()).await
    }

    /// Returns the transport in use, or nothing without a session.
    pub fn transport(&self) -> Option<Transport> {
        self.session.client.transport().map(Transport::from)
    }

    /// Returns the rate limits that requests are waiting for as soon as they differ from `last`, or nothing once the client
    /// is closed.
    pub async fn rate_limits(&self, last: Option<Vec<RateLimit>>) -> Option<Vec<RateLimit>> {
        rate_limits::after(&self.session.client, last).await
    }

    /// Suspends the client when the app moves to the background: notifies the edge and then sends nothing.
    pub async fn background(&self) {
        self.session.client.background().await;
    }

    /// Reconnects immediately, when the app is visible again or woken by a push.
    pub async fn foreground(&self) -> Result<(), Failure> {
        Ok(self.session.client.foreground().await?)
    }

    /// Migrates the connection, or reconnects a WebSocket. Call it when the operating system reports a network change.
    pub async fn network_changed(&self) -> Result<(), Failure> {
        Ok(self.session.client.rebind().await?)
    }

    /// Closes the session and notifies the edge.
    pub async fn disconnect(&self) {
        self.session.client.close().await;
    }
}

impl Client {
    fn start_with(config: Config, trust: Trust, tokens: Arc<dyn Tokens>) -> Result<Self, Failure> {
        let invalid = |argument: &str, error: NameError| Failure::Wrong {
            detail: format!("{argument}: {error}"),
        };
        let device = DeviceId::try_from(config.device.as_str()).map_err(|error| invalid("device", error))?;
        let user = config.user.as_deref().map(UserId::try_from);
        let mut settings = ClientConfig::new(config.edges, trust, token_source(&tokens), device.clone());
        settings.requests_max = REQUESTS_MAX;
        if let Some(server_name) = config.server_name {
            settings.server_name = server_name;
        }
        if let Some(file) = config.store.as_deref().map(Path::new) {
            let Some(user) = user.clone().transpose().map_err(|error| invalid("user", error))? else {
                let detail = "`store` requires `user`".to_owned();
                return Err(Failure::Wrong { detail });
            };
            settings.store = Process::current().open_store(file, || {
                let store = SqliteStore::open(file, &user)?;
                Ok(match config.sends_wait_s {
                    Some(wait_s) => store.let_sends_wait(Duration::from_secs(wait_s.min(SENDS_WAIT_S_MAX))),
                    None => store,
                })
            })?;
        }
        let _inside = runtime()?.enter();
        let client = throng_client::Client::start(settings)?;
        let session = Session {
            newest_list: Mutex::new(client.channel_list()?),
            client,
            device,
            configured_user: user.and_then(Result::ok),
            _tokens: tokens,
        };
        Ok(Self {
            session: Arc::new(session),
        })
    }

    pub(crate) async fn subscribe_from(
        &self,
        group: &str,
        channel: &str,
        from: From,
        allow_skip: bool,
    ) -> Result<Entries, Failure> {
        let (group, channel) = (named("group", group)?, named("channel", channel)?);
        let (client, options) = (
            &self.session.client,
            SubscribeOptions::default().allow_skip(allow_skip),
        );
        let subscription = client.subscribe_with(&group, &channel, from, options).await?;
        Ok(Entries::new(subscription, Arc::clone(&self.session)))
    }
}

/// Calls the application's token source on a thread that may block, without owning it.
fn token_source(tokens: &Arc<dyn Tokens>) -> Arc<dyn TokenSource> {
    let lent = Arc::downgrade(tokens);
    token_fn(move || {
        let lent = Weak::clone(&lent);
        let asked = tokio::task::spawn_blocking(move || match lent.upgrade() {
            Some(tokens) => tokens.token(),
            None => Err(NoToken::Because {
                detail: "the application has released the client".to_owned(),
            }),
        });
        async move {
            let token = asked.await.map_err(|error| TokenError(error.to_string()))?;
            token.map_err(|error| TokenError(error.to_string()))
        }
    })
}
