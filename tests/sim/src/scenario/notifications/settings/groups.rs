//! The groups and channels of the scenario, which the back end creates and deletes.

use anyhow::{Result, bail};
use throng_client::ChannelList;
use throng_protocol::cluster::{AccessChange, FenceRequest, GroupRequest, Reply};
use throng_protocol::ids::{ChannelId, GroupId, NameError};
use throng_protocol::notify::{NotifyLevel, NotifyRule};

use crate::scenario::notifications::{MEMBERS, World};
use crate::world::CREATOR;

/// All channels.
pub(super) const CHANNELS: [Place; 4] = [Place::of(0, 0), Place::of(0, 1), Place::of(1, 0), Place::of(1, 1)];

/// A group, or one of its channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub group: u8,
    pub channel: Option<u8>,
}

impl Place {
    const fn of(group: u8, channel: u8) -> Self {
        let channel = Some(channel);
        Self { group, channel }
    }

    pub fn group(self) -> Result<GroupId, NameError> {
        GroupId::new(&format!("group-{}", self.group))
    }

    pub fn channel(self) -> Result<Option<ChannelId>, NameError> {
        self.channel
            .map(|number| ChannelId::new(&format!("room-{number}")))
            .transpose()
    }

    /// The level of the channel's row, if the list has one.
    pub fn level_in(self, list: &ChannelList) -> Option<(NotifyLevel, NotifyRule)> {
        let (group, channel) = (self.group().ok()?, self.channel().ok()??);
        list.get(&group, &channel)?;
        let effective = list.level(&group, &channel);
        Some((effective.level, effective.rule))
    }
}

/// Creates a group with its channels and members, as far as they are missing.
pub(super) async fn create(world: &World, group: u8) -> Result<()> {
    let (user, number) = (CREATOR.id()?, world.number(CREATOR).await?);
    let mut requests = vec![GroupRequest::CreateGroup { user, number }];
    for place in CHANNELS.into_iter().filter(|place| place.group == group) {
        let create = |channel| GroupRequest::CreateChannel {
            channel,
            by: None,
            private: false,
        };
        requests.extend(place.channel()?.map(create));
    }
    let mut members = Vec::new();
    for user in MEMBERS {
        members.push((user.id()?, world.number(user).await?));
    }
    requests.push(GroupRequest::JoinAll { members });
    let group = Place { group, channel: None }.group()?;
    for request in requests {
        world.back_end.insist(&request.of(&world.app, &group)).await;
    }
    Ok(())
}

/// Deletes a group or channel. A late attempt does not affect its successor.
pub(super) async fn delete(world: &World, place: Place) -> Result<()> {
    let (group, channel) = (place.group()?, place.channel()?);
    let lookup = channel
        .clone()
        .map_or(GroupRequest::Info, |channel| GroupRequest::Channel { channel });
    let change = match (
        world.back_end.insist(&lookup.of(&world.app, &group)).await,
        channel,
    ) {
        (Reply::Group(info), None) => AccessChange::DeleteGroup { since: info.since },
        (Reply::Channel { info, .. }, Some(channel)) => AccessChange::DeleteChannel {
            channel,
            number: info.number,
        },
        (other, _) => bail!("expected {place:?}, got {other:?}"),
    };
    let request = FenceRequest::ChangeAccess { change, by: None };
    world.back_end.insist(&request.of(&world.app, &group)).await;
    Ok(())
}
