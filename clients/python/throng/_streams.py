"""Async iterators over live data. Cancelling a wait loses no event."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Self

from . import _convert, _native
from ._arguments import native_gap, native_number, native_position
from ._errors import Error, from_failure, map_errors
from ._fork import is_owned, owned
from ._messages import Entry, Event, NotLoaded, Position, Row
from ._pending import ChatItem, ChatSplice
from ._presence import Audience

#: The default bound of the messages in a view.
WINDOW = 1000


class Entries:
    """A subscription: a channel's entries in order, without gaps or duplicates. Iterate with `async for`.

    Iteration ends when the subscription or the client is closed, or when the user loses access to the channel.
    `async with` closes it on exit.
    """

    def __init__(self, entries: Any, on_delivery: Callable[[Position], None]) -> None:
        """@private"""
        self._entries = owned(entries)
        self._on_delivery = on_delivery
        #: The number of the last event that was handed over.
        self._received = 0
        self.start: Position = _convert.position(entries.start())
        """The start position: every later entry is delivered."""
        self.end_reason: Error | None = None
        """Once iteration has ended: the error with which the cluster ended the subscription, if it did."""

    async def __aiter__(self) -> AsyncIterator[Entry]:
        async for event in self.events():
            if isinstance(event, Entry):
                yield event

    async def events(self) -> AsyncIterator[Event]:
        """Yields the entries, and a `Missing` for each gap."""
        while (received := await self._receive()) is not None:
            self._received = received.number
            event = _convert.event(received.event)
            self._on_delivery(event.place if isinstance(event, Entry) else event.up_to)
            yield event

    async def _receive(self) -> Any:
        try:
            return await self._entries.receive(self._received)
        except _native.Failure as failure:
            self.end_reason = from_failure(failure)
            return None

    async def ended(self) -> str | None:
        """Returns the message of `end_reason`."""
        text: str | None = await self._entries.ended()
        return text

    async def close(self) -> None:
        """Unsubscribes."""
        if is_owned(self._entries):
            await self._entries.end()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Stream[T]:
    """Signals, profile changes or the events of an inbox. Iterate with `async for`.

    Iteration ends when the stream or the client is closed. `with` closes it on exit.
    """

    def __init__(self, notices: Any, convert: Callable[[Any], T]) -> None:
        """@private"""
        self._notices = owned(notices)
        self._convert = convert
        self._received = 0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        return self._convert(await self._receive())

    async def _receive(self) -> Any:
        with map_errors():
            received = await self._notices.receive(self._received)
        if received is None:
            raise StopAsyncIteration
        self._received = received.number
        return received.event

    def close(self) -> None:
        """Stops listening."""
        if is_owned(self._notices):
            self._notices.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Chat:
    """A live view of a channel, for a UI. `async for rows in chat` yields the rows to display, oldest first.

    The first value comes from the local store, and each change yields a full snapshot. An `Error` ends the updates.
    `with` closes the view on exit.
    """

    def __init__(self, chat: Any) -> None:
        """@private"""
        self._chat = owned(chat)

    def __aiter__(self) -> AsyncIterator[list[Row]]:
        return _Rows(self._chat)

    def items(self) -> AsyncIterator[list[ChatItem]]:
        """Yields the rows with stable keys, followed by the pending messages. Only changed rows are converted."""
        return _Items(self._chat)

    def diffs(self) -> AsyncIterator[list[ChatSplice]]:
        """Yields the changes to `items`, starting from an empty list. Apply the splices of each change in order."""
        return _Diffs(self._chat)

    def set_window_anchor(self, seq: int | None) -> None:
        """Keeps the window around a visible message while the user is scrolled up; `None` follows the newest."""
        self._chat.set_window_anchor(None if seq is None else native_number("seq", seq))

    def audience(self) -> AsyncIterator[Audience]:
        """Yields the channel's typists and viewers, at once and after each change. Ends like the rows."""
        return _Audiences(self._chat)

    async def load_older(self, gap: NotLoaded) -> None:
        """Loads the newest messages of an unloaded range. Call it when the user scrolls up to the range."""
        _, before = native_gap("gap", gap)
        with map_errors():
            await self._chat.load(before, False)

    async def load_newer(self, gap: NotLoaded) -> None:
        """Loads the oldest messages of an unloaded range. Call it when the user scrolls down to the range."""
        after, _ = native_gap("gap", gap)
        with map_errors():
            await self._chat.load(after, True)

    async def load(self, missing: NotLoaded) -> None:
        """The same as `load_older`."""
        await self.load_older(NotLoaded(*native_gap("missing", missing)))

    async def hide(self, message: Position) -> None:
        """Hides a message for this user, permanently and on all devices."""
        with map_errors():
            await self._chat.hide(native_position("message", message))

    def close(self) -> None:
        """Closes the view and ends its iterators."""
        if is_owned(self._chat):
            self._chat.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Rows:
    """One loop over a chat. Unlike a generator, it releases the chat as soon as the loop ends."""

    def __init__(self, chat: Any) -> None:
        self._chat = chat
        self._version: int | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[Row]:
        view = await _update(self._chat, self._chat.next(self._version))
        self._version = view.version
        return [_convert.row(row) for row in view.rows]


class _Diffs:
    """One loop over a chat's diffs; see `_Rows`."""

    def __init__(self, chat: Any) -> None:
        self._chat = chat
        self._reader = owned(chat.reader(True))
        self._applied = 0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[ChatSplice]:
        diff = await _update(self._chat, self._reader.next(self._applied))
        self._applied = diff.number
        return [_convert.splice(splice) for splice in diff.splices]


class _Items:
    """One loop over a chat's items; see `_Rows`."""

    def __init__(self, chat: Any) -> None:
        self._diffs = _Diffs(chat)
        self._items: list[ChatItem] = []

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[ChatItem]:
        for splice in await anext(self._diffs):
            self._items[splice.index : splice.index + splice.removed] = splice.inserted
        return self._items.copy()


class _Audiences:
    """One loop over a chat's audience; see `_Rows`."""

    def __init__(self, chat: Any) -> None:
        self._chat = chat
        self._last: _native.Audience | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Audience:
        self._last = await _update(self._chat, self._chat.audience(self._last))
        return _convert.audience(self._last)


async def _update(chat: Any, update: Awaitable[Any]) -> Any:
    """Awaits an update of a chat, and ends the iteration if the chat is closed."""
    try:
        return await update
    except _native.Failure as failure:
        if chat.is_closed():
            raise StopAsyncIteration from None
        raise from_failure(failure) from None
