//! A notification on a device: the rule for when it is obsolete, and the push that withdraws it. Pure.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::push::{Candidate, Exclusion, ReadState, Recipient};
use throng_protocol::device::Device;
use throng_protocol::ids::UserId;

use super::Ticket;
use crate::decide::is_read;
use crate::limits::TRACKED_AGE_MS_MAX;
use crate::scheduler::ProviderId;
use crate::text::withdrawal_text;
use crate::{Notification, ProviderEntry, Push, PushedMessage, Target, Withdrawal};

/// A push that a provider has accepted.
#[derive(Debug, Clone)]
pub(crate) struct DeliveredPush {
    pub provider: ProviderId,
    pub ticket: Ticket,
    pub target: Target,
    pub user: UserId,
    /// A hash of the push token, which can have kilobytes.
    token: u64,
    content: Arc<Content>,
}

/// A notification without its text and sender, so that the table keeps nothing of a recalled message or an erased sender.
#[derive(Debug)]
pub(super) struct Content {
    message: PushedMessage,
    rest: Notification,
}

/// The result of a check.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CheckResult {
    /// It is still valid, so it is checked again.
    Valid,
    /// It will never be withdrawn.
    Final,
    /// It is obsolete, and this push withdraws it.
    Obsolete(Box<Push>),
}

impl Content {
    /// `None` for a test notification.
    pub fn of(notification: &Notification) -> Option<Self> {
        let message = notification.message.as_ref()?;
        let message = PushedMessage {
            sender: erased_user(),
            sender_name: String::new(),
            content_type: String::new(),
            text: None,
            ..message.clone()
        };
        let rest = Notification {
            title: String::new(),
            body: String::new(),
            message: None,
            ..*notification
        };
        Some(Self { message, rest })
    }
}

impl DeliveredPush {
    pub(super) fn new(provider: ProviderId, ticket: Ticket, push: &Push, content: Arc<Content>) -> Self {
        Self {
            provider,
            ticket,
            target: push.target.clone(),
            user: push.user.clone(),
            token: token_hash(&push.registration),
            content,
        }
    }

    pub fn message(&self) -> &PushedMessage {
        &self.content.message
    }

    /// Compares it with the current state. `message` is `None` if it no longer exists, as in a deleted channel.
    pub fn check(
        &self,
        entry: &ProviderEntry,
        message: Option<&Candidate>,
        (recipient, read_state): (&Recipient, &ReadState),
    ) -> CheckResult {
        let registered = recipient.devices.iter().find(|(name, device, _)| {
            *name == self.target.device && entry.serves(device) && token_hash(device) == self.token
        });
        let Some((_, device, registered_ms)) = registered else {
            return CheckResult::Final;
        };
        let seq = self.message().position.seq;
        let is_in_channel = message.is_none_or(|message| !message.is_read_only_in_thread());
        let is_read = (is_in_channel && seq <= read_state.hidden_through)
            || message.map_or(seq <= read_state.read, |message| {
                is_read(message, &self.user, read_state)
            });
        let is_hidden = read_state.hidden.binary_search(&seq).is_ok();
        let is_removed = message.is_none_or(|message| message.excluded == Some(Exclusion::Removed));
        // Reading comes first: the user may have opened the notification, and a replacement would show it anew.
        let reason = if is_read || is_hidden {
            let is_all_read = self.content.rest.more == 0 || (is_read && self.message().covers_more);
            is_all_read.then_some(Withdrawal::Read)
        } else if is_removed {
            Some(Withdrawal::Removed)
        } else {
            return CheckResult::Valid;
        };
        match reason.filter(|reason| entry.provider.withdraws(*reason)) {
            None => CheckResult::Final,
            Some(reason) => CheckResult::Obsolete(Box::new(Push {
                target: self.target.clone(),
                user: self.user.clone(),
                registration: device.clone(),
                registered_ms: *registered_ms,
                badge: None,
                notification: Arc::new(self.withdrawal(reason, message, &device.language)),
            })),
        }
    }

    fn withdrawal(&self, reason: Withdrawal, current: Option<&Candidate>, language: &str) -> Notification {
        let Content { message, rest } = &*self.content;
        let sender = current.map_or(&message.sender, |current| &current.sender);
        let message = PushedMessage {
            sender: sender.clone(),
            sender_name: sender.to_string(),
            ..message.clone()
        };
        let mut notification = Notification {
            message: Some(message),
            expires_ms: rest.expires_ms.saturating_add(TRACKED_AGE_MS_MAX),
            withdrawal: Some(reason),
            ..rest.clone()
        };
        if reason == Withdrawal::Read {
            notification.more = 0;
            notification.more_channels = 0;
            notification.more_capped = false;
        }
        (notification.title, notification.body) = withdrawal_text(reason, &notification, language);
        notification
    }
}

fn token_hash(device: &Device) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(device.token.expose())
}
