//! The readers: sessions of the Rust SDK with an inbox stream, a live list or both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use throng_client::{
    ChannelList, ChannelNumber, Class, Client as Sdk, Entry, Epoch, From, InboxCursor, InboxEvent,
    InboxStart, Position, Seq,
};
use tokio::sync::watch;

use super::model::{Channel, LOBBY, OWNER};
use super::{RETRY_PAUSE, World, wait};
use crate::carrier::Role;
use crate::history::User;
use crate::host::spawn;
use crate::net::Us;
use crate::scenario::kit::{ANY_EDGE, Env, home_edge};
use crate::scenario::lists::list_tracer;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// An inbox and a live list on one edge. The owner's device also subscribes to [`LOBBY`].
    Steady,
    /// An inbox that stops at any moment, and returns in a new client with only its last cursor.
    Roaming,
    /// A new device at the end of the run, which reads the list, and the inbox from its beginning.
    Late,
    ListOnly,
}

#[derive(Debug)]
pub(super) struct Device {
    pub name: String,
    pub user: User,
    pub style: Style,
    pub present: watch::Sender<bool>,
    pub stream: Mutex<Stream>,
    pub list: Mutex<ChannelList>,
}

/// The events of an inbox, as an app keeps them that commits its work with each cursor.
#[derive(Debug, Default)]
pub(super) struct Stream {
    pub cursor: Option<InboxCursor>,
    /// The committed events.
    pub logs: BTreeMap<(Channel, Epoch), Log>,
    /// The events since the cursor: entries, and `None` for `Ended`.
    pub uncommitted: Vec<(Channel, Epoch, Option<Seq>)>,
    /// All entries, committed or not.
    pub receipts: Vec<Receipt>,
    /// The ranges that `Gone` has reported.
    pub gone: Vec<(Channel, Position, Position)>,
    pub returns: usize,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    pub seqs: BTreeSet<Seq>,
    /// Successive entries that are not adjacent in the log, without an `Ended` between them.
    pub jumps: Vec<(Seq, Seq)>,
    pub has_ended: bool,
}

#[derive(Debug)]
pub(super) struct Receipt {
    pub at: Us,
    pub channel: Channel,
    pub number: ChannelNumber,
    pub position: Position,
    pub entry: Entry,
}

/// Tries until it is connected, to the given edge or to any.
pub(super) async fn connect(env: &Env, user: User, name: String, edge: Option<u8>) -> Sdk {
    loop {
        let mut edges = edge.map_or(ANY_EDGE.to_vec(), |edge| vec![edge]);
        edges.shuffle(&mut env.random(&name));
        let tap = list_tracer(env.net.clone(), name.clone());
        match env.connect_tapped(user, &name, &edges, Role::Client, tap).await {
            Ok(sdk) => return sdk,
            Err(error) => tracing::debug!("{} us: {name} cannot connect: {error}", env.now()),
        }
        wait(RETRY_PAUSE).await;
    }
}

impl Stream {
    pub fn has(&self, channel: Channel, position: Position) -> bool {
        self.logs
            .get(&(channel, position.epoch))
            .is_some_and(|log| log.seqs.contains(&position.seq))
    }
}

impl Device {
    pub fn new(user: User, style: Style) -> Arc<Self> {
        Arc::new(Self {
            name: format!("{user}-{style:?}"),
            user,
            style,
            present: watch::Sender::new(style != Style::Late),
            stream: Mutex::default(),
            list: Mutex::default(),
        })
    }

    pub fn is_present(&self) -> bool {
        *self.present.borrow()
    }

    /// Reads until the run ends.
    pub async fn run(self: Arc<Self>, world: Arc<World>) {
        loop {
            if let Err(error) = self.visit(&world).await {
                world.check("no stream fails", false, || format!("{}: {error:#}", self.name));
                return;
            }
        }
    }

    /// The lifetime of one client.
    async fn visit(&self, world: &World) -> Result<()> {
        let mut present = self.present.subscribe();
        present.wait_for(|present| *present).await?;
        let edge = (self.style == Style::Steady).then_some(home_edge(self.user));
        let sdk = connect(world, self.user, self.name.clone(), edge).await;
        tracing::debug!("{} us: {} has connected", world.now(), self.name);
        tokio::select! {
            _ = present.changed() => {}
            ended = self.follow_inbox(world, &sdk), if self.style != Style::ListOnly => ended?,
            ended = self.follow_list(&sdk), if self.style != Style::Roaming => ended?,
            ended = follow_lobby(world, &sdk), if self.user == OWNER => ended?,
        }
        tracing::debug!("{} us: {} goes away", world.now(), self.name);
        spawn(async move { sdk.close().await });
        let mut stream = self.stream.lock();
        stream.uncommitted.clear();
        stream.returns += 1;
        Ok(())
    }

