"""Personal list updates need no further request, although SPEC.md section 5.10 lets an edge send `ListChanged` instead."""

from dataclasses import dataclass
from typing import Any

from channel_list import ChannelList
from list_rows import Fields
from session_parts import founded, message, same

RECALL = 3


@dataclass
class Reader:
    """A member with a personal list of one channel."""

    client: Any
    place: Fields
    channels: ChannelList

    async def follow(self) -> None:
        answer, got = await self.client.retried("ReadList", live=True, personal=True, levels=True)
        same(answer, "List")
        self.channels.apply(answer, got)

    async def until(self, kind: str, **row: int) -> Fields:
        """Applies frames of one kind until the row has these values, and returns the last. None may need a request."""
        while True:
            _, _, fields = await self.client.expect(lambda _, name, fields: name == kind)
            assert set(self.channels.apply(kind, fields).values()) <= {"no"}, fields
            held = self.channels.rows[self.place["group"], self.place["channel"]]
            if row.items() <= (held.counts | {"head": held.head, "read": held.read}).items():
                return fields


async def personal_list(cluster: Any, case: Any) -> None:
    ann = await case.enter(cluster.connect())
    bob = await case.enter(cluster.connect(1))
    welcome = await cluster.welcomed(ann, f"list-ann-{cluster.run}")
    user = f"list-bob-{cluster.run}"
    await cluster.welcomed(bob, user)
    place = {"group": f"list-{cluster.run}", "channel": "general"}
    await founded(ann, bob, place)
    reader = Reader(bob, place, ChannelList(user=0))
    await reader.follow()
    await case("a mention, a read and a recall need no request", updates(ann, welcome, reader, user))


async def updates(ann: Any, welcome: Fields, reader: Reader, user: str) -> None:
    place, mention = reader.place, {"mentioned_users": [user]}
    answer, ack = await ann.retried("Send", **place, **message(welcome, "9001", b"hello"), qualities=mention)
    same(answer, "Ack")
    news = await reader.until("ListNews", head=int(ack["seq"]))
    assert news["personal"], news
    recall = message(welcome, "9002", b"") | {"epoch": ack["epoch"], "target": ack["seq"], "kind": RECALL}
    answer, recalled = await ann.retried("Change", **place, **recall)
    same(answer, "Ack")
    row = reader.channels.rows[place["group"], place["channel"]]
    same(row.counts, {"unread": 1, "mentions": 1, "named": 1})
    await reader.until("ListNews", head=int(recalled["seq"]))
    same(row.counts, {"unread": 0, "mentions": 0, "named": 0})
    answer, _ = await reader.client.retried("MarkRead", **place, epoch=ack["epoch"], seq=recalled["seq"])
    same(answer, "ReadUpTo")
    while not (await reader.until("ListRead", read=int(recalled["seq"])))["stored"]:
        pass
