"""The types of bans and reports."""

from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from ._messages import Attachment, Position


@dataclass(frozen=True, kw_only=True)
class BannedUser:
    """A ban that is in effect."""

    user: str
    until: datetime | None
    """`None` if the ban is permanent."""
    by: str | None = None
    """The member who imposed the ban; `None` for the app, and for a ban from before cluster version 5."""
    reason: str = ""
    is_locked: bool = False
    """Whether only the app can lift or replace the ban."""


class ReportReason(StrEnum):
    """Why a message is reported. A reason of a newer server is read as `OTHER`."""

    OTHER = "other"
    SPAM = "spam"
    HARASSMENT = "harassment"
    SEXUAL = "sexual"
    VIOLENCE = "violence"
    ILLEGAL = "illegal"


@dataclass(frozen=True, kw_only=True)
class ReportedVersion:
    """A message's body at the time of a report."""

    reported_at: datetime
    body: bytes
    is_truncated: bool
    """Whether only the start of the body was kept."""

    @property
    def text(self) -> str:
        """The body as UTF-8."""
        return self.body.decode(errors="replace")


@dataclass(frozen=True, kw_only=True)
class ReportedMessage:
    """The open report of a message, with its evidence. `Client.messages` reads the message's current content."""

    channel: str
    place: Position
    reported_at: datetime
    """The time of the first report."""
    reasons: list[ReportReason]
    """The reason of each of the first 20 reporters."""
    sender: str | None = None
    """`None` for the app."""
    versions: list[ReportedVersion] = field(default_factory=list)
    """The body as it was reported, oldest first. Empty if no evidence is kept, and then so are the next two."""
    content_type: str = ""
    attachments: list[Attachment] = field(default_factory=list)
