//! The exported client object.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_client::{
    DeviceId, From, InboxStart, LiveList, ReadUpTo, RequestError, SubscribeOptions, ThreadList, UserId,
};
use throng_client_sqlite::SqliteStore;

use crate::call::Call;
use crate::channels::Channels;
use crate::chat::{Chat, ViewKind};
use crate::command::Command;
use crate::entries::Entries;
use crate::failure::Failure;
use crate::notices::{Notices, Source};
use crate::outbox::Outbox;
use crate::rate_limits::{self, RateLimit};
use crate::receipts::LiveReceipts;
use crate::requests::{Answer, Request};
use crate::runtime::runtime;
use crate::start::{self, Config, StartOptions, Tokens};
use crate::state::{self, SessionState, Transport};
use crate::types::Place;
use crate::types::parse_name;
use crate::unsent::Unsent;
use crate::uploads::Uploads;

// The starting point of a subscription.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
pub enum Start {
    // New entries only.
    Head,
    // The beginning of the log.
    First,
    // After a previously saved position.
    After {
        // The last position that is not delivered.
        place: Place,
    },
    // After the position that an earlier run has consumed, if there is a store.
    Stored,
}

impl Start {
    pub(crate) fn native(self) -> From {
        match self {
            Self::Head => From::Head,
            Self::First => From::Start,
            Self::After { place: position } => From::Position(position.into()),
            Self::Stored => From::Stored,
        }
    }
}

// One user's session.
#[derive(uniffi::Object)]
pub struct Client {
    pub(crate) session: Arc<Session>,
}

/// What lives as long as anything that an application has of it: a language may let go of the client before that.
#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) client: throng_client::Client,
    /// The channel list as any view has read it last.
    pub(crate) newest_list: Arc<Mutex<LiveList>>,
    /// The user's threads as any reader has read them last, and their version: 0 before the first load.
    pub(crate) newest_threads: Arc<Mutex<(ThreadList, u64)>>,
    pub(crate) store: Option<Arc<SqliteStore>>,
    pub(crate) uploads: Arc<Uploads>,
    /// The name of this installation.
    pub(crate) device: DeviceId,
    /// The user of the configuration.
    pub(crate) configured_user: Option<UserId>,
    /// The client only borrows it: a language that has ended must not be called to let go of it.
    pub(crate) _tokens: Option<Arc<dyn Tokens>>,
}

impl Session {
    /// A copy that the runtime's thread may drop, because dropping it does not call the language.
    pub(crate) fn without_tokens(&self) -> Self {
        Self {
            _tokens: None,
            ..self.clone()
        }
    }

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
    // Starts a client without waiting for the network. It reads the certificates and the store on the caller's thread.
    #[uniffi::constructor]
    pub fn open(config: Config, options: StartOptions, tokens: Arc<dyn Tokens>) -> Result<Self, Failure> {
        let session = Arc::new(start::session(config, options, tokens)?);
        Ok(Self { session })
    }

    // Like `open`, with the default options.
    #[uniffi::constructor]
    pub fn start(config: Config, tokens: Arc<dyn Tokens>) -> Result<Self, Failure> {
        Self::open(config, StartOptions::default(), tokens)
    }

    // Like `start`, but trusts these DER certificates in place of `config.ca`. Android provides the system's CAs only
    // through Java.
    #[uniffi::constructor]
    pub fn start_with_roots(
        mut config: Config,
        roots: Vec<Vec<u8>>,
        tokens: Arc<dyn Tokens>,
    ) -> Result<Self, Failure> {
        config.ca.clear();
        let options = StartOptions {
            system_roots: Some(roots),
            ..StartOptions::default()
        };
        Self::open(config, options, tokens)
    }

    // Describes the damaged store file that was set aside, if there is one.
    pub fn store_damage(&self) -> Option<String> {
        Some(self.session.store.as_ref()?.damage()?.to_string())
    }

    // Opens a view of the outbox for one reader.
    pub fn outbox(&self) -> Outbox {
        Outbox::new(&self.session.client)
    }

    // Returns the outbox's uploads, which the language must perform.
    pub fn uploads(&self) -> Arc<Uploads> {
        Arc::clone(&self.session.uploads)
    }

    // Returns the authenticated user; before the first session, that of the configuration.
    pub fn user(&self) -> Option<String> {
        self.session.user().map(|user| user.as_str().to_owned())
    }

    // Enqueues a command behind all earlier ones, without blocking. Await the reply on the returned call.
    pub fn submit(&self, command: Command) -> Call {
        Call::submit(Arc::clone(&self.session), command)
    }

    // Waits until the session is open. Fails if the client is closed, or cannot get a token or trust an edge at its start.
    pub async fn opened(&self) -> Result<(), Failure> {
        Ok(self.session.client.opened().await?)
    }

    // Sends a request and waits for the response. Cancelling the wait does not cancel the request.
    pub async fn request(&self, request: Request) -> Result<Answer, Failure> {
        self.begin(request).answer().await
    }

    // Enqueues a request behind all earlier ones, without blocking. Await the response on the returned call.
    pub fn begin(&self, request: Request) -> Call {
        Call::begin(Arc::clone(&self.session), request)
    }

    // Subscribes to a channel.
    pub async fn subscribe(&self, group: String, channel: String, start: Start) -> Result<Entries, Failure> {
        self.subscribe_from(&group, &channel, start.native(), false).await
    }

    // Receives the signals of all groups from now on. If the reader lags, the oldest ones are dropped.
    pub fn signals(&self) -> Notices {
        let source = Source::Signals(self.session.client.signals());
        Notices::new(source, Arc::clone(&self.session))
    }

