#!/usr/bin/env bash
# Flask-Limiter 4.1.1: an ordinary 403 asks the client to wait for an hour.
#
# The limit is 1,000 requests an hour, with headers enabled. The first request lacks a permission. One expects
# Retry-After only in a denial of the limiter, but every response has it, with the time until the reset. A client that
# takes a 403 with Retry-After for a rate limit, as it must for GitHub, stops for the rest of the window.
# Remedy: ignore a Retry-After that only repeats the reset of a quota with units left.
# Seen on 2026-12-30, as the status, the remaining units and Retry-After in minutes: 403 999 60.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv env
env/bin/pip install --quiet --disable-pip-version-check flask-limiter==4.1.1
cat >app.py <<'END'
from flask import Flask
from flask_limiter import Limiter

app = Flask("app")
limiter = Limiter(lambda: "ada", app=app, default_limits=["1000/hour"], headers_enabled=True, storage_uri="memory://")
app.get("/")(lambda: ("Forbidden", 403))
response = app.test_client().get("/")
minutes = round(int(response.headers.get("Retry-After", 0)) / 60)
print(response.status_code, response.headers["X-RateLimit-Remaining"], minutes)
END
seen=$(env/bin/python app.py)
if [[ $seen != "403 999 60" ]]; then
  echo "Changed. The status, the remaining units and Retry-After in minutes: $seen"
  exit 1
fi
echo "Still so. The status, the remaining units and Retry-After in minutes: $seen"
