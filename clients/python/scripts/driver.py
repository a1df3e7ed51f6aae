"""The Python driver of the SDK scenario (tests/sdk/languages): maps JSON lines to the public API."""

import asyncio
import inspect
import json
import logging
import os
import sys
import threading
from collections.abc import AsyncIterable, Callable
from contextlib import suppress
from dataclasses import asdict, is_dataclass, replace
from datetime import UTC, datetime, timedelta
from datetime import time as clock
from pathlib import Path
from typing import Any

from adapter import consume, place, read, review

import throng
from throng import Chat, Client, Entries, Entry, Error, Gone, Kind, ListedChannel, Mention, Mentions, NotLoaded, Quote

KINDS = {
    Kind.MESSAGE: "message",
    Kind.MODIFIED: "modify",
    Kind.RECALLED: "recall",
    Kind.DELETED: "delete",
    Kind.EXPANDED: "expand",
}
GONE = {None: None, Gone.RECALLED: "recalled", Gone.DELETED: "deleted"}
OUTPUT = threading.Lock()


def time(ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=ms)


def millis(at: datetime | None) -> int | None:
    return None if at is None else (at - time(0)) // timedelta(milliseconds=1)


def quiet_hours(value: Any) -> throng.QuietHours:
    start, end = (clock(value[key] // 60, value[key] % 60) for key in ("start", "end"))
    return throng.QuietHours(start, end, value["zone"], frozenset(value["days"]), value["level"])


#: By JSON key: the SDK's name of the argument, and its parser. Other arguments are passed as they are.
ARGUMENTS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "target": ("target", place),
    "position": ("place", place),
    "root": ("root", place),
    "up_to": ("up_to", lambda value: value if isinstance(value, int) else place(value)),
    "after": ("after", lambda value: value if isinstance(value, int) else place(value)),
    "after_ms": ("after", time),
    "before_ms": ("before", time),
    "since_ms": ("since", time),
    "until_ms": ("until", time),
    "query": ("text", str),
    "hours": ("hours", quiet_hours),
    "p256dh": ("p256dh", bytes),
    "auth": ("auth", bytes),
    "to": ("last", int),
    "seconds": ("seconds", lambda value: timedelta(seconds=value)),
    "lifetime_ms": ("lifetime", lambda value: timedelta(milliseconds=value)),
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


def attachments(message: Entry | throng.PendingMessage | throng.ReportedMessage) -> list[dict[str, Any]]:
    return [asdict(one) | {"id": str(one.id)} for one in message.attachments]


def encode_entry(entry: Entry) -> dict[str, Any]:
    same = ("sender", "text", "target", "version", "content_type", "mentions", "targets", "uncounted", "low_priority")
    return {name: getattr(entry, name) for name in same} | {
        "position": entry.place,
        "ts_ms": millis(entry.stored_at),
        "kind": KINDS.get(entry.kind, "other"),
        "gone": GONE.get(entry.gone, "other"),
        "quote": entry.quote and {"channel": entry.quote.channel, "position": entry.quote.place},
        "expansion": entry.expansion,
        "system": entry.is_system,
        "reactions": {emoji: reaction.count for emoji, reaction in entry.reactions.items()},
        "edited_ms": millis(entry.edited_at),
        "reaction_counts": entry.reaction_counts,
        "shown_reactions": [{"reaction": r.reaction, "count": r.count, "own": r.is_own} for r in entry.shown_reactions],
        "thread_root": entry.thread_root and entry.thread_root.seq,
        "replies": entry.replies and {"count": entry.replies.count, "last": entry.replies.last},
        "pinned_ms": millis(entry.pinned_at),
        "attachments": attachments(entry),
    }


def encode(value: Any) -> Any:
    """Encodes the SDK's types for `json.dumps`."""
    match value:
        case Entry():
            return encode_entry(value)
        case throng.Page():
            return value.entries
        case throng.IndexedPage() | throng.SearchPage() | throng.SearchHit():
            return vars(value)
        case throng.Ack():
            return {"position": value.place, "repeat": value.repeat}
        case throng.GroupChannel():
            flags = {"private": value.is_private, "archived": value.is_archived, "default": value.is_default}
            return {"channel": value.channel} | flags
        case throng.Rights():
            return {"permissions": value.permissions, "roles": value.roles, "muted": value.muted_until is not None}
        case throng.JoinPolicy():
            return {"closed": value.is_closed, "locked": value.is_locked, "is_creator": value.is_creator}
        case throng.Invitation():
            uses = {"uses": value.uses, "uses_max": value.uses_max}
            return {"code": value.code, "inviter": value.inviter, "expires_ms": millis(value.expires_at), **uses}
        case throng.MemberMatches():
            return {"members": value.members, "incomplete": value.is_incomplete}
        case throng.BannedUser():
            terms = {"by": value.by, "reason": value.reason, "locked": value.is_locked}
            return {"user": value.user, "until_ms": millis(value.until)} | terms
        case throng.ReportedMessage():
            first = {"reported_ms": millis(value.reported_at), "sender": value.sender}
            evidence = {"texts": [version.text for version in value.versions], "attachments": attachments(value)}
            return {"channel": value.channel, "position": value.place, "reasons": value.reasons} | first | evidence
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
        case ListedChannel():
            same = ("group", "channel", "group_title", "title", "peer", "unread", "mentions", "badge")
            own: dict[str, Any] = {"pinned": value.is_pinned, "draft": value.has_draft, "read_seq": value.read.seq}
            own |= {"level": value.notifications.level, "rule": value.notifications.rule}
            return {name: getattr(value, name) for name in same} | own | {"last_text": value.last and value.last.text}
        case throng.Profile():
            return {"display_name": value.display_name, "avatar_url": value.avatar_url, "data": value.data}
        case throng.RateLimit():
            expiry = {"until_ms": millis(value.until)}
            return {name: getattr(value, name) for name in ("scope", "kind", "group", "channel")} | expiry
        case throng.State():
            return value.status.value
        case throng.PendingMessage():
            files = {"attachments": attachments(value), "paths": [str(path) for path in value.local_paths.values()]}
            own = {"id": str(value.id), "status": value.status.value, "code": value.error and value.error.code}
            return {name: getattr(value, name) for name in ("group", "channel", "text")} | own | files
        case throng.ChatItem(key, NotLoaded()):
            return {"key": key, "gap": True}
        case throng.ChatItem(key, content):
            return {"key": key, "entry" if isinstance(content, Entry) else "pending": content}
    return encode_setting(value)


def encode_setting(value: Any) -> Any:
    match value:
        case throng.NotificationSettings():
            own = {scope: getattr(value, f"{scope}_setting") for scope in ("channel", "group", "global")}
            same = ("channel_default", "group_default", "app_default", "quiet_hours")
            current = {
                "level": value.current.level,
                "rule": value.current.rule,
                "until_ms": millis(value.current.until),
            }
            return {name: getattr(value, name) for name in same} | own | current
        case throng.NotifySetting():
            return {"level": value.level, "until_ms": millis(value.until)}
        case throng.QuietHours():
            start, end = (at.hour * 60 + at.minute for at in (value.start, value.end))
            return {"days": sorted(value.days), "start": start, "end": end, "zone": value.zone, "level": value.level}
        case throng.UserThread():
            renamed = {"following": value.is_following, "last_reply_ms": millis(value.last_reply_at)}
            return vars(value) | {"last_reply_at": None} | renamed
        case throng.ListedDevice():
            return asdict(value) | {"seen_at": None}
    assert is_dataclass(value) and not isinstance(value, type), value
    return asdict(value)


def emit(**line: Any) -> None:
    with OUTPUT:
        print(json.dumps(line, default=encode), flush=True)


class FailingLogHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        emit(event="log", level=record.levelname.lower(), message=record.getMessage())
        raise RuntimeError("a handler's failure must not stop the logs")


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

    def follow[T](self, events: AsyncIterable[T], handle: Callable[[T], None]) -> None:
        self.tasks.create_task(consume(events, handle))

    async def handle(self, request: dict[str, Any]) -> Any:
        op = request.pop("op")
        method = getattr(self, op, None) or getattr(self.client, op)
        given = arguments(op, request)
        # Like the drivers of typed languages, ignore arguments that the op does not have.
        parameters = inspect.signature(method).parameters
        if not any(one.kind is one.VAR_KEYWORD for one in parameters.values()):
            given = {name: value for name, value in given.items() if name in parameters}
        result = await method(**given)
        is_change = isinstance(result, throng.Ack) and op not in ("send", "reply")
        return None if is_change or isinstance(result, throng.Fence) else result

    async def transport(self) -> str | None:
        return None if self.client.transport is None else self.client.transport.value

    async def rate_limits(self) -> list[throng.RateLimit]:
        return await anext(self.client.rate_limits())

    async def create_group_with_policy(self, group: str, closed: bool) -> None:
        await self.client.create_group(group, closed=closed)

    async def ban(self, group: str, user: str, seconds: timedelta | None = None, **given: Any) -> None:
        options = {name: given[name] for name in ("delete_messages", "reason") if name in given}
        await self.client.ban(group, user, until=given.get("until", seconds), **options)

    async def set_notifications(self, level: Any = None, seconds: timedelta | None = None, **given: Any) -> None:
        given.setdefault("until", seconds)
        await self.client.set_notifications(level=level, **given)

    async def set_default_notifications(self, level: Any = None, **scope: Any) -> None:
        await self.client.set_default_notifications(level=level, **scope)

    async def set_quiet_hours(self, hours: throng.QuietHours | None = None) -> None:
        await self.client.set_quiet_hours(hours)

    async def review_notifications(self, shown: list[str]) -> dict[str, Any]:
        return await review(self.client, shown)

    async def set_active(self, active: bool) -> None:
        self.client.set_active(active)

    async def send_cancelled(self, **message: Any) -> None:
        sending = asyncio.create_task(self.client.send(**message))
        await asyncio.sleep(0)  # lets the task start
        sending.cancel()
        await asyncio.wait([sending])

    async def enqueue(self, path: str = "", media_type: str = "", width: int = 0, **message: Any) -> str:
        files = [throng.LocalFile(path, media_type, width=width)] if path else []
        return str(await self.client.enqueue(files=files, **message))

    async def outbox(self) -> list[throng.PendingMessage]:
        return await anext(self.client.outbox())

    async def retry_send(self, id: str) -> bool:
        return await self.client.retry_send(int(id))

    async def cancel_send(self, id: str) -> str:
        return (await self.client.cancel_send(int(id))).value

    async def flush(self, timeout_ms: int) -> int:
        return await self.client.flush(timedelta(milliseconds=timeout_ms))

    async def store_damage(self) -> str | None:
        return self.client.store_damage

    async def open_chat(self, group: str, channel: str) -> None:
        chat = await self.client.open_chat(group, channel)
        self.follow(chat.items(), lambda items: emit(event="items", items=items))

    async def signal(self, group: str, channel: str | None = None, **options: Any) -> None:
        await self.client.signal(group, channel, **options)

    async def new_mentions(self, group: str, cursor: str = "") -> throng.MentionPage:
        return await self.client.new_mentions(group, cursor)

    async def online(self, group: str, users: list[str]) -> list[str]:
        states = await self.client.online(group, users)
        return [states[user].value for user in users]

    async def subscribe(self, group: str, channel: str, allow_skip: bool = False, **options: Any) -> None:
        start = options.get("from", "head")
        after = None if isinstance(start, str) else time(start["ms"]) if "ms" in start else place(start)
        entries = await self.client.subscribe(
            group, channel, after=after, first=start == "first", allow_skip=allow_skip
        )
        self.subscriptions[group, channel] = entries

        async def run() -> None:
            async for event in entries.events():
                if isinstance(event, Entry):
                    emit(event="entry", group=group, channel=channel, entry=event)
                elif skip := event.skip:
                    skipped = {"after": event.after.seq, "up_to": event.up_to.seq, "messages": skip.messages}
                    emit(event="skipped", group=group, channel=channel, reason=skip.reason.value, **skipped)
            if entries.end_reason:
                emit(event="ended", group=group, channel=channel, code=entries.end_reason.code)

        self.tasks.create_task(run())

    async def open_direct(self, user: str) -> dict[str, str]:
        group, channel = await self.client.open_direct(user)
        return {"group": group, "channel": channel}

    async def inbox(self, name: str, cursor: str | None = None, from_beginning: bool = False) -> None:
        def show(event: throng.InboxEvent) -> None:
            emit(event=type(event).__name__.replace("Inbox", "inbox_").lower(), inbox=name, **vars(event))

        self.follow(await self.client.inbox(after=cursor, beginning=from_beginning), show)

    async def unsubscribe(self, group: str, channel: str) -> None:
        await self.subscriptions.pop((group, channel)).close()

    async def chat(self, group: str, channel: str, **options: bool) -> None:
        def show(rows: list[throng.Row]) -> None:
            self.gaps[group, channel] = [row for row in rows if isinstance(row, NotLoaded)]
            messages = [row for row in rows if isinstance(row, Entry)]
            skipped = sum(gap.skipped for gap in self.gaps[group, channel])
            emit(event="chat", group=group, channel=channel, messages=messages, skipped=skipped)

        self.chats[group, channel] = self.client.chat(group, channel, **options)
        self.follow(self.chats[group, channel], show)

    async def reply(self, root: throng.Position, **message: Any) -> throng.Ack:
        return await self.client.send(thread=root, **message)

    async def thread_view(self, root: throng.Position, **at: str) -> None:
        self.follow(self.client.thread_view(root=root, **at), lambda r: emit(event="thread_view", messages=r, **at))

    async def pins_view(self, **at: str) -> None:
        self.follow(self.client.pins_view(**at), lambda rows: emit(event="pins_view", messages=rows, **at))

    async def live_receipts(self, **at: str) -> None:
        self.follow(self.client.live_receipts(**at), lambda now: emit(event="receipts", receipts=now, **at))

    async def transfer(self, group: str, channel: str, path: str, cancel: bool = False, **given: Any) -> list[int]:
        steps: list[int] = []

        def progress(done: int, total: int) -> None:
            steps.extend((done, total))
            if cancel:
                task.cancel()

        async def run() -> None:
            if "file" in given:
                download = self.client.download_reported if given.get("reported") else self.client.download
                await download(group, channel, given["target"], int(given["file"]), path, progress=progress)
            else:
                file = await self.client.upload(group, channel, path, given["media_type"], progress=progress)
                await self.client.send(group, channel, given["body"], attachments=[replace(file, width=given["width"])])

        with suppress(asyncio.CancelledError):
            await (task := asyncio.create_task(run()))
        return steps

    upload = download = transfer

    async def audience(self, group: str, channel: str) -> None:
        audiences = self.chats[group, channel].audience()
        self.follow(audiences, lambda now: emit(event="audience", group=group, channel=channel, **asdict(now)))

    async def load_older(self, group: str, channel: str) -> None:
        if gaps := self.gaps.get((group, channel)):
            await self.chats[group, channel].load_older(gaps[0])

    async def load_newer(self, group: str, channel: str) -> None:
        if gaps := self.gaps.get((group, channel)):
            await self.chats[group, channel].load_newer(gaps[0])

    async def channel_list(self) -> None:
        self.follow(self.client.channel_list(), lambda rows: emit(event="list", rows=rows))

    async def thread_list(self) -> None:
        async def report() -> None:
            try:
                async for now in self.client.thread_list():
                    emit(event="thread_list", **vars(now))
            except Error as error:
                emit(event="thread_list", error=error.code)

        self.tasks.create_task(report())


def emit_error(error: Error) -> None:
    details = {"rate_limit": error.rate_limit, "reason": error.rejection_reason}
    emit(error={"code": error.code, "message": str(error), **details})


async def main(cluster: dict[str, Any], user: str, token: str) -> None:
    ca = None if os.environ.get("THRONG_SYSTEM_CA") == "1" else cluster["ca_cert"]
    options: dict[str, Any] = {}
    if store := os.environ.get("THRONG_PHONE"):
        logging.getLogger("throng").addHandler(FailingLogHandler())
        throng.enable_logging(logging.DEBUG)
        ca = await asyncio.to_thread(Path(cluster["ca_cert"]).read_bytes)
        options = {"store": store, "in_background": True, "read_only": os.environ.get("THRONG_READ_ONLY") == "1"}
    client = Client(cluster["edges"], ca, token, user=user, device=user, **options)
    await client.connect()
    async with asyncio.TaskGroup() as tasks:
        driver = Driver(client, tasks)
        emit(ready=True)
        while request := await read():
            try:
                emit(ok=await driver.handle(request))
            except Error as error:
                emit_error(error)
        await client.close()


try:
    asyncio.run(main(json.loads(Path(sys.argv[1]).read_text()), *sys.argv[2:]))
except Error as refusal:
    emit_error(refusal)
    sys.exit(1)
