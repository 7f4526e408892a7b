package tidegategrpc_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"tidegate"
	"tidegate/internal/testservice"
	"tidegate/tidegategrpc"
)

// shop sends the key of the decision as a trailer or a header. A request names the code of its answer.
type shop struct {
	health.UnimplementedHealthServer
}

func (shop) Check(ctx context.Context, request *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	decision, _ := tidegate.FromContext(ctx)
	grpc.SetTrailer(ctx, metadata.Pairs("key", decision.Key))
	code, _ := strconv.Atoi(request.Service)
	return &health.HealthCheckResponse{}, status.Error(codes.Code(code), "from the handler")
}

func (shop) Watch(_ *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	decision, _ := tidegate.FromContext(stream.Context())
	stream.SendHeader(metadata.Pairs("key", decision.Key))
	<-stream.Context().Done()
	return nil
}

func serve(t *testing.T, client *tidegate.Client, options tidegategrpc.Options) health.HealthClient {
	server := grpc.NewServer(
		grpc.ChainUnaryInterceptor(tidegategrpc.UnaryServerInterceptor(client, options)),
		grpc.ChainStreamInterceptor(tidegategrpc.StreamServerInterceptor(client, options)),
	)
	health.RegisterHealthServer(server, shop{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testservice.Equal(t, err, nil)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	connection, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testservice.Equal(t, err, nil)
	t.Cleanup(func() { connection.Close() })
	return health.NewHealthClient(connection)
}

// check returns the code of a call, and the trailer of this name.
func check(ctx context.Context, client health.HealthClient, name string) string {
	var trailers metadata.MD
	_, err := client.Check(ctx, &health.HealthCheckRequest{}, grpc.Trailer(&trailers))
	return fmt.Sprint(status.Code(err), " ", trailers[name])
}

const pushback = "grpc-retry-pushback-ms"

func TestADenialHasTrailersAndAPushback(t *testing.T) {
	client := serve(t, testservice.Start(t).Client, tidegategrpc.Options{Policy: "api", TrustProxy: 1})
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "203.0.113.9, 2001:db8::1")
	testservice.Equal(t, check(ctx, client, "ratelimit"), `OK ["api";r=2;t=86400]`)
	testservice.Equal(t, check(ctx, client, "key"), "OK [2001:db8::/64]")
	testservice.Equal(t, check(ctx, client, pushback), "OK []")
	testservice.Equal(t, check(ctx, client, "ratelimit-policy"), `ResourceExhausted ["api";q=3;w=259200]`)
	waitsADay := regexp.MustCompile(`^ResourceExhausted \[86\d{6}]$`)
	testservice.Equal(t, waitsADay.MatchString(check(ctx, client, pushback)), true)
	testservice.Equal(t, check(t.Context(), client, "key"), "OK [127.0.0.1]")
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	testservice.Equal(t, check(ctx, client, pushback), "ResourceExhausted [-1]")
}

func TestAMistakeAnOutageAndACostAboveTheLimit(t *testing.T) {
	service, ctx := testservice.Start(t), t.Context()
	misspelt := serve(t, service.Client, tidegategrpc.Options{Policy: "misspelt"})
	testservice.Equal(t, check(ctx, misspelt, pushback), "Internal [-1]")
	cost := func(context.Context) tidegate.Cost { return tidegate.Units(4) }
	costly := serve(t, service.Client, tidegategrpc.Options{Policy: "api", Cost: cost})
	testservice.Equal(t, check(ctx, costly, pushback), "ResourceExhausted [-1]")
	testservice.Equal(t, check(ctx, costly, "google.rpc.retryinfo-bin"), "ResourceExhausted []")
	service.Close()
	closed := serve(t, service.Client, tidegategrpc.Options{Policy: "jobs"})
	testservice.Equal(t, check(ctx, closed, pushback), "Unavailable [1000]")
	testservice.Equal(t, check(ctx, closed, "google.rpc.retryinfo-bin"), "Unavailable [\n\x02\x08\x01]")
	_, err := closed.Check(ctx, &health.HealthCheckRequest{})
	testservice.Equal(t, status.Convert(err).Details()[0].(*errdetails.RetryInfo).RetryDelay.AsDuration(), time.Second)
}

func TestAMethodCanBeExempt(t *testing.T) {
	options := tidegategrpc.Options{Policy: "misspelt"}
	options.Skip = func(ctx context.Context) bool {
		method, _ := grpc.Method(ctx)
		return method == "/grpc.health.v1.Health/Check"
	}
	client := serve(t, testservice.Start(t).Client, options)
	testservice.Equal(t, check(t.Context(), client, pushback), "OK []")
	_, err := client.List(t.Context(), &health.HealthListRequest{})
	testservice.Equal(t, status.Code(err), codes.Internal)
}

func TestAStreamKeepsItsPermitBeyondTheTTL(t *testing.T) {
	service := testservice.Start(t)
	client := serve(t, service.Client, tidegategrpc.Options{Policy: "brief"})
	stream, _ := client.Watch(t.Context(), &health.HealthCheckRequest{})
	stream.Header()
	// The client extends after each third of the ttl.
	for range 4 {
		answered := make(chan struct{})
		service.BeforeNextAnswer(func() { close(answered) })
		<-answered
	}
	testservice.Equal(t, check(t.Context(), client, "key"), "ResourceExhausted []")
}

func TestACallHoldsItsPermitUntilItEnds(t *testing.T) {
	service := testservice.Start(t)
	client := serve(t, service.Client, tidegategrpc.Options{Policy: "jobs"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first, _ := client.Watch(ctx, &health.HealthCheckRequest{})
	header, _ := first.Header()
	testservice.Equal(t, fmt.Sprint(header["key"]), "[127.0.0.1]")
	second, _ := client.Watch(ctx, &health.HealthCheckRequest{})
	_, err := second.Recv()
	testservice.Equal(t, status.Code(err), codes.ResourceExhausted)
	testservice.Equal(t, len(second.Trailer()[pushback]), 1)
	cancel()
	service.AwaitSettlement(t)
	for _, code := range []codes.Code{codes.OK, codes.NotFound} {
		_, err := client.Check(t.Context(), &health.HealthCheckRequest{Service: strconv.Itoa(int(code))})
		testservice.Equal(t, status.Code(err), code)
		service.AwaitSettlement(t)
	}
}
