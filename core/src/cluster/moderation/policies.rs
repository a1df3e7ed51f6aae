//! This node's copy of the moderation policies, read from its replica of the meta shard.
//!
//! It never waits for that shard: if the replica lags, has no leader or has failed, the policies that it last applied stay in effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::moderation::{HookStatus, ModerationPolicy, WordListInfo};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::placement::META_SHARD;
use throng_state::query::moderation as stored;
use throng_state::record::AppModerationRecord;
use tokio::sync::watch;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, sleep, timeout};

use super::hooks::LoadedHook;
use super::matcher::{FilterResult, ListSet, Matcher};
use crate::limits::POLICY_RELOAD_DELAY_MAX;
use crate::refusal::refused;
use crate::shard::ShardHost;
use crate::shard::replica::Replica;

/// Up to this many words compile in about a millisecond, without a thread. The simulation allows none.
const INLINE_WORDS_MAX: usize = 256;

/// The overrides that one read takes, because a read blocks the shard's `apply`.
const OVERRIDES_PAGE: usize = 500;

/// A policy with its names resolved.
#[derive(Debug, Clone)]
pub(crate) struct Rules {
    matcher: Arc<Matcher>,
    lists: ListSet,
    pub hook: Option<Arc<LoadedHook>>,
}

impl Rules {
    /// Applies the word lists to a text.
    pub fn filter(&self, text: &[u8]) -> FilterResult {
        self.matcher.filter(self.lists, text)
    }
}

/// The configuration of one app. Rules are `None` if they select nothing.
#[derive(Debug)]
struct App {
    version: u64,
    lists: Vec<WordListInfo>,
    matcher: Arc<Matcher>,
    hooks: Vec<Arc<LoadedHook>>,
    default: Option<Rules>,
    overrides: BTreeMap<GroupId, Option<Rules>>,
}

impl App {
    fn resolve(&self, policy: &ModerationPolicy) -> Option<Rules> {
        let position = |name: &String| self.lists.iter().position(|list| list.name == *name);
        let lists = policy
            .word_lists
            .iter()
            .filter_map(position)
            .fold(ListSet::default(), ListSet::with);
        let hook = self
            .hooks
            .iter()
            .find(|hook| policy.hook.as_ref() == Some(&hook.config.name));
        (!lists.is_empty() || hook.is_some()).then(|| Rules {
            matcher: Arc::clone(&self.matcher),
            lists,
            hook: hook.cloned(),
        })
    }
}

#[derive(Debug, Default)]
struct State {
    apps: BTreeMap<AppId, Arc<App>>,
    /// The version of `apps`.
    loaded: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Policies {
    state: watch::Sender<State>,
    /// Whether any app has a configuration. If none has, a message takes no lock here.
    is_used: AtomicBool,
}

impl Policies {
    /// The rules of a group, or the app's default.
    pub fn rules(&self, app: &AppId, group: Option<&GroupId>) -> Option<Rules> {
        if !self.is_used.load(Ordering::Relaxed) {
            return None;
        }
        let state = self.state.borrow();
        let app = state.apps.get(app)?;
        let group_override = group.and_then(|group| app.overrides.get(group));
        group_override.unwrap_or(&app.default).clone()
    }

    /// Waits until a version is loaded, or for `limit`.
    pub async fn await_version(&self, version: u64, limit: Duration) {
        let mut state = self.state.subscribe();
        let _ = timeout(limit, state.wait_for(|state| state.loaded >= version)).await;
    }

    /// The status of an app's hooks on this node.
    pub fn hook_status(&self, app: &AppId) -> Vec<(String, HookStatus)> {
        let app = self.state.borrow().apps.get(app).cloned();
        let hooks = app.iter().flat_map(|app| &app.hooks);
        hooks
            .map(|hook| (hook.config.name.clone(), hook.status()))
            .collect()
    }

