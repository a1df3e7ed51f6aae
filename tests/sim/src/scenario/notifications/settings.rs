//! Members who set and read notification levels, while defaults change and a group and a channel are deleted and created again.

use std::ops::RangeInclusive;

use anyhow::{Context as _, Result, bail};
use futures_util::future::{join_all, try_join_all};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use throng_client::{ChannelList, Client as Sdk};
use throng_protocol::cluster::AppSettingsUpdate;
use throng_protocol::message::{ReadNotifications, SetNotifications, SetQuietHours, UNSENT};
use throng_protocol::notify::{NotifyLevel, NotifySetting, QuietHours};
use tokio::sync::watch;
use tokio::{join, try_join};

use self::groups::{CHANNELS, Place};
use super::levels::outcomes;
use super::registers::Registers;
use super::{Env, MEMBERS, PROPAGATION};
use crate::history::User;
use crate::host::{EPOCH_MS, spawn};
use crate::net::Us;
use crate::requests::app_settings;
use crate::scenario::kit::wait;
use crate::world::CREATOR;

mod groups;

const WRITE_PAUSE: RangeInclusive<Us> = 100_000..=900_000;
const READ_PAUSE: RangeInclusive<Us> = 100_000..=700_000;
const RECREATE_PAUSE: RangeInclusive<Us> = 1_000_000..=4_000_000;

/// How far the clock of a node may be from the world's, by jumps and drift.
const SKEW: Us = 2_200_000;

/// The lifetime of a setting that expires.
const LIFETIME: RangeInclusive<Us> = SKEW..=4_000_000;

/// An edge that cannot read the app's default uses the last one that it knows, if any.
const ANY_AGE: Us = Us::MAX;

/// The rounds of changes without faults, after each of which the live lists are checked.
const ROUNDS: usize = 3;

/// One setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Key {
    Own(User, Place),
    Default(Place),
    AppDefault,
    Global(User),
    /// Quiet hours that last all week.
    QuietHours(User),
}

/// The clients, and the model of the settings.
pub(super) struct Settings {
    env: Env,
    creator: Sdk,
    members: Vec<(User, Sdk)>,
    live_lists: Vec<watch::Receiver<ChannelList>>,
    values: Registers<Key, NotifySetting>,
}

impl Settings {
    /// Creates the groups, and starts the live lists of the members.
    pub async fn set_up(env: Env, members: Vec<(User, Sdk)>) -> Result<Self> {
        try_join!(groups::create(&env, 0), groups::create(&env, 1))?;
        let live_lists = members.iter().map(|(_, sdk)| {
            let (lists, live) = watch::channel(ChannelList::default());
            spawn(keep_live(sdk.clone(), lists));
            live
        });
        Ok(Self {
            live_lists: live_lists.collect(),
            creator: env.sign_in(CREATOR).await?,
            env,
            members,
            values: Registers::new(),
        })
    }

    pub async fn under_faults(&self, end: Us) -> Result<()> {
        let writers = self.writers().map(async |(user, sdk)| {
            let mut random = self.env.random_of("settings", user);
            while self.env.pace(&mut random, WRITE_PAUSE, end).await {
                // The model has recorded a failure.
                let _ = self.write_any(&mut random, user, sdk, end).await;
            }
        });
        let readers = self.members.iter().map(async |(user, sdk)| {
            let (mut random, mut list) = (self.env.random_of("reads", *user), ChannelList::default());
            while self.env.pace(&mut random, READ_PAUSE, end).await {
                let place = CHANNELS[random.random_range(0..CHANNELS.len())];
                let _ = self.read(*user, sdk, place, ANY_AGE).await;
                let began = self.env.now();
                if sdk.refresh_list(&mut list).await.is_ok() {
                    self.check_rows("levels in lists", *user, &list, (began, ANY_AGE));
                }
            }
        });
        let back_end = async {
            let mut random = self.env.random_of("deletions", CREATOR);
            while self.env.pace(&mut random, RECREATE_PAUSE, end).await {
                let channel = random.random_bool(0.3).then_some(0);
                self.recreate(Place { group: 1, channel }).await?;
            }
            anyhow::Ok(())
        };
        join!(join_all(writers), join_all(readers), back_end).2
    }

