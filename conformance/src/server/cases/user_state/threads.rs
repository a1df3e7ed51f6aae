//! Followed threads: who follows, read positions, counts and live notices (SPEC §5.17).
use super::faults::set;
use super::scene::*;
use crate::prelude::*;

/// Values of `UpdateThread.follow`.
const FOLLOW: u64 = 1;
const UNFOLLOW: u64 = 2;

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("TH-5.17-M11/mention", "mentions do not follow", |frame, _| set(frame, "Send", "qualities.mentioned_users", Value::Null)),
    Rewrite::fault("TH-5.17-M12/unfollowing", "unfollowing is ignored", |frame, _| set(frame, "UpdateThread", "follow", 0)),
    Rewrite::fault("TH-5.17-M13/", "any position is accepted", |frame, _| set(frame, "UpdateThread", "read", 0)),
    Rewrite::fault("TH-5.17-M14/", "marking all as read spares threads", |frame, wire| {
        if frame.is("MarkAllRead") {
            wire.discard();
            wire.reply(frame!(Done { request: frame["request"] }));
        }
    }),
    Rewrite::fault("TH-5.17-M15/", "`only` is ignored", |frame, _| set(frame, "ReadThreads", "only", Value::Null)),
    Rewrite::fault("TH-5.17-M16/mass", "everybody is not mentioned", |frame, _| set(frame, "Send", "qualities.mention_all", false)),
    Rewrite::fault("TH-5.17-M17/needs", "every reader gets notices", |frame, _| set(frame, "ReadThreads", "live", true)),
];

#[rustfmt::skip]
pub fn cases(cases: &mut Cases) {
    add(cases, "TH-5.17-M11/author-and-repliers-follow", author_and_repliers);
    add(cases, "TH-5.17-M11/mention-by-name-follows", mention_by_name);
    add(cases, "TH-5.17-M11/blocked-sender-adds-no-follower", blocked_sender);
    add(cases, "TH-5.17-M11/direct-chat-is-followed", direct_chat);
    add(cases, "TH-5.17-M12/following-counts-later-replies", following);
    add(cases, "TH-5.17-M12/unfollowing-outlasts-automatic-mentions", unfollowing).also(&["TH-5.17-M4", "TH-5.17-M11"]);
    add(cases, "TH-5.17-M13/needs-a-root-and-read-access", rejections);
    add(cases, "TH-5.17-M14/only-mark-all-read-reads-a-thread", other_reads);
    add(cases, "TH-5.17-M15/lists-the-channels-of-the-user", listing);
    add(cases, "TH-5.17-M16/counts-follow-replies-and-levels", counts);
    add(cases, "TH-5.17-M16/mass-mentions-count-without-following", mass_mentions);
    add(cases, "TH-5.17-M17/super-group-notifies-both-devices", |_, s| notices(s, &s.room));
    add(cases, "TH-5.17-M17/direct-chat-notifies-both-devices", |_, s| notices(s, &s.direct_chat()?));
    add(cases, "TH-5.17-M17/capped-group-notifies-of-mentions-and-access", |_, s| {
        s.set_capped(&s.room, true).and_then(|()| mention_notices(s))
    });
    add(cases, "TH-5.17-M17/super-group-notifies-of-mentions-and-access", |_, s| mention_notices(s));
    add(cases, "TH-5.17-M17/needs-live", needs_live);
}

/// A root and its channel.
struct Thread {
    room: Room,
    root: Frame,
}

impl Thread {
    fn new(author: &Session, room: &Room) -> Check<Self> {
        Self::with(author, room, table! {})
    }

    /// Skips the case if the edge has no followed threads.
    fn with(author: &Session, room: &Room, qualities: Value) -> Check<Self> {
        author.require(frame!(ReadThreads).kind())?;
        let root = author.ok(room.message("root").with("qualities", qualities))?;
        let room = room.clone();
        Ok(Self { room, root })
    }

    /// A reply that is also in the channel.
    fn message(&self) -> Frame {
        let send = self
            .room
            .message("reply")
            .with("thread_epoch", &self.root["epoch"]);
        send.with("thread_seq", &self.root["seq"])
    }

