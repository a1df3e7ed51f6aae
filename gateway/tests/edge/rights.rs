//! The stand-in's management state of one group: its version, its fences and the claims of its grants.

use std::collections::{HashMap, HashSet};

use throng_protocol::cluster::{Fence, FenceKind, FenceTable, Fenced, GrantClaims, Permissions};
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, Seq, UserId, UserNumber};

/// A fence, and its position in each channel.
#[derive(Debug)]
pub struct Placed {
    pub fence: Fence,
    places: HashMap<ChannelNumber, Seq>,
}

impl Placed {
    /// The seq of the entry that precedes the fence in a channel; 0 if the channel was empty when the fence was placed.
    pub fn place(&self, channel: ChannelNumber) -> Seq {
        self.places.get(&channel).copied().unwrap_or_default()
    }
}

#[derive(Debug, Default)]
pub struct Group {
    version: u64,
    /// Ascending by version.
    pub fences: Vec<Placed>,
    pub muted: HashMap<UserNumber, u64>,
    /// The access lists of private channels.
    pub private: HashMap<ChannelNumber, HashSet<UserNumber>>,
    pub moderator: Option<UserNumber>,
    pub deleted: HashSet<ChannelNumber>,
}

impl Group {
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn next_version(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    pub fn fence(&mut self, number: UserNumber, kind: FenceKind, places: HashMap<ChannelNumber, Seq>) -> u64 {
        let version = self.next_version();
        let fence = Fence {
            version,
            number,
            kind,
        };
        self.fences.push(Placed { fence, places });
        version
    }

    pub fn last_fence(&self) -> u64 {
        self.fences.last().map_or(0, |placed| placed.fence.version)
    }

    pub fn claims(&self, app: &AppId, group: &GroupId, user: &UserId, number: UserNumber) -> GrantClaims {
        let mut fences = self.fences.iter();
        let last = fences.rfind(|placed| placed.fence.number == number);
        let fenced = last.map_or(0, |placed| placed.fence.version);
        GrantClaims {
            limits: Default::default(),
            roles: Vec::new(),
            user_groups: Vec::new(),
            app: app.clone(),
            group: group.clone(),
            user: user.clone(),
            number,
            version: self.version,
            since: fenced,
            issued_ms: 0,
            muted_until: self.muted.get(&number).copied().unwrap_or_default(),
            fenced,
            permissions: match self.moderator == Some(number) {
                true => Permissions::ALL,
                false => Permissions::EVERYONE,
            },
        }
    }

    /// The fence table of a channel as of the entry `from`, and the number of fences that it covers.
    pub fn table(&self, channel: ChannelNumber, from: Seq) -> (FenceTable, usize) {
        let before = self
            .fences
            .iter()
            .take_while(|placed| placed.place(channel) <= from);
        let before: Vec<&Placed> = before.collect();
        let mut fenced: HashMap<UserNumber, Fenced> = HashMap::new();
        for placed in before.iter().filter(|placed| placed.fence.kind.revokes_read()) {
            let Fence { number, version, .. } = placed.fence;
            let after = placed.place(channel);
            fenced.insert(
                number,
                Fenced {
                    number,
                    version,
                    after,
                },
            );
        }
        let mut fenced: Vec<Fenced> = fenced.into_values().collect();
        fenced.sort_by_key(|fenced| fenced.version);
        let table = FenceTable {
            oldest: Seq(1),
            private: self.private.contains_key(&channel),
            base: 0,
            floor: 0,
            last: before.last().map_or(0, |placed| placed.fence.version),
            fenced,
        };
        (table, before.len())
    }
}
