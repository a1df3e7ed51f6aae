"""Converts exports of Slack or slackdump, zipped or unpacked, for `throng ctl history import`."""

import argparse
import json
import re
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.parse import quote

from errors import BadInput, Unreadable
from history import History, Json, Source, arguments, emoji, fingerprint, label, repaired, run, save, without_tokens
from slack_blocks import body, card, link
from times import Span

LISTS = ("channels", "groups", "mpims", "dms")
NOT_MEMBERS = ("deleted", "is_bot", "is_restricted", "is_ultra_restricted", "is_stranger")
# The other subtypes are notices, such as `channel_join`.
CONTENT = re.compile(
    r"|tombstone|(bot|me)_message|(thread|reply)_broadcast|file_\w+|document_\w+|slackbot_response|huddle_thread"
)
# Only the file servers: at slack.com, an address in an export could call any method of the Web API with the token.
HOSTS = r"https://files(-[a-z0-9]+)?\.slack(-gov)?\.com"
# Code and references, inside which nothing is formatted.
REFERENCE = re.compile(r"<((?:[@#][A-Z]|![a-z]|[a-zA-Z][\w+.-]*:)[^<>\n]*)>")
LITERAL = re.compile(rf"```(.+?)```|`([^`\n]+)`|{REFERENCE.pattern}", re.DOTALL)
SHORT_CODE = re.compile(r"(?<![A-Za-z\d]):([a-z\d_+-]+):(?::skin-tone-([2-6]):)?")
FILE_ID = re.compile(r"(?:^|/)(F[A-Z\d]+)(?:/|-)[^/]+$")


def milliseconds(seconds: Any) -> int:
    if not re.fullmatch(r"\d{1,10}(\.\d+)?", str(seconds)):
        raise Unreadable(f"{seconds!r} is not a timestamp of Slack")
    return int(Decimal(seconds) * 1000)


def with_emoji(match: re.Match[str]) -> str:
    character = emoji(match[1])
    if character[0] == ":" or not match[2]:
        return match[0] if character[0] == ":" else character
    return character[0] + chr(0x1F3F9 + int(match[2])) + character[1:].removeprefix("\ufe0f")


# A conversation's workspace and id. The workspace is a folder below an Enterprise Grid's teams/, or else empty.
Key = tuple[str, str]


@dataclass
class Export:
    source: Source
    # The daily files of each conversation that the export lists.
    days: dict[Key, list[str]] = field(default_factory=dict)


def channel_kind(team: str) -> str:
    """Each workspace has its own channel names."""
    return f"channel of {team}" if team else "channel"


def workspaces(source: Source) -> dict[str, str]:
    """The directory of each workspace. An Enterprise Grid has its direct chats and shared channels at the top."""
    lists = (re.fullmatch(rf"(.*/|)({'|'.join(LISTS)})\.json", name) for name in source.entries)
    roots = sorted({match[1] for match in lists if match and "__uploads/" not in match[1]})
    if len(roots) == 1:
        return {"": roots[0]}
    teams = {root: match for root in roots if (match := re.fullmatch(r"(.*/|)teams/([^/]+)/", root))}
    tops = {teams[root][1] if root in teams else root for root in roots}
    if len(tops) != 1:
        problem = "has several workspaces; convert each with its own --out and --group"
        raise BadInput(f"{source.path} {problem if tops else 'is not a Slack export: it has no channels.json'}")
    return {"": tops.pop(), **{match[2].replace(":", "_"): root for root, match in teams.items()}}