    /// Checks all settings and the live lists after the faults, and after each of a few rounds of changes.
    pub async fn without_faults(&self) -> Result<()> {
        self.check_all().await?;
        let mut random = self.env.random_of("rounds", CREATOR);
        for round in 1..=ROUNDS {
            if round == ROUNDS {
                self.recreate(Place {
                    group: 1,
                    channel: None,
                })
                .await?;
            }
            // Few changes, because each one makes a live list read all others too.
            for (user, sdk) in self
                .writers()
                .filter(|(user, _)| (*user == CREATOR) == (round == 1))
            {
                self.write_any(&mut random, user, sdk, 0).await?;
            }
            wait(PROPAGATION).await;
            self.check_all().await?;
        }
        Ok(())
    }

    fn writers(&self) -> impl Iterator<Item = (User, &Sdk)> + Send {
        let members = self.members.iter().map(|(user, sdk)| (*user, sdk));
        members.chain([(CREATOR, &self.creator)])
    }

    /// Writes a random setting: the creator a default, and a member one of its own. None expires after `expiry_max`.
    async fn write_any(&self, random: &mut StdRng, user: User, sdk: &Sdk, expiry_max: Us) -> Result<()> {
        let mut place = CHANNELS[random.random_range(0..CHANNELS.len())];
        place.channel = place.channel.filter(|_| random.random_bool(0.6));
        let key = match (user == CREATOR, random.random_range(0..10)) {
            (true, 0..3) => Key::AppDefault,
            (true, _) => Key::Default(place),
            (false, 0) => Key::QuietHours(user),
            (false, 1..3) => Key::Global(user),
            (false, _) => Key::Own(user, place),
        };
        let until = self.env.now() + random.random_range(LIFETIME);
        let expires =
            matches!(key, Key::Own(..) | Key::Global(_)) && until < expiry_max && random.random_bool(0.3);
        let until_ms = if expires { unix_ms(until) } else { 0 };
        let level = NotifyLevel::LEVELS
            .choose(random)
            .filter(|_| random.random_bool(0.75));
        let setting = level.map(|level| NotifySetting::until(*level, until_ms));
        self.values
            .write(&self.env, (&[key], setting), self.send(sdk, key, setting))
            .await
    }

    async fn send(&self, sdk: &Sdk, key: Key, setting: Option<NotifySetting>) -> Result<()> {
        let level = setting.map(|setting| setting.level);
        let (group, channel) = match key {
            Key::Own(_, place) | Key::Default(place) => (Some(place.group()?), place.channel()?),
            Key::Global(_) => (None, None),
            Key::QuietHours(_) => {
                let hours = level.map(|level| {
                    let mut hours = QuietHours::daily(0, 0, "Europe/Berlin");
                    hours.level = level;
                    hours
                });
                sdk.call(SetQuietHours {
                    request: UNSENT,
                    hours,
                })
                .await?;
                return Ok(());
            }
            Key::AppDefault => {
                let update = AppSettingsUpdate {
                    notification_level: Some(level),
                    ..Default::default()
                };
                let request = app_settings(&self.env.app, update);
                return match self.env.back_end.ask(&request).await {
                    Ok(_) => Ok(()),
                    Err(refusal) => bail!("{refusal:?}"),
                };
            }
        };
        let as_default = matches!(key, Key::Default(_));
        sdk.call(SetNotifications {
            request: UNSENT,
            group,
            channel,
            setting,
            as_default,
        })
        .await?;
        Ok(())
    }

    /// Deletes a group or channel, which unsets all settings in it, and creates it again.
    async fn recreate(&self, deleted: Place) -> Result<()> {
        let within = CHANNELS
            .into_iter()
            .filter(|place| deleted.channel.is_none() && place.group == deleted.group);
        let keys_of = |place| {
            MEMBERS
                .map(|user| Key::Own(user, place))
                .into_iter()
                .chain([Key::Default(place)])
        };
        let keys: Vec<Key> = within.chain([deleted]).flat_map(keys_of).collect();
        self.values
            .write(&self.env, (&keys, None), groups::delete(&self.env, deleted))
            .await?;
        groups::create(&self.env, deleted.group).await
    }

