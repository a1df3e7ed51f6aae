"""The behaviour that is specific to Python, and that the scenario of all SDKs therefore leaves out."""

import asyncio
import hmac
import inspect
import json
import os
import re
import sys
import time
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from types import NoneType
from typing import Any, Union, cast, get_args, get_origin

from throng import (
    Client,
    Entry,
    Error,
    Gone,
    Kind,
    LocalFile,
    Mentions,
    NotLoaded,
    PendingMessage,
    Position,
    QuietHours,
    Quote,
    Status,
)

edge, ca, ann_token, bob_token, cluster_file = sys.argv[1:]


async def cancel_wait[T](events: AsyncIterator[T]) -> None:
    waiting = asyncio.ensure_future(anext(events))
    await asyncio.sleep(0)
    waiting.cancel()
    await asyncio.wait([waiting])


async def streams_survive_cancellation_and_end_when_closed(ann: Client, bob: Client) -> None:
    # Cancelled at any of its steps, a call must not leave the channel occupied.
    for steps in range(5):
        subscribing = asyncio.create_task(bob.subscribe("idioms", "general"))
        await asyncio.sleep(0)
        time.sleep(0.2)  # noqa: ASYNC251 - the subscription opens while the event loop stands still
        for _ in range(steps):
            await asyncio.sleep(0)
        subscribing.cancel()
        with suppress(asyncio.CancelledError):
            await (await subscribing).close()
    async with await bob.subscribe("idioms", "general") as entries:
        with bob.signals() as signals:
            await cancel_wait(signals)
            await ann.typing("idioms", "general")
            assert (await anext(signals)).is_typing
        assert [signal async for signal in signals] == []
    assert [entry async for entry in entries] == [] and entries.end_reason is None
    with bob.chat("idioms", "general") as chat:
        audiences = chat.audience()
        await cancel_wait(audiences)
        while (await anext(audiences)).viewers != 1:
            pass
    assert [audience async for audience in audiences] == []


async def opening_leaves_the_event_loop_free(folder: Path) -> None:
    # Reading this CA blocks until the event loop has run on.
    os.mkfifo(pipe := folder / "ca.pem")
    client = Client([edge], pipe, ann_token)
    connecting = asyncio.create_task(client.connect())
    await asyncio.sleep(0)
    await asyncio.to_thread(lambda: pipe.write_bytes(Path(ca).read_bytes()))
    await connecting
    await client.close()
    # A call may still follow a `connect` that has only begun.
    client = Client([edge], ca, ann_token)
    assert "idioms" in (await asyncio.gather(client.connect(), client.groups()))[1]
    await client.close()


async def a_pending_row_keeps_its_key_and_leaves_no_task(folder: Path) -> None:
    tasks, at = asyncio.all_tasks(), ("idioms", "photos")
    (photo := folder / "cat.jpg").write_bytes(b"cat")
    async with Client([edge], ca, ann_token, store=folder / "ann.db", user="ann") as ann:
        assert asyncio.all_tasks() == tasks
        await ann.create_channel(*at)
        await asyncio.gather(*(ann.send(*at, str(number)) for number in range(20)))
        await ann.background()
        with await ann.open_chat(*at, window=8) as chat:
            await anext(views := chat.items())
            await cancel_wait(views)
            id = await ann.enqueue(*at, "", files=[LocalFile(photo, "image/jpeg", thumbnail=LocalFile(photo, "a/b"))])
            while not (items := await anext(views)) or not isinstance(pending := items[-1].content, PendingMessage):
                pass
            assert [path.stat().st_size for path in pending.local_paths.values()] == [3, 3]
            key = items[-1].key
            await ann.foreground()
            while not (isinstance(entry := (items := await anext(views))[-1].content, Entry) and entry.id == id):
                pass
            assert items[-1].key == key and entry.attachments == pending.attachments
            assert sum(isinstance(item.content, Entry) for item in items) <= 8
    assert asyncio.all_tasks() == tasks


