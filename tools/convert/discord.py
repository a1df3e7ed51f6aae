"""Converts DiscordChatExporter's JSON files. They have no permissions, so channels are private and without members."""

import argparse
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, reduce
from pathlib import Path, PureWindowsPath
from typing import Any, NamedTuple

from errors import MALFORMED, BadInput, Unreadable
from history import History, Json, Source, run
from times import Span, epoch_ms
from transcript import add_group, admit, decoded, transcript_arguments

CHUNK_CHARS, VALUE_CHARS, SNOWFLAKE_EPOCH_MS = 1 << 16, 16 << 20, 1_420_070_400_000
# The exporter writes a number for a type that it has no name for. 20 and 23 are responses to commands.
USER_MESSAGE_TYPES, THREADS = (
    {"Default", "Reply", "0", "19", "20", "23"},
    {"GuildPublicThread", "GuildNewsThread", "10", "11"},
)
NEVER_PUBLIC = {"GuildPrivateThread", "DirectTextChat", "DirectGroupTextChat", "12", "1", "3"}
TOKEN, VERBATIM = re.compile(r"\S"), re.compile(r"(```.+?```|``.+?``|`[^`]+`|<?https?://[^\s>]+>?)", re.DOTALL)
MARKUP = [(r"<a?(:\w+:)\d+>", r"\1"), (r"(?<!\w)__(\S.*?)__(?!\w)", r"*\1*"), (r"(?<![^\n])#{1,3} (.+)", r"**\1**")]
HELD_BACK = "messages that are held back for the next export"
HOSTS = r"https://(cdn\.discordapp\.com|media\.discordapp\.net)"
source_of = cache(Source)


class Export(NamedTuple):
    """A file of the channel or thread `id`. It has the messages of `times`, unless it is filtered or partitioned."""

    path: Path
    id: str
    exported_ms: int
    times: Span


def latest_run(exports: list[Export]) -> list[Export]:
    """Of the files that share a log, the first parts from the exporter's last run. A repeated id starts a new run."""
    latest: dict[str, Export] = {}
    for export in sorted(exports, key=lambda export: export.exported_ms):
        if not re.search(r" \[part \d+\]$", export.path.stem):
            latest = {export.id: export} if export.id in latest else {**latest, export.id: export}
    return list(latest.values())


def values(path: Path) -> Iterator[tuple[str, Any]]:
    """A streaming parser: yields the fields of the top-level object, and the elements of `messages` one by one."""
    text, offset, decoder = "", 0, json.JSONDecoder()

    def refill() -> bool:
        nonlocal text, offset
        more = file.read(max(CHUNK_CHARS, len(text) - offset))
        text, offset = text[offset:] + more, 0
        return bool(more) and len(text) < VALUE_CHARS

    def take(delimiter: str, required: bool = False) -> bool:
        nonlocal offset
        while not (token := TOKEN.search(text, offset)) and refill():
            pass
        offset = token.start() if token else len(text)
        if not (is_present := text[offset : offset + 1] == delimiter) and required:
            raise Unreadable(
                f"not a complete JSON export: expected {delimiter or 'the end'!r} at {text[offset : offset + 30]!r}"
            )
        offset += is_present
        return is_present

    def value() -> Any:
        nonlocal offset
        while not take(""):
            try:
                result, end = decoder.raw_decode(text, offset)
                if end < len(text):  # Otherwise a number may continue.
                    offset = end
                    return result
            except json.JSONDecodeError:
                pass
            if not refill():
                break
        raise Unreadable(f"not a complete JSON export: invalid or truncated after {text[offset : offset + 60]!r}")

    with path.open("rb") as raw, decoded(raw) as file:
        more = take("{", True)
        while more:
            key, _ = value(), take(":", True)
            if key != "messages":
                yield key, value()
            elif take("[", True) and not take("]"):
                yield key, value()
                while take(",") or not take("]", True):
                    yield key, value()
            more = take(",") or not take("}", True)
        take("", True)


