//! Records the invocation and response times of operations, on one monotonic clock.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::recording::{Answer, Ask, Call, UserIndex};

#[derive(Debug)]
pub struct Recorder {
    began: Instant,
    calls: Mutex<Vec<Call>>,
    /// The number of sends and reads in flight, by channel.
    open: watch::Sender<BTreeMap<usize, usize>>,
}

impl Recorder {
    /// Starts the clock.
    pub fn new() -> Self {
        Self {
            began: Instant::now(),
            calls: Mutex::default(),
            open: watch::Sender::default(),
        }
    }

    /// Microseconds since the recorder was created.
    pub fn now_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Records the invocation, awaits `answer`, and records the response. A cancelled operation keeps an unknown outcome.
    pub async fn ask(
        &self,
        user: UserIndex,
        edge: usize,
        ask: Ask,
        answer: impl Future<Output = Answer>,
    ) -> Answer {
        let channel = ask.channel();
        let index = {
            let mut all = self.calls.lock();
            all.push(Call {
                user,
                edge,
                from_us: self.now_us(),
                to_us: None,
                ask,
                answer: Answer::Unknown {
                    text: "never answered".to_owned(),
                },
            });
            all.len() - 1
        };
        self.count(channel, |open| *open += 1);
        let answer = answer.await;
        let to_us = self.now_us();
        let mut all = self.calls.lock();
        (all[index].to_us, all[index].answer) = (Some(to_us), answer.clone());
        drop(all);
        self.count(channel, |open| *open = open.saturating_sub(1));
        answer
    }

    fn count(&self, channel: Option<usize>, change: impl FnOnce(&mut usize)) {
        if let Some(channel) = channel {
            self.open
                .send_modify(|open| change(open.entry(channel).or_default()));
        }
    }

    /// Waits until a new operation brings the number in flight in a channel to at least `count`.
    pub async fn busy(&self, channel: usize, count: usize, patience: Duration) -> Result<()> {
        let mut open = self.open.subscribe();
        let mut before = usize::MAX;
        let busy = open.wait_for(|open| {
            let now = open.get(&channel).copied().unwrap_or_default();
            let more = now > before;
            before = now;
            more && now >= count
        });
        let found = tokio::time::timeout(patience, busy).await;
        let found = found.with_context(|| format!("there were never {count} operations in flight"))?;
        found.map(drop).context("the recorder was dropped")
    }

    /// Takes the operations recorded so far.
    pub fn take(&self) -> Vec<Call> {
        std::mem::take(&mut self.calls.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_invocation_is_recorded_before_its_response() {
        let recorder = Recorder::new();
        let during = async {
            let open = recorder.calls.lock().clone();
            assert_eq!(open.len(), 1);
            assert_eq!((open[0].to_us, open[0].answer.name()), (None, "unknown"));
            Answer::Done
        };
        recorder.ask(1, 0, Ask::Join, during).await;
        let calls = recorder.take();
        assert_eq!((calls[0].user, &calls[0].answer), (1, &Answer::Done));
        assert!(calls[0].to_us.expect("answered") >= calls[0].from_us);
        assert!(recorder.take().is_empty());
    }

    #[tokio::test]
    async fn busy_waits_for_enough_operations_in_flight_in_one_channel() {
        let recorder = Recorder::new();
        let ask = || {
            recorder.ask(
                1,
                0,
                Ask::Read {
                    channel: 1,
                    behind: None,
                },
                std::future::pending(),
            )
        };
        let none = recorder.busy(1, 1, Duration::from_millis(1)).await;
        assert!(none.is_err());
        let other = recorder.ask(
            1,
            0,
            Ask::Read {
                channel: 0,
                behind: None,
            },
            std::future::pending(),
        );
        tokio::select! {
            biased;
            busy = recorder.busy(1, 2, Duration::from_secs(60)) => busy.expect("two are in flight"),
            _ = async { tokio::join!(other, ask(), async { tokio::task::yield_now().await; ask().await }) } => {}
        }
        let open = recorder.open.borrow().clone();
        assert_eq!(open, BTreeMap::from([(0, 1), (1, 2)]));
    }

    #[tokio::test]
    async fn a_cancelled_operation_keeps_an_unknown_outcome() {
        let recorder = Recorder::new();
        let given_up = recorder.ask(1, 0, Ask::Leave, std::future::pending());
        drop(tokio::time::timeout(Duration::ZERO, given_up).await);
        let calls = recorder.take();
        assert_eq!((calls[0].to_us, calls[0].answer.name()), (None, "unknown"));
    }
}
