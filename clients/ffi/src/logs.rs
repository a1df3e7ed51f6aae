//! A `tracing` subscriber that queues the SDK's events for the application.
//!
//! Each language reads the queue on a thread of its own. The library never calls the application, so a slow or failing
//! handler cannot stall a session, and an interpreter that is shutting down is not entered.

use std::collections::VecDeque;
use std::fmt::{self, Write as _};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::fork::Process;

/// The records that wait for the handler. Further ones are only counted.
const QUEUED_MAX: usize = 256;

// The severity of a log record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, uniffi::Enum)]
#[non_exhaustive]
pub enum LogLevel {
    // A failure that may have lost local data.
    Error,
    // A failure that the client works around.
    Warning,
    // A change of the connection.
    Info,
    // A detail for troubleshooting.
    Debug,
}

// A log line. It contains neither tokens nor message texts.
#[derive(Debug, Clone, uniffi::Record)]
#[non_exhaustive]
pub struct LogRecord {
    // The severity.
    pub level: LogLevel,
    // The module that has written it.
    pub target: String,
    // The text, followed by fields as `name=value`.
    pub message: String,
}

// Sets the most verbose level that this process logs; nothing turns logging off.
#[uniffi::export]
pub fn set_log_level(level: Option<LogLevel>) {
    Process::current().logs.lock().level = level;
    // It fails after the first call.
    let _ = tracing::subscriber::set_global_default(Forwarder);
}

// Blocks until there is a log record, and returns the oldest.
#[uniffi::export]
pub fn next_log() -> LogRecord {
    let logs = &Process::current().logs;
    let mut queue = logs.lock();
    loop {
        if let Some(record) = queue.records.pop_front() {
            return record;
        }
        if queue.dropped > 0 {
            let dropped = std::mem::take(&mut queue.dropped);
            return LogRecord {
                level: LogLevel::Warning,
                target: module_path!().to_owned(),
                message: format!("the log handler is too slow: {dropped} records were dropped"),
            };
        }
        queue = logs.queued.wait(queue).unwrap_or_else(PoisonError::into_inner);
    }
}

/// The log queue of a process.
#[derive(Default)]
pub(crate) struct Logs {
    queue: Mutex<Queue>,
    queued: Condvar,
}

#[derive(Default)]
struct Queue {
    level: Option<LogLevel>,
    records: VecDeque<LogRecord>,
    dropped: u64,
}

impl Logs {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Forwarder;

/// The events of other crates may show the contents of frames.
fn is_forwarded(metadata: &Metadata<'_>) -> bool {
    metadata.is_event() && metadata.target().starts_with("throng")
}

fn level(metadata: &Metadata<'_>) -> LogLevel {
    match *metadata.level() {
        Level::ERROR => LogLevel::Error,
        Level::WARN => LogLevel::Warning,
        Level::INFO => LogLevel::Info,
        _ => LogLevel::Debug,
    }
}

impl Subscriber for Forwarder {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        match is_forwarded(metadata) {
            true => Interest::sometimes(),
            false => Interest::never(),
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_forwarded(metadata) && Some(level(metadata)) <= Process::current().logs.lock().level
    }

    fn event(&self, event: &Event<'_>) {
        let mut message = String::new();
        // The macros record the message first. Writing to a string cannot fail.
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(message, "{value:?}"),
                name => write!(message, " {name}={value:?}"),
            };
        });
        let logs = &Process::current().logs;
        let mut queue = logs.lock();
        if queue.records.len() == QUEUED_MAX {
            queue.dropped += 1;
            return;
        }
        queue.records.push_back(LogRecord {
            level: level(event.metadata()),
            target: event.metadata().target().to_owned(),
            message,
        });
        logs.queued.notify_one();
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
