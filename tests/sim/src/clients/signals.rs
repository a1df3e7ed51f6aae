//! Sends signals, and records the received ones.

use throng_client::{Client as Sdk, RequestError, Signals, State};
use throng_protocol::session::client::Signal;

use super::{Driver, asks::unnamed};
use crate::history::{Answer, Ask, Channel, Group, Op, User, What};
use crate::qualities;

/// The content type of the workload's signals. Typing is aggregated instead of forwarded; the scenario `hot` checks it.
const CONTENT_TYPE: &str = "cursor";

impl Driver {
    /// Sends a signal whose body identifies the operation.
    pub(super) async fn signal(&self, sdk: &Sdk, op: Op, ask: Ask) -> Result<Answer, RequestError> {
        let Ask::Signal {
            group,
            channel,
            to,
            low,
        } = ask
        else {
            return Ok(unnamed());
        };
        let (group, channel) = (group.id(), channel.map(Channel::id));
        let signal = Signal {
            body: qualities::signal_body(op).into(),
            users: to.into_iter().map(User::id).collect(),
            low,
            ..Signal::new(CONTENT_TYPE)
        };
        sdk.signal(&group, channel.as_ref(), signal).await?;
        Ok(Answer::Done)
    }

    /// Records each received signal with the number of the current connection.
    pub(super) async fn record_signals(self, sdk: Sdk, mut signals: Signals) {
        let (states, mut last_connection) = (sdk.state(), 0);
        while let Some(signal) = signals.recv().await {
            if let State::Open { connection, .. } = &*states.borrow() {
                last_connection = *connection;
            }
            let op = qualities::signal_of(&signal.body).filter(|_| signal.content_type == CONTENT_TYPE);
            self.record(What::Heard {
                op,
                group: Group::named(&signal.group),
                channel: signal.channel.as_ref().and_then(Channel::named),
                sender: User::named(&signal.sender),
                connection: last_connection,
            });
        }
    }
}
