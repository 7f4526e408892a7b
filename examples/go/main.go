// Checks one request over gRPC: go run . HOST:PORT. See docs/languages.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	tidegatev1 "example.com/shop/tidegate/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func main() {
	conn, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	limiter := tidegatev1.NewRateLimiterClient(conn)

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	decision, err := limiter.CheckLimit(ctx, &tidegatev1.CheckLimitRequest{Policy: "login", Key: "ada"})
	switch {
	case err != nil:
		log.Fatal(err)
	case decision.Allowed:
		fmt.Printf("allowed, %d left\n", decision.Remaining)
	case decision.RetryAfterMs != nil:
		fmt.Printf("denied, retry in %d ms\n", *decision.RetryAfterMs)
	default:
		fmt.Println("denied, waiting does not help")
	}
}
