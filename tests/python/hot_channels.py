"""The exact counts in `Skipped` and `Audience`, which SPEC.md §6.8 and §6.9 let a server approximate."""

import asyncio
from typing import TYPE_CHECKING

from client import LIVE, PATIENCE, Client
from notifications import Fields
from session_parts import expect_done, founded, same, sent, subscribed_to

if TYPE_CHECKING:
    from session import Case, Cluster

READ_ONLINE = 89
RECALL = 3
# Messages that are sent at once: far over the allowed rate of 2 per second.
BURST = 20


async def hot_channels(cluster: Cluster, case: Case) -> None:
    """Bob sets both options, and Ann sets none."""
    ann = await case.enter(cluster.connect())
    bob = await case.enter(cluster.connect(1))
    welcome = await cluster.welcomed(ann, "hot-ann", capabilities=True)
    await cluster.welcomed(bob, "hot-bob", capabilities=True)
    if READ_ONLINE not in ann.served & bob.served:
        case.skip("hot channels", "the edge does not list ReadOnline")
        return
    group = f"hot-{cluster.run}"
    place = {"group": group, "channel": "general"}
    await founded(ann, bob, place)
    await cluster.put(f"groups/{group}/channels/general/delivery", {"max_rate": 2})
    await subscribed_to(ann, place)
    await subscribed_to(bob, place, allow_skip=True, audience=True)
    await case("an audience names the typist and counts the viewers", audience(ann, bob, place))
    await case("a busy channel is skipped only with consent", skipping(ann, bob, place, welcome))


async def audience(ann: Client, bob: Client, place: Fields) -> None:
    await expect_done(ann, "Signal", **place, content_type="typing")
    stream, _, fields = await bob.expect(lambda _, name, got: name == "Audience" and got["typing"] and got["viewers"] > 1)
    same((stream, [typist["user"] for typist in fields["typists"]]), (LIVE, ["hot-ann"]))
    same((fields["typing"], fields["viewers"]), (1, 2))
    await ann.ping()
    same([name for _, name, _ in ann.waiting if name == "Audience"], [])
    same([name for _, name, _ in bob.waiting if name == "Signalled"], [])


async def read_through(client: Client, position: int, head: int) -> list[Fields]:
    """Follows `prev` from a position to the head, and returns the `Skipped` frames on the way."""
    skips = []
    while position < head:
        stream, name, fields = await client.expect(lambda _, name, got: name in ("Deliver", "Skipped") and int(got["prev"]) == position)
        if name == "Skipped":
            same(stream, LIVE)
            skips.append(fields)
        position = int(fields["seq"] if name == "Skipped" else fields["entries"][-1]["seq"])
    return skips


async def skipping(ann: Client, bob: Client, place: Fields, welcome: Fields) -> None:
    """Each burst first recalls the message before it. The edge reads the policy in the background, so it may take several."""
    last = await sent(ann, place, welcome, "1")
    head = int(last["seq"])
    await read_through(bob, 0, head)
    async with asyncio.timeout(3 * PATIENCE):
        while True:
            target = last["seq"]
            answer, recall = await ann.retried("Change", **place, kind=RECALL, epoch=last["epoch"], target=target, **key(welcome, head + 1))
            same(answer, "Ack")
            for number in range(BURST):
                last = await sent(ann, place, welcome, str(head + 2 + number))
            position, head = head, int(last["seq"])
            skips = await read_through(bob, position, head)
            if skips and int(skips[0]["prev"]) < int(recall["seq"]):
                break
    first = skips[0]
    if not first["revalidate"]:
        same((first["changed"], first["messages"]), ([target], int(first["seq"]) - int(recall["seq"])))
    same(await read_through(ann, 0, head), [])


def key(welcome: Fields, number: int) -> Fields:
    return {"client_message_id": str(number), "first_attempt_ms": welcome["server_time_ms"]}
