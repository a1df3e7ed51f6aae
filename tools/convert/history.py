"""What the converters share: safe reading of an export, stable names, and a history file within throng's limits."""

import argparse
import hashlib
import json
import mimetypes
import re
import shutil
import sqlite3
import sys
import time
import unicodedata
import zipfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import IO, Any

from download import Downloader, Exhausted, Failed, host, read_token
from errors import DAMAGED, MALFORMED, BadInput, Unreadable, reason
from times import EARLIEST_MS, Span, moment, span

Json = dict[str, Any]

# The limits of protocol/src/model/limits.rs, and the default of the setting `files.bytes_max`.
NAME_BYTES, TITLE_BYTES, TOPIC_BYTES, URL_BYTES, BODY_BYTES, FILE_BYTES = 64, 256, 1024, 1024, 128 << 10, 100 << 20
MENTIONS_MAX, REACTIONS_MAX, FILES_MAX, PINS_MAX, USERS_PER_LINE = 100, 50, 10, 100, 500
REACTORS_MAX, ID_BYTES = 1000, 128
# A JSON document is parsed in memory. Real exports compress about tenfold, and archive bombs a thousandfold.
JSON_BYTES, RATIO_MAX, SMALL_ARCHIVE_BYTES = 512 << 20, 200, 16 << 20
CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
UNREADABLE, MISSING = "unreadable.jsonl", "missing-files.jsonl"


def cut(text: str, limit: int) -> str:
    """At most `limit` bytes of valid UTF-8."""
    return text.encode(errors="replace")[:limit].decode(errors="ignore")


def label(text: str | None, limit: int = TITLE_BYTES) -> str:
    """One line without control characters."""
    return cut(" ".join(CONTROL.sub("", text or "").split()), limit)


def without_tokens(text: str) -> str:
    """Slack's export appends a token to the addresses of files, with which anybody could read all of them."""
    return re.sub(r"(?<=[?&])\w+=xox[a-z][\w.%-]+&(?:amp;)?|[?&]\w+=xox[a-z][\w.%-]+", "", text)


def fingerprint(value: Any) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:32]


def save(path: Path, text: str) -> None:
    """Replaces a file atomically."""
    (partial := path.with_suffix(".partial")).write_bytes(text.encode(errors="replace"))
    partial.replace(path)


def repaired(name: str) -> str:
    """Slack's archives do not mark their names as UTF-8, so zip readers take them for CP437. macOS decomposes them."""
    with suppress(UnicodeError):
        name = unicodedata.normalize("NFC", name).encode("cp437").decode()
    return unicodedata.normalize("NFC", name).replace("\\", "/")


@cache
def short_codes() -> dict[str, str]:
    """The web app's table, which the packages install beside this file."""
    script_dir = Path(__file__).resolve().parent
    tables = [
        path
        for path in (script_dir / "emoji.json", script_dir / "../../clients/web/page/dist/emoji.json")
        if path.exists()
    ]
    groups = json.loads(tables[0].read_bytes()) if tables else []
    return {code: row[0] for group in groups for row in group["emoji"] if row[2:] for code in row[2]}


def emoji(code: str) -> str:
    """The emoji of a short code such as `tada`, or else `:code:`."""
    if country := re.fullmatch("flag-([a-z]{2})", code):
        return "".join(chr(0x1F1E6 + ord(letter) - ord("a")) for letter in country[1])
    with suppress(KeyError, TypeError, UnicodeError):
        character = short_codes().get(code.replace("-", "_")) or short_codes().get(code)
        if character or ord(character := unicodedata.lookup(code.replace("_", " "))) >= 0x1F300:
            return str(character)
    return f":{code}:"


