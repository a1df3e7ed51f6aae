//! Row requests, named list notifications and list versions, frame by frame, for a user in 1,000 groups.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use throng_client::{Class, Client, Code, DeviceId, ReadUpTo};
use throng_cluster::sdk::reach;
use throng_protocol::cluster::{ChannelPrefsChange, ListVersion};
use throng_protocol::frame::{self, Frame};
use throng_protocol::limits::{LIST_GROUPS_MAX, LIST_NAMED_MAX};
use throng_protocol::message::{
    Authenticate, ChannelName, Hello, KeepChannel, List, ListChanged, MarkAllRead, MarkRead, Message,
    ReadList, UNSENT,
};
use throng_transport::{ClientEndpoint, FrameReader, FrameWriter, Link};
use tokio::time::{Instant, timeout};

use crate::support::{Cluster, Room, TempCluster, channel, group, position, read_at};

/// How long a frame may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

fn name(of_group: &str, of_channel: &str) -> ChannelName {
    (group(of_group), channel(of_channel))
}

fn general(version: &Bytes) -> ReadList {
    ReadList {
        request: UNSENT,
        version: version.clone(),
        live: false,
        titles: true,
        levels: true,
        personal: false,
        only: Vec::new(),
        partial: false,
        inbox: false,
    }
}

fn rows(only: Vec<ChannelName>) -> ReadList {
    ReadList {
        only,
        ..general(&Bytes::new())
    }
}

/// A connection without the SDK, which counts the bytes of its frames.
struct Device {
    reader: FrameReader,
    writer: FrameWriter,
    requests: u64,
    /// Without `ListNews`.
    bytes: usize,
    news_bytes: usize,
    /// The `ListRead`s and `ListChanged`s so far.
    notices: Vec<Message>,
    _link: (Arc<dyn Link>, ClientEndpoint),
}

impl Device {
    async fn connect(cluster: &Cluster, user: &str, edge: usize) -> Self {
        let (edges, trust) = reach(&cluster.dir).expect("a cluster");
        let endpoint = ClientEndpoint::new(&trust).expect("an endpoint");
        let address = edges[edge].parse().expect("an address");
        let link = endpoint.connect(address, "localhost").await.expect("connected");
        let (send, recv) = link.open_bi().await.expect("a stream");
        let mut this = Self {
            reader: FrameReader::new(recv),
            writer: FrameWriter::new(send),
            requests: 0,
            bytes: 0,
            news_bytes: 0,
            notices: Vec::new(),
            _link: (link, endpoint),
        };
        let hello = Hello {
            versions: vec![1],
            client: "test".to_owned(),
        };
        assert!(matches!(this.ask(|_| hello).await, Message::HelloOk(_)));
        let authenticate = Authenticate {
            token: cluster.token(user),
            device: DeviceId::new("raw").expect("valid"),
            opens: Vec::new(),
            capabilities: false,
        };
        assert!(matches!(this.ask(|_| authenticate).await, Message::Welcome(_)));
        this
    }

    /// Receives a frame, and returns it if it is a response.
    async fn receive(&mut self) -> Option<Message> {
        let frame = timeout(PATIENCE, self.reader.next()).await.expect("in time");
        let frame: Frame = frame.expect("readable").expect("an open stream");
        let message = Message::decode(&frame).expect("valid").expect("known");
        if let Message::ListNews(_) = message {
            self.news_bytes += frame::HEADER_BYTES_MAX + frame.payload.len();
        }
        if matches!(message, Message::Service(_) | Message::ListNews(_)) {
            return None;
        }
        self.bytes += frame::HEADER_BYTES_MAX + frame.payload.len();
        if matches!(message, Message::ListRead(_) | Message::ListChanged(_)) {
            self.notices.push(message);
            return None;
        }
        Some(message)
    }

    async fn ask<M: Into<Message>>(&mut self, request: impl FnOnce(u64) -> M) -> Message {
        self.requests += 1;
        let frame = request(self.requests).into().encode();
        self.bytes += frame.len();
        self.writer.write_one(frame).await.expect("written");
        loop {
            if let Some(response) = self.receive().await {
                return response;
            }
        }
    }

    /// Repeats a request that has timed out, as a client must. Only the last attempt counts.
    async fn list(&mut self, read: ReadList) -> List {
        let (bytes, deadline) = (self.bytes, Instant::now() + PATIENCE);
        loop {
            let read = read.clone();
            match self.ask(|request| ReadList { request, ..read }).await {
                Message::List(list) => return list,
                Message::Error(error) if error.class == Class::Retryable && Instant::now() < deadline => {
                    self.bytes = bytes;
                }
                other => panic!("{other:?}"),
            }
        }
    }

    async fn follow(&mut self, personal: bool) {
        let read = ReadList {
            live: true,
            personal,
            ..general(&Bytes::new())
        };
        self.list(read).await;
    }

