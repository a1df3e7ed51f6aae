"""For exports that are bare transcripts, without members or permissions: access is denied unless a flag grants it."""

import argparse
import io
import json
from pathlib import Path
from typing import IO, Any

from errors import BadInput
from history import History, Json, arguments


def transcript_arguments(description: str | None, channel: str, **service: Any) -> argparse.ArgumentParser:
    add = (parser := arguments(description, **service)).add_argument
    add("--public", action="append", default=[], metavar=channel, help="open it to all members; '*' opens all")
    add("--admit-authors", action="store_true", help="admit users wherever they wrote, even if they have left since")
    add("--creator", metavar="USER", help="the owner of the groups; by default they have none")
    add("--files", type=Path, metavar="DIR", help="a directory of downloaded files")
    return parser


def add_group(args: argparse.Namespace, history: History, source_id: str, preferred: str, title: str = "") -> str:
    override = source_id != "0" and args.group  # Discord's guild 0 has the group DMs.
    group = history.name("group", source_id, override or preferred)
    if override and group != override:
        raise BadInput(f"{history.location}: --group names only one new group; convert without it, and edit names.json")
    history.line("group", group=group, creator=args.creator, title=title, join="closed")
    return group


def admit(history: History, chat: Json, user: str, private: bool) -> None:
    history.line("member", group=chat["group"], user=user)
    if private:
        history.line("access", **chat, users=[user])


def decoded(file: IO[bytes], errors: str = "strict") -> IO[str]:
    """UTF-8, or UTF-16 as PowerShell writes it."""
    encoding = json.detect_encoding(file.read(4))
    file.seek(0)
    return io.TextIOWrapper(file, encoding, errors)
