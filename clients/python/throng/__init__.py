"""The asyncio SDK of throng: group chat without a member limit.

A `Client` is one user's session. It connects automatically, fails over between edges and retries unacknowledged
requests. See `docs/clients/python.md` for a first program.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from os import PathLike, fspath
from types import TracebackType
from typing import Any, NoReturn, Self, TypeAlias, TypeVar, cast
from weakref import WeakSet

from . import _native

__all__ = [
    "Ack",
    "Chat",
    "Client",
    "Entries",
    "Entry",
    "Error",
    "Event",
    "Listed",
    "Missing",
    "NotLoaded",
    "Page",
    "Place",
    "Row",
    "Token",
    "Unsent",
]

Ack = _native.Ack
Entry = _native.Entry
Listed = _native.Listed
Page = _native.Page
Place = _native.Place

#: A token, or a function (optionally `async`) that returns one. The function is called for each connection.
Token: TypeAlias = str | Callable[[], str] | Callable[[], Awaitable[str]]

_Answer = TypeVar("_Answer")

#: What is generated has no types for what requests are made of.
_calls: Any = _native


class Error(Exception):
    """A failed operation. The message gives the reason."""

    def __init__(
        self, text: str, code: str | None = None, *, temporary: bool = False, outcome_unknown: bool = False
    ) -> None:
        super().__init__(text)
        #: The protocol's error code, such as `not_member`.
        self.code = code
        #: Whether a retry may succeed.
        self.temporary = temporary
        #: Whether the operation may have taken effect despite the error.
        self.outcome_unknown = outcome_unknown


class Missing:
    """A gap in a subscription. `Client.history` returns the skipped entries, unless `for_good` is set."""

    def __init__(self, after: Place, up_to: Place, *, for_good: bool) -> None:
        self.after = after
        self.up_to = up_to
        self.for_good = for_good


Event: TypeAlias = Entry | Missing


class NotLoaded:
    """An unloaded range between the sequence numbers `after` and `before`. `Chat.load` fetches its messages."""

    def __init__(self, after: int, before: int) -> None:
        self.after = after
        self.before = before


Row: TypeAlias = Entry | NotLoaded


async def _result(answer: Awaitable[_Answer]) -> _Answer:
    """Waits, and makes errors of Python out of those of the library."""
    try:
        return await answer
    except _native.Failure as failure:
        raise _error(failure) from None


def _error(failure: Any) -> Error:
    return Error(
        failure.detail,
        getattr(failure, "code", None),
        temporary=getattr(failure, "is_temporary", False),
        outcome_unknown=getattr(failure, "outcome_unknown", False),
    )


#: The library's objects that this process has created.
_objects: WeakSet[Any] = WeakSet()

#: Holds the pause of the library during a fork, for the thread that forks.
_forking = threading.local()


def _owned(native: Any) -> Any:
    """Registers an object of the library, so that a child process can disown it."""
    _objects.add(native)
    return native


def _refuse_inherited() -> NoReturn:
    raise Error("this client belongs to the parent process: create a new Client after the fork")


def _before_fork() -> None:
    _forking.paused = _owned(_calls.pause_for_fork())


def _after_fork_in_parent() -> None:
    _forking.paused.resume()


def _after_fork_in_child() -> None:
    """Disowns the parent's objects: using or freeing one would wait for threads that the child does not have.

    This relies on the internals of the bindings, whose generator is pinned in `pyproject.toml`.
    """
    for native in list(_objects):
        native._handle = None
        native._uniffi_clone_handle = _refuse_inherited
    _objects.clear()
    # Another thread may have held one of these locks.
    bindings = sys.modules[_native.Client.__module__]
    for handles in (bindings._UniffiContinuationHandleMap, bindings._UniffiFfiConverterTypeTokens._handle_map):
        handles._lock = threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent, after_in_child=_after_fork_in_child)


class _Tokens(_native.Tokens):
    """Gets tokens on a thread of the library."""

    def __init__(self, token: Token, loop: asyncio.AbstractEventLoop) -> None:
        self._token = token
        self._loop = loop

    def token(self) -> str:
        try:
            if isinstance(self._token, str):
                return self._token
            token = self._token()
            if inspect.isawaitable(token):

                async def wait() -> str:
                    return await token

                return asyncio.run_coroutine_threadsafe(wait(), self._loop).result()
            return token
        except Exception as error:
            raise _calls.NoToken.Because(str(error) or type(error).__name__) from error


class Entries:
    """A subscription: a channel's entries in order, without gaps or duplicates. Iterate with `async for`.

    Iteration ends when the user loses access to the channel; `ended` then returns the reason.
    """

    def __init__(self, entries: Any, note_given: Callable[[Place], None]) -> None:
        self._entries = _owned(entries)
        self._note_given = note_given
        #: The number of the last event that was handed over.
        self._received = 0
        #: The start position: every later entry is delivered.
        self.start: Place = entries.start()

    def __aiter__(self) -> AsyncIterator[Entry]:
        return self._only_entries()

    async def _only_entries(self) -> AsyncIterator[Entry]:
        async for event in self.events():
            if isinstance(event, Entry):
                yield event

    async def events(self) -> AsyncIterator[Event]:
        """Yields the entries, and a `Missing` for each gap."""
        while (found := await self._entries.next(self._received)) is not None:
            self._received = found.number
            event = found.event
            if isinstance(event, _calls.Event.DELIVERY):
                self._note_given(event.entry.place)
                yield event.entry
            else:
                self._note_given(event.up_to)
                yield Missing(event.after, event.up_to, for_good=event.for_good)

    async def ended(self) -> str | None:
        """Returns the reason why the cluster ended the subscription."""
        return cast("str | None", await self._entries.ended())


class Chat:
    """A live view of a channel, for a UI. `async for rows in chat` yields the rows to display.

    The first value comes from the local store, and each change yields a full snapshot. An `Error` ends the updates.
    """

    def __init__(self, chat: Any) -> None:
        self._chat = _owned(chat)

    def __aiter__(self) -> AsyncIterator[list[Row]]:
        return _Rows(self._chat)

    def close(self) -> None:
        """Closes the view and ends its iterators."""
        self._chat.end()

    async def load(self, missing: NotLoaded) -> None:
        """Loads the messages of an unloaded range, newest first."""
        await _result(self._chat.load(missing.before, False))

    async def hide(self, message: Place) -> None:
        """Hides a message for this user, permanently and on all devices."""
        await _result(self._chat.hide(message))


class _Rows:
    """One loop over a chat. It holds the chat no longer than the loop takes."""

    def __init__(self, chat: Any) -> None:
        self._chat = chat
        self._shown: int | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[Row]:
        try:
            if self._shown is not None:
                await self._chat.changed(self._shown)
            shown = self._chat.shown()
        except _native.Failure as failure:
            if self._chat.is_closed():
                raise StopAsyncIteration from None
            raise _error(failure) from None
        self._shown = shown.version
        return [_row(row) for row in shown.rows]


def _row(row: Any) -> Row:
    if isinstance(row, _calls.Row.MESSAGE):
        return cast(Entry, row.entry)
    return NotLoaded(row.after, row.before)


class Unsent:
    """An unacknowledged message from an earlier run. The client resends it automatically."""

    def __init__(self, unsent: Any) -> None:
        self._unsent = _owned(unsent)
        self.group: str = unsent.group()
        self.channel: str = unsent.channel()
        self.body: bytes = unsent.body()

    async def stored(self) -> Ack:
        """Waits for the ack."""
        return cast(Ack, await _result(self._unsent.stored()))


class Client:
    """One user's session. `async with` waits until it is open and closes it on exit; `start` does not wait.

    `store` is a local database file, one per `user`. It persists unacknowledged messages, subscription positions, the
    channel list and the newest messages. `send_for` is how many seconds a stored message is retried; the default is two
    minutes.
    """

    def __init__(
        self,
        edges: Sequence[str],
        ca: str | PathLike[str],
        token: Token,
        *,
        device: str = "python",
        server_name: str | None = None,
        user: str | None = None,
        store: str | PathLike[str] | None = None,
        send_for: int | None = None,
    ) -> None:
        self._config = _native.Config(
            edges=list(edges),
            ca=fspath(ca),
            server_name=server_name,
            device=device,
            store=None if store is None else fspath(store),
            user=user,
            sends_wait_s=send_for,
        )
        #: By channel, the last entry that the program was given.
        self._given: dict[tuple[str, str], Place] = {}
        self._token = token
        self._client: Any = None

    async def connect(self) -> None:
        """Connects and waits until the session is open."""
        await self.start()
        await _result(self._client.opened())

    async def start(self) -> None:
        """Starts connecting in the background. Requests wait for the connection."""
        if self._client is None:
            tokens = _Tokens(self._token, asyncio.get_running_loop())
            try:
                self._client = _owned(_native.Client.start(self._config, tokens))
            except _native.Failure as failure:
                raise _error(failure) from None

    async def close(self) -> None:
        """Closes the session and marks all delivered entries as processed."""
        if self._client not in _objects:
            return
        try:
            for (group, channel), place in self._given.items():
                self._client.has_done(group, channel, place)
        except _native.Failure as failure:
            raise _error(failure) from None
        finally:
            await self._disconnect()

    async def _disconnect(self) -> None:
        # Otherwise it was never started, or its session is that of the parent process.
        if self._client in _objects:
            await self._client.disconnect()

    async def __aenter__(self) -> Self:
        await self.connect()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is None:
            await self.close()
        else:
            # The entry at which it has failed comes again.
            await self._disconnect()

    def _started(self) -> Any:
        if self._client is None:
            raise Error("the client is not connected: use `async with`, or call `connect`")
        return self._client

    async def _ask(self, request: Any) -> Any:
        return await _result(self._started().request(request))

    async def create_group(self, group: str) -> None:
        """Creates a group. Idempotent for its creator."""
        await self._ask(_calls.Request.CREATE_GROUP(group))

    async def create_channel(self, group: str, channel: str) -> None:
        """Creates a channel in a group."""
        await self._ask(_calls.Request.CREATE_CHANNEL(group, channel))

    async def join(self, group: str) -> None:
        """Joins a group."""
        await self._ask(_calls.Request.JOIN(group))

    async def leave(self, group: str) -> None:
        """Leaves a group."""
        await self._ask(_calls.Request.LEAVE(group))

    async def send(self, group: str, channel: str, body: str | bytes, *, id: int | None = None) -> Ack:
        """Sends a message. Returns once a quorum of replicas has it on disk.

        Messages to one channel are stored in the order in which the calls start to run: the argument order of
        `asyncio.gather`, or the creation order of tasks. `id` is an idempotency key: the same `id` and body are stored
        once.
        """
        answer = await self._ask(_calls.Request.SEND(group, channel, _bytes(body), id))
        return cast(Ack, answer.ack)

    async def modify(self, group: str, channel: str, target: Place, body: str | bytes) -> Ack:
        """Edits a message."""
        answer = await self._ask(_calls.Request.MODIFY(group, channel, target, _bytes(body)))
        return cast(Ack, answer.ack)

    async def recall(self, group: str, channel: str, target: Place) -> Ack:
        """Recalls a message."""
        answer = await self._ask(_calls.Request.RECALL(group, channel, target))
        return cast(Ack, answer.ack)

    async def delete(self, group: str, channel: str, target: Place) -> Ack:
        """Deletes another member's message for everyone."""
        answer = await self._ask(_calls.Request.DELETE(group, channel, target))
        return cast(Ack, answer.ack)

    async def expand(
        self,
        group: str,
        channel: str,
        target: Place,
        set: Mapping[str, str] | None = None,
        remove: Sequence[str] = (),
    ) -> Ack:
        """Sets and removes key-value extensions of a message, such as reactions or pins."""
        request = _calls.Request.EXPAND(group, channel, target, dict(set or {}), list(remove))
        return cast(Ack, (await self._ask(request)).ack)

    async def subscribe(
        self, group: str, channel: str, *, after: Place | None = None, first: bool = False, stored: bool = False
    ) -> Entries:
        """Subscribes to a channel, by default from its head.

        `after` resumes after a position, `first` starts at the first entry, and `stored` resumes where an earlier run
        with the same `store` stopped.
        """
        start = _calls.Start.HEAD()
        if after is not None:
            start = _calls.Start.AFTER(after)
        elif first:
            start = _calls.Start.FIRST()
        elif stored:
            start = _calls.Start.STORED()
        entries = await _result(self._started().subscribe(group, channel, start))
        self._given.pop((group, channel), None)
        return Entries(entries, partial(self._given.__setitem__, (group, channel)))

    def chat(self, group: str, channel: str) -> Chat:
        """Opens a live view of a channel. Messages in the `store` are available at once, even offline."""
        try:
            return Chat(self._started().chat(group, channel))
        except _native.Failure as failure:
            raise _error(failure) from None

    async def listed(self) -> AsyncIterator[list[Listed]]:
        """Yields the user's channel list with unread counts: pinned channels first, then by newest message.

        The first value comes from the `store`, and each change yields a full snapshot.
        """
        channels = _owned(self._started().channels())
        while True:
            yield channels.rows()
            await _result(channels.changed())

    async def current_channels(self) -> list[Listed]:
        """Fetches the current channel list from the cluster."""
        channels = _owned(self._started().channels())
        await _result(channels.refresh())
        return cast("list[Listed]", channels.rows())

    def has_read(self, group: str, channel: str, place: Place) -> None:
        """Advances the user's read position in a channel and syncs it to all devices. Does not block."""
        try:
            self._started().has_read(group, channel, place)
        except _native.Failure as failure:
            raise _error(failure) from None

    def unsent(self) -> list[Unsent]:
        """Returns the unacknowledged messages of an earlier run, which the client resends from the `store`.

        The first call returns all of them.
        """
        return [Unsent(unsent) for unsent in self._started().unsent()]

    async def network_changed(self) -> None:
        """Call when the OS reports a network change. Delivery resumes within a second."""
        await _result(self._started().network_changed())

    async def background(self) -> None:
        """Notifies the edge and suspends all traffic until `foreground`."""
        await self._started().background()

    async def foreground(self) -> None:
        """Reconnects immediately and resumes all subscriptions and sends."""
        await _result(self._started().foreground())

    async def history(
        self, group: str, channel: str, *, before: int | None = None, after: int | None = None, limit: int = 0
    ) -> Page:
        """Reads a page of entries before or after a sequence number; by default, the newest."""
        anchor = after if after is not None else before or 0
        request = _calls.Request.HISTORY(group, channel, anchor, after is not None, limit)
        return cast(Page, (await self._ask(request)).page)

    async def groups(self) -> list[str]:
        """Lists the user's groups."""
        return await self._names(lambda after: _calls.Request.GROUPS(after))

    async def channels(self, group: str) -> list[str]:
        """Lists the channels of a group that the user can access."""
        return await self._names(lambda after: _calls.Request.CHANNELS(group, after))

    async def _names(self, request: Callable[[str | None], Any]) -> list[str]:
        names: list[str] = []
        while True:
            answer = await self._ask(request(names[-1] if names else None))
            names += answer.names
            if not answer.more or not answer.names:
                return names

    async def unread(self, group: str) -> dict[str, int]:
        """Returns the unread count of each channel in a group."""
        counts: dict[str, int] = {}
        after: str | None = None
        while True:
            answer = await self._ask(_calls.Request.UNREAD(group, after))
            counts |= {of.channel: of.unread for of in answer.channels}
            if not answer.more or not answer.channels:
                return counts
            after = answer.channels[-1].channel

    async def kick(self, group: str, user: str) -> None:
        """Removes a user from a group."""
        await self._ask(_calls.Request.KICK(group, user))

    async def mute(self, group: str, user: str, seconds: int) -> None:
        """Mutes a user for a number of seconds; 0 unmutes."""
        await self._ask(_calls.Request.MUTE(group, user, seconds))


def _bytes(body: str | bytes) -> bytes:
    return body.encode() if isinstance(body, str) else body
