"""The conformance adapter of the Python SDK (docs/conformance-adapters.md): maps JSON lines to the public API.

The scenario driver imports some of its functions.
"""

import asyncio
import json
import sys
from collections.abc import AsyncIterable, Callable, Coroutine
from contextlib import suppress
from dataclasses import asdict
from typing import Any

import throng
from throng import Chat, Client, Entries, Entry, Error, NotLoaded, Position

type Json = dict[str, Any]
type Key = tuple[str, str]

FEATURES = "history changes drafts members chat list mentions inbox signals review threads files search"


class App:
    """The state of one case."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.tasks: list[asyncio.Task[None]] = []
        self.subscriptions: dict[Key, Entries] = {}
        self.chats: dict[Key, Chat] = {}
        self.follow(client.signals(), lambda s: report("signal", (s.group, s.channel), sender=s.sender, text=s.text))

    def start(self, work: Coroutine[None, None, None]) -> None:
        self.tasks.append(asyncio.create_task(work))

    def follow[T](self, events: AsyncIterable[T], handle: Callable[[T], None]) -> None:
        self.start(consume(events, handle))

    async def close(self) -> None:
        for task in self.tasks:
            task.cancel()
        await asyncio.wait(self.tasks)
        await self.client.close()

    async def reply(self, command: Json) -> None:
        try:
            emit(id=command["id"], ok=await self.execute(command))
        except Exception as error:
            emit(id=command["id"], error=error.code if isinstance(error, Error) else repr(error))

    async def execute(self, c: Json) -> Any:
        client = self.client
        match c["op"]:
            case "join":
                await client.join(c["group"])
            case "member_count":
                return await client.member_count(c["group"])
            case "channel_list":
                lists = client.channel_list(include_hidden=True)
                self.follow(lists, lambda rows: emit(event="list", rows=[list_row(row) for row in rows]))
            case "mark_all_read":
                await client.mark_all_read()
            case "badge":
                return await client.badge()
            case "mentions":
                page = await client.mentions(c["group"], **given(c, "cursor"))
                return {"seqs": [one.place.seq for one in page.mentions], "next": page.next, "more": page.more}
            case "search":
                found = await client.search(c["group"], c["text"], **given(c, "cursor"))
                return {"seqs": [hit.message.place.seq for hit in found.hits], "next": found.next}
            case "inbox":
                inbox = await client.inbox(after=c.get("cursor"), beginning=c.get("from_beginning", False))
                self.follow(inbox, report_inbox)
            case "review_notifications":
                return (await review(client, c["shown"]))["obsolete"]
            case _:
                return await self.in_channel(c, (c["group"], c["channel"]))

    async def in_channel(self, c: Json, key: Key) -> Any:
        client = self.client
        match c["op"]:
            case "send":
                options = given(c, "content_type", "expansion", "push_text", "silent")
                files = [throng.Attachment(**file) for file in given(c, "attachment").values()]
                ack = await client.send(*key, c["text"], attachments=files, **options)
                return asdict(ack.place)
            case "subscribe":
                after = place(c) if "seq" in c else None
                self.subscriptions[key] = await client.subscribe(*key, after=after, **given(c, "allow_skip"))
                self.start(report_entries(key, self.subscriptions[key]))
            case "unsubscribe":
                await self.subscriptions.pop(key).close()
            case "history":
                page = await client.history(*key, **given(c, "before", "after", "limit"))
                return [entry.place.seq for entry in page.entries]
            case "modify":
                await client.modify(*key, place(c), c["text"])
            case "reply":
                await client.send(*key, c["text"], thread=place(c))
            case "keep_draft":
                await client.keep_draft(*key, c["text"])
            case "chat":
                chat = self.chats[key] = client.chat(*key)
                self.follow(chat, lambda rows: report_chat(key, rows))
                self.follow(chat.audience(), lambda audience: report("audience", key, **asdict(audience)))
            case "load_older" | "load_newer" as op:
                chat = self.chats[key]
                if gaps := [row for row in await anext(aiter(chat)) if isinstance(row, NotLoaded)]:
                    await (chat.load_older if op == "load_older" else chat.load_newer)(gaps[-1])
            case "hide":
                await client.hide(*key, epoch=c["epoch"], seqs=c["seqs"])
            case "mark_read":
                await client.mark_read(*key, place(c))
            case "mark_unread":
                await client.mark_unread(*key, place(c))
            case "signal":
                await client.signal(*key, content_type=c["content_type"], body=c["text"])
            case op:
                raise ValueError(f"unknown operation {op}")


async def consume[T](events: AsyncIterable[T], handle: Callable[[T], None]) -> None:
    with suppress(Error):
        async for event in events:
            handle(event)


async def review(client: Client, shown: list[str]) -> Json:
    """Reviews the notifications with these payloads. Only those of a message can become obsolete."""
    pushes = [push for push in map(json.loads, shown) if "group" in push]
    messages = [throng.PushedMessage(push["group"], push["channel"], place(push)) for push in pushes]
    result = await client.review_notifications(messages)
    return {"obsolete": [pushes[messages.index(one)]["id"] for one in result.obsolete], "badge": result.badge}


def given(command: Json, *names: str) -> Json:
    return {name: command[name] for name in names if name in command}


def place(fields: Json) -> Position:
    return Position(fields["epoch"], fields["seq"])


def emit(**line: Any) -> None:
    print(json.dumps(line), flush=True)


def report(event: str, key: tuple[str, str | None], **fields: Any) -> None:
    emit(event=event, group=key[0], channel=key[1], **fields)


async def report_entries(key: Key, entries: Entries) -> None:
    async for event in entries.events():
        if isinstance(event, Entry):
            report("entry", key, **asdict(event.place), text=event.text)
        else:
            report("gap", key, **asdict(event.up_to))
    if entries.end_reason:
        report("ended", key, code=entries.end_reason.code)


def report_chat(key: Key, rows: list[throng.Row]) -> None:
    gaps = [[row.after + 1, row.before - 1] for row in rows if isinstance(row, NotLoaded)]
    report("chat", key, messages=[message(row) for row in rows if isinstance(row, Entry)], not_loaded=gaps)


def report_inbox(event: throng.InboxEvent) -> None:
    match event:
        case throng.InboxCursor():
            emit(event="inbox_cursor", cursor=event.cursor)
        case throng.InboxEntry():
            report("inbox_entry", (event.group, event.channel), **asdict(event.entry.place))
        case throng.InboxGone():
            report("inbox_gone", (event.group, event.channel), after=event.after.seq, last=event.up_to.seq)
        case throng.InboxEnded():
            report("inbox_ended", (event.group, event.channel), seq=event.place.seq, uncapped=event.uncapped)


def message(entry: Entry) -> Json:
    same = given(vars(entry), "version", "content_type", "expansion")
    return asdict(entry.place) | same | {"text": entry.text, "gone": entry.is_gone, "mentions": entry.mentions.users}


def list_row(row: throng.ListedChannel) -> Json:
    return given(vars(row), "group", "channel", "unread", "mentions", "badge") | {
        "epoch": row.head.epoch,
        "head": row.head.seq,
        "read_seq": row.read.seq,
        "level": row.notifications.level,
        "hidden": row.is_hidden,
        "stale": row.is_stale,
        "last_text": row.last and row.last.text,
    }


async def read() -> Json | None:
    line = await asyncio.to_thread(sys.stdin.buffer.readline)
    return json.loads(line) if line else None


async def main() -> None:
    emit(adapter=1, name="throng-python", transports=["quic", "websocket"], features=FEATURES.split())
    while command := await read():
        client = Client(command["edges"], command["ca_file"], command["token"])
        await client.start()
        app = App(client)
        emit(id=command["id"], ok=None)
        while (command := await read()) and command["op"] != "close":
            app.start(app.reply(command))
        await app.close()
        if command:
            emit(id=command["id"], ok=None)


if __name__ == "__main__":
    asyncio.run(main())
