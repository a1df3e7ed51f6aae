"""An example webhook receiver (see events.md). Usage: events-receiver.py WEBHOOK.json PORT"""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        length = self.headers.get("content-length", "")
        if not length.isdecimal() or int(length) > 1 << 20:
            return self.send_error(413)
        secret = json.loads(Path(sys.argv[1]).read_bytes())["secret"]
        try:
            payload = Webhook(secret).verify(self.rfile.read(int(length)), dict(self.headers))
        except WebhookVerificationError:
            return self.send_error(401)
        for event in payload["events"]:  # Store them before responding, and ignore known ids.
            print(json.dumps(event), flush=True)
        self.send_response(204)
        self.end_headers()


with ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Receiver) as server:
    print(f"http://127.0.0.1:{server.server_port}/events", flush=True)
    server.serve_forever()