async def times_and_kinds_have_types(ann: Client, bob: Client) -> None:
    ack = await ann.send("idioms", "general", "one", mentions=Mentions(users=["bob"]))
    assert abs(datetime.now(UTC) - ack.stored_at) < timedelta(minutes=1)
    local = ack.stored_at.astimezone().replace(tzinfo=None) - timedelta(milliseconds=1)
    for after in (local, datetime.min, datetime.min.replace(tzinfo=UTC)):
        [entry] = (await bob.history("idioms", "general", after=after)).entries
        assert entry.mentions == Mentions(users=["bob"]) and entry.place in {ack.place}
    assert (await bob.history("idioms", "general", before=datetime.max)).entries == [entry]
    await ann.recall("idioms", "general", ack.place)
    [_, recall] = (await bob.history("idioms", "general")).entries
    assert recall.kind is Kind.RECALLED and recall.gone is Gone.RECALLED
    assert (await ann.mute("idioms", "bob", timedelta.max)).pending == []
    until = (await bob.rights("idioms")).muted_until
    assert until is not None and until.year > 2100


async def bad_arguments_are_refused(ann: Client) -> None:
    try:
        await ann.send("idioms", "general", "secret", targets="bob")
    except TypeError as error:
        assert "['bob']" in str(error)
    else:
        raise AssertionError("sent to the users b, o and b")
    try:
        await ann.register_device("fcm", "token")
    except Error as error:
        assert error.code == "invalid_field" and "unique `device`" in str(error)
    else:
        raise AssertionError("registered under the name that all installations share")
    for path, store in (("missing.pem", None), ("", None), (ca, "")):
        try:
            await Client([edge], path, ann_token, store=store, user="ann").connect()
        except Error as error:
            assert error.code == "local"
        else:
            raise AssertionError("connected without the CA or the store")


async def errors_name_the_argument_and_the_remedy(ann: Any) -> None:
    at, unchecked = ("idioms", "general"), cast(Any, Client)
    head = (await ann.history(*at)).head
    cases: list[tuple[type[Exception], str, Callable[[], Any]]] = [
        (TypeError, r"`mentions`.*Mentions\(users=", lambda: ann.send(*at, "x", mentions=["bob"])),
        (TypeError, r"`mentions`.*Mentions\(users=", lambda: ann.modify(*at, head, "x", mentions="bob")),
        (TypeError, "`mentions.all`.*True", lambda: ann.send(*at, "x", mentions=Mentions(all=cast(Any, "false")))),
        (TypeError, r"`targets\[1\]`.*str", lambda: ann.send(*at, "x", targets=["bob", 1])),
        (TypeError, "`quote`.*entry.place", lambda: ann.send(*at, "x", quote=1)),
        (TypeError, "`target`.*entry.place", lambda: ann.react(*at, 1, "👍")),
        (TypeError, "`place`.*entry.place", lambda: ann.has_read(*at, "1-1")),
        (TypeError, "`after`.*entry.place", lambda: ann.subscribe(*at, after=1)),
        (TypeError, "`users`.*list of names", lambda: ann.online("idioms", "bob")),
        (TypeError, "`after`.*place.seq", lambda: ann.history(*at, after=head)),
        (TypeError, r"`files\[0\]`.*LocalFile\(", lambda: ann.enqueue(*at, "x", files=["cat.jpg"])),
        (TypeError, "`body`.*str or bytes", lambda: ann.send(*at, 5)),
        (TypeError, "`token`.*str.*not bytes", lambda: unchecked([edge], ca, ann_token.encode())),
        (TypeError, "`token`.*return a str", lambda: unchecked([edge], ca, lambda: None).connect()),
        (TypeError, "`token`.*str.*not bytes", lambda: ann.register_device("apns", b"token")),
        (TypeError, "`until`.*timedelta", lambda: ann.set_notifications(level="none", until=60)),
        (TypeError, "`hours.start`.*time", lambda: ann.set_quiet_hours(cast(Any, QuietHours)(22, 7, "UTC"))),
        (TypeError, "`hours.days`", lambda: ann.set_quiet_hours(cast(Any, QuietHours)(None, None, "UTC", 5))),
        (TypeError, "`quote.channel`.*str", lambda: ann.send(*at, "x", quote=Quote(head, cast(Any, 1)))),
        (TypeError, r"`expansion\['votes'\]`.*str", lambda: ann.send(*at, "x", expansion={"votes": 1})),
        (TypeError, "`set`.*dict", lambda: ann.expand(*at, head, ["ok"])),
        (TypeError, "`seqs`.*list of ints", lambda: ann.hide(*at, head.epoch, b"1")),
        (ValueError, r"`target.epoch`.*2\*\*32", lambda: ann.recall(*at, Position(2**32, 1))),
        (ValueError, "`level`.*mentions", lambda: ann.set_notifications(*at, level="loud")),
        (ValueError, "`until`.*NotifyLevel.NONE", lambda: ann.set_notifications(level=None, until=timedelta(1))),
        (ValueError, "`seconds`.*0 or more", lambda: ann.mute("idioms", "bob", timedelta(seconds=-1))),
    ]
    for kind, pattern, call in cases:
        await assert_raises(kind, pattern, call)
    assert (await ann.history(*at)).head == head


