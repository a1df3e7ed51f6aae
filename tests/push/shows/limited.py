"""One Web Push subscription is always rate-limited. The other subscriptions of its origin are not delayed."""

import subprocess
import time
from collections import defaultdict

from harness import Listener, Request, Response, Show, until

from ._browser import Subscription
from ._fleet import FAST, users

RETRY_AFTER_S = 30
DELAY_S_MAX = 2
# The workers of other shards would learn of a pause within this time.
SHARED_S = 2
# Enough to have a group on every management shard.
GROUPS = 12
STATUSES = [429, 429, 503]


def run(show: Show) -> None:
    arrivals: dict[str, list[float]] = defaultdict(list)

    def handle(request: Request) -> Response:
        times = arrivals[request.path[1:]]
        times.append(time.monotonic())
        if request.path != "/limited":
            return Response(201)
        return Response(STATUSES[(len(times) - 1) % len(STATUSES)], b"", {"Retry-After": str(RETRY_AFTER_S)})

    origin, key_file = show.enter_context(Listener(handle)).url, str(show.dir / "vapid.pem")
    subprocess.check_output([show.binary, "ctl", "push", "vapid-key", key_file])
    entry = {"name": "webpush", "type": "webpush", "key_file": key_file, "subject": "mailto:ops@example.com"}
    cluster = show.up([entry | {"origins": [origin], **FAST}])
    show.at_least("management_shards", len(cluster.status()["workers"]), 2)
    others = users("user", GROUPS)
    for user in ["limited", *others]:
        cluster.group(user, [user])
    cluster.register(Subscription(user, f"{origin}/{user}").device for user in ["limited", *others])

    def delays(groups: list[str]) -> list[float]:
        """The seconds from each group's ack to the request for its member."""
        before, acked = {user: len(arrivals[user]) for user in groups}, {}
        for user in groups:
            cluster.send(user, "hello")
            acked[user] = time.monotonic()
        until("the pushes", lambda: all(len(arrivals[user]) > before[user] for user in groups))
        return [arrivals[user][before[user]] - acked[user] for user in groups]

    measured = []
    for _ in STATUSES:
        delays(["limited"])
        until("the other workers", lambda: time.monotonic() > arrivals["limited"][-1] + SHARED_S)
        measured += delays(others)
    show.at_most("others.longest_delay_s", round(max(measured), 2), DELAY_S_MAX)
    show.equal("limited.requests", len(arrivals["limited"]), len(STATUSES))
