//! The stand-in's request handlers, by route.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use throng_protocol::cluster::reactions::{ReactionState, ReactionsReply};
use throng_protocol::cluster::suspensions::{SuspensionChanges, SuspensionReply, SuspensionRequest};
use throng_protocol::cluster::{
    AppKey, AppendChange, AppsReply, AppsRequest, ChannelInfo, ChannelLocation, ChannelRead, ChannelRequest,
    ChannelUnread, DeliverySettings, ErasureNotices, ErasureReply, FenceKind, FenceRequest, Grant,
    GroupAccess, GroupRequest, GroupUnreadQuery, Membership, Memberships, MetaRequest, NodeRequest, ReadUpTo,
    Refusal, Reply, ReplyResult, Request, Requester, ShardRequest, TokenAlgorithm, UnreadQuery, UnreadResult,
    UpgradeReply, UserRead, UserReads, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Seq, ShardId, UserNumber};
use throng_protocol::placement::PlacementKey;

use super::{EPOCH, SECRET, State, group, info, refusal_of, ts_of};

fn needs_management(request: &Request) -> bool {
    match request {
        Request::Group { .. } | Request::Fence { .. } | Request::Profile(_) => true,
        Request::User(request) => matches!(
            request,
            UserRequest::Number { .. } | UserRequest::KnownNumber { .. } | UserRequest::Arrive { .. }
        ),
        Request::Shard { request, .. } => matches!(
            request,
            ShardRequest::Memberships { .. } | ShardRequest::GroupChanges { .. }
        ),
        _ => false,
    }
}

impl State {
    pub(super) fn answer(&self, request: Request) -> ReplyResult {
        let any = matches!(
            request,
            Request::Meta(MetaRequest::Map) | Request::Erasure(_) | Request::Suspensions(_)
        );
        if self.no_leader.load(Ordering::SeqCst) && !any {
            return Err(Refusal::NotLeader { leader: None });
        }
        if self.no_management.load(Ordering::SeqCst) && needs_management(&request) {
            return Err(Refusal::NotLeader { leader: None });
        }
        if let Some(answer) = self.lists.lock().answer(&request) {
            return answer;
        }
        let map = self.map.lock().clone();
        if let Some(chats) = &mut self.lists.lock().chats
            && let Some(reply) = chats.answer(&request, &map)
        {
            return Ok(reply);
        }
        self.limits.check(&request)?;
        match request {
            Request::Meta(request) => self.of_meta(request),
            Request::Group { app, group, request } => self.of_group((&app, &group), request),
            Request::Fence { request, .. } => self.of_fence(request),
            Request::Channel { channel, request, .. } => self.of_channel(channel, request),
            Request::Shard { shard, request } => self.of_shard(shard, request),
            Request::User(request) => self.of_user(request),
            Request::Node(NodeRequest::Upgrade(_)) => Ok(Reply::Upgrade(UpgradeReply::Level(2))),
            Request::Erasure(_) if self.no_erasures.load(Ordering::SeqCst) => {
                Err(refusal_of(Code::Unavailable))
            }
            Request::Erasure(_) => Ok(Reply::Erasure(ErasureReply::Notices(ErasureNotices::default()))),
            Request::Suspensions(request) => self.of_suspensions(&request),
            Request::Node(NodeRequest::Clock) => Ok(Reply::Clock(self.now_ms())),
            Request::Node(NodeRequest::GrantLifetime) => Ok(Reply::GrantLifetime {
                seconds: self.grant_lifetime_s.load(Ordering::SeqCst),
            }),
            Request::Limits(request) => self.limits.answer(request),
            Request::Notify(request) => self.notifications.answer(request),
            Request::Reactions(_) => match self.reactions.fetch_add(1, Ordering::SeqCst) {
                0 => Err(refusal_of(Code::Unavailable)),
                revision => Ok(Reply::Reactions(ReactionsReply::Change(ReactionState {
                    revision,
                    count: 0,
                }))),
            },
            Request::Node(_)
            | Request::Moderation(_)
            | Request::Names(_)
            | Request::Profile(_)
            | Request::Devices(_)
            | Request::Push(_)
            | Request::Files(_)
            | Request::Search(_)
            | Request::Import(_)
            | Request::Importer(_)
            | Request::Audit(_)
            | Request::Receipts(_)
            | Request::Threads(_)
            | Request::Reports(_)
            | Request::Events(_) => Ok(Reply::Done),
        }
    }

