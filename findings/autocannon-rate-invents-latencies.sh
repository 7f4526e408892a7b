#!/usr/bin/env bash
# autocannon 9.0.0: with `--overallRate`, it records many latencies for each answer, also if the server keeps up.
#
# Its correction for coordinated omission should add samples only if an answer delays the next request. Here each
# connection sends ten requests a second, and the server answers in 20 ms, so none is late. Yet the histogram gets
# about twenty samples for each answer, and its median is half of the true one. A limiter's latency looks too good.
#
# Seen on 2027-01-03, samples for each answer and the median: 22 and 12 ms; with --ignoreCoordinatedOmission 1 and 21 ms.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund autocannon@9.0.0
cat > server.mjs << 'EOF'
import { createServer } from "node:http";
const server = createServer((request, response) => setTimeout(() => response.end(), 20));
server.listen(0, "127.0.0.1", () => console.log(server.address().port));
EOF
node server.mjs > port &
until [[ -s port ]]; do sleep 0.2; done

# Prints the samples for each answer, and the median latency. Takes more arguments of autocannon.
measure() {
  node_modules/.bin/autocannon --json --connections 5 --duration 4 --overallRate 50 "$@" "http://127.0.0.1:$(< port)" \
    2> errors | node -p 'const result = JSON.parse(require("fs").readFileSync(0));
      `${Math.round(result.latency.totalCount / result["2xx"])} ${result.latency.p50}`'
}
read -r samples median < <(measure)
read -r plain_samples plain_median < <(measure --ignoreCoordinatedOmission)
echo "Samples for each answer: $samples, median $median ms. Without the correction: $plain_samples, $plain_median ms."
if ((samples < 10 || plain_samples != 1)); then
  echo "Changed."
  exit 1
fi
echo "Still so."