    fn reply(&self, sender: &Session) -> Check<Frame> {
        self.reply_with(sender, table! {})
    }

    fn reply_with(&self, sender: &Session, qualities: Value) -> Check<Frame> {
        sender.ok(self
            .message()
            .with("qualities", qualities.with("uncounted", true)))
    }

    fn update(&self, follow: u64) -> Frame {
        let (root_epoch, root_seq) = (&self.root["epoch"], &self.root["seq"]);
        self.room.at(frame!(UpdateThread {
            root_epoch,
            root_seq,
            follow
        }))
    }

    fn read(&self, reply: &Value) -> Frame {
        self.update(0).with("read", &reply["seq"])
    }

    /// Its item in a list, or null.
    fn among(&self, threads: &[Value]) -> Value {
        let (room, root) = (&self.room, &self.root);
        let key = table! { group: room.group, channel: room.channel, root_epoch: root["epoch"], root_seq: root["seq"] };
        threads
            .iter()
            .find(|item| item.has(&key))
            .cloned()
            .unwrap_or_default()
    }

    /// Asserts its item in a user's list; null asserts its absence.
    fn expect(&self, t: &Server, user: &Session, expected: Value) -> Check {
        t.fields(THIS, &self.among(&threads(user, frame!(ReadThreads))?), expected)
    }
}

/// All pages of `Threads`.
fn threads(user: &Session, mut request: Frame) -> Check<Vec<Value>> {
    let mut items = Vec::new();
    loop {
        let page = user.ok(request.clone())?;
        items.extend_from_slice(page.list("threads"));
        match page.str("next") {
            "" => return Ok(items),
            next if next > request.str("after_name") => request.set("after_name", next),
            _ => return Err(Stop::setup(format!("a page does not advance: {page}"))),
        }
    }
}

fn followed(unread: u64) -> Value {
    table! { following: true, unread }
}

fn naming(user: &Session) -> Value {
    table! { mentioned_users: [&user.user] }
}

/// A third member of the first group.
fn carol(s: &Scene) -> Check<Session> {
    let carol = s.t.user("carol")?;
    s.admitting(|| carol.ok(s.room.at(frame!(Join))))?;
    Ok(carol)
}

fn author_and_repliers(t: &Server, s: &Scene) -> Check {
    let (carol, thread) = (carol(s)?, Thread::new(&s.bob, &s.room)?);
    thread.expect(t, &s.bob, Value::Null)?;
    thread.reply(&s.ann)?;
    thread.expect(t, &s.bob, followed(1))?;
    thread.expect(t, &s.ann, followed(0))?;
    thread.expect(t, &carol, Value::Null)?;
    // The second of these does not mention Ann.
    thread.reply(&carol)?;
    thread.reply(&carol)?;
    thread.expect(t, &s.bob, followed(3))?;
    thread.expect(t, &s.ann, followed(2))?;
    thread.expect(t, &carol, followed(0))
}

fn mention_by_name(t: &Server, s: &Scene) -> Check {
    let by_root = Thread::with(&s.ann, &s.room, naming(&s.bob))?;
    by_root.reply(&s.ann)?;
    by_root.expect(t, &s.bob, followed(1).with("mentions", 0))?;
    let by_reply = Thread::new(&s.ann, &s.room)?;
    by_reply.reply(&s.ann)?;
    by_reply.reply_with(&s.ann, naming(&s.bob))?;
    by_reply.expect(t, &s.bob, followed(1).with("mentions", 1))?;
    let by_edit = Thread::new(&s.ann, &s.room)?;
    let edit = s.room.change(MODIFY, &by_edit.reply(&s.ann)?.fields);
    s.as_ann(edit.with("qualities", naming(&s.bob)))?;
    by_edit.expect(t, &s.bob, followed(1).with("mentions", 1))
}

fn blocked_sender(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.ann, &s.room)?;
    s.as_bob(frame!(SetBlock { user: s.ann.user }).with("blocked", true))?;
    thread.reply_with(&s.ann, naming(&s.bob))?;
    thread.expect(t, &s.bob, Value::Null)
}

