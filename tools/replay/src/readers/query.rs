//! One poll of a reader's device: the unread counts per channel and per group, and the channel list.

use std::collections::BTreeMap;

use throng_client::{
    ChannelId, ChannelList, Client, Code, Epoch, ListRow, ReadUpTo, RequestError, Seq, Totals, Unread,
    UnreadChannel,
};

use super::notify::ListView;
use super::position::ReadPosition;
use super::recount::{Entrance, Span};
use crate::context::Context;

/// What is known of a reader when its devices ask.
#[derive(Debug, Clone, Default)]
pub struct ReaderState {
    /// Whether the user is a member.
    pub is_member: bool,
    /// When the user became one; `None` if that was before anything was said.
    pub joined: Option<Entrance>,
    /// The private channel of the replay, and when the user was let in; `None` while the user is out.
    pub let_in: Option<(ChannelId, Entrance)>,
    /// Up to where each channel is read, as far as the devices have reported it.
    pub positions: BTreeMap<ChannelId, ReadPosition>,
    /// The rows that the user has hidden, each up to a position.
    pub hidden_rows: BTreeMap<ChannelId, u64>,
}

/// One device's responses in one turn: the counts per channel and the channel list, twice each, with the group's total in between.
#[derive(Debug)]
pub struct Poll {
    /// The user.
    pub user: String,
    /// The device.
    pub device: String,
    /// Whether the user was a member.
    pub is_member: bool,
    /// Whether the user was in the private channel of the replay.
    pub is_let_in: bool,
    /// By channel; `None` if the user was taken for no member.
    pub first: Option<Vec<Sample>>,
    /// By group.
    pub total: Total,
    /// By channel again.
    pub second: Option<Vec<Sample>>,
    /// In the list that the device keeps, also while it is away; `None` if the group was not in it.
    pub lists: [Option<Vec<Sample>>; 2],
    /// With `--notify-cases`, the levels and badges of those lists.
    pub views: Vec<ListView>,
}

/// One channel's row in a response, with the state to check it against.
#[derive(Debug, Clone)]
pub struct Sample {
    /// When.
    pub asked: Span,
    /// What.
    pub answer: Answer,
    /// Up to where the user has read it, by what the devices have reported.
    pub read: ReadPosition,
    /// When the user got in.
    pub entrance: Option<Entrance>,
    /// The position up to which the user has hidden the row.
    pub hidden_at: Option<u64>,
}

/// A channel as lists and counts tell it.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The channel.
    pub channel: ChannelId,
    /// The incarnation of its log.
    pub epoch: Epoch,
    /// The last entry that the count knows of.
    pub head: Seq,
    /// The oldest entry that there is.
    pub oldest: Seq,
    /// How many messages are unread.
    pub unread: u64,
    /// How many of them mention the user.
    pub mentions: u64,
    /// Up to where the user has read.
    pub read: ReadUpTo,
}

impl From<UnreadChannel> for Answer {
    fn from(sample: UnreadChannel) -> Self {
        Self {
            channel: sample.channel,
            epoch: sample.epoch,
            head: sample.head,
            oldest: sample.oldest,
            unread: sample.unread,
            mentions: sample.mentions,
            read: sample.read,
        }
    }
}

impl From<&ListRow> for Answer {
    fn from(row: &ListRow) -> Self {
        Self {
            channel: row.channel.clone(),
            epoch: row.epoch,
            head: row.head,
            oldest: row.oldest,
            unread: row.unread,
            mentions: row.mentions,
            read: row.read,
        }
    }
}

/// The group's total in a response.
#[derive(Debug, Clone, Copy)]
pub struct Total {
    /// When.
    pub asked: Span,
    /// How many messages are unread, and how many of them mention the user; `None` if the group was not named.
    pub unread: Option<(u64, u64)>,
}

