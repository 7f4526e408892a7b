// An xDS server of go-control-plane for rate limit services, with mutual TLS.
//
//	xds-server ADDRESS NODE CA CERT KEY
//
// Each line of standard input is a snapshot: a JSON list of RateLimitConfig, or null for a resource of another type.
// It prints "listening", and then "accepted VERSION" or "rejected REASON" for each answer of a client.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/ratelimit/config/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protojson"
)

const maxLineBytes = 64 << 20

func main() {
	address, node := os.Args[1], os.Args[2]
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(os.Args[3])))
	service := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(os.Args[4], os.Args[5]))},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    authorities,
		MinVersion:   tls.VersionTLS13,
	})))

	snapshots := cache.NewSnapshotCache(false, cache.IDHash{}, nil)
	callbacks := server.CallbackFuncs{StreamRequestFunc: printAnswer}
	xds := server.NewServer(context.Background(), snapshots, callbacks)
	discovery.RegisterAggregatedDiscoveryServiceServer(service, xds)
	go service.Serve(must(net.Listen("tcp", address)))
	fmt.Println("listening")

	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, maxLineBytes)
	for version := 1; lines.Scan(); version++ {
		resources := map[resource.Type][]types.Resource{resource.RateLimitConfigType: resourcesIn(lines.Bytes())}
		check(snapshots.SetSnapshot(context.Background(), node, must(cache.NewSnapshot(strconv.Itoa(version), resources))))
	}
}

// resourcesIn parses a line of input. For null, it returns a resource of the wrong type, which a client must reject.
func resourcesIn(line []byte) (resources []types.Resource) {
	var messages []json.RawMessage
	check(json.Unmarshal(line, &messages))
	if messages == nil {
		return append(resources, &ratelimit.RateLimitPolicy{Unlimited: true})
	}
	for _, message := range messages {
		config := &ratelimit.RateLimitConfig{}
		check(protojson.Unmarshal(message, config))
		resources = append(resources, config)
	}
	return resources
}

// printAnswer reports a client's verdict. In xDS, that is part of its next request; the first request has no nonce.
func printAnswer(_ context.Context, _ int64, request *discovery.DiscoveryRequest) error {
	if request.ErrorDetail != nil {
		fmt.Println("rejected", request.ErrorDetail.Message)
	} else if request.ResponseNonce != "" {
		fmt.Println("accepted", request.VersionInfo)
	}
	return nil
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
