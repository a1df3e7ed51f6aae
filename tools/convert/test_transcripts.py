"""Runs the Discord and RongCloud converters as a user does."""

import gzip
import json
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).parent
DISCORD, RONGCLOUD = HERE / "fixtures/discord", HERE / "fixtures/rongcloud"


class Transcripts(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.dir)

    def convert(self, tool: str, *args: object, code: int = 0) -> str:
        command = [sys.executable, "-B", HERE / f"{tool}.py", *args, "--out", self.dir / "out"]
        done = subprocess.run([str(arg) for arg in command], capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stderr.count("\n")), (code, code // 2), done.stderr)
        return done.stderr or (self.dir / "out/history.jsonl").read_text("utf-8")

    def test_discord_yields_its_golden_file(self) -> None:
        found = self.convert("discord", DISCORD / "export", "--admit-authors", "--public=general", "--public=secret")
        self.assertEqual(found, (DISCORD / "golden.jsonl").read_text("utf-8"))

    def test_a_direct_chat_follows_edited_names(self) -> None:
        self.convert("discord", DISCORD / "export/direct.json")
        names = self.dir / "out/names.json"
        names.write_text(names.read_text().replace('"ann"', '"cat"'))
        self.assertIn('"direct": ["bob", "cat"]', self.convert("discord", DISCORD / "export/direct.json"))

    def test_discord_streams_admits_nobody_and_refuses_damage(self) -> None:
        export, path = json.loads((DISCORD / "export/private-thread.json").read_bytes()), self.dir / "long.json"
        export["messages"] = [{**export["messages"][0], "id": str(id)} for id in range(1000)]
        path.write_text(json.dumps(export, indent=2), "utf-16")
        types = [json.loads(line)["type"] for line in self.convert("discord", path).splitlines()]
        self.assertEqual(types, ["group", "channel", "user"] + ["message"] * 1000)
        path.write_text(json.dumps(export)[:-500])
        self.assertIn("truncated", self.convert("discord", path, code=2))
        export["messages"][0]["attachments"] = [{"url": "..\\key", "fileName": "key"}]
        path.write_text(json.dumps(export))
        self.assertIn("leaves its directory", self.convert("discord", path, code=2))

    def test_rongcloud_yields_its_golden_file_from_any_packing_and_needs_a_zone(self) -> None:
        log, packed = RONGCLOUD / "export/2023111506", self.dir / "log.gz"
        packed.write_bytes(gzip.compress(b"\r\n".join(reversed(log.read_bytes().splitlines()))))
        for path in (log.parent, packed, shutil.make_archive(str(self.dir / "log"), "zip", log.parent)):
            found = self.convert("rongcloud", path, "--zone=+08:00", "--admit-authors")
            self.assertEqual(found, (RONGCLOUD / "golden.jsonl").read_text("utf-8"))
        self.assertIn("line 1: dateTime has no zone", self.convert("rongcloud", log, code=2))
