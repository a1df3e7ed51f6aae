"""The Slack converter as a command, and through it the guards and limits that all converters share."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
EXPORT, DAY, TS = HERE / "fixtures/slack/export", "general/2023-11-16.json", "1700100000.000000"


class SlackTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.out = Path(directory.name)

    def convert(self, changes: dict[str, Any] | None = None) -> subprocess.CompletedProcess[str]:
        """Converts the fixture, or an archive of it with changed files."""
        files = {file.relative_to(EXPORT).as_posix(): file.read_bytes() for file in EXPORT.rglob("*.*")}
        with zipfile.ZipFile(self.out / "export.zip", "w", zipfile.ZIP_DEFLATED) as archive:
            for name, data in {**files, **(changes or {})}.items():
                archive.writestr(f"Acme/{name}", data if isinstance(data, bytes) else json.dumps(data))
        source = self.out / "export.zip" if changes else EXPORT
        command = [sys.executable, str(HERE / "slack.py"), str(source), "--out", str(self.out), "--json"]
        return subprocess.run(command, capture_output=True, text=True)

    def test_the_fixture_yields_its_golden_file(self) -> None:
        self.assertEqual(json.loads(self.convert().stdout)["omitted"]["missing files"], 1)
        self.assertEqual((self.out / "history.jsonl").read_bytes(), (EXPORT.parent / "golden.jsonl").read_bytes())

    def test_a_renamed_channel_in_a_misencoded_directory_keeps_its_name(self) -> None:
        self.convert()
        day = {"日本".encode().decode("cp437") + "/2023-11-16.json": [{"ts": TS, "text": "hi"}]}
        self.convert({"channels.json": [{"id": "C1", "name": "日本"}], **day})
        self.assertIn(f'"channel": "general", "id": "{TS}"'.encode(), (self.out / "history.jsonl").read_bytes())

    def test_the_creator_outlasts_a_change_of_owner(self) -> None:
        self.convert()
        self.convert({"users.json": [{"id": "U1", "name": "ann"}, {"id": "U2", "is_primary_owner": True}]})
        self.assertIn(b'"creator": "ann"', (self.out / "history.jsonl").read_bytes())

    def test_people_of_other_workspaces_do_not_become_members(self) -> None:
        users = [{"id": "U1"}, {"id": "W1", "is_stranger": True}]
        self.convert({"users.json": users, "org_users.json": [{"id": "W2"}]})
        self.assertEqual((self.out / "history.jsonl").read_bytes().count(b'"type": "member"'), 1)

    def test_messages_stay_within_the_limits(self) -> None:
        large = {"ts": TS, "text": "".join(f"<@W{n}>" for n in range(101)) + "é" * 70_000, "files": [{"id": "F1"}] * 11}
        large["reactions"] = [{"name": f"custom{n}", "count": 1} for n in range(51)]
        pinned = [{"ts": f"1700100001.{n:06}", "text": "\ud800", "pinned_to": ["C1"]} for n in range(100)]
        counts = json.loads(self.convert({DAY: [large, *pinned]}).stdout)
        for kind in ("ends of long texts", *(f"{name} above the limit" for name in ("mentions", "reactions", "pins"))):
            self.assertEqual(counts["omitted"][kind], 1, kind)
        self.assertIn(f'"id": "{TS}+10"'.encode(), (self.out / "history.jsonl").read_bytes())

    def test_bad_input_gives_one_line_and_no_history(self) -> None:
        cases: list[tuple[str, Any, str]] = [
            ("../../outside", b"x", "leaves its directory"),
            ("bomb", bytes(40 << 20), "expands more than"),
            (DAY, b'[{"ts"', DAY),
            (DAY, [{"text": "hi"}], "message 1: the field 'ts' is missing"),
            (DAY, [{"ts": "9999999999", "text": "hi"}], "in the future"),
        ]
        for name, data, reason in cases:
            done = self.convert({name: data})
            self.assertEqual((done.returncode, done.stderr.count("\n")), (2, 1), done.stderr)
            self.assertIn(reason, done.stderr)
            self.assertFalse((self.out / "history.jsonl").exists())
