"""An example bot that streams its standard input into one message (see backend/server-api.md).

Usage: streaming-bot.py CLUSTER.json GROUP CHANNEL SENDER
"""

import json
import os
import random
import ssl
import sys
import time
import uuid
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

EDIT_INTERVAL_S = 0.5
BACKOFF_MAX_S = 15
ATTEMPTS_MAX = 10
TIMEOUT_S = 35  # The server's own limit is 30 s.
READ_BYTES = 1 << 16


class ServerApi:
    def __init__(self, cluster_file: Path) -> None:
        cluster = json.loads(cluster_file.read_bytes())
        self.url, self.key = cluster["server_api"], cluster["api_key"]
        self.tls = ssl.create_default_context(cafile=cluster_file.parent / cluster["ca_cert"])

    def call(self, method: str, path: str, body: dict[str, Any]) -> Any:
        """Retries under one idempotency key, so a late attempt cannot overwrite a newer edit."""
        headers = {"Authorization": f"Bearer {self.key}", "Idempotency-Key": str(uuid.uuid4())}
        request = Request(self.url + path, json.dumps(body).encode(), headers, method=method)
        problem, delay_s = "", 0.0
        for attempt in range(ATTEMPTS_MAX):
            time.sleep(delay_s)
            delay_s = min(EDIT_INTERVAL_S * 2**attempt, BACKOFF_MAX_S) * random.uniform(0.5, 1)
            try:
                with urlopen(request, timeout=TIMEOUT_S, context=self.tls) as response:
                    return json.load(response)
            except HTTPError as error:
                problem = f"{error.code} {error.read().decode(errors='replace')}"
                if error.code != 429 and error.code < 500:
                    break
                retry_after = error.headers.get("Retry-After", "")
                delay_s = max(delay_s, int(retry_after) if retry_after.isdecimal() else 0)
            except (OSError, HTTPException) as error:
                problem = str(error)
        sys.exit(f"{method} {path}: {problem}")


def main(cluster_file: str, group: str, channel: str, sender: str) -> None:
    api = ServerApi(Path(cluster_file))
    messages = f"/v1/groups/{quote(group, safe='')}/channels/{quote(channel, safe='')}/messages"
    place = api.call("POST", messages, {"sender": sender, "text": "…", "silent": True})["place"]
    answer = b""
    # A read returns all input since the last one, so a faster source makes larger edits, not more of them.
    while chunk := os.read(sys.stdin.fileno(), READ_BYTES):
        answer += chunk
        # The chunk may end within a character.
        api.call("PUT", f"{messages}/{place}", {"by": sender, "text": answer.decode(errors="ignore") + " …"})
        time.sleep(EDIT_INTERVAL_S)
    text = answer.decode(errors="replace").strip() or "(no answer)"
    api.call("PUT", f"{messages}/{place}", {"by": sender, "text": text, "notify": True})


if len(sys.argv) != 5:
    sys.exit(__doc__)
main(*sys.argv[1:])
