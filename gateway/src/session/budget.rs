//! Per-session rate limits, enforced by backpressure.
//!
//! A session over a limit is neither refused nor closed. The edge stops reading its control stream until it
//! is within the limit again, and QUIC flow control blocks the client. Normal clients stay far below the
//! limits; a hostile one gets a bounded share of the edge.

use throng_protocol::message::Signal;
use throng_protocol::rate::Bucket;
use throng_protocol::session::server::ServerRequest;

use crate::limits::{
    CONTROL_FRAMES_RATE, FRAMES_RATE, GROUP_SIGNALS_RATE, INBOX_READ_COST, LOOKUPS_RATE, MEMBER_SEARCH_COST,
    RECEIPTS_READ_COST, REPORT_COST, SETTING_WRITES_RATE, SIGNALS_RATE, TARGETED_USERS_MAX, TYPING_RATE,
};

/// The frame types of ping, pong and error, which are also charged to a lower rate of their own.
const CONTROL_FRAMES: [u8; 3] = [20, 21, 23];

/// A session's token buckets. `frame` and `request` return the milliseconds for which to stop reading.
#[derive(Debug, Default)]
pub(super) struct Budget {
    frames: Bucket,
    control_frames: Bucket,
    lookups: Bucket,
    /// Allocated on first use.
    writes: Option<Box<WriteBuckets>>,
}

#[derive(Debug, Default)]
struct WriteBuckets {
    setting_writes: Bucket,
    signals: Bucket,
    group_signals: Bucket,
    typing: Bucket,
}

impl Budget {
    /// Charges a received frame. Unknown types are charged like pings.
    pub fn frame(&mut self, now_ms: u64, kind: u8) -> u64 {
        let wait = self.frames.borrow(FRAMES_RATE, now_ms, 1);
        let is_known_kind = throng_protocol::message::Message::kind_name(kind).is_some();
        if is_known_kind && !CONTROL_FRAMES.contains(&kind) {
            return wait;
        }
        wait.max(self.control_frames.borrow(CONTROL_FRAMES_RATE, now_ms, 1))
    }

    /// Charges a request. One rate covers subscriptions, opening direct chats, reports, and reads of the inbox, members, bans, reactions,
    /// receipts, presence, invitations, profiles, notification settings, devices and blocks. Writes of the last five, of join policies and
    /// creators, and `ShareReceipts` share another rate. Other requests are not charged here.
    pub fn request(&mut self, now_ms: u64, request: &ServerRequest) -> u64 {
        let cost = match request {
            ServerRequest::Subscribe(_) | ServerRequest::Unsubscribe(_) => 1,
            ServerRequest::ReadInbox(_) => INBOX_READ_COST,
            ServerRequest::Report(_) | ServerRequest::ReadReports(_) => REPORT_COST,
            ServerRequest::ReadInvitations(_) | ServerRequest::RevokeInvitation(_) => REPORT_COST,
            ServerRequest::SearchMembers(_) => MEMBER_SEARCH_COST,
            ServerRequest::ReadReceipts(_) => RECEIPTS_READ_COST,
            ServerRequest::CloseReport(_) => 1,
            ServerRequest::Resume(resume) => u32::try_from(resume.places.len()).unwrap_or(u32::MAX),
            ServerRequest::ReadMembers(_)
            | ServerRequest::ReadProfiles(_)
            | ServerRequest::OpenDirect(_)
            | ServerRequest::ReadBans(_)
            | ServerRequest::ReadJoinPolicy(_)
            | ServerRequest::PreviewInvitation(_)
            | ServerRequest::ReadBlocks(_)
            | ServerRequest::ReadReactors(_)
            | ServerRequest::ReadOwnReactions(_)
            | ServerRequest::ReadGroupProfile(_)
            | ServerRequest::ReadNotifications(_)
            | ServerRequest::ReadDevices(_) => 1,
            // Each name may cost a directory read, before the shard has checked the permission.
            ServerRequest::FindMembers(find) => u32::try_from(find.users.len().max(1)).unwrap_or(u32::MAX),
            ServerRequest::ReadOnline(read) => u32::try_from(read.users.len()).unwrap_or(u32::MAX),
            ServerRequest::SetProfile(_)
            | ServerRequest::SetGroupProfile(_)
            | ServerRequest::SetNotifications(_)
            | ServerRequest::SetQuietHours(_)
            | ServerRequest::SetBlock(_)
            | ServerRequest::SetJoinPolicy(_)
            | ServerRequest::HandOver(_)
            | ServerRequest::CreateInvitation(_)
            | ServerRequest::ShareReceipts(_)
            | ServerRequest::RegisterDevice(_)
            | ServerRequest::RemoveDevice(_) => {
                return self.writes.get_or_insert_default().setting_writes.borrow(
                    SETTING_WRITES_RATE,
                    now_ms,
                    1,
                );
            }
            _ => return 0,
        };
        self.lookups.borrow(LOOKUPS_RATE, now_ms, cost)
    }