    // Receives notices from now on that profiles which this client has read may have changed.
    pub fn profile_changes(&self) -> Notices {
        let source = Source::Profiles(self.session.client.profile_changes());
        Notices::new(source, Arc::clone(&self.session))
    }

    // Receives the entries of all capped groups after `cursor`; without one, from the beginning or from now. The first
    // `receive` opens the inbox.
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

    // Opens a live view of a channel. Entries in the local store are available immediately.
    pub fn chat(&self, group: String, channel: String) -> Result<Chat, Failure> {
        self.chat_with(group, channel, true)
    }

    // Like `chat`. Without `allow_skip`, the view receives every entry of a hot channel.
    pub fn chat_with(&self, group: String, channel: String, allow_skip: bool) -> Result<Chat, Failure> {
        let kind = ViewKind::Messages {
            allow_skip,
            hide_replies: false,
        };
        self.view(group, channel, kind)
    }

    // Opens a live view of a channel, one of its threads or its pins. The views of a channel share a subscription.
    pub fn view(&self, group: String, channel: String, kind: ViewKind) -> Result<Chat, Failure> {
        let chat = open_view(&self.session.client, &group, &channel, kind)?;
        Ok(Chat::new(chat, Arc::clone(&self.session)))
    }

    // Watches the read receipts of a channel.
    pub fn live_receipts(&self, group: String, channel: String) -> Result<LiveReceipts, Failure> {
        let group = parse_name("group", &group)?;
        let channel = parse_name("channel", &channel)?;
        let _guard = runtime()?.enter();
        let live = self.session.client.live_receipts(&group, &channel);
        Ok(LiveReceipts::new(live))
    }

    // Opens a view of the channel list for one reader. The last known list is available immediately.
    pub fn channels(&self) -> Channels {
        Channels::new(Arc::clone(&self.session))
    }

    // Records the read position of a channel for all devices. Returns immediately.
    pub fn has_read(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let group = parse_name("group", &group)?;
        let channel = parse_name("channel", &channel)?;
        let read_state = self
            .session
            .newest_list
            .lock()
            .list()
            .get(&group, &channel)
            .map(|row| row.read);
        let read = ReadUpTo {
            position: place.into(),
            generation: read_state.unwrap_or_default().generation,
        };
        // The list is stale unless the application follows it.
        self.session
            .client
            .has_read_in_any_generation(&group, &channel, read);
        Ok(())
    }

    // Marks a channel as processed up to a position, where the next run resumes. It blocks while it writes to the store.
    pub fn has_done(&self, group: String, channel: String, place: Place) -> Result<(), Failure> {
        let group = parse_name("group", &group)?;
        let channel = parse_name("channel", &channel)?;
        Ok(self
            .session
            .client
            .mark_processed(&group, &channel, place.into())?)
    }

    // Takes the unacknowledged messages of an earlier run. The first call returns all of them.
    pub fn unsent(&self) -> Vec<Arc<Unsent>> {
        let restored = self.session.client.take_restored().into_iter();
        restored.map(|pending| Arc::new(pending.into())).collect()
    }

    // Returns the connection state as soon as it differs from `last`.
    pub async fn state(&self, last: Option<SessionState>) -> SessionState {
        state::wait_for_change(&self.session.client, last.as_ref()).await
    }

    // Returns the transport in use, or nothing without a session.
    pub fn transport(&self) -> Option<Transport> {
        self.session.client.transport().map(Transport::from)
    }

    // Returns the rate limits that requests are waiting for as soon as they differ from `last`, or nothing once the client
    // is closed.
    pub async fn rate_limits(&self, last: Option<Vec<RateLimit>>) -> Option<Vec<RateLimit>> {
        rate_limits::wait_for_change(&self.session.client, last).await
    }

    // Like `Command::Background`, but not in call order.
    pub async fn background(&self) {
        self.session.client.background().await;
    }

    // Like `Command::Foreground`, but not in call order.
    pub async fn foreground(&self) -> Result<(), Failure> {
        Ok(self.session.client.foreground().await?)
    }

    // Like `Command::NetworkChanged`, but not in call order.
    pub async fn network_changed(&self) -> Result<(), Failure> {
        Ok(self.session.client.rebind().await?)
    }

    // Closes the session and notifies the edge.
    pub async fn disconnect(&self) {
        self.session.client.close().await;
    }
}

impl Client {
    pub(crate) async fn subscribe_from(
        &self,
        group: &str,
        channel: &str,
        from: From,
        allow_skip: bool,
    ) -> Result<Entries, Failure> {
        let group = parse_name("group", group)?;
        let channel = parse_name("channel", channel)?;
        let client = &self.session.client;
        let options = SubscribeOptions::default().allow_skip(allow_skip);
        let subscription = client.subscribe_with(&group, &channel, from, options).await?;
        Ok(Entries::new(subscription, Arc::clone(&self.session)))
    }
}

/// Opens a view, which reads the local store.
pub(crate) fn open_view(
    client: &throng_client::Client,
    group: &str,
    channel: &str,
    kind: ViewKind,
) -> Result<throng_client::Chat, Failure> {
    let group = parse_name("group", group)?;
    let channel = parse_name("channel", channel)?;
    let _guard = runtime()?.enter();
    Ok(match kind {
        ViewKind::Messages {
            allow_skip,
            hide_replies,
        } => {
            let options = SubscribeOptions::interactive().allow_skip(allow_skip);
            client.chat_with(&group, &channel, options.hide_replies(hide_replies))
        }
        ViewKind::Replies { root } => client.thread_view(&group, &channel, root.into()),
        ViewKind::Pins => client.pins_view(&group, &channel),
    }?)
}