    /// Loads the stored policies, before the node accepts requests.
    pub async fn load(&self, shards: &ShardHost) {
        if let Some(meta) = shards.get(META_SHARD) {
            // A failed read has stopped the replica and logged the reason.
            let _ = self.reload(&meta).await;
        }
    }

    /// Reloads the policies after each change, until the meta replica stops.
    pub(super) async fn watch_changes(&self, shards: &ShardHost) {
        let Some(meta) = shards.get(META_SHARD) else {
            return;
        };
        let mut applied = meta.watch_applied();
        // The replica may have advanced since `load`.
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let started = Instant::now();
            match self.reload(&meta).await {
                // A back end that keeps changing a large list must not occupy a CPU core.
                Ok(true) => sleep(started.elapsed().min(POLICY_RELOAD_DELAY_MAX)).await,
                Ok(false) => {}
                Err(_) => return,
            }
        }
    }

    /// Loads the apps that have changed, and returns whether any has. A change during the load causes another one.
    async fn reload(&self, meta: &Replica) -> Result<bool, Refusal> {
        let version = meta.read(stored::version).await?;
        if self.state.borrow().loaded == version {
            return Ok(false);
        }
        // The copy also frees replaced automatons outside the lock.
        let cached = self.state.borrow().apps.clone();
        let mut apps: BTreeMap<AppId, Arc<App>> = BTreeMap::new();
        while let Some(record) = meta
            .read(|view| stored::next_app(view, apps.keys().next_back()))
            .await?
        {
            let id = record.app.clone();
            let app = match cached.get(&id) {
                Some(app) if app.version == record.version => Arc::clone(app),
                old => Arc::new(load_app(meta, record, old).await?),
            };
            apps.insert(id, app);
        }
        self.is_used.store(!apps.is_empty(), Ordering::Relaxed);
        self.state.send_modify(|state| {
            state.apps = apps;
            state.loaded = version;
        });
        Ok(true)
    }
}

/// Builds an app's rules. It keeps the automaton and the hooks that have not changed.
async fn load_app(
    meta: &Replica,
    record: AppModerationRecord,
    old: Option<&Arc<App>>,
) -> Result<App, Refusal> {
    let id = record.app;
    let config = record.config;
    let matcher = match old {
        Some(old) if old.lists == config.word_lists => Arc::clone(&old.matcher),
        _ => Arc::new(compile(meta, &id, &config.word_lists).await?),
    };
    let mut app = App {
        version: record.version,
        lists: config.word_lists,
        matcher,
        hooks: Vec::new(),
        default: None,
        overrides: BTreeMap::new(),
    };
    for hook in config.hooks {
        let same = old.and_then(|old| old.hooks.iter().find(|loaded| loaded.config == hook));
        app.hooks
            .push(same.map_or_else(|| Arc::new(LoadedHook::new(hook)), Arc::clone));
    }
    app.default = app.resolve(&config.default);
    loop {
        let page = meta
            .read(|view| stored::overrides(view, &id, app.overrides.keys().next_back(), OVERRIDES_PAGE))
            .await?;
        let is_last = page.len() < OVERRIDES_PAGE;
        for group_override in page {
            let rules = app.resolve(&group_override.policy);
            app.overrides.insert(group_override.group, rules);
        }
        if is_last {
            return Ok(app);
        }
        yield_now().await;
    }
}

async fn compile(meta: &Replica, app: &AppId, infos: &[WordListInfo]) -> Result<Matcher, Refusal> {
    let (mut lists, mut count) = (Vec::new(), 0);
    for info in infos {
        let list = meta.read(|view| stored::word_list(view, app, info)).await?;
        count += list.words.len() + list.exceptions.len();
        lists.push(list);
    }
    if count <= INLINE_WORDS_MAX {
        return Ok(Matcher::new(&lists));
    }
    let compiled = spawn_blocking(move || Matcher::new(&lists)).await;
    compiled.map_err(|error| refused(Code::Internal, error.to_string()))
}