    /// Charges a signal. A signal that exceeds its rate is refused, because a delayed one is useless. The error is the retry delay in
    /// milliseconds.
    pub fn signal(&mut self, now_ms: u64, signal: &Signal) -> Result<(), u32> {
        let is_targeted = (1..=TARGETED_USERS_MAX).contains(&signal.users.len());
        let writes = self.writes.get_or_insert_default();
        let (bucket, rate) = match signal.channel.is_none() && !is_targeted {
            false if signal.is_typing() => (&mut writes.typing, TYPING_RATE),
            false => (&mut writes.signals, SIGNALS_RATE),
            true => (&mut writes.group_signals, GROUP_SIGNALS_RATE),
        };
        if bucket.take(rate, now_ms) {
            Ok(())
        } else {
            Err(1_000 / rate.per_second)
        }
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId, Position, Ts, UserId};
    use throng_protocol::limits::{MEMBERS_MAX, RESUME_POSITIONS_MAX, SUBSCRIPTIONS_MAX};
    use throng_protocol::message::{
        FindMembers, Place, ReadMembers, ReadOnline, RemoveDevice, Resume, SetProfile, Unsubscribe,
    };

    use super::*;

    fn resume(count: usize) -> ServerRequest {
        let position = Place {
            group: GroupId::new("g").expect("valid"),
            channel: ChannelId::new("c").expect("valid"),
            position: Position::default(),
            ts: Ts(0),
        };
        ServerRequest::Resume(Resume {
            request: 1,
            places: vec![position; count],
            options: Default::default(),
        })
    }

    #[test]
    fn a_well_behaved_client_is_never_throttled() {
        let mut budget = Budget::default();
        // The client resumes all its subscriptions twice, and then runs for an hour.
        for _ in 0..2 * SUBSCRIPTIONS_MAX / RESUME_POSITIONS_MAX {
            assert_eq!(budget.request(0, &resume(RESUME_POSITIONS_MAX)), 0);
        }
        for second in 0..3_600 {
            assert_eq!(budget.frame(second * 1_000, 20), 0);
            assert!((0..5_000).all(|_| budget.frame(second * 1_000, 16) == 0));
        }
    }

    #[test]
    fn pings_and_subscription_requests_have_separate_rates() {
        let mut budget = Budget::default();
        let pings = (0..CONTROL_FRAMES_RATE.burst).map(|_| budget.frame(0, 20)).max();
        assert_eq!(pings, Some(0));
        assert_eq!(
            budget.frame(0, 20),
            1_000 / u64::from(CONTROL_FRAMES_RATE.per_second)
        );
        assert!(budget.frame(0, 100) > 0, "an unknown type is charged like a ping");
        assert_eq!(budget.frame(0, 10), 0, "sends go on");
        let channel = ChannelNumber(1);
        let leave = ServerRequest::Unsubscribe(Unsubscribe { request: 1, channel });
        let churn = (0..LOOKUPS_RATE.burst).map(|_| budget.request(0, &leave)).max();
        assert_eq!(churn, Some(0));
        assert!(budget.request(0, &leave) > 0);
        let frames = (0..2 * FRAMES_RATE.burst).map(|_| budget.frame(0, 16)).max();
        assert!(frames > Some(0));
    }

