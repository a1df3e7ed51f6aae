//! Rewrites of traffic, with which the self-test turns a conforming implementation into a different one.

use crate::frame::Frame;
use crate::net::{Close, Stream};

/// A fault or a lawful variation.
#[derive(Clone, Copy, Debug)]
pub struct Rewrite {
    /// A case name or a prefix. For a fault, the part before `/` is the clause that it breaks.
    pub cases: &'static str,
    /// The simulated behaviour.
    pub name: &'static str,
    /// Called for each well-formed frame of both directions; edits it in place.
    pub on_frame: fn(&mut Frame, &mut Wire<'_>),
    /// Called when the implementation closes the connection.
    pub on_close: fn(&mut Close),
}

impl Rewrite {
    /// A violation that one of `cases` must detect.
    pub const fn fault(
        cases: &'static str,
        name: &'static str,
        on_frame: fn(&mut Frame, &mut Wire<'_>),
    ) -> Self {
        Self {
            cases,
            name,
            on_frame,
            on_close: |_| {},
        }
    }

    /// Lawful behaviour that every case must accept. `cases` have traffic that it changes.
    pub const fn variation(
        cases: &'static str,
        name: &'static str,
        on_frame: fn(&mut Frame, &mut Wire<'_>),
    ) -> Self {
        Self::fault(cases, name, on_frame)
    }

    /// Also edits the implementation's close.
    pub const fn closing(self, on_close: fn(&mut Close)) -> Self {
        Self { on_close, ..self }
    }

    /// The clause that a fault breaks.
    pub fn clause(&self) -> &'static str {
        self.cases.split('/').next().unwrap_or_default()
    }
}

/// The circumstances of a frame, and the actions that a rewrite can take besides editing it.
pub struct Wire<'a> {
    /// The frame's stream. Assign another to move it.
    pub stream: Stream,
    pub to_edge: bool,
    /// The number of this connection within its case.
    pub connection: usize,
    /// The case's earlier frames as they were sent, each with the number of its connection.
    pub history: &'a [(usize, Frame)],
    pub effects: Effects,
}

/// The actions that a rewrite has requested; see the methods of [`Wire`].
#[derive(Default, PartialEq)]
pub struct Effects {
    pub fate: Fate,
    pub after: Vec<Vec<u8>>,
    pub replies: Vec<Vec<u8>>,
    pub close: Option<u32>,
}

/// The handling of the frame itself.
#[derive(Default, PartialEq)]
pub enum Fate {
    #[default]
    Forward,
    Discard,
    Delay,
}

impl<'a> Wire<'a> {
    /// Drops the frame.
    pub fn discard(&mut self) {
        self.effects.fate = Fate::Discard;
    }

    /// Keeps the frame back for a moment, so that frames that are not delayed overtake it.
    pub fn delay(&mut self) {
        self.effects.fate = Fate::Delay;
    }

    /// Sends another frame after this one, in the same direction and on the same stream.
    pub fn also(&mut self, frame: Frame) {
        self.also_bytes(frame.encode());
    }

    /// Like [`Self::also`], for any bytes.
    pub fn also_bytes(&mut self, bytes: Vec<u8>) {
        self.effects.after.push(bytes);
    }

    /// Sends a frame back to this frame's sender, on the control stream.
    pub fn reply(&mut self, frame: Frame) {
        self.effects.replies.push(frame.encode());
    }

    /// Closes both sides with an error number, after this frame.
    pub fn close(&mut self, code: u32) {
        self.effects.close = Some(code);
    }

    /// The earlier frames of a type on this connection, oldest first and before any rewrite.
    pub fn seen(&self, name: &str) -> Vec<&'a Frame> {
        let own = self
            .history
            .iter()
            .filter(|(connection, _)| *connection == self.connection);
        own.map(|(_, frame)| frame)
            .filter(|frame| frame.is(name))
            .collect()
    }

    /// Like [`Self::seen`], for all connections of the case.
    pub fn earlier(&self, name: &str) -> Vec<&'a Frame> {
        self.history
            .iter()
            .map(|(_, frame)| frame)
            .filter(|frame| frame.is(name))
            .collect()
    }
}
