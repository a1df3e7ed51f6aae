//! `--offline`: users who have a session only while they send.

use std::collections::BTreeMap;

use throng_client::Client;
use tokio::sync::Mutex;

use crate::collect::CollectTree as _;
use crate::{Error, Host, SENDER_DEVICE};

/// The offline users, by name.
#[derive(Debug, Default)]
pub struct OfflineUsers(BTreeMap<String, OfflineUser>);

/// A user whose concurrent sends share one session.
#[derive(Debug)]
pub struct OfflineUser {
    name: String,
    /// The session, and the number of sends that use it.
    session: Mutex<Option<(Client, usize)>>,
}

impl OfflineUsers {
    /// Users without a session.
    pub fn new(names: impl IntoIterator<Item = String>) -> Self {
        let user = |name: String| {
            let session = Mutex::new(None);
            (name.clone(), OfflineUser { name, session })
        };
        Self(names.into_iter().map(user).collect_tree())
    }

    /// The user of this name, if it is an offline one.
    pub fn get(&self, name: &str) -> Option<&OfflineUser> {
        self.0.get(name)
    }
}

impl OfflineUser {
    /// The session for one send, which must end with [`Self::release`]. Connects if there is none.
    pub async fn acquire(&self, host: &dyn Host) -> Result<Client, Error> {
        let mut session = self.session.lock().await;
        let (client, sends) = match session.take() {
            Some(open) => open,
            None => (host.connect(&self.name, SENDER_DEVICE).await?, 0),
        };
        *session = Some((client.clone(), sends + 1));
        Ok(client)
    }

    /// Ends a send. The last one closes the session.
    pub async fn release(&self) {
        let mut session = self.session.lock().await;
        match session.take() {
            Some((client, 1)) => client.close().await,
            other => *session = other.map(|(client, sends)| (client, sends - 1)),
        }
    }

    /// The session, if it is open.
    pub fn client(&self) -> Option<Client> {
        let session = self.session.try_lock().ok()?;
        session.as_ref().map(|(client, _)| client.clone())
    }
}
