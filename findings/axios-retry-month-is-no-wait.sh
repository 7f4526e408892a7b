#!/usr/bin/env bash
# axios-retry 4.5.0: a `Retry-After` of 30 days brings the client back at once.
#
# The client obeys the `Retry-After` of a 429. One expects that it waits 30 days for a monthly quota, or gives up. But it
# passes the wait to setTimeout, which runs a timer of 2^31 ms (24.8 days) or more after 1 ms.
# Seen on 2026-12-25, requests within 3 seconds: 1 for 20 days, 4 for 30 days.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund axios@1.23.0 axios-retry@4.5.0
cat >count.mjs <<'END'
import { once } from "node:events";
import { createServer } from "node:http";
import axios from "axios";
import axiosRetry from "axios-retry";

async function requestsWithin3Seconds(days) {
  let requests = 0;
  const server = createServer((request, response) => {
    requests += 1;
    response.writeHead(429, { "retry-after": days * 86400 }).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = axios.create({ proxy: false });
  axiosRetry(client, { retryDelay: axiosRetry.exponentialDelay });
  client.get(`http://127.0.0.1:${server.address().port}`).catch(() => {});
  await new Promise((resolve) => setTimeout(resolve, 3000));
  return requests;
}
console.log(`${await requestsWithin3Seconds(20)} ${await requestsWithin3Seconds(30)}`);
process.exit();
END
seen=$(node --no-warnings count.mjs)
if [[ $seen != "1 4" ]]; then
  echo "Changed. Requests within 3 seconds for 20 and 30 days: $seen"
  exit 1
fi
echo "Still so. Requests within 3 seconds for 20 and 30 days: $seen"