class Source:
    """A zip archive or a directory. `entries` has the relative names of its files."""

    def __init__(self, path: Path) -> None:
        self.path, self.zip = path, None if path.is_dir() else zipfile.ZipFile(path)
        self.entries: dict[str, Any] = {}
        if self.zip:
            infos = [info for info in self.zip.infolist() if not info.filename.endswith("/")]
            self.entries = {repaired(info.filename): info for info in infos}
            escaping = [name for name in self.entries if re.search(r"^/|^\w:|(^|/)\.\.(/|$)", name)]
            if sum(info.file_size for info in infos) > SMALL_ARCHIVE_BYTES + RATIO_MAX * path.stat().st_size:
                raise BadInput(f"{path} expands more than {RATIO_MAX} times; if you trust it, unpack it first")
            # zipfile bounds the output of these two methods only.
            if any(info.flag_bits & 1 or info.compress_type not in (0, zipfile.ZIP_DEFLATED) for info in infos):
                raise BadInput(f"{path} is encrypted or has an unusual compression; unpack it first")
        else:
            files, root = sorted(file for file in path.rglob("*") if file.is_file()), path.resolve()
            self.entries = {repaired(file.relative_to(path).as_posix()): file for file in files}
            escaping = [name for name, file in self.entries.items() if not file.resolve().is_relative_to(root)]
        if escaping:
            raise BadInput(f"{path}: the path {escaping[0]!r} leaves its directory")

    def size(self, name: str) -> int:
        return int(self.entries[name].file_size if self.zip else self.entries[name].stat().st_size)

    def open(self, name: str) -> IO[bytes]:
        return self.zip.open(self.entries[name]) if self.zip else open(self.entries[name], "rb")

    def json(self, name: str) -> Any:
        """Numbers with a fraction stay text, so that they lose no digit."""
        if self.size(name) > JSON_BYTES:
            raise BadInput(f"{self.path}: {name} is larger than {JSON_BYTES >> 20} MiB")
        with self.open(name) as file:
            return json.loads(file.read(), parse_float=str)


def encoded(fields: Json) -> str:
    return json.dumps({key: value for key, value in fields.items() if value}, ensure_ascii=False) + "\n"


def reaction_list(reactions: list[tuple[str, int, list[str]]]) -> list[Json]:
    """Merges the spellings of each reaction, and sorts by count. Reactors above the limit stay in the count."""
    merged: dict[str, Json] = {}
    for reaction, count, users in reactions:
        name = label(reaction, NAME_BYTES)
        if (key := re.sub("[\ufe00-\ufe0f]", "", name)).strip() and count > 0:
            total = merged.setdefault(key, {"reaction": name, "count": 0, "users": []})
            new = [user for user in dict.fromkeys(users) if user not in total["users"]]
            total["count"] += len(new) + max(0, count - len(users))
            total["users"] += new
    totals, remaining = sorted(merged.values(), key=lambda total: -total["count"]), REACTORS_MAX
    for total in totals:
        total["users"] = total["users"][:remaining]
        remaining -= len(total["users"])
    return [{key: value for key, value in total.items() if value} for total in totals]


