#!/usr/bin/env bash
# Pyzotero 1.16.0: `update_items` skips a batch that gets a 429, and returns True.
#
# It sends 50 items in each request. After a 429 it waits for Retry-After, as its other calls do, but then goes on with
# the next batch. The denied items are never saved, and no error says so.
#
# Seen on 2027-01-03, with the first request denied: returned=True saved=70 of 120
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check pyzotero==1.16.0

cat > update.py << 'EOF'
import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

from pyzotero import Zotero

batches = []


class DenyFirstBatch(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, [{"field": "title"}])  # the fields that an item may have

    def do_POST(self):
        batches.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.answer(429 if len(batches) == 1 else 200, {"successful": {}, "unchanged": {}, "failed": {}})

    def answer(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "1")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


server = HTTPServer(("127.0.0.1", 0), DenyFirstBatch)
threading.Thread(target=server.serve_forever, daemon=True).start()
zotero = Zotero("1", "user", "key")
zotero.endpoint = f"http://127.0.0.1:{server.server_port}"

items = [{"key": f"K{number:07}", "version": 1, "itemType": "book", "title": "A title"} for number in range(120)]
returned = zotero.update_items(items)
saved = {item["key"] for batch in batches[1:] for item in batch}
print(f"returned={returned} saved={len(saved)} of {len(items)}")
EOF

seen=$(venv/bin/python update.py)
echo "$seen"
if [ "$seen" != "returned=True saved=70 of 120" ]; then
  echo "Changed."
  exit 1
fi
echo "Still so."
