"""Optional parts of list rows: an edge sends none unrequested, so a decoder of the base layout reads every row."""

import listing
from session_parts import expect_done, founded, message, same


async def row_parts(cluster, case):
    """A member's list of one channel, whose row has a last message with content."""
    ann = await case.enter(cluster.connect())
    bob = await case.enter(cluster.connect(1))
    welcome = await cluster.welcomed(ann, f"parts-ann-{cluster.run}")
    await cluster.welcomed(bob, f"parts-bob-{cluster.run}")
    place = {"group": f"parts-{cluster.run}", "channel": "general"}
    await founded(ann, bob, place)
    await expect_done(bob, "KeepChannel", change=1, **place)
    await send(ann, welcome, place, "8001")
    await case("rows have no unrequested parts", base_parts_only(ann, bob, welcome, place))
    await case("titles go only to a client that requests them", titles_are_opt_in(ann, bob, place))


async def send(ann, welcome, place, key):
    answer, _ = await ann.retried("Send", **place, **message(welcome, key, b"hello"))
    same(answer, "Ack")


async def read_row(client, place, **fields):
    """The channel's row. `unpack` reads the base layout only, and fails on any bytes left over."""
    answer, got = await client.retried("ReadList", **fields)
    same(answer, "List")
    [group] = [group for group in got["groups"] if group["group"] == place["group"]]
    [row] = listing.unpack(bytes.fromhex(group["rows"]), int(got["now_s"]))
    return row


async def base_parts_only(ann, bob, welcome, place):
    row = await read_row(bob, place, live=True)
    same((row["flags"], row["body"]), (listing.PINNED | listing.LAST | listing.CONTENT, b"hello"))
    await send(ann, welcome, place, "8002")
    _, _, news = await bob.expect(lambda _, name, fields: name == "ListNews" and fields["group"] == place["group"])
    [row] = listing.unpack_news(bytes.fromhex(news["rows"]), int(news["now_s"]))
    same((row["channel"], row["body"]), (place["channel"], b"hello"))


async def titles_are_opt_in(ann, bob, place):
    """Titles change neither the rows nor the version of a client that does not request them."""
    row = await read_row(bob, place)
    _, before = await bob.retried("ReadList")
    await expect_done(ann, "SetGroupProfile", group=place["group"], fields=1, title="Town")
    await expect_done(ann, "SetGroupProfile", **place, fields=1, title="Hall")
    same(await read_row(bob, place), row)
    _, whole = await bob.retried("ReadList")
    same([group["title"] for group in whole["groups"]], [""])
    _, changes = await bob.retried("ReadList", version=before["version"])
    same(changes["groups"], [])
    _, changes = await bob.retried("ReadList", version=before["version"], titles=True)
    same([(group["title"], group["whole"]) for group in changes["groups"]], [("Town", True)])
