//! Creates the app, its policies, groups, members and devices.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::{
    DeviceOperation, MEMBERS_PAGE_MAX, NotifyReply, NotifyRequest, Permissions, Reply, Request,
};
use throng_protocol::device::Device as Registration;
use throng_protocol::ids::DeviceId;
use throng_protocol::notify::NotifyLevel;
use throng_protocol::push::{Grouping, PushPolicy};

use super::World;
use super::journal::{Op, Seat, Standing};
use super::layout::{
    self, CROWD, Channel, DESK_WINDOW_S, FORUM_WINDOW_S, Group, LARGE_WINDOW_S, NEWCOMER, RANDOM, Room,
    SPEAKERS, User,
};
use super::workload::any_level;
use crate::requests;
use crate::scenario::kit::Env;

pub(super) async fn run(env: Env) -> Result<World> {
    let mut world = World {
        map: env.create_app().await?,
        numbers: BTreeMap::new(),
        groups: BTreeMap::new(),
        channels: BTreeMap::new(),
        devices: layout::devices(env.seed),
        env,
        health: Mutex::default(),
        journal: Mutex::default(),
    };
    world.register_users().await?;
    for group in Group::ALL {
        world.create(group).await?;
        world.fill(group).await;
    }
    world.back_end.insist_all(&world.policies()).await;
    Ok(world)
}

impl World {
    async fn register_users(&mut self) -> Result<()> {
        let members = self
            .back_end
            .register(&self.app, User::all().map(User::id).collect())
            .await?;
        self.numbers = User::all()
            .zip(members)
            .map(|(user, (_, number))| (user, number))
            .collect();
        let mut requests = Vec::new();
        for device in &self.devices {
            let mut registration =
                Registration::new(device.provider.name(), format!("token-{}", device.index));
            registration.hide_previews = device.hides_previews;
            let register = DeviceOperation::Register {
                name: DeviceId::new(&device.index.to_string())?,
                device: registration,
                issued_ms: None,
            };
            requests.push(requests::devices(self.named(device.user), register));
        }
        self.back_end.insist_all(&requests).await;
        Ok(())
    }

    /// Creates a group with its channels, role, user group and defaults.
    async fn create(&mut self, group: Group) -> Result<()> {
        let of_group = group.requests();
        self.back_end
            .insist(&of_group.create(self.named(SPEAKERS[0])))
            .await;
        let create = |channel: Channel| of_group.create_channel(channel.id(), channel.1 == Room::Private);
        let mut requests = Vec::from(group.channels().map(create));
        requests.push(of_group.put_role(layout::role(), Permissions::EVERYONE));
        requests.push(of_group.put_user_group(layout::user_group()));
        let replies = self.back_end.insist_all(&requests).await;
        for (channel, reply) in group.channels().into_iter().zip(replies) {
            let Reply::Channel { info, .. } = reply else {
                bail!("expected a channel, got {reply:?}");
            };
            self.channels.insert(channel, info);
        }
        let default = |channel: Option<Channel>, level| {
            Request::Notify(NotifyRequest::SetDefault {
                app: self.app.clone(),
                group: group.id(),
                channel: channel.map(Channel::id),
                by: None,
                level,
            })
        };
        let [_, special, private, _] = group.channels();
        let requests = [
            of_group.set_access_list(private.id(), true, vec![layout::role()], None),
            default(Some(special), Some(special.default_level())),
            default(None, (group == Group::Forum).then_some(NotifyLevel::Mentions)),
        ];
        if let Some(Reply::Notify(reply)) = self.back_end.insist_all(&requests).await.pop()
            && let NotifyReply::Defaults { defaults, .. } = *reply
        {
            self.groups.insert(group, defaults.since);
            return Ok(());
        }
        bail!("expected the defaults of {group:?}")
    }

    /// Adds a group's members with their rights and levels.
    async fn fill(&self, group: Group) {
        let mut random = self.random("members");
        let (mut members, mut rights) = (Vec::new(), Vec::new());
        for user in User::all() {
            let Some(before) = first_standing(&mut random, group, user) else {
                continue;
            };
            let seat = Seat {
                before,
                after: before,
                change: Op::NEVER,
            };
            self.journal.lock().seats.insert((group, user), seat);
            if before.member {
                members.push(self.named(user));
                rights.extend(self.changes(group, user, Standing::member(), before));
            }
        }
        for page in members.chunks(MEMBERS_PAGE_MAX as usize) {
            self.back_end.insist(&group.requests().join(page.to_vec())).await;
        }
        self.back_end.insist_all(&rights).await;
    }

    fn policies(&self) -> Vec<Request> {
        let app = PushPolicy {
            large_group_window_s: Some(LARGE_WINDOW_S),
            ..PushPolicy::default()
        };
        let forum = PushPolicy {
            wide_window_s: Some(FORUM_WINDOW_S),
            ordinary_window_s: Some(FORUM_WINDOW_S),
            grouping: Some(Grouping::Channel),
            content_types: Some(vec!["text/*".to_owned()]),
            ..PushPolicy::default()
        };
        let desk = PushPolicy {
            named_window_s: Some(DESK_WINDOW_S),
            ..PushPolicy::default()
        };
        let policies = [
            (None, app),
            (Some(Group::Forum), forum),
            (Some(Group::Desk), desk),
        ];
        let set = |(group, policy): (Option<Group>, PushPolicy)| PushRequest::Policy {
            app: self.app.clone(),
            group: group.map(Group::id),
            set: Some(policy),
        };
        policies.map(set).map(Request::from).into()
    }
}

/// `None` for a user who is never a member.
fn first_standing(random: &mut StdRng, group: Group, user: User) -> Option<Standing> {
    let listed = Standing {
        listed: true,
        ..Standing::member()
    };
    if SPEAKERS.contains(&user) {
        return Some(Standing {
            role: user == SPEAKERS[0],
            user_group: user == SPEAKERS[1],
            level: Some(NotifyLevel::All),
            ..listed
        });
    }
    if CROWD.contains(&user.0) {
        return group.is_large().then(Standing::member);
    }
    if user.0 >= RANDOM.end {
        return (group == Group::Desk).then(Standing::member);
    }
    match (group, RANDOM.contains(&user.0)) {
        (Group::Team, false) if user == NEWCOMER => Some(Standing::default()),
        (Group::Team, false) => Some(listed),
        (Group::Doomed | Group::Desk, _) | (_, false) => None,
        (_, true) if random.random_bool(0.15) => Some(Standing::default()),
        (_, true) => Some(Standing {
            member: true,
            role: random.random_bool(0.3),
            user_group: random.random_bool(0.3),
            listed: random.random_bool(0.3),
            level: any_level(random),
        }),
    }
}