    /// Reads every setting, and requires each live list to have had exactly the resulting levels before.
    async fn check_all(&self) -> Result<()> {
        let lists: Vec<ChannelList> = self.live_lists.iter().map(|list| list.borrow().clone()).collect();
        let members = self.members.iter().zip(&lists).map(async |((user, sdk), list)| {
            for place in CHANNELS {
                let values = self
                    .read(*user, sdk, place, 0)
                    .await
                    .context("settings cannot be read")?;
                for (key, value) in keys(*user, place).into_iter().zip(values) {
                    self.values.pin(key, value, self.env.now());
                }
            }
            let rows = list.rows().count();
            self.env.check("rows of live lists", rows == CHANNELS.len(), || {
                format!("{user} has {rows}")
            });
            self.check_rows("levels in live lists", *user, list, (self.env.now() + 1, 0));
            anyhow::Ok(())
        });
        try_join_all(members).await.map(drop)
    }

    /// Reads and checks the settings of a channel. The edge may have cached the app's default for `cached`.
    async fn read(
        &self,
        user: User,
        sdk: &Sdk,
        place: Place,
        cached: Us,
    ) -> Result<[Option<NotifySetting>; 7]> {
        let (began, group, channel) = (self.env.now(), Some(place.group()?), place.channel()?);
        let read = sdk
            .call(ReadNotifications {
                request: UNSENT,
                group,
                channel,
            })
            .await?;
        let found = read.preferences;
        let values = [
            found.channel,
            found.group,
            found.channel_default.map(Into::into),
            found.group_default.map(Into::into),
            found.app_default.map(Into::into),
            found.global,
            found.quiet_hours.map(|hours| hours.level.into()),
        ];
        for (key, value) in keys(user, place).into_iter().zip(values) {
            let possible = self.possible(key, (began, cached));
            self.env.check("settings", possible.contains(&value), || {
                format!("{key:?} is {value:?}, none of {possible:?}")
            });
        }
        let expected = outcomes(&values.map(|value| levels([value])));
        let current = (read.current.level, read.current.rule);
        self.env.check("current levels", expected == [current], || {
            format!("{values:?} give {current:?}, not {expected:?}")
        });
        Ok(values)
    }

    fn check_rows(&self, subject: &'static str, user: User, list: &ChannelList, read: (Us, Us)) {
        for place in CHANNELS {
            let Some(listed) = place.level_in(list) else {
                continue;
            };
            let [without_quiet_hours @ .., _] = keys(user, place);
            let expected = outcomes(&without_quiet_hours.map(|key| levels(self.possible(key, read))));
            self.env.check(subject, expected.contains(&listed), || {
                format!("{user} has {listed:?} in {place:?}, none of {expected:?}")
            });
        }
    }

    /// The values of a setting that a read may return. Near its expiry it may be set or unset, depending on a node's clock.
    fn possible(&self, key: Key, (began, cached): (Us, Us)) -> Vec<Option<NotifySetting>> {
        let since = began.saturating_sub(if key == Key::AppDefault { cached } else { 0 });
        let mut values = self.values.possible(key, since);
        let has_expired = |value: &Option<NotifySetting>, at: Us| {
            value.is_some_and(|setting| (1..=unix_ms(at)).contains(&setting.until_ms))
        };
        if values
            .iter()
            .any(|value| has_expired(value, self.env.now() + SKEW))
        {
            values.push(None);
        }
        values.retain(|value| !has_expired(value, began.saturating_sub(SKEW)));
        values
    }
}

/// The settings that apply to a user in a channel, in the order of [`RULES`](super::levels::RULES).
fn keys(user: User, channel: Place) -> [Key; 7] {
    let group = Place {
        channel: None,
        ..channel
    };
    [
        Key::Own(user, channel),
        Key::Own(user, group),
        Key::Default(channel),
        Key::Default(group),
        Key::AppDefault,
        Key::Global(user),
        Key::QuietHours(user),
    ]
}

fn levels(values: impl IntoIterator<Item = Option<NotifySetting>>) -> Vec<Option<NotifyLevel>> {
    values.into_iter().map(|value| Some(value?.level)).collect()
}

fn unix_ms(time: Us) -> u64 {
    EPOCH_MS + time / 1_000
}

async fn keep_live(sdk: Sdk, lists: watch::Sender<ChannelList>) {
    let mut list = ChannelList::default();
    loop {
        match sdk.list_changed(&mut list).await {
            Ok(()) => drop(lists.send_replace(list.clone())),
            Err(_) => wait(*READ_PAUSE.start()).await,
        }
    }
}
