#!/usr/bin/env bash
# go-control-plane 0.15.0: the snapshot cache sends a rejected configuration again at once.
#
# A client of xDS rejects a response by naming its nonce, an error, and the last version that it accepted. One expects
# the server to wait for the next snapshot. But the cache sees only that the client's version is old, and answers each
# rejection with the same snapshot. A rate limit service that rejects a limit gets it again as fast as it can reply.
# Remedy: wait before each rejection.
# Seen on 2026-12-26: of 100 rejections of one snapshot, 100 were answered with it. An acceptance got no answer.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"net"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/ratelimit/config/ratelimit/v3"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Returns how often the snapshot comes again, of at most 100 times within five seconds.
func repeats(client discovery.AggregatedDiscoveryServiceClient, rejects bool) (count int) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	stream := must(client.StreamAggregatedResources(ctx))
	request := &discovery.DiscoveryRequest{Node: &core.Node{Id: "limiter"}, TypeUrl: resource.RateLimitConfigType}
	for count = -1; count < 100; count++ {
		stream.Send(request)
		response, err := stream.Recv()
		if err != nil {
			break
		}
		request.ResponseNonce = response.Nonce
		if rejects {
			request.ErrorDetail = &status.Status{Code: 3, Message: "not supported"}
		} else {
			request.VersionInfo = response.VersionInfo
		}
	}
	return count
}

func main() {
	snapshots := cache.NewSnapshotCache(false, cache.IDHash{}, nil)
	limits := []types.Resource{&ratelimit.RateLimitConfig{Name: "edge", Domain: "edge"}}
	snapshot := must(cache.NewSnapshot("1", map[resource.Type][]types.Resource{resource.RateLimitConfigType: limits}))
	snapshots.SetSnapshot(context.Background(), "limiter", snapshot)
	service, listener := grpc.NewServer(), must(net.Listen("tcp", "127.0.0.1:0"))
	discovery.RegisterAggregatedDiscoveryServiceServer(service, server.NewServer(context.Background(), snapshots, nil))
	go service.Serve(listener)
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	client := discovery.NewAggregatedDiscoveryServiceClient(must(grpc.NewClient(listener.Addr().String(), plain)))
	fmt.Println(repeats(client, false), repeats(client, true))
}
EOF
printf 'module finding\n\ngo 1.26.0\n\nrequire github.com/envoyproxy/go-control-plane v0.15.0\n' >go.mod
go mod tidy
seen=$(go run .)
if [[ $seen != "0 100" ]]; then
  echo "Changed. Repeats of a snapshot, if accepted and if rejected 100 times: $seen"
  exit 1
fi
echo "Still so. Repeats of a snapshot, if accepted and if rejected 100 times: $seen"
