// Package tidegategrpc limits the calls of a gRPC server.
//
// A denial is ResourceExhausted, or Unavailable if the policy denies during an outage. A mistake is logged, and is
// Internal. The rate-limit headers are sent as trailers.
package tidegategrpc

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"tidegate"
)

const maxPushback = 20 * 24 * time.Hour

// Options configure an interceptor. Their functions receive the context of the call: see [grpc.Method] and
// [metadata.ValueFromIncomingContext].
type Options = tidegate.Guard[context.Context]

// UnaryServerInterceptor limits unary calls. It panics if an option is wrong.
func UnaryServerInterceptor(client *tidegate.Client, options Options) grpc.UnaryServerInterceptor {
	mustBeValid(options)
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		var response any
		err := intercept(ctx, client, options, func(ctx context.Context) (err error) {
			response, err = next(ctx, request)
			return err
		})
		return response, err
	}
}

// StreamServerInterceptor limits streams. A stream counts once, and holds its permits until its handler returns. It
// panics if an option is wrong.
func StreamServerInterceptor(client *tidegate.Client, options Options) grpc.StreamServerInterceptor {
	mustBeValid(options)
	return func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		return intercept(stream.Context(), client, options, func(ctx context.Context) error {
			return next(server, allowedStream{stream, ctx})
		})
	}
}

func mustBeValid(options Options) {
	if options.MustBeValid(); options.Denied != nil {
		panic("tidegate: Denied must be nil for an interceptor; it is an option of the middleware for net/http")
	}
}

type allowedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s allowedStream) Context() context.Context { return s.ctx }

func intercept(ctx context.Context, client *tidegate.Client, options Options, next func(context.Context) error) error {
	origin := tidegate.Peer{ForwardedFor: metadata.ValueFromIncomingContext(ctx, "x-forwarded-for")}
	if p, ok := peer.FromContext(ctx); ok {
		origin.Address = fmt.Sprint(p.Addr)
	}
	var result error
	respond := func(ctx context.Context, decision tidegate.Decision) {
		_ = grpc.SetTrailer(ctx, metadata.New(decision.Headers))
		switch {
		case decision.Allowed:
			result = next(ctx)
		case decision.Denial.Status == http.StatusTooManyRequests:
			result = deny(ctx, codes.ResourceExhausted, decision.Denial.Detail, decision.RetryAfter)
		default:
			result = deny(ctx, codes.Unavailable, decision.Denial.Detail, decision.RetryAfter)
		}
	}
	switch err := options.Serve(ctx, client, ctx, origin, respond); {
	case err == nil:
		return result
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	}
	return deny(ctx, codes.Internal, "The rate limiter failed.", tidegate.Never)
}

// deny sends the wait for a client with a retry policy, or -1, which stops its retries (gRFC A6). A client would also
// wait beyond its deadline, and then report DeadlineExceeded instead of the denial.
func deny(ctx context.Context, code codes.Code, detail string, wait time.Duration) error {
	ms := wait.Milliseconds()
	if deadline, ok := ctx.Deadline(); wait > maxPushback || ok && wait >= time.Until(deadline) {
		ms = -1
	}
	_ = grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", strconv.FormatInt(ms, 10)))
	info := &errdetails.RetryInfo{RetryDelay: durationpb.New(wait)}
	withWait, err := status.New(code, detail).WithDetails(info)
	if err != nil || wait > maxPushback {
		return status.Error(code, detail)
	}
	// OpenTelemetry's exporter for Go reads the details of the status, and that for Python only this trailer.
	encoded, _ := proto.Marshal(info)
	_ = grpc.SetTrailer(ctx, metadata.Pairs("google.rpc.retryinfo-bin", string(encoded)))
	return withWait.Err()
}
