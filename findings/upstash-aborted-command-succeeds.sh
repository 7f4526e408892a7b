#!/usr/bin/env bash
# @upstash/redis 1.41.1: a command that its signal aborts succeeds, with the result null.
#
# A limiter creates a client with `signal: AbortSignal.timeout(…)`, and denies if `incr` returns more than the limit. If
# the server is slow, one expects a TimeoutError, as from fetch. But the client makes up a response with status 200. So
# `incr` returns null, which is not above any limit, and nothing is logged. With auto-pipelining, the default, the
# made-up response causes a TypeError instead.
# Remedy: pass a function, `signal: () => AbortSignal.timeout(…)`.
# Seen on 2026-12-27, for a signal, a signal with auto-pipelining, and a function: null TypeError TimeoutError.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund @upstash/redis@1.41.1
cat >abort.mjs <<'END'
import { once } from "node:events";
import { createServer } from "node:http";
import { Redis } from "@upstash/redis";

const slow = createServer((request, response) => setTimeout(() => response.end('{"result":1}'), 5000));
await once(slow.listen(0, "127.0.0.1"), "listening");
const url = `http://127.0.0.1:${slow.address().port}`;
const incr = (signal, enableAutoPipelining) =>
  new Redis({ url, token: "any", signal, enableAutoPipelining }).incr("count").then(String, (error) => error.name);
const timeout = () => AbortSignal.timeout(200);
console.log(await incr(timeout(), false), await incr(timeout(), true), await incr(timeout, false));
process.exit();
END
seen=$(node abort.mjs)
if [[ $seen != "null TypeError TimeoutError" ]]; then
  echo "Changed. With a signal, with auto-pipelining too, and with a function: $seen"
  exit 1
fi
echo "Still so. With a signal, with auto-pipelining too, and with a function: $seen"