fn direct_chat(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.ann, &s.direct_chat()?)?;
    let first = thread.reply(&s.ann)?;
    thread.expect(t, &s.bob, followed(1).with("badge", 1).with("mentions", 0))?;
    s.bob.ok(thread.read(&first).with("follow", UNFOLLOW))?;
    thread.expect(t, &s.bob, Value::Null)?;
    thread.reply(&s.ann)?;
    thread.expect(t, &s.bob, followed(1))
}

fn following(t: &Server, s: &Scene) -> Check {
    let (empty, thread) = (Thread::new(&s.ann, &s.room)?, Thread::new(&s.ann, &s.room)?);
    s.bob.accepted(THIS, empty.update(FOLLOW))?;
    empty.expect(t, &s.bob, Value::Null)?;
    empty.reply(&s.ann)?;
    empty.expect(t, &s.bob, followed(1))?;
    thread.reply(&s.ann)?;
    s.bob.accepted(THIS, thread.update(FOLLOW))?;
    thread.expect(t, &s.bob, followed(0))?;
    let (first, second, phone) = (thread.reply(&s.ann)?, thread.reply(&s.ann)?, t.user("bob")?);
    let steps = [
        thread.update(FOLLOW),
        thread.read(&first),
        thread.read(&second),
        thread.read(&first),
    ];
    for (request, unread) in steps.into_iter().zip([2, 1, 0, 0]) {
        s.bob.accepted(THIS, request)?;
        thread.expect(t, &phone, followed(unread))?;
    }
    Ok(())
}

fn unfollowing(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.bob, &s.room)?;
    thread.reply(&s.ann)?;
    thread.reply(&s.bob)?;
    s.bob.accepted(THIS, thread.update(UNFOLLOW))?;
    let ack = thread.reply(&s.ann)?;
    thread.expect(t, &s.bob, Value::Null)?;
    let read = frame!(ReadMessages { epoch: ack["epoch"] }).with("seqs", [&ack["seq"]]);
    let mentioned = s
        .ann
        .ok(s.room.at(read))?
        .list("entries.0.qualities.mentioned_users")
        .len();
    t.equal("TH-5.17-M4", "the automatic mentions", mentioned, 0)?;
    for (sender, qualities, unread) in [(&s.bob, table! {}, 0), (&s.ann, naming(&s.bob), 1)] {
        s.bob.accepted(THIS, thread.update(UNFOLLOW))?;
        thread.reply_with(sender, qualities)?;
        let item = thread.among(&threads(&s.bob, frame!(ReadThreads))?);
        t.fields("TH-5.17-M11", &item, followed(unread))?;
    }
    Ok(())
}

fn rejections(t: &Server, s: &Scene) -> Check {
    let (thread, gone) = (Thread::new(&s.ann, &s.room)?, s.post()?);
    let (reply, change) = (thread.reply(&s.ann)?, s.ann.ok(s.room.change(RECALL, &gone))?);
    let targeted = s.post_with(table! { targets: [&s.bob.user] })?;
    let unreadable = s.post_with(table! { targets: [&s.ann.user] })?;
    for (field, value, code) in [
        ("root_epoch", reply.u64("epoch") + 1, "target_unknown"),
        ("read", 999, "target_unknown"),
        ("root_seq", 999, "target_unknown"),
        ("root_seq", change.u64("seq"), "target_unknown"),
        ("root_seq", unreadable.u64("seq"), "target_unknown"),
        ("root_seq", gone.u64("seq"), "target_gone"),
        ("root_seq", reply.u64("seq"), "invalid_field"),
        ("root_seq", targeted.u64("seq"), "invalid_field"),
    ] {
        s.bob
            .rejected(THIS, thread.update(FOLLOW).with(field, value), code)?;
    }
    thread.expect(t, &s.bob, Value::Null)?;
    s.as_ann(s.room.change(RECALL, &thread.root))?;
    s.as_ann(frame!(Mute { user: s.bob.user }).with("until_ms", now_ms() + 3_600_000))?;
    s.on_channel("archive_channel", &s.room, json!({}))?;
    s.bob.accepted(THIS, thread.update(FOLLOW))?;
    thread.expect(t, &s.bob, followed(0))
}

