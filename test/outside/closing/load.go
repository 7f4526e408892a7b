// Sends one call again and again with grpc-go, until its input ends. See runProgram in loads.ts.
package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	callers  = 30
	interval = 10 * time.Millisecond
)

func main() {
	addresses, method, requestHex := os.Args[1], os.Args[2], os.Args[3]
	client := connect(strings.Split(addresses, ","))
	bytes, _ := hex.DecodeString(requestHex)

	var isDone atomic.Bool
	var running sync.WaitGroup
	for range callers {
		running.Add(1)
		go func() {
			defer running.Done()
			// An empty message keeps unknown fields as bytes, so no generated code is needed.
			var request, response emptypb.Empty
			request.ProtoReflect().SetUnknown(bytes)
			for ticks := time.Tick(interval); !isDone.Load(); <-ticks {
				if err := client.Invoke(context.Background(), method, &request, &response); err != nil {
					fmt.Printf("%q\n", err)
				} else {
					fmt.Println("ok")
				}
			}
		}()
		time.Sleep(interval / callers)
	}

	io.Copy(io.Discard, os.Stdin)
	isDone.Store(true)
	running.Wait()
}

func connect(addresses []string) *grpc.ClientConn {
	var state resolver.State
	for _, address := range addresses {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(state)

	client, err := grpc.NewClient("nodes:///tidegate", grpc.WithResolvers(nodes),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	return client
}
