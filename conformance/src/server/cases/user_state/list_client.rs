//! Keeps a [`Replica`] current over a session, and judges the rules that hold for every list frame.
use std::collections::BTreeMap;

use super::replica::{Key, Replica};
use crate::prelude::*;
use crate::rows::{self, Row, Update};

pub struct ListClient<'a> {
    t: &'a Server,
    session: &'a Session,
    /// The fields of every `ReadList`.
    pub options: Value,
    pub replica: Replica,
    /// Every row of `ListNews` so far.
    updates: BTreeMap<Key, Vec<Update>>,
}

impl<'a> ListClient<'a> {
    /// Reads the whole list.
    pub fn open(t: &'a Server, session: &'a Session, options: Value) -> Check<Self> {
        Self::resume(t, session, options, Replica::default())
    }

    /// Refreshes a stored list.
    pub fn resume(t: &'a Server, session: &'a Session, options: Value, replica: Replica) -> Check<Self> {
        let mut client = Self {
            t,
            session,
            options,
            replica,
            updates: BTreeMap::new(),
        };
        client.refresh()?;
        Ok(client)
    }

    /// Reads and applies the changes since the `version`, and returns the pages.
    pub fn refresh(&mut self) -> Check<Vec<Frame>> {
        self.replica.needs_refresh = false;
        self.replica.needed_rows.clear();
        let mut pages = Vec::new();
        while pages.last().is_none_or(|page: &Frame| page.bool("more")) {
            let (list, rows) = self.read(self.options.clone().with("version", &self.replica.version))?;
            self.replica.apply_list(&list, rows);
            pages.push(list);
        }
        Ok(pages)
    }

    /// The fields of a row, or null.
    pub fn row(&self, room: &Room) -> Value {
        self.replica
            .rows
            .get(&key(room))
            .map(|cached| fields(&cached.row))
            .unwrap_or_default()
    }

    /// The last `ListGroup` of a group, or null.
    pub fn group(&self, room: &Room) -> Value {
        self.replica.groups.get(&room.group).cloned().unwrap_or_default()
    }

    /// The rows of `ListNews` that have named a channel.
    pub fn updates(&self, room: &Room) -> &[Update] {
        self.updates.get(&key(room)).map_or(&[], Vec::as_slice)
    }

    pub fn mark_all_read(&self) -> Frame {
        let news: Vec<Value> = self
            .replica
            .indexes
            .iter()
            .map(|(shard, index)| table! { shard, index })
            .collect();
        frame!(MarkAllRead {
            version: self.replica.version,
            news
        })
    }

    /// Awaits a row with these fields; null awaits its removal.
    pub fn shows(&mut self, room: &Room, expected: Value) -> Check {
        self.until(THIS, &|list| mismatch(&room.channel, &list.row(room), &expected))
    }

    /// Waits until `difference` finds none. A live list sends only the requests that frames call for; another one polls.
    pub fn until(&mut self, clause: &str, difference: &dyn Fn(&Self) -> Option<String>) -> Check {
        let (t, deadline) = (self.t, self.t.patience());
        if self.options.bool("live") {
            while difference(self).is_some() && Instant::now() < deadline && self.follow(deadline)? {}
        } else if difference(self).is_some() {
            t.eventually(clause, "a current list", || {
                self.refresh()?;
                Ok((difference(self).is_none() || Instant::now() >= deadline).then_some(()))
            })?;
        }
        t.under(clause, difference(self).map_or(Ok(()), |text| Err(text.into())))
    }