fn other_reads(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.bob, &s.room)?;
    let (reply, own) = (thread.reply(&s.ann)?, thread.reply(&s.bob)?);
    for request in [mark_read(&own), hide_message(&reply), hide_channel(&own)] {
        s.as_bob(request)?;
        thread.expect(t, &s.bob, followed(1).with("badge", 1))?;
    }
    let mark_all_read = s.list()?.mark_all_read();
    let later = thread.reply(&s.ann)?;
    s.as_bob(mark_all_read)?;
    s.as_bob(mark_read(&thread.root).with("back", true))?;
    thread.expect(t, &s.bob, followed(1).with("first_unread", &later["seq"]))
}

fn listing(t: &Server, s: &Scene) -> Check {
    let rooms = [s.room.clone(), s.private_channel("staff")?, s.group()?];
    s.grant(&rooms[1], &s.bob)?;
    for room in &rooms {
        Thread::new(&s.bob, room)?.reply(&s.ann)?;
    }
    let name = |room: &Room| table! { group: room.group, channel: room.channel };
    let lists = |request: Frame, expected: &[Room]| {
        let mut listed = threads(&s.bob, request)?;
        listed.sort_by_key(|item| (item.str("group").to_owned(), item.str("channel").to_owned()));
        t.fields(
            THIS,
            &listed.to_value(),
            Value::List(expected.iter().map(name).collect()),
        )
    };
    let only = [name(&rooms[1]), name(&s.named("absent")), name(&rooms[2])];
    lists(frame!(ReadThreads), &rooms)?;
    lists(frame!(ReadThreads { only }), &rooms[1..])?;
    lists(
        frame!(ReadThreads {
            after_name: s.room.group
        }),
        &rooms[2..],
    )?;
    s.revoke(&rooms[1])?;
    s.kick(&rooms[2])?;
    lists(frame!(ReadThreads { only }), &[])?;
    lists(frame!(ReadThreads), &rooms[..1])
}

fn counts(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.bob, &s.room)?;
    let first = thread.reply(&s.ann)?;
    thread.reply_with(&s.ann, table! { mention_all: true })?;
    let named = thread.reply_with(&s.ann, naming(&s.bob))?;
    let last = s.ann.ok(thread.message().with("qualities", naming(&s.bob)))?;
    s.expect_unread(&s.room, table! { unread: 1, mentions: 1 })?;
    let times =
        table! { first_unread: first["seq"], last_reply: last["seq"], last_reply_ms: last.u64("ts") >> 16 };
    thread.expect(t, &s.bob, times)?;
    for (level, badge) in [(1, 0), (2, 1), (3, 3), (4, 3)] {
        s.as_bob(frame!(SetNotifications { level }))?;
        thread.expect(t, &s.bob, table! { unread: 4, mentions: 2, badge })?;
    }
    s.as_ann(s.room.change(MODIFY, &named).with("qualities", table! {}))?;
    for message in [&first, &last, &thread.root] {
        s.as_ann(s.room.change(DELETE, message))?;
    }
    thread.expect(
        t,
        &s.bob,
        table! { unread: 2, mentions: 1, badge: 2, last_reply: named["seq"] },
    )
}

fn mass_mentions(t: &Server, s: &Scene) -> Check {
    s.give_role("staff", &[])?;
    let thread = Thread::new(&s.ann, &s.room)?;
    let first = thread.reply_with(&s.ann, table! { mention_all: true })?;
    thread.reply_with(&s.ann, table! { mentioned_roles: ["others"] })?;
    let last = thread.reply_with(&s.ann, table! { mentioned_roles: ["staff"] })?;
    let unread = |count: u64| table! { following: false, unread: count, mentions: count, badge: count };
    thread.expect(t, &s.bob, unread(2).with("first_unread", &first["seq"]))?;
    s.expect_unread(&s.room, table! { unread: 1, mentions: 0 })?;
    thread.expect(t, &carol(s)?, Value::Null)?;
    s.bob.ok(thread.read(&first))?;
    thread.expect(t, &s.bob, unread(1))?;
    s.bob.ok(thread.read(&last))?;
    thread.expect(t, &s.bob, Value::Null)
}

