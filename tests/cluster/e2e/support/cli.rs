//! Runs the binary to completion, and checks its exit code and output.

use std::ffi::OsStr;
use std::fmt;
use std::process::{Command, Stdio};

use serde_json::Value;
use throng_cluster::system::blocking;

use crate::throng;

/// A command that has exited. Its `Display` shows the command line, the exit code and all output.
#[derive(Debug)]
pub struct Finished {
    command: String,
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs `throng` without input.
pub fn run(args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Finished {
    Finished::of(Command::new(throng().path()).args(args).stdin(Stdio::null()))
}

/// The example configuration of `core` or `gateway`.
pub fn example(kind: &str) -> String {
    run(["config", kind]).ok()
}

impl Finished {
    pub fn of(command: &mut Command) -> Self {
        let output = blocking(|| command.output()).expect("it runs");
        let text = |bytes| String::from_utf8(bytes).expect("text");
        Self {
            command: format!("{command:?}"),
            code: output.status.code(),
            stdout: text(output.stdout),
            stderr: text(output.stderr),
        }
    }

    pub fn is_ok(&self) -> bool {
        self.code == Some(0)
    }

    /// Stdout followed by stderr.
    pub fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Parses stdout, whatever the exit code.
    #[track_caller]
    pub fn json(&self) -> Value {
        match serde_json::from_str(&self.stdout) {
            Ok(json) => json,
            Err(error) => panic!("{error} in the output of {self}"),
        }
    }

    #[track_caller]
    pub fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{self}");
        self
    }

    /// Asserts success, and returns stdout.
    #[track_caller]
    pub fn ok(self) -> String {
        self.exits(0).stdout
    }

    /// Asserts the exit code, and a text on its stream: stdout for a result (0 and 1), and stderr for an error.
    #[track_caller]
    pub fn prints(self, code: i32, text: &str) -> Self {
        let stream = if code < 2 { &self.stdout } else { &self.stderr };
        assert!(stream.contains(text), "no {text:?} from {self}");
        self.exits(code)
    }

    /// Asserts the exit code, and a text on either stream.
    #[track_caller]
    pub fn reports(self, code: i32, text: &str) -> Self {
        assert!(self.text().contains(text), "no {text:?} from {self}");
        self.exits(code)
    }

    /// Asserts any failure, and a text on stderr.
    #[track_caller]
    pub fn fails(self, text: &str) -> Self {
        assert!(
            !self.is_ok() && self.stderr.contains(text),
            "no failure with {text:?} from {self}"
        );
        self
    }
}

impl fmt::Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, exit code {:?}:\n{}", self.command, self.code, self.text())
    }
}