    /// Sends a request that is due, or else applies one frame. Returns false if none came.
    fn follow(&mut self, deadline: Instant) -> Check<bool> {
        let needed = std::mem::take(&mut self.replica.needed_rows);
        let too_many = needed.len() as u64 > spec::limit("LIST_NAMED_MAX");
        if self.replica.needs_refresh
            || too_many
            || needed.iter().any(|key| !self.replica.rows.contains_key(key))
        {
            self.refresh()?;
        } else if !needed.is_empty() {
            let only: Vec<Value> = needed
                .iter()
                .map(|(group, channel)| table! { group, channel })
                .collect();
            let (_, rows) = self.read(self.options.clone().with("only", only))?;
            self.replica.apply_rows(rows);
        } else if let Some(frame) = self.session.poll(deadline, is_live_frame)? {
            self.apply(&frame)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// One `ReadList`. The live frames that precede its response are applied first.
    fn read(&mut self, fields: Value) -> Check<(Frame, BTreeMap<Key, Row>)> {
        let (request, live) = (
            Frame {
                name: "ReadList",
                fields,
            },
            self.options.bool("live"),
        );
        let deadline = self.t.patience();
        let mut id = self.session.start(request.clone());
        loop {
            let is_ours = |frame: &Frame| frame["request"] == id || (live && is_live_frame(frame));
            let frame = self.session.wait_for("RQ-4.1-M3", "List", is_ours)?;
            if is_live_frame(&frame) {
                self.apply(&frame)?;
            } else if frame.is("List") {
                let rows = rows_of(&frame)?;
                self.judge(&frame, &rows)?;
                return Ok((frame, rows));
            } else if self.session.back_off(&frame, deadline) {
                id = self.session.start(request.clone());
            } else {
                return Err(Stop::setup(format!("expected List, got {frame}")));
            }
        }
    }

    fn judge(&self, list: &Frame, rows: &BTreeMap<Key, Row>) -> Check {
        let (t, requested) = (self.t, |option| self.options.bool(option));
        let partial = list.bool("partial") || rows.values().any(|row| row.epoch == 0);
        t.check(
            "LI-5.10-M34",
            !partial || requested("partial"),
            "a partial list was not requested",
        )?;
        for (key, row) in rows {
            let lawful =
                (row.title.is_none() || requested("titles")) && (row.level.is_none() || requested("levels"));
            t.check(
                "LI-5.10-M18",
                lawful,
                format_args!("a part of {row:?} was not requested"),
            )?;
            for update in self
                .updates
                .get(key)
                .into_iter()
                .flatten()
                .filter(|_| row.epoch != 0)
            {
                let current = row.epoch > update.epoch
                    || (row.epoch == update.epoch && row.head >= update.head && !update.deleted);
                t.check(
                    "LI-5.10-M12",
                    current,
                    format_args!("{row:?} is older than {update:?}"),
                )?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, frame: &Frame) -> Check {
        let (t, personal) = (self.t, self.options.bool("personal"));
        let only_if_personal = |clause, used: bool| {
            t.check(
                clause,
                personal || !used,
                format_args!("a base client got {frame}"),
            )
        };
        if frame.is("ListChanged") {
            only_if_personal("LI-5.10-M26", !frame.list("channels").is_empty())?;
            self.replica.apply_changed(frame);
        } else if frame.is("ListRead") {
            only_if_personal("LI-5.10-M32", frame.bool("stored"))?;
            self.replica.apply_read(frame, personal);
        } else {
            let updates = t.under(
                "LI-5.10-M18",
                rows::unpack_updates(frame.bytes("rows")).map_err(Stop::from),
            )?;
            t.note(format_args!("unpacked: {updates:?}"));
            let extended = frame.bool("personal") || updates.iter().any(|update| update.busy);
            only_if_personal("LI-5.10-M18", extended && !self.options.bool("inbox"))?;
            self.replica.apply_news(frame, &updates, self.session.number);
            for update in updates {
                self.updates
                    .entry((frame.str("group").to_owned(), update.name.clone()))
                    .or_default()
                    .push(update);
            }
        }
        Ok(())
    }
}

pub fn key(room: &Room) -> Key {
    (room.group.clone(), room.channel.clone())
}

pub fn mismatch(subject: &str, actual: &Value, expected: &Value) -> Option<String> {
    (!actual.has(expected)).then(|| format!("{subject}: expected {expected}, got {actual}"))
}

pub fn row_request(rooms: &[&Room]) -> Frame {
    let only: Vec<Value> = rooms
        .iter()
        .map(|room| table! { group: room.group, channel: room.channel })
        .collect();
    frame!(ReadList { only })
}

/// The unpacked rows of a `List`.
pub fn rows_of(list: &Value) -> Check<BTreeMap<Key, Row>> {
    let mut all = BTreeMap::new();
    for group in list.list("groups") {
        for row in rows::unpack(group.bytes("rows")).map_err(|why| Stop::fail("LI-5.10-M18", why))? {
            all.insert((group.str("group").to_owned(), row.name.clone()), row);
        }
    }
    Ok(all)
}

/// A row as a table, with the field names of `UnreadChannel` where it has them.
pub fn fields(row: &Row) -> Value {
    let Row {
        private,
        pinned,
        hidden,
        draft,
        epoch,
        head,
        oldest,
        unread,
        mentions,
        generation,
        title,
        ..
    } = row;
    let last = row.last.clone().unwrap_or_default();
    let content = last
        .content
        .map(|it| table! { sender: it.sender, content_type: it.content_type, body: it.body });
    let level = row
        .level
        .map(|it| table! { level: it.level, rule: it.rule, until_ms: it.until_ms, named: it.named });
    table! {
        channel: row.name, private, pinned, hidden, draft, epoch, head, oldest, unread, mentions,
        read_seq: row.read.unwrap_or(0), generation, last: last.seq, gone: last.gone, content, title, level,
    }
}

fn is_live_frame(frame: &Frame) -> bool {
    matches!(frame.name, "ListNews" | "ListRead" | "ListChanged")
}
