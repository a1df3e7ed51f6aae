//! Users who register, change and remove devices and compete for push tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::{Context as _, Result};
use futures_util::future::{join_all, try_join_all};
use parking_lot::Mutex;
use rand::RngExt as _;
use throng_client::{Client as Sdk, RequestError};
use throng_protocol::device::{Device, ListedDevice};
use throng_protocol::ids::DeviceId;
use throng_protocol::message::{ReadDevices, RegisterDevice, RemoveDevice, UNSENT};
use throng_state::keys;
use throng_state::record::{DeviceRecord, Record as _};
use tokio::join;

use super::Env;
use super::owners::{Owners, Registration};
use super::registers::Registers;
use crate::dumps::Dump;
use crate::history::User;
use crate::net::Us;

/// Each user has this many devices that come, go and change their token.
pub(super) const CHANGING: u8 = 2;

/// The tokens that these devices of all users share.
const SHARED: u8 = 4;

/// The tokens that all members claim at once, each for a new device that is never removed. No user reaches the limit of devices.
const CONTESTED: u8 = 14;

const CHANGE_PAUSE: RangeInclusive<Us> = 50_000..=900_000;
const CONTEST_PAUSE: RangeInclusive<Us> = 100_000..=1_500_000;
const LIST_PAUSE: RangeInclusive<Us> = 50_000..=500_000;

/// A push token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Token(pub u8);

/// A device name of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub user: User,
    pub name: u8,
}

/// The clients, and the model of their devices.
pub(super) struct Devices {
    env: Env,
    members: Vec<(User, Sdk)>,
    /// The token that each device was last registered with. It may have lost it since.
    pub tokens: Registers<Slot, Token>,
    owners: Mutex<Owners>,
    /// The tokens with an acked claim.
    claimed: Mutex<BTreeSet<Token>>,
    /// The sessions of the users who were signed out and have signed in again.
    pub returned: Mutex<Vec<(User, Sdk)>>,
}

impl Devices {
    pub fn new(env: Env, members: Vec<(User, Sdk)>) -> Self {
        Self {
            env,
            members,
            tokens: Registers::new(),
            owners: Mutex::default(),
            claimed: Mutex::default(),
            returned: Mutex::default(),
        }
    }

    pub async fn under_faults(&self, end: Us) {
        let users = self
            .members
            .iter()
            .map(|(user, sdk)| self.use_devices(*user, sdk, end));
        join!(join_all(users), self.contest(end));
    }

    /// Checks the owners that the faults have left, and that every shared token can still change hands.
    pub async fn without_faults(&self) -> Result<()> {
        let (listed, claimed) = (self.list_all().await?, self.claimed.lock().clone());
        for token in (0..SHARED + CONTESTED).map(Token) {
            let owners = owners_of(&listed, token);
            let least = usize::from(token.0 >= SHARED && claimed.contains(&token));
            self.env.check(
                "final owners of tokens",
                (least..=1).contains(&owners.len()),
                || format!("{token:?} has {owners:?}"),
            );
        }
        for (number, (user, sdk)) in (0..SHARED).zip(self.members.iter().cycle()) {
            let (token, slot) = (Token(number), Slot { user: *user, name: 0 });
            let registered = self.register(sdk, slot, token).await;
            registered.with_context(|| format!("{token:?} cannot be claimed"))?;
            let owners = owners_of(&self.list_all().await?, token);
            self.env.check("final owners of tokens", owners == [slot], || {
                format!("{token:?} has {owners:?} after the claim of {slot:?}")
            });
        }
        Ok(())
    }

    /// Changes and lists the devices of a user until `end`.
    pub async fn use_devices(&self, user: User, sdk: &Sdk, end: Us) {
        let change = async {
            let mut random = self.env.random_of(&format!("devices until {end}"), user);
            while self.env.pace(&mut random, CHANGE_PAUSE, end).await {
                let slot = Slot {
                    user,
                    name: random.random_range(0..CHANGING),
                };
                // The model has recorded a failure.
                let _ = match random.random_bool(0.8) {
                    true => {
                        self.register(sdk, slot, Token(random.random_range(0..SHARED)))
                            .await
                    }
                    false => self.remove(sdk, slot).await,
                };
            }
        };
        let list = async {
            let mut random = self.env.random_of("device lists", user);
            while self.env.pace(&mut random, LIST_PAUSE, end).await {
                let _ = self.list(user, sdk).await;
            }
        };
        join!(change, list);
    }

