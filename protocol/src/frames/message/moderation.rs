//! Frames for bans and reports.

use flatbuffers::Vector;

use super::RequestId;
use super::codec::{Body, Codec, Decoded, FieldOffset, OptionalText, optional_list};
use super::fields::Fields;
use super::table::Builder;
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, Position, UserId};
use crate::model::limits::{
    ATTACHMENTS_MAX, BANS_LISTED_MAX, BODY_BYTES_MAX, CONTENT_TYPE_BYTES_MAX, DELETE_MESSAGES_S_MAX,
    REPORTED_VERSIONS_MAX, REPORTERS_MAX, REPORTS_CURSOR_BYTES_MAX, REPORTS_LISTED_MAX,
    SANCTION_REASON_BYTES_MAX,
};
use crate::model::{Attachment, ReportReason, ReportedVersion};

macro_rules! moderation {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: bans a user from a group, and removes them if they are a member.
            Ban = 108 request Fenced in group,
            /// Client: lifts a ban.
            Unban = 101 request Done in group,
            /// Client: a page of a group's bans.
            ReadBans = 102 request Bans in group,
            /// Server: a page of bans.
            Bans = 103 response request,
            /// Client: reports a message to the moderators.
            Report = 104 request Done in channel,
            /// Client: a page of a group's open reports.
            ReadReports = 105 request Reports in group,
            /// Server: a page of reports.
            Reports = 106 response request,
            /// Client: closes the report of a message.
            CloseReport = 107 request Done in channel,
        }
    };
}

table! {
    ReportedVersion: Element<ReportedVersionArgs> {
        reported_ms,
        body = Body(BODY_BYTES_MAX),
        truncated,
    }
}

tables! {
    /// See [`Message::Ban`](super::Message::Ban).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Ban: Request<BanArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The user to ban, who need not be a member.
        pub user: UserId,
        /// The end of the ban, in Unix milliseconds on the server's clock; 0 for a permanent ban.
        pub until_ms: u64,
        /// Deletes the user's messages of this many past seconds in the group; at most `DELETE_MESSAGES_S_MAX`.
        pub delete_messages_s: u32 where check_deletion,
        /// The reason, for the app and the group's moderators; empty for none.
        pub reason: String = OptionalText(SANCTION_REASON_BYTES_MAX),
    }

    /// See [`Message::Unban`](super::Message::Unban).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Unban: Request<UnbanArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The banned user.
        pub user: UserId,
    }

    /// See [`Message::ReadBans`](super::Message::ReadBans).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadBans: Request<ReadBansArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The `next` of the previous page; 0 for the first.
        pub after: u64,
    }

    /// A ban that is in effect.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct BannedUser: Element<BannedUserArgs> {
        /// The user's name.
        pub user: UserId,
        /// The end of the ban, in Unix milliseconds on the server's clock; 0 for a permanent ban.
        pub until_ms: u64,
        /// The member who imposed the ban; `None` for the app, and for a ban from before cluster version 5.
        pub by: Option<UserId>,
        /// The reason; empty for none.
        pub reason: String = OptionalText(SANCTION_REASON_BYTES_MAX),
        /// Whether only the app can lift or replace the ban.
        pub locked: bool,
    }

    /// See [`Message::Bans`](super::Message::Bans).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Bans: Response<BansArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// At most `BANS_LISTED_MAX`. A page may be short, even empty, without being the last.
        pub bans: Vec<BannedUser> = optional_list(BANS_LISTED_MAX),
        /// The position of the next page, which is above the request's; 0 after the last.
        pub next: u64,
    }

    /// See [`Message::Report`](super::Message::Report).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Report: Request<ReportArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The reported message.
        pub position: Position as (epoch, seq),
        /// The reason.
        pub reason: ReportReason,
    }

    /// See [`Message::ReadReports`](super::Message::ReadReports).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadReports: Request<ReadReportsArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The `next` of the previous page; empty for the first.
        pub cursor: String = OptionalText(REPORTS_CURSOR_BYTES_MAX),
        /// Only reports with one of these reasons; empty for all.
        pub reasons: Vec<ReportReason> = Reasons,
        /// Only reports of this user's messages.
        pub sender: Option<UserId>,
    }

    /// The open report of one message.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReportedMessage: Element<ReportedMessageArgs> {
        /// The channel's name.
        pub channel: ChannelId,
        /// The reported message.
        pub position: Position as (epoch, seq),
        /// The time of the first report, in Unix milliseconds.
        pub reported_ms: u64,
        /// The reason of each recorded reporter; at most `REPORTERS_MAX`.
        pub reasons: Vec<ReportReason> = Reasons,
        /// The message's sender; `None` for the app.
        pub sender: Option<UserId>,
        /// The evidence, oldest first. Without any, the next two fields are empty too.
        pub versions: Vec<ReportedVersion> = optional_list(REPORTED_VERSIONS_MAX),
        /// The message's content type.
        pub content_type: String = OptionalText(CONTENT_TYPE_BYTES_MAX),
        /// The message's files.
        pub attachments: Vec<Attachment> = optional_list(ATTACHMENTS_MAX),
    }

    /// See [`Message::Reports`](super::Message::Reports).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Reports: Response<ReportsArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// At most `REPORTS_LISTED_MAX`, oldest first. A page may be short, even empty, without being the last.
        pub reports: Vec<ReportedMessage> = optional_list(REPORTS_LISTED_MAX),
        /// The opaque cursor of the next page; empty after the last.
        pub next: String = OptionalText(REPORTS_CURSOR_BYTES_MAX),
    }

    /// See [`Message::CloseReport`](super::Message::CloseReport).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CloseReport: Request<CloseReportArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The channel's name.
        pub channel: ChannelId,
        /// The reported message.
        pub position: Position as (epoch, seq),
    }
}

fn check_deletion(fields: &Fields<'_>, t: &v1::Ban<'_>) -> Decoded<()> {
    let (seconds, max) = (t.delete_messages_s(), DELETE_MESSAGES_S_MAX);
    fields.at_most("delete_messages_s", seconds as usize, max as usize)
}

/// The reasons of a report, one byte each.
struct Reasons;

impl Codec<Vec<ReportReason>> for Reasons {
    type Input<'a> = Option<Vector<'a, u8>>;
    type Output<'b> = FieldOffset<Vector<'b, u8>>;

    fn read(
        self,
        fields: &Fields<'_>,
        field: &'static str,
        input: Self::Input<'_>,
    ) -> Decoded<Vec<ReportReason>> {
        let numbers = input.map_or(&[][..], |numbers| numbers.bytes());
        fields.at_most(field, numbers.len(), REPORTERS_MAX)?;
        Ok(numbers.iter().copied().map(ReportReason::from_number).collect())
    }

    fn write<'b>(self, b: &mut Builder<'b>, reasons: &Vec<ReportReason>) -> Self::Output<'b> {
        let numbers: Vec<u8> = reasons.iter().map(|reason| reason.number()).collect();
        (!numbers.is_empty()).then(|| b.create_vector(&numbers))
    }
}
