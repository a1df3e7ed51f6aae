//! Creates the app, its groups and channels, and the clients.

use std::sync::Arc;

use anyhow::{Result, bail};
use futures_util::future::{join_all, try_join_all};
use parking_lot::Mutex;
use throng_client::{GroupId, UserNumber};
use throng_protocol::cluster::{
    AppSettingsUpdate, CappedRequest, FenceRequest, GroupRequest, MetaRequest, Permissions, ProfileRequest,
    Reply, Request, UserRequest,
};
use throng_protocol::ids::AppId;

use super::changes::{CAP, role};
use super::device::{Device, Dialer, Style};
use super::model::{CUSTOMERS, Fact, Group, MEMBERS, OWNER, Room, USERS};
use super::{RETRY_PAUSE, World, has_many_chats, wait};
use crate::clients::BackEnd;
use crate::history::User;
use crate::host::spawn;
use crate::token;

pub(super) async fn run(dialer: Dialer) -> Result<Arc<World>> {
    let (back_end, app) = (BackEnd::new(&dialer.net, dialer.host)?, AppId::new(token::APP)?);
    let put_app = MetaRequest::PutApp {
        app: app.clone(),
        keys: vec![token::key()],
    };
    back_end.insist(&put_app.into()).await;
    let update = AppSettingsUpdate {
        direct_chats: Some(true),
        ..AppSettingsUpdate::default()
    };
    let settings = ProfileRequest::SetSettings {
        app: app.clone(),
        update,
    };
    back_end.insist(&Request::Profile(settings)).await;
    let Reply::Map(map) = back_end.insist(&MetaRequest::Map.into()).await else {
        bail!("expected the cluster map");
    };
    let customers = CUSTOMERS.filter(|_| has_many_chats(dialer.seed)).map(User);
    let users: Vec<User> = USERS.into_iter().chain(customers).collect();
    let numbers = try_join_all(users.into_iter().map(|user| number(&back_end, &app, user))).await?;
    let sessions = try_join_all(USERS.map(|user| dialer.connect(user, user.to_string(), None))).await?;
    let mut devices = Vec::from(USERS.map(|user| Device::new(user, Style::Steady)));
    devices.extend(MEMBERS.map(|user| Device::new(user, Style::Roaming)));
    devices.extend([
        Device::new(MEMBERS[0], Style::Late),
        Device::new(MEMBERS[1], Style::ListOnly),
    ]);
    let world = Arc::new(World {
        dialer,
        app,
        back_end,
        map,
        numbers,
        sessions,
        devices,
        incremental: USERS.map(|user| (user, Default::default())).into(),
        subscribed: Mutex::default(),
        groups: Mutex::default(),
        busy: Mutex::default(),
        model: Mutex::default(),
        tallies: Mutex::default(),
    });
    join_all([Group::Team, Group::Club, Group::Town].map(|group| world.create(group))).await;
    for device in &world.devices {
        spawn(Arc::clone(device).run(Arc::clone(&world)));
    }
    // Entries are due only from an inbox's first cursor on.
    while world
        .inboxes()
        .any(|device| device.stream.lock().cursor.is_none())
    {
        wait(RETRY_PAUSE).await;
    }
    Ok(world)
}

async fn number(back_end: &BackEnd, app: &AppId, user: User) -> Result<UserNumber> {
    let (app, user) = (app.clone(), user.id()?);
    match back_end
        .insist(&Request::User(UserRequest::Number { app, user }))
        .await
    {
        Reply::User(number) => Ok(number),
        other => bail!("expected a user's number, got {other:?}"),
    }
}

impl World {
    pub(super) fn put_role(&self, group: &GroupId) -> Request {
        let (role, permissions) = (role(), Permissions::EVERYONE);
        FenceRequest::PutRole { role, permissions }.of(&self.app, group)
    }

    async fn create(&self, group: Group) {
        let (id, (user, number), is_capped) =
            (self.group_id(group), self.member(OWNER), group == Group::Team);
        let create = match is_capped {
            true => CappedRequest::Create {
                user,
                number,
                members_max: CAP,
            }
            .of(&self.app, &id),
            false => GroupRequest::CreateGroup { user, number }.of(&self.app, &id),
        };
        self.back_end.insist(&create).await;
        self.back_end.insist(&self.put_role(&id)).await;
        self.add_group(
            group,
            is_capped
                .then_some(Fact::Capped)
                .into_iter()
                .chain([Fact::Member(OWNER)]),
        );
        let mut facts = vec![Fact::Role(OWNER)];
        facts.extend(group.rooms().iter().copied().map(Fact::Exists));
        facts.extend(MEMBERS.map(Fact::Member));
        if group.rooms().contains(&Room::Staff) {
            facts.extend([
                Fact::Private(Room::Staff),
                Fact::Role(MEMBERS[0]),
                Fact::Listed(MEMBERS[1]),
            ]);
        }
        for fact in facts {
            self.set(group, fact, true).await;
        }
    }
}
