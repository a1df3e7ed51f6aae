"""The asyncio SDK of throng: group chat without a member limit.

A `Client` is one user's session. It connects automatically, fails over between edges and retries unacknowledged
requests. See `docs/clients/python.md` for a first program.
"""

from ._client import Client
from ._deprecated import Listed, Place
from ._errors import Error
from ._files import FileMethods, FileUrls, UploadUrl
from ._groups import Fence, GroupChannel, Heading, Member, MemberPage, Profile, ProfileChange, Rights
from ._inbox import InboxCursor, InboxEnded, InboxEntry, InboxEvent, InboxGone
from ._invitations import Invitation, InvitationMethods, InvitationPreview, JoinPolicy
from ._lifecycle import LifecycleMethods
from ._logs import enable_logging
from ._messages import (
    Ack,
    Attachment,
    BlockVersions,
    Entry,
    Event,
    Expansion,
    Gone,
    Hidden,
    IndexedPage,
    Kind,
    Mentions,
    Missing,
    NotLoaded,
    Page,
    Position,
    Quote,
    Reaction,
    ReactorPage,
    ReceiptSharing,
    Row,
    ShownReaction,
    Signal,
    Skip,
    SkipReason,
    ThreadSummary,
)
from ._moderation import BannedUser, ReportedMessage, ReportedVersion, ReportReason
from ._notifications import (
    EffectiveLevel,
    ListedDevice,
    NotificationReview,
    NotificationSettings,
    NotifyLevel,
    NotifySetting,
    PushedMessage,
    QuietHours,
)
from ._outbox import OutboxMethods
from ._pending import CancelOutcome, ChatItem, ChatSplice, LocalFile, PendingMessage, SendStatus
from ._presence import Audience, OnlineState
from ._rate_limits import RateLimit
from ._reactions import ReactionMethods
from ._search import MemberMatch, MemberMatches, SearchHit, SearchMethods, SearchPage
from ._session import State, Status, Token, Transport, Unsent
from ._streams import Chat, Entries, Stream
from ._threads import ThreadList, ThreadMethods, UserThread
from ._unread import ChannelUnread, GroupUnread, LastMessage, ListedChannel, Mention, MentionPage

__all__ = [
    "Client",
    "Ack",
    "Attachment",
    "Audience",
    "BannedUser",
    "BlockVersions",
    "CancelOutcome",
    "ChannelUnread",
    "Chat",
    "ChatItem",
    "ChatSplice",
    "EffectiveLevel",
    "Entries",
    "Entry",
    "Error",
    "Event",
    "Expansion",
    "Fence",
    "FileMethods",
    "FileUrls",
    "Gone",
    "GroupChannel",
    "GroupUnread",
    "Heading",
    "Hidden",
    "InboxCursor",
    "InboxEnded",
    "InboxEntry",
    "InboxEvent",
    "InboxGone",
    "IndexedPage",
    "Invitation",
    "InvitationMethods",
    "InvitationPreview",
    "JoinPolicy",
    "Kind",
    "LastMessage",
    "LifecycleMethods",
    "Listed",
    "ListedChannel",
    "ListedDevice",
    "LocalFile",
    "Member",
    "MemberMatch",
    "MemberMatches",
    "MemberPage",
    "Mention",
    "MentionPage",
    "Mentions",
    "Missing",
    "NotLoaded",
    "NotificationReview",
    "NotificationSettings",
    "NotifyLevel",
    "NotifySetting",
    "OnlineState",
    "OutboxMethods",
    "Page",
    "PendingMessage",
    "Place",
    "Position",
    "Profile",
    "ProfileChange",
    "PushedMessage",
    "QuietHours",
    "Quote",
    "RateLimit",
    "Reaction",
    "ReactionMethods",
    "ReactorPage",
    "ReceiptSharing",
    "ReportedMessage",
    "ReportedVersion",
    "ReportReason",
    "Rights",
    "Row",
    "SearchHit",
    "SearchMethods",
    "SearchPage",
    "SendStatus",
    "ShownReaction",
    "Signal",
    "Skip",
    "SkipReason",
    "State",
    "Status",
    "Stream",
    "ThreadList",
    "ThreadMethods",
    "ThreadSummary",
    "Token",
    "Transport",
    "Unsent",
    "UploadUrl",
    "UserThread",
    "enable_logging",
]