/// A device of Bob that reads his threads only when `ThreadsChanged` calls for it.
struct LiveThreads<'a> {
    t: &'a Server,
    session: Session,
    threads: Vec<Value>,
}

impl<'a> LiveThreads<'a> {
    /// With `personal`, the channel list is that of a current SDK.
    fn open(s: &'a Scene, personal: bool) -> Check<Self> {
        let (t, session) = (&s.t, s.t.user("bob")?);
        session.ok(frame!(ReadList { live: true, personal })
            .with("inbox", personal)
            .with("levels", personal))?;
        let threads = threads(&session, frame!(ReadThreads { live: true }))?;
        Ok(Self { t, session, threads })
    }

    /// Awaits an item with these fields; null awaits its removal.
    fn shows(&mut self, thread: &Thread, expected: &Value) -> Check {
        while !thread.among(&self.threads).has(expected) {
            let awaited = format!(
                "a notice that turns {} into {expected}",
                thread.among(&self.threads)
            );
            let notice = self
                .session
                .wait_for(THIS, &awaited, |frame| frame.is("ThreadsChanged"))?;
            let only = notice.list("channels");
            self.threads
                .retain(|item| !only.is_empty() && !only.iter().any(|name| item.has(name)));
            let read = threads(&self.session, frame!(ReadThreads { only }));
            self.threads.extend(self.t.under(THIS, read)?);
        }
        Ok(())
    }
}

fn all_show(devices: &mut [LiveThreads<'_>], thread: &Thread, expected: Value) -> Check {
    devices
        .iter_mut()
        .try_for_each(|device| device.shows(thread, &expected))
}

/// Bob is neither the author nor the previous replier, so no mention announces the replies.
fn notices(s: &Scene, room: &Room) -> Check {
    let thread = &Thread::new(&s.ann, room)?;
    s.bob.ok(thread.update(FOLLOW))?;
    let devices = &mut [LiveThreads::open(s, true)?, LiveThreads::open(s, false)?];
    let first = thread.reply(&s.ann)?;
    all_show(devices, thread, followed(1))?;
    devices[0].session.ok(thread.read(&first))?;
    all_show(devices, thread, followed(0))?;
    let second = thread.reply(&s.ann)?;
    thread.reply(&s.ann)?;
    all_show(devices, thread, followed(2).with("badge", 2))?;
    s.bob.ok(room.at(frame!(SetNotifications { level: 1 })))?;
    all_show(devices, thread, followed(2).with("badge", 0))?;
    s.ann.ok(room.change(RECALL, &second))?;
    all_show(devices, thread, followed(1))?;
    s.as_bob(s.list()?.mark_all_read())?;
    all_show(devices, thread, followed(0))?;
    devices[1].session.ok(thread.update(UNFOLLOW))?;
    all_show(devices, thread, Value::Null)
}

fn mention_notices(s: &Scene) -> Check {
    let thread = &Thread::new(&s.ann, &s.room)?;
    let devices = &mut [LiveThreads::open(s, true)?, LiveThreads::open(s, false)?];
    let reply = thread.reply_with(&s.ann, table! { mention_all: true })?;
    all_show(devices, thread, table! { following: false, mentions: 1 })?;
    for (qualities, expected) in [(table! {}, Value::Null), (naming(&s.bob), followed(1))] {
        s.as_ann(s.room.change(MODIFY, &reply).with("qualities", qualities))?;
        all_show(devices, thread, expected)?;
    }
    s.kick(&s.room)?;
    all_show(devices, thread, Value::Null)
}

fn needs_live(t: &Server, s: &Scene) -> Check {
    let thread = Thread::new(&s.bob, &s.room)?;
    s.as_bob(frame!(ReadList { live: true }))?;
    s.as_bob(frame!(ReadThreads))?;
    let mut device = LiveThreads::open(s, false)?;
    // The second notice proves that the first was due on all connections.
    for unread in [1, 2] {
        thread.reply(&s.ann)?;
        device.shows(&thread, &followed(unread))?;
    }
    s.bob.barrier()?;
    let notices = s.bob.take(|frame| frame.is("ThreadsChanged"));
    t.equal(THIS, "the notices without `live`", notices.len(), 0)
}
