//! Cases of both roles, and the context in which one runs: assertions, deadlines and the wire log.
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::net::{Event, Stream, Transport};
use crate::proxy::Proxy;
use crate::runner::{Job, Subject};
use crate::value::{ToValue, Value};
use crate::wire_log::WireLog;

/// Stands for the clause in the name of the running case.
pub const THIS: &str = "";

/// The longest wait for one expected event. Generous, so that load does not change a verdict.
const PATIENCE: Duration = Duration::from_secs(15);
const DEADLINE: Duration = Duration::from_secs(90);
/// Covers the longest timeout of the specification several times.
const SLOW_DEADLINE: Duration = Duration::from_secs(240);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);

pub type Check<T = ()> = Result<T, Stop>;
type Body = Box<dyn Fn(&Context) -> Check + Send + Sync>;

/// The reason why a case ends early.
#[derive(Clone, Debug)]
pub enum Stop {
    /// Without a clause, a preparatory step has failed.
    Fail {
        clause: Option<String>,
        reason: String,
    },
    Skip(String),
    /// The implementation does not offer this transport.
    OtherTransport,
}

impl Stop {
    pub fn fail(clause: &str, reason: impl Display) -> Self {
        Self::Fail {
            clause: Some(clause.to_owned()),
            reason: reason.to_string(),
        }
    }

    pub fn setup(reason: impl Display) -> Self {
        Self::Fail {
            clause: None,
            reason: reason.to_string(),
        }
    }

    pub fn skip(reason: impl Display) -> Self {
        Self::Skip(reason.to_string())
    }
}

impl From<String> for Stop {
    fn from(reason: String) -> Self {
        Self::setup(reason)
    }
}

impl From<&str> for Stop {
    fn from(reason: &str) -> Self {
        Self::setup(reason)
    }
}

/// The side that a case judges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Server,
    Client,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Client => "client",
        }
    }
}

pub struct Case {
    /// `CLAUSE/what-it-does`.
    pub name: String,
    pub role: Role,
    /// The clauses that it must assert, beginning with the one in its name.
    pub clauses: Vec<String>,
    pub transports: Vec<Transport>,
    pub features: Vec<&'static str>,
    pub slow: bool,
    pub alone: bool,
    pub deadline: Duration,
    pub body: Body,
}

impl Case {
    /// Replaces [`THIS`] with the clause that it stands for.
    pub fn resolve<'a>(&'a self, clause: &'a str) -> &'a str {
        if clause == THIS { &self.clauses[0] } else { clause }
    }

    /// Declares more clauses. The case fails unless it asserts each.
    pub fn also(&mut self, clauses: &[&str]) -> &mut Self {
        self.clauses
            .extend(clauses.iter().map(|clause| (*clause).to_owned()));
        self
    }

    /// It waits for a timeout.
    pub fn slow(&mut self) -> &mut Self {
        self.slow = true;
        self.deadline = self.deadline.max(SLOW_DEADLINE);
        self
    }

    /// It disturbs other cases, so none runs beside it.
    pub fn alone(&mut self) -> &mut Self {
        self.alone = true;
        self
    }

    pub fn only(&mut self, transports: &[Transport]) -> &mut Self {
        self.transports = transports.to_vec();
        self
    }

    /// It is skipped for an implementation that lacks the feature.
    pub fn needs(&mut self, feature: &'static str) -> &mut Self {
        self.features.push(feature);
        self
    }

    pub fn deadline(&mut self, seconds: u64) -> &mut Self {
        self.deadline = Duration::from_secs(seconds);
        self
    }
}

/// The registry of cases.
#[derive(Default)]
pub struct Cases(Vec<Case>);

impl Cases {
    pub fn add(
        &mut self,
        role: Role,
        name: impl Into<String>,
        body: impl Fn(&Context) -> Check + Send + Sync + 'static,
    ) -> &mut Case {
        self.add_boxed(role, name.into(), Box::new(body))
    }

    pub fn sorted(mut self) -> Vec<Arc<Case>> {
        self.0.sort_by(|a, b| (a.role, &a.name).cmp(&(b.role, &b.name)));
        self.0.into_iter().map(Arc::new).collect()
    }

    fn add_boxed(&mut self, role: Role, name: String, body: Body) -> &mut Case {
        self.0.push(Case {
            clauses: name.split('/').take(1).map(str::to_owned).collect(),
            name,
            role,
            transports: Transport::ALL.to_vec(),
            features: Vec::new(),
            slow: false,
            alone: false,
            deadline: DEADLINE,
            body,
        });
        self.0.last_mut().expect("a case was just added")
    }
}

