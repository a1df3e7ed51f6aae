//! A model of one user's groups and inbox. Each group has one channel, whose number is the group's index.

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_protocol::cluster::inbox::{
    InboxChannel, InboxPage, InboxRange, InboxReply, InboxRequest, InboxRow, InboxState,
};
use throng_protocol::cluster::{
    ChannelLocation, ChannelUnread, Grant, GroupAccess, GroupKind, LastEntry, Membership, Memberships, Reply,
    Request, Selection, ShardRequest, UnreadQuery, UnreadResult, UserReads, UserRequest,
};
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Seq, ShardId, Ts, UserId};
use throng_protocol::placement::{ClusterMap, PlacementKey};

use super::{EPOCH, channel};

#[derive(Debug)]
pub struct Chat {
    pub group: GroupId,
    /// `None` once the user has left.
    pub kind: Option<GroupKind>,
    pub unread: u64,
    version: u64,
}

#[derive(Debug, Default)]
pub struct Chats {
    pub all: Vec<Chat>,
    /// The templates of replies.
    pub page: InboxPage,
    pub reads: UserReads,
    /// The head of every record, and its state unless that is `Active`.
    pub head: Seq,
    pub end: Option<InboxState>,
    /// A change of kind that happens just before the next read of the inbox.
    pub racing: Option<(usize, GroupKind)>,
    /// Requests so far, and the groups and records in their replies.
    pub cost: (usize, usize),
    /// The index of each record's group, by version.
    records: BTreeMap<u64, usize>,
}

impl Chats {
    pub fn shard(at: usize) -> ShardId {
        [ShardId(101), ShardId(102)][at % 2]
    }

    pub fn add(&mut self, prefix: &str, kind: GroupKind, count: usize) {
        for at in self.all.len()..self.all.len() + count {
            self.all.push(Chat {
                group: GroupId::new(&format!("{prefix}{at:05}")).unwrap(),
                kind: Some(kind),
                unread: 1,
                version: 0,
            });
            if kind.is_capped() {
                self.reference(at);
            }
        }
    }

    /// Makes a group's record the newest.
    pub fn reference(&mut self, at: usize) {
        self.page.version += 1;
        self.records
            .remove(&std::mem::replace(&mut self.all[at].version, self.page.version));
        self.records.insert(self.page.version, at);
    }

    pub fn send(&mut self, at: usize) {
        self.all[at].unread += 1;
        self.reference(at);
    }

    pub fn purge(&mut self, at: usize) {
        self.page.purged = self.all[at].version;
        self.records.remove(&self.page.purged);
    }

    /// `None` leaves the request to the default handlers.
    pub(super) fn answer(&mut self, request: &Request, map: &ClusterMap) -> Option<Reply> {
        let reply = match request {
            Request::User(UserRequest::Reads { channels, .. }) => Reply::Reads(UserReads {
                channels: vec![Default::default(); channels.len()],
                has_inbox: self.page.version > 0,
                ..self.reads.clone()
            }),
            Request::Shard { shard, request } => match request {
                ShardRequest::Memberships { app, select, .. } => self.memberships(app, select, *shard, map),
                ShardRequest::Inbox(request) => match **request {
                    InboxRequest::Read { range, .. } => self.read(range),
                    _ => return None,
                },
                ShardRequest::Unread { groups } => {
                    let asks = groups.iter().flat_map(|group| &group.channels);
                    let counts = asks.map(|ask| self.count(ask)).collect();
                    Reply::Unread { index: 1, counts }
                }
                _ => return None,
            },
            _ => return None,
        };
        self.cost.0 += 1;
        Some(reply)
    }

    fn memberships(&mut self, app: &AppId, select: &Selection, shard: ShardId, map: &ClusterMap) -> Reply {
        let selected = |(at, chat): (usize, &Chat)| {
            let kind = chat.kind?;
            let is_selected = match select {
                Selection::Super => !kind.is_capped(),
                Selection::NoDirect => kind != GroupKind::Direct,
                Selection::Named(names) => names.contains(&chat.group),
                _ => true,
            };
            (is_selected && map.shard_of(PlacementKey::Group(app, &chat.group))?.id == shard)
                .then(|| membership(at, chat, kind))
        };
        let groups: Vec<_> = self.all.iter().enumerate().filter_map(selected).collect();
        self.cost.1 += groups.len();
        Reply::Memberships(Memberships { groups, more: false })
    }

    fn read(&mut self, range: InboxRange) -> Reply {
        if let Some((at, kind)) = self.racing.take() {
            self.all[at].kind = Some(kind);
            self.reference(at);
        }
        let records = self.records.range(..range.before).rev();
        let mut rows = records
            .take_while(|(version, _)| **version > range.after)
            .map(|(version, at)| InboxRow {
                version: *version,
                channel: InboxChannel {
                    group: self.all[*at].group.clone(),
                    name: channel(1),
                    number: ChannelNumber(*at as u64),
                    shard: Self::shard(*at),
                    epoch: EPOCH,
                },
                floor: Seq(0),
                head: self.head,
                // Also after the user has left: a reference grants nothing.
                state: self.end.unwrap_or(InboxState::Active),
            });
        let page = InboxPage {
            rows: rows.by_ref().take(range.limit as usize).collect(),
            more: rows.next().is_some(),
            ..self.page.clone()
        };
        self.cost.1 += page.rows.len();
        Reply::Inbox(InboxReply::Page(page).into())
    }

    fn count(&self, ask: &UnreadQuery) -> UnreadResult {
        if ask.known > 0 {
            return UnreadResult::Same;
        }
        let count = self.all[usize::try_from(ask.channel.0).unwrap()].unread;
        UnreadResult::Unread(Box::new(ChannelUnread {
            epoch: EPOCH,
            head: Seq(99),
            oldest: Seq(1),
            read: Seq(0),
            count,
            mentions: 0,
            named: 0,
            last: Some(LastEntry {
                seq: Seq(99),
                ts: Ts(0),
                sender: UserId::new("bob").unwrap(),
                content_type: "t".repeat(64),
                gone: false,
                // So that the bytes of a page run out before its records.
                body: Some(Bytes::from_static(&[0; 200])),
            }),
            threads: Vec::new(),
        }))
    }
}

fn membership(at: usize, chat: &Chat, kind: GroupKind) -> Membership {
    let open = GroupAccess {
        grant: Grant {
            key_id: 0,
            claims: Bytes::new(),
            seal: [0; 32],
        },
        channels: vec![ChannelLocation {
            channel: channel(1),
            number: ChannelNumber(at as u64),
            shard: Chats::shard(at),
            private: false,
            since_ms: 0,
            title: String::new(),
        }],
        title: "t".repeat(100),
        defaults: Default::default(),
        list_interval_s: 0,
        kind,
        peer: UserId::new("bob").ok().filter(|_| kind == GroupKind::Direct),
    };
    Membership {
        group: chat.group.clone(),
        since_ms: 0,
        open: Some(open),
    }
}
