//! The user's devices.

use std::fmt;

use throng_client::{Code, Device, LocalStore as _, PushKeys};

use crate::client::Session;
use crate::command::Reply;
use crate::execute::{Outcome, to_outcome};
use crate::failure::Failure;

/// The released default device names of the SDKs. All installations share them, so each would overwrite the others' registration.
const DEFAULT_NAMES: [&str; 3] = ["kotlin", "python", "swift"];

// The registration of this installation.
#[derive(Clone, uniffi::Record)]
#[non_exhaustive]
pub struct Registration {
    // The push provider; empty if the device receives no pushes.
    pub provider: String,
    // The push token.
    pub token: String,
    // The public key that encrypts pushes; empty if there is none.
    pub p256dh: Vec<u8>,
    // Its authentication secret.
    pub auth: Vec<u8>,
    // A BCP 47 language tag; empty if unknown.
    pub language: String,
    // Whether notifications omit the message text.
    pub hide_previews: bool,
    // Whether the badge in pushes counts a thread's replies until the thread is read.
    #[uniffi(default)]
    pub thread_badge: bool,
}

/// Omits the token and the keys, which are secrets.
impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration").finish_non_exhaustive()
    }
}

// A registered device, without its secrets.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ListedDevice {
    // The device's name.
    pub name: String,
    // The push provider; empty if the device receives no pushes.
    pub provider: String,
    // The last characters of the push token.
    pub token_hint: String,
    // A BCP 47 language tag; empty if unknown.
    pub language: String,
    // Whether notifications omit the message text.
    pub hide_previews: bool,
    // The time of the last registration, to within a day, in Unix milliseconds.
    pub seen_ms: u64,
}

impl From<throng_client::ListedDevice> for ListedDevice {
    fn from(device: throng_client::ListedDevice) -> Self {
        Self {
            name: device.name.as_str().to_owned(),
            provider: device.provider,
            token_hint: device.token_hint,
            language: device.language,
            hide_previews: device.hide_previews,
            seen_ms: device.seen_ms,
        }
    }
}

pub(crate) async fn register(session: &Session, registration: Registration) -> Outcome {
    if DEFAULT_NAMES.contains(&session.device.as_str()) {
        return Err(Failure::invalid(
            "device: all installations share the default name; create the client with a unique `device`, such as a stored UUID",
        ));
    }
    let mut device = Device::new(registration.provider, registration.token);
    let has_keys = !registration.p256dh.is_empty() || !registration.auth.is_empty();
    device.keys = has_keys.then(|| PushKeys::new(registration.p256dh, registration.auth));
    device.language = registration.language;
    device.hide_previews = registration.hide_previews;
    device.thread_badge = registration.thread_badge;
    to_outcome(session.client.register_device(device).await)
}

/// The first step of the Rust SDK's `sign_out`. Each language closes the client itself, because it has its own state to save.
pub(crate) async fn unregister(session: &Session) -> Outcome {
    match session.client.remove_device(&session.device).await {
        // An older cluster has no devices.
        Err(error) if error.code == Some(Code::NotSupported) => Ok(Reply::Done),
        outcome => to_outcome(outcome),
    }
}

/// The last step of the Rust SDK's `sign_out`.
pub(crate) fn clear_store(session: &Session) {
    if let Some(Err(error)) = session.store.as_ref().map(|store| store.clear()) {
        tracing::error!(%error, "cannot erase the local store");
    }
}
