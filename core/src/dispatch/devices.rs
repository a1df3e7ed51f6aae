//! Requests about a user's devices, on the user's session shard.

use std::sync::Arc;

use futures_util::future::join;
use ring::agreement::{self, ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey};
use ring::rand::SystemRandom;
use throng_protocol::cluster::{DeviceOperation, DeviceReply, DeviceRequest, Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::device::{Device, PushKeys};
use throng_protocol::ids::{AppId, DeviceId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::PlacementKey;
use throng_state::command::{Command, SessionCommand};
use throng_state::devices::{DeviceChange, DeviceCommand, Registration};
use throng_state::query;
use tokio::time::{sleep, timeout};

use super::Context;
use super::erasure::propose_unless_noop;
use super::upgrade::settled_level;
use crate::limits::{TOKEN_CLAIM_BACKOFF_MAX, TOKEN_CLAIM_BACKOFF_MIN, TOKEN_CLAIM_TIMEOUT};
use crate::refusal::refused;
use crate::reply::done;
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, request: DeviceRequest) -> ReplyResult {
    let DeviceRequest {
        app,
        user,
        number,
        operation,
    } = request;
    if let DeviceOperation::Register { device, .. } = &operation {
        device
            .check()
            .map_err(|error| refused(Code::InvalidField, error.to_string()))?;
    }
    let state = ctx.cluster.state()?;
    let Some(shard) = state.map.shard_of(PlacementKey::Session(&app, &user)) else {
        let reason = "devices and sign-outs need session shards, and this cluster has none";
        return without_storage(&operation, false, reason);
    };
    let replica = ctx.cluster.replica(shard.id)?;
    // Also for writes, which are answered from the state if they change nothing.
    replica.linearize().await?;
    let is_active = || ctx.presence.is_active(shard.id, number);
    if !settled_level(ctx, &replica, ClusterVersion::stores_devices)?.stores_devices() {
        return before_upgrade(&operation, is_active());
    }
    let devices = UserDevices {
        ctx,
        replica,
        app,
        user: number,
    };
    match operation {
        DeviceOperation::Register {
            name,
            device,
            issued_ms,
        } => devices.register(name, device, issued_ms).await,
        DeviceOperation::List => devices.list(is_active()).await,
        DeviceOperation::Remove { name } => devices.change(DeviceChange::Remove(name)).await,
        DeviceOperation::Unregister { name, token, seen_ms } => {
            devices
                .change(DeviceChange::Unregister { name, token, seen_ms })
                .await
        }
        DeviceOperation::SignOut => devices.sign_out().await,
    }
}

/// The answer below cluster version 3, also in place of a leader of an older release, which cannot decode the request.
pub(super) fn before_upgrade(operation: &DeviceOperation, active: bool) -> ReplyResult {
    let reason = "devices and sign-outs need cluster version 3; upgrade all nodes, then run `throng ctl upgrade finish`";
    without_storage(operation, active, reason)
}

/// The answer of a cluster that cannot store devices: users have none.
fn without_storage(operation: &DeviceOperation, active: bool, reason: &str) -> ReplyResult {
    match operation {
        DeviceOperation::List => {
            let devices = Vec::new();
            Ok(Reply::Devices(DeviceReply::Devices { devices, active }))
        }
        DeviceOperation::Remove { .. } | DeviceOperation::Unregister { .. } => Ok(Reply::Done),
        DeviceOperation::Register { .. } | DeviceOperation::SignOut => {
            Err(refused(Code::NotSupported, reason))
        }
    }
}

/// One user's devices on a linearized replica.
struct UserDevices<'a> {
    ctx: &'a Context,
    replica: Arc<Replica>,
    app: AppId,
    user: UserNumber,
}

