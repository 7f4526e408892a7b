#!/usr/bin/env bash
# gubernator 2.21.0: with the discovery type "none", every check gets an error inside a successful response.
#
# One expects a single node without peer discovery to decide all checks itself. But it does not count itself as a peer,
# so no node owns a key. The call succeeds with the status UNDER_LIMIT, and only the field `error` shows the failure. A
# caller that reads the status allows every request, and a load generator measures the error path.
# Remedy: use the type "member-list", with the node as its only member.
# Seen on 2027-01-04, for three checks under a limit of one: 200 UNDER_LIMIT with an error, each time.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill "${pid:-}" 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
GOTOOLCHAIN=auto GOBIN=$folder go install github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.21.0 2>/dev/null

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
grpc=127.0.0.1:$(free_port)
http=127.0.0.1:$(free_port)
GUBER_PEER_DISCOVERY_TYPE=none GUBER_GRPC_ADDRESS=$grpc GUBER_ADVERTISE_ADDRESS=$grpc GUBER_HTTP_ADDRESS=$http \
  ./gubernator >log 2>&1 &
pid=$!
curl -s -o /dev/null --retry 30 --retry-connrefused --retry-delay 1 "http://$http/metrics"

check='{"requests":[{"name":"api","unique_key":"ada","hits":1,"limit":1,"duration":3600000}]}'
for _ in 1 2 3; do
  code=$(curl -s -o answer -w '%{http_code}' -d "$check" "http://$http/v1/GetRateLimits")
  if [[ $code != 200 ]] || ! grep -q UNDER_LIMIT answer || ! grep -Eq '"error": *"[^"]' answer; then
    echo "Changed. The answer: $code $(cat answer)"
    exit 1
  fi
done
echo "Still so. The third answer: $code $(cat answer)"
