#!/usr/bin/env bash
# httprate 0.16.1: a client that waits for its Retry-After is denied again.
#
# The limit is 100 requests a minute. A client sends them at once, receives a 429, and waits as told. One expects its
# next request to pass. But Retry-After is always the length of the window, and the sliding window still counts the
# whole burst at the start of the next one. A client that retries only once gives up, although it obeyed the server.
# Remedy: compute the header in a handler of WithLimitHandler.
# Seen on 2026-12-27, as Retry-After and the status after that wait: 60 429.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat >wait_test.go <<'END'
package wait

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/httprate"
)

func TestWait(t *testing.T) {
	// The clock is virtual, so the wait is exact.
	synctest.Test(t, func(*testing.T) {
		handler := httprate.LimitBy(100, time.Minute, httprate.Key("ada"))(http.NotFoundHandler())
		get := func() *httptest.ResponseRecorder {
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, httptest.NewRequest("GET", "/", nil))
			return recorder
		}
		for range 100 {
			get()
		}
		seconds := get().Header().Get("Retry-After")
		wait, _ := time.ParseDuration(seconds + "s")
		time.Sleep(wait)
		fmt.Println("seen:", seconds, get().Code)
	})
}
END
go mod init wait 2>/dev/null
go get github.com/go-chi/httprate@v0.16.1 2>/dev/null
seen=$(go test -v . | sed -n 's/^seen: //p')
if [[ $seen != "60 429" ]]; then
  echo "Changed. Retry-After, and the status after that wait: $seen"
  exit 1
fi
echo "Still so. Retry-After, and the status after that wait: $seen"
