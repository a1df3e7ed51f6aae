//! Repairs the [violations](super::users) of the invariant about users.
//!
//! Erasure jobs do most of the work after the cluster has started. The recovery itself does the part that cannot wait: it removes
//! devices, which would get pushes, and the state under a name, which its next user would see. It also writes the tombstones, because
//! their log index separates the mentions of an erased user from those of the next.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::placement::{ClusterMap, META_SHARD, PlacementKey, Plane};

use super::users::{Fault, Name, Users, Violation, is_management, is_session};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::incarnation::{self, Incarnation};
use crate::keys;
use crate::management::names::is_own_term;
use crate::record::{
    ErasedRecord, ErasureRecord, ErasuresRecord, ListSettingsRecord, NameBackfillRecord, Record as _,
    TokenOwnerRecord, UserRecord,
};

#[derive(Debug, Clone)]
pub(super) struct Repairs {
    users: Users,
    violations: BTreeMap<UserNumber, Violation>,
    /// The repaired directory, without erased users.
    names: BTreeMap<Name, UserNumber>,
    /// The names whose erasure runs again.
    erased: BTreeSet<Name>,
    /// Those that their session shard has not released, each with its [boundary](Self::boundary).
    unreleased: BTreeMap<Name, u64>,
    /// For each session shard, the lowest erased number that it has missed and whose name cannot be identified. A user with a higher
    /// number whom the shard does not know may have taken that name, and must not inherit its state.
    unidentified: BTreeMap<ShardId, UserNumber>,
    incarnation: Incarnation,
}

impl Repairs {
    pub fn new(users: Users, map: &ClusterMap, incarnation: Incarnation) -> Self {
        let violations = users.violations(incarnation::start_ms(incarnation.number().into()));
        let mut repairs = Self {
            users,
            violations: violations
                .into_iter()
                .map(|violation| (violation.number, violation))
                .collect(),
            names: BTreeMap::new(),
            erased: BTreeSet::new(),
            unreleased: BTreeMap::new(),
            unidentified: BTreeMap::new(),
            incarnation,
        };
        let live = repairs
            .users
            .evidence
            .iter()
            .filter(|(number, _)| repairs.is_live(**number));
        repairs.names = live
            .filter_map(|(number, evidence)| Some((evidence.name.clone()?, *number)))
            .collect();
        for violation in repairs.violations.values() {
            let Some(name) = &violation.name else { continue };
            if violation.fault == Fault::Unregistered {
                repairs.names.insert(name.clone(), violation.number);
            } else if let Some(erasure) = repairs.users.erasures.get(&violation.number) {
                repairs.erased.insert(name.clone());
                let session = map.shard_of(PlacementKey::Session(&name.0, &name.1));
                if session.is_some_and(|session| !erasure.tombstoned.contains(&session.id)) {
                    let boundary = repairs.boundary(violation);
                    repairs.unreleased.insert(name.clone(), boundary);
                }
            }
        }
        for (number, erasure) in &repairs.users.erasures {
            let name = repairs
                .violations
                .get(number)
                .and_then(|violation| violation.name.as_ref());
            if erasure.request.is_none() && name.is_none() {
                for shard in map
                    .shard_ids(Plane::Session)
                    .filter(|shard| !erasure.tombstoned.contains(shard))
                {
                    repairs.unidentified.entry(shard).or_insert(*number);
                }
            }
        }
        repairs
    }

    /// Whether the cluster has erasures, which need cluster version 3 on every shard.
    pub fn has_erasures(&self) -> bool {
        !self.users.erasures.is_empty() || self.violations.values().any(|violation| violation.job.is_some())
    }

    /// Whether the erasure of a name runs again.
    pub fn is_erased(&self, app: &AppId, user: &UserId) -> bool {
        self.erased.contains(&(app.clone(), user.clone()))
    }

    /// Whether a number that occurs in a record has a directory entry after the recovery, and is not erased.
    fn is_live(&self, number: UserNumber) -> bool {
        self.violations
            .get(&number)
            .is_none_or(|violation| violation.fault == Fault::Unregistered)
    }

    /// The first log index that can be the next user's, on a shard that has missed an erasure: where the shard resumed.
    fn boundary(&self, violation: &Violation) -> u64 {
        let earlier = self.users.recovered.filter(|_| violation.is_lasting);
        earlier.unwrap_or(self.incarnation).first_counter()
    }

