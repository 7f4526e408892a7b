#!/usr/bin/env bash
# @fastify/rate-limit 11.3.0: routes with the same `groupId` do not share a count.
#
# The README describes `groupId` as "a string to group multiple routes together introducing separate per-group rate
# limit". One expects one count for the group. But the plugin only appends the id to the key, and gives each route its
# own store. Remedy: create one hook with `app.rateLimit()`, and pass it to each route.
# Seen on 2026-12-25: after one request to each of two routes with `max: 10`, both report 9 remaining.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund fastify@5.12.10 @fastify/rate-limit@11.3.0
cat >group.mjs <<'EOT'
import rateLimit from "@fastify/rate-limit";
import Fastify from "fastify";
const app = Fastify();
await app.register(rateLimit);
const config = { rateLimit: { max: 10, timeWindow: "1 hour", groupId: "reports" } };
for (const path of ["/daily", "/weekly"]) app.get(path, { config }, async () => "ok");
const remaining = async (path) => (await app.inject(path)).headers["x-ratelimit-remaining"];
console.log(`${await remaining("/daily")}, ${await remaining("/weekly")}`);
EOT
seen=$(node group.mjs)
if [[ $seen != "9, 9" ]]; then
  echo "Changed. Remaining after a request to each route of the group: $seen"
  exit 1
fi
echo "Still so. Remaining after a request to each route of the group: $seen"