class History:
    """Collects lines on disk. `omitted` counts by kind, and `location` names the input that is being read."""

    def __init__(self, out: Path, database: sqlite3.Connection) -> None:
        self.out, self.database, self.location = out, database, str(out / "names.json")
        self.omitted: Counter[str] = Counter()
        self.written: Counter[str] = Counter()
        self.notes: list[str] = []
        # The lists and chats of which a part was set aside, so that they are not complete.
        self.damaged: set[str] = set()
        self.first_problem, self.downloads, self.failed_downloads = "", 0, 0
        self.downloader: Downloader | None = None
        # When the last export was made; 0 if that is unknown.
        self.exported_ms = 0
        # Of several exports, the number of the one that is being read.
        self.generation = 0
        known = json.loads(Path(self.location).read_bytes()) if Path(self.location).exists() else {}
        self.names: dict[str, str] = dict(known)
        self.used_names = {(key.split(":")[0], name.casefold()) for key, name in self.names.items()}
        self.used_names |= {("user", name) for name in ("all", "everyone", "(erased user)")}
        self.absent_channels = {key for key in self.names if key.startswith("channel")}
        database.execute("CREATE TABLE lines (chat, id, at, rank, line, generation, UNIQUE (chat, id))")
        database.execute("CREATE TABLE reports (file, line)")

    def identify(self, service: str, id: str, stated: str | None) -> None:
        """Chooses the `source` line at the first conversion into a directory. names.json keeps it."""
        source = self.names.setdefault("source:name", stated or label(f"{service}:{id}", ID_BYTES))
        if self.names.setdefault("source:service", service) != service or source != (stated or source):
            raise BadInput(f"{self.out} belongs to the source {source}; use another --out for another source")

    def report(self, file: str, **fields: Any) -> None:
        line = without_tokens(json.dumps({"where": self.location, **fields}, ensure_ascii=False))
        self.database.execute("INSERT INTO reports VALUES (?, ?)", (file, line.encode(errors="backslashreplace")))

    @contextmanager
    def attempt(self, item: Any, part_of: Any = None) -> Iterator[None]:
        """Sets `item` aside if it is unreadable, and marks the list or chat `part_of` as damaged."""
        try:
            yield
        except MALFORMED as error:
            self.omitted["unreadable items"] += 1
            self.damaged.add(ascii(part_of))
            # The import refuses this line, and then neither reopens the chat nor trusts a list that may lack something.
            chat = part_of if isinstance(part_of, dict) else {}
            self.store("", ascii(["unreadable", chat]), 0, 0, {"type": "unreadable", **chat})
            self.first_problem = self.first_problem or f"{self.location}: {reason(error)}"
            self.report(UNREADABLE, reason=reason(error), input=item)

    def complete(self, subject: Json, list: str, **bounds: int) -> None:
        """Lets the import remove what the list lacks. These lines sort after all others."""
        self.store("~", ascii([subject, list]), 0, 0, {"type": "complete", **subject, "list": list, **bounds})

    def cover(self, chat: Json, times: Span) -> None:
        """Declares that the current export has all messages of `times`, and drops those that only older ones have."""
        if times.start < times.end and ascii(chat) not in self.damaged:
            stale = "DELETE FROM lines WHERE chat = ? AND at >= ? AND at < ? AND generation < ?"
            deleted = self.database.execute(stale, (ascii(chat), *times, self.generation)).rowcount
            self.omitted["messages that a later export lacks"] += deleted
            self.complete(chat, "messages", from_ms=times.start, until_ms=times.end if times.end < Span().end else 0)

    def name(self, kind: str, source_id: str, preferred: str | None) -> str:
        """The name of a `user`, `group`, `channel` or the like. names.json keeps it when the source renames it."""
        self.absent_channels.discard(key := f"{kind}:{source_id}")
        if key not in self.names:
            name = base = label(preferred, NAME_BYTES) or label(source_id, NAME_BYTES) or kind
            while (kind, name.casefold()) in self.used_names or not name.strip("."):
                name = f"{cut(base, NAME_BYTES - 7)}-{hashlib.sha256(ascii(key + name).encode()).hexdigest()[:6]}"
            self.used_names.add((kind, name.casefold()))
            self.names[key] = name
        return self.names[key]

    def line(self, type: str, **fields: Any) -> None:
        """Any line but a message. It replaces an earlier line about the same thing."""
        for key, limit in (("display_name", TITLE_BYTES), ("title", TITLE_BYTES), ("topic", TOPIC_BYTES)):
            fields[key] = label(fields.get(key), limit)
        if not re.fullmatch(rf"https?://\w[!-~]{{1,{URL_BYTES - 9}}}", fields.get("avatar_url") or "", re.ASCII):
            fields["avatar_url"] = None
        if "id" in fields:
            fields["id"] = label(fields["id"], ID_BYTES)
        users = fields.get("users") or []
        for start in range(0, len(users) if "users" in fields else 1, USERS_PER_LINE):
            fields["users"] = users[start : start + USERS_PER_LINE]
            subject = [fields.get(key) for key in ("group", "channel", "user", "role", "user_group", "users")]
            self.store("", ascii([type, subject]), 0, 0, {"type": type, **fields})

    def keep(self, partial: Path) -> str:
        """Names a complete file by its content."""
        digest = hashlib.sha256()
        with partial.open("rb") as reader:
            while chunk := reader.read(1 << 20):
                digest.update(chunk)
        partial.replace(self.out / (path := f"files/{digest.hexdigest()[:32]}"))
        return path

    def obtain(self, stored: tuple[Source, str] | None, url: str, key: str, size: int | None) -> str:
        """Copies or downloads a file. A marker in downloads/ lets every later conversion reuse a download."""
        partial, marker = self.out / "files/partial", self.out / "downloads" / fingerprint(key)
        if stored and stored[1] in stored[0].entries:
            if not 0 < stored[0].size(stored[1]) <= FILE_BYTES:
                raise Failed(f"the file is empty, or larger than {FILE_BYTES >> 20} MiB")
            partial.parent.mkdir(exist_ok=True)
            with stored[0].open(stored[1]) as reader, partial.open("wb") as writer:
                shutil.copyfileobj(reader, writer)
            return self.keep(partial)
        if marker.is_file() and (self.out / (path := marker.read_text())).is_file():
            return path
        if not url or not self.downloader:
            raise Failed("not downloaded; see --download" if url else "the export has neither the file nor its address")
        for folder in (partial.parent, marker.parent):
            folder.mkdir(exist_ok=True)
        failure = marker.with_suffix(".failed")
        try:
            self.downloader.fetch(url, partial, size, failure.exists())
        except Failed as error:
            if isinstance(error, Exhausted):
                failure.touch()
            self.failed_downloads += 1
            partial.unlink(missing_ok=True)
            raise
        save(marker, path := self.keep(partial))
        failure.unlink(missing_ok=True)
        self.downloads += 1
        if self.downloads % 100 == 0:
            print(f"downloaded {self.downloads} files", file=sys.stderr)
        return path

    def file(self, stored: tuple[Source, str] | None, name: str, url: str, key: str, **metadata: Any) -> Json | None:
        """Returns an item of a message's `files`, or lists the file as missing. `key` identifies it in any export."""
        media_type, size = metadata.pop("media_type", None), metadata.pop("size", None)
        try:
            path = self.obtain(stored, url, key, size)
        except Failed as error:
            self.omitted["missing files"] += 1
            self.report(MISSING, id=key, name=name, url=url, reason=str(error))
            return None
        if not re.fullmatch(r"[\w.+-]{1,30}/[\w.+-]{1,96}", media_type or "", re.ASCII):
            media_type = mimetypes.guess_type(name)[0] or "application/octet-stream"
        metadata = {key: int(value) for key, value in metadata.items() if re.fullmatch(r"[1-9]\d{0,8}", str(value))}
        return {"path": path, "name": label(name, 255) or "file", "media_type": media_type, **metadata}

    def message(self, chat: Json, id: str, at_ms: int, rank: int = 0, **fields: Any) -> None:
        """`rank`, and then the order of the calls, sorts equal times. It replaces an earlier message with its id."""
        if not EARLIEST_MS <= at_ms <= time.time_ns() // 10**6:
            raise Unreadable(f"the time of the message {id} is before 1973 or in the future")
        if fields.get("hole"):
            fields = {key: fields.get(key) for key in ("sender", "thread", "hole")}
        elif not any(fields.get(key) for key in ("text", "body", "files")):
            self.omitted["empty messages"] += 1
            return
        text, mentions = fields.get("text") or "", dict(fields.get("mentions") or {})
        fields["text"], remaining = cut(text, BODY_BYTES), MENTIONS_MAX
        self.omitted["ends of long texts"] += len(fields["text"]) < len(text)
        for key in ("roles", "user_groups", "users"):
            names = list(dict.fromkeys(mentions.get(key) or []))
            self.omitted["mentions above the limit"] += len(names[remaining:])
            mentions[key], remaining = names[:remaining], max(0, remaining - len(names))
        fields["mentions"] = {key: value for key, value in mentions.items() if value}
        reactions = reaction_list(fields.get("reactions") or [])
        self.omitted["reactions above the limit"] += len(reactions[REACTIONS_MAX:])
        fields["reactions"] = reactions[:REACTIONS_MAX]
        fields.update({key: max(fields[key], at_ms) for key in ("edited_ms", "pinned_ms") if fields.get(key)})
        chat = {"direct": sorted(chat["direct"])} if "direct" in chat else chat
        files = fields.get("files") or []
        # Further files follow in messages of their own.
        for start in range(0, len(files) or 1, FILES_MAX):
            line = {"type": "message", **chat, "id": f"{id}+{start}" if start else id, "at_ms": at_ms, **fields}
            self.store(ascii(chat), line["id"], at_ms, rank, {**line, "files": files[start : start + FILES_MAX]})
            fields = {key: fields.get(key) for key in ("sender", "thread", "targets")}

    def store(self, chat: str, id: str, at_ms: int, rank: int, line: Json) -> None:
        update = "UPDATE SET line = excluded.line, generation = max(generation, excluded.generation)"
        row = (chat, id, at_ms, rank, encoded(line).encode(errors="replace"), self.generation)
        self.database.execute(f"INSERT INTO lines VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (chat, id) DO {update}", row)

    def write_reports(self) -> None:
        for name, subject in ((UNREADABLE, "the input that was set aside"), (MISSING, "the files that are missing")):
            (path := self.out / name).unlink(missing_ok=True)
            query = "SELECT line FROM reports WHERE file = ? ORDER BY rowid"
            if self.database.execute(query, (name,)).fetchone():
                with path.open("wb") as file:
                    file.writelines(line + b"\n" for (line,) in self.database.execute(query, (name,)))
                self.notes.append(f"{path} lists {subject}, with the reasons.")
        if absent := sorted(self.names[key] for key in self.absent_channels):
            names = ", ".join(absent[:20]) + (f" and {len(absent) - 20} more" if absent[20:] else "")
            self.notes.append(
                f"This export lacks channels of an earlier one: {names}. They may have been deleted or made private. "
                "The import removes them only if you convert with --all-channels."
            )

    def finish(self) -> None:
        pins, partial = Counter[str](), self.out / "history.partial"
        self.location = str(self.out)
        save(self.out / "names.json", json.dumps(self.names, indent=1, ensure_ascii=False))
        self.write_reports()
        with partial.open("wb") as file:
            source = {"type": "source", "source": self.names["source:name"], "exported_ms": self.exported_ms}
            file.write(encoded(source).encode())
            for chat, stored in self.database.execute("SELECT chat, line FROM lines ORDER BY chat, at, rank, rowid"):
                line = json.loads(stored)
                pins[chat] += "pinned_ms" in line
                if pins[chat] > PINS_MAX and line.pop("pinned_ms", None):
                    self.omitted["pins above the limit"] += 1
                self.written[line["type"]] += 1
                file.write(encoded(line).encode())
        partial.replace(self.out / "history.jsonl")


