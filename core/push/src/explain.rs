//! Decides one message for one user, for `push explain`.

use std::collections::BTreeSet;

use throng_protocol::cluster::blocks::BlockPair;
use throng_protocol::cluster::push::{
    AudienceMember, Candidate, Explanation, MemberSelection, MessageSelection, Recipient, RecipientChannel,
    RoundProgress, RoundStage, Skip,
};
use throng_protocol::cluster::{GroupRequest, Refusal};
use throng_protocol::code::Code;
use throng_protocol::device::ListedDevice;
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId, Seq, ShardId, UserId, UserNumber};
use throng_protocol::push::RoundKind;
use throng_protocol::rpc;

use crate::ProviderEntry;
use crate::cluster::refused;
use crate::decide::{MessageRelevance, Rules};
use crate::reader::{PendingMessages, Reader, RecipientsQuery};
use crate::select::{Filter, is_expired};

const ORIGIN_REFUSED: &str = "the endpoint's origin is not allowed; `throng ctl push test` names the rule";

/// The decision for a user and a message, and their place in the rounds.
#[derive(Debug)]
pub(crate) struct ExplainedDecision {
    /// The stage of each device is `NoProvider` or `Done`.
    pub explanation: Explanation,
    /// The queue name of each device's provider.
    pub queues: Vec<Option<String>>,
    pub user: UserNumber,
    pub channel: ChannelNumber,
    pub shard: ShardId,
    /// The entry that makes the message due for the user.
    pub due_seq: Seq,
}

impl Reader {
    /// Decides a message for a user under the current state.
    pub async fn explain(
        &self,
        user: &UserId,
        group: &GroupId,
        channel: &ChannelId,
        seq: Seq,
        providers: &[ProviderEntry],
    ) -> Result<ExplainedDecision, Refusal> {
        let number = self.existing_number(user).await?;
        let (position, message) = self.message(group, channel, seq).await?;
        let mut numbers = vec![number, message.sender_number];
        numbers.dedup();
        let channels = vec![(position.channel, channel.clone())];
        let page = self
            .members(group, channels, MemberSelection::Listed(numbers))
            .await?;
        let page = page.ok_or_else(|| refused(Code::GroupUnknown, format!("there is no group {group}")))?;
        let query = RecipientsQuery {
            group: Some(group.clone()),
            channels: vec![position],
            providers: None,
        };
        let recipient = self.recipient(query, user, number).await?;

        let policy = page.effective_policy(&self.policy);
        let now_ms = self.cluster.now_ms();
        let filter = Filter {
            policy: &policy,
            senders: &page.members,
            now_ms,
        };
        let rules = Rules {
            group,
            defaults: &page.defaults,
            app_default: self.app_default,
            now_ms,
        };
        let member = page.members.iter().find(|member| member.number == number);
        let view = member.and_then(|member| rules.view((0, position.channel), member, &recipient));
        let relevance = MessageRelevance::of(
            &message,
            member.unwrap_or(&non_member(user, number)),
            view.as_ref(),
        );
        let devices = devices(&recipient, providers);
        let is_addressed = page.defaults.direct || relevance.kind == RoundKind::Named;
        let is_blocked = is_addressed && self.has_blocked(number, &message).await?;
        let skips = [
            filter.skip(&message),
            is_expired(relevance.entry.1, now_ms).then_some(Skip::Expired),
            member.is_none().then_some(Skip::NotMember),
            view.as_ref()
                .map_or(Some(Skip::NoAccess), |view| view.skip(&message, &relevance)),
        ];
        let skip = skips.into_iter().flatten().min();
        Ok(ExplainedDecision {
            explanation: Explanation {
                skip: skip.or(delivery_skip(is_blocked, &devices, &recipient)),
                kind: relevance.kind,
                window_s: policy.window_s(relevance.kind, page.group_members),
                level: view.map(|view| view.level),
                devices,
            },
            queues: queues(&recipient, providers),
            user: number,
            channel: position.channel,
            shard: position.shard,
            due_seq: relevance.entry.0,
        })
    }

    async fn has_blocked(&self, blocker: UserNumber, message: &Candidate) -> Result<bool, Refusal> {
        let blocked = message.sender_number;
        let blocks = self
            .blocks(BTreeSet::from([BlockPair { blocker, blocked }]))
            .await?;
        Ok(!blocks.is_empty())
    }

    /// A message and the location of its channel.
    async fn message(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        seq: Seq,
    ) -> Result<(RecipientChannel, Candidate), Refusal> {
        let request = rpc!(GroupRequest::Channel {
            channel: channel.clone(),
        });
        let (info, _) = self.cluster.call(request.of(&self.app, group)).await?;
        let selection = (info.number, MessageSelection::Listed(vec![seq]));
        let mut pending = PendingMessages::from([(info.shard, [selection].into())]);
        let Some((_, Some(mut channel_messages))) = self.next_messages(&mut pending).await?.pop() else {
            let text = format!("there is no channel {channel} in {group}");
            return Err(refused(Code::ChannelUnknown, text));
        };
        let Some(message) = channel_messages.messages.pop() else {
            let text = format!(
                "there is no message at position {seq} of {channel} in {group}; if that entry is an edit, give the edited message"
            );
            return Err(refused(Code::TargetUnknown, text));
        };
        let recipient_channel = RecipientChannel {
            channel: info.number,
            shard: info.shard,
            epoch: channel_messages.epoch,
            after: Seq(seq.0.saturating_sub(1)),
        };
        Ok((recipient_channel, message))
    }
}

/// The reason against a push that applies if no other does. `Blocked` precedes the others, although the wire puts it last in [`Skip`].
fn delivery_skip(
    is_blocked: bool,
    devices: &[(ListedDevice, RoundProgress)],
    recipient: &Recipient,
) -> Option<Skip> {
    let has_device = devices
        .iter()
        .any(|(_, progress)| progress.stage == RoundStage::Done);
    is_blocked
        .then_some(Skip::Blocked)
        .or((!has_device).then_some(Skip::NoDevice))
        .or(recipient.active.then_some(Skip::Active))
}

/// A user without roles or access, who may still be named in a message.
fn non_member(user: &UserId, number: UserNumber) -> AudienceMember {
    AudienceMember {
        user: user.clone(),
        number,
        since: u64::MAX,
        held: Vec::new(),
        access_ms: Vec::new(),
    }
}

fn devices(recipient: &Recipient, providers: &[ProviderEntry]) -> Vec<(ListedDevice, RoundProgress)> {
    let devices = recipient.devices.iter().map(|(name, device, seen_ms)| {
        let is_served = providers.iter().any(|provider| provider.serves(device));
        // Only Web Push refuses devices that have its name.
        let is_refused = !is_served && providers.iter().any(|provider| provider.name == device.provider);
        let progress = RoundProgress {
            stage: if is_served {
                RoundStage::Done
            } else {
                RoundStage::NoProvider
            },
            paused: false,
            error: is_refused.then(|| ORIGIN_REFUSED.to_owned()),
        };
        (device.to_listed(name.clone(), *seen_ms), progress)
    });
    devices.collect()
}

fn queues(recipient: &Recipient, providers: &[ProviderEntry]) -> Vec<Option<String>> {
    let provider_of = |device| providers.iter().find(|provider| provider.serves(device));
    let devices = recipient.devices.iter();
    devices
        .map(|(_, device, _)| provider_of(device).map(ProviderEntry::queue_name))
        .collect()
}
