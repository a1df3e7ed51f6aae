"""Runs the Discord and RongCloud converters as a user does."""

import gzip
import json
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from errors import Unreadable
from times import epoch_ms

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

    def test_the_time_of_the_export_comes_from_the_input_or_a_flag(self) -> None:
        export, path = json.loads((DISCORD / "export/direct.json").read_bytes()), self.dir / "direct.json"
        path.write_text(json.dumps({"exportedAt": "2025-06-15T15:06:40Z", **export}))
        for flags, due in (([], 1_750_000_000_000), (["--exported-at=2023-11-14T22:13:20Z"], 1_700_000_000_000)):
            self.assertEqual(json.loads(self.convert("discord", path, *flags).splitlines()[0])["exported_ms"], due)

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
        self.assertEqual(types, ["source", "group", "channel", "user"] + ["message"] * 1000)
        path.write_text(json.dumps(export)[:-500])
        self.assertIn("truncated", self.convert("discord", path, code=2))
        export["messages"][0]["attachments"] = [{"url": "..\\key", "fileName": "key"}]
        path.write_text(json.dumps(export))
        self.assertIn("leaves its directory", self.convert("discord", path, code=2))

    def export(self, run: str, id: str, minute: int, *minutes: int) -> Path:
        """A file of the channel 10 or of its thread 101, exported at `minute`, with a message at each of `minutes`."""
        channel = {"id": id, "name": "hall", "type": 0 if id == "10" else 11, "categoryId": "10", "category": "hall"}
        message = {"type": "Default", "content": "hi", "author": {"id": "1", "name": "ann"}}
        messages = [{**message, "id": str(100 + at), "timestamp": f"2024-05-06T10:{at:02}Z"} for at in minutes]
        header = {"guild": {"id": "9", "name": "town"}, "channel": channel, "exportedAt": f"2024-05-06T10:{minute}Z"}
        (self.dir / run).mkdir(exist_ok=True)
        (self.dir / run / f"{id}.json").write_text(json.dumps({**header, "messages": messages}))
        return self.dir / run

    def test_discord_holds_back_what_a_file_of_the_same_log_may_lack(self) -> None:
        def ids(*args: object, code: int = 0) -> list[Any]:
            lines = map(json.loads, self.convert("discord", *args, code=code).splitlines())
            return [line.get("until_ms") or int(line["id"]) for line in lines if line.keys() & {"at_ms", "list"}]

        bulk, _ = self.export("bulk", "10", 10, 1, 2), self.export("bulk", "101", 20, 5, 15)
        final, _ = self.export("final", "10", 40, 1, 12), self.export("final", "101", 50, 5, 15)
        self.assertEqual(ids(bulk), [101, 102, 105])
        self.assertEqual(ids(bulk, "--final"), [101, 102, 105, 115])
        self.assertEqual(ids(bulk, final), [101, 102, 105, 112, 115])
        self.assertEqual(ids(bulk, final, "--covers=all"), [101, 105, 112, 115, epoch_ms("2024-05-06T10:40Z")])
        self.assertEqual(ids(final / "101.json", "--covers=all"), [101, 105, 115])
        self.export("final", "10", 40, 1, 99)
        self.assertEqual(ids(final, "--covers=all", code=1), [101, 105, 115])

    def test_times_have_many_spellings(self) -> None:
        texts = ["2023-11-15 06:13:20+0800", "2023/11/15 6:13:20,0 GMT+8", "2023-11-14t22:13:20.0000001z"]
        for value in (*texts, "2023-11-14 16:43:20 -05:30", 1700000000, "1700000000000", 1700000000000.0):
            self.assertEqual(epoch_ms(value), 1700000000000, value)
        for text in ("2023-02-30 10:00Z", "2023-11-14 10:00 CST", "2023-11-14 10:00", "11/12/2023 10:00Z"):
            self.assertRaises(Unreadable, epoch_ms, text)

    def test_rongcloud_reads_prefixes_and_plain_texts_and_sets_other_lines_aside(self) -> None:
        def line(**fields: object) -> bytes:
            record = {"fromUserId": "a", "targetId": "b", "targetType": 1, "timestamp": "1700000000", "appId": "one"}
            return json.dumps({**record, "classname": "RC:TxtMsg", "content": "plain", **fields}).encode()

        bad = [b"{", b"[]", b"\xff" + line(), line(content="x" * (2 << 20)), line(targetType="x")]
        bad += [line(timestamp="soon"), line(classname="RC:MsgExMsg", content={"mid": "A", "put": [1]})]
        (log := self.dir / "log").write_bytes(b"\n".join([*bad, b"2016/05/06 10:00:01" + line(msgUID="A")]))
        self.assertIn('"text": "plain"', self.convert("rongcloud", log, code=1))
        places = [json.loads(text)["where"] for text in (self.dir / "out/unreadable.jsonl").read_bytes().splitlines()]
        self.assertEqual(places, [f"{log}, line {number + 1}" for number in range(len(bad))])
        log.write_bytes(line(appId="two"))
        self.assertIn("several apps", self.convert("rongcloud", log, code=2))

    def test_rongcloud_yields_its_golden_file_from_any_packing_and_needs_a_zone(self) -> None:
        log, packed = RONGCLOUD / "export/2023111506", self.dir / "log.gz"
        packed.write_bytes(gzip.compress(b"\r\n".join(reversed(log.read_bytes().splitlines()))))
        for path in (log.parent, packed, shutil.make_archive(str(self.dir / "log"), "zip", log.parent)):
            found = self.convert("rongcloud", path, "--zone=+08:00", "--admit-authors")
            self.assertEqual(found, (RONGCLOUD / "golden.jsonl").read_text("utf-8"))
        self.assertIn("line 1: dateTime has no zone", self.convert("rongcloud", log, code=2))
