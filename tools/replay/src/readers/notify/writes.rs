//! The readers' changes of their notification settings, each recorded for the model.

use std::time::{Duration, SystemTime};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use throng_client::{
    ChannelId, Code, Epoch, NotifyLevel, NotifyScope, NotifySetting, Position, QuietHours, Seq,
};

use super::model::{Expiry, Key, Level, Scope, Setting};
use crate::Error;
use crate::readers::actions::FIRST_TO_LEAVE;
use crate::readers::reader::Reader;
use crate::readers::scenario;

impl Reader {
    /// Changes a setting or hides a channel list row in about half of the turns. That rate stays within a session's burst of 100 writes.
    pub(in crate::readers) async fn change_settings(&mut self, random: &mut StdRng) -> Result<(), Error> {
        if self.online().next().is_none() || !self.state.is_member || random.random_bool(0.5) {
            return Ok(());
        }
        let own = super::channels();
        let own = &own[random.random_range(0..own.len())];
        let public = self.state.positions.keys();
        let any = public
            .filter(|channel| !scenario::is_private(channel))
            .choose(random);
        let scope = match random.random_range(0..8) {
            0 if self.number < FIRST_TO_LEAVE => return self.hide_row(own).await,
            0 | 1 => Scope::Channel(own.clone()),
            2 | 3 => Scope::Channel(any.unwrap_or(own).clone()),
            4 | 5 => Scope::Group,
            6 => Scope::Global,
            _ => Scope::QuietHours,
        };
        let level = random_level(random);
        match level {
            Some(level) if scope != Scope::QuietHours && random.random_bool(0.3) => {
                let duration = Duration::from_millis(random.random_range(1_000..6_000));
                self.set_for(scope, level, duration).await.map(drop)
            }
            _ => self.set(scope, level).await,
        }
    }

    /// Sets a level without an expiry, or removes it.
    pub(super) async fn set(&self, scope: Scope, level: Option<Level>) -> Result<(), Error> {
        self.write(scope, level.map(Setting::from)).await
    }

    /// Removes the global level and the quiet hours.
    pub(super) async fn clear_global_settings(&self) -> Result<(), Error> {
        self.set(Scope::Global, None).await?;
        self.set(Scope::QuietHours, None).await
    }

    /// Sets a level that expires. A write that a fault has delayed beyond its expiry is refused, and repeated with a later one.
    pub(super) async fn set_for(
        &self,
        scope: Scope,
        level: Level,
        mut duration: Duration,
    ) -> Result<Expiry, Error> {
        loop {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            let expiry = Expiry {
                unix_ms: (now + duration).as_millis() as u64,
                replay_us: self.context.now_us() + duration.as_micros() as u64,
            };
            let setting = Setting {
                level,
                expiry: Some(expiry),
            };
            match self.write(scope.clone(), Some(setting)).await {
                Err(Error::Refused { source, .. })
                    if source.code == Some(Code::InvalidField) && duration < self.context.timeout =>
                {
                    duration *= 2;
                }
                written => return written.map(|()| expiry),
            }
        }
    }

    /// Hides a row up to the last entry that a device has seen.
    pub(super) async fn hide_row(&mut self, channel: &ChannelId) -> Result<(), Error> {
        let seen = self
            .devices
            .iter()
            .filter_map(|device| device.latest.get(channel));
        let Some((head @ 1.., read)) = seen.copied().max_by_key(|(head, _)| *head) else {
            return Ok(());
        };
        let up_to = Position {
            epoch: Epoch(read.epoch),
            seq: Seq(head),
        };
        let hidden = self
            .client()?
            .hide_channel(&self.context.group, channel, up_to)
            .await;
        hidden.map_err(|error| self.refused("hide a channel", &error))?;
        self.state.hidden_rows.insert(channel.clone(), head);
        Ok(())
    }

    async fn write(&self, scope: Scope, value: Option<Setting>) -> Result<(), Error> {
        let client = self.client()?;
        let group = &self.context.group;
        let start_us = self.context.now_us();
        let setting = value.map(|Setting { level, expiry }| {
            NotifySetting::until(sdk_level(level), expiry.map_or(0, |expiry| expiry.unix_ms))
        });
        let written = match &scope {
            Scope::Channel(channel) => {
                client
                    .set_notifications(NotifyScope::Channel(group, channel), setting)
                    .await
            }
            Scope::Group => client.set_notifications(NotifyScope::Group(group), setting).await,
            Scope::Global => client.set_notifications(NotifyScope::Global, setting).await,
            Scope::QuietHours => {
                let all_week = |setting: NotifySetting| {
                    let mut hours = QuietHours::daily(0, 0, "Europe/Berlin");
                    hours.level = setting.level;
                    hours
                };
                client.set_quiet_hours(setting.map(all_week)).await
            }
        };
        // After a refusal, an earlier attempt may still have been stored.
        let span = self.context.since(start_us).close_if(written.is_ok());
        let key = Key::User(self.name.clone(), scope);
        self.context.settings.lock().record(key, span, value);
        written.map_err(|error| self.refused("change a notification setting", &error))
    }
}

/// Draws a random level, or `None` in half of the cases, so that settings of lower precedence also get to decide.
pub fn random_level(random: &mut StdRng) -> Option<Level> {
    Level::LEVELS
        .choose(random)
        .copied()
        .filter(|_| random.random_bool(0.5))
}

/// Converts the model's level.
pub fn sdk_level(level: Level) -> NotifyLevel {
    match level {
        Level::None => NotifyLevel::None,
        Level::Named => NotifyLevel::Named,
        Level::Mentions => NotifyLevel::Mentions,
        Level::All => NotifyLevel::All,
    }
}
