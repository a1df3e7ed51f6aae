"""The `standardwebhooks` library verifies every request, also across a rotation, and rejects tampered copies."""

import http.client
import json
from contextlib import closing
from dataclasses import replace
from urllib.parse import urlsplit

from standardwebhooks import Webhook, WebhookVerificationError

from harness import Cluster, Request, Show, until
from support import Hook, Recorder, events_of, start_example

MESSAGES_PER_PHASE = 10
OVERLAP_S = 2
TEXTS = ["plain", 'a "quote" and a \\', "two\nlines", "赞 👍", "\u2028\x00", "long " * 5000]


def verifies(secret: str, body: bytes, headers: dict[str, str]) -> bool:
    try:
        Webhook(secret).verify(body, headers)
    except WebhookVerificationError:
        return False
    return True


def flipped(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


def tampered(show: Show, request: Request) -> list[tuple[bytes, dict[str, str]]]:
    """Copies with one byte changed: the body's first, last and a random one, and one of the id and the timestamp."""
    body, headers = request.body, dict(request.headers)
    copies = [(flipped(body, at), headers) for at in (0, show.random.randrange(len(body)), len(body) - 1)]
    for name in "webhook-id", "webhook-timestamp":
        value = headers[name].encode()
        copies.append((body, headers | {name: flipped(value, len(value) - 1).decode()}))
    return copies


def run(show: Show, cluster: Cluster) -> None:
    cluster.group("signed", [])
    recorder = Recorder(show)
    hook = Hook(cluster, "signed", "signed", recorder.url)
    sent: list[str] = []

    def phase() -> list[Request]:
        """Sends messages, and returns their requests."""
        first = len(recorder.requests)
        for index in range(MESSAGES_PER_PHASE):
            sent.append(f"{len(sent)} {TEXTS[index % len(TEXTS)]}")
            cluster.send("signed", sent[-1])
            until("a request", lambda: sent[-1] in recorder.texts())
        hook.wait_for_delivered(len(sent))
        return recorder.requests[first:]

    def rotate(overlap_s: int) -> None:
        secrets.append(hook.call("POST", "rotate", {"overlap_seconds": overlap_s})["secret"])

    # Each phase with the indexes of the secrets that must verify; no other may.
    secrets: list[str] = [hook.created["secret"]]
    phases = {"before_rotation": (phase(), {0})}
    rotate(3600)
    phases["during_overlap"] = phase(), {0, 1}
    rotate(OVERLAP_S)
    hook.wait("the end of the overlap", lambda status: status["previous_secret_until_ms"] is None)
    phases["after_overlap"] = phase(), {2}
    rotate(0)
    phases["without_overlap"] = phase(), {3}

    def signers(body: bytes, headers: dict[str, str]) -> set[int]:
        return {index for index, secret in enumerate(secrets) if verifies(secret, body, headers)}

    for name, (requests, expected) in phases.items():
        verified = sum(signers(request.body, dict(request.headers)) == expected for request in requests)
        show.equal(f"verified_{name}", verified, len(requests))
    show.at_least("requests", len(recorder.requests), len(sent))
    show.equal("texts_intact", recorder.texts() == sent, True)
    copies = [copy for request in recorder.requests for copy in tampered(show, request)]
    show.figure("tampered", len(copies))
    show.equal("tampered_accepted", sum(bool(signers(*copy)) for copy in copies), 0)
    example_receiver(show, cluster, hook, secrets[-1], recorder.requests[-1])
    hook.delete()


def example_receiver(show: Show, cluster: Cluster, hook: Hook, secret: str, genuine: Request) -> None:
    """docs/events-receiver.py refuses a changed request, and prints the events of real ones."""
    saved = show.file("webhook.json", json.dumps({"secret": secret}))
    output = start_example(show, "events-receiver.py", saved, "0").stdout
    assert output
    url = output.readline().strip()

    def post(request: Request) -> int:
        with closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=60)) as connection:
            connection.request("POST", "/events", request.body, dict(request.headers))
            return connection.getresponse().status

    statuses = [post(replace(genuine, body=flipped(genuine.body, 10))), post(genuine)]
    show.equal("example_receiver_statuses", statuses, [401, 204])
    if statuses[1] != 204:
        return
    delivered = cluster.api("PUT", hook.path, {"url": url, "groups": ["signed"]})["delivered"]
    cluster.send("signed", "for the example")
    hook.wait_for_delivered(delivered + 1)
    replayed, live = json.loads(output.readline()), json.loads(output.readline())
    printed = [replayed] == events_of(genuine) and live["data"]["message"]["text"] == "for the example"
    show.equal("example_receiver_printed", printed, True)
