//! Compares the devices' views with the log, first as they are and then after scrolling.
//!
//! Scrolling repairs a stale message by loading its change, so it comes second, and only some screens scroll after a round.

use rand::RngExt as _;
use throng_client::{Direction, Entry, Hole, RequestError, Seq, Timeline, TimelineSlot};
use throng_protocol::limits::PAGE_ENTRIES_MAX;

use super::device::{Device, Style};
use super::{GUEST, MS, OWNER, SECOND, World, wait};
use crate::net::Us;

/// Without faults: the last notice, a refresh in flight and the next one, each paced to a second and jittered.
pub(super) const PROPAGATION: Us = 4 * SECOND;

/// Views are current so long after the cluster has recovered.
pub(super) const RECOVERY: Us = 20 * SECOND;

/// A typist expires after 5 s, and an `Audience` is at most 2 s late.
const TYPING_ENDS: Us = 8 * SECOND;

const POLL: Us = 500 * MS;

/// The retained entries in their current state, as the owner reads them.
#[derive(Debug, Default)]
struct Fresh {
    entries: Vec<Entry>,
    head: Seq,
}

impl World {
    /// Checks that all views become current `within` some time, and complete by scrolling.
    pub(super) async fn settle(&self, round: &str, within: Us, all_scroll: bool) {
        tracing::debug!("{} us: settling after {round}", self.now());
        let is_whole = |device: &Device| device.style == Style::Stream && device.user != GUEST;
        let all: Vec<_> = self
            .devices
            .iter()
            .map(|device| (&**device, is_whole(device)))
            .collect();
        self.compare("views are current and at the head", round, within, &all)
            .await;

        let mut random = self.random("scrolling");
        let screens = self.devices.iter().filter(|device| device.style == Style::Screen);
        let screens = screens.filter(|_| all_scroll || random.random());
        let screens: Vec<_> = screens.map(|device| (&**device, true)).collect();
        let deadline = self.now() + within;
        for (device, _) in &screens {
            while self.now() < deadline
                && let Some(chat) = device.chat()
                && let Some(gap) = chat.with_timeline(Timeline::unloaded_gaps).pop()
            {
                if chat.load_older(gap).await.is_err() {
                    wait(POLL).await;
                }
            }
        }
        self.compare("scrolled views equal the log", round, within, &screens)
            .await;
    }

    /// Checks that no screen shows a typist for longer than the last accepted signal allows.
    pub(super) async fn await_end_of_typing(&self) {
        let deadline = self.now() + TYPING_ENDS;
        for device in self.devices.iter().filter(|device| device.style == Style::Screen) {
            let typing = || device.chat().map(|chat| chat.audience().borrow().typing);
            while typing() != Some(0) && self.now() < deadline {
                wait(POLL).await;
            }
            let seen = || format!("{} shows {:?} typists", device.name, typing());
            self.check("typing ends", typing() == Some(0), seen);
        }
    }

    /// Each device comes with whether its view must have all retained messages.
    async fn compare(&self, subject: &'static str, round: &str, within: Us, devices: &[(&Device, bool)]) {
        let deadline = self.now() + within;
        let differences = loop {
            self.admit_guest().await;
            let fresh = self.read_log().await;
            let differences = devices.iter().map(|(device, is_whole)| match &fresh {
                Ok(fresh) => self.difference(device, *is_whole, fresh),
                Err(error) => Some(format!("cannot be compared: {error}")),
            });
            let differences: Vec<_> = differences.collect();
            if differences.iter().all(Option::is_none) || self.now() >= deadline {
                break differences;
            }
            wait(POLL).await;
        };
        for ((device, _), difference) in devices.iter().zip(differences) {
            self.check(subject, difference.is_none(), || {
                format!(
                    "after {round}, {} {}",
                    device.name,
                    difference.unwrap_or_default()
                )
            });
        }
    }

    async fn read_log(&self) -> Result<Fresh, RequestError> {
        let (mut fresh, sdk) = (Fresh::default(), self.session(OWNER));
        loop {
            let after = fresh.entries.last().map_or(Seq(0), |entry| entry.seq);
            let page = sdk
                .history(
                    &self.group,
                    &self.channel,
                    after,
                    Direction::After,
                    PAGE_ENTRIES_MAX,
                )
                .await?;
            let is_last = page.entries.last().is_none_or(|entry| entry.seq >= page.head);
            fresh.head = page.head;
            fresh.entries.extend(page.entries);
            if is_last {
                return Ok(fresh);
            }
        }
    }

    /// The first difference between a view and the log.
    fn difference(&self, device: &Device, is_whole: bool, fresh: &Fresh) -> Option<String> {
        let log = self.log.lock();
        let difference = device.show(|timeline, position| {
            if position != fresh.head {
                return Some(format!("is at {position} instead of {}", fresh.head));
            }
            fresh.entries.iter().find_map(|entry| {
                let Some(may_read) = log.may_read(device.user, entry.seq) else {
                    return Some(format!("cannot be compared: the owner lacks {}", entry.seq));
                };
                let shown = timeline.get(entry.seq);
                let is_right = match shown {
                    TimelineSlot::Message(held) if may_read => content(held) == content(entry),
                    TimelineSlot::Message(held) => is_withheld(held),
                    TimelineSlot::Change => may_read && entry.target != Seq(0),
                    TimelineSlot::NotLoaded => !is_whole,
                    TimelineSlot::Gone | TimelineSlot::Hidden => false,
                };
                (!is_right).then(|| format!("shows {shown:?} for {entry:?}"))
            })
        });
        difference.unwrap_or_else(|| Some("has no subscription".to_owned()))
    }
}

fn content(entry: &Entry) -> impl PartialEq + '_ {
    (
        entry.client_message_id,
        entry.version,
        entry.hole,
        &entry.body,
        &entry.expansion,
    )
}

/// Whether an entry shows only that it exists.
pub(super) fn is_withheld(entry: &Entry) -> bool {
    let is_empty = entry.body.is_empty() && entry.expansion.is_empty();
    entry.hole == Hole::Targeted.number() && is_empty && (entry.target, entry.version) == (Seq(0), Seq(0))
}
