//! Frames for a user's devices and their activity.

use bytes::Bytes;

use super::fields::Fields;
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
            RegisterDevice = 82 asks Done of nothing,
            /// Client: the user's devices.
            ReadDevices = 83 asks Devices of nothing,
            /// Server: the devices.
            Devices = 84 answers request,
            /// Client: removes a device of the user.
            RemoveDevice = 85 asks Done of nothing,
            /// Client: reports that the session has become active or idle.
            SetActivity = 86 asks Done of nothing,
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

/// See [`Message::ReadDevices`](super::Message::ReadDevices).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadDevices {
    /// The request id.
    pub request: RequestId,
}

/// See [`Message::Devices`](super::Message::Devices).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Devices {
    /// The request it answers.
    pub request: RequestId,
    /// In the order of their names.
    pub devices: Vec<ListedDevice>,
}

/// See [`Message::RemoveDevice`](super::Message::RemoveDevice).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveDevice {
    /// The request id.
    pub request: RequestId,
    /// The device's name; `None` for the one in `Authenticate`.
    pub name: Option<DeviceId>,
}

/// See [`Message::SetActivity`](super::Message::SetActivity).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetActivity {
    /// The request id.
    pub request: RequestId,
    /// Whether the user is using this client. A session starts idle.
    pub active: bool,
}

impl Fields<'_> {
    fn optional_device(&self, name: Option<&str>) -> Result<Option<DeviceId>, DecodeError> {
        match name {
            None | Some("") => Ok(None),
            name => self.name("name", name, DeviceId::new).map(Some),
        }
    }
}

impl Table for RegisterDevice {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::RegisterDevice<'_>>()?;
        let fields = payload.request(t.request())?;
        let [p256dh, auth] = [t.p256dh(), t.auth()]
            .map(|key| key.map_or_else(Bytes::new, |key| fields.payload.slice_ref(key.bytes())));
        let device = Device {
            keys: (!p256dh.is_empty() || !auth.is_empty()).then_some(PushKeys { p256dh, auth }),
            language: t.language().unwrap_or_default().to_owned(),
            hide_previews: t.hide_previews(),
            ..Device::new(t.provider().unwrap_or_default(), t.token().unwrap_or_default())
        };
        device
            .check()
            .map_err(|error| fields.error(error.field, error.problem))?;
        Ok(Self {
            request: t.request(),
            name: fields.optional_device(t.name())?,
            device,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let (device, keys) = (&self.device, self.device.keys.as_ref());
        let args = v1::RegisterDeviceArgs {
            request: self.request,
            name: optional_string(b, self.name.as_ref().map_or("", DeviceId::as_str)),
            provider: optional_string(b, &device.provider),
            token: optional_string(b, device.token.expose()),
            p256dh: keys.map(|keys| b.create_vector(&keys.p256dh[..])),
            auth: keys.map(|keys| b.create_vector(&keys.auth[..])),
            language: optional_string(b, &device.language),
            hide_previews: device.hide_previews,
        };
        let table = v1::RegisterDevice::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadDevices {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let request = payload.table::<v1::ReadDevices<'_>>()?.request();
        payload.request(request)?;
        Ok(Self { request })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let request = self.request;
        let table = v1::ReadDevices::create(b, &v1::ReadDevicesArgs { request });
        b.finish_minimal(table);
    }
}

impl Table for Devices {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Devices<'_>>()?;
        let fields = payload.fields(t.request());
        fields.at_most("devices", t.devices().map_or(0, |all| all.len()), DEVICES_MAX)?;
        let mut devices = Vec::new();
        for device in t.devices().iter().flatten() {
            devices.push(ListedDevice {
                name: fields.name("name", device.name(), DeviceId::new)?,
                provider: fields.text("provider", device.provider(), PROVIDER_BYTES_MAX)?,
                token_hint: fields.text("token_hint", device.token_hint(), NAME_BYTES_MAX)?,
                language: fields.text("language", device.language(), LANGUAGE_BYTES_MAX)?,
                hide_previews: device.hide_previews(),
                seen_ms: device.seen_ms(),
            });
        }
        let request = t.request();
        Ok(Self { request, devices })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let devices = self.devices.iter().map(|device| {
            let args = v1::ListedDeviceArgs {
                name: Some(b.create_string(device.name.as_str())),
                provider: optional_string(b, &device.provider),
                token_hint: optional_string(b, &device.token_hint),
                language: optional_string(b, &device.language),
                hide_previews: device.hide_previews,
                seen_ms: device.seen_ms,
            };
            v1::ListedDevice::create(b, &args)
        });
        let devices: Vec<_> = devices.collect();
        let args = v1::DevicesArgs {
            request: self.request,
            devices: Some(b.create_vector(&devices)),
        };
        let table = v1::Devices::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for RemoveDevice {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::RemoveDevice<'_>>()?;
        Ok(Self {
            request: t.request(),
            name: payload.request(t.request())?.optional_device(t.name())?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::RemoveDeviceArgs {
            request: self.request,
            name: optional_string(b, self.name.as_ref().map_or("", DeviceId::as_str)),
        };
        let table = v1::RemoveDevice::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for SetActivity {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::SetActivity<'_>>()?;
        payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            active: t.active(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::SetActivityArgs {
            request: self.request,
            active: self.active,
        };
        let table = v1::SetActivity::create(b, &args);
        b.finish_minimal(table);
    }
}
