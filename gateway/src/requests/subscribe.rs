//! The subscribe handler: obtains the grant, the channel's feed and the start position, then responds.
//!
//! The grant is validated against the fences received on the feed. A grant older than a fence is refetched. A
//! grant that names a fence not yet received waits for the feed, so that a readmitted user starts after that
//! fence.

use std::sync::Arc;

use throng_fanout::{Ask, SubscribeError, Subscription};
use throng_protocol::cluster::{Anchor, ChannelInfo, Direction};
use throng_protocol::code::Code;
use throng_protocol::ids::{Position, Seq, Ts};
use throng_protocol::message::{
    Place, RequestId, Resume, Start, Subscribe, SubscribeOptions, Subscribed, Unsubscribe,
};
use tokio::time::Duration;

use super::{Answer, Requests, carry_out, done};
use crate::cache::directory::{Granted, KnownChannel};
use crate::limits::ELECTION_WAIT;
use crate::live::channels::{Channel, Opening, SubscribeFailure};
use crate::live::member::Reserved;
use crate::refused::Refused;
use crate::upstream::{Deadline, PageQuery};

/// The position of a timestamp in a log.
#[derive(Debug, Clone, Copy)]
struct Located {
    /// The last entry at or before the timestamp; seq 0 if there is none.
    position: Position,
    /// That entry's timestamp.
    ts: Ts,
    /// The end of the log, if it was read.
    log: Option<Position>,
    /// The timestamp is later than every entry of the log.
    ahead: bool,
}

carry_out! {
    Subscribe by subscribe_one,
    Unsubscribe by unsubscribe,
    Resume by resumed,
}

impl Requests {
    async fn subscribe_one(&self, subscribe: Subscribe) -> Result<Answer, Refused> {
        let place = Place {
            group: subscribe.group,
            channel: subscribe.channel,
            position: subscribe.position,
            ts: subscribe.ts,
        };
        self.subscribe(subscribe.request, place, subscribe.options).await
    }

    async fn unsubscribe(&self, unsubscribe: Unsubscribe) -> Result<Answer, Refused> {
        let channel = unsubscribe.channel;
        match self.member.unsubscribe(channel) {
            true => Ok(done(unsubscribe.request)),
            false => {
                let text = format!("channel {channel} is not subscribed");
                Err(Refused::new(Code::NotSubscribed, text))
            }
        }
    }

    /// Not called in practice: the session splits a resume into one subscribe per position.
    async fn resumed(&self, resume: Resume) -> Result<Answer, Refused> {
        Ok(done(resume.request))
    }

    /// Subscribes to a channel. Deliveries start once the response is written.
    pub async fn subscribe(
        &self,
        id: RequestId,
        place: Place,
        options: SubscribeOptions,
    ) -> Result<Answer, Refused> {
        let mut reserved = None;
        let begun = self.begin(id, place, options, &mut reserved).await;
        if begun.is_err()
            && let Some(channel) = reserved
        {
            // Frees the slot, unless a concurrent request has started the same subscription.
            self.member.ended(&channel);
        }
        begun
    }

    async fn begin(
        &self,
        id: RequestId,
        place: Place,
        options: SubscribeOptions,
        reserved: &mut Option<Arc<Channel>>,
    ) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let (mut granted, known) = self.readable_known(&place.group, &place.channel, by).await?;
        let KnownChannel { info, private, .. } = known;
        let (mut located, mut log, mut judged) = (None, None, None);
        if private {
            // Open the feed while the shard checks the user's access.
            self.context.live.channels.follow(&info);
            judged = Some(self.check_access(&info, &mut granted, by).await?);
        }
        loop {
            let channel = self.context.live.channels.follow(&info);
            if options.allow_skip {
                channel.policy.before_skipping(by).await;
            }
            if !self.opened(&channel, by).await? {
                continue;
            }
            // The open feed may show that the channel is private. Check access before the errors below, which would reveal that it exists.
            if channel.is_private() && judged.is_none() {
                judged = Some(self.check_access(&info, &mut granted, by).await?);
            }
            refresh_policy(&channel, &place, options, by).await;
            match self.member.reserve(&channel) {
                Reserved::Full => {
                    let text = "the session has reached its subscription limit";
                    return Err(Refused::new(Code::TooManySubscriptions, text));
                }
                Reserved::New => *reserved = Some(Arc::clone(&channel)),
                Reserved::Held => {}
            }
            if place.ts != Ts(0) && located.is_none() {
                located = Some(self.locate(&channel, place.ts, &mut granted, by).await?);
            }
            let ask = Ask {
                seat: self.member.seat,
                request: id,
                rights: granted.rights,
                position: located.map_or(place.position, |located| located.position),
                located: located.is_some(),
                log: log.or(located.and_then(|located| located.log)),
                // The shard's access check is irrelevant if the channel has become public since.
                judged: judged.filter(|_| channel.is_private()),
            };
            match channel.subscribe(ask, options) {
                Ok(begun) => {
                    self.member.hold(&channel, history_until(&begun));
                    let message = subscribed(id, place, &info, begun, located).into();
                    let attach = Some(channel);
                    return Ok(Answer { message, attach });
                }
                Err(SubscribeFailure::Fanout(error)) => {
                    let known = log.is_some() || located.is_some();
                    self.prepare(error, &channel, &mut granted, by).await?;
                    (log, located, judged) = (None, None, None);
                    match error {
                        SubscribeError::HeadNeeded if known => by.wait(ELECTION_WAIT).await,
                        SubscribeError::HeadNeeded => {
                            log = Some(self.head(&channel, &place, &mut granted, by).await?);
                        }
                        _ => {}
                    }
                }
                Err(SubscribeFailure::Gone) => {
                    if by.passed() {
                        return Err(Refused::unavailable("the channel's feed was closing"));
                    }
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            }
        }
    }

