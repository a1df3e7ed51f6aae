//! What a device of a reader asks, and what it was told.

use std::collections::BTreeMap;

use throng_client::{
    ChannelId, ChannelList, Client, Code, Epoch, ListRow, ReadUpTo, RequestError, Seq, Totals, Unread,
    UnreadChannel,
};

use super::place::Place;
use super::recount::{Entrance, Span};
use crate::stage::Stage;

/// What is known of a reader when its devices ask.
#[derive(Debug, Clone, Default)]
pub struct Standing {
    /// Whether the user is a member.
    pub is_member: bool,
    /// When the user became one; `None` if that was before anything was said.
    pub joined: Option<Entrance>,
    /// The private channel of the replay, and when the user was let in; `None` while the user is out.
    pub let_in: Option<(ChannelId, Entrance)>,
    /// Up to where each channel is read, as far as the devices have reported it.
    pub places: BTreeMap<ChannelId, Place>,
}

/// What one device was told in one turn: twice by channel and by its list of all channels, and in between by group.
#[derive(Debug)]
pub struct Heard {
    /// The user.
    pub user: String,
    /// The device.
    pub device: String,
    /// Whether the user was a member.
    pub is_member: bool,
    /// Whether the user was in the private channel of the replay.
    pub is_let_in: bool,
    /// By channel; `None` if the user was taken for no member.
    pub first: Option<Vec<Told>>,
    /// By group.
    pub total: Total,
    /// By channel again.
    pub second: Option<Vec<Told>>,
    /// In the list that the device keeps, also while it is away; `None` if the group was not in it.
    pub lists: [Option<Vec<Told>>; 2],
}

/// What was told of a channel.
#[derive(Debug, Clone)]
pub struct Told {
    /// When.
    pub asked: Span,
    /// What.
    pub answer: Answer,
    /// Up to where the user has read it, by what the devices have reported.
    pub read: Place,
    /// When the user got in.
    pub entrance: Option<Entrance>,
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
    fn from(told: UnreadChannel) -> Self {
        Self {
            channel: told.channel,
            epoch: told.epoch,
            head: told.head,
            oldest: told.oldest,
            unread: told.unread,
            mentions: told.mentions,
            read: told.read,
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

/// What was told of the group.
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
    stage: &Stage,
    client: &Client,
    user: &str,
    device: &str,
    standing: &Standing,
    list: &mut ChannelList,
) -> Result<Heard, RequestError> {
    let before = by_list(stage, client, standing, list).await?;
    Ok(Heard {
        user: user.to_owned(),
        device: device.to_owned(),
        is_member: standing.is_member,
        is_let_in: standing.let_in.is_some(),
        first: by_channel(stage, client, standing).await?,
        total: of_group(stage, client).await?,
        second: by_channel(stage, client, standing).await?,
        lists: [before, by_list(stage, client, standing, list).await?],
    })
}

async fn by_list(
    stage: &Stage,
    client: &Client,
    standing: &Standing,
    list: &mut ChannelList,
) -> Result<Option<Vec<Told>>, RequestError> {
    let asked_us = stage.now_us();
    client.refresh_list(list).await?;
    let asked = stage.since(asked_us);
    let rows = list.rows().filter(|(group, _)| **group == stage.group);
    let told: Vec<Told> = rows
        .map(|(_, row)| {
            let mut told = Told::new(asked, row.into(), standing);
            // A list does not tell of which log it is that nothing has been read.
            if told.answer.read.position.seq == Seq(0) && told.read.seq == 0 {
                told.answer.read.position.epoch = Epoch(told.read.epoch);
            }
            told
        })
        .collect();
    Ok((!told.is_empty()).then_some(told))
}

async fn by_channel(
    stage: &Stage,
    client: &Client,
    standing: &Standing,
) -> Result<Option<Vec<Told>>, RequestError> {
    let mut told: Vec<Told> = Vec::new();
    loop {
        let after = told.last().map(|told| told.answer.channel.clone());
        let asked_us = stage.now_us();
        let Unread { channels, more, .. } = match client.unread(&stage.group, after.as_ref()).await {
            Err(error) if error.code == Some(Code::NotMember) => return Ok(None),
            unread => unread?,
        };
        let asked = stage.since(asked_us);
        let channels = channels.into_iter();
        told.extend(channels.map(|answer| Told::new(asked, answer.into(), standing)));
        if !more {
            return Ok(Some(told));
        }
    }
}

async fn of_group(stage: &Stage, client: &Client) -> Result<Total, RequestError> {
    let mut after = None;
    loop {
        let asked_us = stage.now_us();
        let Totals { groups, more, .. } = client.unread_groups(after.as_ref()).await?;
        let asked = stage.since(asked_us);
        let found = groups.iter().find(|total| total.group == stage.group);
        if found.is_some() || !more {
            let unread = found.map(|total| (total.unread, total.mentions));
            return Ok(Total { asked, unread });
        }
        after = groups.last().map(|total| total.group.clone());
    }
}

impl Told {
    /// What was told, and what is known to compare it with.
    pub fn new(asked: Span, answer: Answer, standing: &Standing) -> Self {
        let read = standing.places.get(&answer.channel).copied();
        Self {
            asked,
            // A group that was there before may know of a place from then.
            read: read.unwrap_or_else(|| place(answer.read)),
            entrance: standing.entrance(&answer.channel),
            answer,
        }
    }
}

impl Standing {
    /// When the user got into a channel.
    fn entrance(&self, channel: &ChannelId) -> Option<Entrance> {
        match &self.let_in {
            Some((private, entrance)) if private == channel => Some(*entrance),
            _ => self.joined,
        }
    }
}

/// A place as the SDK tells it.
pub fn place(read: ReadUpTo) -> Place {
    Place {
        epoch: read.position.epoch.0,
        seq: read.position.seq.0,
        generation: read.generation,
    }
}
