"""Receivers that redirect, respond without end, hang, refuse one event, or return 413 or 410, next to a healthy one."""

import statistics
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import Cluster, Request, Response, Show, until
from support import Hook, Recorder, events_of

TEXTS = [f"message {index}" for index in range(20)]
REFUSED = TEXTS[3]
EVENTS_ACCEPTED_MAX = 3
# Far below the 15 s that anything would take if it waited for a bad receiver, and ample for a busy machine.
PROMPT_S = 7.0


class Endless(BaseHTTPRequestHandler):
    """Responds with 200 and a body that never ends: as fast as possible at /flood, and otherwise stalled."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        with suppress(ConnectionError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n.")
            while self.path == "/flood":
                self.wfile.write(bytes(16384))
            self.rfile.read(1)


def run(show: Show, cluster: Cluster) -> None:
    cluster.group("faults", [])
    release = threading.Event()

    def hang(_: Request) -> Response:
        release.wait()
        return Response()

    def refuse_one(request: Request) -> Response:
        return Response(
            500 if any(event["data"]["message"]["text"] == REFUSED for event in events_of(request)) else 200
        )

    target = Recorder(show)
    recorders = {
        "healthy": Recorder(show),
        "hanging": Recorder(show, hang),
        "redirecting": Recorder(show, lambda _: Response(307, headers={"Location": target.url})),
        "small": Recorder(
            show, lambda request: Response(413 if len(events_of(request)) > EVENTS_ACCEPTED_MAX else 200)
        ),
        "gone": Recorder(show, lambda _: Response(410)),
        "refusing": Recorder(show, refuse_one),
    }
    show.callback(release.set)
    endless = show.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Endless))
    threading.Thread(target=endless.serve_forever, args=[0.05], daemon=True).start()
    show.callback(endless.shutdown)
    urls = {name: recorder.url for name, recorder in recorders.items()}
    urls |= {name: f"http://127.0.0.1:{endless.server_port}/{name}" for name in ("flood", "stall")}
    hooks = {name: Hook(cluster, name, "faults", url) for name, url in urls.items()}
    # These two get all messages as one batch.
    for name in "small", "refusing":
        hooks[name].call("PUT", "pause")

    cluster.send("faults", TEXTS[0])
    until("the hanging request", lambda: recorders["hanging"].requests)
    started, latencies = time.monotonic(), [send(cluster, text) for text in TEXTS[1:]]
    show.figure("send_median_s", round(statistics.median(latencies), 3))
    show.at_most("send_max_s", round(max(latencies), 3), PROMPT_S)
    for name in "small", "refusing":
        hooks[name].call("DELETE", "pause")
    for name in "healthy", "flood", "stall":
        status = hooks[name].wait_for_delivered(len(TEXTS))
        show.at_most(f"{name}_lag_s", round(time.monotonic() - started - sum(latencies), 2), PROMPT_S)
        show.equal(f"{name}_last_error", status["last_error"], None)
    status = hooks["hanging"].status()
    show.equal("hanging_delivered", status["delivered"], 0)
    show.equal("hanging_next_event", status["next_event"], events_of(recorders["hanging"].requests[0])[0]["id"])
    release.set()

    status = hooks["redirecting"].wait("a failure or a delivery", lambda one: one["failures"] or one["delivered"])
    show.equal("redirects_followed", len(target.requests), 0)
    show.equal("redirect_reported", "307" in str(status["last_error"]) and status["delivered"] == 0, True)
    gone(show, hooks["gone"], recorders["gone"])
    refusing(show, hooks["refusing"], recorders["refusing"])
    for name in "healthy", "hanging", "small", "gone":
        hooks[name].wait_for_delivered(len(TEXTS))
        show.equal(f"{name}_complete_and_ordered", list(dict.fromkeys(recorders[name].texts())) == TEXTS, True)
    sizes = [len(events_of(request)) for request in recorders["small"].requests]
    show.equal("batches_after_413", sizes[:4], [20, 10, 5, 2])
    for hook in hooks.values():
        hook.delete()


def send(cluster: Cluster, text: str) -> float:
    """Returns the latency in seconds."""
    started = time.monotonic()
    cluster.send("faults", text)
    return time.monotonic() - started


def gone(show: Show, hook: Hook, recorder: Recorder) -> None:
    """410 disables the webhook, which keeps its events for a resume."""
    show.equal("state_after_410", hook.wait("a failure", lambda status: status["failures"])["state"], "disabled")
    show.equal("requests_until_disabled", len(recorder.requests), 1)
    recorder.respond = lambda _: Response()
    hook.call("DELETE", "pause")


def refusing(show: Show, hook: Hook, recorder: Recorder) -> None:
    """The webhook stops exactly at a refused event, and a repeated skip drops only that one."""
    before = TEXTS.index(REFUSED)
    status = hook.wait("the refused event", lambda one: one["delivered"] >= before and one["failures"])
    show.equal("delivered_before_refused_event", status["delivered"], before)
    for _ in range(2):
        hook.call("POST", "skip", {"event": status["next_event"]})
    hook.wait("the other events", lambda one: one["next_event"] is None and not one["missing"])
    show.equal("only_refused_event_skipped", recorder.texts() == [text for text in TEXTS if text != REFUSED], True)
