"""Behaviour of throng where SPEC.md lets a server differ, or where the conformance case is slow."""

from client import LIVE
from framing import encode_message
from session_parts import expect_error, founded, message, same, sent, subscribed_to

MODIFY, RECALL = 2, 3


async def strict(cluster, case):
    """Ann has created a group, and Bob is a member until the kick."""
    ann = await case.enter(cluster.connect())
    bob = await case.enter(cluster.connect(1))
    welcome = await cluster.welcomed(ann, "ann")
    await cluster.welcomed(bob, "bob")
    place = {"group": f"strict-{cluster.run}", "channel": "general"}
    await founded(ann, bob, place)
    await case("a subscription by timestamp returns it", by_timestamp(ann, place, welcome))
    await case("an entry without options has no qualities", empty_qualities(ann, place, welcome))
    await case("versions cover an unbounded range", unbounded_versions(ann, place, welcome))
    await case("fences complete at once, and a kick ends all reads", fences(ann, bob, place))
    await case("a frame on another stream leaves the connection open", frame_on_another_stream(ann))
    await case("a connection that does not authenticate times out", no_authenticate(cluster))


async def change(client, place, welcome, key, target, kind, **fields):
    fields |= message(welcome, key, b"") | {"epoch": target["epoch"], "target": target["seq"], "kind": kind}
    answer, ack = await client.retried("Change", **place, **fields)
    same(answer, "Ack")
    return ack


async def by_timestamp(ann, place, welcome):
    acks = [await sent(ann, place, welcome, key) for key in ("1", "2")]
    for ack in acks:
        at = await subscribed_to(ann, place, ts=ack["ts"])
        same((at["seq"], at["ts"], at["start"]), (ack["seq"], ack["ts"], "Resumed"))
    ahead = await subscribed_to(ann, place, ts=str(int(acks[-1]["ts"]) + 1))
    same((ahead["seq"], ahead["start"]), (acks[-1]["seq"], "FullAhead"))


async def empty_qualities(ann, place, welcome):
    async def mentions(*acks):
        _, page = await ann.retried("History", **place)
        found = {entry["seq"]: entry["qualities"] for entry in page["entries"]}
        return [(one["mention_all"], one["mentioned_users"]) if (one := found[ack["seq"]]) else None for ack in acks]

    first = await sent(ann, place, welcome, "3")
    same(await mentions(first, await change(ann, place, welcome, "4", first, MODIFY)), [None, None])
    for key, users, expected in (("5", ["bob"], (False, ["bob"])), ("6", [], None)):
        ack = await change(ann, place, welcome, key, first, MODIFY, qualities={"mentioned_users": users})
        same(await mentions(first, ack), [expected, expected])

    send = place | message(welcome, "7", b"hello")
    await expect_error(ann, 105, "Send", **send, qualities={"mentioned_users": [f"u{n}" for n in range(10_000)]})
    _, wide = await ann.retried("Send", **send, qualities={"mention_all": True, "mentioned_users": ["bob"]})
    same(await mentions(wide), [(True, ["bob"])])
    await change(ann, place, welcome, "8", wide, RECALL)
    same(await mentions(wide), [None])


async def unbounded_versions(ann, place, welcome):
    target = await sent(ann, place, welcome, "9")
    last = await change(ann, place, welcome, "10", target, MODIFY)
    query = {"epoch": target["epoch"], "from": target["seq"], "to": str(2**64 - 1), "since": target["seq"]}
    answer, found = await ann.retried("ReadVersions", **place, **query)
    same((answer, found["through"], found["blocks"], found["versions"]), ("Versions", query["to"], ["0"], [last["seq"]]))


async def fences(ann, bob, place):
    group = place["group"]
    await subscribed_to(bob, place)
    versions = []
    for name, fields in (("Mute", {"until_ms": str(2**48)}), ("Mute", {}), ("Kick", {}), ("Kick", {})):
        answer, fenced = await ann.retried(name, group=group, user="bob", **fields)
        same((answer, fenced["pending"], fenced["more"]), ("Fenced", [], 0))
        versions.append(fenced["version"])
    same(versions[-1], versions[-2])
    stream, _, _ = await bob.expect(lambda _, name, fields: name == "Ended")
    same(stream, LIVE)
    for name in ("Subscribe", "Sync", "History"):
        await expect_error(bob, 302, name, **place)
    await expect_error(ann, 302, "Kick", group=group, user=f"nobody-{group}")
    await expect_error(bob, 300, "Kick", group=f"no-{group}", user="ann")


async def frame_on_another_stream(client):
    client.write_elsewhere(encode_message(client.schema, "Ping", {"nonce": "987654321"}))
    for _ in range(3):
        await client.ping()
    assert not any(fields.get("nonce") == "987654321" for _, _, fields in client.waiting), "it was answered"


async def no_authenticate(cluster):
    async with cluster.connect() as client:
        await client.hello()
        _, _, fields = await client.expect(lambda _, name, fields: name == "Error")
        same((fields["request"], fields["code"], await client.close_code()), ("0", 107, 107))