    /// Has all members claim one token after another, some of them twice.
    async fn contest(&self, end: Us) {
        let mut random = self.env.random_of("contests", User(0));
        for number in 0..CONTESTED {
            if !self.env.pace(&mut random, CONTEST_PAUSE, end).await {
                return;
            }
            let claims = self.members.iter().map(|(user, sdk)| {
                let (slot, times) = (
                    Slot {
                        user: *user,
                        name: CHANGING + number,
                    },
                    random.random_range(1..=2),
                );
                async move {
                    for _ in 0..times {
                        let _ = self.register(sdk, slot, Token(SHARED + number)).await;
                    }
                }
            });
            join_all(claims).await;
        }
    }

    pub async fn register(&self, sdk: &Sdk, slot: Slot, token: Token) -> Result<(), RequestError> {
        let request = RegisterDevice {
            request: UNSENT,
            name: Some(slot.id()?),
            device: Device::new("apns", format!("push-token-of-the-simulation-{:04}", token.0)),
        };
        self.tokens
            .write(&self.env, (&[slot], Some(token)), sdk.call(request))
            .await?;
        self.claimed.lock().insert(token);
        Ok(())
    }

    async fn remove(&self, sdk: &Sdk, slot: Slot) -> Result<(), RequestError> {
        let request = RemoveDevice {
            request: UNSENT,
            name: Some(slot.id()?),
        };
        self.tokens
            .write(&self.env, (&[slot], None), sdk.call(request))
            .await
            .map(drop)
    }

    async fn list_all(&self) -> Result<Vec<Registration>> {
        let sessions = [self.members.clone(), self.returned.lock().clone()].concat();
        let lists = try_join_all(sessions.iter().map(|(user, sdk)| self.list(*user, sdk)));
        Ok(lists.await.context("devices cannot be listed")?.concat())
    }

    /// Lists a user's devices and checks them.
    async fn list(&self, user: User, sdk: &Sdk) -> Result<Vec<Registration>> {
        let began = self.env.now();
        let devices = sdk.call(ReadDevices { request: UNSENT }).await?.devices;
        let listed: Vec<Registration> = devices
            .iter()
            .map(|device| parse(user, device))
            .collect::<Result<_>>()?;
        tracing::debug!("{began} to {} us: {user} lists {listed:?}", self.env.now());
        for seen in &listed {
            let possible = self.tokens.possible(seen.slot, began);
            self.env
                .check("listed devices", possible.contains(&Some(seen.token)), || {
                    format!("{seen:?} is none of {possible:?}")
                });
            let rival = self.owners.lock().observe(*seen, (began, self.env.now()));
            self.env.check("single owners of tokens", rival.is_none(), || {
                format!("{seen:?} overlaps {rival:?}")
            });
        }
        Ok(listed)
    }
}

/// The number of push tokens on the final disks whose ownership record does not match exactly one active device.
pub(super) fn unsettled_tokens(dumps: &[Dump]) -> Result<usize> {
    let last: BTreeMap<_, _> = dumps
        .iter()
        .filter_map(Dump::readable)
        .map(|(dump, replica)| (dump.shard, replica))
        .collect();
    // For each token: whether it has a record, and whether each of its devices is active.
    let mut tokens = BTreeMap::<_, (bool, Vec<bool>)>::new();
    for (key, value) in last.values().flat_map(|replica| &replica.state) {
        if let Some(digest) = keys::token_of(key) {
            tokens.entry(digest).or_default().0 = true;
        } else if keys::device_of(key).is_some() {
            let claim = DeviceRecord::decode(key, value)?
                .claim
                .context("a device has no claim")?;
            tokens.entry(claim.digest).or_default().1.push(claim.granted);
        }
    }
    Ok(tokens
        .values()
        .filter(|(is_recorded, devices)| !(*is_recorded && *devices == [true]))
        .count())
}

impl Slot {
    fn id(self) -> Result<DeviceId, RequestError> {
        Ok(DeviceId::new(&self.name.to_string())?)
    }
}

fn parse(user: User, device: &ListedDevice) -> Result<Registration> {
    Ok(Registration {
        token: Token(device.token_hint.parse()?),
        slot: Slot {
            user,
            name: device.name.as_str().parse()?,
        },
        at_ms: device.seen_ms,
    })
}

fn owners_of(listed: &[Registration], token: Token) -> Vec<Slot> {
    let owners = listed.iter().filter(|seen| seen.token == token);
    owners.map(|seen| seen.slot).collect()
}