def arguments(description: str | None, hosts: str = "", has_lists: bool = True) -> argparse.ArgumentParser:
    """`hosts` is a pattern for the origins from which the service serves files."""
    add = (parser := argparse.ArgumentParser(description=description)).add_argument
    add("inputs", nargs="+", type=Path, metavar="INPUT", help="the exports, oldest first")
    add("--out", required=True, type=Path, metavar="DIR", help="use the same one for later exports")
    add("--group", metavar="NAME", help="the name of the group in throng")
    add("--source", metavar="NAME", help="identifies the workspace, server or app in every import")
    add("--exported-at", type=moment, metavar="TIME", help="when the last export was made; imports refuse an older one")
    add("--download", action="store_true", help="download the files that are not on disk; repeat it to resume")
    add("--download-host", action="append", type=host, metavar="HOST", help="replaces the service's own hosts")
    if has_lists:
        add("--covers", type=span, metavar="RANGE", help="all, none or FROM..UNTIL: delete what the export lacks there")
        add("--all-channels", action="store_true", help="the export has every channel: remove those that it lacks")
    add("--json", action="store_true", help="print the counts as JSON")
    parser.set_defaults(hosts=hosts, token_variable=None)
    return parser


def downloader(args: argparse.Namespace) -> Downloader:
    if not (hosts := "|".join(map(re.escape, args.download_host or [])) or args.hosts):
        raise BadInput("--download needs the hosts of your files; name each with --download-host")
    token = read_token(args.token_file, args.token_variable) if args.token_variable else ""
    return Downloader(hosts, token, FILE_BYTES)


