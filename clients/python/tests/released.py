"""A bot written against release 524a827: records, call order, errors, and a store that outlives it."""

import asyncio
import json
import os
import sys

from throng import Ack, Client, Entry, Error, Listed, Page, Place

edge, ca, token, folder = sys.argv[1:]


async def fetch():
    await asyncio.sleep(0)
    return token


def records_are_plain(ack, entry, page, row):
    """Programs construct, compare and modify the records."""
    assert ack == Ack(place=Place(epoch=ack.place.epoch, seq=1), ts_ms=ack.ts_ms, repeat=False)
    fields = dict(id=entry.id, sender="ann", body=b"two", target=0, is_gone=False, expansion={})
    assert entry == Entry(place=entry.place, ts_ms=entry.ts_ms, kind=1, **fields)
    assert json.dumps([entry.kind, vars(entry.place)["seq"]]) == "[1, 2]" and f"{entry.kind}" == "1"
    assert page == Page(entries=page.entries, head=page.head, oldest=page.oldest)
    flags = dict(is_private=False, is_pinned=False, has_draft=False)
    assert Listed(group="bots", channel="general", unread=0, mentions=0, last=row.last, **flags).last.at_s > 0
    entry.place.seq -= 1
    entry.body, entry.note = b"edited", "added"


async def main():
    own = dict(store=os.path.join(folder, "ann.db"), user="ann")
    async with Client([edge], ca, fetch, **own) as client:
        await client.create_group("bots")
        await client.create_channel("bots", "general")
        entries = await client.subscribe("bots", "general")
        first = await client.send("bots", "general", "one", id=7)
        again = await client.send("bots", "general", "one", id=7)
        assert again.repeat and again.place == first.place
        await client.send("bots", "general", b"two")
        async for entry in entries:
            assert (entry.sender, entry.body) == ("ann", b"one"), entry
            break
        # A cancelled wait loses no entry.
        waits = entries.events()
        assert (await anext(waits)).body == b"two"
        late = asyncio.ensure_future(anext(waits))
        await asyncio.sleep(0)
        late.cancel()
        await client.modify("bots", "general", first.place, "three")
        async for entry in entries:
            assert (entry.kind, entry.target, entry.body) == (2, first.place.seq, b"three"), entry
            break
        page = await client.history("bots", "general")
        assert [entry.body for entry in page.entries] == [b"three", b"two", b"three"], page
        assert "bots" in await client.groups() and "general" in await client.channels("bots")
        assert (await client.unread("bots"))["general"] == 0
        await client.create_channel("bots", "screen")
        chat = client.chat("bots", "screen")
        await client.send("bots", "screen", "shown")
        async for rows in chat:
            if [row.body for row in rows] == [b"shown"]:
                break
        client.has_read("bots", "screen", rows[-1].place)
        row = next(row for row in await client.current_channels() if (row.group, row.channel) == ("bots", "general"))
        records_are_plain(first, page.entries[1], page, row)
        async for listed in client.listed():
            if ("general", b"two") in [(of.channel, of.last.body) for of in listed if of.group == "bots"]:
                break
        await client.create_channel("bots", "order")
        texts = [str(number) for number in range(60)]
        await asyncio.gather(*(client.send("bots", "order", text) for text in texts[:30]))
        await asyncio.wait([asyncio.create_task(client.send("bots", "order", text)) for text in texts[30:]])
        page = await client.history("bots", "order", limit=300)
        assert [entry.body.decode() for entry in page.entries] == texts, page
        await client.background()
        await client.foreground()
        try:
            await client.send("elsewhere", "general", "x")
        except Error as error:
            assert error.code and not error.temporary, (error.code, str(error))
        else:
            raise AssertionError("sent to a group that is not there")
    async with Client([edge], ca, token, **own) as client:
        entries = await client.subscribe("bots", "general", stored=True)
        ack = await client.send("bots", "general", "four")
        async for entry in entries:
            assert entry.place == ack.place, entry
            break
        # An entry at which the bot fails comes again.
        failed = (await client.send("bots", "general", "five")).place
    try:
        async with Client([edge], ca, token, **own) as client:
            async for entry in await client.subscribe("bots", "general", stored=True):
                raise ValueError(entry.place == failed)
    except ValueError as error:
        assert error.args == (True,)
    async with Client([edge], ca, token, **own) as client:
        async for entry in await client.subscribe("bots", "general", stored=True):
            assert entry.place == failed, entry
            break
    try:
        async with Client([edge], ca, "no token"):
            raise AssertionError("let in without a token")
    except Error as error:
        assert error.code == "token_invalid", (error.code, error)


asyncio.run(asyncio.wait_for(main(), 120))
