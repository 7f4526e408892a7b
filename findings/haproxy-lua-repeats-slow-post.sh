#!/usr/bin/env bash
# HAProxy 2.6.12: the HTTP client of Lua sends a POST four times if the server is slow.
#
# One expects that `core.httpclient():post{ timeout = 1000 }` sends one request, and gives up after a second. But the
# client retries three times after a timeout, although the server has received the request. `retries 0` in `defaults`
# does not apply to it. So a slow rate limiter counts one request four times, and the caller waits four seconds.
# Seen on 2026-12-25: one call, status 504, and the server received 4 POST requests.
# Needs Debian 12, which has this version.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
apt-get -qq download 'haproxy=2.6.12*' liblua5.3-0 libopentracing-c-wrapper0 libopentracing1
for package in *.deb; do dpkg -x "$package" root; done

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
port=$(free_port)
slow=$(free_port)
python3 -u - "$slow" >received 2>server.log <<'END' &
import http.server, sys, time
class Slow(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print("POST")
        time.sleep(3)
        self.send_response(204)
        self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Slow).serve_forever()
END
cat >ask.lua <<END
core.register_action("ask", { "http-req" }, function(txn)
  txn:done({ status = core.httpclient():post({ url = "http://127.0.0.1:$slow/", body = "1", timeout = 1000 }).status })
end)
END
cat >haproxy.cfg <<END
global
  lua-load ask.lua
defaults
  mode http
  retries 0
  timeout client 20s
frontend gateway
  bind 127.0.0.1:$port
  http-request return status 204 if { path /ready }
  http-request lua.ask
END
LD_LIBRARY_PATH=$(echo root/usr/lib/*-linux-*) root/usr/sbin/haproxy -f haproxy.cfg 2>haproxy.log &
curl --silent --retry 60 --retry-delay 1 --retry-connrefused "127.0.0.1:"{"$port","$slow"}/ready >ready

status=$(curl --silent --output answer --write-out '%{http_code}' --max-time 20 "127.0.0.1:$port")
seen="status $status, and the server received $(wc -l <received) POST requests"
if [[ $seen != "status 504, and the server received 4 POST requests" ]]; then
  echo "Changed. One call, $seen"
  exit 1
fi
echo "Still so. One call, $seen"
