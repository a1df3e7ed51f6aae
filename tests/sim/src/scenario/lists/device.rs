//! The clients: sessions of the Rust SDK, some of which keep a live list.

use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use throng_client::{ChannelList, Client as Sdk, ListRow};
use tokio::sync::watch;

use super::layout::{Channel, Style, User};
use super::wire::Wire;
use super::{RETRY_PAUSE, wait};
use crate::carrier::Role;
use crate::scenario::kit::{Env, home_edge};

#[derive(Debug, Clone)]
pub(super) struct Session {
    pub user: User,
    pub sdk: Sdk,
}

/// A session with a live list.
#[derive(Debug)]
pub(super) struct Device {
    pub name: String,
    pub session: Session,
    pub style: Style,
    pub wire: Arc<Wire>,
    /// The list as the app shows it.
    pub list: Mutex<ChannelList>,
    /// While it is set the connection stays, but the app neither applies updates nor requests a list.
    pub paused: watch::Sender<bool>,
}

impl Session {
    pub async fn open(env: &Env, user: User) -> Result<Self> {
        let sdk = env.connect(user, &user.to_string(), &[home_edge(user)]).await?;
        Ok(Self { user, sdk })
    }
}

impl Device {
    /// Opens a session that stays on one edge.
    pub async fn open(env: &Env, user: User, edge: u8, style: Style) -> Result<Arc<Self>> {
        let name = format!("{user}-{style:?}-{edge}");
        let wire = Arc::new(Wire::new(env.net.clone(), name.clone(), style));
        let sdk = env
            .connect_tapped(user, &name, &[edge], Role::Client, wire.clone())
            .await?;
        Ok(Arc::new(Self {
            session: Session { user, sdk },
            name,
            style,
            wire,
            list: Mutex::default(),
            paused: watch::Sender::new(false),
        }))
    }

    /// Keeps the list current until the run ends.
    pub async fn follow(self: Arc<Self>) {
        let (mut list, mut paused) = (ChannelList::default(), self.paused.subscribe());
        loop {
            let is_paused = *paused.borrow_and_update();
            let failed = tokio::select! {
                _ = paused.changed() => false,
                changed = self.session.sdk.list_changed(&mut list), if !is_paused => changed.is_err(),
            };
            self.list.lock().clone_from(&list);
            if failed {
                wait(RETRY_PAUSE).await;
            }
        }
    }

    pub fn row(&self, channel: Channel) -> Option<ListRow> {
        self.list.lock().get(&channel.0.id(), &channel.id()).cloned()
    }
}
