"""A `throng up` process, as its back end and its operator reach it. The user `ann` sends all messages."""

import http.client
import json
import os
import signal
import ssl
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .providers import require_loopback

Json = dict[str, Any]

# The time that a start or a change of state may take on a busy machine.
PATIENCE_S = 120.0
# Concurrent Server API calls, so that writes share a group commit.
CONNECTIONS = 64
MEMBERS_PER_REQUEST = 500


def until[T](what: str, probe: Callable[[], T | None], seconds: float = PATIENCE_S) -> T:
    """Polls until `probe` returns a true value, and returns it."""
    deadline, pause = time.monotonic() + seconds, 0.02
    while not (value := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds:.0f} s for {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.25)
    return value


@dataclass(frozen=True)
class Device:
    user: str
    provider: str
    token: str
    name: str = "phone"
    # `p256dh` and `auth` of a Web Push subscription.
    keys: Json | None = None
    language: str = ""


class Cluster:
    def __init__(self, binary: Path, home: Path, flags: Sequence[str]) -> None:
        self.binary, self.dir = binary, home / "data"
        self._output = home / "up.log"
        self._file: Json = {}
        self._local = threading.local()
        self._pool = ThreadPoolExecutor(CONNECTIONS)
        with self._output.open("wb") as output:
            # With `--supervised` it exits when stdin closes, so it cannot outlive this process.
            command = [str(binary), "up", "--supervised", "--dir", str(self.dir), *flags]
            self._up = subprocess.Popen(
                command,
                cwd=home,
                env=os.environ | {"THRONG_CORE_SEARCH_ENGINE": "none"},
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def wait_until_serving(self) -> None:
        until("the start of the cluster", self._serves)
        self._file = json.loads((self.dir / "cluster.json").read_bytes())
        self._tls = ssl.create_default_context(cafile=self.dir / self._file["ca_cert"])

    def wait_until_ready(self) -> None:
        self.wait_until_serving()
        until("the push workers", lambda: all(one["state"] == "running" for one in self.status()["workers"]))

    def stop(self) -> None:
        self._pool.shutdown(wait=False, cancel_futures=True)
        self._up.terminate()
        try:
            self._up.wait(30)
        except subprocess.TimeoutExpired:
            os.killpg(self._up.pid, signal.SIGKILL)
        self._up.communicate()

    @property
    def core_nodes(self) -> int:
        return len(self._core_nodes())

    def metrics(self) -> list[str]:
        """The metrics of each core node."""

        def scrape(address: str) -> str:
            with closing(http.client.HTTPConnection(address, timeout=PATIENCE_S)) as connection:
                connection.request("GET", "/metrics")
                return connection.getresponse().read().decode()

        return [scrape(node["observe"]) for node in self._core_nodes()]

    def log_tail(self) -> str:
        """The last warnings and errors of the core nodes."""
        lines = [line for log in self.dir.glob("logs/core*") for line in log.read_text(errors="replace").splitlines()]
        return "\n".join(sorted(line for line in lines if " INFO " not in line)[-20:])

    def ctl(self, *args: str) -> subprocess.CompletedProcess[str]:
        """Runs `throng ctl ARGS`."""
        command = [str(self.binary), "ctl", *args, "--cluster", str(self.dir)]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)

    def api(self, method: str, path: str, body: Json | None = None) -> Json:
        """Calls `/v1/PATH`, and retries while a new key or a new leader is not ready."""
        headers = {"Authorization": f"Bearer {self._file['api_key']}", "Idempotency-Key": uuid.uuid4().hex}

        def attempt() -> tuple[int, bytes] | None:
            if not hasattr(self._local, "connection"):
                address = urlsplit(self._file["server_api"]).netloc
                self._local.connection = http.client.HTTPSConnection(address, timeout=PATIENCE_S, context=self._tls)
            connection = self._local.connection
            try:
                connection.request(method, f"/v1/{path}", json.dumps(body or {}).encode(), headers)
                response = connection.getresponse()
                result = response.status, response.read()
            except OSError, http.client.HTTPException:
                connection.close()
                self._require_running()
                return None
            return None if response.status in (401, 429, 503) else result

        status, text = until(f"{method} {path}", attempt)
        if status >= 300:
            raise RuntimeError(f"{method} {path}: {status} {text.decode()}")
        reply: Json = json.loads(text)
        return reply

    def group(self, name: str, users: Iterable[str]) -> None:
        """Creates a group with the channel `hall` and no aggregation windows. Users join in their order."""
        self.api("PUT", f"groups/{name}", {"creator": "ann"})
        self.api("PUT", f"groups/{name}/push/policy", {"wide_window_s": 0, "ordinary_window_s": 0})
        self.api("PUT", f"groups/{name}/channels/hall")
        members = ["ann", *users]
        for start in range(0, len(members), MEMBERS_PER_REQUEST):
            self.api("POST", f"groups/{name}/members", {"users": members[start : start + MEMBERS_PER_REQUEST]})

    def register(self, devices: Iterable[Device]) -> None:
        def put(device: Device) -> None:
            body: Json = {"provider": device.provider, "token": device.token, "language": device.language}
            if device.keys:
                require_loopback(device.token, f"the subscription of {device.user}")
                body["keys"] = device.keys
            self.api("PUT", f"users/{device.user}/devices/{device.name}", body)

        list(self._pool.map(put, devices))

    def removed(self, devices: Sequence[Device]) -> set[str]:
        """The tokens of those devices that the cluster no longer has."""

        def names(user: str) -> set[str]:
            return {device["name"] for device in self.api("GET", f"users/{user}/devices")["devices"]}

        users = list({device.user for device in devices})
        listed = dict(zip(users, self._pool.map(names, users), strict=True))
        return {device.token for device in devices if device.name not in listed[device.user]}

    def send(self, group: str, text: str, mentions: Json | None = None) -> Json:
        """Sends a message. Above 500 members it needs `mentions`, such as `{"all": True}`, to notify."""
        body: Json = {"sender": "ann", "text": text}
        if mentions:
            body["qualities"] = {"mentions": mentions}
        return self.api("POST", f"groups/{group}/channels/hall/messages", body)

    def status(self) -> Json:
        return self.api("GET", "push/status")

    def provider(self, name: str) -> Json:
        """The provider's entry in the status."""
        entries: list[Json] = until(name, lambda: [one for one in self.status()["providers"] if one["name"] == name])
        return entries[0]

    def wait_until_idle(self, *providers: str) -> None:
        """Waits for the end of the rounds. Await a first push before, because a worker finds a message only later."""

        def is_idle() -> bool:
            status = self.status()
            rounds = sum(one["running"] + one["waiting"] for one in status["providers"] if one["name"] in providers)
            return rounds == 0 and all(worker["state"] == "running" for worker in status["workers"])

        until(f"the end of the rounds of {', '.join(providers)}", is_idle)

    def _core_nodes(self) -> list[Json]:
        return [node for node in self._file["nodes"] if node["server_api"]]

    def _serves(self) -> bool:
        self._require_running()
        return b"Talk to it" in self._output.read_bytes()

    def _require_running(self) -> None:
        if self._up.poll() is not None:
            raise RuntimeError(f"`throng up` has exited: {self._output.read_text()}")
