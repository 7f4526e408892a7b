#!/usr/bin/env bash
# Bottleneck 2.19.5 with Redis 8.8: after a pause of eleven seconds, a process has all its further jobs rejected.
#
# The other processes drop a client that has been silent for `clientTimeout`, ten seconds by default. That client is
# meant to register again when a script answers "UNKNOWN_CLIENT". But Bottleneck compares the whole message, and this
# Redis puts "ERR" before it. So a frozen container or a long block of the event loop needs a new limiter.
# Seen on 2026-12-30, for three jobs after the pause: "ran" each time with Redis 6.2.6, and "ERR UNKNOWN_CLIENT" each
# time with Redis 8.8.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix . bottleneck@2.19.5 ioredis@5.8.2
cat > pause.cjs <<'JS'
const { execFileSync } = require("node:child_process");
const Bottleneck = require("bottleneck");
const [path, role] = process.argv.slice(2);
const limiter = new Bottleneck({ id: "api", maxConcurrent: 5, datastore: "ioredis", clientOptions: { path } });
limiter.on("error", () => {});
const job = () => limiter.schedule(async () => "ran").catch((error) => error.message);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
(async () => {
  if (role === "other") return sleep(11_000).then(job);
  await job();
  await sleep(500);
  // This process stands still while the other one runs.
  execFileSync(process.execPath, [__filename, path, "other"]);
  console.log([await job(), await job(), await sleep(6_000).then(job)].join(", "));
})().then(() => process.exit());
JS

for case in "6.2.6 ran" "8.8 ERR UNKNOWN_CLIENT"; do
  read -r version expected <<< "$case"
  micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "./$version" \
    "redis-server=$version" > /dev/null
  "$version/bin/redis-server" --port 0 --unixsocket "$folder/$version.sock" --save "" > /dev/null &
  until [ -S "$version.sock" ]; do sleep 0.1; done
  seen=$(node pause.cjs "$folder/$version.sock")
  echo "Redis $version: $seen"
  [ "$seen" = "$expected, $expected, $expected" ]
done