    async fn follow_inbox(&self, world: &World, sdk: &Sdk) -> Result<()> {
        let first = if self.style == Style::Late {
            InboxStart::Beginning
        } else {
            InboxStart::Now
        };
        let start = self.stream.lock().cursor.clone().map_or(first, InboxStart::After);
        let mut inbox = loop {
            match sdk.inbox(start.clone()).await {
                Err(error) if error.class != Class::Fatal => wait(RETRY_PAUSE).await,
                opened => break opened?,
            }
        };
        loop {
            self.record(world, inbox.next().await?)?;
            // A slow consumer: channels change during its passes, and it is stopped between two cursors.
            if self.style == Style::Roaming {
                wait(1).await;
            }
        }
    }

    fn record(&self, world: &World, event: InboxEvent) -> Result<()> {
        let (at, stream) = (world.now(), &mut *self.stream.lock());
        let named =
            |group: &_, channel: &_| world.channel_named(group, channel).context("an unknown channel");
        match event {
            InboxEvent::Entry {
                group,
                channel,
                number,
                epoch,
                entry,
                ..
            } => {
                let channel = named(&group, &channel)?;
                let position = Position {
                    epoch,
                    seq: entry.seq,
                };
                tracing::trace!("{at} us: {} receives {channel:?} {position:?}", self.name);
                stream.uncommitted.push((channel, epoch, Some(entry.seq)));
                stream.receipts.push(Receipt {
                    at,
                    channel,
                    number,
                    position,
                    entry,
                });
            }
            InboxEvent::Ended {
                group,
                channel,
                position,
                ..
            } => {
                let channel = named(&group, &channel)?;
                tracing::trace!("{at} us: {} ends {channel:?} {position:?}", self.name);
                stream.uncommitted.push((channel, position.epoch, None));
            }
            InboxEvent::Cursor(cursor) => {
                tracing::trace!("{at} us: {} commits {cursor}", self.name);
                self.commit(world, stream, cursor);
            }
            InboxEvent::Gone {
                group,
                channel,
                from,
                to,
                ..
            } => {
                stream.gone.push((named(&group, &channel)?, from, to));
            }
            other => bail!("an unknown event: {other:?}"),
        }
        Ok(())
    }

    fn commit(&self, world: &World, stream: &mut Stream, cursor: InboxCursor) {
        stream.cursor = Some(cursor);
        for (channel, epoch, seq) in stream.uncommitted.drain(..) {
            let log = stream.logs.entry((channel, epoch)).or_default();
            let last = log.seqs.last().copied();
            let seen = || format!("{} gets {seq:?} after {last:?} in {channel:?}", self.name);
            world.check(
                "entries arrive once and in order",
                seq.is_none() || seq > last,
                seen,
            );
            log.jumps.extend(
                last.zip(seq)
                    .filter(|(last, seq)| !log.has_ended && last.next() < *seq),
            );
            log.seqs.extend(seq);
            log.has_ended = seq.is_none();
        }
    }

    async fn follow_list(&self, sdk: &Sdk) -> Result<()> {
        let mut list = ChannelList::default();
        loop {
            let changed = sdk.list_changed(&mut list).await;
            self.list.lock().clone_from(&list);
            match changed {
                Err(error) if error.class == Class::Fatal => return Err(error.into()),
                Err(_) => wait(RETRY_PAUSE).await,
                Ok(_) => {}
            }
        }
    }
}

async fn follow_lobby(world: &World, sdk: &Sdk) -> Result<()> {
    let mut entries = sdk
        .subscribe(&world.group_id(LOBBY.0), &LOBBY.1.id(), From::Head)
        .await?;
    while let Some(delivery) = entries.recv().await {
        let before = std::mem::replace(&mut *world.subscribed.lock(), delivery.seq);
        let seen = || format!("{} follows {before}", delivery.seq);
        world.check(
            "a subscription beside the inbox gets each entry once",
            delivery.seq == before.next(),
            seen,
        );
    }
    bail!("the subscription ends with {:?}", entries.ended())
}

impl World {
    /// The devices whose inbox is open.
    pub(super) fn inboxes(&self) -> impl Iterator<Item = &Arc<Device>> {
        self.devices
            .iter()
            .filter(|device| device.is_present() && device.style != Style::ListOnly)
    }

    pub(super) fn set_present(&self, style: Style, is_present: bool) {
        for device in &self.devices {
            if device.style == style && device.is_present() != is_present {
                device.present.send_replace(is_present);
            }
        }
    }
}
