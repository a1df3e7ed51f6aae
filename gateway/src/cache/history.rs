//! The history cache: a read-through cache for sessions that read history or catch up.
//!
//! Frequently read entries are cached in the core's form, in the ranges that [`Unit`] defines. A cached page
//! is served only after revalidation: the channel's shard reports the page's current range, the reader's
//! access and the versions of its blocks. A response is therefore as fresh as a read on a core node, while
//! the entries cross the link only once. Messages targeted at other users are withheld when the page is
//! encoded into a frame.
//!
//! The first read of a block bypasses the cache, because most pages are read only once.

mod disk;
mod revalidation;
mod store;

use std::sync::Arc;

use parking_lot::Mutex;
use throng_pages::{Cut, Kept, Unit, Worth};
use throng_protocol::block::Block;
use throng_protocol::cluster::{Anchor, ChannelInfo, Direction, Entry, Grant, Page, PagePlace, Stretch};
use throng_protocol::code::Code;
use throng_protocol::fair::{Bounds, Flow};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, UserNumber};
use throng_protocol::model::EntryKind;
use throng_transport::FairGate;
use throng_transport::overload::Queue;
use tokio::time::{Instant, timeout_at};

pub use store::PageStore;

use super::{Cache, Coalesce};
use crate::limits::{
    CATCH_UP_WAIT_MAX, CHAINED_CHANGES_MAX, OLDER_CORE_TTL, PAGE_BLOCKS_TRACKED_MAX, PAGE_CORE_READ,
    PAGE_ENDS_MAX, PAGE_FILL_QUEUE, PAGE_FILL_WAIT_MAX, PAGE_ROUNDS_MAX, PAGE_VOLATILE_TTL,
};
use crate::metrics::Metrics;
use crate::refused::Refused;
use crate::upstream::{Deadline, PageQuery, Upstream};
use revalidation::{Query, Revalidator};

/// Serves pages of logs, from the cache where possible.
#[derive(Debug)]
pub(crate) struct HistoryCache {
    upstream: Arc<Upstream>,
    /// `None` if the cache is disabled.
    store: Option<PageStore>,
    revalidator: Arc<Revalidator>,
    /// Cache fills in flight.
    reading: Coalesce<Unit, Result<Arc<Kept>, Refused>>,
    /// Recently requested blocks. The second request of a block caches it.
    recently_read: Cache<(ChannelNumber, Block), ()>,
    /// Blocks that changed too fast to be cached, and when that was detected.
    volatile: Cache<(ChannelNumber, Block), Instant>,
    /// The epoch and head of each log, as of its last read.
    ends: Cache<ChannelNumber, (Epoch, Seq)>,
    /// The `seq` of the last edit, recall or deletion that a feed has delivered for a message in each block.
    last_replaced: Cache<(ChannelNumber, Epoch, Block), Seq>,
    /// Bounds the concurrent reads from core nodes for catch-up.
    catch_up: FairGate,
    /// Bounds the concurrent cache fills.
    reads: FairGate,
    /// When the core last turned out to be too old for revalidation requests.
    older_core: Mutex<Option<Instant>>,
    metrics: Metrics,
}

/// The result of looking up one cache entry of a page.
enum Found {
    Kept(Arc<Kept>),
    /// The unit is too large to cache; try a smaller one.
    TooLarge,
    /// Revalidate again, including these blocks.
    Revalidate(Vec<Block>),
    /// The entry could not be read.
    Nothing,
}

/// The result of assembling a page from cache entries.
enum Assembled {
    Page(Page),
    /// Revalidate again, including these blocks.
    Revalidate(Vec<Block>),
    Nothing,
}

