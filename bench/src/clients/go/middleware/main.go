// Sends requests through the middleware for net/http. ../../features.ts describes the input and the output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"driver/cputime"
	"tidegate"
)

const keyCount = 100

type middleware = func(http.Handler) http.Handler

func main() {
	// The context of a real request can be cancelled too.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	client, err := tidegate.New(tidegate.Options{URLs: os.Args[1:2], Timeout: 30 * time.Second})
	if err != nil {
		log.Fatal(err)
	}

	for {
		var policy string
		var inFlight, ms int
		if _, err := fmt.Scan(&policy, &inFlight, &ms); err != nil {
			return
		}
		limit := client.Middleware(tidegate.MiddlewareOptions{
			Policy: policy,
			Key:    func(r *http.Request) string { return r.Host },
		})
		if inFlight == 0 {
			fmt.Println(runTrial(ctx, limit))
		} else {
			_ = json.NewEncoder(os.Stdout).Encode(measure(ctx, limit, inFlight, time.Duration(ms)*time.Millisecond))
		}
	}
}

func respond(w http.ResponseWriter, r *http.Request) {
	if decision, _ := tidegate.FromContext(r.Context()); decision.Source != "local" {
		log.Fatal("Tidegate answered from the source ", decision.Source)
	}
	w.WriteHeader(http.StatusOK)
}

// isDenied makes a request.
func isDenied(ctx context.Context, handler http.Handler, key string) bool {
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, (&http.Request{Host: key}).WithContext(ctx))
	if response.Code != http.StatusOK && response.Code != http.StatusTooManyRequests {
		log.Fatal("The middleware responded with the status ", response.Code)
	}
	return response.Code == http.StatusTooManyRequests
}

func runTrial(ctx context.Context, limit middleware) (allowed int) {
	var handler http.Handler
	handler = limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		respond(w, r)
		allowed++
		isDenied(ctx, handler, "go:trial")
	}))
	isDenied(ctx, handler, "go:trial")
	return allowed
}

func measure(ctx context.Context, limit middleware, inFlight int, duration time.Duration) map[string]int64 {
	handler := limit(http.HandlerFunc(respond))
	var requests, denied atomic.Int64
	var group sync.WaitGroup

	before, end := cputime.Microseconds(), time.Now().Add(duration)
	for range inFlight {
		group.Go(func() {
			for time.Now().Before(end) {
				if isDenied(ctx, handler, "go:"+strconv.FormatInt(requests.Add(1)%keyCount, 10)) {
					denied.Add(1)
				}
			}
		})
	}
	group.Wait()
	return map[string]int64{"cpuUs": cputime.Microseconds() - before, "requests": requests.Load(), "denied": denied.Load()}
}
