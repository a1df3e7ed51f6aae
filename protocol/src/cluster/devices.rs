//! Requests about a user's devices, for the leader of the user's session shard.

use serde::{Deserialize, Serialize};

use crate::model::device::{Device, ListedDevice, TokenDigest};
use crate::model::ids::{AppId, DeviceId, UserId, UserNumber};

/// A request about the devices of one user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRequest {
    pub app: AppId,
    pub user: UserId,
    pub number: UserNumber,
    pub operation: DeviceOperation,
}

/// The operation of a [`DeviceRequest`]. Each may be retried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceOperation {
    /// Creates or replaces a device. Answered with `Reply::Done` once it owns its token, or a concurrent claim has displaced it.
    Register {
        /// The device's name.
        name: DeviceId,
        /// The registration.
        #[serde(with = "super::encoding::Device")]
        device: Device,
        /// When the session's token was issued, in Unix milliseconds. The request is refused if the user has signed out since. `None`
        /// if the app itself registers the device; edges may not send `None`.
        issued_ms: Option<u64>,
    },
    /// Lists the devices. Linearizable.
    List,
    /// Removes a device, if it exists. Answered with `Reply::Done`.
    Remove {
        /// The device's name.
        name: DeviceId,
    },
    /// Removes all devices and revokes the tokens issued so far. Not from edges.
    SignOut,
    /// Removes a device whose provider reports its token as unregistered, unless it has registered since. Answered with
    /// `Reply::Done`; not from edges.
    Unregister {
        /// The device's name.
        name: DeviceId,
        /// The token that was used.
        token: TokenDigest,
        /// The time of the registration that was used, in Unix milliseconds.
        seen_ms: u64,
    },
}

/// The reply to a [`DeviceRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceReply {
    /// Reply to `List`.
    Devices {
        /// In the order of their names.
        devices: Vec<ListedDevice>,
        /// Whether a session of the user is active.
        active: bool,
    },
    /// Reply to `SignOut`.
    SignedOut {
        /// Tokens issued up to this time are revoked, in Unix milliseconds.
        at_ms: u64,
    },
}
