//! Serves a scripted channel list, and reads the client's rows at a defined point.
//!
//! Responses form a chain of versions, because a client may have several readers of its list. An extra group has a
//! sentinel row, whose `head` shows how far the client has processed the control stream.
use super::{latest, requires};
use crate::client::{EPOCH, Edge, Request};
use crate::prelude::*;
use crate::rows::{self, Row, Update};

const SENTINEL: &str = "zz-sentinel";
const SENTINEL_SHARD: u64 = 9;

pub struct ListScript<'a> {
    e: &'a Edge,
    /// The response to each version, which is its index in decimal; the empty version is 0.
    responses: Vec<Frame>,
    sentinel_head: u64,
}

impl<'a> ListScript<'a> {
    /// Starts a list without rows. The case is skipped unless the client sets these fields of `ReadList`.
    pub fn open(e: &'a Edge, options: &[&str]) -> Check<Self> {
        let mut script = Self {
            e,
            responses: Vec::new(),
            sentinel_head: 0,
        };
        e.hold("ReadList");
        e.start("channel_list", table! {})?;
        script.publish(frame!(List));
        script.rows()?;
        options
            .iter()
            .try_for_each(|option| requires(e, &["ReadList"], option))?;
        Ok(script)
    }

    pub fn version(&self) -> String {
        self.responses.len().to_string()
    }

    /// Makes `list` the response to the current version.
    pub fn publish(&mut self, mut list: Frame) {
        self.sentinel_head += 1;
        let sentinel = Row {
            head: self.sentinel_head,
            ..row(SENTINEL, 0)
        };
        list.list_mut("groups").push(group(SENTINEL, &[sentinel]));
        if list.bool("others") || list.bool("partial") {
            list.list_mut("all").push(SENTINEL.to_value());
        }
        self.responses
            .push(list.with("version", (self.responses.len() + 1).to_string()));
    }

    /// Announces and serves a change, and returns the resulting rows.
    pub fn change(&mut self, list: Frame) -> Check<Value> {
        self.e.send(&frame!(ListChanged));
        self.publish(list);
        self.rows()
    }

    /// Asserts that the client requests the changes since the current version. The next step answers.
    pub fn expect_refresh(&self) -> Check {
        let request = self.expect("a ReadList with the latest version", |request| {
            request.list("only").is_empty() && request["version"] == self.version()
        })?;
        self.e.held.borrow_mut().push(request);
        Ok(())
    }

    /// Asserts a row request for at least these channels.
    pub fn expect_rows(&self, names: &[Value]) -> Check<Request> {
        self.expect(&format!("a row request for {names:?}"), |request| {
            names.iter().all(|name| request.list("only").contains(name))
        })
    }

    /// The client's rows in order of their names, once it has processed all updates and published responses.
    pub fn rows(&mut self) -> Check<Value> {
        self.wait_for_sentinel()?;
        let from = self.sentinel_head;
        self.sentinel_head += 1;
        let update = Update {
            from,
            head: self.sentinel_head,
            ..update(SENTINEL)
        };
        self.e.send(
            &news(SENTINEL, &[update])
                .with("shard", SENTINEL_SHARD)
                .with("index", self.sentinel_head),
        );
        let rows = self.wait_for_sentinel()?;
        // A request that is still in flight would be answered after the next update.
        self.e.barrier()?;
        self.serve(|_| false);
        Ok(rows)
    }

    /// Runs a command, which may read the list again.
    pub fn call(&self, op: &str) -> Check<Value> {
        let id = self.e.start(op, table! {})?;
        self.e.wait(op, || {
            self.serve(|_| false);
            self.e.reply_to(id)
        })?;
        self.e.result(id)
    }

    /// Waits for the effect of a row response, which has no sentinel.
    pub fn settles(&self, expected: &Value) -> Check {
        self.wait(&format!("the rows {expected}"), |_, rows| rows.has(expected))
            .map(drop)
    }

    fn wait_for_sentinel(&self) -> Check<Value> {
        self.wait(
            &format!("the head {} in {SENTINEL}", self.sentinel_head),
            |head, _| head == self.sentinel_head,
        )
    }

    fn wait(&self, awaited: &str, holds: impl Fn(u64, &Value) -> bool) -> Check<Value> {
        let found = self.e.wait(awaited, || {
            self.serve(|_| false);
            let mut rows = latest(self.e, "list")?.list("rows").to_vec();
            let sentinel = rows.extract_if(.., |row| row["group"] == SENTINEL).next()?;
            rows.sort_by(|a, b| (a.str("group"), a.str("channel")).cmp(&(b.str("group"), b.str("channel"))));
            Some(Value::List(rows)).filter(|rows| holds(sentinel.u64("head"), rows))
        });
        self.e.under(THIS, found)
    }

    fn expect(&self, awaited: &str, is_awaited: impl Fn(&Request) -> bool) -> Check<Request> {
        self.e
            .under(THIS, self.e.wait(awaited, || self.serve(&is_awaited)))
    }

    /// Answers the held requests up to the first awaited one.
    fn serve(&self, is_awaited: impl Fn(&Request) -> bool) -> Option<Request> {
        loop {
            let request = self.e.take("ReadList")?;
            if is_awaited(&request) {
                return Some(request);
            }
            let index: usize = request.str("version").parse().unwrap_or_default();
            let response = match self.responses.get(index) {
                _ if !request.list("only").is_empty() => frame!(List),
                Some(list) if index + 1 < self.responses.len() => list.clone().with("more", true),
                Some(list) => list.clone(),
                // An outage lasts until the next published response.
                None => self
                    .responses
                    .last()
                    .filter(|list| list.bool("partial"))
                    .cloned()
                    .unwrap_or_else(|| {
                        frame!(List {
                            version: self.version()
                        })
                    }),
            };
            self.e.reply(&request, response);
        }
    }
}

/// A row whose messages are all unread.
pub fn row(name: &str, unread: u64) -> Row {
    Row {
        name: name.to_owned(),
        epoch: EPOCH,
        head: unread,
        oldest: 1,
        unread,
        ..Row::default()
    }
}

/// A `whole` group.
pub fn group(name: &str, rows: &[Row]) -> Value {
    table! { group: name, whole: true, rows: rows::pack(rows) }
}

/// The update that creates an empty channel.
pub fn update(name: &str) -> Update {
    Update {
        name: name.to_owned(),
        epoch: EPOCH,
        oldest: 1,
        ..Update::default()
    }
}

pub fn news(group: &str, updates: &[Update]) -> Frame {
    frame!(ListNews {
        group,
        shard: 1,
        index: 1,
        rows: rows::pack_updates(updates)
    })
}
