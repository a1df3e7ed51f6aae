//! A session's pending `ListChanged`: the channels that it names, and its turn in the edge's budget.

use std::sync::Arc;

use throng_protocol::limits::LIST_NAMED_MAX;
use throng_protocol::message::ChannelName;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::LIST_UPDATE_INTERVAL;
use crate::live::lists::Cause;
use crate::live::lists::budget::{Budget, Queue, Ticket};

/// Personal and crowd events wait separately: a mention must not wait for a crowd's turn.
#[derive(Debug, Default)]
pub(super) struct Notices {
    personal: Option<Box<Notice>>,
    /// `None` while `personal` is general, and so covers it.
    mass: Option<Box<Notice>>,
    /// The earliest time of the next `ListChanged`.
    not_before: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Notice {
    /// That of the first event.
    pub cause: Cause,
    /// At most [`LIST_NAMED_MAX`]. Empty in a general notice, which covers the whole list.
    pub channels: Vec<ChannelName>,
    ticket: Option<Ticket>,
}

/// Adds a channel, or all, to those that a notice names. Without names, it covers all.
fn add_channel(channels: &mut Vec<ChannelName>, channel: Option<ChannelName>) {
    match channel {
        Some(channel) if channels.is_empty() || channels.contains(&channel) => {}
        Some(channel) if channels.len() < LIST_NAMED_MAX => channels.push(channel),
        _ => *channels = Vec::new(),
    }
}

/// The channels of a session's pending `ThreadsChanged`, if there is one. It is sent with the next `ListChanged`.
#[derive(Debug, Default)]
pub(super) struct ThreadNotice(Option<Vec<ChannelName>>);

impl ThreadNotice {
    pub fn add(&mut self, channel: Option<ChannelName>) {
        match &mut self.0 {
            Some(channels) => add_channel(channels, channel),
            None => self.0 = Some(channel.into_iter().collect()),
        }
    }

    pub fn take(&mut self) -> Option<Vec<ChannelName>> {
        self.0.take()
    }
}

impl Notice {
    fn is_full_list(&self) -> bool {
        self.channels.is_empty()
    }

    fn is_admitted(&self) -> bool {
        self.ticket.as_ref().is_some_and(Ticket::is_granted)
    }
}

impl Notices {
    /// Records a change of one channel, or of the whole list. Returns whether it needs a new turn.
    pub fn add(&mut self, cause: Cause, channel: Option<ChannelName>) -> bool {
        let pending = if cause.is_mass() {
            &mut self.mass
        } else {
            &mut self.personal
        };
        let is_new = pending.is_none();
        match pending {
            Some(notice) => add_channel(&mut notice.channels, channel),
            None => {
                *pending = Some(Box::new(Notice {
                    cause,
                    channels: channel.into_iter().collect(),
                    ticket: None,
                }));
            }
        }
        if self.personal.as_deref().is_some_and(Notice::is_full_list) {
            self.mass = None;
        }
        is_new
    }

    /// When a notice is due, or may queue for its turn. `None` if there is none, or `wake` will announce the turn.
    pub fn poll(&mut self, now: Instant, budget: &Arc<Budget>, wake: &Arc<Notify>) -> Option<Instant> {
        self.personal.as_ref().or(self.mass.as_ref())?;
        if let Some(not_before) = self.not_before.filter(|at| *at > now) {
            return Some(not_before);
        }
        for notice in [&mut self.personal, &mut self.mass].into_iter().flatten() {
            let queue = Queue::of(notice.cause);
            notice.ticket.get_or_insert_with(|| budget.enqueue(queue, wake));
        }
        self.is_due(now).then_some(now)
    }

    pub fn is_due(&self, now: Instant) -> bool {
        let mut pending = self.personal.iter().chain(&self.mass);
        self.not_before.is_none_or(|at| at <= now) && pending.any(|notice| notice.is_admitted())
    }

    /// Takes the notice that is due. A crowd's turn also serves the personal one, but not the reverse.
    pub fn take(&mut self, now: Instant) -> Option<Box<Notice>> {
        if !self.is_due(now) {
            return None;
        }
        self.not_before = Some(now + LIST_UPDATE_INTERVAL);
        let personal = self.personal.take();
        let Some(mut mass) = self.mass.take_if(|mass| mass.is_admitted()) else {
            return personal;
        };
        let named = personal.into_iter().flat_map(|notice| notice.channels);
        named.for_each(|channel| add_channel(&mut mass.channels, Some(channel)));
        Some(mass)
    }
}