impl HistoryCache {
    pub fn new(
        upstream: Arc<Upstream>,
        store: Option<PageStore>,
        catch_up: Bounds,
        metrics: Metrics,
    ) -> Self {
        Self {
            revalidator: Arc::new(Revalidator::new(Arc::clone(&upstream), metrics.clone())),
            upstream,
            store,
            reading: Coalesce::default(),
            recently_read: Cache::new(PAGE_BLOCKS_TRACKED_MAX),
            volatile: Cache::new(PAGE_BLOCKS_TRACKED_MAX),
            ends: Cache::new(PAGE_ENDS_MAX),
            last_replaced: Cache::new(PAGE_BLOCKS_TRACKED_MAX),
            catch_up: FairGate::new(catch_up),
            reads: FairGate::new(PAGE_FILL_QUEUE),
            older_core: Mutex::default(),
            metrics,
        }
    }

    /// Reads a page of a channel's log. Without a grant in `ask` it is a catch-up read, which the edge authorizes itself.
    pub async fn page(
        self: &Arc<Self>,
        info: &ChannelInfo,
        ask: PageQuery,
        reader: Option<UserNumber>,
        by: Deadline,
    ) -> Result<Page, Refused> {
        // A read of one entry only probes the log, and bypasses the cache.
        if ask.limit > 1
            && let Some(store) = &self.store
            && self.should_cache(store, info.number, &ask)
        {
            match self.read_cached(store, info, &ask, reader, by).await {
                Ok(Some(page)) => {
                    self.metrics.pages.served(&page);
                    return Ok(page);
                }
                Ok(None) => {}
                Err(refused) if refused.older => *self.older_core.lock() = Some(Instant::now()),
                Err(refused) => return Err(refused),
            }
        }
        self.uncached_page(info, ask, by).await
    }

    /// Like [`Self::page`], but always from a core node.
    pub async fn uncached_page(
        &self,
        info: &ChannelInfo,
        ask: PageQuery,
        by: Deadline,
    ) -> Result<Page, Refused> {
        let is_history = ask.limit > 1;
        let (_turn, by) = match ask.grant {
            Some(_) => (None, by),
            None => {
                let turn = self.catch_up.enter(1, CATCH_UP_WAIT_MAX, || flow_of(info));
                let turn = self.metrics.overloads.timed(Queue::CatchUp, turn).await;
                let turn =
                    turn.map_err(|reason| self.metrics.overloaded(Queue::CatchUp, Some(&info.app), reason))?;
                // A catch-up read gets a new deadline, so that its wait in the queue does not count.
                (Some(turn), Deadline::start())
            }
        };
        let page = self.upstream.page(info, ask, by).await?;
        self.ends.insert(info.number, (page.epoch, page.head));
        if is_history {
            self.metrics.pages.read_from_core(&page.entries);
            self.metrics.pages.served(&page);
        }
        Ok(page)
    }

    /// Checks a reader's current access at the channel's shard. Concurrent readers share one request.
    pub async fn authorize(&self, info: &ChannelInfo, grant: &Grant, by: Deadline) -> Result<(), Refused> {
        let newest = PageQuery::newest();
        let query = Query {
            channel: info.number,
            anchor: newest.anchor,
            direction: newest.direction,
            limit: newest.limit,
            beside: Vec::new(),
        };
        self.revalidator
            .place(info, &query, Some(grant), by)
            .await
            .map(drop)
    }

    /// The admission policy: whether a page is cached already, or its block was requested recently. Always `false` while the block
    /// changes too fast, or the core is too old for revalidation.
    fn should_cache(&self, store: &PageStore, channel: ChannelNumber, ask: &PageQuery) -> bool {
        // Reads by timestamp are not cached: two readers rarely use the same one.
        let Some(place) = place_of(channel, ask) else {
            return false;
        };
        let was_lately = |at: Instant, within| at.elapsed() < within;
        let older_core = *self.older_core.lock();
        if older_core.is_some_and(|at| was_lately(at, OLDER_CORE_TTL))
            || (self.volatile.get(&place)).is_some_and(|at| was_lately(at, PAGE_VOLATILE_TTL))
        {
            return false;
        }
        let near = self.near(channel, ask);
        near.is_some_and(|[first, _]| store.has(&first)) || !self.recently_read.note(place)
    }

