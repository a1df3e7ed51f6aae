//! Creates the app, its groups and channels, and the clients.

use std::sync::Arc;

use anyhow::{Result, bail};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use throng_client::{NotifyLevel, NotifyScope};
use throng_protocol::cluster::{
    AccessChange, FenceRequest, MetaRequest, Permissions, Reply, Request, UserRequest,
};
use throng_protocol::ids::{AppId, RoleId};

use super::World;
use super::access::{Access, Change};
use super::device::Dialer;
use super::layout::{
    self, CREW, Channel, Group, HOLDERS, INSIDER, LISTED, OWNER, Room, STAFF, Style, USERS, User,
};
use crate::clients::BackEnd;
use crate::cluster::EDGES;
use crate::host::spawn;
use crate::net::{HostId, Network};
use crate::token;

pub(super) async fn run(net: Network, host: HostId, seed: u64) -> Result<World> {
    let (back_end, app) = (BackEnd::new(&net, host)?, AppId::new(token::APP)?);
    let put_app = MetaRequest::PutApp {
        app: app.clone(),
        keys: vec![token::key()],
    };
    back_end.insist(&put_app.into()).await;
    let Reply::Map(map) = back_end.insist(&MetaRequest::Map.into()).await else {
        bail!("expected the cluster map");
    };
    let mut numbers = Vec::new();
    for user in USERS {
        let (app, user) = (app.clone(), user.id()?);
        match back_end
            .insist(&Request::User(UserRequest::Number { app, user }))
            .await
        {
            Reply::User(number) => numbers.push(number),
            other => bail!("expected a user's number, got {other:?}"),
        }
    }
    let dialer = Dialer { net, host, seed };
    let edge = |user: User| user.0 % EDGES + 1;
    let sessions = try_join_all(USERS.map(|user| dialer.session(user, edge(user)))).await?;
    let mut devices = Vec::new();
    for user in HOLDERS {
        devices.extend((1..=EDGES).map(|edge| dialer.device(user, edge, Style::Personal)));
        devices.push(dialer.device(user, edge(user), Style::Released));
    }
    let devices = try_join_all(devices).await?;
    let world = World {
        net: dialer.net,
        seed,
        app,
        back_end,
        map,
        numbers,
        sessions,
        devices,
        access: Access::new().into(),
        journal: Mutex::default(),
        tallies: Mutex::default(),
    };
    for group in Group::ALL {
        world.create(group).await?;
    }
    let seconds = layout::SLOW_INTERVAL_S;
    let slow = FenceRequest::SetListInterval { seconds }.of(&world.app, &Group::Slow.id());
    world.back_end.insist(&slow).await;
    for device in &world.devices {
        spawn(Arc::clone(device).follow());
    }
    Ok(world)
}

impl World {
    async fn create(&self, group: Group) -> Result<()> {
        let id = group.id();
        self.sessions[usize::from(OWNER.0)].sdk.create_group(&id).await?;
        let put_role = |role, permissions| FenceRequest::PutRole { role, permissions }.of(&self.app, &id);
        let moderating = Permissions::MENTION_ALL.with(Permissions::DELETE);
        let assign = FenceRequest::AssignRoles {
            user: OWNER.id()?,
            number: self.numbers[usize::from(OWNER.0)],
            roles: vec![layout::owner_role()],
        };
        let user_group = layout::user_group();
        for request in [
            put_role(RoleId::new("everyone")?, Permissions::EVERYONE.with(moderating)),
            put_role(layout::role(), Permissions::EVERYONE),
            put_role(layout::owner_role(), Permissions::EVERYONE),
            assign.of(&self.app, &id),
            self.of_access(group, AccessChange::PutUserGroup { user_group }),
        ] {
            self.back_end.insist(&request).await;
        }
        for channel in group.channels() {
            let public = !channel.1.starts_private();
            self.change(&[
                Change::Create { channel, public },
                Change::Public(channel, public),
            ])
            .await;
        }
        self.change(&first_rights(group)).await;
        // At this level the badge shows the count of mentions by name.
        for user in [LISTED, INSIDER] {
            let sdk = &self.sessions[usize::from(user.0)].sdk;
            sdk.set_notifications(NotifyScope::Group(&id), Some(NotifyLevel::Named.into()))
                .await?;
        }
        Ok(())
    }
}

/// The changes that give all users their first rights.
pub(super) fn first_rights(group: Group) -> Vec<Change> {
    let members = USERS.map(|user| Change::Member(group, user, true));
    let listed = [LISTED, INSIDER].map(|user| Change::Listed(Channel(group, Room::ByName), user, true));
    let roles = [STAFF, INSIDER].map(|user| Change::Role(group, user, true));
    let user_groups = [CREW, INSIDER].map(|user| Change::UserGroup(group, user, true));
    [&members[..], &listed, &roles, &user_groups].concat()
}
