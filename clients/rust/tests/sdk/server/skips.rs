//! The server in a hot channel: skips, and the reads that they cause.

use std::collections::BTreeSet;

use super::*;

impl World {
    /// Stops deliveries until [`Self::release`].
    pub fn hold(&self) {
        self.is_held.store(true, Ordering::SeqCst);
    }

    /// Resumes deliveries, and skips from now on.
    pub fn release(&self, reason: SkipReason) {
        *self.skip_reason.lock().unwrap() = Some(reason);
        self.is_held.store(false, Ordering::SeqCst);
        self.changed.send_modify(|version| *version += 1);
    }

    /// Recalls a message of the first channel.
    pub fn recall(&self, target: Seq) {
        let number = ChannelNumber(1);
        let seq = self.store(number, "somebody", ClientMessageId(0), Bytes::new());
        let mut logs = self.logs.lock().unwrap();
        let log = logs.logs.get_mut(&number).unwrap();
        let message = &mut log[target.0 as usize - 1];
        (message.hole, message.version, message.body) = (1, seq, Bytes::new());
        let change = log.last_mut().unwrap();
        (change.kind, change.hole, change.target) = (3, 1, target);
    }

    /// Edits a message of the first channel.
    pub fn edit(&self, target: Seq, body: &'static str) {
        let seq = self.store(ChannelNumber(1), "somebody", ClientMessageId(0), body.into());
        let mut logs = self.logs.lock().unwrap();
        let log = logs.logs.get_mut(&ChannelNumber(1)).unwrap();
        let message = &mut log[target.0 as usize - 1];
        message.body = body.into();
        let version = std::mem::replace(&mut message.version, seq);
        let change = log.last_mut().unwrap();
        (change.kind, change.target, change.version) = (2, target, version);
    }

    /// The skip of a backlog, and the entries that follow it.
    fn skip(&self, channel: ChannelNumber, prev: Seq) -> Option<(Skipped, Vec<Entry>)> {
        let reason = (*self.skip_reason.lock().unwrap())?;
        let mut entries = Some(self.behind(channel, prev, usize::MAX)).filter(|all| all.len() > PAGE)?;
        let is_slow = reason == SkipReason::Slow;
        let newest = entries.split_off(entries.len() - if is_slow { 0 } else { 2 });
        let targets = entries.iter().map(|entry| entry.target);
        let changed: BTreeSet<Seq> = targets
            .filter(|target| (Seq(1)..=prev).contains(target))
            .collect();
        let skipped = Skipped {
            channel,
            epoch: EPOCH,
            prev,
            seq: entries.last()?.seq,
            reason,
            messages: entries.iter().filter(|entry| entry.kind == 1).count() as u32,
            changed: changed.into_iter().collect(),
            revalidate: is_slow,
        };
        Some((skipped, newest))
    }
}

impl Connection {
    pub(super) async fn history(&mut self, read: History) {
        self.world.history_reads.fetch_add(1, Ordering::SeqCst);
        let mut prev = self.prev(&read);
        if read.skip_removed && self.world.skips_removed.load(Ordering::SeqCst) {
            let log = self.world.log(&read.group, &read.channel);
            let has_content = |entry: &Entry| entry.kind == 1 && entry.hole == 0;
            let (before, after) = log.split_at((prev.0 as usize).min(log.len()));
            if !after.iter().take(PAGE).any(has_content) {
                let start = match read.direction {
                    Direction::Before => before
                        .iter()
                        .rposition(has_content)
                        .map_or(0, |last| (last + 2).saturating_sub(PAGE)),
                    Direction::After => after
                        .iter()
                        .position(has_content)
                        .map_or(log.len(), |first| before.len() + first),
                };
                prev = Seq(start as u64);
            }
        }
        self.page(read.request, read.group, read.channel, prev, read.ts)
            .await;
    }

    /// Served only for a hot channel; other tests rely on the refusal.
    pub(super) async fn messages(&mut self, read: ReadMessages) {
        if self.world.skip_reason.lock().unwrap().is_none() {
            return self.unavailable(read.request).await;
        }
        let wanted = |entry: &Entry| read.seqs.contains(&entry.seq);
        self.selection(read.request, &read.group, &read.channel, wanted)
            .await;
    }

    pub(super) async fn changes(&mut self, read: Changes) {
        let wanted =
            |entry: &Entry| (read.from.seq..=read.to).contains(&entry.seq) && entry.version > read.since;
        self.selection(read.request, &read.group, &read.channel, wanted)
            .await;
    }

    /// Responds with some messages of a channel.
    async fn selection(
        &mut self,
        request: RequestId,
        group: &GroupId,
        channel: &ChannelId,
        wanted: impl Fn(&Entry) -> bool,
    ) {
        let mut entries = self.world.log(group, channel);
        let head = Seq(entries.len() as u64);
        entries.retain(|entry| entry.kind == 1 && wanted(entry));
        let channel = self.world.number(group, channel);
        self.answer(Page {
            oldest: Seq(1),
            request,
            channel,
            epoch: EPOCH,
            prev: Seq(0),
            head,
            entries,
        })
        .await;
    }
}

/// Skips the backlog if the channel is hot, and returns the new cursor. An overloaded edge then stalls until the
/// next [`World::release`].
pub(super) async fn write_skip(
    world: &World,
    lane: &mut FrameWriter,
    channel: ChannelNumber,
    cursor: Seq,
) -> Option<Seq> {
    let (skipped, mut entries) = world.skip(channel, cursor)?;
    if skipped.reason == SkipReason::Overload {
        world.hold();
        entries.clear();
    }
    let prev = skipped.seq;
    let last = entries.last().map_or(prev, |entry| entry.seq);
    lane.write_one(Message::from(skipped).encode()).await.ok()?;
    if !entries.is_empty() {
        let newest = Deliver {
            oldest: Seq(1),
            channel,
            epoch: EPOCH,
            prev,
            entries,
        };
        lane.write_one(Message::from(newest).encode()).await.ok()?;
    }
    world.skips.send_modify(|skips| *skips += 1);
    Some(last)
}
