//! The commands, records and deliveries of devices.

use throng_protocol::device::{Device, PushKeys, TokenDigest};
use throng_protocol::ids::{DeviceId, ShardId, UserNumber};
use throng_state::Command;
use throng_state::command::SessionCommand;
use throng_state::devices::ownership::{TokenMessage, TokenStep};
use throng_state::devices::{DeviceChange, DeviceCommand, Registration};
use throng_state::outbox::Delivery;
use throng_state::record::{DeviceRecord, SignOutRecord, TokenClaim, TokenOwnerRecord, TokenRequester};

use super::records::{Sample, of};
use crate::support::{NOW, app};

const USER: UserNumber = UserNumber(5);
const SHARD: ShardId = ShardId(201);
const DIGEST: TokenDigest = TokenDigest([7; 32]);

fn device() -> Device {
    let mut device = Device::new("fcm", "token");
    device.keys = Some(PushKeys::new("key", "auth"));
    device.language = "en".to_owned();
    (device.hide_previews, device.thread_badge) = (true, true);
    device
}

pub fn name(command: &DeviceCommand) -> &'static str {
    match command.change {
        DeviceChange::Register(_) => "session device register",
        DeviceChange::Remove(_) => "session device remove",
        DeviceChange::SignOut => "session device sign out",
        DeviceChange::Unregister { .. } => "session device unregister",
    }
}

pub fn commands() -> Vec<Command> {
    let name = DeviceId::new("phone").expect("a valid name");
    let register = DeviceChange::Register(Box::new(Registration {
        name: name.clone(),
        device: device(),
        registry: Some(SHARD),
        issued_ms: Some(NOW),
    }));
    let unregister = DeviceChange::Unregister {
        name: name.clone(),
        token: DIGEST,
        seen_ms: 300,
    };
    let changes = [
        register,
        DeviceChange::Remove(name),
        DeviceChange::SignOut,
        unregister,
    ]
    .map(|change| {
        SessionCommand::Device(DeviceCommand {
            app: app(),
            user: USER,
            proposed_ms: NOW,
            change,
        })
    });
    let acked = SessionCommand::OutboxAcked {
        target: SHARD,
        through: 300,
    };
    changes.into_iter().chain([acked]).map(Command::Session).collect()
}

pub fn delivery() -> Delivery {
    let steps = [
        TokenStep::Claim,
        TokenStep::Grant,
        TokenStep::Revoke,
        TokenStep::Release,
    ];
    let message = |step| TokenMessage {
        step,
        digest: DIGEST,
        user: USER,
        index: 300,
    };
    Delivery::Tokens(steps.map(message).to_vec())
}

pub fn records() -> Vec<Sample> {
    let claimant = |index| TokenRequester {
        shard: SHARD,
        user: USER,
        index,
    };
    vec![
        of(DeviceRecord {
            device: device(),
            seen_ms: NOW,
            claim: Some(TokenClaim {
                digest: DIGEST,
                registry: SHARD,
                index: 300,
                granted: true,
            }),
        }),
        of(SignOutRecord { at_ms: NOW }),
        of(TokenOwnerRecord {
            holder: claimant(300),
            revoked: true,
            next: Some(claimant(301)),
        }),
    ]
}
