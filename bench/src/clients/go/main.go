// The Go contenders. ../benchmark.ts describes the input and the output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"driver/cputime"
	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"tidegate"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	// The context of a real request can be cancelled too.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	client := must(tidegate.New(tidegate.Options{URLs: os.Args[1:2], Timeout: 30 * time.Second}))
	peer := redis_rate.NewLimiter(redis.NewClient(must(redis.ParseURL(os.Args[2]))))
	policy, limit := os.Args[3], redis_rate.PerHour(must(strconv.Atoi(os.Args[4])))
	contenders := map[string]func(key string) bool{
		"peer": func(key string) bool { return must(peer.Allow(ctx, key, limit)).Allowed == 1 },
		"tidegate": func(key string) bool {
			decision := must(client.Check(ctx, tidegate.Request{Policy: policy, Key: key}))
			if decision.Source != "store" && decision.Source != "cache" {
				log.Fatal("Tidegate answered from the source ", decision.Source)
			}
			return decision.Allowed
		},
	}
	for {
		var name string
		var inFlight, ms int
		if _, err := fmt.Scan(&name, &inFlight, &ms); err != nil {
			return
		}
		if inFlight == 0 {
			fmt.Println(contenders[name]("trial:go:" + name))
			continue
		}
		var count atomic.Int64
		var group sync.WaitGroup
		latencies := make([][]int64, inFlight)
		before, end := cputime.Microseconds(), time.Now().Add(time.Duration(ms)*time.Millisecond)
		for worker := range inFlight {
			group.Go(func() {
				for started := time.Now(); started.Before(end); started = time.Now() {
					if !contenders[name]("user:" + strconv.FormatInt(count.Add(1)%1000, 10)) {
						log.Fatal("Redis has not allowed a check of ", name)
					}
					latencies[worker] = append(latencies[worker], time.Since(started).Microseconds())
				}
			})
		}
		group.Wait()
		result := map[string]any{"cpuUs": cputime.Microseconds() - before, "latenciesUs": slices.Concat(latencies...)}
		must(0, json.NewEncoder(os.Stdout).Encode(result))
	}
}