    fn of_suspensions(&self, request: &SuspensionRequest) -> ReplyResult {
        let SuspensionRequest::Changes { after } = request else {
            return Err(refusal_of(Code::Forbidden));
        };
        let log = self.suspensions.lock();
        let mut later = log.iter().filter(|(position, ..)| position > after);
        // One change per page, so that the edge has to paginate.
        let changes = Vec::from_iter(later.next().copied());
        let has_more = later.next().is_some();
        Ok(SuspensionReply::Changes(SuspensionChanges { changes, has_more }).into())
    }

    fn of_meta(&self, request: MetaRequest) -> ReplyResult {
        match request {
            MetaRequest::Map => Ok(Reply::Map(self.map.lock().clone())),
            MetaRequest::App { app } => {
                self.apps.fetch_add(1, Ordering::SeqCst);
                Ok(Reply::App(self.token_keys(&app)))
            }
            MetaRequest::Apps(AppsRequest::TokenKeys { apps }) => {
                let keys = apps.iter().map(|app| self.token_keys(app)).collect();
                Ok(Reply::Apps(AppsReply::TokenKeys(keys)))
            }
            _ => Ok(Reply::Done),
        }
    }

    fn token_keys(&self, app: &AppId) -> Option<Vec<AppKey>> {
        let key = |kid: &String| AppKey {
            kid: kid.clone(),
            algorithm: TokenAlgorithm::Hs256,
            material: Bytes::from_static(SECRET),
        };
        let known = self.known_apps.lock().contains(app);
        known.then(|| self.kids.lock().iter().map(key).collect())
    }

    fn of_group(&self, of: (&AppId, &GroupId), request: GroupRequest) -> ReplyResult {
        match request {
            GroupRequest::Grant { user, .. } => self.grant(of.0, of.1, &user),
            GroupRequest::Channel { channel } | GroupRequest::CreateChannel { channel, .. } => {
                match self.number(&channel) {
                    Some(number) => Ok(Reply::Channel {
                        info: info(of, &channel, number),
                        private: self.is_private(number),
                    }),
                    None => Err(refusal_of(Code::ChannelUnknown)),
                }
            }
            GroupRequest::Accessible { number, channels } => {
                Ok(Reply::Accessible(self.accessible(of, number, &channels)))
            }
            GroupRequest::MemberChannels { .. } => Ok(Reply::MemberChannels {
                channels: self.listed(of),
                default_channel: None,
                more: false,
            }),
            GroupRequest::Membership { number, .. } => self.membership(of, number),
            GroupRequest::Delivery { channel } => {
                let read = (channel, tokio::time::Instant::now());
                self.policy_reads.send_modify(|reads| reads.push(read));
                let effective = self
                    .delivery
                    .lock()
                    .ok_or_else(|| refusal_of(Code::StoreFailed))?;
                let own = DeliverySettings::default();
                Ok(Reply::Delivery { own, effective })
            }
            GroupRequest::MembersAmong { users } | GroupRequest::VisibleMembers { users, .. } => {
                Ok(Reply::MembersAmong {
                    version: self.group.lock().version(),
                    members: users.into_iter().map(|user| self.member(user)).collect(),
                })
            }
            GroupRequest::Leave { number } => {
                let users = self.users.lock();
                let user = users.iter().find(|(_, known)| **known == number);
                let user = user.map(|(user, _)| user.clone()).unwrap();
                drop(users);
                self.fence(&user, FenceKind::Left);
                Ok(Reply::Done)
            }
            GroupRequest::Join { user, .. } => {
                self.readmit(&user);
                Ok(Reply::Done)
            }
            GroupRequest::Extent { .. } if self.no_extent.load(Ordering::SeqCst) => {
                Err(refusal_of(Code::Unavailable))
            }
            GroupRequest::Extent { user } => Ok(Reply::Extent {
                version: self.group.lock().version(),
                shards: [ShardId(101)]
                    .into_iter()
                    .chain(user.map(|_| ShardId(201)))
                    .collect(),
            }),
            _ => Ok(Reply::Done),
        }
    }

