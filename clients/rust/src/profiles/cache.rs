//! An LRU cache of profiles that batches concurrent misses (the DataLoader pattern) and is invalidated by watches.
//!
//! A batch is a shared future: any of its callers drives it, and it ends with the last of them, so cancelling one lookup
//! never affects another. An invalidation also removes an entry that is still loading. The response then reaches the
//! callers that were already waiting, but is neither cached nor given to a later one. After a reconnect, which says nothing
//! about any one profile, the local store still gets that response.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt, Shared, WeakShared, join_all};
use parking_lot::Mutex;
use throng_protocol::code::Class;
use throng_protocol::ids::{ChannelId, GroupId, UserId};
use throng_protocol::limits::{CHANNEL_PROFILES_MAX, PROFILES_MAX};
use throng_protocol::message::{ProfilesChanged, ReadGroupProfile, ReadProfiles, UNSENT};
use tokio::sync::broadcast;
use tokio::time::Instant;

use super::stored::{Outdated, Record};
use super::{DisplayInfo, Profile, ProfileChange};
use crate::client::Client;
use crate::error::RequestError;

/// The maximum number of cached users, groups and channels together: at most 2.5 MB, and half the watches that an edge keeps for a session.
pub(super) const ENTRIES_MAX: usize = 1_000;

/// The lifetime of an entry, which bounds its staleness if the edge has dropped its watch.
const TIME_TO_LIVE: Duration = Duration::from_secs(5 * 60);

/// How long a batch collects lookups: enough for the rows of one screen, and far below a frame of the display.
const BATCH_WINDOW: Duration = Duration::from_millis(2);

/// The maximum number of keys in a batch, whether they are users, or a group and its channels.
pub(super) const BATCH_MAX: usize = PROFILES_MAX;
const _: () = assert!(BATCH_MAX <= CHANNEL_PROFILES_MAX);

/// The number of notifications buffered for a lagging application. Beyond that it gets one with `all` set.
const CHANGES_BUFFERED: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Key {
    User(UserId),
    /// A group, or one of its channels.
    DisplayInfo(GroupId, Option<ChannelId>),
}

