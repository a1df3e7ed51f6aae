"""Notification settings against a running cluster (SPEC.md §5.11)."""

from typing import TYPE_CHECKING

import listing
from client import Client
from notifications import Fields, Level, Resolved, Rule, badge, current_level, rows_with_levels
from session_parts import expect_done, expect_error, founded, message, same

if TYPE_CHECKING:
    from session import Case, Cluster

READ_NOTIFICATIONS, SET_NOTIFICATIONS, SET_QUIET_HOURS = 78, 80, 81
DAY_MS = 86_400_000
# Equal times last a whole day, so these quiet hours apply at any time of the week.
ALWAYS = {"days": 127, "start": 0, "end": 0, "zone": "Europe/Berlin", "level": Level.NONE}


async def settings(cluster: "Cluster", case: "Case") -> None:
    """The owner and a member of a new group with two channels."""
    ann = await case.enter(cluster.connect())
    bob = await case.enter(cluster.connect(1))
    welcome = await cluster.welcomed(ann, f"levels-ann-{cluster.run}", capabilities=True)
    user = (await cluster.welcomed(bob, f"levels-bob-{cluster.run}", capabilities=True))["user"]
    if not {READ_NOTIFICATIONS, SET_NOTIFICATIONS, SET_QUIET_HOURS} <= ann.served & bob.served:
        case.skip("notification settings", "the edge does not list the requests")
        return
    group = f"levels-{cluster.run}"
    place = {"group": group, "channel": "general"}
    await founded(ann, bob, place)
    await expect_done(ann, "CreateChannel", group=group, channel="other")
    now_ms = int(welcome["server_time_ms"])
    await case("invalid notification settings change nothing", invalid_settings(bob, place, now_ms))
    await case("settings need a group, membership and a channel", unknown_places(cluster, case, bob, place))
    await case("defaults need manage", defaults_need_manage(bob, place, now_ms))
    await case("each level overrules the ones before it", precedence(ann, bob, place, now_ms))
    await case("rows have levels and counts of mentions by name", levels_in_rows(ann, bob, place, welcome, user))
    await case("levels go only to a client that requests them", levels_are_opt_in(bob, group))
    await case("quiet hours lower the current level and change no row", quiet_hours(bob, place, now_ms))
    await case("the global level only lowers", global_level(bob, place, now_ms))


async def expect_level(client: Client, place: Fields, now_ms: int, expected: Resolved) -> Fields:
    """Checks the edge's result, and this client's own from the inputs in the response."""
    answer, got = await client.retried("ReadNotifications", **place)
    same(answer, "Notifications")
    same((Resolved.of(got), current_level(got, now_ms, day=0, minute=0)), (expected, expected))
    return dict(got)


async def listed(client: Client, **fields: object) -> tuple[str, dict[str, tuple[Resolved, int]]]:
    """The list's version, and each row's effective level and badge count."""
    answer, got = await client.retried("ReadList", levels=True, **fields)
    same(answer, "List")
    rows = [pair for group in got["groups"] for pair in rows_with_levels(group, int(got["now_s"]))]
    return got["version"], {row["channel"]: (resolved, badge(row, resolved.level)) for row, resolved in rows}


async def invalid_settings(bob: Client, place: Fields, now_ms: int) -> None:
    later = now_ms + DAY_MS
    for fields in (
        {"level": 5},
        {"level": Level.NONE, "until_ms": now_ms - DAY_MS},
        {"level": Level.UNSET, "until_ms": later},
        {"level": Level.NONE, "until_ms": later, "as_default": True},
    ):
        await expect_error(bob, 105, "SetNotifications", **place, **fields)
    await expect_error(bob, 105, "SetQuietHours", hours=ALWAYS | {"zone": "Europe/Atlantis"})
    await expect_level(bob, place, now_ms, Resolved(Level.ALL, Rule.SMALL_GROUP))


async def unknown_places(cluster: "Cluster", case: "Case", bob: Client, place: Fields) -> None:
    eve = await case.enter(cluster.connect())
    await cluster.welcomed(eve, f"levels-eve-{cluster.run}", capabilities=True)
    for client, code, group in (
        (eve, 300, f"no-{place['group']}"),
        (eve, 302, place["group"]),
        (bob, 301, place["group"]),
    ):
        await expect_error(client, code, "ReadNotifications", group=group, channel="no-such")
        await expect_error(client, code, "SetNotifications", group=group, channel="no-such", level=Level.NONE)