    /// The units with the two ends of a page, the one at the anchor first. Estimated from the log's last known head.
    fn near(&self, channel: ChannelNumber, ask: &PageQuery) -> Option<[Unit; 2]> {
        let (epoch, head) = self.ends.get(&channel)?;
        let Anchor::Seq(Seq(anchor)) = ask.anchor else {
            return None;
        };
        let further = u64::from(ask.limit.saturating_sub(1));
        let ends = match ask.direction {
            Direction::After => [anchor.saturating_add(1), anchor.saturating_add(1 + further)],
            Direction::Before => {
                let near = anchor.saturating_sub(1).min(head.0);
                [near, near.saturating_sub(further)]
            }
        };
        Some(ends.map(|seq| Unit::of_block(channel, epoch, Seq(seq).clamp(Seq(1), head.max(Seq(1))))))
    }

    /// Serves a page from the cache, filling it on a miss. `None` if a core node must read the page instead: the log changes too
    /// fast, or the entries are too large or too slow to fetch.
    async fn read_cached(
        self: &Arc<Self>,
        store: &PageStore,
        info: &ChannelInfo,
        ask: &PageQuery,
        reader: Option<UserNumber>,
        by: Deadline,
    ) -> Result<Option<Page>, Refused> {
        let mut asked = Query {
            channel: info.number,
            anchor: ask.anchor,
            direction: ask.direction,
            limit: ask.limit,
            beside: Vec::new(),
        };
        for unit in self.near(info.number, ask).into_iter().flatten() {
            asked.add(
                store
                    .get_in_memory(&unit)
                    .iter()
                    .flat_map(|kept| kept.depends_on()),
            );
        }
        let until = by.at() - PAGE_CORE_READ;
        for round in 0..PAGE_ROUNDS_MAX {
            if round > 0 && Instant::now() >= until {
                return Ok(None);
            }
            let grant = ask.grant.as_ref();
            let place = self.revalidator.place(info, &asked, grant, by).await?;
            self.ends.insert(info.number, (place.epoch, place.head));
            let page = self.assemble(store, info, ask.direction, &place, reader, round > 0);
            match timeout_at(until, page).await {
                Ok(Assembled::Page(page)) => return Ok(Some(page)),
                Ok(Assembled::Revalidate(beside)) => {
                    asked.add(beside);
                    for end in [place.from, Seq(place.to.0.saturating_sub(1))] {
                        let unit = Unit::of_block(info.number, place.epoch, end);
                        asked.add(store.load(&unit).await.iter().flat_map(|kept| kept.depends_on()));
                    }
                }
                // Fills in flight continue, and their results are cached.
                Ok(Assembled::Nothing) | Err(_) => return Ok(None),
            }
        }
        if let Some(place) = place_of(info.number, ask) {
            self.volatile.insert(place, Instant::now());
        }
        Ok(None)
    }

    /// Assembles a page for a revalidated range.
    async fn assemble(
        self: &Arc<Self>,
        store: &PageStore,
        info: &ChannelInfo,
        direction: Direction,
        place: &Arc<PagePlace>,
        reader: Option<UserNumber>,
        asked_again: bool,
    ) -> Assembled {
        let mut cut = Cut::new(place, direction, reader);
        while let Some(seq) = cut.next() {
            let whole = Unit::of_block(info.number, place.epoch, seq);
            let mut found = self.find(store, info, whole, place, asked_again).await;
            if matches!(found, Found::TooLarge) {
                let part = whole.part_with(seq);
                found = self.find(store, info, part, place, asked_again).await;
            }
            match found {
                Found::Kept(kept) if cut.take(kept.entries()) => {}
                Found::Kept(_) => return Assembled::Revalidate(Vec::new()),
                Found::Revalidate(beside) => return Assembled::Revalidate(beside),
                Found::TooLarge | Found::Nothing => return Assembled::Nothing,
            }
        }
        Assembled::Page(cut.page())
    }

