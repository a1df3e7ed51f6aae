//! The inbox of capped groups (SPEC §6.11).
use std::collections::BTreeSet;

use super::scene::*;
use crate::prelude::*;

/// Values of `InboxItem.state`.
const UNCAPPED: u64 = 1;
const REMOVED: u64 = 2;
/// Three of them exceed a frame.
const LARGE_BODY_BYTES: u64 = 70_000;

/// Collects the items of Bob's inbox, from passes and from `InboxNews`.
pub struct Follower<'a> {
    s: &'a Scene,
    /// The next `ReadInbox`.
    request: Frame,
    version: u64,
    items: Vec<Value>,
}

impl<'a> Follower<'a> {
    /// Starts now, without live updates.
    pub fn start(s: &'a Scene) -> Check<Self> {
        Self::with(s, frame!(ReadInbox))
    }

    pub fn until_entry(&mut self, ack: &Value) -> Check {
        self.until(&table! { number: ack["channel"], head: ack["seq"] })
    }

    fn with(s: &'a Scene, request: Frame) -> Check<Self> {
        let mut follower = Self {
            s,
            request,
            version: 0,
            items: Vec::new(),
        };
        follower.pass(&s.bob)?;
        Ok(follower)
    }

    fn pass(&mut self, session: &Session) -> Check {
        loop {
            let page = session.ok(self.request.clone())?;
            self.apply(&page);
            if !page.bool("more") {
                return Ok(());
            }
        }
    }

    fn apply(&mut self, frame: &Frame) {
        self.items.extend_from_slice(frame.list("items"));
        self.version = frame.u64("version");
        if !frame.bytes("cursor").is_empty() {
            self.request.set("cursor", &frame["cursor"]);
        }
    }

    /// Awaits an item with these fields. A live follower reads only when IB-6.11-M5 requires it.
    fn until(&mut self, expected: &Value) -> Check {
        let (s, awaited) = (self.s, format!("an inbox item with {expected}"));
        let found = |items: &[Value]| items.iter().any(|item| item.has(expected));
        if !self.request.bool("live") {
            return s.t.eventually(THIS, &awaited, || {
                self.pass(&s.bob).map(|()| found(&self.items).then_some(()))
            });
        }
        while !found(&self.items) {
            let news = s.bob.wait_for(THIS, &awaited, |frame| {
                frame.is("InboxNews") && frame.u64("version") > self.version
            })?;
            if news.u64("after") > self.version {
                self.pass(&s.bob)?;
            } else {
                self.apply(&news);
            }
        }
        Ok(())
    }

    fn items_of(&self, room: &Room) -> impl Iterator<Item = &Value> {
        let place = table! { group: room.group, channel: room.channel };
        self.items.iter().filter(move |item| item.has(&place))
    }

    /// The seqs that the items of a channel contain, or leave to `Sync` with `more`.
    fn covered(&self, room: &Room) -> BTreeSet<u64> {
        let mut seqs = BTreeSet::new();
        for item in self.items_of(room) {
            seqs.extend(item.seqs());
            if item.bool("more") {
                let last = item.seqs().pop().unwrap_or(item.u64("prev"));
                // No case writes more, so the bound only guards against a garbage `head`.
                seqs.extend(
                    (last..=item.u64("head"))
                        .skip(1)
                        .take(spec::limit("PAGE_ENTRIES_MAX") as usize),
                );
            }
        }
        seqs
    }

    fn expect_none_of(&self, forbidden: &[u64]) -> Check {
        let leak = self
            .items_of(&self.s.room)
            .flat_map(Value::seqs)
            .find(|seq| forbidden.contains(seq));
        self.s
            .t
            .equal(THIS, "an entry that is not for this user", leak, Value::Null)
    }
}

