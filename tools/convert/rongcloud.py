"""Converts RongCloud's hourly message logs. They have no permissions, so channels are private and without members."""

import argparse
import gzip
import hashlib
import json
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import IO, Any
from urllib.parse import unquote

from errors import BadInput, Unreadable
from history import NAME_BYTES, RATIO_MAX, SMALL_ARCHIVE_BYTES, History, Json, Source, fingerprint, label, run
from times import ZONE, NoZone, epoch_ms
from transcript import add_group, admit, decoded, transcript_arguments

LINE_CHARS, DIRECT, SUPER_GROUP, DEFAULT_CHANNEL = 1 << 20, 1, 10, "RCDefault"
CONVERSATIONS = {DIRECT, 2, 3, SUPER_GROUP}
UNDELIVERED = ("isDiscard", "isSensitiveWord", "isForbidden", "isNotForward")
TEXTS, RECALL, EXTENSION = ("RC:TxtMsg", "RC:ReferenceMsg"), "RC:RcCmd", "RC:MsgExMsg"
URLS = dict(ImgMsg="imageUri", GIFMsg="remoteUrl", HQVCMsg="remoteUrl", FileMsg="fileUrl", SightMsg="sightUrl")
# Built-in types that are not stored messages: commands, receipts, typing, call signaling and notices.
SIGNALS = re.compile(r"RC:(CmdMsg|RR\w+|SRSMsg|TypSts|VC[A-Z]\w+|\w+Ntf|LogCmdMsg|InterceptMsg)")
# Some logs have the time of logging in front of each line, and concatenated files a byte order mark.
PREFIX = re.compile(r"\ufeff?\s*(?:\[?\d{4}[-/][\d\s/:.,TZ+-]*\]?[\s:,|-]*)?")


def name(id: str) -> str:
    """The app's tokens name users by these ids, so only an id that throng does not allow changes."""
    if id.strip(".") and id == label(id, NAME_BYTES) and id != "(erased user)":
        return id
    return f"{label(id, NAME_BYTES - 17)}-{hashlib.sha256(ascii(id).encode()).hexdigest()[:16]}"


def nested(value: Any) -> Any:
    """The logs have objects and lists both inline and as JSON text."""
    return (json.loads(value, strict=False) if isinstance(value, str) and value else value) or {}


def parsed(line: str) -> Json:
    if len(line) >= LINE_CHARS:
        raise Unreadable(f"the line has more than {LINE_CHARS} characters")
    line.encode()  # Fails for the bytes that could not be decoded.
    if not isinstance(record := json.loads(PREFIX.sub("", line, count=1), strict=False), dict):
        raise Unreadable("the line is not a JSON object")
    return record


def built_in(type: str, content: Any) -> Json:
    """The content of a built-in type. A back end can send a text as a plain string."""
    if type in TEXTS and isinstance(content, str) and not re.match(r'\s*\{\s*["}]', content):
        return {"content": content}
    if not isinstance(content := nested(content), dict):
        raise Unreadable(f"the content of {type} is not a JSON object")
    return content


def lines(history: History, file: IO[bytes], location: str, budget: int) -> Iterator[str]:
    history.location, is_gzip, number = location, file.read(2) == b"\x1f\x8b", 0
    file.seek(0)
    with file, decoded(gzip.open(file) if is_gzip else file, "surrogateescape") as text:  # type: ignore[arg-type]
        is_start = True
        while line := text.readline(LINE_CHARS):
            history.location = f"{location}, line {(number := number + is_start)}"
            if (budget := budget - len(line)) < 0:
                raise BadInput(f"{history.location}: the file expands over {RATIO_MAX} times")
            yield from [line] if is_start and line.strip() else []
            is_start = line.endswith("\n")


def logs(history: History, inputs: list[Path]) -> Iterator[str]:
    for input_path in inputs:
        for path in sorted(filter(Path.is_file, input_path.rglob("[!.]*"))) if input_path.is_dir() else [input_path]:
            if path != input_path and history.out.resolve() in path.resolve().parents:
                continue
            history.location, budget = str(path), SMALL_ARCHIVE_BYTES + RATIO_MAX * path.stat().st_size
            # A download's name does not tell its compression.
            with path.open("rb") as file:
                is_zip = file.read(2) == b"PK"
            if not is_zip:
                yield from lines(history, path.open("rb"), str(path), budget)
                continue
            for entry in (source := Source(path)).entries:
                if not Path(entry).name.startswith("."):
                    yield from lines(history, source.open(entry), f"{path}: {entry}", budget)