    /// Waits until the channel's feed is open; `false` if the caller should follow it again, because its shard did not know it.
    async fn opened(&self, channel: &Channel, by: Deadline) -> Result<bool, Refused> {
        match channel.opened(by).await {
            Some(Opening::Open) => return Ok(true),
            Some(Opening::Unknown) => {
                let directory = &self.context.directory;
                directory.confirm_channel(channel.info(), by).await?;
                by.wait(ELECTION_WAIT).await;
            }
            Some(Opening::Waits) | None => {}
        }
        match by.passed() {
            true => Err(Refused::unavailable("timed out opening the channel's feed")),
            false => Ok(false),
        }
    }

    /// Prepares another attempt after the fan-out has refused a subscription.
    async fn prepare(
        &self,
        error: SubscribeError,
        channel: &Arc<Channel>,
        granted: &mut Granted,
        by: Deadline,
    ) -> Result<(), Refused> {
        if by.passed() {
            return Err(Refused::unavailable("timed out opening the channel's feed"));
        }
        match error {
            SubscribeError::Stale => self.renew(granted, &channel.info().group, by).await,
            SubscribeError::NotTold => {
                channel.poll_head();
                match channel.wait_for_fences(granted.rights.fenced, by.at()).await {
                    true => Ok(()),
                    false => Err(Refused::unavailable(
                        "the channel's feed lags behind a change of rights",
                    )),
                }
            }
            // Nothing to prepare here: the caller waits for the feed to open or catch up, or reads the log's head.
            SubscribeError::HeadNeeded | SubscribeError::NotOpen => Ok(()),
            // The next attempt checks access at the shard.
            SubscribeError::AccessNeeded => Ok(()),
        }
    }

    /// Reads the head of the log.
    async fn head(
        &self,
        channel: &Channel,
        place: &Place,
        granted: &mut Granted,
        by: Deadline,
    ) -> Result<Position, Refused> {
        let ask = PageQuery::behind(place.position.seq, 1);
        let page = self.page(channel.info(), ask, granted, by).await?;
        Ok(Position {
            epoch: page.epoch,
            seq: page.head,
        })
    }

    /// Finds the last entry at or before `ts`: in the hot ring if possible, otherwise in the log.
    async fn locate(
        &self,
        channel: &Channel,
        ts: Ts,
        granted: &mut Granted,
        by: Deadline,
    ) -> Result<Located, Refused> {
        if let Some((position, at)) = channel.locate(ts) {
            return Ok(Located {
                position,
                ts: at,
                log: None,
                ahead: false,
            });
        }
        let ask = PageQuery {
            anchor: Anchor::Ts(Ts(ts.0.saturating_add(1))),
            direction: Direction::Before,
            limit: 1,
            grant: None,
        };
        let page = self.page(channel.info(), ask, granted, by).await?;
        let (seq, at) = match page.entries.last() {
            Some(entry) => (entry.seq, entry.ts),
            None => (Seq(0), Ts(0)),
        };
        let epoch = page.epoch;
        Ok(Located {
            position: Position { epoch, seq },
            ts: at,
            log: Some(Position {
                epoch,
                seq: page.head,
            }),
            ahead: seq == page.head && at < ts,
        })
    }
}

/// Waits for a recent delivery policy if the subscription may begin with a skip.
async fn refresh_policy(channel: &Channel, place: &Place, options: SubscribeOptions, by: Deadline) {
    if options.allow_skip && channel.has_long_backlog(place) {
        channel.policy.refreshed(by).await;
    }
}

/// The last entry that a subscription replays; 0 if it starts at the head.
fn history_until(begun: &Subscription) -> Seq {
    match begun.start {
        Start::Resumed | Start::FullRetention if begun.position.seq < begun.head => begun.head,
        _ => Seq(0),
    }
}

fn subscribed(
    request: RequestId,
    place: Place,
    info: &ChannelInfo,
    begun: Subscription,
    located: Option<Located>,
) -> Subscribed {
    let located = located.filter(|located| located.position == begun.position);
    let ahead = located.is_some_and(|located| located.ahead) && begun.start == Start::Resumed;
    Subscribed {
        request,
        group: place.group,
        channel_name: place.channel,
        channel: info.number,
        position: begun.position,
        head: begun.head,
        start: if ahead { Start::FullAhead } else { begun.start },
        ts: located.map(|located| located.ts).or(begun.ts).unwrap_or_default(),
    }
}
