"""Checks an application's arguments and converts them for the generated bindings, whose errors name no argument."""

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, time, timedelta
from operator import index
from os import PathLike, curdir, fspath
from typing import Any

from . import _native
from ._convert import ffi
from ._messages import Attachment, Mentions, NotLoaded, Position, Quote
from ._moderation import ReportReason
from ._notifications import NotifyLevel, PushedMessage, QuietHours
from ._pending import LocalFile
from ._time import MILLISECOND, to_millis


def wrong_type(name: str, expected: str, value: object) -> TypeError:
    # Without the value, which may be a token or a message.
    return TypeError(f"`{name}` must be {expected}, not {type(value).__name__}")


def native_body(body: str | bytes) -> bytes:
    return native_text("body", body).encode() if isinstance(body, str) else native_bytes("body", body, "str or bytes")


def native_bytes(name: str, value: bytes, expected: str = "bytes") -> bytes:
    try:
        return bytes(memoryview(value))
    except TypeError:
        raise wrong_type(name, expected, value) from None


def native_text(name: str, value: str) -> str:
    if not isinstance(value, str):
        raise wrong_type(name, "a str", value)
    try:
        value.encode()
    except UnicodeEncodeError as error:
        error.reason = f"`{name}` has an unpaired surrogate"
        raise
    return value


def native_optional_text(name: str, value: str | None) -> str | None:
    return None if value is None else native_text(name, value)


def native_fields(**fields: str | None) -> dict[str, str | None]:
    return {name: native_optional_text(name, value) for name, value in fields.items()}


def native_channel(group: str, channel: str) -> tuple[str, str]:
    return native_text("group", group), native_text("channel", channel)


def native_path(name: str, path: str | PathLike[str]) -> str:
    if not isinstance(path, str | PathLike):
        raise wrong_type(name, "a str or a Path", path)
    # An empty path, as from an unset variable, must fail: it would select the system's CAs or a temporary store.
    return native_text(name, fspath(path)) or curdir


def native_flag(name: str, value: bool) -> bool:
    if not isinstance(value, int):
        raise wrong_type(name, "True or False", value)
    return bool(value)


def native_optional_flag(name: str, value: bool | None) -> bool:
    return value is not None and native_flag(name, value)


def native_number(name: str, value: int, expected: str = "an int", *, bits: int | None = 64) -> int:
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise wrong_type(name, expected, value)
    number = index(value)
    if number < 0:
        raise ValueError(f"`{name}` must be 0 or more, not {number}")
    if bits is not None and number >= 2**bits:
        raise ValueError(f"`{name}` must be less than 2**{bits}")
    return number


def native_limit(limit: int) -> int:
    return native_number("limit", limit, bits=32)


def native_millis(name: str, duration: int | timedelta) -> int:
    """A number means seconds. Saturates, for a permanent mute."""
    if not isinstance(duration, timedelta):
        return min(native_number(name, duration, "an int or a timedelta", bits=None) * 1000, 2**64 - 1)
    if duration < timedelta(0):
        raise ValueError(f"`{name}` must be 0 or more, not {duration.total_seconds()} s")
    return duration // MILLISECOND


def native_list[T, R](name: str, items: Iterable[T], expected: str, convert: Callable[[str, T], R]) -> list[R]:
    # A type checker accepts these, and each of their letters or bytes would become an item.
    if isinstance(items, str | bytes | bytearray):
        raise wrong_type(name, expected, items)
    try:
        iterator = iter(items)
    except TypeError:
        raise wrong_type(name, expected, items) from None
    return [convert(f"{name}[{i}]", item) for i, item in enumerate(iterator)]


def native_names(name: str, names: Iterable[str]) -> list[str]:
    if isinstance(names, str):
        raise TypeError(f"`{name}` must be a list of names, such as [{names!r}]")
    return native_list(name, names, "a list of names", native_text)


def native_seqs(epoch: int, seqs: Iterable[int]) -> tuple[int, list[int]]:
    return native_number("epoch", epoch, bits=32), native_list("seqs", seqs, "a list of ints", native_number)


def native_range(first: Position, last: int, since: int) -> tuple[_native.Place, int, int]:
    return native_position("first", first), native_number("last", last), native_number("since", since)


