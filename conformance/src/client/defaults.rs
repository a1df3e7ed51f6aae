//! The lawful responses to frames that a case does not script. Every channel exists, and starts empty.
use std::collections::{BTreeMap, BTreeSet};

use super::peer::{BASE_TYPE_MAX, Peer, is_request};
use crate::prelude::*;

pub const USER: &str = "ann";
pub const USER_NUMBER: u64 = 5;
/// The group, name and number of the default channel.
pub const GROUP: &str = "town";
pub const CHANNEL: &str = "hall";
pub const NUMBER: u64 = 77;
/// Not 1, which a client must not assume (§5.1).
pub const EPOCH: u64 = 7;
pub const TOKEN_LIFETIME_MS: u64 = 3_600_000;
/// The timestamp before the first entry.
const FIRST_TS: u64 = 1_700_000_000_000 << 16;

/// A message of another user, with the text `m` and its seq.
pub fn entry(seq: u64) -> Value {
    table! { seq, ts: FIRST_TS + seq, kind: 1, sender: "bob", sender_number: USER_NUMBER + 1, client_message_id: seq, body: format!("m{seq}"), counted: seq }
}

/// The entries of the default channel after `prev`, up to `last`.
pub fn deliver(prev: u64, last: u64) -> Frame {
    frame!(Deliver {
        channel: NUMBER,
        epoch: EPOCH,
        prev,
        entries: Vec::from_iter((prev + 1..=last).map(entry))
    })
}

pub struct Log {
    pub number: u64,
    pub epoch: u64,
    pub head: u64,
    pub oldest: u64,
    pub entries: BTreeMap<u64, Value>,
    pub hidden: BTreeSet<u64>,
    pub page_entries_max: u64,
}

impl Log {
    /// Appends an [`entry`] for each seq up to `head`, without delivering it.
    pub fn grow(&mut self, head: u64) {
        (self.head + 1..=head).for_each(|seq| self.insert(entry(seq)));
    }

    pub fn insert(&mut self, entry: Value) {
        self.head = self.head.max(entry.u64("seq"));
        self.entries.insert(entry.u64("seq"), entry);
    }

    /// Starts another epoch, in which the log ends at `head`.
    pub fn rebuild(&mut self, epoch: u64, head: u64) {
        (self.epoch, self.head) = (epoch, head);
        self.entries.retain(|seq, _| *seq <= head);
    }

    fn frame(&self, name: &'static str) -> Frame {
        Frame::new(name)
            .with("channel", self.number)
            .with("epoch", self.epoch)
    }

    fn select(&self, wanted: impl Fn(u64) -> bool) -> Vec<&Value> {
        self.entries
            .range(self.oldest..)
            .filter(|(seq, _)| wanted(**seq))
            .map(|(_, entry)| entry)
            .collect()
    }

    fn subscribe(&self, request: &Frame) -> Vec<Frame> {
        let (start, seq) = match (request.u64("epoch"), request.u64("seq")) {
            (0, _) => ("Head", self.head),
            (epoch, _) if epoch != self.epoch => ("FullEpoch", self.head),
            (_, seq) if seq > self.head => ("FullAhead", self.head),
            (_, seq) if seq + 1 < self.oldest => ("FullRetention", self.oldest - 1),
            (_, seq) => ("Resumed", seq),
        };
        let mut frames = vec![frame!(Subscribed {
            group: request["group"],
            channel_name: request["channel"],
            channel: self.number,
            epoch: self.epoch,
            seq,
            head: self.head,
            start
        })];
        let mut prev = seq;
        for entries in self
            .select(|later| later > seq)
            .chunks(self.page_entries_max as usize)
        {
            frames.push(self.frame("Deliver").with("prev", prev).with("entries", entries));
            prev = entries[entries.len() - 1].u64("seq");
        }
        frames
    }

    fn page(&self, prev: u64, entries: &[&Value]) -> Frame {
        frame!(Page {
            channel: self.number,
            epoch: self.epoch,
            prev,
            head: self.head,
            oldest: self.oldest,
            entries
        })
    }

