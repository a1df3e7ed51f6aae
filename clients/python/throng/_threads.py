"""The client's methods for threads, pinned messages and read receipts."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _convert
from ._arguments import native_channel, native_flag, native_limit, native_number, native_position
from ._calls import Calls
from ._convert import ffi
from ._errors import map_errors
from ._fork import owned
from ._messages import Entry, IndexedPage, Position, ReceiptSharing
from ._streams import WINDOW, Chat
from ._time import from_millis


@dataclass(frozen=True, kw_only=True)
class UserThread:
    """A thread that the user follows, or that has an unread mention of the user."""

    group: str
    channel: str
    root: Position
    """The root, which may have been removed. `Client.messages` reads it."""
    is_following: bool
    last_reply: int
    """The sequence number of the last reply."""
    last_reply_at: datetime
    first_unread: int | None
    """The sequence number of the oldest unread reply, if there is one."""
    unread: int
    mentions: int
    """The number of unread replies that mention the user and are only in the thread."""
    badge: int
    """The thread's share of `ThreadList.badge`."""


@dataclass(frozen=True, kw_only=True)
class ThreadList:
    """The user's threads, and the sums of their counts."""

    threads: list[UserThread]
    """Latest reply first."""
    unread: int
    mentions: int
    badge: int
    """The threads' share of the number for the app's icon. Add it to that of the channels."""


def _user_thread(native: Any) -> UserThread:
    same = ("group", "channel", "last_reply", "first_unread", "unread", "mentions", "badge")
    return UserThread(
        root=_convert.position(native.root),
        is_following=native.following,
        last_reply_at=from_millis(native.last_reply_ms),
        **{name: getattr(native, name) for name in same},
    )


class ThreadMethods(Calls):
    """The methods that `Client` has for threads, pinned messages and read receipts."""

    async def thread(
        self, group: str, channel: str, root: Position, *, before: int = 0, after: int | None = None, limit: int = 0
    ) -> IndexedPage:
        """Reads a page of replies, oldest first: by default the newest page, and with `after=0` the oldest."""
        anchor = native_number("before", before) if after is None else native_number("after", after)
        command = ffi.MessageCommand.READ_THREAD(anchor, after is not None, native_limit(limit))
        message = ffi.Command.ON_MESSAGE(*native_channel(group, channel), native_position("root", root), command)
        return _convert.indexed_page(await self._request(message))

    async def threads(self, group: str, channel: str, *, before: int = 0, limit: int = 0) -> IndexedPage:
        """Reads a page of the messages that have replies, latest reply first."""
        command = ffi.ChannelCommand.READ_THREADS(native_number("before", before), native_limit(limit))
        return _convert.indexed_page(await self._in_channel(group, channel, command))

    def thread_view(self, group: str, channel: str, root: Position) -> Chat:
        """Opens a live view of a root and its newest replies, with a `NotLoaded` row for older ones."""
        return self._view(group, channel, ffi.ViewKind.REPLIES(native_position("root", root)))

    async def open_thread_view(self, group: str, channel: str, root: Position, *, window: int | None = WINDOW) -> Chat:
        """Like `thread_view`, but reads the store off the event loop, and keeps at most `window` messages."""
        return await self._open_view(group, channel, ffi.ViewKind.REPLIES(native_position("root", root)), window)

    async def follow_thread(self, group: str, channel: str, root: Position) -> None:
        """Follows the thread of `root`: its later replies count as unread and notify the user. Idempotent."""
        await self._update_thread(group, channel, root, True, 0)

    async def unfollow_thread(self, group: str, channel: str, root: Position) -> None:
        """Unfollows a thread until the user replies or is mentioned by name; in a direct chat, until the next reply."""
        await self._update_thread(group, channel, root, False, 0)

    async def mark_thread_read(self, group: str, channel: str, root: Position, up_to: int) -> None:
        """Marks a thread's replies up to a sequence number as read, on all devices. Reading the channel does not."""
        await self._update_thread(group, channel, root, None, native_number("up_to", up_to))

    async def _update_thread(self, group: str, channel: str, root: Position, follow: bool | None, read: int) -> None:
        key, command = native_channel(group, channel), ffi.MessageCommand.UPDATE_THREAD(follow, read)
        await self._request(ffi.Command.ON_MESSAGE(*key, native_position("root", root), command))

    async def thread_list(self) -> AsyncIterator[ThreadList]:
        """Yields the user's threads once they are loaded, and after each change.

        Raises `Error` with the code `closed` when the client closes, and with `not_supported` at an older edge.
        """
        version = 0
        while True:
            reply = await self._request(ffi.Command.NEXT_THREADS(version))
            version, threads = reply.version, [_user_thread(thread) for thread in reply.threads]
            sums = {name: sum(getattr(thread, name) for thread in threads) for name in ("unread", "mentions", "badge")}
            yield ThreadList(threads=threads, **sums)

    async def pin_message(self, group: str, channel: str, target: Position) -> None:
        """Pins a message for all readers. Idempotent. Needs the permission `manage`, except in a direct chat."""
        await self._on_message(group, channel, target, ffi.MessageCommand.PIN_MESSAGE())

    async def unpin_message(self, group: str, channel: str, target: Position) -> None:
        """Unpins a message, like `pin_message`."""
        await self._on_message(group, channel, target, ffi.MessageCommand.UNPIN_MESSAGE())

    async def pins(self, group: str, channel: str) -> list[Entry]:
        """Lists the pinned messages, latest pin first."""
        return _convert.indexed_page(await self._in_channel(group, channel, ffi.ChannelCommand.READ_PINS())).messages

    def pins_view(self, group: str, channel: str) -> Chat:
        """Opens a live view of `pins`."""
        return self._view(group, channel, ffi.ViewKind.PINS())

    async def open_pins_view(self, group: str, channel: str) -> Chat:
        """Like `pins_view`, but reads the store off the event loop, and lets the channel's other views evict."""
        return await self._open_view(group, channel, ffi.ViewKind.PINS(), WINDOW)

    async def receipts(self, group: str, channel: str) -> dict[str, Position]:
        """Returns the last entry that each other member of a direct chat or capped group has read."""
        return _convert.receipts((await self._in_channel(group, channel, ffi.ChannelCommand.READ_RECEIPTS())).receipts)

    async def live_receipts(self, group: str, channel: str) -> AsyncIterator[dict[str, Position]]:
        """Yields `receipts` and their changes; none while they are unavailable. Raises once the client is closed."""
        with map_errors():
            live = owned(self._started().live_receipts(*native_channel(group, channel)))
        last: Any = None
        while True:
            with map_errors():
                last = await live.next(last)
            yield _convert.receipts(last)

    async def share_receipts(self, sharing: bool) -> ReceiptSharing:
        """Sets whether the user gives and sees read receipts, on all devices."""
        reply = await self._request(ffi.Command.SHARE_RECEIPTS(native_flag("sharing", sharing)))
        return ReceiptSharing(enabled=reply.enabled, sharing=reply.sharing)

    async def receipt_sharing(self) -> ReceiptSharing:
        """Reads the app's and the user's settings for read receipts."""
        reply = await self._request(ffi.Command.SHARE_RECEIPTS(None))
        return ReceiptSharing(enabled=reply.enabled, sharing=reply.sharing)
