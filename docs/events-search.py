"""Full-text search over SQLite FTS5, fed by the event stream (see events.md)."""

import argparse
import json
import sqlite3
import ssl
import sys
import time
from collections.abc import Iterator
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

Json = dict[str, Any]

TYPES = "message.*,channel.deleted,group.deleted,user.erased"
SCHEMA = """
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS cursor (id INTEGER PRIMARY KEY, next TEXT);
CREATE TABLE IF NOT EXISTS tombstones (grp TEXT, channel TEXT, through_epoch INTEGER);
CREATE INDEX IF NOT EXISTS by_group ON tombstones (grp);
CREATE TABLE IF NOT EXISTS messages (
    id INTEGER PRIMARY KEY, grp TEXT, channel TEXT, epoch INTEGER, seq INTEGER, sender TEXT, sender_number INTEGER,
    UNIQUE (grp, channel, epoch, seq));
CREATE INDEX IF NOT EXISTS by_sender ON messages (sender_number);
CREATE VIRTUAL TABLE IF NOT EXISTS texts USING fts5(text);
CREATE TRIGGER IF NOT EXISTS unindex AFTER DELETE ON messages BEGIN DELETE FROM texts WHERE rowid = old.id; END;
"""


class Api:
    """The Server API of the cluster.json in a directory."""

    def __init__(self, directory: Path) -> None:
        cluster = json.loads((directory / "cluster.json").read_bytes())
        tls = ssl.create_default_context(cafile=directory / cluster["ca_cert"])
        self.opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        self.url, self.headers = cluster["server_api"], {"Authorization": f"Bearer {cluster['api_key']}"}

    def get(self, path: str, **query: object) -> Any:
        request = Request(f"{self.url}/v1/{path}?{urlencode(query)}", headers=self.headers)
        with self.opener.open(request, timeout=60) as response:
            return json.load(response)

    def items(self, path: str, field: str, **query: object) -> Iterator[tuple[Json, Any]]:
        """All items of a paginated list, each with its page."""
        while True:
            try:
                page = self.get(path, **query)
            except HTTPError as error:
                if error.code in (404, 410):  # Deleted since it was listed; the stream has that event.
                    return
                raise
            yield from ((page, item) for item in page[field])
            if page["next"] is None:
                return
            query["after"] = page["next"]


def store(db: sqlite3.Connection, key: tuple[str, str, int, int], message: Json | None) -> None:
    """Replaces the row of a message by its current state, so repeating an event is harmless."""
    db.execute("DELETE FROM messages WHERE (grp, channel, epoch, seq) = (?, ?, ?, ?)", key)
    if not message or message["hole"] or not message["text"] or (message["qualities"] or {}).get("targets"):
        return
    # Deletions and messages come from different shards, so a message can arrive after the deletion of its channel.
    covers = "SELECT 1 FROM tombstones WHERE grp = ? AND (channel IS NULL OR channel = ?) AND through_epoch >= ?"
    if db.execute(covers, key[:3]).fetchone():
        return
    sender = message["sender"], message["sender_number"]
    row = db.execute("INSERT INTO messages VALUES (NULL, ?, ?, ?, ?, ?, ?)", key + sender).lastrowid
    db.execute("INSERT INTO texts (rowid, text) VALUES (?, ?)", (row, message["text"]))


def apply(db: sqlite3.Connection, event: Json) -> None:
    data = event["data"]
    if event["type"].startswith("message."):
        epoch, seq = map(int, data["place"].split("-"))
        store(db, (data["group"], data["channel"], epoch, seq), data["message"])
    elif event["type"] in ("channel.deleted", "group.deleted"):
        scope = {"channel": None} | data
        db.execute("INSERT INTO tombstones VALUES (:group, :channel, :through_epoch)", scope)
        covered = "grp = :group AND (:channel IS NULL OR channel = :channel) AND epoch <= :through_epoch"
        db.execute(f"DELETE FROM messages WHERE {covered}", scope)
    elif event["type"] == "user.erased":
        db.execute("UPDATE messages SET sender = '(erased user)' WHERE sender_number = :user_number", data)


def rebuild(db: sqlite3.Connection, api: Api) -> None:
    """Indexes all history. The cursor is taken first, so the stream has every change that the scan misses."""
    cursor = api.get("events", since="now")["next"]
    with db:
        db.execute("DELETE FROM messages")
        for _, group in api.items("groups", "groups"):
            channels = f"groups/{quote(group, safe='')}/channels"
            for _, channel in api.items(channels, "channels"):
                history = f"{channels}/{quote(channel['channel'], safe='')}/messages"
                for page, entry in api.items(history, "messages", after=0):
                    if entry["kind"] == "message":
                        store(db, (group, channel["channel"], page["epoch"], entry["seq"]), entry)
        db.execute("REPLACE INTO cursor VALUES (1, ?)", (cursor,))
    print("rebuilt the index from history", file=sys.stderr)


def advance(db: sqlite3.Connection, api: Api, wait: int) -> bool:
    """Applies one page of events. Returns whether the index has caught up."""
    cursor = db.execute("SELECT next FROM cursor").fetchone()
    try:
        page = cursor and api.get("events", since=cursor[0], types=TYPES, limit=500, wait=wait)
    except HTTPError as error:
        if error.code != 410:
            raise
        page = None
    if not page:  # The first run, or a gap.
        rebuild(db, api)
        return False
    with db:  # One transaction: a crash cannot separate the cursor from its events.
        for event in page["events"]:
            apply(db, event)
        db.execute("UPDATE cursor SET next = ?", (page["next"],))
    if page["missing"] and not page["events"]:
        raise ConnectionError(f"{page['missing']} shards did not respond")
    return not page["has_more"] and not page["missing"]


def sync(db: sqlite3.Connection, api: Api, follow: bool) -> None:
    while True:
        try:
            if advance(db, api, 30 if follow else 0) and not follow:
                return
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code in (400, 401, 403):
                sys.exit(error.read().decode())
            if not follow:
                sys.exit(str(error))
            print(f"retrying: {error}", file=sys.stderr)
            time.sleep(1)


def find(db: sqlite3.Connection, words: list[str]) -> None:
    query = " ".join('"' + word.replace('"', '""') + '"' for word in words)
    select = "SELECT grp, channel, epoch || '-' || seq, sender, text FROM texts JOIN messages ON id = texts.rowid"
    for row in db.execute(f"{select} WHERE texts MATCH ? ORDER BY rank LIMIT 100", (query,)):
        print(json.dumps(dict(zip(("group", "channel", "place", "sender", "text"), row, strict=True))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("index", help="the SQLite file")
    commands = parser.add_subparsers(dest="command", required=True)
    for name, effect in ("sync", "update the index and exit"), ("follow", "keep the index up to date"):
        commands.add_parser(name, help=effect).add_argument("cluster", type=Path, help="the directory of cluster.json")
    commands.add_parser("find", help="print the best messages with all words").add_argument("words", nargs="+")
    args = parser.parse_args()
    needed = Path(args.index) if args.command == "find" else args.cluster / "cluster.json"
    if not needed.is_file():
        parser.error(f"{needed} does not exist")
    db = sqlite3.connect(args.index)
    db.executescript(SCHEMA)
    if args.command == "find":
        find(db, args.words)
    else:
        sync(db, Api(args.cluster), args.command == "follow")


if __name__ == "__main__":
    main()
