#!/usr/bin/env bash
# nginx 1.22.1: `auth_request` asks three times for one request to a single-page application.
#
# One expects one subrequest for each request of a client. But nginx repeats it after each internal redirect, here those
# of `try_files` and `index`. That is harmless for a login check. A rate limiter counts the request three times.
# Seen on 2026-12-25: one request, status 200, and three subrequests.
# Needs Debian 12, which has this version.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
apt-get -qq download 'nginx=1.22.1*'
dpkg -x nginx*.deb root

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }
port=$(free_port)
limiter=$(free_port)
echo page >index.html
cat >nginx.conf <<END
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  server {
    listen 127.0.0.1:$limiter;
    access_log asked.log;
    return 200;
  }
  server {
    listen 127.0.0.1:$port;
    root .;
    auth_request /ask;
    location /app/ { try_files \$uri /; }
    location = /ask { internal; proxy_pass http://127.0.0.1:$limiter; }
  }
}
END
root/usr/sbin/nginx -p "$folder" -c nginx.conf -e error.log &
page=$(curl --silent --max-time 20 --retry 60 --retry-delay 1 --retry-connrefused "127.0.0.1:$port/app/orders")
seen="$page, $(wc -l <asked.log) subrequests"
if [[ $seen != "page, 3 subrequests" ]]; then
  echo "Changed: $seen"
  exit 1
fi
echo "Still so: $seen"