    fn read(&self, request: &Frame) -> Frame {
        let anchor = request.u64("anchor").max(request.u64("seq"));
        let limit = match request.u64("limit") {
            0 => spec::limit("PAGE_ENTRIES_DEFAULT"),
            limit => limit,
        };
        let limit = limit.min(self.page_entries_max) as usize;
        if request["direction"] == "Before" {
            let entries = self.select(|seq| anchor == 0 || seq < anchor);
            let entries = &entries[entries.len().saturating_sub(limit)..];
            return self.page(entries.first().map_or(0, |first| first.u64("seq") - 1), entries);
        }
        let entries = self.select(|seq| seq > anchor);
        self.page(
            anchor.max(self.oldest - 1).min(self.head),
            &entries[..entries.len().min(limit)],
        )
    }

    /// The messages of a requested range that have changed after its `since`.
    fn changed(&self, request: &Frame) -> Vec<&Value> {
        let mut entries = self.select(|seq| (request.u64("from")..=request.u64("to")).contains(&seq));
        entries.retain(|entry| entry["kind"] == 1 && entry.u64("version") > request.u64("since"));
        entries
    }

    fn changes(&self, request: &Frame) -> Frame {
        let mut entries = self.changed(request);
        entries.truncate(self.page_entries_max as usize);
        self.page(request.u64("from").saturating_sub(1), &entries)
    }

    fn versions(&self, request: &Frame) -> Frame {
        let mut blocks = BTreeMap::new();
        for message in self.changed(request) {
            let version = blocks
                .entry((message.u64("seq") - 1) / spec::limit("BLOCK_ENTRIES"))
                .or_insert(0);
            *version = message.u64("version").max(*version);
        }
        frame!(Versions {
            channel: self.number,
            epoch: self.epoch,
            head: self.head,
            oldest: self.oldest,
            through: request["to"],
            blocks: Vec::from_iter(blocks.keys()),
            versions: Vec::from_iter(blocks.values())
        })
    }

    fn append(&mut self, request: &Frame, peer: &Peer) -> Vec<Frame> {
        let key = table! { sender_number: USER_NUMBER, client_message_id: request["client_message_id"] };
        let stored = self
            .entries
            .iter()
            .find(|(_, entry)| entry.has(&key))
            .map(|(seq, _)| *seq);
        let seq = stored.unwrap_or(self.head + 1);
        let mut frames = vec![frame!(Ack {
            channel: self.number,
            epoch: self.epoch,
            seq,
            ts: FIRST_TS + seq,
            repeat: stored.is_some()
        })];
        if stored.is_none() {
            let mut entry = entry(seq).with("sender", USER).with("sender_number", USER_NUMBER);
            let copied = [
                "client_message_id",
                "body",
                "qualities",
                "keys",
                "values",
                "kind",
                "target",
            ];
            for field in copied.into_iter().filter(|field| !request.get(field).is_null()) {
                entry.set(field, request.get(field));
            }
            if peer.subscriptions.contains_key(&self.number) {
                frames.push(
                    self.frame("Deliver")
                        .with("prev", self.head)
                        .with("entries", [&entry]),
                );
            }
            self.insert(entry);
        }
        frames
    }

    fn respond(&mut self, request: &Frame, peer: &Peer) -> Vec<Frame> {
        vec![match request.name {
            "Subscribe" => return self.subscribe(request),
            "Send" | "Change" => return self.append(request, peer),
            "Sync" | "History" => self.read(request),
            "ReadMessages" => self.page(
                0,
                &self.select(|seq| request.list("seqs").contains(&Value::Int(seq))),
            ),
            "Changes" => self.changes(request),
            "ReadVersions" => self.versions(request),
            "Hide" => {
                self.hidden.extend(request.list("seqs").iter().map(Value::as_u64));
                frame!(Done)
            }
            "ReadHidden" => {
                let seqs = self.hidden.iter().filter(|seq| **seq > request.u64("after"));
                self.frame("Hidden").with("seqs", Vec::from_iter(seqs))
            }
            "ReadOwnReactions" => frame!(OwnReactions {
                through: request.list("seqs").last()
            }),
            "QuerySend" => Frame::error_for(0, "unavailable"),
            "MarkRead" => frame!(ReadUpTo {
                epoch: request["epoch"],
                seq: request["seq"],
                generation: request.u64("back")
            }),
            _ => empty_response(request),
        }]
    }
}