async def defaults_need_manage(bob: Client, place: Fields, now_ms: int) -> None:
    for scope in (place, {"group": place["group"]}, place | {"channel": "no-such"}):
        await expect_error(bob, 303, "SetNotifications", **scope, level=Level.NONE, as_default=True)
    await expect_level(bob, place, now_ms, Resolved(Level.ALL, Rule.SMALL_GROUP))


async def precedence(ann: Client, bob: Client, place: Fields, now_ms: int) -> None:
    """Leaves the member with `mentions` for the group and `named` for the channel."""
    group = {"group": place["group"]}
    for client, scope, expected in (
        (ann, group, Resolved(Level.NONE, Rule.GROUP_DEFAULT)),
        (ann, place, Resolved(Level.ALL, Rule.CHANNEL_DEFAULT)),
        (bob, group, Resolved(Level.MENTIONS, Rule.GROUP_SETTING)),
        (bob, place, Resolved(Level.NAMED, Rule.CHANNEL_SETTING, now_ms + DAY_MS)),
    ):
        setting = {"level": expected.level, "until_ms": expected.until_ms, "as_default": client is ann}
        await expect_done(client, "SetNotifications", **scope, **setting)
        await expect_level(bob, place, now_ms, expected)
    await expect_level(bob, group, now_ms, Resolved(Level.MENTIONS, Rule.GROUP_SETTING))


async def levels_in_rows(ann: Client, bob: Client, place: Fields, welcome: Fields, user: str) -> None:
    """Each channel gets an ordinary message, a mention of everybody, and one that also names the member."""
    mentions: tuple[Fields, ...] = ({}, {"mention_all": True}, {"mention_all": True, "mentioned_users": [user]})
    for channel in ("general", "other"):
        for key, qualities in enumerate(mentions, start=1):
            fields = message(welcome, str(key), b"hello") | {"channel": channel, "qualities": qualities}
            answer, _ = await ann.retried("Send", group=place["group"], **fields)
            same(answer, "Ack")
    named = Resolved(Level.NAMED, Rule.CHANNEL_SETTING, int(welcome["server_time_ms"]) + DAY_MS)
    _, rows = await listed(bob)
    same(rows, {"general": (named, 1), "other": (Resolved(Level.MENTIONS, Rule.GROUP_SETTING), 2)})


async def levels_are_opt_in(bob: Client, group: str) -> None:
    """`unpack` reads the base layout only, and fails on any bytes left over."""
    _, got = await bob.retried("ReadList")
    [plain] = got["groups"]
    same((plain["group"], plain["level"], plain["rule"], plain["until_ms"]), (group, 0, 0, "0"))
    rows = listing.unpack(bytes.fromhex(plain["rows"]), int(got["now_s"]))
    same([(row["channel"], row["flags"] & listing.LEVEL) for row in rows], [("general", 0), ("other", 0)])


async def quiet_hours(bob: Client, place: Fields, now_ms: int) -> None:
    _, before = await listed(bob)
    await expect_done(bob, "SetQuietHours", hours=ALWAYS)
    got = await expect_level(bob, place, now_ms, Resolved(Level.NONE, Rule.QUIET_HOURS))
    same(got["quiet_hours"], ALWAYS)
    _, during = await listed(bob)
    same(during, before)
    await expect_done(bob, "SetQuietHours")
    await expect_level(bob, place, now_ms, before["general"][0])


async def global_level(bob: Client, place: Fields, now_ms: int) -> None:
    """The lowered rows reach a client that sends its version (NT-5.11-M8)."""
    version, before = await listed(bob)
    await expect_done(bob, "SetNotifications", level=Level.ALL)
    await expect_level(bob, place, now_ms, before["general"][0])
    await expect_done(bob, "SetNotifications", level=Level.NONE)
    lowered = Resolved(Level.NONE, Rule.GLOBAL_LEVEL)
    await expect_level(bob, place, now_ms, lowered)
    _, changed = await listed(bob, version=version)
    same(changed, {"general": (lowered, 0), "other": (lowered, 0)})