class Converter:
    def __init__(self, args: argparse.Namespace, history: History) -> None:
        self.args, self.history = args, history
        self.channels: dict[str, Json] = {}
        self.threads: dict[str, Json] = {}
        self.roles: set[str] = set()
        self.exports: list[Export] = []

    def convert(self) -> None:
        args, history = self.args, self.history
        if args.files and not args.files.is_dir():
            raise BadInput(f"--files: {args.files} is not a directory")
        skipped = {folder.resolve() for folder in (args.out, args.files) if folder}
        for input_path in args.inputs:
            for path in sorted(input_path.rglob("[!.]*.json")) if input_path.is_dir() else [input_path]:
                # An attachment can be a JSON file too.
                if path == input_path or not (path.parent.name.endswith("_Files") or path.parent.resolve() in skipped):
                    self.read_header(path)
        if not self.exports:
            raise BadInput(f"{args.inputs[0]} has no JSON file; export with --format Json")
        for name in args.public:
            if sum(channel["name"] == name for channel in self.channels.values()) > 1:
                raise BadInput(f"several channels are named {name!r}; give --public the id of one")
        is_later = bool(history.names)
        servers = sorted(str(channel["guild"]["id"]) for channel in self.channels.values())
        # The server 0 has the direct chats of every account.
        history.identify("discord", next((id for id in servers if id != "0"), min(self.channels)), args.source)
        chats = {id: self.add_chat(id, channel) for id, channel in self.channels.items()}
        logs: dict[str, list[Export]] = {}
        for export in self.exports:
            logs.setdefault(self.log_of(export.id), []).append(export)
        for id, exports in logs.items():
            self.add_log(id, chats[id], exports)
        for id, chat in chats.items():
            if args.all_channels and self.channels[id]["guild"]["id"] != "0" and "group" in chat:
                history.complete({"group": chat["group"]}, "channels")
        if held := history.omitted[HELD_BACK]:
            history.notes.append(
                f"Messages were written during the export, and {held} of them are held back for the next one. "
                "If this is the last export, convert it with --final, or they are lost."
            )
        if is_later and not args.covers:
            history.notes.append("Deleted messages are not detected. If the export has every message, see --covers.")

    def log_of(self, id: str) -> str:
        return str(self.threads[id]["categoryId"]) if id in self.threads else id

    def add_log(self, id: str, chat: Json, exports: list[Export]) -> None:
        """A channel and its threads share a log, which only grows, but their files end at different times."""
        history, latest = self.history, latest_run(exports)
        times = reduce(Span.within, (export.times for export in latest), Span())
        end = times.end if len(latest) > 1 and not self.args.final else Span().end
        started_ms = min((export.exported_ms for export in latest), default=0)
        for export in exports:
            history.generation = int(export.exported_ms >= started_ms)
            for message in self.messages(export.path):
                with history.attempt(message, chat):
                    if epoch_ms(message["timestamp"]) < end:
                        self.add_message(export.path, export.id, chat, message)
                    else:
                        history.omitted[HELD_BACK] += 1
        for export in {export.id: export for export in exports if export.id in self.threads}.values():
            history.location, history.generation = str(export.path), int(export.exported_ms >= started_ms)
            with history.attempt(None, chat):
                thread, at_ms = self.threads[export.id], (int(export.id) >> 22) + SNOWFLAKE_EPOCH_MS
                # A root from before the exported range belongs to an earlier import.
                if not thread.get("has_root") and export.times.start <= at_ms < end:
                    history.message(chat, export.id, at_ms, int(export.id), text=f"**{thread['name']}**")
        history.generation = 1
        # Only a forum has no file of its own. Any other channel's threads alone do not cover its log.
        if has_file := any(export.id == id for export in latest):
            history.names[f"exported:{id}"] = "yes"
        if self.args.covers and latest and (has_file or f"exported:{id}" not in history.names):
            history.cover(chat, times.within(self.args.covers))

    def read_header(self, path: Path) -> None:
        self.history.location, header = str(path), {}
        for key, value in values(path):
            header[key] = value
            if {"guild", "channel", "messages"} <= header.keys():
                break
        channel, dates = {**header["channel"], "guild": header["guild"]}, header.get("dateRange") or {}
        exported_ms = epoch_ms(header["exportedAt"]) if header.get("exportedAt") else Span().end
        if header.get("exportedAt"):
            self.history.exported_ms = max(self.history.exported_ms, exported_ms)
        before = epoch_ms(dates["before"]) if dates.get("before") else exported_ms
        times = Span(epoch_ms(dates["after"]) + 1 if dates.get("after") else 0, min(before, exported_ms))
        if str(channel["type"]) in THREADS:
            self.threads[channel["id"]] = channel
            # A forum has no file of its own.
            self.channels.setdefault(channel["categoryId"], {**channel, "name": channel["category"], "topic": None})
        else:
            self.channels[channel["id"]] = channel
        self.exports.append(Export(path, channel["id"], exported_ms, times))

    def messages(self, path: Path) -> Iterator[Json]:
        for number, message in enumerate((value for key, value in values(path) if key == "messages"), 1):
            self.history.location = f"{path}, message {number}"
            yield message

    def user(self, person: Json) -> str:
        # A webhook, such as a bridge, posts for many people under one id.
        is_webhook = person.get("isBot") and person.get("discriminator") == "0000"
        id = person["id"] + (f"/{person['name']}" if is_webhook else "")
        name, avatar_url = self.history.name("user", id, person["name"]), person.get("avatarUrl")
        self.history.line("user", user=name, id=id, display_name=person.get("nickname"), avatar_url=avatar_url)
        return name

    def add_chat(self, id: str, channel: Json) -> Json:
        history, guild, kind = self.history, channel["guild"], str(channel["type"])
        # Only its authors identify a direct chat. A later export may lack one, so names.json keeps the decision.
        if kind in ("DirectTextChat", "1") and f"direct:{id}" not in history.names:
            people = {}
            for message in (each for export in self.exports if export.id == id for each in self.messages(export.path)):
                with suppress(*MALFORMED):  # `add_log` sets it aside.
                    if not (author := message["author"]).get("isBot"):
                        people[author["id"]] = self.user(author)
            history.names[f"direct:{id}"] = " ".join(people) if len(people) == 2 else ""
        if pair := history.names.get(f"direct:{id}"):
            history.line("direct", users=(users := sorted(history.names[f"user:{user}"] for user in pair.split())))
            return {"direct": users}
        group = add_group(self.args, history, guild["id"], guild["name"], guild["name"])
        chat = {"group": group, "channel": history.name(f"channel of {guild['id']}", id, channel["name"])}
        channel["private"] = kind in NEVER_PUBLIC or not {"*", id, channel["name"]} & set(self.args.public)
        history.omitted["permissions of channels, which are private (see --public)"] += channel["private"]
        history.line("channel", **chat, title=channel["name"], topic=channel.get("topic"), private=channel["private"])
        return chat

    def add_message(self, path: Path, source: str, chat: Json, message: Json) -> None:
        history, id, kind, author = self.history, str(message["id"]), str(message["type"]), message["author"]
        if kind not in USER_MESSAGE_TYPES and not (kind == "ThreadCreated" and id in self.threads):
            history.omitted["system messages"] += 1
            return
        sender, at_ms = self.user(author), epoch_ms(message["timestamp"])
        self.roles.update(role["id"] for role in author.get("roles") or [])
        history.omitted["roles of authors"] = len(self.roles)
        is_deleted = re.fullmatch(r"Deleted User( \w+)?|deleted_user_\w+", author["name"])
        if self.args.admit_authors and "group" in chat and not is_deleted and not author.get("isBot"):
            admit(history, chat, sender, self.channels[self.log_of(source)]["private"])
        lines, files = self.content(path, message) if kind in USER_MESSAGE_TYPES else ([], [])
        if forwarded := message.get("forwardedMessage"):
            quoted, more = self.content(path, forwarded)
            lines, files = lines + [re.sub("(?m)^", "> ", line) for line in quoted], files + more
        if thread := self.threads.get(id):
            thread["has_root"] = True
            history.omitted["titles of threads"] += (has_text := id != source and bool(lines))
            lines = lines if has_text else [f"**{thread['name']}**", *lines]
        text, mentions = self.markdown("\n".join(lines), message.get("mentions") or [])
        fields: Json = {"sender": sender, "text": text, "mentions": mentions, "files": files}
        if kind in ("Reply", "19") and (quote := (message.get("reference") or {}).get("messageId")):
            fields["quote"] = {"id": quote}
        fields["thread"] = source in self.threads and id != source and source
        fields["edited_ms"] = message.get("timestampEdited") and epoch_ms(message["timestampEdited"])
        fields["pinned_ms"] = message.get("isPinned") is True and at_ms
        fields["reactions"] = [
            (
                f":{each['emoji']['name']}:" if each["emoji"].get("id") else each["emoji"]["name"],
                int(each["count"]),
                [self.user(person) for person in each.get("users") or []],
            )
            for each in message.get("reactions") or []
        ]
        history.message(chat, id, at_ms, int(id), **fields)

    def content(self, path: Path, message: Json) -> tuple[list[str], list[Json]]:
        lines, files, omitted = [message["content"]], [], self.history.omitted
        for embed in message.get("embeds") or []:
            is_preview = embed.get("url") and embed["url"] in (message["content"] or "")
            omitted["link previews" if is_preview else "layouts and pictures of embeds"] += 1
            if not is_preview:
                lines += [embed.get("title") and f"**{embed['title']}**", embed.get("url"), embed.get("description")]
                lines += [f"{field['name']}: {field['value']}" for field in embed.get("fields") or []]
        lines += (stickers := [f":{sticker['name']}:" for sticker in message.get("stickers") or []])
        omitted["pictures of stickers"] += len(stickers)
        for attachment in message.get("attachments") or []:
            url, name = attachment["url"], attachment["fileName"]
            is_link = url.startswith(("https://", "http://"))
            stored = None if is_link else self.media(path, url)
            # The query is a signature, which differs in every export.
            key, size = url.partition("?")[0], attachment.get("fileSizeBytes")
            file = self.history.file(stored, name, url if is_link else "", key, size=size)
            files += [file] if file else []
            lines += [] if file else [url if is_link else name]
        return [line for line in lines if line], files

    def media(self, path: Path, url: str) -> tuple[Source, str] | None:
        local = PureWindowsPath(url)  # It takes both separators.
        folder = path.parent.joinpath(*local.parent.parts)
        if local.anchor or not folder.resolve().is_relative_to(path.parent.resolve()):
            if not (folder := self.args.files):
                problem = f"the path {url!r} leaves its directory; name the media directory with --files"
                raise BadInput(f"{self.history.location}: {problem}")
        return (source_of(folder), local.name) if folder.is_dir() else None

    def markdown(self, text: str, people: list[Json]) -> tuple[str, Json]:
        """Mentions are `@nickname`, or `<@id>` in an export with `--markdown false`."""
        forms = {"@everyone": "@everyone", "@here": "@everyone"}
        for person in people:
            spellings = (f"<@{person['id']}>", f"<@!{person['id']}>", f"@{person.get('nickname') or person['name']}")
            forms.update(dict.fromkeys(spellings, f"@{self.user(person)}"))
        mention = "|".join(re.escape(form) for form in sorted(forms, key=len, reverse=True))
        text = re.sub(r"(?ms)^>>> (.*)", lambda match: re.sub("(?m)^", "> ", match[1]), text)
        parts, everyone = VERBATIM.split(text), False
        for index, part in enumerate(parts):
            if index % 2 == 0:
                part = re.sub(rf"(?a)(?<!\w)(?:{mention})(?!\w)", lambda match: forms[match[0]], part)
                part = re.sub(
                    r"<#(\d+)>",
                    lambda reference: "#" + self.channels.get(reference[1], {"name": reference[1]})["name"],
                    part,
                )
                everyone |= bool(re.search(r"(?<!\w)@everyone\b", part))
                self.history.omitted["spoilers, which become visible"] += part.count("||") // 2
                for pattern, replacement in MARKUP:
                    part = re.sub(pattern, replacement, part)
            elif fence := re.fullmatch(r"(?s)```(?:([\w+#-]*)\n)?(.*?)\n?```", part):
                # Unlike Discord's, a CommonMark fence needs a line of its own.
                before, after = ("\n" * (side not in "\n") for side in (parts[index - 1][-1:], parts[index + 1][:1]))
                part = f"{before}```{fence[1] or ''}\n{fence[2]}\n```{after}"
            parts[index] = part.strip("<>") if index % 2 else part
        return "".join(parts), {"all": everyone, "users": [self.user(person) for person in people]}


if __name__ == "__main__":
    parser = transcript_arguments(__doc__, "CHANNEL", hosts=HOSTS)
    parser.add_argument("--final", action="store_true", help="no export follows, so hold no message back")
    run(parser, lambda args, history: Converter(args, history).convert())