impl UserDevices<'_> {
    async fn list(&self, active: bool) -> ReplyResult {
        let stored = self.replica.read(|view| query::devices(view, self.user)).await?;
        let active_devices = stored.into_iter().filter(|(_, record)| record.is_active());
        let devices = active_devices
            .map(|(name, record)| record.device.to_listed(name, record.seen_ms))
            .collect();
        Ok(Reply::Devices(DeviceReply::Devices { devices, active }))
    }

    async fn register(&self, name: DeviceId, device: Device, issued_ms: Option<u64>) -> ReplyResult {
        if let Some(keys) = &device.keys {
            // Stored keys were checked, so reconnecting clients cost no curve arithmetic.
            let cached = self
                .replica
                .read(|view| query::device(view, self.user, &name))
                .await?;
            if cached.is_none_or(|cached| cached.device.keys != device.keys) {
                require_on_curve(keys)?;
            }
        }
        let state = self.ctx.cluster.state()?;
        let digest = (!device.token.is_empty()).then(|| device.token.digest(&self.app));
        let registry = digest.and_then(|digest| state.map.shard_of_token(digest));
        let registration = Registration {
            name: name.clone(),
            device,
            registry: registry.map(|shard| shard.id),
            issued_ms,
        };
        self.change(DeviceChange::Register(Box::new(registration)))
            .await?;
        timeout(TOKEN_CLAIM_TIMEOUT, self.await_claim(&name))
            .await
            .unwrap_or_else(|_| {
                let text = "the device is stored, but the owner of its push token is not settled yet; retry";
                Err(refused(Code::Unavailable, text))
            })
    }

    /// Waits until a device is active, or gone because a concurrent claim has won.
    async fn await_claim(&self, name: &DeviceId) -> ReplyResult {
        let mut applied = self.replica.watch_applied();
        let mut backoff = TOKEN_CLAIM_BACKOFF_MIN;
        loop {
            applied.mark_unchanged();
            let record = self
                .replica
                .read(|view| query::device(view, self.user, name))
                .await?;
            if record.is_none_or(|record| record.is_active()) {
                return Ok(Reply::Done);
            }
            // Exponential backoff: otherwise every command would make all waiting registrations read the state.
            if join(applied.changed(), sleep(backoff)).await.0.is_err() {
                return Err(refused(Code::Unavailable, "the node is shutting down"));
            }
            backoff = TOKEN_CLAIM_BACKOFF_MAX.min(2 * backoff);
        }
    }

    async fn sign_out(&self) -> ReplyResult {
        self.change(DeviceChange::SignOut).await?;
        let stored = self
            .replica
            .read(|view| query::signed_out_ms(view, self.user))
            .await?;
        // Only an erasure removes the record.
        let at_ms = stored.ok_or_else(|| refused(Code::Forbidden, "the user was erased"))?;
        self.ctx.presence.sign_out(self.replica.shard(), self.user, at_ms);
        Ok(Reply::Devices(DeviceReply::SignedOut { at_ms }))
    }

    /// Commits a change, unless it changes nothing.
    async fn change(&self, change: DeviceChange) -> ReplyResult {
        let command = SessionCommand::Device(DeviceCommand {
            app: self.app.clone(),
            user: self.user,
            proposed_ms: self.ctx.cluster.now_ms(),
            change,
        });
        done(propose_unless_noop(&self.replica, Command::Session(command)).await?)?;
        Ok(Reply::Done)
    }
}

/// Refuses a public key that is not on P-256. `ring` validates a point only as part of a key agreement.
fn require_on_curve(keys: &PushKeys) -> Result<(), Refusal> {
    let private_key = EphemeralPrivateKey::generate(&ECDH_P256, &SystemRandom::new())
        .map_err(|_| refused(Code::Internal, "the system's random number generator failed"))?;
    let public_key = UnparsedPublicKey::new(&ECDH_P256, &keys.p256dh);
    agreement::agree_ephemeral(private_key, &public_key, |_| ())
        .map_err(|_| refused(Code::InvalidField, "p256dh: must be a point on the P-256 curve"))
}
