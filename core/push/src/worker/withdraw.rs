//! Withdraws notifications whose messages were read or removed. It is best effort: the table ends with the worker.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::ids::{AppId, ChannelNumber};
use throng_protocol::push::RoundKind;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Worker;
use crate::cluster::describe;
use crate::limits::{
    PAGE_AGE_MAX, TICK, TRACKED_PAGE_CHANNELS_MAX, WITHDRAWAL_BADGES_MAX, WITHDRAWAL_BADGES_TIMEOUT,
    WITHDRAWAL_BATCH_MAX,
};
use crate::scheduler::ProviderId;
use crate::withdrawal::{CheckResult, DeliveredPush, Table, Ticket};
use crate::{Push, Verdict, Withdrawal};

#[derive(Debug, Default)]
pub(super) struct Withdrawals {
    table: Mutex<Table>,
    /// Signals that withdrawals are no longer in flight.
    ended: watch::Sender<()>,
}

/// Obsolete notifications, each with the push that withdraws it.
type Obsolete = Vec<(DeliveredPush, Push)>;

impl Worker {
    pub(super) fn supports_withdrawal(&self, id: ProviderId) -> bool {
        let entry = &self.shared.providers[id];
        let mut reasons = [Withdrawal::Read, Withdrawal::Removed].into_iter();
        entry.options.withdrawals && reasons.any(|reason| entry.provider.withdraws(reason))
    }

    /// Waits until no withdrawal for the targets of some pushes is in flight. No await may separate it from [`Self::track`].
    pub(super) async fn await_withdrawals(&self, id: ProviderId, pushes: &[Push]) {
        let mut ended = self.withdrawals.ended.subscribe();
        while self.withdrawals.table.lock().has_conflict(id, pushes)
            && !injected_bug!("push_overtakes_withdrawal")
        {
            // The sender lives as long as `self`.
            let _ = ended.changed().await;
        }
    }

    /// Records pushes that are about to be sent.
    pub(super) fn track(&self, id: ProviderId, pushes: &[Push]) {
        if self.supports_withdrawal(id) {
            self.withdrawals.table.lock().begin_send(id, pushes);
        }
    }

    /// Keeps those of the remembered pushes that were accepted.
    pub(super) fn track_accepted(&self, id: ProviderId, pushes: &[Push], verdicts: &[Verdict]) {
        if self.supports_withdrawal(id) {
            self.withdrawals
                .table
                .lock()
                .end_send(id, pushes, verdicts, self.now_ms());
        }
    }

    /// Each provider sends in a task of its own, so that a slow one delays no other.
    pub(super) async fn withdraw_forever(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        let mut busy = BTreeSet::new();
        loop {
            sleep(TICK).await;
            while let Some(ended) = tasks.try_join_next() {
                busy.remove(&ended.unwrap_or_else(|error| resume_unwind(error.into_panic())));
            }
            let pages = self.due_pages(&busy).into_iter();
            let found = join_all(pages.map(|page| self.find_obsolete(page))).await;
            let mut by_provider = BTreeMap::<ProviderId, Obsolete>::new();
            for (delivered, push) in found.into_iter().flatten() {
                by_provider
                    .entry(delivered.provider)
                    .or_default()
                    .push((delivered, push));
            }
            for (id, obsolete) in by_provider {
                busy.insert(id);
                tasks.spawn(Arc::clone(&self).withdraw(id, obsolete));
            }
        }
    }

    /// The checks of one tick, in pages of one app. Mentions by name come first.
    fn due_pages(&self, busy: &BTreeSet<ProviderId>) -> Vec<(&AppId, Vec<DeliveredPush>)> {
        let has_capacity = |id| self.state.lock().scheduler.extra_allowance(id, self.now_ms()) > 0;
        let providers = 0..self.shared.providers.len();
        let ready: BTreeSet<_> = providers
            .filter(|id| self.supports_withdrawal(*id) && !busy.contains(id) && has_capacity(*id))
            .collect();
        let mut pages = Vec::new();
        for kind in RoundKind::ALL {
            let is_ready = |id| ready.contains(&id);
            let due = self.withdrawals.table.lock().due(kind, is_ready, self.now_ms());
            let mut by_app = BTreeMap::<&AppId, BTreeMap<ChannelNumber, Vec<DeliveredPush>>>::new();
            for delivered in due {
                let channels = by_app
                    .entry(&self.shared.providers[delivered.provider].app)
                    .or_default();
                channels
                    .entry(delivered.message().channel_number)
                    .or_default()
                    .push(delivered);
            }
            for (app, channels) in by_app {
                let channels: Vec<_> = channels.into_values().collect();
                pages.extend(
                    channels
                        .chunks(TRACKED_PAGE_CHANNELS_MAX)
                        .map(|page| (app, page.concat())),
                );
            }
        }
        pages
    }

    /// A page that cannot be read is checked again after its interval.
    async fn find_obsolete(&self, (app, page): (&AppId, Vec<DeliveredPush>)) -> Obsolete {
        let reader = self.shared.reader(app);
        let results = reader.check_delivered(&page, &self.shared.providers).await;
        let results = results.unwrap_or_else(|refusal| {
            tracing::debug!(%app, error = describe(&refusal), "notifications were not checked for withdrawal");
            Vec::new()
        });
        let mut table = self.withdrawals.table.lock();
        let mut obsolete = Vec::new();
        for (delivered, result) in page.into_iter().zip(results) {
            match result {
                CheckResult::Valid => {}
                CheckResult::Final => table.remove(delivered.ticket),
                CheckResult::Obsolete(push) => obsolete.push((delivered, *push)),
            }
        }
        obsolete
    }

    /// Sends while the provider has room and the devices are fresh. The rest is checked again.
    async fn withdraw(self: Arc<Self>, id: ProviderId, mut obsolete: Obsolete) -> ProviderId {
        let read_at = Instant::now();
        if self.shared.providers[id].badges {
            self.add_badges(id, &mut obsolete).await;
        }
        let table = &self.withdrawals.table;
        for batch in obsolete.chunks(WITHDRAWAL_BATCH_MAX) {
            let (tickets, pushes): (Vec<Ticket>, Vec<Push>) = batch
                .iter()
                .filter(|(delivered, _)| table.lock().begin_withdrawal(delivered))
                .map(|(delivered, push)| (delivered.ticket, push.clone()))
                .unzip();
            if pushes.is_empty() {
                continue;
            }
            let verdicts = self.send_extra(id, &pushes).await;
            table.lock().end_withdrawals(id, &tickets, &verdicts);
            self.withdrawals.ended.send_replace(());
            if verdicts.len() < pushes.len() || read_at.elapsed() > PAGE_AGE_MAX {
                break;
            }
        }
        id
    }

    /// Both reading and removing an unread message lower the count.
    async fn add_badges(&self, id: ProviderId, obsolete: &mut Obsolete) {
        let mut users = Vec::new();
        for (_, push) in obsolete.iter() {
            let user = (push.user.clone(), push.target.number);
            if users.len() < WITHDRAWAL_BADGES_MAX && !users.contains(&user) {
                users.push(user);
            }
        }
        let reader = self.shared.reader(&self.shared.providers[id].app);
        let badges = reader.badges(&users, WITHDRAWAL_BADGES_TIMEOUT).await;
        for (_, push) in obsolete {
            push.badge = badges
                .get(&push.target.number)
                .map(|badge| badge.on(&push.registration));
        }
    }
}
