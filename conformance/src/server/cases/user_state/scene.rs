//! The shared setup of these cases: Ann creates a group and writes in it, and Bob's state is judged.
use serde_json::Value as Json;

use super::list_client::ListClient;
use crate::prelude::*;
pub use crate::server::cases::groups::pipeline;

/// Values of `Change.kind`.
pub const MODIFY: u64 = 2;
pub const RECALL: u64 = 3;
pub const DELETE: u64 = 4;
pub const EXPAND: u64 = 5;

/// Values of `KeepChannel.change`.
pub const PIN: u64 = 1;
pub const UNPIN: u64 = 2;
pub const HIDE: u64 = 3;
pub const DRAFT: u64 = 4;

/// The clocks of shards differ, so a message this close to the start of an access may count either way (§5.9).
const CLOCK_SKEW: Duration = Duration::from_millis(30);

pub type Body = fn(&Server, &Scene) -> Check;

/// A step that a table of cases varies.
pub type Step = fn(&Scene) -> Check;

pub struct Scene {
    pub t: Server,
    pub ann: Session,
    pub bob: Session,
    pub room: Room,
}

/// Registers a case that starts from a fresh scene.
pub fn add<'a>(cases: &'a mut Cases, name: &str, body: Body) -> &'a mut Case {
    cases.server(name, move |t| body(t, &Scene::new(t)?))
}

impl Scene {
    pub fn new(t: &Server) -> Check<Self> {
        let (ann, bob) = (t.user("ann")?, t.user("bob")?);
        let room = t.room(&ann, &[&bob])?;
        t.pause(CLOCK_SKEW);
        Ok(Self {
            t: t.clone(),
            ann,
            bob,
            room,
        })
    }

    /// Runs a step that gives Bob access, clearly after earlier messages and before later ones.
    pub fn admitting<T>(&self, step: impl FnOnce() -> Check<T>) -> Check<T> {
        self.t.pause(CLOCK_SKEW);
        let result = step();
        self.t.pause(CLOCK_SKEW);
        result
    }

    /// Another group of Ann and Bob.
    pub fn group(&self) -> Check<Room> {
        self.admitting(|| self.t.room(&self.ann, &[&self.bob]))
    }

    /// Another public channel in the first group.
    pub fn channel(&self, name: &str) -> Check<Room> {
        self.admitting(|| self.t.channel(&self.ann, &self.room, name))
    }

    /// A channel of the first group, which need not exist.
    pub fn named(&self, channel: &str) -> Room {
        Room {
            group: self.room.group.clone(),
            channel: channel.to_owned(),
        }
    }

    /// A channel that has never been public, with Ann on its access list.
    pub fn private_channel(&self, name: &str) -> Check<Room> {
        let room = self.named(name);
        self.on_channel("create_channel", &room, json!({ "private": true }))?;
        self.grant(&room, &self.ann)?;
        Ok(room)
    }

    pub fn grant(&self, room: &Room, to: &Session) -> Check {
        self.admitting(|| self.on_channel("grant_access", room, json!({ "users": [to.user] })))
    }

    pub fn revoke(&self, room: &Room) -> Check {
        self.on_channel("revoke_access", room, json!({ "user": self.bob.user }))
    }

    pub fn set_private(&self, room: &Room, private: bool) -> Check {
        self.admitting(|| self.on_channel("set_access", room, json!({ "private": private })))
    }

    pub fn delete(&self, room: &Room) -> Check {
        self.on_channel("delete_channel", room, json!({}))
    }

    /// Makes a group a capped one, or a super group again.
    pub fn set_capped(&self, room: &Room, capped: bool) -> Check {
        self.on_group(
            "set_member_cap",
            room,
            json!({ "members_max": capped.then_some(10) }),
        )
    }

    /// Creates a role, and makes it Bob's only one.
    pub fn give_role(&self, role: &str, permissions: &[&str]) -> Check {
        self.on_group(
            "set_role",
            &self.room,
            json!({ "role": role, "permissions": permissions }),
        )?;
        self.set_roles(&[role])
    }

    pub fn set_roles(&self, roles: &[&str]) -> Check {
        let arguments = json!({ "user": self.bob.user, "roles": roles });
        self.admitting(|| self.on_group("set_member_roles", &self.room, arguments))
    }

    /// The direct chat of Ann and Bob.
    pub fn direct_chat(&self) -> Check<Room> {
        let direct = self.admitting(|| self.ann.call(frame!(OpenDirect { user: self.bob.user })))?;
        match direct.error() {
            None => Ok(Room {
                group: direct.str("group").into(),
                channel: direct.str("channel").into(),
            }),
            Some("forbidden") => Err(Stop::skip(
                "the target's app does not let clients open direct chats",
            )),
            Some(_) => Err(Stop::setup(format!("expected Direct, got {direct}"))),
        }
    }

