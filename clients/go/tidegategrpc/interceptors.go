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

const (
	// A longer wait is not sent to the client, which is told not to retry instead.
	maxPushback = 20 * 24 * time.Hour
	// As a pushback, this stops the retries of a client (gRFC A6).
	doNotRetry = "-1"
)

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
			return next(server, streamWithContext{ServerStream: stream, ctx: ctx})
		})
	}
}

func mustBeValid(options Options) {
	options.MustBeValid()
	if options.Denied != nil {
		panic("tidegate: Denied must be nil for an interceptor; it is an option of the middleware for net/http")
	}
}

// A streamWithContext gives its handler the context that carries the decision.
type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s streamWithContext) Context() context.Context { return s.ctx }

// intercept calls next if the call is allowed, and returns the status of the call.
func intercept(ctx context.Context, client *tidegate.Client, options Options, next func(context.Context) error) error {
	var callErr error
	respond := func(ctx context.Context, decision tidegate.Decision) {
		setTrailer(ctx, metadata.New(decision.Headers))
		if decision.Allowed {
			callErr = next(ctx)
		} else {
			callErr = deny(ctx, codeOf(decision.Denial), decision.Denial.Detail, decision.RetryAfter)
		}
	}

	// The context also stands for the request: the functions of Options receive it.
	err := options.Serve(ctx, client, ctx, peerOf(ctx), respond)
	switch {
	case err == nil:
		return callErr
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	default:
		return deny(ctx, codes.Internal, "The rate limiter failed.", tidegate.Never)
	}
}

func peerOf(ctx context.Context) tidegate.Peer {
	header := func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) }
	origin := tidegate.Peer{ForwardedFor: header("x-forwarded-for"), Header: header}
	origin.Path, _ = grpc.Method(ctx)
	if p, ok := peer.FromContext(ctx); ok {
		origin.Address = fmt.Sprint(p.Addr)
	}
	return origin
}

func codeOf(denial *tidegate.Problem) codes.Code {
	if denial.Status == http.StatusTooManyRequests {
		return codes.ResourceExhausted
	}
	return codes.Unavailable
}

// deny returns an error status, and sends the wait in each form that clients read.
func deny(ctx context.Context, code codes.Code, detail string, wait time.Duration) error {
	setTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", pushback(ctx, wait)))
	if wait > maxPushback {
		return status.Error(code, detail)
	}

	// OpenTelemetry's exporter for Go reads the details of the status, and that for Python only the trailer.
	info := &errdetails.RetryInfo{RetryDelay: durationpb.New(wait)}
	withInfo, err := status.New(code, detail).WithDetails(info)
	if err != nil {
		return status.Error(code, detail)
	}
	encoded, _ := proto.Marshal(info) // WithDetails has marshalled it too
	setTrailer(ctx, metadata.Pairs("google.rpc.retryinfo-bin", string(encoded)))
	return withInfo.Err()
}

// pushback returns the wait for a client with a retry policy.
func pushback(ctx context.Context, wait time.Duration) string {
	// A client would wait even beyond its deadline, and then report DeadlineExceeded instead of the denial.
	deadline, hasDeadline := ctx.Deadline()
	if wait > maxPushback || (hasDeadline && wait >= time.Until(deadline)) {
		return doNotRetry
	}
	return strconv.FormatInt(wait.Milliseconds(), 10)
}

// setTrailer ignores errors, because a call that can take no trailers has already ended.
func setTrailer(ctx context.Context, trailer metadata.MD) { _ = grpc.SetTrailer(ctx, trailer) }
