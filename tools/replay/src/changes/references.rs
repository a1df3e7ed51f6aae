//! An observer's copies of quoted messages. Originals in the same channel live in its timeline, those of other channels in a separate
//! cache. An original is fetched when a quote of it arrives, and kept current by change notifications.

use std::collections::{BTreeMap, BTreeSet};

use throng_client::{ChannelId, Client, Delivery, Entry, Epoch, Original, Originals, Seq, Shown, Timeline};
use throng_protocol::ids::MessageId;

use super::super::context::Context;
use crate::Error;

/// Places read at once, as many as the protocol allows.
const READ_AT_ONCE: usize = 300;

/// The last change of each message that another channel quotes, by channel and position.
pub type Versions = BTreeMap<(ChannelId, u64), u64>;

/// What one observer holds of quoted messages.
#[derive(Debug, Clone, Default)]
pub struct References {
    /// Of other channels, by the channel that quotes them.
    others: BTreeMap<ChannelId, Originals>,
    /// Of the same channel, from before what is held: still to be read.
    unread: BTreeMap<ChannelId, (Epoch, BTreeSet<Seq>)>,
    /// Quotes, and news of what is quoted, that came since the last reading.
    waiting: usize,
}

impl References {
    /// Takes a delivery that `timeline` has taken.
    pub fn take(&mut self, delivery: &Delivery, timeline: &Timeline) {
        let Some(quote) = delivery
            .qualities
            .as_deref()
            .and_then(|qualities| qualities.quote.as_ref())
        else {
            return;
        };
        self.waiting += 1;
        let channel = delivery.channel.clone();
        if quote.channel.is_some() && quote.number != delivery.channel_number {
            let others = self.others.entry(channel).or_default();
            return others.follow(delivery.channel_number, &[delivery.entry()]);
        }
        let seq = quote.position.seq;
        if timeline.get(seq) == Shown::NotLoaded {
            let unread = self
                .unread
                .entry(channel)
                .or_insert_with(|| (delivery.epoch, BTreeSet::new()));
            unread.1.insert(seq);
        }
    }

    /// How many are to be read at most.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Reads what is wanted.
    pub async fn read(
        &mut self,
        context: &Context,
        client: &Client,
        timelines: &mut BTreeMap<ChannelId, Timeline>,
    ) -> Result<(), Error> {
        if std::mem::take(&mut self.waiting) == 0 {
            return Ok(());
        }
        for (channel, (epoch, unread)) in std::mem::take(&mut self.unread) {
            let mut seqs: Vec<Seq> = unread.into_iter().collect();
            while !seqs.is_empty() {
                let asked: Vec<Seq> = seqs.iter().take(READ_AT_ONCE).copied().collect();
                let (head, entries) = read(context, client, &channel, epoch, asked.clone()).await?;
                // What an empty page was asked for is gone.
                let through = entries.last().map(|entry| entry.seq).or(asked.last().copied());
                seqs.retain(|seq| Some(*seq) > through);
                if let Some(timeline) = timelines.get_mut(&channel) {
                    timeline.messages_at(epoch, head, &entries);
                }
            }
        }
        for others in self.others.values_mut() {
            // Each page answers for one message at least.
            while let Some(wanted) = others.wanted().first() {
                let seqs = wanted.seqs.clone();
                let (_, entries) = read(context, client, &wanted.channel, wanted.epoch, seqs).await?;
                others.read(wanted, &entries);
            }
        }
        Ok(())
    }

    /// How many messages of other channels have a change that this observer was not told of.
    pub fn behind(&self, versions: &Versions) -> u64 {
        let others = self.others.values().flat_map(Originals::known);
        let told = |(channel, seq, version): (&ChannelId, Seq, Seq)| {
            let last = versions.get(&(channel.clone(), seq.0));
            u64::from(last.is_some_and(|last| version.0 < *last))
        };
        others.map(told).sum()
    }

    /// What is held of a message of another channel that `channel` quotes.
    pub fn original(&self, channel: &ChannelId, original: MessageId) -> Option<&Entry> {
        match self
            .others
            .get(channel)?
            .get(original.channel, original.epoch, original.seq)
        {
            Original::Message(entry) => Some(entry),
            Original::NotRead | Original::Gone => None,
        }
    }
}

async fn read(
    context: &Context,
    client: &Client,
    channel: &ChannelId,
    epoch: Epoch,
    seqs: Vec<Seq>,
) -> Result<(Seq, Vec<Entry>), Error> {
    let page = client.messages(&context.group, channel, epoch, seqs).await;
    let page =
        page.map_err(|error| Error::refused("quoted messages cannot be read", channel.as_str(), &error))?;
    Ok((page.head, page.entries))
}