class Slack:
    def __init__(self, args: argparse.Namespace, history: History) -> None:
        self.args, self.history, self.is_grid = args, history, False
        self.users: dict[str, Json] = {}
        self.rosters: dict[str, dict[str, Json]] = {"": self.users}
        self.conversations: dict[Key, Json] = {}
        self.chats: dict[Key, Json] = {}
        self.channel_names: dict[str, str] = {}
        self.files: dict[str, tuple[Source, str]] = {}
        self.tombstones: set[tuple[str, str]] = set()
        # For each conversation that has had messages, the time of the last reply that each thread has had.
        history.location = str(path := history.out / "threads.json")
        self.threads: dict[str, dict[str, int]] = dict(json.loads(path.read_bytes())) if path.exists() else {}

    def array(self, source: Source, name: str) -> list[Any]:
        self.history.location = f"{source.path}: {name}"
        if not isinstance(items := source.json(name) if name in source.entries else [], list):
            raise Unreadable("expected a JSON array")
        return items

    def by_id(self, source: Source, name: str, part_of: str) -> dict[str, Json]:
        items = {}
        for item in self.array(source, name):
            with self.history.attempt(item, part_of):
                if not isinstance(item["id"], str) or not isinstance(item.get("name") or "", str):
                    raise Unreadable("the id or the name is not a string")
                items[item["id"]] = item
        return items

    def read_users(self, source: Source, roots: dict[str, str]) -> dict[str, Json]:
        top, users = roots[""], {}
        for team in filter(None, roots):
            self.rosters[team] = self.by_id(source, f"{roots[team]}users.json", "users")
            users.update(self.rosters[team])
        # Beside the users.json of a single workspace, org_users.json has the people of the other workspaces.
        are_strangers = len(roots) == 1 and f"{top}users.json" in source.entries
        for id, user in self.by_id(source, f"{top}org_users.json", "users").items():
            users[id] = {**user, "is_stranger": True} if are_strangers else user
        return {**users, **self.by_id(source, f"{top}users.json", "users")}

    def identify(self, export: Export, users: dict[str, Json], is_grid: bool) -> None:
        """Refuses a second workspace: the members of both would read each other's channels."""
        names = self.history.names
        people = {id: user for id, user in users.items() if id != "USLACKBOT" and not user.get("is_stranger")}
        owners = [user for user in people.values() if user.get("is_primary_owner")]
        ids = Counter(
            (user.get("enterprise_user") or {}).get("enterprise_id") if is_grid else user.get("team_id")
            for user in owners or people.values()
        )
        id = next((str(id) for id, _ in ids.most_common() if id), "")
        earlier = {key[5:] for key in names if key.startswith("user:")} | self.users.keys()
        if id and names.get("workspace:id"):
            is_same = id == names["workspace:id"]
        else:
            is_same = not earlier or not people or bool(earlier & people.keys())
        if not is_same:
            raise BadInput(
                f"{export.source.path} is of another workspace than the earlier exports for {self.history.out}; "
                "convert it with its own --out and --group"
            )
        names["workspace:id"] = id or names.get("workspace:id", "")
        content = [self.args.group, sorted((id, user.get("name")) for id, user in people.items()), sorted(export.days)]
        self.history.identify("slack", id or fingerprint(content), self.args.source)

    def read_lists(self, source: Source) -> Export:
        roots, folders, export = workspaces(source), {}, Export(source)
        users = self.read_users(source, roots)
        for team, root in roots.items():
            for kind in LISTS:
                for id, item in self.by_id(source, f"{root}{kind}.json", "channels").items():
                    self.conversations[team, id], export.days[team, id] = {**item, "kind": kind}, []
                    folders[root + id] = folders[root + repaired(item.get("name") or id)] = (team, id)
            for kind in ("canvases", "lists", "huddle_transcripts"):
                with suppress(ValueError):
                    self.history.omitted[kind.replace("_", " ")] += len(self.array(source, f"{root}{kind}.json"))
        self.history.location = f"{source.path}: users.json"
        self.identify(export, users, len(roots) > 1)
        self.users.update(users)
        self.is_grid |= len(roots) > 1
        if source.path.resolve().parent.name == "teams":
            self.history.notes.append(
                f"If {source.path} is part of an Enterprise Grid export, convert the directory above teams/ instead: "
                "it has the direct chats and the shared channels."
            )
        for name in sorted(source.entries):
            if day := re.fullmatch(r"(.*)/\d{4}-\d\d-\d\d\.json", name):
                self.history.omitted["daily files of unlisted conversations"] += day[1] not in folders
                if day[1] in folders:
                    export.days[folders[day[1]]].append(name)
        return export

    def user(self, id: str, profile: Json | None = None) -> str:
        """Bots and users of other workspaces are missing from users.json, and have a profile in their messages."""
        known = self.users.get(id, {})
        profile = known.get("profile") or profile or {}
        name = self.history.name("user", id, known.get("name") or profile.get("name"))
        if profile or known:
            display_name = profile.get("display_name") or profile.get("real_name") or profile.get("name")
            self.history.line("user", user=name, id=id, display_name=display_name, avatar_url=profile.get("image_192"))
        return name

    def write_group(self, team: str) -> tuple[str, dict[str, str]]:
        """Returns the group's name, and the names of its members by id."""
        history, roster, members = self.history, self.rosters[team], {}
        group = self.args.group or "slack"
        group = history.name("group", team, f"{group}-{team}") if team else group
        owners = (id for id, user in roster.items() if user.get("is_primary_owner"))
        owner = next(owners, "")
        for id, user in sorted(roster.items()):
            with history.attempt(user, "users"):
                name = self.user(id)
                # A member reads every public channel, which a guest could not.
                if any(user.get(key) for key in NOT_MEMBERS) or self.users[id].get("deleted"):
                    history.omitted["memberships of bots, guests, outsiders and deactivated users"] += 1
                elif id != "USLACKBOT":
                    history.omitted["administrator roles"] += bool(id != owner and user.get("is_admin"))
                    history.line("member", group=group, user=name)
                    members[id] = name
        if not members and not team:
            raise BadInput("the export has no users.json with an active member")
        history.line("group", group=group, creator=members.get(owner), join="closed")
        if roster:
            history.complete({"group": group}, "members")
        return group, members

    def write_chat(self, team: str, item: Json, group: str, members: dict[str, str]) -> Json:
        history, ids = self.history, list(dict.fromkeys(item.get("members") or []))
        is_direct = item["kind"] in ("dms", "mpims")
        names = [self.user(id) for id in ids if is_direct]
        item["pins"] = {pin.get("id"): pin.get("created") for pin in item.get("pins") or []}
        if item["kind"] == "dms" and len(ids) == 2:
            return {"direct": sorted(names)}
        name = history.name(channel_kind(team), item["id"], item.get("name"))
        chat, self.channel_names[item["id"]] = {"group": group, "channel": name}, name
        # A Grid's shared channel is open to some of its workspaces only, and the export does not say to which.
        private = bool(item["kind"] != "channels" or item.get("is_private") or (self.is_grid and not team))
        topic = (item.get("topic") or {}).get("value") or (item.get("purpose") or {}).get("value") or ""
        heading = {"title": ", ".join(names)} if is_direct else {"topic": self.markdown(topic, {})}
        history.line("channel", **chat, **heading, private=private, archived=bool(item.get("is_archived")))
        history.line("access", **chat, users=[members[id] for id in ids if private and id in members])
        if private and isinstance(item.get("members"), list):
            history.complete(chat, "access")
        return chat

    def write_lists(self, last: Export) -> None:
        self.history.location = "the lists of users and conversations"
        groups = {team: self.write_group(team) for team in sorted(self.rosters)}
        for (team, id), item in sorted(self.conversations.items()):
            if (team, id) in last.days or not self.args.all_channels or item["kind"] == "dms":
                with self.history.attempt(item, "channels"):
                    self.chats[team, id] = self.write_chat(team, item, *groups[team])
            if (team, id) not in last.days and (key := f"{channel_kind(team)}:{id}") in self.history.names:
                self.history.absent_channels.add(key)
        if self.args.all_channels and ascii("channels") not in self.history.damaged:
            for group, _ in groups.values():
                self.history.complete({"group": group}, "channels")

    def reference(self, text: str, mentions: Json, is_code: bool = False) -> str:
        target, _, caption = text.partition("|")
        if target.startswith("@"):
            name = self.user(target[1:], {"name": caption} if caption else None)
            mentions.setdefault("users", []).append(name)
            return f"@{name}"
        if target in ("!channel", "!everyone", "!here"):
            mentions["all"] = True
            return "@everyone"
        if target.startswith("#"):
            name = self.channel_names.get(target[1:]) or self.history.names.get(f"channel:{target[1:]}", "")
            return "#" + (name or caption or target[1:])
        self.history.omitted["mentions of user groups"] += target.startswith("!subteam")
        if target.startswith("!") or is_code or not caption or caption == target:
            return caption or target
        url = target.replace("(", "%28").replace(")", "%29").replace(" ", "%20")
        return f"[{caption}]({url})" if re.match("https?:|mailto:", url) else caption

    def markdown(self, text: str, mentions: Json) -> str:
        literals = []

        def stash_literal(match: re.Match[str]) -> str:
            code = REFERENCE.sub(lambda found: self.reference(found[1], {}, True), match[1] or match[2] or "")
            # Markdown's fences need lines of their own.
            before, after = match.string[match.start() - 1 : match.start()], match.string[match.end() :][:1]
            fence = "\n" * (before not in "\n") + "```\n" + code.strip("\n") + "\n```" + "\n" * (after not in "\n")
            literals.append(self.reference(match[3], mentions) if match[3] else fence if match[1] else f"`{code}`")
            return "\0"

        text = SHORT_CODE.sub(with_emoji, LITERAL.sub(stash_literal, text.replace("\0", "")))
        text = re.sub(r"(?<![A-Za-z\d*~])([*~])(?![\s*~])((?:(?!\1).)*)(?<!\s)\1(?![A-Za-z\d])", r"\1\1\2\1\1", text)
        text = "".join(part + literal for part, literal in zip(text.split("\0"), [*literals, ""], strict=True))
        return text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")

    def attach(self, file: Json, files: list[Json]) -> str:
        """Adds the file to `files`, or else returns a line with its name and address."""
        name, url = file.get("name") or file.get("title") or "file", file.get("url_private") or ""
        if file.get("is_external") or file.get("mode") == "external":
            url = file.get("external_url") or url
        elif file.get("mode") != "tombstone":
            source = file.get("url_private_download") or url
            facts = {"width": file.get("original_w"), "height": file.get("original_h"), "size": file.get("size")}
            stored, key = self.files.get(file.get("id", "")), file.get("id") or source
            if copy := self.history.file(stored, name, source, key, media_type=file.get("mimetype"), **facts):
                files.append(copy)
                return ""
            url = (url or source or file.get("permalink") or "").partition("?")[0]
        if not re.match("https?://", url):
            return f"📎 {name}"
        # The web app's Markdown has no escapes, and these characters would end the link.
        caption = label(name).translate(str.maketrans("[]`", "()'"))
        return f"📎 [{caption}]({quote(url, safe='%/:?#@!$&*+,;=~')})"

    def content(self, item: Json) -> Json:
        files: list[Json] = []
        mentions: Json = {}
        texts = [self.markdown(body(item, is_app=bool(item.get("bot_id"))), mentions)]
        for part in item.get("attachments") or []:
            url = part.get("from_url") or part.get("original_url") or part.get("app_unfurl_url")
            is_linked = bool(url) and url.partition("?")[0] in texts[0]
            if part.get("is_share") or (part.get("is_msg_unfurl") and not is_linked):
                # The mentions of a forwarded message are not those of its sender.
                quoted = [
                    self.markdown(card(part), {}),
                    *(self.attach(file, files) for file in part.get("files") or []),
                ]
                quoted.append("" if is_linked else self.markdown(link(url), {}))
                texts.append(re.sub("(?m)^(?=.|\n)", "> ", "\n".join(filter(None, quoted))))
            elif url:
                self.history.omitted["link previews"] += 1
                texts.append("" if texts[0] else url)
            else:
                texts.append(self.markdown(card(part), mentions))
        for file in item.get("files") or ([item["file"]] if item.get("upload") and item.get("file") else []):
            texts.append(self.attach(file, files))
        text = without_tokens("\n".join(filter(None, texts)))
        # A huddle or a call has no text, but can be the root of a thread.
        if not text and not files and (item.get("subtype") == "huddle_thread" or item.get("blocks")):
            text = "Huddle" if item.get("subtype") == "huddle_thread" else f"({item['blocks'][0]['type']})"
        return {"text": text, "mentions": mentions, "files": files}

    def write_message(self, chat: Json, item: Json, pins: Json) -> None:
        subtype = item.get("subtype") or ""
        if not CONTENT.fullmatch(subtype):
            self.history.omitted[f"notices ({subtype})"] += 1
            return
        ts, root, at_ms = str(item["ts"]), str(item.get("thread_ts") or item["ts"]), milliseconds(item["ts"])
        milliseconds(root)  # threads.json must hold only valid ones.
        author = item.get("user") or (item.get("comment") or {}).get("user") or item.get("bot_id")
        author = (item.get("room") or {}).get("created_by") or author
        profile = item.get("user_profile") or item.get("bot_profile") or {"name": item.get("username")}
        # Skin tones count as one reaction, as Slack shows them.
        reactions = [
            (emoji(each["name"].split(":")[0]), int(each["count"]), [self.user(id) for id in each.get("users") or []])
            for each in item.get("reactions") or []
        ]
        if subtype == "tombstone":
            self.tombstones.add((str(chat), ts))
        self.history.message(
            chat,
            ts,
            at_ms,
            rank=int(Decimal(ts) * 10**6),
            sender=author and subtype != "tombstone" and self.user(author, profile if profile.get("name") else None),
            **self.content(item),
            thread=root != ts and root,
            # A deleted root does not lead to its thread.
            also_in_channel=root != ts and (subtype.endswith("_broadcast") or (str(chat), root) in self.tombstones),
            edited_ms=item.get("edited") and milliseconds(item["edited"]["ts"]),
            pinned_ms=milliseconds(pins.get(ts) or ts) if ts in pins or item.get("pinned_to") else None,
            reactions=reactions,
            hole=subtype == "tombstone" and "deleted",
        )

    def write_days(self, source: Source, key: Key, names: list[str], roots: set[str]) -> list[int]:
        """Adds the threads to `roots`. Returns the first and the last time that must be in the export's date range."""
        chat, pins, times = self.chats[key], self.conversations[key]["pins"], list[int]()
        for name in names:
            items = []
            with self.history.attempt(None, chat):
                items = self.array(source, name)
            for number, item in enumerate(items, 1):
                self.history.location = f"{source.path}: {name}, message {number}"
                with self.history.attempt(item, chat):
                    self.write_message(chat, item, pins)
                    threads, subtype = self.threads.setdefault(key[1], {}), item.get("subtype") or ""
                    if not CONTENT.fullmatch(subtype) and not subtype.endswith(("_join", "_leave")):
                        continue
                    at_ms = milliseconds(item["ts"])
                    if (root := str(item.get("thread_ts") or item["ts"])) != str(item["ts"]):
                        threads[root] = max(threads.get(root, 0), at_ms)
                        roots.add(root)
                    # A reply, a root or an edited message can be exported from outside the range.
                    if not item.get("thread_ts") and not item.get("edited") and subtype != "tombstone":
                        times = [min([*times, at_ms]), max([*times, at_ms])]
        return times

    def write_export(self, export: Export, stated: Span | None) -> Span:
        """An export does not state its date range, but its messages prove a part of it for all its conversations."""
        roots: dict[Key, set[str]] = {key: set() for key in export.days if key in self.chats}
        times = [at for key in roots for at in self.write_days(export.source, key, export.days[key], roots[key])]
        covered = stated or (Span(min(times), max(times) + 1) if times else Span(0, 0))
        for key in roots:
            chat, threads = self.chats[key], self.threads.get(key[1])
            if threads is None:
                continue
            if "direct" in chat:  # The import's --finish reopens only the chats that the file names.
                self.history.line("direct", users=chat["direct"])
            # A conversation without daily files may have been left out of the export.
            if export.days[key] or (stated and self.args.all_channels):
                # slackdump finds replies through their roots, so it omits those to a root before its range.
                unseen = (root for root in threads.keys() - roots[key] if milliseconds(root) < covered.start)
                self.history.cover(chat, covered.within(Span(max((threads[root] + 1 for root in unseen), default=0))))
        return covered


