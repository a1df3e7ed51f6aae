//! Notification levels in lists, when settings expire or the core cannot provide them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::message::{List, Message, ReadDevices, ReadNotifications, SetQuietHours};
use throng_protocol::notify::{EffectiveLevel, NotifyLevel, NotifyRule};
use tokio::time::Instant;

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::{Edge, group};

/// The wire version of release `524a827`.
pub const OLDER_WIRE: u16 = 10;

impl Client {
    /// Reads the changes of the list since a version.
    async fn list(&mut self, version: Bytes, live: bool, levels: bool) -> List {
        let mut read = frames::read_list(self.next_request());
        (read.version, read.live, read.levels) = (version, live, levels);
        expect_frame!(List, self.ask_past_list_changes(read.into()).await)
    }

    /// Reads a list again at each `ListChanged`, until its group has a level.
    async fn follow_until(&mut self, mut list: List, level: EffectiveLevel) -> List {
        while list.groups.first().is_none_or(|group| group.level != level) {
            assert!(matches!(self.recv_frame().await, Message::ListChanged(_)));
            list = self.list(list.version, true, true).await;
        }
        assert!(list.groups[0].whole);
        list
    }
}

#[tokio::test]
async fn a_live_list_changes_when_a_setting_expires() {
    // It outlasts the `ListChanged` that a new presence lane causes.
    const MUTED_FOR: Duration = Duration::from_secs(2);
    let edge = Edge::start().await;
    let began = Instant::now();
    edge.core
        .notifications
        .muted_for_ms
        .set(MUTED_FOR.as_secs() * 1_000)
        .unwrap();
    let mut ann = Client::open(&edge, "ann").await;
    // The group has no channels.
    let list = ann.list(Bytes::new(), true, true).await;
    let first = list.groups[0].level;
    let is_muted = (first.level, first.rule) == (NotifyLevel::None, NotifyRule::Global);
    assert!(is_muted || began.elapsed() >= MUTED_FOR, "{first:?}");
    ann.follow_until(list, EffectiveLevel::default()).await;
}

#[tokio::test]
async fn a_list_is_served_without_the_app_default_and_then_follows_it() {
    let edge = Edge::start().await;
    let settings = &edge.core.notifications;
    settings.unavailable.store(true, Ordering::SeqCst);
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    let without_levels = bob.list(Bytes::new(), false, false).await;
    let mut list = ann.list(Bytes::new(), true, true).await;
    assert_eq!(list.groups, without_levels.groups);
    for level in [NotifyLevel::Named, NotifyLevel::Mentions] {
        *settings.app_default.lock() = Some(level);
        settings.unavailable.store(false, Ordering::SeqCst);
        list = ann
            .follow_until(list, EffectiveLevel::new(level, NotifyRule::AppDefault, 0))
            .await;
    }
    let again = bob.list(Bytes::new(), false, false).await;
    assert_eq!(
        (again.version, again.groups),
        (without_levels.version, without_levels.groups)
    );
}

#[tokio::test]
async fn an_older_core_serves_lists_and_new_requests_are_not_supported() {
    let edge = Edge::speaking(&[OLDER_WIRE]).await;
    edge.core.append(1, 1, Bytes::from_static(b"x"));
    let mut ann = Client::open(&edge, "ann").await;
    let plain = ann.list(Bytes::new(), false, false).await;
    let list = ann.list(Bytes::new(), false, true).await;
    assert_eq!((list.version, list.groups), (plain.version, plain.groups));
    let requests: [fn(u64) -> Message; 3] = [
        |request| {
            ReadNotifications {
                request,
                group: Some(group()),
                channel: None,
            }
            .into()
        },
        |request| SetQuietHours { request, hours: None }.into(),
        |request| ReadDevices { request }.into(),
    ];
    for request in requests {
        let request = request(ann.next_request());
        ann.write_frame(request).await;
        ann.expect_refusal(Code::NotSupported.number()).await;
    }
}