async def every_argument_of_every_method_is_checked(ann: Client) -> None:
    samples: dict[object, object] = {
        str: "x",
        int: 1,
        bool: True,
        Position: Position(1, 1),
        NotLoaded: NotLoaded(0, 1),
        NoneType: None,
    }
    mistakes: dict[object, list[object]] = {str: ["\ud83d"], int: [True, 1.5, -1, 2**64], bool: ["false"]}
    with ann.chat("idioms", "general") as chat:
        methods = [getattr(of, name) for of in (ann, chat) for name in dir(of) if not name.startswith("_")]
        for method in filter(callable, [Client, *methods]):
            parameters = inspect.signature(method).parameters.values()
            types = {one.name: alternatives(one.annotation) for one in parameters}
            required = [one.name for one in parameters if one.default is one.empty or one.name == "token"]
            valid = {name: next((samples[of] for of in types[name] if of in samples), []) for name in required}
            for name in types:
                for mistake in [object(), *(value for of in types[name] for value in mistakes.get(of, []))]:
                    # A long duration saturates.
                    if not (timedelta in types[name] and mistake == 2**64):
                        call = partial(method, **valid | {name: mistake})
                        await assert_raises((TypeError, ValueError), f"`{name}`", call)


def alternatives(annotation: object) -> tuple[object, ...]:
    return get_args(annotation) if get_origin(annotation) is Union else (annotation,)


async def assert_raises(
    kind: type[Exception] | tuple[type[Exception], ...], pattern: str, call: Callable[[], Any]
) -> None:
    try:
        result = call()
        await (anext(result) if inspect.isasyncgen(result) else result)
    except kind as error:
        assert re.search(pattern, str(error)), (pattern, call, error)
    else:
        raise AssertionError(f"no error that matches {pattern}: {call}")


def expired(token: str) -> str:
    header, claims, _ = token.split(".")
    old = {
        **json.loads(urlsafe_b64decode(claims + "==")),
        "iat": int(time.time()) - 7200,
        "exp": int(time.time()) - 3600,
    }
    signed = f"{header}.{urlsafe_b64encode(json.dumps(old).encode()).decode().rstrip('=')}"
    secret = json.loads(Path(cluster_file).read_text())["app_secret"]
    return f"{signed}.{urlsafe_b64encode(hmac.digest(secret.encode(), signed.encode(), 'sha256')).decode().rstrip('=')}"


async def an_expired_string_token_closes_the_client() -> None:
    client = Client([edge], ca, expired(ann_token))
    await client.start()
    states = [state async for state in client.states()]
    assert (states[-1].status, states[-1].code) == (Status.CLOSED, "token_expired"), states


async def main() -> None:
    await an_expired_string_token_closes_the_client()
    async with Client([edge], ca, ann_token) as ann, Client([edge], ca, bob_token) as bob:
        assert ann.user == "ann"
        await ann.create_group("idioms")
        await ann.create_channel("idioms", "general")
        await bob.join("idioms")
        await streams_survive_cancellation_and_end_when_closed(ann, bob)
        with TemporaryDirectory() as folder:
            await opening_leaves_the_event_loop_free(Path(folder))
            await a_pending_row_keeps_its_key_and_leaves_no_task(Path(folder))
        await times_and_kinds_have_types(ann, bob)
        await bad_arguments_are_refused(ann)
        await errors_name_the_argument_and_the_remedy(ann)
        await every_argument_of_every_method_is_checked(ann)
    assert [(state.status, state.code) async for state in ann.states()] == [(Status.CLOSED, None)]


asyncio.run(asyncio.wait_for(main(), 120))
