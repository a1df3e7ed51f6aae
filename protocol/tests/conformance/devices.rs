//! The frames of devices, and the secrecy of push tokens.

use serde_json::{Value as Json, json};
use throng_protocol::device::{DEVICES_MAX, Device, ListedDevice, PushKeys, PushToken};
use throng_protocol::ids::{AppId, DeviceId};
use throng_protocol::message::{Devices, Message, ReadDevices, RegisterDevice, RemoveDevice, SetActivity};

use super::json::{hex, long, unhex};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::Sample;

/// The base point of P-256.
const POINT: &str = "046b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296\
                     4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";

fn name(name: &str) -> DeviceId {
    DeviceId::new(name).expect("valid")
}

fn browser() -> Device {
    let mut device = Device::new("webpush", "https://push.example/secret-address-1234");
    device.keys = Some(PushKeys::new(unhex(POINT).expect("hexadecimal"), vec![0x5e; 16]));
    device.language = "zh-Hans-CN".to_owned();
    device.hide_previews = true;
    device
}

pub fn samples() -> Vec<Sample> {
    let request = 52;
    let register = |name, device| {
        RegisterDevice {
            request,
            name,
            device,
        }
        .into()
    };
    let listed = |devices| Devices { request, devices }.into();
    let remove = |name| RemoveDevice { request, name }.into();
    let activity = |active| SetActivity { request, active }.into();
    let mut with_threads = browser();
    with_threads.thread_badge = true;
    let both = vec![
        browser().to_listed(name("laptop"), 1 << 40),
        Device::default().to_listed(name("tv"), 1),
    ];
    vec![
        ("register_browser", register(Some(name("laptop")), browser())),
        (
            "register_own_phone",
            register(None, Device::new("apns", "ab12".repeat(16))),
        ),
        ("register_without_push", register(None, Device::default())),
        ("register_with_a_thread_badge", register(None, with_threads)),
        ("read_devices", ReadDevices { request }.into()),
        ("read_devices_late", ReadDevices { request: 1 << 40 }.into()),
        ("devices", listed(both)),
        ("no_devices", listed(Vec::new())),
        ("remove_device", remove(Some(name("laptop")))),
        ("remove_own_device", remove(None)),
        ("active", activity(true)),
        ("idle", activity(false)),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    let listed = |m: &ListedDevice| {
        json!({
            "name": m.name, "provider": m.provider, "token_hint": m.token_hint, "language": m.language,
            "hide_previews": m.hide_previews, "seen_ms": long(m.seen_ms),
        })
    };
    Some(match message {
        Message::RegisterDevice(RegisterDevice {
            request,
            name,
            device,
        }) => json!({
            "request": long(*request), "name": name.as_ref().map_or("", DeviceId::as_str),
            "provider": device.provider, "token": device.token.expose(),
            "p256dh": hex(device.keys.as_ref().map_or(&[][..], |keys| &keys.p256dh)),
            "auth": hex(device.keys.as_ref().map_or(&[][..], |keys| &keys.auth)),
            "language": device.language, "hide_previews": device.hide_previews, "thread_badge": device.thread_badge,
        }),
        Message::ReadDevices(m) => json!({"request": long(m.request)}),
        Message::Devices(m) => {
            json!({"request": long(m.request), "devices": m.devices.iter().map(listed).collect::<Json>()})
        }
        Message::RemoveDevice(m) => {
            json!({"request": long(m.request), "name": m.name.as_ref().map_or("", DeviceId::as_str)})
        }
        Message::SetActivity(m) => json!({"request": long(m.request), "active": m.active}),
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let frame =
        |name, kind, slots: &[(u16, Value)]| field(name, kind, 8, &[&[(0, Value::U64(8))], slots].concat());
    let address =
        |name, provider: &str, token: &str| frame(name, 82, &[(2, text(provider)), (3, text(token))]);
    // A string has the layout of a byte vector.
    let keyed = |name, first: char, key_bytes: usize, auth_bytes| {
        let (key, auth) = (
            format!("{first}{}", "k".repeat(key_bytes - 1)),
            "a".repeat(auth_bytes),
        );
        frame(
            name,
            82,
            &[(2, text("fcm")), (3, text("t")), (4, text(key)), (5, text(auth))],
        )
    };
    let too_many = Value::Tables(vec![vec![(0, text("d"))]; DEVICES_MAX + 1]);
    vec![
        address("register_token_2049", "fcm", &"t".repeat(2_049)),
        address("register_token_with_a_space", "apns", "ab12 cd34"),
        address("register_token_without_provider", "", "t"),
        address("register_provider_without_token", "fcm", ""),
        address("register_provider_in_upper_case", "FCM", "t"),
        address("register_provider_33", &"p".repeat(33), "t"),
        address(
            "register_web_push_without_keys",
            "webpush",
            "https://push.example/a",
        ),
        keyed("register_key_64", '\u{4}', 64, 16),
        keyed("register_compressed_key", '\u{2}', 65, 16),
        keyed("register_auth_15", '\u{4}', 65, 15),
        frame("register_language_with_an_underscore", 82, &[(6, text("en_US"))]),
        frame("devices_21", 84, &[(1, too_many)]),
        frame("remove_device_name_65", 85, &[(1, text("d".repeat(65)))]),
    ]
}

#[test]
fn neither_debug_output_nor_a_listing_has_a_token_or_keys() {
    let shown = format!("{:?} {:?}", browser(), browser().to_listed(name("laptop"), 1));
    assert!(
        !shown.contains("secret-address") && !shown.contains("^^^"),
        "{shown}"
    );
    let hints = ["0123456789abcdef", "123456789abcdef", "", "ééééééééé€é"]
        .map(|token| PushToken::new(token).hint().to_owned());
    assert_eq!(hints, ["cdef", "", "", ""]);
}

#[test]
fn a_token_is_identified_per_app_and_ignores_only_hexadecimal_case() {
    let digest = |app: &str, token: &str| PushToken::new(token).digest(&AppId::new(app).expect("valid"));
    assert_eq!(digest("app", "AB12"), digest("app", "ab12"));
    assert_ne!(digest("app", "AB12-x"), digest("app", "ab12-x"));
    assert_ne!(digest("app", "ab12"), digest("other", "ab12"));
}