    fn of_fence(&self, request: FenceRequest) -> ReplyResult {
        match request {
            FenceRequest::Kick { user, number, by, .. } => {
                self.kick_or_mute(&user, number, by, FenceKind::Kick, 0)
            }
            FenceRequest::Mute {
                user,
                number,
                until_ms,
                by,
                ..
            } => self.kick_or_mute(&user, number, by, FenceKind::Mute, until_ms),
            _ => Ok(Reply::Done),
        }
    }

    fn of_channel(&self, channel: ChannelNumber, request: ChannelRequest) -> ReplyResult {
        self.check_access(channel, reader(&request))?;
        if let ChannelRequest::Stretch { from, to, .. } = request {
            return self.stretch(channel, from, to);
        }
        let ChannelRequest::Page {
            anchor,
            direction,
            limit,
            grant,
            ..
        } = request
        else {
            return Ok(Reply::Done);
        };
        self.pages.fetch_add(1, Ordering::SeqCst);
        if let Some(grant) = &grant {
            self.check_grant(grant, false)?;
        }
        Ok(Reply::Page(self.page(channel, anchor, direction, limit as usize)))
    }

    fn of_shard(&self, shard: ShardId, request: ShardRequest) -> ReplyResult {
        match request {
            ShardRequest::Append(append) => {
                self.check_access(append.channel, member(&append.by))?;
                self.take(append)
            }
            ShardRequest::Change(change) => self.take_change(&change),
            ShardRequest::Signal(signal) => {
                if let Some(channel) = signal.channel {
                    self.check_access(channel, member(&signal.by))?;
                }
                self.take_signal(shard, signal)
            }
            ShardRequest::Mentions {
                after,
                before,
                limit,
                grant,
            } => {
                self.check_grant(&grant, false)?;
                if *self.mentions_down.lock() == Some(shard) {
                    return Err(Refusal::NotLeader { leader: None });
                }
                Ok(Reply::Mentions(self.mentions_page(shard, (after, before), limit)))
            }
            ShardRequest::Read { reads } => {
                self.read_commands.fetch_add(1, Ordering::SeqCst);
                Ok(Reply::Read(
                    reads.into_iter().map(|read| self.take_read(read)).collect(),
                ))
            }
            ShardRequest::Unread { groups } => self.count_unread(groups),
            ShardRequest::News { since } => Ok(self.no_news(since)),
            ShardRequest::GroupNews { .. } => Ok(Reply::GroupNews {
                index: 1,
                groups: None,
            }),
            ShardRequest::Typing(report) => Ok(self.take_typing(report)),
            ShardRequest::Groups { .. }
            | ShardRequest::Listed { .. }
            | ShardRequest::Reacted { .. }
            | ShardRequest::RowChanged(_)
            | ShardRequest::Deletion { .. }
            | ShardRequest::Blocks(_)
            | ShardRequest::CheckBlocks(_)
            | ShardRequest::Directory { .. }
            | ShardRequest::UserContent(_)
            | ShardRequest::Inbox(_)
            | ShardRequest::Inventory(_) => Ok(Reply::Done),
            ShardRequest::GroupChanges { .. } => Ok(Reply::GroupChanges {
                index: 1,
                changes: Some(Vec::new()),
            }),
            ShardRequest::Presence { .. } if self.presence.leaderless.load(Ordering::SeqCst) => {
                Err(Refusal::NotLeader { leader: None })
            }
            ShardRequest::Presence { users } => {
                let online = self.presence.online.borrow();
                let states = users.iter().map(|user| (*user, online.contains(user)));
                Ok(Reply::Presence(states.collect()))
            }
            ShardRequest::Pages { questions } => self.places(questions),
            ShardRequest::Memberships {
                app,
                number,
                open: true,
                ..
            } => self.list(shard, &app, number),
            ShardRequest::Memberships { after, limit, .. } => self.memberships(shard, after.as_ref(), limit),
        }
    }

    /// Acknowledges a change at the position of its target, without storing it.
    fn take_change(&self, change: &AppendChange) -> ReplyResult {
        self.check_access(change.channel, member(&change.by))?;
        let seq = change.target.seq;
        Ok(Reply::Changed {
            epoch: EPOCH,
            seq,
            ts: ts_of(seq),
            repeat: false,
            before: Seq(0),
        })
    }