    /// Finds or fetches the cache entry of `unit` that is valid for the revalidated `place`.
    async fn find(
        self: &Arc<Self>,
        store: &PageStore,
        info: &ChannelInfo,
        unit: Unit,
        place: &Arc<PagePlace>,
        asked_again: bool,
    ) -> Found {
        let mut shorter = None;
        if let Some(kept) = store.load(&unit).await {
            match kept.worth(unit, place) {
                Worth::Holds => return Found::Kept(kept),
                Worth::TooLarge => return Found::TooLarge,
                Worth::Ask(beside) => return Found::Revalidate(beside),
                Worth::Later if !asked_again => return Found::Revalidate(Vec::new()),
                Worth::Later | Worth::Changed => store.remove(&unit),
                Worth::Short => shorter = Some(kept),
            }
        }
        let read = || {
            let (pages, info, place) = (Arc::clone(self), info.clone(), Arc::clone(place));
            let shorter = shorter.clone();
            async move { pages.read(&info, unit, shorter, &place).await }
        };
        // A fill already in flight may have started before the revalidation, so read again if its result is stale or too short.
        let is_outdated = |read: &Result<Arc<Kept>, Refused>| {
            let worth = read.as_ref().map(|kept| kept.worth(unit, place));
            matches!(worth, Ok(Worth::Changed | Worth::Short))
        };
        let read = self.reading.call_fresh(unit, read, is_outdated).await;
        match read.map(|(read, _)| read) {
            Some(Ok(kept)) => match kept.worth(unit, place) {
                Worth::Holds => Found::Kept(kept),
                Worth::TooLarge => Found::TooLarge,
                Worth::Ask(beside) => Found::Revalidate(beside),
                // The log has changed since the revalidation.
                Worth::Later | Worth::Changed | Worth::Short => Found::Revalidate(Vec::new()),
            },
            // The log was rebuilt meanwhile.
            Some(Err(refused)) if refused.code == Code::TargetUnknown => Found::Revalidate(Vec::new()),
            Some(Err(_)) | None => Found::Nothing,
        }
    }

    /// Fetches a unit from the core and caches it. If a `shorter` entry is still valid, only the rest is fetched.
    async fn read(
        &self,
        info: &ChannelInfo,
        unit: Unit,
        shorter: Option<Arc<Kept>>,
        place: &PagePlace,
    ) -> Result<Arc<Kept>, Refused> {
        // Limit the wait in the queue: beyond `PAGE_FILL_WAIT_MAX`, a direct read on a core node is faster.
        let turn = self.reads.enter(1, PAGE_FILL_WAIT_MAX, || flow_of(info));
        let turn = self.metrics.overloads.timed(Queue::CacheFill, turn).await;
        let _turn =
            turn.map_err(|reason| self.metrics.overloaded(Queue::CacheFill, Some(&info.app), reason))?;
        if let Some(shorter) = shorter {
            let rest = self.stretch(info, unit.epoch, shorter.rest(unit)).await?;
            if let Some(longer) = shorter.with(rest, unit) {
                let is_full = longer.end() == unit.end();
                return Ok(self.keep(unit, longer, is_full));
            }
        }
        // Fetch all units of the page in one request.
        let units = self.missing(unit, place);
        if let [first, .., last] = units[..] {
            let read = self.stretch(info, unit.epoch, (first.first, last.end())).await?;
            let kept = Kept::each(&units, &read).into_iter();
            let kept: Vec<_> = kept.map(|(of, kept)| (of, self.keep(of, kept, true))).collect();
            if let Some((_, kept)) = kept.into_iter().find(|(of, _)| *of == unit) {
                return Ok(kept);
            }
        }
        let read = self.stretch(info, unit.epoch, (unit.first, unit.end())).await?;
        Ok(self.keep(unit, Kept::new(unit, read), true))
    }

    async fn stretch(&self, info: &ChannelInfo, epoch: Epoch, range: (Seq, Seq)) -> Result<Stretch, Refused> {
        let read = self
            .upstream
            .stretch(info, epoch, range, Deadline::start().urgent())
            .await?;
        self.metrics.pages.read_from_core(&read.page.entries);
        Ok(read)
    }

