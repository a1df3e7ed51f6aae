"""docs/events-search.py follows edits, recalls, deletions, reused names, erasures and gaps."""

import json
import os
import re
import runpy
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

from harness import Cluster, Json, Show, until
from support import DOCS, Hook, Recorder, events_of, start_example

EXAMPLE = DOCS / "events-search.py"
# Every message has this word, so a search for it lists the index.
WORD = "note"


class Index:
    """The example's index, and the rows that it must have: the sender and text by the path of each message."""

    def __init__(self, show: Show, cluster: Cluster) -> None:
        self.show, self.cluster, self.file = show, cluster, str(show.dir / "search.db")
        self.expected: dict[str, tuple[str, str]] = {}

    def send(self, group: str, channel: str, text: str, sender: str = "ann") -> str:
        self.cluster.api("PUT", channel_path(group, channel))
        messages = f"{channel_path(group, channel)}/messages"
        sent = self.cluster.api("POST", messages, {"sender": sender, "text": f"{WORD} {text}"})
        self.expected[f"{messages}/{sent['place']}"] = sender, f"{WORD} {text}"
        return f"{messages}/{sent['place']}"

    def delete(self, path: str) -> None:
        """Deletes a message, a channel or a group."""
        self.cluster.api("DELETE", path)
        self.expected = {key: row for key, row in self.expected.items() if not f"{key}/".startswith(f"{path}/")}

    def find(self, word: str = WORD) -> dict[str, tuple[str, str]]:
        rows = map(json.loads, self.run("find", word).stdout.splitlines())
        return {
            f"{channel_path(row['group'], row['channel'])}/messages/{row['place']}": (row["sender"], row["text"])
            for row in rows
        }

    def check(self, name: str, rebuilds: bool = False) -> None:
        """Syncs and compares. A rebuild would hide events that the example mishandles, so it is checked too."""
        has_rebuilt = "rebuilt" in self.run("sync", str(self.cluster.dir)).stderr
        wrong = sorted(self.find().items() ^ self.expected.items())
        self.show.equal(f"search_{name}", {"wrong": wrong, "rebuilt": has_rebuilt}, {"wrong": [], "rebuilt": rebuilds})

    def run(self, *args: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, str(EXAMPLE), self.file, *args]
        result = subprocess.run(command, capture_output=True, text=True, timeout=120)
        if result.returncode:
            raise RuntimeError(f"{EXAMPLE.name} {args[0]}: {result.stderr}")
        return result


def channel_path(group: str, channel: str) -> str:
    return f"groups/{group}/channels/{quote(channel, safe='')}"


def run(show: Show, cluster: Cluster) -> None:
    index = Index(show, cluster)
    for group in "town", "village":
        cluster.group(group, ["zoe", "max"])
    old = index.send("town", "a/b 赞", "from before the index")
    by_zoe = index.send("town", "hall", "stays", "zoe")
    index.check("first_run", rebuilds=True)

    edited, recalled, deleted = (index.send("town", "hall", text) for text in ("lunch", "oops", "spam"))
    index.send("town", "attic", "in a channel to delete")
    index.send("village", "hall", "in a group to delete")
    by_max = index.send("town", "hall", "goes", "max")
    targeted = {"sender": "ann", "text": f"{WORD} secret", "qualities": {"targets": ["zoe"]}}
    cluster.api("POST", "groups/town/channels/hall/messages", targeted)
    index.check("new_messages")
    early = cluster.api("GET", "events?group=village&types=message.created")["events"]

    cluster.api("PUT", edited, {"text": f"{WORD} dinner"})
    index.expected[edited] = "ann", f"{WORD} dinner"
    cluster.api("POST", f"{recalled}/recall")
    del index.expected[recalled]
    index.delete(deleted)
    index.check("edit_recall_delete")
    show.equal("search_old_and_new_word", [len(index.find(word)) for word in ("lunch", "dinner")], [0, 1])

    index.delete("groups/town/channels/attic")
    index.delete("groups/village")
    index.send("town", "attic", "in a new channel of the same name")
    cluster.group("village", [])
    index.send("village", "hall", "in a new group of the same name")
    index.check("deleted_channel_and_group")
    reordered(show, cluster, early)

    for path in "users/zoe", "users/max?messages=true":
        cluster.api("DELETE", path)
    index.expected[by_zoe] = "(erased user)", f"{WORD} stays"
    del index.expected[by_max]
    for user in "zoe", "max":
        wait_for_erasure(cluster, user)
    index.check("erased_users")

    follower = start_example(show, EXAMPLE.name, index.file, "follow", str(cluster.dir))
    index.send("town", "hall", "live")
    until("the live message in the index", lambda: index.find("live"))
    follower.kill()
    follower.wait()
    index.check("after_kill")
    gap(show, cluster, index, old)


def wait_for_erasure(cluster: Cluster, user: str) -> None:
    until(f"the erasure of {user}", lambda: cluster.api("GET", f"users/{user}/erasure")["done"])


def reordered(show: Show, cluster: Cluster, early: list[Json]) -> None:
    """Applies real events in the worst orders that the stream allows: a deletion before and after all messages."""
    deletion = cluster.api("GET", "events?group=village&types=group.deleted")["events"]
    messages = early + cluster.api("GET", "events?group=village&types=message.created")["events"][len(early) :]
    example = runpy.run_path(str(EXAMPLE))
    for name, events in ("first", deletion + messages), ("last", messages + deletion):
        db = sqlite3.connect(":memory:")
        db.executescript(example["SCHEMA"])
        for event in events:
            example["apply"](db, event)
        texts = [text for (text,) in db.execute("SELECT text FROM texts")]
        show.equal(f"search_deletion_{name}", texts, [f"{WORD} in a new group of the same name"])


def gap(show: Show, cluster: Cluster, index: Index, old: str) -> None:
    """Changes expire unread: the example rebuilds its index, and a paused webhook is notified."""
    recorder = Recorder(show)
    hook = Hook(cluster, "late", "town", recorder.url)
    hook.call("PUT", "pause")
    index.delete(old)
    index.send("town", "hall", "during the gap")
    for node in json.loads((cluster.dir / "cluster.json").read_bytes())["nodes"]:
        if node["server_api"]:
            config = Path(node["dir"]) / "config.toml"
            text = re.sub(r"(?m)^\[events\]\nretention_seconds = \d+$", "", config.read_text())
            config.write_text(f"{text}\n[events]\nretention_seconds = 1\n")
            os.kill(node["pid"], signal.SIGHUP)
    hook.wait("a gap", lambda status: (status["next_event"] or "").startswith("gap_"))
    index.check("gap", rebuilds=True)
    hook.call("DELETE", "pause")
    notice = events_of(until("the gap notice", lambda: recorder.requests)[0])
    show.equal("webhook_gap", [(one["type"], one["data"]) for one in notice], [("stream.gap", {"reason": "expired"})])
