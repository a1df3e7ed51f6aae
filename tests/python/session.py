"""Cases against a running cluster: a smoke test of a second QUIC stack, and behaviour that the conformance suite does not assert."""

import asyncio
import json
import os
import ssl
from contextlib import AsyncExitStack
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

from client import PATIENCE, connected, make_token
from hot_channels import hot_channels
from personal_list import personal_list
from row_parts import row_parts
from session_parts import delivered, founded, message, same, subscribed_to
from strict import strict


class Cluster:
    """cluster.json, and names nobody else uses."""

    def __init__(self, schema, folder: Path):
        self.schema = schema
        self.file = json.loads((folder / "cluster.json").read_text(encoding="utf-8"))
        ca = Path(self.file["ca_cert"])
        self.ca = str(ca if ca.is_absolute() else folder / ca)
        self.run = os.urandom(6).hex()

    def connect(self, number: int = 0):
        edges = self.file["edges"]
        return connected(self.schema, edges[number % len(edges)], self.ca)

    async def put(self, path: str, body: dict[str, object]) -> None:
        """Calls the Server API, for the policies that no client can set."""
        headers = {"Authorization": f"Bearer {self.file['api_key']}"}
        request = Request(f"{self.file['server_api']}/v1/{path}", json.dumps(body).encode(), headers, method="PUT")
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=self.ca)))
        (await asyncio.to_thread(opener.open, request, timeout=PATIENCE)).close()

    async def welcomed(self, client, user: str, capabilities: bool = False):
        token = make_token(self.file["app_id"], user, self.file["app_secret"])
        name, fields = await client.open(token, capabilities=capabilities)
        assert name == "Welcome", f"{name} {fields}"
        same(fields["user"], user)
        return fields


async def smoke(cluster):
    """A message from one user to another, on different edges if there are several."""
    place = {"group": f"smoke-{cluster.run}", "channel": "general"}
    body = "héllo, wörld ☕".encode()
    async with cluster.connect() as ann, cluster.connect(1) as bob:
        welcome = await cluster.welcomed(ann, "ann")
        await cluster.welcomed(bob, "bob")
        await founded(ann, bob, place)
        subscribed = await subscribed_to(bob, place)
        same((subscribed["group"], subscribed["channel_name"]), (place["group"], place["channel"]))
        same((subscribed["start"], subscribed["seq"], subscribed["head"]), ("Head", "0", "0"))

        answer, ack = await ann.retried("Send", **place, **message(welcome, "7001", body))
        same(answer, "Ack")
        same((ack["seq"], ack["repeat"], ack["channel"]), ("1", False, subscribed["channel"]))
        fields = await delivered(bob, ack["channel"], "1")
        same((fields["prev"], fields["epoch"]), ("0", ack["epoch"]))
        [entry] = fields["entries"]
        same((entry["kind"], entry["sender"], entry["client_message_id"]), (1, "ann", "7001"))
        same((entry["body"], entry["ts"]), (body.hex(), ack["ts"]))

        answer, page = await bob.retried("History", **place)
        same((answer, page["entries"]), ("Page", [entry]))


class Case:
    """Runs one case and reports it; a failed one lets those that do not need it go on."""

    def __init__(self, report, stack):
        self.report = report
        self.stack = stack

    async def enter(self, manager):
        return await self.stack.enter_async_context(manager)

    def skip(self, name: str, reason: str) -> None:
        self.report(f"cluster/{name}", None, f"not judged: {reason}")

    async def __call__(self, name, doing):
        try:
            result = await doing
        except (Exception, asyncio.CancelledError) as error:
            self.report(f"cluster/{name}", f"{type(error).__name__}: {error}")
            return None
        self.report(f"cluster/{name}", None)
        return result


async def run(schema, folder: Path, report) -> None:
    """All cases."""
    cluster = Cluster(schema, folder)
    async with AsyncExitStack() as stack:
        case = Case(report, stack)
        try:
            await case("a message is acked, delivered and stored", smoke(cluster))
            await strict(cluster, case)
            await hot_channels(cluster, case)
            await row_parts(cluster, case)
            await personal_list(cluster, case)
        except Exception as error:
            report("cluster", f"{type(error).__name__}: {error}")
