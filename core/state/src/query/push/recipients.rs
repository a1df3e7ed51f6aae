//! Reads the devices, settings and read positions of a page of users.

use std::collections::BTreeSet;

use throng_protocol::cluster::HIDDEN_UNREAD_MAX;
use throng_protocol::cluster::push::{ReadState, Recipient, RecipientsRequest};
use throng_protocol::ids::{ChannelNumber, GroupRef, Position, Seq, UserId, UserNumber, UserRef};
use throng_protocol::notify::UserSettings;

use crate::error::ApplyError;
use crate::limits::{PUSH_READS_PER_VIEW_MAX, PUSH_RECIPIENTS_BYTES_MAX};
use crate::query::{channel_read, devices, group_settings, read_all, user_settings};
use crate::view::View;

/// Upper bounds of encoded sizes: a recipient without its lists, a device without its token, a channel's position and setting
/// without its hidden messages, and one of those.
const RECIPIENT_BYTES: usize = 256;
const DEVICE_BYTES: usize = 256;
const CHANNEL_BYTES: usize = 64;
const HIDDEN_BYTES: usize = 10;

/// The reply to a [`RecipientsRequest`], without activity and local times, which are not part of the state.
#[derive(Debug, Clone)]
pub struct PushRecipients<'a> {
    request: &'a RecipientsRequest,
    channels: BTreeSet<ChannelNumber>,
    pending: std::slice::Iter<'a, (UserId, UserNumber)>,
    recipients: Vec<Recipient>,
    bytes: usize,
}

impl<'a> PushRecipients<'a> {
    /// Starts with the first user.
    pub fn new(request: &'a RecipientsRequest) -> Self {
        Self {
            request,
            channels: request.channels.iter().map(|query| query.channel).collect(),
            pending: request.users.iter(),
            recipients: Vec::new(),
            bytes: 0,
        }
    }

    /// Reads some users. Returns whether another step is needed.
    pub fn step(&mut self, view: &dyn View) -> Result<bool, ApplyError> {
        let mut reads = 0;
        while reads < PUSH_READS_PER_VIEW_MAX {
            let Some((user, number)) = self.pending.next().filter(|_| self.fits()) else {
                return Ok(false);
            };
            reads += 1;
            if let Some(recipient) = self.recipient(view, user, *number)? {
                reads += recipient.devices.len() + recipient.channels.len();
                self.bytes += size(&recipient);
                self.recipients.push(recipient);
            }
        }
        Ok(true)
    }

    /// The recipients; `None` if they exceed [`PUSH_RECIPIENTS_BYTES_MAX`].
    pub fn finish(self) -> Option<Vec<Recipient>> {
        self.fits().then_some(self.recipients)
    }

    fn fits(&self) -> bool {
        self.bytes <= PUSH_RECIPIENTS_BYTES_MAX
    }

    /// A user without a matching device costs one read.
    fn recipient(
        &self,
        view: &dyn View,
        user: &UserId,
        number: UserNumber,
    ) -> Result<Option<Recipient>, ApplyError> {
        let providers = self.request.providers.as_ref();
        let devices: Vec<_> = devices(view, number)?
            .into_iter()
            .filter(|(_, record)| record.is_active())
            .filter(|(_, record)| providers.is_none_or(|names| names.contains(&record.device.provider)))
            .map(|(name, record)| (name, record.device, record.seen_ms))
            .collect();
        if devices.is_empty() && providers.is_some() {
            return Ok(None);
        }
        Ok(Some(Recipient {
            number,
            active: false,
            devices,
            settings: self.settings(view, number)?,
            local: None,
            channels: self.read_states(view, user)?,
        }))
    }

    fn settings(&self, view: &dyn View, number: UserNumber) -> Result<UserSettings, ApplyError> {
        let (app, Some(group)) = (&self.request.app, &self.request.group) else {
            return Ok(UserSettings::default());
        };
        let mut settings = user_settings(view, number)?;
        if let Some(mut in_group) = group_settings(view, number, GroupRef { app, group })? {
            in_group
                .channels
                .retain(|channel, _| self.channels.contains(channel));
            settings.groups.insert(group.clone(), in_group);
        }
        Ok(settings)
    }

    /// A user's positions, with at most [`HIDDEN_UNREAD_MAX`] hidden messages in all, as for unread counts.
    fn read_states(&self, view: &dyn View, user: &UserId) -> Result<Vec<ReadState>, ApplyError> {
        let RecipientsRequest { app, channels, .. } = self.request;
        let user_ref = UserRef { app, user };
        let all = read_all(view, user_ref)?;
        let mut states = Vec::with_capacity(channels.len());
        let mut hidden_left = HIDDEN_UNREAD_MAX;
        for query in channels {
            let mut read = channel_read(view, user_ref, &all, query.channel, hidden_left)?;
            read.hidden
                .retain(|seq| read.hidden_epoch == query.epoch && *seq > query.after);
            hidden_left -= read.hidden.len();
            let in_epoch = |position: Position| {
                if position.epoch == query.epoch {
                    position.seq
                } else {
                    Seq(0)
                }
            };
            let all = all
                .shards
                .iter()
                .find(|(shard, _)| read.all && *shard == query.shard);
            states.push(ReadState {
                read: read.read.map_or(Seq(0), |read| in_epoch(read.position)),
                read_index: all.map_or(0, |(_, index)| *index),
                hidden_through: in_epoch(read.kept.hidden),
                hidden: read.hidden,
            });
        }
        Ok(states)
    }
}

/// An upper bound of a recipient's encoded size.
fn size(recipient: &Recipient) -> usize {
    let devices = recipient.devices.iter();
    let devices = devices.map(|(_, device, _)| DEVICE_BYTES + device.token.expose().len());
    let channels = recipient.channels.iter();
    let channels = channels.map(|state| CHANNEL_BYTES + HIDDEN_BYTES * state.hidden.len());
    RECIPIENT_BYTES + devices.chain(channels).sum::<usize>()
}