    fn has_read(&self, read: ReadUpTo, stored: bool) -> bool {
        let mut notices = self.notices.iter();
        notices
            .any(|notice| matches!(notice, Message::ListRead(it) if (it.read, it.stored) == (read, stored)))
    }

    /// Waits for a `ListRead` and a later `ListChanged`, and takes all notices up to it.
    async fn until_changed(&mut self, read: ReadUpTo, stored: bool) -> Vec<Message> {
        while !self.has_read(read, stored) || !matches!(self.notices.last(), Some(Message::ListChanged(_))) {
            assert_eq!(self.receive().await, None);
        }
        std::mem::take(&mut self.notices)
    }

    /// Reports a read position and saves a draft. Returns the bytes of the report, with its `ListRead`s.
    async fn read_and_draft(&mut self, (group, channel): &ChannelName, read: ReadUpTo) -> usize {
        self.bytes = 0;
        let mark = |request| MarkRead {
            request,
            group: group.clone(),
            channel: channel.clone(),
            read,
            back: false,
        };
        assert!(matches!(self.ask(mark).await, Message::ReadUpTo(_)));
        while !self.has_read(read, true) {
            assert_eq!(self.receive().await, None);
        }
        let bytes = std::mem::take(&mut self.bytes);
        let draft = |request| KeepChannel {
            request,
            group: group.clone(),
            channel: channel.clone(),
            change: ChannelPrefsChange::Draft(Bytes::from_static(b"draft")),
        };
        assert!(matches!(self.ask(draft).await, Message::Done(_)));
        bytes
    }
}

/// Whether notices are a read position, before and after it is stored, and a `ListChanged` that names one channel.
fn are_personal(notices: &[Message], hall: &ChannelName, read: ReadUpTo) -> bool {
    let [
        Message::ListRead(first),
        Message::ListRead(second),
        Message::ListChanged(changed),
    ] = notices
    else {
        return false;
    };
    [(first.read, first.stored), (second.read, second.stored)] == [(read, false), (read, true)]
        && changed.channels == std::slice::from_ref(hall)
}

async fn a_read_mark_and_a_draft_cost_under_500_bytes(cluster: &Cluster, ann: &Client, hall: &ChannelName) {
    let mut phone = Device::connect(cluster, "ann", 0).await;
    let mut laptop = Device::connect(cluster, "ann", 1).await;
    let mut released = Device::connect(cluster, "ann", 0).await;
    tokio::join!(phone.follow(true), laptop.follow(true), released.follow(false));
    // An edge's first poll and its first presence lane each cause a general `ListChanged`, which absorbs a named one.
    for _ in 0..10 {
        let ack = ann.send(&hall.0, &hall.1, "hello").await.expect("stored");
        let read = read_at(position(&ack));
        let read_bytes = phone.read_and_draft(hall, read).await;
        let notices = [
            phone.until_changed(read, true).await,
            laptop.until_changed(read, true).await,
        ];
        for notice in released.until_changed(read, false).await {
            match notice {
                Message::ListRead(read) => assert!(!read.stored),
                changed => assert_eq!(changed, Message::ListChanged(ListChanged::default())),
            }
        }
        if notices.iter().all(|notices| are_personal(notices, hall, read)) {
            let list = phone.list(rows(vec![hall.clone()])).await;
            let row = &list.groups[0].rows[0];
            assert!(row.draft && row.read == read, "{row:?}");
            assert!(
                read_bytes < 500 && phone.bytes < 500,
                "{read_bytes} {}",
                phone.bytes
            );
            return;
        }
    }
    panic!("every round caused a general list request");
}

async fn a_row_request_omits_closed_and_missing_channels_alike(cluster: &Cluster, hall: &ChannelName) {
    let mut bob = Device::connect(cluster, "bob", 0).await;
    let absent = [
        ("town", "staff"),
        ("town", "none"),
        ("g1", "hall"),
        ("none", "hall"),
    ];
    let absent = absent.map(|(group, channel)| name(group, channel));
    for name in &absent {
        let list = bob.list(rows(vec![name.clone()])).await;
        let expected = List {
            request: list.request,
            version: Bytes::new(),
            now_s: list.now_s,
            others: false,
            all: Vec::new(),
            groups: Vec::new(),
            more: false,
            truncated: false,
            partial: false,
            removed: Vec::new(),
            reset: false,
        };
        assert_eq!(list, expected, "{name:?}");
    }
    let mut named = absent.to_vec();
    named.resize(LIST_NAMED_MAX, hall.clone());
    let mut list = bob.list(rows(named.clone())).await;
    let mut fresh = bob.list(general(&Bytes::new())).await;
    fresh.groups[0].rows.retain(|row| row.channel == hall.1);
    assert!(!std::mem::replace(&mut list.groups[0].whole, true));
    assert_eq!(list.groups, fresh.groups);

    named.push(hall.clone());
    let code = |response| match response {
        Message::Error(error) => error.code,
        other => panic!("{other:?}"),
    };
    let response = bob
        .ask(|request| ReadList {
            request,
            ..rows(named)
        })
        .await;
    assert_eq!(code(response), Code::InvalidField.number());
}

