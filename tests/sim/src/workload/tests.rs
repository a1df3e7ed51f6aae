use std::collections::BTreeMap;

use throng_protocol::ids::{Epoch, Position, Seq, Ts};

use super::*;
use crate::changes::Shown;
use crate::history::{Channel, History, Seen, Start};

/// Runs a workload against an ideal server that responds immediately.
struct Perfect {
    workload: Workload,
    history: History,
    logs: BTreeMap<Channel, Vec<Seen>>,
    open: BTreeMap<Sub, (Client, Channel, Seq)>,
}

impl Perfect {
    fn new(seed: u64) -> Self {
        Self {
            workload: Workload::new(seed),
            history: History::default(),
            logs: BTreeMap::new(),
            open: BTreeMap::new(),
        }
    }

    fn event(&mut self, at_us: u64, host: Host, what: What) {
        self.history.push(at_us, host, what);
        let event = self.history.events().last().cloned().expect("just pushed");
        self.workload.observe(&event);
    }

    fn answer(&mut self, at_us: u64, client: Client, ask: Ask) -> Answer {
        match ask {
            Ask::Change { channel, key, change } => {
                let hash = change.identity();
                self.answer(at_us, client, Ask::Send { channel, key, hash })
            }
            Ask::Send { channel, key, hash } => {
                let sender = client.user();
                let log = self.logs.entry(channel).or_default();
                if let Some(known) = log.iter().find(|seen| (seen.sender, seen.key) == (sender, key)) {
                    let (epoch, seq, ts) = (Epoch(1), known.seq, known.ts);
                    return if known.hash == hash {
                        Answer::Acked {
                            epoch,
                            seq,
                            ts,
                            repeat: true,
                        }
                    } else {
                        Answer::Refused {
                            code: 401,
                            unknown: false,
                        }
                    };
                }
                let (seq, ts) = (Seq(log.len() as u64 + 1), Ts::from_millis(at_us));
                log.push(Seen {
                    seq,
                    ts,
                    sender,
                    key,
                    hash,
                });
                Answer::Acked {
                    epoch: Epoch(1),
                    seq,
                    ts,
                    repeat: false,
                }
            }
            Ask::Kick { .. }
            | Ask::Mute { .. }
            | Ask::Assign { .. }
            | Ask::Permit { .. }
            | Ask::Place { .. }
            | Ask::Enlist { .. } => Answer::Fenced {
                version: 1,
                pending: Vec::new(),
                more: 0,
            },
            Ask::Join { .. } | Ask::Leave { .. } | Ask::Hide { .. } | Ask::Signal { .. } => Answer::Done,
            Ask::Subscribe { sub, channel, .. } => {
                let (epoch, seq) = (Epoch(1), Seq(0));
                self.open.insert(sub, (client, channel, seq));
                Answer::Subscribed {
                    start: Start::Resumed,
                    at: Position { epoch, seq },
                    head: seq,
                }
            }
            Ask::Mentions { .. } => Answer::Mentioned {
                found: Vec::new(),
                more: false,
            },
            Ask::Page { .. } | Ask::Original { .. } | Ask::Read { .. } => Answer::Refused {
                code: 500,
                unknown: false,
            },
            reading => of_reading(reading),
        }
    }

    fn step(&mut self, at_us: u64, client: Client) {
        loop {
            match self.workload.next(client, at_us) {
                Step::Wait(until_us) => {
                    assert!(until_us > at_us, "a wait in the past would spin forever");
                    return;
                }
                Step::Ask(op, ask) => {
                    self.event(at_us, Host::Client(client), What::Asked(op, ask));
                    let answer = self.answer(at_us, client, ask);
                    self.event(at_us, Host::Client(client), What::Answered(op, answer));
                }
                Step::Drop(sub) => self.end(at_us, client, sub),
                Step::Restart => {
                    let subs: Vec<Sub> = self.open.keys().copied().collect();
                    for sub in subs
                        .into_iter()
                        .filter(|sub| self.open[sub].0 == client)
                        .collect::<Vec<_>>()
                    {
                        self.end(at_us, client, sub);
                    }
                }
                Step::DropConnection | Step::Freeze { .. } => {}
            }
        }
    }

    fn end(&mut self, at_us: u64, client: Client, sub: Sub) {
        self.open.remove(&sub);
        self.event(at_us, Host::Client(client), What::Dropped { sub });
    }

    fn deliver(&mut self, at_us: u64) {
        for (sub, (client, channel, at)) in self.open.clone() {
            let log = self.logs.get(&channel).cloned().unwrap_or_default();
            for entry in log.into_iter().skip(usize::try_from(at.0).expect("short")) {
                let (epoch, prev) = (Epoch(1), Seq(entry.seq.0 - 1));
                let what = What::Delivered {
                    sub,
                    epoch,
                    prev,
                    entry,
                    shown: Shown {
                        kind: 1,
                        ..Shown::default()
                    },
                    edge: 1,
                    connection: 1,
                };
                self.event(at_us, Host::Client(client), what);
                self.open.insert(sub, (client, channel, entry.seq));
            }
        }
    }

    fn run(&mut self, from_ms: u64, to_ms: u64) {
        for ms in from_ms..to_ms {
            for client in world::clients() {
                self.step(ms * 1_000, client);
            }
            self.deliver(ms * 1_000);
        }
    }
}

fn asks(history: &History, wanted: fn(&Ask) -> bool) -> usize {
    let asks = history
        .events()
        .iter()
        .filter(|event| matches!(&event.what, What::Asked(_, ask) if wanted(ask)));
    asks.count()
}