def native_expansion(name: str, values: Mapping[str, str] | None) -> dict[str, str]:
    """Like `dict`, it also takes pairs."""

    def pair(_: str, item: Any) -> tuple[str, str]:
        if not isinstance(item, tuple | list) or len(item) != 2:
            raise wrong_type(name, "a dict", values)
        return native_text(f"{name}.keys()", item[0]), native_text(f"{name}[{item[0]!r}]", item[1])

    if values is None:
        return {}
    return dict(native_list(name, values.items() if isinstance(values, Mapping) else values, "a dict", pair))


def native_position(name: str, value: Position) -> _native.Place:
    try:
        epoch, seq = value.epoch, value.seq
    except AttributeError:
        raise wrong_type(name, "a Position, such as `entry.place` or `Position(epoch, seq)`", value) from None
    return _native.Place(epoch=native_number(f"{name}.epoch", epoch, bits=32), seq=native_number(f"{name}.seq", seq))


def native_anchor(name: str, anchor: int | datetime | None) -> Any:
    if isinstance(anchor, datetime):
        return ffi.Anchor.TIME(to_millis(anchor))
    expected = "a sequence number, such as `place.seq`, or a datetime"
    return ffi.Anchor.SEQ(0 if anchor is None else native_number(name, anchor, expected))


def native_start(after: Position | None, *, first: bool, stored: bool) -> Any:
    first, stored = native_optional_flag("first", first), native_optional_flag("stored", stored)
    if after is not None:
        return ffi.Start.AFTER(native_position("after", after))
    if first:
        return ffi.Start.FIRST()
    return ffi.Start.STORED() if stored else ffi.Start.HEAD()


def native_gap(name: str, value: NotLoaded) -> tuple[int, int]:
    if not isinstance(value, NotLoaded):
        raise wrong_type(name, "a NotLoaded row", value)
    return native_number(f"{name}.after", value.after), native_number(f"{name}.before", value.before)


def native_quote(value: Position | Quote) -> _native.Quote:
    quote = value if isinstance(value, Quote) else Quote(value)
    channel = native_optional_text("quote.channel", quote.channel)
    return _native.Quote(channel=channel, place=native_position("quote", quote.place))


def native_mentions(value: Mentions) -> _native.Mentions:
    if not isinstance(value, Mentions):
        raise wrong_type("mentions", "a Mentions, such as `Mentions(users=['bob'])`", value)
    return _native.Mentions(
        all=native_flag("mentions.all", value.all),
        roles=native_names("mentions.roles", value.roles),
        user_groups=native_names("mentions.user_groups", value.user_groups),
        users=native_names("mentions.users", value.users),
    )


def native_attachment(name: str, value: Attachment) -> _native.Attachment:
    if not isinstance(value, Attachment):
        raise wrong_type(name, "an Attachment, such as the result of `upload`", value)
    fields: dict[str, Any] = {key: native_text(f"{name}.{key}", vars(value)[key]) for key in ("name", "media_type")}
    for key, bits in {"id": 64, "size": 64, "width": 32, "height": 32, "duration_ms": 64, "thumbnail": 64}.items():
        is_absent = key == "thumbnail" and value.thumbnail is None
        fields[key] = None if is_absent else native_number(f"{name}.{key}", vars(value)[key], bits=bits)
    return _native.Attachment(**fields)


def native_outgoing(arguments: Mapping[str, Any]) -> _native.Outgoing:
    """Takes the arguments of `send` or `enqueue`, by name."""
    plain: dict[str, Any] = {name: native_text(name, arguments[name]) for name in ("content_type", "push_text")}
    for name in ("uncounted", "low_priority", "silent", "also_in_channel"):
        plain[name] = native_flag(name, arguments[name])
    return _native.Outgoing(
        body=native_body(arguments["body"]),
        id=None if arguments["id"] is None else native_number("id", arguments["id"]),
        quote=None if arguments["quote"] is None else native_quote(arguments["quote"]),
        mentions=native_mentions(Mentions() if arguments["mentions"] is None else arguments["mentions"]),
        targets=native_names("targets", arguments["targets"]),
        expansion=native_expansion("expansion", arguments["expansion"]),
        thread=None if arguments["thread"] is None else native_position("thread", arguments["thread"]),
        attachments=native_list("attachments", arguments["attachments"], "a list of Attachment", native_attachment),
        **plain,
    )


