"""Downloads from servers that each test starts on the loopback interface."""

import itertools
import re
import socket
import sqlite3
import threading
import time
from contextlib import closing
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import patch

from download import ATTEMPTS, FAILURES_MAX, WAIT_SECONDS_MAX, Downloader, Failed
from errors import BadInput
from history import History
from slack import HOSTS
from test_slack import DAY, NO_DAYS, SlackCase, post

Reply = tuple[int, dict[str, str], bytes]
FILE: Reply = (200, {}, b"data")
TRUNCATED: Reply = (200, {"Content-Length": "9"}, b"data")


class DownloadTest(SlackCase):
    def serve(self, *replies: Reply) -> tuple[str, list[str | None]]:
        """Returns the server's origin, and the credentials of its requests. The last reply repeats."""
        seen: list[str | None] = []

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, headers, body = replies[min(len(seen), len(replies) - 1)]
                seen.append(self.headers["Authorization"])
                self.send_response_only(status)
                for name, value in {"Content-Length": str(len(body)), **headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

        server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}", seen

    def test_a_download_is_opt_in_and_resumes_with_the_missing_files(self) -> None:
        service, seen = self.serve(FILE, (200, {}, b"<!DOCTYPE html>Sign in"), FILE)
        files = [{"id": id, "name": id, "url_private": f"{service}/{id}?t=xoxe-1"} for id in ("F7", "F8")]
        export, flags = {**NO_DAYS, DAY: [post(1, files=files)]}, ("--download", f"--download-host={service}")
        self.assertEqual((self.convert(export, flags[1]).returncode, seen), (0, []))
        self.assertEqual(self.convert(export, *flags).returncode, 1)
        [missing] = self.lines("missing-files.jsonl")
        self.assertEqual((missing["url"], "web page" in missing["reason"]), (f"{service}/F8", True))
        self.assertEqual(self.lines(type="message")[0]["text"], f"at 1\n📎 [F8]({service}/F8)")
        (self.out / "token").write_text("other\r\n", "utf-16")
        self.assertEqual(self.convert(export, *flags, f"--token-file={self.out}/token").returncode, 0)
        self.assertEqual(seen, ["Bearer secret", "Bearer secret", "Bearer other"])
        self.convert(export)
        contents = [(self.out / file["path"]).read_bytes() for file in self.lines(type="message")[0]["files"]]
        self.assertEqual((contents, (self.out / "missing-files.jsonl").exists()), ([b"data"] * 2, False))

    def test_the_token_and_the_requests_stay_with_the_service(self) -> None:
        (mirror, at_mirror), (stranger, at_stranger) = self.serve(FILE), self.serve(FILE)
        (local := self.out / "local").write_text("private")
        redirects: list[Reply] = [(302, {"Location": to}, b"") for to in ("/moved", mirror, stranger, local.as_uri())]
        service, seen = self.serve(*redirects)
        downloader = Downloader(f"{re.escape(service)}|{re.escape(mirror)}", "secret", 100)
        downloader.fetch(service, self.out / "file")
        self.assertEqual((seen, at_mirror), (["Bearer secret"] * 2, [None]))
        for url in (service, service, stranger, local.as_uri(), f"{service}@{stranger[7:]}/"):
            self.assertRaises(Failed, downloader.fetch, url, self.out / "file")
        self.assertEqual((len(seen), at_stranger), (4, []))

    def test_slacks_token_cannot_reach_its_web_api(self) -> None:
        names = ("files.slack.com", "files-origin.slack-gov.com", "slack.com", "acme.slack.com", "files.slack.com.test")
        self.assertEqual([name for name in names if re.fullmatch(HOSTS, f"https://{name}")], list(names[:2]))

    def test_retries_back_off_and_end(self) -> None:
        waits: list[float] = []
        large: Reply = (200, {}, bytes(101))
        service, seen = self.serve((429, {"Retry-After": "7"}, b""), TRUNCATED, (503, {}, b""), FILE, large, TRUNCATED)
        downloader = Downloader(re.escape(service), "", 100, waits.append)
        downloader.fetch(service, self.out / "file")
        self.assertEqual((waits, (self.out / "file").read_bytes()), ([7, 2, 4], b"data"))
        for reason in ("larger", *["no complete response"] * FAILURES_MAX, "keeps failing"):
            self.assertRaisesRegex(Failed, reason, downloader.fetch, service, self.out / "file")
        self.assertEqual(len(seen), 5 + FAILURES_MAX * ATTEMPTS)

    def test_files_that_always_fail_do_not_block_a_resumed_download(self) -> None:
        busy: Reply = (500, {}, b"")
        service, _ = self.serve(*[busy] * (2 * FAILURES_MAX * ATTEMPTS), FILE)
        for is_resumed in (False, True):
            with closing(sqlite3.connect("")) as database:
                history = History(self.out, database)
                history.downloader = Downloader(re.escape(service), "", 100, lambda _: None)
                files = [history.file(None, "a", service, str(key)) for key in range(FAILURES_MAX + 1)]
            self.assertEqual([bool(file) for file in files], [False] * FAILURES_MAX + [is_resumed])

    def test_a_transfer_is_bounded_in_size_and_time(self) -> None:
        service, seen = self.serve((200, {"Content-Length": "101"}, b"data"), FILE)
        downloader = Downloader(re.escape(service), "", 100, lambda _: None)
        self.assertRaisesRegex(Failed, "larger", downloader.fetch, service, self.out / "file")
        self.assertEqual(len(seen), 1)
        downloader.clock = itertools.count(step=3600).__next__
        self.assertRaisesRegex(Failed, "too slow", downloader.fetch, service, self.out / "file")

    def test_retry_after_may_be_a_date(self) -> None:
        waits: list[float] = []
        service, _ = self.serve((503, {"Retry-After": formatdate(time.time() + 86_400, usegmt=True)}, b""), FILE)
        Downloader(re.escape(service), "", 100, waits.append).fetch(service, self.out / "file")
        self.assertEqual(waits, [WAIT_SECONDS_MAX])

    def test_a_file_is_synced_and_a_failure_names_its_cause(self) -> None:
        service, seen = self.serve(FILE)
        downloader = Downloader(r"http://127\.0\.0\.1:\d+", "", 100, lambda _: None)
        with patch("os.fsync", side_effect=OSError(28, "No space left")):
            self.assertRaisesRegex(BadInput, "No space", downloader.fetch, service, self.out / "file")
        self.assertEqual(len(seen), 1)
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            url = f"http://127.0.0.1:{unused.getsockname()[1]}"
            self.assertRaisesRegex(Failed, "refused", downloader.fetch, url, self.out / "file")