/// The answer to a request about hidden messages, read positions or lists.
fn of_reading(ask: Ask) -> Answer {
    match ask {
        Ask::MarkRead { upto, .. } | Ask::MarkUnread { upto, .. } => Answer::ReadUpTo(upto),
        Ask::Unread { .. } | Ask::Listed { .. } | Ask::Live { .. } => Answer::Unread {
            read: Seq(0),
            head: Seq(0),
            count: 0,
        },
        _ => Answer::Hidden(Vec::new()),
    }
}

#[test]
fn the_seed_determines_the_workload() {
    let trace = |seed| {
        let mut run = Perfect::new(seed);
        run.run(0, 2_000);
        run.history.trace_hash()
    };
    assert_eq!(trace(1), trace(1));
    assert_ne!(trace(1), trace(2));
}

#[test]
fn twelve_seconds_generate_enough_of_the_main_operations() {
    let (mut sends, mut kicks, mut mutes, mut pages, mut subscribes) = (0, 0, 0, 0, 0);
    for seed in 0..8 {
        let mut run = Perfect::new(seed);
        run.run(0, 12_000);
        sends += asks(&run.history, |ask| matches!(ask, Ask::Send { .. }));
        kicks += asks(&run.history, |ask| matches!(ask, Ask::Kick { .. }));
        mutes += asks(&run.history, |ask| matches!(ask, Ask::Mute { .. }));
        pages += asks(&run.history, |ask| matches!(ask, Ask::Page { .. }));
        subscribes += asks(&run.history, |ask| matches!(ask, Ask::Subscribe { .. }));
    }
    assert!(sends > 8 * 250 && sends < 8 * 700, "{sends} sends");
    assert!(kicks >= 8 * 2 && mutes >= 8, "{kicks} kicks, {mutes} mutes");
    assert!(
        pages > 8 * 20 && subscribes > 8 * 20,
        "{pages} pages, {subscribes} subscribes"
    );
}

#[test]
fn all_clients_settle_after_the_faults() {
    for seed in 0..4 {
        let mut run = Perfect::new(seed);
        run.run(0, 14_000);
        assert!(run.workload.settled().is_err());
        run.event(14_000_000, Host::World, What::Phase(Phase::Liveness));
        run.run(14_000, 24_000);
        assert_eq!(run.workload.settled(), Ok(()));
    }
}

#[test]
fn the_final_queries_for_mentions_wait_until_all_mentions_are_due() {
    // Returns the times of the last send and of the first final query for mentions.
    let times_us = |elected_ms: u64| {
        let mut run = Perfect::new(1);
        run.run(0, 2_000);
        run.event(2_000_000, Host::World, What::Phase(Phase::Liveness));
        run.run(2_000, elected_ms);
        let (shard, term, node) = (throng_protocol::ids::ShardId(201), 2, 1);
        let elected = What::LeaderChanged { shard, term, node };
        run.event(elected_ms * 1_000, Host::Core(1), elected);
        run.run(elected_ms, 30_000);
        let times = |wanted: fn(&Ask) -> bool| {
            let events = run.history.events().iter();
            let asked = events.filter(move |event| matches!(&event.what, What::Asked(_, ask) if wanted(ask)));
            asked.map(|event| event.at_us)
        };
        let sends = times(|ask| matches!(ask, Ask::Send { .. }));
        let queries = times(|ask| matches!(ask, Ask::Mentions { whole: true, .. }));
        (sends.max().unwrap(), queries.min().unwrap())
    };
    let (sent_us, queried_us) = times_us(2_000);
    assert!(queried_us >= sent_us + EDGE_LAG_US, "{sent_us} {queried_us}");
    let elected_ms = queried_us / 1_000 - 100;
    assert!(times_us(elected_ms).1 >= elected_ms * 1_000 + RESENT_US);
}

#[test]
fn a_send_that_timed_out_is_retried_with_the_same_key() {
    let mut workload = Workload::new(3);
    let client = Client(0);
    let mut history = History::default();
    let mut show = |workload: &mut Workload, at_us, what| {
        history.push(at_us, Host::Client(client), what);
        workload.observe(history.events().last().expect("just pushed"));
    };
    let mut now_us = 0;
    let (op, ask) = loop {
        match workload.next(client, now_us) {
            Step::Ask(op, ask @ Ask::Send { .. }) => break (op, ask),
            Step::Ask(op, ask) => {
                show(&mut workload, now_us, What::Asked(op, ask));
                let answer = Answer::Refused {
                    code: 300,
                    unknown: false,
                };
                show(&mut workload, now_us, What::Answered(op, answer));
            }
            _ => now_us += 1_000,
        }
    };
    show(&mut workload, now_us, What::Asked(op, ask));
    let answer = Answer::Refused {
        code: 0,
        unknown: true,
    };
    show(&mut workload, now_us, What::Answered(op, answer));
    let again = (0..1_000).any(|_| {
        now_us += 1_000;
        matches!(workload.next(client, now_us), Step::Ask(other, same) if same == ask && other != op)
    });
    assert!(again);
}

#[test]
fn a_body_is_found_by_its_hash() {
    let key = ClientMessageId(16);
    for variant in [0, 1] {
        let said = body(key, variant);
        assert_eq!(body_of(key, BodyHash::of(&said)), Some(said));
    }
    assert_eq!(body_of(key, BodyHash(1)), None);
}
