//! Frames for a user's devices and their activity.

use super::codec::{OptionalText, list, optional_name};
use super::table::{Builder, Payload, Table, optional_string};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::device::{
    DEVICES_MAX, Device, LANGUAGE_BYTES_MAX, ListedDevice, PROVIDER_BYTES_MAX, PushKeys,
};
use crate::model::ids::DeviceId;
use crate::model::limits::NAME_BYTES_MAX;

macro_rules! device {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: registers a device of the user.
            RegisterDevice = 82 request Done in nothing,
            /// Client: the user's devices.
            ReadDevices = 83 request Devices in nothing,
            /// Server: the devices.
            Devices = 84 response request,
            /// Client: removes a device of the user.
            RemoveDevice = 85 request Done in nothing,
            /// Client: reports that the session has become active or idle.
            SetActivity = 86 request Done in nothing,
        }
    };
}

/// See [`Message::RegisterDevice`](super::Message::RegisterDevice).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterDevice {
    /// The request id.
    pub request: RequestId,
    /// The device's name; `None` for the one in `Authenticate`.
    pub name: Option<DeviceId>,
    /// The registration.
    pub device: Device,
}

tables! {
    /// See [`Message::ReadDevices`](super::Message::ReadDevices).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadDevices: Request<ReadDevicesArgs> {
        /// The request id.
        pub request: RequestId,
    }

    /// See [`Message::Devices`](super::Message::Devices).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Devices: Response<DevicesArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// In the order of their names.
        pub devices: Vec<ListedDevice> = list(DEVICES_MAX),
    }

    /// See [`Message::RemoveDevice`](super::Message::RemoveDevice).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RemoveDevice: Request<RemoveDeviceArgs> {
        /// The request id.
        pub request: RequestId,
        /// The device's name; `None` for the one in `Authenticate`.
        pub name: Option<DeviceId>,
    }

    /// See [`Message::SetActivity`](super::Message::SetActivity).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct SetActivity: Request<SetActivityArgs> {
        /// The request id.
        pub request: RequestId,
        /// Whether the user is using this client. A session starts idle.
        pub active: bool,
    }
}

impl Table for RegisterDevice {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::RegisterDevice<'_>>()?;
        let fields = payload.request(t.request())?;
        let (p256dh, auth) = (fields.slice(t.p256dh()), fields.slice(t.auth()));
        let device = Device {
            keys: (!p256dh.is_empty() || !auth.is_empty()).then_some(PushKeys { p256dh, auth }),
            language: t.language().unwrap_or_default().to_owned(),
            hide_previews: t.hide_previews(),
            thread_badge: t.thread_badge(),
            ..Device::new(t.provider().unwrap_or_default(), t.token().unwrap_or_default())
        };
        device
            .check()
            .map_err(|error| fields.error(error.field, error.problem))?;
        Ok(Self {
            request: t.request(),
            name: fields.optional_name("name", t.name())?,
            device,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let (device, keys) = (&self.device, self.device.keys.as_ref());
        let args = v1::RegisterDeviceArgs {
            request: self.request,
            name: optional_name(b, &self.name),
            provider: optional_string(b, &device.provider),
            token: optional_string(b, device.token.expose()),
            p256dh: keys.map(|keys| b.create_vector(&keys.p256dh[..])),
            auth: keys.map(|keys| b.create_vector(&keys.auth[..])),
            language: optional_string(b, &device.language),
            hide_previews: device.hide_previews,
            thread_badge: device.thread_badge,
        };
        let table = v1::RegisterDevice::create(b, &args);
        b.finish_minimal(table);
    }
}

table! {
    ListedDevice: Element<ListedDeviceArgs> {
        name,
        provider = OptionalText(PROVIDER_BYTES_MAX),
        token_hint = OptionalText(NAME_BYTES_MAX),
        language = OptionalText(LANGUAGE_BYTES_MAX),
        hide_previews,
        seen_ms,
    }
}