    pub fn on_group(&self, operation: &str, room: &Room, mut arguments: Json) -> Check {
        arguments["group"] = json!(room.group);
        self.t.fixture(operation, arguments).map(drop)
    }

    pub fn on_channel(&self, operation: &str, room: &Room, mut arguments: Json) -> Check {
        arguments["channel"] = json!(room.channel);
        self.on_group(operation, room, arguments)
    }

    /// Ann's request about the first channel or its group.
    pub fn as_ann(&self, request: Frame) -> Check {
        self.ann.ok(self.room.at(request)).map(drop)
    }

    pub fn as_bob(&self, request: Frame) -> Check {
        self.bob.ok(self.room.at(request)).map(drop)
    }

    pub fn kick(&self, room: &Room) -> Check {
        let kick = room.at(frame!(Kick { user: self.bob.user }));
        self.t.eventually("RI-4.3-M2", "a fence in every channel", || {
            let fenced = self.ann.ok(kick.clone())?;
            Ok((fenced.list("pending").is_empty() && fenced["more"] == 0).then_some(()))
        })
    }

    /// Ann's message in the first channel.
    pub fn post(&self) -> Check<Frame> {
        self.ann.post(&self.room, "text")
    }

    pub fn post_with(&self, qualities: Value) -> Check<Frame> {
        self.ann
            .ok(self.room.message("text").with("qualities", qualities))
    }

    /// Bob's entry of `Unread` for a channel, or null.
    pub fn unread(&self, room: &Room) -> Check<Value> {
        Ok(unread(&self.bob, room)?
            .into_iter()
            .find(|entry| entry["channel"] == room.channel)
            .unwrap_or_default())
    }

    pub fn expect_unread(&self, room: &Room, expected: Value) -> Check {
        self.t.fields(THIS, &self.unread(room)?, expected)
    }

    /// Bob's whole list, without live updates.
    pub fn list(&self) -> Check<ListClient<'_>> {
        self.list_with(table! {})
    }

    /// Bob's whole list, with these fields in every `ReadList`.
    pub fn list_with(&self, options: Value) -> Check<ListClient<'_>> {
        ListClient::open(&self.t, &self.bob, options)
    }

    /// Asserts the rejections of a request about a channel that the user may not read.
    pub fn expect_unreadable(&self, request: &Frame) -> Check {
        let nowhere = Room {
            group: self.t.name("nowhere"),
            ..self.room.clone()
        };
        self.bob
            .rejected(THIS, nowhere.at(request.clone()), "group_unknown")?;
        let at = |room: &Room| room.at(request.clone());
        let absent = self
            .bob
            .rejected(THIS, at(&self.named("secret")), "channel_unknown")?;
        let private = self
            .bob
            .rejected(THIS, at(&self.private_channel("secret")?), "channel_unknown")?;
        self.t.equal(
            THIS,
            "the text for a private channel",
            &private["message"],
            &absent["message"],
        )?;
        let outsider = self.t.user("eve")?;
        outsider.rejected(THIS, at(&self.named("absent")), "not_member")?;
        outsider.rejected(THIS, at(&self.room), "not_member").map(drop)
    }
}

pub fn mark_read(position: &Value) -> Frame {
    frame!(MarkRead {
        epoch: position["epoch"],
        seq: position["seq"]
    })
}

pub fn hide_message(position: &Value) -> Frame {
    frame!(Hide {
        epoch: position["epoch"],
        seqs: [&position["seq"]]
    })
}

pub fn hide_channel(position: &Value) -> Frame {
    frame!(KeepChannel {
        change: HIDE,
        epoch: position["epoch"],
        seq: position["seq"]
    })
}

/// All pages of `Unread`.
pub fn unread(session: &Session, room: &Room) -> Check<Vec<Value>> {
    pages(session, room.at(frame!(ReadUnread)), "channels", "channel")
}

/// All pages of `Totals`.
pub fn totals(session: &Session) -> Check<Vec<Value>> {
    pages(session, frame!(ReadTotals), "groups", "group")
}

fn pages(session: &Session, mut request: Frame, list: &str, name: &str) -> Check<Vec<Value>> {
    let mut items = Vec::new();
    loop {
        let page = session.ok(request.clone())?;
        items.extend_from_slice(page.list(list));
        match page.list(list).last() {
            _ if !page.bool("more") => return Ok(items),
            Some(last) if last.str(name) > request.str("after_name") => {
                request.set("after_name", &last[name])
            }
            _ => {
                return Err(Stop::setup(format!(
                    "a page with `more` does not advance: {page}"
                )));
            }
        }
    }
}