def stage(args: argparse.Namespace, history: History, record: Json, names: dict[str, str]) -> str | None:
    """Stores a message or a change under the message's id, or returns the kind of omission."""
    kind, type, sender = int(record["targetType"]), record["classname"], str(record["fromUserId"])
    if kind not in CONVERSATIONS:
        return "chat room, system and service messages"
    if any(str(record.get(flag)).lower() == "true" for flag in UNDELIVERED):
        return "blocked messages"
    if SIGNALS.fullmatch(type):
        return f"signals and notices ({type})"
    peer = str(kind != DIRECT and (record.get("GroupId") or record.get("groupId")) or record["targetId"])
    if kind == DIRECT and peer == sender:
        return "messages to oneself"
    try:
        at_ms = epoch_ms(record.get("timestamp") or record["dateTime"], args.zone)
    except NoZone:
        problem = "dateTime has no zone; pass your data center's, such as --zone +08:00"
        raise BadInput(f"{history.location}: {problem}") from None
    content = record["content"] = built_in(type, record["content"]) if type.startswith("RC:") else record["content"]
    id = str(record.get("msgUID") or fingerprint([sender, at_ms, content]))
    target = str(record.get("originalMsgUID") or id)
    if type in (RECALL, EXTENSION):
        target = str(content.get("messageUId") or content.get("MessageUId") or content.get("mid") or target)
        fold({}, iter([(at_ms, record)]))  # An unreadable change must not take its message with it.
    elif type.startswith("RC:") and isinstance(user := content.get("user"), dict) and user.get("id") == sender:
        names[sender] = label(user.get("name"))
        history.line("user", user=name(sender), id=sender, display_name=names[sender], avatar_url=user.get("portrait"))
    chat = json.dumps([kind, *(sorted([sender, peer]) if kind == DIRECT else [peer])])
    is_change = target != id or type in (RECALL, EXTENSION)
    row = (chat, target, is_change, at_ms * is_change, id, at_ms, json.dumps(record), history.location)
    is_new = history.database.execute("INSERT OR IGNORE INTO log VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row).rowcount
    return None if is_new else "duplicates"


def fold(record: Json, changes: Iterator[tuple[int, Json]]) -> Json:
    """Applies the changes to `record`, and returns the message's fields that they determine."""
    fields, keys = dict[str, Any](), dict(nested(record.get("extraContent")))
    for at_ms, change in changes:
        content = change["content"]
        if change["classname"] == RECALL:
            fields["hole"] = "deleted" if str(content.get("isDelete")).lower() in ("true", "1") else "recalled"
        elif change["classname"] == EXTENSION:
            keys = {} if content.get("clear") else {**keys, **nested(content.get("put"))}
            keys = {key: value for key, value in keys.items() if key not in nested(content.get("del"))}
        else:
            record["content"], fields["edited_ms"] = content, at_ms
    # A value can be wrapped with the time of its change.
    values = {key: value["v"] if isinstance(value, dict) else value for key, value in keys.items()}
    return {**fields, "expansion": {key: str(value) for key, value in values.items()}}


def content_of(history: History, record: Json, names: dict[str, str], files: Source | None) -> Json:
    type, content = record["classname"], record["content"]
    if type in TEXTS:
        text, mention = str(content.get("content") or ""), nested(content.get("mentionedInfo"))
        users = [str(user) for user in mention.get("userIdList") or []]
        if forms := {f"@{names[user]}": f"@{name(user)}" for user in users if names.get(user)}:
            pattern = "|".join(re.escape(form) for form in sorted(forms, key=len, reverse=True))
            text = re.sub(rf"(?a)(?:{pattern})(?!\w)", lambda match: forms[match[0]], text)
        history.omitted["extra fields"] += bool(content.get("extra"))
        mentions = {"all": str(mention.get("type")) == "1", "users": [name(user) for user in users]}
        quote = content.get("referMsgUid") and {"id": content["referMsgUid"]}
        return {"text": text, "content_type": "text/plain", "mentions": mentions, "quote": quote}
    if type.startswith("RC:") and (url := content.get(URLS.get(type[3:]))):
        entry = unquote(url.split("?")[0].rsplit("/", 1)[-1])
        history.omitted["extra fields"] += bool(content.get("extra"))
        if file := history.file((files, entry) if files else None, content.get("name") or entry, url, url):
            return {"files": [file]}
        return {"text": url, "content_type": "text/plain"}
    text = content if isinstance(content, str) else json.dumps(content, ensure_ascii=False, separators=(",", ":"))
    return {"text": text, "content_type": label(type, NAME_BYTES)}


def chat_of(args: argparse.Namespace, history: History, key: str, record: Json, seen: set[str]) -> Json:
    kind, *ids = json.loads(key)
    if kind == DIRECT:
        return {"direct": [name(id) for id in ids]}
    channel = str(record.get("busChannel") or DEFAULT_CHANNEL) if kind == SUPER_GROUP else "chat"
    chat = {"group": add_group(args, history, f"{kind}/{ids[0]}", ids[0]), "channel": name(channel)}
    # The default channel is no exception: it also gets the lines that do not name their channel.
    private = kind == SUPER_GROUP and not any(fnmatchcase(f"{ids[0]}/{channel}", glob) for glob in args.public)
    if ascii(chat) not in seen:
        seen.add(ascii(chat))
        history.omitted["ids of groups, which collide (see names.json)"] += chat["group"] != ids[0]
        history.omitted["permissions of channels, which are private (see --public)"] += private
        history.line("channel", **chat, private=private)
    if args.admit_authors and record.get("source") != "Server":  # The server can send for a non-member.
        admit(history, chat, name(str(record["fromUserId"])), private)
    return chat


def convert(args: argparse.Namespace, history: History) -> None:
    query, files, first = history.database.execute, Source(args.files) if args.files else None, ""
    names: dict[str, str] = {}
    seen: set[str] = set()
    if args.zone and not ZONE.fullmatch(args.zone):
        raise BadInput("--zone takes an offset, such as --zone=+08:00 or --zone=-05:00")
    query("CREATE TABLE log (chat, target, is_change, rank, id, at, record, place, UNIQUE (chat, target, rank, id))")
    for line in logs(history, args.inputs):
        with history.attempt(line.rstrip("\n")):
            record = parsed(line)
            if (app := str(record.get("appId") or "")) and history.names.setdefault("app:id", app) != app:
                raise BadInput(f"{history.location}: the logs are of several apps; convert each with its own --out")
            if skip_reason := stage(args, history, record, names):
                history.omitted[skip_reason] += 1
            first = min(filter(None, (first, fingerprint(record))))
    if not first:
        raise BadInput(history.first_problem or f"{args.inputs[0]} has no messages")
    # Without an appId, the smallest hash of a line identifies the logs, in whichever order they come.
    history.identify("rongcloud", history.names.get("app:id") or first, args.source)
    orphans = query("SELECT sum(is_change) FROM log GROUP BY chat, target HAVING min(is_change)")
    if count := sum(count for (count,) in orphans):
        history.omitted["changes to messages outside these logs"] += count
        history.notes.append("To apply recalls and edits of older messages, convert their logs together with these.")
    # Ordering equal times by id makes the result independent of the order of the files.
    messages = query("SELECT chat, id, at, record, place FROM log WHERE NOT is_change ORDER BY at, id")
    for key, id, at_ms, text, history.location in messages:
        with history.attempt(text):
            changes = query(
                "SELECT at, record FROM log WHERE chat = ? AND target = ? AND rank ORDER BY rank", (key, id)
            )
            fields = fold(record := json.loads(text), ((at, json.loads(change)) for at, change in changes))
            targets = [name(str(user)) for user in nested(record.get("groupUserIds"))]
            if "hole" not in fields:
                fields.update(content_of(history, record, names, files), targets=targets)
            elif targets:  # Every member would see the hole.
                history.omitted["recalled targeted messages"] += 1
                continue
            if targets and "mentions" in fields:
                fields["mentions"]["all"] = False
            chat = chat_of(args, history, key, record, seen)
            history.message(chat, id, at_ms, sender=name(str(record["fromUserId"])), **fields)


if __name__ == "__main__":
    parser = transcript_arguments(__doc__, "GROUP/CHANNEL", has_lists=False)
    parser.add_argument("--zone", metavar="+HH:MM", help="the UTC offset of dateTime, for lines without a timestamp")
    run(parser, convert)
