#!/usr/bin/env bash
# Mastodon.py 2.4.0: after a 429, an upload is sent again without its content.
#
# The client waits for the reset, and then repeats the call. It does not rewind the file, so the second request is a
# valid form with an empty file. If the server accepts that, the caller sees a success.
#
# Seen on 2027-01-03, bytes of the file in each request: [1000, 0]
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check Mastodon.py==2.4.0 requests==2.34.2

cat > upload.py << 'EOF'
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from mastodon import Mastodon

sizes = []


class DenyFirstUpload(BaseHTTPRequestHandler):
    def do_POST(self):
        sizes.append(self.rfile.read(int(self.headers["Content-Length"])).count(b"#"))
        is_denied = len(sizes) == 1
        body = b'{"error":"Throttled"}' if is_denied else b'{"id":"1","url":"/a"}'
        self.send_response(429 if is_denied else 200)
        self.send_header("Retry-After", "1")
        self.send_header("X-RateLimit-Limit", "10")
        self.send_header("X-RateLimit-Remaining", "0" if is_denied else "9")
        self.send_header("X-RateLimit-Reset", (datetime.now(UTC) + timedelta(seconds=1)).isoformat())
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


server = HTTPServer(("127.0.0.1", 0), DenyFirstUpload)
threading.Thread(target=server.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{server.server_port}"
path = Path("picture.png")
path.write_bytes(b"#" * 1000)

with path.open("rb") as file:
    mastodon = Mastodon(api_base_url=url, access_token="token", mastodon_version="4.4.0")
    mastodon.media_post(file, mime_type="image/png")
print(sizes)
EOF

seen=$(venv/bin/python upload.py)
echo "$seen"
if [ "$seen" != "[1000, 0]" ]; then
  echo "Changed."
  exit 1
fi
echo "Still so."
