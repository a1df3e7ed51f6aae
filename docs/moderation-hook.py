"""An example receiver for the pre-send hook (see moderation.md). Usage: moderation-hook.py HOOK.json PORT"""

import json
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from standardwebhooks import Webhook, WebhookVerificationError

LINK = re.compile(r"https?://\S+", re.IGNORECASE)
CARD = re.compile(r"\b\d{4}(?:[ -]?\d{4}){3}\b")


def review(data: dict[str, Any]) -> dict[str, str]:
    """Rejects links of members without a role, and hides card numbers."""
    text, push_text = data.get("text", ""), data["push_text"]
    texts = [text, push_text, *data["expansion"], *data["expansion"].values()]
    if "text" not in data and not data["content_type"].startswith("image/"):
        return {"action": "reject", "reason": "Send text or a picture."}
    if not data["roles"] and any(map(LINK.search, texts)):
        return {"action": "reject", "reason": "New members may not post links."}
    if any(map(CARD.search, data["expansion"].values())):
        return {"action": "reject", "reason": "Do not share card numbers."}
    if "text" in data and (CARD.search(text) or CARD.search(push_text)):
        return {"action": "rewrite", "text": CARD.sub("[card]", text), "push_text": CARD.sub("[card]", push_text)}
    return {"action": "allow"}


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        length = self.headers.get("content-length", "")
        if not length.isdecimal() or int(length) > 2 << 20:
            return self.send_error(413)
        secret = json.loads(Path(sys.argv[1]).read_bytes())["secret"]
        try:
            payload = Webhook(secret).verify(self.rfile.read(int(length)), dict(self.headers))
        except WebhookVerificationError:
            return self.send_error(401)
        verdict = json.dumps(review(payload["data"])).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(verdict)))
        self.end_headers()
        self.wfile.write(verdict)


class Server(ThreadingHTTPServer):
    request_queue_size = 512  # Calls are concurrent, and the default of 5 would drop connections.


with Server(("127.0.0.1", int(sys.argv[2])), Receiver) as server:
    print(f"http://127.0.0.1:{server.server_port}/review", flush=True)
    server.serve_forever()
