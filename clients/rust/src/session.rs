//! A client's session as its application sees it: how it begins, how it stands, and what it waits for.

use std::sync::Arc;
use std::time::Instant;

use throng_protocol::ids::{UserId, UserNumber};
use throng_transport::ClientEndpoint;
use tokio::sync::{mpsc, watch};

use crate::address::Address;
use crate::client::Client;
use crate::config::ClientConfig;
use crate::driver::{Driver, Shared};
use crate::error::{CloseReason, ConnectError};
use crate::inbox::Inbox;

/// Controls on their way to the driver: few, and each is handled at once.
const CONTROLS_MAX: usize = 16;

/// What a client is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// No session now; requests wait.
    Connecting {
        /// Failed attempts since the last session.
        attempts: u32,
    },
    /// The session is open.
    Open {
        /// The edge's name.
        edge: Arc<str>,
        /// Its address, as configured.
        address: Arc<str>,
        /// Counts this client's connections, from 1.
        connection: u32,
    },
    /// Over for good.
    Closed(CloseReason),
}

/// What keeps a client waiting: it has no session, or the cluster cannot carry out what is asked for. The client goes on
/// trying by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// Since when. Much is over within a second: show what lasts longer.
    pub since: Instant,
    /// What happened last, for people: which edge did not answer, or what the cluster said.
    pub why: Arc<str>,
}

/// The driver's ends of what an application may watch.
#[derive(Debug)]
pub(crate) struct Watched {
    pub(crate) state: watch::Sender<State>,
    pub(crate) trouble: watch::Sender<Option<Trouble>>,
    pub(crate) user: watch::Sender<Option<(UserId, UserNumber)>>,
}

/// The application's ends of the same.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    state: watch::Receiver<State>,
    trouble: watch::Receiver<Option<Trouble>>,
    user: watch::Receiver<Option<(UserId, UserNumber)>>,
}

fn watched() -> (Watched, Session) {
    let (state_in, state) = watch::channel(State::Connecting { attempts: 0 });
    let (trouble_in, trouble) = watch::channel(None);
    let (user_in, user) = watch::channel(None);
    let watched = Watched {
        state: state_in,
        trouble: trouble_in,
        user: user_in,
    };
    (watched, Session { state, trouble, user })
}

impl Watched {
    /// Takes note of what keeps the client waiting now. A trouble lasts until nothing does.
    pub(crate) fn note(&self, why: Option<&str>) {
        self.trouble.send_if_modified(|trouble| {
            if trouble.as_ref().map(|trouble| &*trouble.why) == why {
                return false;
            }
            let since = trouble
                .as_ref()
                .map_or_else(Instant::now, |trouble| trouble.since);
            *trouble = why.map(|why| Trouble {
                since,
                why: Arc::from(why),
            });
            true
        });
    }
}

impl Client {
    /// Connects, and waits until the session is open or cannot be.
    pub async fn connect(config: ClientConfig) -> Result<Self, ConnectError> {
        let timeout = config.connect_timeout;
        let edges = config.edges.join(", ");
        let client = Self::start(config)?;
        match tokio::time::timeout(timeout, client.opened()).await {
            Ok(Ok(())) => Ok(client),
            Ok(Err(reason)) => Err(ConnectError::Closed(reason)),
            Err(_) => Err(ConnectError::Unreachable {
                edges,
                // Nothing was tried where it is 0.
                seconds: timeout.as_secs().max(1),
                last: match &*client.session.trouble.borrow() {
                    Some(trouble) => trouble.why.to_string(),
                    None => "there was no time for an answer".to_owned(),
                },
            }),
        }
    }

    /// Begins to connect, and does not wait for it: requests do. For applications that show how it goes
    /// ([`Self::state`], [`Self::trouble`]), or that start without a network. It tries for as long as the client lives.
    pub fn start(config: ClientConfig) -> Result<Self, ConnectError> {
        if config.edges.is_empty() {
            return Err(ConnectError::NoEdge);
        }
        for edge in &config.edges {
            edge.parse::<Address>()?;
        }
        let endpoint = match &config.endpoint {
            Some(endpoint) => endpoint.clone(),
            None => {
                let endpoint = ClientEndpoint::new(&config.trust);
                Arc::new(endpoint.map_err(|error| ConnectError::Socket(error.to_string()))?)
            }
        };
        let commands = Inbox::default();
        let (controls, control_queue) = mpsc::channel(CONTROLS_MAX);
        let (watched, session) = watched();
        let shared = Arc::new(Shared::default());
        let store = config.store.clone();
        let driver = Driver::new(
            config,
            endpoint,
            commands.clone(),
            control_queue,
            shared.clone(),
            watched,
        )?;
        tokio::spawn(driver.run());
        let client = Self {
            commands,
            controls,
            shared,
            session,
            store,
            is_internal: false,
        };
        if client.store.keeps_entries() {
            client.follow_removals();
        }
        Ok(client)
    }

    /// Waits until the session is open; an error says why it never will be.
    pub async fn opened(&self) -> Result<(), CloseReason> {
        let settled = |state: &State| !matches!(state, State::Connecting { .. });
        match self.state().wait_for(settled).await.as_deref() {
            Ok(State::Closed(reason)) => Err(reason.clone()),
            Ok(_) => Ok(()),
            Err(_) => Err(CloseReason::Local),
        }
    }

    /// What the client is doing, and every change of it.
    pub fn state(&self) -> watch::Receiver<State> {
        self.session.state.clone()
    }

    /// What keeps the client waiting, and every change of it; `None` while all is well. It covers what [`Self::state`] does
    /// not: a session that is open at an edge which cannot reach the rest of the cluster.
    pub fn trouble(&self) -> watch::Receiver<Option<Trouble>> {
        self.session.trouble.clone()
    }

    /// Who the client's token is for, as the cluster said; `None` before the first session.
    pub fn user(&self) -> Option<(UserId, UserNumber)> {
        self.session.user.borrow().clone()
    }
}
