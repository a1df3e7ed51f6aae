"""The types of presence: typists, viewers and online states."""

from dataclasses import dataclass
from enum import Enum


@dataclass(frozen=True, kw_only=True)
class Audience:
    """The typists and viewers of a channel."""

    typists: list[str]
    """Up to three of the other users who are typing."""
    typing: int
    """The approximate number of other users who are typing, including `typists`."""
    viewers: int | None
    """The approximate number of subscribed sessions; `None` while offline, and with an older server."""


class OnlineState(Enum):
    """Whether a user has an open session."""

    ONLINE = "online"
    OFFLINE = "offline"
    UNKNOWN = "unknown"
    """The user is not a member of the group, or the cluster cannot determine the state at present."""
