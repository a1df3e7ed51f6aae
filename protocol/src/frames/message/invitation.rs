//! Frames for closed groups, their invitations, and handing a group over.

use super::RequestId;
use super::codec::{Decoded, OptionalText, Text, optional_list};
use super::fields::Fields;
use crate::frames::wire::v1;
use crate::model::ids::{GroupId, UserId};
use crate::model::limits::{
    INVITATION_CODE_BYTES_MAX, INVITATION_LIFETIME_S_MAX, INVITATIONS_MAX, TITLE_BYTES_MAX,
};

macro_rules! invitation {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: creates a group that is closed or open, whatever the app's default.
            CreateGroupWithPolicy = 139 request Done in nothing,
            /// Client: closes or opens a group.
            SetJoinPolicy = 140 request Done in group,
            /// Client: who may join a group.
            ReadJoinPolicy = 141 request JoinPolicy in group,
            /// Server: the group's join policy.
            JoinPolicy = 142 response request,
            /// Client: makes another member the group's creator.
            HandOver = 143 request Fenced in group,
            /// Client: creates an invitation.
            CreateInvitation = 144 request Invitations in group,
            /// Client: the invitations that the user may revoke.
            ReadInvitations = 145 request Invitations in group,
            /// Server: invitations.
            Invitations = 146 response request,
            /// Client: ends an invitation.
            RevokeInvitation = 147 request Done in group,
            /// Client: the group to which a code invites.
            PreviewInvitation = 148 request InvitationPreview in nothing,
            /// Server: the group's title and size.
            InvitationPreview = 149 response request,
            /// Client: joins a group with a code.
            AcceptInvitation = 150 request Done in nothing,
        }
    };
}

tables! {
    /// See [`Message::CreateGroupWithPolicy`](super::Message::CreateGroupWithPolicy).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CreateGroupWithPolicy: Request<CreateGroupWithPolicyArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// Whether users need an invitation to join.
        pub closed: bool,
    }

    /// See [`Message::SetJoinPolicy`](super::Message::SetJoinPolicy).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct SetJoinPolicy: Request<SetJoinPolicyArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// Whether users need an invitation to join.
        pub closed: bool,
    }

    /// See [`Message::ReadJoinPolicy`](super::Message::ReadJoinPolicy).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadJoinPolicy: Request<ReadJoinPolicyArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
    }

    /// See [`Message::JoinPolicy`](super::Message::JoinPolicy).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct JoinPolicy: Response<JoinPolicyArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// Whether `Join` is refused.
        pub closed: bool,
        /// Whether only the app adds members: the group accepts no invitations, and no member can open it.
        pub locked: bool,
        /// Whether the user has the creator's rights.
        pub is_creator: bool,
    }

    /// See [`Message::HandOver`](super::Message::HandOver).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct HandOver: Request<HandOverArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The member who gets the creator's rights.
        pub user: UserId,
    }

    /// See [`Message::CreateInvitation`](super::Message::CreateInvitation).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CreateInvitation: Request<CreateInvitationArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The idempotency key: random, and the same in every attempt.
        pub key: u64,
        /// At most `INVITATION_LIFETIME_S_MAX` seconds; 0 for `INVITATION_LIFETIME_S_DEFAULT`.
        pub lifetime_s: u32 where check_lifetime,
        /// The number of users who may join; 0 for no limit.
        pub uses_max: u32,
    }

    /// See [`Message::ReadInvitations`](super::Message::ReadInvitations).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadInvitations: Request<ReadInvitationsArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
    }

    /// A valid invitation.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Invitation: Element<InvitationArgs> {
        /// The secret that admits its holder.
        pub code: String = Text(INVITATION_CODE_BYTES_MAX),
        /// The member who created it; `None` for the app.
        pub inviter: Option<UserId>,
        /// Its end, in Unix milliseconds on the server's clock.
        pub expires_ms: u64,
        /// The number of joins so far.
        pub uses: u32,
        /// The number of joins that it allows; 0 for no limit.
        pub uses_max: u32,
    }

    /// See [`Message::Invitations`](super::Message::Invitations).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Invitations: Response<InvitationsArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// At most `INVITATIONS_MAX`, oldest first.
        pub invitations: Vec<Invitation> = optional_list(INVITATIONS_MAX),
    }

    /// See [`Message::RevokeInvitation`](super::Message::RevokeInvitation).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RevokeInvitation: Request<RevokeInvitationArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The invitation's code.
        pub code: String = Text(INVITATION_CODE_BYTES_MAX),
    }

    /// See [`Message::PreviewInvitation`](super::Message::PreviewInvitation).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct PreviewInvitation: Request<PreviewInvitationArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The invitation's code.
        pub code: String = Text(INVITATION_CODE_BYTES_MAX),
    }

    /// See [`Message::InvitationPreview`](super::Message::InvitationPreview).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct InvitationPreview: Response<InvitationPreviewArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// The group's title; empty for none.
        pub title: String = OptionalText(TITLE_BYTES_MAX),
        /// The number of its members.
        pub members: u64,
        /// Whether the user is one of them.
        pub is_member: bool,
    }

    /// See [`Message::AcceptInvitation`](super::Message::AcceptInvitation).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct AcceptInvitation: Request<AcceptInvitationArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// The invitation's code.
        pub code: String = Text(INVITATION_CODE_BYTES_MAX),
    }
}

fn check_lifetime(fields: &Fields<'_>, t: &v1::CreateInvitation<'_>) -> Decoded<()> {
    let max = INVITATION_LIFETIME_S_MAX as usize;
    fields.at_most("lifetime_s", t.lifetime_s() as usize, max)
}
