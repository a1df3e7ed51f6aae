"""The cluster, receivers and example programs that the checks share."""

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, Json, Listener, Request, Response, Show, until

DOCS = Path(__file__).resolve().parents[2] / "docs"


def up(show: Show, name: str, core_nodes: int) -> Cluster:
    """Starts a cluster whose app has events on."""
    home = show.dir / name
    home.mkdir()
    cluster = Cluster(show.binary, home, ["--core-nodes", str(core_nodes), "--session-shards", "1"])
    show.callback(cluster.stop)
    cluster.wait_until_serving()
    cluster.api("PATCH", "settings", {"events": True})
    return cluster


def start_example(show: Show, name: str, *args: str) -> subprocess.Popen[str]:
    """Runs a program of docs/ until the end of the show."""
    command = [sys.executable, str(DOCS / name), *args]
    process = show.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    show.callback(process.kill)
    return process


def events_of(request: Request) -> list[Json]:
    events: list[Json] = json.loads(request.body)["events"]
    return events


class Hook:
    """A webhook for the new messages of one group."""

    def __init__(self, cluster: Cluster, name: str, group: str, url: str) -> None:
        self.cluster, self.path = cluster, f"webhooks/{name}"
        self.created = cluster.api("PUT", self.path, {"url": url, "groups": [group], "types": ["message.created"]})

    def call(self, method: str, action: str, body: Json | None = None) -> Json:
        return self.cluster.api(method, f"{self.path}/{action}", body)

    def status(self) -> Json:
        return self.cluster.api("GET", self.path)

    def wait(self, what: str, holds: Callable[[Json], object]) -> Json:
        """Waits for a status, and returns it."""
        return until(f"{what} of {self.path}", lambda: status if holds(status := self.status()) else None)

    def wait_for_delivered(self, count: int) -> Json:
        return self.wait(f"{count} delivered events", lambda status: status["delivered"] >= count)

    def delete(self) -> None:
        self.cluster.api("DELETE", self.path)


class Recorder:
    """A receiver on loopback that keeps its requests, and those that it has acknowledged."""

    def __init__(self, show: Show, respond: Callable[[Request], Response] = lambda _: Response()) -> None:
        self.respond = respond
        self.requests: list[Request] = []
        self.accepted: list[Request] = []
        self.url = show.enter_context(Listener(self._handle)).url

    def texts(self) -> list[str]:
        return [event["data"]["message"]["text"] for request in self.accepted for event in events_of(request)]

    def _handle(self, request: Request) -> Response:
        self.requests.append(request)
        response = self.respond(request)
        if response.status == 200:
            self.accepted.append(request)
        return response