/// The state behind the responses, which a case may change at any time.
pub struct Defaults {
    pub welcome: Frame,
    /// `None` plays an edge that is older than `Capabilities`.
    pub capabilities: Option<Vec<u64>>,
    /// How far the edge's clock is behind this machine's.
    pub clock_lag_ms: u64,
    logs: BTreeMap<(String, String), Log>,
}

impl Defaults {
    pub fn new() -> Self {
        let negotiated = spec::frame_types()
            .iter()
            .filter(|known| known.sender == "client" && known.kind > BASE_TYPE_MAX);
        let mut welcome = frame!(Welcome {
            session: 1,
            user: USER,
            user_number: USER_NUMBER,
            token_expires_ms: now_ms() + TOKEN_LIFETIME_MS
        });
        for limit in [
            "idempotency_window_ms",
            "ping_interval_ms",
            "body_bytes_max",
            "requests_in_flight_max",
            "subscriptions_max",
        ] {
            welcome.set(limit, spec::limit(&limit.to_uppercase()));
        }
        let mut defaults = Self {
            welcome,
            capabilities: Some(negotiated.map(|known| known.kind.into()).collect()),
            clock_lag_ms: 0,
            logs: BTreeMap::new(),
        };
        defaults.log(GROUP, CHANNEL);
        defaults
    }

    pub fn log(&mut self, group: &str, channel: &str) -> &mut Log {
        let number = NUMBER + self.logs.len() as u64;
        self.logs
            .entry((group.to_owned(), channel.to_owned()))
            .or_insert_with(|| Log {
                number,
                epoch: EPOCH,
                head: 0,
                oldest: 1,
                entries: BTreeMap::new(),
                hidden: BTreeSet::new(),
                page_entries_max: spec::limit("PAGE_ENTRIES_MAX"),
            })
    }

    /// The frames that `request` causes, without its id.
    pub(super) fn respond(&mut self, request: &Frame, peer: &mut Peer) -> Vec<Frame> {
        let time_ms = now_ms() - self.clock_lag_ms;
        vec![match request.name {
            "Hello" => frame!(HelloOk {
                version: 1,
                edge: "throng-conformance",
                server_time_ms: time_ms
            }),
            "Authenticate" => {
                let listed = self.capabilities.iter().filter(|_| request.bool("capabilities"));
                let welcome = self.welcome.clone().with("server_time_ms", time_ms);
                return listed
                    .map(|requests| frame!(Capabilities { requests }))
                    .chain([welcome])
                    .collect();
            }
            "Ping" => frame!(Pong {
                nonce: request["nonce"],
                time_ms
            }),
            _ if !is_request(request) => return Vec::new(),
            "Unsubscribe" => match peer.subscriptions.remove(&request.u64("channel")) {
                Some(_) => frame!(Done),
                None => Frame::error_for(0, "not_subscribed"),
            },
            "ReadList" => frame!(List {
                version: "empty",
                now_s: time_ms / 1_000
            }),
            "ReadInbox" => frame!(Inbox { cursor: "empty" }),
            _ if request.str("channel").is_empty() => empty_response(request),
            _ => {
                return self
                    .log(request.str("group"), request.str("channel"))
                    .respond(request, peer);
            }
        }]
    }
}

fn empty_response(request: &Frame) -> Frame {
    Frame::new(spec::frame_type(request.name).map_or("Done", |known| known.response))
}
