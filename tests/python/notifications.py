"""The notification decision function and the badge count (SPEC.md §5.11), and the checks of their vectors."""

from collections.abc import Callable
from enum import IntEnum
from typing import Any, NamedTuple

import listing

Fields = dict[str, Any]
Decode = Callable[[bytes], tuple[str, Fields]]


class Level(IntEnum):
    """Each level admits the messages of the lower ones."""

    UNSET = 0
    NONE = 1
    NAMED = 2
    MENTIONS = 3
    ALL = 4


class Rule(IntEnum):
    """The reason for a level or a decision."""

    SMALL_GROUP = 0
    LARGE_GROUP = 1
    APP_DEFAULT = 2
    GROUP_DEFAULT = 3
    CHANNEL_DEFAULT = 4
    GROUP_SETTING = 5
    CHANNEL_SETTING = 6
    GLOBAL_LEVEL = 7
    QUIET_HOURS = 8
    UNCOUNTED = 9


class Resolved(NamedTuple):
    """A level, the rule that decided it, and its expiry (0: never)."""

    level: Level
    rule: Rule
    until_ms: int = 0

    @staticmethod
    def of(fields: Fields) -> Resolved:
        """The result carried by a `Notifications`, a `ListGroup` or a row's optional part."""
        return Resolved(Level(fields["level"]), Rule(fields["rule"]), int(fields["until_ms"]))


# The lowest level that admits each kind of message that counts as unread.
ADMITTED_FROM = {"named": Level.NAMED, "mention": Level.MENTIONS, "ordinary": Level.ALL}


def effective_level(settings: Fields, now_ms: int) -> Resolved:
    """NT-5.11-M1, for the fields of a `Notifications`."""

    def of_user(scope: str, rule: Rule) -> Resolved:
        until_ms = int(settings[f"{scope}_until_ms"])
        return Resolved(Level.UNSET if 0 < until_ms <= now_ms else Level(settings[f"{scope}_level"]), rule, until_ms)

    by_precedence = (
        of_user("channel", Rule.CHANNEL_SETTING),
        of_user("group", Rule.GROUP_SETTING),
        Resolved(Level(settings["channel_default"]), Rule.CHANNEL_DEFAULT),
        Resolved(Level(settings["group_default"]), Rule.GROUP_DEFAULT),
        Resolved(Level(settings["app_default"]), Rule.APP_DEFAULT),
        Resolved(Level.MENTIONS if settings["large_group"] else Level.UNSET, Rule.LARGE_GROUP),
        Resolved(Level.ALL, Rule.SMALL_GROUP),
    )
    first = next(candidate for candidate in by_precedence if candidate.level != Level.UNSET)
    cap = of_user("global", Rule.GLOBAL_LEVEL)
    return cap if Level.UNSET < cap.level < first.level else first


def is_quiet(hours: Fields, day: int, minute: int) -> bool:
    """Whether a local time is within a period of quiet hours. Day 0 is Monday."""
    starts_today, started_yesterday = (bool(hours["days"] >> (start % 7) & 1) for start in (day, day - 1))
    if hours["end"] > hours["start"]:
        return starts_today and minute in range(hours["start"], hours["end"])
    return (starts_today and minute >= hours["start"]) or (started_yesterday and minute < hours["end"])


def current_level(settings: Fields, now_ms: int, day: int, minute: int) -> Resolved:
    """NT-5.11-M2."""
    effective, hours = effective_level(settings, now_ms), settings["quiet_hours"]
    if hours is None or not is_quiet(hours, day, minute):
        return effective
    cap = Level(hours["level"] or Level.NONE)
    return Resolved(cap, Rule.QUIET_HOURS) if cap < effective.level else effective


def decide(current: Resolved, message: str) -> tuple[bool, Rule]:
    """Whether a message notifies, and by which rule (NT-5.11-M3)."""
    if message == "uncounted":
        return False, Rule.UNCOUNTED
    return current.level >= ADMITTED_FROM[message], current.rule


def rows_with_levels(group: Fields, now_s: int) -> list[tuple[Fields, Resolved]]:
    """The rows of a `ListGroup`, each with its own effective level or else the group's."""
    inherited = Resolved.of(group) if group["level"] else Resolved(Level.ALL, Rule.SMALL_GROUP)
    rows = listing.unpack(bytes.fromhex(group["rows"]), now_s, optional_parts=True)
    return [(row, Resolved.of(row) if row["flags"] & listing.LEVEL else inherited) for row in rows]


def badge(row: Fields, level: Level) -> int:
    """A row's share of the badge count (NT-5.11-M9)."""
    counts: dict[Level, int] = {
        Level.ALL: row["unread"],
        Level.MENTIONS: row["mentions"],
        Level.NAMED: min(row.get("named", 0), row["mentions"]),
        Level.NONE: 0,
    }
    return 0 if row["flags"] & listing.HIDDEN else counts[level]


def check_decision(vector: Fields, decode: Decode) -> str:
    """Checks a vector of decisions.json."""
    _, settings = decode(bytes.fromhex(vector["hex"]))
    assert settings == vector["fields"], f"decoded {settings}"
    now_ms = int(vector["now_ms"])
    current = current_level(settings, now_ms, vector["day"], vector["minute"])
    for name, got in (("effective", effective_level(settings, now_ms)), ("current", current)):
        assert _names(got) | {"until_ms": str(got.until_ms)} == vector[name], f"the {name} level is {got}"
    notify, rule = decide(current, vector["message"])
    assert (notify, rule.name.lower()) == (vector["notify"], vector["rule"]), f"decided {notify} by {rule.name}"
    return rule.name.lower()


def check_badge(vector: Fields, decode: Decode) -> str:
    """Checks a vector of badges.json."""
    _, fields = decode(bytes.fromhex(vector["hex"]))
    rows = [
        {"channel": row["channel"], "badge": str(badge(row, resolved.level))} | _names(resolved)
        for group in fields["groups"]
        for row, resolved in rows_with_levels(group, int(fields["now_s"]))
    ]
    assert rows == vector["rows"], f"the rows are {rows}"
    total = sum(int(row["badge"]) for row in rows)
    assert str(total) == vector["badge"], f"the badge count is {total}"
    return f"{len(rows)} rows"


def _names(resolved: Resolved) -> dict[str, str]:
    return {"level": resolved.level.name.lower(), "rule": resolved.rule.name.lower()}