/// Brings the list up to date. Then asks for all channels, for the group, and for all channels again: the group's total lies between the two
/// sums. What has changed meanwhile, the list must know in the end.
pub async fn ask(
    context: &Context,
    client: &Client,
    user: &str,
    device: &str,
    standing: &ReaderState,
    list: &mut ChannelList,
) -> Result<Poll, RequestError> {
    let mut views = Vec::new();
    let before = by_list(context, client, standing, list, &mut views).await?;
    Ok(Poll {
        user: user.to_owned(),
        device: device.to_owned(),
        is_member: standing.is_member,
        is_let_in: standing.let_in.is_some(),
        first: by_channel(context, client, standing).await?,
        total: of_group(context, client).await?,
        second: by_channel(context, client, standing).await?,
        lists: [
            before,
            by_list(context, client, standing, list, &mut views).await?,
        ],
        views,
    })
}

async fn by_list(
    context: &Context,
    client: &Client,
    standing: &ReaderState,
    list: &mut ChannelList,
    views: &mut Vec<ListView>,
) -> Result<Option<Vec<Sample>>, RequestError> {
    let asked_us = context.now_us();
    client.refresh_list(list).await?;
    let asked = context.since(asked_us);
    if context.notify_cases {
        views.push(ListView::new(list, &context.group, asked, standing));
    }
    let rows = list.rows().filter(|(group, _)| **group == context.group);
    let sample: Vec<Sample> = rows
        .map(|(_, row)| {
            let mut sample = Sample::new(asked, row.into(), standing);
            // A list does not tell of which log it is that nothing has been read.
            if sample.answer.read.position.seq == Seq(0) && sample.read.seq == 0 {
                sample.answer.read.position.epoch = Epoch(sample.read.epoch);
            }
            sample
        })
        .collect();
    Ok((!sample.is_empty()).then_some(sample))
}

async fn by_channel(
    context: &Context,
    client: &Client,
    standing: &ReaderState,
) -> Result<Option<Vec<Sample>>, RequestError> {
    let mut sample: Vec<Sample> = Vec::new();
    loop {
        let after = sample.last().map(|sample| sample.answer.channel.clone());
        let asked_us = context.now_us();
        let Unread { channels, more, .. } = match client.unread(&context.group, after.as_ref()).await {
            Err(error) if error.code == Some(Code::NotMember) => return Ok(None),
            unread => unread?,
        };
        let asked = context.since(asked_us);
        let channels = channels.into_iter();
        sample.extend(channels.map(|answer| Sample::new(asked, answer.into(), standing)));
        if !more {
            return Ok(Some(sample));
        }
    }
}

async fn of_group(context: &Context, client: &Client) -> Result<Total, RequestError> {
    let mut after = None;
    loop {
        let asked_us = context.now_us();
        let Totals { groups, more, .. } = client.unread_groups(after.as_ref()).await?;
        let asked = context.since(asked_us);
        let found = groups.iter().find(|total| total.group == context.group);
        if found.is_some() || !more {
            let unread = found.map(|total| (total.unread, total.mentions));
            return Ok(Total { asked, unread });
        }
        after = groups.last().map(|total| total.group.clone());
    }
}

impl Sample {
    /// What was told, and what is known to compare it with.
    pub fn new(asked: Span, answer: Answer, standing: &ReaderState) -> Self {
        let read = standing.positions.get(&answer.channel).copied();
        Self {
            asked,
            // A group that was there before may know of a place from then.
            read: read.unwrap_or_else(|| read_position(answer.read)),
            entrance: standing.entrance(&answer.channel),
            hidden_at: standing.hidden_rows.get(&answer.channel).copied(),
            answer,
        }
    }
}

impl ReaderState {
    /// When the user got into a channel.
    fn entrance(&self, channel: &ChannelId) -> Option<Entrance> {
        match &self.let_in {
            Some((private, entrance)) if private == channel => Some(*entrance),
            _ => self.joined,
        }
    }
}

/// Converts the SDK's read position.
pub fn read_position(read: ReadUpTo) -> ReadPosition {
    ReadPosition {
        epoch: read.position.epoch.0,
        seq: read.position.seq.0,
        generation: read.generation,
    }
}