    /// Removes a record that is the own state of an erased or lost user. Returns whether it did.
    pub fn remove(
        &self,
        shard: ShardId,
        key: &[u8],
        value: &[u8],
        effects: &mut Effects,
    ) -> Result<bool, ApplyError> {
        let is_removed = if let Some(number) = keys::owner_number(key) {
            !self.is_live(number)
        } else if let Some((_, number)) = keys::name_term_of(key) {
            !self.is_live(number)
        } else if keys::table(key) == keys::TOKEN_OWNER {
            !self.is_live(TokenOwnerRecord::decode(key, value)?.holder.user)
        } else if let Some(name) = keys::owner_name(key) {
            match (self.unreleased.get(&name), keys::table(key)) {
                (Some(boundary), keys::LIST_SETTINGS) if self.names.contains_key(&name) => {
                    ListSettingsRecord::decode(key, value)?.changed < *boundary
                }
                (Some(_), _) => true,
                (None, table) => match self.names.get(&name) {
                    Some(number) => {
                        self.unidentified
                            .get(&shard)
                            .is_some_and(|erased| erased < number)
                            && self
                                .users
                                .evidence
                                .get(number)
                                .is_none_or(|evidence| !evidence.has_session)
                    }
                    // A name can be mentioned without being registered.
                    None => table > keys::USER_MENTIONED,
                },
            }
        } else {
            false
        };
        if is_removed {
            effects.delete(key);
            if let Some(entry) = keys::to_settings_index(key).or_else(|| keys::follower_of(key)) {
                effects.delete(entry);
            }
        }
        Ok(is_removed)
    }

    /// Writes a shard's restored directory entries, tombstones and jobs.
    pub fn put(&self, map: &ClusterMap, shard: ShardId, effects: &mut Effects) {
        if shard == META_SHARD {
            return self.put_jobs(effects);
        }
        let released = is_session(shard);
        // Without its tombstone, the next recovery would take the state of the name's next user for the erased user's.
        for (number, erasure) in self.users.erasures.iter().filter(|_| released) {
            if !erasure.tombstoned.contains(&shard) {
                effects.put(keys::erased(*number), &ErasedRecord { index: 0, released });
            }
        }
        for (&number, violation) in &self.violations {
            let erasure = self.users.erasures.get(&number);
            if let (Fault::Unregistered, Some((app, user))) = (violation.fault, &violation.name) {
                if map
                    .shard_of(PlacementKey::Directory(app, user))
                    .is_some_and(|owner| owner.id == shard)
                {
                    effects.put(keys::user(app, user), &UserRecord { number });
                    if effects.level().indexes_names() && !is_own_term(user.as_str()) {
                        effects.put(keys::name_backfill(), &NameBackfillRecord::default());
                    }
                }
            } else if violation.job.is_some()
                && erasure.is_none_or(|erasure| !erasure.tombstoned.contains(&shard))
            {
                // A message shard without data of the user may have been added after the erasure.
                let has_data = erasure
                    .is_some_and(|owner| owner.by_number.contains(&shard) || owner.by_name.contains(&shard));
                let has_index = if is_management(shard) {
                    violation.fault != Fault::Superseded
                } else {
                    has_data || !violation.has_successor
                };
                let index = if has_index { self.boundary(violation) } else { 0 };
                effects.put(keys::erased(number), &ErasedRecord { index, released });
            }
        }
    }

    /// The jobs may exceed [`ERASURE_JOBS_MAX`](crate::limits::ERASURE_JOBS_MAX). The coordinator reads only that many at a time.
    fn put_jobs(&self, effects: &mut Effects) {
        let mut jobs = self
            .violations
            .values()
            .filter_map(|violation| violation.job.as_ref())
            .peekable();
        if jobs.peek().is_some() && !self.users.is_salt_stored {
            let salt = self.users.salt;
            effects.put(keys::erasures(), &ErasuresRecord { salt, notices: 0 });
        }
        for job in jobs {
            let number = job.subject.number;
            effects.put(keys::erasure_job(job.digest, number), job);
            if self
                .users
                .last
                .get(&job.digest)
                .is_none_or(|last| last.number <= number)
            {
                let last = ErasureRecord {
                    number,
                    messages: job.subject.messages,
                    requested_ms: job.requested_ms,
                    finished_ms: 0,
                };
                effects.put(keys::erasure(job.digest), &last);
            }
        }
    }
}