    fn no_news(&self, since: u64) -> Reply {
        self.polled_since.send_replace(since);
        Reply::News {
            index: 1,
            groups: Some(Vec::new()),
        }
    }

    fn count_unread(&self, groups: Vec<GroupUnreadQuery>) -> ReplyResult {
        let mut counts = Vec::new();
        for GroupUnreadQuery { grant, channels } in groups {
            self.check_grant(&grant, false)?;
            for ask in &channels {
                counts.push(match self.check_access(ask.channel, Some(&grant)) {
                    Ok(()) if ask.known > 0 && self.lists.lock().is_idle => UnreadResult::Same,
                    Ok(()) => UnreadResult::Unread(Box::new(self.unread_of(ask))),
                    Err(_) => UnreadResult::Closed,
                });
            }
        }
        Ok(Reply::Unread { index: 1, counts })
    }

    /// Stores a read position; the higher one wins.
    fn take_read(&self, read: UserRead) -> ReadUpTo {
        let mut reads = self.reads.lock();
        let held = reads.entry((read.user.to_string(), read.channel)).or_default();
        *held = (*held).max(read.read.position);
        ReadUpTo {
            position: *held,
            generation: 0,
        }
    }

    /// Counts every entry after the read position as unread.
    fn unread_of(&self, ask: &UnreadQuery) -> ChannelUnread {
        let head = self.logs.lock().get(&ask.channel).map_or(0, Vec::len) as u64;
        let read = ask.position.map_or(0, |position| position.seq.0);
        ChannelUnread {
            epoch: EPOCH,
            head: Seq(head),
            oldest: Seq(1),
            read: Seq(read),
            count: head.saturating_sub(read),
            mentions: 0,
            named: 0,
            last: None,
            threads: Vec::new(),
        }
    }

    /// A member's view of the group: a grant and the accessible channels.
    fn membership(&self, of: (&AppId, &GroupId), number: UserNumber) -> ReplyResult {
        let users = self.users.lock();
        let user = users.iter().find(|(_, known)| **known == number);
        let user = user.map(|(user, _)| user.clone()).unwrap();
        drop(users);
        let Reply::Grant(grant) = self.grant(of.0, of.1, &user)? else {
            unreachable!("the reply to a grant request");
        };
        let names: Vec<_> = self
            .listed(of)
            .into_iter()
            .map(|listed| listed.info.channel)
            .collect();
        let place = |info: ChannelInfo| ChannelLocation {
            private: self.is_private(info.number),
            channel: info.channel,
            number: info.number,
            shard: *self
                .lists
                .lock()
                .channel_shards
                .get(&info.number)
                .unwrap_or(&info.shard),
            since_ms: 0,
            title: String::new(),
        };
        let channels = self
            .accessible(of, number, &names)
            .into_iter()
            .map(place)
            .collect();
        let membership = Membership {
            group: of.1.clone(),
            since_ms: 0,
            open: Some(GroupAccess {
                grant,
                channels,
                title: String::new(),
                defaults: Default::default(),
                list_interval_s: 0,
                kind: Default::default(),
                peer: None,
            }),
        };
        Ok(Reply::Memberships(Memberships {
            groups: vec![membership],
            more: false,
        }))
    }

    /// The memberships for a channel list: the one test group, on the shard that owns it.
    fn list(&self, shard: ShardId, app: &AppId, number: UserNumber) -> ReplyResult {
        let home = self
            .map
            .lock()
            .shard_of(PlacementKey::Group(app, &group()))
            .map(|home| home.id);
        match home == Some(shard) {
            true => self.membership((app, &group()), number),
            false => Ok(Reply::Memberships(Memberships {
                groups: Vec::new(),
                more: false,
            })),
        }
    }

    /// Every user is in 150 groups, which alternate between the two management shards.
    fn memberships(&self, shard: ShardId, after: Option<&GroupId>, limit: u32) -> ReplyResult {
        if *self.upgrading.lock() == Some(shard) {
            return Err(Refusal::Code {
                code: Code::Unavailable,
                text: "not yet".to_owned(),
            });
        }
        let groups = (0..150).filter(|number| number % 2 == shard.0 % 2);
        let groups = groups.map(|number| GroupId::new(&format!("g{number:03}")).unwrap());
        let groups = groups.filter(|group| after.is_none_or(|after| group > after));
        let membership = |group| Membership {
            group,
            since_ms: 0,
            open: None,
        };
        let groups: Vec<_> = groups.take(limit as usize).map(membership).collect();
        let more = groups.len() == limit as usize;
        Ok(Reply::Memberships(Memberships { groups, more }))
    }