impl Key {
    /// Keys with the same group can share a request.
    fn group(&self) -> Option<&GroupId> {
        match self {
            Self::User(_) => None,
            Self::DisplayInfo(group, _) => Some(group),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) enum Value {
    Profile(Profile),
    DisplayInfo(DisplayInfo),
}

/// The values in a response. Keys without one are omitted.
type FetchedValues = Vec<(Key, Value)>;
type Load = BoxFuture<'static, Result<Arc<FetchedValues>, RequestError>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BatchId(u64);

/// The keys of one request. The future is held weakly, because it owns a [`Client`].
#[derive(Debug)]
struct Batch {
    id: BatchId,
    load: WeakShared<Load>,
    group: Option<GroupId>,
    keys: Vec<Key>,
}

#[derive(Debug)]
struct Entry {
    /// The value of [`Inner::clock`] at the last lookup.
    last_used: u64,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Without the future if the response may have lost its watch, and must be neither shared nor cached.
    Loading(BatchId, Option<WeakShared<Load>>),
    /// `None` for a user without a profile.
    Loaded(Option<Value>, Instant),
}

enum Lookup {
    Hit(Option<Value>),
    /// The batch that loads the key.
    Miss(BatchId, Shared<Load>),
}

#[derive(Debug)]
struct Inner {
    entries: HashMap<Key, Entry>,
    /// The batches that still take keys; bounded by the number of waiting callers.
    open: Vec<Batch>,
    /// Counts lookups.
    clock: u64,
    /// `None` once the client is closed.
    changes: Option<broadcast::Sender<ProfileChange>>,
}

/// Shared by the client's handles, which look up, and its driver, which invalidates.
#[derive(Debug)]
pub(crate) struct ProfileCache {
    inner: Mutex<Inner>,
    /// Held from caching a response until the local store has it, so that it cannot overwrite a later one.
    saving: Mutex<()>,
    pub(super) outdated: Outdated,
}

impl Default for ProfileCache {
    fn default() -> Self {
        let inner = Inner {
            entries: HashMap::new(),
            open: Vec::new(),
            clock: 0,
            changes: Some(broadcast::Sender::new(CHANGES_BUFFERED)),
        };
        Self {
            inner: Mutex::new(inner),
            saving: Mutex::default(),
            outdated: Outdated::default(),
        }
    }
}

impl ProfileCache {
    /// Applies a notification from the edge.
    pub(crate) fn changed(&self, ProfilesChanged { users, groups, all }: ProfilesChanged) {
        let change = ProfileChange { users, groups, all };
        let mut inner = self.inner.lock();
        // Also those that the cache has evicted. The lock keeps the task from finding an old entry.
        for user in &change.users {
            self.outdated.add(&Key::User(user.clone()), false);
        }
        inner.entries.retain(|key, _| {
            let is_named = match key {
                Key::User(user) => change.users.contains(user),
                Key::DisplayInfo(group, _) => change.groups.contains(group),
            };
            if is_named {
                self.outdated.add(key, false);
            }
            !is_named && !change.all
        });
        drop(inner);
        self.announce(change);
    }

    /// Invalidates all entries, because their watches have ended with the previous connection.
    pub(crate) fn reconnected(&self) {
        let mut inner = self.inner.lock();
        inner.entries.retain(|_, entry| match &mut entry.state {
            State::Loading(_, load) => {
                *load = None;
                true
            }
            State::Loaded(..) => false,
        });
        drop(inner);
        self.announce(ProfileChange::ALL);
    }

    pub(crate) fn close(&self) {
        let mut inner = self.inner.lock();
        inner.entries.clear();
        inner.changes = None;
    }

    pub(super) fn invalidate(&self, key: &Key) {
        self.inner.lock().entries.remove(key);
    }

    pub(super) fn subscribe(&self) -> broadcast::Receiver<ProfileChange> {
        match &self.inner.lock().changes {
            Some(changes) => changes.subscribe(),
            None => broadcast::channel(1).1,
        }
    }

    pub(super) fn announce(&self, change: ProfileChange) {
        if let Some(changes) = &self.inner.lock().changes {
            // Fails if there is no receiver.
            let _ = changes.send(change);
        }
    }
}

impl Inner {
    fn get(&mut self, client: &Client, key: &Key) -> Lookup {
        self.clock += 1;
        if let Some(entry) = self.entries.get_mut(key) {
            entry.last_used = self.clock;
            match &entry.state {
                State::Loaded(value, at) if at.elapsed() < TIME_TO_LIVE => return Lookup::Hit(value.clone()),
                State::Loaded(..) => {}
                State::Loading(id, load) => {
                    if let Some(load) = load.as_ref().and_then(WeakShared::upgrade) {
                        return Lookup::Miss(*id, load);
                    }
                }
            }
        } else if self.entries.len() >= ENTRIES_MAX {
            let oldest = self.entries.values().map(|entry| entry.last_used).min();
            self.entries.retain(|_, entry| Some(entry.last_used) != oldest);
        }
        let (id, load) = self.enqueue(client, key);
        let last_used = self.clock;
        let state = State::Loading(id, load.downgrade());
        self.entries.insert(key.clone(), Entry { last_used, state });
        Lookup::Miss(id, load)
    }

    /// Adds a key to an open batch, or to a new one.
    fn enqueue(&mut self, client: &Client, key: &Key) -> (BatchId, Shared<Load>) {
        self.open.retain(|batch| batch.load.upgrade().is_some());
        for batch in &mut self.open {
            if batch.group.as_ref() == key.group()
                && batch.keys.len() < BATCH_MAX
                && let Some(load) = batch.load.upgrade()
            {
                batch.keys.push(key.clone());
                return (batch.id, load);
            }
        }
        let id = BatchId(self.clock);
        let load = client.clone().load_batch(id).boxed().shared();
        self.open.extend(load.downgrade().map(|load| Batch {
            id,
            load,
            group: key.group().cloned(),
            keys: vec![key.clone()],
        }));
        (id, load)
    }

    /// Closes a batch for further keys.
    fn seal(&mut self, id: BatchId) -> Option<Batch> {
        let index = self.open.iter().position(|batch| batch.id == id)?;
        Some(self.open.swap_remove(index))
    }

    /// Caches the response to a batch, and returns the records for the local store.
    fn store(&mut self, batch: &Batch, response: &Result<FetchedValues, RequestError>) -> Vec<Record> {
        // The user has lost access to the group.
        let is_refused = |error: &RequestError| {
            batch.group.is_some() && error.code.is_some() && error.class == Class::Fatal
        };
        let fetched = response.as_ref().ok();
        let mut records = Vec::new();
        for key in &batch.keys {
            let entry = self.entries.get_mut(key);
            let Some(entry) =
                entry.filter(|entry| matches!(entry.state, State::Loading(id, _) if id == batch.id))
            else {
                continue;
            };
            let value = fetched.map(|fetched| value_of(fetched, key));
            if response.as_ref().err().is_none_or(is_refused) {
                records.push((key.clone(), value.clone().flatten()));
            }
            let is_watched = matches!(entry.state, State::Loading(_, Some(_)));
            match (key, value.filter(|_| is_watched)) {
                // An unknown channel is not cached: no watch fires when it is created or opened to the user.
                (_, None) | (Key::DisplayInfo(..), Some(None)) => drop(self.entries.remove(key)),
                (_, Some(value)) => entry.state = State::Loaded(value, Instant::now()),
            }
        }
        records
    }
}

fn value_of(fetched: &FetchedValues, key: &Key) -> Option<Value> {
    let entry = fetched.iter().find(|(other, _)| other == key);
    entry.map(|(_, value)| value.clone())
}

impl Client {
    /// Like [`Self::lookup`], from this cache or the cluster only.
    pub(super) async fn fetch_profiles(&self, keys: &[Key]) -> Result<Vec<Value>, RequestError> {
        let mut values = Vec::new();
        let mut missing = Vec::new();
        let mut ids = Vec::new();
        let mut loads = Vec::new();
        for key in keys {
            let cached = self.shared.profiles.inner.lock().get(self, key);
            match cached {
                Lookup::Hit(value) => values.extend(value),
                Lookup::Miss(id, load) => {
                    let index = ids.iter().position(|other| *other == id).unwrap_or(ids.len());
                    if index == ids.len() {
                        ids.push(id);
                        loads.push(load);
                    }
                    missing.push((key, index));
                }
            }
        }
        let batches = join_all(loads).await;
        for (key, index) in missing {
            let fetched = batches[index].as_ref().map_err(Clone::clone)?;
            values.extend(value_of(fetched, key));
        }
        Ok(values)
    }

    async fn load_batch(self, id: BatchId) -> Result<Arc<FetchedValues>, RequestError> {
        tokio::time::sleep(BATCH_WINDOW).await;
        let batch = self.shared.profiles.inner.lock().seal(id);
        let batch = batch.expect("a batch stays open for as long as its future lives");
        let fetched = self.read_batch(&batch).await;
        let _saving = self.shared.profiles.saving.lock();
        let records = self.shared.profiles.inner.lock().store(&batch, &fetched);
        self.save_profiles(&records);
        fetched.map(Arc::new)
    }

    async fn read_batch(&self, batch: &Batch) -> Result<FetchedValues, RequestError> {
        let mut users = Vec::new();
        let mut channels = Vec::new();
        let mut fetched = Vec::new();
        for key in &batch.keys {
            match key {
                Key::User(user) => users.push(user.clone()),
                Key::DisplayInfo(_, channel) => channels.extend(channel.clone()),
            }
        }
        let request = UNSENT;
        let watch = true;
        let Some(group) = &batch.group else {
            for profile in self
                .call(ReadProfiles {
                    request,
                    users,
                    watch,
                })
                .await?
                .profiles
            {
                let profile = Profile {
                    user: profile.user,
                    display_name: profile.display_name,
                    avatar_url: profile.avatar_url,
                    data: profile.data,
                };
                fetched.push((Key::User(profile.user.clone()), Value::Profile(profile)));
            }
            return Ok(fetched);
        };
        let read = ReadGroupProfile {
            request,
            group: group.clone(),
            channels,
            watch,
        };
        let response = self.call(read).await?;
        let mut add = |channel, title, topic| {
            fetched.push((
                Key::DisplayInfo(group.clone(), channel),
                Value::DisplayInfo(DisplayInfo { title, topic }),
            ));
        };
        add(None, response.title, response.topic);
        for profile in response.channels {
            add(Some(profile.channel), profile.title, profile.topic);
        }
        Ok(fetched)
    }
}
