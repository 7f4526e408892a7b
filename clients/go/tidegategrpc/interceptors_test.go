package tidegategrpc_test

// The interceptors with the real service. Its policy "api" allows 3 calls and refills one a day. "jobs" has one permit
// and denies during an outage, and "brief" has one permit with a ttl of 3 seconds.

import (
	"context"
	"net"
	"regexp"
	"strconv"
	"strings"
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
	"tidegate/internal/assert"
	"tidegate/internal/testservice"
	"tidegate/tidegategrpc"
)

const (
	pushbackTrailer  = "grpc-retry-pushback-ms"
	retryInfoTrailer = "google.rpc.retryinfo-bin"
	doNotRetry       = "-1" // as a pushback
)

// An echoServer sends the key of the decision as a trailer or a header.
//
// It borrows the health service, so that the tests need no generated code. The only field of that request is Service,
// so a test puts there the status code with which Check should end.
type echoServer struct {
	health.UnimplementedHealthServer
}

func (echoServer) Check(ctx context.Context, request *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	decision, _ := tidegate.FromContext(ctx)
	grpc.SetTrailer(ctx, metadata.Pairs("key", decision.Key))
	code, _ := strconv.Atoi(request.Service)
	return &health.HealthCheckResponse{}, status.Error(codes.Code(code), "from the handler")
}

func (echoServer) Watch(_ *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	decision, _ := tidegate.FromContext(stream.Context())
	stream.SendHeader(metadata.Pairs("key", decision.Key))
	<-stream.Context().Done()
	return nil
}

// serve starts an echoServer behind the interceptors, and returns its client.
func serve(t *testing.T, client *tidegate.Client, options tidegategrpc.Options) health.HealthClient {
	// docs/start/go.md quotes this statement.
	server := grpc.NewServer(
		grpc.ChainUnaryInterceptor(tidegategrpc.UnaryServerInterceptor(client, options)),
		grpc.ChainStreamInterceptor(tidegategrpc.StreamServerInterceptor(client, options)),
	)
	health.RegisterHealthServer(server, echoServer{})

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	t.Cleanup(server.Stop)

	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return health.NewHealthClient(conn)
}

// assertCheck makes a unary call, and compares its status code. It returns the trailers.
func assertCheck(t *testing.T, ctx context.Context, client health.HealthClient, want codes.Code) metadata.MD {
	t.Helper()
	var trailers metadata.MD
	_, err := client.Check(ctx, &health.HealthCheckRequest{}, grpc.Trailer(&trailers))
	assert.Equal(t, "code", status.Code(err), want)
	return trailers
}

// assertNoMetadata checks that a header or a trailer is absent.
func assertNoMetadata(t *testing.T, md metadata.MD, name string) {
	t.Helper()
	assert.EqualSlices(t, name, md[name], nil)
}

// assertMetadata checks that a header or a trailer has exactly one value.
func assertMetadata(t *testing.T, md metadata.MD, name, want string) {
	t.Helper()
	assert.EqualSlices(t, name, md[name], []string{want})
}

func TestADenialHasTrailersAndAPushback(t *testing.T) {
	client := serve(t, testservice.Start(t).Client, tidegategrpc.Options{Policy: "api", TrustProxy: 1})
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "203.0.113.9, 2001:db8::1")

	allowed := assertCheck(t, ctx, client, codes.OK)
	assertMetadata(t, allowed, "ratelimit", `"api";r=2;t=86400`)
	assertMetadata(t, allowed, "key", "2001:db8::/64")

	assertCheck(t, ctx, client, codes.OK)
	lastAllowed := assertCheck(t, ctx, client, codes.OK)
	assertNoMetadata(t, lastAllowed, pushbackTrailer)

	denied := assertCheck(t, ctx, client, codes.ResourceExhausted)
	assertMetadata(t, denied, "ratelimit-policy", `"api";q=3;w=259200`)
	aboutADayInMs := regexp.MustCompile(`^86\d{6}$`)
	if got := strings.Join(denied[pushbackTrailer], ","); !aboutADayInMs.MatchString(got) {
		t.Errorf("pushback = %q, want about a day", got)
	}

	// Without the header, the key is the address of the connection, which has its own count.
	withoutProxy := assertCheck(t, t.Context(), client, codes.OK)
	assertMetadata(t, withoutProxy, "key", "127.0.0.1")

	// A wait beyond the deadline of the call stops its retries.
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	impatient := assertCheck(t, ctx, client, codes.ResourceExhausted)
	assertMetadata(t, impatient, pushbackTrailer, doNotRetry)
}

