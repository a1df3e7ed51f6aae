"""The Python driver of the SDK scenario (clients/ffi/bindgen/tests/languages): maps JSON lines to the public API."""

import asyncio
import inspect
import json
import os
import sys
from collections.abc import AsyncIterable, Callable
from contextlib import suppress
from dataclasses import asdict, is_dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, TypeVar

import throng
from throng import Chat, Client, Entries, Entry, Error, Gone, Kind, Listed, Mention, Mentions, NotLoaded, Place, Quote

T = TypeVar("T")

KINDS = {
    Kind.MESSAGE: "message",
    Kind.MODIFIED: "modify",
    Kind.RECALLED: "recall",
    Kind.DELETED: "delete",
    Kind.EXPANDED: "expand",
}
GONE = {None: None, Gone.RECALLED: "recalled", Gone.DELETED: "deleted"}


def time(ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=ms)


def place(value: Any) -> Place:
    return Place(**value)


#: By JSON key: the SDK's name of the argument, and its parser. Other arguments are passed as they are.
ARGUMENTS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "target": ("target", place),
    "position": ("place", place),
    "up_to": ("up_to", place),
    "after": ("after", lambda value: value if isinstance(value, int) else place(value)),
    "after_ms": ("after", time),
    "before_ms": ("before", time),
    "to": ("last", int),
    "seconds": ("seconds", lambda value: timedelta(seconds=value)),
    "mentions": ("mentions", lambda value: Mentions(**value)),
    "quote": ("quote", lambda value: Quote(place(value["position"]), value.get("channel"))),
}


def arguments(op: str, request: dict[str, Any]) -> dict[str, Any]:
    parsed: dict[str, Any] = {}
    for key, value in request.items():
        if value is None:
            continue
        if key == "text" and op != "keep_draft":
            parsed["body"] = value
        elif key == "from" and op != "subscribe":
            parsed["first"] = place(value)
        elif key in ARGUMENTS:
            name, parse = ARGUMENTS[key]
            parsed[name] = parse(value)
        else:
            parsed[key] = value
    return parsed


def encode_entry(entry: Entry) -> dict[str, Any]:
    same = ("sender", "text", "target", "version", "content_type", "mentions", "targets", "uncounted", "low_priority")
    return {name: getattr(entry, name) for name in same} | {
        "position": entry.place,
        "ts_ms": (entry.stored_at - time(0)) // timedelta(milliseconds=1),
        "kind": KINDS.get(entry.kind, "other"),
        "gone": GONE.get(entry.gone, "other"),
        "quote": entry.quote and {"channel": entry.quote.channel, "position": entry.quote.place},
        "expansion": entry.expansion,
        "system": entry.is_system,
        "reactions": {emoji: reaction.count for emoji, reaction in entry.reactions.items()},
    }


def encode(value: Any) -> Any:
    """Encodes the SDK's types for `json.dumps`."""
    match value:
        case Entry():
            return encode_entry(value)
        case throng.Page():
            return value.entries
        case throng.Ack():
            return {"position": value.place, "repeat": value.repeat}
        case throng.GroupChannel():
            flags = {"private": value.is_private, "archived": value.is_archived, "default": value.is_default}
            return {"channel": value.channel} | flags
        case throng.Rights():
            return {"permissions": value.permissions, "roles": value.roles, "muted": value.muted_until is not None}
        case throng.Expansion():
            return value.values
        case throng.BlockVersions():
            return [{"block": block, "version": version} for block, version in value.changed.items()]
        case throng.Hidden():
            return value.seqs
        case throng.MentionPage():
            return {"mentions": value.mentions, "next": value.next, "more": value.more}
        case Mention():
            how = {"all": value.by_all, "role": value.by_role, "user_group": value.by_user_group, "user": value.by_name}
            return {"channel": value.channel, "position": value.place, "sender": value.sender} | how
        case throng.ChannelUnread():
            return {"channel": value.channel, "unread": value.unread, "mentions": value.mentions}
        case Listed():
            same = ("group", "channel", "group_title", "title", "unread", "mentions")
            own = {"pinned": value.is_pinned, "draft": value.has_draft, "read_seq": value.read.seq}
            return {name: getattr(value, name) for name in same} | own | {"last_text": value.last and value.last.text}
        case throng.Profile():
            return {"display_name": value.display_name, "avatar_url": value.avatar_url, "data": value.data}
        case throng.RateLimit():
            until_ms = (value.until - time(0)) // timedelta(milliseconds=1)
            return {name: getattr(value, name) for name in ("scope", "kind", "group", "channel")} | {
                "until_ms": until_ms
            }
        case throng.State():
            return value.status.value
    assert is_dataclass(value) and not isinstance(value, type), value
    return asdict(value)