def run(parser: argparse.ArgumentParser, convert: Callable[[argparse.Namespace, History], None]) -> None:
    """Exits with 1 if the history file lacks unreadable input or a failed download, and with 2 if there is none."""
    args, history = parser.parse_args(), None
    for flag, name, limit in (("--group", args.group, NAME_BYTES), ("--source", args.source, ID_BYTES)):
        if name is not None and (not name or name != label(name, limit)):
            parser.error(f"{flag} takes a name of 1 to {limit} bytes without control characters")
    try:
        args.out.mkdir(parents=True, exist_ok=True)
        # An empty name opens a temporary database on disk.
        with closing(sqlite3.connect("")) as database:
            history = History(args.out, database)
            history.downloader = downloader(args) if args.download else None
            convert(args, history)
            history.exported_ms = args.exported_at or history.exported_ms
            history.finish()
    except KeyboardInterrupt:
        parser.exit(130, "interrupted; finished downloads are kept\n")
    except BadInput as error:
        parser.exit(2, f"error: {label(str(error), 1000)}\n")
    except (OSError, sqlite3.Error, *DAMAGED, *MALFORMED) as error:
        where = getattr(error, "filename", None) or (history.location if history else args.out / "names.json")
        parser.exit(2, f"error: {label(without_tokens(f'{where}: {reason(error)}'), 1000)}\n")
    counts = {"written": dict(history.written), "omitted": dict(sorted((+history.omitted).items()))}
    lines = [f"{verb} {count:>9}  {kind}" for verb, kinds in counts.items() for kind, count in kinds.items()]
    lines += [*history.notes, f"Convert later exports into {args.out} too: its names.json keeps the names stable."]
    print(json.dumps({**counts, "notes": history.notes}) if args.json else CONTROL.sub("", "\n".join(lines)))
    parser.exit(1 if history.damaged or history.failed_downloads else 0)
