//! The bodies of the fuzz targets. Each takes bytes, and panics if an invariant is violated.
//!
//! `fuzz/` builds a libFuzzer binary for each. This package's test replays the committed corpora through the same functions on the stable
//! toolchain, so every finding stays a regression test. Targets use no randomness or files, and no clock except for the CPU time limit in
//! [`message`].

pub mod base64;
pub mod cluster;
pub mod frame;
pub mod message;
pub mod record;
pub mod segment;
pub mod session;
pub mod stream;
pub mod token;

#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Also the name of the target's corpus and of its libFuzzer binary.
    pub name: &'static str,
    pub run: fn(&[u8]),
}

pub const TARGETS: &[Target] = &[
    Target {
        name: "frame",
        run: frame::run,
    },
    Target {
        name: "message",
        run: message::run,
    },
    Target {
        name: "session",
        run: session::run,
    },
    Target {
        name: "token",
        run: token::run,
    },
    Target {
        name: "record",
        run: record::run,
    },
    Target {
        name: "cluster",
        run: cluster::run,
    },
    Target {
        name: "segment",
        run: segment::run,
    },
    Target {
        name: "stream",
        run: stream::run,
    },
];
