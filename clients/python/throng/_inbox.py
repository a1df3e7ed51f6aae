"""Message-driven delivery: the entries of all capped groups and direct chats in one stream."""

from dataclasses import dataclass
from typing import Any, TypeAlias

from . import _convert
from ._convert import ffi
from ._messages import Entry, Place
from ._streams import Stream


@dataclass(frozen=True, kw_only=True)
class InboxEntry:
    """The next entry of a channel. The user's own entries are included."""

    group: str
    channel: str
    entry: Entry


@dataclass(frozen=True, kw_only=True)
class InboxCursor:
    """A checkpoint that covers exactly the events so far. The first one means that the stream has caught up."""

    cursor: str
    """Store it, and pass it as `after` in the next run."""


@dataclass(frozen=True, kw_only=True)
class InboxEnded:
    """A channel no longer delivers to the inbox. The event may be repeated."""

    group: str
    channel: str
    uncapped: bool
    """Whether the group has become a super group. Otherwise the user has lost access, or the channel was deleted."""
    place: Place
    """The end of the inbox's entries. If `uncapped`, a subscription from here continues without a gap."""


@dataclass(frozen=True, kw_only=True)
class InboxGone:
    """Entries can no longer be read: retention has removed them, or the user has lost access."""

    group: str
    channel: str
    after: Place
    up_to: Place


InboxEvent: TypeAlias = InboxEntry | InboxCursor | InboxEnded | InboxGone
"""An event of `Client.inbox`."""


async def open_inbox(notices: Any) -> Stream[InboxEvent]:
    stream = Stream(notices, _event)
    try:
        await stream._receive()  # the first event only confirms the start
    except BaseException:
        stream.close()
        raise
    return stream


def _event(of: Any) -> InboxEvent:
    if isinstance(of, ffi.StreamEvent.INBOX_CURSOR):
        return InboxCursor(cursor=of.cursor)
    if isinstance(of, ffi.StreamEvent.INBOX_ENTRY):
        return InboxEntry(group=of.group, channel=of.channel, entry=_convert.entry(of.entry))
    if isinstance(of, ffi.StreamEvent.INBOX_ENDED):
        return InboxEnded(group=of.group, channel=of.channel, uncapped=of.uncapped, place=_convert.place(of.place))
    return InboxGone(group=of.group, channel=of.channel, after=_convert.place(of.after), up_to=_convert.place(of.up_to))
