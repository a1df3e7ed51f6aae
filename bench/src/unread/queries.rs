//! Runs unread queries, checks each result against the independent recount, and counts the records that it reads.

use std::cell::Cell;
use std::time::Instant;

use anyhow::{Context, Result};
use bytes::Bytes;
use hdrhistogram::Histogram;
use rand::RngExt;
use rand::rngs::StdRng;
use serde::Serialize;
use throng_protocol::cluster::UnreadQuery;
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
use throng_protocol::model::GrantClaims;
use throng_raft_store::StateReader;
use throng_state::{View, ViewError, query};

use super::generator::Recount;

/// The upper bound of the latency histogram.
const ANSWER_NS_MAX: u64 = 10_000_000_000;

/// A channel to query, with its expected counts.
#[derive(Debug)]
pub struct QueryTarget {
    pub channel: ChannelNumber,
    pub epoch: Epoch,
    pub recount: Recount,
    /// The reader's grant.
    pub claims: GrantClaims,
}

/// The reader's read state.
#[derive(Debug, Clone, Copy)]
pub enum Read {
    /// Joined before the first message, and has a read position.
    UpTo,
    /// Has read nothing since joining, so the query must search the log for the join time.
    Nothing,
}

/// The cost of a query.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Cost {
    /// Records read per query, including lookups of absent keys.
    pub records_mean: f64,
    pub records_max: u64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// Accumulated statistics of queries.
#[derive(Debug)]
pub struct QueryStats {
    records: u64,
    records_max: u64,
    took_ns: Histogram<u64>,
    pub wrong: u64,
}

/// A view that counts the records read through it.
struct Counting<'a> {
    view: &'a dyn View,
    records: Cell<u64>,
}

impl Counting<'_> {
    fn count(&self, records: usize) {
        self.records.set(self.records.get() + records as u64);
    }
}

impl View for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.count(1);
        self.view.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        let found = self.view.scan(from, to, limit)?;
        self.count(found.len());
        Ok(found)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        let found = self.view.scan_back(from, to, limit)?;
        self.count(found.len());
        Ok(found)
    }
}

impl QueryStats {
    pub fn new() -> Result<Self> {
        Ok(Self {
            records: 0,
            records_max: 0,
            took_ns: Histogram::new_with_bounds(1, ANSWER_NS_MAX, 3)?,
            wrong: 0,
        })
    }

    /// Runs and records one query with a random read position or join time.
    pub fn ask(
        &mut self,
        reader: &StateReader,
        of: &QueryTarget,
        read: Read,
        random: &mut StdRng,
    ) -> Result<()> {
        let head = of.recount.head();
        let place = Seq(random.random_range(0..=head.0));
        let epoch = of.epoch;
        let (position, since) = match read {
            Read::UpTo => (Some(Position { epoch, seq: place }), Seq(0)),
            Read::Nothing => (None, place),
        };
        let ask = UnreadQuery {
            channel: of.channel,
            position,
            since_ms: of.recount.sent_ms(since),
            hidden_epoch: Epoch(0),
            hidden: Vec::new(),
            hidden_last: Vec::new(),
            again: false,
            all: 0,
            known: 0,
            last: false,
            threads: false,
            threads_all: 0,
            head_when_read: Seq(0),
        };
        let now_ms = of.recount.sent_ms(head);
        let began = Instant::now();
        let (found, records) = reader.read(|view, _| {
            let records = Cell::new(0);
            let counting = Counting { view, records };
            let found = query::unread(&counting, &ask, &of.claims, now_ms);
            (found, counting.records.get())
        });
        let took = u64::try_from(began.elapsed().as_nanos())?;
        let found = found?.context("the channel does not exist")?;
        self.took_ns.saturating_record(took);
        self.records += records;
        self.records_max = self.records_max.max(records);
        if (found.count, found.head) != (of.recount.after(place), head) {
            self.wrong += 1;
            eprintln!(
                "{} unread after {place} of {head}, {read:?}: the recount is {}",
                found.count,
                of.recount.after(place)
            );
        }
        Ok(())
    }

    /// The number of queries recorded.
    pub fn count(&self) -> u64 {
        self.took_ns.len()
    }

    pub fn cost(&self) -> Cost {
        let us = |quantile| self.took_ns.value_at_quantile(quantile) as f64 / 1_000.0;
        Cost {
            records_mean: self.records as f64 / self.count().max(1) as f64,
            records_max: self.records_max,
            p50_us: us(0.5),
            p99_us: us(0.99),
        }
    }
}
