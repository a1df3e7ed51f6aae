//! The commands about a user's devices.

use serde::{Deserialize, Serialize};
use throng_protocol::device::{Device, TokenDigest};
use throng_protocol::ids::{AppId, DeviceId, ShardId, UserNumber};

/// A change of one user's devices. Reply: `Done`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceCommand {
    pub app: AppId,
    pub user: UserNumber,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    pub change: DeviceChange,
}

/// The operation of a [`DeviceCommand`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceChange {
    /// Creates or replaces a device. With a new token it is pending until its claim is granted.
    Register(Box<Registration>),
    /// Removes a device, if it exists.
    Remove(DeviceId),
    /// Removes all devices and revokes the login tokens issued so far.
    SignOut,
    /// Removes a device whose provider has rejected its token, unless another registration was stored since.
    ///
    /// An unchanged registration is stored only once in [`DEVICE_REFRESH_MS`](throng_protocol::device::DEVICE_REFRESH_MS), so
    /// a more recent one does not keep the device.
    Unregister {
        /// The device's name.
        name: DeviceId,
        /// The rejected token.
        token: TokenDigest,
        /// [`DeviceRecord::seen_ms`](crate::record::DeviceRecord::seen_ms) when the token was read.
        seen_ms: u64,
    },
}

/// A device to register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The device's name.
    pub name: DeviceId,
    /// The registration, which the leader has validated.
    #[serde(with = "throng_protocol::encoding::Device")]
    pub device: Device,
    /// The shard that records the owner of its push token; `None` exactly if it has no token.
    pub registry: Option<ShardId>,
    /// When the session's login token was issued, Unix milliseconds; `None` for the app's back end.
    pub issued_ms: Option<u64>,
}