    #[test]
    fn member_reads_are_charged_per_page_and_per_name() {
        let group = GroupId::new("g").expect("valid");
        let find = |names: usize| {
            ServerRequest::FindMembers(FindMembers {
                request: 1,
                group: group.clone(),
                users: vec![UserId::new("ann").expect("valid"); names],
            })
        };
        let page = ServerRequest::ReadMembers(ReadMembers {
            request: 1,
            group: group.clone(),
            channel: None,
            cursor: String::new(),
            limit: 0,
        });
        let online = ServerRequest::ReadOnline(ReadOnline {
            request: 1,
            group: group.clone(),
            users: vec![UserId::new("ann").expect("valid"); 40],
        });
        for (request, cost) in [
            (page, 1),
            (find(0), 1),
            (find(MEMBERS_MAX), MEMBERS_MAX),
            (online, 40),
            (
                ServerRequest::ReadInbox(Default::default()),
                INBOX_READ_COST as usize,
            ),
        ] {
            let mut budget = Budget::default();
            let first_delayed = (0..=LOOKUPS_RATE.burst).position(|_| budget.request(0, &request) > 0);
            assert_eq!(first_delayed, Some(LOOKUPS_RATE.burst as usize / cost));
        }
    }

    #[test]
    fn writes_of_profiles_and_devices_are_slowed_to_a_shared_rate() {
        let mut budget = Budget::default();
        let write = ServerRequest::SetProfile(SetProfile {
            request: 1,
            display_name: Some("Ann".to_owned()),
            avatar_url: None,
            data: None,
        });
        assert!((0..SETTING_WRITES_RATE.burst).all(|_| budget.request(0, &write) == 0));
        let write = ServerRequest::RemoveDevice(RemoveDevice {
            request: 1,
            name: None,
        });
        assert_eq!(
            budget.request(0, &write),
            1_000 / u64::from(SETTING_WRITES_RATE.per_second)
        );
    }

    #[test]
    fn typing_uses_none_of_the_budget_for_sending_other_signals() {
        let mut budget = Budget::default();
        let mut accepted = |body: &'static str| {
            let signal = Signal {
                request: 1,
                group: GroupId::new("g").expect("valid"),
                channel: Some(ChannelId::new("c").expect("valid")),
                users: Vec::new(),
                content_type: "typing".to_owned(),
                low: false,
                body: body.into(),
            };
            (0..1_000).filter(|_| budget.signal(0, &signal).is_ok()).count()
        };
        assert_eq!(accepted(""), TYPING_RATE.burst as usize);
        assert_eq!(
            accepted("a body makes it an ordinary signal"),
            SIGNALS_RATE.burst as usize
        );
    }

    #[test]
    fn excess_signals_get_a_retry_delay_and_group_signals_have_a_separate_rate() {
        let mut budget = Budget::default();
        let signal = |channel: Option<&str>, users: usize| Signal {
            request: 1,
            group: GroupId::new("g").expect("valid"),
            channel: channel.map(|name| ChannelId::new(name).expect("valid")),
            users: vec![UserId::new("bob").expect("valid"); users],
            content_type: "cursor".to_owned(),
            low: false,
            body: bytes::Bytes::new(),
        };
        let to_channel = [
            signal(Some("c"), 0),
            signal(Some("c"), 300),
            signal(None, TARGETED_USERS_MAX),
        ];
        let to_group = [signal(None, 0), signal(None, TARGETED_USERS_MAX + 1)];
        let mut quick = to_channel.iter().cycle().take(SIGNALS_RATE.burst as usize);
        assert!(quick.all(|signal| budget.signal(0, signal).is_ok()));
        let wait = budget.signal(0, &to_channel[0]).expect_err("too many");
        let mut slow = to_group.iter().cycle().take(GROUP_SIGNALS_RATE.burst as usize);
        assert!(slow.all(|signal| budget.signal(0, signal).is_ok()));
        assert!(to_group.iter().all(|signal| budget.signal(0, signal).is_err()));
        assert!(budget.signal(u64::from(wait), &to_channel[0]).is_ok());
    }
}
