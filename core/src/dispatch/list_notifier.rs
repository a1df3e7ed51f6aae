//! Notifies a user's devices that their channel list has changed, after a change of membership or access.
//!
//! The user's session shard knows where the devices are online. Delivery is asynchronous and best effort: devices whose shard has
//! no leader refresh their lists when it has one again.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use throng_protocol::cluster::ShardRequest;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use tokio::sync::Notify;

use super::Context;
use crate::dispatch::forward;
use crate::limits::LIST_NOTIFICATIONS_MAX;

/// The users waiting for a notification, by app.
#[derive(Debug, Default)]
pub(crate) struct ListNotifier {
    pending: Mutex<Pending>,
    added: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    apps: BTreeMap<AppId, BTreeMap<UserNumber, UserId>>,
    count: usize,
}

impl ListNotifier {
    /// Queues users, each at most once, so that repeated joins cannot fill the queue. Those beyond the limit are not notified.
    pub fn push(&self, app: &AppId, users: impl IntoIterator<Item = (UserId, UserNumber)>) {
        let mut pending = self.pending.lock();
        let room = LIST_NOTIFICATIONS_MAX.saturating_sub(pending.count);
        let users: Vec<_> = users.into_iter().take(room).collect();
        if users.is_empty() {
            return;
        }
        let queued = pending.apps.entry(app.clone()).or_default();
        let before = queued.len();
        queued.extend(users.into_iter().map(|(user, number)| (number, user)));
        let added = queued.len() - before;
        pending.count += added;
        drop(pending);
        self.added.notify_one();
    }

    fn take(&self) -> BTreeMap<AppId, BTreeMap<UserNumber, UserId>> {
        std::mem::take(&mut *self.pending.lock()).apps
    }
}

/// Sends the queued notifications until dropped.
pub(crate) async fn run(ctx: Arc<Context>) {
    loop {
        ctx.list_notifier.added.notified().await;
        let Ok(state) = ctx.cluster.state() else { continue };
        let mut shards: BTreeMap<ShardId, Vec<UserNumber>> = BTreeMap::new();
        for (app, users) in ctx.list_notifier.take() {
            let named = users.iter().map(|(number, user)| (user, *number));
            for (shard, numbers) in state.map.session_shards(&app, named) {
                shards.entry(shard).or_default().extend(numbers);
            }
        }
        let calls = shards.into_iter().map(|(shard, users)| {
            let ctx = &ctx;
            async move {
                let request = ShardRequest::Listed { users }.to(shard);
                if let Err(refusal) = forward::call(ctx, shard, &request).await {
                    tracing::debug!(%shard, ?refusal, "devices were not notified of changes to their channel lists");
                }
            }
        });
        join_all(calls).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_notifications_of_one_user_leave_room_for_others() {
        let notifier = ListNotifier::default();
        let [noisy, quiet] = ["noisy", "quiet"].map(|name| AppId::new(name).unwrap());
        let ann = (UserId::new("ann").unwrap(), UserNumber(1));
        notifier.push(&noisy, std::iter::repeat_n(ann.clone(), LIST_NOTIFICATIONS_MAX));
        notifier.push(&quiet, [ann]);
        let queued: Vec<usize> = notifier.take().values().map(BTreeMap::len).collect();
        assert_eq!(queued, [1, 1]);
    }
}