def native_local_file(name: str, value: LocalFile) -> _native.LocalFile:
    if not isinstance(value, LocalFile):
        raise wrong_type(name, "a LocalFile, such as `LocalFile('cat.jpg', 'image/jpeg')`", value)
    thumbnail = None if value.thumbnail is None else native_local_file(f"{name}.thumbnail", value.thumbnail)
    return _native.LocalFile(
        path=native_path(f"{name}.path", value.path),
        media_type=native_text(f"{name}.media_type", value.media_type),
        name=native_optional_text(f"{name}.name", value.name),
        width=native_number(f"{name}.width", value.width, bits=32),
        height=native_number(f"{name}.height", value.height, bits=32),
        duration_ms=native_number(f"{name}.duration_ms", value.duration_ms),
        thumbnail_path=None if thumbnail is None else thumbnail.path,
        thumbnail_media_type="" if thumbnail is None else thumbnail.media_type,
    )


def native_registration(
    provider: str, token: str, p256dh: bytes, auth: bytes, language: str, hide_previews: bool, thread_badge: bool
) -> _native.Registration:
    return _native.Registration(
        provider=native_text("provider", provider),
        token=native_text("token", token),
        p256dh=native_bytes("p256dh", p256dh),
        auth=native_bytes("auth", auth),
        language=native_text("language", language),
        hide_previews=native_flag("hide_previews", hide_previews),
        thread_badge=native_flag("thread_badge", thread_badge),
    )


def native_level(name: str, level: NotifyLevel) -> str:
    try:
        return NotifyLevel(level).value
    except ValueError:
        raise ValueError(f"`{name}` must be a NotifyLevel: all, mentions, named or none") from None


def native_setting(level: NotifyLevel | None, until: datetime | timedelta | None) -> Any:
    name = None if level is None else native_level("level", level)
    if until is None:
        return ffi.NotifyCommand.SET_LEVEL(name, None)
    if name is None:
        raise ValueError("`until` needs a `level`; to mute, pass `NotifyLevel.NONE`")
    if isinstance(until, datetime):
        return ffi.NotifyCommand.SET_LEVEL(name, to_millis(until))
    if isinstance(until, timedelta):
        return ffi.NotifyCommand.SET_LEVEL_FOR(name, native_millis("until", until))
    raise wrong_type("until", "a datetime or a timedelta", until)


def native_ban(until: datetime | timedelta | None, delete_messages: int | timedelta) -> _native.BanTerms:
    if not isinstance(until, datetime | timedelta | None):
        raise wrong_type("until", "a datetime or a timedelta", until)
    return _native.BanTerms(
        until_ms=to_millis(until) if isinstance(until, datetime) else None,
        duration_ms=native_millis("until", until) if isinstance(until, timedelta) else None,
        delete_messages_ms=native_millis("delete_messages", delete_messages),
    )


def native_reason(reason: ReportReason) -> str:
    try:
        return ReportReason(reason).value
    except ValueError:
        raise ValueError(f"`reason` must be a ReportReason: {', '.join(ReportReason)}") from None


def native_quiet_hours(value: QuietHours) -> _native.QuietHours:
    if not isinstance(value, QuietHours):
        raise wrong_type("hours", "a QuietHours, such as `QuietHours(time(22), time(7), 'Europe/Berlin')`", value)
    days = set(native_list("hours.days", value.days, "a set of ints", native_number))
    if not days <= set(range(7)):
        raise ValueError("`hours.days` must be numbers from 0 (Monday) to 6 (Sunday)")
    return _native.QuietHours(
        days=sum(1 << day for day in days),
        start=_minutes("hours.start", value.start),
        end=_minutes("hours.end", value.end),
        zone=native_text("hours.zone", value.zone),
        level=native_level("hours.level", value.level),
    )


def native_shown(name: str, value: PushedMessage) -> _native.ShownMessage:
    if not isinstance(value, PushedMessage):
        raise wrong_type(name, "a PushedMessage", value)
    return _native.ShownMessage(
        group=native_text(f"{name}.group", value.group),
        channel=native_text(f"{name}.channel", value.channel),
        place=native_position(f"{name}.place", value.place),
    )


def _minutes(name: str, value: time) -> int:
    if not isinstance(value, time):
        raise wrong_type(name, "a datetime.time", value)
    return value.hour * 60 + value.minute
