//! A running driver: requests on its stdin, replies and events on its stdout.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{matches, with};
use crate::stage::Stage;

/// The timeout of one reply or event, on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(45);

/// Lines that were read from a driver and not processed yet. A full queue blocks the driver.
const LINES_MAX: usize = 10_000;

/// The streams that a driver follows from the start, by the name of their events.
const STREAMS: [(&str, &str); 2] = [("signal", "signals"), ("profiles", "profile_changes")];

/// One SDK as one user.
pub struct Peer {
    pub user: &'static str,
    process: RefCell<Child>,
    lines: Receiver<Value>,
    /// Events that arrived and were not awaited yet, oldest first.
    events: RefCell<Vec<Value>>,
    used: RefCell<BTreeSet<String>>,
}

impl Peer {
    pub fn start(user: &'static str, mut driver: Command, stage: &Stage) -> Self {
        driver.arg(&stage.drivers_file).args([user, &stage.token(user)]);
        // The first program of each SDK's page passes the CA explicitly.
        driver
            .env("THRONG_SYSTEM_CA", "1")
            .env("SSL_CERT_FILE", &stage.ca);
        // On Linux, URLSession leaves the temporary file of a cancelled download there.
        driver.env("TMPDIR", stage.dir());
        let driver = driver.stdin(Stdio::piped()).stdout(Stdio::piped());
        let began = Instant::now();
        let mut process = driver.spawn().expect("the driver starts");
        let stdout = BufReader::new(process.stdout.take().expect("a pipe"));
        let (sender, lines) = mpsc::sync_channel(LINES_MAX);
        thread::spawn(move || {
            let mut lines = stdout.lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(serde_json::from_str(&line).unwrap_or(Value::String(line))))
        });
        let peer = Self {
            user,
            process: RefCell::new(process),
            lines,
            events: RefCell::default(),
            used: RefCell::default(),
        };
        assert_eq!(peer.reply("ready"), json!({"ready": true}), "{user}");
        println!(
            "{user}: connected {:.2?} after the start of its process",
            began.elapsed()
        );
        peer
    }

    /// Calls a method that must succeed, and returns its result.
    #[track_caller]
    pub fn call(&self, op: &str, args: &Value) -> Value {
        let mut reply = self.request(op, args);
        assert!(
            reply.get("error").is_none(),
            "{}: {op} {args}: {reply}",
            self.user
        );
        self.used.borrow_mut().insert(op.to_owned());
        reply["ok"].take()
    }

    /// Calls a method whose result must [match](matches).
    #[track_caller]
    pub fn expect(&self, op: &str, args: &Value, wanted: &Value) {
        let found = self.call(op, args);
        assert!(
            matches(&found, wanted),
            "{}: {op} {args}\n   found {found}\n  wanted {wanted}",
            self.user
        );
    }

    /// Calls a method that must fail with a code.
    #[track_caller]
    pub fn refused(&self, op: &str, args: &Value, code: &str) {
        let reply = self.request(op, args);
        assert_eq!(
            reply["error"]["code"], code,
            "{}: {op} {args}: {reply}",
            self.user
        );
    }

    /// Repeats a call until it fails, and returns the error.
    #[track_caller]
    pub fn until_refused(&self, op: &str, args: &Value) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(error) = self.request(op, args).get("error") {
                return error.clone();
            }
            assert!(
                Instant::now() < deadline,
                "{}: {op} {args} is never refused",
                self.user
            );
        }
    }

    /// Repeats a read until its result holds, and returns that result: for effects that no event announces.
    #[track_caller]
    pub fn poll(&self, op: &str, args: &Value, holds: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let found = self.call(op, args);
            if holds(&found) {
                return found;
            }
            assert!(
                Instant::now() < deadline,
                "{}: {op} {args}: still {found}",
                self.user
            );
        }
    }

    /// Waits for the oldest unconsumed event that [matches](matches), and consumes it.
    #[track_caller]
    pub fn event(&self, wanted: &Value) -> Value {
        self.event_where(wanted, |_| true)
    }

    /// The same, for an event that also satisfies a condition.
    #[track_caller]
    pub fn event_where(&self, wanted: &Value, holds: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        let mut events = self.events.borrow_mut();
        let is_it = |event: &Value| matches(event, wanted) && holds(event);
        let mut found = events.iter().position(is_it);
        while found.is_none() {
            let left = deadline.saturating_duration_since(Instant::now());
            let Ok(event) = self.lines.recv_timeout(left) else {
                let alike = events
                    .iter()
                    .rev()
                    .filter(|event| event["event"] == wanted["event"]);
                let last: Vec<String> = alike
                    .take(5)
                    .map(|event| format!("{:.2000}", event.to_string()))
                    .collect();
                panic!(
                    "{}: no event {wanted}; the last ones:\n{}",
                    self.user,
                    last.join("\n")
                );
            };
            found = is_it(&event).then_some(events.len());
            events.push(event);
        }
        let stream = STREAMS.iter().find(|(event, _)| wanted["event"] == *event);
        self.used
            .borrow_mut()
            .extend(stream.map(|(_, method)| (*method).to_owned()));
        events.remove(found.unwrap_or_default())
    }

    /// Whether such an event has arrived by now. It is not consumed.
    pub fn has_event(&self, wanted: &Value, holds: impl Fn(&Value) -> bool) -> bool {
        let mut events = self.events.borrow_mut();
        events.extend(self.lines.try_iter());
        events.iter().any(|event| matches(event, wanted) && holds(event))
    }

    /// Discards the events so far, so that only later ones can match.
    pub fn forget_events(&self) {
        self.call("state", &json!({}));
        self.events.borrow_mut().clear();
    }

    pub fn pid(&self) -> u32 {
        self.process.borrow().id()
    }

    /// The methods that have succeeded.
    pub fn used(&self) -> BTreeSet<String> {
        self.used.borrow().clone()
    }

    /// Ends the driver's input, upon which it must exit.
    pub fn finish(self) {
        drop(self.process.borrow_mut().stdin.take());
        while let line @ (Ok(_) | Err(RecvTimeoutError::Timeout)) = self.lines.recv_timeout(TIMEOUT) {
            assert!(line.is_ok(), "{} does not exit", self.user);
        }
        let status = self.process.borrow_mut().wait().expect("it has ended");
        assert!(status.success(), "{}: {status}", self.user);
    }

    #[track_caller]
    fn request(&self, op: &str, args: &Value) -> Value {
        let line = format!("{}\n", with(args, json!({"op": op})));
        let mut process = self.process.borrow_mut();
        let stdin = process.stdin.as_mut().expect("a pipe");
        stdin.write_all(line.as_bytes()).expect("the driver reads");
        self.reply(&line)
    }

    #[track_caller]
    fn reply(&self, request: &str) -> Value {
        loop {
            match self.lines.recv_timeout(TIMEOUT) {
                Ok(line) if line.get("event").is_some() => self.events.borrow_mut().push(line),
                Ok(line) if line.is_object() => return line,
                other => panic!("{}: no reply to {request}: {other:?}", self.user),
            }
        }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        let process = self.process.get_mut();
        // It has exited already, unless the scenario failed.
        let _ = process.kill();
        let _ = process.wait();
    }
}
