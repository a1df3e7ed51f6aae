"""Parses times in their common spellings. `fromisoformat` accepts few of them."""

import argparse
import re
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple

from errors import Unreadable

ZONE = re.compile(r"(?:Z|UTC|GMT)|(?:UTC|GMT)?([+-])([01]?\d)(?::?([0-5]\d))?", re.IGNORECASE)
TIME = re.compile(r"(\d{4})[-/.](\d\d?)[-/.](\d\d?)[Tt _]*(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?(.*)")
# As milliseconds this is in 1973, and as seconds in the year 5138.
EARLIEST_MS = 10**11


class Span(NamedTuple):
    """The times from `start` up to, but without, `end`, in Unix milliseconds."""

    start: int = 0
    end: int = 1 << 62

    def within(self, other: Span) -> Span:
        return Span(max(self.start, other.start), min(self.end, other.end))


class NoZone(Unreadable):
    """A local time, which only a flag can resolve."""


def epoch_ms(value: Any, zone: str | None = None) -> int:
    """Takes Unix seconds or milliseconds, or a date with a time. `zone` applies if the value has none."""
    text = str(value).strip()
    if re.fullmatch(r"\d{9,13}(\.\d+)?", text):
        return int(Decimal(text) * (1000 if Decimal(text) < EARLIEST_MS else 1))
    problem = f"{text[:60]!r} is not a time with a zone, such as 2023-11-14T22:13:20.123+08:00"
    if (match := TIME.fullmatch(text)) and not (match[8] or zone):
        raise NoZone(problem)
    if not match or not (offset := ZONE.fullmatch(match[8] or zone or "")):
        raise Unreadable(problem)
    year, month, day, hour, minute, second = (int(part or 0) for part in match.groups()[:6])
    east = timedelta(hours=int(offset[2] or 0), minutes=int(offset[3] or 0)) * (-1 if offset[1] == "-" else 1)
    try:
        time = datetime(year, month, day, hour, minute, second, tzinfo=timezone(east))
    except ValueError:
        raise Unreadable(problem) from None
    return int(time.timestamp()) * 1000 + int(f"{match[7] or ''}000"[:3])


def moment(text: str) -> int:
    """The value of `--exported-at`."""
    try:
        return epoch_ms(text)
    except Unreadable as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def span(text: str) -> Span:
    """The value of `--covers`."""
    start, dots, end = text.partition("..")
    if text in ("all", "none"):
        return Span() if text == "all" else Span(0, 0)
    if not dots:
        raise argparse.ArgumentTypeError("expected all, none or FROM..UNTIL, such as 2024-05-01T00:00Z..")
    try:
        return Span(epoch_ms(start) if start else 0, epoch_ms(end) if end else Span().end)
    except Unreadable as error:
        raise argparse.ArgumentTypeError(str(error)) from None
