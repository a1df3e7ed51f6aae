"""The Slack converter as a command, and through it the guards and limits that all converters share."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
EXPORT, DAY, TS = HERE / "fixtures/slack/export", "general/2023-11-16.json", "1700100000.000000"


USERS = json.loads((EXPORT / "users.json").read_bytes())
NO_DAYS: dict[str, Any] = {file.relative_to(EXPORT).as_posix(): None for file in EXPORT.glob("*/*.json")}


def post(second: int, **fields: Any) -> dict[str, Any]:
    return {"ts": f"{1700100000 + second}.000000", "user": "U1", "text": f"at {second}", **fields}


def rich(*elements: Any, kind: str = "section") -> dict[str, Any]:
    return {"type": f"rich_text_{kind}", "elements": [{"text": it} if isinstance(it, str) else it for it in elements]}


class SlackCase(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.out = Path(directory.name)

    def pack(self, changes: dict[str, Any], name: str = "export.zip") -> str:
        """An archive of the fixture with changed files. `None` removes one."""
        files = {file.relative_to(EXPORT).as_posix(): file.read_bytes() for file in EXPORT.rglob("*.*")}
        with zipfile.ZipFile(self.out / name, "w", zipfile.ZIP_DEFLATED) as archive:
            for entry, data in {**files, **changes}.items():
                if data is not None:
                    archive.writestr(f"Acme/{entry}", data if isinstance(data, bytes) else json.dumps(data))
        return str(self.out / name)

    def convert(self, changes: dict[str, Any] | None = None, *more: str) -> subprocess.CompletedProcess[str]:
        source = self.pack(changes) if changes else str(EXPORT)
        command = [sys.executable, "-B", str(HERE / "slack.py"), source, *more, "--out", str(self.out), "--json"]
        return subprocess.run(command, capture_output=True, text=True, env={**os.environ, "SLACK_TOKEN": "secret"})

    def lines(self, file: str = "history.jsonl", **wanted: str) -> list[dict[str, Any]]:
        lines = map(json.loads, (self.out / file).read_bytes().splitlines())
        return [line for line in lines if wanted.items() <= line.items()]

    def covered(self) -> list[tuple[int, ...]]:
        """The complete range of `general`, in the seconds of `post`."""
        lines = self.lines(list="messages", channel="general")
        return [
            tuple(line[key] // 1000 - 1700100000 for key in ("from_ms", "until_ms") if key in line) for line in lines
        ]


class SlackTest(SlackCase):
    def test_the_fixture_yields_its_golden_file(self) -> None:
        self.assertEqual(json.loads(self.convert().stdout)["omitted"]["missing files"], 1)
        self.assertEqual((self.out / "history.jsonl").read_bytes(), (EXPORT.parent / "golden.jsonl").read_bytes())

    def test_a_renamed_channel_in_a_misencoded_directory_keeps_its_name(self) -> None:
        self.convert()
        day = {"日本".encode().decode("cp437") + "/2023-11-16.json": [{"ts": TS, "text": "hi"}]}
        self.convert({"channels.json": [{"id": "C1", "name": "日本"}], **day})
        self.assertIn(f'"channel": "general", "id": "{TS}"'.encode(), (self.out / "history.jsonl").read_bytes())

    def test_the_creator_follows_a_change_of_owner(self) -> None:
        self.convert()
        self.convert({"users.json": [{"id": "U1", "name": "ann"}, {"id": "U2", "is_primary_owner": True}]})
        self.assertIn(b'"creator": "bob"', (self.out / "history.jsonl").read_bytes())

    def test_people_of_other_workspaces_do_not_become_members(self) -> None:
        users = [{"id": "U1"}, {"id": "W1", "is_stranger": True}]
        self.convert({"users.json": users, "org_users.json": [{"id": "W2"}]})
        self.assertEqual((self.out / "history.jsonl").read_bytes().count(b'"type": "member"'), 1)

    def test_messages_stay_within_the_limits(self) -> None:
        large = {"ts": TS, "text": "".join(f"<@W{n}>" for n in range(101)) + "é" * 70_000, "files": [{"id": "F1"}] * 11}
        ids = [f"W{n}" for n in range(30)]
        large["reactions"] = [{"name": f"custom{n}", "count": 30, "users": ids} for n in range(51)]
        pinned = [{"ts": f"1700100001.{n:06}", "text": "\ud800", "pinned_to": ["C1"]} for n in range(100)]
        counts = json.loads(self.convert({DAY: [large, *pinned]}).stdout)
        for kind in ("ends of long texts", *(f"{name} above the limit" for name in ("mentions", "reactions", "pins"))):
            self.assertEqual(counts["omitted"][kind], 1, kind)
        self.assertEqual(sum(len(each.get("users", [])) for each in self.lines(id=TS)[0]["reactions"]), 1000)
        self.assertIn(f'"id": "{TS}+10"'.encode(), (self.out / "history.jsonl").read_bytes())

    def test_bad_input_gives_one_line_and_no_history(self) -> None:
        cases: list[tuple[str, Any, str]] = [
            ("../../outside", b"x", "leaves its directory"),
            ("bomb", bytes(40 << 20), "expands more than"),
            ("users.json", b'[{"id"', "users.json: invalid JSON"),
            ("other/channels.json", [], "several workspaces"),
        ]
        for name, data, reason in cases:
            done = self.convert({name: data})
            self.assertEqual((done.returncode, done.stderr.count("\n")), (2, 1), done.stderr)
            self.assertIn(reason, done.stderr)
            self.assertFalse((self.out / "history.jsonl").exists())

    def test_unreadable_input_is_set_aside_and_its_list_is_not_complete(self) -> None:
        day = [{"text": "https://files.example/a?t=xoxe-1"}, post(10**9 * 8), 7, post(1)]
        changes = {DAY: day, "plans/2023-11-16.json": b"[{", "users.json": [*USERS, {}], "mpims.json": [{}]}
        self.assertEqual(self.convert(changes, "--all-channels").returncode, 1)
        reasons = ["'id' is missing"] * 2 + ["'ts' is missing", "in the future", "unexpected type", "invalid JSON"]
        self.assertEqual(len(found := self.lines("unreadable.jsonl")), len(reasons))
        for line, reason in zip(found, reasons, strict=True):
            self.assertIn(reason, line["reason"])
        self.assertEqual(found[2]["input"], {"text": "https://files.example/a"})
        self.assertEqual([line.get("direct") for line in self.lines(list="messages")], [["ann", "bob"]])
        self.assertEqual({line.get("channel") for line in self.lines(type="unreadable")}, {None, "general", "plans"})
        self.assertTrue(self.lines(text="at 1"))
        self.assertEqual((self.convert().returncode, (self.out / "unreadable.jsonl").exists()), (0, False))

    def test_blocks_cards_forwards_and_external_files_become_text(self) -> None:
        bold, mention = {"text": "a<b ", "style": {"bold": True}}, {"type": "user", "user_id": "U2"}
        text = {"type": "rich_text", "elements": [rich(bold, mention), rich(rich("x"), kind="list")]}
        section = {"type": "section", "text": {"type": "mrkdwn", "text": "The *disk* is full"}}
        table = {"type": "table", "rows": [[{"type": "raw_text", "text": "Day"}, rich("Tuesday")]]}
        forward = {"is_share": True, "author_name": "Bob", "text": "<!here> go", "from_url": "https://a.example/p1"}
        external = {"name": "[Q1]", "mode": "external", "external_url": "https://a.example/d?id=(7)"}
        cases: list[tuple[dict[str, Any], str]] = [
            ({"text": "", "blocks": [text]}, "**a<b** @bob\n- x"),
            ({"text": "same", "blocks": [text], "attachments": [{"blocks": [table]}]}, "same\nDay | Tuesday"),
            ({"text": "disk full", "bot_id": "B1", "blocks": [section]}, "The **disk** is full"),
            ({"text": "Hi. The *disk* is full", "blocks": [section]}, "Hi. The **disk** is full"),
            ({"text": "Alert", "bot_id": "B1", "blocks": [section]}, "Alert\nThe **disk** is full"),
            ({"text": "See", "attachments": [forward]}, "See\n> Bob\n> @everyone go\n> https://a.example/p1"),
            (
                {"text": "", "attachments": [{"title": "T", "title_link": "https://a.example"}]},
                "[T](https://a.example)",
            ),
            ({"text": "", "subtype": "huddle_thread"}, "Huddle"),
            ({"text": "", "files": [external]}, "📎 [(Q1)](https://a.example/d?id=%287%29)"),
        ]
        self.convert({**NO_DAYS, DAY: [post(second, **fields) for second, (fields, _) in enumerate(cases)]})
        messages = self.lines(type="message")
        self.assertEqual([line["text"] for line in messages], [text for _, text in cases])
        self.assertEqual([line["mentions"] for line in messages if "mentions" in line], [{"users": ["bob"]}])

    def test_each_workspace_of_a_grid_becomes_a_group(self) -> None:
        changes = {"users.json": None, "org_users.json": USERS, "teams/north/general/2023-11-16.json": [post(1)]}
        changes["teams/north/users.json"] = USERS[:1]
        changes["teams/north/channels.json"] = [{"id": "C7", "name": "general"}]
        self.convert(changes)
        self.assertEqual([line["user"] for line in self.lines(type="member", group="slack-north")], ["ann"])
        self.assertTrue(self.lines(group="slack-north", channel="general", text="at 1") and self.lines(text="Lunch?"))
        general = self.lines(type="channel", channel="general")
        self.assertEqual({line["group"]: "private" in line for line in general}, {"slack": True, "slack-north": False})

    def test_another_workspace_or_source_is_refused(self) -> None:
        other, unnamed = {"users.json": [{**USERS[0], "team_id": "T2"}]}, {"users.json": [{"id": "U9", "name": "ann"}]}
        self.assertIn("another workspace", self.convert(None, self.pack(other)).stderr)
        self.convert(None, "--source=mine")
        for changes in (other, unnamed):
            self.assertIn("another workspace", self.convert(changes).stderr)
        self.assertIn("belongs to the source mine", self.convert(None, "--source=yours").stderr)
        self.assertEqual((self.convert().returncode, self.lines()[0]["source"]), (0, "mine"))

    def test_only_a_proven_or_stated_range_is_complete(self) -> None:
        root = post(0, thread_ts=TS)
        self.convert({**NO_DAYS, DAY: [root, post(10), post(20, thread_ts=TS), post(30), post(40, thread_ts=TS)]})
        self.assertEqual(self.covered(), [(10, 30)])
        # This export may lack the replies only because their root is before its range.
        self.convert(later := {**NO_DAYS, DAY: [post(10), post(50)]})
        self.assertEqual(self.covered(), [(40, 50)])
        self.assertEqual(len(self.lines(list="messages")), 1)
        for stated, expected in (("all", [()]), ("none", []), ("2023-11-16 02:01Z..", [(60,)])):
            self.convert(later, f"--covers={stated}")
            self.assertEqual(self.covered(), expected)

    def test_a_later_export_removes_what_it_lacks(self) -> None:
        later = self.pack({**NO_DAYS, DAY: [post(1), post(3)], "groups.json": []}, "later.zip")
        earlier = {**NO_DAYS, DAY: [post(0), post(1), post(2)]}
        self.assertIn("an earlier one: plans.", self.convert(earlier, later).stdout)
        self.assertEqual([line["text"] for line in self.lines(type="message")], ["at 0", "at 1", "at 3"])
        self.assertFalse(self.lines(list="channels"))
        self.convert(earlier, later, "--all-channels")
        self.assertEqual((len(self.lines(list="channels")), self.lines(channel="plans")), (1, []))