func TestAMistakeIsInternalAndNotRetried(t *testing.T) {
	client := serve(t, testservice.Start(t).Client, tidegategrpc.Options{Policy: "misspelt"})

	trailers := assertCheck(t, t.Context(), client, codes.Internal)
	assertMetadata(t, trailers, pushbackTrailer, doNotRetry)
}

func TestACostAboveTheLimitIsNotRetried(t *testing.T) {
	cost := func(context.Context) tidegate.Cost { return tidegate.Units(4) }
	client := serve(t, testservice.Start(t).Client, tidegategrpc.Options{Policy: "api", Cost: cost})

	trailers := assertCheck(t, t.Context(), client, codes.ResourceExhausted)
	assertMetadata(t, trailers, pushbackTrailer, doNotRetry)
	assertNoMetadata(t, trailers, retryInfoTrailer)
}

func TestADenialDuringAnOutageIsUnavailableForASecond(t *testing.T) {
	const oneSecondInProtobuf = "\n\x02\x08\x01"
	service := testservice.Start(t)
	assert.NoError(t, service.Client.Ping(t.Context())) // fetches the policies
	service.Close()
	client := serve(t, service.Client, tidegategrpc.Options{Policy: "jobs"})

	trailers := assertCheck(t, t.Context(), client, codes.Unavailable)
	assertMetadata(t, trailers, pushbackTrailer, "1000")
	assertMetadata(t, trailers, retryInfoTrailer, oneSecondInProtobuf)

	_, err := client.Check(t.Context(), &health.HealthCheckRequest{})
	info := status.Convert(err).Details()[0].(*errdetails.RetryInfo)
	assert.Equal(t, "RetryDelay", info.RetryDelay.AsDuration(), time.Second)
}

func TestAMethodCanBeExempt(t *testing.T) {
	options := tidegategrpc.Options{Policy: "misspelt"} // so every call that is not exempt fails
	// docs/start/go.md quotes this statement.
	options.Skip = func(ctx context.Context) bool {
		method, _ := grpc.Method(ctx)
		return method == "/grpc.health.v1.Health/Check"
	}
	client := serve(t, testservice.Start(t).Client, options)

	trailers := assertCheck(t, t.Context(), client, codes.OK)
	assertNoMetadata(t, trailers, pushbackTrailer)

	_, err := client.List(t.Context(), &health.HealthListRequest{})
	assert.Equal(t, "code of another method", status.Code(err), codes.Internal)
}

func TestAStreamKeepsItsPermitBeyondTheTTL(t *testing.T) {
	service := testservice.Start(t)
	client := serve(t, service.Client, tidegategrpc.Options{Policy: "brief"})
	stream, _ := client.Watch(t.Context(), &health.HealthCheckRequest{})
	stream.Header() // waits until the handler runs

	// The client extends after each third of the ttl, so the fourth extension comes after its end.
	for range 4 {
		extended := make(chan struct{})
		service.BeforeNextAnswer(func() { close(extended) })
		<-extended
	}

	trailers := assertCheck(t, t.Context(), client, codes.ResourceExhausted)
	assertNoMetadata(t, trailers, "key")
}

func TestACallHoldsItsPermitUntilItEnds(t *testing.T) {
	service := testservice.Start(t)
	client := serve(t, service.Client, tidegategrpc.Options{Policy: "jobs"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	first, _ := client.Watch(ctx, &health.HealthCheckRequest{})
	header, _ := first.Header()
	assertMetadata(t, header, "key", "127.0.0.1")

	second, _ := client.Watch(ctx, &health.HealthCheckRequest{})
	_, err := second.Recv()
	assert.Equal(t, "code of a second stream", status.Code(err), codes.ResourceExhausted)
	assert.Equal(t, "number of pushbacks", len(second.Trailer()[pushbackTrailer]), 1)

	cancel()
	service.AwaitSettlement(t)

	// A unary call releases its permit, whether its handler succeeds or fails.
	for _, code := range []codes.Code{codes.OK, codes.NotFound} {
		_, err := client.Check(t.Context(), &health.HealthCheckRequest{Service: strconv.Itoa(int(code))})
		assert.Equal(t, "code", status.Code(err), code)
		service.AwaitSettlement(t)
	}
}