    /// The units to fetch together with `unit`, including it: the page's blocks, or the page's parts of one block. Empty if one of the
    /// others is already cached.
    fn missing(&self, unit: Unit, place: &PagePlace) -> Vec<Unit> {
        let last = Seq(place.to.0.saturating_sub(1));
        let mut units = match unit.is_block() {
            true => [place.from, last]
                .map(|seq| Unit::of_block(unit.channel, unit.epoch, seq))
                .to_vec(),
            false => unit.parts_with((place.from, place.to)),
        };
        units.dedup();
        let is_kept =
            |other: &Unit| *other != unit && self.store.as_ref().is_some_and(|store| store.has(other));
        match units.contains(&unit) && !units.iter().any(is_kept) {
            true => units,
            false => Vec::new(),
        }
    }

    /// Caches an entry, on disk too if `on_disk` is set and it is a whole block. Smaller units stay in memory: a [`PagePlace`] may
    /// contain no timestamp of their entries, so after a restart the edge could not verify that the log is the same.
    fn keep(&self, unit: Unit, kept: Kept, on_disk: bool) -> Arc<Kept> {
        let kept = Arc::new(kept);
        if let Some(store) = &self.store {
            store.insert(unit, Arc::clone(&kept), on_disk && unit.is_block());
            // Evict the entry if a feed delivered a change during the fill. Checked after the insert, so that a later change finds it.
            let key = |block| (unit.channel, unit.epoch, block);
            let mut blocks = kept.blocks().iter();
            if blocks.any(|was| {
                self.last_replaced
                    .get(&key(was.block))
                    .is_some_and(|at| at > was.version)
            }) {
                store.remove(&unit);
            }
        }
        kept
    }

    /// Evicts the content that edits, recalls and deletions in `entries` have replaced. Revalidation already hides it from readers,
    /// but it must not stay on disk either.
    pub fn forget_changed(self: &Arc<Self>, channel: ChannelNumber, epoch: Epoch, entries: &[Entry]) {
        if self.store.is_none() {
            return;
        }
        let takes = |entry: &&Entry| {
            matches!(
                entry.kind,
                EntryKind::Modify | EntryKind::Recall | EntryKind::Delete
            )
        };
        for entry in entries.iter().filter(takes) {
            let block = (channel, epoch, Block::of(entry.target));
            self.last_replaced.insert(block, entry.seq);
            let (pages, target, before) = (Arc::clone(self), entry.target, entry.version);
            tokio::spawn(async move { pages.forget(channel, epoch, target, before).await });
        }
    }

    /// Evicts a message and up to [`CHAINED_CHANGES_MAX`] of its earlier changes, which also contain its content. Each change links to
    /// the one before it.
    async fn forget(&self, channel: ChannelNumber, epoch: Epoch, target: Seq, mut change: Seq) {
        let Some(store) = &self.store else { return };
        for _ in 0..CHAINED_CHANGES_MAX {
            if change == Seq(0) {
                break;
            }
            let mut before = Seq(0);
            for unit in Unit::all_with(channel, epoch, change) {
                if let Some(kept) = store.load(&unit).await {
                    before = before.max(kept.entry(change).map_or(Seq(0), |entry| entry.version));
                    store.remove(&unit);
                }
            }
            change = before;
        }
        for unit in Unit::all_with(channel, epoch, target) {
            if store.has(&unit) {
                store.remove(&unit);
            }
        }
    }
}

/// The fair queuing flow of a channel's reads: its group.
fn flow_of(info: &ChannelInfo) -> Option<Flow> {
    Some(Flow::group(&info.app, &info.group))
}

/// The block of a page's anchor, under which its requests are tracked; `None` for a timestamp anchor.
fn place_of(channel: ChannelNumber, ask: &PageQuery) -> Option<(ChannelNumber, Block)> {
    match ask.anchor {
        Anchor::Seq(seq) => Some((channel, Block::of(seq))),
        Anchor::Ts(_) => None,
    }
}