def convert(args: argparse.Namespace, history: History) -> None:
    slack, exports, is_later = Slack(args, history), [], bool(history.names)
    for path in args.inputs + args.files:
        history.location = str(path)
        source = Source(path)
        slack.files.update({match[1]: (source, name) for name in source.entries if (match := FILE_ID.search(name))})
        exports += [slack.read_lists(source)] if path in args.inputs else []
    slack.write_lists(exports[-1])
    for history.generation, export in enumerate(exports):
        covered = slack.write_export(
            export, args.covers if export is exports[-1] or args.covers == Span(0, 0) else None
        )
    if is_later and not args.covers:
        start, end = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(ms // 1000)) for ms in covered)
        scope = f"only from {start} to {end}" if covered.end else "nowhere"
        history.notes.append(f"Deleted messages are detected {scope}. State the export's range with --covers.")
    save(history.out / "threads.json", json.dumps(slack.threads))


if __name__ == "__main__":
    add = (parser := arguments(__doc__, HOSTS)).add_argument
    add("--files", action="append", default=[], type=Path, metavar="DIR", help="has ID/NAME or ID-NAME")
    add("--token-file", type=Path, metavar="FILE", help="the token for --download; by default, SLACK_TOKEN has it")
    parser.set_defaults(token_variable="SLACK_TOKEN")
    run(parser, convert)