def emit(**line: Any) -> None:
    print(json.dumps(line, default=encode), flush=True)


def signal_event(signal: throng.Signal) -> None:
    same = ("group", "channel", "sender", "content_type", "text")
    emit(event="signal", typing=signal.is_typing, **{name: getattr(signal, name) for name in same})


class Driver:
    """Has a method for each op that is not simply the client's method of the same name."""

    def __init__(self, client: Client, tasks: asyncio.TaskGroup) -> None:
        self.client = client
        self.tasks = tasks
        self.subscriptions: dict[tuple[str, str], Entries] = {}
        self.chats: dict[tuple[str, str], Chat] = {}
        self.gaps: dict[tuple[str, str], list[NotLoaded]] = {}
        self.follow(client.signals(), signal_event)
        self.follow(client.profile_changes(), lambda change: emit(event="profiles", **asdict(change)))

    def follow(self, events: AsyncIterable[T], handle: Callable[[T], None]) -> None:
        async def run() -> None:
            with suppress(Error):
                async for event in events:
                    handle(event)

        self.tasks.create_task(run())

    async def handle(self, request: dict[str, Any]) -> Any:
        op = request.pop("op")
        method = getattr(self, op, None) or getattr(self.client, op)
        given = arguments(op, request)
        # Like the drivers of typed languages, ignore arguments that the op does not have.
        if not hasattr(self, op):
            given = {name: value for name, value in given.items() if name in inspect.signature(method).parameters}
        result = await method(**given)
        is_change = isinstance(result, throng.Ack) and op != "send"
        return None if is_change or isinstance(result, throng.Fence) else result

    async def rate_limits(self) -> list[throng.RateLimit]:
        return await anext(self.client.rate_limits())

    async def send_cancelled(self, **message: Any) -> None:
        sending = asyncio.create_task(self.client.send(**message))
        await asyncio.sleep(0)  # lets the task start
        sending.cancel()
        await asyncio.wait([sending])

    async def signal(self, group: str, channel: str | None = None, **options: Any) -> None:
        await self.client.signal(group, channel, **options)

    async def new_mentions(self, group: str, cursor: str = "") -> throng.MentionPage:
        return await self.client.new_mentions(group, cursor)

    async def subscribe(self, group: str, channel: str, **options: Any) -> None:
        start = options.get("from", "head")
        after = None if isinstance(start, str) else time(start["ms"]) if "ms" in start else place(start)
        entries = await self.client.subscribe(group, channel, after=after, first=start == "first")
        self.subscriptions[group, channel] = entries

        async def run() -> None:
            async for entry in entries:
                emit(event="entry", group=group, channel=channel, entry=entry)
            if entries.end_reason:
                emit(event="ended", group=group, channel=channel, code=entries.end_reason.code)

        self.tasks.create_task(run())

    async def unsubscribe(self, group: str, channel: str) -> None:
        await self.subscriptions.pop((group, channel)).close()

    async def chat(self, group: str, channel: str) -> None:
        def show(rows: list[throng.Row]) -> None:
            self.gaps[group, channel] = [row for row in rows if isinstance(row, NotLoaded)]
            emit(event="chat", group=group, channel=channel, messages=[row for row in rows if isinstance(row, Entry)])

        self.chats[group, channel] = self.client.chat(group, channel)
        self.follow(self.chats[group, channel], show)

    async def load_older(self, group: str, channel: str) -> None:
        if gaps := self.gaps.get((group, channel)):
            await self.chats[group, channel].load_older(gaps[0])

    async def load_newer(self, group: str, channel: str) -> None:
        if gaps := self.gaps.get((group, channel)):
            await self.chats[group, channel].load_newer(gaps[0])

    async def channel_list(self) -> None:
        self.follow(self.client.channel_list(), lambda rows: emit(event="list", rows=rows))


def emit_error(error: Error) -> None:
    emit(error={"code": error.code, "message": str(error), "rate_limit": error.rate_limit})


async def main(cluster: dict[str, Any], user: str, token: str) -> None:
    ca = None if os.environ.get("THRONG_SYSTEM_CA") == "1" else cluster["ca_cert"]
    client = Client(cluster["edges"], ca, token, user=user)
    await client.connect()
    async with asyncio.TaskGroup() as tasks:
        driver = Driver(client, tasks)
        emit(ready=True)
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            try:
                emit(ok=await driver.handle(json.loads(line)))
            except Error as error:
                emit_error(error)
        await client.close()


try:
    asyncio.run(main(json.loads(Path(sys.argv[1]).read_text()), *sys.argv[2:]))
except Error as refusal:
    emit_error(refusal)
    sys.exit(1)
