"""The types of groups, members and profiles."""

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, kw_only=True)
class GroupChannel:
    """A channel of a group."""

    channel: str
    is_private: bool
    is_archived: bool
    is_default: bool


@dataclass(frozen=True, kw_only=True)
class Rights:
    """The user's rights in a group."""

    permissions: list[str]
    """Names such as `send`, `kick` and `list_members`."""
    roles: list[str]
    muted_until: datetime | None
    """`None` unless the user is muted."""


@dataclass(frozen=True, kw_only=True)
class Fence:
    """The result of a kick, a ban, a mute or a handover."""

    pending: list[str]
    """Up to 100 channels in which it is not yet in effect, because their shard is unavailable. Normally empty."""
    more: int
    """The number of further pending channels."""


@dataclass(frozen=True, kw_only=True)
class Member:
    """A member of a group."""

    user: str
    roles: list[str]


@dataclass(frozen=True, kw_only=True)
class MemberPage:
    """A page of members. It may be short, even empty, although another follows."""

    members: list[Member]
    next: str | None
    """The cursor of the next page; `None` on the last."""
    count: int
    """The number of members of the whole group."""


@dataclass(frozen=True, kw_only=True)
class Profile:
    """A user's profile. Unset fields are empty."""

    user: str
    display_name: str
    avatar_url: str
    data: str
    """Text that the app defines."""


@dataclass(frozen=True, kw_only=True)
class Heading:
    """The profile of a group or a channel. Unset fields are empty."""

    title: str
    topic: str


@dataclass(frozen=True, kw_only=True)
class ProfileChange:
    """Names profiles that the client has read and that may have changed. Read them again to get the next notice."""

    users: list[str]
    groups: list[str]
    """Groups whose own profile, or that of a channel, may have changed."""
    all: bool
    """Whether any profile may have changed, as after a reconnect."""