    fn of_user(&self, request: UserRequest) -> ReplyResult {
        match request {
            UserRequest::Number { user, .. } => Ok(Reply::User(self.number_of(&user))),
            UserRequest::KnownNumber { user, .. } => Ok(Reply::KnownUser(self.known(&user))),
            UserRequest::Arrive {
                app,
                user,
                registers,
                opens,
            } => Ok(Reply::Arrived(self.arrival((&app, &user), registers, &opens))),
            UserRequest::Hide {
                grant, channel, seqs, ..
            } => {
                let claims = grant.read().unwrap();
                let mut hidden = self.hidden.lock();
                let of_user = hidden.entry((claims.user.to_string(), channel));
                of_user.or_default().extend(seqs);
                Ok(Reply::Done)
            }
            UserRequest::Hidden {
                grant,
                channel,
                after,
                ..
            } => {
                let claims = grant.read().unwrap();
                let hidden = self.hidden.lock();
                let of_user = hidden.get(&(claims.user.to_string(), channel)).into_iter();
                let seqs = of_user.flatten().filter(|seq| **seq > after);
                Ok(Reply::Hidden {
                    seqs: seqs.copied().collect(),
                    more: false,
                })
            }
            UserRequest::Reads {
                user,
                channels,
                settings,
                ..
            } => {
                let reads = self.reads.lock();
                let read = |channel| {
                    let position = reads.get(&(user.to_string(), channel)).copied();
                    ChannelRead {
                        read: position.map(|position| ReadUpTo {
                            position,
                            generation: 0,
                        }),
                        ..ChannelRead::default()
                    }
                };
                Ok(Reply::Reads(UserReads {
                    channels: channels.into_iter().map(read).collect(),
                    settings: settings
                        .map(|_| self.notifications.of_user(self.now_ms()))
                        .unwrap_or_default(),
                    ..UserReads::default()
                }))
            }
            UserRequest::Online { .. } | UserRequest::ReadAll { .. } | UserRequest::Keep { .. } => {
                Ok(Reply::Done)
            }
            UserRequest::Draft { .. } => Ok(Reply::Draft(Bytes::new())),
            UserRequest::Numbers { .. } => panic!("only back ends register many users"),
        }
    }

    /// Refuses a deleted channel and, given a grant, a private channel whose access list lacks the grant's user.
    pub(super) fn check_access(&self, channel: ChannelNumber, grant: Option<&Grant>) -> Result<(), Refusal> {
        let group = self.group.lock();
        if group.deleted.contains(&channel) {
            return Err(refusal_of(Code::ChannelUnknown));
        }
        let (Some(grant), Some(listed)) = (grant, group.private.get(&channel)) else {
            return Ok(());
        };
        let claims = grant.read().unwrap();
        match listed.contains(&claims.number) {
            true => Ok(()),
            false => Err(Refusal::NoAccess),
        }
    }
}

/// The grant of a write; `None` for the back end.
fn member(by: &Requester) -> Option<&Grant> {
    match by {
        Requester::Member(grant) => Some(grant),
        Requester::App { .. } => None,
    }
}

/// The grant of a read, if it has one.
fn reader(request: &ChannelRequest) -> Option<&Grant> {
    match request {
        ChannelRequest::Changes { grant, .. }
        | ChannelRequest::Versions { grant, .. }
        | ChannelRequest::Sent { grant, .. } => Some(grant),
        ChannelRequest::Page { grant, .. }
        | ChannelRequest::Expansion { grant, .. }
        | ChannelRequest::CompactPage { grant, .. }
        | ChannelRequest::Messages { grant, .. } => grant.as_ref(),
        ChannelRequest::Stretch { .. }
        | ChannelRequest::PageBeforePublications { .. }
        | ChannelRequest::SkipRemoved { .. } => None,
    }
}
