//! The stand-in's side of typing and viewers. It records reports and feeds scripted states; `core/tests` covers the aggregation.

use parking_lot::Mutex;
use throng_protocol::cluster::{AudienceState, FeedEvent, Reply, TypingReport};
use throng_protocol::ids::ChannelNumber;
use tokio::sync::watch;
use tokio::time::Instant;

use super::State;

#[derive(Debug, Default)]
pub struct Audiences {
    /// With their arrival times.
    pub reports: Mutex<Vec<(Instant, TypingReport)>>,
    /// The last reported count of any channel.
    pub viewers: watch::Sender<u32>,
    /// The next feed that is woken sends these.
    pub(super) unsent: Mutex<Vec<FeedEvent>>,
}

impl State {
    pub fn publish_audience(&self, channel: u64, state: AudienceState) {
        let channel = ChannelNumber(channel);
        let event = FeedEvent::Audience { channel, state };
        self.audiences.unsent.lock().push(event);
        self.grown.send_modify(|grown| *grown += 1);
    }

    pub(super) fn take_typing(&self, report: TypingReport) -> Reply {
        let verdicts = report.typists.iter().map(|typist| {
            let Some(grant) = &typist.grant else { return Ok(()) };
            self.check_grant(grant, true)?;
            self.check_access(report.channel, Some(grant))
        });
        let reply = Reply::Typing(verdicts.collect());
        self.audiences.reports.lock().push((Instant::now(), report));
        reply
    }
}
