"""A webhook is notified when events expire before it has received them."""

import json
import os
import re
import signal
from pathlib import Path

from harness import Cluster, Show, until
from support import Hook, Recorder, events_of


def run(show: Show, cluster: Cluster) -> None:
    cluster.group("town", [])
    cluster.api("PUT", "groups/town/channels/hall")
    recorder = Recorder(show)
    hook = Hook(cluster, "late", "town", recorder.url)
    hook.call("PUT", "pause")
    cluster.api("POST", "groups/town/channels/hall/messages", {"sender": "ann", "text": "during the gap"})
    for node in json.loads((cluster.dir / "cluster.json").read_bytes())["nodes"]:
        if node["server_api"]:
            config = Path(node["dir"]) / "config.toml"
            text = re.sub(r"(?m)^\[events\]\nretention_seconds = \d+$", "", config.read_text())
            config.write_text(f"{text}\n[events]\nretention_seconds = 1\n")
            os.kill(node["pid"], signal.SIGHUP)
    hook.wait("a gap", lambda status: (status["next_event"] or "").startswith("gap_"))
    hook.call("DELETE", "pause")
    notice = events_of(until("the gap notice", lambda: recorder.requests)[0])
    show.equal("webhook_gap", [(one["type"], one["data"]) for one in notice], [("stream.gap", {"reason": "expired"})])