pub fn cases(cases: &mut Cases) {
    add(
        cases,
        "IB-6.11-M1/pass-covers-exactly-the-range-of-its-cursors",
        range,
    );
    add(
        cases,
        "IB-6.11-M1/from-start-begins-where-the-group-was-capped",
        from_start,
    );
    add(cases, "IB-6.11-M1/entries-beyond-a-frame-are-covered", |t, s| {
        let mut inbox = follow(s, false)?;
        let body = "x".repeat(LARGE_BODY_BYTES.min(s.ann.welcome.u64("body_bytes_max")) as usize);
        pipeline(&s.ann, (0..3).map(|_| s.room.message(&body)))?;
        inbox.until_entry(&s.post()?.fields)?;
        t.equal(THIS, "the covered seqs", inbox.covered(&s.room), [1, 2, 3, 4])
    });
    for (kind, live) in [("read", false), ("update", true)] {
        cases.server(format!("IB-6.11-M2/{kind}-omits-entries-for-others"), move |t| {
            targeted(&Scene::new(t)?, live)
        });
        cases.server(format!("IB-6.11-M2/{kind}-ends-at-the-fence"), move |t| {
            fenced(&Scene::new(t)?, live)
        });
    }
    cases.server("IB-6.11-M3/malformed-cursor", |t| {
        t.user("bob")?
            .rejected(THIS, frame!(ReadInbox { cursor: "no cursor" }), "invalid_field")
            .map(drop)
    });
    add(cases, "IB-6.11-M3/cursor-of-another-user", |_, s| {
        s.ann
            .rejected(THIS, Follower::start(s)?.request, "invalid_field")
            .map(drop)
    });
    add(cases, "IB-6.11-M4/announces-entries-and-states", |t, s| {
        let mut inbox = follow(s, true)?;
        let ack = s.post()?;
        inbox.until_entry(&ack)?;
        s.as_ann(s.room.change(RECALL, &ack))?;
        s.set_capped(&s.room, false)?;
        inbox.until(&table! { group: s.room.group, head: 2, state: UNCAPPED })?;
        t.equal(THIS, "the covered seqs", inbox.covered(&s.room), [1, 2])
    });
    add(cases, "IB-6.11-M4/read-without-live-ends-the-updates", not_live);
}

fn follow(s: &Scene, live: bool) -> Check<Follower<'_>> {
    s.set_capped(&s.room, true)?;
    Follower::with(s, frame!(ReadInbox { live }))
}

fn range(t: &Server, s: &Scene) -> Check {
    let (side, super_group) = (s.channel("side")?, s.group()?);
    let mut probe = follow(s, false)?;
    probe.until_entry(&s.post()?.fields)?;
    let mut inbox = Follower::start(s)?;
    s.ann.post(&super_group, "text")?;
    s.bob.post(&s.room, "own")?;
    probe.until_entry(&s.post()?.fields)?;
    probe.until_entry(&s.ann.post(&side, "text")?.fields)?;
    inbox.pass(&t.user("bob")?)?;
    let covered = [&s.room, &side, &super_group].map(|room| inbox.covered(room));
    t.equal(
        THIS,
        "the covered seqs of each channel",
        covered,
        [vec![2, 3], vec![1], vec![]],
    )?;
    inbox.items.clear();
    inbox.pass(&s.bob)?;
    t.equal(
        THIS,
        "entries of the next pass",
        inbox.covered(&s.room).len() + inbox.covered(&side).len(),
        0,
    )
}

fn from_start(t: &Server, s: &Scene) -> Check {
    s.post()?;
    let mut probe = follow(s, false)?;
    s.post()?;
    probe.until_entry(&s.post()?.fields)?;
    let inbox = Follower::with(s, frame!(ReadInbox { from_start: true }))?;
    t.equal(THIS, "the covered seqs", inbox.covered(&s.room), [2, 3])?;
    let mut entries = inbox.items_of(&s.room).flat_map(|item| item.list("entries"));
    entries.try_for_each(|entry| t.fields(THIS, entry, table! { sender: s.ann.user, body: "text" }))
}

fn targeted(s: &Scene, live: bool) -> Check {
    let mut inbox = follow(s, live)?;
    s.post()?;
    let secret = s.post_with(table! { targets: [&s.ann.user] })?;
    s.as_ann(s.room.change(MODIFY, &secret).with("body", "edited"))?;
    inbox.until_entry(&s.post_with(table! { targets: [&s.bob.user] })?.fields)?;
    inbox.expect_none_of(&[2, 3])
}

fn fenced(s: &Scene, live: bool) -> Check {
    let other = s.group()?;
    s.set_capped(&other, true)?;
    let mut inbox = follow(s, live)?;
    s.post()?;
    s.kick(&s.room)?;
    s.post()?;
    inbox.until(&table! { group: s.room.group, state: REMOVED })?;
    inbox.until_entry(&s.ann.post(&other, "sentinel")?.fields)?;
    inbox.expect_none_of(&[2])
}

fn not_live(t: &Server, s: &Scene) -> Check {
    let mut witness = follow(s, true)?;
    let phone = t.user("bob")?;
    for live in [true, false] {
        phone.ok(frame!(ReadInbox { live }))?;
    }
    for _ in 0..2 {
        witness.until_entry(&s.post()?.fields)?;
    }
    phone.ok(frame!(ReadInbox))?;
    // An update from the live moment may still have been in flight, but it has no entries.
    let late = phone
        .take(|frame| frame.is("InboxNews") && frame.column("items", "head").iter().any(|head| *head != 0));
    t.equal(THIS, "InboxNews without `live`", late.len(), 0)
}