async fn a_version_is_small_and_belongs_to_its_user(ann: &Client, bob: &Client) {
    let whole = ann.call(general(&Bytes::new())).await.expect("listed");
    assert_eq!((whole.groups.len(), whole.truncated), (LIST_GROUPS_MAX, false));
    assert!(whole.version.len() < 500, "{}", whole.version.len());
    let same = ann.call(general(&whole.version)).await.expect("listed");
    assert!(same.groups.is_empty() && !same.others, "{same:?}");

    // Older releases write an entry for each group, and no owner.
    let bobs = bob.call(general(&Bytes::new())).await.expect("listed");
    let mut unbound = ListVersion::decode(&bobs.version).expect("a version");
    unbound.groups = unbound.groups.pop_last().into_iter().collect();
    let unbound = Bytes::from(unbound.encode());
    for version in [&whole.version, &unbound] {
        let list = bob.call(general(version)).await.expect("listed");
        assert!(list.others);
        assert_eq!(list.groups, bobs.groups);
    }
    let mark = |version| MarkAllRead {
        request: UNSENT,
        version,
        news: Vec::new(),
    };
    let refused = bob.call(mark(whole.version)).await.expect_err("refused");
    assert_eq!(refused.code, Some(Code::InvalidField));
    bob.call(mark(unbound)).await.expect("accepted");
}

async fn a_list_above_the_group_limit_is_truncated(ann: &Client) {
    let last = group("zoo");
    ann.create_group(&last).await.expect("created");
    let whole = ann.call(general(&Bytes::new())).await.expect("listed");
    let later = ann.call(general(&whole.version)).await.expect("listed");
    assert!(whole.truncated && later.truncated && later.groups.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn list_requests_stay_small_for_a_user_in_a_thousand_groups() {
    let cluster = &TempCluster::up(2);

    // Ann is online at both edges long before her notifications are tested.
    let [ann, _] = &cluster.devices("ann").await;
    let bob = &cluster.connect("bob", 1).await;
    let hall = name("town", "hall");
    let groups = (1..LIST_GROUPS_MAX).map(|number| group(&format!("g{number}")));
    let create = |group| async move { ann.create_group(&group).await.expect("created") };
    stream::iter(groups.chain([hall.0.clone()]))
        .for_each_concurrent(32, create)
        .await;
    bob.join(&hall.0).await.expect("joined");
    for (group, channel) in [
        name("town", "hall"),
        name("town", "yard"),
        name("town", "staff"),
        name("g1", "hall"),
    ] {
        ann.create_channel(&group, &channel).await.expect("created");
        ann.send(&group, &channel, "first").await.expect("stored");
    }
    let private = serde_json::json!({"private": true});
    cluster.done("PUT", "groups/town/channels/staff/access", private);

    a_version_is_small_and_belongs_to_its_user(ann, bob).await;
    a_row_request_omits_closed_and_missing_channels_alike(cluster, &hall).await;
    a_read_mark_and_a_draft_cost_under_500_bytes(cluster, ann, &hall).await;
    a_list_above_the_group_limit_is_truncated(ann).await;
}

/// Goes live at the second edge and follows for five polls. Returns the last version and the bytes in both directions.
async fn go_live(cluster: &Cluster, read: ReadList) -> (Bytes, usize) {
    let mut device = Device::connect(cluster, "ann", 1).await;
    device.bytes = 0;
    let mut version = device.list(read.clone()).await.version;
    while timeout(Duration::from_secs(5), device.receive()).await.is_ok() {
        if !std::mem::take(&mut device.notices).is_empty() {
            let again = ReadList {
                version,
                ..read.clone()
            };
            version = device.list(again).await.version;
        }
    }
    (version, device.bytes + device.news_bytes)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_edge_replays_no_updates_of_a_thousand_unchanged_chats() {
    let cluster = &TempCluster::up(2);
    let ann = &cluster.connect("ann", 0).await;
    let create = |number| async move {
        let hall = Room::create(&format!("g{number}"), ann, &[]).await;
        hall.send(ann, "first").await;
    };
    stream::iter(0..LIST_GROUPS_MAX)
        .for_each_concurrent(32, create)
        .await;
    let mut version = ann.call(general(&Bytes::new())).await.expect("listed").version;
    // The scenario: nothing changes for a while, and the second edge has no client.
    tokio::time::sleep(Duration::from_secs(20)).await;
    for step in ["going live", "reconnecting"] {
        let read = ReadList {
            live: true,
            ..general(&version)
        };
        let (next, bytes) = go_live(cluster, read).await;
        println!("{step}: {bytes} bytes");
        assert!(bytes < 2_000, "{step}: {bytes} bytes");
        version = next;
    }
}