/// Every case, by role and name.
pub fn all() -> Vec<Arc<Case>> {
    let mut cases = Cases::default();
    crate::server::cases::cases(&mut cases);
    crate::client::cases(&mut cases);
    cases.sorted()
}

/// One run of a case. Clones share its assertions and its log.
#[derive(Clone)]
pub struct Context {
    pub case: Arc<Case>,
    pub transport: Transport,
    pub subject: Subject,
    pub rewrite: Option<Arc<Proxy>>,
    pub seed: u64,
    pub deadline: Instant,
    pub log: Arc<WireLog>,
    /// A protocol violation on any connection. It fails the case even if no step has noticed it.
    pub violation: Arc<OnceLock<Stop>>,
    /// Keeps this run's names apart from all others on the target.
    prefix: String,
    asserted: Arc<Mutex<BTreeSet<String>>>,
}

impl Context {
    pub fn new(job: &Job) -> Self {
        Self {
            case: Arc::clone(&job.case),
            transport: job.transport,
            subject: job.subject.clone(),
            rewrite: job.rewrite.clone(),
            seed: job.seed,
            deadline: Instant::now() + job.case.deadline,
            log: Arc::new(WireLog::new()),
            prefix: format!("c{:011x}", rand::random::<u64>() >> 20),
            violation: Arc::default(),
            asserted: Arc::default(),
        }
    }

    /// Asserts a clause.
    pub fn check(&self, clause: &str, holds: bool, reason: impl Display) -> Check {
        self.under(clause, if holds { Ok(()) } else { Err(Stop::setup(reason)) })
    }

    pub fn equal(&self, clause: &str, subject: &str, actual: impl ToValue, expected: impl ToValue) -> Check {
        let (actual, expected) = (actual.to_value(), expected.to_value());
        self.check(
            clause,
            actual == expected,
            format_args!("{subject}: expected {expected}, got {actual}"),
        )
    }

    /// Asserts the fields that `expected` names, and ignores the others.
    pub fn fields(&self, clause: &str, actual: &Value, expected: Value) -> Check {
        self.check(
            clause,
            actual.has(&expected),
            format_args!("expected {expected} in {actual}"),
        )
    }

    /// Asserts that a step has succeeded. A failure that names a clause keeps it.
    pub fn under<T>(&self, clause: &str, step: Check<T>) -> Check<T> {
        self.asserted.lock().insert(self.case.resolve(clause).to_owned());
        match step {
            Err(Stop::Fail { clause: None, reason }) => Err(Stop::fail(clause, reason)),
            other => other,
        }
    }

    /// Polls for a state that no frame announces.
    pub fn eventually<T>(
        &self,
        clause: &str,
        awaited: &str,
        mut probe: impl FnMut() -> Check<Option<T>>,
    ) -> Check<T> {
        let (deadline, mut interval) = (self.patience(), POLL_INTERVAL_MIN);
        loop {
            if let Some(found) = self.under(clause, probe())? {
                return Ok(found);
            }
            self.check(
                clause,
                Instant::now() < deadline,
                format_args!("timed out waiting for {awaited}"),
            )?;
            self.pause(interval);
            interval = POLL_INTERVAL_MAX.min(interval * 2);
        }
    }

    /// Lets time pass, for backoff and for clauses about time.
    pub fn pause(&self, duration: Duration) {
        std::thread::sleep(duration.min(self.deadline.saturating_duration_since(Instant::now())));
    }

    /// The deadline for one expected event.
    pub fn patience(&self) -> Instant {
        self.deadline.min(Instant::now() + PATIENCE)
    }

    /// A name that no other run uses. Names sort like their labels.
    pub fn name(&self, label: &str) -> String {
        format!("{}-{label}", self.prefix)
    }

    /// The adapter's command line; empty in a server case.
    pub fn command(&self) -> &[String] {
        match &self.subject {
            Subject::Client(command) => command,
            Subject::Server(_) => &[],
        }
    }

    pub fn note(&self, text: impl Display) {
        self.log.note(&text.to_string());
    }

    pub fn log_sent(&self, peer: impl Display, stream: Stream, bytes: &[u8]) {
        self.log.frame(format!("{peer} → {stream}"), bytes);
    }

    pub fn log_event(&self, peer: impl Display, event: &Event) {
        self.log.event(&peer.to_string(), event);
    }

    /// A declared clause that no assertion has named.
    pub fn unasserted(&self) -> Option<&String> {
        let asserted = self.asserted.lock();
        self.case
            .clauses
            .iter()
            .find(|clause| !asserted.contains(*clause))
    }
}

/// Unix milliseconds.
pub fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
